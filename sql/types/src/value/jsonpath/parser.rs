//! Parses a JSON path by precedence climbing.

use super::lexer::{Token, tokens};
use super::{LAST_LEVEL, Method, Node, Step, syntax_error};
use crate::error::{Result, SqlError, state};
use crate::value::{Comparison, Json};

/// The most tokens of a path, without parentheses. All code that walks a path recurses. Beyond it: `54001`.
const TOKENS_MAX: usize = 2048;

/// How tightly operators bind.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Precedence {
    None,
    Or,
    And,
    Comparison,
    Sum,
    Product,
    Sign,
    Primary,
}

struct Parser {
    /// In reverse order.
    tokens: Vec<Token>,
    /// The numbers of enclosing filters and subscripts.
    filters: usize,
    subscripts: usize,
}

fn unexpected<T>() -> Result<T> {
    Err(syntax_error("syntax error"))
}

fn value(node: Node) -> Result<Box<Node>> {
    if node.is_predicate() { unexpected() } else { Ok(Box::new(node)) }
}

fn predicate(node: Node) -> Result<Box<Node>> {
    if node.is_predicate() { Ok(Box::new(node)) } else { unexpected() }
}

/// Returns whether a path is strict, and its expression.
pub(super) fn parse(text: &str) -> Result<(bool, Node)> {
    let mut tokens = tokens(text)?;
    if tokens.is_empty() {
        return Err(SqlError::new(
            state::INVALID_TEXT_REPRESENTATION,
            format!("invalid input syntax for type jsonpath: \"{text}\""),
        ));
    }
    // The canonical text must stay within the limits, and it may add a pair of parentheses for each token.
    let [opening, closing] =
        ["(", ")"].map(|symbol| tokens.iter().filter(|token| **token == Token::Symbol(symbol)).count());
    if opening.max(tokens.len() - opening - closing) > TOKENS_MAX {
        return Err(SqlError::new(
            state::STATEMENT_TOO_COMPLEX,
            format!("jsonpath has more than {TOKENS_MAX} tokens"),
        ));
    }

    tokens.reverse();
    let mut parser = Parser { tokens, filters: 0, subscripts: 0 };
    let is_strict = !parser.eat("lax") && parser.eat("strict");
    let root = parser.expression(Precedence::None)?;
    if parser.tokens.is_empty() { Ok((is_strict, root)) } else { unexpected() }
}

impl Parser {
    /// Whether a symbol or a keyword follows.
    fn is_next(&self, wanted: &str) -> bool {
        match self.tokens.last() {
            Some(Token::Symbol(symbol)) => *symbol == wanted,
            Some(Token::Word(word)) => {
                word.eq_ignore_ascii_case(wanted) && wanted.starts_with(char::is_alphabetic)
            }
            _ => false,
        }
    }

    fn eat(&mut self, wanted: &str) -> bool {
        self.is_next(wanted) && self.tokens.pop().is_some()
    }

    fn expect(&mut self, wanted: &str) -> Result<()> {
        if self.eat(wanted) { Ok(()) } else { unexpected() }
    }

    fn string(&mut self) -> Result<String> {
        if let Some(Token::String(text)) = self.tokens.pop() { Ok(text) } else { unexpected() }
    }

    fn parenthesized(&mut self) -> Result<Node> {
        self.expect("(")?;
        let node = self.expression(Precedence::None)?;
        self.expect(")").map(|()| node)
    }

    /// Consumes a binary operator that binds more than `above`.
    fn operator(&mut self, above: Precedence) -> Option<(&'static str, Precedence)> {
        const OPERATORS: [(Precedence, &[&str]); 5] = [
            (Precedence::Or, &["||"]),
            (Precedence::And, &["&&"]),
            (Precedence::Comparison, &["==", "!=", "<>", "<", "<=", ">", ">=", "starts", "like_regex"]),
            (Precedence::Sum, &["+", "-"]),
            (Precedence::Product, &["*", "/", "%"]),
        ];
        let mut tighter = OPERATORS.into_iter().filter(|(precedence, _)| *precedence > above);
        tighter.find_map(|(precedence, signs)| Some((*signs.iter().find(|sign| self.eat(sign))?, precedence)))
    }

    fn expression(&mut self, above: Precedence) -> Result<Node> {
        let mut left = self.operand()?;
        while let Some((sign, precedence)) = self.operator(above) {
            left = match sign {
                "starts" => self.starts_with(left)?,
                "like_regex" => self.like_regex(left)?,
                _ => binary(sign, left, self.expression(precedence)?)?,
            };
        }
        Ok(left)
    }

    fn starts_with(&mut self, tested: Node) -> Result<Node> {
        self.expect("with")?;
        match self.primary()? {
            prefix @ (Node::Variable(_) | Node::Literal(Json::Text(_))) => {
                Ok(Node::StartsWith(value(tested)?, value(prefix)?))
            }
            _ => unexpected(),
        }
    }

    fn like_regex(&mut self, tested: Node) -> Result<Node> {
        const FLAGS: &str = "ismxq";
        let pattern = self.string()?;
        let given = if self.eat("flag") { self.string()? } else { String::new() };
        if !given.chars().all(|flag| FLAGS.contains(flag)) {
            return Err(syntax_error("unrecognized flag of like_regex"));
        }
        if given.contains('x') && !given.contains('q') {
            return Err(SqlError::unsupported("the flag \"x\" of like_regex"));
        }
        Ok(Node::LikeRegex {
            tested: value(tested)?,
            pattern,
            flags: FLAGS.chars().filter(|flag| given.contains(*flag)).collect(),
        })
    }

    fn operand(&mut self) -> Result<Node> {
        if let Some(sign) = ["+", "-"].into_iter().find(|sign| self.eat(sign)) {
            return Ok(match self.operand()? {
                Node::Literal(Json::Number(number)) => {
                    Node::Literal(Json::Number(if sign == "-" { number.negate() } else { number }))
                }
                other => Node::Sign(sign.as_bytes()[0].into(), value(other)?),
            });
        }
        if self.eat("!") {
            return Ok(Node::Not(predicate(if self.is_next("exists") {
                self.operand()?
            } else {
                self.parenthesized()?
            })?));
        }
        if self.eat("exists") {
            return Ok(Node::Exists(value(self.parenthesized()?)?));
        }

        let start = if self.is_next("(") { self.parenthesized()? } else { self.primary()? };
        if self.eat("is") {
            self.expect("unknown")?;
            return Ok(Node::IsUnknown(predicate(start)?));
        }
        let (start, mut steps) = match start {
            Node::Access(start, steps) => (start, steps),
            other => (Box::new(other), Vec::new()),
        };
        while let Some(step) = self.step()? {
            steps.push(step);
        }
        Ok(if steps.is_empty() { *start } else { Node::Access(start, steps) })
    }

    fn primary(&mut self) -> Result<Node> {
        if self.eat("last") {
            return if self.subscripts > 0 {
                Ok(Node::Last)
            } else {
                Err(syntax_error("LAST outside of an array subscript"))
            };
        }
        Ok(match self.tokens.pop() {
            Some(Token::Symbol("$")) => Node::Root,
            Some(Token::Symbol("@")) if self.filters > 0 => Node::Current,
            Some(Token::Symbol("@")) => return Err(syntax_error("@ outside of a filter")),
            Some(Token::Variable(name)) => Node::Variable(name),
            Some(Token::String(text)) => Node::Literal(Json::Text(text)),
            Some(Token::Number(number)) => Node::Literal(Json::Number(number)),
            Some(Token::Word(word)) if matches!(&*word, "null" | "true" | "false") => {
                Node::Literal(Json::parse(&word)?)
            }
            _ => return unexpected(),
        })
    }

    fn step(&mut self) -> Result<Option<Step>> {
        if self.eat("?") {
            self.filters += 1;
            let filter = predicate(self.parenthesized()?)?;
            self.filters -= 1;
            return Ok(Some(Step::Filter(*filter)));
        }
        if self.eat("[") {
            let step = if self.eat("*") { Step::AnyElement } else { self.elements()? };
            return self.expect("]").map(|()| Some(step));
        }
        if !self.eat(".") {
            return Ok(None);
        }
        Ok(Some(match self.tokens.pop() {
            Some(Token::Symbol("*")) => Step::AnyMember,
            Some(Token::Symbol("**")) => self.descendants()?,
            Some(Token::Word(name)) if self.eat("(") => self.method(&name.to_lowercase())?,
            Some(Token::Word(key) | Token::String(key)) => Step::Member(key),
            _ => return unexpected(),
        }))
    }

    fn elements(&mut self) -> Result<Step> {
        let mut ranges = Vec::new();
        self.subscripts += 1;
        while ranges.is_empty() || self.eat(",") {
            let first = *value(self.expression(Precedence::None)?)?;
            ranges.push((
                first,
                if self.eat("to") { Some(*value(self.expression(Precedence::None)?)?) } else { None },
            ));
        }
        self.subscripts -= 1;
        Ok(Step::Elements(ranges))
    }

    fn descendants(&mut self) -> Result<Step> {
        if !self.eat("{") {
            return Ok(Step::Descendants(0, LAST_LEVEL));
        }
        let first = self.level()?;
        let last = if self.eat("to") { self.level()? } else { first };
        self.expect("}").map(|()| Step::Descendants(first, last))
    }

    fn level(&mut self) -> Result<u32> {
        if self.eat("last") {
            return Ok(LAST_LEVEL);
        }
        match self.tokens.pop() {
            Some(Token::Number(number)) => number.to_string().parse().or_else(|_| unexpected()),
            _ => unexpected(),
        }
    }

    fn method(&mut self, name: &str) -> Result<Step> {
        let step = match Method::ALL.into_iter().find(|method| method.name() == name) {
            Some(method) => Step::Method(method),
            None if name == "datetime" => {
                Step::Datetime(if self.is_next(")") { None } else { Some(self.string()?) })
            }
            None => return unexpected(),
        };
        self.expect(")").map(|()| step)
    }
}

fn binary(sign: &str, left: Node, right: Node) -> Result<Node> {
    let comparison = match sign {
        "||" => return Ok(Node::Or(predicate(left)?, predicate(right)?)),
        "&&" => return Ok(Node::And(predicate(left)?, predicate(right)?)),
        "==" => Comparison::Equal,
        "!=" | "<>" => Comparison::NotEqual,
        "<" => Comparison::Less,
        "<=" => Comparison::LessOrEqual,
        ">" => Comparison::Greater,
        ">=" => Comparison::GreaterOrEqual,
        _ => return Ok(Node::Arithmetic(sign.as_bytes()[0].into(), value(left)?, value(right)?)),
    };
    Ok(Node::Compare(comparison, value(left)?, value(right)?))
}

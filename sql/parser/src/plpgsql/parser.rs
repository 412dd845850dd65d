//! The parser's state: tokens, visible names, and embedded SQL.

use super::tree::{Name, Slot, Sql, Target, Variable};
use crate::error::{ParseError, Result};
use crate::precedence::Dialect;
use crate::token::{Kind, Token, significant};
use std::collections::BTreeSet;

/// Names are looked up by linear search.
const VARIABLES_MAX: usize = 10_000;

/// The operand that `RETURN` takes, or `RETURN NEXT` in a set-returning function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Returns {
    /// An expression.
    Value,
    /// Nothing, because the function has output parameters.
    Outputs,
    /// Nothing, because it returns `void`.
    Void,
    /// Nothing, because it is a procedure.
    Procedure,
}

/// The properties of a function that its body depends on.
#[derive(Debug)]
pub struct Header<'a> {
    /// The function's name, which is the label of its parameters.
    pub name: &'a str,
    /// The names of each predefined variable.
    pub variables: &'a [Vec<String>],
    /// The kind of its result.
    pub returns: Returns,
    /// It returns `SETOF` or `TABLE`.
    pub returns_set: bool,
    /// The rules for its embedded SQL.
    pub dialect: Dialect,
}

/// An enclosing block or loop.
pub(super) struct Scope {
    pub(super) label: Option<String>,
    pub(super) is_loop: bool,
    /// The number of names that were declared before it.
    pub(super) names: usize,
}

pub(super) struct Parser<'a> {
    pub(super) text: &'a str,
    pub(super) header: &'a Header<'a>,
    tokens: Vec<Token<'a>>,
    /// The position of the next token.
    pub(super) at: usize,
    /// An offset, and its line.
    counted: (usize, usize),
    pub(super) variables: Vec<Variable>,
    pub(super) names: Vec<Name>,
    pub(super) texts: Vec<String>,
    pub(super) scopes: Vec<Scope>,
    pub(super) depth: usize,
    embedded: usize,
}

/// The tokens of a body, with `..`, `:=`, `=>`, `<<` and `>>` as single ones. The SQL lexer may read the dots of `1..2` as decimal points.
fn tokenize(text: &str) -> Vec<Token<'_>> {
    let masked = text.replace("..", ",,");
    let mut tokens: Vec<Token<'_>> = Vec::new();
    for token in significant(&masked) {
        match tokens.last_mut() {
            Some(last) if ["..", ":=", "=>", "<<", ">>"].contains(&&text[last.start..token.range().end]) => {
                last.text = &text[last.start..token.range().end];
            }
            _ => tokens.push(Token { kind: token.kind, text: &text[token.range()], start: token.start }),
        }
    }
    tokens
}

/// The identifier that a token stands for. `$1` is one too.
fn name_of(token: Token<'_>) -> Option<String> {
    match token.kind {
        Kind::Symbol => token.text.starts_with('$').then(|| token.text.to_owned()),
        _ => token.name().map(|name| crate::truncated(&name).to_owned()),
    }
}

impl<'a> Parser<'a> {
    pub(super) fn new(text: &'a str, header: &'a Header<'a>) -> Self {
        let (mut variables, mut names) = (Vec::new(), Vec::new());
        for (slot, aliases) in header.variables.iter().enumerate() {
            variables
                .push(Variable { name: aliases.last().cloned().unwrap_or_default(), ..Variable::default() });
            names.extend(aliases.iter().map(|name| Name {
                label: Some(header.name.to_owned()),
                name: name.clone(),
                slot,
            }));
        }
        let (tokens, scopes) = (tokenize(text), Vec::new());
        Self {
            text,
            header,
            tokens,
            at: 0,
            counted: (0, 1),
            variables,
            names,
            scopes,
            depth: 0,
            embedded: 0,
            texts: Vec::new(),
        }
    }

    /// A token from the next one on. Beyond the end it is empty.
    pub(super) fn peek(&self, ahead: usize) -> Token<'a> {
        let end = Token { kind: Kind::Symbol, text: "", start: self.text.len() };
        self.tokens.get(self.at + ahead).copied().unwrap_or(end)
    }

    pub(super) fn previous(&self) -> Token<'a> {
        self.tokens[self.at - 1]
    }

    pub(super) fn is(&self, words: &[&str]) -> bool {
        self.peek(0).is_any(words)
    }

    pub(super) fn take_any(&mut self, words: &[&'static str]) -> Option<&'static str> {
        let found = words.iter().find(|word| self.is(&[word]))?;
        self.at += 1;
        Some(found)
    }

    pub(super) fn take(&mut self, word: &'static str) -> bool {
        self.take_any(&[word]).is_some()
    }

    pub(super) fn expect_any(&mut self, words: &[&'static str]) -> Result<&'static str> {
        self.take_any(words).ok_or_else(|| self.unexpected())
    }

    pub(super) fn expect(&mut self, word: &'static str) -> Result<()> {
        self.expect_any(&[word]).map(drop)
    }

    pub(super) fn unexpected(&self) -> ParseError {
        ParseError::near(self.peek(0).text, self.peek(0).start)
    }

    pub(super) fn invalid(&self, message: impl Into<String>) -> ParseError {
        ParseError::syntax(message, self.peek(0).start)
    }

    pub(super) fn error(&self, state: &'static str, message: impl Into<String>) -> ParseError {
        ParseError::new(state, message, self.peek(0).start)
    }

    pub(super) fn line(&mut self) -> usize {
        let ((from, line), to) = (self.counted, self.peek(0).start);
        self.counted = (to, line + self.text[from..to].matches('\n').count());
        self.counted.1
    }

    pub(super) fn name(&mut self) -> Result<String> {
        name_of(self.peek(0)).ok_or_else(|| self.unexpected()).inspect(|_| self.at += 1)
    }

    /// A string constant, which may continue on the following lines.
    pub(super) fn string(&mut self) -> Result<String> {
        let mut text = self.peek(0).string().ok_or_else(|| self.unexpected())?;
        self.at += 1;
        while let Some(more) = self.peek(0).string() {
            text += &more;
            self.at += 1;
        }
        Ok(text)
    }

    pub(super) fn list<T>(
        &mut self,
        separator: &'static str,
        mut item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take(separator) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub(super) fn enter(&mut self, label: Option<String>, is_loop: bool) -> usize {
        self.scopes.push(Scope { label, is_loop, names: self.names.len() });
        self.scopes.len() - 1
    }

    /// Ends a scope, and returns its label.
    pub(super) fn leave(&mut self) -> Option<String> {
        let scope = self.scopes.pop()?;
        self.names.truncate(scope.names);
        scope.label
    }

    pub(super) fn add_name(&mut self, name: String, slot: Slot) -> Result<Slot> {
        if self.names.len().max(slot) >= VARIABLES_MAX {
            return Err(ParseError::too_complex(format!("a function has at most {VARIABLES_MAX} variables")));
        }
        self.names.push(Name { label: self.scopes.last().and_then(|scope| scope.label.clone()), name, slot });
        Ok(slot)
    }

    pub(super) fn declare(&mut self, variable: Variable) -> Result<Slot> {
        let shadows = self.names.iter().any(|known| known.name == variable.name);
        let slot = self.add_name(variable.name.clone(), self.variables.len())?;
        self.variables.push(Variable { shadows, ..variable });
        Ok(slot)
    }

    /// The variable that a dotted name begins with, and the remaining parts.
    pub(super) fn resolve<'p>(&self, parts: &'p [String]) -> Option<(Slot, &'p [String])> {
        self.names.iter().rev().find_map(|known| match parts {
            [label, name, rest @ ..] if known.label.as_ref() == Some(label) && known.name == *name => {
                Some((known.slot, rest))
            }
            [name, rest @ ..] if known.name == *name => Some((known.slot, rest)),
            _ => None,
        })
    }

    /// Reads a variable with the fields after it.
    pub(super) fn variable(&mut self) -> Result<(Slot, Vec<String>)> {
        let parts = self.list(".", Self::name)?;
        let found = self.resolve(&parts).map(|(slot, fields)| (slot, fields.to_vec()));
        found.ok_or_else(|| self.invalid(format!("\"{}\" is not a known variable", parts.join("."))))
    }

    pub(super) fn check_assignable(&self, slot: Slot) -> Result<()> {
        const ERROR_IN_ASSIGNMENT: &str = "22005";
        match &self.variables[slot] {
            Variable { is_constant: true, name, .. } => {
                Err(self.error(ERROR_IN_ASSIGNMENT, format!("variable \"{name}\" is declared CONSTANT")))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn target(&mut self) -> Result<Target> {
        let (slot, mut fields) = self.variable()?;
        self.check_assignable(slot)?;
        if fields.len() > 1 { Err(self.unexpected()) } else { Ok(Target { slot, field: fields.pop() }) }
    }

    /// Skips to a semicolon, or to one of these tokens outside of brackets. Returns the skipped text, which must not be empty.
    pub(super) fn until(&mut self, stops: &[&str]) -> Result<&'a str> {
        let (first, start, mut depth) = (self.at, self.peek(0).start, 0_usize);
        while !(self.is(&[";"]) || depth == 0 && self.is(stops)) {
            match self.peek(0).text {
                "" => return Err(self.unexpected()),
                "(" | "[" => depth += 1,
                ")" | "]" => depth = depth.checked_sub(1).ok_or_else(|| self.unexpected())?,
                _ => {}
            }
            self.at += 1;
        }
        if self.at == first {
            Err(self.unexpected())
        } else {
            Ok(&self.text[start..self.previous().range().end])
        }
    }

    fn embed(&mut self, text: String) -> Sql {
        let words: BTreeSet<String> = significant(&text).filter_map(name_of).collect();
        let names = self.names.iter().rev().filter(|known| words.contains(&known.name)).cloned().collect();
        self.embedded += 1;
        self.texts.push(text.clone());
        Sql { id: self.embedded, text, expr: None, names }
    }

    pub(super) fn sql(&mut self, text: String) -> Result<Sql> {
        crate::script_in(self.header.dialect, &text, &|_| false)?;
        Ok(self.embed(text))
    }

    pub(super) fn expression_of(&mut self, text: &str) -> Result<Sql> {
        let query = format!("SELECT {text}");
        match crate::expression(self.header.dialect, text) {
            Ok(expr) => Ok(Sql { expr: Some(Box::new(expr)), ..self.embed(query) }),
            Err(_) => self.sql(query),
        }
    }

    pub(super) fn expression(&mut self, stops: &[&str]) -> Result<Sql> {
        let text = self.until(stops)?;
        self.expression_of(text)
    }

    /// The expression after a keyword, if that comes next.
    pub(super) fn clause(&mut self, keyword: &'static str, stops: &[&str]) -> Result<Option<Sql>> {
        self.take(keyword).then(|| self.expression(stops)).transpose()
    }
}

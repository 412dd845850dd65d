//! Operators.
//!
//! The grammar's precedence is not PostgreSQL's. So its tree of operators is only read as a sequence, from which precedence climbing
//! builds the syntax tree.

use super::json::{is_json_test, json_test};
use super::name::implied;
use super::{Lowering, Measured, above};
use crate::ast::{Call, CallSyntax, Expr, IsTest, LikeKind, Literal, Span};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use crate::limits::{DEPTH_MAX, too_deep};
use crate::precedence::{self, Dialect, Level};
use crate::token::significant;
use squawk_parser::SyntaxKind::*;

#[derive(Clone, Copy)]
enum Item<'a> {
    /// It may still contain operators.
    Operand(Node<'a>),
    Prefix(Node<'a>),
    /// An infix or postfix operator.
    Operator(Node<'a>),
    /// `:: type`.
    Cast(Node<'a>),
    Collate(Node<'a>),
    /// `BETWEEN low AND`.
    Between {
        node: Node<'a>,
        low: Node<'a>,
    },
}

/// The rest of the sequence, with the next item last.
struct Sequence<'a> {
    items: Vec<Item<'a>>,
    whole: Node<'a>,
}

pub(super) fn is_operator(node: Node<'_>) -> bool {
    matches!(node.kind(), BIN_EXPR | PREFIX_EXPR | POSTFIX_EXPR | BETWEEN_EXPR | COLLATE)
        || node.kind() == CAST_EXPR && node.has(COLON_COLON)
}

impl<'a> Sequence<'a> {
    /// Returns the next prefix operator, or the next operand that contains no operator.
    fn start_of_operand(&mut self) -> Result<Item<'a>> {
        loop {
            let node = match self.whole.required(self.items.pop())? {
                Item::Operand(node) if is_operator(node) => node,
                other => return Ok(other),
            };
            let mut parts = node.children();
            let mut next = || node.required(parts.next());
            let first = self.items.len();
            match node.kind() {
                BIN_EXPR => self.items.extend([
                    Item::Operand(next()?),
                    Item::Operator(next()?),
                    Item::Operand(next()?),
                ]),
                PREFIX_EXPR => self.items.extend([Item::Prefix(next()?), Item::Operand(next()?)]),
                POSTFIX_EXPR => self.items.extend([Item::Operand(next()?), Item::Operator(next()?)]),
                BETWEEN_EXPR => {
                    let mut operands =
                        node.nodes().filter(|part| !matches!(part.kind(), SYMMETRIC | ASYMMETRIC));
                    let mut next = || node.required(operands.next());
                    self.items.extend([
                        Item::Operand(next()?),
                        Item::Between { node, low: next()? },
                        Item::Operand(next()?),
                    ]);
                }
                _ => {
                    // A repair may have masked `COLLATE` as `::`.
                    let (operand, is_cast) = (next()?, next()?.text().starts_with(':'));
                    self.items.extend([
                        Item::Operand(operand),
                        if is_cast { Item::Cast(next()?) } else { Item::Collate(next()?) },
                    ]);
                }
            }
            self.items[first..].reverse();
        }
    }

    fn operand(&mut self) -> Result<Node<'a>> {
        match self.start_of_operand()? {
            Item::Operand(node) => Ok(node),
            other => Err(other.node().syntax_error()),
        }
    }

    /// Takes the next operand if it is `ANY (…)` or `ALL (…)`.
    fn quantifier(&mut self) -> Result<Option<Node<'a>>> {
        let item = self.start_of_operand()?;
        if let Item::Operand(call) = item
            && let Some(quantifier) =
                call.nodes().next().filter(|part| matches!(part.kind(), ANY_FN | SOME_FN | ALL_FN))
            && call.kind() == CALL_EXPR
        {
            return Ok(Some(quantifier));
        }
        self.items.push(item);
        Ok(None)
    }
}

impl<'a> Item<'a> {
    fn node(self) -> Node<'a> {
        let (Self::Operand(node)
        | Self::Prefix(node)
        | Self::Operator(node)
        | Self::Cast(node)
        | Self::Collate(node)
        | Self::Between { node, .. }) = self;
        node
    }

    /// The syntax error at an infix or postfix operator.
    fn syntax_error(self) -> ParseError {
        match self {
            Self::Between { node, .. } => node.child(BETWEEN_KW).unwrap_or(node).syntax_error(),
            _ => self.node().syntax_error(),
        }
    }

    /// The precedence of an item after an operand, or none if it ends the expression.
    fn level(self, dialect: Dialect) -> Option<Level> {
        Some(match self {
            Self::Operand(_) | Self::Prefix(_) => return None,
            Self::Cast(_) => precedence::CAST,
            Self::Collate(_) => precedence::COLLATE,
            Self::Between { .. } => precedence::LIKE,
            Self::Operator(node) => match node.kind() {
                ESCAPE_KW => return None,
                OR_KW => precedence::OR,
                AND_KW => precedence::AND,
                IS_KW | IS_NOT | ISNULL_KW | NOTNULL_KW | IS_DISTINCT_FROM | IS_NOT_DISTINCT_FROM => {
                    precedence::IS
                }
                IN_KW | NOT_IN | LIKE_KW | NOT_LIKE | ILIKE_KW | NOT_ILIKE | SIMILAR_TO | NOT_SIMILAR_TO => {
                    precedence::LIKE
                }
                IS_NORMALIZED | IS_NOT_NORMALIZED => precedence::IS,
                kind if is_json_test(kind) => precedence::IS,
                OVERLAPS_KW => precedence::CAST,
                AT_TIME_ZONE => precedence::AT_TIME_ZONE,
                OPERATOR_CALL => precedence::qualified(dialect),
                _ => precedence::infix(spelling(node.text()), dialect),
            },
        })
    }
}

/// Whether an operation at this level needs parentheses before another one of the same level, as in `(a = b) = c`.
fn is_non_associative(expr: &Expr, level: Level) -> bool {
    matches!(level, precedence::IS | precedence::COMPARISON | precedence::LIKE)
        && matches!(
            expr,
            Expr::Binary { .. } | Expr::IsDistinctFrom { .. } | Expr::Like { .. } | Expr::Between { .. }
        )
}

fn spelling(operator: &str) -> &str {
    match operator {
        "!=" => "<>",
        "==" => "=",
        other => other,
    }
}

/// Returns the characters of an operator. All operators are built in; dumps name those of extensions in `public`.
pub(super) fn operator_name(node: Node<'_>) -> Result<String> {
    match qualified_operator(node)? {
        (schema, operator) if matches!(schema.as_deref(), None | Some("public")) => Ok(operator),
        _ => {
            let name = node.child(OP).unwrap_or(node);
            Err(ParseError::new("42883", format!("operator does not exist: {}", name.text()), name.offset()))
        }
    }
}

/// Like [`operator_name`], but also returns the schema, unless it is `pg_catalog`.
fn qualified_operator(node: Node<'_>) -> Result<(Option<String>, String)> {
    let (mut schema, mut operator) = (None, node);
    if matches!(node.kind(), OPERATOR_CALL | OP) {
        let parts = node.child(OP).unwrap_or(node);
        let name = |path: Node<'_>| {
            Vec::from_iter(significant(path.text()).filter_map(|word| word.name())).join(".")
        };
        if let Some(path) = parts.child(PATH_REF).filter(|path| !name(*path).is_empty())
            && !parts.tokens().any(|token| token.kind() == DOT)
        {
            return Err(path.syntax_error_after());
        }
        schema = parts.child(PATH_REF).map(name).filter(|schema| schema != "pg_catalog");
        operator = node.required(parts.children().last())?;
    }
    if operator.text().starts_with(char::is_alphabetic) {
        return Err(operator.unsupported());
    }
    Ok((schema, spelling(operator.text()).to_owned()))
}

impl Lowering<'_> {
    pub(super) fn operators(&mut self, node: Node<'_>) -> Result<Measured<Expr>> {
        let mut sequence = Sequence { items: Vec::with_capacity(8), whole: node };
        sequence.items.push(Item::Operand(node));
        let expr = self.climb(&mut sequence, 0, 0)?;
        sequence.items.pop().map_or(Ok(expr), |rest| Err(rest.node().syntax_error()))
    }

    /// Lowers an operand, and all following operators that bind more tightly than `floor`.
    fn climb(&mut self, sequence: &mut Sequence<'_>, floor: Level, depth: usize) -> Result<Measured<Expr>> {
        if depth > DEPTH_MAX {
            return Err(too_deep());
        }
        let mut left = match sequence.start_of_operand()? {
            Item::Prefix(node) => self.prefix(node, sequence, depth)?,
            Item::Operand(node) => self.measured(|this| this.primary(node))?,
            other => return Err(other.node().syntax_error()),
        };
        while let Some(&item) = sequence.items.last()
            && let Some(level) = item.level(self.dialect).filter(|&level| level > floor)
        {
            sequence.items.pop();
            left = match item {
                Item::Operator(node) if matches!(node.kind(), AND_KW | OR_KW) => {
                    let (right, height) = self.climb(sequence, level, depth + 1)?;
                    junction(node.kind() == AND_KW, left, (right, above(height)?))?
                }
                _ => self.measured(|this| {
                    let operand = Box::new(this.child(left));
                    this.operation(operand, item, level, sequence, depth)
                })?,
            };
            if self.is_strict()
                && is_non_associative(&left.0, level)
                && let Some(next) =
                    sequence.items.last().filter(|next| next.level(self.dialect) == Some(level))
            {
                return Err(next.syntax_error());
            }
        }
        Ok(left)
    }

    fn prefix(
        &mut self,
        node: Node<'_>,
        sequence: &mut Sequence<'_>,
        depth: usize,
    ) -> Result<Measured<Expr>> {
        if node.kind() == NOT_KW {
            let (operand, height) = self.climb(sequence, precedence::NOT, depth + 1)?;
            return Ok((Expr::Not(Box::new(operand)), above(height)?));
        }
        let operator = operator_name(node)?;
        if !matches!(&*operator, "+" | "-")
            && precedence::infix(&operator, Dialect::Postgres) != precedence::OTHER
        {
            return Err(node.syntax_error());
        }
        let level = if node.kind() == OPERATOR_CALL {
            precedence::OTHER
        } else {
            precedence::prefix(&operator, self.dialect)
        };
        let (operand, height) = self.climb(sequence, level, depth + 1)?;
        Ok((Expr::Prefix { operator, operand: Box::new(operand) }, above(height)?))
    }

    fn right(&mut self, sequence: &mut Sequence<'_>, level: Level, depth: usize) -> Result<Box<Expr>> {
        let right = self.climb(sequence, level, depth + 1)?;
        Ok(Box::new(self.child(right)))
    }

    /// Applies an infix or postfix operator to its left operand.
    fn operation(
        &mut self,
        operand: Box<Expr>,
        item: Item<'_>,
        level: Level,
        sequence: &mut Sequence<'_>,
        depth: usize,
    ) -> Result<Expr> {
        let node = match item {
            Item::Cast(ty) => {
                return Ok(Expr::Cast { operand, ty: Box::new(self.type_name(ty)?), is_postfix: true });
            }
            Item::Collate(name) => {
                return Ok(Expr::Collate { operand, collation: Box::new(self.name(name)?) });
            }
            Item::Between { node, low } => {
                let (low, high) = (Box::new(self.expr(low)?), self.right(sequence, level, depth)?);
                return Ok(Expr::Between {
                    operand,
                    low,
                    high,
                    negated: node.has(NOT_KW),
                    symmetric: node.has(SYMMETRIC),
                });
            }
            other => other.node(),
        };
        if self.is_strict() && node.text() == "==" {
            return Err(ParseError::new("42883", "operator does not exist: ==", node.offset()));
        }
        let negated = node.kind() == NOTNULL_KW || node.has(NOT_KW);
        let like = match node.kind() {
            ISNULL_KW | NOTNULL_KW => return Ok(Expr::Is { operand, test: IsTest::Null, negated }),
            IS_KW | IS_NOT => return Ok(Expr::Is { operand, test: is_test(sequence.operand()?)?, negated }),
            IS_DISTINCT_FROM | IS_NOT_DISTINCT_FROM => {
                let negated = negated || node.child(IS_KW).and_then(Node::masked_after).is_some();
                return Ok(Expr::IsDistinctFrom {
                    left: operand,
                    right: self.right(sequence, level, depth)?,
                    negated,
                });
            }
            AT_TIME_ZONE => {
                return Ok(Expr::AtTimeZone { operand, zone: self.right(sequence, level, depth)? });
            }
            IS_NORMALIZED | IS_NOT_NORMALIZED => return Ok(is_normalized(*operand, node, negated)),
            kind if is_json_test(kind) => return Ok(json_test(*operand, node)),
            OVERLAPS_KW => return overlaps(*operand, *self.right(sequence, level, depth)?, node),
            IN_KW | NOT_IN => return self.membership(operand, sequence.operand()?, negated),
            LIKE_KW | NOT_LIKE => Some((LikeKind::Like, "~~")),
            ILIKE_KW | NOT_ILIKE => Some((LikeKind::ILike, "~~*")),
            SIMILAR_TO | NOT_SIMILAR_TO => Some((LikeKind::SimilarTo, "")),
            _ => None,
        };
        let (schema, operator) = match like {
            Some((_, operator)) => (None, format!("{}{operator}", if negated { "!" } else { "" })),
            None => qualified_operator(node)?,
        };
        if let Some(quantifier) = sequence.quantifier()? {
            if matches!(like, Some((LikeKind::SimilarTo, _))) {
                return Err(quantifier.syntax_error());
            }
            let operator = if schema.is_some() { operator_name(node)? } else { operator };
            let right = Box::new(self.expr_or_subquery(quantifier.single()?)?);
            return Ok(Expr::Quantified { operator, left: operand, right, all: quantifier.kind() == ALL_FN });
        }
        let right = self.right(sequence, level, depth)?;
        let Some((kind, _)) = like else {
            return Ok(like_with_escape(&operator, &operand, &right).unwrap_or(Expr::Binary {
                operator,
                schema,
                span: node.span(),
                left: operand,
                right,
            }));
        };
        let has_escape = sequence.items.pop_if(|next| next.node().kind() == ESCAPE_KW).is_some();
        let escape = has_escape.then(|| self.right(sequence, level, depth)).transpose()?;
        Ok(Expr::Like { kind, operand, pattern: right, escape, negated })
    }

    fn membership(&mut self, operand: Box<Expr>, list: Node<'_>, negated: bool) -> Result<Expr> {
        if !matches!(list.kind(), PAREN_EXPR | TUPLE_EXPR) || list.has(ROW_KW) {
            return Err(list.syntax_error());
        }
        if super::query::is_query(list) {
            return Ok(Expr::InSubquery { operand, query: self.query(list.single()?)?, negated });
        }
        Ok(Expr::InList { operand, list: self.exprs(list)?, negated })
    }
}

fn call(name: &str, args: Vec<Expr>, operator: Node<'_>) -> Expr {
    Expr::Call(Box::new(Call::new(implied(name, operator.span()), CallSyntax::Plain, args)))
}

/// Recognizes `a ~~ like_escape(b, c)`, the canonical form of `a LIKE b ESCAPE c`.
fn like_with_escape(operator: &str, left: &Expr, right: &Expr) -> Option<Expr> {
    let Expr::Call(call) = right else { return None };
    let kind = match operator.strip_prefix('!').unwrap_or(operator) {
        "~~" => LikeKind::Like,
        "~~*" => LikeKind::ILike,
        _ => return None,
    };
    let is_built_in = call.name.name() == "like_escape"
        && call.name.qualifier().is_none_or(|schema| schema == "pg_catalog");
    let [pattern, escape] = &call.args[..] else { return None };
    (is_built_in && call.is_plain()).then(|| {
        let [operand, pattern, escape] = [left, pattern, escape].map(|expr| Box::new(expr.clone()));
        Expr::Like { kind, operand, pattern, escape: Some(escape), negated: operator.starts_with('!') }
    })
}

fn is_normalized(operand: Expr, node: Node<'_>, negated: bool) -> Expr {
    let form = node.tokens().map(|word| word.text().to_uppercase()).find(|word| word.starts_with("NF"));
    let form = Expr::Literal(Literal::String(form.unwrap_or_else(|| "NFC".to_owned())), Span::default());
    let test = call("is_normalized", vec![operand, form], node);
    if negated { Expr::Not(Box::new(test)) } else { test }
}

fn overlaps(left: Expr, right: Expr, node: Node<'_>) -> Result<Expr> {
    match (left, right) {
        (Expr::Row(left), Expr::Row(right)) if left.len() == 2 && right.len() == 2 => {
            Ok(call("overlaps", left.into_iter().chain(right).collect(), node))
        }
        _ => Err(ParseError::syntax("OVERLAPS needs a row of two values on each side", node.offset())),
    }
}

fn is_test(node: Node<'_>) -> Result<IsTest> {
    Ok(match node.text().to_lowercase().as_str() {
        "null" => IsTest::Null,
        "true" => IsTest::True,
        "false" => IsTest::False,
        "unknown" => IsTest::Unknown,
        "document" => return Err(ParseError::unsupported("IS DOCUMENT", node.offset())),
        _ => return Err(node.syntax_error()),
    })
}

/// Appends an operand to a chain of `AND` or `OR`. The height of `right` is that of its parent.
fn junction(
    is_and: bool,
    (left, height): Measured<Expr>,
    (right, least): Measured<Expr>,
) -> Result<Measured<Expr>> {
    let (mut operands, height) = match left {
        Expr::And(operands) if is_and => (operands, height),
        Expr::Or(operands) if !is_and => (operands, height),
        other => (vec![other], above(height)?),
    };
    operands.push(right);
    Ok((if is_and { Expr::And(operands) } else { Expr::Or(operands) }, height.max(least)))
}

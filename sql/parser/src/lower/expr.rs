//! Expressions other than operators and calls.

use super::Lowering;
use super::name::{interval_fields, is_string, number, string};
use super::operator::is_operator;
use super::query::is_query;
use crate::ast::{Accessor, Call, CallSyntax, Expr, Ident, Literal, QualifiedName, TypeName, TypedLiteral};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use crate::precedence::Dialect;
use squawk_parser::SyntaxKind::*;

/// Whether a name is a function that is written without parentheses.
pub(super) fn is_keyword_function(name: Node<'_>) -> bool {
    name.tokens().next().is_some_and(|token| {
        matches!(
            token.kind(),
            CURRENT_CATALOG_KW
                | CURRENT_DATE_KW
                | CURRENT_ROLE_KW
                | CURRENT_SCHEMA_KW
                | CURRENT_TIME_KW
                | CURRENT_TIMESTAMP_KW
                | CURRENT_USER_KW
                | LOCALTIME_KW
                | LOCALTIMESTAMP_KW
                | SESSION_USER_KW
                | USER_KW
        )
    })
}

/// Whether a node is `[…]` without `ARRAY`, which may only be a row of another array.
fn is_inner_array(node: Node<'_>) -> bool {
    node.kind() == ARRAY_EXPR && node.text().starts_with('[')
}

impl Lowering<'_> {
    pub(super) fn expr(&mut self, node: Node<'_>) -> Result<Expr> {
        let expr =
            if is_operator(node) { self.operators(node)? } else { self.measured(|this| this.primary(node))? };
        Ok(self.child(expr))
    }

    /// Lowers the child nodes.
    pub(super) fn exprs(&mut self, list: Node<'_>) -> Result<Vec<Expr>> {
        list.nodes().map(|node| self.expr(node)).collect()
    }

    /// Lowers the only child node.
    pub(super) fn inner_expr(&mut self, clause: Node<'_>) -> Result<Expr> {
        self.expr(clause.single()?)
    }

    /// Lowers the expression of a clause that may read no other rows.
    pub(super) fn without_subquery(&mut self, node: Node<'_>, clause: &str) -> Result<Expr> {
        match node.descendants().find(|part| matches!(part.kind(), SELECT | VALUES | TABLE)) {
            Some(query) if self.is_strict() => {
                Err(ParseError::new("0A000", format!("cannot use subquery in {clause}"), query.offset()))
            }
            _ => self.expr(node),
        }
    }

    /// Lowers the content of parentheses.
    pub(super) fn expr_or_subquery(&mut self, node: Node<'_>) -> Result<Expr> {
        if node.kind() != PAREN_EXPR && is_query(node) {
            self.query(node).map(Expr::Subquery)
        } else {
            self.expr(node)
        }
    }

    /// Lowers an expression that has no operator at its top.
    pub(super) fn primary(&mut self, node: Node<'_>) -> Result<Expr> {
        Ok(match node.kind() {
            LITERAL => self.literal(node)?,
            NAME_REF if is_keyword_function(node) => {
                Expr::Call(Box::new(Call::new(self.name(node)?, CallSyntax::Keyword, Vec::new())))
            }
            NAME_REF => Expr::Column(self.ident(node)?.into()),
            FIELD_EXPR | INDEX_EXPR | SLICE_EXPR => self.indirection(node)?,
            PAREN_EXPR => match node.single()? {
                inner if inner.kind() != PAREN_EXPR && is_query(inner) => Expr::Subquery(self.query(inner)?),
                inner => Expr::Paren(Box::new(self.expr(inner)?)),
            },
            TUPLE_EXPR => Expr::Row(self.exprs(node)?),
            ARRAY_EXPR if node.text().ends_with(')') => Expr::ArraySubquery(self.query(node.single()?)?),
            ARRAY_EXPR if is_inner_array(node) && self.is_strict() => return Err(node.syntax_error()),
            ARRAY_EXPR => self.array(node)?,
            CAST_EXPR if node.has(CAST_KW) => {
                let [operand, ty] = node.exactly()?;
                Expr::Cast {
                    operand: Box::new(self.expr(operand)?),
                    ty: Box::new(self.type_name(ty)?),
                    is_postfix: false,
                }
            }
            CAST_EXPR if node.has(TREAT_KW) => return Err(node.unsupported()),
            CAST_EXPR => Expr::TypedLiteral(Box::new(self.typed_literal(node)?)),
            CASE_EXPR => self.case(node)?,
            CALL_EXPR => self.call_expr(node)?,
            _ => return Err(node.syntax_error()),
        })
    }

    fn array(&mut self, node: Node<'_>) -> Result<Expr> {
        if !node.nodes().all(is_inner_array) {
            return self.exprs(node).map(Expr::Array);
        }
        let row = |inner: Node<'_>| {
            let row = self.measured(|this| this.array(inner))?;
            Ok(self.child(row))
        };
        node.nodes().map(row).collect::<Result<_>>().map(Expr::Array)
    }

    fn literal(&mut self, node: Node<'_>) -> Result<Expr> {
        let token = node.required(node.tokens().next())?;
        let literal = match token.kind() {
            NULL_KW => Literal::Null,
            TRUE_KW | FALSE_KW => Literal::Bool(token.kind() == TRUE_KW),
            INT_NUMBER | NUMERIC_NUMBER => Literal::Number(number(token)?),
            POSITIONAL_PARAM => {
                return token.text()[1..].parse().map(Expr::Param).map_err(|_| token.syntax_error());
            }
            DEFAULT_KW if self.dialect == Dialect::Stored => {
                return Ok(Expr::Column(Ident { is_quoted: true, ..self.ident(token)? }.into()));
            }
            DEFAULT_KW => return Ok(Expr::Default),
            // In stored definitions, the digits are text.
            BIT_STRING | BYTE_STRING if self.dialect != Dialect::Stored => {
                let text = format!("{}{}", if token.kind() == BIT_STRING { 'b' } else { 'x' }, string(node)?);
                let ty = TypeName::named(Ident::quoted("bit").into());
                return Ok(Expr::TypedLiteral(Box::new(TypedLiteral {
                    ty,
                    text,
                    span: node.span(),
                    unit: None,
                })));
            }
            _ => Literal::String(string(node)?),
        };
        Ok(Expr::Literal(literal, node.span()))
    }

    pub(super) fn typed_literal(&mut self, node: Node<'_>) -> Result<TypedLiteral> {
        let mut parts = node.nodes();
        let (mut ty, value) = (self.type_name(node.required(parts.next())?)?, node.required(parts.next())?);
        if !value.tokens().all(|token| is_string(token) || token.kind() == UESCAPE_KW) {
            return Err(value.syntax_error());
        }
        let mut unit = None;
        for qualifier in parts {
            unit = Some(interval_fields(qualifier, &mut ty)?);
        }
        Ok(TypedLiteral { ty, text: string(value)?, span: value.span(), unit })
    }

    fn case(&mut self, node: Node<'_>) -> Result<Expr> {
        let (mut operand, mut branches, mut otherwise) = (None, Vec::new(), None);
        for part in node.nodes() {
            match part.kind() {
                WHEN_CLAUSE_LIST => {
                    for branch in part.nodes() {
                        let [condition, result] = branch.exactly()?;
                        branches.push((self.expr(condition)?, self.expr(result)?));
                    }
                }
                ELSE_CLAUSE => otherwise = Some(Box::new(self.inner_expr(part)?)),
                _ => operand = Some(Box::new(self.expr(part)?)),
            }
        }
        node.required(branches.first())?;
        Ok(Expr::Case { operand, branches, otherwise })
    }

    /// Lowers a qualified name, or a value with fields and subscripts.
    fn indirection(&mut self, node: Node<'_>) -> Result<Expr> {
        let (mut base, mut steps) = (node, Vec::new());
        while matches!(base.kind(), FIELD_EXPR | INDEX_EXPR | SLICE_EXPR) {
            steps.push(base);
            base = base.required(base.nodes().next())?;
        }
        let needs_parentheses =
            matches!(base.kind(), CALL_EXPR | ARRAY_EXPR | CASE_EXPR) || base.has(CAST_KW);
        if needs_parentheses && self.is_strict() {
            return Err(base.syntax_error_after());
        }
        let base = if base.kind() == NAME_REF {
            let mut name = QualifiedName::from(self.ident(base)?);
            while let Some(field) = steps.pop_if(|step| step.kind() == FIELD_EXPR) {
                if field.has(STAR) {
                    return if steps.is_empty() {
                        Ok(Expr::WholeRow(name))
                    } else {
                        Err(field.syntax_error_after())
                    };
                }
                name.push(self.ident(field.required(field.nodes().nth(1))?)?);
            }
            Expr::Column(name)
        } else {
            self.expr(base)?
        };
        if steps.is_empty() {
            return Ok(base);
        }
        if let Some(star) = steps[1..].iter().find(|step| step.has(STAR)) {
            return Err(star.syntax_error_after());
        }
        let accessors = steps.into_iter().rev().map(|step| self.accessor(step)).collect::<Result<_>>()?;
        Ok(Expr::Indirection { base: Box::new(base), accessors })
    }

    fn accessor(&mut self, step: Node<'_>) -> Result<Accessor> {
        let second = || step.required(step.nodes().nth(1));
        Ok(match step.kind() {
            FIELD_EXPR if step.has(STAR) => Accessor::Star,
            FIELD_EXPR => Accessor::Field(self.ident(second()?)?),
            INDEX_EXPR => Accessor::Subscript(self.expr(second()?)?),
            _ => self.slice(step.children().skip(1))?,
        })
    }

    pub(super) fn slice<'n>(&mut self, parts: impl Iterator<Item = Node<'n>>) -> Result<Accessor> {
        let (mut bounds, mut is_upper) = ([None, None], false);
        for part in parts {
            match part.kind() {
                COLON => is_upper = true,
                _ => bounds[usize::from(is_upper)] = Some(self.expr(part)?),
            }
        }
        let [lower, upper] = bounds;
        Ok(Accessor::Slice(lower, upper))
    }
}

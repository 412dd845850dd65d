//! `GRAPH_TABLE` and its patterns.

use super::Lowering;
use super::name::integer;
use crate::ast::{
    EdgeDirection, EdgePattern, ElementPattern, Expr, GraphTable, Ident, LabelExpr, PathPattern, SelectItem,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use crate::token::{Token, significant};
use squawk_parser::SyntaxKind::*;
use std::iter::Peekable;

/// The largest bound of a quantifier.
const HOPS_MAX: i64 = 1_000_000;

/// Parentheses and negations around a label.
const LABEL_DEPTH_MAX: usize = 64;

impl Lowering<'_> {
    pub(super) fn graph_table(&mut self, node: Node<'_>) -> Result<GraphTable> {
        node.expect(PATH_PATTERN_LIST)?.first()?;
        Ok(GraphTable {
            graph: self.name(node.first()?)?,
            paths: node
                .items(PATH_PATTERN_LIST)
                .map(|path| self.path_pattern(path))
                .collect::<Result<_>>()?,
            condition: self.optional(node, WHERE_CLAUSE, Self::inner_expr)?,
            columns: node
                .items(EXPR_AS_COLUMN_NAME_LIST)
                .map(|item| self.graph_column(item))
                .collect::<Result<_>>()?,
        })
    }

    fn graph_column(&mut self, item: Node<'_>) -> Result<SelectItem> {
        let expr = self.expr(item.first()?)?;
        if matches!(expr, Expr::WholeRow(_)) {
            return Err(ParseError::unsupported("\"*\" in the columns of GRAPH_TABLE", item.offset()));
        }
        let alias = item.nodes().nth(1).map(|name| self.ident(name)).transpose()?;
        Ok(SelectItem::Expr { expr, alias, span: item.first()?.span() })
    }

    fn path_pattern(&mut self, node: Node<'_>) -> Result<PathPattern> {
        let mut path = PathPattern { first: ElementPattern::default(), steps: Vec::new() };
        let mut follows_vertex = false;
        for factor in node.nodes() {
            let (primary, bounds) = (factor.first()?, factor.child(GRAPH_PATTERN_QUALIFIER));
            let refused = |feature| Err(ParseError::unsupported(feature, factor.offset()));
            let direction = match primary.kind() {
                EDGE_RIGHT => Some(EdgeDirection::Right),
                EDGE_LEFT => Some(EdgeDirection::Left),
                EDGE_ANY => Some(EdgeDirection::Any),
                VERTEX_PATTERN if bounds.is_some() => return refused("a quantifier on a vertex pattern"),
                VERTEX_PATTERN if follows_vertex => {
                    return refused("a vertex pattern directly after another");
                }
                VERTEX_PATTERN => None,
                _ => return refused("a parenthesized path pattern"),
            };

            let element = ElementPattern {
                variable: self.optional(primary, ELEMENT_VARIABLE, Self::ident)?,
                labels: primary.child(IS_LABEL).map(label_expr).transpose()?,
                condition: self.optional(primary, WHERE_CLAUSE, Self::inner_expr)?,
            };
            follows_vertex = direction.is_none();
            match (direction, path.steps.last_mut()) {
                (Some(direction), _) => {
                    let edge =
                        EdgePattern { element, direction, quantifier: bounds.map(quantifier).transpose()? };
                    path.steps.push((edge, ElementPattern::default()));
                }
                (None, Some((_, vertex))) => *vertex = element,
                (None, None) => path.first = element,
            }
        }
        Ok(path)
    }
}

fn quantifier(node: Node<'_>) -> Result<(u32, u32)> {
    let min = node.child(QUALIFIER_MIN).map_or(Ok(0), integer)?;
    let max = node.child(QUALIFIER_MAX).map_or(Ok(min), integer)?;
    if !(0..=max).contains(&min) {
        return Err(ParseError::syntax(
            "the lower bound of a quantifier exceeds its upper bound",
            node.offset(),
        ));
    }
    if max > HOPS_MAX {
        return Err(ParseError::new(
            "54000",
            format!("a quantifier is limited to {HOPS_MAX} edges"),
            node.offset(),
        ));
    }
    Ok((min as u32, max as u32))
}

/// The grammar reads a label expression as a value expression, with other operators and precedence. So only its tokens are used.
fn label_expr(node: Node<'_>) -> Result<LabelExpr> {
    let mut parser = Labels { tokens: significant(node.text()).skip(1).peekable(), node };
    let expr = parser.disjunction(0)?;
    parser.tokens.next().map_or(Ok(expr), |extra| Err(parser.unexpected(extra)))
}

struct Labels<'a, I: Iterator> {
    tokens: Peekable<I>,
    node: Node<'a>,
}

impl<'a, I: Iterator<Item = Token<'a>>> Labels<'a, I> {
    fn unexpected(&self, token: Token<'_>) -> ParseError {
        ParseError::near(token.text, self.node.offset() + token.start)
    }

    fn disjunction(&mut self, depth: usize) -> Result<LabelExpr> {
        self.chain("|", LabelExpr::Or, |this| this.chain("&", LabelExpr::And, |this| this.primary(depth)))
    }

    fn chain(
        &mut self,
        sign: &str,
        combine: fn(Vec<LabelExpr>) -> LabelExpr,
        operand: impl Fn(&mut Self) -> Result<LabelExpr>,
    ) -> Result<LabelExpr> {
        let mut operands = vec![operand(self)?];
        while self.tokens.next_if(|token| token.text == sign).is_some() {
            operands.push(operand(self)?);
        }
        Ok(if operands.len() == 1 { operands.remove(0) } else { combine(operands) })
    }

    fn primary(&mut self, depth: usize) -> Result<LabelExpr> {
        if depth > LABEL_DEPTH_MAX {
            return Err(ParseError::too_complex(format!(
                "a label expression is nested more than {LABEL_DEPTH_MAX} deep"
            )));
        }
        let token = self.node.required(self.tokens.next())?;
        match token.text {
            "%" => Ok(LabelExpr::Any),
            "!" => Ok(LabelExpr::Not(Box::new(self.primary(depth + 1)?))),
            "(" => {
                let (inner, end) = (self.disjunction(depth + 1)?, self.node.required(self.tokens.next())?);
                if end.text == ")" { Ok(inner) } else { Err(self.unexpected(end)) }
            }
            text => {
                let name = token.name().ok_or_else(|| self.unexpected(token))?;
                let name = crate::truncated(&name).to_owned();
                Ok(LabelExpr::Label(Ident { name, is_quoted: text.ends_with('"'), span: self.node.span() }))
            }
        }
    }
}

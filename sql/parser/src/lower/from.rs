//! `FROM`.
//!
//! The grammar nests cross joins and natural joins to the right, and PostgreSQL to the left. So its tree of joins is only read as a
//! sequence.

use super::Lowering;
use super::query::is_query;
use crate::ast::{
    Alias, Call, Expr, Ident, Join, JoinCondition, JoinKind, JoinTree, TableRef, TableSample, TypeName,
};
use crate::cst::Node;
use crate::error::Result;
use crate::limits::{DEPTH_MAX, too_deep};
use squawk_parser::SyntaxKind::*;
use std::iter::Peekable;

type ColumnDefinitions = Vec<(Ident, TypeName)>;

/// Tables, `JOIN` nodes and conditions, in the order of the text.
struct Sequence<'a> {
    items: Peekable<std::vec::IntoIter<Node<'a>>>,
    whole: Node<'a>,
    /// Each join that takes a condition has one. Otherwise, in a stored text, joins do not nest, and one without a condition is a cross join.
    is_complete: bool,
}

fn is_condition(node: &Node<'_>) -> bool {
    matches!(node.kind(), ON_CLAUSE | JOIN_USING_CLAUSE)
}

fn takes_condition(join: &Node<'_>) -> bool {
    join.kind() == JOIN && !join.has(NATURAL_KW) && !join.has(JOIN_CROSS)
}

impl<'a> Sequence<'a> {
    fn of(whole: Node<'a>) -> Self {
        let (mut pending, mut items) = (vec![whole], Vec::new());
        while let Some(node) = pending.pop() {
            if node.kind() != JOIN_EXPR {
                items.push(node);
            }
            if matches!(node.kind(), JOIN_EXPR | JOIN) {
                let first = pending.len();
                pending.extend(node.nodes().skip(usize::from(node.kind() == JOIN)));
                pending[first..].reverse();
            }
        }
        let is_complete = items.iter().filter(|item| takes_condition(item)).count()
            == items.iter().filter(|item| is_condition(item)).count();
        Self { items: items.into_iter().peekable(), whole, is_complete }
    }

    fn next(&mut self) -> Result<Node<'a>> {
        self.whole.required(self.items.next())
    }
}

impl Lowering<'_> {
    /// Lowers the items of `FROM` or `USING`.
    pub(super) fn from(&mut self, clause: Node<'_>) -> Result<Vec<JoinTree>> {
        clause.nodes().map(|item| self.join_tree(item)).collect()
    }

    pub(super) fn join_tree(&mut self, node: Node<'_>) -> Result<JoinTree> {
        if node.kind() != JOIN_EXPR {
            return self.table_ref(node).map(JoinTree::from);
        }
        let mut sequence = Sequence::of(node);
        sequence.is_complete |= self.is_strict();
        let tree = self.joins(&mut sequence, 0)?;
        sequence.items.next().map_or(Ok(tree), |rest| Err(rest.syntax_error()))
    }

    fn joins(&mut self, sequence: &mut Sequence<'_>, depth: usize) -> Result<JoinTree> {
        if depth > DEPTH_MAX {
            return Err(too_deep());
        }
        let mut tree = JoinTree::from(self.table_ref(sequence.next()?)?);
        while let Some(join) = sequence.items.next_if(|item| item.kind() == JOIN) {
            let kind = match join.required(join.nodes().next())?.kind() {
                JOIN_LEFT => JoinKind::Left,
                JOIN_RIGHT => JoinKind::Right,
                JOIN_FULL => JoinKind::Full,
                _ => JoinKind::Inner,
            };
            let right = if takes_condition(&join) && sequence.is_complete {
                let right = self.measured(|this| this.joins(sequence, depth + 1))?;
                nested(self.child(right), None)
            } else {
                self.table_ref(sequence.next()?)?
            };
            let mut using_alias = None;
            let condition = match sequence.items.next_if(|item| is_condition(item) && takes_condition(&join))
            {
                None if join.has(NATURAL_KW) => JoinCondition::Natural,
                None if takes_condition(&join) && self.is_strict() => {
                    return Err(sequence.whole.syntax_error_after());
                }
                None => JoinCondition::None,
                Some(on) if on.kind() == ON_CLAUSE => JoinCondition::On(self.inner_expr(on)?),
                Some(using) => {
                    using_alias = self.optional(using, REQUIRED_AS_ALIAS, Self::inner_ident)?;
                    JoinCondition::Using(self.idents(using.first()?)?)
                }
            };
            tree.joins.push(Join { kind, right, condition, using_alias });
        }
        Ok(tree)
    }

    fn table_ref(&mut self, node: Node<'_>) -> Result<TableRef> {
        if !matches!(
            node.kind(),
            RELATION_FROM_ITEM
                | FUNCTION_FROM_ITEM
                | PAREN_FROM_ITEM
                | ROWS_FROM_ITEM
                | EXPR_FROM_ITEM
                | GRAPH_TABLE_FROM_ITEM
        ) {
            return Err(node.unsupported());
        }
        let (source, with_ordinality) = (node.first()?, node.has(WITH_ORDINALITY));
        let alias = self.optional(node, FROM_ALIAS, |this, alias| this.alias(alias, source))?;
        Ok(match source.kind() {
            RELATION_NAME_REF => TableRef::Table {
                name: self.name(source)?,
                alias,
                only: node.has(ONLY_KW),
                sample: self.optional(node, TABLESAMPLE_CLAUSE, Self::sample)?,
            },
            _ if node.has(ONLY_KW) => match source.single()?.single()? {
                name if name.kind() == RELATION_NAME_REF => {
                    TableRef::Table { name: self.name(name)?, alias, only: true, sample: None }
                }
                other => return Err(other.syntax_error()),
            },
            GRAPH_TABLE_FN => {
                let table = self.measured(|this| this.graph_table(source))?;
                TableRef::Graph { table: Box::new(self.child(table)), alias }
            }
            CALL_EXPR => TableRef::Function { call: self.call(source)?, with_ordinality, alias },
            ROWS_FROM_ARG => TableRef::RowsFrom { calls: self.rows_from(node)?, with_ordinality, alias },
            _ if node.kind() != PAREN_FROM_ITEM => match self.expr(source)? {
                Expr::Call(call) => TableRef::Function { call, with_ordinality, alias },
                _ => return Err(super::unsupported_in("FROM", source)),
            },
            _ if is_query(source) => {
                let is_plain = source.nodes().count() == 1;
                let query = self.query(if is_plain { source.single()? } else { source })?;
                TableRef::Subquery { query, is_lateral: node.has(LATERAL_KW), alias }
            }
            _ => {
                let tree = self.measured(|this| this.join_tree(source.single()?))?;
                let tree = self.child(tree);
                let is_join =
                    !tree.joins.is_empty() || matches!(tree.first, TableRef::Nested { alias: None, .. });
                if !is_join && self.is_strict() {
                    return Err(source.single()?.syntax_error_after());
                }
                nested(tree, alias)
            }
        })
    }

    fn rows_from(&mut self, node: Node<'_>) -> Result<Vec<(Call, ColumnDefinitions)>> {
        let item =
            |item: Node<'_>| Ok((*self.call(item.expect(CALL_EXPR)?)?, self.column_definitions(item)?));
        node.nodes().filter(|item| item.kind() == ROWS_FROM_ARG).map(item).collect()
    }

    fn column_definitions(&mut self, parent: Node<'_>) -> Result<ColumnDefinitions> {
        let column = |column: Node<'_>| {
            let [name, ty] = column.exactly()?;
            Ok((self.ident(name)?, self.type_name(ty)?))
        };
        parent.items(COLUMN_DEF_LIST).map(column).collect()
    }

    fn sample(&mut self, node: Node<'_>) -> Result<Box<TableSample>> {
        let Call { name, args, .. } = *self.call(node.expect(CALL_EXPR)?)?;
        Ok(Box::new(TableSample {
            method: name.last,
            args,
            seed: self.optional(node, REPEATABLE_CLAUSE, Self::inner_expr)?,
        }))
    }

    fn alias(&mut self, node: Node<'_>, source: Node<'_>) -> Result<Alias> {
        let name = match node.child(TABLE_ALIAS) {
            None if source.kind() == CALL_EXPR && node.has(COLUMN_DEF_LIST) => {
                self.function_name(source.first()?)?.last
            }
            name => self.ident(node.required(name)?)?,
        };
        let (columns, types) = match node.child(COLUMN_LIST) {
            Some(list) => (self.idents(list)?, Vec::new()),
            None => self.column_definitions(node)?.into_iter().unzip(),
        };
        if !types.is_empty() && !matches!(source.kind(), CALL_EXPR | ROWS_FROM_ARG) {
            return Err(node.syntax_error());
        }
        Ok(Alias { name, columns, types, span: node.span() })
    }
}

fn nested(tree: JoinTree, alias: Option<Alias>) -> TableRef {
    if tree.joins.is_empty() && alias.is_none() {
        tree.first
    } else {
        TableRef::Nested { tree: Box::new(tree), alias }
    }
}

//! `INSERT`, `UPDATE`, `DELETE` and `MERGE`.

use super::query::is_query;
use super::{Lowering, unsupported_in};
use crate::ast::{
    Assignment, ConflictTarget, Dml, DmlKind, Expr, Ident, Insert, Merge, MergeAction, MergeClause,
    OnConflict,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

impl Lowering<'_> {
    pub(super) fn dml(&mut self, node: Node<'_>) -> Result<Dml> {
        let (mut with, mut table, mut alias, mut returning, mut clauses) =
            (None, None, None, None, Vec::new());
        for part in node.nodes() {
            match part.kind() {
                WITH_CLAUSE => with = Some(self.with(part)?),
                RELATION_NAME | RELATION_NAME_REF | TABLE_RELATION_NAME => table = Some(self.name(part)?),
                REQUIRED_AS_ALIAS | OPTIONAL_AS_ALIAS => alias = Some(self.ident(part.single()?)?),
                RETURNING_CLAUSE => match part.child(RETURNING_OPTION_LIST) {
                    Some(options) => return Err(unsupported_in("RETURNING", options)),
                    None => returning = Some(self.select_list(part.single()?)?),
                },
                _ => clauses.push(part),
            }
        }
        let kind = match node.kind() {
            INSERT => DmlKind::Insert(self.insert(node, &clauses)?),
            MERGE => DmlKind::Merge(Box::new(self.merge(node, &clauses)?)),
            _ => self.update_or_delete(node, &clauses)?,
        };
        Ok(Dml { with, table: node.required(table)?, alias, kind, returning })
    }

    fn insert(&mut self, node: Node<'_>, clauses: &[Node<'_>]) -> Result<Insert> {
        let mut insert = Insert::default();
        for &part in clauses {
            match part.kind() {
                COLUMN_TARGET_LIST => insert.columns = self.targets(part, "INSERT")?,
                OVERRIDING_SYSTEM_VALUE => insert.overrides_identity = true,
                DEFAULT_VALUES => {}
                ON_CONFLICT_CLAUSE => insert.on_conflict = Some(Box::new(self.on_conflict(part)?)),
                _ if is_query(part) => insert.source = Some(self.query(part)?),
                _ => return Err(unsupported_in("INSERT", part)),
            }
        }
        node.required((insert.source.is_some() || node.has(DEFAULT_VALUES)).then_some(insert))
    }

    fn on_conflict(&mut self, node: Node<'_>) -> Result<OnConflict> {
        let mut conflict = OnConflict::default();
        for part in node.nodes() {
            let condition = part.child(WHERE_CLAUSE).map(|clause| self.inner_expr(clause)).transpose()?;
            let first = part.required(part.nodes().next());
            match part.kind() {
                CONFLICT_ON_CONSTRAINT => {
                    conflict.target = Some(ConflictTarget::Constraint(self.name(first?)?.last))
                }
                CONFLICT_ON_INDEX => {
                    if let Some(class) = first.clone()?.nodes().find_map(|key| key.child(OP_CLASS_REF)) {
                        return Err(ParseError::unsupported(
                            "an operator class in ON CONFLICT",
                            class.offset(),
                        ));
                    }
                    let keys = first?
                        .nodes()
                        .map(|key| self.sort_by(key).map(|key| key.expr))
                        .collect::<Result<_>>()?;
                    conflict.target = Some(ConflictTarget::Index { keys, predicate: condition });
                }
                CONFLICT_DO_NOTHING => {}
                CONFLICT_DO_UPDATE_SET => {
                    (conflict.assignments, conflict.condition) = (Some(self.assignments(first?)?), condition);
                }
                _ => return Err(unsupported_in("ON CONFLICT", part)),
            }
        }
        Ok(conflict)
    }

    fn update_or_delete(&mut self, node: Node<'_>, clauses: &[Node<'_>]) -> Result<DmlKind> {
        let (mut assignments, mut from, mut condition) = (None, Vec::new(), None);
        for &part in clauses {
            match part.kind() {
                SET_CLAUSE => assignments = Some(self.assignments(part)?),
                FROM_CLAUSE | USING_CLAUSE => from = self.from(part)?,
                WHERE_CLAUSE => condition = Some(self.inner_expr(part)?),
                _ => {
                    return Err(unsupported_in(
                        if node.kind() == UPDATE { "UPDATE" } else { "DELETE" },
                        part,
                    ));
                }
            }
        }
        Ok(match node.kind() {
            UPDATE => DmlKind::Update { assignments: node.required(assignments)?, from, condition },
            _ => DmlKind::Delete { using: from, condition },
        })
    }

    fn target(&mut self, node: Node<'_>, command: &str) -> Result<Ident> {
        let mut parts = node.nodes();
        match (node.required(parts.next())?, parts.next(), parts.next()) {
            (column, None, _) => self.ident(column),
            // No column has fields, so `t.a` can only be the column `a`.
            (_, Some(field), None) if field.kind() == FIELD_ACCESSOR => self.ident(field.single()?),
            _ => Err(ParseError::unsupported(format_args!("{command} of an array element"), node.offset())),
        }
    }

    fn targets(&mut self, list: Node<'_>, command: &str) -> Result<Vec<Ident>> {
        list.nodes().map(|target| self.target(target, command)).collect()
    }

    fn assigned_value(&mut self, node: Node<'_>) -> Result<Expr> {
        if node.has(DEFAULT_KW) { Ok(Expr::Default) } else { self.inner_expr(node) }
    }

    fn assignments(&mut self, clause: Node<'_>) -> Result<Vec<Assignment>> {
        let mut all = Vec::new();
        for item in clause.single()?.nodes() {
            let [target, value] = item.exactly()?;
            if item.kind() == SET_SINGLE_COLUMN {
                all.push(Assignment::Column(self.target(target, "UPDATE")?, self.assigned_value(value)?));
                continue;
            }
            let columns = self.targets(target, "UPDATE")?;
            if is_query(value) {
                all.push(Assignment::Subquery(columns, self.query(value)?));
                continue;
            }
            if value.nodes().count() != columns.len() {
                return Err(ParseError::syntax(
                    "number of columns does not match number of values",
                    value.offset(),
                ));
            }
            for (column, value) in columns.into_iter().zip(value.nodes()) {
                all.push(Assignment::Column(column, self.assigned_value(value)?));
            }
        }
        Ok(all)
    }

    fn merge(&mut self, node: Node<'_>, clauses: &[Node<'_>]) -> Result<Merge> {
        let (using, clauses) = node.required(clauses.split_first())?;
        let [source, on] = using.exactly()?;
        node.required(clauses.first())?;
        Ok(Merge {
            source: self.join_tree(source)?,
            on: self.inner_expr(on)?,
            clauses: clauses.iter().map(|&clause| self.merge_clause(clause)).collect::<Result<_>>()?,
        })
    }

    fn merge_clause(&mut self, node: Node<'_>) -> Result<MergeClause> {
        if node.kind() == MERGE_WHEN_NOT_MATCHED_SOURCE {
            return Err(node.unsupported());
        }
        let mut clause = MergeClause {
            is_matched: node.kind() == MERGE_WHEN_MATCHED,
            condition: None,
            action: MergeAction::Nothing,
        };
        for part in node.nodes() {
            match part.kind() {
                BY_TARGET | MERGE_DO_NOTHING => {}
                MERGE_CONDITION => clause.condition = Some(self.inner_expr(part)?),
                MERGE_DELETE if clause.is_matched => clause.action = MergeAction::Delete,
                MERGE_UPDATE if clause.is_matched => {
                    clause.action = MergeAction::Update(self.assignments(part.single()?)?)
                }
                MERGE_INSERT if !clause.is_matched => clause.action = self.merge_insert(part)?,
                _ => return Err(part.syntax_error()),
            }
        }
        Ok(clause)
    }

    fn merge_insert(&mut self, node: Node<'_>) -> Result<MergeAction> {
        let (mut columns, mut values) = (Vec::new(), Vec::new());
        for part in node.nodes() {
            match part.kind() {
                COLUMN_TARGET_LIST => columns = self.targets(part, "INSERT")?,
                DEFAULT_VALUES => {}
                VALUES => match part.single()?.single() {
                    Ok(row) => values = self.exprs(row)?,
                    Err(_) => {
                        return Err(ParseError::syntax(
                            "MERGE can insert only one row per source row",
                            part.offset(),
                        ));
                    }
                },
                _ => return Err(unsupported_in("MERGE", part)),
            }
        }
        Ok(MergeAction::Insert { columns, values })
    }
}

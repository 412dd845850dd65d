//! `INSERT`, `UPDATE`, `DELETE` and `MERGE`.

use super::query::is_query;
use super::{Lowering, unsupported_in};
use crate::ast::{
    Accessor, Assignment, ConflictTarget, Dml, DmlKind, Expr, Ident, Insert, Merge, MergeAction, MergeClause,
    OnConflict,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

/// A column, and the subscripts and fields after it.
type Target = (Ident, Vec<Accessor>);

fn assignment((column, accessors): Target, value: Expr) -> Assignment {
    if accessors.is_empty() {
        Assignment::Column(column, value)
    } else {
        Assignment::Part(column, accessors, value)
    }
}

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
                WHERE_CURRENT_OF => {}
                _ => clauses.push(part),
            }
        }
        let names = table.iter().map(|table| &table.last).chain(&alias);
        self.target_names = names.map(|name| name.name.clone()).collect();
        let kind = match node.kind() {
            INSERT => DmlKind::Insert(self.insert(node, &clauses)?),
            MERGE => DmlKind::Merge(Box::new(self.merge(node, &clauses)?)),
            _ => self.update_or_delete(node, &clauses)?,
        };
        let only = node
            .nodes()
            .any(|part| matches!(part.kind(), RELATION_NAME | TABLE_RELATION_NAME) && part.has(ONLY_KW));
        let current_of = self.optional(node, WHERE_CURRENT_OF, Self::inner_ident)?;
        Ok(Dml {
            with,
            only,
            current_of,
            table: node.required(table)?,
            alias,
            kind,
            returning,
            is_refresh: false,
        })
    }

    fn insert(&mut self, node: Node<'_>, clauses: &[Node<'_>]) -> Result<Insert> {
        if self.is_strict() && !node.has(INTO_KW) {
            return Err(node.expect(INSERT_KW)?.syntax_error_after());
        }
        let mut insert = Insert::default();
        for &part in clauses {
            match part.kind() {
                COLUMN_TARGET_LIST => {
                    (insert.columns, insert.accessors) = self.targets(part)?.into_iter().unzip();
                    if insert.accessors.iter().all(Vec::is_empty) {
                        insert.accessors.clear();
                    }
                }
                OVERRIDING_USER_VALUE => insert.overrides_user_value = true,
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
                    let (keys, operator_classes) = self
                        .index_keys(first?)?
                        .into_iter()
                        .map(|key| (key.sort.expr, key.operator_class))
                        .unzip();
                    conflict.target =
                        Some(ConflictTarget::Index { keys, operator_classes, predicate: condition });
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

    fn target(&mut self, node: Node<'_>) -> Result<Target> {
        let accessor = |step: Node<'_>| match step.kind() {
            FIELD_ACCESSOR if step.has(STAR) => {
                Err(ParseError::unsupported("assigning to .*", step.offset()))
            }
            FIELD_ACCESSOR => self.inner_ident(step).map(Accessor::Field),
            INDEX_ACCESSOR => self.inner_expr(step).map(Accessor::Subscript),
            _ => self.slice(step.children()),
        };
        let accessors = node.nodes().skip(1).map(accessor).collect::<Result<_>>()?;
        Ok((self.ident(node.first()?)?, accessors))
    }

    fn targets(&mut self, list: Node<'_>) -> Result<Vec<Target>> {
        list.nodes().map(|target| self.target(target)).collect()
    }

    /// Lowers a list of whole columns. In a stored text, `t.a` stands for the column `a` if `t` is the statement's table.
    fn whole_columns(&mut self, list: Node<'_>) -> Result<Vec<Ident>> {
        let targets = self.targets(list)?;
        let column = |(name, accessors): Target| match &accessors[..] {
            [] => Ok(name),
            [Accessor::Field(column)] if !self.is_strict() && self.target_names.contains(&name.name) => {
                Ok(column.clone())
            }
            _ => {
                Err(ParseError::unsupported("a subscript or a field in this list of columns", list.offset()))
            }
        };
        targets.into_iter().map(column).collect()
    }

    fn assigned_value(&mut self, node: Node<'_>) -> Result<Expr> {
        if node.has(DEFAULT_KW) { Ok(Expr::Default) } else { self.inner_expr(node) }
    }

    fn assignments(&mut self, clause: Node<'_>) -> Result<Vec<Assignment>> {
        let mut all = Vec::new();
        for item in clause.single()?.nodes() {
            let [target, value] = item.exactly()?;
            if item.kind() == SET_SINGLE_COLUMN {
                all.push(assignment(self.target(target)?, self.assigned_value(value)?));
                continue;
            }

            if is_query(value) {
                all.push(Assignment::Subquery(self.whole_columns(target)?, self.query(value)?));
                continue;
            }
            let mut values: Vec<Expr> =
                value.nodes().map(|value| self.assigned_value(value)).collect::<Result<_>>()?;
            if let [only] = &values[..]
                && !value.has(ROW_KW)
            {
                match only.without_parens() {
                    Expr::Row(row) if self.is_strict() || target.nodes().count() > 1 => values = row.clone(),
                    Expr::Subquery(query) => {
                        all.push(Assignment::Subquery(self.whole_columns(target)?, query.clone()));
                        continue;
                    }
                    _ if !self.is_strict() => {}
                    _ => {
                        let message = "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression";
                        return Err(ParseError::new("0A000", message, value.offset()));
                    }
                }
            }
            if values.iter().any(|value| matches!(value, Expr::WholeRow(_))) {
                all.push(Assignment::Row(self.whole_columns(target)?, values));
                continue;
            }
            let columns = self.targets(target)?;
            if values.len() != columns.len() {
                return Err(ParseError::syntax(
                    "number of columns does not match number of values",
                    value.offset(),
                ));
            }
            all.extend(columns.into_iter().zip(values).map(|(column, value)| assignment(column, value)));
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
                COLUMN_TARGET_LIST => columns = self.whole_columns(part)?,
                DEFAULT_VALUES | OVERRIDING_SYSTEM_VALUE | OVERRIDING_USER_VALUE => {}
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
        Ok(MergeAction::Insert {
            columns,
            values,
            overrides_identity: node.has(OVERRIDING_SYSTEM_VALUE),
            overrides_user_value: node.has(OVERRIDING_USER_VALUE),
        })
    }
}

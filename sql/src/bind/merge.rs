//! `MERGE`.

use super::change::{is_default, rules};
use super::from::table_fields;
use super::{Binder, Field, Scope, ident, parts};
use crate::error::{Result, SqlError, state};
use crate::expr::Expr;
use crate::plan::{Change, ChangeKind, Join, JoinKind, MergeAction, MergeClause, Plan};
use sqlparser::ast::{self, MergeClauseKind, MergeInsertKind, MergeUpdateKind, TableFactor, TableWithJoins};

impl Binder<'_> {
    /// `MERGE`.
    ///
    /// # Errors
    /// Those of names, types and what is not supported.
    pub fn merge(&self, merge: &ast::Merge) -> Result<(Change, Vec<Field>)> {
        let TableFactor::Table { name, alias, args: None, .. } = &merge.table else {
            return Err(SqlError::unsupported(format!("changing {}", merge.table)));
        };
        if merge.output.is_some() {
            return Err(SqlError::unsupported("MERGE with OUTPUT"));
        }
        let table = self.writable(name)?;
        let called = alias.as_ref().map_or_else(|| table.name.clone(), |alias| ident(&alias.name));
        let target = table_fields(&table, &called);
        let source = TableWithJoins { relation: merge.source.clone(), joins: Vec::new() };
        let source = self.from(std::slice::from_ref(&source), &self.base())?;

        // The source's rows come first, so that those of the table can be looked up by its key.
        let (width, source_width) = (target.len(), source.fields.len());
        let joined = source.fields.iter().chain(&target).cloned().collect();
        let on = self.boolean(self.expr(&merge.on, &Scope { fields: joined, ..self.base() })?, "MERGE")?;
        let input =
            Join::new(JoinKind::Left, source.plan, self.scan(table.clone())?, Some(on.clone())).into();
        let place = |index: usize| if index < source_width { index + width } else { index - source_width };
        let fields: Vec<Field> = target.into_iter().chain(source.fields).collect();
        let columns = fields.iter().enumerate().map(|(index, field)| {
            let from = if index < width { index + source_width } else { index - width };
            Expr::column(from, field.ty, field.modifier)
        });
        let found = Plan::Project { input: Box::new(input), exprs: columns.collect() };
        let condition = on.moved(&place);

        let scope = Scope { fields, ..self.base() };
        let clauses = merge.clauses.iter().map(|clause| self.clause(&table, clause, &scope));
        let clauses = clauses.collect::<Result<_>>()?;
        let rules = rules(&table, self.environment)?;
        Ok((
            Change { table, kind: ChangeKind::Merge { found, condition, clauses }, rules, returning: None },
            Vec::new(),
        ))
    }

    fn clause(
        &self,
        table: &crate::catalog::Table,
        clause: &ast::MergeClause,
        scope: &Scope<'_>,
    ) -> Result<MergeClause> {
        let is_matched = match clause.clause_kind {
            MergeClauseKind::Matched => true,
            MergeClauseKind::NotMatched => false,
            kind => return Err(SqlError::unsupported(format!("WHEN {kind}"))),
        };
        let condition = clause.predicate.as_ref();
        let condition =
            condition.map(|condition| self.boolean(self.expr(condition, scope)?, "WHEN")).transpose()?;
        let action = match &clause.action {
            ast::MergeAction::DoNothing { .. } => MergeAction::Nothing,
            ast::MergeAction::Delete { .. } if is_matched => MergeAction::Delete,
            ast::MergeAction::Update(update) if is_matched => {
                let MergeUpdateKind::Set(assignments) = &update.kind else {
                    return Err(SqlError::unsupported(format!("UPDATE {}", update.kind)));
                };
                if update.update_predicate.is_some() || update.delete_predicate.is_some() {
                    return Err(SqlError::unsupported("UPDATE with WHERE within MERGE"));
                }
                MergeAction::Update(self.assignments(table, assignments, scope)?)
            }
            ast::MergeAction::Insert(insert) if !is_matched => {
                let MergeInsertKind::Values(values) = &insert.kind else {
                    return Err(SqlError::unsupported(format!("INSERT {}", insert.kind)));
                };
                let [row] = &values.rows[..] else {
                    return Err(SqlError::new(
                        state::SYNTAX_ERROR,
                        "MERGE can insert only one row per source row",
                    ));
                };
                let mut places = Vec::new();
                for column in &insert.columns {
                    places.push(self.column_place(table, &parts(column).pop().unwrap_or_default())?);
                }
                let is_listed = !places.is_empty();
                if !is_listed {
                    places = (0..table.columns.len()).filter(|at| table.columns[*at].is_visible()).collect();
                }
                self.fit_width(row.content.len(), &mut places, is_listed)?;
                let mut values = Vec::new();
                for (expr, place) in row.content.iter().zip(&places) {
                    if is_default(expr) {
                        values.push((*place, self.default_or_null(table, *place)?));
                        continue;
                    }
                    self.refuse_written(table, *place)?;
                    values.push((*place, self.assigned(table, *place, self.expr(expr, scope)?)?));
                }
                for (place, column) in table.columns.iter().enumerate() {
                    if !places.contains(&place) && !column.is_dropped && column.default.is_some() {
                        values.push((place, self.default_or_null(table, place)?));
                    }
                }
                MergeAction::Insert(values)
            }
            other => {
                let message = format!("syntax error: {other} cannot follow WHEN {}", clause.clause_kind);
                return Err(SqlError::new(state::SYNTAX_ERROR, message));
            }
        };
        Ok(MergeClause { is_matched, condition, action })
    }
}

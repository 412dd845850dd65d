//! `MERGE`.

use super::{Binder, Field, Scope};
use crate::catalog::Table;
use crate::error::Result;
use crate::parse::ast;
use crate::plan::{ChangeKind, Expr, Join, JoinKind, MergeAction, MergeClause, Plan};
use std::sync::Arc;

impl Binder<'_> {
    /// `target` has the columns of the table.
    pub(super) fn merge(
        &self,
        table: &Arc<Table>,
        target: Vec<Field>,
        merge: &ast::Merge,
    ) -> Result<ChangeKind> {
        let source = self.from(std::slice::from_ref(&merge.source), &self.base())?;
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
        let clauses = merge.clauses.iter().map(|clause| self.clause(table, clause, &scope));
        let clauses = clauses.collect::<Result<_>>()?;
        Ok(ChangeKind::Merge { found, condition, clauses })
    }

    fn clause(&self, table: &Table, clause: &ast::MergeClause, scope: &Scope<'_>) -> Result<MergeClause> {
        let condition = clause.condition.as_ref();
        let condition =
            condition.map(|condition| self.boolean(self.expr(condition, scope)?, "WHEN")).transpose()?;
        let action = match &clause.action {
            ast::MergeAction::Nothing => MergeAction::Nothing,
            ast::MergeAction::Delete => MergeAction::Delete,
            ast::MergeAction::Update(assignments) => {
                MergeAction::Update(self.assignments(table, assignments, scope)?)
            }
            ast::MergeAction::Insert { columns, values: row } => {
                let mut places = self.target_columns(table, columns)?;
                self.fit_width(row.len(), &mut places, !columns.is_empty())?;
                let mut values = Vec::new();
                for (expr, place) in row.iter().zip(&places) {
                    if *expr == ast::Expr::Default {
                        values.push((*place, self.default_or_null(table, *place)?));
                        continue;
                    }
                    self.refuse_written(table, *place, false)?;
                    values.push((*place, self.assigned(table, *place, self.expr(expr, scope)?)?));
                }
                for (place, column) in table.columns.iter().enumerate() {
                    if !places.contains(&place) && !column.is_dropped && column.default.is_some() {
                        values.push((place, self.default_or_null(table, place)?));
                    }
                }
                MergeAction::Insert(values)
            }
        };
        Ok(MergeClause { is_matched: clause.is_matched, condition, action })
    }
}

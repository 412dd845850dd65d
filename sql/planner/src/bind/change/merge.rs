//! `MERGE`.

use super::insert::ColumnList;
use crate::bind::{Binder, Field, Scope};
use trandb_sql_catalog::definitions::Table;
use trandb_sql_expr::plan::{ChangeKind, MergeAction, MergeClause};
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::parse::ast;

impl Binder<'_> {
    /// The scope has the columns of the target.
    pub(super) fn merge(
        &self,
        table: &Table,
        merge: &ast::Merge,
        scope: &mut Scope<'_>,
    ) -> Result<ChangeKind> {
        let width = scope.fields.len();
        let found = self.other_relations(std::slice::from_ref(&merge.source), scope)?;
        let condition = self.condition(&merge.on, scope, "JOIN/ON")?;

        for (at, clause) in merge.clauses.iter().enumerate().filter(|(_, clause)| clause.condition.is_none())
        {
            if merge.clauses[at + 1..].iter().any(|later| later.is_matched == clause.is_matched) {
                let message = "unreachable WHEN clause specified after unconditional WHEN clause";
                self.refuse_if_strict(state::SYNTAX_ERROR, message)?;
            }
        }

        // Without a target row, its columns have no names. In a stored text they are NULL, unless the source has the same name.
        let mut unmatched = scope.clone();
        for field in &mut unmatched.fields[..width] {
            if self.is_strict() {
                *field =
                    Field { is_hidden: true, is_merged: true, ..Field::new("", field.ty, field.modifier) };
            } else {
                field.is_merged = scope.fields[width..].iter().any(|other| other.name == field.name);
            }
        }
        let clauses = merge.clauses.iter().map(|clause| {
            self.merge_clause(table, clause, if clause.is_matched { scope } else { &unmatched })
        });
        Ok(ChangeKind::Merge { found, condition, clauses: clauses.collect::<Result<_>>()? })
    }

    fn merge_clause(
        &self,
        table: &Table,
        clause: &ast::MergeClause,
        scope: &Scope<'_>,
    ) -> Result<MergeClause> {
        let condition = clause
            .condition
            .as_ref()
            .map(|condition| self.condition(condition, scope, "WHEN"))
            .transpose()?;
        let action = match &clause.action {
            ast::MergeAction::Nothing => MergeAction::Nothing,
            ast::MergeAction::Delete => MergeAction::Delete,
            ast::MergeAction::Update(assignments) => {
                MergeAction::Update(self.assignments(table, assignments, scope)?)
            }
            ast::MergeAction::Insert { columns, values, overrides_identity, overrides_user_value } => {
                let mut list = ColumnList::new(self, table, columns, &[])?;
                (list.overrides_identity, list.overrides_user_value) =
                    (*overrides_identity, *overrides_user_value);
                MergeAction::Insert(self.new_row(
                    &list,
                    self.values_or_defaults(values, scope, "VALUES")?,
                    scope,
                )?)
            }
        };
        Ok(MergeClause { is_matched: clause.is_matched, condition, action })
    }
}

//! The row security policies that apply to each kind of change.

use super::target::{Draft, Filter};
use crate::bind::Binder;
use trandb_sql_catalog::definitions::{PolicyCommand, TriggerEvent};
use trandb_sql_expr::plan::{ChangeKind, CheckedRow, Expr, RowCheck};
use trandb_sql_types::error::{Result, SqlError, state};

impl Binder<'_> {
    /// Adds the filters and checks of the target's policies. Those for `SELECT` apply too if the statement `reads` the target.
    pub(super) fn apply_policies(&self, draft: &mut Draft, reads: bool) -> Result<()> {
        use PolicyCommand::{Delete, Insert, Select, Update};
        let select = reads.then_some(Select);
        let filtered = match draft.change.kind {
            ChangeKind::Update { .. } => [Some(Update), select],
            ChangeKind::Delete { .. } => [Some(Delete), select],
            ChangeKind::Merge { .. } => [Some(Select), None],
            ChangeKind::Insert { .. } => [None, None],
        };
        let mut conditions = Vec::new();
        for command in filtered.into_iter().flatten() {
            conditions.extend(
                self.policies(&draft.change.table, command, false)?
                    .into_iter()
                    .map(|(_, condition)| condition),
            );
        }
        draft
            .filters
            .splice(..0, Expr::all(conditions).map(|condition| Filter { condition, is_barrier: true }));

        // The conditions of views must not see a row that a policy hides.
        let of_views = std::mem::take(&mut draft.checks);
        let is_merge = matches!(draft.change.kind, ChangeKind::Merge { .. });
        let checks_existing = is_merge || matches!(draft.change.kind, ChangeKind::Insert { .. });
        for (event, command) in
            [(TriggerEvent::Insert, Insert), (TriggerEvent::Update, Update), (TriggerEvent::Delete, Delete)]
        {
            if !draft.change.performs(event) {
                continue;
            }
            let select = select.filter(|_| !is_merge || event == TriggerEvent::Update);
            let existing =
                (checks_existing && event != TriggerEvent::Insert).then_some(CheckedRow::Existing(event));
            let new = (event != TriggerEvent::Delete).then_some(CheckedRow::New(event));
            for row in existing.into_iter().chain(new) {
                std::iter::once(command)
                    .chain(select)
                    .try_for_each(|command| self.add_policy_checks(draft, row, command))?;
            }
        }
        draft.checks.extend(of_views);
        Ok(())
    }

    fn add_policy_checks(&self, draft: &mut Draft, row: CheckedRow, command: PolicyCommand) -> Result<()> {
        let (table, is_new) = (&draft.change.table, matches!(row, CheckedRow::New(_)));
        let which =
            if !is_new && matches!(draft.change.kind, ChangeKind::Merge { .. }) { "target" } else { "new" };
        let clause = if is_new { "" } else { " (USING expression)" };
        for (name, condition) in self.policies(table, command, is_new && command != PolicyCommand::Select)? {
            let name = name.map_or_else(String::new, |name| format!(" \"{name}\""));
            let message = format!(
                "{which} row violates row-level security policy{name}{clause} for table \"{}\"",
                table.name
            );
            draft.checks.push(RowCheck {
                row,
                condition,
                error: SqlError::new(state::INSUFFICIENT_PRIVILEGE, message),
            });
        }
        Ok(())
    }
}

//! The session as the executor's host.

use super::inline::inlined_function;
use crate::introspection::system_views::system_view_rows;
use crate::{Open, Session};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_api::boxed;
use trandb_memory::Account;
use trandb_sql_catalog::change_log::Change;
use trandb_sql_catalog::counters::Counts;
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId, TEMPORARY, Table, Volatility};
use trandb_sql_catalog::privileges::Authority;
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::locks::TransactionLocks;
use trandb_sql_exec::operators::{Host, Invocation};
use trandb_sql_exec::sequences::SessionSequences;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

impl Host for Session {
    fn store(&self) -> &SqlTransaction {
        &self.open.as_ref().expect("a statement runs in a transaction").store
    }

    fn store_mut(&mut self) -> &mut SqlTransaction {
        &mut self.transaction().store
    }

    fn account(&self) -> &Account {
        &self.account
    }

    fn transaction_locks(&mut self) -> &mut TransactionLocks {
        &mut self.transaction().store.locks
    }

    fn warn(&mut self, message: String) {
        self.notices.push(("WARNING", message));
    }

    fn require_own_session(&mut self) -> Result<()> {
        self.refuse_if_forwarded()
    }

    fn changes_schema(&self) -> bool {
        self.open.as_deref().is_some_and(Open::changes_schema)
    }

    fn logs_changes(&self, table: &Arc<Table>) -> bool {
        self.open.as_ref().is_some_and(|open| open.changes_schema() && open.logs_changes(table))
    }

    fn log_change<'a>(
        &'a mut self,
        table: &'a Table,
        key: &'a [u8],
        change: Change,
    ) -> BoxFuture<'a, Result<()>> {
        boxed(|| self.transaction().log(Some((table, key)), change))
    }

    fn sequence_values(&mut self) -> &mut SessionSequences {
        &mut self.sequence_values
    }

    fn counts(&mut self) -> &mut Counts {
        &mut self.counts
    }

    fn session_rows(&self, view: &str, environment: &Environment) -> Option<Vec<Vec<Value>>> {
        system_view_rows(self, view, environment)
    }

    fn act_as(&mut self, role: Option<Arc<Authority>>) -> Option<Arc<Authority>> {
        std::mem::replace(&mut self.acting, role)
    }

    fn environment_like(&self, caller: &Environment) -> Environment {
        Environment {
            statement_time: caller.statement_time,
            rows_made: caller.rows_made.clone(),
            frame: caller.frame.clone(),
            ..self.environment(caller.catalog.clone())
        }
    }

    fn hide_own_writes(&mut self) {
        self.transaction().store.views.current.hides_own_writes = true;
    }

    fn end_scans(&mut self) {
        self.transaction().store.views.current.shows_writes = true;
    }

    fn call<'a>(
        &'a mut self,
        invocation: Invocation<'a>,
        caller: &'a Environment,
        memory_max: usize,
    ) -> BoxFuture<'a, Result<Value>> {
        if let Invocation::Function(call, args) = invocation
            && let Some(function) = inlined_function(self, call, caller)
        {
            return Box::pin(std::future::ready(function.call(args, caller)));
        }
        boxed(|| self.call_from_statement(invocation, caller, memory_max))
    }
}

/// Whether rows that are written by this definition do not fit the catalog any more.
fn is_outdated(table: &Table, catalog: &Catalog) -> bool {
    catalog.table(table.id).is_none_or(|now| !table.writes_as(now))
}

impl Session {
    async fn call_from_statement(
        &mut self,
        invocation: Invocation<'_>,
        caller: &Environment,
        memory_max: usize,
    ) -> Result<Value> {
        self.apply_side_effects(caller).await?;
        let is_volatile = invocation.routine().volatility == Volatility::Volatile;
        let open = self.transaction();
        open.has_run = true;
        // A deferred trigger runs after the transaction has followed a newer catalog than that of the last statement.
        if !open.has_new_catalog && open.written_by.version > open.catalog.version {
            open.catalog = open.written_by.clone();
        }
        let (catalog, version) = (open.catalog.clone(), open.written_by.version);
        let definitions = open.store.views.current.definitions.as_ref().filter(|_| !is_volatile).cloned();
        // The transaction's catalog is that of the caller, with its own later changes, unless it has followed other sessions.
        let has_followed = definitions.as_ref().is_some_and(|caller| caller.catalog.version != version);
        let shares_catalog = !is_volatile && !open.store.has_single_snapshot();
        if is_volatile {
            open.store.enter_function();
        }

        let outside = self.nesting.clone();
        let caller_writes = outside.targets.as_ref().is_none_or(|targets| !targets.is_empty());
        self.nesting.memory = self.shared.statement_bytes_max.saturating_sub(memory_max);
        self.nesting.shared_catalog =
            shares_catalog.then(|| Arc::clone(if has_followed { &caller.catalog } else { &catalog }));
        self.nesting.may_detach =
            outside.may_commit && !caller_writes && (outside.may_detach || !self.is_nested());
        self.nesting.may_commit = false;
        let result = self.invoke(invocation, caller).await;
        self.nesting = outside;

        let open = self.transaction();
        if is_volatile {
            open.store.leave_function();
        } else {
            open.store.views.current.definitions = definitions;
        }
        // The function may return values of later types.
        if result.is_ok() && open.written_by.version != version {
            open.store.check_definitions(ReadMode::Current).await?;
        }
        caller.follow_settings(self.settings.all());
        if result.is_ok() && caller_writes && !Arc::ptr_eq(&catalog, &self.transaction().catalog) {
            let fired_on =
                if let Invocation::Trigger(trigger) = invocation { Some(trigger.relation) } else { None };
            self.check_tables_in_use(&catalog, fired_on)?;
        }
        result
    }

    /// Fails if a function's DDL has changed a table that its caller goes on writing.
    fn check_tables_in_use(&mut self, before: &Catalog, fired_on: Option<ObjectId>) -> Result<()> {
        let mut used: Vec<ObjectId> =
            self.nesting.targets.as_deref().unwrap_or_default().iter().copied().chain(fired_on).collect();
        let mut next = 0;
        while let Some(&id) = used.get(next) {
            let cascades = before
                .references_to(id)
                .into_iter()
                .filter(|(_, key)| key.on_delete.changes() || key.on_update.changes());
            let reached = cascades
                .map(|(table, _)| table.id)
                .chain(before.children(id).into_iter().map(|table| table.id));
            used.extend(reached.filter(|id| !used.contains(id)).collect::<Vec<_>>());
            next += 1;
        }

        let open = self.transaction();
        let is_own_change = |table: &Table| open.changed.contains(&table.id) || table.schema == TEMPORARY;
        let mut changed = before.changed_objects(&open.catalog).into_iter().filter_map(Object::as_table);
        let in_use = changed.find(|table| {
            (used.is_empty() || used.contains(&table.id))
                && is_own_change(table)
                && is_outdated(table, &open.catalog)
        });
        in_use.map_or(Ok(()), |table| {
            let message = format!(
                "cannot alter \"{}\" because it is being used by active queries in this session",
                table.name
            );
            Err(SqlError::new(state::OBJECT_IN_USE, message))
        })
    }
}

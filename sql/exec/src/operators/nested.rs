//! Calls of user-defined functions. Their statements re-enter the session, which is the executor's [`Host`].

use super::Exec;
use crate::kv::SqlTransaction;
use crate::locks::TransactionLocks;
use crate::sequences::SessionSequences;
use futures_util::future::BoxFuture;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use trandb_memory::Account;
use trandb_sql_catalog::change_log::Change;
use trandb_sql_catalog::counters::{Counts, Event};
use trandb_sql_catalog::definitions::{ObjectId, Routine, Table};
use trandb_sql_catalog::privileges::Authority;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::variables::TransitionRows;
use trandb_sql_expr::plan::{Access, RoutineCall};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// One firing of a trigger. Rows have the fields of `row_type`: the visible columns, in order.
pub struct TriggerCall<'a> {
    pub function: &'a Arc<Routine>,
    pub name: &'a str,
    /// `BEFORE`, `AFTER` or `INSTEAD OF`.
    pub when: &'static str,
    /// `INSERT`, `UPDATE`, `DELETE` or `TRUNCATE`.
    pub operation: &'static str,
    pub is_for_each_row: bool,
    /// The table or view.
    pub relation: ObjectId,
    pub row_type: Type,
    pub args: &'a [String],
    pub old: Option<Arc<[Value]>>,
    pub new: Option<Arc<[Value]>>,
    pub transition_tables: &'a [(String, Arc<dyn TransitionRows>)],
}

/// A function with its input.
#[derive(Clone, Copy)]
pub enum Invocation<'a> {
    Function(&'a RoutineCall, &'a [Value]),
    Trigger(&'a TriggerCall<'a>),
}

impl<'a> Invocation<'a> {
    pub fn routine(self) -> &'a Arc<Routine> {
        match self {
            Self::Function(call, _) => &call.routine,
            Self::Trigger(trigger) => trigger.function,
        }
    }
}

/// The session in which a statement runs.
pub trait Host: Send + Sync {
    fn store(&self) -> &SqlTransaction;

    fn store_mut(&mut self) -> &mut SqlTransaction;

    /// The account that its memory is charged to.
    fn account(&self) -> &Account;

    /// The advisory and table locks of its transaction.
    fn transaction_locks(&mut self) -> &mut TransactionLocks;

    /// Sends a warning to the client.
    fn warn(&mut self, message: String);

    /// Precedes work that depends on the client's own session or node, or that a rollback would not undo.
    ///
    /// # Errors
    /// The statement was forwarded. It then runs again on the client's node.
    fn require_own_session(&mut self) -> Result<()>;

    /// Whether its transaction has changed permanent objects.
    fn changes_schema(&self) -> bool;

    /// Whether its transaction's schema changes make it log a table that the statement's catalog may not publish.
    fn logs_changes(&self, table: &Arc<Table>) -> bool;

    /// Appends the change of the row with this key to the change log.
    fn log_change<'a>(
        &'a mut self,
        table: &'a Table,
        key: &'a [u8],
        change: Change,
    ) -> BoxFuture<'a, Result<()>>;

    /// The values that the session has drawn from sequences.
    fn sequence_values(&mut self) -> &mut SessionSequences;

    /// The statistics of the transaction.
    fn counts(&mut self) -> &mut Counts;

    /// The rows of a system view that shows the session's own state. None for any other name.
    fn session_rows(&self, view: &str, environment: &Environment) -> Option<Vec<Vec<Value>>>;

    /// Switches the current role, and returns the previous override.
    fn act_as(&mut self, role: Option<Arc<Authority>>) -> Option<Arc<Authority>>;

    /// The environment of a running statement under the current role.
    fn environment_like(&self, caller: &Environment) -> Environment;

    /// See [`Exec::hide_own_writes`].
    fn hide_own_writes(&mut self);

    /// See [`Exec::end_scans`].
    fn end_scans(&mut self);

    /// Runs a function within `memory_max` bytes. A set is returned as an array.
    fn call<'a>(
        &'a mut self,
        invocation: Invocation<'a>,
        caller: &'a Environment,
        memory_max: usize,
    ) -> BoxFuture<'a, Result<Value>>;
}

/// The transaction of a statement's session.
pub struct HostStore<'a>(pub(super) &'a mut dyn Host);

impl Deref for HostStore<'_> {
    type Target = SqlTransaction;

    #[inline]
    fn deref(&self) -> &Self::Target {
        self.0.store()
    }
}

impl DerefMut for HostStore<'_> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.0.store_mut()
    }
}

impl Exec<'_> {
    pub(super) fn sequence_values(&mut self) -> &mut SessionSequences {
        self.store.0.sequence_values()
    }

    pub(super) fn changes_schema(&self) -> bool {
        self.store.0.changes_schema()
    }

    pub(super) fn logs_changes(&self, table: &Arc<Table>) -> bool {
        self.store.0.logs_changes(table)
    }

    pub(super) async fn log_change(&mut self, table: &Table, key: &[u8], change: Change) -> Result<()> {
        self.store.0.log_change(table, key, change).await
    }

    #[inline]
    pub(crate) fn count_events(&mut self, table: &Table, event: Event, count: usize) {
        self.store.0.counts().add(table, event, count);
    }

    #[inline(always)]
    pub(crate) fn count_scans(&mut self, table: &Table, access: &Access, count: usize) {
        let is_sequential = access.index.is_none() && (access.is_unbounded() || !table.has_primary_key());
        let event =
            if is_sequential { Event::SequentialScan } else { Event::IndexScan(access.index_of(table).id) };
        self.count_events(table, event, count);
    }

    /// Hides the statement's own writes from its snapshot reads. Those of nested statements are always hidden.
    pub(crate) fn hide_own_writes(&mut self) {
        self.store.0.hide_own_writes();
    }

    /// Ends the statement's scans. From now on its reads see all writes of the transaction, as constraint checks must.
    pub fn end_scans(&mut self) {
        self.store.0.end_scans();
    }

    pub(super) async fn call(&mut self, call: &RoutineCall, args: &[Value]) -> Result<Value> {
        self.invoke(Invocation::Function(call, args)).await
    }

    /// Returns one value for each row of a set-returning function.
    pub(super) async fn call_set(&mut self, call: &RoutineCall, args: &[Value]) -> Result<Vec<Value>> {
        Ok(match self.call(call, args).await? {
            Value::Array(set) => Arc::unwrap_or_clone(set).elements,
            _ => Vec::new(),
        })
    }

    /// Returns the trigger function's row, unless that is NULL.
    pub(crate) async fn call_trigger(&mut self, call: &TriggerCall<'_>) -> Result<Option<Arc<[Value]>>> {
        Ok(match self.invoke(Invocation::Trigger(call)).await? {
            Value::Record(row) => Some(row),
            _ => None,
        })
    }

    async fn invoke(&mut self, invocation: Invocation<'_>) -> Result<Value> {
        self.pause(1).await?;
        let memory_max = self.memory_max.saturating_sub(self.memory);
        self.store.0.call(invocation, self.environment, memory_max).await
    }
}

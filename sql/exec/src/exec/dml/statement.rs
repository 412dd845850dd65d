//! The work that a statement's changes leave for its end.

use super::references::ForeignKeyQueue;
use super::triggers::TriggerQueue;
use super::{actions, references, triggers, unique};
use crate::exec::{ACCESS_METHODS, Exec, NO_OUTER, WRITE_OBSERVERS};
use bytes::Bytes;
use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{ObjectId, Table};
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The state that all changes of one statement share.
#[derive(Debug, Default)]
pub struct Written {
    /// Most statements queue nothing, so both are created on first use.
    pub(super) foreign_keys: Option<Box<ForeignKeyQueue>>,
    pub(super) triggers: Option<Box<TriggerQueue>>,
    /// New values of deferrable unique constraints, each with the position of its index.
    pub(super) unique: Vec<(Arc<Table>, usize, Row)>,
    /// The state of access methods and write observers, at most one value of each type.
    states: Vec<Box<dyn Any + Send + Sync>>,
    /// The rows that it has written, if several of its parts may find the same row. Only the first changes it.
    pub(super) touched: Option<BTreeSet<(ObjectId, Bytes)>>,
    /// The forwarding records that it has written, by table and slot.
    pub(super) moved_from: BTreeSet<(ObjectId, u32)>,
    /// The number of rows that it has updated or deleted.
    rewrites: u64,
    /// The memory of the queues that outlive a batch of `COPY`.
    pub(super) bytes: usize,
}

impl Written {
    fn is_empty(&self) -> bool {
        self.foreign_keys.as_deref().is_none_or(ForeignKeyQueue::is_empty)
            && self.triggers.as_deref().is_none_or(TriggerQueue::is_empty)
            && self.unique.is_empty()
            && !ACCESS_METHODS.iter().any(|method| method.has_queued_checks(self))
    }

    pub(super) fn foreign_keys(&mut self) -> &mut ForeignKeyQueue {
        self.foreign_keys.get_or_insert_default()
    }

    pub(super) fn triggers(&mut self) -> &mut TriggerQueue {
        self.triggers.get_or_insert_default()
    }

    pub(in crate::exec) fn state<T: Any>(&self) -> Option<&T> {
        self.states.iter().find_map(|state| state.downcast_ref())
    }

    /// Creates the state on first use.
    pub(in crate::exec) fn state_mut<T: Any + Default + Send + Sync>(&mut self) -> &mut T {
        if self.state::<T>().is_none() {
            self.states.push(Box::<T>::default());
        }
        self.states.iter_mut().find_map(|state| state.downcast_mut()).expect("it exists or was added above")
    }

    pub(super) fn has_touched(&self, table: &Table, key: &Bytes) -> bool {
        self.touched.as_ref().is_some_and(|touched| touched.contains(&(table.id, key.clone())))
    }
}

impl Exec<'_> {
    pub(in crate::exec) fn pending(&mut self) -> &mut Written {
        self.written.get_or_insert_default()
    }

    /// Evaluates an expression of a change, which has no enclosing query.
    pub(super) async fn of_row(&mut self, expr: &Expr, row: &[Value]) -> Result<Value> {
        self.compute(expr, row, &NO_OUTER).await
    }

    /// Whether a condition is true, or absent.
    pub(super) async fn is_met(&mut self, condition: Option<&Expr>, row: &[Value]) -> Result<bool> {
        match condition {
            Some(condition) => Ok(self.of_row(condition, row).await?.is_true()),
            None => Ok(true),
        }
    }

    /// Accounts for a row that is queued until the end of the statement.
    pub(super) fn charge_queued(&mut self, row: &[Value]) -> Result<()> {
        let bytes = size_of::<Row>() + row.iter().map(Value::weight).sum::<usize>();
        self.pending().bytes += bytes;
        self.charge(bytes)
    }

    pub(super) fn count_rewrite(&mut self) {
        self.pending().rewrites += 1;
        self.environment.deferred.count_rewrite();
    }

    /// A number that changes whenever a nested statement updates or deletes a row.
    pub(super) fn nested_rewrites(&mut self) -> u64 {
        self.environment.deferred.rewrites().wrapping_sub(self.pending().rewrites)
    }

    /// Whether `session_replication_role` disables ordinary triggers and foreign keys.
    pub(super) fn is_replica(&self) -> bool {
        self.environment.settings.get("session_replication_role").is_some_and(|role| role == "replica")
    }
}

pub(super) fn begin(has_overlap: bool, exec: &mut Exec<'_>) {
    exec.written = Some(Written { touched: has_overlap.then(BTreeSet::new), ..Written::default() });
    if has_overlap {
        exec.hide_own_writes();
    }
}

/// Ends a statement: checks its constraints, and runs its foreign key actions and `AFTER` triggers.
pub(super) async fn finish<T>(done: Result<T>, exec: &mut Exec<'_>) -> Result<T> {
    exec.end_scans();
    let has_work = !exec.pending().is_empty();
    if done.is_ok() && has_work && exec.database.is_distributed() {
        Box::pin(references::lock_parents_ahead(exec)).await?;
    }
    if done.is_err() || has_work {
        // The first of two errors counts, and the buffered writes came first.
        exec.store.flush_inserts().await?;
    }
    let done = done?;
    if has_work {
        Box::pin(run_queues(exec)).await?;
    }
    for observer in WRITE_OBSERVERS {
        if let Some(work) = observer.statement_ended(exec) {
            work.await?;
        }
    }
    exec.written = None;
    exec.store.flush_statement().await?;
    Ok(done)
}

pub(super) async fn run_queues(exec: &mut Exec<'_>) -> Result<()> {
    actions::run_actions(exec).await?;
    for method in ACCESS_METHODS {
        if let Some(checks) = method.run_queued_checks(exec) {
            checks.await?;
        }
    }
    unique::check_queued(exec).await?;
    references::check_children(true, exec).await?;
    triggers::fire_queued(exec).await
}

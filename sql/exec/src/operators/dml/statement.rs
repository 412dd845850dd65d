//! The work that a statement's changes leave for its end. When its queues together outgrow a batch, all of them move to disk.

use super::references::ForeignKeyQueue;
use super::triggers::TriggerQueue;
use super::unique::NewValues;
use super::{actions, exclusion, references, triggers, unique};
use crate::kv::Scratch;
use crate::lazy::LazySet;
use crate::operators::key_set::{KeySet, row_key_in};
use crate::operators::queue::Queue;
use crate::operators::{ACCESS_METHODS, Exec, NO_OUTER, WRITE_OBSERVERS};
use std::any::Any;
use std::fmt;
use trandb_api::{Immediate, boxed};
use trandb_sql_catalog::deferred::TableSet;
use trandb_sql_catalog::definitions::{ObjectId, Table};
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The state that all changes of one statement share.
#[derive(Default)]
pub struct Written {
    /// Most statements queue nothing, so each queue is created on first use.
    pub(super) foreign_keys: Option<Box<ForeignKeyQueue>>,
    pub(super) triggers: Option<Box<TriggerQueue>>,
    pub(super) unique: Option<Box<Queue<NewValues>>>,
    pub(super) exclusions: Option<Box<Queue<NewValues>>>,
    /// The state of access methods and write observers, at most one value of each type.
    states: Vec<Box<dyn Any + Send + Sync>>,
    /// The rows that it has written, if it may find the same row twice. Only the first match changes it.
    pub(super) touched: Option<Box<KeySet>>,
    /// The forwarding records that it has written, by table and slot.
    pub(super) moved_from: LazySet<(ObjectId, u32)>,
    /// The number of rows that it has updated or deleted.
    rewrites: u64,
    /// The tables that it has written to.
    pub(super) tables: TableSet,
    /// The memory that the queues have taken since they were last settled.
    pub(super) growth: usize,
    /// The file of the queues, between two batches of `COPY`.
    pub(super) scratch: Option<Box<dyn Scratch>>,
}

impl fmt::Debug for Written {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Written").finish_non_exhaustive()
    }
}

impl Written {
    fn is_empty(&self) -> bool {
        self.foreign_keys.as_deref().is_none_or(ForeignKeyQueue::is_empty)
            && self.triggers.as_deref().is_none_or(TriggerQueue::is_empty)
            && self.unique.is_none()
            && self.exclusions.is_none()
            && !ACCESS_METHODS.iter().any(|method| method.has_queued_checks(self))
    }

    pub(super) fn foreign_keys(&mut self) -> &mut ForeignKeyQueue {
        self.foreign_keys.get_or_insert_default()
    }

    pub(super) fn triggers(&mut self) -> &mut TriggerQueue {
        self.triggers.get_or_insert_default()
    }

    pub(in crate::operators) fn state<T: Any>(&self) -> Option<&T> {
        self.states.iter().find_map(|state| state.downcast_ref())
    }

    /// Creates the state on first use.
    pub(in crate::operators) fn state_mut<T: Any + Default + Send + Sync>(&mut self) -> &mut T {
        if self.state::<T>().is_none() {
            self.states.push(Box::<T>::default());
        }
        self.states.iter_mut().find_map(|state| state.downcast_mut()).expect("it exists or was added above")
    }

    /// The memory of its queues.
    pub(super) fn queued_bytes(&self) -> usize {
        self.foreign_keys.as_deref().map_or(0, ForeignKeyQueue::bytes)
            + self.triggers.as_deref().map_or(0, TriggerQueue::bytes)
            + self.unique.as_deref().map_or(0, Queue::bytes)
            + self.exclusions.as_deref().map_or(0, Queue::bytes)
            + self.touched.as_deref().map_or(0, KeySet::bytes)
    }

    async fn settle(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let is_full = self.queued_bytes() > exec.batch_bytes_max();
        self.growth = 0;
        if let Some(queue) = &mut self.foreign_keys {
            queue.settle(is_full, exec).await?;
        }
        if let Some(queue) = &mut self.triggers {
            queue.settle(is_full, exec).await?;
        }
        if let Some(queue) = &mut self.unique {
            queue.settle(is_full, exec).await?;
        }
        if let Some(queue) = &mut self.exclusions {
            queue.settle(is_full, exec).await?;
        }
        if let Some(touched) = &mut self.touched {
            touched.settle(is_full, exec).await?;
        }
        Ok(())
    }
}

impl Exec<'_> {
    #[inline]
    pub(in crate::operators) fn pending(&mut self) -> &mut Written {
        self.written.get_or_insert_default()
    }

    /// Evaluates an expression of a change, which has no enclosing query.
    #[inline]
    pub(super) fn of_row<'f>(&'f mut self, expr: &'f Expr, row: &'f [Value]) -> Immediate<'f, Result<Value>> {
        self.compute(expr, row, &NO_OUTER)
    }

    /// Whether a condition is true, or absent.
    pub(super) async fn condition_holds(&mut self, condition: Option<&Expr>, row: &[Value]) -> Result<bool> {
        match condition {
            Some(condition) => Ok(self.of_row(condition, row).await?.is_true()),
            None => Ok(true),
        }
    }

    /// Keeps the queues within their memory. It is called after each row.
    #[inline]
    pub(super) fn bound_queues(&mut self) -> Immediate<'_, Result<()>> {
        let growth = self.pending().growth;
        if growth == 0 || growth <= self.batch_bytes_max() / 4 {
            return Immediate::ready(Ok(()));
        }
        Immediate::waiting(|| async move {
            let mut written = self.written.take().unwrap_or_default();
            let result = written.settle(self).await;
            self.written = Some(written);
            result
        })
    }

    /// Whether the statement has changed the row with this key. False unless it keeps track of that.
    pub(super) async fn has_touched(&mut self, table: &Table, key: &[u8]) -> Result<bool> {
        let Some(touched) = self.written.as_ref().and_then(|written| written.touched.as_deref()) else {
            return Ok(false);
        };
        let key = row_key_in(table.id, key);
        if touched.has_in_memory(&key) {
            return Ok(true);
        }
        Ok(touched.may_be_on_disk(&key) && Box::pin(touched.is_on_disk(&key)).await?)
    }

    #[inline]
    pub(super) fn count_rewrite(&mut self) {
        self.pending().rewrites += 1;
        self.environment.deferred.count_rewrite();
    }

    /// A number that changes whenever a nested statement updates or deletes a row.
    #[inline]
    pub(super) fn nested_rewrites(&mut self) -> u64 {
        self.environment.deferred.rewrites().wrapping_sub(self.pending().rewrites)
    }
}

#[inline]
pub(super) fn begin(has_overlap: bool, exec: &mut Exec<'_>) {
    exec.written = Some(Written { touched: has_overlap.then(Box::default), ..Written::default() });
    if has_overlap {
        exec.hide_own_writes();
    }
}

/// Ends a statement: checks its constraints, and runs its foreign key actions and `AFTER` triggers.
pub(super) async fn finish<T>(done: Result<T>, exec: &mut Exec<'_>) -> Result<T> {
    exec.end_scans();
    exec.pending().touched = None;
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
        boxed(|| run_queues(exec)).await?;
    }
    for observer in WRITE_OBSERVERS {
        if let Some(work) = observer.statement_ended(exec) {
            work.await?;
        }
    }
    exec.environment.deferred.count_writer(std::mem::take(&mut exec.pending().tables));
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
    exclusion::check_queued(exec).await?;
    references::check_children(true, exec).await?;
    triggers::fire_queued(exec).await
}

//! The constraint checks and triggers that a transaction has deferred.

use crate::definitions::{Deferral, ForeignKey, ObjectId, Table, Trigger, TriggerEvent};
use crate::store::KeyspaceName;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value};

/// The deferred checks that a transaction may have regardless of their memory.
const WAITING_ALLOWED: usize = 100_000;

/// Tables share a count of writers if their OIDs differ by a multiple of this prime.
const TABLE_SLOTS: usize = 31;

/// A set of tables that may also contain others.
#[derive(Debug, Default, Clone, Copy)]
pub struct TableSet(u32);

impl TableSet {
    #[inline]
    pub fn insert(&mut self, table: ObjectId) {
        self.0 |= 1 << (table as usize % TABLE_SLOTS);
    }
}

/// The checks that a transaction runs before its commit, and which constraints are deferred.
#[derive(Debug, Default)]
pub struct Deferred {
    state: Mutex<State>,
    /// The number of rows that the transaction has updated or deleted. A statement notices nested changes by it.
    rewrites: AtomicU64,
    /// See [`Self::count_exclusion_checks`].
    exclusion_checks: AtomicU64,
    /// See [`Self::writers`].
    writers: [AtomicU32; TABLE_SLOTS],
}

/// The state of [`Deferred`] at a savepoint.
#[derive(Debug)]
pub struct DeferredMark {
    all: Option<bool>,
    some: BTreeMap<ObjectId, bool>,
    waiting: usize,
    waiting_bytes: usize,
    triggers: usize,
    fired: usize,
}

#[derive(Debug, Default)]
struct State {
    /// The `SET CONSTRAINTS` modes: for all constraints, and for named ones.
    all: Option<bool>,
    some: BTreeMap<ObjectId, bool>,
    waiting: Vec<Arc<Waiting>>,
    waiting_bytes: usize,
    /// A trigger stays here after it has fired, because a rollback to a savepoint can make it due again.
    triggers: Vec<DeferredTrigger>,
    /// The positions of those that have fired, in that order.
    fired: Vec<usize>,
}

impl State {
    fn defers(&self, constraint: ObjectId, deferral: Deferral) -> bool {
        let wanted = self.some.get(&constraint).copied().or(self.all);
        deferral != Deferral::Never && wanted.unwrap_or(deferral == Deferral::Always)
    }
}

/// A trigger, with the change that fires it.
#[derive(Debug, Clone)]
pub struct TriggerCause {
    pub table: Arc<Table>,
    /// The trigger's position among those of the table.
    pub position: usize,
    pub event: TriggerEvent,
    /// The visible columns of the rows.
    pub old: Option<Arc<[Value]>>,
    pub new: Option<Arc<[Value]>>,
}

impl TriggerCause {
    pub fn trigger(&self) -> &Trigger {
        &self.table.triggers[self.position]
    }
}

#[derive(Debug)]
struct DeferredTrigger {
    cause: TriggerCause,
    has_fired: bool,
    /// The memory of this and all earlier ones.
    total_bytes: usize,
}

/// A violation of a foreign key, unique or exclusion constraint that must be resolved by the commit.
#[derive(Debug)]
pub struct Waiting {
    /// The referencing table.
    pub table: ObjectId,
    /// The foreign key, or the unique index.
    pub key: ObjectId,
    /// The referenced or duplicate values.
    pub wanted: Row,
    /// The keyspace and key of the referencing row. None if the referenced row was deleted.
    pub row: Option<(KeyspaceName, Bytes)>,
}

impl Deferred {
    /// Returns the checks that are pending.
    pub fn waiting(&self) -> Vec<Arc<Waiting>> {
        self.state().waiting.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a foreign key is deferred.
    pub fn waits(&self, key: &ForeignKey) -> bool {
        self.defers(key.id, key.deferral)
    }

    pub fn defers(&self, constraint: ObjectId, deferral: Deferral) -> bool {
        self.state().defers(constraint, deferral)
    }

    pub fn defers_trigger(&self, trigger: &Trigger) -> bool {
        trigger.deferral.is_some_and(|deferral| self.defers(trigger.id, deferral))
    }

    pub fn push_trigger(&self, cause: TriggerCause, bytes_max: usize) -> Result<()> {
        let mut state = self.state();
        let rows: usize = cause.old.iter().chain(&cause.new).flat_map(|row| &**row).map(Value::weight).sum();
        let total_bytes =
            state.triggers.last().map_or(0, |last| last.total_bytes) + size_of::<DeferredTrigger>() + rows;
        if total_bytes > bytes_max {
            return Err(SqlError::new(state::OUT_OF_MEMORY, "out of memory")
                .detail("The deferred triggers exceed postgres.statement_bytes_max."));
        }
        state.triggers.push(DeferredTrigger { cause, has_fired: false, total_bytes });
        Ok(())
    }

    /// Marks the first pending trigger from position `next` on as fired, and returns it. Unless `all`, it must be immediate by now.
    pub fn take_trigger(&self, next: &mut usize, all: bool) -> Option<TriggerCause> {
        let mut state = self.state();
        let is_due =
            |trigger: &Trigger| all || !state.defers(trigger.id, trigger.deferral.unwrap_or_default());
        *next += state
            .triggers
            .get(*next..)?
            .iter()
            .position(|pending| !pending.has_fired && is_due(pending.cause.trigger()))?;
        state.fired.push(*next);
        state.triggers[*next].has_fired = true;
        Some(state.triggers[*next].cause.clone())
    }

    /// Fails if a command would change a table under its deferred triggers, or under a violation that could not be found afterwards.
    pub fn require_no_triggers(&self, table: &Table, command: &str) -> Result<()> {
        let state = self.state();
        let keys = table
            .foreign_keys
            .iter()
            .filter(|key| table.is_partitioned() || key.is_match_full && key.columns.len() > 1);
        let mut fragile = keys
            .map(|key| (key.id, key.deferral))
            .chain(table.indexes.iter().map(|index| (index.id, index.deferral)));
        let is_violated = fragile.any(|(id, deferral)| {
            state.defers(id, deferral) && state.waiting.iter().any(|waiting| waiting.key == id)
        });
        if is_violated
            || state.triggers.iter().any(|pending| !pending.has_fired && pending.cause.table.id == table.id)
        {
            let message =
                format!("cannot {command} \"{}\" because it has pending trigger events", table.name);
            return Err(SqlError::new(state::OBJECT_IN_USE, message));
        }
        Ok(())
    }

    /// Whether a deferred trigger has yet to fire.
    pub fn has_triggers(&self) -> bool {
        let state = self.state();
        state.fired.len() < state.triggers.len()
    }

    /// Adds to the number of rows that the transaction has locked for exclusion constraints, and returns the sum.
    pub fn count_exclusion_checks(&self, rows: u64) -> u64 {
        self.exclusion_checks.fetch_add(rows, Ordering::Relaxed) + rows
    }

    #[inline]
    pub fn count_rewrite(&self) {
        self.rewrites.fetch_add(1, Ordering::Relaxed);
    }

    #[inline]
    pub fn rewrites(&self) -> u64 {
        self.rewrites.load(Ordering::Relaxed)
    }

    /// A statement that has written to these tables has ended.
    #[inline]
    pub fn count_writer(&self, TableSet(mut slots): TableSet) {
        while slots != 0 {
            self.writers[slots.trailing_zeros() as usize].fetch_add(1, Ordering::Relaxed);
            slots &= slots - 1;
        }
    }

    /// A number that changes whenever a statement that has written to the table ends. The enclosing statement notices nested writes by it.
    pub fn writers(&self, table: ObjectId) -> u32 {
        self.writers[table as usize % TABLE_SLOTS].load(Ordering::Relaxed)
    }

    /// `SET CONSTRAINTS`: for some constraints, or for all.
    pub fn set(&self, some: Option<&[ObjectId]>, waits: bool) {
        let mut state = self.state();
        match some {
            Some(keys) => state.some.extend(keys.iter().map(|key| (*key, waits))),
            None => {
                state.all = Some(waits);
                state.some.clear();
            }
        }
    }

    /// Returns the state for a savepoint.
    pub fn mark(&self) -> DeferredMark {
        let state = self.state();
        DeferredMark {
            all: state.all,
            some: state.some.clone(),
            waiting: state.waiting.len(),
            waiting_bytes: state.waiting_bytes,
            triggers: state.triggers.len(),
            fired: state.fired.len(),
        }
    }

    /// Undoes `SET CONSTRAINTS`, and forgets the checks that were deferred, since a savepoint.
    pub fn back_to(&self, mark: &DeferredMark) {
        let mut state = self.state();
        (state.all, state.some) = (mark.all, mark.some.clone());
        state.waiting.truncate(mark.waiting);
        state.waiting_bytes = mark.waiting_bytes;
        while state.fired.len() > mark.fired
            && let Some(position) = state.fired.pop()
        {
            state.triggers[position].has_fired = false;
        }
        state.triggers.truncate(mark.triggers);
    }

    /// Whether no check is pending.
    pub fn is_empty(&self) -> bool {
        self.state().waiting.is_empty()
    }

    /// Whether a check of this foreign key is deferred.
    pub fn has_waiting(&self, key: &ForeignKey) -> bool {
        self.state().waiting.iter().any(|waiting| waiting.key == key.id)
    }

    pub fn push(&self, waiting: Waiting, bytes_max: usize) -> Result<()> {
        let key_bytes = waiting.row.as_ref().map_or(0, |(_, key)| key.len());
        let bytes =
            2 * size_of::<Waiting>() + key_bytes + waiting.wanted.iter().map(Value::weight).sum::<usize>();
        reserve(bytes)?;
        let mut state = self.state();
        if state.waiting.len() >= WAITING_ALLOWED && state.waiting_bytes + bytes > bytes_max {
            let message = format!("more than {} rows have pending constraint checks", state.waiting.len());
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message)
                .detail("The pending checks exceed postgres.statement_bytes_max."));
        }
        state.waiting_bytes += bytes;
        state.waiting.push(Arc::new(waiting));
        Ok(())
    }
}

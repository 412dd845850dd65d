//! The foreign key checks that a transaction has deferred.

use crate::catalog::{Deferral, ForeignKey, ObjectId};
use crate::error::{Result, SqlError, state};
use crate::value::Row;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The maximum number of deferred checks in a transaction.
const WAITING_MAX: usize = 100_000;

/// The checks that a transaction runs before its commit, and which foreign keys are deferred.
#[derive(Debug, Default)]
pub struct Deferred(Mutex<State>);

/// The state of [`Deferred`] at a savepoint.
#[derive(Debug)]
pub struct DeferredMark {
    all: Option<bool>,
    some: BTreeMap<ObjectId, bool>,
    waiting: usize,
}

#[derive(Debug, Default)]
struct State {
    /// The `SET CONSTRAINTS` modes: for all constraints, and for named ones.
    all: Option<bool>,
    some: BTreeMap<ObjectId, bool>,
    waiting: Vec<Arc<Waiting>>,
}

/// A foreign key violation that must be resolved by the commit.
#[derive(Debug)]
pub(crate) struct Waiting {
    /// The referencing table.
    pub(crate) table: ObjectId,
    /// The foreign key.
    pub(crate) key: ObjectId,
    /// The referenced values.
    pub(crate) wanted: Row,
    /// The keyspace and key of the referencing row. None if the referenced row was deleted.
    pub(crate) row: Option<(Arc<str>, Bytes)>,
}

impl Deferred {
    /// Returns the checks that are pending.
    pub(crate) fn waiting(&self) -> Vec<Arc<Waiting>> {
        self.state().waiting.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a foreign key is deferred.
    pub(crate) fn waits(&self, key: &ForeignKey) -> bool {
        let state = self.state();
        let wanted = state.some.get(&key.id).copied().or(state.all);
        key.deferral != Deferral::Never && wanted.unwrap_or(key.deferral == Deferral::Always)
    }

    /// `SET CONSTRAINTS`: for some foreign keys, or for all.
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
        DeferredMark { all: state.all, some: state.some.clone(), waiting: state.waiting.len() }
    }

    /// Undoes `SET CONSTRAINTS`, and forgets the checks that were deferred, since a savepoint.
    pub fn back_to(&self, mark: &DeferredMark) {
        let mut state = self.state();
        (state.all, state.some) = (mark.all, mark.some.clone());
        state.waiting.truncate(mark.waiting);
    }

    /// Whether no check is pending.
    pub fn is_empty(&self) -> bool {
        self.state().waiting.is_empty()
    }

    /// Whether a check of this foreign key is deferred.
    pub(crate) fn has_waiting(&self, key: &ForeignKey) -> bool {
        self.state().waiting.iter().any(|waiting| waiting.key == key.id)
    }

    pub(crate) fn push(&self, waiting: Waiting) -> Result<()> {
        let mut state = self.state();
        if state.waiting.len() >= WAITING_MAX {
            let message = format!("more than {WAITING_MAX} rows have pending foreign key checks");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        state.waiting.push(Arc::new(waiting));
        Ok(())
    }
}

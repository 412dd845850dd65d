//! Foreign keys that are looked at when the transaction ends.
//!
//! A statement looks at them as well. Only what does not hold yet waits: what holds stays so, since nobody else may change it before the commit, and
//! what the transaction itself changes is looked at again.

use super::parents::parent_exists;
use super::references::still_refers;
use super::write::reference_error;
use crate::catalog::{Deferral, ForeignKey, ObjectId, Table};
use crate::error::{Result, SqlError, state};
use crate::exec::{Exec, Row, rows_with};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// What may wait in one transaction.
const WAITING_MAX: usize = 100_000;

/// What a transaction has to look at before its commit, and which foreign keys wait for that.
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
    /// What `SET CONSTRAINTS` says of all of them, and of some.
    all: Option<bool>,
    some: BTreeMap<ObjectId, bool>,
    waiting: Vec<Arc<Waiting>>,
}

/// A foreign key that did not hold.
#[derive(Debug)]
pub(super) struct Waiting {
    /// The table that refers.
    pub(super) table: ObjectId,
    /// The foreign key.
    pub(super) key: ObjectId,
    /// The values that it refers to.
    pub(super) wanted: Row,
    /// The keyspace and key of the row that refers; none where the one that is referred to went.
    pub(super) row: Option<(Arc<str>, Bytes)>,
}

impl Deferred {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a foreign key is looked at when the transaction ends.
    pub(super) fn waits(&self, key: &ForeignKey) -> bool {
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

    /// For a savepoint.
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

    /// Whether nothing waits.
    pub fn is_empty(&self) -> bool {
        self.state().waiting.is_empty()
    }

    /// Whether a check of this foreign key is deferred.
    pub(crate) fn has_waiting(&self, key: &ForeignKey) -> bool {
        self.state().waiting.iter().any(|waiting| waiting.key == key.id)
    }

    pub(super) fn push(&self, waiting: Waiting) -> Result<()> {
        let mut state = self.state();
        if state.waiting.len() >= WAITING_MAX {
            let message = format!("more than {WAITING_MAX} rows have pending foreign key checks");
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        state.waiting.push(Arc::new(waiting));
        Ok(())
    }
}

/// Makes sure that what has waited holds now: all of it, or what must not wait any longer. It is remembered all the same, since a savepoint may
/// bring back how things were.
///
/// # Errors
/// `23503`.
pub async fn check_deferred(exec: &mut Exec<'_>, all: bool) -> Result<()> {
    let deferred = exec.environment.deferred.clone();
    let waiting = deferred.state().waiting.clone();
    for waiting in waiting {
        let Some(from) = exec.environment.catalog.table(waiting.table).cloned() else { continue };
        let Some(key) = from.foreign_keys.iter().find(|key| key.id == waiting.key) else { continue };
        if !all && deferred.waits(key) || parent_exists(key, &waiting.wanted, exec).await? {
            continue;
        }
        let is_broken = match &waiting.row {
            Some((keyspace, row)) if *keyspace == from.rows.keyspace => {
                still_refers(&from, key, row, &waiting.wanted, exec).await?
            }
            // A table rewrite may have given the row another key.
            _ => !rows_with(exec, &from, &key.columns, &waiting.wanted).await?.is_empty(),
        };
        if is_broken {
            let error = if waiting.row.is_some() { missing } else { still_needed };
            return Err(error(&from, key, &waiting.wanted, exec));
        }
    }
    Ok(())
}

fn name_of(key: &ForeignKey, exec: &Exec<'_>) -> String {
    exec.environment.catalog.table(key.to).map_or_else(String::new, |to| to.name.clone())
}

/// A row refers to nothing.
pub(super) fn missing(from: &Table, key: &ForeignKey, wanted: &Row, exec: &Exec<'_>) -> SqlError {
    let message = format!(
        "insert or update on table \"{}\" violates foreign key constraint \"{}\"",
        from.name, key.name
    );
    let text = super::references::key_text(from, &key.columns, wanted);
    let detail = format!("{text} is not present in table \"{}\".", name_of(key, exec));
    reference_error(message, detail, from, &key.name)
}

/// A row went that others refer to.
pub(super) fn still_needed(from: &Table, key: &ForeignKey, wanted: &Row, exec: &Exec<'_>) -> SqlError {
    let to = name_of(key, exec);
    let message = format!(
        "update or delete on table \"{to}\" violates foreign key constraint \"{}\" on table \"{}\"",
        key.name, from.name
    );
    let text = exec
        .environment
        .catalog
        .table(key.to)
        .map_or_else(String::new, |to| super::references::key_text(to, &key.to_columns, wanted));
    reference_error(
        message,
        format!("{text} is still referenced from table \"{}\".", from.name),
        from,
        &key.name,
    )
}

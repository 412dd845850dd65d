//! Advisory locks: numbers that programs lock by agreement, most of all to have one of them at a time change the tables.
//!
//! Each is the lock of a key in the catalog's keyspace that never has a value. One that a session holds beyond its transactions has a
//! transaction of its own, which ends when it is given back.

use crate::error::Result;
use crate::exec::Exec;
use crate::plan::LockWait;
use crate::store::{Begin, CATALOG, Store};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What is done with a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockFunction {
    /// Take it for the session.
    Take(LockWait),
    /// Take it for the transaction.
    TakeForTransaction(LockWait),
    /// Give it back.
    GiveBack,
    /// Give all of them back.
    GiveAllBack,
}

impl LockFunction {
    /// The function of that name.
    pub(crate) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "pg_advisory_lock" => Self::Take(LockWait::Wait),
            "pg_try_advisory_lock" => Self::Take(LockWait::Fail),
            "pg_advisory_xact_lock" => Self::TakeForTransaction(LockWait::Wait),
            "pg_try_advisory_xact_lock" => Self::TakeForTransaction(LockWait::Fail),
            "pg_advisory_unlock" => Self::GiveBack,
            "pg_advisory_unlock_all" => Self::GiveAllBack,
            _ => return None,
        })
    }

    /// Whether it answers if it was done.
    pub(crate) fn answers(self) -> bool {
        matches!(self, Self::Take(LockWait::Fail) | Self::TakeForTransaction(LockWait::Fail) | Self::GiveBack)
    }
}

/// What a lock is known by: one number, or two.
pub type Numbers = Vec<i64>;

/// The locks that a session holds.
#[derive(Default)]
pub struct Locks(BTreeMap<Numbers, (Box<dyn Store>, usize)>);

/// Takes a lock in the statement's transaction, or in another one. Whether it has it.
///
/// # Errors
/// As of [`Exec::lock`].
pub(crate) async fn take(
    exec: &mut Exec<'_>,
    other: Option<&mut Box<dyn Store>>,
    numbers: &Numbers,
    wait: LockWait,
) -> Result<bool> {
    let key: Vec<String> = numbers.iter().map(ToString::to_string).collect();
    let (keyspace, key) = (Arc::from(CATALOG), Bytes::from(format!("advisory/{}", key.join("/"))));
    Ok(exec.try_lock(other, &keyspace, &[key], wait).await?.is_some())
}

/// Takes a lock for the session, as often as it is asked for. Whether the session has it.
pub(crate) async fn take_for_session(exec: &mut Exec<'_>, numbers: Numbers, wait: LockWait) -> Result<bool> {
    if let Some((_, times)) = exec.locks.0.get_mut(&numbers) {
        *times += 1;
        return Ok(true);
    }
    let mut store = exec.database.begin(Begin::default()).await?;
    let taken = take(exec, Some(&mut store), &numbers, wait).await;
    if !matches!(taken, Ok(true)) {
        store.abort().await;
        return taken;
    }
    exec.locks.0.insert(numbers, (store, 1));
    Ok(true)
}

impl Locks {
    /// Gives one back, after as many times as it was taken. Whether the session had it.
    pub(crate) async fn give_back(&mut self, numbers: &Numbers) -> bool {
        let Some((_, times)) = self.0.get_mut(numbers) else { return false };
        *times -= 1;
        if *times == 0
            && let Some((store, _)) = self.0.remove(numbers)
        {
            store.abort().await;
        }
        true
    }

    /// Gives all back.
    pub(crate) async fn give_all_back(&mut self) {
        while let Some((_, (store, _))) = self.0.pop_first() {
            store.abort().await;
        }
    }

    /// Whether there are any.
    pub(crate) fn are_held(&self) -> bool {
        !self.0.is_empty()
    }

    /// Keeps them from being lost while the client does nothing.
    pub(crate) async fn stay(&mut self) {
        for (store, _) in self.0.values_mut() {
            store.stay().await;
        }
    }
}

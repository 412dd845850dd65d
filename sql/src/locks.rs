//! Advisory locks: numbers that programs lock by agreement, most of all to have one of them at a time change the tables.
//!
//! Each is the lock of a key in the catalog's keyspace that never has a value. One that a session holds beyond its transactions has a
//! transaction of its own, which ends when it is given back.

use crate::error::Result;
use crate::exec::Exec;
use crate::plan::LockWait;
use crate::store::{Begin, CATALOG, Lock, LockMode, Patience, Store};
use bytes::Bytes;
use futures_util::lock::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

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

/// A lock's own transaction, and how often the session has taken it.
type Held = (Box<dyn Store>, usize);

/// The locks that a session holds. Its transaction has a handle too, and keeps them alive while it waits.
#[derive(Default, Clone)]
pub struct Locks(Arc<Mutex<BTreeMap<Numbers, Held>>>);

const EXCLUSIVE: Lock = Lock::Any(LockMode::Exclusive);

fn key_of(numbers: &Numbers) -> Bytes {
    let key: Vec<String> = numbers.iter().map(ToString::to_string).collect();
    format!("advisory/{}", key.join("/")).into()
}

/// Takes a lock for the statement's transaction. Whether it has it.
///
/// # Errors
/// As of [`Exec::lock`].
pub(crate) async fn take(exec: &mut Exec<'_>, numbers: &Numbers, wait: LockWait) -> Result<bool> {
    Ok(exec.try_lock(&CATALOG.into(), &key_of(numbers), EXCLUSIVE, wait).await?.is_some())
}

/// The same for another transaction.
async fn take_in(
    store: &mut dyn Store,
    exec: &mut Exec<'_>,
    numbers: &Numbers,
    wait: LockWait,
) -> Result<bool> {
    let mut patience = Patience::new(exec.environment.settings.get("lock_timeout"));
    loop {
        let step = if wait == LockWait::Wait { patience.step()? } else { Duration::ZERO };
        let is_held = store.try_lock(&CATALOG.into(), &[key_of(numbers)], EXCLUSIVE, step).await?.is_some();
        exec.check()?;
        if is_held || wait != LockWait::Wait {
            return Ok(is_held);
        }
        exec.stay().await;
    }
}

/// Takes a lock for the session, as often as it is asked for. Whether the session has it.
pub(crate) async fn take_for_session(exec: &mut Exec<'_>, numbers: Numbers, wait: LockWait) -> Result<bool> {
    if let Some((_, times)) = exec.locks.0.lock().await.get_mut(&numbers) {
        *times += 1;
        return Ok(true);
    }
    let mut store = exec.database.begin(Begin::default()).await?;
    let taken = take_in(&mut *store, exec, &numbers, wait).await;
    if !matches!(taken, Ok(true)) {
        store.abort().await;
        return taken;
    }
    exec.locks.0.lock().await.insert(numbers, (store, 1));
    Ok(true)
}

impl Locks {
    /// Gives one back, after as many times as it was taken. Whether the session had it.
    pub(crate) async fn give_back(&self, numbers: &Numbers) -> bool {
        let mut all = self.0.lock().await;
        let Some((_, times)) = all.get_mut(numbers) else { return false };
        *times -= 1;
        if *times == 0
            && let Some((store, _)) = all.remove(numbers)
        {
            store.abort().await;
        }
        true
    }

    /// Gives all back.
    pub(crate) async fn give_all_back(&self) {
        while let Some((_, (store, _))) = self.0.lock().await.pop_first() {
            store.abort().await;
        }
    }

    /// Whether there are any.
    pub(crate) fn are_held(&self) -> bool {
        self.0.try_lock().is_none_or(|all| !all.is_empty())
    }

    /// Keeps them from being lost while the client does nothing.
    pub(crate) async fn stay(&self) {
        for (store, _) in self.0.lock().await.values_mut() {
            store.stay().await;
        }
    }
}

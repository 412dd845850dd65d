//! Advisory locks: numbers that programs lock by agreement, most of all to have one of them at a time change the tables.
//!
//! Each is the lock of a key in the catalog's keyspace that never has a value. One that a session holds beyond its transactions has a
//! transaction of its own, which ends when it is given back.
//!
//! A lock expires when its node is silent for some seconds. So statements, at most twice a second, and commits take their locks again. If
//! another session has one, they fail.
//!
//! **Caveat:** a holder does not notice that another session took its expired lock and has released it again.

use crate::kv::{Database, KvTransaction};
use trandb_sql_catalog::store::{CATALOG, ListedLock, Lock, LockList, LockMode, LockTarget};
use trandb_sql_types::error::{Result, SqlError, state};

use bytes::Bytes;
use futures_util::lock::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// What a lock is known by: one number, or two.
pub type Numbers = Vec<i64>;

/// A lock of a session.
struct Held {
    /// The transaction that holds it. None once the lock is lost.
    store: Option<Box<dyn KvTransaction>>,
    /// How often the session has taken it.
    times: usize,
    /// The `CatalogInvalidation::catalog_epoch` in which it was last known to be held.
    verified: u64,
    listed: Option<ListedLock>,
}

impl Held {
    async fn release(&mut self) {
        self.listed = None;
        if let Some(store) = self.store.take() {
            store.abort().await;
        }
    }
}

/// The locks that a session holds. Its transaction has a handle too, and keeps them alive while it waits.
#[derive(Default, Clone)]
pub struct Locks {
    held: Arc<Mutex<BTreeMap<Numbers, Held>>>,
    pub list: LockList,
}

pub(crate) const EXCLUSIVE: Lock = Lock::Any(LockMode::Exclusive);

/// The prefix of the locks' keys.
const PREFIX: &str = "advisory/";

pub(super) fn lost() -> SqlError {
    SqlError::new(state::LOCK_NOT_AVAILABLE, "an advisory lock of this session was lost")
        .detail("The lock expired while the session's node was unreachable.")
        .hint("Writes fail until the session takes the lock again or releases it.")
}

/// Takes locks again without waiting. False if another transaction holds one, or if this one has ended.
pub(super) async fn is_held(store: &mut dyn KvTransaction, keys: &[Bytes], lock: Lock) -> Result<bool> {
    // A leader that was frozen may grant the first request before it learns of its successor. Reading the keys' values tells it.
    for _ in 0..2 {
        match store.try_lock(&CATALOG.into(), keys, lock, Duration::ZERO).await {
            Ok(Some(_)) => {}
            Err(error) if !error.is_retryable() => return Err(error),
            Ok(None) | Err(_) => return Ok(false),
        }
    }
    Ok(true)
}

/// The inverse of [`key_of`].
pub(super) fn numbers_of(key: &[u8]) -> Option<Numbers> {
    std::str::from_utf8(key)
        .ok()?
        .strip_prefix(PREFIX)?
        .split('/')
        .map(|number| number.parse().ok())
        .collect()
}

pub fn key_of(numbers: &Numbers) -> Bytes {
    let key: Vec<String> = numbers.iter().map(ToString::to_string).collect();
    format!("{PREFIX}{}", key.join("/")).into()
}

impl Locks {
    /// Counts another acquisition of a lock. False unless the session holds it.
    pub(crate) async fn reenter(&self, numbers: &Numbers) -> bool {
        let mut all = self.held.lock().await;
        let Some(Held { store: Some(_), times, .. }) = all.get_mut(numbers) else { return false };
        *times += 1;
        true
    }

    /// Adds a lock that `store` acquired in the catalog epoch `verified`.
    pub async fn add(&self, numbers: Numbers, store: Box<dyn KvTransaction>, verified: u64) {
        let listed = Some(self.list.add(LockTarget::Advisory(numbers.clone()), true));
        self.held.lock().await.insert(numbers, Held { store: Some(store), times: 1, verified, listed });
    }

    /// Gives one back, after as many times as it was taken. Whether the session had it.
    pub(crate) async fn give_back(&self, numbers: &Numbers) -> bool {
        let mut all = self.held.lock().await;
        let Some(held) = all.get_mut(numbers) else { return false };
        let was_held = held.store.is_some();
        held.times -= 1;
        if held.times == 0 || !was_held {
            held.release().await;
            all.remove(numbers);
        }
        was_held
    }

    /// Gives all back.
    pub async fn release_all(&self) {
        while let Some((_, mut held)) = self.held.lock().await.pop_first() {
            held.release().await;
        }
    }

    /// Fails once for each lock that turns out to be lost.
    pub async fn verify(&self, database: &dyn Database) -> Result<()> {
        let epoch = database.catalog_epoch();
        for (numbers, held) in self.held.lock().await.iter_mut().filter(|(_, held)| held.verified != epoch) {
            if let Some(store) = &mut held.store
                && !is_held(&mut **store, &[key_of(numbers)], EXCLUSIVE).await?
            {
                held.release().await;
                return Err(lost());
            }
            held.verified = epoch;
        }
        Ok(())
    }

    /// Fails for as long as the session believes in a lock that is lost.
    pub async fn require_held(&self, database: &dyn Database) -> Result<()> {
        self.verify(database).await?;
        if self.held.lock().await.values().all(|held| held.store.is_some()) { Ok(()) } else { Err(lost()) }
    }

    /// Whether there are any.
    pub fn are_held(&self) -> bool {
        self.held.try_lock().is_none_or(|all| !all.is_empty())
    }

    /// Keeps them from being lost while the client does nothing.
    pub async fn keep_alive(&self) {
        for store in self.held.lock().await.values_mut().filter_map(|held| held.store.as_mut()) {
            store.keep_alive().await;
        }
    }
}

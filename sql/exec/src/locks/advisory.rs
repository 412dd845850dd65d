//! Advisory locks: numbers that applications lock by convention.
//!
//! One key-value transaction, the *holder*, has all advisory locks of a session, so they never conflict with each other. It lasts as long as
//! there are any. The session counts the acquisitions of each lock, and keeps its [key](super::advisory_keys) in the strongest mode in use.
//!
//! The holder loses all locks when its node is silent for some seconds. Every commit of the session relies on them, so it fails then. The
//! next statement reports the loss. The open transaction cannot commit its writes, even if the session takes the lock again.

use super::advisory_keys::{Numbers, Scope, key_mode};
use crate::database::{Database, KvTransaction, lost_locks};
use bytes::Bytes;
use futures_util::lock::Mutex;
use std::collections::BTreeMap;
use std::slice::from_ref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use trandb_memory::{Account, Charge, Kind};
use trandb_sql_catalog::store::{
    AdvisoryMode, Begin, CATALOG, ListedLock, Lock, LockList, LockMode, LockTarget, SharedList,
    TransactionList,
};
use trandb_sql_types::error::{Result, SqlError, state};

/// The number of keys per request.
const KEYS_PER_REQUEST: usize = 1024;

/// The memory of a lock: in the session, in its holder and at its leader.
const LOCK_BYTES: usize = 2 << 10;

/// How long an acquisition lasts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Level {
    Session,
    Transaction,
}

/// The acquisitions of a lock in one mode.
struct Uses {
    session: usize,
    transaction: bool,
    _listed: ListedLock,
}

/// A lock of a session.
struct Held {
    scope: Scope,
    /// Empty once the lock is lost.
    modes: BTreeMap<AdvisoryMode, Uses>,
    /// The session-level acquisitions that are lost, and that the session has neither released nor taken again.
    lost: BTreeMap<AdvisoryMode, usize>,
}

impl Held {
    fn mode(&self) -> Option<AdvisoryMode> {
        self.modes.keys().next_back().copied()
    }

    fn has_session_level(&self) -> bool {
        self.modes.values().any(|uses| uses.session > 0)
    }

    fn is_lost(&self) -> bool {
        !self.lost.is_empty()
    }

    fn lose(&mut self) {
        let modes = std::mem::take(&mut self.modes).into_iter();
        self.lost.extend(modes.filter(|(_, uses)| uses.session > 0).map(|(mode, uses)| (mode, uses.session)));
    }
}

/// Keys, each with the mode that remains.
type Lowered = Vec<(Bytes, Option<LockMode>)>;

fn lowered(numbers: &[i64], scope: Scope, to: Option<AdvisoryMode>) -> Lowered {
    vec![(scope.key(numbers), to.map(key_mode))]
}

#[derive(Default)]
struct State {
    holder: Option<Box<KvTransaction>>,
    held: BTreeMap<Numbers, Held>,
    /// The open transaction has lost one of its locks.
    has_lost_transaction_lock: bool,
    /// A session-level lock was lost since the open transaction began.
    has_lost_session_lock: bool,
    charge: Option<Charge>,
}

impl State {
    /// Changes the counts of a lock in a mode, and returns the keys to weaken.
    fn reduce(&mut self, numbers: &Numbers, mode: AdvisoryMode, change: impl FnOnce(&mut Uses)) -> Lowered {
        let Some(held) = self.held.get_mut(numbers) else { return Vec::new() };
        let before = held.mode();
        if let Some(uses) = held.modes.get_mut(&mode) {
            change(uses);
        }
        held.modes.retain(|_, uses| uses.session > 0 || uses.transaction);

        let (scope, after) = (held.scope, held.mode());
        if after.is_none() && !held.is_lost() {
            self.held.remove(numbers);
        }
        if after == before { Vec::new() } else { lowered(numbers, scope, after) }
    }

    /// Weakens keys, and ends the holder after the last lock.
    async fn unlock(&mut self, keys: Lowered) {
        self.charge.iter_mut().for_each(|charge| charge.set(self.held.len() * LOCK_BYTES));
        if let Some(holder) = &mut self.holder {
            for keys in keys.chunks(KEYS_PER_REQUEST) {
                // It fails if the holder has ended, and then its locks are gone.
                drop(holder.unlock(CATALOG, keys).await);
            }
        }
        if self.held.values().all(|held| held.modes.is_empty())
            && let Some(mut holder) = self.holder.take()
        {
            holder.abort().await;
        }
    }

    /// Gives up all locks, because the holder has lost them.
    async fn lose_all(&mut self) {
        let mut keys = Vec::new();
        for (numbers, held) in &mut self.held {
            self.has_lost_transaction_lock |= held.modes.values().any(|uses| uses.transaction);
            self.has_lost_session_lock |= held.has_session_level();
            held.lose();
            keys.extend(lowered(numbers, held.scope, None));
        }
        self.held.retain(|_, held| held.is_lost() || !held.modes.is_empty());
        self.unlock(keys).await;
    }

    /// Fails once if locks turn out to be lost. `is_final` is as in [`KvTransaction::holds_locks`].
    async fn verify(&mut self, is_final: bool) -> Result<()> {
        let Some(holder) = &mut self.holder else { return Ok(()) };
        if holder.holds_locks(is_final).await? || self.held.is_empty() {
            return Ok(());
        }
        self.lose_all().await;
        Err(self.loss())
    }

    /// The error for lost locks. Only a transaction that has lost its own can succeed when it is retried.
    fn loss(&self) -> SqlError {
        match self.held.iter().find(|(_, held)| held.is_lost()) {
            Some((numbers, _)) if !self.has_lost_transaction_lock => lost(numbers),
            _ => lost_locks(),
        }
    }
}

/// The advisory locks of a session, and its lists for `pg_locks` and deadlock detection. All clones share them.
#[derive(Default, Clone)]
pub struct Locks(Arc<SessionLocks>);

impl std::ops::Deref for Locks {
    type Target = SessionLocks;

    #[inline]
    fn deref(&self) -> &SessionLocks {
        &self.0
    }
}

/// The contents of [`Locks`], which every statement clones.
#[derive(Default)]
pub struct SessionLocks {
    state: Mutex<State>,
    /// The session has had a lock. Until then, its statements need not look at the state.
    is_used: AtomicBool,
    /// A session-level lock was acquired or released since [`Locks::begin_statement`].
    has_changed: AtomicBool,
    pub list: LockList,
    pub transactions: TransactionList,
    pub weak_locks: SharedList<(u32, u8)>,
    pub unchanged_rows: SharedList<u32>,
}

fn lost(numbers: &[i64]) -> SqlError {
    let numbers = Vec::from_iter(numbers.iter().map(ToString::to_string)).join(", ");
    SqlError::new(state::LOCK_NOT_AVAILABLE, format!("the session has lost its advisory lock ({numbers})"))
        .detail("The session's node was unreachable.")
        .hint("Writes fail until the session takes the lock again or releases it.")
}

impl Locks {
    /// The scope and the strongest mode of a lock that the session holds.
    pub(crate) async fn held(&self, numbers: &Numbers) -> Option<(Scope, AdvisoryMode)> {
        let all = self.state.lock().await;
        all.held.get(numbers).and_then(|held| Some((held.scope, held.mode()?)))
    }

    /// Charges one more lock to the session's account.
    pub(crate) async fn reserve(&self, account: &Account) -> Result<()> {
        let all = &mut *self.state.lock().await;
        let charge = all.charge.get_or_insert_with(|| account.charge(Kind::Transaction));
        charge.resize((all.held.len() + 1) * LOCK_BYTES).map_err(|exhausted| {
            SqlError::new(state::OUT_OF_MEMORY, "out of memory")
                .detail(format!("The session holds too many advisory locks: {exhausted}."))
        })
    }

    /// Locks a key in the holder. False if it is still taken after the wait. [`Self::add`] or [`Self::withdraw`] must follow.
    pub(crate) async fn try_key(
        &self,
        database: &dyn Database,
        (key, mode): &(Bytes, LockMode),
        wait: Duration,
    ) -> Result<bool> {
        let all = &mut *self.state.lock().await;
        let holder = match &mut all.holder {
            Some(holder) => holder,
            none => {
                let mut holder =
                    Box::new(KvTransaction::begin(database.to_shared(), Begin::lock_holder()).await?);
                holder.join_session(&self.transactions);
                none.insert(holder)
            }
        };

        let result = holder.try_lock(&CATALOG.into(), from_ref(key), Lock::Any(*mode), wait).await;
        if result.as_ref().is_err_and(|error| error.state() == state::SERIALIZATION_FAILURE) {
            // The holder has ended.
            all.lose_all().await;
        }
        Ok(result?.is_some())
    }

    /// Counts an acquisition of a lock whose key the holder has.
    pub(crate) async fn add(&self, numbers: &Numbers, scope: Scope, mode: AdvisoryMode, level: Level) {
        self.is_used.store(true, Ordering::Relaxed);
        let mut all = self.state.lock().await;
        let held = all.held.entry(numbers.clone()).or_insert(Held {
            scope,
            modes: BTreeMap::new(),
            lost: BTreeMap::new(),
        });
        held.scope = scope;
        let uses = held.modes.entry(mode).or_insert_with(|| Uses {
            session: 0,
            transaction: false,
            _listed: self.list.add(LockTarget::advisory(numbers, mode), true),
        });

        match level {
            Level::Transaction => uses.transaction = true,
            Level::Session => {
                // It stands in for all that were lost, which the session will still release.
                uses.session += held.lost.remove(&mode).unwrap_or(1);
                self.has_changed.store(true, Ordering::Relaxed);
            }
        }
    }

    /// Leaves the queue of a lock, and releases what the holder has of it beyond the counted acquisitions.
    pub(crate) async fn withdraw(&self, numbers: &Numbers, scope: Scope) {
        let mut all = self.state.lock().await;
        let mut keys = lowered(numbers, scope, all.held.get(numbers).and_then(Held::mode));
        keys.push((scope.queue(numbers), None));
        all.unlock(keys).await;
    }

    /// Undoes one session-level acquisition. False if there is none.
    pub(crate) async fn give_back(&self, numbers: &Numbers, mode: AdvisoryMode) -> bool {
        let mut all = self.state.lock().await;
        let Some(held) = all.held.get_mut(numbers) else { return false };
        held.lost.entry(mode).and_modify(|count| *count -= 1);
        held.lost.retain(|_, count| *count > 0);
        let was_held = held.modes.get(&mode).is_some_and(|uses| uses.session > 0);

        let keys = all.reduce(numbers, mode, |uses| uses.session -= usize::from(was_held));
        all.unlock(keys).await;
        self.has_changed.fetch_or(was_held, Ordering::Relaxed);
        was_held
    }

    /// Undoes all session-level acquisitions.
    pub async fn release_all(&self) {
        let mut all = self.state.lock().await;
        all.held.values_mut().for_each(|held| held.lost.clear());
        let mut keys = Vec::new();
        for numbers in all.held.keys().cloned().collect::<Vec<_>>() {
            for mode in [AdvisoryMode::Shared, AdvisoryMode::Exclusive] {
                keys.extend(all.reduce(&numbers, mode, |uses| uses.session = 0));
            }
        }
        self.has_changed.fetch_or(!keys.is_empty(), Ordering::Relaxed);
        all.unlock(keys).await;
    }

    /// Undoes transaction-level acquisitions. With `are_all`, the transaction has no others.
    pub(super) async fn release_transaction_level(&self, locks: Vec<(Numbers, AdvisoryMode)>, are_all: bool) {
        let mut all = self.state.lock().await;
        all.has_lost_transaction_lock &= !are_all;
        let mut keys = Vec::new();
        for (numbers, mode) in locks {
            keys.extend(all.reduce(&numbers, mode, |uses| uses.transaction = false));
        }
        all.unlock(keys).await;
    }

    /// Fails if a transaction-level lock is lost.
    pub(super) async fn require_transaction_level(&self, is_final: bool) -> Result<()> {
        let mut all = self.state.lock().await;
        all.verify(is_final).await?;
        if all.has_lost_transaction_lock { Err(lost_locks()) } else { Ok(()) }
    }

    /// Fails once if locks turn out to be lost.
    pub async fn verify(&self) -> Result<()> {
        self.state.lock().await.verify(false).await
    }

    /// Fails for as long as the session believes in a lock that is lost, and for the rest of a transaction during which it lost one.
    pub async fn require_held(&self) -> Result<()> {
        self.verify().await?;
        let all = self.state.lock().await;
        let is_lost = all.has_lost_transaction_lock
            || all.has_lost_session_lock
            || all.held.values().any(Held::is_lost);
        if is_lost { Err(all.loss()) } else { Ok(()) }
    }

    /// Whether there are any, or the open transaction has lost one.
    #[inline]
    pub fn are_held(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
            && self.state.try_lock().is_none_or(|all| !all.held.is_empty() || all.has_lost_session_lock)
    }

    /// Starts a transaction, which is not affected by the losses that the session has acknowledged before.
    pub(super) fn begin_transaction(&self) {
        if self.is_used.load(Ordering::Relaxed)
            && let Some(mut all) = self.state.try_lock()
        {
            all.has_lost_session_lock = false;
        }
    }

    /// Starts a statement that the server may retry.
    pub fn begin_statement(&self) {
        self.has_changed.store(false, Ordering::Relaxed);
    }

    /// Whether the statement may run again after this error. A rollback leaves session-level locks as they are: a retry would count them
    /// twice, or run into the same deadlock.
    pub fn permit_retry(&self, error: &SqlError) -> bool {
        let keeps_locks =
            || self.state.try_lock().is_none_or(|all| all.held.values().any(Held::has_session_level));
        !(self.has_changed.load(Ordering::Relaxed)
            || error.state() == state::DEADLOCK_DETECTED && keeps_locks())
    }
}

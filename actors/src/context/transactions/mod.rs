//! The transactions that began on this node: the open ones, and the most recently ended.

mod commits;
mod exits;
mod forwarded;
mod idle;
mod locking;
mod revocations;
mod snapshots;

pub(crate) use commits::RunningCommit;
pub(crate) use exits::watch_exits;
pub(crate) use forwarded::{Anchored, PendingCall};
pub(crate) use idle::{IDLE_TICK, Idle, IdleTimeout};
pub(crate) use locking::{GATHER_MAX, find_deadlocks, follow_map};
pub(crate) use snapshots::OpenSnapshot;

use crate::mailboxes::TxnMessage;
use metrics::Gauge;
use ractor::{ActorRef, ActorStatus};
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use trandb_cluster::access::UserId;
use trandb_cluster::txn::{IdBlock, TxnOutcome};
use trandb_cluster::{Error, Timestamp, TxnId};

/// Ended transactions that a node remembers, about 100 bytes each. The oldest are evicted first.
const ENDED_MAX: usize = 65_536;

/// Idle coordinators that a node keeps for its next transactions. Further ones stop.
const SPARE_MAX: usize = 256;

/// After a longer gap between two searches for idle transactions, the process counts as having been frozen.
const FROZEN_MS_MIN: u64 = 2_000;

/// A coordinator actor, and the state that it owns.
#[derive(Debug)]
pub(crate) struct CoordinatorRef {
    pub(crate) actor: ActorRef<TxnMessage>,
    pub(crate) state: Weak<dyn Any + Send + Sync>,
}

fn is_dead(actor: &ActorRef<TxnMessage>) -> bool {
    actor.get_status() >= ActorStatus::Stopping
}

/// A transaction that is open here.
#[derive(Debug, Clone)]
pub(crate) struct Handle {
    pub(crate) actor: ActorRef<TxnMessage>,
    pub(crate) idle: Arc<Idle>,
    /// The user who began it; none if it began while there were no users.
    pub(crate) owner: Option<UserId>,
    /// SQL began it. A key-value client could commit half of a statement, so only SQL may use it.
    pub(crate) is_sql: bool,
    /// The past snapshot that a key-value client has chosen.
    pub(crate) chosen_snapshot: Option<Timestamp>,
}

impl Handle {
    /// Whether its actor has failed or was stopped.
    pub(crate) fn is_dead(&self) -> bool {
        is_dead(&self.actor)
    }

    /// Whether this user may use the transaction.
    pub(crate) fn is_of(&self, user: Option<UserId>) -> bool {
        self.owner.is_none() || self.owner == user
    }
}

/// The transactions of this node: the open ones, and the most recently ended.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    state: Mutex<State>,
    locking: Mutex<locking::Locking>,
    pub(crate) sql_commits: commits::Commits,
    pub(crate) forwarding: forwarded::Forwarding,
    committing: exits::Committing,
    pub(crate) revoking: revocations::Revoking,
    id_block: Mutex<IdBlock>,
    snapshots: Mutex<snapshots::Snapshots>,
    pub(crate) from_peers: std::sync::atomic::AtomicUsize,
}

#[derive(Debug, Default)]
struct State {
    open: BTreeMap<TxnId, Handle>,
    /// The catalog leases of open transactions of SQL.
    leases: BTreeMap<TxnId, Arc<commits::HeldLease>>,
    spare: Vec<CoordinatorRef>,
    /// Begun, and not in `open` yet.
    beginning: usize,
    /// Running batches that have an ID. Their number is limited when the requests are admitted.
    batches: BTreeSet<TxnId>,
    ended: BTreeMap<TxnId, TxnOutcome>,
    /// In the order in which they ended.
    order: VecDeque<TxnId>,
    /// The latest begin timestamp of the transactions evicted from `ended`.
    forgotten: Timestamp,
    /// A timestamp since which this list has been kept.
    since: Option<Timestamp>,
    open_gauge: Option<Gauge>,
    /// The uptime of the last search for idle transactions.
    searched_ms: u64,
}

impl State {
    fn report_open(&mut self) {
        self.open_gauge.get_or_insert_with(|| metrics::gauge!("trandb_txn_open")).set(self.open.len() as f64);
    }
}

/// What a node knows of one of its transactions.
pub(crate) enum TxnStatus {
    Open(Handle),
    /// A running batch.
    Batch,
    Ended(TxnOutcome),
    Unknown,
}

impl Transactions {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of the lock panics")
    }

    /// The block of IDs for transactions that read nothing.
    pub(crate) fn id_block(&self) -> MutexGuard<'_, IdBlock> {
        self.id_block.lock().expect("no holder of the lock panics")
    }

    pub(crate) fn find(&self, txn: TxnId) -> TxnStatus {
        let state = self.lock();
        if let Some(handle) = state.open.get(&txn) {
            return TxnStatus::Open(handle.clone());
        }
        if state.batches.contains(&txn) {
            return TxnStatus::Batch;
        }
        state.ended.get(&txn).map_or(TxnStatus::Unknown, |outcome| TxnStatus::Ended(outcome.clone()))
    }

    /// Whether a transaction is open here or has ended recently.
    pub(crate) fn is_known(&self, txn: TxnId) -> bool {
        !matches!(self.find(txn), TxnStatus::Unknown)
    }

    /// The live coordinator that became idle most recently, if any.
    pub(crate) fn take_spare(&self) -> Option<CoordinatorRef> {
        let mut state = self.lock();
        std::iter::from_fn(|| state.spare.pop()).find(|spare| !is_dead(&spare.actor))
    }

    /// Returns a coordinator to the pool after its transaction has ended.
    pub(crate) fn put_spare(&self, coordinator: CoordinatorRef) {
        let mut state = self.lock();
        match state.spare.len() {
            ..SPARE_MAX => state.spare.push(coordinator),
            _ => coordinator.actor.stop(None),
        }
    }

    /// Registers a batch with an ID as running. If it has already ended, returns its outcome instead.
    pub(crate) fn enter(&self, txn: TxnId) -> Result<Option<TxnOutcome>, Error> {
        let mut state = self.lock();
        if state.open.contains_key(&txn) {
            return Err(Error::invalid(format!("{txn} is an open transaction, not a batch id")));
        }
        if let Some(outcome) = state.ended.get(&txn) {
            return Ok(Some(outcome.clone()));
        }
        if !state.batches.insert(txn) {
            return Err(Error::unknown(format!("the batch {txn} is in progress")));
        }
        Ok(None)
    }

    /// Whether an unknown batch may nevertheless have run here, before a restart or before its outcome was evicted. `now` is the current
    /// timestamp.
    pub(crate) fn may_have_run(&self, txn: TxnId, now: Timestamp) -> bool {
        let mut state = self.lock();
        let since = *state.since.get_or_insert(now);
        txn.begin <= since.max(state.forgotten)
    }

    /// Records a timestamp from after this node's start. No batch with a younger ID has run before that.
    pub(crate) fn set_started(&self, at: Timestamp) {
        self.lock().since.get_or_insert(at);
    }

    /// Unregisters a running batch.
    pub(crate) fn leave(&self, txn: TxnId) {
        self.lock().batches.remove(&txn);
    }

    /// Reserves a slot for a new transaction.
    pub(crate) fn reserve(&self, max: usize) -> Result<(), Error> {
        let mut state = self.lock();
        if state.open.len() + state.beginning >= max {
            return Err(Error::overloaded(format!("{max} transactions are open on this node, the limit")));
        }
        state.beginning += 1;
        Ok(())
    }

    /// Fills the reserved slot with a transaction, or releases it.
    pub(crate) fn begun(&self, txn: Option<(TxnId, Handle)>) {
        let mut state = self.lock();
        state.beginning -= 1;
        state.open.extend(txn);
        state.report_open();
    }

    pub(crate) fn end(&self, txn: TxnId, outcome: Option<TxnOutcome>) {
        let mut state = self.lock();
        state.open.remove(&txn);
        state.leases.remove(&txn);
        state.report_open();
        let Some(outcome) = outcome else { return };
        if state.ended.insert(txn, outcome).is_none() {
            state.order.push_back(txn);
            if state.order.len() > ENDED_MAX
                && let Some(oldest) = state.order.pop_front()
            {
                state.ended.remove(&oldest);
                state.forgotten = state.forgotten.max(oldest.begin);
            }
        }
    }

    /// The open transactions whose actor has failed or was killed, and so could not end them.
    pub(crate) fn orphaned(&self) -> Vec<TxnId> {
        let is_dead = |handle: &Handle| handle.actor.get_status() == ActorStatus::Stopped;
        self.lock().open.iter().filter(|(_, handle)| is_dead(handle)).map(|(&txn, _)| txn).collect()
    }

    /// Returns the transactions that have exceeded their idle timeout. A transaction is not idle while a sibling waits for a lock, while a
    /// commit relies on its locks, or while the process is frozen.
    pub(crate) fn idle(&self, now_ms: u64) -> Vec<(TxnId, Handle)> {
        let (mut state, locking) = (self.lock(), self.locking());
        let was_frozen = now_ms >= std::mem::replace(&mut state.searched_ms, now_ms) + FROZEN_MS_MIN;
        for (&txn, handle) in &state.open {
            if was_frozen || locking.waits.has_requester(txn) || locking.held.is_pinned(txn) {
                handle.idle.touch(now_ms);
            }
        }

        let idle = state.open.iter().filter(|(_, handle)| handle.idle.expired(now_ms).is_some());
        idle.map(|(txn, handle)| (*txn, handle.clone())).collect()
    }

    /// Records that the client of these transactions has disconnected. A later request cancels that.
    pub(crate) fn mark_disconnected(&self, txns: &[TxnId], user: Option<UserId>, now_ms: u64) {
        let state = self.lock();
        for handle in txns.iter().filter_map(|txn| state.open.get(txn)).filter(|handle| handle.is_of(user)) {
            handle.idle.disconnect(now_ms);
        }
    }
}

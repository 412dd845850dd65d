//! The state that a partition's actor shares with the rest of its node. It outlives the actor.

use super::{Checkpointed, Load};
use crate::mailboxes::{InputQueue, PartitionMessage, WaitingCaller};
use arc_swap::ArcSwapOption;
use ractor::ActorRef;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use tokio::sync::OwnedMutexGuard;
use trandb_cluster::raft::MembershipAt;
use trandb_controller::Backpressure;
use trandb_replica::Replica;
use trandb_runtime::raft::Journal;

/// The attempts to take a replica's lock, and the pauses after each: 5 to 20 microseconds in all.
const ATTEMPTS_MAX: usize = 32;
const SPINS: usize = 12;

struct LongUse<'a>(&'a AtomicU32);

impl<'a> LongUse<'a> {
    fn begin(count: &'a AtomicU32) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for LongUse<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// See the module.
pub(crate) struct ReplicaState {
    /// The leader's last read index, and when it was requested.
    pub(crate) read_index: ArcSwapOption<(tokio::time::Instant, u64)>,
    /// Set while a split or merge copies a backlog of this partition's writes.
    pub(crate) backpressure: ArcSwapOption<Backpressure>,
    /// The group's log.
    pub(crate) journal: Journal,
    core: RwLock<Option<Replica<WaitingCaller>>>,
    /// The calls of [`Self::core`] that have the lock or wait for it. They may take long; other holders only look up or lock some keys.
    long_uses: AtomicU32,
    /// The partition's input queue; none while its actor is starting.
    input_queue: ArcSwapOption<InputQueue>,
    /// The last two checkpoints, newest last. The log may be truncated up to the older one.
    durable: Mutex<[Option<MembershipAt>; 2]>,
    /// The last checkpoint, if there is one.
    runs: ArcSwapOption<Checkpointed>,
    /// Held while this replica is written to the engine or loaded from it, so that a superseded writer cannot write after its successor has
    /// deleted or read the data.
    writing: Arc<tokio::sync::Mutex<()>>,
    load: Load,
    /// The replica's group sleeps, so the node's periodic checks can skip it.
    sleeps: AtomicBool,
}

impl ReplicaState {
    /// Creates the state of a replica that is not running yet.
    pub(crate) fn new(journal: Journal) -> Self {
        Self {
            read_index: Default::default(),
            backpressure: ArcSwapOption::empty(),
            journal,
            core: RwLock::new(None),
            long_uses: AtomicU32::new(0),
            input_queue: ArcSwapOption::empty(),
            durable: Mutex::new([None, None]),
            runs: ArcSwapOption::empty(),
            writing: Arc::default(),
            load: Load::default(),
            sleeps: AtomicBool::new(false),
        }
    }

    /// Sets or clears the input queue of the partition's actor.
    pub(crate) fn publish(&self, input_queue: Option<Arc<InputQueue>>) {
        self.input_queue.store(input_queue);
    }

    /// The partition's input queue, if its actor is running.
    pub(crate) fn input_queue(&self) -> Option<Arc<InputQueue>> {
        self.input_queue.load_full()
    }

    /// The partition's actor, if it runs.
    pub(crate) fn actor(&self) -> Option<ActorRef<PartitionMessage>> {
        self.input_queue.load().as_ref().map(|input_queue| input_queue.actor().clone())
    }

    /// Replaces or removes the replica. Returns the previous one.
    pub(crate) fn set_core(&self, core: Option<Replica<WaitingCaller>>) -> Option<Replica<WaitingCaller>> {
        // The lock is poisoned if an actor panicked in the middle of a turn.
        let mut place = self.core.write().unwrap_or_else(std::sync::PoisonError::into_inner);
        let before = std::mem::replace(&mut *place, core);
        drop(place);
        self.core.clear_poison();
        before
    }

    /// Accesses the replica under an exclusive lock. None while its actor is starting.
    pub(crate) fn core<T>(&self, visit: impl FnOnce(&mut Replica<WaitingCaller>) -> T) -> Option<T> {
        let _counted = LongUse::begin(&self.long_uses);
        self.core.write().ok()?.as_mut().map(visit)
    }

    /// Reads the replica under a shared lock, after the running turn. None while its actor is starting.
    pub(crate) fn read_core<T>(&self, visit: impl FnOnce(&Replica<WaitingCaller>) -> T) -> Option<T> {
        self.core.read().ok()?.as_ref().map(visit)
    }

    /// Reads the replica under a shared lock. Also None while a turn is running or waiting for the lock.
    #[inline(always)]
    pub(crate) fn core_now<T>(&self, visit: impl FnOnce(&Replica<WaitingCaller>) -> T) -> Option<T> {
        self.try_briefly(|| self.core.try_read().ok())?.as_ref().map(visit)
    }

    /// Changes the replica, unless it is in use.
    #[inline(always)]
    pub(crate) fn change_now<T>(&self, change: impl FnOnce(&mut Replica<WaitingCaller>) -> T) -> Option<T> {
        self.try_briefly(|| self.core.try_write().ok())?.as_mut().map(change)
    }

    /// Waits for another session to release the lock. That is quicker than the alternative, a request for the next turn.
    #[inline(always)]
    fn try_briefly<G>(&self, try_lock: impl Fn() -> Option<G>) -> Option<G> {
        for _ in 0..ATTEMPTS_MAX {
            let guard = try_lock();
            if guard.is_some() || self.long_uses.load(Ordering::Relaxed) > 0 {
                return guard;
            }
            (0..SPINS).for_each(|_| std::hint::spin_loop());
        }
        None
    }

    /// The last checkpoint, if there is one.
    pub(crate) fn checkpointed_runs(&self) -> Option<Arc<Checkpointed>> {
        self.runs.load_full()
    }

    /// Publishes a committed checkpoint, and retires the runs that it no longer lists. The caller holds [`Self::writing`].
    pub(crate) fn set_checkpointed_runs(&self, new: Option<Arc<Checkpointed>>) {
        let Some(old) = self.runs.swap(new.clone()) else { return };
        for run in old.runs.iter().filter(|run| new.as_ref().is_none_or(|new| new.run(run.id()).is_none())) {
            run.retire();
        }
    }

    /// Acquires the lock for writing this replica to the engine or loading it.
    pub(crate) async fn writing(&self) -> OwnedMutexGuard<()> {
        self.writing.clone().lock_owned().await
    }

    /// Returns whether the flag changed.
    pub(crate) fn set_sleeps(&self, sleeps: bool) -> bool {
        self.sleeps.swap(sleeps, Ordering::Relaxed) != sleeps
    }

    /// Whether its group slept at the end of its last turn.
    pub(crate) fn sleeps(&self) -> bool {
        self.sleeps.load(Ordering::Relaxed)
    }

    /// Whether the state was found to be incorrect and has not been rebuilt yet.
    pub(crate) fn is_suspect(&self) -> bool {
        self.core(|core| core.is_suspect()).unwrap_or(false)
    }

    /// The replica's size and request counters.
    pub(crate) fn load(&self) -> &Load {
        &self.load
    }

    /// Records a committed checkpoint.
    pub(crate) fn checkpointed(&self, at: MembershipAt) {
        let mut durable = self.durable.lock().expect("no holder of the lock panics");
        durable[0] = durable[1].take();
        durable[1] = Some(at);
    }

    /// Records a complete state that was written or loaded. It counts as both of the last two checkpoints.
    pub(crate) fn set_checkpoint(&self, at: &MembershipAt) {
        *self.durable.lock().expect("no holder of the lock panics") = [Some(at.clone()), Some(at.clone())];
    }

    /// The last log entry in the previous checkpoint. The log may be truncated up to it.
    pub(crate) fn purgeable(&self) -> Option<u64> {
        let durable = self.durable.lock().expect("no holder of the lock panics");
        durable[0].as_ref().map(|at| at.id.index)
    }

    /// The last log entry that the newest checkpoint holds.
    pub(crate) fn checkpointed_to(&self) -> Option<u64> {
        let durable = self.durable.lock().expect("no holder of the lock panics");
        durable[1].as_ref().map(|at| at.id.index)
    }
}

//! What a partition's actor shares with the rest of its node. It outlives the actor.

use super::{Checkpointed, Load};
use crate::mailboxes::{InputQueue, PartitionMessage, WaitingCaller};
use arc_swap::ArcSwapOption;
use ractor::ActorRef;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use tokio::sync::OwnedMutexGuard;
use trandb_cluster::raft::MembershipAt;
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
    /// The group's log.
    pub(crate) journal: Journal,
    core: RwLock<Option<Replica<WaitingCaller>>>,
    /// The calls of [`Self::core`] that have the lock or wait for it. They may take long; other holders only look up or lock some keys.
    long_uses: AtomicU32,
    /// Where its inputs wait; none while its actor is being started.
    input_queue: ArcSwapOption<InputQueue>,
    /// The last two checkpoints, newest last. The log may go up to the first.
    durable: Mutex<[Option<MembershipAt>; 2]>,
    generation: AtomicU32,
    /// The last checkpoint, if it consists of runs.
    runs: ArcSwapOption<Checkpointed>,
    /// Held by who writes to the engine for this replica, or loads it: what an overtaken writer still puts must not come after what
    /// the next one has dropped or read.
    writing: Arc<tokio::sync::Mutex<()>>,
    load: Load,
    /// Its group sleeps, so the node's periodic checks can skip it.
    sleeps: AtomicBool,
}

impl ReplicaState {
    /// Nothing is running yet.
    pub(crate) fn new(journal: Journal) -> Self {
        Self {
            read_index: Default::default(),
            journal,
            core: RwLock::new(None),
            long_uses: AtomicU32::new(0),
            input_queue: ArcSwapOption::empty(),
            durable: Mutex::new([None, None]),
            generation: AtomicU32::new(1),
            runs: ArcSwapOption::empty(),
            writing: Arc::default(),
            load: Load::default(),
            sleeps: AtomicBool::new(false),
        }
    }

    /// The partition's actor has this seat now, or there is none.
    pub(crate) fn publish(&self, input_queue: Option<Arc<InputQueue>>) {
        self.input_queue.store(input_queue);
    }

    /// Where the partition's inputs wait, if its actor runs.
    pub(crate) fn input_queue(&self) -> Option<Arc<InputQueue>> {
        self.input_queue.load_full()
    }

    /// The partition's actor, if it runs.
    pub(crate) fn actor(&self) -> Option<ActorRef<PartitionMessage>> {
        self.input_queue.load().as_ref().map(|input_queue| input_queue.actor().clone())
    }

    /// Replaces the replica, or takes it away. Returns the previous one.
    pub(crate) fn set_core(&self, core: Option<Replica<WaitingCaller>>) -> Option<Replica<WaitingCaller>> {
        // An actor that panicked in the middle of a turn has left it as it was then.
        let mut place = self.core.write().unwrap_or_else(std::sync::PoisonError::into_inner);
        let before = std::mem::replace(&mut *place, core);
        drop(place);
        self.core.clear_poison();
        before
    }

    /// Looks at the replica, or changes it. None while its actor is being started.
    pub(crate) fn core<T>(&self, look: impl FnOnce(&mut Replica<WaitingCaller>) -> T) -> Option<T> {
        let _counted = LongUse::begin(&self.long_uses);
        self.core.write().ok()?.as_mut().map(look)
    }

    /// Looks at the replica beside others who do. None as well while a turn is under way, or somebody waits for one.
    pub(crate) fn core_now<T>(&self, look: impl FnOnce(&Replica<WaitingCaller>) -> T) -> Option<T> {
        self.try_briefly(|| self.core.try_read().ok())?.as_ref().map(look)
    }

    /// Changes the replica, unless it is in use.
    pub(crate) fn change_now<T>(&self, change: impl FnOnce(&mut Replica<WaitingCaller>) -> T) -> Option<T> {
        self.try_briefly(|| self.core.try_write().ok())?.as_mut().map(change)
    }

    /// Waits for another session to release the lock. That is quicker than the alternative, a request for the next turn.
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

    pub(crate) fn generation(&self) -> u16 {
        self.generation.load(Ordering::Acquire) as u16
    }

    pub(crate) fn set_generation(&self, generation: u16) {
        self.generation.store(u32::from(generation), Ordering::Release);
    }

    /// The last checkpoint, if it consists of runs.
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

    /// The turn of a writer to the engine, or of a load from it.
    pub(crate) async fn writing(&self) -> OwnedMutexGuard<()> {
        self.writing.clone().lock_owned().await
    }

    /// Returns whether that is a change.
    pub(crate) fn set_sleeps(&self, sleeps: bool) -> bool {
        self.sleeps.swap(sleeps, Ordering::Relaxed) != sleeps
    }

    /// Whether its group slept at the end of its last turn.
    pub(crate) fn sleeps(&self) -> bool {
        self.sleeps.load(Ordering::Relaxed)
    }

    /// Whether the state was found wrong and is not rebuilt yet.
    pub(crate) fn is_suspect(&self) -> bool {
        self.core(|core| core.is_suspect()).unwrap_or(false)
    }

    /// What it holds and does.
    pub(crate) fn load(&self) -> &Load {
        &self.load
    }

    /// A checkpoint was committed.
    pub(crate) fn checkpointed(&self, at: MembershipAt) {
        let mut durable = self.durable.lock().expect("no holder of the lock panics");
        durable[0] = durable[1].take();
        durable[1] = Some(at);
    }

    /// A whole state was written, or read back: it stands for both marks.
    pub(crate) fn set_checkpoint(&self, at: &MembershipAt) {
        *self.durable.lock().expect("no holder of the lock panics") = [Some(at.clone()), Some(at.clone())];
    }

    /// The last log entry that the previous checkpoint holds: the log may go up to it.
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

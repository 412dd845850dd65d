//! Schedules partition turns in rounds. All partitions with pending work take a turn together, and their records form one log batch.
//!
//! ```text
//! inputs gather ──▶ a round: each partition concerned takes a turn ──▶ one batch for the log ──▶ the next round
//! ```
//!
//! A round begins once all runnable tasks have run, and at once for a lone client. So rounds grow with the load. Rounds do not wait for
//! the log: during a sync, the log combines the batches of several rounds into its next write.

use crate::mailboxes::{LocalPartition, PartitionMessage, WaitingCaller};
use ractor::{ActorRef, ActorStatus};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;
use trandb_replica::{BatchingPolicy, Input};
use trandb_runtime::raft::LogSink;
use trandb_runtime::wal::{Done, Record};

/// The maximum size of one log batch.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// After so many writes to the log without a sign of concurrent work, rounds begin at once.
const SOLITARY_WRITES: usize = 4;

/// The inputs that wait for a partition's next turn.
pub(crate) struct InputQueue {
    actor: ActorRef<PartitionMessage>,
    waiting: Mutex<Waiting>,
    /// The partition is scheduled for the next round.
    is_scheduled: AtomicBool,
}

#[derive(Default)]
struct Waiting {
    inputs: Vec<Input<WaitingCaller>>,
    policy: BatchingPolicy,
    /// A turn is running. At its end, the batching policy decides which inputs start another.
    in_turn: bool,
}

impl InputQueue {
    pub(crate) fn new(actor: ActorRef<PartitionMessage>) -> Arc<Self> {
        Arc::new(Self { actor, waiting: Mutex::default(), is_scheduled: AtomicBool::new(false) })
    }

    /// The partition's actor.
    pub(crate) fn actor(&self) -> &ActorRef<PartitionMessage> {
        &self.actor
    }

    /// Whether the partition's actor is still running.
    pub(crate) fn is_running(&self) -> bool {
        self.actor.get_status() < ActorStatus::Draining
    }

    /// Notifies the partition's actor that the log has failed, which stops it.
    pub(crate) fn end(&self) {
        // Fails only if the actor has already stopped.
        let _ = self.actor.cast(PartitionMessage::Local(LocalPartition::LogFailed));
    }

    /// Takes the inputs for a new turn; [`InputQueue::end_turn`] must follow. Later inputs wait for the next turn.
    pub(crate) fn begin(&self) -> Vec<Input<WaitingCaller>> {
        self.is_scheduled.store(false, Ordering::Release);
        let mut waiting = self.waiting();
        waiting.in_turn = true;
        std::mem::take(&mut waiting.inputs)
    }

    /// Ends the turn, and returns whether the inputs that arrived meanwhile need another one.
    #[must_use]
    pub(crate) fn end_turn(&self, policy: BatchingPolicy) -> bool {
        let mut waiting = self.waiting();
        (waiting.in_turn, waiting.policy) = (false, policy);
        waiting.inputs.iter().any(|input| !input.may_wait(policy))
    }

    /// Queues an input for the next turn, and returns whether a turn must be scheduled.
    fn take(&self, input: Input<WaitingCaller>) -> bool {
        let mut waiting = self.waiting();
        let wants_turn = !waiting.in_turn && !input.may_wait(waiting.policy);
        waiting.inputs.push(input);
        wants_turn
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// See the [module](self). Clones share it.
#[derive(Clone)]
pub(crate) struct Turns(Arc<Shared>);

struct Shared {
    log: Arc<dyn LogSink>,
    state: Mutex<State>,
    /// Signals that a round may begin.
    news: Notify,
    /// The batches that the log has yet to complete.
    unsynced: Arc<AtomicUsize>,
    /// The batches since two last overlapped, or a round had several inputs.
    solitary: AtomicUsize,
}

#[derive(Default)]
struct State {
    waiting: Vec<Arc<InputQueue>>,
    /// The number of unfinished turns in this round.
    running: usize,
    writes: Vec<(Vec<Record>, Done)>,
}

impl State {
    /// The partitions that take part in the next round, unless one is under way.
    fn next_round(&mut self) -> Vec<Arc<InputQueue>> {
        if self.running > 0 {
            return Vec::new();
        }
        self.running = self.waiting.len();
        std::mem::take(&mut self.waiting)
    }
}

impl Turns {
    /// Creates a scheduler that writes to `log`. No round starts without [`Self::run`].
    pub(crate) fn new(log: Arc<dyn LogSink>) -> Self {
        let (unsynced, solitary) = Default::default();
        Self(Arc::new(Shared { log, state: Mutex::default(), news: Notify::new(), unsynced, solitary }))
    }

    /// Starts each round. It never returns.
    pub(crate) async fn run(self) {
        loop {
            self.0.news.notified().await;
            // This lets all readable sockets contribute to the round. It also wakes an idle worker, which a lone client need not pay for.
            if !self.has_lone_client() {
                tokio::task::yield_now().await;
            }
            let round = self.state().next_round();
            if !matches!(&round[..], [only] if only.waiting().inputs.len() <= 1) {
                self.0.solitary.store(0, Ordering::Relaxed);
            }
            for input_queue in round {
                // If the partition has stopped, the dropped message ends its turn.
                let _ =
                    input_queue.actor.cast(PartitionMessage::Local(LocalPartition::Turn(Turn(self.clone()))));
            }
        }
    }

    fn has_lone_client(&self) -> bool {
        self.0.solitary.load(Ordering::Relaxed) >= SOLITARY_WRITES
    }

    /// Schedules a turn for a partition.
    pub(crate) fn want(&self, input_queue: &Arc<InputQueue>) {
        if !input_queue.is_scheduled.swap(true, Ordering::AcqRel) {
            let mut state = self.state();
            state.waiting.push(input_queue.clone());
            let is_first = state.waiting.len() == 1 && state.running == 0;
            // The woken thread often preempts this one, and must not find the lock taken.
            drop(state);
            if is_first {
                self.0.news.notify_one();
            }
        }
    }

    /// Queues an input for a partition's next turn.
    pub(crate) fn enqueue(&self, input_queue: &Arc<InputQueue>, input: Input<WaitingCaller>) {
        if input_queue.take(input) {
            self.want(input_queue);
        }
    }

    /// Submits the collected records to the log. The caller holds the lock, which preserves their order.
    fn flush(&self, state: &mut State) {
        let mut writes = std::mem::take(&mut state.writes).into_iter().peekable();
        while let Some((mut records, done)) = writes.next() {
            let mut dones = vec![(records.len(), done)];
            let mut bytes: usize = records.iter().map(|record| record.payload.len()).sum();
            while let Some((more, done)) = writes.next_if(|_| bytes < BATCH_BYTES_MAX) {
                bytes += more.iter().map(|record| record.payload.len()).sum::<usize>();
                dones.push((more.len(), done));
                records.extend(more);
            }
            match self.0.unsynced.fetch_add(1, Ordering::Relaxed) {
                0 => _ = self.0.solitary.fetch_add(1, Ordering::Relaxed),
                _ => self.0.solitary.store(0, Ordering::Relaxed),
            }
            let unsynced = self.0.unsynced.clone();
            self.0.log.submit(
                records,
                Box::new(move |written| {
                    unsynced.fetch_sub(1, Ordering::Relaxed);
                    let mut locations = written.map(Vec::into_iter);
                    for (records, done) in dones {
                        done(match &mut locations {
                            Ok(locations) => Ok(locations.by_ref().take(records).collect()),
                            Err(error) => Err(error.clone()),
                        });
                    }
                }),
            );
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Records submitted during a round wait for its end. Others are submitted immediately.
impl LogSink for Turns {
    fn submit(&self, records: Vec<Record>, done: Done) {
        let mut state = self.state();
        state.writes.push((records, done));
        if state.running == 0 {
            self.flush(&mut state);
        }
    }
}

/// A partition's turn. The round is over when all turns have been dropped.
pub(crate) struct Turn(Turns);

impl std::fmt::Debug for Turn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Turn")
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut state = self.0.state();
        state.running -= 1;
        if state.running > 0 {
            return;
        }
        self.0.flush(&mut state);
        let has_more = !state.waiting.is_empty();
        drop(state);
        if has_more {
            self.0.0.news.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ractor::{Actor, ActorProcessingErr};
    use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
    use trandb_cluster::PartitionId;
    use trandb_runtime::wal::RecordKind;

    /// Forwards its turns to the test.
    struct TurnForwarder;

    impl Actor for TurnForwarder {
        type Msg = PartitionMessage;
        type State = UnboundedSender<Turn>;
        type Arguments = UnboundedSender<Turn>;

        async fn pre_start(
            &self,
            _me: ActorRef<PartitionMessage>,
            turns: UnboundedSender<Turn>,
        ) -> Result<UnboundedSender<Turn>, ActorProcessingErr> {
            Ok(turns)
        }

        async fn handle(
            &self,
            _me: ActorRef<PartitionMessage>,
            message: PartitionMessage,
            turns: &mut UnboundedSender<Turn>,
        ) -> Result<(), ActorProcessingErr> {
            if let PartitionMessage::Local(LocalPartition::Turn(turn)) = message {
                turns.send(turn).expect("the test takes them");
            }
            Ok(())
        }
    }

    async fn input_queue() -> (Arc<InputQueue>, UnboundedReceiver<Turn>) {
        let (give, taken) = unbounded_channel();
        let (actor, _task) = Actor::spawn(None, TurnForwarder, give).await.expect("starts");
        (InputQueue::new(actor), taken)
    }

    struct Log(UnboundedSender<(Vec<Record>, Done)>);

    impl LogSink for Log {
        fn submit(&self, records: Vec<Record>, done: Done) {
            assert!(self.0.send((records, done)).is_ok(), "the test takes them");
        }
    }

    fn record(group: u32) -> Record {
        let payload = bytes::Bytes::new();
        Record { group: PartitionId(group), kind: RecordKind::Entry, term: 1, index: 1, payload }
    }

    #[tokio::test]
    async fn round_is_one_batch_and_skips_dead_partitions() {
        let (submit, mut submitted) = unbounded_channel();
        let turns = Turns::new(Arc::new(Log(submit)));
        tokio::spawn(turns.clone().run());
        let ((first, mut first_turns), (second, mut second_turns)) =
            (input_queue().await, input_queue().await);
        let (dead, _) = input_queue().await;
        dead.actor.stop_and_wait(None, None).await.expect("stops");
        for input_queue in [&first, &dead, &second] {
            turns.want(input_queue);
        }
        let of_first = first_turns.recv().await.expect("a turn");
        let of_second = second_turns.recv().await.expect("a turn");
        for input_queue in [&first, &second] {
            assert_eq!(input_queue.begin().len(), 0);
            assert!(!input_queue.end_turn(BatchingPolicy::default()));
        }
        turns.submit(vec![record(1)], Box::new(|_| ()));
        drop(of_first);
        turns.submit(vec![record(2)], Box::new(|_| ()));
        assert!(submitted.try_recv().is_err(), "the round is not over");
        drop(of_second);
        let (records, done) = submitted.recv().await.expect("one batch");
        assert_eq!(records.iter().map(|record| record.group.0).collect::<Vec<_>>(), [1, 2]);

        // The next round does not wait for the log.
        turns.want(&first);
        drop(first_turns.recv().await.expect("a turn"));
        turns.enqueue(&second, Input::Synced(7));
        done(Ok(Vec::new()));
        drop(second_turns.recv().await.expect("a turn to hear of it"));
        assert!(matches!(second.begin()[..], [Input::Synced(7)]));
    }

    #[tokio::test]
    async fn overlapping_writes_and_shared_rounds_reveal_other_clients() {
        let (submit, mut submitted) = unbounded_channel();
        let turns = Turns::new(Arc::new(Log(submit)));
        tokio::spawn(turns.clone().run());
        let mut write_together = |count| {
            (0..count).for_each(|_| turns.submit(vec![record(1)], Box::new(|_| ())));
            (0..count).for_each(|_| submitted.try_recv().expect("a batch").1(Ok(Vec::new())));
            turns.has_lone_client()
        };
        let lone = [1, 1, 1, 1, 2, 1, 1, 1, 1].map(&mut write_together);
        assert_eq!(lone, [false, false, false, true, false, false, false, false, true]);

        let (input_queue, mut taken) = input_queue().await;
        for inputs in [1, 2] {
            (0..inputs).for_each(|number| turns.enqueue(&input_queue, Input::Synced(number)));
            let _turn = taken.recv().await.expect("a turn");
            assert_eq!((input_queue.begin().len() as u64, turns.has_lone_client()), (inputs, inputs == 1));
            assert!(!input_queue.end_turn(BatchingPolicy::default()));
        }
    }
}

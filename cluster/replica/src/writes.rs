//! Queues and batches writes and transaction steps for the log.
//!
//! ```text
//! queue ──▶ batch waits for timestamps ──▶ proposed, in flight ──▶ applied: callers are answered
//!   └────── prepares and resolutions ──────────▲
//! ```
//!
//! While a batch waits for its timestamps, the next one accumulates. So batches grow with load, and an idle partition adds no delay.

use super::lazy_resolve::LazyResolve;
use super::responses::{Refusal, Reply};
use super::stamping::Stamping;
use super::unstamped::may_skip_oracle;
use super::{Caller, Effects, Now, Stamps};
use std::collections::VecDeque;
use std::slice::from_ref;
use std::time::Duration;
use trandb_cluster::command::{Command, Write, WriteOutcome};
use trandb_cluster::error::Error;
use trandb_cluster::key::EncodedKey;
use trandb_cluster::limits::{BATCH_BYTES_MAX, BATCH_WRITES_MAX};
use trandb_cluster::partition::PartitionState;
use trandb_cluster::raft::LogId;
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::{Blocker, REVOCATION_DELAY, TxnId, TxnStep};
use trandb_cluster::wire::KeyResult;

/// Maximum number of proposals in flight per partition. These keep the log and the network busy, so more
/// would only make batches smaller.
const IN_FLIGHT_MAX: usize = 8;

/// Maximum bytes of queued writes in one partition. Further requests fail with `overloaded`.
const QUEUE_BYTES_MAX: usize = 64 << 20;

/// The longest pause between two throttled batches. Lease extensions wait in the same queue.
const THROTTLE_PAUSE_MAX: Duration = Duration::from_millis(250);

/// One caller's writes, and the results of its call that are already known.
#[derive(Debug)]
pub(crate) struct CallerWrites<C> {
    /// In the order of the call.
    pub(crate) writes: Vec<Write>,
    /// The results of the call; none for each write whose outcome is pending.
    pub(crate) results: Vec<Option<Result<KeyResult, Error>>>,
    pub(crate) weight: usize,
    pub(crate) caller: C,
}

impl<C> CallerWrites<C> {
    pub(crate) fn refuse(self, refusal: &Refusal, effects: &mut Effects<C>) {
        effects.answer(self.caller, Reply::Keys(refusal.answer()));
    }

    /// Answers with an error for each write that has no outcome yet.
    pub(crate) fn fail_rest(self, error: &Error, effects: &mut Effects<C>) {
        let results = self.results.into_iter().map(|result| result.unwrap_or_else(|| Err(error.clone())));
        effects.answer(self.caller, Reply::Keys(super::LeaderResponse::Done(results.collect())));
    }

    /// Consumes the outcomes of its writes and responds. If transactions block some writes, it returns those instead.
    fn answer(
        mut self,
        outcomes: &mut impl Iterator<Item = WriteOutcome>,
        effects: &mut Effects<C>,
    ) -> Option<BlockedWrites<C>> {
        let mut writes = std::mem::take(&mut self.writes).into_iter();
        let mut blocker = None;
        for result in self.results.iter_mut().filter(|result| result.is_none()) {
            let write = writes.next();
            *result = match (outcomes.next(), write) {
                (Some(WriteOutcome::Blocked(by)), Some(write)) => {
                    blocker = Some(by);
                    self.writes.push(write);
                    continue;
                }
                (Some(WriteOutcome::Dropped), _) => Some(Err(keyspace_dropped())),
                (Some(WriteOutcome::Moved), _) => Some(Err(Error::moved())),
                (Some(outcome), _) => Some(Ok(KeyResult::Write(outcome))),
                (None, _) => {
                    Some(Err(Error::internal("apply answered fewer outcomes than there were writes")))
                }
            };
        }
        if let Some(by) = blocker {
            self.weight = self.writes.iter().map(Write::weight).sum();
            return Some(BlockedWrites { by, writes: self });
        }
        let results = self.results.into_iter().flatten().collect();
        effects.answer(self.caller, Reply::Keys(super::LeaderResponse::Done(results)));
        None
    }
}

/// The error for a request whose keyspace was dropped after the request was routed.
pub fn keyspace_dropped() -> Error {
    Error::not_found("the keyspace was dropped")
}

/// A caller's writes that a transaction blocks.
#[derive(Debug)]
pub(crate) struct BlockedWrites<C> {
    pub(crate) by: Blocker,
    pub(crate) writes: CallerWrites<C>,
}

/// A pending transaction step and its caller.
#[derive(Debug)]
pub(crate) struct CallerStep<C> {
    pub(crate) step: TxnStep,
    /// None if no caller waits for the result.
    pub(crate) caller: Option<C>,
}

impl<C> CallerStep<C> {
    pub(crate) fn refuse(self, refusal: &Refusal, effects: &mut Effects<C>) {
        if let Some(caller) = self.caller {
            effects.answer(caller, Reply::Step(refusal.answer()));
        }
    }
}

/// A write or a step that is not in a batch yet.
#[derive(Debug)]
pub(crate) enum Proposal<C> {
    Writes(CallerWrites<C>),
    Step(CallerStep<C>),
}

impl<C> Proposal<C> {
    pub(crate) fn weight(&self) -> usize {
        match self {
            Self::Writes(writes) => writes.weight,
            Self::Step(step) => step.step.weight(),
        }
    }

    fn count(&self) -> usize {
        match self {
            Self::Writes(writes) => writes.writes.len(),
            Self::Step(_) => 1,
        }
    }

    /// The keys whose order of writes must be kept. The coordinator orders the steps of a transaction.
    pub(crate) fn ordered_keys(&self) -> impl Iterator<Item = &EncodedKey> {
        let writes = if let Self::Writes(writes) = self { &writes.writes[..] } else { &[] };
        writes.iter().map(|write| &write.key)
    }

    pub(crate) fn refuse(self, refusal: &Refusal, effects: &mut Effects<C>) {
        match self {
            Self::Writes(writes) => writes.refuse(refusal, effects),
            Self::Step(step) => step.refuse(refusal, effects),
        }
    }
}

/// The content of one log entry.
#[derive(Debug)]
pub(crate) enum Batch<C> {
    Writes(Vec<CallerWrites<C>>),
    Steps(Vec<CallerStep<C>>),
    /// Only moves the GC floor.
    Floor,
}

impl<C> Batch<C> {
    /// The number of timestamps that it needs.
    pub(crate) fn count(&self) -> usize {
        match self {
            Self::Writes(callers) => callers.iter().map(|caller| caller.writes.len()).sum(),
            Self::Steps(steps) => steps.len(),
            Self::Floor => 1,
        }
    }

    /// Whether it may give one of the keys a version at its own timestamp.
    ///
    /// A prepare does not: its transaction gets a commit timestamp only after the prepare is applied. Neither does a resolution: until it is
    /// applied, readers find the intent.
    pub(crate) fn may_write(&self, is_read: &impl Fn(&EncodedKey) -> bool) -> bool {
        match self {
            Self::Writes(callers) => {
                callers.iter().flat_map(|caller| &caller.writes).any(|write| is_read(&write.key))
            }
            Self::Steps(steps) => steps.iter().any(|step| match &step.step {
                TxnStep::Commit { effects, .. } => effects.writes.iter().any(|write| is_read(&write.key)),
                TxnStep::DropKeys { .. } | TxnStep::Forget(_) | TxnStep::Ingest(_) => true,
                TxnStep::Prepare(_)
                | TxnStep::Extend { .. }
                | TxnStep::Push { .. }
                | TxnStep::Abort { .. }
                | TxnStep::Resolve { .. }
                | TxnStep::Finish { .. }
                | TxnStep::Reshape(..)
                | TxnStep::Inquire { .. } => false,
            }),
            Self::Floor => false,
        }
    }

    fn relies_on_locks(&self) -> bool {
        let has_locks =
            |step: &CallerStep<C>| matches!(step.step, TxnStep::Commit { locked_since: Some(_), .. });
        matches!(self, Self::Steps(steps) if steps.iter().any(has_locks))
    }

    /// Carries out [`Write::before`] for a batch whose timestamps begin at `first`.
    pub(crate) fn refuse_late(&mut self, first: Timestamp, effects: &mut Effects<C>) {
        let last = first.plus(self.count() as u64);
        let Self::Writes(callers) = self else { return };
        let is_late = |write: &Write| write.before.is_some_and(|before| before <= last);
        for caller in callers.extract_if(.., |caller| caller.writes.iter().any(is_late)) {
            caller
                .refuse(&Refusal::Failed(Error::condition_failed("the write's lease has expired")), effects);
        }
    }

    pub(crate) fn refuse(self, refusal: &Refusal, effects: &mut Effects<C>) {
        for queued in self.into_queued() {
            queued.refuse(refusal, effects);
        }
    }

    fn into_queued(self) -> Vec<Proposal<C>> {
        match self {
            Self::Writes(callers) => callers.into_iter().map(Proposal::Writes).collect(),
            Self::Steps(steps) => steps.into_iter().map(Proposal::Step).collect(),
            // It is requested again if it is still needed.
            Self::Floor => Vec::new(),
        }
    }
}

/// A batch that was proposed and is not applied yet.
#[derive(Debug)]
pub(crate) struct InFlight<C> {
    pub(crate) id: LogId,
    pub(crate) sequence: u64,
    /// None once its callers were notified that its outcome is unknown.
    pub(crate) batch: Option<Batch<C>>,
    /// The entry's command, if it need not be decoded when it is committed.
    pub(crate) command: Option<Command>,
    pub(crate) since: Duration,
}

/// A part of a proposal that is not applied yet.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Pending<'a> {
    Write(&'a Write),
    Step(&'a TxnStep),
    /// A batch whose callers were refused. It may write any key.
    Abandoned,
}

/// A batch that has left the queue.
pub(crate) enum Next<C> {
    /// It waits for these timestamps.
    Stamps(Stamps),
    /// Its sequence number, and steps that can be proposed at once.
    Unstamped(u64, Vec<CallerStep<C>>),
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Writes<C> {
    queue: VecDeque<Proposal<C>>,
    queued_bytes: usize,
    pub(crate) stamping: Stamping<Batch<C>>,
    pub(crate) in_flight: VecDeque<InFlight<C>>,
    next_sequence: u64,
    /// The batches with commits that rely on locks, each with the time at which it requested its timestamps.
    with_locks: VecDeque<(u64, Duration)>,
    /// Deferred steps. They precede the other steps of a batch.
    pub(crate) lazy: LazyResolve<C>,
    /// While set, no batch is formed, except for the first `exempt` proposals of the queue.
    pub(crate) paused: bool,
    exempt: usize,
    /// An entry is needed to advance the GC floor, even if there are no writes.
    floor: bool,
    /// While writes are throttled, the earliest time for the next batch.
    not_before: Duration,
    /// See [`Self::charge`].
    charged_bytes: usize,
}

impl<C> Default for Writes<C> {
    fn default() -> Self {
        Self {
            queue: VecDeque::new(),
            queued_bytes: 0,
            stamping: Stamping::default(),
            in_flight: VecDeque::new(),
            next_sequence: 0,
            with_locks: VecDeque::new(),
            lazy: LazyResolve::default(),
            paused: false,
            exempt: 0,
            floor: false,
            not_before: Duration::ZERO,
            charged_bytes: 0,
        }
    }
}

impl<C: Caller> Writes<C> {
    /// Queues a call, or refuses it when the queue is full.
    pub(crate) fn push(&mut self, writes: CallerWrites<C>, effects: &mut Effects<C>) {
        self.enqueue(Proposal::Writes(writes), effects);
    }

    /// Queues a step of a transaction, or refuses it when the queue is full.
    pub(crate) fn push_step(&mut self, step: CallerStep<C>, effects: &mut Effects<C>) {
        self.enqueue(Proposal::Step(step), effects);
    }

    /// Queues all deferred steps.
    pub(crate) fn push_lazy(&mut self, effects: &mut Effects<C>) {
        for step in self.lazy.take(usize::MAX, usize::MAX) {
            self.push_step(step, effects);
        }
    }

    fn enqueue(&mut self, queued: Proposal<C>, effects: &mut Effects<C>) {
        if self.queued_bytes + queued.weight() > QUEUE_BYTES_MAX && !self.queue.is_empty() {
            let limit = QUEUE_BYTES_MAX >> 20;
            let error = Error::overloaded(format!("{limit} MiB of writes wait in this partition, the limit"));
            queued.refuse(&Refusal::Failed(error), effects);
            return;
        }
        self.queued_bytes += queued.weight();
        self.queue.push_back(queued);
    }

    /// Whether no write is queued or in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.is_settled() && !self.paused
    }

    /// Adds bytes to the throttle's count for the next batch.
    pub(crate) fn charge(&mut self, bytes: usize) {
        self.charged_bytes += bytes;
    }

    /// Whether a resolution of the transaction is queued or in flight.
    pub(crate) fn has_resolution(&self, txn: TxnId) -> bool {
        let resolves =
            |step: &CallerStep<C>| matches!(step.step, TxnStep::Resolve { txn: of, .. } if of == txn);
        let batches = self
            .in_flight
            .iter()
            .map(|flight| &flight.batch)
            .chain(self.stamping.iter().map(|(_, batch)| batch));
        batches.flatten().any(|batch| matches!(batch, Batch::Steps(steps) if steps.iter().any(resolves)))
            || self.queue.iter().any(|queued| matches!(queued, Proposal::Step(step) if resolves(step)))
    }

    /// All proposals that are not applied yet, in the order of the log.
    pub(crate) fn pending(&self) -> impl Iterator<Item = Pending<'_>> {
        fn parts<'a, C>(
            callers: &'a [CallerWrites<C>],
            steps: &'a [CallerStep<C>],
            is_abandoned: bool,
        ) -> impl Iterator<Item = Pending<'a>> {
            let writes = callers.iter().flat_map(|caller| &caller.writes).map(Pending::Write);
            let steps = steps.iter().map(|step| Pending::Step(&step.step));
            writes.chain(steps).chain(is_abandoned.then_some(Pending::Abandoned))
        }

        let in_flight = self.in_flight.iter().map(|flight| &flight.batch);
        let batches =
            in_flight.chain(self.stamping.iter().map(|(_, batch)| batch)).map(|batch| match batch {
                Some(Batch::Writes(callers)) => parts(callers, &[], false),
                Some(Batch::Steps(steps)) => parts(&[], steps, false),
                other => parts(&[], &[], other.is_none()),
            });
        let queued = self.queue.iter().map(|queued| match queued {
            Proposal::Writes(writes) => parts(from_ref(writes), &[], false),
            Proposal::Step(step) => parts(&[], from_ref(step), false),
        });
        batches.chain(queued).flatten()
    }

    /// The number of queued proposals up to the last step that meets a condition.
    pub(crate) fn queued_up_to(&self, condition: impl Fn(&TxnStep) -> bool) -> usize {
        let is_last = |queued: &Proposal<C>| matches!(queued, Proposal::Step(step) if condition(&step.step));
        self.queue.iter().rposition(is_last).map_or(0, |last| last + 1)
    }

    /// Stops forming batches, after the first `exempt` proposals of the queue.
    pub(crate) fn pause(&mut self, exempt: usize) {
        (self.paused, self.exempt) = (true, exempt);
    }

    /// Whether a pause has taken effect, and all batches have ended.
    pub(crate) fn has_stopped(&self) -> bool {
        self.exempt == 0 && self.is_settled()
    }

    /// Requests a batch that advances the GC floor, even if it is empty.
    pub(crate) fn move_floor(&mut self) {
        self.floor = true;
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// Whether the next request for timestamps has to wait for the response to the last one.
    pub(crate) fn awaits_timestamps(&self) -> bool {
        !self.stamping.is_empty() && !self.stamping.is_oracle_distant()
    }

    /// Whether no batch is waiting for timestamps or in flight.
    pub(crate) fn is_settled(&self) -> bool {
        self.stamping.is_empty() && self.in_flight.is_empty()
    }

    /// Batches with a sequence number below this may have timestamps already.
    pub(crate) fn horizon(&self) -> u64 {
        self.next_sequence
    }

    /// Batches below this may have commits whose locks other transactions hold by now. See [`REVOCATION_DELAY`].
    pub(crate) fn overdue_horizon(&self, now: Duration) -> u64 {
        let overdue = self.with_locks.iter().take_while(|(_, since)| *since + REVOCATION_DELAY <= now);
        overdue.last().map_or(0, |(sequence, _)| sequence + 1)
    }

    /// Whether every batch below `horizon` has ended.
    pub(crate) fn is_settled_below(&self, horizon: u64) -> bool {
        self.stamping.iter().all(|(sequence, _)| sequence >= horizon)
            && self.in_flight.iter().all(|flight| flight.sequence >= horizon)
    }

    /// Whether a batch below `horizon` that has not ended may write one of the keys. A batch whose callers were refused may write any key.
    pub(crate) fn may_write_below(&self, horizon: u64, is_read: impl Fn(&EncodedKey) -> bool) -> bool {
        let in_flight = self.in_flight.iter().map(|flight| (flight.sequence, &flight.batch));
        in_flight.chain(self.stamping.iter()).any(|(sequence, batch)| {
            sequence < horizon && batch.as_ref().is_none_or(|batch| batch.may_write(&is_read))
        })
    }

    /// When a throttled batch may start.
    pub(crate) fn next_due(&self) -> Option<Duration> {
        (!self.not_before.is_zero()).then_some(self.not_before)
    }

    /// Forms the next batch, if one may start. Without `may_request`, only one that needs no timestamps.
    pub(crate) fn next_batch(
        &mut self,
        now: &Now,
        state: &PartitionState,
        may_request: bool,
    ) -> Option<Next<C>> {
        while self.with_locks.front().is_some_and(|(sequence, _)| self.is_settled_below(sequence + 1)) {
            self.with_locks.pop_front();
        }
        if now.write_rate.is_some() && now.time < self.not_before {
            return None;
        }
        self.not_before = Duration::ZERO;
        if self.paused && self.exempt == 0 || self.in_flight.len() >= IN_FLIGHT_MAX {
            return None;
        }

        let may_request = may_request && self.stamping.admits(now.time);
        let unstamped = self.count_unstamped(now, state, may_request);
        let batch = match unstamped {
            0 if !may_request => return None,
            0 => {
                let floor = std::mem::take(&mut self.floor);
                self.take_batch(usize::MAX, true, floor, now)?
            }
            _ => self.take_batch(unstamped, self.stamping.is_empty(), false, now)?,
        };

        let sequence = self.next_sequence;
        self.next_sequence += 1;
        Some(match batch {
            Batch::Steps(steps) if unstamped > 0 => Next::Unstamped(sequence, steps),
            batch => {
                let count = batch.count() as u64;
                if batch.relies_on_locks() {
                    self.with_locks.push_back((sequence, now.time));
                }
                self.stamping.push(sequence, batch, now.time);
                Next::Stamps(Stamps { batch: sequence, count })
            }
        })
    }

    /// How many steps at the front of the queue are to be proposed without timestamps.
    fn count_unstamped(&self, now: &Now, state: &PartitionState, may_request: bool) -> usize {
        let skips = |queued: &&Proposal<C>| matches!(queued, Proposal::Step(step) if may_skip_oracle(&step.step, &self.stamping, state, now));
        let count = self.queue.iter().take(BATCH_WRITES_MAX).take_while(skips).count();
        // With a near oracle, an entry of their own costs more than waiting for the timestamps of the steps behind them.
        let is_followed = matches!(self.queue.get(count), Some(Proposal::Step(_)));
        if is_followed && may_request && !self.stamping.is_oracle_distant() { 0 } else { count }
    }

    /// Takes up to `calls_max` calls of one kind from the queue.
    fn take_batch(&mut self, calls_max: usize, with_lazy: bool, floor: bool, now: &Now) -> Option<Batch<C>> {
        let mut batch = match self.queue.front() {
            Some(Proposal::Writes(_)) => Batch::Writes(Vec::new()),
            Some(Proposal::Step(_)) => Batch::Steps(Vec::new()),
            None if floor => Batch::Floor,
            None => return None,
        };
        let (mut count, mut bytes) = (0, 0);
        if with_lazy && let Batch::Steps(steps) = &mut batch {
            *steps = self.lazy.take(BATCH_WRITES_MAX, BATCH_BYTES_MAX);
            count = steps.len();
            bytes = steps.iter().map(|step| step.step.weight()).sum();
        }
        for _ in 0..calls_max {
            let Some(next) = self.queue.front() else { break };
            let full = count + next.count() > BATCH_WRITES_MAX || bytes + next.weight() > BATCH_BYTES_MAX;
            let fits = matches!(
                (&batch, next),
                (Batch::Writes(_), Proposal::Writes(_)) | (Batch::Steps(_), Proposal::Step(_))
            );
            if full && count > 0 || !fits {
                break;
            }
            let next = self.queue.pop_front()?;
            self.exempt = self.exempt.saturating_sub(1);
            count += next.count();
            bytes += next.weight();
            self.queued_bytes -= next.weight();
            match (&mut batch, next) {
                (Batch::Writes(callers), Proposal::Writes(writes)) => callers.push(writes),
                (Batch::Steps(steps), Proposal::Step(step)) => steps.push(step),
                _ => unreachable!("their kinds were just compared"),
            }
        }
        bytes += std::mem::take(&mut self.charged_bytes);
        if let Some(rate) = now.write_rate {
            self.not_before =
                now.time + Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64).min(THROTTLE_PAUSE_MAX);
        }
        Some(batch)
    }

    /// The command of a committed entry, if this replica has proposed it and kept the command.
    pub(crate) fn take_command(&mut self, id: LogId) -> Option<Command> {
        self.in_flight.iter_mut().find(|flight| flight.id == id)?.command.take()
    }

    /// Returns a batch whose timestamps were stale to the front of the queue.
    pub(crate) fn again(&mut self, batch: Batch<C>) {
        for queued in batch.into_queued().into_iter().rev() {
            self.queued_bytes += queued.weight();
            self.queue.push_front(queued);
        }
    }

    /// Sends callers the outcomes of their writes, and returns the writes that transactions block.
    pub(crate) fn answer(
        callers: Vec<CallerWrites<C>>,
        outcomes: Vec<WriteOutcome>,
        effects: &mut Effects<C>,
    ) -> Vec<BlockedWrites<C>> {
        let mut outcomes = outcomes.into_iter();
        callers.into_iter().filter_map(|caller| caller.answer(&mut outcomes, effects)).collect()
    }

    /// Refuses all requests that are not yet proposed, and therefore have no effect. Timestamps that were
    /// already requested are discarded when they arrive.
    pub(crate) fn refuse_unproposed(&mut self, refusal: &Refusal, effects: &mut Effects<C>) {
        for batch in self.stamping.take_batches() {
            batch.refuse(refusal, effects);
        }
        self.refuse_queued(refusal, effects);
    }

    /// Refuses all requests that are not yet in a batch.
    pub(crate) fn refuse_queued(&mut self, refusal: &Refusal, effects: &mut Effects<C>) {
        (self.queued_bytes, self.exempt) = (0, 0);
        for queued in self.queue.drain(..) {
            queued.refuse(refusal, effects);
        }
        for step in self.lazy.take(usize::MAX, usize::MAX) {
            step.refuse(refusal, effects);
        }
    }
}

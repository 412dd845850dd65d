//! Two-phase commit as a pure state machine: the steps that a coordinator sends, and how it handles each response.
//!
//! ```text
//! others   ── Prepare ──▶ held ──────────────── Resolve ──▶ done
//! anchor                      ── Commit ──▶ done                 ── Finish ──▶ may be forgotten
//! client                                 ◀── answered
//! ```
//!
//! A single-partition transaction needs only the `Commit`. The driver sends each [`Effect::Send`], passes
//! every response to [`Commit::handle_response`], and calls [`Commit::tick`] at the time given by [`Commit::wake`].
//! Times are relative to the start of the commit. Any step may be delivered late or more than once.
//!
//! Caveat: the state machine is not replicated. If its node fails, the lease on its prepared parts expires,
//! and the anchor's leader resolves the transaction.

mod reroute;
mod retry;
mod staging;

use super::step::{Conflict, Effects, Prepare, TxnApplied, TxnStep};
use super::{Plan, TxnId};
use crate::error::Error;
use crate::ids::PartitionId;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use staging::Staging;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// How long a commit is retried, whether or not a client is waiting. Always shorter than the retention of outcomes.
pub const RETRY_MAX: Duration = Duration::from_secs(30);

/// How long the coordinator sends the decision to the other partitions before the anchor's leader takes over.
const NOTIFY_MAX: Duration = Duration::from_secs(10);

/// How long a step is retried while it is blocked by a transaction that may end without changing the key.
const BLOCKED_MAX: Duration = Duration::from_millis(50);

/// The retry limit if the transaction holds the key's lock, or only needs the key to exist. The blocker has
/// committed or soon will, and its changes do not necessarily conflict.
const LOCKED_MAX: Duration = Duration::from_secs(10);

/// The retry limit if the blocker is older. It may have committed before this transaction read, without its partition having
/// been notified yet. The older of two transactions does not wait for the younger, which prevents wait cycles.
const OLDER_MAX: Duration = Duration::from_secs(1);

/// How long a step waits for the end of a split or merge.
const MOVED_MAX: Duration = Duration::from_secs(20);

/// A step waits for the commit of a spilled transaction for as long as that keeps its lease, with this pause between its retries.
const STAGED_MAX: Duration = Duration::from_secs(u32::MAX as u64);
const STAGED_PAUSE_MAX: Duration = Duration::from_millis(250);

/// Rerouted parts are numbered from here, above all planned ones.
const FIRST_REROUTED_PART: u32 = 1 << 30;

/// The delay before the first retry of a blocked step. It doubles with each retry, up to [`BLOCKED_MAX`].
const BLOCKED_PAUSE: Duration = Duration::from_millis(2);

/// How often the coordinator extends its lease at the anchor during the prepare phase: a third of the lease.
const EXTEND: Duration = Duration::from_secs(1);

/// An action for the driver. Effects are carried out in order.
#[derive(Debug)]
pub enum Effect {
    /// Send a step to a partition.
    Send(Call),
    /// Respond to the client with the commit timestamp or the failure. Emitted once.
    Respond(Result<Timestamp, Failure>),
}

/// A step to be sent to a partition. It is resent until a response arrives or its deadline passes.
#[derive(Debug, Clone)]
pub struct Call {
    /// Identifies the call in [`Commit::handle_response`].
    pub id: u32,
    /// The destination.
    pub partition: PartitionId,
    /// The step to execute.
    pub step: Arc<TxnStep>,
    /// When to send it.
    pub at: Duration,
    /// When to give up.
    pub until: Duration,
}

/// Why a transaction did not commit, or why its outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Failure {
    /// Aborted: a partition refused it.
    Refused(Conflict),
    /// Aborted by another party, for this reason.
    Aborted(String),
    /// Aborted: a partition did not respond to the prepare in time.
    Unprepared(PartitionId, Error),
    /// The transaction may have been committed.
    Unknown(Error),
}

impl Failure {
    /// The reason for the abort; none if the outcome is unknown.
    pub fn aborted(&self) -> Option<String> {
        match self {
            Self::Refused(conflict) => Some(conflict.to_string()),
            Self::Aborted(why) => Some(why.clone()),
            Self::Unprepared(partition, error) => {
                Some(format!("{partition} did not prepare: {}", error.message))
            }
            Self::Unknown(_) => None,
        }
    }
}

/// The phase of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Partitions validate their parts and store intents and guards.
    Preparing,
    /// The anchor is asked to commit or to abort.
    Deciding,
    /// The client has its response, and the partitions are being notified of the decision.
    Notifying,
}

/// The purpose of a call, which determines how its response is handled.
#[derive(Debug)]
enum Purpose {
    Prepare,
    /// To commit, or to abort after the commit was blocked.
    Decide,
    /// To abort after a failure, unless an earlier run has committed the transaction.
    GiveUp(Failure),
    /// To record at the anchor an abort that was already reported to the client.
    Record,
    /// To resolve. Once all participants have resolved, the anchor may discard its record.
    Resolve,
    /// The response is ignored.
    Nothing,
}

#[derive(Debug)]
struct Pending {
    call: Call,
    purpose: Purpose,
    /// When it was first refused, and the pause before the next retry.
    refused_at: Option<Duration>,
    pause: Duration,
}

/// Whether a transaction accesses keys without locking them. If so, the holder of such a key's lock may be waiting for this commit.
#[derive(Debug, Default, Clone, Copy)]
struct Unlocked {
    reads: bool,
    writes: bool,
}

/// The commit of one transaction. See the [module](self).
#[derive(Debug)]
pub struct Commit {
    txn: TxnId,
    anchor: PartitionId,
    /// The partitions besides the anchor.
    others: Vec<PartitionId>,
    /// An earlier run of a batch with the same ID may have committed it.
    again: bool,
    /// See [`TxnStep::Commit`].
    is_replicated: bool,
    result: Option<Bytes>,
    locked_since: Option<Timestamp>,
    unlocked: Unlocked,
    phase: Phase,
    /// The parts that remain to be prepared. Each partition prepares one part at a time.
    parts: BTreeMap<PartitionId, VecDeque<Prepare>>,
    has_prepared: bool,
    /// The reads and writes that the anchor validates and applies when it commits.
    last: Effects,
    /// The earliest expiry among the values that must still exist at the commit.
    before: Option<Timestamp>,
    pending: BTreeMap<u32, Pending>,
    next_id: u32,
    /// The first failure.
    failed: Option<Failure>,
    committed: Option<Timestamp>,
    /// Whether no notification of the decision has failed so far.
    all_notified: bool,
    extend_at: Duration,
    next_part: u32,
    /// The deadline for steps. It is extended while the commit is known to be undecided.
    deadline: Duration,
    staging: Option<Staging>,
    is_staged: bool,
    /// See [`Self::allow_long_wait`].
    may_wait_long: bool,
    /// This commit has waited for the commit of a spilled transaction.
    has_waited: bool,
}

impl Commit {
    /// Creates the commit for a plan; none if the plan is empty.
    pub fn new(txn: TxnId, plan: Plan, again: bool) -> Option<Self> {
        let Plan::Commit { anchor, prepares, last } = plan else { return None };
        let others = prepares.keys().copied().filter(|&partition| partition != anchor).collect();
        let mut unlocked = Unlocked::default();
        for part in prepares.values().flatten().chain([&last]) {
            unlocked.reads |= !part.ranges.is_empty() || part.reads.iter().any(|read| !read.is_locked);
            unlocked.writes |= part.writes.iter().any(|write| !write.is_locked);
        }
        let parts = prepares.into_iter().map(|(partition, parts)| {
            let prepare = |(part, effects)| Prepare {
                txn,
                anchor,
                part,
                effects,
                is_draining: false,
                is_staged: false,
            };
            (partition, (0..).zip(parts).map(prepare).collect())
        });
        let parts: BTreeMap<_, _> = parts.collect();
        let phase = if parts.is_empty() { Phase::Deciding } else { Phase::Preparing };
        Some(Self {
            again,
            unlocked,
            last,
            has_prepared: !parts.is_empty(),
            parts,
            ..Self::empty(txn, anchor, others, phase)
        })
    }

    /// Makes it pass the fence of a switchover.
    pub fn mark_replicated(&mut self) {
        self.is_replicated = true;
    }

    /// Lets it wait beyond [`RETRY_MAX`] for the commit of a spilled transaction. Not for a batch, which may be resent under the same ID.
    pub fn allow_long_wait(&mut self) {
        self.may_wait_long = true;
    }

    /// Makes the anchor retain a result with the outcome.
    pub fn set_result(&mut self, result: Option<Bytes>) {
        self.result = result;
    }

    /// Makes the anchor abort the transaction if the locks that it has relied on since `since` are revoked.
    pub fn set_locked_since(&mut self, since: Option<Timestamp>) {
        self.locked_since = since;
    }

    /// Resumes a transaction that its anchor has committed and whose coordinator is gone. It only notifies `others`.
    pub fn decided(txn: TxnId, anchor: PartitionId, others: Vec<PartitionId>, at: Timestamp) -> Self {
        Self { committed: Some(at), ..Self::empty(txn, anchor, others, Phase::Notifying) }
    }

    fn empty(txn: TxnId, anchor: PartitionId, others: Vec<PartitionId>, phase: Phase) -> Self {
        Self {
            txn,
            anchor,
            others,
            again: false,
            is_replicated: false,
            result: None,
            locked_since: None,
            unlocked: Unlocked::default(),
            phase,
            parts: BTreeMap::new(),
            has_prepared: false,
            last: Effects::default(),
            before: None,
            pending: BTreeMap::new(),
            next_id: 0,
            failed: None,
            committed: None,
            all_notified: true,
            extend_at: EXTEND,
            next_part: FIRST_REROUTED_PART,
            deadline: RETRY_MAX,
            staging: None,
            is_staged: false,
            may_wait_long: false,
            has_waited: false,
        }
    }

    /// The current phase.
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// Whether more than one partition, or more than one entry, takes part.
    pub fn has_phases(&self) -> bool {
        self.has_prepared
    }

    /// Whether no call is outstanding.
    pub fn is_over(&self) -> bool {
        self.pending.is_empty()
    }

    /// When [`Self::tick`] is to be called.
    pub fn wake(&self) -> Option<Duration> {
        let waits_at_anchor = self.phase == Phase::Deciding && self.has_waited && self.has_prepared;
        (self.phase == Phase::Preparing || waits_at_anchor).then_some(self.extend_at)
    }

    /// Starts the commit. Must be called once, before any other input.
    pub fn begin(&mut self) -> Vec<Effect> {
        let mut effects = Vec::new();
        match self.phase {
            Phase::Preparing => {
                let partitions: Vec<PartitionId> = self.parts.keys().copied().collect();
                for partition in partitions {
                    self.prepare_next(Duration::ZERO, partition, &mut effects);
                }
            }
            Phase::Deciding => self.decide(Duration::ZERO, &mut effects),
            Phase::Notifying => self.notify_participants(Duration::ZERO, &mut effects),
        }
        effects
    }

    /// Extends the coordinator's lease at the anchor, if that is due.
    pub fn tick(&mut self, now: Duration) -> Vec<Effect> {
        let mut effects = Vec::new();
        if self.wake().is_some_and(|at| now >= at) {
            self.extend_at = now + EXTEND;
            let step = TxnStep::Extend { txn: self.txn, anchor: self.anchor };
            self.send(now, now + EXTEND, self.anchor, step, Purpose::Nothing, &mut effects);
        }
        effects
    }

    /// Handles the response to a call, or its timeout, after which it is unknown whether the step was
    /// applied. Duplicate responses are ignored.
    pub fn handle_response(
        &mut self,
        now: Duration,
        id: u32,
        answer: Result<TxnApplied, Error>,
    ) -> Vec<Effect> {
        let mut effects = Vec::new();
        let Some(mut pending) = self.pending.remove(&id) else { return effects };
        if let Ok(TxnApplied::Refused(conflict)) = &answer
            && self.may_retry(now, &mut pending, conflict)
        {
            let is_staged = matches!(conflict, Conflict::Staged { .. });
            self.retry(now, pending, if is_staged { STAGED_PAUSE_MAX } else { BLOCKED_MAX }, &mut effects);
            return effects;
        }
        let partition = pending.call.partition;
        match pending.purpose {
            Purpose::Prepare => self.prepared(now, partition, answer, &mut effects),
            Purpose::Decide => self.decided_by(now, answer, &mut effects),
            Purpose::GiveUp(failure) => {
                let result = match answer {
                    Ok(TxnApplied::Committed(at)) => Ok(at),
                    Ok(TxnApplied::Aborted(_)) => Err(failure),
                    other => Err(unknown_failure("an abort", other)),
                };
                self.conclude(now, result, &mut effects);
            }
            Purpose::Record => match answer {
                Ok(TxnApplied::Aborted(_)) => self.notify_participants(now, &mut effects),
                // The client has resent the batch with the same ID, and that run committed first.
                Ok(TxnApplied::Committed(at)) => {
                    self.committed = Some(at);
                    self.notify_participants(now, &mut effects);
                }
                // The transaction is aborted when its lease expires.
                _ => {}
            },
            Purpose::Resolve => {
                self.all_notified &= answer.is_ok();
                let waits = self.pending.values().any(|other| matches!(other.purpose, Purpose::Resolve));
                // After a failure the anchor must keep its record, so that its leader notifies the remaining participants.
                if !waits && self.all_notified && self.committed.is_some() {
                    let step = TxnStep::Finish { txn: self.txn };
                    self.send(now, now + NOTIFY_MAX, self.anchor, step, Purpose::Nothing, &mut effects);
                }
            }
            Purpose::Nothing => {}
        }
        effects
    }

    /// Handles a partition's response to a prepare.
    fn prepared(
        &mut self,
        now: Duration,
        partition: PartitionId,
        answer: Result<TxnApplied, Error>,
        effects: &mut Vec<Effect>,
    ) {
        if let Ok(TxnApplied::PreparedUntil(end)) = answer {
            self.before = Some(self.before.map_or(end, |before| before.min(end)));
        }
        match answer {
            Ok(TxnApplied::Prepared | TxnApplied::PreparedUntil(_))
                if self.failed.is_none() && self.committed.is_none() =>
            {
                self.prepare_next(now, partition, effects);
            }
            Ok(TxnApplied::Prepared | TxnApplied::PreparedUntil(_)) => {}
            // An earlier run committed it. That run may block this one in other partitions, which is then not a failure.
            Ok(TxnApplied::Committed(at)) => self.committed = Some(at),
            Ok(TxnApplied::Refused(conflict)) => self.fail(Failure::Refused(conflict)),
            Ok(TxnApplied::Aborted(why)) => self.fail(Failure::Aborted(why)),
            Ok(other) => self.fail(Failure::Aborted(format!("{partition} answered {other:?}"))),
            // Only this coordinator could have decided to commit, and now it will not.
            Err(error) => self.fail(Failure::Unprepared(partition, error)),
        }
        // Wait for all responses, even after a refusal. Otherwise a prepare in flight could be applied after its resolve.
        if self.is_preparing() || self.staging.is_some() && self.failed.is_none() && self.committed.is_none()
        {
            return;
        }
        (self.phase, self.staging) = (Phase::Deciding, None);
        match (self.committed, self.failed.take()) {
            (Some(at), _) => self.conclude(now, Ok(at), effects),
            (None, None) => self.decide(now, effects),
            (None, Some(failure)) => {
                if self.again {
                    let why = failure.aborted().expect("a failure before the decision is an abort");
                    let step = TxnStep::Abort { txn: self.txn, why };
                    self.send(now, self.deadline, self.anchor, step, Purpose::GiveUp(failure), effects);
                } else {
                    self.give_up(now, failure, effects);
                }
            }
        }
    }

    /// Handles the anchor's response to the commit, or to the abort that follows a blocked commit.
    fn decided_by(&mut self, now: Duration, answer: Result<TxnApplied, Error>, effects: &mut Vec<Effect>) {
        let result = match answer {
            Ok(TxnApplied::Committed(at)) => Ok(at),
            Ok(TxnApplied::Aborted(why)) => Err(Failure::Aborted(why)),
            // The blocker will go away, and a late duplicate of the commit must not succeed then.
            Ok(TxnApplied::Refused(
                conflict @ (Conflict::Blocked { .. }
                | Conflict::Staged { .. }
                | Conflict::Moved
                | Conflict::Predecessor { .. }),
            )) => {
                let step = TxnStep::Abort { txn: self.txn, why: conflict.to_string() };
                self.send(now, self.deadline, self.anchor, step, Purpose::Decide, effects);
                return;
            }
            // A duplicate would be refused too.
            Ok(TxnApplied::Refused(conflict)) => {
                return self.give_up(now, Failure::Refused(conflict), effects);
            }
            other => Err(unknown_failure("a commit", other)),
        };
        self.conclude(now, result, effects);
    }

    fn fail(&mut self, failure: Failure) {
        self.failed.get_or_insert(failure);
    }

    fn prepare_next(&mut self, now: Duration, partition: PartitionId, effects: &mut Vec<Effect>) {
        if let Some(prepare) = self.parts.get_mut(&partition).and_then(VecDeque::pop_front) {
            if self.is_staged {
                self.deadline = now + RETRY_MAX;
            }
            self.send(now, self.deadline, partition, TxnStep::Prepare(prepare), Purpose::Prepare, effects);
        }
    }

    /// Sends the commit to the anchor, once all other parts are prepared.
    fn decide(&mut self, now: Duration, effects: &mut Vec<Effect>) {
        let (participants, last) = (self.others.clone(), std::mem::take(&mut self.last));
        let step = TxnStep::Commit {
            txn: self.txn,
            participants,
            effects: last,
            before: self.before,
            is_replicated: self.is_replicated,
            result: self.result.clone(),
            locked_since: self.locked_since,
        };
        if self.is_staged {
            self.deadline = now + RETRY_MAX;
        }
        self.send(now, self.deadline, self.anchor, step, Purpose::Decide, effects);
    }

    /// Reports the abort to the client. Only this run could have committed, and it will not.
    ///
    /// Partitions release their intents only after the anchor has recorded the abort. Otherwise the client could resend the
    /// batch with the same ID, that run could commit, and a late resolve from this run would undo part of it.
    fn give_up(&mut self, now: Duration, failure: Failure, effects: &mut Vec<Effect>) {
        let why = failure.aborted().expect("a failure before the decision is an abort");
        self.phase = Phase::Notifying;
        effects.push(Effect::Respond(Err(failure)));
        if self.has_prepared {
            let step = TxnStep::Abort { txn: self.txn, why };
            self.send(now, now + NOTIFY_MAX, self.anchor, step, Purpose::Record, effects);
        }
    }

    /// Reports the anchor's decision to the client. Partitions are notified only if the outcome is known;
    /// otherwise a request that runs into an intent resolves it.
    fn conclude(&mut self, now: Duration, result: Result<Timestamp, Failure>, effects: &mut Vec<Effect>) {
        let is_certain = !matches!(result, Err(Failure::Unknown(_)));
        self.phase = Phase::Notifying;
        self.committed = result.as_ref().ok().copied();
        effects.push(Effect::Respond(result));
        if is_certain {
            self.notify_participants(now, effects);
        }
    }

    fn notify_participants(&mut self, now: Duration, effects: &mut Vec<Effect>) {
        for partition in self.others.clone() {
            let step = TxnStep::Resolve { txn: self.txn, committed: self.committed };
            self.send(now, now + NOTIFY_MAX, partition, step, Purpose::Resolve, effects);
        }
    }

    fn send(
        &mut self,
        now: Duration,
        until: Duration,
        partition: PartitionId,
        step: TxnStep,
        purpose: Purpose,
        effects: &mut Vec<Effect>,
    ) {
        let call = Call { id: self.next_id, partition, step: Arc::new(step), at: now, until };
        self.next_id += 1;
        effects.push(Effect::Send(call.clone()));
        self.pending.insert(call.id, Pending { call, purpose, refused_at: None, pause: BLOCKED_PAUSE });
    }
}

/// The failure for a response that leaves the outcome unknown.
fn unknown_failure(what: &str, answer: Result<TxnApplied, Error>) -> Failure {
    Failure::Unknown(match answer {
        Ok(_) => Error::internal(format!("unexpected response to {what}")),
        Err(error) => error,
    })
}

#[cfg(test)]
#[path = "commit_tests.rs"]
mod tests;

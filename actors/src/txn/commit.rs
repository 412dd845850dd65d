//! Drives commits: sends the steps that the state machine [`trandb_cluster::txn::Commit`] requests, passes the responses back to it, and
//! continues in the background once the client has its result.

use super::forward::Forwarder;
use super::locks::{CommitLocks, Locks};
use super::staging::Rounds;
use super::trace::phase;
use super::{SchemaLeases, Staging, Txns};
use crate::gauges::CommitKind;
use crate::kv::KvClient;
use bytes::Bytes;
use futures_util::stream::StreamExt;
use std::sync::Arc;
use tokio::time::Instant;
use tracing::Span;
use trandb_api::boxed;
use trandb_backend::RequestContext;
use trandb_cluster::txn::commit::{Call, Effect, Failure, Phase};
use trandb_cluster::txn::{AbortCause, Commit, Conflict, Coordinator, Plan, Prepare, TxnApplied, TxnStep};
use trandb_cluster::wire::TraceContext;
use trandb_cluster::{Error, ErrorCode, PartitionId, Timestamp, TxnId};
use trandb_runtime::fault::{Planted, dies, is_planted, reach};
use trandb_runtime::unordered::Unordered;

/// See [`Planted::ResolveWrongTimestamp`].
const WRONG_MS: u64 = 50;

/// A commit that has failed, or whose outcome is unknown.
#[derive(Debug)]
pub(super) struct Failed {
    /// The error for the client.
    pub(super) error: Error,
    /// The reason, if the transaction is certainly aborted. None if the outcome is unknown.
    pub(super) aborted: Option<String>,
}

impl Failed {
    fn conflict(cause: &'static str, error: Error) -> Self {
        metrics::counter!("trandb_txn_aborts_total", "cause" => cause).increment(1);
        Self::before_decision(error)
    }

    pub(super) fn refused(kv: &KvClient, conflict: &Conflict) -> Self {
        let (cause, key) = match conflict {
            Conflict::Changed { key, .. } => ("changed", Some(key)),
            Conflict::Blocked { key, .. } | Conflict::Staged { key, .. } => ("blocked", Some(key)),
            Conflict::Predecessor { key } => ("predecessor", Some(key)),
            Conflict::TooOld => ("too_old", None),
            Conflict::Dropped => ("dropped", None),
            Conflict::Ended => ("ended", None),
            Conflict::Moved => ("moved", None),
        };
        let Some(key) = key else { return Self::conflict(cause, conflict.into()) };
        let keyspace = kv.keyspace_name(key.keyspace());
        let error = Error::conflict_in(conflict, &keyspace);
        metrics::counter!("trandb_txn_conflicts_total", "keyspace" => keyspace, "cause" => cause)
            .increment(1);
        Self::conflict(cause, error)
    }

    fn of(kv: &KvClient, failure: Failure) -> Self {
        let aborted = failure.aborted();
        match (failure, aborted) {
            (Failure::Refused(conflict), _) => Self::refused(kv, &conflict),
            (Failure::Aborted(why), _) if AbortCause::decode(&why) == AbortCause::ReadOnly => {
                Self::before_decision(Error::decoded(ErrorCode::Denied, why))
            }
            (Failure::Aborted(why), _) => Self::conflict("aborted", Error::decoded(ErrorCode::Conflict, why)),
            (Failure::Unprepared(..), Some(why)) => {
                metrics::counter!("trandb_txn_aborts_total", "cause" => "unavailable").increment(1);
                Self { error: Error::unavailable(why.clone()), aborted: Some(why) }
            }
            (Failure::Unprepared(_, error) | Failure::Unknown(error), _) => Self::unknown(error),
        }
    }

    fn before_decision(error: Error) -> Self {
        Self { aborted: Some(error.message.clone()), error }
    }

    fn unknown(error: Error) -> Self {
        metrics::counter!("trandb_txn_aborts_total", "cause" => "unknown").increment(1);
        let message = format!("the outcome of the commit is unknown: {}", error.message);
        Self { error: Error::unknown(message), aborted: None }
    }
}

/// The kind of transaction that commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// A batch. With `may_have_run`, another run of it may have been committed before.
    Batch { may_have_run: bool },
    /// An open transaction that is in memory.
    Open,
    /// A transaction whose keys have spilled to files.
    Spilled { spill_bytes: usize },
}

/// Commits a transaction and returns its commit timestamp. Once begun, a commit runs to a definite outcome despite the request's deadline.
///
/// `logged` is the result of forwarded work, which the anchor retains with the outcome. The commit relies on the locks of the `siblings` too.
pub(super) async fn commit(
    kv: &KvClient,
    core: &Coordinator,
    origin: Origin,
    logged: Option<Bytes>,
    siblings: &[TxnId],
    request: &RequestContext,
) -> Result<Timestamp, Failed> {
    let locks = CommitLocks::pin(kv, core.txn(), siblings).map_err(Failed::before_decision)?;
    let options = Options { logged, locked_since: locks.since };
    let result = commit_with(kv, core, origin, options, request).await;
    if !matches!(result, Err(Failed { aborted: None, .. })) {
        locks.decided();
    }
    result
}

/// The fields of the anchor's log entry other than the transaction's keys.
struct Options {
    logged: Option<Bytes>,
    locked_since: Option<Timestamp>,
}

async fn commit_with(
    kv: &KvClient,
    core: &Coordinator,
    origin: Origin,
    options: Options,
    request: &RequestContext,
) -> Result<Timestamp, Failed> {
    let (began, may_have_run) = (Instant::now(), origin == Origin::Batch { may_have_run: true });
    // An earlier run may have committed, and then the caller has to find out.
    let refused = |error: Error| Failed { aborted: (!may_have_run).then(|| error.message.clone()), error };
    if core.has_written() && !kv.principal.is_job() {
        kv.rules().check_writable().map_err(refused)?;
        kv.check_commit_quota(core, request).await.map_err(refused)?;
    }
    let is_sql = kv.principal.is_sql() && !matches!(origin, Origin::Batch { .. });
    let mut plan = Txns::of(kv).plan(core, is_sql).map_err(|error| match error.code {
        ErrorCode::Conflict => refused(Failed::refused(kv, &Conflict::Dropped).error),
        _ => refused(error),
    })?;
    if is_planted(Planted::SkipValidation) {
        skip_validation(&mut plan);
    }
    if let Origin::Spilled { spill_bytes } = origin {
        let at = Box::pin(commit_spilled(kv, core, (plan, spill_bytes), options, request)).await?;
        kv.context.stats.gauges.committed(CommitKind::Several, began.elapsed());
        return Ok(at);
    }
    if let Plan::Commit { anchor, .. } = &plan {
        Forwarder::of(kv).confirm_anchor(core.txn(), *anchor).await.map_err(refused)?;
    }
    let partitions = plan.partitions();
    let (kind, result) = match Commit::new(core.txn(), plan, may_have_run) {
        None => {
            let verified = Locks::of(kv).verify_locks(core.txn(), options.locked_since, true, request).await;
            (CommitKind::Read, verified.map(|()| core.read_at()).map_err(refused))
        }
        Some(mut commit) => {
            set_options(&mut commit, kv, options);
            if origin == Origin::Open {
                commit.allow_long_wait();
            }
            let _committing = commit.has_phases().then(|| kv.context.transactions.begin_commit(core.txn()));
            let kind = if commit.has_phases() { CommitKind::Several } else { CommitKind::One };
            (kind, Run::new(kv, core.txn(), commit, request.trace).response(None).await)
        }
    };
    if result.is_ok() {
        // A repeated batch may find its outcome recorded, and then reaches no other partition.
        if !may_have_run {
            kv.context.transactions.locking().held.committed(core.txn(), &partitions);
        }
        kv.context.stats.gauges.committed(kind, began.elapsed());
    }
    result
}

fn set_options(commit: &mut Commit, kv: &KvClient, options: Options) {
    commit.set_result(options.logged);
    commit.set_locked_since(options.locked_since);
    if kv.principal.is_job() && kv.context.write_fence().is_some() {
        commit.mark_replicated();
    }
}

/// Commits a transaction's files, with the plan for its keys in memory.
async fn commit_spilled(
    kv: &KvClient,
    core: &Coordinator,
    (plan, spill_bytes): (Plan, usize),
    options: Options,
    request: &RequestContext,
) -> Result<Timestamp, Failed> {
    let txn = core.txn();
    let _committing = kv.context.transactions.begin_commit(txn);
    let mut opened = Staging::of(kv).open_staging(core).await.map_err(Failed::before_decision)?;
    if let Err(error) = Forwarder::of(kv).confirm_anchor(txn, opened.anchor).await {
        opened.failure.get_or_insert(error);
    }
    let mut commit = Commit::staged(txn, plan, opened.anchor, &opened.partitions);
    set_options(&mut commit, kv, options);

    let rounds = Staging::of(kv).staged_rounds(core, &opened, spill_bytes);
    let at = Run::new(kv, txn, commit, request.trace).response(Some(rounds)).await?;
    metrics::counter!("trandb_txn_staged_commits_total").increment(1);
    Staging::of(kv).await_installation(txn, at, &opened).await;
    Ok(at)
}

/// See [`Planted::SkipValidation`].
fn skip_validation(plan: &mut Plan) {
    let Plan::Commit { prepares, last, .. } = plan else { return };
    let all = prepares.values_mut().flatten().chain([last]);
    for effects in all {
        effects.reads.clear();
        effects.ranges.clear();
    }
}

/// The failure for a coordinator that has died and sends no further messages.
fn coordinator_died() -> Failed {
    Failed::unknown(Error::unknown("its coordinator died"))
}

/// The number of a call, its partition, and its result.
type StepResult = (u32, PartitionId, Result<TxnApplied, Error>);

/// A commit in progress.
struct Run {
    kv: KvClient,
    txn: TxnId,
    commit: Commit,
    began: Instant,
    trace: Option<TraceContext>,
    calls: Unordered<StepResult>,
    /// The partitions that have prepared a part, and whether one has refused a part because of a split or merge.
    prepared: Vec<PartitionId>,
    has_seen_reshape: bool,
    /// The phase that is being traced and timed, and its start time.
    phase: Option<(Phase, Instant)>,
    span: Span,
    /// The request context within that span.
    request: RequestContext,
}

impl Run {
    fn new(kv: &KvClient, txn: TxnId, commit: Commit, trace: Option<TraceContext>) -> Self {
        let began = Instant::now();
        Self {
            kv: kv.clone(),
            txn,
            commit,
            began,
            trace,
            calls: Unordered::default(),
            prepared: Vec::new(),
            has_seen_reshape: false,
            phase: None,
            span: Span::none(),
            request: RequestContext { trace, ..RequestContext::until(began) },
        }
    }

    /// Runs until the client's result is known, and continues in the background. `rounds` are the parts of a spilled transaction.
    async fn response(mut self, mut rounds: Option<Rounds<'_>>) -> Result<Timestamp, Failed> {
        let (node, mut unread) = (self.kv.context.node, None);
        let has_phases = self.commit.has_phases();
        let mut effects = self.commit.begin();
        // Evaluated once: the prepares are truncated only if the coordinator then really dies.
        let dies_preparing = has_phases && dies(node, "preparing");
        if dies_preparing {
            effects.truncate(1);
        }
        loop {
            let (response, calls) = self.split(effects);
            if let Some(result) = response {
                let is_certain = !matches!(result, Err(Failure::Unknown(_)));
                if has_phases && is_certain && self.dies_after_decision(&calls).await {
                    return Err(coordinator_died());
                }
                calls.into_iter().for_each(|call| self.send(call));
                let result = result.map_err(|failure| match unread {
                    Some(error) => Failed::before_decision(error),
                    None => Failed::of(&self.kv, failure),
                });
                if !self.commit.is_over() {
                    tokio::spawn(self.finish());
                }
                return result;
            }
            calls.into_iter().for_each(|call| self.send(call));
            effects = match rounds.as_mut().filter(|_| self.commit.wants_parts()) {
                Some(rounds) => Box::pin(self.next_round(rounds, &mut unread)).await,
                None => self.next().await,
            };
            let was_preparing = self.phase.is_some_and(|(phase, _)| phase == Phase::Preparing);
            let has_prepared = was_preparing && self.commit.phase() != Phase::Preparing;
            if dies_preparing || has_prepared && dies(node, "prepared") {
                return Err(coordinator_died());
            }
        }
    }

    /// Whether an injected fault kills the coordinator after the decision: before any partition is notified, or after the first one.
    async fn dies_after_decision(&mut self, calls: &[Call]) -> bool {
        let node = self.kv.context.node;
        if dies(node, "decided") {
            return true;
        }
        let dies = dies(node, "telling");
        if let Some(first) = calls.first().filter(|_| dies) {
            self.calls = Unordered::default();
            self.send(first.clone());
            self.calls.next().await;
        }
        dies
    }

    /// Runs until all partitions have been notified.
    async fn finish(mut self) {
        while !self.commit.is_over() {
            let effects = self.next().await;
            let (_, calls) = self.split(effects);
            calls.into_iter().for_each(|call| self.send(call));
        }
    }

    /// Enters the commit's current phase, and splits the effects into the client's result, if any, and that phase's calls.
    fn split(&mut self, effects: Vec<Effect>) -> (Option<Result<Timestamp, Failure>>, Vec<Call>) {
        self.enter(self.commit.phase());
        let (mut response, mut calls) = (None, Vec::new());
        for effect in effects {
            match effect {
                Effect::Send(call) => calls.push(call),
                Effect::Respond(result) => response = Some(result),
            }
        }
        (response, calls)
    }

    /// Waits for the next response or timer, and returns the resulting effects.
    async fn next(&mut self) -> Vec<Effect> {
        let wake = self.commit.wake().map(|at| self.began + at);
        tokio::select! {
            biased;
            Some((id, partition, response)) = self.calls.next() => {
                let has_prepared = matches!(response, Ok(TxnApplied::Prepared | TxnApplied::PreparedUntil(_)));
                if has_prepared && self.commit.phase() == Phase::Preparing {
                    self.prepared.extend(Some(partition).filter(|partition| !self.prepared.contains(partition)));
                    reach("one-prepared");
                }
                if response == Ok(TxnApplied::Refused(Conflict::Moved)) {
                    self.has_seen_reshape = true;
                    let table = self.kv.context.routing_table();
                    return self.commit.moved(self.began.elapsed(), id, table.map());
                }
                self.commit.handle_response(self.began.elapsed(), id, response)
            }
            () = tokio::time::sleep_until(wake.unwrap_or(self.began)), if wake.is_some() => {
                self.commit.tick(self.began.elapsed())
            }
        }
    }

    /// Like [`Self::next`], but stages the next parts if they are read first. `unread` receives the error if they cannot be read.
    async fn next_round(&mut self, rounds: &mut Rounds<'_>, unread: &mut Option<Error>) -> Vec<Effect> {
        let round = tokio::select! {
            biased;
            effects = self.next() => return effects,
            round = rounds.next() => round,
        };
        let round = round.map(|round| round.map_err(|error| unread.insert(error).message.clone()));
        self.commit.stage(self.began.elapsed(), round)
    }

    fn send(&mut self, call: Call) {
        let (kv, at) = (self.kv.clone(), self.began + call.at);
        let request = RequestContext { deadline: self.began + call.until, ..self.request };
        let step = match &*call.step {
            TxnStep::Resolve { txn, committed: Some(at) } if is_planted(Planted::ResolveWrongTimestamp) => {
                Arc::new(TxnStep::Resolve { txn: *txn, committed: Some(at.plus_millis(WRONG_MS)) })
            }
            TxnStep::Prepare(prepare) if self.has_seen_reshape && self.blocks_merge_of(call.partition) => {
                Arc::new(TxnStep::Prepare(Prepare { is_draining: true, ..prepare.clone() }))
            }
            _ => call.step,
        };
        self.calls.push(boxed(|| async move {
            if at > Instant::now() {
                metrics::counter!("trandb_txn_retries_total", "kind" => "step").increment(1);
                tokio::time::sleep_until(at).await;
            }
            (call.id, call.partition, SchemaLeases::of(&kv).leased_step(call.partition, step, &request).await)
        }));
    }

    /// Whether it is prepared in another source of the merge that this partition is a source of. See [`Prepare::is_draining`].
    fn blocks_merge_of(&self, partition: PartitionId) -> bool {
        let state = self.kv.context.system();
        let blocks = |sources: &[(PartitionId, _)]| {
            sources.iter().any(|(id, _)| *id == partition)
                && sources.iter().any(|(id, _)| self.prepared.contains(id))
        };
        state.layout.reshapes.values().any(|reshape| blocks(&reshape.sources))
    }

    /// Ends the last phase's span and begins the next one's.
    fn enter(&mut self, next: Phase) {
        if self.phase.is_some_and(|(phase, _)| phase == next) {
            return;
        }
        if let Some((phase, since)) = self.phase.replace((next, Instant::now()))
            && self.commit.has_phases()
        {
            let seconds = since.elapsed().as_secs_f64();
            match phase {
                Phase::Preparing => metrics::histogram!("trandb_txn_prepare_seconds").record(seconds),
                Phase::Deciding => metrics::histogram!("trandb_txn_decide_seconds").record(seconds),
                Phase::Notifying => {}
            }
        }
        let name = match next {
            Phase::Preparing => "txn prepare",
            Phase::Deciding if self.commit.has_phases() => "txn decide",
            Phase::Deciding => "txn commit",
            Phase::Notifying if self.commit.is_over() => return self.span = Span::none(),
            Phase::Notifying => "txn resolve",
        };
        let request = RequestContext { trace: self.trace, ..self.request };
        (self.span, self.request) = phase(name, self.kv.context.node, Some(self.txn), &request);
    }
}

impl Txns<'_> {
    /// Finishes a commit whose coordinator is gone: notifies the other partitions, and then the anchor once all of them have resolved it.
    pub(super) async fn finish_commit(
        self,
        txn: TxnId,
        anchor: PartitionId,
        others: Vec<PartitionId>,
        at: Timestamp,
    ) {
        let mut run = Run::new(self.kv, txn, Commit::decided(txn, anchor, others, at), None);
        let effects = run.commit.begin();
        let (_, calls) = run.split(effects);
        calls.into_iter().for_each(|call| run.send(call));
        run.finish().await;
    }
}

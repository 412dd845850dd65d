//! Dispatches a request: picks a node, sends the request, classifies any failure, and retries when that is safe.
//!
//! A request that was never sent, or that a node answered with a retryable code, had no effect and may always be retried. One that was sent
//! and got no response may have been executed: a read is retried, and a write fails with `unknown`. Transaction requests are retried too,
//! except those that could apply twice or may have ended the transaction: writes, commits and batches. The module `txn` resolves those.

use crate::Error;
use crate::channel::{Answer, Body, CallError, Channel};
use crate::join::Membership;
use crate::metrics::Metrics;
use crate::node::{Node, lock};
use crate::options::Options;
use crate::retry::{Bucket, Jitter, pause};
use crate::routing::{Routes, Target};
use crate::txn::BatchIds;
use futures_util::future::BoxFuture;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;
use tracing::Instrument;
use trandb_protocol::extension::Extension;
use trandb_protocol::limits::CLIENT_FRAME_BYTES_MAX;
use trandb_protocol::txn::{TxnBatch, TxnOp, TxnRequest};
use trandb_protocol::wire::{Request, Response, Topology, TraceContext};
use trandb_protocol::{ErrorCode, NodeId};

/// The minimum interval between fetches of the partition map. After a failover, every response triggers one.
const REFRESH_GAP: Duration = Duration::from_millis(250);

/// An older map is fetched again when the client is used, because leaders can also move without the client noticing.
const REFRESH_AGE: Duration = Duration::from_secs(5);

/// No attempt starts with less time. Its response would be late, so a write known to have had no effect would end as `unknown`.
const ATTEMPT_MIN: Duration = Duration::from_millis(50);

/// How long fetching the map, or probing a node, may take.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a request in flight checks its connection, with `fail_fast`.
const SILENCE_CHECK: Duration = Duration::from_millis(100);

/// The state shared by a client's clones.
pub(crate) struct Dispatch {
    pub(crate) options: Options,
    membership: Membership,
    routes: Mutex<Arc<Routes>>,
    refresh: Mutex<Refresh>,
    jitter: Jitter,
    bucket: Mutex<Bucket>,
    /// The budget for rerunning transactions after conflicts. It is separate because the winner of a conflict has made progress, so
    /// conflicts do not indicate an unhealthy cluster.
    conflicts: Mutex<Bucket>,
    /// Prefetched IDs for batches.
    pub(crate) batch_ids: BatchIds,
    /// The round-robin counter for requests whose leader is unknown.
    turn: AtomicUsize,
    pub(crate) metrics: Mutex<Metrics>,
}

#[derive(Default)]
struct Refresh {
    running: bool,
    last: Option<Instant>,
}

/// One request of a caller.
pub(crate) struct Task {
    pub(crate) request: Body,
    pub(crate) target: Target,
    pub(crate) deadline: Instant,
    pub(crate) trace: Option<TraceContext>,
}

/// An attempt that did not succeed.
struct Failure {
    error: Error,
    /// Whether sending the request again is safe and may help.
    may_retry: bool,
}

impl Dispatch {
    pub(crate) fn new(seeds: Vec<String>, options: Options) -> Arc<Self> {
        Arc::new(Self {
            routes: Mutex::new(Arc::new(Routes::from_seeds(&seeds, &options))),
            refresh: Mutex::default(),
            jitter: Jitter::new(options.seed.unwrap_or_else(seed)),
            bucket: Mutex::new(Bucket::new(options.retry_budget, Instant::now())),
            conflicts: Mutex::new(Bucket::new(options.conflict_budget, Instant::now())),
            batch_ids: BatchIds::default(),
            turn: AtomicUsize::new(0),
            metrics: Mutex::default(),
            membership: Membership::default(),
            options,
        })
    }

    pub(crate) fn routes(&self) -> Arc<Routes> {
        lock(&self.routes).clone()
    }

    /// Sends the request until it succeeds, must not be retried, or has too little time left.
    pub(crate) async fn run(self: &Arc<Self>, task: Task) -> Result<Response, Error> {
        self.run_tracked(task, &mut NodeId(0)).await
    }

    /// Like [`Self::run`], and stores the node that it was last sent to, if any. A batch's ID contains that node.
    pub(crate) async fn run_tracked(
        self: &Arc<Self>,
        task: Task,
        sent_to: &mut NodeId,
    ) -> Result<Response, Error> {
        let (started, span) = (
            Instant::now(),
            tracing::debug_span!("trandb_request", destination = ?task.target, is_write = !is_read(&task.request)),
        );
        let result = self.retry(&task, sent_to).instrument(span).await;
        lock(&self.metrics).record(started.elapsed(), result.as_ref().err().map(|error| error.code));
        result
    }

    async fn retry(self: &Arc<Self>, task: &Task, sent_to: &mut NodeId) -> Result<Response, Error> {
        let mut failed_at: Option<Arc<Node>> = None;
        for attempt in 1.. {
            let began = Instant::now();
            let joined = self.join(task.deadline).await;
            if joined.is_ok() {
                self.refresh_if_old();
                // The cluster may have been chosen before the first seed answered.
                if task.target == Target::FirstSeed
                    && let Some(seed) = self.routes().seeds().first().filter(|seed| seed.is_greeting())
                {
                    Box::pin(seed.wait_for_greeting(task.deadline)).await;
                }
            }
            let node = joined.and_then(|()| {
                self.pick(&self.routes(), task.target, failed_at.as_ref()).ok_or_else(all_failing)
            });
            let failure = match &node {
                Ok(node) => match self.attempt(node, task, sent_to).await {
                    Ok(response) => {
                        lock(&self.bucket).succeeded();
                        return Ok(response);
                    }
                    Err(failure) => failure,
                },
                Err(error) => Failure { error: error.clone(), may_retry: error.is_retryable() },
            };
            if !failure.may_retry {
                return Err(failure.error);
            }
            failed_at = node.ok();
            let now = Instant::now();
            let remaining = task.deadline.saturating_duration_since(now);
            let backoff =
                self.jitter.shorten(pause(attempt, self.options.retry_pause, self.options.retry_pause_max));
            let wait = lock(&self.bucket).take(now, remaining).map(|turn| turn.max(backoff));
            // An overloaded node has made this attempt wait. A shorter one would end in a timeout, which is a less informative error.
            let is_overloaded = failure.error.code == ErrorCode::Overloaded;
            let needed = if is_overloaded { ATTEMPT_MIN.max(2 * (now - began)) } else { ATTEMPT_MIN };
            match wait {
                Some(wait) if wait + needed < remaining => tokio::time::sleep(wait).await,
                _ => return Err(self.with_refusals(failure.error)),
            }
            lock(&self.metrics).retries += 1;
            tracing::debug!(attempt, error = %failure.error, "retrying");
        }
        unreachable!("the loop ends only by returning")
    }

    /// Sends a request once to exactly that node, healthy or not. Returns whether it responded; none if it has no known address.
    pub(crate) async fn deliver(self: &Arc<Self>, id: NodeId, task: Task) -> Option<bool> {
        let routes = self.routes();
        // Without a healthy address the last one is the best: it is the advertised one.
        let node =
            routes.find(Target::Node(id)).or_else(|| routes.nodes().iter().rfind(|node| node.id() == id))?;
        let result = self.attempt(node, &task, &mut NodeId(0)).await;
        Some(!result.is_err_and(|failure| failure.may_retry))
    }

    /// Opens a stream for an SQL session on the next healthy node.
    #[cfg(feature = "sql")]
    pub(crate) async fn open_sql(
        self: &Arc<Self>,
        deadline: Instant,
    ) -> Result<(Arc<Node>, crate::dial::BoxedStream), Error> {
        self.join(deadline).await?;
        self.refresh_if_old();
        let node = self.pick(&self.routes(), Target::Any, None).ok_or_else(all_failing)?;

        let deadline = deadline.min(Instant::now() + self.options.connect_timeout);
        let opened =
            match tokio::time::timeout_at(deadline, node.open_sql(&self.options, &self.membership)).await {
                Ok(opened) => opened.map_err(|error| error.into_error()),
                Err(_) => Err(Error::unavailable(format!("no response from {} in time", node.addr()))),
            };
        match &opened {
            Err(error) if error.is_retryable() => node.breaker().trip(Instant::now()),
            _ => node.breaker().succeeded(),
        }
        Ok((node, opened?))
    }

    /// Chooses the client's cluster, unless that is done.
    async fn join(&self, deadline: Instant) -> Result<(), Error> {
        if self.membership.cluster().is_some() {
            return Ok(());
        }
        self.membership.join(self.routes().seeds(), &self.options, deadline).await
    }

    /// Names the nodes that are refused as members of another cluster: they may be why a call found no node.
    fn with_refusals(&self, mut error: Error) -> Error {
        if error.code == ErrorCode::Unavailable {
            for refusal in self.routes().nodes().iter().filter_map(|node| node.refusal(&self.membership)) {
                error.message = format!("{}; {refusal}", error.message);
            }
        }
        error
    }

    /// The delay before a transaction is rerun after its `attempt`-th run; none if too little time remains before the deadline.
    pub(crate) fn pause_after_conflict(&self, attempt: u32, deadline: Instant) -> Option<Duration> {
        let now = Instant::now();
        let remaining = deadline.saturating_duration_since(now);
        let backoff =
            self.jitter.shorten(pause(attempt, self.options.retry_pause, self.options.retry_pause_max));
        let wait = lock(&self.conflicts).take(now, remaining)?.max(backoff);
        (wait + ATTEMPT_MIN < remaining).then_some(wait).inspect(|_| lock(&self.metrics).reruns += 1)
    }

    /// Records a successful transaction, which refills the conflict budget.
    pub(crate) fn record_commit(&self) {
        lock(&self.conflicts).succeeded();
    }

    async fn attempt(
        self: &Arc<Self>,
        node: &Arc<Node>,
        task: &Task,
        sent_to: &mut NodeId,
    ) -> Result<Response, Failure> {
        let channel = match node.channel(&self.options, &self.membership, task.deadline).await {
            Ok(channel) => channel,
            Err(error) => {
                self.failed(node);
                let error = error.into_error();
                // A denial is not retried, because every other node would deny too.
                return Err(Failure { may_retry: error.is_retryable(), error });
            }
        };
        let deadline = match may_retry_early(&task.request) {
            true => task.deadline.min(Instant::now() + self.options.attempt_timeout),
            false => task.deadline,
        };
        *sent_to = channel.node();
        let request = addressed(task.request.clone(), *sent_to);
        let answer = tokio::select! {
            biased;
            answer = channel.call(request, task.trace, deadline) => answer,
            () = self.until_presumed_dead(&channel), if self.options.fail_fast => Err(CallError::Late { silent: true }),
        };
        match answer {
            Ok(Answer { result, forwarded }) => {
                node.breaker().succeeded();
                if forwarded && self.options.leader_hints {
                    self.refresh_soon();
                }
                result.map_err(|error| self.classify_response(error, &task.request))
            }
            Err(error) => Err(self.classify_call_error(node, error, task)),
        }
    }

    /// Completes when a connection is silent and another node could serve instead.
    async fn until_presumed_dead(&self, channel: &Channel) {
        let is_alternative = |node: &Arc<Node>| node.id() != channel.node() && node.is_healthy();
        while !(channel.is_silent() && self.routes().nodes().iter().any(is_alternative)) {
            tokio::time::sleep(SILENCE_CHECK).await;
        }
    }

    fn classify_response(self: &Arc<Self>, error: Error, request: &Body) -> Failure {
        if error.code == ErrorCode::Unavailable {
            self.refresh_soon();
        }
        let (unclear, reads) =
            (matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal), is_read(request));
        let error = match error.code {
            // A read has no effect, so its outcome is never unknown.
            ErrorCode::Unknown if reads => Error::unavailable(error.message),
            _ => error,
        };
        Failure { may_retry: error.is_retryable() || (unclear && reads), error }
    }

    fn classify_call_error(self: &Arc<Self>, node: &Arc<Node>, error: CallError, task: &Task) -> Failure {
        match error {
            CallError::NotSent(error) => {
                self.failed(node);
                let error = error.into_error();
                Failure { may_retry: error.is_retryable(), error }
            }
            CallError::Lost(error) => {
                self.failed(node);
                match is_read(&task.request) {
                    true => Failure { error: Error::unavailable(error.to_string()), may_retry: true },
                    false => Failure {
                        error: Error::unknown(format!(
                            "the request was sent, but no response arrived: {error}"
                        )),
                        may_retry: false,
                    },
                }
            }
            CallError::Full => Failure {
                error: Error::overloaded(format!("too many requests in flight to {}", node.addr())),
                may_retry: true,
            },
            CallError::TooLarge(bytes) => Failure {
                error: Error::too_large(format!(
                    "the request has {bytes} bytes, the limit is {CLIENT_FRAME_BYTES_MAX}"
                )),
                may_retry: false,
            },
            CallError::Late { silent } => {
                if silent {
                    self.failed(node);
                }
                let message = format!("no response from {} in time", node.addr());
                match is_read(&task.request) {
                    true => Failure { error: Error::unavailable(message), may_retry: true },
                    false => Failure { error: Error::unknown(message), may_retry: false },
                }
            }
        }
    }

    fn failed(self: &Arc<Self>, node: &Node) {
        node.breaker().failed(Instant::now());
        self.refresh_soon();
    }

    /// Prefers the target's node, then any healthy node, then one that may be probed. Avoids the node that has just failed if possible.
    fn pick(
        self: &Arc<Self>,
        routes: &Routes,
        target: Target,
        failed_at: Option<&Arc<Node>>,
    ) -> Option<Arc<Node>> {
        let failed = |node: &Arc<Node>| failed_at.is_some_and(|failed| Arc::ptr_eq(failed, node));
        if (self.options.leader_hints || target == Target::FirstSeed)
            && let Some(node) = routes.find(target)
            && !failed(node)
        {
            return Some(node.clone());
        }
        let nodes = routes.nodes();
        let first = self.turn.fetch_add(1, Ordering::Relaxed);
        let in_turn = || (0..nodes.len()).map(|i| &nodes[(first + i) % nodes.len()]);
        if let Some(node) =
            in_turn().find(|node| !failed(node) && node.is_healthy() && !routes.is_standby(node))
        {
            self.probe_due(nodes);
            return Some(node.clone());
        }
        if let Some(node) = in_turn().find(|node| node.is_healthy() && !routes.is_standby(node)) {
            return Some(node.clone());
        }
        let now = Instant::now();
        in_turn().find(|node| node.breaker().admit(now)).cloned()
    }

    /// Pings the nodes with open breakers to detect their recovery, so that no caller's request is risked on them while there are others.
    fn probe_due(self: &Arc<Self>, nodes: &[Arc<Node>]) {
        for node in nodes {
            let now = Instant::now();
            let is_silent = node.is_silent();
            let due = {
                let mut breaker = node.breaker();
                if is_silent {
                    // Its probe opens a new connection.
                    breaker.trip(now);
                }
                !breaker.is_closed() && breaker.admit(now)
            };
            if due {
                let (this, node) = (self.clone(), node.clone());
                tokio::spawn(async move {
                    let deadline = now + BACKGROUND_TIMEOUT;
                    let answered = match node.channel(&this.options, &this.membership, deadline).await {
                        Ok(channel) => channel.call(Request::Ping.into(), None, deadline).await.is_ok(),
                        Err(_) => false,
                    };
                    match answered {
                        true => node.breaker().succeeded(),
                        false => node.breaker().failed(Instant::now()),
                    }
                });
            }
        }
    }

    fn refresh_if_old(self: &Arc<Self>) {
        let old = lock(&self.refresh).last.is_none_or(|last| last.elapsed() >= REFRESH_AGE);
        if old && self.options.leader_hints {
            self.refresh_soon();
        }
    }

    /// Fetches the partition map in the background, unless a fetch is running or has just been made.
    fn refresh_soon(self: &Arc<Self>) {
        {
            let mut refresh = lock(&self.refresh);
            if refresh.running || refresh.last.is_some_and(|last| last.elapsed() < REFRESH_GAP) {
                return;
            }
            refresh.running = true;
            refresh.last = Some(Instant::now());
        }
        let this = self.clone();
        tokio::spawn(async move {
            // A failure is not reported, because a later request triggers another fetch.
            let _ = this.refresh().await;
            lock(&this.refresh).running = false;
        });
    }

    /// Fetches the partition map from any healthy node.
    pub(crate) async fn refresh(self: &Arc<Self>) -> Result<(), Error> {
        let node = self.pick(&self.routes(), Target::Any, None).ok_or_else(all_failing)?;
        self.refresh_from(&node).await
    }

    async fn refresh_from(self: &Arc<Self>, node: &Arc<Node>) -> Result<(), Error> {
        let task = Task {
            request: Request::Topology.into(),
            target: Target::Any,
            deadline: Instant::now() + BACKGROUND_TIMEOUT,
            trace: None,
        };
        match Box::pin(self.attempt(node, &task, &mut NodeId(0))).await {
            Ok(Response::Topology(topology)) => {
                self.install(topology);
                Ok(())
            }
            Ok(_) => Err(Error::unexpected_response()),
            Err(failure) => Err(failure.error),
        }
    }

    pub(crate) fn install(&self, topology: Topology) {
        let mut routes = lock(&self.routes);
        *routes = Arc::new(routes.updated(topology, &self.options));
    }

    /// Joins a cluster, signs in at one of its nodes that have answered, and fetches the partition map there.
    pub(crate) fn reach(self: &Arc<Self>) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.options.timeout;
            self.join(deadline).await?;

            let mut last = all_failing();
            for (index, node) in self.routes().seeds().iter().enumerate() {
                if !node.has_greeted(self.membership.cluster()) {
                    continue;
                }
                match node.channel(&self.options, &self.membership, deadline).await {
                    Ok(_) => {
                        lock(&self.refresh).last = Some(Instant::now());
                        // The round robin continues after this node.
                        self.turn.store(index + 1, Ordering::Relaxed);
                        // A node of a cluster that is still forming has no map; it can be asked later.
                        let _ = self.refresh_from(node).await;
                        return Ok(());
                    }
                    Err(error) => last = error.into_error(),
                }
            }
            Err(last)
        })
    }
}

fn all_failing() -> Error {
    Error::unavailable("every node is failing")
}

/// Whether a request that may have been executed can be retried, because it is read-only or idempotent. A duplicate transaction from a
/// repeated begin times out, and repeating a lock or an abort has no further effect.
fn is_read(body: &Body) -> bool {
    let request = match body {
        Body::Request(request) => request,
        Body::Extension(extension) => return !matches!(**extension, Extension::Import(_)),
    };
    match request {
        Request::Put { .. } | Request::Delete { .. } | Request::Change { .. } => false,
        Request::Txn(request) => !matches!(
            request,
            TxnRequest::Commit { .. }
                | TxnRequest::Batch(_)
                | TxnRequest::Op { op: TxnOp::Write(_) | TxnOp::Writes(_), .. }
        ),
        Request::Invitations(request) => !request.is_write(),
        Request::Keyspaces(request) => !request.is_write(),
        Request::Access(request) => !request.is_write(),
        _ => true,
    }
}

/// Whether the request should be retried elsewhere if a node is slow. That applies to small reads, which any node answers quickly.
fn may_retry_early(body: &Body) -> bool {
    let Body::Request(request) = body else { return false };
    matches!(
        request,
        Request::Get { .. }
            | Request::Exists { .. }
            | Request::Topology
            | Request::Ping
            | Request::Txn(TxnRequest::Begin { .. } | TxnRequest::Outcome { .. } | TxnRequest::Names { .. })
    )
}

/// Puts the receiving node into a batch's ID, so that its outcome is queried there. The batch is sent to another node only if it is known
/// to have had no effect, and it then has another ID.
fn addressed(mut request: Body, node: NodeId) -> Body {
    if let Body::Request(Request::Txn(TxnRequest::Batch(TxnBatch { id: Some(id), .. }))) = &mut request {
        id.node = node;
    }
    request
}

/// Entropy for jitter, used only where the builder was given no seed.
#[allow(clippy::disallowed_methods)]
fn seed() -> u64 {
    rand::random()
}

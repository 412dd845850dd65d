//! The node that runs forwarded work.

use super::{Forwarder, PROGRESS_INTERVAL};
use crate::context::{Anchored, NodeContext};
use crate::kv::KvClient;
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage};
use crate::txn::Txns;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::task::AtomicWaker;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tracing::Instrument;
use trandb_backend::{Origin, RequestContext, request_span};
use trandb_cluster::calls::{ForwardCall, Forwarded, ProgressCall, Work};
use trandb_cluster::wire::TraceContext;
use trandb_cluster::{Error, ErrorCode, NodeId, PartitionId, TxnId};
use trandb_runtime::rpc::Reply;
use trandb_runtime::telemetry::{WaitMeter, metered};

/// The largest result that a commit's log entry carries. A larger one costs a round trip to the origin.
const LOGGED_RESULT_BYTES_MAX: usize = 1024;

/// Slower work delivers its result before it commits. It may have waited for a lock, and been cancelled since its last report.
const UNCONFIRMED_MAX: Duration = Duration::from_millis(200);

/// How long the origin may take to answer a report. The work is then cancelled.
const RESPONSE_MAX: Duration = Duration::from_secs(3);

/// The weight of a report in a link's budget, besides its result.
const REPORT_BYTES: usize = 64;

struct RemoteOrigin {
    context: Arc<NodeContext>,
    node: NodeId,
    call: u64,
    txn: Option<TxnId>,
    began: Instant,
    is_cancelled: Arc<AtomicBool>,
    /// The cancellation is not the client's, so the client must not receive its error.
    is_unreachable: Arc<AtomicBool>,
    /// Woken by a cancellation, which a wait for a lock would not notice otherwise.
    statement: AtomicWaker,
}

impl RemoteOrigin {
    /// Returns whether the work may continue, and cancels it otherwise.
    async fn report(&self, result: Option<Bytes>) -> bool {
        let weight = REPORT_BYTES + result.as_ref().map_or(0, Bytes::len);
        let make = |reply| {
            CoordinatorsMessage::Progress(ProgressCall { call: self.call, result, anchor: None }, reply)
        };
        let response = self.context.hub.call(self.node, COORDINATORS, RESPONSE_MAX, weight, make).await;
        self.is_unreachable.fetch_or(response.is_err(), Ordering::SeqCst);
        let continues = response.unwrap_or(false);
        self.is_cancelled.fetch_or(!continues, Ordering::SeqCst);
        if !continues {
            self.statement.wake();
        }
        continues
    }
}

impl Origin for RemoteOrigin {
    fn txn(&self) -> Option<TxnId> {
        self.txn
    }

    fn cancellation(&self) -> Arc<AtomicBool> {
        self.is_cancelled.clone()
    }

    fn secure_result(&self, result: Bytes) -> BoxFuture<'_, Result<Option<Bytes>, Error>> {
        Box::pin(async move {
            if result.len() <= LOGGED_RESULT_BYTES_MAX && self.began.elapsed() < UNCONFIRMED_MAX {
                return Ok(Some(result));
            }
            match Box::pin(self.report(Some(result))).await {
                true => Ok(None),
                false => Err(Error::unavailable(format!("{} no longer waits for the result", self.node))),
            }
        })
    }
}

impl Forwarder<'_> {
    /// Precedes every commit. If the transaction is forwarded work whose request names another anchor, its origin must acknowledge this one.
    ///
    /// # Errors
    /// `unavailable` if the origin no longer waits for it.
    pub(crate) async fn confirm_anchor(self, txn: TxnId, anchor: PartitionId) -> Result<(), Error> {
        let anchored =
            self.context.transactions.forwarding.anchored(txn).filter(|named| named.anchor != anchor);
        let Some(Anchored { origin, call, is_unreachable, .. }) = anchored else { return Ok(()) };
        let make = |reply| {
            CoordinatorsMessage::Progress(ProgressCall { call, result: None, anchor: Some(anchor) }, reply)
        };
        let response =
            Box::pin(self.context.hub.call(origin, COORDINATORS, RESPONSE_MAX, REPORT_BYTES, make)).await;
        is_unreachable.fetch_or(response.is_err(), Ordering::SeqCst);
        response
            .unwrap_or(false)
            .then_some(())
            .ok_or_else(|| Error::unavailable(format!("{origin} no longer waits for the result")))
    }
}

/// Reports progress until it is dropped. It has its own task, because a statement may compute for long without yielding.
struct Reporter(JoinHandle<()>);

impl Reporter {
    fn start(origin: Arc<RemoteOrigin>) -> Self {
        Self(tokio::spawn(async move {
            loop {
                sleep(PROGRESS_INTERVAL).await;
                Box::pin(origin.report(None)).await;
            }
        }))
    }
}

impl Drop for Reporter {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Runs a statement in a span of its own, which shows its waits on this node.
async fn traced<T>(work: BoxFuture<'static, T>, parent: TraceContext, node: NodeId) -> T {
    let (span, meter) = (request_span("forwarded", Some(parent), None, node).0, WaitMeter::begin());
    let result = metered(Some(meter.clone()), work).instrument(span.clone()).await;
    meter.waits().record(&span);
    result
}

/// Runs another node's work beside the mailbox, or declines it.
pub(crate) fn serve(context: &Arc<NodeContext>, call: ForwardCall, reply: Reply<Result<Forwarded, Error>>) {
    let ForwardCall { origin: node, call, epoch, txn, anchor, work, trace } = call;
    let is_able = context.check_caught_up().is_ok()
        && !context.lifecycle.is_stopping()
        && !context.is_under_pressure()
        && context.routes.borrow().table.epoch() >= epoch;
    let Some(permit) = context.transactions.forwarding.admit().filter(|_| is_able) else {
        return reply.send(Err(Error::overloaded(format!("{} takes no forwarded work now", context.node))));
    };

    let origin = Arc::new(RemoteOrigin {
        context: context.clone(),
        node,
        call,
        txn,
        began: Instant::now(),
        is_cancelled: Arc::default(),
        is_unreachable: Arc::default(),
        statement: AtomicWaker::new(),
    });
    tokio::spawn(async move {
        let (_permit, _reporter) = (permit, Reporter::start(origin.clone()));
        let _anchored = txn.zip(anchor).map(|(txn, anchor)| {
            let anchored =
                Anchored { origin: node, call, anchor, is_unreachable: origin.is_unreachable.clone() };
            origin.context.transactions.forwarding.anchor(txn, anchored)
        });
        let response = match work {
            Work::Statement(request) => {
                let work = origin.context.sql.run_forwarded(request, origin.clone());
                let mut work: BoxFuture<'_, _> = match trace.filter(|trace| trace.sampled) {
                    Some(trace) => Box::pin(traced(work, trace, origin.context.node)),
                    None => work,
                };
                let result = poll_fn(|context| {
                    origin.statement.register(context.waker());
                    work.as_mut().poll(context)
                });
                let result = result.await;
                result.map(Forwarded::Statement)
            }
            Work::Batch { batch, user, from, within_ms } => {
                let deadline = origin.began + Duration::from_millis(within_ms);
                let request = RequestContext { trace, user, from, ..RequestContext::until(deadline) };
                let kv = KvClient::new(origin.context.clone());
                match Box::pin(Txns::of(&kv).run_batch(batch, None, Some(&*origin), &request)).await {
                    Err(error) if error.code == ErrorCode::Unknown => Err(error),
                    batch_result => Ok(Forwarded::Batch(batch_result)),
                }
            }
        };
        reply.send(match origin.is_unreachable.load(Ordering::SeqCst) {
            true => Err(Error::unknown(format!("{node} did not respond while its work was running"))),
            false => response,
        });
    });
}

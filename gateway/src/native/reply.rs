//! Runs requests, and encodes their results as frames.

use super::super::metrics::{Outcome, RequestMetrics};
use super::Native;
use super::output::Output;
use super::request::{Batch, Call, Terms, Waiting};
use crate::share::Share;
use crate::trace::record_error;
use bytes::Bytes;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::vec::IntoIter;
use tokio::time::{Instant, timeout_at};
use tracing::{Instrument, Span};
use trandb_backend::rules::{overdue, response};
use trandb_backend::{Backend, request_span};
use trandb_backend::{OpReply, Place, RequestContext};
use trandb_cluster::access::{SignedIn, is_sql_keyspace};
use trandb_cluster::keyspace::KeyspaceResponse;
use trandb_cluster::limits::{CLIENT_FRAME_BYTES_MAX, LISTED_KEYSPACES_MAX};
use trandb_cluster::txn::TxnResponse;
use trandb_cluster::wire::{Response, ServerFrame, Versioned, encode};
use trandb_cluster::{Error, ErrorCode, Timestamp};

/// See [`LISTED_KEYSPACES_MAX`].
fn within_frame(mut response: KeyspaceResponse) -> KeyspaceResponse {
    if let KeyspaceResponse::List(keyspaces) = &mut response
        && keyspaces.len() > LISTED_KEYSPACES_MAX
    {
        keyspaces.retain(|keyspace| !is_sql_keyspace(&keyspace.name));
    }
    response
}

/// How long after a request's deadline its response is still awaited. This is only a fallback: the database responds by the deadline
/// itself, and its error describes the outcome more precisely.
const GRACE: Duration = Duration::from_secs(1);

/// The responses to one batch or call, which are not encoded yet.
pub(super) struct Answered {
    waiting: IntoIter<Waiting>,
    results: IntoIter<(Result<Response, Error>, bool)>,
    started: Instant,
    /// The requests' share of the listener's budget, held until they are answered.
    _permit: Option<Arc<Share>>,
}

impl Answered {
    /// Returns the share early, so that a client that does not read delays no other.
    pub(super) fn release_share(&mut self) {
        self._permit = None;
    }

    /// Records the time that the requests have taken.
    pub(super) fn measure(&self, metrics: &RequestMetrics) {
        let elapsed = self.started.elapsed();
        // Adjacent requests are mostly of one kind, so their duration is recorded once for all of them.
        for run in self.waiting.as_slice().chunk_by(|a, b| a.kind == b.kind) {
            metrics.took(run[0].kind, elapsed, run.len());
        }
    }

    /// Encodes and counts answers until the output is full. Returns how many.
    pub(super) fn write(&mut self, output: &mut Output, metrics: &RequestMetrics) -> usize {
        let (before, mut run) = (self.waiting.len(), None);
        while !output.is_full()
            && let Some((waiting, (result, forwarded))) = self.waiting.next().zip(self.results.next())
        {
            // Neighbours mostly have the same kind and outcome, and are counted together.
            let labels = (waiting.kind, outcome(&result));
            if let Some(((kind, outcome), count)) = run.take_if(|(known, _)| *known != labels) {
                metrics.count_many(kind, outcome, count);
            }
            run.get_or_insert((labels, 0)).1 += 1;
            output.push(&ServerFrame::Response { id: waiting.id, forwarded, result });
        }
        if let Some(((kind, outcome), count)) = run {
            metrics.count_many(kind, outcome, count);
        }
        before - self.waiting.len()
    }

    pub(super) fn is_written(&self) -> bool {
        self.waiting.as_slice().is_empty()
    }
}

/// Encodes and counts one answer.
pub(super) fn write(
    waiting: Waiting,
    result: Result<Response, Error>,
    forwarded: bool,
    output: &mut Output,
    metrics: &RequestMetrics,
) {
    metrics.count(waiting.kind, outcome(&result));
    output.push(&ServerFrame::Response { id: waiting.id, forwarded, result });
}

fn outcome(result: &Result<Response, Error>) -> Outcome {
    match result {
        Ok(Response::Value(None) | Response::Exists(None) | Response::Txn(TxnResponse::Value(None))) => {
            Outcome::Failed(ErrorCode::NotFound)
        }
        Ok(_) => Outcome::Ok,
        Err(error) => Outcome::Failed(error.code),
    }
}

/// The authenticated user and the address of a connection.
pub(super) struct Identity {
    user: Mutex<Option<(SignedIn, Place)>>,
    pub(super) from: IpAddr,
}

impl Identity {
    pub(super) fn new(from: IpAddr) -> Self {
        Self { user: Mutex::default(), from }
    }

    pub(super) fn user(&self) -> Option<SignedIn> {
        self.lock().as_ref().map(|(user, _)| *user)
    }

    /// Sets the connection's user.
    ///
    /// # Errors
    /// `overloaded` if the user has reached the connection limit.
    pub(super) fn enter(&self, user: Option<SignedIn>, backend: &dyn Backend) -> Result<(), Error> {
        let mut place = self.lock();
        // Release the current slot first, in case it is the user's last one.
        *place = None;
        *place = user.map(|user| backend.enter(user).map(|place| (user, place))).transpose()?;
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Option<(SignedIn, Place)>> {
        self.user.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The context in which a batch or call runs.
pub(super) struct Job {
    backend: Arc<dyn Backend>,
    context: RequestContext,
    span: Span,
    started: Instant,
    permit: Arc<Share>,
    identity: Arc<Identity>,
}

impl Job {
    /// Creates a job whose deadline counts from `started`.
    pub(super) fn new(
        name: &'static str,
        terms: Terms,
        native: &Native,
        started: Instant,
        permit: &Arc<Share>,
        identity: &Arc<Identity>,
    ) -> Self {
        let (span, trace) = request_span(name, terms.trace, None, native.backend.node());
        let deadline = started + native.options.timeout(terms.deadline_ms);
        Self {
            backend: Arc::clone(&native.backend),
            context: RequestContext { deadline, trace, user: identity.user(), from: Some(identity.from) },
            span,
            started,
            permit: Arc::clone(permit),
            identity: Arc::clone(identity),
        }
    }

    /// Runs a batch, and returns its responses.
    pub(super) async fn batch(self, batch: Batch) -> Answered {
        let Batch { waiting, ops, .. } = batch;
        let replies = self.backend.execute(ops, self.context).instrument(self.span.clone());
        let results: Vec<_> = match timeout_at(self.context.deadline + GRACE, replies).await {
            Ok(replies) if replies.len() == waiting.len() => replies
                .into_iter()
                .map(|OpReply { result, forwarded }| (result.and_then(response), forwarded))
                .collect(),
            Ok(replies) => {
                let error =
                    Error::internal(format!("{} results for {} operations", replies.len(), waiting.len()));
                waiting.iter().map(|_| (Err(error.clone()), false)).collect()
            }
            Err(_) => waiting.iter().map(|waiting| (Err(overdue(waiting.kind.is_write())), false)).collect(),
        };
        if !self.span.is_disabled() {
            let codes = results.iter().filter_map(|(result, _)| Some(result.as_ref().err()?.code));
            codes
                .max_by_key(|code| code.row().http)
                .into_iter()
                .for_each(|code| record_error(&self.span, code));
        }
        Answered {
            waiting: waiting.into_iter(),
            results: results.into_iter(),
            started: self.started,
            _permit: Some(self.permit),
        }
    }

    /// Runs a call, and returns its response.
    pub(super) async fn call(self, id: u64, call: Call) -> Answered {
        let (kind, is_write) = (call.kind(), call.is_write());
        let (context, backend, identity) = (self.context, self.backend, self.identity);
        let answer = async {
            match call {
                Call::Scan(scan) => backend.scan(scan, context).await.map(Response::Page),
                Call::Verify => backend.verify(context).await.map(Response::Verified),
                Call::Checkpoint => backend.checkpoint(context).await.map(Response::Checkpointed),
                Call::Topology => backend
                    .authorize_monitoring(context.user)
                    .map(|()| Response::Topology(backend.topology())),
                Call::Cluster => backend
                    .authorize_monitoring(context.user)
                    .map(|()| Response::Cluster(backend.cluster_view())),
                Call::SignIn(credentials) => {
                    let user = backend.sign_in(Some(credentials), context.from).await;
                    user.and_then(|user| identity.enter(user, &*backend)).map(|()| Response::SignedIn)
                }
                Call::Access(request) => backend.access(request, context).await.map(Response::Access),
                Call::Upgrade(request) => {
                    backend.upgrade(request, context).await.and_then(|status| encoded(encode(&status).into()))
                }
                Call::Extension(request) => backend.extension(*request, context).await.and_then(encoded),
                Call::Ping => Ok(Response::Pong),
                Call::Txn(request) => backend.txn(request, context).await.map(Response::Txn),
                Call::Invitations(request) => {
                    backend.invitations(request, context).await.map(Response::Invitations)
                }
                Call::Keyspaces(request) => {
                    backend.keyspaces(request, context).await.map(within_frame).map(Response::Keyspaces)
                }
                Call::RemoveNode(node) => {
                    backend.remove_node(node, context).await.map(|()| Response::NodeRemoved)
                }
            }
        };
        let result = match timeout_at(context.deadline + GRACE, answer.instrument(self.span.clone())).await {
            Ok(result) => result,
            Err(_) => Err(overdue(is_write)),
        };
        if let Err(error) = &result {
            record_error(&self.span, error.code);
        }
        Answered {
            waiting: vec![Waiting { id, kind }].into_iter(),
            results: vec![(result, false)].into_iter(),
            started: self.started,
            _permit: Some(self.permit),
        }
    }
}

/// The response to a request that has a frame of its own.
fn encoded(value: Bytes) -> Result<Response, Error> {
    const ENVELOPE_BYTES: usize = 256;
    if value.len() > CLIENT_FRAME_BYTES_MAX - ENVELOPE_BYTES {
        return Err(Error::too_large(format!(
            "the response has {} bytes, the limit of the native protocol is {CLIENT_FRAME_BYTES_MAX}",
            value.len()
        )));
    }
    Ok(Response::Value(Some(Versioned { value, version: Timestamp::ZERO, ends: None })))
}

//! A connection shared by many callers. One task owns the [`Connection`], and callers pass it encoded requests and wait for the responses.
//! All requests that are queued when the task runs are sent in one write.
//!
//! When the connection ends, each caller learns that its request either was never written ([`CallError::NotSent`], safe to retry) or may
//! have been received ([`CallError::Lost`]). The task can distinguish them because it counts the bytes written to the socket. Also, a node
//! that closes in an orderly way announces that after its last response, so no remaining request was started.
//!
//! A request may wait long for a lock, so a missing answer does not prove a dead connection. The task therefore pings
//! the node. If that gets no answer either, the channel is *silent*: the pool replaces it, while requests in flight
//! keep waiting until their deadlines.

use crate::Error;
use crate::connection::{Connection, ConnectionError};
use bytes::Bytes;
use futures_util::future::poll_fn;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, Sleep, sleep, timeout_at};
use trandb_protocol::NodeId;
use trandb_protocol::codec;
use trandb_protocol::extension::Extension;
use trandb_protocol::limits::CLIENT_FRAME_BYTES_MAX;
use trandb_protocol::wire::{ClientFrame, Request, RequestFrame, Response, ServerFrame, TraceContext};

/// The limit of requests in flight on one connection, even if the node allows more. It bounds the requests that are lost with a connection.
const IN_FLIGHT_MAX: usize = 4096;

/// With this many unwritten bytes, no further request is queued, so that a node that does not read costs bounded memory.
const OUTBOX_BYTES: usize = 256 << 10;

/// If requests are waiting and nothing arrives for this long, the node is probably frozen or partitioned. The connection then gets no
/// further requests while there are others. A false suspicion costs only an extra hop.
const STALL: Duration = Duration::from_millis(500);

/// A connection on which nothing arrives for this long, not even the answer to the ping that is sent after [`STALL`], is
/// replaced.
const SILENCE: Duration = Duration::from_millis(1500);

/// How often a connection with requests in flight is checked for silence.
const WATCH: Duration = Duration::from_millis(250);

/// The id of the task's own ping. Those of callers start at one.
const PING_ID: u64 = 0;

/// The deadline sent to the node is a tenth shorter than the remaining time, but by at most this much, so that the node's more precise
/// error arrives before the caller times out.
const DEADLINE_MARGIN: Duration = Duration::from_millis(100);

/// A node's response.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) result: Result<Response, Error>,
    pub(crate) forwarded: bool,
}

/// The reason why a request got no response.
#[derive(Debug)]
pub(crate) enum CallError {
    /// The request was never sent, or the node closed the connection without starting it. It had no effect.
    NotSent(ConnectionError),
    /// The connection ended after the request was sent.
    Lost(ConnectionError),
    /// The limit of requests in flight was reached until the deadline. The request had no effect.
    Full,
    /// The request has this many bytes, which exceeds the frame limit. It was not sent.
    TooLarge(usize),
    /// The request was sent or queued, and no response arrived before the deadline.
    Late {
        /// Nothing at all arrived from the node meanwhile.
        silent: bool,
    },
}

struct Outgoing {
    id: u64,
    frame: Bytes,
    reply: oneshot::Sender<Result<Answer, CallError>>,
    permits: Permits,
}

/// The permit of a request, and for the poll of a change feed also one of [`Channel::feed_permits`].
type Permits = (OwnedSemaphorePermit, Option<OwnedSemaphorePermit>);

/// The state shared by the callers and the task.
struct Shared {
    opened: Instant,
    /// When the last response arrived or the first unanswered request was sent, in ms after `opened`; [`NOTHING_DUE`] if none is due.
    waiting_since_ms: AtomicU64,
    /// The node asked for no further requests.
    draining: AtomicBool,
    /// Nothing has arrived for [`SILENCE`].
    silent: AtomicBool,
}

const NOTHING_DUE: u64 = u64::MAX;

impl Shared {
    fn now_ms(&self) -> u64 {
        self.opened.elapsed().as_millis() as u64
    }
}

/// A handle to the task; the connection closes when the last one is gone and every answer is in.
pub(crate) struct Channel {
    node: NodeId,
    queue: mpsc::Sender<Outgoing>,
    permits: Arc<Semaphore>,
    permits_max: usize,
    /// The poll of an idle feed takes a second. Feeds get only three quarters of the permits, so that they cannot delay other requests.
    feed_permits: Arc<Semaphore>,
    next_id: AtomicU64,
    shared: Arc<Shared>,
}

impl Channel {
    /// Takes over a connection.
    pub(crate) fn start(connection: Connection) -> Self {
        let permits_max = IN_FLIGHT_MAX.min(connection.welcome().in_flight_max as usize);
        // The queue has one entry per permit, so a request that holds a permit always fits.
        let (queue, incoming) = mpsc::channel(permits_max);
        let permits = Arc::new(Semaphore::new(permits_max));
        let shared = Arc::new(Shared {
            opened: Instant::now(),
            waiting_since_ms: AtomicU64::new(NOTHING_DUE),
            draining: AtomicBool::new(false),
            silent: AtomicBool::new(false),
        });
        let node = connection.welcome().node;
        let driver = Driver {
            connection,
            incoming,
            incoming_ended: false,
            pending: BTreeMap::new(),
            permits: permits.clone(),
            shared: shared.clone(),
            refusal: None,
            watch: Box::pin(sleep(WATCH)),
            heard_ms: 0,
            partial_bytes: 0,
            ping: None,
        };
        tokio::spawn(driver.run());
        let feed_permits = Arc::new(Semaphore::new((permits_max * 3 / 4).max(1)));
        Self { node, queue, permits, permits_max, feed_permits, next_id: AtomicU64::new(1), shared }
    }

    /// The node at the other end.
    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    /// Whether new requests may be sent.
    pub(crate) fn is_open(&self) -> bool {
        !self.queue.is_closed() && !self.shared.draining.load(Ordering::Relaxed)
    }

    /// Whether requests wait and the node has been silent for suspiciously long.
    pub(crate) fn is_stalled(&self) -> bool {
        let since_ms = self.shared.waiting_since_ms.load(Ordering::Relaxed);
        since_ms != NOTHING_DUE && self.shared.now_ms().saturating_sub(since_ms) > STALL.as_millis() as u64
    }

    /// Whether the connection is presumed dead. It recovers if something arrives after all.
    pub(crate) fn is_silent(&self) -> bool {
        self.shared.silent.load(Ordering::Relaxed)
    }

    /// Requests sent or queued that have no answer yet.
    pub(crate) fn in_flight(&self) -> usize {
        self.permits_max - self.permits.available_permits()
    }

    /// Sends `body` and waits for the answer until `deadline`.
    pub(crate) async fn call(
        &self,
        body: Body,
        trace: Option<TraceContext>,
        deadline: Instant,
    ) -> Result<Answer, CallError> {
        let is_feed =
            matches!(&body, Body::Extension(extension) if matches!(**extension, Extension::Watch(_)));
        let feed_permit = if is_feed { Some(acquire(&self.feed_permits, deadline).await?) } else { None };
        let permits = (acquire(&self.permits, deadline).await?, feed_permit);
        let remaining = deadline.saturating_duration_since(Instant::now());
        let deadline_ms = (remaining - DEADLINE_MARGIN.min(remaining / 10)).as_millis();
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        // Zero would mean the node's default.
        let deadline_ms = u32::try_from(deadline_ms).unwrap_or(u32::MAX).max(1);
        let frame = Bytes::from(match body {
            Body::Request(body) => codec::encode(&RequestFrame { id, deadline_ms, trace, body }),
            Body::Extension(extension) => codec::encode(&ClientFrame {
                id,
                deadline_ms,
                trace,
                extension: Some(extension),
                ..ClientFrame::default()
            }),
        });
        if frame.len() > CLIENT_FRAME_BYTES_MAX {
            return Err(CallError::TooLarge(frame.len()));
        }
        let (reply, answer) = oneshot::channel();
        if self.queue.try_send(Outgoing { id, frame, reply, permits }).is_err() {
            return Err(CallError::NotSent(gone()));
        }
        match timeout_at(deadline, answer).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(CallError::Lost(gone())),
            Err(_) => Err(CallError::Late { silent: self.is_stalled() }),
        }
    }
}

async fn acquire(permits: &Arc<Semaphore>, deadline: Instant) -> Result<OwnedSemaphorePermit, CallError> {
    if let Ok(permit) = permits.clone().try_acquire_owned() {
        return Ok(permit);
    }
    let acquired =
        timeout_at(deadline, permits.clone().acquire_owned()).await.map_err(|_| CallError::Full)?;
    acquired.map_err(|_| CallError::NotSent(gone()))
}

/// The contents of a request's frame.
#[derive(Clone)]
pub(crate) enum Body {
    Request(Request),
    Extension(Box<Extension>),
}

impl From<Request> for Body {
    fn from(request: Request) -> Self {
        Self::Request(request)
    }
}

fn gone() -> ConnectionError {
    ConnectionError::Broken { addr: "the node".to_owned(), reason: "the connection has ended".to_owned() }
}

struct Pending {
    /// The offset of the request's first byte among all bytes queued on the connection.
    offset: u64,
    reply: oneshot::Sender<Result<Answer, CallError>>,
    /// Held until the response arrives, even if the caller has cancelled, because the node is still working on the request.
    _permits: Permits,
}

struct Driver {
    connection: Connection,
    incoming: mpsc::Receiver<Outgoing>,
    incoming_ended: bool,
    pending: BTreeMap<u64, Pending>,
    permits: Arc<Semaphore>,
    shared: Arc<Shared>,
    /// The node's reason for announcing that it will close. It may still answer the requests that it has received.
    refusal: Option<Error>,
    /// The next check for silence.
    watch: Pin<Box<Sleep>>,
    /// As [`Shared::waiting_since_ms`], but answers to pings and parts of frames count too.
    heard_ms: u64,
    /// The size of the incomplete frame at the last check.
    partial_bytes: usize,
    /// Held while the task's own ping is in flight.
    ping: Option<OwnedSemaphorePermit>,
}

impl Driver {
    async fn run(mut self) {
        let error = poll_fn(|cx| self.poll(cx)).await;
        // The refusal is a node's last frame, so any request that is still unanswered was not started.
        let is_refused = self.refusal.is_some();
        let error = match self.refusal.take() {
            Some(error) => ConnectionError::Refused { addr: self.connection.addr().to_owned(), error },
            None => error,
        };
        self.permits.close();
        self.incoming.close();
        let written = self.connection.written_bytes();
        for pending in std::mem::take(&mut self.pending).into_values() {
            let outcome = match pending.offset {
                offset if offset < written && !is_refused => CallError::Lost(error.clone()),
                _ => CallError::NotSent(error.clone()),
            };
            // The caller may have cancelled.
            let _ = pending.reply.send(Err(outcome));
        }
        while let Ok(outgoing) = self.incoming.try_recv() {
            let _ = outgoing.reply.send(Err(CallError::NotSent(error.clone())));
        }
    }

    /// Ready when the connection has ended.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ConnectionError> {
        loop {
            // Read first: a request still queued when the node's refusal is read is known to have had no effect, unlike a written one.
            match self.connection.poll_receive(cx) {
                Poll::Ready(Ok(frame)) => match self.accept(frame) {
                    Ok(()) => continue,
                    Err(error) => return Poll::Ready(error),
                },
                Poll::Ready(Err(error)) => return Poll::Ready(error),
                Poll::Pending => {}
            }
            let queued_bytes = self.connection.queued_bytes();
            self.fill_outbox(cx);
            if self.connection.queued_bytes() > queued_bytes {
                continue;
            }
            let finished = self.incoming_ended || self.refusal.is_some();
            if finished && (self.pending.is_empty() || self.is_abandoned()) {
                return Poll::Ready(gone());
            }
            if self.pending.is_empty() || self.watch.as_mut().poll(cx).is_pending() {
                return Poll::Pending;
            }
            self.watch.as_mut().reset(Instant::now() + WATCH);
            if let Err(error) = self.check_silence() {
                return Poll::Ready(error);
            }
        }
    }

    /// Whether the connection is silent and no caller waits on it any more.
    fn is_abandoned(&self) -> bool {
        self.shared.silent.load(Ordering::Relaxed)
            && self.pending.values().all(|pending| pending.reply.is_closed())
    }

    /// Pings a node that has been quiet for a while, and marks the connection as silent if it stays so.
    fn check_silence(&mut self) -> Result<(), ConnectionError> {
        let partial_bytes = self.connection.partial_bytes();
        if std::mem::replace(&mut self.partial_bytes, partial_bytes) < partial_bytes {
            self.heard();
        }

        let quiet = Duration::from_millis(self.shared.now_ms().saturating_sub(self.heard_ms));
        if quiet >= STALL && self.ping.is_none() && self.refusal.is_none() {
            // Without a permit the node would not read it.
            self.ping = self.permits.clone().try_acquire_owned().ok();
            if self.ping.is_some() {
                let deadline_ms = SILENCE.as_millis() as u32;
                self.connection.queue(&RequestFrame {
                    id: PING_ID,
                    deadline_ms,
                    trace: None,
                    body: Request::Ping,
                })?;
                return Ok(());
            }
        }
        // Without a ping, only a request that has outlived its caller proves silence.
        let is_overdue = || self.pending.values().any(|pending| pending.reply.is_closed());
        if quiet >= SILENCE && (self.ping.is_some() || is_overdue()) {
            self.shared.silent.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    fn heard(&mut self) {
        self.heard_ms = self.shared.now_ms();
        self.shared.silent.store(false, Ordering::Relaxed);
    }

    /// Moves queued requests to the connection until its outbox is full.
    fn fill_outbox(&mut self, cx: &mut Context<'_>) {
        while !self.incoming_ended
            && self.refusal.is_none()
            && self.connection.unwritten_bytes() < OUTBOX_BYTES
        {
            match self.incoming.poll_recv(cx) {
                Poll::Ready(Some(outgoing)) => self.queue(outgoing),
                Poll::Ready(None) => self.incoming_ended = true,
                Poll::Pending => break,
            }
        }
    }

    fn queue(&mut self, outgoing: Outgoing) {
        let Outgoing { id, frame, reply, permits } = outgoing;
        if reply.is_closed() {
            return;
        }
        if self.pending.is_empty() {
            self.heard_ms = self.shared.now_ms();
            self.shared.waiting_since_ms.store(self.heard_ms, Ordering::Relaxed);
        }
        let offset = self.connection.queued_bytes();
        if let Err(error) = self.connection.queue_encoded(frame) {
            // Nothing of it was queued, so only this request is affected.
            let _ = reply.send(Err(CallError::NotSent(error)));
            return;
        }
        self.pending.insert(id, Pending { offset, reply, _permits: permits });
    }

    fn accept(&mut self, frame: ServerFrame) -> Result<(), ConnectionError> {
        self.heard();
        match frame {
            ServerFrame::Response { id: PING_ID, .. } if self.ping.is_some() => self.ping = None,
            ServerFrame::Response { id, forwarded, result } => {
                let Some(pending) = self.pending.remove(&id) else {
                    return Err(ConnectionError::Garbled {
                        addr: self.connection.addr().to_owned(),
                        reason: format!("received a response to request {id}, which is not in flight"),
                    });
                };
                let _ = pending.reply.send(Ok(Answer { result, forwarded }));
                let since_ms = if self.pending.is_empty() { NOTHING_DUE } else { self.heard_ms };
                self.shared.waiting_since_ms.store(since_ms, Ordering::Relaxed);
            }
            ServerFrame::Refused(error) => {
                self.shared.draining.store(true, Ordering::Relaxed);
                self.incoming.close();
                while let Ok(outgoing) = self.incoming.try_recv() {
                    let addr = self.connection.addr().to_owned();
                    let refused = ConnectionError::Refused { addr, error: error.clone() };
                    let _ = outgoing.reply.send(Err(CallError::NotSent(refused)));
                }
                self.refusal = Some(error);
            }
            ServerFrame::Welcome(_) => {
                return Err(ConnectionError::Garbled {
                    addr: self.connection.addr().to_owned(),
                    reason: "unexpected second welcome message".to_owned(),
                });
            }
        }
        Ok(())
    }
}

//! The I/O of one connection: a state machine that one task polls.
//!
//! Each iteration encodes the available responses, writes as much as the socket accepts, starts the received requests, and reads. It reads
//! only while three things are below their limits: the connection's requests in flight, its unsent output, and the listener's budget of
//! request bytes. Unread data stays in the client's kernel, which provides back-pressure. A [large frame](super::large) also waits for
//! memory.
//!
//! Every started request is answered before a `Refused` closes the connection. A client that receives one therefore knows that its
//! unanswered requests were not executed.

use super::super::connection::{Closed, Connection, Slot, close_with_message};
use super::super::listen::{BoxedStream, CertifiedUser};
use super::super::open_transactions::OpenTransactions;
use super::Native;
use super::handshake::{HELLO_BYTES_MAX, HELLO_TIMEOUT, accept_hello};
use super::input::{Front, HEADER_BYTES, Input};
use super::large::{HEAD_BYTES, Head, LargeFrame};
use super::output::Output;
use super::reply::{self, Answered, Identity, Job};
use super::request::{Call, Waiting, Work};
use crate::metrics::Kind;
use crate::options::{STALL_CHECK, STALLED, evicts_stalled_clients};
use crate::postgres::serve_switched;
use crate::share::Share;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use ractor::ActorRef;
use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, Sleep};
use tokio_util::sync::PollSemaphore;
use trandb_backend::LARGE_BYTES;
use trandb_cluster::Error;
use trandb_cluster::limits::CLIENT_FRAME_BYTES_MAX;
use trandb_cluster::wire::ServerFrame;
use trandb_runtime::foreign_clients::{ListenerKind, Opening, Protocol, recognise, reject_protocol};
use trandb_runtime::keepalive::KeepaliveControl;
use trandb_runtime::unordered::Unordered;
use trandb_sql_service::connection::SessionMessage;

/// The time limit from a frame's first byte to its last, not counting pauses in reading. It allows the largest frame at 140 kB/s.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);

enum Phase {
    /// The Hello must arrive before this deadline.
    Handshake {
        until: Instant,
    },
    Open,
    /// Reading has stopped. The connection closes once all started requests are answered.
    Closing(Closed),
}

/// See the module.
pub(super) struct Pump {
    stream: BoxedStream,
    keepalive: KeepaliveControl,
    close: oneshot::Receiver<Error>,
    native: Arc<Native>,
    phase: Phase,
    input: Input,
    output: Output,
    running: Unordered<Answered>,
    /// Responses that wait for space in the output.
    answered: VecDeque<Answered>,
    in_flight: usize,
    /// The limit that the welcome has announced. A reload does not change it.
    in_flight_max: usize,
    small: PollSemaphore,
    large: LargeFrame,
    /// The deadline of the partially received frame; none if there is no such frame, or reading is paused.
    frame_until: Option<Instant>,
    /// When the client counts as stalled, unless it reads some of the output; none while the output is empty.
    write_until: Option<Instant>,
    timer: Option<Pin<Box<Sleep>>>,
    used: OpenTransactions,
    identity: Arc<Identity>,
    certified: Option<CertifiedUser>,
    /// The client speaks another protocol.
    is_foreign: bool,
    /// See [`Work::opens_sql`].
    opens_sql: bool,
    actor: Option<ActorRef<SessionMessage>>,
    _slot: Slot,
}

impl Drop for Pump {
    /// Reports the connection's open transactions to the backend, however the connection has ended.
    fn drop(&mut self) {
        let left = self.used.take();
        if !left.is_empty() {
            self.native.backend.leave(left, self.identity.user());
        }
    }
}

impl Pump {
    pub(super) fn new(connection: Connection, native: Arc<Native>) -> Self {
        let Connection { stream, from, certified, keepalive, close, slot, .. } = connection;
        Self {
            stream,
            keepalive,
            close,
            phase: Phase::Handshake { until: Instant::now() + HELLO_TIMEOUT },
            input: Input::new(HELLO_BYTES_MAX),
            output: Output::default(),
            running: Unordered::default(),
            answered: VecDeque::new(),
            in_flight: 0,
            in_flight_max: 0,
            small: PollSemaphore::new(Arc::clone(&native.small)),
            large: LargeFrame::None,
            native,
            frame_until: None,
            write_until: None,
            timer: None,
            used: OpenTransactions::default(),
            identity: Arc::new(Identity::new(from)),
            certified,
            is_foreign: false,
            opens_sql: false,
            actor: None,
            _slot: slot,
        }
    }

    /// Names the session actor, which an SQL session needs.
    pub(super) fn with_actor(mut self, actor: ActorRef<SessionMessage>) -> Self {
        self.actor = Some(actor);
        self
    }

    /// Hands the stream to an SQL session.
    fn switch_to_sql(&mut self) -> Option<BoxFuture<'static, Closed>> {
        let (engine, actor) = self.native.sql.clone().zip(self.actor.take())?;
        let user = self.identity.user();
        // The session counts against the user's connections by itself.
        self.identity.enter(None, &*self.native.backend).ok()?;
        let stream = std::mem::replace(&mut self.stream, Box::new(tokio::io::empty()));
        let close = std::mem::replace(&mut self.close, oneshot::channel().1);
        Some(serve_switched(
            engine,
            self.native.options.places.clone(),
            (stream, std::mem::take(&mut self.keepalive)),
            self.identity.from,
            user,
            close,
            actor,
        ))
    }

    /// Serves the connection to its end.
    pub(super) async fn run(mut self) -> Closed {
        let closed = poll_fn(|cx| self.poll(cx)).await;
        if self.opens_sql
            && matches!(closed, Closed::ByClient)
            && let Some(session) = self.switch_to_sql()
        {
            return session.await;
        }
        if self.is_foreign {
            reject_protocol(
                &mut self.stream,
                self.input.bytes(),
                ListenerKind::Native,
                &self.native.options.places,
            )
            .await;
            return closed;
        }
        if let Closed::Ordered(error) | Closed::Fault(error) = &closed {
            self.output.push(&ServerFrame::Refused(error.clone()));
            close_with_message(&mut self.stream, self.output.rest()).await;
        }
        closed
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Closed> {
        loop {
            self.poll_close(cx);
            self.poll_answers(cx);
            let held_back = self.output.is_full();
            if let Poll::Ready(Err(error)) = self.poll_write(cx) {
                return Poll::Ready(Closed::Io(error));
            }
            if held_back && !self.output.is_full() {
                // Nothing else would wake this task for the responses that did not fit.
                continue;
            }
            if let Phase::Closing(_) = self.phase {
                if self.in_flight == 0 && self.output.is_empty() {
                    return Poll::Ready(self.take_reason());
                }
            } else {
                match self.poll_requests(cx) {
                    Poll::Ready(Ok(())) => continue,
                    Poll::Ready(Err(closed)) => {
                        self.phase = Phase::Closing(closed);
                        self.frame_until = None;
                        continue;
                    }
                    Poll::Pending => {}
                }
            }
            match self.poll_timer(cx) {
                Poll::Ready(closed @ Closed::Io(_)) => return Poll::Ready(closed),
                Poll::Ready(closed) => {
                    self.phase = Phase::Closing(closed);
                    self.frame_until = None;
                }
                Poll::Pending => return Poll::Pending,
            }
        }
    }

    fn take_reason(&mut self) -> Closed {
        match std::mem::replace(&mut self.phase, Phase::Open) {
            Phase::Closing(closed) => closed,
            Phase::Handshake { .. } | Phase::Open => Closed::ByClient,
        }
    }

    /// Polls the close signal.
    fn poll_close(&mut self, cx: &mut Context<'_>) {
        if matches!(self.phase, Phase::Closing(_)) {
            return;
        }
        if let Poll::Ready(order) = Pin::new(&mut self.close).poll(cx) {
            let reason = order.unwrap_or_else(|_| Error::unavailable("the session has ended"));
            self.phase = Phase::Closing(Closed::Ordered(reason));
            self.frame_until = None;
        }
    }

    /// Encodes available responses until the output is full. Requests keep running even then, so that their results are accounted for.
    fn poll_answers(&mut self, cx: &mut Context<'_>) {
        loop {
            while !self.output.is_full()
                && let Some(first) = self.answered.front_mut()
            {
                self.in_flight -= first.write(&mut self.output, &self.native.metrics);
                self.answered.pop_front_if(|first| first.is_written());
            }
            if self.running.is_empty() {
                break;
            }
            let Poll::Ready(Some(answered)) = self.running.poll_next_unpin(cx) else { break };
            answered.measure(&self.native.metrics);
            self.answered.push_back(answered);
        }
    }

    /// Writes until the socket would block.
    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        while !self.output.is_empty() {
            let keep = self.in_flight > 0;
            match self.output.poll_write(&mut self.stream, keep, cx) {
                Poll::Ready(Ok(_)) => self.write_until = None,
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending => {
                    self.write_until.get_or_insert_with(|| Instant::now() + STALL_CHECK);
                    return Poll::Pending;
                }
            }
        }
        self.write_until = None;
        Poll::Ready(Ok(()))
    }

    /// Starts the received requests, and reads. Returns `Ready` if it made progress.
    fn poll_requests(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Closed>> {
        let capacity = match self.phase {
            Phase::Open => self.in_flight_max.saturating_sub(self.in_flight),
            Phase::Handshake { .. } | Phase::Closing(_) => 1,
        };
        if self.output.is_full() || capacity == 0 {
            self.frame_until = None;
            return Poll::Pending;
        }
        if let Phase::Handshake { .. } = self.phase {
            match recognise(self.input.bytes()) {
                Opening::Of(Protocol::Native) | Opening::Unknown => {}
                Opening::Unfinished => return self.poll_read(cx),
                Opening::Of(protocol) => {
                    self.is_foreign = true;
                    let error = Error::invalid(format!("the client speaks {}", protocol.name()));
                    return Poll::Ready(Err(Closed::Fault(error)));
                }
            }
        }
        if let LargeFrame::Discarding(remaining) = self.large {
            let bytes = remaining.min(self.input.bytes().len());
            self.input.consume(bytes);
            self.large =
                if bytes < remaining { LargeFrame::Discarding(remaining - bytes) } else { LargeFrame::None };
            return if bytes < remaining { self.poll_read(cx) } else { Poll::Ready(Ok(())) };
        }
        match self.input.front(capacity).map_err(Closed::Fault)? {
            // A large frame is always reported alone. Several small ones may have the same total size.
            Front::Whole { frames: 1, bytes } | Front::PartialLarge { bytes } if bytes > LARGE_BYTES => {
                self.poll_large(bytes, cx)
            }
            Front::Whole { frames, bytes } => {
                self.frame_until = None;
                let permits = u32::try_from(bytes).expect("a run has a limit");
                let permit = ready!(self.small.poll_acquire_many(cx, permits)).expect("it is never closed");
                let result = self.start(frames, Share::small(permit), Duration::ZERO);
                self.input.consume(bytes);
                Poll::Ready(result)
            }
            Front::Empty | Front::Partial | Front::PartialLarge { .. } => self.poll_read(cx),
        }
    }

    /// Advances the large frame of `bytes` at the front of the input.
    fn poll_large(&mut self, bytes: usize, cx: &mut Context<'_>) -> Poll<Result<(), Closed>> {
        let received = self.input.bytes().len();
        match &mut self.large {
            LargeFrame::Admitted(..) if received < bytes => {
                self.input.reserve_large(bytes);
                return self.poll_read(cx);
            }
            LargeFrame::Refused(_) if received < HEAD_BYTES => return self.poll_read(cx),
            LargeFrame::Waiting(waiting) => {
                self.large = ready!(waiting.as_mut().poll(cx));
                return Poll::Ready(Ok(()));
            }
            _ => self.frame_until = None,
        }

        match std::mem::take(&mut self.large) {
            LargeFrame::Admitted(share, waited) => {
                let result = self.start(1, share, waited);
                self.input.consume(bytes);
                return Poll::Ready(result);
            }
            LargeFrame::Refused(error) => {
                let Some(Head { id, .. }) = Head::of(self.input.bytes()) else {
                    return Poll::Ready(Err(Closed::Ordered(error)));
                };
                let waiting = Waiting { id, kind: Kind::Other };
                reply::write(waiting, Err(error), false, &mut self.output, &self.native.metrics);
                self.large = LargeFrame::Discarding(bytes);
            }
            _ => self.large = LargeFrame::wait(bytes, self.input.bytes(), Arc::clone(&self.native)),
        }
        Poll::Ready(Ok(()))
    }

    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Closed>> {
        let read = match self.input.poll_read(&mut self.stream, cx) {
            Poll::Ready(Ok(read)) => read,
            Poll::Ready(Err(error)) => return Poll::Ready(Err(Closed::Io(error))),
            Poll::Pending => {
                if !self.input.is_empty() {
                    self.frame_until.get_or_insert_with(|| Instant::now() + FRAME_TIMEOUT);
                }
                return Poll::Pending;
            }
        };
        if read == 0 {
            return Poll::Ready(Err(if self.input.is_empty() {
                Closed::ByClient
            } else {
                Closed::Fault(Error::invalid("the stream ended within a frame"))
            }));
        }
        Poll::Ready(Ok(()))
    }

    /// Starts the first `frames` requests, or handles the Hello.
    fn start(&mut self, frames: usize, permit: Share, waited: Duration) -> Result<(), Closed> {
        if let Phase::Handshake { .. } = self.phase {
            let hello = self.input.frames(1).next().expect("a frame is there");
            let welcome = accept_hello(hello, &self.native).map_err(Closed::Fault)?;
            let backend = &*self.native.backend;
            let named = self.certified.as_ref().and_then(|user| user.get());
            if let Some(user) = named.and_then(|user| backend.by_certificate(user)) {
                self.identity.enter(Some(user), backend).map_err(Closed::Fault)?;
            }
            self.in_flight_max = welcome.in_flight_max as usize;
            self.output.push(&ServerFrame::Welcome(welcome));
            self.input.set_frame_bytes_max(CLIENT_FRAME_BYTES_MAX - HEADER_BYTES);
            self.phase = Phase::Open;
            return Ok(());
        }
        let mut work = Work::for_frames(frames);
        let fault = self
            .input
            .frames(frames)
            .try_for_each(|payload| work.take(payload, &*self.native.backend))
            .map_err(Closed::Fault);
        // Requests that precede a protocol error are executed normally.
        self.opens_sql = work.opens_sql;
        self.run_work(work, Arc::new(permit), Instant::now() - waited);
        if self.opens_sql { fault.and(Err(Closed::ByClient)) } else { fault }
    }

    fn run_work(&mut self, work: Work, permit: Arc<Share>, now: Instant) {
        let native = &self.native;
        for (waiting, error) in work.refused {
            reply::write(waiting, Err(error), false, &mut self.output, &native.metrics);
        }
        for batch in work.batches {
            self.in_flight += batch.ops.len();
            let job = Job::new(batch.name(), batch.terms, native, now, &permit, &self.identity);
            self.running.push(Box::pin(job.batch(batch)));
        }
        for (id, terms, call) in work.calls {
            self.in_flight += 1;
            if let Call::Txn(request) = &call {
                self.used.note(request);
            }
            let job = Job::new(call.kind().name(), terms, native, now, &permit, &self.identity);
            self.running.push(Box::pin(job.call(id, call)));
        }
    }

    /// The first of the connection's deadlines, if it has passed.
    ///
    /// Deadlines move with every frame, but the timer only rechecks when it fires, so a busy connection does not touch the timer wheel.
    fn poll_timer(&mut self, cx: &mut Context<'_>) -> Poll<Closed> {
        let greeting = match self.phase {
            Phase::Handshake { until } => Some(until),
            Phase::Open | Phase::Closing(_) => None,
        };
        loop {
            let Some(first) = [greeting, self.frame_until, self.write_until].into_iter().flatten().min()
            else {
                self.timer = None;
                return Poll::Pending;
            };
            let timer = self.timer.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(first)));
            if first < timer.deadline() {
                timer.as_mut().reset(first);
            }
            ready!(timer.as_mut().poll(cx));
            let now = Instant::now();
            if now < first {
                timer.as_mut().reset(first);
                continue;
            }
            self.timer = None;
            return Poll::Ready(if greeting == Some(first) {
                Closed::Fault(Error::invalid(format!("no hello within {} s", HELLO_TIMEOUT.as_secs())))
            } else if self.frame_until == Some(first) {
                Closed::Fault(Error::invalid(format!("a frame took over {} s", FRAME_TIMEOUT.as_secs())))
            } else if evicts_stalled_clients(&*self.native.backend) {
                // The client is not reading, so no error is sent.
                Closed::Io(std::io::Error::new(std::io::ErrorKind::TimedOut, STALLED))
            } else {
                self.answered.iter_mut().for_each(Answered::release_share);
                self.write_until = Some(now + STALL_CHECK);
                continue;
            });
        }
    }
}

//! One connection, driven by its owner. Frames are queued, and [`Connection::receive`] writes them while it waits for the next frame. It
//! has no task and no lock. [`crate::channel`] shares one among many callers, and load generators use it directly.
//!
//! ```text
//! queue(..) ──▶ outbox ──▶ stream ──▶ inbox ──▶ receive()
//!                 both move whenever receive() or flush() is polled
//! ```
//!
//! Reading and writing proceed together, so the client and the node cannot deadlock by both writing before they read.

use crate::Error;
use crate::dial::{BoxedStream, Dialer};
use bytes::{Buf, Bytes, BytesMut};
use futures_util::future::BoxFuture;
use futures_util::future::poll_fn;
use std::future::Future;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWrite};
use tokio_util::codec::{Decoder, Encoder, LengthDelimitedCodec};
use trandb_protocol::ErrorCode;
use trandb_protocol::access::Credentials;
use trandb_protocol::codec;
use trandb_protocol::limits::CLIENT_FRAME_BYTES_MAX;
use trandb_protocol::wire::{ClientFrame, Hello, PROTOCOL, Request, RequestFrame, ServerFrame, Welcome};

/// The capacity reserved for a read. It is large enough that a pipelined burst costs one system call.
const READ_BYTES: usize = 32 << 10;

/// A buffer that has grown beyond this for a large value is freed once it is empty, so that a thousand connections do not keep 4 MiB each.
const BUFFER_BYTES_KEPT: usize = 256 << 10;

/// A failure that ends a connection.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ConnectionError {
    /// The connection could not be opened, timed out, or was lost.
    #[error("connection to {addr} failed: {reason}")]
    Broken {
        /// The node's address.
        addr: String,
        /// The underlying error.
        reason: String,
    },
    /// The node refused the connection.
    #[error("{addr} refused the connection: {error}")]
    Refused {
        /// The node's address.
        addr: String,
        /// The node's error.
        error: Error,
    },
    /// The peer violated the protocol.
    #[error("{addr} does not speak the protocol: {reason}")]
    Garbled {
        /// The node's address.
        addr: String,
        /// A description of the violation.
        reason: String,
    },
}

impl ConnectionError {
    /// Converts it for a request that was not sent: the node's `denied`, `invalid` or `unauthenticated`, or else `unavailable`.
    pub fn into_error(self) -> Error {
        match &self {
            Self::Refused { error, .. }
                if matches!(
                    error.code,
                    ErrorCode::Denied | ErrorCode::Invalid | ErrorCode::Unauthenticated
                ) =>
            {
                Error::new(error.code, self.to_string())
            }
            _ => Error::unavailable(self.to_string()),
        }
    }
}

/// A framed stream to one node after the exchange of Hello and Welcome.
pub struct Connection {
    addr: String,
    stream: BoxedStream,
    codec: LengthDelimitedCodec,
    inbox: BytesMut,
    outbox: BytesMut,
    queued_bytes: u64,
    written_bytes: u64,
    welcome: Welcome,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection").field("addr", &self.addr).field("welcome", &self.welcome).finish()
    }
}

impl Connection {
    /// Dials `addr` and introduces itself as `client`, all within `timeout` after the name lookup.
    ///
    /// # Errors
    /// [`ConnectionError`] if the connection fails, the Welcome does not arrive in time, or the node refuses.
    pub async fn open(
        dialer: &dyn Dialer,
        addr: &str,
        client: &str,
        timeout: Duration,
    ) -> Result<Self, ConnectionError> {
        dialer.resolve(addr).await.map_err(|error| broken(addr, error))?;
        Self::open_within(dialer, addr, client, timeout).await
    }

    /// Like [`Self::open`], but `timeout` includes the lookup, for callers that can use another node. The lookup continues for the next attempt.
    pub(crate) async fn open_within(
        dialer: &dyn Dialer,
        addr: &str,
        client: &str,
        timeout: Duration,
    ) -> Result<Self, ConnectionError> {
        match tokio::time::timeout(timeout, Self::handshake(dialer, addr, client)).await {
            Ok(result) => result,
            Err(_) => Err(broken(addr, format!("no welcome within {} ms", timeout.as_millis()))),
        }
    }

    fn handshake<'a>(
        dialer: &'a dyn Dialer,
        addr: &'a str,
        client: &'a str,
    ) -> BoxFuture<'a, Result<Self, ConnectionError>> {
        Box::pin(async move {
            let stream = dialer.dial(addr).await.map_err(|error| broken(addr, error))?;
            let mut connection = Self {
                addr: addr.to_owned(),
                stream,
                codec: LengthDelimitedCodec::builder().max_frame_length(CLIENT_FRAME_BYTES_MAX).new_codec(),
                inbox: BytesMut::new(),
                outbox: BytesMut::new(),
                queued_bytes: 0,
                written_bytes: 0,
                welcome: Welcome {
                    protocol: 0,
                    node: Default::default(),
                    cluster: None,
                    version: String::new(),
                    in_flight_max: 0,
                },
            };
            let hello = Hello { protocol: PROTOCOL, client: client.to_owned() };
            connection.queue_encoded(codec::encode(&hello).into())?;
            match connection.receive().await? {
                ServerFrame::Welcome(welcome) if welcome.in_flight_max > 0 => connection.welcome = welcome,
                ServerFrame::Refused(error) => {
                    return Err(ConnectionError::Refused { addr: addr.to_owned(), error });
                }
                other => return Err(garbled(addr, format!("expected a welcome, got {}", name_of(&other)))),
            }
            Ok(connection)
        })
    }

    /// Authenticates the connection. Call it before any other request.
    ///
    /// # Errors
    /// [`ConnectionError::Refused`] for wrong credentials; otherwise as [`receive`](Self::receive).
    pub async fn sign_in(&mut self, credentials: &Credentials) -> Result<(), ConnectionError> {
        let body = Request::SignIn(credentials.clone());
        self.queue(&RequestFrame { id: 0, deadline_ms: 0, trace: None, body })?;
        self.expect_success().await
    }

    /// Switches to the PostgreSQL protocol.
    #[cfg(feature = "sql")]
    pub(crate) async fn into_sql(mut self) -> Result<BoxedStream, ConnectionError> {
        self.queue_encoded(
            codec::encode(&ClientFrame { postgres: Some(3), ..ClientFrame::default() }).into(),
        )?;
        match self.expect_success().await {
            Err(ConnectionError::Refused { error, .. }) if error.code == ErrorCode::Invalid => {
                Err(broken(&self.addr, "its release does not serve SQL on the native port"))
            }
            switched => switched.map(|()| self.stream),
        }
    }

    async fn expect_success(&mut self) -> Result<(), ConnectionError> {
        match self.receive().await? {
            ServerFrame::Response { result: Ok(_), .. } => Ok(()),
            ServerFrame::Response { result: Err(error), .. } | ServerFrame::Refused(error) => {
                Err(ConnectionError::Refused { addr: self.addr.clone(), error })
            }
            other => Err(garbled(&self.addr, format!("expected a response, got {}", name_of(&other)))),
        }
    }

    /// Returns the node's handshake response.
    pub fn welcome(&self) -> &Welcome {
        &self.welcome
    }

    /// The address that was dialled.
    pub fn addr(&self) -> &str {
        &self.addr
    }

    /// Queues a request. Nothing is written until [`receive`](Self::receive) or [`flush`](Self::flush) is polled.
    ///
    /// # Errors
    /// As [`queue_encoded`](Self::queue_encoded).
    pub fn queue(&mut self, frame: &RequestFrame) -> Result<(), ConnectionError> {
        self.queue_encoded(codec::encode(frame).into())
    }

    /// Queues a frame that is encoded already, without its length.
    ///
    /// # Errors
    /// [`ConnectionError::Garbled`] if it exceeds the frame limit, for which the node would close the connection.
    pub fn queue_encoded(&mut self, frame: Bytes) -> Result<(), ConnectionError> {
        let before = self.outbox.len();
        self.codec
            .encode(frame, &mut self.outbox)
            .map_err(|error| garbled(&self.addr, format!("frame not sent: {error}")))?;
        self.queued_bytes += (self.outbox.len() - before) as u64;
        Ok(())
    }

    /// The total bytes ever queued. A frame that starts at or beyond [`written_bytes`](Self::written_bytes) was never sent.
    pub fn queued_bytes(&self) -> u64 {
        self.queued_bytes
    }

    /// The bytes written to the stream over the life of the connection.
    pub fn written_bytes(&self) -> u64 {
        self.written_bytes
    }

    /// Bytes queued and not yet written.
    pub fn unwritten_bytes(&self) -> usize {
        self.outbox.len()
    }

    /// Bytes received of a frame that is not complete yet.
    pub(crate) fn partial_bytes(&self) -> usize {
        self.inbox.len()
    }

    /// Returns the next frame, and writes queued frames meanwhile. It is cancellation safe.
    ///
    /// # Errors
    /// [`ConnectionError`] if the stream has ended or failed, or a frame cannot be decoded. The connection is unusable afterwards.
    pub async fn receive(&mut self) -> Result<ServerFrame, ConnectionError> {
        poll_fn(|cx| self.poll_receive(cx)).await
    }

    /// Returns the next frame's bytes, for callers that decode only a part of it.
    ///
    /// # Errors
    /// As [`receive`](Self::receive).
    pub async fn receive_encoded(&mut self) -> Result<BytesMut, ConnectionError> {
        poll_fn(|cx| self.poll_receive_encoded(cx)).await
    }

    /// A frame that has arrived already, without touching the stream.
    ///
    /// # Errors
    /// [`ConnectionError::Garbled`] for a frame over the limit.
    pub fn buffered(&mut self) -> Result<Option<BytesMut>, ConnectionError> {
        match self.codec.decode(&mut self.inbox) {
            Ok(frame) => Ok(frame),
            Err(error) => Err(garbled(&self.addr, error)),
        }
    }

    /// Writes all that is queued.
    ///
    /// # Errors
    /// [`ConnectionError::Broken`] when the stream broke.
    pub async fn flush(&mut self) -> Result<(), ConnectionError> {
        poll_fn(|cx| self.poll_write(cx)).await
    }

    /// Polls for [`receive`](Self::receive).
    ///
    /// # Errors
    /// As [`receive`](Self::receive).
    pub fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<ServerFrame, ConnectionError>> {
        let frame = ready!(self.poll_receive_encoded(cx))?;
        Poll::Ready(codec::decode(&frame).map_err(|error| garbled(&self.addr, error.message)))
    }

    fn poll_receive_encoded(&mut self, cx: &mut Context<'_>) -> Poll<Result<BytesMut, ConnectionError>> {
        // A write error is reported only after the remaining input has been read. A node that refuses sends its reason and then closes, and
        // the broken pipe must not hide that reason.
        let writing = self.poll_write(cx);
        loop {
            if let Some(frame) = self.buffered()? {
                return Poll::Ready(Ok(frame));
            }
            if self.inbox.is_empty() && self.inbox.capacity() > BUFFER_BYTES_KEPT {
                self.inbox = BytesMut::new();
            }
            // Once a frame has ended exactly at the end of the buffer, the codec reserves space for only one frame at a time, so each would
            // cost two system calls from then on. A large frame must not be copied again for a few bytes beyond it.
            let room = self.inbox.capacity() - self.inbox.len();
            if room == 0 || room < READ_BYTES / 2 && self.inbox.len() < READ_BYTES {
                self.inbox.reserve(READ_BYTES);
            }
            let read = pin!(self.stream.read_buf(&mut self.inbox)).poll(cx);
            match read {
                Poll::Ready(Ok(0)) => {
                    let reason = if self.inbox.is_empty() {
                        "closed by the node"
                    } else {
                        "connection closed in the middle of a frame"
                    };
                    return Poll::Ready(Err(broken(&self.addr, reason)));
                }
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(error)) => return Poll::Ready(Err(broken(&self.addr, error))),
                Poll::Pending => break,
            }
        }
        match writing {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            _ => Poll::Pending,
        }
    }

    /// Writes as much queued data as the stream accepts. Ready when nothing is left.
    ///
    /// # Errors
    /// [`ConnectionError::Broken`] when the stream broke.
    pub fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        while !self.outbox.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.outbox)) {
                Ok(0) => return Poll::Ready(Err(broken(&self.addr, "the stream accepts no more bytes"))),
                Ok(count) => {
                    self.outbox.advance(count);
                    self.written_bytes += count as u64;
                }
                Err(error) => return Poll::Ready(Err(broken(&self.addr, error))),
            }
        }
        if self.outbox.capacity() > BUFFER_BYTES_KEPT {
            self.outbox = BytesMut::new();
        }
        match ready!(Pin::new(&mut self.stream).poll_flush(cx)) {
            Ok(()) => Poll::Ready(Ok(())),
            Err(error) => Poll::Ready(Err(broken(&self.addr, error))),
        }
    }
}

pub(crate) fn broken(addr: &str, reason: impl ToString) -> ConnectionError {
    ConnectionError::Broken { addr: addr.to_owned(), reason: reason.to_string() }
}

fn garbled(addr: &str, reason: impl ToString) -> ConnectionError {
    ConnectionError::Garbled { addr: addr.to_owned(), reason: reason.to_string() }
}

fn name_of(frame: &ServerFrame) -> &'static str {
    match frame {
        ServerFrame::Welcome(_) => "the node's welcome allows no requests in flight",
        ServerFrame::Refused(_) => "a refusal",
        ServerFrame::Response { .. } => "a response",
    }
}

#[cfg(test)]
#[path = "connection_tests.rs"]
mod tests;

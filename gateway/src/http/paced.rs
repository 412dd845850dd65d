//! A stream with timeouts that distinguish a slow client from an idle one.
//!
//! hyper's own header timeout also closes connections that are idle between requests. This one starts at the first byte of a request head.
//! The connection is also closed if the client stops reading a response while the node is short of memory.

use crate::listen::BoxedStream;
use crate::options::{STALL_CHECK, STALLED, evicts_stalled_clients};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};
use trandb_backend::Backend;
use trandb_runtime::foreign_clients::{Opening, Protocol, recognise};

/// How long a head may take from its first byte to its last.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);

/// Counts the starts and ends of a connection's requests, so it is odd while one is being handled. During that time the service's read
/// timeout applies instead of the stream's. Shared by the stream and the service.
#[derive(Debug, Clone, Default)]
pub(super) struct RequestPhase(Arc<AtomicU64>);

impl RequestPhase {
    /// Records the start or the end of a request.
    pub(super) fn advance(&self) {
        self.0.fetch_add(1, Ordering::AcqRel);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }
}

/// See the module.
pub(super) struct PacedStream {
    inner: BoxedStream,
    /// None while the node starts.
    backend: Option<Arc<dyn Backend>>,
    phase: RequestPhase,
    /// The phase that `head` belongs to.
    seen: u64,
    /// Running while a head has begun and is not complete.
    head: Option<Pin<Box<Sleep>>>,
    /// Running while the client is not reading.
    write: Option<Pin<Box<Sleep>>>,
    is_opened: bool,
    /// The first bytes of a client that does not speak HTTP/1. Nothing more is read from it.
    foreign_bytes: Option<Vec<u8>>,
}

impl PacedStream {
    pub(super) fn new(inner: BoxedStream, backend: Option<Arc<dyn Backend>>, phase: RequestPhase) -> Self {
        Self {
            inner,
            backend,
            phase,
            seen: 0,
            head: None,
            write: None,
            is_opened: false,
            foreign_bytes: None,
        }
    }

    /// The stream, and the client's first bytes if it speaks another protocol.
    pub(super) fn into_parts(self) -> (BoxedStream, Option<Vec<u8>>) {
        (self.inner, self.foreign_bytes)
    }

    /// Detects the protocol from the first bytes.
    fn open(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.is_opened = true;
        match recognise(bytes) {
            Opening::Of(Protocol::Http | Protocol::Text) | Opening::Unfinished | Opening::Unknown => Ok(()),
            Opening::Of(protocol) => {
                self.foreign_bytes = Some(bytes.to_vec());
                Err(io::Error::other(format!("the client speaks {}", protocol.name())))
            }
        }
    }

    /// Ready with an error when a client that does not read must be disconnected.
    fn poll_stalled(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        loop {
            ready!(self.write.get_or_insert_with(|| sleep(STALL_CHECK)).as_mut().poll(cx));
            if self.backend.as_deref().is_some_and(evicts_stalled_clients) {
                return Poll::Ready(timed_out(STALLED.to_owned()));
            }
            self.write = None;
        }
    }
}

fn sleep(duration: Duration) -> Pin<Box<Sleep>> {
    Box::pin(tokio::time::sleep_until(Instant::now() + duration))
}

fn timed_out(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, message)
}

impl AsyncRead for PacedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let filled = buffer.filled().len();
        let phase = this.phase.get();
        if phase != this.seen {
            this.seen = phase;
            this.head = None;
        }
        if phase % 2 == 1 {
            return Pin::new(&mut this.inner).poll_read(cx, buffer);
        }
        match Pin::new(&mut this.inner).poll_read(cx, buffer) {
            Poll::Ready(result) => {
                if result.is_ok() && buffer.filled().len() > filled {
                    if !this.is_opened {
                        this.open(&buffer.filled()[filled..])?;
                    }
                    this.head.get_or_insert_with(|| sleep(HEAD_TIMEOUT));
                }
                Poll::Ready(result)
            }
            Poll::Pending => match &mut this.head {
                Some(timer) => {
                    ready!(timer.as_mut().poll(cx));
                    Poll::Ready(Err(timed_out(format!(
                        "the request headers took over {} s",
                        HEAD_TIMEOUT.as_secs()
                    ))))
                }
                None => Poll::Pending,
            },
        }
    }
}

impl AsyncWrite for PacedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match Pin::new(&mut self.inner).poll_write(cx, bytes) {
            Poll::Ready(result) => {
                self.write = None;
                Poll::Ready(result)
            }
            Poll::Pending => self.poll_stalled(cx).map(Err),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

//! Multiplexes a ractor_cluster session and direct message frames over one connection.
//!
//! A frame that travels through the session passes eight mailboxes. With `peer.transport = "auto"`, Raft messages and forwarded
//! client requests therefore bypass it. The connection carries parts of both kinds:
//!
//! ```text
//! part    kind u8 │ length u32 │ session bytes, or one frame
//! ```

use crate::net::BoxedStream;
use bytes::{Buf, Bytes};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, try_unfold};
use ractor_cluster::{BoxRead, BoxWrite};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use tokio::io::{
    AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, ReadBuf, ReadHalf, WriteHalf,
};
use tokio::sync::{Mutex, mpsc};
use tokio_util::sync::CancellationToken;
use trandb_cluster::NodeId;

/// Maximum part size: an almost full frame plus one message of the maximum size.
const PART_BYTES_MAX: usize = 1 << 20;

/// Maximum bytes of frames queued for a peer. Beyond this the peer is considered stalled, and its link is cut.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// Maximum session bytes per part, and the size of the read buffer.
const SESSION_BYTES: usize = 64 << 10;

/// Target size of one write. A larger frame is still written whole.
const WRITE_BYTES: usize = 256 << 10;

const HEAD_BYTES: usize = 5;
const SESSION: u8 = 0;
const FRAME: u8 = 1;

/// Sends frames on a link's connection.
pub(super) struct Carrier {
    frames: mpsc::UnboundedSender<Vec<u8>>,
    waiting_bytes: Arc<AtomicUsize>,
    /// Bytes of frames queued in the session. They are counted here because its mailboxes are unbounded.
    session_bytes: Arc<AtomicUsize>,
}

impl Carrier {
    /// Multiplexes a link's connection until `kill` is cancelled or the connection fails, and then calls `cut`. Also returns the halves of
    /// the session's stream. They use the connection on the session's own tasks, so frames reach `receive` while the session reads.
    pub(super) fn start(
        peer: NodeId,
        stream: BoxedStream,
        kill: &CancellationToken,
        receive: impl Fn(Vec<u8>) + Send + Sync + 'static,
        cut: impl Fn() + Clone + Send + Sync + 'static,
    ) -> (Self, (BoxRead, BoxWrite)) {
        let (frames, to_send) = mpsc::unbounded_channel();
        let (waiting_bytes, session_bytes) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
        let (read, write) = tokio::io::split(stream);
        let output = Output(Arc::new(Mutex::new(Some(write))));

        let stream = BufReader::with_capacity(SESSION_BYTES, read);
        let input = Input { peer, stream, receive: Box::new(receive), cut: Box::new(cut.clone()) };
        let reader = SessionReader { part: Bytes::new(), parts: try_unfold(input, Input::next).boxed() };
        let writer = SessionWriter {
            output: output.clone(),
            out: Vec::new(),
            writing: None,
            backlog: session_bytes.clone(),
        };

        let (kill, waiting) = (kill.clone(), waiting_bytes.clone());
        tokio::spawn(async move {
            // The link is cut regardless of the result.
            let _ = kill.run_until_cancelled(send_frames(to_send, &waiting, output)).await;
            cut();
        });
        (Self { frames, waiting_bytes, session_bytes }, (Box::new(reader), Box::new(writer)))
    }

    /// Queues a frame. Returns false if the backlog is over the limit or the writer has stopped.
    pub(super) fn send(&self, frame: Vec<u8>) -> bool {
        let waiting = self.waiting_bytes.fetch_add(frame.len(), Ordering::Relaxed);
        waiting <= WAITING_BYTES_MAX && self.frames.send(frame).is_ok()
    }

    /// Counts a frame that is about to enter the session. False if the session's backlog is over the limit.
    pub(super) fn admit_to_session(&self, bytes: usize) -> bool {
        self.session_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes <= WAITING_BYTES_MAX
    }
}

/// The sending half of the connection. A write that fails or is abandoned takes it along, so that nothing follows half a part.
#[derive(Clone)]
struct Output(Arc<Mutex<Option<WriteHalf<BoxedStream>>>>);

impl Output {
    async fn write(self, parts: Vec<u8>) -> io::Result<()> {
        let mut slot = self.0.lock().await;
        let mut stream = slot.take().ok_or(io::ErrorKind::BrokenPipe)?;
        stream.write_all(&parts).await?;
        stream.flush().await?;
        *slot = Some(stream);
        Ok(())
    }
}

async fn send_frames(
    mut frames: mpsc::UnboundedReceiver<Vec<u8>>,
    waiting_bytes: &AtomicUsize,
    output: Output,
) -> io::Result<()> {
    while let Some(first) = frames.recv().await {
        let (mut out, mut next) = (Vec::new(), Some(first));
        while let Some(frame) = next {
            waiting_bytes.fetch_sub(frame.len(), Ordering::Relaxed);
            put(&mut out, FRAME, &frame);
            next = if out.len() < WRITE_BYTES { frames.try_recv().ok() } else { None };
        }
        output.clone().write(out).await?;
    }
    Ok(())
}

/// Gathers the session's bytes, and writes them when it flushes.
struct SessionWriter {
    output: Output,
    out: Vec<u8>,
    writing: Option<BoxFuture<'static, io::Result<()>>>,
    backlog: Arc<AtomicUsize>,
}

impl AsyncWrite for SessionWriter {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.writing.is_some() || self.out.len() >= WRITE_BYTES {
            ready!(self.as_mut().poll_flush(context))?;
        }
        let part = &bytes[..bytes.len().min(SESSION_BYTES)];
        put(&mut self.out, SESSION, part);
        // The session adds bytes of its own.
        self.backlog.fetch_sub(part.len().min(self.backlog.load(Ordering::Relaxed)), Ordering::Relaxed);
        Poll::Ready(Ok(part.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { output, out, writing, .. } = &mut *self;
        let write = writing.get_or_insert_with(|| Box::pin(output.clone().write(std::mem::take(out))));
        let result = ready!(write.as_mut().poll(context));
        *writing = None;
        Poll::Ready(result)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(context)
    }
}

fn put(out: &mut Vec<u8>, kind: u8, content: &[u8]) {
    out.reserve(HEAD_BYTES + content.len());
    out.push(kind);
    out.extend_from_slice(&(content.len() as u32).to_le_bytes());
    out.extend_from_slice(content);
}

/// The receiving half of the connection. The link is cut when it is dropped: after an error, or with the session.
struct Input {
    peer: NodeId,
    stream: BufReader<ReadHalf<BoxedStream>>,
    receive: Box<dyn Fn(Vec<u8>) + Send + Sync>,
    cut: Box<dyn Fn() + Send + Sync>,
}

impl Input {
    /// Delivers frames until the session has a part.
    async fn next(mut self) -> io::Result<Option<(Bytes, Self)>> {
        loop {
            let mut head = [0; HEAD_BYTES];
            self.stream.read_exact(&mut head).await?;
            let [kind, bytes @ ..] = head;
            let bytes = u32::from_le_bytes(bytes) as usize;
            if bytes > PART_BYTES_MAX {
                return Err(refused(
                    self.peer,
                    format!("a part of {bytes} bytes, and {PART_BYTES_MAX} are allowed"),
                ));
            }
            let mut part = vec![0; bytes];
            self.stream.read_exact(&mut part).await?;
            match kind {
                SESSION => return Ok(Some((part.into(), self))),
                FRAME => (self.receive)(part),
                _ => return Err(refused(self.peer, format!("a part of the unknown kind {kind}"))),
            }
        }
    }
}

impl Drop for Input {
    fn drop(&mut self) {
        (self.cut)();
    }
}

struct SessionReader {
    /// The unread bytes of the last part.
    part: Bytes,
    parts: BoxStream<'static, io::Result<Bytes>>,
}

impl AsyncRead for SessionReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.part.is_empty() {
            // The session takes the end of the stream quietly, and logs any other error.
            let Some(Ok(part)) = ready!(self.parts.poll_next_unpin(context)) else {
                return Poll::Ready(Ok(()));
            };
            self.part = part;
        }
        let count = self.part.len().min(into.remaining());
        into.put_slice(&self.part[..count]);
        self.part.advance(count);
        Poll::Ready(Ok(()))
    }
}

fn refused(peer: NodeId, why: String) -> io::Error {
    tracing::warn!(%peer, why, "peer broke the protocol, link cut");
    io::Error::new(io::ErrorKind::InvalidData, why)
}

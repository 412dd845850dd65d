//! Multiplexes a ractor_cluster session and direct message frames over one connection.
//!
//! A frame that travels through the session passes ten mailboxes. With `peer.transport = "auto"`, Raft messages and forwarded
//! client requests therefore bypass it. The connection carries parts of both kinds:
//!
//! ```text
//! part    kind u8 │ length u32 │ session bytes, or one frame
//! ```

use crate::net::BoxedStream;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream, ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use trandb_cluster::NodeId;

/// Maximum part size: an almost full frame plus one message of the maximum size.
const PART_BYTES_MAX: usize = 1 << 20;

/// Maximum bytes of frames queued for a peer. Beyond this the peer is considered stalled, and its link is cut.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// Maximum session bytes per part, and the size of the session's buffer in each direction.
const SESSION_BYTES: usize = 64 << 10;

/// Target size of one write. A larger frame is still written whole.
const WRITE_BYTES: usize = 256 << 10;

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
    /// Multiplexes a link's connection until `kill` is cancelled or the connection fails, and then calls `cut`. Also returns the stream for
    /// the session.
    pub(super) fn start(
        peer: NodeId,
        stream: BoxedStream,
        kill: &CancellationToken,
        receive: impl Fn(Vec<u8>) + Send + Sync + 'static,
        cut: impl Fn() + Clone + Send + 'static,
    ) -> (Self, BoxedStream) {
        let (frames, to_send) = mpsc::unbounded_channel();
        let waiting_bytes = Arc::new(AtomicUsize::new(0));
        let (session, ours) = tokio::io::duplex(SESSION_BYTES);
        let (from_session, to_session) = tokio::io::split(ours);
        let (read, write) = tokio::io::split(stream);
        let (reading, cut_reader) = (kill.clone(), cut.clone());
        tokio::spawn(async move {
            // The link is cut regardless of the result.
            let _ = reading.run_until_cancelled(receive_parts(peer, read, to_session, receive)).await;
            cut_reader();
        });
        let session_bytes = Arc::new(AtomicUsize::new(0));
        let (kill, waiting, backlog) = (kill.clone(), waiting_bytes.clone(), session_bytes.clone());
        tokio::spawn(async move {
            let _ =
                kill.run_until_cancelled(send_parts(from_session, &backlog, to_send, &waiting, write)).await;
            cut();
        });
        (Self { frames, waiting_bytes, session_bytes }, Box::new(session))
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

async fn send_parts(
    mut session: ReadHalf<DuplexStream>,
    session_bytes: &AtomicUsize,
    mut frames: mpsc::UnboundedReceiver<Vec<u8>>,
    waiting_bytes: &AtomicUsize,
    mut stream: WriteHalf<BoxedStream>,
) -> io::Result<()> {
    let mut out = Vec::new();
    let mut session_buffer = vec![0; SESSION_BYTES];
    loop {
        tokio::select! {
            biased;
            read = session.read(&mut session_buffer) => match read? {
                0 => return Ok(()),
                bytes => {
                    // The session adds bytes of its own.
                    let counted = bytes.min(session_bytes.load(Ordering::Relaxed));
                    session_bytes.fetch_sub(counted, Ordering::Relaxed);
                    put(&mut out, SESSION, &session_buffer[..bytes]);
                }
            },
            frame = frames.recv() => {
                let mut next = frame;
                while let Some(frame) = next {
                    waiting_bytes.fetch_sub(frame.len(), Ordering::Relaxed);
                    put(&mut out, FRAME, &frame);
                    next = if out.len() < WRITE_BYTES { frames.try_recv().ok() } else { None };
                }
            }
        }
        stream.write_all(&out).await?;
        stream.flush().await?;
        out.clear();
        out.shrink_to(WRITE_BYTES);
    }
}

fn put(out: &mut Vec<u8>, kind: u8, content: &[u8]) {
    out.push(kind);
    out.extend_from_slice(&(content.len() as u32).to_le_bytes());
    out.extend_from_slice(content);
}

async fn receive_parts(
    peer: NodeId,
    stream: ReadHalf<BoxedStream>,
    mut session: WriteHalf<DuplexStream>,
    receive: impl Fn(Vec<u8>),
) -> io::Result<()> {
    let mut stream = BufReader::with_capacity(SESSION_BYTES, stream);
    loop {
        let mut head = [0; 5];
        stream.read_exact(&mut head).await?;
        let [kind, bytes @ ..] = head;
        let bytes = u32::from_le_bytes(bytes) as usize;
        if bytes > PART_BYTES_MAX {
            return Err(refused(peer, format!("a part of {bytes} bytes, and {PART_BYTES_MAX} are allowed")));
        }
        let mut part = vec![0; bytes];
        stream.read_exact(&mut part).await?;
        match kind {
            SESSION => session.write_all(&part).await?,
            FRAME => receive(part),
            _ => return Err(refused(peer, format!("a part of the unknown kind {kind}"))),
        }
    }
}

fn refused(peer: NodeId, why: String) -> io::Error {
    tracing::warn!(%peer, why, "peer broke the protocol, link cut");
    io::Error::new(io::ErrorKind::InvalidData, why)
}

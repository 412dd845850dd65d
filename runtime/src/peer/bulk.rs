//! The bulk lane: a link's second connection, for messages larger than one chunk.
//!
//! ractor_cluster keeps one session per pair of nodes and writes whole frames in order, so a large frame blocks all later ones, and even
//! chunks would share the session's socket buffers with heartbeats. Large messages therefore use a separate connection with credit-based
//! flow control: a sender has at most [`WINDOW_CHUNKS`] chunks of a message in flight, chunks of different messages are interleaved, and
//! the receiver grants the first credit only when it has memory for the whole message (see [`super::reassembly`]). Reassembled messages are
//! dispatched like those of the session.
//!
//! Frames are length-delimited (`u32`): a kind (`u8`), the transfer (`u64`), then
//!
//! ```text
//!   open     sender → receiver   u32 total bytes, then the head in MessagePack
//!   chunk    sender → receiver   up to 64 KiB
//!   credit   receiver → sender   u32 chunks
//!   cancel   sender → receiver
//!   refuse   receiver → sender
//! ```

use super::envelope::Head;
use super::lock::lock;
use super::reassembly::{CHUNK_BYTES, Effect, Reassembly, Violation, WINDOW_CHUNKS};
use crate::net::BoxedStream;
use crate::rpc::RpcError;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::StreamExt;
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncWriteExt, BufWriter, ReadHalf, WriteHalf};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};
use tokio_util::sync::CancellationToken;

/// Maximum frame size: a chunk, or an `open` frame whose head names an actor and a variant.
const FRAME_BYTES_MAX: usize = CHUNK_BYTES + (4 << 10);

/// Capacity of the writer's queue of `open` and `chunk` frames. It is small so that concurrent senders are interleaved.
const QUEUE_FRAMES: usize = 4;

/// The interval between checks for stalled transfers.
const SWEEP_EVERY: Duration = Duration::from_secs(1);

const OPEN: u8 = 1;
const CHUNK: u8 = 2;
const CREDIT: u8 = 3;
const CANCEL: u8 = 4;
const REFUSE: u8 = 5;

/// One bulk connection.
pub(super) struct Lane {
    /// Credits, cancellations and refusals: small, sent before data, and at most one per frame received or message sent.
    control: mpsc::UnboundedSender<Frame>,
    data: mpsc::Sender<Frame>,
    /// The credit of each outgoing message, closed on refusal. The writer drops frames of transfers that are not in this map.
    outgoing: Mutex<BTreeMap<u64, Arc<Semaphore>>>,
    next_transfer: AtomicU64,
    /// Cancelled when the connection ends.
    pub(super) closed: CancellationToken,
}

struct Frame {
    transfer: u64,
    part: Part,
}

enum Part {
    Open { bytes: u32, head: Vec<u8> },
    Chunk { bytes: Bytes, last: bool },
    Credit { chunks: u32 },
    Cancel,
    Refuse,
}

impl Lane {
    /// Runs a lane on `stream` until either side closes it or `closed` is cancelled.
    pub(super) fn start(
        label: String,
        closed: CancellationToken,
        stream: BoxedStream,
        receive: impl Fn(Head, Bytes) + Send + Sync + 'static,
    ) -> Arc<Self> {
        let (control, controls) = mpsc::unbounded_channel();
        let (data, datas) = mpsc::channel(QUEUE_FRAMES);
        let lane = Arc::new(Self {
            control,
            data,
            outgoing: Mutex::default(),
            next_transfer: AtomicU64::new(1),
            closed,
        });
        let (read, write) = tokio::io::split(stream);
        let (reader, writer) = (lane.clone(), lane.clone());
        let writer_label = label.clone();
        tokio::spawn(async move {
            let ended = tokio::select! {
                biased;
                () = writer.closed.cancelled() => Ok(()),
                ended = writer.write(write, controls, datas) => ended,
            };
            writer.close(&writer_label, ended.err().map(|error| error.to_string()));
        });
        tokio::spawn(async move {
            let ended = tokio::select! {
                biased;
                () = reader.closed.cancelled() => Ok(()),
                ended = reader.read(read, receive) => ended,
            };
            reader.close(&label, ended.err().map(|error| error.to_string()));
        });
        lane
    }

    /// Sends one message. `Ok` means that its last chunk is queued; an error means that it cannot have been delivered.
    pub(super) async fn send(&self, head: Head, body: Bytes) -> Result<(), RpcError> {
        let transfer = self.next_transfer.fetch_add(1, Ordering::Relaxed);
        metrics::counter!("trandb_peer_bulk_messages_total").increment(1);
        let credit = Arc::new(Semaphore::new(0));
        lock(&self.outgoing).insert(transfer, credit.clone());
        let mut sending = Sending { lane: self, transfer, done: false };
        if self.closed.is_cancelled() {
            return Err(RpcError::Unreachable);
        }
        let head = rmp_serde::to_vec(&head).map_err(|_| RpcError::Decode)?;
        self.queue(transfer, Part::Open { bytes: body.len() as u32, head }).await?;
        let mut rest = body;
        while !rest.is_empty() {
            let Ok(permit) = credit.acquire().await else {
                let closed = self.closed.is_cancelled();
                return Err(if closed { RpcError::Unreachable } else { RpcError::Overloaded });
            };
            permit.forget();
            let bytes = rest.split_to(rest.len().min(CHUNK_BYTES));
            self.queue(transfer, Part::Chunk { bytes, last: rest.is_empty() }).await?;
        }
        sending.done = true;
        Ok(())
    }

    async fn queue(&self, transfer: u64, part: Part) -> Result<(), RpcError> {
        self.data.send(Frame { transfer, part }).await.map_err(|_| RpcError::Unreachable)
    }

    /// Closes the lane and fails all outgoing messages.
    fn close(&self, label: &str, error: Option<String>) {
        if let (false, Some(error)) = (self.closed.is_cancelled(), error) {
            tracing::warn!(link = label, %error, "bulk lane closed");
        }
        self.closed.cancel();
        for (_, credit) in std::mem::take(&mut *lock(&self.outgoing)) {
            credit.close();
        }
    }

    async fn write(
        &self,
        write: WriteHalf<BoxedStream>,
        mut controls: mpsc::UnboundedReceiver<Frame>,
        mut datas: mpsc::Receiver<Frame>,
    ) -> io::Result<()> {
        let mut write = BufWriter::with_capacity(FRAME_BYTES_MAX, write);
        let mut header = BytesMut::new();
        loop {
            let next = tokio::select! {
                biased;
                frame = controls.recv() => frame,
                frame = datas.recv() => frame,
            };
            let Some(Frame { transfer, part }) = next else { return Ok(()) };
            if matches!(part, Part::Open { .. } | Part::Chunk { .. })
                && !lock(&self.outgoing).contains_key(&transfer)
            {
                // The transfer was cancelled while this frame was queued, and its `cancel` frame may already have been sent.
                continue;
            }
            header.clear();
            let (kind, body): (u8, &[u8]) = match &part {
                Part::Open { head, .. } => (OPEN, head),
                Part::Chunk { bytes, .. } => (CHUNK, bytes),
                Part::Credit { .. } => (CREDIT, &[]),
                Part::Cancel => (CANCEL, &[]),
                Part::Refuse => (REFUSE, &[]),
            };
            header.put_u32(0);
            header.put_u8(kind);
            header.put_u64(transfer);
            if let Part::Open { bytes: number, .. } | Part::Credit { chunks: number } = part {
                header.put_u32(number);
            }
            let bytes = header.len() - 4 + body.len();
            header[..4].copy_from_slice(&(bytes as u32).to_be_bytes());
            write.write_all(&header).await?;
            write.write_all(body).await?;
            if matches!(part, Part::Chunk { last: true, .. }) {
                lock(&self.outgoing).remove(&transfer);
            }
            if controls.is_empty() && datas.is_empty() {
                write.flush().await?;
            }
        }
    }

    async fn read(&self, read: ReadHalf<BoxedStream>, receive: impl Fn(Head, Bytes)) -> io::Result<()> {
        let codec = LengthDelimitedCodec::builder().max_frame_length(FRAME_BYTES_MAX).new_codec();
        let mut frames = FramedRead::new(read, codec);
        let mut reassembly = Reassembly::default();
        let mut sweep = tokio::time::interval(SWEEP_EVERY);
        sweep.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let effects = tokio::select! {
                biased;
                _ = sweep.tick() => reassembly.sweep(Instant::now()),
                frame = frames.next() => match frame {
                    None => return Ok(()),
                    Some(frame) => self.received(&mut reassembly, frame?).map_err(io::Error::other)?,
                },
            };
            for effect in effects {
                match effect {
                    Effect::Credit { transfer, chunks } => {
                        self.send_control(transfer, Part::Credit { chunks })
                    }
                    Effect::Refuse { transfer } => self.send_control(transfer, Part::Refuse),
                    Effect::Deliver { head, body } => receive(head, body.into()),
                }
            }
        }
    }

    fn received(&self, reassembly: &mut Reassembly, mut frame: BytesMut) -> Result<Vec<Effect>, Violation> {
        let now = Instant::now();
        let (Ok(kind), Ok(transfer)) = (frame.try_get_u8(), frame.try_get_u64()) else {
            return Err(Violation("a frame without kind and transfer"));
        };
        match kind {
            OPEN => {
                let bytes = frame.try_get_u32().map_err(|_| Violation("an opening without a size"))?;
                let head =
                    rmp_serde::from_slice(&frame).map_err(|_| Violation("an opening without a head"))?;
                reassembly.open(now, transfer, bytes as usize, head)
            }
            CHUNK => reassembly.chunk(now, transfer, &frame),
            CANCEL => Ok(reassembly.cancel(now, transfer)),
            CREDIT => {
                let chunks = frame.try_get_u32().map_err(|_| Violation("a credit without a number"))?;
                if let Some(credit) = lock(&self.outgoing).get(&transfer) {
                    if credit.available_permits() + chunks as usize > WINDOW_CHUNKS as usize {
                        return Err(Violation("more credit than the window"));
                    }
                    credit.add_permits(chunks as usize);
                }
                Ok(Vec::new())
            }
            REFUSE => {
                if let Some(credit) = lock(&self.outgoing).remove(&transfer) {
                    credit.close();
                }
                Ok(Vec::new())
            }
            _ => Err(Violation("a frame of unknown kind")),
        }
    }

    fn send_control(&self, transfer: u64, part: Part) {
        // Fails only when the writer has ended, and the lane with it.
        let _ = self.control.send(Frame { transfer, part });
    }
}

/// Cancels an outgoing message if dropped before the last chunk is queued.
struct Sending<'a> {
    lane: &'a Lane,
    transfer: u64,
    done: bool,
}

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        if !self.done && lock(&self.lane.outgoing).remove(&self.transfer).is_some() {
            self.lane.send_control(self.transfer, Part::Cancel);
        }
    }
}

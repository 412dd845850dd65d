//! `START_REPLICATION`: streams a slot's changes, and takes the client's feedback.
//!
//! The decoder and the connection run concurrently, so that keepalives continue while a large transaction is read.

use super::client::{Abort, Client, CopyInput, End};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use trandb_sql::decoding::{Consumer, Decoded, Decoder, Sink};
use trandb_sql::kv::lsn;
use trandb_sql::kv::replication::{OwnedSlot, Progress, is_table_copy};
use trandb_sql::pgoutput::Frame;
use trandb_sql::session::Session;
use trandb_sql::{Result, SqlError, state};

/// The shortest and the longest time between two polls of a decoder that has caught up.
const POLL: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(200));

const KEEPALIVE_EVERY: Duration = Duration::from_millis(500);

/// `wal_sender_timeout`: a client that is silent for this long is disconnected. After half of it, a reply is requested.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// The size of a batch. The decoder waits while one is queued.
const BATCH_BYTES: usize = 64 << 10;

/// The size of a status update. Those that have arrived together are concatenated.
const STATUS_BYTES: usize = 34;

/// The positions of unconfirmed transactions that are remembered. At the limit, the oldest is forgotten.
const UNCONFIRMED_MAX: usize = 1 << 16;

/// A subscriber starts its table copies within this time after it has connected.
const COPY_START_MAX: Duration = Duration::from_secs(2);

/// Messages, and a position up to which all transactions are complete after them.
type Batch = (Vec<Decoded>, Option<u64>);

fn timed_out() -> End {
    End::Fatal(SqlError::new(state::ADMIN_SHUTDOWN, "terminating connection due to replication timeout"))
}

struct Batcher {
    messages: Vec<Decoded>,
    bytes: usize,
    pause: Duration,
    queue: mpsc::Sender<Batch>,
}

impl Batcher {
    async fn flush(&mut self, position: Option<u64>) -> Result<()> {
        self.bytes = 0;
        self.queue
            .send((std::mem::take(&mut self.messages), position))
            .await
            .map_err(|_| SqlError::canceled())
    }

    async fn decode(mut self, decoder: &mut Decoder, session: &Session) -> Result<Infallible> {
        loop {
            let has_caught_up = decoder.advance(session, None, &mut self).await?;
            self.flush(Some(decoder.position())).await?;
            if has_caught_up {
                sleep(self.pause).await;
                self.pause = (self.pause + POLL.0).min(POLL.1);
            }
        }
    }
}

impl Sink for Batcher {
    fn send(&mut self, message: Decoded) -> BoxFuture<'_, Result<()>> {
        (self.bytes, self.pause) = (self.bytes + message.data.len(), POLL.0);
        self.messages.push(message);
        Box::pin(async move { if self.bytes >= BATCH_BYTES { self.flush(None).await } else { Ok(()) } })
    }
}

struct Connection<'a> {
    client: &'a mut dyn Client,
    session: &'a Session,
    progress: Progress,
    /// All transactions up to this position have been sent.
    sent: u64,
    /// The positions of the sent transactions that the client has not confirmed.
    unconfirmed: VecDeque<u64>,
    /// The last one that has been dropped from them. Any position up to it may be that of a transaction.
    forgotten: u64,
    /// Set for the apply worker of a PostgreSQL subscription: its database, and when it has started its table copies.
    subscriber: Option<(u32, Instant)>,
    /// The LSNs that the client has written, flushed and applied.
    reported: [u64; 3],
    last_contact: Instant,
}

impl Connection<'_> {
    fn push(&mut self, frame: &Frame) -> Result<()> {
        let mut bytes = Vec::new();
        frame.encode(&mut bytes);
        self.client.copy_row(&bytes)
    }

    fn push_keepalive(&mut self) -> Result<()> {
        let reply_requested = self.last_contact.elapsed() >= SILENCE_MAX / 2;
        self.push(&Frame::Keepalive {
            end_lsn: lsn::end(self.sent),
            time: self.session.clock_time(),
            reply_requested,
        })
    }

    fn push_batch(&mut self, (messages, position): Batch) -> Result<()> {
        let time = self.session.clock_time();
        for message in messages {
            self.progress.bytes += message.data.len() as u64;
            if message.is_commit() {
                self.progress.transactions += 1;
                self.sent = message.at;
                if self.unconfirmed.len() >= UNCONFIRMED_MAX {
                    self.forgotten = self.unconfirmed.pop_front().unwrap_or_default();
                }
                self.unconfirmed.push_back(message.at);
            }
            let lsn = message.lsn.unwrap_or(0);
            self.push(&Frame::XLogData { start_lsn: lsn, end_lsn: lsn, time, data: message.data })?;
        }
        self.sent = position.unwrap_or(self.sent);
        Ok(())
    }

    fn take_feedback(&mut self, data: &Bytes) -> Result<()> {
        self.last_contact = Instant::now();
        for frame in data.chunks(STATUS_BYTES) {
            let Frame::StatusUpdate { written_lsn, flushed_lsn, applied_lsn, reply_requested, .. } =
                Frame::decode(data.slice_ref(frame))?
            else {
                return Err(SqlError::new(state::PROTOCOL_VIOLATION, "expected a standby status update"));
            };
            self.reported = [written_lsn, flushed_lsn, applied_lsn];
            self.confirm();
            if reply_requested {
                self.push_keepalive()?;
            }
        }
        Ok(())
    }

    /// Advances the slot to what the client has flushed.
    fn confirm(&mut self) {
        // During a copy, a subscriber skips transactions without storing its position. If they were confirmed, it would look restored.
        let may_copy = |(database, started)| {
            Instant::now() < started || trandb_sql::decoding::has_table_copies(self.session, database)
        };
        if self.subscriber.is_some_and(may_copy) {
            return;
        }
        let position = lsn::timestamp(self.reported[1]).min(self.sent);
        let confirmed = self.unconfirmed.partition_point(|at| *at <= position);
        let last_sent = self.unconfirmed.drain(..confirmed).next_back().unwrap_or(self.forgotten);
        let restart = self.progress.restart;
        self.progress.confirm(position, last_sent);
        if self.subscriber.is_some() && self.progress.restart > restart {
            (self.progress.recorded, self.progress.is_advanced) = (Some(self.progress.restart), false);
        }
    }

    /// Returns when the client ends the stream, or the queue is closed.
    async fn serve(&mut self, slot: &dyn OwnedSlot, mut queue: mpsc::Receiver<Batch>) -> Result<(), Abort> {
        let mut keepalive_at = Instant::now();
        loop {
            let [written, flushed, applied] = self.reported;
            slot.set_progress(Progress {
                stream: Some([lsn::end(self.sent), written, flushed, applied]),
                ..self.progress
            })?;
            if self.session.is_cancelled.load(Ordering::Relaxed) {
                return Err(SqlError::canceled().into());
            }

            // Without pending output, the wait for input is safe to cancel.
            tokio::time::timeout(SILENCE_MAX, self.client.flush()).await.map_err(|_| timed_out())??;
            tokio::select! {
                biased;
                input = self.client.copy_input() => match input? {
                    CopyInput::Data(data) => self.take_feedback(&data).map_err(End::Fatal)?,
                    CopyInput::Done => return Ok(()),
                    CopyInput::Fail(_) => return Err(SqlError::canceled().into()),
                },
                () = sleep_until(keepalive_at) => {
                    if self.last_contact.elapsed() >= SILENCE_MAX {
                        return Err(timed_out().into());
                    }
                    self.confirm();
                    keepalive_at = Instant::now() + KEEPALIVE_EVERY;
                    self.push_keepalive()?;
                }
                batch = queue.recv() => match batch {
                    Some(batch) => self.push_batch(batch)?,
                    None => return Ok(()),
                },
            }
        }
    }
}

/// Streams until the client ends the stream, or an error occurs.
pub(super) async fn stream(
    client: &mut dyn Client,
    session: &Session,
    slot: &dyn OwnedSlot,
    mut decoder: Box<Decoder>,
    consumer: Consumer,
) -> Result<(), Abort> {
    client.begin_copy_both();
    let (progress, sent) = (slot.slot().progress, decoder.position());
    let is_subscriber = consumer == Consumer::ApplyWorker && !is_table_copy(&slot.slot().name);
    let mut connection = Connection {
        client,
        session,
        progress: Progress { has_subscriber: progress.has_subscriber || is_subscriber, ..progress },
        sent,
        unconfirmed: VecDeque::from_iter((sent > progress.confirmed).then_some(sent)),
        forgotten: 0,
        subscriber: is_subscriber.then(|| (slot.slot().database, Instant::now() + COPY_START_MAX)),
        reported: [0; 3],
        last_contact: Instant::now(),
    };

    // A failed decoder only closes the queue, because a send must not be interrupted.
    let (queue, batches) = mpsc::channel(1);
    let mut decoded = Ok(());
    let decode = async {
        let batcher = Batcher { messages: Vec::new(), bytes: 0, pause: POLL.0, queue };
        decoded = batcher.decode(&mut decoder, session).await.map(drop);
        std::future::pending::<Infallible>().await
    };
    let served = tokio::select! {
        biased;
        served = connection.serve(slot, batches) => served,
        never = decode => match never {},
    };

    let reported = slot.set_progress(Progress { stream: None, ..connection.progress });
    let finished = trandb_sql::decoding::finish_slot(session, slot).await;
    served?;
    finished.and(reported).and(decoded)?;
    connection.client.end_copy_out();
    connection.client.complete("COPY 0");
    connection.client.complete("START_REPLICATION");
    Ok(())
}

//! The write-ahead log's actor. Groups give their records to the log's writer, which makes a whole batch durable with one sync. While the
//! writer's queue is full, records wait in this actor, and later ones queue behind them.

use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use trandb_runtime::raft::LogSink;
use trandb_runtime::wal::{Done, Pinned, Record, Refused, WalError, Writer};

/// How long to wait before a full queue is tried again: about one sync.
const FULL_WAIT: Duration = Duration::from_millis(2);

/// A message to the log's actor.
pub(crate) enum WalMessage {
    /// Makes these records durable, after all earlier ones.
    Append(Vec<Record>, Done),
    /// Asks which groups pin segments that are more than this many behind the current one.
    PinnedBy(usize, RpcReplyPort<Vec<Pinned>>),
}

impl fmt::Debug for WalMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Append(records, _) => write!(f, "Append of {} records", records.len()),
            Self::PinnedBy(segments_behind, _) => write!(f, "PinnedBy {segments_behind} segments behind"),
        }
    }
}

impl ractor::Message for WalMessage {}

/// The log's writer, and how many batches wait for it in the actor.
#[derive(Clone)]
pub(crate) struct Log {
    writer: Writer,
    waiting: Arc<AtomicUsize>,
}

impl Log {
    pub(crate) fn new(writer: Writer) -> Self {
        Self { writer, waiting: Arc::default() }
    }
}

/// The actor. See the module.
pub(crate) struct WalActor;

impl Actor for WalActor {
    type Msg = WalMessage;
    type State = Log;
    type Arguments = Log;

    async fn pre_start(&self, _me: ActorRef<WalMessage>, log: Log) -> Result<Log, ActorProcessingErr> {
        Ok(log)
    }

    async fn handle(
        &self,
        _me: ActorRef<WalMessage>,
        message: WalMessage,
        log: &mut Log,
    ) -> Result<(), ActorProcessingErr> {
        let (mut records, mut done) = match message {
            WalMessage::Append(records, done) => (records, done),
            WalMessage::PinnedBy(segments_behind, reply) => {
                // In a separate task: the log answers between two batches, and appends must not wait for that.
                let writer = log.writer.clone();
                tokio::spawn(async move {
                    if let Ok(pinned) = writer.pinned_by(segments_behind).await {
                        let _ = reply.send(pinned);
                    }
                });
                return Ok(());
            }
        };
        // A full queue means that the disk is slower than the load. This mailbox then waits, and so do the groups, whose proposals in
        // flight are bounded.
        while let Err(refused) = log.writer.submit(records, done) {
            let Refused { full, records: given_back, done: callback } = refused;
            if !full {
                callback(Err(WalError::Closed));
                return Err("the write-ahead log's writer has stopped".into());
            }
            (records, done) = (given_back, callback);
            tokio::time::sleep(FULL_WAIT).await;
        }
        log.waiting.fetch_sub(1, Ordering::Release);
        Ok(())
    }
}

/// The groups' interface to the log. Records are written in the order of submission.
pub(crate) struct WalSink {
    actor: ActorRef<WalMessage>,
    log: Log,
}

impl WalSink {
    pub(crate) fn new(actor: ActorRef<WalMessage>, log: Log) -> Self {
        Self { actor, log }
    }

    /// Passes records to the writer if its queue has space and no batch is waiting; otherwise returns them.
    fn submit_now(&self, records: Vec<Record>, done: Done) -> Result<(), (Vec<Record>, Done)> {
        // An inline writer would call back before the groups are ready for the completion.
        if self.log.writer.is_inline() || self.log.waiting.load(Ordering::Acquire) > 0 {
            return Err((records, done));
        }
        self.log.writer.submit(records, done).map_err(|refused| (refused.records, refused.done))
    }
}

impl LogSink for WalSink {
    fn submit(&self, records: Vec<Record>, done: Done) {
        let Err((records, done)) = self.submit_now(records, done) else { return };
        self.log.waiting.fetch_add(1, Ordering::Relaxed);
        if let Err(ractor::MessagingErr::SendErr(WalMessage::Append(_, done))) =
            self.actor.cast(WalMessage::Append(records, done))
        {
            done(Err(WalError::Closed));
        }
    }
}

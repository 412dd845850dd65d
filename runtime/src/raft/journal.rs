//! One group's part of the node's write-ahead log: its durable Raft state and the locations of its entries.
//!
//! A journal outlives its group's actor, and holds all the state that a restarted actor needs.

use super::codec::{decode_payload, encode_payload};
use super::survivor::decode;
use super::witness;
use crate::fault::{Planted, is_planted};
use crate::wal::{self, Done, Location, RecordKind, RecoveredGroup, WalError, WalReader};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::oneshot;
use trandb_cluster::raft::{Archive, LogId, Membership, MembershipAt, Payload, Record, Vote};
use trandb_cluster::stored::StoredVote;
use trandb_cluster::{NodeId, PartitionId, wire};

/// The destination of all groups' records. Records become durable in the order of the calls.
pub trait LogSink: Send + Sync + 'static {
    /// Queues `records`; `done` is called exactly once.
    fn submit(&self, records: Vec<wal::Record>, done: Done);
}

/// The durable state of a group's log.
#[derive(Debug, Clone, Default)]
pub struct Stored {
    vote: StoredVote,
    committed: u64,
    base: MembershipAt,
    entries: BTreeMap<u64, (u64, Location)>,
}

impl Stored {
    fn recover(group: PartitionId, recovered: &RecoveredGroup) -> io::Result<Self> {
        let damaged = |error: io::Error| {
            io::Error::new(error.kind(), format!("the log of {group} is damaged: {error}"))
        };
        let vote = recovered.hard_state.as_ref().map(|bytes| decode(bytes)).transpose().map_err(damaged)?;
        let committed =
            recovered.committed.as_ref().map(|bytes| decode(bytes)).transpose().map_err(damaged)?;
        let base = recovered.purged.as_ref().map(|(_, bytes)| decode(bytes)).transpose().map_err(damaged)?;
        Ok(Self {
            vote: vote.unwrap_or_default(),
            committed: committed.unwrap_or_default(),
            base: base.unwrap_or_default(),
            entries: recovered.entries.clone(),
        })
    }

    /// Whether nothing was ever written.
    pub fn is_pristine(&self) -> bool {
        self.vote.vote == Vote::default() && self.entries.is_empty() && self.base == MembershipAt::default()
    }

    /// The replica's vote.
    pub fn vote(&self) -> Vote {
        self.vote.vote
    }

    /// Entries up to this index are known to be committed.
    pub fn committed(&self) -> u64 {
        self.committed
    }

    /// The last purged entry and its membership. Before the first checkpoint, that is the group's initial membership.
    pub fn base(&self) -> &MembershipAt {
        &self.base
    }

    /// The terms of all entries, in order.
    pub fn terms(&self) -> impl Iterator<Item = u64> {
        self.entries.values().map(|(term, _)| *term)
    }

    /// The term of a stored entry, or of the last purged one.
    pub fn term_at(&self, index: u64) -> Option<u64> {
        match index == self.base.id.index {
            true => Some(self.base.id.term),
            false => self.entries.get(&index).map(|(term, _)| *term),
        }
    }

    /// The membership at a checkpoint's last entry: `at`, unless a forced recovery has since made `me` the only voter.
    pub fn members_at(&self, me: NodeId, at: MembershipAt) -> MembershipAt {
        match self.vote.alone_since {
            Some(since) if at.id.index <= since => {
                MembershipAt { membership: Membership::of_voters([me]), ..at }
            }
            _ => at,
        }
    }

    fn note(&mut self, record: &Kept, location: Location) {
        match record {
            Kept::Entry(id) => {
                if id.index > self.base.id.index {
                    self.entries.split_off(&id.index);
                    self.entries.insert(id.index, (id.term, location));
                }
            }
            Kept::Vote(vote) => self.vote = *vote,
            Kept::Committed(index) => self.committed = *index,
            Kept::Purged(at) => {
                self.entries = self.entries.split_off(&(at.id.index + 1));
                self.base = at.clone();
            }
            Kept::Truncated(index) => drop(self.entries.split_off(&(index + 1))),
        }
    }
}

/// The part of a record that is kept in memory once it is durable.
enum Kept {
    Entry(LogId),
    Vote(StoredVote),
    Committed(u64),
    Purged(MembershipAt),
    Truncated(u64),
}

struct Shared {
    group: PartitionId,
    sink: Arc<dyn LogSink>,
    reader: WalReader,
    lz4_from: usize,
    stored: Mutex<Stored>,
    /// The last entry that was handed to the log.
    last: Mutex<LogId>,
}

/// See the module. Clones share it.
#[derive(Clone)]
pub struct Journal(Arc<Shared>);

impl Journal {
    /// A group's log as recovery found it, or an empty one. Commands of `lz4_from` bytes and more are compressed; zero compresses
    /// none.
    ///
    /// # Errors
    /// `InvalidData` when its vote, commit index or purge mark cannot be decoded.
    pub fn new(
        group: PartitionId,
        sink: Arc<dyn LogSink>,
        reader: WalReader,
        lz4_from: u64,
        recovered: Option<&RecoveredGroup>,
    ) -> io::Result<Self> {
        let stored = recovered.map(|recovered| Stored::recover(group, recovered)).transpose()?;
        let lz4_from =
            if lz4_from == 0 { usize::MAX } else { usize::try_from(lz4_from).unwrap_or(usize::MAX) };
        let stored = Mutex::new(stored.unwrap_or_default());
        Ok(Self(Arc::new(Shared { group, sink, reader, lz4_from, stored, last: Mutex::default() })))
    }

    /// The current durable state.
    pub fn stored(&self) -> Stored {
        self.lock().clone()
    }

    /// Waits until all submitted records are durable, including any that a failed actor left in flight.
    ///
    /// # Errors
    /// When the log has failed.
    pub async fn settled(&self) -> io::Result<()> {
        self.write_and_wait(Vec::new()).await
    }

    /// Writes records; `done` is called when they are durable or have failed, by the log's thread.
    pub fn write(&self, records: Vec<Record>, done: impl FnOnce(Result<(), WalError>) + Send + 'static) {
        let (mut kept, mut written) = (Vec::with_capacity(records.len()), Vec::with_capacity(records.len()));
        for record in records {
            self.encode(record, &mut kept, &mut written);
        }
        let shared = self.0.clone();
        let done = move |result: Result<Vec<Location>, WalError>| {
            let result = result.map(|locations| {
                let mut stored = shared.stored.lock().expect("no holder of the lock panics");
                for (record, location) in kept.iter().zip(locations) {
                    stored.note(record, location);
                }
            });
            done(result);
        };
        self.0.sink.submit(written, Box::new(done));
    }

    /// Writes records and waits until they are durable.
    ///
    /// # Errors
    /// When the log has failed.
    pub async fn write_and_wait(&self, records: Vec<Record>) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        // The caller may have stopped waiting.
        self.write(records, move |result| drop(sender.send(result)));
        let result = receiver.await.map_err(|_| io::Error::other("the write-ahead log has stopped"))?;
        result.map_err(io::Error::other)
    }

    fn encode(&self, record: Record, kept: &mut Vec<Kept>, out: &mut Vec<wal::Record>) {
        let group = self.0.group;
        let mut push = |kind, term, index, payload: Bytes, keep| {
            out.push(wal::Record { group, kind, term, index, payload });
            kept.push(keep);
        };
        match record {
            Record::Entry(id, payload) => {
                let before = std::mem::replace(&mut *self.0.last.lock().expect("no holder panics"), id);
                witness::appended(group, before, id, &payload);
                let payload = encode_payload(&payload, self.0.lz4_from);
                let payload = self.0.reader.sealed(group, id.term, id.index, payload);
                push(RecordKind::Entry, id.term, id.index, payload, Kept::Entry(id));
            }
            Record::Vote(_) if is_planted(Planted::ForgetVote) => {}
            Record::Vote(vote) => {
                let vote = StoredVote { vote, alone_since: self.lock().vote.alone_since };
                push(RecordKind::HardState, vote.vote.term, 0, wire::encode(&vote).into(), Kept::Vote(vote));
            }
            Record::Committed(index) => {
                push(RecordKind::Committed, 0, index, wire::encode(&index).into(), Kept::Committed(index));
            }
            Record::Restart(at) => {
                let LogId { term, index } = at.id;
                *self.0.last.lock().expect("no holder panics") = at.id;
                push(RecordKind::PurgedTo, term, index, wire::encode(&at).into(), Kept::Purged(at));
                push(RecordKind::TruncateAfter, term, index, Bytes::new(), Kept::Truncated(index));
            }
        }
    }

    /// Purges the entries up to and including `at`.
    pub fn purge(&self, at: MembershipAt) {
        let LogId { term, index } = at.id;
        let (group, payload) = (self.0.group, wire::encode(&at).into());
        let record = wal::Record { group, kind: RecordKind::PurgedTo, term, index, payload };
        let shared = self.0.clone();
        let done: Done = Box::new(move |result| {
            // An error can be ignored here, because a failed log stops the node.
            if let Ok(locations) = result {
                let mut stored = shared.stored.lock().expect("no holder of the lock panics");
                locations.into_iter().for_each(|location| stored.note(&Kept::Purged(at.clone()), location));
            }
        });
        self.0.sink.submit(vec![record], done);
    }

    /// Discards all state of the group, after its replica has left this node.
    ///
    /// # Errors
    /// When the log has failed.
    pub async fn drop_group(&self) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        let record = wal::Record {
            group: self.0.group,
            kind: RecordKind::Dropped,
            term: 0,
            index: 0,
            payload: Bytes::new(),
        };
        self.0.sink.submit(vec![record], Box::new(move |result| drop(sender.send(result))));
        let result = receiver.await.map_err(|_| io::Error::other("the write-ahead log has stopped"))?;
        result.map(drop).map_err(io::Error::other)
    }

    fn lock(&self) -> MutexGuard<'_, Stored> {
        self.0.stored.lock().expect("no holder of the lock panics")
    }
}

impl Archive for Journal {
    fn read(&self, id: LogId) -> Result<Payload, String> {
        let (found, alone_since) = {
            let stored = self.lock();
            (stored.entries.get(&id.index).copied(), stored.vote.alone_since)
        };
        let Some((_, location)) = found.filter(|(term, _)| *term == id.term) else {
            return Err(format!("{}: entry {id} is not in the log", self.0.group));
        };
        let record = self.0.reader.read(location).map_err(|error| error.to_string())?;
        if (record.group, record.index, record.term) != (self.0.group, id.index, id.term) {
            let found = LogId { term: record.term, index: record.index };
            return Err(format!("{location:?} holds entry {found} of {}, not {id}", record.group));
        }
        let payload = decode_payload(id, &record.payload).map_err(|error| error.to_string())?;
        // A membership change from before a forced recovery refers to lost members.
        let is_void = matches!(payload, Payload::Change(_)) && alone_since >= Some(id.index);
        Ok(if is_void { Payload::Blank } else { payload })
    }
}

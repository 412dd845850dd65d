//! Turns changes into messages, with their LSNs. A transaction without a published change sends nothing.

use super::order::Change;
use super::origins::Origin;
use super::published::{Image, PublishedTable};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::catalog::ObjectId;
use trandb_sql_catalog::catalog::publications::Operation;
use trandb_sql_catalog::row_version::checksum;
use trandb_sql_exec::kv::lsn;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::Result;
use trandb_sql_types::pgoutput::{Datum, Message, OldTuple, Relation, Tuple};

/// An encoded message of `pgoutput`.
#[derive(Debug)]
pub struct Decoded {
    /// None for the description of a table or a type.
    pub lsn: Option<u64>,
    /// The position of its transaction.
    pub at: u64,
    /// The message.
    pub data: Bytes,
}

impl Decoded {
    /// Whether it ends its transaction.
    pub fn is_commit(&self) -> bool {
        self.lsn == Some(lsn::end(self.at))
    }
}

/// Receives the messages of a [`Decoder`](super::Decoder), which waits meanwhile.
pub trait Sink: Send {
    /// Takes the next message.
    fn send(&mut self, message: Decoded) -> BoxFuture<'_, Result<()>>;
    /// Whether the decoder should return before the next transaction.
    fn is_full(&self) -> bool {
        false
    }
}

/// The ID of the transaction at a position. IDs below 3 are reserved.
pub(super) fn transaction_id(at: u64) -> u32 {
    checksum(&[&at.to_le_bytes()]).max(3)
}

/// The description of each table that the consumer has last received.
pub(super) type Described = BTreeMap<ObjectId, Arc<Relation>>;

/// The messages of one transaction.
pub(super) struct Output<'a> {
    sink: &'a mut dyn Sink,
    described: &'a mut Described,
    at: u64,
    time: i64,
    origin: Option<Origin>,
    count: u64,
    /// The latest change. Its LSN depends on whether another one follows.
    pending: Option<Message>,
    /// It inserts a row that the next change deletes, so it needs a lower LSN than a delete.
    is_transient: bool,
}

fn old_tuple(tuple: Tuple, relation: &Relation) -> OldTuple {
    if relation.replica_identity == b'f' { OldTuple::Full(tuple) } else { OldTuple::Key(tuple) }
}

/// The old row of an update, unless the new one has the same key.
fn replaced_tuple(old: Image, new: &Image) -> Result<Option<OldTuple>> {
    let (relation, mut tuple) = (&new.table.keyed_relation, old.tuple);
    if old.table.places != new.table.places {
        let mut by_place: BTreeMap<_, _> = old.table.places.iter().copied().zip(tuple).collect();
        let datum = |place: Option<usize>| match place {
            Some(place) => by_place.remove(&place).map_or_else(|| new.table.missing_datum(place), Ok),
            None => Ok(Datum::Null),
        };
        tuple = new.table.sent_places(false).map(datum).collect::<Result<_>>()?;
    }
    let mut columns = relation.columns.iter().zip(tuple.iter().zip(&new.tuple));
    let is_needed =
        relation.replica_identity == b'f' || columns.any(|(column, (old, new))| column.key && old != new);
    Ok(is_needed.then(|| old_tuple(tuple, relation)))
}

impl<'a> Output<'a> {
    pub(super) fn new(
        sink: &'a mut dyn Sink,
        described: &'a mut Described,
        at: u64,
        time: i64,
        origin: Option<Origin>,
    ) -> Self {
        Self { sink, described, at, time, origin, count: 0, pending: None, is_transient: false }
    }

    async fn send(&mut self, lsn: Option<u64>, message: Message) -> Result<()> {
        let mut data = Vec::new();
        message.encode(&mut data);
        drop(message);
        reserve(data.len())?;
        self.sink.send(Decoded { lsn, at: self.at, data: data.into() }).await
    }

    /// Sends the message that precedes a new change.
    async fn begin_change(&mut self) -> Result<()> {
        let (at, time) = (self.at, self.time);
        self.count += 1;
        let (position, message) = match self.pending.take() {
            None => (
                lsn::begin(at),
                Message::Begin { commit_lsn: lsn::commit(at), time, xid: transaction_id(at) },
            ),
            Some(message) if self.is_transient => (lsn::begin(at), message),
            Some(message) => {
                let is_removal = matches!(message, Message::Delete { .. } | Message::Truncate { .. });
                (lsn::change(at, self.count, is_removal), message)
            }
        };
        self.send(Some(position), message).await?;
        if let Some(origin) = self.origin.as_ref().filter(|_| self.count == 1) {
            let message = Message::Origin { commit_lsn: origin.lsn, name: origin.name.clone() };
            self.send(Some(position), message).await?;
        }
        Ok(())
    }

    fn check_origin(&self, published: &PublishedTable) -> Result<()> {
        self.origin.as_ref().map_or(Ok(()), |origin| origin.check(published.table.id))
    }

    async fn describe(&mut self, table: &PublishedTable, relation: &Arc<Relation>) -> Result<()> {
        if self.described.insert(relation.oid, relation.clone()).as_ref() != Some(relation) {
            for message in &table.types {
                self.send(None, message.clone()).await?;
            }
            self.send(None, Message::Relation(Relation::clone(relation))).await?;
        }
        Ok(())
    }

    /// One message names all tables, because foreign keys may relate them.
    pub(super) async fn truncate(&mut self, tables: &[Arc<PublishedTable>]) -> Result<()> {
        if tables.is_empty() {
            return Ok(());
        }
        tables.iter().try_for_each(|table| self.check_origin(table))?;
        self.begin_change().await?;
        for table in tables {
            self.describe(table, &table.relation).await?;
        }
        self.pending = Some(Message::Truncate {
            relations: tables.iter().map(|published| published.relation.oid).collect(),
            cascade: tables.iter().all(|published| published.table.storage_origin.cascade),
            restart_identity: tables.iter().all(|published| published.table.storage_origin.restarts_identity),
        });
        Ok(())
    }

    pub(super) async fn change(&mut self, Change { old, new }: Change) -> Result<()> {
        let Some(table) = new.as_ref().or(old.as_ref()).map(|image| image.table.clone()) else {
            return Ok(());
        };
        self.check_origin(&table)?;
        self.begin_change().await?;
        self.describe(&table, if old.is_some() { &table.keyed_relation } else { &table.relation }).await?;

        let relation = table.relation.oid;
        self.is_transient = new
            .as_ref()
            .is_some_and(|new| new.is_transient && matches!(new.is_published(Operation::Delete), Ok(true)));
        self.pending = match (old, new) {
            (Some(old), Some(new)) => {
                Some(Message::Update { relation, old: replaced_tuple(old, &new)?, new: new.tuple })
            }
            (Some(old), None) => {
                Some(Message::Delete { relation, old: old_tuple(old.tuple, &table.keyed_relation) })
            }
            (None, new) => new.map(|new| Message::Insert { relation, new: new.tuple }),
        };
        Ok(())
    }

    pub(super) async fn commit(mut self) -> Result<()> {
        let Some(last) = self.pending.take() else { return Ok(()) };
        let (commit_lsn, end_lsn, time) = (lsn::commit(self.at), lsn::end(self.at), self.time);
        self.send(Some(lsn::last_change(self.at)), last).await?;
        self.send(Some(end_lsn), Message::Commit { commit_lsn, end_lsn, time }).await
    }
}

//! Turns changes into messages, with their LSNs. A transaction without a published change sends nothing.

use super::origins::Origin;
use super::published::PublishedTable;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_catalog::row_version::checksum;
use trandb_sql_exec::kv::lsn;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::Result;
use trandb_sql_types::pgoutput::{Message, Relation};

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
    pub(super) at: u64,
    time: i64,
    origin: Option<Origin>,
    has_begun: bool,
}

impl<'a> Output<'a> {
    pub(super) fn new(
        sink: &'a mut dyn Sink,
        described: &'a mut Described,
        at: u64,
        time: i64,
        origin: Option<Origin>,
    ) -> Self {
        Self { sink, described, at, time, origin, has_begun: false }
    }

    pub(super) async fn send(&mut self, lsn: Option<u64>, message: Message) -> Result<()> {
        let mut data = Vec::new();
        message.encode(&mut data);
        drop(message);
        reserve(data.len())?;
        self.sink.send(Decoded { lsn, at: self.at, data: data.into() }).await
    }

    /// Begins the transaction, unless it has begun. As in PostgreSQL, that has the LSN of its first change.
    pub(super) async fn begin(&mut self, lsn: u64) -> Result<()> {
        if std::mem::replace(&mut self.has_begun, true) {
            return Ok(());
        }
        let (commit_lsn, time, xid) = (lsn::commit(self.at), self.time, transaction_id(self.at));
        self.send(Some(lsn), Message::Begin { commit_lsn, time, xid }).await?;
        match &self.origin {
            Some(Origin { name, lsn: commit_lsn, .. }) => {
                self.send(Some(lsn), Message::Origin { commit_lsn: *commit_lsn, name: name.clone() }).await
            }
            None => Ok(()),
        }
    }

    fn check_origin(&self, published: &PublishedTable) -> Result<()> {
        self.origin.as_ref().map_or(Ok(()), |origin| origin.check(published.table.id))
    }

    /// Has a table described again before its next change.
    pub(super) fn forget_description(&mut self, table: ObjectId) {
        self.described.remove(&table);
    }

    async fn describe(&mut self, table: &PublishedTable, relation: &Arc<Relation>) -> Result<()> {
        let known = self.described.insert(relation.oid, relation.clone());
        if known.is_none_or(|known| !Arc::ptr_eq(&known, relation) && known != *relation) {
            for message in &table.types {
                self.send(None, message.clone()).await?;
            }
            self.send(None, Message::Relation(Relation::clone(relation))).await?;
        }
        Ok(())
    }

    /// Sends what precedes the change of a row.
    pub(super) async fn prepare_row(
        &mut self,
        lsn: u64,
        table: &PublishedTable,
        has_old: bool,
    ) -> Result<()> {
        self.check_origin(table)?;
        self.begin(lsn).await?;
        self.describe(table, if has_old { &table.keyed_relation } else { &table.relation }).await
    }

    /// Sends what precedes a truncation, and returns whether there is one. One message names all tables, because foreign keys may relate them.
    pub(super) async fn prepare_truncate(
        &mut self,
        lsn: u64,
        tables: &[Arc<PublishedTable>],
    ) -> Result<bool> {
        tables.iter().try_for_each(|table| self.check_origin(table))?;
        for table in tables {
            self.prepare_row(lsn, table, false).await?;
        }
        Ok(!tables.is_empty())
    }

    pub(super) async fn commit(mut self) -> Result<()> {
        let (commit_lsn, end_lsn, time) = (lsn::commit(self.at), lsn::end(self.at), self.time);
        match self.has_begun {
            true => self.send(Some(end_lsn), Message::Commit { commit_lsn, end_lsn, time }).await,
            false => Ok(()),
        }
    }
}

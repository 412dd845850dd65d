//! Turns net changes into messages. They share the few LSNs of their commit's timestamp.

use super::image::Image;
use super::order::Change;
use crate::decoding::output::Output;
use crate::decoding::published::PublishedTable;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::publications::Operation;
use trandb_sql_exec::kv::lsn;
use trandb_sql_types::error::Result;
use trandb_sql_types::pgoutput::{Datum, Message, OldTuple};

/// The messages of one transaction.
pub(super) struct NetOutput<'a> {
    output: Output<'a>,
    count: u64,
    /// The latest change. Its LSN depends on whether another one follows.
    pending: Option<Message>,
    /// The pending change inserts a row that the next one deletes, so it needs a lower LSN than a delete.
    is_transient: bool,
}

/// The old row of an update, unless the new one has the same key.
fn replaced_tuple(old: Image, new: &Image) -> Result<Option<OldTuple>> {
    let mut tuple = old.tuple;
    if old.table.places != new.table.places {
        let mut by_place: BTreeMap<_, _> = old.table.places.iter().copied().zip(tuple).collect();
        let datum = |place: Option<usize>| match place {
            Some(place) => by_place.remove(&place).map_or_else(|| new.table.missing_datum(place), Ok),
            None => Ok(Datum::Null),
        };
        tuple = new.table.sent_places(false).map(datum).collect::<Result<_>>()?;
    }
    Ok(new.table.replaced(tuple, &new.tuple))
}

impl<'a> NetOutput<'a> {
    pub(super) fn new(output: Output<'a>) -> Self {
        Self { output, count: 0, pending: None, is_transient: false }
    }

    /// Sends the change that precedes a new one, and returns the LSN of the transaction's beginning.
    ///
    /// Neighbors get different LSNs, because a consumer that resumes skips to the first LSN after its own. A row's delete precedes its
    /// insert in LSN order too.
    async fn send_pending(&mut self) -> Result<u64> {
        let begin = lsn::begin(self.output.at);
        self.count += 1;
        if let Some(message) = self.pending.take() {
            let offset = match message {
                _ if self.is_transient => 0,
                Message::Delete { .. } | Message::Truncate { .. } => 1 + self.count % 2,
                _ => 3 + self.count % 2,
            };
            self.output.send(Some(begin + offset), message).await?;
        }
        Ok(begin)
    }

    pub(super) async fn truncate(&mut self, tables: &[Arc<PublishedTable>]) -> Result<()> {
        if tables.is_empty() {
            return Ok(());
        }
        let begin = self.send_pending().await?;
        self.output.prepare_truncate(begin, tables).await?;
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
        let begin = self.send_pending().await?;
        self.output.prepare_row(begin, &table, old.is_some()).await?;

        let relation = table.relation.oid;
        self.is_transient = new
            .as_ref()
            .is_some_and(|new| new.is_transient && matches!(new.is_published(Operation::Delete), Ok(true)));
        self.pending = match (old, new) {
            (Some(old), Some(new)) => {
                Some(Message::Update { relation, old: replaced_tuple(old, &new)?, new: new.tuple })
            }
            (Some(old), None) => Some(Message::Delete { relation, old: table.old_tuple(old.tuple) }),
            (None, new) => new.map(|new| Message::Insert { relation, new: new.tuple }),
        };
        Ok(())
    }

    pub(super) async fn commit(mut self) -> Result<()> {
        if let Some(last) = self.pending.take() {
            self.output.send(Some(lsn::change(self.output.at, 0)), last).await?;
        }
        self.output.commit().await
    }
}

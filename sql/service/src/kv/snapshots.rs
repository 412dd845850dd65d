//! The snapshots of nested statements and cursors at `READ COMMITTED`.
//!
//! The coordinator has one statement snapshot. When a function's statement replaces it, the calling statement goes on reading the
//! committed rows of its own timestamp directly, overlaid with the transaction's writes.

use super::autocommit::Autocommit;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_cluster::Timestamp;
use trandb_cluster::limits::SCAN_PAGE_ENTRIES_MAX;
use trandb_sql::kv::KvTransaction;
use trandb_sql::store::{Page, Range, Reading, Values};
use trandb_sql::{Result, SqlError};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StatementSnapshot {
    /// The statement has not read yet.
    Pending,
    /// It is the coordinator's.
    Current,
    Past(Timestamp),
}

/// The snapshot of each nesting level.
#[derive(Default)]
pub(super) struct Snapshots {
    /// Those after the last one are pending.
    levels: Vec<StatementSnapshot>,
    pub(super) level: usize,
    /// Those of cursors, by slot.
    saved: BTreeMap<usize, Timestamp>,
}

impl Snapshots {
    pub(super) fn get(&self) -> StatementSnapshot {
        self.levels.get(self.level).copied().unwrap_or(StatementSnapshot::Pending)
    }

    pub(super) fn begin_statement(&mut self) {
        self.levels.truncate(self.level);
    }

    pub(super) fn is_current_in_use(&self) -> bool {
        self.levels.contains(&StatementSnapshot::Current)
    }

    /// The coordinator's snapshot, of this timestamp, is about to be replaced.
    pub(super) fn pin(&mut self, at: Timestamp) {
        self.replace(StatementSnapshot::Current, StatementSnapshot::Past(at));
    }

    /// The coordinator has taken a snapshot. It also serves the enclosing statements that have not read yet.
    pub(super) fn taken(&mut self) {
        self.levels.resize(self.levels.len().max(self.level + 1), StatementSnapshot::Pending);
        self.replace(StatementSnapshot::Pending, StatementSnapshot::Current);
    }

    pub(super) fn save(&mut self, slot: usize, at: Timestamp) {
        self.saved.insert(slot, at);
    }

    /// Makes a saved snapshot that of the current level.
    pub(super) fn restore(&mut self, slot: usize) -> Result<()> {
        let at = *self.saved.get(&slot).ok_or_else(|| SqlError::internal("a cursor has no snapshot"))?;
        self.levels.resize(self.level, StatementSnapshot::Pending);
        self.levels.push(StatementSnapshot::Past(at));
        Ok(())
    }

    fn replace(&mut self, old: StatementSnapshot, new: StatementSnapshot) {
        self.levels.iter_mut().filter(|level| **level == old).for_each(|level| *level = new);
    }
}

/// A transaction whose own writes can be read, whatever snapshot its other reads have.
pub(super) trait OwnWrites: KvTransaction {
    /// The values of keys that it has written.
    fn own_values<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
    ) -> BoxFuture<'a, Result<Values>>;
}

/// Reads at a past snapshot.
pub(super) struct Past<'a> {
    pub(super) committed: Autocommit,
    /// The transaction, if it has written to the keyspace.
    pub(super) own: Option<&'a mut dyn OwnWrites>,
}

impl Past<'_> {
    /// The transaction's writes in a range.
    async fn writes(
        &mut self,
        keyspace: &Arc<str>,
        start: Bytes,
        end: Option<Bytes>,
    ) -> Result<Vec<(Bytes, Option<Bytes>)>> {
        let (mut next, mut writes) = (Some(start), Vec::new());
        while let (Some(start), Some(own)) = (next, &mut self.own) {
            let range = Range {
                keyspace: keyspace.clone(),
                start,
                end: end.clone(),
                limit: SCAN_PAGE_ENTRIES_MAX,
                how: Reading::Current,
            };
            let page = own.written(range).await?;
            let keys: Vec<Bytes> = page.entries.into_iter().map(|(key, _)| key).collect();
            if !keys.is_empty() {
                writes.extend(keys.iter().cloned().zip(own.own_values(keyspace, &keys).await?));
            }
            next = page.next.filter(|next| end.as_ref().is_none_or(|end| next < end));
        }
        Ok(writes)
    }

    pub(super) async fn get_all(mut self, keyspace: &Arc<str>, keys: Vec<Bytes>) -> Result<Values> {
        let mut values = self.committed.get_all(keyspace, keys.clone(), Reading::Snapshot).await?;
        for (key, value) in keys.into_iter().zip(&mut values) {
            let end = [&key[..], &[0]].concat().into();
            if let Some((_, own)) = self.writes(keyspace, key, Some(end)).await?.pop() {
                *value = own;
            }
        }
        Ok(values)
    }

    pub(super) async fn scan(mut self, range: Range, is_reverse: bool) -> Result<Page> {
        let page = if is_reverse {
            self.committed.scan_reverse(range.clone())
        } else {
            self.committed.scan(range.clone())
        }
        .await?;
        let (start, end) = page.bounds(&range, is_reverse);
        Ok(page.overlaid(self.writes(&range.keyspace, start, end).await?.into_iter(), is_reverse))
    }
}

//! Bulk ingest: rows for a keyspace that this transaction has created go directly to their partitions, without buffering, locks or intents.
//!
//! No other session can name such a keyspace before the catalog change commits, and it is dropped if the transaction aborts. So the commit of
//! the catalog publishes all of its rows at once, and a load of any size takes bounded memory.
//!
//! The first write decides. A large batch starts ingest; a small one makes the keyspace an ordinary one, whose writes cost no sync each.
//! After a savepoint, ingest keeps an undo log of the values that it overwrites.
//!
//! Writes that cannot be refused are deferred to a [`SortedLoad`], which ends with the statement, or before the keyspace is read. That includes
//! new keys above all earlier ones. Other writes are sent at once.
//!
//! The rows have timestamps before the commit. `Table::is_ingested` keeps a snapshot from in between from reading part of them.

use super::loads::{Loads, in_same_keyspace, interrupted};
use crate::database::{Database, SnapshotReader, SortedLoad};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::encoding::LARGE_VALUES;
use trandb_sql_catalog::store::{KeyspaceName, Mutation, Page, Range, ReadScope, Values};
use trandb_sql_types::error::{Result, SqlError, state};

/// A first batch with so many bytes starts ingest, however few its writes are.
const BULK_BYTES: usize = 1 << 20;

/// The size of a key, and of a whole write, that can be deferred. A larger one may exceed a limit, which must be reported at once.
const DEFERRED_BYTES_MAX: (usize, usize) = (8 << 10, 1 << 20);

/// The size of the undo log, with an allowance for each entry.
const UNDO_BYTES_MAX: usize = 1 << 30;
const UNDO_ENTRY_BYTES: usize = 96;

/// Writes that a rollback undoes at once.
const UNDO_BATCH: usize = 1024;

/// A keyspace that the transaction has created, and has not written in the ordinary way.
struct Private {
    is_ingested: bool,
    /// The savepoints that are older than the keyspace. Rolling back to one of them drops it.
    savepoints: usize,
    /// No written key is above this, except those of large values. None after a load that the transaction has handed out.
    highest_key: Option<Vec<u8>>,
}

impl Private {
    /// Whether a key is known to be above all that were written.
    fn is_beyond(&self, key: &[u8]) -> bool {
        self.highest_key.as_deref().is_some_and(|highest| highest < key) && !key.starts_with(LARGE_VALUES)
    }
}

/// A keyspace, and whether its large values are meant instead of its other keys.
type Region = (KeyspaceName, bool);

fn region_of(put: &Mutation) -> Region {
    (put.keyspace.clone(), put.key.starts_with(LARGE_VALUES))
}

/// A batch of writes, grouped by write path. A write that can be rejected keeps its position in the batch.
pub(super) struct Split {
    /// The writes that go to the coordinator.
    pub(super) ordinary: (Vec<usize>, Vec<Mutation>),
    direct: (Vec<usize>, Vec<Mutation>),
    deferred: Vec<Mutation>,
    immediate: BTreeSet<Region>,
}

/// See the [module](self).
pub(super) struct BulkIngest {
    database: Arc<dyn Database>,
    private: BTreeMap<KeyspaceName, Private>,
    pub(super) loads: Loads,
    /// Writes that restore the earlier values, oldest first.
    undo: Vec<Mutation>,
    undo_bytes: usize,
    /// The length of the undo log at each savepoint.
    savepoints: Vec<usize>,
    /// The next batch of writes begins a large load, whatever its own size.
    expects_bulk: bool,
    /// The outcome of a direct write is unknown, so the transaction must not commit.
    is_broken: bool,
}

impl BulkIngest {
    /// For a transaction with so many savepoints.
    pub(super) fn new(database: Arc<dyn Database>, statement_bytes_max: usize, savepoints: usize) -> Self {
        Self {
            loads: Loads::new(database.clone(), statement_bytes_max),
            database,
            private: BTreeMap::new(),
            undo: Vec::new(),
            undo_bytes: 0,
            savepoints: vec![0; savepoints],
            expects_bulk: false,
            is_broken: false,
        }
    }

    /// Takes over a keyspace that the transaction has just created.
    pub(super) fn add(&mut self, keyspace: KeyspaceName) {
        let private =
            Private { is_ingested: false, savepoints: self.savepoints.len(), highest_key: Some(Vec::new()) };
        self.private.insert(keyspace, private);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.private.is_empty()
    }

    pub(super) fn contains(&self, keyspace: &str) -> bool {
        self.private.contains_key(keyspace)
    }

    pub(super) fn has_ingested(&self, keyspace: &str) -> bool {
        self.private.get(keyspace).is_some_and(|private| private.is_ingested)
    }

    pub(super) fn expect_bulk(&mut self) {
        self.expects_bulk = !self.private.is_empty();
    }

    pub(super) fn begin_load(&mut self, keyspace: &KeyspaceName, duplicate: &SqlError) -> Option<SortedLoad> {
        let private = self.private.get_mut(keyspace).filter(|private| !private.is_ingested)?;
        if private.savepoints < self.savepoints.len() {
            return None;
        }
        (private.is_ingested, private.highest_key) = (true, None);
        Some(self.loads.create(keyspace, duplicate.clone()))
    }

    /// Reads the present state of a private keyspace. None if that is still empty.
    async fn reader(&mut self, keyspace: &str) -> Result<Option<Box<dyn SnapshotReader>>> {
        if !self.has_ingested(keyspace) {
            return Ok(None);
        }
        self.loads.flush(keyspace).await?;
        self.database.reader(ReadScope::Key, None).map(Some)
    }

    pub(super) async fn get_all(&mut self, keyspace: &str, keys: &[Bytes]) -> Result<Values> {
        if self.private.get(keyspace).is_some_and(|private| keys.iter().all(|key| private.is_beyond(key))) {
            return Ok(vec![None; keys.len()]);
        }
        match self.reader(keyspace).await? {
            Some(mut reader) => reader.get_all(keyspace, keys).await,
            None => Ok(vec![None; keys.len()]),
        }
    }

    pub(super) async fn scan(&mut self, range: Range, is_reverse: bool) -> Result<Page> {
        let Some(mut reader) = self.reader(&range.keyspace).await? else { return Ok(Page::default()) };
        reader.scan(range, is_reverse).await
    }

    /// The first page of each range of one keyspace.
    pub(super) async fn scan_all(&mut self, keyspace: &str, ranges: Vec<Range>) -> Result<Vec<Page>> {
        match self.reader(keyspace).await? {
            Some(mut reader) => reader.scan_all(ranges).await,
            None => Ok(ranges.iter().map(|_| Page::default()).collect()),
        }
    }

    /// Decides how the keyspaces are written that this batch is the first to write.
    fn classify(&mut self, mutations: &[Mutation]) {
        let is_bulk = std::mem::take(&mut self.expects_bulk)
            || mutations.len() >= self.database.bulk_rows()
            || mutations.iter().map(Mutation::bytes).sum::<usize>() >= BULK_BYTES;
        for Mutation { keyspace, .. } in mutations.chunk_by(in_same_keyspace).filter_map(<[Mutation]>::first)
        {
            match self.private.get_mut(keyspace).filter(|private| !private.is_ingested) {
                Some(private) if is_bulk && private.savepoints >= self.savepoints.len() => {
                    private.is_ingested = true
                }
                Some(_) => _ = self.private.remove(keyspace),
                None => {}
            }
        }
    }

    /// The regions that these puts write at once: one of their puts may be refused, or undone, or is a delete.
    fn immediate_regions(&mut self, mutations: &[Mutation]) -> BTreeSet<Region> {
        let mut immediate = BTreeSet::new();
        for same in mutations.chunk_by(in_same_keyspace) {
            let Some(private) = self.private.get_mut(&same[0].keyspace) else { continue };
            let can_defer = private.savepoints >= self.savepoints.len();
            for put in same {
                let is_absent = private.is_beyond(&put.key);
                if let Some(highest) = private.highest_key.as_mut().filter(|_| is_absent) {
                    put.key[..].clone_into(highest);
                }
                let is_plain = put.value.is_some() && (is_absent || !put.is_new);
                let is_small = put.key.len() <= DEFERRED_BYTES_MAX.0 && put.bytes() <= DEFERRED_BYTES_MAX.1;
                if !(can_defer && is_plain && is_small) {
                    immediate.insert(region_of(put));
                }
            }
        }
        immediate
    }

    /// Sorts a batch by how its writes are stored.
    pub(super) fn split(&mut self, mutations: Vec<Mutation>) -> Split {
        self.classify(&mutations);
        let immediate = self.immediate_regions(&mutations);
        let is_private = |same: &[Mutation]| self.private.contains_key(&same[0].keyspace);
        let (mut ordinary, mut direct, mut deferred) =
            ((Vec::new(), Vec::new()), (Vec::new(), Vec::new()), Vec::new());
        if immediate.is_empty() && mutations.chunk_by(in_same_keyspace).all(is_private) {
            deferred = mutations;
        } else {
            for (position, put) in mutations.into_iter().enumerate() {
                if !self.private.contains_key(&put.keyspace) {
                    ordinary.extend([(position, put)]);
                } else if immediate.contains(&region_of(&put)) {
                    direct.extend([(position, put)]);
                } else {
                    deferred.push(put);
                }
            }
        }
        Split { ordinary, direct, deferred, immediate }
    }

    /// Stores the writes of a batch to private keyspaces. Returns the position of the first that was refused.
    pub(super) async fn write(
        &mut self,
        Split { direct: (positions, direct), deferred, immediate, .. }: Split,
    ) -> Result<Option<usize>> {
        if !deferred.is_empty() {
            self.loads.write(deferred).await?;
        }
        for (keyspace, _) in &immediate {
            self.loads.flush(keyspace).await?;
        }
        self.log_undo(&direct).await?;
        Ok(positions.get(self.write_direct(direct).await?).copied())
    }

    async fn log_undo(&mut self, mutations: &[Mutation]) -> Result<()> {
        let mut keys = BTreeMap::<KeyspaceName, Vec<Bytes>>::new();
        for put in
            mutations.iter().filter(|put| self.private[&put.keyspace].savepoints < self.savepoints.len())
        {
            keys.entry(put.keyspace.clone()).or_default().push(put.key.clone());
        }
        for (keyspace, keys) in keys {
            let values = self.get_all(&keyspace, &keys).await?;
            for (key, value) in keys.into_iter().zip(values) {
                let put = Mutation::new(keyspace.clone(), key, value, false);
                self.undo_bytes += put.bytes() + UNDO_ENTRY_BYTES;
                self.undo.push(put);
            }
        }
        if self.undo_bytes > UNDO_BYTES_MAX {
            let message =
                "the transaction has changed more than 1 GiB of newly loaded rows after a savepoint";
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok(())
    }

    async fn write_direct(&mut self, mutations: Vec<Mutation>) -> Result<usize> {
        if mutations.is_empty() {
            return Ok(0);
        }
        // It stays broken if this future is dropped.
        if std::mem::replace(&mut self.is_broken, true) {
            return Err(interrupted());
        }
        let result = self.database.ingest(mutations).await;
        self.is_broken = result.as_ref().is_err_and(SqlError::is_open);
        if self.is_broken { Err(interrupted()) } else { result }
    }

    /// Removes the undo log from that position on.
    fn take_undo(&mut self, from: usize) -> Vec<Mutation> {
        let entries = self.undo.split_off(from);
        self.undo_bytes -= entries.iter().map(|put| put.bytes() + UNDO_ENTRY_BYTES).sum::<usize>();
        entries
    }

    pub(super) async fn set_savepoints(&mut self, count: usize) -> Result<()> {
        if count > self.savepoints.len() {
            self.loads.flush_all().await?;
        }
        self.savepoints.resize(count, self.undo.len());
        self.private.values_mut().for_each(|private| private.savepoints = private.savepoints.min(count));
        if count == 0 {
            self.take_undo(0);
        }
        Ok(())
    }

    /// Makes all writes durable. Fails if any may be lost.
    pub(super) async fn prepare_commit(&mut self) -> Result<()> {
        if self.is_broken { Err(interrupted()) } else { self.loads.flush_all().await }
    }

    pub(super) async fn roll_back(&mut self) -> Result<()> {
        let Some(&mark) = self.savepoints.last() else { return Ok(()) };
        let (private, savepoints) = (&self.private, self.savepoints.len());
        self.loads.discard(|keyspace| {
            private.get(keyspace).is_some_and(|private| private.savepoints >= savepoints)
        });
        while self.undo.len() > mark {
            let from = mark.max(self.undo.len().saturating_sub(UNDO_BATCH));
            // A batch is written in any order, so each key gets only its oldest value.
            let by_key = self.undo[from..]
                .iter()
                .rev()
                .map(|put| ((put.keyspace.clone(), put.key.clone()), put.clone()));
            let oldest: BTreeMap<_, _> = by_key.collect();
            self.write_direct(oldest.into_values().collect()).await?;
            self.take_undo(from);
        }
        Ok(())
    }
}

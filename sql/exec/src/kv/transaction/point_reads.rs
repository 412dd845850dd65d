//! The rows that a transaction has read by key. Such a read may have no timestamp, so a later change is detected by the value's hash.

use super::SqlTransaction;
use crate::lazy::LazySet;
use bytes::Bytes;
use trandb_sql_catalog::encoding::LARGE_VALUES;
use trandb_sql_catalog::store::{CATALOG, KeyspaceName, Range, ReadMode, is_temporary};
use trandb_sql_types::error::Result;
use xxhash_rust::xxh3::xxh3_64;

/// Beyond this many keys, a keyspace counts as scanned instead.
const KEYS_MAX: usize = 1024;

/// The first allocation has room for so many keys of this size, which is enough for most transactions.
const USUAL_KEYS: usize = 32;
const USUAL_KEY_BYTES: usize = 16;

#[derive(Default)]
pub(super) struct PointReads {
    /// The keyspace of each read, the position of its key in `keys`, and the hash of its value.
    values: Vec<(KeyspaceName, std::ops::Range<usize>, Option<u64>)>,
    keys: Vec<u8>,
    scanned: LazySet<KeyspaceName>,
}

impl PointReads {
    pub(super) fn len(&self) -> usize {
        self.values.len()
    }

    pub(super) fn has_room_for(&self, count: usize) -> bool {
        self.values.len() + count <= KEYS_MAX
    }

    pub(super) fn note(&mut self, keyspace: &KeyspaceName, key: &[u8], value: Option<&[u8]>) {
        if key.starts_with(LARGE_VALUES) {
            return;
        }
        let start = self.keys.len();
        if start == 0 {
            self.keys.reserve(USUAL_KEYS * USUAL_KEY_BYTES);
            self.values.reserve(USUAL_KEYS);
        }
        self.keys.extend_from_slice(key);
        self.values.push((keyspace.clone(), start..self.keys.len(), value.map(xxh3_64)));
    }

    /// Forgets all but the first reads.
    pub(super) fn truncate(&mut self, count: usize) {
        self.values.truncate(count);
        self.keys.truncate(self.values.last().map_or(0, |(_, key, _)| key.end));
    }
}

impl SqlTransaction {
    /// Whether [`Self::note_reads`] wants such a read.
    #[inline]
    pub(super) fn tracks_reads(&self, keyspace: &KeyspaceName, read_mode: ReadMode) -> bool {
        self.session.is_some()
            && !self.has_one_statement
            && read_mode == ReadMode::Snapshot
            && &**keyspace != CATALOG
            && !is_temporary(keyspace)
            && !self.point_reads.scanned.contains(keyspace)
    }

    pub(super) async fn note_reads(
        &mut self,
        keyspace: &KeyspaceName,
        keys: &[Bytes],
        values: &[Option<Bytes>],
    ) -> Result<()> {
        let reads = &mut self.point_reads;
        let is_full = !reads.has_room_for(keys.len());
        // Only a read of one key can lack a snapshot.
        if !is_full || keys.len() == 1 {
            keys.iter().zip(values).for_each(|(key, value)| reads.note(keyspace, key, value.as_deref()));
        }
        if is_full {
            reads.scanned.insert(keyspace.clone());
            Box::pin(self.destinations.kv.observe(keyspace)).await?;
        }
        Ok(())
    }

    /// After a rollback to a savepoint, a value may be one that the transaction itself had written.
    pub(super) fn forget_own_reads(&mut self) {
        self.point_reads.values.retain(|(keyspace, ..)| !self.written.contains(keyspace));
        self.point_reads.truncate(self.point_reads.len());
    }

    /// Whether another transaction has changed one of the keys that this one has read in a keyspace.
    pub async fn has_outdated_reads(&mut self, keyspace: &KeyspaceName) -> Result<bool> {
        let reads = self.point_reads.values.iter().filter(|(read, ..)| read == keyspace);
        let (keys, seen): (Vec<Bytes>, Vec<_>) = reads
            .map(|(_, key, hash)| (Bytes::copy_from_slice(&self.point_reads.keys[key.clone()]), *hash))
            .unzip();
        if keys.is_empty() {
            return Ok(false);
        }
        self.read_latest(true).await?;
        let current = self.get_all(keyspace, &keys, ReadMode::Current).await;
        self.read_latest(false).await?;
        for ((key, _), _) in keys
            .into_iter()
            .zip(seen)
            .zip(current?)
            .filter(|((_, seen), now)| *seen != now.as_deref().map(xxh3_64))
        {
            let end = Some([&key[..], &[0]].concat().into());
            let own = Range {
                keyspace: keyspace.clone(),
                start: key,
                end,
                limit: 1,
                read_mode: ReadMode::Snapshot,
            };
            if self.written(own).await?.entries.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

//! The rows that a transaction has read by key. Such a read may have no timestamp, so a later change is detected by the value's hash.

use super::SqlTransaction;
use crate::lazy::LazySet;
use bytes::Bytes;
use std::sync::Arc;
use trandb_sql_catalog::encoding::LARGE_VALUES;
use trandb_sql_catalog::store::{CATALOG, Range, ReadMode, is_temporary};
use trandb_sql_types::error::Result;
use xxhash_rust::xxh3::xxh3_128;

/// Beyond this many keys, a keyspace counts as scanned instead.
const KEYS_MAX: usize = 1024;

/// The first allocation for keys, which is enough for most transactions.
const KEY_BYTES_MIN: usize = 256;

#[derive(Default)]
pub(super) struct PointReads {
    /// The keyspace of each read, the position of its key in `keys`, and the hash of its value.
    values: Vec<(Arc<str>, std::ops::Range<usize>, Option<u128>)>,
    keys: Vec<u8>,
    scanned: LazySet<Arc<str>>,
}

impl SqlTransaction {
    /// Whether [`Self::note_reads`] wants such a read.
    pub(super) fn tracks_reads(&self, keyspace: &Arc<str>, read_mode: ReadMode) -> bool {
        self.session.is_some()
            && !self.has_one_statement
            && read_mode == ReadMode::Snapshot
            && &**keyspace != CATALOG
            && !is_temporary(keyspace)
            && !self.point_reads.scanned.contains(keyspace)
    }

    pub(super) async fn note_reads(
        &mut self,
        keyspace: &Arc<str>,
        keys: &[Bytes],
        values: &[Option<Bytes>],
    ) -> Result<()> {
        let reads = &mut self.point_reads;
        let is_full = reads.values.len() + keys.len() > KEYS_MAX;
        // Only a read of one key can lack a snapshot.
        if !is_full || keys.len() == 1 {
            let rows = keys.iter().zip(values).filter(|(key, _)| !key.starts_with(LARGE_VALUES));
            for (key, value) in rows {
                let start = reads.keys.len();
                reads.keys.reserve(key.len().max(KEY_BYTES_MIN.saturating_sub(start)));
                reads.keys.extend_from_slice(key);
                reads.values.push((
                    keyspace.clone(),
                    start..reads.keys.len(),
                    value.as_deref().map(xxh3_128),
                ));
            }
        }
        if is_full {
            reads.scanned.insert(keyspace.clone());
            Box::pin(self.destinations.kv.observe(keyspace)).await?;
        }
        Ok(())
    }

    /// After a rollback to a savepoint, a value may be one that the transaction itself had written.
    pub(super) fn forget_own_reads(&mut self) {
        let PointReads { values, keys, .. } = &mut self.point_reads;
        values.retain(|(keyspace, ..)| !self.written.contains(keyspace));
        keys.truncate(values.last().map_or(0, |(_, key, _)| key.end));
    }

    /// Whether another transaction has changed one of the keys that this one has read in a keyspace.
    pub async fn has_outdated_reads(&mut self, keyspace: &Arc<str>) -> Result<bool> {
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
            .filter(|((_, seen), now)| *seen != now.as_deref().map(xxh3_128))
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

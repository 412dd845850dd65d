//! Pairs the writes of rows with the versions that they have replaced.

use crate::decoding::history::Scan;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use trandb_sql_catalog::legacy_record::{LegacyRecord, RECORDS, RECORDS_END};
use trandb_sql_exec::kv::replication::{KeyAt, Replication, Version};
use trandb_sql_types::error::Result;

/// Previous versions that are read at once.
const LOOKUPS_MAX: usize = 256;

/// The expected size of the versions that are read at once. Large rows are read a few at a time.
const LOOKUP_BYTES: usize = 1 << 20;

impl Scan {
    pub(super) fn of_records(keyspace: u32, at: u64) -> Self {
        Self::of_range(keyspace, Bytes::from_static(RECORDS)..Bytes::from_static(RECORDS_END), at)
    }
}

/// The stored rows under one key, before and after a transaction.
pub(super) struct RowPair {
    pub(super) key: Bytes,
    pub(super) old: Option<Bytes>,
    pub(super) new: Option<Bytes>,
}

/// Where the row is that a write has replaced. For the record of a transient row, that is under the row's key.
fn previous_key((written, value): &Version) -> Result<KeyAt> {
    let record = value.as_ref().filter(|_| written.key.starts_with(RECORDS)).cloned();
    let row = record.map(LegacyRecord::decode).transpose()?.and_then(LegacyRecord::transient_row);
    let key = row.map_or_else(|| written.key.clone(), |(key, _)| key);
    Ok(KeyAt { keyspace: written.keyspace, key, at: written.at - 1 })
}

/// Writes, and the rows that the first of them have replaced.
#[derive(Default)]
pub(super) struct Writes {
    versions: VecDeque<Version>,
    previous: VecDeque<Option<Bytes>>,
    largest_bytes: usize,
}

impl Writes {
    pub(super) fn new(versions: VecDeque<Version>) -> Self {
        Self { versions, ..Self::default() }
    }

    pub(super) fn peek(&self) -> Option<&KeyAt> {
        self.versions.front().map(|(key, _)| key)
    }

    /// The change records of the next transaction, which has this position, by keyspace.
    pub(super) fn records(&self, at: u64) -> BTreeMap<u32, Vec<Version>> {
        let mut records: BTreeMap<u32, Vec<Version>> = BTreeMap::new();
        let own = self.versions.iter().take_while(|(written, _)| written.at == at);
        for version in own.filter(|(written, _)| written.key.starts_with(RECORDS)) {
            records.entry(version.0.keyspace).or_default().push(version.clone());
        }
        records
    }

    pub(super) fn skip(&mut self) {
        self.versions.pop_front();
        self.previous.pop_front();
    }

    pub(super) fn skip_transaction(&mut self, at: u64) {
        while self.peek().is_some_and(|next| next.at == at) {
            self.skip();
        }
    }

    pub(super) async fn next(&mut self, history: &dyn Replication) -> Result<Option<RowPair>> {
        if self.previous.is_empty() && !self.versions.is_empty() {
            let count = (LOOKUP_BYTES / self.largest_bytes.max(1)).clamp(1, LOOKUPS_MAX);
            let keys: Vec<KeyAt> =
                self.versions.iter().take(count).map(previous_key).collect::<Result<_>>()?;
            self.previous = history.values_at(&keys).await?.into();
            self.largest_bytes = self.previous.iter().flatten().map(Bytes::len).max().unwrap_or(0);
        }
        let old = self.previous.pop_front().flatten();
        Ok(self.versions.pop_front().map(|(KeyAt { key, .. }, new)| RowPair { key, old, new }))
    }
}

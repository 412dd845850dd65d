//! Reads the history that a slot holds, page by page.

use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use trandb_sql_catalog::catalog::{Catalog, Object, ObjectId};
use trandb_sql_catalog::change_record::{ChangeRecord, RECORDS, RECORDS_END};
use trandb_sql_catalog::encoding::{
    LARGE_VALUES, Loaded, has_pointers, missing_value, requests, resolve, wanted_pointers,
};
use trandb_sql_catalog::store::CATALOG;
use trandb_sql_exec::kv::catalog::{OBJECTS, corrupt, key_of};
use trandb_sql_exec::kv::replication::{KeyAt, Replication, Version};
use trandb_sql_types::error::Result;

/// Previous versions that are read at once.
const LOOKUPS_MAX: usize = 256;

/// Their expected size. Large rows are read a few at a time.
const LOOKUP_BYTES: usize = 1 << 20;

/// The keys of a range that were written at one position, or that existed then.
pub(super) struct Scan {
    keyspace: u32,
    rest: Option<Range<Bytes>>,
    at: u64,
    is_snapshot: bool,
    page: VecDeque<Version>,
}

impl Scan {
    pub(super) fn of_rows(keyspace: u32, at: u64, is_snapshot: bool) -> Self {
        let rest = Some(Bytes::new()..Bytes::from_static(LARGE_VALUES));
        Self { keyspace, rest, at, is_snapshot, page: VecDeque::new() }
    }

    pub(super) fn of_range(keyspace: u32, keys: Range<Bytes>, at: u64) -> Self {
        Self { rest: Some(keys), ..Self::of_rows(keyspace, at, false) }
    }

    pub(super) fn of_records(keyspace: u32, at: u64) -> Self {
        Self::of_range(keyspace, Bytes::from_static(RECORDS)..Bytes::from_static(RECORDS_END), at)
    }

    /// Versions that have been read already.
    pub(super) fn of_versions(keyspace: u32, at: u64, mut versions: Vec<Version>) -> Self {
        versions.sort_unstable_by(|(one, _), (other, _)| one.key.cmp(&other.key));
        Self { keyspace, rest: None, at, is_snapshot: false, page: versions.into() }
    }

    /// The unread versions of the current page. Empty only at the end.
    pub(super) async fn page(&mut self, history: &dyn Replication) -> Result<&mut VecDeque<Version>> {
        while self.page.is_empty()
            && let Some(rest) = self.rest.take()
        {
            let (versions, next) =
                history.versions_at(self.keyspace, rest.clone(), self.at, self.is_snapshot).await?;
            (self.page, self.rest) = (versions.into(), next.map(|next| next..rest.end));
        }
        Ok(&mut self.page)
    }

    pub(super) async fn next(&mut self, history: &dyn Replication) -> Result<Option<Version>> {
        Ok(self.page(history).await?.pop_front())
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
    let row = record.map(ChangeRecord::decode).transpose()?.and_then(ChangeRecord::transient_row);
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

/// Loads the large values of some columns into a stored row.
pub(super) async fn with_large_values(
    row: Bytes,
    (keyspace, at): (u32, u64),
    is_wanted: &(dyn Fn(u32) -> bool + Sync),
    history: &dyn Replication,
) -> Result<Bytes> {
    if !has_pointers(&row) {
        return Ok(row);
    }
    let mut loaded = Loaded::new();
    for keys in requests(wanted_pointers(&row, is_wanted)?)? {
        let mut keys: Vec<KeyAt> = keys.into_iter().map(|key| KeyAt { keyspace, key, at }).collect();
        while !keys.is_empty() {
            let values = history.values_at(&keys).await?;
            loaded.extend(
                keys.drain(..values.len()).zip(values).filter_map(|(key, value)| Some((key.key, value?))),
            );
        }
    }
    resolve(&row, is_wanted, &loaded)?.ok_or_else(missing_value)
}

/// Applies the records that were written at a position to a catalog, or with `is_snapshot` all that existed then.
pub(super) async fn read_catalog(
    mut catalog: Catalog,
    at: u64,
    is_snapshot: bool,
    history: &dyn Replication,
) -> Result<Catalog> {
    let keyspace = history.keyspace_at(CATALOG, at).await?;
    let mut records =
        Scan { rest: Some(key_of(0)..key_of(ObjectId::MAX)), ..Scan::of_rows(keyspace, at, is_snapshot) };
    while let Some((KeyAt { key, .. }, record)) = records.next(history).await? {
        match record {
            Some(record) => catalog.put(Object::decode(&record).map_err(corrupt)?),
            None => {
                catalog.remove(ObjectId::from_be_bytes(key[OBJECTS.len()..].try_into().map_err(corrupt)?))
            }
        }
    }
    Ok(catalog)
}

//! Reads the history that a slot holds, page by page.

use bytes::Bytes;
use std::collections::VecDeque;
use std::ops::Range;
use trandb_sql_catalog::definitions::{Catalog, ObjectId};
use trandb_sql_catalog::encoding::{
    LARGE_VALUES, Loaded, has_pointers, missing_value, requests, resolve, wanted_pointers,
};
use trandb_sql_catalog::store::CATALOG;
use trandb_sql_exec::kv::catalog::{OBJECTS, corrupt, key_of};
use trandb_sql_exec::kv::replication::{KeyAt, Replication, Version};
use trandb_sql_records::decode_object;
use trandb_sql_types::error::Result;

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

/// Loads the large values of some columns into a stored row.
pub(super) async fn with_large_values(
    row: Bytes,
    (keyspace, at): (u32, u64),
    is_needed: &(dyn Fn(u32) -> bool + Sync),
    history: &dyn Replication,
) -> Result<Bytes> {
    if !has_pointers(&row) {
        return Ok(row);
    }
    let mut loaded = Loaded::new();
    for keys in requests(wanted_pointers(&row, is_needed)?)? {
        let mut keys: Vec<KeyAt> = keys.into_iter().map(|key| KeyAt { keyspace, key, at }).collect();
        while !keys.is_empty() {
            let values = history.values_at(&keys).await?;
            loaded.extend(
                keys.drain(..values.len()).zip(values).filter_map(|(key, value)| Some((key.key, value?))),
            );
        }
    }
    resolve(&row, is_needed, &loaded)?.ok_or_else(missing_value)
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
            Some(record) => catalog.put(decode_object(&record).map_err(corrupt)?),
            None => {
                catalog.remove(ObjectId::from_be_bytes(key[OBJECTS.len()..].try_into().map_err(corrupt)?))
            }
        }
    }
    Ok(catalog)
}

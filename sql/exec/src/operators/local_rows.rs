//! Decodes the rows of a scan straight from this node's replica.
//!
//! Each function returns none unless the store has the rows at once, and if one of them has large values. The general path then reads them again.

use super::keys::build_key;
use super::{Exec, Outer};
pub(super) use crate::kv::FlatRows;
use smallvec::SmallVec;
use std::borrow::Cow;
use std::iter::once;
use trandb_sql_catalog::encoding::has_pointers;
use trandb_sql_catalog::index::{RowKeys, kind_of};
use trandb_sql_catalog::store::{PackedEntries, ReadMode};
use trandb_sql_catalog::stored::RowReader;
use trandb_sql_expr::plan::{Access, Scan};
use trandb_sql_types::budget::spend;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The rows that are decoded while the replica is borrowed once.
const KEYS_PER_READ: usize = 64;

/// Collects decoded rows.
pub(super) trait RowSink: Send {
    /// Prepares for so many rows of this width.
    fn expect(&mut self, rows: usize, width: usize);
    /// Adds the row that `decode` appends to a vector.
    fn add(&mut self, decode: impl FnOnce(&mut Row) -> Result<()>) -> Result<()>;
    fn clear(&mut self);
}

impl RowSink for Vec<Row> {
    fn expect(&mut self, rows: usize, _: usize) {
        self.reserve_exact(rows);
    }

    #[inline]
    fn add(&mut self, decode: impl FnOnce(&mut Row) -> Result<()>) -> Result<()> {
        decode(self.push_mut(Row::new()))
    }

    fn clear(&mut self) {
        self.clear();
    }
}

impl RowSink for FlatRows {
    fn expect(&mut self, rows: usize, width: usize) {
        self.reserve(rows * width);
    }

    #[inline]
    fn add(&mut self, decode: impl FnOnce(&mut Row) -> Result<()>) -> Result<()> {
        self.append(decode)
    }

    fn clear(&mut self) {
        self.clear();
    }
}

/// A scan, and the reader of its rows.
pub(super) type Source<'p> = (&'p Scan, &'p RowReader);

/// Adds the rows with these keys, of those that exist. `are_scanned` says that a scan of an index has found them.
#[inline]
fn read_rows<'k>(
    (scan, reader): Source<'_>,
    (keys, are_scanned): (impl ExactSizeIterator<Item = &'k [u8]> + Clone, bool),
    rows: &mut impl RowSink,
    exec: &mut Exec<'_>,
) -> Result<Option<()>> {
    let (mut result, mut bytes) = (Ok(Some(())), 0);
    let visit = |key: &[u8], stored: Option<&[u8]>| {
        let Some(stored) = stored.filter(|_| matches!(result, Ok(Some(())))) else { return };
        bytes += stored.len();
        result = decode(reader, (key, stored), rows);
    };
    let read =
        exec.store.visit_local((&scan.table.rows.keyspace, keys), ReadMode::Snapshot, are_scanned, visit);
    spend(bytes)?;
    read.map_or(Ok(None), |()| result)
}

#[inline]
fn decode(reader: &RowReader, entry: (&[u8], &[u8]), rows: &mut impl RowSink) -> Result<Option<()>> {
    if has_pointers(entry.1) {
        Ok(None)
    } else {
        rows.add(|row| reader.append_borrowed(entry, row)).map(Some)
    }
}

/// Adds the row that an access path finds, if there is one. The path [is one key](Access::is_one_key) of the scan's index, and refers to `row`.
pub(super) fn read_key(
    source @ (scan, _): Source<'_>,
    (access, row): (&Access, &[Value]),
    outer: &Outer,
    rows: &mut impl RowSink,
    exec: &mut Exec<'_>,
) -> Result<Option<()>> {
    let mut key = std::mem::take(&mut exec.store.spare_key);
    let read = if !build_key((access, &scan.facts().parts), row, outer, &mut key, exec)? {
        Some(())
    } else if access.index.is_none() {
        read_rows(source, (once(key.as_bytes()), false), rows, exec)?
    } else {
        let (index, mut found) = (access.index_of(&scan.table), None);
        key = kind_of(index).search_key(key);
        let keep = |_, value: Option<&[u8]>| found = value.map(SmallVec::<[u8; 64]>::from_slice);
        match (exec.store.read_local(&index.keyspace, once(key.as_bytes()), ReadMode::Snapshot, keep), &found)
        {
            (Some(()), Some(value)) => {
                rows_of_entries((source, access), (once((key.as_bytes(), &value[..])), false), rows, exec)?
            }
            (read, _) => read,
        }
    };
    exec.store.spare_key = key;
    match read {
        Some(()) => exec.count_scans(&scan.table, access, 1),
        None => rows.clear(),
    }
    Ok(read)
}

/// Finds the row keys in the entries of an access path's secondary index.
pub(super) fn row_keys<'p>(scan: &'p Scan, access: &Access) -> Cow<'p, RowKeys> {
    match access.index == scan.access.index {
        true => Cow::Borrowed(scan.entry_readers().0),
        false => Cow::Owned(RowKeys::new(&scan.table, access.index_of(&scan.table))),
    }
}

/// Adds the rows of a page of an access path's index.
pub(super) fn rows_of_page(
    source: Source<'_>,
    (access, page): (&Access, &PackedEntries),
    rows: &mut impl RowSink,
    exec: &mut Exec<'_>,
) -> Result<Option<()>> {
    spend(page.bytes.len())?;
    rows.expect(page.ends.len(), source.1.places.len());
    rows_of_entries((source, access), (page.iter(), true), rows, exec)
}

fn rows_of_entries<'e>(
    (source @ (scan, reader), access): (Source<'_>, &Access),
    (entries, are_scanned): (impl Iterator<Item = (&'e [u8], &'e [u8])>, bool),
    rows: &mut impl RowSink,
    exec: &mut Exec<'_>,
) -> Result<Option<()>> {
    if access.index.is_none() {
        for entry in entries {
            if decode(reader, entry, rows)?.is_none() {
                exec.store.retract_read(&scan.table.rows.keyspace);
                return Ok(None);
            }
        }
        return Ok(Some(()));
    }

    let row_keys = row_keys(scan, access);
    let entry_reader = std::ptr::eq(access, &scan.access).then(|| scan.entry_readers().1).flatten();
    let mut keys = SmallVec::<[&[u8]; 16]>::new();
    for entry in entries {
        let key = row_keys.borrowed(entry)?;
        match entry_reader {
            Some(reader) => rows.add(|row| reader.append_borrowed(entry, key, row))?,
            None => keys.push(key),
        }
    }
    for keys in keys.chunks(KEYS_PER_READ) {
        if read_rows(source, (keys.iter().copied(), are_scanned), rows, exec)?.is_none() {
            exec.store.retract_read(&access.index_of(&scan.table).keyspace);
            return Ok(None);
        }
    }
    Ok(Some(()))
}

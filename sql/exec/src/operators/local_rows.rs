//! Decodes the rows of a scan straight from this node's replica.
//!
//! Each function returns none unless the store has the rows at once, and if one of them has large values. The general path then reads them again.

use super::Exec;
use trandb_sql_catalog::encoding::has_pointers;
use trandb_sql_catalog::store::{PackedEntries, ReadMode};
use trandb_sql_catalog::stored::RowReader;
use trandb_sql_expr::plan::Scan;
use trandb_sql_types::budget::spend;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// The rows that are decoded while the replica is borrowed once.
const KEYS_PER_READ: usize = 64;

/// Adds the rows with these keys, of those that exist.
pub(super) fn read_rows<'k>(
    scan: &Scan,
    keys: impl ExactSizeIterator<Item = &'k [u8]> + Clone,
    exec: &mut Exec<'_>,
    mut add: impl FnMut(Row),
) -> Result<Option<()>> {
    let Some(reader) = scan.row_reader() else { return Ok(None) };
    let (mut result, mut bytes) = (Ok(Some(())), 0);
    let visit = |key: &[u8], stored: Option<&[u8]>| {
        let Some(stored) = stored.filter(|_| matches!(result, Ok(Some(())))) else { return };
        bytes += stored.len();
        match decode(reader, key, stored) {
            Ok(Some(row)) => add(row),
            Ok(None) => result = Ok(None),
            Err(error) => result = Err(error),
        }
    };
    let read = exec.store.read_local(&scan.table.rows.keyspace, keys, ReadMode::Snapshot, visit);
    spend(bytes)?;
    read.map_or(Ok(None), |()| result)
}

#[inline]
fn decode(reader: &RowReader, key: &[u8], stored: &[u8]) -> Result<Option<Row>> {
    if has_pointers(stored) { Ok(None) } else { reader.read_borrowed((key, stored)).map(Some) }
}

/// The rows of some entries of the scan's own index.
pub(super) fn rows_of_entries(
    scan: &Scan,
    entries: &PackedEntries,
    exec: &mut Exec<'_>,
) -> Result<Option<Vec<Row>>> {
    spend(entries.bytes.len())?;
    let mut rows = Vec::with_capacity(entries.ends.len());
    if scan.access.index.is_none() {
        let Some(reader) = scan.row_reader() else { return Ok(None) };
        for (key, stored) in entries.iter() {
            let Some(row) = decode(reader, key, stored)? else { return Ok(None) };
            rows.push(row);
        }
        return Ok(Some(rows));
    }

    let (row_keys, entry_reader) = scan.entry_readers();
    let mut keys = Vec::with_capacity(entries.ends.len());
    for entry in entries.iter() {
        let key = row_keys.borrowed(entry)?;
        match entry_reader {
            Some(reader) => rows.push(reader.read_borrowed(entry, key)?),
            None => keys.push(key),
        }
    }
    for keys in keys.chunks(KEYS_PER_READ) {
        if read_rows(scan, keys.iter().copied(), exec, |row| rows.push(row))?.is_none() {
            return Ok(None);
        }
    }
    Ok(Some(rows))
}

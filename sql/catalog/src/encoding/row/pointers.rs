//! Rows whose large values are stored out of line, under keys of their own.
//!
//! ```text
//! pointer:       a cell that is marked as NULL, but holds the value's length and key
//! stored row:    empty header │ cells and pointers
//! resolved row:  header with the pointers that were followed │ cells, and the pointers that were not
//! ```
//!
//! A reader fetches the [`requests`] of a stored row, and [`resolve`]s it. A pointer in a resolved row is decoded as an
//! [`Unloaded`] value. In a stored row it is an error, so a reader that skips these steps cannot return a wrong value.

use super::{mark, put_varint, take_cell, take_number};
use bytes::Bytes;
use std::collections::BTreeMap;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::scalars::Unloaded;

/// The prefix of the keys of large values. They follow all rows in their table's keyspace, and no other key of SQL has this prefix.
pub const LARGE_VALUES: &[u8] = &[u8::MAX];

/// The bytes of values in one request, and in one page of a scan. A single value or row may exceed this.
const LOADED_BYTES_MAX: usize = 1 << 20;

/// The header is the cell of a column number that no table has.
const HEADER_MARK: u64 = (u32::MAX as u64) << 1;
const HEADER: &[u8] = &[0xfe, 0xff, 0xff, 0xff, 0x1f];
const EMPTY_HEADER: &[u8] = &[0xfe, 0xff, 0xff, 0xff, 0x1f, 0];

/// Selects the columns, by number, whose large values a reader needs.
pub type Wanted<'a> = &'a (dyn Fn(u32) -> bool + Sync);

/// Large values by their keys.
pub type Loaded = BTreeMap<Bytes, Bytes>;

/// The location of a large value. No other row has the same key, and the value under it never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pointer {
    pub column: u32,
    /// The length of the value.
    pub bytes: usize,
    pub key: Bytes,
}

impl Pointer {
    /// Returns the pointer in a cell, if the cell is one.
    fn of_cell(marked: u64, mut cell: &[u8]) -> Result<Option<Self>> {
        if !is_pointer(marked, cell) {
            return Ok(None);
        }
        let bytes = take_number(&mut cell)? as usize;
        Ok(Some(Self { column: (marked >> 1) as u32, bytes, key: Bytes::copy_from_slice(cell) }))
    }

    /// Its mark and its bytes in a row.
    pub(crate) fn cell(&self) -> (u64, Bytes) {
        let mut cell = Vec::with_capacity(self.key.len() + 4);
        put_varint(self.bytes as u64, &mut cell);
        cell.extend_from_slice(&self.key);
        (mark(self.column, true), cell.into())
    }
}

fn is_pointer(marked: u64, cell: &[u8]) -> bool {
    marked & 1 == 1 && !cell.is_empty()
}

fn put_cell(marked: u64, cell: &[u8], out: &mut Vec<u8>) {
    put_varint(marked, out);
    put_varint(cell.len() as u64, out);
    out.extend_from_slice(cell);
}

/// The stored length of the value that an [`Unloaded`] stands for.
pub fn unloaded_bytes(value: &Value) -> Option<usize> {
    take_number(&mut &value.as_scalar::<Unloaded>()?.0[..]).ok().map(|bytes| bytes as usize)
}

/// Whether a stored row must be [resolved](resolve) before it is decoded.
#[inline]
pub fn has_pointers(row: &[u8]) -> bool {
    row.starts_with(EMPTY_HEADER)
}

/// Whether a row has no large values, loaded or not.
#[inline]
pub(crate) fn is_plain_row(row: &[u8]) -> bool {
    !row.starts_with(HEADER)
}

/// Decodes a pointer of a row.
#[cold]
pub(super) fn take_pointer(row: &[u8], cell: &[u8]) -> Result<Value> {
    if !row.starts_with(HEADER) || has_pointers(row) {
        return Err(SqlError::internal("a large value was not loaded"));
    }
    Ok(Value::scalar(Unloaded(cell.into())))
}

/// All pointers of a stored or resolved row.
#[inline]
pub fn pointers(row: &[u8]) -> Result<Vec<Pointer>> {
    let mut all = Vec::new();
    if row.starts_with(HEADER) {
        collect_pointers(row, &mut all)?;
    }
    Ok(all)
}

fn collect_pointers(mut cells: &[u8], all: &mut Vec<Pointer>) -> Result<()> {
    let mut header = take_cell(&mut cells)?.1;
    for cells in [&mut header, &mut cells] {
        while !cells.is_empty() {
            let (marked, cell) = take_cell(cells)?;
            all.extend(Pointer::of_cell(marked, cell)?);
        }
    }
    Ok(())
}

/// Whether a cell that [`super::decode_row`] has returned is the header or a pointer, rather than the value of an unknown column.
pub(crate) fn is_part_of_pointers((marked, cell): &(u64, Bytes)) -> bool {
    *marked == HEADER_MARK || is_pointer(*marked, cell)
}

/// Appends the cells of a row whose column numbers pass a test, without decoding them. Their large values must have been loaded.
pub(crate) fn copy_cells(mut row: &[u8], is_copied: impl Fn(u32) -> bool, out: &mut Vec<u8>) -> Result<()> {
    while !row.is_empty() {
        let whole = row;
        let (marked, cell) = take_cell(&mut row)?;
        if marked == HEADER_MARK || !is_copied((marked >> 1) as u32) {
            continue;
        }
        if is_pointer(marked, cell) {
            return Err(SqlError::internal("a large value was not loaded"));
        }
        out.extend_from_slice(&whole[..whole.len() - row.len()]);
    }
    Ok(())
}

/// The pointers of a stored row that a reader must follow.
pub fn wanted_pointers(row: &[u8], is_wanted: Wanted<'_>) -> Result<Vec<Pointer>> {
    let mut wanted = if has_pointers(row) { pointers(row)? } else { Vec::new() };
    wanted.retain(|pointer| is_wanted(pointer.column));
    Ok(wanted)
}

/// The number of leading rows whose values make one page. It is at least one.
pub fn rows_per_page<'a>(rows: impl Iterator<Item = &'a [u8]>, is_wanted: Wanted<'_>) -> Result<usize> {
    let (mut count, mut bytes) = (0, 0);
    for row in rows {
        if has_pointers(row) {
            bytes += wanted_pointers(row, is_wanted)?.iter().map(|pointer| pointer.bytes).sum::<usize>();
            if bytes > LOADED_BYTES_MAX && count > 0 {
                break;
            }
        }
        count += 1;
    }
    Ok(count)
}

/// Groups the keys of values into requests, and reserves their memory.
///
/// # Errors
/// Those of the work budget.
pub fn requests(pointers: Vec<Pointer>) -> Result<Vec<Vec<Bytes>>> {
    reserve(pointers.iter().map(|pointer| pointer.bytes).sum())?;
    let (mut requests, mut bytes) = (Vec::<Vec<Bytes>>::new(), 0);
    for pointer in pointers {
        bytes += pointer.bytes;
        match requests.last_mut() {
            Some(keys) if bytes <= LOADED_BYTES_MAX => keys.push(pointer.key),
            _ => {
                bytes = pointer.bytes;
                requests.push(vec![pointer.key]);
            }
        }
    }
    Ok(requests)
}

/// Replaces the wanted pointers of a row [that has some](has_pointers) by their values. None if one of these is missing.
pub fn resolve(mut row: &[u8], is_wanted: Wanted<'_>, loaded: &Loaded) -> Result<Option<Bytes>> {
    take_cell(&mut row)?;
    let (mut header, mut cells, mut bytes) = (Vec::new(), Vec::new(), row.len());
    // This cell keeps the header from being empty.
    put_cell(mark(0, true), &[], &mut header);
    while !row.is_empty() {
        let (marked, cell) = take_cell(&mut row)?;
        match Pointer::of_cell(marked, cell)?.filter(|pointer| is_wanted(pointer.column)) {
            Some(pointer) => {
                let Some(value) = loaded.get(&pointer.key) else { return Ok(None) };
                put_cell(marked, cell, &mut header);
                cells.push((mark(pointer.column, false), &value[..]));
                bytes += value.len();
            }
            None => cells.push((marked, cell)),
        }
    }

    let mut out = Vec::with_capacity(2 * HEADER.len() + header.len() + bytes);
    put_cell(HEADER_MARK, &header, &mut out);
    cells.into_iter().for_each(|(marked, cell)| put_cell(marked, cell, &mut out));
    Ok(Some(out.into()))
}

/// Makes any stored row decodable without loading a value.
pub fn without_values(row: Bytes) -> Result<Bytes> {
    if !has_pointers(&row) {
        return Ok(row);
    }
    resolve(&row, &|_| false, &Loaded::new())?.ok_or_else(super::corrupt)
}

/// The error for a pointer whose value does not exist at its row's timestamp.
pub fn missing_value() -> SqlError {
    SqlError::new(trandb_sql_types::error::state::DATA_CORRUPTED, "a large value of a stored row is missing")
}

/// Makes the stored form of a newly encoded row. `key_of` returns a key for each value that moves, given its column and its length.
/// These keys and values are appended to `moved`.
pub(crate) fn move_out(
    row: Bytes,
    mut key_of: impl FnMut(u32, usize) -> Option<Bytes>,
    moved: &mut Vec<(Bytes, Option<Bytes>)>,
) -> Result<Bytes> {
    let (mut rest, mut cells, mut needs_header) = (&row[..], Vec::new(), false);
    while !rest.is_empty() {
        let (marked, bytes) = take_cell(&mut rest)?;
        let (column, mut cell) = ((marked >> 1) as u32, (marked, row.slice_ref(bytes)));
        if marked & 1 == 0
            && let Some(key) = key_of(column, bytes.len())
        {
            let pointer = Pointer { column, bytes: bytes.len(), key };
            // A slice would keep the row's other values in memory for as long as this one.
            let value = if 2 * bytes.len() > row.len() { cell.1 } else { Bytes::copy_from_slice(bytes) };
            cell = pointer.cell();
            moved.push((pointer.key, Some(value)));
        }
        needs_header |= is_pointer(cell.0, &cell.1);
        cells.push(cell);
    }
    if !needs_header {
        return Ok(row);
    }

    let mut out = EMPTY_HEADER.to_vec();
    cells.into_iter().for_each(|(marked, cell)| put_cell(marked, &cell, &mut out));
    Ok(out.into())
}

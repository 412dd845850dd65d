//! Decides which values of a row are stored out of line, and lists the writes that keep them in step with the row.
//!
//! A value is written with the first version of the row that points to it, and deleted with the first one that does not, in the same
//! transaction. `encoding/row/pointers.rs` has the format.

use crate::definitions::Table;
use crate::encoding::{Cell, LARGE_VALUES, Pointer, SEPARATOR, Wanted, encode_row, move_out, rows_per_page};
use crate::row_version::RowVersion;
use crate::store::{KEY_TRIES_MAX, KeyFilter, Page, is_temporary};
use crate::stored::{StoredRow, encode_columns};
use bytes::Bytes;
use sha2::{Digest, Sha256};
use std::cell::OnceCell;
use std::sync::Arc;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The longest value that stays in its row, unless the table sets `toast_tuple_target`. Reading a longer one takes another request.
const INLINE_BYTES_MAX: usize = 8 << 10;

/// The least `toast_tuple_target`.
const INLINE_BYTES_MIN: usize = 128;

/// A value's key has so many bytes of its row's key, so that values are stored in about the order of their rows.
const ROW_KEY_BYTES: usize = 24;

/// It ends with so many bytes of a digest.
const DIGEST_BYTES: usize = 16;

/// Determines the keys of a row's new large values.
pub struct Salt {
    /// A random number. A constant will do in a keyspace whose rows have never changed their keys.
    pub number: u64,
    /// Finds the keys in the row's own partition. Without it, the values may be in any.
    pub is_beside_row: Option<KeyFilter>,
}

impl From<u64> for Salt {
    fn from(number: u64) -> Self {
        Self { number, is_beside_row: None }
    }
}

impl Salt {
    /// The common start of the keys of a row's values. Its token depends on the bytes before the separator, so a counter goes there.
    fn prefix(&self, row_key: &[u8]) -> Vec<u8> {
        let start = &row_key[..row_key.len().min(ROW_KEY_BYTES)];
        let beside = self.is_beside_row.as_ref().and_then(|is_beside| {
            let mut parts = start.splitn(2, |byte| *byte == SEPARATOR);
            let (first, rest) = (parts.next()?, parts.next().unwrap_or_default());
            let prefix = |step: u16| {
                [LARGE_VALUES, first, format!("{step:04x}").as_bytes(), &[SEPARATOR], rest].concat()
            };
            (0..KEY_TRIES_MAX).map(prefix).find(|prefix| is_beside(prefix))
        });
        beside.unwrap_or_else(|| [LARGE_VALUES, start].concat())
    }
}

/// A row in its stored form.
#[derive(Debug)]
pub struct Encoded {
    pub row: Bytes,
    /// The large values to write or to delete with it, in the same keyspace.
    pub writes: Vec<(Bytes, Option<Bytes>)>,
}

impl Table {
    /// Whether an index or a foreign key uses a column. A reader of whole rows loads these columns.
    pub fn is_key_column(&self, id: u32) -> bool {
        std::iter::once(&self.rows).chain(&self.indexes).any(|index| index.needs().any(|other| other == id))
            || self.foreign_keys.iter().any(|key| key.columns.contains(&id))
    }

    /// False for a column that this definition does not know yet.
    pub fn has_dropped(&self, id: u32) -> bool {
        self.columns.iter().any(|column| column.id == id && column.is_dropped)
    }

    fn inline_bytes_max(&self) -> usize {
        let target = self.options.iter().find(|(name, _)| name == "toast_tuple_target");
        let target = target.and_then(|(_, bytes)| bytes.parse::<f64>().ok());
        target.map_or(INLINE_BYTES_MAX, |bytes| bytes as usize)
    }

    /// A change feed reads the primary key from the row alone.
    fn keeps_inline(&self, id: u32) -> bool {
        self.rows.needs().any(|other| other == id)
            || self
                .column(id)
                .is_some_and(|column| column.ty().size() > 0 || matches!(column.storage, Some('p' | 'm')))
    }
}

/// Moves the large values out of a new row, which is encoded with all of them.
///
/// `salt` is only called for a large row. It returns None to keep the values inline.
#[inline]
pub fn split(table: &Table, key: &[u8], row: Bytes, salt: &dyn Fn() -> Option<Salt>) -> Result<Encoded> {
    if !may_split(table, &row) {
        return Ok(Encoded { row, writes: Vec::new() });
    }
    move_values(table, key, row, salt())
}

/// False if [`split`] leaves a row as it is.
#[inline]
pub fn may_split(table: &Table, row: &[u8]) -> bool {
    row.len() > INLINE_BYTES_MIN && row.len() > table.inline_bytes_max()
}

fn move_values(table: &Table, key: &[u8], row: Bytes, salt: Option<Salt>) -> Result<Encoded> {
    let (salt, inline_max) = (salt.filter(|_| !is_temporary(&table.rows.keyspace)), table.inline_bytes_max());
    let prefix = OnceCell::new();
    let key_of = |column: u32, bytes: usize| {
        let salt = salt.as_ref().filter(|_| bytes > inline_max && !table.keeps_inline(column))?;
        let digest =
            Sha256::digest([&salt.number.to_be_bytes()[..], &column.to_be_bytes()[..], key].concat());
        Some(Bytes::from([prefix.get_or_init(|| salt.prefix(key)), &digest[..DIGEST_BYTES]].concat()))
    };
    let mut writes = Vec::new();
    let row = move_out(row, key_of, &mut writes)?;
    Ok(Encoded { row, writes })
}

/// Encodes the next version of a row, in the same keyspace and possibly under another key. Unchanged large values stay where they are.
/// See [`split`] for `salt`.
#[inline]
pub fn encode_update(
    table: &Table,
    before: &StoredRow,
    (key, values, version): (&[u8], &[Value], RowVersion),
    salt: &dyn Fn() -> Option<Salt>,
) -> Result<Encoded> {
    if before.large.is_empty() {
        return split(table, key, encode_columns(table, values, &before.others, version, &[])?, salt);
    }

    let (kept, freed): (Vec<&Pointer>, Vec<&Pointer>) =
        before.large.iter().partition(|pointer| is_unchanged(table, before, values, pointer.column));
    let columns: Vec<u32> = kept.iter().map(|pointer| pointer.column).collect();
    let mut cells: Vec<(u64, Bytes)> = kept.into_iter().map(Pointer::cell).collect();
    cells.extend(
        before.others.iter().filter(|(marked, _)| !columns.contains(&((marked >> 1) as u32))).cloned(),
    );

    let mut encoded =
        move_values(table, key, encode_columns(table, values, &cells, version, &columns)?, salt())?;
    encoded.writes.extend(freed.into_iter().map(|pointer| (pointer.key.clone(), None)));
    Ok(encoded)
}

/// Whether a column certainly keeps its encoding.
fn is_unchanged(table: &Table, before: &StoredRow, values: &[Value], id: u32) -> bool {
    let Some(place) = table.place(id) else { return !table.has_dropped(id) };
    let ty = table.columns[place].ty();
    let encoded = |value: &Value| encode_row([Cell { id, ty, value, writes_null: false }], &[]).ok();
    match (&before.values[place], &values[place]) {
        (Value::Json(old), Value::Json(new)) if Arc::ptr_eq(old, new) => true,
        (Value::Array(old), Value::Array(new)) if Arc::ptr_eq(old, new) => true,
        (old @ (Value::Text(_) | Value::Character(_) | Value::Bytes(_)), new) => old == new,
        (old, new) if old.is_unloaded() => old == new,
        // Equal numbers can differ in their scale or sign.
        (old, new) => old == new && encoded(old).is_some_and(|old| Some(old) == encoded(new)),
    }
}

/// Ends a page of rows early if their large values are too many to load at once. Returns whether it did.
pub fn limit_values(page: &mut Page, is_reverse: bool, is_wanted: Wanted<'_>) -> Result<bool> {
    let count = rows_per_page(page.entries.iter().map(|(_, row)| &row[..]), is_wanted)?;
    if count == page.entries.len() {
        return Ok(false);
    }
    page.next = Some(page.entries[count - usize::from(is_reverse)].0.clone());
    page.entries.truncate(count);
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definitions::Column;
    use crate::encoding::{Loaded, has_pointers, resolve, without_values};
    use crate::stored::{read_row, row_value};
    use trandb_sql_types::data_types::Type;

    #[test]
    fn unchanged_values_keep_their_keys_and_others_are_freed() {
        let column = |id| Column { id, type_id: Type::Text.oid(), modifier: -1, ..Column::default() };
        let table = Table { columns: [1, 2, 3].map(column).into(), ..Table::default() };
        let long = |letter: &str| Value::text(letter.repeat(INLINE_BYTES_MAX + 1));
        let (key, values) = (Bytes::from_static(b"key"), vec![long("a"), "b".into(), long("c")]);
        let inline = row_value(&table, &values, &[]).expect("can be stored");
        assert_eq!(split(&table, &key, inline.clone(), &|| None).expect("is a row").row, inline);

        let Encoded { row, writes } = split(&table, &key, inline, &|| Some(1.into())).expect("is a row");
        assert!(has_pointers(&row) && row.len() < 100 && writes.len() == 2);
        assert!(read_row(&table, key.clone(), row.clone()).is_err());
        assert_eq!(resolve(&row, &|_| true, &Loaded::new()), Ok(None));
        let loaded: Loaded =
            writes.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?))).collect();
        let whole = resolve(&row, &|_| true, &loaded).expect("is a row").expect("has its values");

        for row in [whole, without_values(row).expect("is a row")] {
            let before = read_row(&table, key.clone(), row).expect("is resolved");
            assert!(before.values == values || before.value(&table).is_err());
            let after = [before.values[0].clone(), "d".into(), Value::Null];
            let next =
                encode_update(&table, &before, (&key[..], &after[..], RowVersion::NONE), &|| Some(2.into()));
            let next = next.expect("can be stored");
            assert_eq!(next.writes, [(writes[1].0.clone(), None)]);

            let resolved = resolve(&next.row, &|_| true, &loaded).expect("is a row").expect("has its value");
            let read = read_row(&table, key.clone(), resolved).expect("is resolved");
            assert_eq!(read.values, [long("a"), "d".into(), Value::Null]);
        }
    }
}

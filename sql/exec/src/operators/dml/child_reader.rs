//! Reads the referencing rows of many keys from one table, within a bound on memory.

use super::references::ROWS_PER_BATCH;
use crate::kv::rows::scan_stored;
use crate::operators::Exec;
use crate::operators::keys::after;
use bytes::Bytes;
use trandb_sql_catalog::counters::Event;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::encoding::KeyBuilder;
use trandb_sql_catalog::index::RowKeys;
use trandb_sql_catalog::store::{LockMode, Range, ReadMode};
use trandb_sql_catalog::stored::RowReader;
use trandb_sql_types::error::Result;
use trandb_sql_types::hashing::HashIndex;
use trandb_sql_types::value::{Row, Value, equal};

/// The entries of an index that are read first for each key.
const FIRST_PAGE: usize = 64;

/// The size of any other page.
const PAGE: usize = 4096;

/// An index search costs about as much as scanning this many rows.
pub(super) const ROWS_PER_SEARCH: usize = 8;

/// The memory of a child besides its bytes.
const CHILD_OVERHEAD_BYTES: usize = 160;

/// The referenced keys of one foreign key, numbered in the order in which they are processed.
pub(super) struct Keys<'w> {
    pub(super) values: Vec<&'w [Value]>,
    pub(super) index: HashIndex,
    /// The lock that their children need.
    pub(super) mode: LockMode,
    /// The memory for the children in one table. One page may exceed it.
    pub(super) bytes_max: usize,
}

impl Keys<'_> {
    /// The numbers of the keys with these values, in ascending order.
    pub(super) fn numbers<'k>(&'k self, values: &'k [Value]) -> impl Iterator<Item = usize> {
        self.index.places(values).filter(move |&number| equal(self.values[number], values))
    }
}

/// The number of a child's parent and its own key. Then its value, if that was read and the transaction has a single snapshot.
type Child = ((usize, Bytes), Option<Bytes>);

fn bytes_of(((_, key), value): &Child) -> usize {
    CHILD_OVERHEAD_BYTES + key.len() + value.as_ref().map_or(0, Bytes::len)
}

/// The result of a read.
pub(super) struct Children {
    pub(super) children: Vec<Child>,
    /// It covers the keys before this number.
    pub(super) end: usize,
    /// Set if it covers only a part of the first key: where the next read continues.
    pub(super) cursor: Option<Bytes>,
}

/// See the [module](self).
pub(super) struct ChildReader<'a> {
    pub(super) table: &'a Table,
    /// The columns of the foreign key.
    pub(super) ids: &'a [u32],
    pub(super) keys: &'a Keys<'a>,
    /// The number of the first key that is wanted.
    pub(super) first: usize,
}

impl ChildReader<'_> {
    /// A child of equal keys belongs to the first of them, whose action changes it.
    fn number_of(&self, values: &[Value]) -> Option<usize> {
        self.keys.numbers(values).find(|&number| number >= self.first)
    }

    /// Reads the whole table. With `has_index`, returns None if that turns out to be the slower way.
    pub(super) async fn scan_table(
        &self,
        cursor: Option<Bytes>,
        has_index: bool,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Children>> {
        exec.count_events(self.table, Event::SequentialScan, usize::from(cursor.is_none()));
        let places: Vec<usize> = self.ids.iter().filter_map(|id| self.table.place(*id)).collect();
        let mut sorted = places.clone();
        sorted.sort_unstable();
        sorted.dedup();
        let reader = RowReader::new(self.table, &sorted)?;
        let order: Vec<usize> = places.iter().filter_map(|place| sorted.binary_search(place).ok()).collect();

        let mut end = if cursor.is_some() { self.first + 1 } else { self.keys.values.len() };
        let (mut next, mut rows_left) = (Some(cursor.unwrap_or_default()), 2 * ROWS_PER_SEARCH * end);
        let (mut children, mut bytes, mut row, mut values) = (Vec::new(), 0, Row::new(), Row::new());
        let (keeps_values, is_wanted) =
            (exec.store.has_single_snapshot(), |id: u32| self.table.is_key_column(id));
        while let Some(start) = next {
            let keyspace = self.table.rows.keyspace.clone();
            let range = Range { keyspace, start, end: None, limit: PAGE, read_mode: ReadMode::Current };
            let page = scan_stored(&mut exec.store, range, &is_wanted).await?;
            exec.pause(page.entries.len()).await?;
            (next, rows_left) = (page.next, rows_left.saturating_sub(page.entries.len()));
            for (key, value) in page.entries {
                reader.read_into((&key, &value), &value, &mut row)?;
                values.clear();
                values.extend(order.iter().map(|&position| row[position].clone()));
                if let Some(number) = self.number_of(&values).filter(|&number| number < end) {
                    let child = ((number, key), keeps_values.then_some(value));
                    bytes += bytes_of(&child);
                    children.push(child);
                }
            }

            if has_index && next.is_some() && (rows_left == 0 || bytes > self.keys.bytes_max) {
                return Ok(None);
            }
            while next.is_some() && bytes > self.keys.bytes_max {
                if end == self.first + 1 {
                    return Ok(Some(Children { children, end, cursor: next }));
                }
                end = self.first + (end - self.first).div_ceil(2);
                children.retain(|((number, _), _)| *number < end);
                bytes = children.iter().map(bytes_of).sum();
            }
        }
        Ok(Some(Children { children, end, cursor: None }))
    }

    /// Searches the index at a position, or the primary one.
    pub(super) async fn search_index(
        &self,
        position: Option<usize>,
        mut cursor: Option<Bytes>,
        exec: &mut Exec<'_>,
    ) -> Result<Children> {
        let table = self.table;
        let index = position.map_or(&table.rows, |position| &table.indexes[position]);
        let count =
            if cursor.is_some() { 1 } else { ROWS_PER_BATCH.min(self.keys.values.len() - self.first) };
        exec.count_events(table, Event::IndexScan(index.id), count);
        let mut ranges = Vec::with_capacity(count);
        for values in &self.keys.values[self.first..][..count] {
            let mut prefix = KeyBuilder::default();
            for part in &index.columns[..self.ids.len()] {
                let value = self.ids.iter().position(|id| *id == part.column).map(|at| &values[at]);
                prefix.push(value.unwrap_or(&Value::Null), table.part(part));
            }
            let (prefix, keyspace) = (prefix.finish(), index.keyspace.clone());
            let (end, start) = (after(&prefix), cursor.take().unwrap_or(prefix));
            ranges.push(Range { keyspace, start, end, limit: FIRST_PAGE, read_mode: ReadMode::Current });
        }
        let pages = exec.store.scan_all(ranges.clone()).await?;

        let (row_keys, keeps_values) = (RowKeys::new(table, index), exec.store.has_single_snapshot());
        let mut found = Children { children: Vec::new(), end: self.first + count, cursor: None };
        let mut bytes = 0;
        'keys: for ((number, range), mut page) in (self.first..).zip(ranges).zip(pages) {
            let (owner, before) =
                (self.number_of(self.keys.values[number]).unwrap_or(number), found.children.len());
            loop {
                exec.pause(page.entries.len()).await?;
                for (key, value) in page.entries {
                    let child = match position {
                        Some(_) => ((owner, row_keys.of(&key, &value)?), None),
                        None => ((owner, key), keeps_values.then_some(value)),
                    };
                    bytes += bytes_of(&child);
                    found.children.push(child);
                }
                let is_full = bytes > self.keys.bytes_max;
                match page.next {
                    Some(start) if !is_full => {
                        page = exec.store.scan(Range { start, limit: PAGE, ..range.clone() }).await?;
                    }
                    None if !is_full => continue 'keys,
                    Some(_) if number > self.first => {
                        found.children.truncate(before);
                        found.end = number;
                        break 'keys;
                    }
                    next => {
                        (found.end, found.cursor) = (number + 1, next);
                        break 'keys;
                    }
                }
            }
        }
        Ok(found)
    }
}

//! Groups the rows of a chunk by series, and writes them as batches.

use super::unpack::time_in;
use crate::operators::Exec;
use bytes::Bytes;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use trandb_sql_catalog::columnar::{BATCH_ROWS_MAX, Batch, BatchKey, SeriesHash, series_of};
use trandb_sql_catalog::definitions::{Compression, Table, TimeSpan};
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, compare};

/// A batch ends early once its rows have this size.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// The memory of a series that waits for more rows, without its keys.
const GROUP_BYTES: usize = 160;

/// The keys of some rows.
#[derive(Default)]
pub(super) struct Group {
    keys: Vec<u8>,
    ends: Vec<u32>,
    /// The memory that the rows themselves take.
    pub(super) row_bytes: usize,
}

impl Group {
    pub(super) fn push(&mut self, row: &StoredRow) {
        self.keys.extend(&row.key);
        self.ends.push(self.keys.len() as u32);
        self.row_bytes += row.values.iter().map(Value::weight).sum::<usize>();
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = Bytes> {
        let (all, starts) = (Bytes::copy_from_slice(&self.keys), std::iter::once(&0).chain(&self.ends));
        starts.zip(&self.ends).map(move |(start, end)| all.slice(*start as usize..*end as usize))
    }

    fn bytes(&self) -> usize {
        if self.ends.is_empty() {
            0
        } else {
            GROUP_BYTES + self.keys.capacity() + size_of::<u32>() * self.ends.capacity()
        }
    }
}

/// The rows of each series that do not fill a batch yet. Only their keys are kept.
#[derive(Default)]
pub(super) struct OpenGroups {
    by_series: BTreeMap<Vec<SeriesHash>, Group>,
    pub(super) bytes: usize,
}

impl OpenGroups {
    /// Adds a row, and returns its group if that is full.
    pub(super) fn add(&mut self, table: &Table, row: &StoredRow) -> Option<Group> {
        let series = series_of(table, &row.values);
        let group = self.by_series.entry(series.clone()).or_default();
        self.bytes -= group.bytes();
        group.push(row);
        if group.ends.len() == BATCH_ROWS_MAX || group.row_bytes >= BATCH_BYTES_MAX {
            return self.by_series.remove(&series);
        }
        self.bytes += group.bytes();
        None
    }

    pub(super) fn close_all(&mut self) -> impl Iterator<Item = Group> + use<> {
        std::mem::take(self).by_series.into_values()
    }
}

fn compare_rows(table: &Table, compression: &Compression, left: &Row, right: &Row) -> Ordering {
    let mut orders = compression.order_by.iter().filter_map(|part| {
        let (left, right) = table.place(part.column).map(|place| (&left[place], &right[place]))?;
        let is_reversed = part.descending != (part.moves_nulls && (left.is_null() || right.is_null()));
        Some(if is_reversed { compare(right, left) } else { compare(left, right) })
    });
    orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

/// Writes the batches of locked rows, which come with their stored sizes. They are grouped again, because they may have changed.
pub(super) async fn write_batches(
    table: &Table,
    chunk: TimeSpan,
    rows: Vec<(StoredRow, usize)>,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let knows_all_columns = rows.iter().all(|(row, _)| row.others.is_empty());
    let compression =
        table.compression().filter(|_| knows_all_columns).ok_or_else(|| crate::kv::replaced(&table.name))?;
    let mut by_series = BTreeMap::<_, Vec<(Row, usize)>>::new();
    for (row, size) in rows {
        by_series.entry(series_of(table, &row.values)).or_default().push((row.values, size));
    }

    for (series, mut rows) in by_series {
        rows.sort_by(|left, right| compare_rows(table, compression, &left.0, &right.0));
        let mut rest = rows.into_iter();
        loop {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            while batch.len() < BATCH_ROWS_MAX
                && bytes < BATCH_BYTES_MAX
                && let Some((row, size)) = rest.next()
            {
                batch.push(row);
                bytes += size;
            }
            let Some(times) = TimeSpan::around(batch.iter().filter_map(|row| time_in(table, row))) else {
                break;
            };
            let key = BatchKey { series: series.clone(), times }.encode(chunk, exec.environment.random());
            exec.store.write(&compression.keyspace, key, Some(Batch::encode(table, &batch, bytes)?)).await?;
            exec.pause(batch.len()).await?;
        }
    }
    Ok(())
}

//! Finds the uncompressed rows of a chunk, and the chunks that have any.
//!
//! The time is part of the row key. If other columns precede it, a skip scan seeks to the wanted time within each of their values.

use super::unpack::time_in;
use crate::operators::Exec;
use crate::operators::compressed::compressed_chunks;
use crate::operators::keys::after;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::{Hypertable, Table, TimeSpan};
use trandb_sql_catalog::encoding::KeyBuilder;
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The rows of a page after a seek, and the size that pages grow to.
const PAGE_ROWS_MIN: usize = 32;
const PAGE_ROWS_MAX: usize = 4096;

/// The first key with the columns before the time that a row has, and with this time. Without a time: the first key after all of these.
fn seek_key(table: &Table, row: &[Value], time: Option<i64>) -> Option<Bytes> {
    let mut key = KeyBuilder::default();
    for (column, part) in table.rows.columns.iter().zip(table.parts(&table.rows)) {
        let place = table.place(column.column)?;
        if Some(place) == table.time_place() {
            time.inspect(|time| key.push(&Hypertable::value_of(*time, part.ty), part));
            break;
        }
        key.push(&row[place], part);
    }
    if time.is_some() { Some(key.finish()) } else { after(&key.finish()) }
}

/// A position among the rows of a table. It outlives a transaction.
pub(super) struct RowCursor {
    next: Option<Bytes>,
    limit: usize,
}

impl RowCursor {
    pub(super) fn new() -> Self {
        Self { next: Some(Bytes::new()), limit: PAGE_ROWS_MIN }
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.next.is_none()
    }

    /// Reads a page. `wanted` maps the time of its last row to the next time that is of interest, if there is one.
    async fn read(
        &mut self,
        table: &Table,
        wanted: impl Fn(i64) -> Option<i64>,
        exec: &mut Exec<'_>,
    ) -> Result<Vec<StoredRow>> {
        let Some(start) = self.next.clone() else { return Ok(Vec::new()) };
        let range = Range {
            keyspace: table.rows.keyspace.clone(),
            start,
            end: None,
            limit: self.limit,
            read_mode: ReadMode::Current,
        };
        let page = crate::kv::rows::scan_stored(&mut exec.store, range, &|column| !table.has_dropped(column))
            .await?;
        exec.pause(page.entries.len()).await?;
        let rows = page
            .entries
            .into_iter()
            .map(|(key, value)| read_row(table, key, value))
            .collect::<Result<Vec<_>>>()?;

        let target =
            |row: &StoredRow| seek_key(table, &row.values, time_in(table, &row.values).and_then(&wanted));
        self.next =
            page.next.and_then(|next| Some(next.max(rows.last().map_or(Some(Bytes::new()), target)?)));
        // A seek from the middle of the page would have skipped all of its second half.
        let is_wasteful = rows.get(rows.len() / 2).is_some_and(|middle| target(middle) == self.next);
        self.limit =
            (if is_wasteful { self.limit / 4 } else { self.limit * 4 }).clamp(PAGE_ROWS_MIN, PAGE_ROWS_MAX);
        Ok(rows)
    }

    /// The next rows of a chunk, perhaps none as yet.
    pub(super) async fn next_in(
        &mut self,
        table: &Table,
        chunk: TimeSpan,
        exec: &mut Exec<'_>,
    ) -> Result<Vec<StoredRow>> {
        let mut rows = self.read(table, |time| (time <= chunk.last).then_some(chunk.first), exec).await?;
        rows.retain(|row| time_in(table, &row.values).is_some_and(|time| chunk.contains(time)));
        Ok(rows)
    }
}

/// The chunks that lie within a span, each with whether it is compressed.
pub fn list_chunks<'f>(
    table: &'f Table,
    within: TimeSpan,
    exec: &'f mut Exec<'_>,
) -> BoxFuture<'f, Result<BTreeMap<TimeSpan, bool>>> {
    Box::pin(async move {
        exec.store.flush().await?;
        let compressed = compressed_chunks(table, within, ReadMode::Current, exec).await?;
        let mut chunks: BTreeMap<TimeSpan, bool> =
            compressed.into_iter().map(|chunk| (chunk, true)).collect();

        let next_chunk = |time| {
            Some(table.chunk_of(time).last.checked_add(1)?.max(within.first))
                .filter(|next| *next <= within.last)
        };
        let mut cursor = RowCursor::new();
        while !cursor.is_at_end() {
            let (rows, known) = (cursor.read(table, next_chunk, exec).await?, chunks.len());
            for time in rows.iter().filter_map(|row| time_in(table, &row.values)) {
                chunks.entry(table.chunk_of(time)).or_default();
            }
            exec.charge((chunks.len() - known) * size_of::<(TimeSpan, Value)>())?;
        }
        chunks.retain(|chunk, _| within.contains(chunk.first) && within.contains(chunk.last));
        Ok(chunks)
    })
}

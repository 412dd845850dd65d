//! Lists the compressed chunks of a table, and reads their batches page by page.

use super::Selection;
use crate::operators::Exec;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_sql_catalog::columnar::{BatchKey, KeyRange, chunk_of_key, chunks_from};
use trandb_sql_catalog::definitions::{Table, TimeSpan};
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_types::error::Result;

/// The batches or chunks in a page, and the ranges that share one.
const PAGE_ENTRIES: usize = 256;
const RANGES_PER_REQUEST: usize = 32;

/// The compressed chunks that overlap a span, by their ends.
pub fn compressed_chunks<'f>(
    table: &'f Table,
    times: TimeSpan,
    read_mode: ReadMode,
    exec: &'f mut Exec<'_>,
) -> BoxFuture<'f, Result<Vec<TimeSpan>>> {
    Box::pin(async move {
        let Some(keyspace) = table.batch_keyspace() else { return Ok(Vec::new()) };
        let ((start, end), mut chunks) = (chunks_from(times.first), Vec::new());
        let mut next = Some(start);
        while let Some(start) = next {
            exec.check()?;
            let range = Range {
                keyspace: keyspace.clone(),
                start,
                end: Some(end.clone()),
                limit: PAGE_ENTRIES,
                read_mode,
            };
            let page = exec.store.scan(range).await?;
            for (key, _) in &page.entries {
                chunks.extend(Some(chunk_of_key(key)?).filter(|chunk| chunk.overlaps(times)));
            }
            next = page.next;
        }
        Ok(chunks)
    })
}

/// A batch as it is stored.
pub struct StoredBatch {
    pub key: Bytes,
    pub times: TimeSpan,
    pub value: Bytes,
}

/// Reads the selected batches of some chunks.
pub struct Batches<'t> {
    table: &'t Table,
    selection: Selection,
    read_mode: ReadMode,
    chunks: std::vec::IntoIter<TimeSpan>,
    /// The unread keys of the current chunk.
    ranges: Vec<KeyRange>,
    page: std::vec::IntoIter<StoredBatch>,
}

impl<'t> Batches<'t> {
    pub fn new(table: &'t Table, chunks: Vec<TimeSpan>, selection: Selection, read_mode: ReadMode) -> Self {
        Self {
            table,
            selection,
            read_mode,
            chunks: chunks.into_iter(),
            ranges: Vec::new(),
            page: Vec::new().into_iter(),
        }
    }

    pub async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<StoredBatch>> {
        while self.page.len() == 0
            && let Some(page) = self.next_page(exec).await?
        {
            self.page = page.into_iter();
        }
        exec.pause(0).await?;
        Ok(self.page.next())
    }

    /// The next batches, perhaps none as yet. None at the end.
    pub(super) async fn next_page(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<StoredBatch>>> {
        let Some(keyspace) = self.table.batch_keyspace() else { return Ok(None) };
        while self.ranges.is_empty() {
            let Some(chunk) = self.chunks.next() else { return Ok(None) };
            self.ranges = self.selection.ranges(chunk);
        }
        exec.check()?;

        let count =
            if self.read_mode == ReadMode::Snapshot { self.ranges.len().min(RANGES_PER_REQUEST) } else { 1 };
        let (keys, read_mode) = (self.ranges.split_off(self.ranges.len() - count), self.read_mode);
        let range = |(start, end)| Range {
            keyspace: keyspace.clone(),
            start,
            end: Some(end),
            limit: PAGE_ENTRIES / count,
            read_mode,
        };
        let pages = match &keys[..] {
            [only] => vec![exec.store.scan(range(only.clone())).await?],
            _ => exec.store.scan_all(keys.iter().cloned().map(range).collect()).await?,
        };

        let mut batches = Vec::new();
        for ((_, end), page) in keys.into_iter().zip(pages) {
            self.ranges.extend(page.next.map(|next| (next, end)));
            for (key, value) in page.entries {
                let batch = BatchKey::decode(&key)?;
                batches.extend(self.selection.includes(&batch).then_some(StoredBatch {
                    key,
                    times: batch.times,
                    value,
                }));
            }
        }
        Ok(Some(batches))
    }
}

//! Reads all rows of a table without an executor, including the compressed ones.

use super::SqlTransaction;
use super::large::load_page;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_sql_catalog::columnar::{BATCH_ROWS_MAX, Batch, BatchKey};
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::encoding::Wanted;
use trandb_sql_catalog::store::{Page, Range};
use trandb_sql_catalog::stored::{row_key, row_value};
use trandb_sql_types::error::Result;

/// A page of this size gives way to other sessions. A scan of a local partition never has to wait, and would keep its thread.
const YIELDING_ROWS: usize = 256;

/// Marks a cursor as the key of a batch. No row key begins with it.
const IN_BATCHES: &[u8] = &[u8::MAX];

/// [`SqlTransaction::scan`] for an unbounded range of a table's rows. The compressed rows follow the others, in no order.
pub fn scan_rows<'f>(
    store: &'f mut SqlTransaction,
    table: &'f Table,
    range: Range,
) -> BoxFuture<'f, Result<Page>> {
    Box::pin(async move { scan_columns(store, table, range, &|column| !table.has_dropped(column)).await })
}

/// [`SqlTransaction::scan`] for rows that are stored under their keys. Loads the wanted ones among their large values.
pub fn scan_stored<'f>(
    store: &'f mut SqlTransaction,
    range: Range,
    is_wanted: Wanted<'f>,
) -> BoxFuture<'f, Result<Page>> {
    Box::pin(async move {
        let (keyspace, read_mode) = (range.keyspace.clone(), range.read_mode);
        let page = store.scan(range).await?;
        if page.entries.len() >= YIELDING_ROWS {
            trandb_sql_types::budget::yield_now().await;
        }
        load_page(store, &keyspace, page, read_mode, is_wanted).await
    })
}

/// [`scan_rows`] with the large values of some columns only.
pub fn scan_columns<'f>(
    store: &'f mut SqlTransaction,
    table: &'f Table,
    range: Range,
    is_wanted: Wanted<'f>,
) -> BoxFuture<'f, Result<Page>> {
    Box::pin(async move {
        let Some(keyspace) = table.batch_keyspace() else {
            return scan_stored(store, range, is_wanted).await;
        };
        let cursor = |key: &[u8]| Bytes::from([IN_BATCHES, key].concat());
        let Some(start) = range.start.strip_prefix(IN_BATCHES) else {
            let page = scan_stored(store, range, is_wanted).await?;
            return Ok(Page { next: page.next.or_else(|| Some(cursor(BatchKey::FIRST))), ..page });
        };

        let (start, limit) = (range.start.slice_ref(start), 4 * range.limit.div_ceil(BATCH_ROWS_MAX));
        let page = store.scan(Range { keyspace: keyspace.clone(), start, limit, ..range }).await?;
        let mut entries = Vec::new();
        for (_, batch) in &page.entries {
            for row in Batch::parse(batch)?.select(table, 0..table.columns.len())? {
                entries.push((row_key(table, &row), row_value(table, &row, &[])?));
            }
        }
        Ok(Page { entries, next: page.next.as_deref().map(cursor) })
    })
}

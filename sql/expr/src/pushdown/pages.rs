//! Reads the pages that a fragment needs for one step: those of its scan and of its joins, with their large values.

use super::{PackedPage, Run};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_sql_catalog::encoding::{Loaded, Pointer, requests};
use trandb_sql_catalog::store::{KeyspaceName, Range};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// The data that a fragment reads, all at one snapshot.
pub trait PageSource: Send {
    /// The first page of a range.
    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<PackedPage>>;

    /// The values of those keys that exist.
    fn get_all(&mut self, keyspace: KeyspaceName, keys: Vec<Bytes>) -> BoxFuture<'_, Result<Loaded>>;

    /// Large values of a table.
    fn load(&mut self, keyspace: KeyspaceName, pointers: Vec<Pointer>) -> BoxFuture<'_, Result<Loaded>> {
        Box::pin(async move {
            let mut loaded = Loaded::new();
            for keys in requests(pointers)? {
                loaded.append(&mut self.get_all(keyspace.clone(), keys).await?);
            }
            Ok(loaded)
        })
    }
}

/// The result of [`Run::step`].
pub struct Progress {
    /// The result rows that are ready.
    pub rows: Vec<Row>,
    /// The key at which the scan continues, or `None` at its end.
    pub next: Option<Bytes>,
    /// The entries of the page that was read, and their bytes.
    pub page_size: (usize, usize),
}

impl Run {
    /// Runs the fragment on the first rows of a range.
    ///
    /// # Errors
    /// Expression and database errors, and a damaged row.
    pub fn step<'a>(
        &'a mut self,
        range: Range,
        source: &'a mut dyn PageSource,
    ) -> BoxFuture<'a, Result<Progress>> {
        Box::pin(async move {
            let page = source.scan(Range { limit: range.limit.min(self.page_rows), ..range.clone() }).await?;
            let mut page = self.with_large_values(page, &range.keyspace, false, source).await?;
            let parents = match self.parents_of(&page, &range) {
                Some(range) => {
                    let parents = source.scan(range.clone()).await?;
                    self.with_large_values(parents, &range.keyspace, true, source).await?
                }
                None => PackedPage::default(),
            };
            let page_size = page.size();
            self.look_up(&mut page, &parents, source).await?;
            let (rows, next) = self.take(&page, &parents)?;
            if let Some(next) = next.as_ref().filter(|_| self.fragment.lookups().next().is_some()) {
                self.page_rows = 2 * page.count_before(next).max(1);
            }
            Ok(Progress { rows, next, page_size })
        })
    }

    pub(super) async fn with_large_values(
        &mut self,
        page: PackedPage,
        keyspace: &KeyspaceName,
        has_parents: bool,
        source: &mut dyn PageSource,
    ) -> Result<PackedPage> {
        let Some(mut incomplete) = self.incomplete(&page, has_parents)? else { return Ok(page) };
        let loaded = source.load(keyspace.clone(), std::mem::take(&mut incomplete.pointers)).await?;
        incomplete.complete(&loaded)
    }
}

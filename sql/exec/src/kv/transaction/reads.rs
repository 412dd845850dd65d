//! Reads through the write buffer and the statement's view.

use super::SqlTransaction;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::iter::once;
use std::slice::from_ref;
use std::sync::Arc;
use trandb_api::{Immediate, boxed};
use trandb_sql_catalog::store::{KeyspaceName, Page, Range, ReadMode};
use trandb_sql_expr::pushdown::{Fragment, FragmentResults};
use trandb_sql_types::error::Result;

impl SqlTransaction {
    /// The keys of a range that the transaction has written or deleted, without values.
    pub fn written(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        boxed(|| async move {
            self.flush().await?;
            self.destinations.written(range).await
        })
    }

    /// A key's value.
    pub fn get<'a>(
        &'a mut self,
        keyspace: &'a KeyspaceName,
        key: &'a Bytes,
        read_mode: ReadMode,
    ) -> Immediate<'a, Result<Option<Bytes>>> {
        let mut found = None;
        let copy = |_, value: Option<&[u8]>| found = value.map(Bytes::copy_from_slice);
        // A value may be large, so it is not copied if the read is known to be repeated.
        if self.is_read_checked(keyspace, read_mode)
            && self.read_local(keyspace, once(&key[..]), read_mode, copy).is_some()
        {
            return Immediate::ready(Ok(found));
        }
        Immediate::waiting(|| async move {
            self.check_access(keyspace)?;
            if self.views.has_images(keyspace, read_mode) {
                return Ok(self.get_all(keyspace, from_ref(key), read_mode).await?.pop().flatten());
            }
            if let Some(position) = self.buffer_position(keyspace, key) {
                if let (put, None) = &self.buffered[position] {
                    return Ok(put.value.clone());
                }
                self.flush().await?;
            }
            let is_tracked = self.tracks_reads(keyspace, read_mode);
            let read_mode = self.store_read_mode(read_mode);
            let value = self.destinations.get(keyspace, key, read_mode).await?;
            self.check_read(keyspace, read_mode).await?;
            if is_tracked {
                self.note_reads(keyspace, from_ref(key), from_ref(&value)).await?;
            }
            Ok(value)
        })
    }

    /// The values of several keys.
    pub fn get_all<'a>(
        &'a mut self,
        keyspace: &'a KeyspaceName,
        keys: &'a [Bytes],
        read_mode: ReadMode,
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>>> {
        boxed(|| async move {
            self.flush_keys(keyspace, keys).await?;
            let (has_images, is_tracked) =
                (self.views.has_images(keyspace, read_mode), self.tracks_reads(keyspace, read_mode));
            let mut values = self.destinations.get_all(keyspace, keys, read_mode).await?;
            self.check_read(keyspace, read_mode).await?;
            if is_tracked {
                self.note_reads(keyspace, keys, &values).await?;
            }
            if has_images {
                Box::pin(self.views.correct_values(keyspace, keys, &mut values)).await?;
            }
            Ok(values)
        })
    }

    /// The first page of a range.
    pub fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        self.scan_page(range, false)
    }

    /// The last page of a range, at the statement's snapshot.
    pub fn scan_reverse(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        self.scan_page(range, true)
    }

    fn scan_page(&mut self, range: Range, is_reverse: bool) -> BoxFuture<'_, Result<Page>> {
        boxed(|| async move {
            self.prepare_scan(&range.keyspace).await?;
            if range.read_mode == ReadMode::Checked
                && !is_reverse
                && range.start.is_empty()
                && range.end.is_none()
            {
                self.read_whole.insert(range.keyspace.clone());
            }
            let page = self.destinations.scan(range.clone(), is_reverse).await?;
            self.check_read(&range.keyspace, range.read_mode).await?;
            self.views.correct(page, &range, is_reverse).await
        })
    }

    /// The first page of each range. The ranges may be read concurrently, and a page may exceed its limit by a few entries.
    pub fn scan_all(&mut self, ranges: Vec<Range>) -> BoxFuture<'_, Result<Vec<Page>>> {
        boxed(|| async move {
            for range in &ranges {
                self.prepare_scan(&range.keyspace).await?;
            }
            if ranges.iter().any(|range| self.views.has_images(&range.keyspace, range.read_mode)) {
                let mut pages = Vec::with_capacity(ranges.len());
                for range in ranges {
                    pages.push(self.scan(range).await?);
                }
                return Ok(pages);
            }
            let mut reads =
                Vec::from_iter(ranges.iter().map(|range| (range.keyspace.clone(), range.read_mode)));
            reads.dedup();
            let pages = self.destinations.scan_all(ranges).await?;
            for (keyspace, read_mode) in reads {
                self.check_read(&keyspace, read_mode).await?;
            }
            Ok(pages)
        })
    }

    /// Runs a fragment at the leaders of a range. None if the caller must scan the range itself.
    pub fn push_down(
        &mut self,
        range: Range,
        fragment: Arc<Fragment>,
    ) -> BoxFuture<'_, Result<Option<Box<dyn FragmentResults>>>> {
        boxed(|| async move {
            self.check_access(&range.keyspace)?;
            for keyspace in fragment.joined_keyspaces() {
                self.check_access(keyspace)?;
            }
            self.flush().await?;
            // A fragment reads at the transaction's snapshot, which shows neither before-images nor private keyspaces.
            if [&*range.keyspace].into_iter().chain(fragment.joined_keyspaces()).any(|read| {
                self.views.has_images(read, range.read_mode) || self.destinations.is_private(read)
            }) {
                return Ok(None);
            }
            let answers = self.destinations.kv.push_down(range, fragment).await?;
            if answers.is_some() {
                self.check_definitions(ReadMode::Snapshot).await?;
            }
            Ok(answers)
        })
    }

    /// The mode in which a statement's read is sent to the store.
    #[inline]
    pub(super) fn store_read_mode(&self, read_mode: ReadMode) -> ReadMode {
        let needs_no_snapshot = self.views.current.reads_one_key && !self.has_single_snapshot();
        if read_mode == ReadMode::Snapshot && needs_no_snapshot { ReadMode::Latest } else { read_mode }
    }
}

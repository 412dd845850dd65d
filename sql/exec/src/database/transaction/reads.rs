//! Reads of keys and ranges.

use super::KvTransaction;
use super::snapshots::StatementSnapshot;
use crate::database::{SnapshotReader, translated};
use bytes::Bytes;
use std::slice::from_ref;
use std::sync::Arc;
use trandb_api::Timestamp;
use trandb_api::txn::ScanKind;
use trandb_sql_catalog::store::{
    KeyspaceName, Page, Range, ReadMode, ReadScope, Values, is_reference, page_bounds, stored_range,
};
use trandb_sql_expr::pushdown::{Fragment, FragmentResults};
use trandb_sql_types::error::Result;

/// A range with fewer keys is not pushed down.
const PROBE_KEYS: usize = 256;

/// The written keys that are listed at once. The coordinator may return fewer.
const WRITTEN_KEYS_MAX: usize = 10_000;

impl KvTransaction {
    /// The timestamp of a read, unless it is one of the coordinator's.
    #[inline]
    pub(crate) fn past_of(&self, mode: ReadMode) -> Option<Timestamp> {
        match (self.snapshots.get(), mode) {
            (_, ReadMode::Snapshot | ReadMode::Latest) if let Some(read) = &self.token_read => {
                read.reader.read_at()
            }
            (StatementSnapshot::Past(at), ReadMode::Snapshot | ReadMode::Latest) => Some(at),
            (_, ReadMode::Current) => self.latest,
            _ => None,
        }
    }

    /// A reader of the committed data at one of the transaction's timestamps, whose history the coordinator retains.
    pub(super) fn committed(&self, at: Timestamp) -> Result<Box<dyn SnapshotReader>> {
        self.database.reader(ReadScope::Key, Some(at))
    }

    /// A key's value.
    pub(crate) async fn get(
        &mut self,
        keyspace: &KeyspaceName,
        key: &Bytes,
        mode: ReadMode,
    ) -> Result<Option<Bytes>> {
        if self.query.is_some() {
            self.note_keys(keyspace, from_ref(key));
        }
        match &mut self.query {
            Some(query) if mode == ReadMode::Snapshot && !is_reference(keyspace) => {
                query.get(keyspace, key).await
            }
            _ => Ok(self.get_all(keyspace, from_ref(key), mode).await?.pop().flatten()),
        }
    }

    /// The values of several keys.
    pub(crate) async fn get_all(
        &mut self,
        keyspace: &KeyspaceName,
        keys: &[Bytes],
        mode: ReadMode,
    ) -> Result<Values> {
        self.note_keys(keyspace, keys);
        if is_reference(keyspace)
            && let Some(copy) = Box::pin(self.copy_of(keyspace, mode)).await?
        {
            return Ok(keys.iter().map(|key| copy.get(key)).collect());
        }
        if let Some(query) = self.query.as_mut().filter(|_| mode == ReadMode::Snapshot) {
            return query.get_all(keyspace, keys).await;
        }
        self.take_token_snapshot().await?;
        if let Some(at) = self.past_of(mode) {
            return Box::pin(self.get_past(keyspace, keys, at)).await;
        }
        let (coordinator, mut values) = (self.at_snapshot().await?, Values::with_capacity(keys.len()));
        let mut copy = |value: Option<&[u8]>| values.push(value.map(Bytes::copy_from_slice));
        match coordinator.read_local(keyspace, &mut keys.iter().map(|key| &key[..]), mode, &mut copy) {
            Some(()) => Ok(values),
            None => coordinator.read(keyspace, keys, mode).await.map_err(translated),
        }
    }

    async fn get_past(&mut self, keyspace: &KeyspaceName, keys: &[Bytes], at: Timestamp) -> Result<Values> {
        let mut values = self.committed(at)?.get_all(keyspace, keys).await?;
        for (key, value) in keys.iter().zip(&mut values) {
            let end = [&key[..], &[0]].concat().into();
            if let Some((_, own)) = self.writes_in(keyspace, (key.clone(), Some(end))).await?.pop() {
                *value = own;
            }
        }
        Ok(values)
    }

    /// The first page of a range, or its last one. A reverse scan reads at the statement's snapshot.
    pub(crate) async fn scan(&mut self, range: Range, is_reverse: bool) -> Result<Page> {
        self.note_range(&range);
        if is_reference(&range.keyspace)
            && let Some(copy) = Box::pin(self.copy_for_scan(&range)).await?
        {
            return Ok(copy.scan(&range, is_reverse));
        }
        if let Some(query) = &mut self.query {
            return query.scan(range, is_reverse).await;
        }
        if let Some(read) = self.token_read.as_mut().filter(|_| range.read_mode.is_at_snapshot()) {
            let page = read.reader.scan(range.clone(), is_reverse).await?;
            return Box::pin(self.with_own_writes(page, &range, is_reverse)).await;
        }
        if let Some(at) = self.past_of(range.read_mode) {
            return Box::pin(self.scan_past(range, at, is_reverse)).await;
        }
        let kind = if is_reverse { ScanKind::Reverse } else { ScanKind::Forward };
        Ok(self.scan_at_coordinator(range, kind).await?.0)
    }

    /// A page, and the time at which it was read.
    pub(super) async fn scan_at_coordinator(
        &mut self,
        range: Range,
        kind: ScanKind,
    ) -> Result<(Page, Timestamp)> {
        let range = stored_range(range);
        let (coordinator, is_reverse) = (self.at_snapshot().await?, kind == ScanKind::Reverse);
        let local =
            (is_reverse || kind == ScanKind::Forward).then(|| coordinator.scan_local(&range, is_reverse));
        let (page, at) = match local.flatten() {
            Some((page, at)) => (page.into_page(is_reverse), at),
            None => coordinator.scan(&range, kind).await.map_err(translated)?,
        };
        if range.read_mode.is_at_snapshot() || kind != ScanKind::Forward {
            self.note_scan(&range.keyspace, at);
        }
        Ok((page, at))
    }

    async fn scan_past(&mut self, range: Range, at: Timestamp, is_reverse: bool) -> Result<Page> {
        self.note_scan(&range.keyspace, at);
        let page = self.committed(at)?.scan(range.clone(), is_reverse).await?;
        self.with_own_writes(page, &range, is_reverse).await
    }

    async fn with_own_writes(&mut self, page: Page, range: &Range, is_reverse: bool) -> Result<Page> {
        let writes = self.writes_in(&range.keyspace, page_bounds(&page, range, is_reverse)).await?;
        Ok(page.overlaid(writes.into_iter(), is_reverse))
    }

    /// The keys of a range that the transaction has written or deleted, without values.
    pub(crate) async fn written(&mut self, range: Range) -> Result<Page> {
        let range = stored_range(range);
        Ok(self.coordinator().await?.scan(&range, ScanKind::Written).await.map_err(translated)?.0)
    }

    /// The transaction's writes between two keys.
    async fn writes_in(
        &mut self,
        keyspace: &KeyspaceName,
        (start, end): (Bytes, Option<Bytes>),
    ) -> Result<Vec<(Bytes, Option<Bytes>)>> {
        let (mut next, mut writes) = (self.keyspaces.contains_key(keyspace).then_some(start), Vec::new());
        while let Some(start) = next {
            let (limit, read_mode) = (WRITTEN_KEYS_MAX, ReadMode::Current);
            let page = self
                .written(Range { keyspace: keyspace.clone(), start, end: end.clone(), limit, read_mode })
                .await?;
            let keys: Vec<Bytes> = page.entries.into_iter().map(|(key, _)| key).collect();
            if !keys.is_empty() {
                let values =
                    self.at_snapshot().await?.read(keyspace, &keys, read_mode).await.map_err(translated)?;
                writes.extend(keys.into_iter().zip(values));
            }
            next = page.next.filter(|next| end.as_ref().is_none_or(|end| next < end));
        }
        Ok(writes)
    }

    /// Runs a fragment at the leaders of a range. None if the caller must scan the range itself.
    ///
    /// The leaders read committed rows at the statement's snapshot. That misses the transaction's own writes, and is not validated.
    pub(crate) async fn push_down(
        &mut self,
        range: Range,
        fragment: Arc<Fragment>,
    ) -> Result<Option<Box<dyn FragmentResults>>> {
        if is_reference(&range.keyspace) && Box::pin(self.copy_for_scan(&range)).await?.is_some() {
            return Ok(None);
        }
        if let Some(query) = &mut self.query {
            return query.push_down(range, fragment).await;
        }
        let read = Vec::from_iter(
            fragment.joined_keyspaces().map(KeyspaceName::from).chain([range.keyspace.clone()]),
        );
        let has_written = read.iter().any(|keyspace| self.keyspaces.contains_key(keyspace));
        if self.validates_reads() || has_written || !fragment.reduces_rows() {
            return Ok(None);
        }
        self.take_token_snapshot().await?;
        let (is_large, at) = match self.past_of(range.read_mode) {
            Some(at) => (true, at),
            None => {
                // This scan tells the statement's snapshot, and whether the range is worth a request to each leader.
                let (page, at) = self
                    .scan_at_coordinator(Range { limit: PROBE_KEYS, ..range.clone() }, ScanKind::Keys)
                    .await?;
                (page.next.is_some(), at)
            }
        };
        read.iter().for_each(|keyspace| self.note_scan(keyspace, at));
        if is_large { self.committed(at)?.push_down(range, fragment).await } else { Ok(None) }
    }
}

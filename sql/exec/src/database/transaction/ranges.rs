//! Reads many ranges in a transaction.
//!
//! The coordinator reads the first range, which tells the time of the reads. The partition leaders read the others in batches. The
//! transaction's own writes are then applied to these pages, and the coordinator learns of those that the commit must validate.

use super::KvTransaction;
use crate::database::{NODE_BYTES_MAX, page_bytes, translated};
use bytes::Bytes;
use std::collections::BTreeMap;
use trandb_api::Timestamp;
use trandb_api::txn::{CommitCondition, ScanKind};
use trandb_sql_catalog::store::{
    KeyspaceName, Page, Range, ReadMode, is_reference, page_bounds, stored_range,
};
use trandb_sql_types::budget::spend;
use trandb_sql_types::error::Result;

/// The written keys that are listed at once. The coordinator reads a range that has more.
const LISTED_MAX: usize = 32;

/// The work of one request to the coordinator, so that a long series of them can be cancelled.
const REQUEST_EFFORT: usize = 4096;

/// The keys in a range, if a list that begins at or before its start has all of them.
fn listed_in(range: &Range, list: &Page) -> Option<Vec<Bytes>> {
    let is_complete = list.next.as_ref().is_none_or(|next| range.end.as_ref().is_some_and(|end| end <= next));
    let is_within = |key: &&Bytes| **key >= range.start && range.end.as_ref().is_none_or(|end| *key < end);
    is_complete.then(|| list.entries.iter().map(|(key, _)| key).filter(is_within).cloned().collect())
}

impl KvTransaction {
    /// The first page of each range. A page may exceed its limit by a few entries.
    pub(crate) async fn scan_all(&mut self, mut ranges: Vec<Range>) -> Result<Vec<Page>> {
        ranges.iter().for_each(|range| self.note_range(range));
        if let [first, rest @ ..] = &ranges[..]
            && is_reference(&first.keyspace)
            && rest
                .iter()
                .all(|range| (&range.keyspace, range.read_mode) == (&first.keyspace, first.read_mode))
            && let Some(copy) = Box::pin(self.copy_for_scan(first)).await?
        {
            let mut bytes = 0;
            let page = |range: Range| {
                let limit = if bytes > NODE_BYTES_MAX { 1 } else { range.limit };
                let page = copy.scan(&Range { limit, ..range }, false);
                bytes += page_bytes(&page);
                page
            };
            return Ok(ranges.into_iter().map(page).collect());
        }
        if let Some(query) = &mut self.query {
            return query.scan_all(ranges).await;
        }
        self.take_token_snapshot().await?;
        let Some(read_mode) = ranges.first().map(|range| range.read_mode) else { return Ok(Vec::new()) };
        let mut pages = Vec::with_capacity(ranges.len());
        if ranges.iter().any(|range| range.read_mode != read_mode) {
            for range in ranges {
                pages.push(self.scan(range, false).await?);
            }
            return Ok(pages);
        }
        let at = match self.past_of(read_mode) {
            Some(at) => at,
            None => {
                let (page, at) = self.scan_at_coordinator(ranges.remove(0), ScanKind::Forward).await?;
                pages.push(page);
                at
            }
        };
        if !ranges.is_empty() {
            pages.extend(Box::pin(self.scan_rest(ranges, read_mode, at)).await?);
        }
        Ok(pages)
    }

    /// Refuses to commit if another transaction changes what [`ReadMode::Current`] would now show of these ranges.
    pub(crate) async fn guard(
        &mut self,
        keyspace: &KeyspaceName,
        bounds: Vec<(Bytes, Option<Bytes>)>,
    ) -> Result<()> {
        let range = |(start, end)| Range {
            keyspace: keyspace.clone(),
            start,
            end,
            limit: 1,
            read_mode: ReadMode::Current,
        };
        let Some(first) = bounds.first().cloned() else { return Ok(()) };
        let (_, at) = self.scan_at_coordinator(range(first), ScanKind::Forward).await?;
        let ranges: Vec<_> = bounds.into_iter().map(|bounds| stored_range(range(bounds))).collect();
        self.coordinator()
            .await?
            .require(CommitCondition::Unchanged { ranges: &ranges, at })
            .await
            .map_err(translated)
    }

    async fn scan_rest(
        &mut self,
        ranges: Vec<Range>,
        read_mode: ReadMode,
        at: Timestamp,
    ) -> Result<Vec<Page>> {
        let written = self.written_keys(&ranges).await?;
        let direct: Vec<Range> = ranges
            .iter()
            .zip(&written)
            .filter(|(_, keys)| keys.is_some())
            .map(|(range, _)| range.clone())
            .collect();
        let mut found = self.committed(at)?.scan_all(direct).await?.into_iter();
        let mut values = self.written_values(&ranges, &written).await?;

        let is_validated = read_mode == ReadMode::Checked || self.validates_reads();
        let (mut pages, mut validated, mut bytes) = (Vec::with_capacity(ranges.len()), Vec::new(), 0);
        for (range, keys) in ranges.into_iter().zip(written) {
            let Some(keys) = keys else {
                spend(REQUEST_EFFORT)?;
                let limit = if bytes > NODE_BYTES_MAX { 1 } else { range.limit };
                let page = self.scan(Range { limit, ..range }, false).await?;
                bytes += page_bytes(&page);
                pages.push(page);
                continue;
            };
            if read_mode.is_at_snapshot() {
                self.note_scan(&range.keyspace, at);
            }
            let mut page = found.next().unwrap_or_default();
            if let Some(values) = values.get_mut(&range.keyspace).filter(|_| !keys.is_empty()) {
                let writes: Vec<_> = keys.into_iter().zip(values).collect();
                let next = page.next.clone();
                let is_covered = |(key, _): &(Bytes, _)| next.as_ref().is_none_or(|next| key < next);
                page = page.overlaid(writes.into_iter().filter(is_covered), false);
            }
            if is_validated {
                validated.push(Range { end: page_bounds(&page, &range, false).1, ..range });
            }
            pages.push(page);
        }

        if !validated.is_empty() {
            self.coordinator()
                .await?
                .require(CommitCondition::Unchanged { ranges: &validated, at })
                .await
                .map_err(translated)?;
        }
        Ok(pages)
    }

    /// The keys that the transaction has written in each range. None if they are too many.
    async fn written_keys(&mut self, ranges: &[Range]) -> Result<Vec<Option<Vec<Bytes>>>> {
        let mut written = vec![Some(Vec::new()); ranges.len()];
        let mut order: Vec<usize> = (0..ranges.len())
            .filter(|&position| self.keyspaces.contains_key(&ranges[position].keyspace))
            .collect();
        order.sort_by_key(|&position| (&ranges[position].keyspace, &ranges[position].start));

        let mut last: Option<(&KeyspaceName, Page)> = None;
        for position in order {
            let range = &ranges[position];
            let known = last.as_ref().filter(|(keyspace, _)| **keyspace == range.keyspace);
            written[position] = known.and_then(|(_, list)| listed_in(range, list));
            if written[position].is_none() {
                let list = self.written(Range { end: None, limit: LISTED_MAX, ..range.clone() }).await?;
                written[position] = listed_in(range, &list);
                last = Some((&range.keyspace, list));
            }
        }
        Ok(written)
    }

    /// The values of these keys by keyspace, in the order of their ranges.
    async fn written_values(
        &mut self,
        ranges: &[Range],
        written: &[Option<Vec<Bytes>>],
    ) -> Result<BTreeMap<KeyspaceName, std::vec::IntoIter<Option<Bytes>>>> {
        let mut keys: BTreeMap<KeyspaceName, Vec<Bytes>> = BTreeMap::new();
        for (range, written) in ranges.iter().zip(written) {
            if let Some(written) = written.as_ref().filter(|keys| !keys.is_empty()) {
                keys.entry(range.keyspace.clone()).or_default().extend_from_slice(written);
            }
        }
        let mut values = BTreeMap::new();
        for (keyspace, keys) in keys {
            let found = self.get_all(&keyspace, &keys, ReadMode::Current).await?;
            values.insert(keyspace, found.into_iter());
        }
        Ok(values)
    }
}

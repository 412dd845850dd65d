//! Reads many ranges in a transaction.
//!
//! The coordinator reads the first range, which tells the time of the reads. The partition leaders read the others in batches. The
//! transaction's own writes are then applied to these pages, and the coordinator learns of those that the commit must validate.

use super::{Transaction, page_of, scan_of};
use crate::kv::batch_scan::{self, NODE_BYTES_MAX, bytes_of};
use crate::kv::errors::translated;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_backend::SessionOp;
use trandb_cluster::Timestamp;
use trandb_cluster::txn::{SqlOp, TxnOp};
use trandb_sql::Result;
use trandb_sql::kv::KvTransaction;
use trandb_sql::store::{Isolation, Page, Range, Reading};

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

impl Transaction {
    pub(super) async fn scan_ranges(&mut self, mut ranges: Vec<Range>) -> Result<Vec<Page>> {
        let Some(how) = ranges.first().map(|range| range.how) else { return Ok(Vec::new()) };
        if ranges.iter().any(|range| range.how != how) {
            return trandb_sql::kv::scan_each(self, ranges).await;
        }
        let mut pages = Vec::with_capacity(ranges.len());
        let at = match self.past_of(how) {
            Some(at) => at,
            None => {
                let (at, page) = self.scan_first(ranges.remove(0)).await?;
                pages.push(page);
                at
            }
        };
        if !ranges.is_empty() {
            pages.extend(Box::pin(self.scan_rest(ranges, how, at)).await?);
        }
        Ok(pages)
    }

    /// See [`Amendment::Guard`](trandb_sql::store::Amendment::Guard).
    pub(super) async fn guard(
        &mut self,
        keyspace: Arc<str>,
        bounds: Vec<(Bytes, Option<Bytes>)>,
    ) -> Result<()> {
        let range =
            |(start, end)| Range { keyspace: keyspace.clone(), start, end, limit: 1, how: Reading::Current };
        let Some(first) = bounds.first().cloned() else { return Ok(()) };
        let (at, _) = self.scan_first(range(first)).await?;
        let ranges: Vec<_> = bounds.into_iter().map(|bounds| scan_of(range(bounds)).0).collect();
        self.run(SessionOp::CheckRanges { ranges: &ranges, at }).await.map(drop).map_err(translated)
    }

    async fn scan_first(&mut self, range: Range) -> Result<(Timestamp, Page)> {
        let keyspace = range.keyspace.clone();
        let (scan, how) = scan_of(range);
        let op = match how {
            Reading::Snapshot | Reading::Latest => TxnOp::Scan(scan),
            Reading::Current => TxnOp::Sql(SqlOp::ScanCurrent(scan)),
            Reading::Checked => TxnOp::Checked(Box::new(TxnOp::Scan(scan))),
        };
        let page = self.wire_page(op).await?;
        if is_at_snapshot(how) {
            self.note_scan(&keyspace, page.at);
        }
        Ok((page.at, page_of(page)))
    }

    async fn scan_rest(&mut self, ranges: Vec<Range>, how: Reading, at: Timestamp) -> Result<Vec<Page>> {
        let written = self.written_keys(&ranges).await?;
        let direct =
            ranges.iter().zip(&written).filter(|(_, keys)| keys.is_some()).map(|(range, _)| range.clone());
        let mut found = batch_scan::scan_all(&self.source, direct.collect(), at).await?.into_iter();
        let mut values = self.written_values(&ranges, &written).await?;

        let is_checked = how == Reading::Checked;
        let is_validated =
            is_checked || self.begin.isolation == Isolation::Serializable && !self.begin.read_only;
        let (mut pages, mut validated, mut bytes) = (Vec::with_capacity(ranges.len()), Vec::new(), 0);
        for (range, keys) in ranges.into_iter().zip(written) {
            let Some(keys) = keys else {
                trandb_sql::budget::spend(REQUEST_EFFORT)?;
                let limit = if bytes > NODE_BYTES_MAX { 1 } else { range.limit };
                let page = self.scan(Range { limit, ..range }).await?;
                bytes += bytes_of(&page);
                pages.push(page);
                continue;
            };
            if is_at_snapshot(how) {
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
                validated.push(scan_of(Range { end: page.bounds(&range, false).1, ..range }).0);
            }
            pages.push(page);
        }

        if !validated.is_empty() {
            self.run(SessionOp::CheckRanges { ranges: &validated, at }).await.map_err(translated)?;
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

        let mut last: Option<(&Arc<str>, Page)> = None;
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
    ) -> Result<BTreeMap<Arc<str>, std::vec::IntoIter<Option<Bytes>>>> {
        let mut keys: BTreeMap<Arc<str>, Vec<Bytes>> = BTreeMap::new();
        for (range, written) in ranges.iter().zip(written) {
            if let Some(written) = written.as_ref().filter(|keys| !keys.is_empty()) {
                keys.entry(range.keyspace.clone()).or_default().extend_from_slice(written);
            }
        }
        let mut values = BTreeMap::new();
        for (keyspace, keys) in keys {
            let found = self.get_all(&keyspace, keys, Reading::Current).await?;
            values.insert(keyspace, found.into_iter());
        }
        Ok(values)
    }
}

fn is_at_snapshot(how: Reading) -> bool {
    matches!(how, Reading::Snapshot | Reading::Latest)
}

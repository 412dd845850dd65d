//! Reads many ranges in a transaction.
//!
//! The coordinator reads the first range, which tells the statement's snapshot, and those that it must validate or overlay with writes.
//! The partition leaders read all others in batches.

use super::{Transaction, page_of, scan_of};
use crate::kv::batch_scan::{self, NODE_BYTES_MAX, bytes_of};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_cluster::txn::TxnOp;
use trandb_sql::Result;
use trandb_sql::kv::KvTransaction;
use trandb_sql::store::{Isolation, Page, Range, Reading};

/// Fewer ranges do not repay a list of the written keys.
const LISTED_FROM: usize = 8;

/// The written keys of a keyspace that are listed. Any range after them counts as written.
const LISTED_MAX: usize = 1024;

/// The work of one request to the coordinator, so that a long series of them can be cancelled.
const REQUEST_EFFORT: usize = 4096;

/// Whether a range may hold a key of a list, or of its unlisted rest.
fn overlaps(range: &Range, keys: &Page) -> bool {
    let first = keys.entries.partition_point(|(key, _)| *key < range.start);
    let next = keys.entries.get(first).map(|(key, _)| key).or(keys.next.as_ref());
    next.is_some_and(|key| range.end.as_ref().is_none_or(|end| key < end))
}

impl Transaction {
    pub(super) async fn scan_ranges(&mut self, ranges: Vec<Range>) -> Result<Vec<Page>> {
        let is_validated = self.begin.isolation == Isolation::Serializable && !self.begin.read_only;
        let written =
            self.written_keys(if is_validated || ranges.len() < LISTED_FROM { &[] } else { &ranges }).await?;
        let (mut pages, mut direct) = (Vec::with_capacity(ranges.len()), Vec::new());
        let (mut snapshot, mut bytes) = (self.past_of(Reading::Snapshot), 0);
        for range in ranges {
            let has_writes = self.keyspaces.contains_key(&range.keyspace)
                && written.get(&range.keyspace).is_none_or(|keys| overlaps(&range, keys));
            if is_validated || has_writes || range.how != Reading::Snapshot {
                trandb_sql::budget::spend(REQUEST_EFFORT)?;
                let limit = if bytes > NODE_BYTES_MAX { 1 } else { range.limit };
                let page = self.scan(Range { limit, ..range }).await?;
                bytes += bytes_of(&page);
                pages.push(Some(page));
            } else if let Some(at) = snapshot {
                self.note_scan(&range.keyspace, at);
                pages.push(None);
                direct.push(range);
            } else {
                let page = self.wire_page(TxnOp::Scan(scan_of(range.clone()).0)).await?;
                self.note_scan(&range.keyspace, *snapshot.insert(page.at));
                pages.push(Some(page_of(page)));
            }
        }

        let Some(at) = snapshot else { return Ok(pages.into_iter().flatten().collect()) };
        let mut found = batch_scan::scan_all(&self.source, direct, at).await?.into_iter();
        Ok(pages.into_iter().filter_map(|page| page.or_else(|| found.next())).collect())
    }

    /// Lists the first written keys in the keyspaces of some ranges.
    async fn written_keys(&mut self, ranges: &[Range]) -> Result<BTreeMap<Arc<str>, Page>> {
        let mut written = BTreeMap::new();
        for range in ranges {
            if self.keyspaces.contains_key(&range.keyspace) && !written.contains_key(&range.keyspace) {
                let all = Range { start: Bytes::new(), end: None, limit: LISTED_MAX, ..range.clone() };
                written.insert(range.keyspace.clone(), self.written(all).await?);
            }
        }
        Ok(written)
    }
}

//! Scans: one snapshot, read from the partitions that can have keys of the range, merged in key order.
//!
//! With hash placement, a range usually spans all partitions. They are queried in parallel, each for its share of the page, and the merged
//! page ends at the earliest last key among the partitions that have more entries. With ordered placement, partitions are queried one after
//! the other until the page is full.

use super::KvClient;
use super::leaders::Call;
use crate::mailboxes::{PartitionMessage, ScanCall};
use bytes::Bytes;
use trandb_backend::RequestContext;
use trandb_cluster::compression::Compression;
use trandb_cluster::cursor::Position;
use trandb_cluster::limits::{SCAN_PAGE_BYTES_MAX, SCAN_PAGE_ENTRIES_DEFAULT, SCAN_PAGE_ENTRIES_MAX};
use trandb_cluster::partition::PartitionState;
use trandb_cluster::reshape::is_moved;
use trandb_cluster::wire::{
    Entry, KeyOp, PackedEntries, Page, RangePage, RangeScan, ScanRequest, TraceContext,
};
use trandb_cluster::{EncodedKey, Epoch, Error, KeyspaceId, NodeId, PartitionId, Timestamp, compression};
use trandb_coordinator::KeyRange;
use trandb_replica::keyspace_dropped;

/// Extra entries requested from each partition, beyond its share and the statistical margin, so that small pages are full too.
const SHARE_SPARE: usize = 32;

impl KvClient {
    /// One page of a scan.
    ///
    /// # Errors
    /// `invalid` for invalid bounds, a foreign cursor, or a snapshot that is in the future or too old; `unavailable` if a partition has no
    /// leader.
    pub(crate) async fn scan(&self, scan: ScanRequest, context: &RequestContext) -> Result<Page, Error> {
        let keyspace = self.keyspace(scan.keyspace.as_deref())?;
        let range = KeyRange::of(&scan, keyspace)?;
        let limit = match scan.limit as usize {
            0 => SCAN_PAGE_ENTRIES_DEFAULT,
            limit => limit.min(SCAN_PAGE_ENTRIES_MAX),
        };
        if range.at.or(scan.at).is_none()
            && let Some(page) = self.scan_now(&range, limit, scan.keys_only, context)
        {
            return Ok(page);
        }
        let chosen = range.at.or(scan.at);
        let now = match chosen.filter(|at| self.is_known_past(*at)) {
            Some(at) => at,
            None => self.timestamp(context).await?,
        };
        let at = chosen.unwrap_or(now);
        if at > now {
            return Err(Error::invalid(format!("{at} is in the future, the current timestamp is {now}")));
        }
        if let Some(at) = scan.at {
            self.check_readable(keyspace, at)?;
        }
        self.scan_range(&range, limit, at, scan.keys_only, context).await.map_err(Error::of_chosen_past)
    }

    /// A page of one partition at a given snapshot, if this node can read it at once. Otherwise [`Self::scan`] waits or reports the error.
    pub(crate) fn scan_packed(&self, scan: &ScanRequest, context: &RequestContext) -> Option<PackedEntries> {
        let (at, keyspace) = (scan.at?, self.keyspace(scan.keyspace.as_deref()).ok()?);
        let range = KeyRange::of(scan, keyspace).ok()?;
        let [partition] = range.partitions(&self.context.routes.borrow().table)[..] else { return None };
        if range.is_reverse || !self.is_known_past(at) && at > self.context.timestamps_now(1)? {
            return None;
        }
        self.check_readable(keyspace, at).ok()?;
        let part = RangeScan {
            start: range.start,
            end: Some(range.end),
            at,
            limit: scan.limit.min(SCAN_PAGE_ENTRIES_MAX as u32),
            bytes_max: SCAN_PAGE_BYTES_MAX as u32,
            keys_only: false,
            is_reverse: false,
        };
        self.scan_packed_at(partition, &part, context.trace.as_ref())
    }

    /// The first page of a range, if one replica on this node has all its keys and can read it at once. Its snapshot is not in the future.
    pub(crate) fn scan_whole_local(
        &self,
        only: Option<PartitionId>,
        scan: &RangeScan,
    ) -> Option<PackedEntries> {
        let partition = only.or_else(|| {
            let table = &self.context.routes.borrow().table;
            let [only] = table.map().partitions_in(&scan.start, scan.end.as_ref()?)[..] else { return None };
            (!table.is_forgotten(scan.start.keyspace())).then_some(only)
        })?;
        self.scan_packed_at(partition, scan, None)
            .filter(|page| self.check_headroom(page.bytes.len()).is_ok())
    }

    fn scan_packed_at(
        &self,
        partition: PartitionId,
        scan: &RangeScan,
        trace: Option<&TraceContext>,
    ) -> Option<PackedEntries> {
        if scan.start.keyspace().compression() != Compression::None {
            return None;
        }
        let page = self.scan_local(partition, scan, trace, PartitionState::scan_packed)?;
        self.context.stats.gauges.scanned(1);
        Some(page)
    }

    /// Whether a snapshot is in the past, as far as this node knows without asking the oracle.
    pub(crate) fn is_known_past(&self, at: Timestamp) -> bool {
        self.context.time.granted.is_past(at)
    }

    /// The partitions that can have keys of a range, and the node that serves each: its leader, or for a closed snapshot the nearest replica.
    ///
    /// # Errors
    /// See [`Self::scan`].
    pub(crate) fn placed(&self, scan: &ScanRequest) -> Result<Vec<(PartitionId, Option<NodeId>)>, Error> {
        let range = KeyRange::of(scan, self.keyspace(scan.keyspace.as_deref())?)?;
        let routes = self.context.routes.borrow().clone();
        if routes.table.is_forgotten(range.start.keyspace()) {
            return Err(keyspace_dropped());
        }
        let reader = |id| scan.at.and_then(|at| self.stale_reader(id, at)).or_else(|| routes.leader(id));
        Ok(range.partitions(&routes.table).into_iter().map(|id| (id, reader(id))).collect())
    }

    /// The first page of a range within a single locally led partition, if it can be read without waiting.
    ///
    /// Callers read other partitions at the page's timestamp. So it must be a new one, even if this partition has not changed.
    fn scan_now(
        &self,
        range: &KeyRange,
        limit: usize,
        keys_only: bool,
        context: &RequestContext,
    ) -> Option<Page> {
        let table = self.context.routing_table();
        let [partition] = range.partitions(&table)[..] else { return None };
        let scan = RangeScan {
            start: range.start.clone(),
            end: Some(range.end.clone()),
            at: self.context.timestamps_now(1)?,
            limit: limit as u32,
            bytes_max: SCAN_PAGE_BYTES_MAX as u32,
            keys_only,
            is_reverse: range.is_reverse,
        };
        self.context.time.granted.note_past(scan.at);
        let (page, at) = self.scan_led(partition, &scan, context.trace.as_ref())?;
        let page = self.with_headroom(page).ok()?;
        self.context.stats.gauges.scanned(1);
        merge(vec![page], limit, at, range.is_reverse).ok()
    }

    /// One page of a range as of `at`, which is not in the future.
    pub(crate) async fn scan_range(
        &self,
        range: &KeyRange,
        limit: usize,
        at: Timestamp,
        keys_only: bool,
        context: &RequestContext,
    ) -> Result<Page, Error> {
        self.read_within_memory(true, context, || self.scan_partitions(range, limit, at, keys_only, context))
            .await
    }

    async fn scan_partitions(
        &self,
        range: &KeyRange,
        limit: usize,
        at: Timestamp,
        keys_only: bool,
        context: &RequestContext,
    ) -> Result<Page, Error> {
        let table = self.context.routing_table();
        let (epoch, mut partitions) = (table.epoch(), range.partitions(&table));
        if partitions.is_empty() && table.is_forgotten(range.start.keyspace()) {
            return Err(keyspace_dropped());
        }
        if range.is_reverse {
            partitions.reverse();
        }
        let is_ordered = range.start.keyspace().placement().is_ordered();
        let count = partitions.len();
        let mut part = RangeScan {
            start: range.start.clone(),
            end: Some(range.end.clone()),
            at,
            limit: if is_ordered { limit } else { share(limit, count) } as u32,
            bytes_max: SCAN_PAGE_BYTES_MAX as u32,
            keys_only,
            is_reverse: range.is_reverse,
        };
        if !is_ordered {
            self.context.stats.gauges.scanned(count);
            let pages = match partitions[..] {
                [only] => vec![self.scan_partition(only, epoch, &part, context).await?],
                _ => Box::pin(self.scan_by_node(partitions, epoch, &part, context)).await?,
            };
            return merge(pages, limit, at, range.is_reverse);
        }
        let mut pages = Vec::new();
        for partition in partitions {
            let mut page = self.scan_partition(partition, epoch, &part, context).await?;
            part.limit -= page.entries.len() as u32;
            let is_last = pages.len() + 1 == count;
            page.more |= part.limit == 0 && !is_last;
            pages.push(page);
            if pages.last().is_some_and(|page| page.more) {
                break;
            }
        }
        self.context.stats.gauges.scanned(pages.len());
        merge(pages, limit, at, range.is_reverse)
    }

    pub(super) async fn scan_partition(
        &self,
        partition: PartitionId,
        epoch: Epoch,
        part: &RangeScan,
        context: &RequestContext,
    ) -> Result<RangePage, Error> {
        if let Some(page) = self.scan_local(partition, part, context.trace.as_ref(), PartitionState::scan) {
            return self.with_headroom(page);
        }
        let call = Call { partition, writes: false, weight: 256 };
        let scan = || ScanCall { scan: part.clone(), epoch, trace: context.trace };
        let make = |reply| PartitionMessage::Scan(scan(), reply);
        if let Some(page) = self
            .past_at_follower(&call, part.at, context, |core| core.past_state_for_scan(part).is_some(), &make)
            .await
        {
            return self.with_headroom(page);
        }
        match self.at_leader(&call, context, make).await {
            Err(error) if is_moved(&error) => self.reroute_scan(partition, part, context).await,
            result => self.with_headroom(result?.0),
        }
    }

    /// Rejects gets at a future timestamp, whose results could still change. A get at a past timestamp needs no further check, because the
    /// leader waits for writes in flight.
    pub(super) async fn check_past(&self, ops: &[KeyOp], context: &RequestContext) -> Result<(), Error> {
        let latest = ops.iter().filter_map(|op| match op {
            KeyOp::Get { at, .. } => *at,
            _ => None,
        });
        let Some(latest) = latest.max() else { return Ok(()) };
        let now = if self.is_known_past(latest) { latest } else { self.timestamp(context).await? };
        if latest > now {
            return Err(Error::invalid(format!("{latest} is in the future, the current timestamp is {now}")));
        }
        ops.iter().try_for_each(|op| match op {
            KeyOp::Get { key, at: Some(at) } => self.check_readable(key.keyspace(), *at),
            _ => Ok(()),
        })
    }

    /// See [`RoutingTable::check_readable`](trandb_cluster::table::RoutingTable::check_readable).
    pub(crate) fn check_readable(&self, keyspace: KeyspaceId, at: Timestamp) -> Result<(), Error> {
        self.context.routes.borrow().table.check_readable(keyspace, at)
    }
}

/// The number of entries to request from each partition. Keys are distributed randomly, so four standard deviations above an even share
/// nearly always suffice; otherwise the page is shorter. A full page from each partition would be read again for every page.
fn share(limit: usize, partitions: usize) -> usize {
    let even = limit / partitions.max(1);
    limit.min(even + 4 * even.isqrt() + SHARE_SPARE)
}

fn cursor(keyspace: KeyspaceId, at: Timestamp, last: &Bytes, is_reverse: bool) -> Bytes {
    Position { at, key: last.clone(), keyspace: Some(keyspace) }.cursor(is_reverse)
}

/// # Errors
/// `internal` for a value that cannot be decompressed.
fn merge(pages: Vec<RangePage>, limit: usize, at: Timestamp, is_reverse: bool) -> Result<Page, Error> {
    let order =
        |left: &EncodedKey, right: &EncodedKey| if is_reverse { right.cmp(left) } else { left.cmp(right) };
    // If a partition has more entries, its keys beyond the last returned one are unknown.
    let known_upto = pages
        .iter()
        .filter(|page| page.more)
        .filter_map(|page| page.entries.last())
        .map(|(key, _)| key.clone())
        .min_by(order);
    let mut more = known_upto.is_some();
    let mut pages = pages.into_iter().map(|page| page.entries);
    let mut entries = pages.next().unwrap_or_default();
    if pages.len() > 0 {
        entries.extend(pages.flatten());
        entries.sort_by(|(left, _), (right, _)| order(left, right));
    }
    if let Some(upto) = known_upto {
        entries.truncate(entries.partition_point(|(key, _)| order(key, &upto).is_le()));
    }
    let mut page = Page { at, entries: Vec::with_capacity(entries.len().min(limit)), cursor: None };
    let keyspace = entries.first().map(|(key, _)| key.keyspace());
    let mut bytes = 0;
    for (key, versioned) in entries {
        let value = match key.keyspace().compression() {
            Compression::None => versioned.value,
            _ => compression::restored(key.keyspace(), &versioned.value)?,
        };
        let key = key.user_key();
        let weight = key.len() + value.len() + 32;
        if page.entries.len() == limit || (!page.entries.is_empty() && bytes + weight > SCAN_PAGE_BYTES_MAX) {
            more = true;
            break;
        }
        bytes += weight;
        page.entries.push(Entry { key, value, version: versioned.version });
    }
    if more && let Some((keyspace, last)) = keyspace.zip(page.entries.last()) {
        page.cursor = Some(cursor(keyspace, at, &last.key, is_reverse));
    }
    Ok(page)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use trandb_cluster::cursor::Cursor;
    use trandb_cluster::wire::Versioned;

    fn page(keys: &[&str], more: bool) -> RangePage {
        let entries = keys
            .iter()
            .map(|key| {
                let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, key.as_bytes());
                (key, Versioned { value: Bytes::from_static(b"v"), version: Timestamp(1), ends: None })
            })
            .collect();
        RangePage { entries, more }
    }

    fn keys(page: &Page) -> Vec<&str> {
        page.entries.iter().map(|entry| std::str::from_utf8(&entry.key).expect("text")).collect()
    }

    #[test]
    fn merged_page_ends_at_the_earliest_truncated_partition() {
        let merge = |pages, limit| merge(pages, limit, Timestamp(5), false).expect("the values are valid");
        let merged = merge(vec![page(&["a", "d"], true), page(&["b", "e", "f"], false)], 10);
        assert_eq!(keys(&merged), ["a", "b", "d"]);
        assert!(merged.cursor.is_some());
        let merged = merge(vec![page(&["a", "d"], false), page(&["b"], false)], 10);
        assert_eq!(keys(&merged), ["a", "b", "d"]);
        assert!(merged.cursor.is_none());
        let merged = merge(vec![page(&["a", "d"], false), page(&["b"], false)], 2);
        assert_eq!(keys(&merged), ["a", "b"]);
        assert!(merged.cursor.is_some());
    }

    #[test]
    fn partitions_are_asked_for_their_share_of_large_pages_only() {
        assert_eq!([share(10, 16), share(10_000, 1), share(10_000, 16)], [10, 10_000, 757]);
    }

    #[test]
    fn bounds_are_met() {
        let scan =
            |prefix: &'static str, start: Option<&'static str>, end: Option<&'static str>| ScanRequest {
                prefix: Bytes::from_static(prefix.as_bytes()),
                start: start.map(|text| Bytes::from_static(text.as_bytes())),
                end: end.map(|text| Bytes::from_static(text.as_bytes())),
                ..ScanRequest::default()
            };
        let bounds = |scan| {
            let range = KeyRange::of(&scan, KeyspaceId::DEFAULT).expect("valid");
            (range.start.user_key(), Some((range.end.as_bytes()[3], range.end.user_key())))
        };
        assert_eq!(bounds(scan("", None, None)), (Bytes::new(), Some((2, Bytes::new()))));
        assert_eq!(bounds(scan("ab", None, None)), ("ab".into(), Some((1, "ac".into()))));
        assert_eq!(bounds(scan("ab", Some("abx"), Some("b"))), ("abx".into(), Some((1, "ac".into()))));
        assert_eq!(bounds(scan("a", Some("Z"), Some("a5"))), ("a".into(), Some((1, "a5".into()))));
        let error =
            KeyRange::of(&ScanRequest { cursor: Some("?".into()), ..ScanRequest::default() }, KeyspaceId(1));
        assert_eq!(error.err().expect("refused").message, "the cursor was not issued by this database");
    }

    proptest! {
        /// Compares with a simple model: for any partition contents, paging yields every key once, in order.
        #[test]
        fn pages_cover_everything_once(
            parts in prop::collection::vec(prop::collection::btree_set("[a-f]{1,3}", 0..12), 1..4),
            limit in 1usize..6,
            is_reverse: bool,
        ) {
            let mut all: Vec<String> = parts.iter().flatten().cloned().collect();
            all.sort();
            all.dedup();
            if is_reverse {
                all.reverse();
            }
            // A key lives in one partition only.
            let mut seen = std::collections::BTreeSet::new();
            let parts: Vec<Vec<String>> = parts
                .into_iter()
                .map(|part| part.into_iter().filter(|key| seen.insert(key.clone())).collect())
                .collect();
            let mut found = Vec::new();
            let mut after: Option<String> = None;
            for _ in 0..100 {
                let pages = parts
                    .iter()
                    .map(|part| {
                        let mut rest: Vec<&str> = part
                            .iter()
                            .filter(|key| after.as_ref().is_none_or(|after| if is_reverse { *key < after } else { *key > after }))
                            .map(String::as_str)
                            .collect();
                        if is_reverse {
                            rest.reverse();
                        }
                        page(&rest[..rest.len().min(limit)], rest.len() > limit)
                    })
                    .collect();
                let merged = merge(pages, limit, Timestamp(9), is_reverse).expect("the values are valid");
                found.extend(keys(&merged).into_iter().map(str::to_owned));
                let Some(cursor) = merged.cursor else { break };
                let cursor = Cursor::of(&ScanRequest { cursor: Some(cursor), ..ScanRequest::default() });
                let last = cursor.expect("a valid cursor").position.expect("follows a page").key;
                after = Some(String::from_utf8(last.to_vec()).expect("text"));
            }
            prop_assert_eq!(found, all);
        }
    }
}

//! Reads. Callers make sure that what they read is settled: applied far enough, and not below the GC floor.

use super::PartitionState;
use super::chain::Chain;
use crate::compression;
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::mvcc::{Value, VersionView};
use crate::timestamp::Timestamp;
use crate::wire::{PackedPage, RangePage, RangeScan, Versioned};
use bytes::Bytes;
use std::ops::Bound;

/// The number of keys whose memory is fetched together.
const PREFETCHED: usize = 32;

impl PartitionState {
    /// The value that `key` had at `at`; none if it had none. [`Timestamp::MAX`] is for the latest: if that ends by itself, it may have
    /// done so since the last entry, and the caller has to find out what time it is.
    pub fn get(&self, key: &EncodedKey, at: Timestamp) -> Option<Versioned> {
        let version = self.keys.get(key.as_bytes())?.visible(at)?;
        let value = version.value.filter(|_| version.lives_at(self.time_of(at)))?.to_bytes();
        Some(Versioned { value, version: version.timestamp, ends: version.ends })
    }

    /// The same for the latest value, which is left out.
    pub fn exists(&self, key: &EncodedKey) -> Option<Versioned> {
        let newest = self.keys.get(key.as_bytes())?.newest();
        let found = || Versioned { value: Bytes::new(), version: newest.timestamp, ends: newest.ends };
        newest.lives_at(self.last_timestamp).then(found)
    }

    /// What time it is for a read at `at`, at the least.
    pub(super) fn time_of(&self, at: Timestamp) -> Timestamp {
        if at == Timestamp::MAX { self.last_timestamp } else { at }
    }

    /// How long the value is that `key` has now.
    pub fn value_bytes(&self, key: &EncodedKey) -> usize {
        let newest = self.keys.get(key.as_bytes()).and_then(|chain| chain.newest().value);
        newest.map_or(0, |value| compression::length(key.keyspace(), &value))
    }

    /// One page of a range, in key order or its reverse. A limit of zero entries counts as one, so that paging always ends.
    pub fn scan(&self, scan: &RangeScan) -> RangePage {
        let mut found = Vec::new();
        let more = self.visit(scan, |key, version| {
            found.push((key, VersionView { value: version.value.filter(|_| !scan.keys_only), ..version }));
        });
        RangePage { entries: copy_out(&found), more }
    }

    /// The same page without versions and keyspace prefixes. Values are as they are stored.
    pub fn scan_packed(&self, scan: &RangeScan) -> PackedPage {
        let (mut page, prefix) =
            (PackedPage::default(), EncodedKey::from_parts(scan.start.keyspace(), b"").as_bytes().len());
        let limit = scan.limit as usize;
        page.more = self.visit(scan, |key, version| {
            let value = version.value.as_deref().unwrap_or_default();
            if page.ends.len() == PREFETCHED {
                page.bytes
                    .reserve((page.bytes.len() * (limit / PREFETCHED + 1)).min(scan.bytes_max as usize));
                page.ends.reserve(limit);
            }
            page.bytes.extend_from_slice(&key[prefix..]);
            let key_end = page.bytes.len();
            page.bytes.extend_from_slice(value);
            page.ends.push([key_end, page.bytes.len()]);
        });
        page
    }

    /// Visits the live keys of one page. Returns whether there are more.
    fn visit<'a>(&'a self, scan: &RangeScan, mut visit: impl FnMut(&'a [u8], VersionView<'a>)) -> bool {
        let internal = EncodedKey::from_parts(KeyspaceId::INTERNAL, b"");
        let end = scan.end.as_ref().map_or(&internal, |end| end.min(&internal));
        if *end <= scan.start {
            return false;
        }
        let (limit, keyspace, now) =
            (scan.limit.max(1) as usize, scan.start.keyspace(), self.time_of(scan.at));
        let mut range = self.keys.range((Bound::Included(&scan.start), Bound::Excluded(end)));
        let mut range = std::iter::from_fn(|| if scan.is_reverse { range.next_back() } else { range.next() });
        let (mut count, mut bytes, mut chains) = (0, 0, Vec::<&Chain>::new());
        loop {
            chains.clear();
            chains.extend(range.by_ref().take(PREFETCHED.min(limit + 1)));
            if chains.is_empty() {
                return false;
            }
            // Each key is a cache miss. In a tight loop the processor overlaps them.
            std::hint::black_box(
                chains
                    .iter()
                    .fold(0, |all, chain| all ^ chain.newest().timestamp.0 ^ u64::from(chain.key()[0])),
            );

            for chain in &chains {
                let Some(version) = chain.visible(scan.at) else { continue };
                let Some(value) = version.value.filter(|_| version.lives_at(now)) else { continue };
                let key = chain.key();
                bytes += key.len() + if scan.keys_only { 0 } else { compression::length(keyspace, &value) };
                if count == limit || bytes > scan.bytes_max as usize && count > 0 {
                    return true;
                }
                count += 1;
                visit(key, version);
            }
        }
    }
}

/// Copies the keys and small values of a page into one allocation, which its entries share.
fn copy_out(found: &[(&[u8], VersionView<'_>)]) -> Vec<(EncodedKey, Versioned)> {
    fn small<'a>(version: &VersionView<'a>) -> &'a [u8] {
        if let Some(Value::Packed(value)) = version.value { value } else { &[] }
    }
    let mut all =
        Vec::with_capacity(found.iter().map(|(key, version)| key.len() + small(version).len()).sum());
    for (key, version) in found {
        all.extend_from_slice(key);
        all.extend_from_slice(small(version));
    }
    let mut all = Bytes::from(all);
    let entry = |(key, version): &(&[u8], VersionView<'_>)| {
        let key = EncodedKey::from_stored(all.split_to(key.len())).expect("it was an encoded key");
        let value = match version.value {
            Some(Value::Shared(large)) => large.clone(),
            _ => all.split_to(small(version).len()),
        };
        (key, Versioned { value, version: version.timestamp, ends: version.ends })
    };
    found.iter().map(entry).collect()
}

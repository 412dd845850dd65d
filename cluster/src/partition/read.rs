//! Reads. Callers make sure that what they read is settled: applied far enough, and not below the GC floor.

use super::PartitionState;
use crate::compression;
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::mvcc::{Value, VersionView};
use crate::timestamp::Timestamp;
use crate::wire::{RangePage, RangeScan, Versioned};
use bytes::Bytes;
use std::ops::Bound;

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
        let mut page = RangePage::default();
        let internal = EncodedKey::from_parts(KeyspaceId::INTERNAL, b"");
        let end = scan.end.as_ref().map_or(&internal, |end| end.min(&internal));
        if *end <= scan.start {
            return page;
        }
        let end = Bound::Excluded(end);
        let limit = scan.limit.max(1) as usize;
        let keyspace = scan.start.keyspace();
        let (mut found, mut bytes) = (Vec::new(), 0);
        let mut chains = self.keys.range((Bound::Included(&scan.start), end));
        while let Some(chain) = if scan.is_reverse { chains.next_back() } else { chains.next() } {
            let Some(version) = chain.visible(scan.at) else { continue };
            let Some(value) = version.value.filter(|_| version.lives_at(self.time_of(scan.at))) else {
                continue;
            };
            if found.len() == limit {
                page.more = true;
                break;
            }
            let value_bytes = if scan.keys_only { 0 } else { compression::length(keyspace, &value) };
            bytes += chain.key().len() + value_bytes;
            if bytes > scan.bytes_max as usize && !found.is_empty() {
                page.more = true;
                break;
            }
            found.push((
                chain.key(),
                VersionView { value: Some(value).filter(|_| !scan.keys_only), ..version },
            ));
        }
        page.entries = copy_out(&found);
        page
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

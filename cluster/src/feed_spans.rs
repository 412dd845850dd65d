//! Plans the history scans of the reader that a node's change feeds share.
//!
//! One scan per watched prefix would cost as much as one poll per feed. One scan per partition would also return the writes between the
//! prefixes. So a scan covers a span of neighboring prefixes, and is split at the gaps in which many writes have been seen.

use crate::ids::{KeyspaceId, PartitionId};
use crate::key::{EncodedKey, after_prefix};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// A partition with at most this many ranges gets one scan for each.
const SEPARATE_RANGES_MAX: usize = 2;

/// The unwanted bytes from which on a gap is left out.
const BUSY_GAP_BYTES: usize = 8 << 10;

/// The most that a gap is charged, so that it is scanned again after a few calls of [`Spans::decay`].
const GAP_BYTES_MAX: usize = 16 * BUSY_GAP_BYTES;

/// The gaps that are left out in one partition. If more are busy, the quietest are scanned.
const SPLITS_MAX: usize = 16;

/// The first key of a range, and the key after its last.
pub type KeyRange = (EncodedKey, EncodedKey);

/// The keys that start with a prefix, within its keyspace.
pub fn prefix_range(prefix: &EncodedKey) -> KeyRange {
    let keyspace = prefix.keyspace();
    let end = match after_prefix(prefix.user_bytes()) {
        Some(end) => EncodedKey::from_parts(keyspace, &end),
        None => EncodedKey::from_parts(KeyspaceId(keyspace.0 + 1), b""),
    };
    (prefix.clone(), end)
}

/// See the [module](self).
#[derive(Debug, Default)]
pub struct Spans {
    /// Disjoint and in ascending order.
    ranges: BTreeMap<PartitionId, Vec<KeyRange>>,
    /// The unwanted bytes that each gap has returned recently, by the gap's first key.
    gaps: BTreeMap<PartitionId, BTreeMap<EncodedKey, usize>>,
}

impl Spans {
    /// Replaces the watched prefixes, which must be in ascending order.
    pub fn watch(&mut self, prefixes: &[EncodedKey], partitions_in: impl Fn(&KeyRange) -> Vec<PartitionId>) {
        self.ranges.clear();
        let mut ranges: Vec<KeyRange> = prefixes.iter().map(prefix_range).collect();
        ranges.dedup_by(|inner, outer| inner.0 < outer.1);
        for range in ranges {
            for partition in partitions_in(&range) {
                self.ranges.entry(partition).or_default().push(range.clone());
            }
        }
    }

    /// The partitions that have a watched key.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.ranges.keys().copied()
    }

    /// The scans that cover all watched keys.
    pub fn scans(&self) -> Vec<(PartitionId, KeyRange)> {
        let mut scans = Vec::new();
        for (&partition, ranges) in &self.ranges {
            let busy = self.busiest_gaps(partition);
            let spans =
                ranges.split_inclusive(|(_, end)| ranges.len() <= SEPARATE_RANGES_MAX || busy.contains(end));
            scans.extend(spans.map(|span| (partition, (span[0].0.clone(), span[span.len() - 1].1.clone()))));
        }
        scans
    }

    fn busiest_gaps(&self, partition: PartitionId) -> BTreeSet<&EncodedKey> {
        let gaps = self.gaps.get(&partition).into_iter().flatten();
        let mut busy: Vec<_> = gaps.filter(|(_, bytes)| **bytes >= BUSY_GAP_BYTES).collect();
        busy.sort_by_key(|(_, bytes)| Reverse(**bytes));
        busy.into_iter().take(SPLITS_MAX).map(|(start, _)| start).collect()
    }

    /// Records that a scan has returned bytes at a key. It has no effect unless the key lies in a gap.
    pub fn charge(&mut self, partition: PartitionId, key: &EncodedKey, bytes: usize) {
        let ranges = self.ranges.get(&partition).map_or(&[][..], Vec::as_slice);
        let preceding = ranges[..ranges.partition_point(|(start, _)| start <= key)].last();
        if let Some((_, end)) = preceding.filter(|(_, end)| end <= key) {
            let charged = self.gaps.entry(partition).or_default().entry(end.clone()).or_default();
            *charged = (*charged + bytes).min(GAP_BYTES_MAX);
        }
    }

    /// Halves the charges of all gaps.
    pub fn decay(&mut self) {
        self.gaps.retain(|_, gaps| {
            gaps.retain(|_, bytes| {
                *bytes /= 2;
                *bytes > 0
            });
            !gaps.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: PartitionId = PartitionId(1);

    fn key(text: &str) -> EncodedKey {
        EncodedKey::from_parts(KeyspaceId::DEFAULT, text.as_bytes())
    }

    fn scans(ranges: &[(&str, &str)]) -> Vec<(PartitionId, KeyRange)> {
        ranges.iter().map(|(start, end)| (PARTITION, (key(start), key(end)))).collect()
    }

    #[test]
    fn a_span_is_split_while_a_gap_is_busy() {
        let mut spans = Spans::default();
        spans.watch(&["a", "ab", "x"].map(key), |_| vec![PARTITION]);
        assert_eq!(spans.scans(), scans(&[("a", "b"), ("x", "y")]));

        spans.watch(&["a", "ab", "c", "x"].map(key), |_| vec![PARTITION]);
        spans.charge(PARTITION, &key("a1"), 1 << 20);
        spans.charge(PARTITION, &key("b"), 100);
        assert_eq!(spans.scans(), scans(&[("a", "y")]));

        spans.charge(PARTITION, &key("m"), 1 << 20);
        assert_eq!(spans.scans(), scans(&[("a", "d"), ("x", "y")]));
        (0..5).for_each(|_| spans.decay());
        assert_eq!(spans.scans(), scans(&[("a", "y")]));
    }
}

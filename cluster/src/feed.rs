//! Change feeds: versions in commit order.
//!
//! Partitions return their history in key order ([`crate::history`]). A [`Window`] keeps the earliest versions of all partitions. When each has
//! answered, the window is complete up to its end. The versions with one timestamp are one transaction.

pub use trandb_protocol::feed::*;

use crate::history::KeyVersion;
use crate::key::EncodedKey;
use crate::timestamp::Timestamp;
use std::collections::BTreeMap;

/// The end of the message of every error after which a feed cannot continue.
pub const START_OVER: &str = "read the data again and start a new feed";

/// The earliest versions after a position, up to a size limit.
#[derive(Debug)]
pub struct Window {
    start: FeedPosition,
    upto: Timestamp,
    /// The earliest version that did not fit. It and all later ones are left out.
    cut: Option<(Timestamp, EncodedKey)>,
    versions: BTreeMap<(Timestamp, EncodedKey), KeyVersion>,
    bytes: usize,
    bytes_max: usize,
}

impl Window {
    /// An empty window. If it starts within a transaction, it ends with that transaction.
    pub fn new(start: FeedPosition, upto: Timestamp, bytes_max: usize) -> Self {
        let upto = if start.key.is_some() { start.at } else { upto.max(start.at) };
        Self { start, upto, cut: None, versions: BTreeMap::new(), bytes: 0, bytes_max }
    }

    /// The position before its first version.
    pub fn start(&self) -> &FeedPosition {
        &self.start
    }

    /// The newest timestamp that it still accepts.
    pub fn upto(&self) -> Timestamp {
        self.cut.as_ref().map_or(self.upto, |(timestamp, _)| *timestamp)
    }

    /// The same for the keys from `key` on. A scan can then skip the rest of a large transaction.
    pub fn upto_from(&self, key: &EncodedKey) -> Timestamp {
        match &self.cut {
            Some((timestamp, cut)) if cut <= key => Timestamp(timestamp.0 - 1),
            _ => self.upto(),
        }
    }

    /// The key from which on it accepts no version, if it has narrowed to a part of one transaction.
    pub fn end_key(&self) -> Option<&EncodedKey> {
        self.cut.as_ref().filter(|(at, _)| *at == self.start.resolved().plus(1)).map(|(_, key)| key)
    }

    /// Adds a version, and discards the latest ones if there are too many. One always stays.
    pub fn insert(&mut self, version: KeyVersion) {
        let position = (version.timestamp, version.key.clone());
        let was_read = version.timestamp < self.start.at
            || version.timestamp == self.start.at
                && self.start.key.as_ref().is_none_or(|key| version.key <= *key);
        if was_read || version.timestamp > self.upto || self.cut.as_ref().is_some_and(|cut| position >= *cut)
        {
            return;
        }
        self.bytes += version.weight();
        self.bytes -= self.versions.insert(position, version).map_or(0, |repeated| repeated.weight());
        while self.bytes > self.bytes_max
            && self.versions.len() > 1
            && let Some((position, version)) = self.versions.pop_last()
        {
            self.bytes -= version.weight();
            self.cut = Some(position);
        }
    }

    /// Whether all of its versions have been taken.
    pub fn is_empty(&self) -> bool {
        self.versions.is_empty()
    }

    /// Removes the first versions, at least one if there are any, and advances [`Self::start`] past them.
    /// The page ends within a transaction only if it has no other.
    pub fn take_page(&mut self, bytes_max: usize) -> Vec<KeyVersion> {
        let mut bytes = 0;
        let fitting = self.versions.values().enumerate().take_while(|(nth, version)| {
            bytes += version.weight();
            *nth == 0 || bytes <= bytes_max
        });
        let mut count = fitting.count();
        let next = self.versions.keys().nth(count).or(self.cut.as_ref()).map(|(timestamp, _)| *timestamp);
        let complete = self.versions.keys().take_while(|(at, _)| next.is_none_or(|next| *at < next)).count();
        let is_partial = complete == 0 && count > 0;
        if !is_partial {
            count = complete;
        }

        let page: Vec<_> = (0..count).filter_map(|_| self.versions.pop_first()).map(|(_, it)| it).collect();
        self.bytes -= page.iter().map(KeyVersion::weight).sum::<usize>();
        self.start = match (page.last(), next) {
            (Some(last), _) if is_partial => FeedPosition { at: last.timestamp, key: Some(last.key.clone()) },
            (Some(_), Some(next)) => FeedPosition::after(Timestamp(next.0 - 1)),
            (None, Some(_)) => self.start.clone(),
            (_, None) => FeedPosition::after(self.upto),
        };
        page
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::KeyspaceId;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn pages_return_every_version_once_in_commit_order(
            writes in prop::collection::btree_map((1u64..12, 0u8..8), 0usize..300, 0..40),
            window_bytes in 1usize..2000,
            page_bytes in 1usize..1000,
            keeps_window: bool,
            rotation in 0usize..40,
        ) {
            let version = |(&(timestamp, key), &bytes): (&(u64, u8), &usize)| KeyVersion {
                key: EncodedKey::from_parts(KeyspaceId::DEFAULT, &[key]),
                timestamp: Timestamp(timestamp),
                value: Some(vec![0; bytes].into()),
                expires: None,
            };
            let expected: Vec<_> = writes.iter().map(version).collect();
            let mut arrivals = expected.clone();
            arrivals.sort_by_key(|version| version.key.clone());
            arrivals.rotate_left(rotation % expected.len().max(1));

            let (mut read, mut position, end) = (Vec::new(), FeedPosition::after(Timestamp(0)), Timestamp(20));
            while position != FeedPosition::after(end) {
                let mut window = Window::new(position.clone(), end, window_bytes);
                for version in &arrivals {
                    if window.end_key().is_none_or(|end| version.key < *end) {
                        window.insert(version.clone());
                    }
                }
                loop {
                    read.extend(window.take_page(page_bytes));
                    prop_assert_ne!(window.start(), &position);
                    position = window.start().clone();
                    let resolved = expected.iter().filter(|version| version.timestamp <= position.resolved());
                    prop_assert!(resolved.count() <= read.len());
                    if !keeps_window || window.is_empty() {
                        break;
                    }
                }
            }
            prop_assert_eq!(read, expected);
        }
    }
}

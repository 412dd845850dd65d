//! Key ranges, and their conversion from requests and to pages.

use bytes::Bytes;
use trandb_api::txn::{Page, Range};
use trandb_cluster::cursor::{Cursor, Position};
use trandb_cluster::key::after_prefix;
use trandb_cluster::table::RoutingTable;
use trandb_cluster::wire::{self, ScanRequest};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, PartitionId, Timestamp};

/// The key range of a scan.
#[derive(Clone)]
pub struct KeyRange {
    /// The inclusive lower bound.
    pub start: EncodedKey,
    /// The exclusive upper bound.
    pub end: EncodedKey,
    /// The snapshot of the previous pages.
    pub at: Option<Timestamp>,
    /// Only keys of this partition.
    pub partition: Option<PartitionId>,
    /// Keys are returned in descending order.
    pub is_reverse: bool,
}

impl KeyRange {
    /// The cursor that continues the scan after a key.
    pub fn cursor(&self, at: Timestamp, last: &Bytes) -> Bytes {
        Position { at, key: last.clone(), keyspace: Some(self.start.keyspace()) }.cursor(self.is_reverse)
    }

    /// Splits the range where a page that ends with this key ends: into the part that the page covers, and the rest.
    pub fn split_after(&self, last: &[u8]) -> (Self, Self) {
        let keyspace = self.start.keyspace();
        let border = match self.is_reverse {
            true => EncodedKey::from_parts(keyspace, last),
            false => EncodedKey::after(keyspace, last),
        };
        let (low, high) =
            (Self { end: border.clone(), ..self.clone() }, Self { start: border, ..self.clone() });
        if self.is_reverse { (high, low) } else { (low, high) }
    }

    /// The range that a request names.
    ///
    /// # Errors
    /// `invalid` for invalid bounds or a foreign cursor.
    pub fn of(scan: &ScanRequest, keyspace: KeyspaceId) -> Result<Self, Error> {
        for (name, bound) in
            [("prefix", Some(&scan.prefix)), ("start", scan.start.as_ref()), ("end", scan.end.as_ref())]
        {
            if let Some(bound) = bound.filter(|bound| !bound.is_empty()) {
                let checked = keyspace.keys().check(bound);
                checked.map_err(|error| Error::invalid(format!("{name}: {}", error.message)))?;
            }
        }
        let mut start: Vec<u8> = scan.prefix.to_vec();
        if let Some(from) = &scan.start
            && from[..] > start[..]
        {
            start = from.to_vec();
        }
        let Cursor { is_reverse, position } = Cursor::of(scan)?;
        let (mut at, mut before) = (None, None);
        if let Some(cursor) = position {
            if scan.at.is_some_and(|asked| asked != cursor.at) {
                return Err(Error::invalid("the cursor belongs to another snapshot"));
            }
            if cursor.keyspace.is_some_and(|first| first != keyspace) {
                return Err(Error::not_found(
                    "the cursor belongs to another keyspace, or its keyspace was dropped",
                ));
            }
            at = Some(cursor.at);
            if is_reverse {
                before = Some(cursor.key.to_vec());
            } else {
                // The successor of a key is that key followed by a zero byte.
                start = start.max([&cursor.key[..], &[0]].concat());
            }
        }
        let ends = [scan.end.as_ref().map(|end| end.to_vec()), after_prefix(&scan.prefix), before];
        let end = ends.into_iter().flatten().min();
        let end = match end {
            Some(end) => EncodedKey::from_parts(keyspace, &end),
            None => EncodedKey::from_parts(KeyspaceId(keyspace.0 + 1), b""),
        };
        Ok(Self {
            start: EncodedKey::from_parts(keyspace, &start),
            end,
            at,
            partition: scan.partition,
            is_reverse,
        })
    }

    /// The partitions that can have its keys. None in a forgotten keyspace.
    pub fn partitions(&self, table: &RoutingTable) -> Vec<PartitionId> {
        if table.is_forgotten(self.start.keyspace()) {
            return Vec::new();
        }
        // The caller chose that partition from a different partition map.
        if let Some(only) = self.partition.filter(|only| !table.map().contains(*only)) {
            return vec![only];
        }
        let mut all = table.map().partitions_in(&self.start, &self.end);
        all.retain(|partition| self.partition.is_none_or(|only| *partition == only));
        all
    }
}

/// The common prefix of all keys in a range, by which the database finds the partition.
fn common_prefix(start: &[u8], end: Option<&Bytes>) -> Bytes {
    let Some(end) = end else { return Bytes::new() };
    let same = start.iter().zip(end.iter()).take_while(|(left, right)| left == right).count();
    let is_next = end.len() == same + 1
        && start.get(same).is_some_and(|byte| u16::from(*byte) + 1 == u16::from(end[same]));
    Bytes::copy_from_slice(&start[..same + usize::from(is_next)])
}

/// The request for the first page of a range.
pub fn scan_request(range: &Range) -> ScanRequest {
    ScanRequest {
        prefix: common_prefix(&range.start, range.end.as_ref()),
        start: Some(range.start.clone()).filter(|start| !start.is_empty()),
        end: range.end.clone(),
        limit: range.limit as u32,
        keyspace: Some(range.keyspace.to_string()),
        ..ScanRequest::default()
    }
}

/// A page without its versions, and with a key instead of its cursor.
pub fn page_of(page: wire::Page, is_reverse: bool) -> Page {
    let entries = page.entries.into_iter().map(|entry| (entry.key, entry.value)).collect();
    page_with(entries, page.cursor.is_some(), is_reverse)
}

pub(super) fn page_with(entries: Vec<(Bytes, Bytes)>, has_more: bool, is_reverse: bool) -> Page {
    let last = entries.last().filter(|_| has_more);
    let next =
        last.map(|(last, _)| if is_reverse { last.clone() } else { [&last[..], &[0]].concat().into() });
    Page { entries, next }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_prefix_of_ranges() {
        for (start, end, prefix) in [
            ("ab/", Some("ab0"), "ab/"),
            ("ab/c", Some("ab0"), "ab/"),
            ("ab/c", Some("ab/d"), "ab/c"),
            ("ab/c", Some("ab/f"), "ab/"),
            ("", Some("x"), ""),
            ("ab/", None, ""),
        ] {
            let end = end.map(|end: &str| Bytes::copy_from_slice(end.as_bytes()));
            assert_eq!(
                common_prefix(start.as_bytes(), end.as_ref()),
                Bytes::copy_from_slice(prefix.as_bytes()),
                "{start}"
            );
        }
    }
}

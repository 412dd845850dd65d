//! The contents of one keyspace at a timestamp.

use crate::database::{Database, page_bytes};
use bytes::Bytes;
use trandb_api::Timestamp;
use trandb_sql_catalog::store::{KeyspaceName, Page, Range, ReadMode, ReadScope, stored_end};
use trandb_sql_types::error::Result;

/// The entries that a load reads at once.
const LOAD_PAGE: usize = 2048;

/// A page that a query reads ends with the entry that reaches this size.
const PAGE_BYTES: usize = 1 << 20;

/// Follows the keys of all rows and large values.
const END: &[u8] = &[u8::MAX; 64];

/// See the [module](self).
pub(crate) struct KeyspaceCopy {
    /// Sorted by key.
    entries: Vec<(Bytes, Bytes)>,
    pub(super) bytes: usize,
    pub(crate) loaded_at: Timestamp,
}

impl KeyspaceCopy {
    /// None if it would take more than `bytes_max`, or more memory than the node has.
    pub(super) async fn load(
        database: &dyn Database,
        keyspace: &KeyspaceName,
        loaded_at: Timestamp,
        bytes_max: usize,
    ) -> Result<Option<Self>> {
        let mut reader = database.reader(ReadScope::More, Some(loaded_at))?;
        let (mut copy, mut next) = (Self { entries: Vec::new(), bytes: 0, loaded_at }, Some(Bytes::new()));
        while let Some(start) = next {
            let (keyspace, end) = (keyspace.clone(), Some(Bytes::from_static(END)));
            let range = Range { keyspace, start, end, limit: LOAD_PAGE, read_mode: ReadMode::Snapshot };
            let page = reader.scan(range, false).await?;
            let bytes = page_bytes(&page) + size_of_val(&page.entries[..]);
            if copy.bytes + bytes > bytes_max || !database.has_memory_for(bytes as u64) {
                return Ok(None);
            }
            copy.bytes += bytes;
            copy.append(&page.entries);
            next = page.next;
        }
        copy.entries.shrink_to_fit();
        Ok(Some(copy))
    }

    /// Moves entries to one allocation, because they may share theirs with a message or with other data.
    fn append(&mut self, entries: &[(Bytes, Bytes)]) {
        let parts: Vec<&[u8]> = entries.iter().flat_map(|(key, value)| [&key[..], value]).collect();
        let mut packed = Bytes::from(parts.concat());
        let own = |(key, value): &(Bytes, Bytes)| (packed.split_to(key.len()), packed.split_to(value.len()));
        self.entries.extend(entries.iter().map(own));
    }

    /// The position of the first key at or after this one.
    fn position(&self, key: &[u8]) -> usize {
        self.entries.partition_point(|(own, _)| own[..] < *key)
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.entries.get(self.position(key)).filter(|(own, _)| own == key).map(|(_, value)| value.clone())
    }

    /// The first page of a range, or its last one in descending order.
    pub(crate) fn scan(&self, range: &Range, is_reverse: bool) -> Page {
        let end = stored_end(range).map_or(self.entries.len(), |end| self.position(&end));
        let within = &self.entries[self.position(&range.start).min(end)..end];
        let nth = |at: usize| &within[if is_reverse { within.len() - 1 - at } else { at }];

        let (mut entries, mut bytes) = (Vec::new(), 0);
        while entries.len() < within.len().min(range.limit.max(1)) && bytes < PAGE_BYTES {
            let (key, value) = nth(entries.len());
            bytes += key.len() + value.len();
            entries.push((key.clone(), value.clone()));
        }
        let next =
            entries.last().filter(|_| entries.len() < within.len()).map(|(last, _)| match is_reverse {
                true => last.clone(),
                false => [&last[..], &[0]].concat().into(),
            });
        Page { entries, next }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The keys of each page, when the range is read to its end.
    fn pages(
        copy: &KeyspaceCopy,
        start: &'static str,
        end: Option<&'static str>,
        is_reverse: bool,
    ) -> Vec<String> {
        let (start, end) = (start.into(), end.map(Bytes::from));
        let mut range =
            Range { keyspace: "sql-1.1.r".into(), start, end, limit: 2, read_mode: ReadMode::Snapshot };
        let mut pages = Vec::new();
        loop {
            let page = copy.scan(&range, is_reverse);
            pages.push(page.entries.iter().map(|(key, _)| char::from(key[0])).collect());
            match page.next {
                Some(next) if is_reverse => range.end = Some(next),
                Some(next) => range.start = next,
                None => return pages,
            }
        }
    }

    #[test]
    fn pages_cover_a_range_once_and_leave_out_large_values() {
        let mut copy = KeyspaceCopy { entries: Vec::new(), bytes: 0, loaded_at: Timestamp::ZERO };
        let keys: [&[u8]; 6] = [b"a", b"b", b"c", b"d", b"e", b"\xfflarge"];
        copy.append(&keys.map(|key| (Bytes::from_static(key), Bytes::from_static(b"value"))));

        assert_eq!(pages(&copy, "", None, false), ["ab", "cd", "e"]);
        assert_eq!(pages(&copy, "", None, true), ["ed", "cb", "a"]);
        assert_eq!(pages(&copy, "b", Some("d"), false), ["bc"]);
        assert_eq!(pages(&copy, "d", Some("b"), true), [""]);
        assert_eq!((copy.get(b"\xfflarge"), copy.get(b"bb")), (Some("value".into()), None));
    }
}

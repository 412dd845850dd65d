//! The input of a fragment.

use bytes::Bytes;
use trandb_sql_catalog::store::Page;
use trandb_sql_catalog::stored::Entry;

/// A page of keys and values in one allocation. Counting references to each would cost more than most fragments do.
#[derive(Debug, Default)]
pub struct PackedPage {
    pub(super) bytes: Bytes,
    ends: Vec<[usize; 2]>,
    /// The start of the next page, if there is one.
    pub(super) next: Option<Bytes>,
}

impl PackedPage {
    /// `ends` has the positions in `bytes` at which each key and its value end.
    pub fn new(bytes: Vec<u8>, ends: Vec<[usize; 2]>, has_more: bool) -> Self {
        let page = Self { bytes: bytes.into(), ends, next: None };
        let next =
            page.entries().next_back().filter(|_| has_more).map(|(key, _)| [key, &[0]].concat().into());
        Self { next, ..page }
    }

    /// The number of its entries, and their bytes.
    pub fn size(&self) -> (usize, usize) {
        (self.ends.len(), self.bytes.len())
    }

    /// The number of entries before a key.
    pub(super) fn count_before(&self, key: &[u8]) -> usize {
        self.entries().take_while(|(own, _)| *own < key).count()
    }

    /// Leaves all but the first entries to the next page.
    pub(super) fn truncate(&mut self, count: usize) {
        let next = self.entries().nth(count).map(|(key, _)| Bytes::copy_from_slice(key));
        self.next = next.or(self.next.take());
        self.ends.truncate(count);
    }

    pub(super) fn entries(&self) -> impl DoubleEndedIterator<Item = Entry<'_>> {
        self.ends.iter().enumerate().map(|(position, &[key_end, end])| {
            let start = position.checked_sub(1).map_or(0, |previous| self.ends[previous][1]);
            (&self.bytes[start..key_end], &self.bytes[key_end..end])
        })
    }
}

impl From<Page> for PackedPage {
    fn from(Page { entries, next }: Page) -> Self {
        let mut bytes = Vec::with_capacity(entries.iter().map(|(key, value)| key.len() + value.len()).sum());
        let append = |(key, value): &(Bytes, Bytes)| {
            [key, value].map(|part| {
                bytes.extend_from_slice(part);
                bytes.len()
            })
        };
        let ends = entries.iter().map(append).collect();
        Self { bytes: bytes.into(), ends, next }
    }
}

//! The format of a block. Data, section and root blocks share it.
//!
//! ```text
//! block   entry, entry, … │ trailer │ offset of each entry (4) │ offset of the trailer (4) │ entries (4)
//! entry   timestamp (8) │ key length (2) │ kind (1) │ key │ expiry (8), if it has one │ value
//! ```
//!
//! Numbers are little-endian.

use crate::mvcc::{Version, VersionView};
use crate::timestamp::Timestamp;
use bytes::Bytes;
use std::cmp::Reverse;

const HEADER_BYTES: usize = 8 + 2 + 1;
const OFFSET_BYTES: usize = 4;

/// Bytes of an entry besides its key, expiry and value.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = HEADER_BYTES + OFFSET_BYTES;

const TOMBSTONE: u8 = 0;
const VALUE: u8 = 1;
const EXPIRING_VALUE: u8 = 2;

/// The sort order of entries.
pub(super) type Position<'a> = (&'a [u8], Reverse<Timestamp>);

/// One version of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The encoded key.
    pub key: &'a [u8],
    /// The commit timestamp.
    pub timestamp: Timestamp,
    /// None for a tombstone.
    pub value: Option<&'a [u8]>,
    /// When the value expires.
    pub expires: Option<Timestamp>,
}

impl<'a> Entry<'a> {
    pub(crate) fn of(key: &'a [u8], version: &'a VersionView<'a>) -> Self {
        Self { key, timestamp: version.timestamp, value: version.value.as_deref(), expires: version.ends }
    }

    pub(super) fn position(&self) -> Position<'a> {
        (self.key, Reverse(self.timestamp))
    }

    /// Its size in a block.
    pub fn bytes(&self) -> usize {
        let expiry = self.expires.map_or(0, |expires| size_of_val(&expires));
        ENTRY_OVERHEAD_BYTES + self.key.len() + expiry + self.value.map_or(0, <[u8]>::len)
    }

    pub(crate) fn to_version(self) -> Version {
        Version::loaded(self.timestamp, self.value.map(Bytes::copy_from_slice), self.expires)
    }

    #[inline]
    fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (timestamp, rest) = bytes.split_first_chunk()?;
        let (&[low, high, kind], rest) = rest.split_first_chunk()?;
        let (key, rest) = rest.split_at_checked(usize::from(u16::from_le_bytes([low, high])))?;
        let (value, expires) = match kind {
            TOMBSTONE => (None, None),
            VALUE => (Some(rest), None),
            EXPIRING_VALUE => {
                let (expires, value) = rest.split_first_chunk()?;
                (Some(value), Some(Timestamp(u64::from_le_bytes(*expires))))
            }
            _ => return None,
        };
        Some(Self { key, timestamp: Timestamp(u64::from_le_bytes(*timestamp)), value, expires })
    }
}

/// A validated block.
#[derive(Debug, Clone)]
pub struct Block {
    bytes: Bytes,
    /// Where the offsets begin.
    offsets: usize,
    len: usize,
}

impl Block {
    /// None if the bytes are not a well-formed block with at least one entry.
    pub fn parse(bytes: Bytes) -> Option<Self> {
        let (rest, len) = bytes.split_last_chunk()?;
        let len = u32::from_le_bytes(*len) as usize;
        let offsets = rest.len().checked_sub(len.checked_add(1)?.checked_mul(OFFSET_BYTES)?)?;
        let block = Self { bytes, offsets, len };
        let is_whole = (0..len).all(|nth| block.get(nth).is_some()) && block.offset(len) <= offsets;
        (len > 0 && is_whole).then_some(block)
    }

    #[inline]
    fn offset(&self, nth: usize) -> usize {
        let bytes = self.bytes[self.offsets + nth * OFFSET_BYTES..].first_chunk();
        bytes.map_or(0, |bytes| u32::from_le_bytes(*bytes) as usize)
    }

    /// The entry at that position; none past the end.
    #[inline]
    pub(crate) fn get(&self, nth: usize) -> Option<Entry<'_>> {
        if nth >= self.len {
            return None;
        }
        Entry::parse(self.bytes.get(self.offset(nth)..self.offset(nth + 1))?)
    }

    /// Its entries, in order.
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        (0..self.len).map_while(|nth| self.get(nth))
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Its size in memory.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(super) fn trailer(&self) -> &[u8] {
        &self.bytes[self.offset(self.len)..self.offsets]
    }

    /// The number of leading entries whose position satisfies the predicate.
    pub(super) fn partition_point(&self, is_before: impl Fn(Position<'_>) -> bool) -> usize {
        let (mut low, mut high) = (0, self.len);
        while low < high {
            let middle = low.midpoint(high);
            if self.get(middle).is_some_and(|entry| is_before(entry.position())) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }
}

/// Builds a block from entries in order.
#[derive(Debug, Default)]
pub struct BlockBuilder {
    bytes: Vec<u8>,
    offsets: Vec<u32>,
}

impl BlockBuilder {
    /// Preallocates a block for `entries` entries without an expiry, whose keys and values total `bytes`.
    pub(crate) fn with_capacity(entries: usize, bytes: usize) -> Self {
        let bytes = bytes + entries * ENTRY_OVERHEAD_BYTES + 2 * OFFSET_BYTES;
        Self { bytes: Vec::with_capacity(bytes), offsets: Vec::with_capacity(entries) }
    }

    /// Reserves capacity for `bytes` more bytes of entries.
    pub(crate) fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes);
    }

    /// Appends an entry.
    pub fn add(&mut self, entry: Entry<'_>) {
        let key_length = u16::try_from(entry.key.len()).expect("keys have a limit");
        let expires = entry.expires.filter(|_| entry.value.is_some());
        self.offsets.push(self.bytes.len() as u32);
        let mut header = [0; HEADER_BYTES];
        header[..8].copy_from_slice(&entry.timestamp.0.to_le_bytes());
        header[8..10].copy_from_slice(&key_length.to_le_bytes());
        header[10] = match (entry.value, expires) {
            (None, _) => TOMBSTONE,
            (Some(_), None) => VALUE,
            (Some(_), Some(_)) => EXPIRING_VALUE,
        };
        self.bytes.extend_from_slice(&header);
        self.bytes.extend_from_slice(entry.key);
        if let Some(expires) = expires {
            self.bytes.extend_from_slice(&expires.0.to_le_bytes());
        }
        self.bytes.extend_from_slice(entry.value.unwrap_or_default());
    }

    /// The size of the entries so far.
    pub fn bytes(&self) -> usize {
        self.bytes.len() + self.offsets.len() * OFFSET_BYTES
    }

    pub(super) fn len(&self) -> usize {
        self.offsets.len()
    }

    /// The entries so far, in order.
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        let ends = self.offsets.iter().skip(1).map(|&end| end as usize).chain([self.bytes.len()]);
        self.offsets
            .iter()
            .zip(ends)
            .map_while(|(&start, end)| Entry::parse(&self.bytes[start as usize..end]))
    }

    /// The block, without a trailer. There must be an entry.
    pub(crate) fn into_block(mut self) -> Block {
        let (offsets, len) = (self.bytes.len(), self.offsets.len());
        let mut bytes = std::mem::take(&mut self.bytes);
        self.append_offsets(offsets, &mut bytes);
        Block { bytes: bytes.into(), offsets, len }
    }

    /// Returns the encoded block and starts an empty one.
    pub(super) fn finish(&mut self, trailer: &[u8]) -> Vec<u8> {
        let mut block = Vec::with_capacity(self.bytes() + trailer.len() + 2 * OFFSET_BYTES);
        block.extend_from_slice(&self.bytes);
        block.extend_from_slice(trailer);
        self.append_offsets(self.bytes.len(), &mut block);
        self.bytes.clear();
        self.offsets.clear();
        block
    }

    fn append_offsets(&self, trailer: usize, block: &mut Vec<u8>) {
        block.reserve_exact((self.offsets.len() + 2) * OFFSET_BYTES);
        for number in self.offsets.iter().chain(&[trailer as u32, self.offsets.len() as u32]) {
            block.extend_from_slice(&number.to_le_bytes());
        }
    }
}

/// The value of an entry in a section or root block. The entry's key and timestamp are a lower bound of the child's entries.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Child {
    pub(super) number: u32,
    /// The highest timestamp below it.
    pub(crate) newest: Timestamp,
    /// Whether any value below it has an expiry.
    pub(crate) has_expiring: bool,
}

impl Child {
    pub(super) fn encode(self) -> Vec<u8> {
        [&self.number.to_le_bytes()[..], &self.newest.0.to_le_bytes(), &[u8::from(self.has_expiring)]]
            .concat()
    }

    pub(super) fn decode(entry: Entry<'_>) -> Option<Self> {
        let (number, rest) = entry.value?.split_first_chunk()?;
        let (newest, rest) = rest.split_first_chunk()?;
        let (number, newest) = (u32::from_le_bytes(*number), Timestamp(u64::from_le_bytes(*newest)));
        Some(Self { number, newest, has_expiring: *rest.first()? != 0 })
    }
}

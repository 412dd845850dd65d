//! A list of keys in one allocation, used for the keys that a checkpoint must visit.

use crate::key_map::head_of;

/// Concatenated keys, each preceded by its two-byte length.
#[derive(Debug, Default)]
pub(super) struct KeyList(Vec<u8>);

const LENGTH_BYTES: usize = 2;

impl KeyList {
    /// Appends a key. Its length always fits in two bytes ([`crate::limits::KEY_BYTES_MAX`]).
    pub(super) fn push(&mut self, key: &[u8]) {
        let length = u16::try_from(key.len()).expect("keys have a limit");
        self.0.extend_from_slice(&length.to_le_bytes());
        self.0.extend_from_slice(key);
    }

    /// The key that begins at an offset, and the next one's offset. The first is at zero; none at the end.
    pub(super) fn at(&self, offset: usize) -> Option<(&[u8], usize)> {
        let (length, rest) = self.0[offset..].split_first_chunk::<LENGTH_BYTES>()?;
        let length = usize::from(u16::from_le_bytes(*length));
        Some((&rest[..length], offset + LENGTH_BYTES + length))
    }

    /// The offsets of its keys in key order, without duplicates.
    pub(super) fn sorted(&self) -> Vec<usize> {
        let (mut keys, mut offset) = (Vec::new(), 0);
        while let Some((key, next)) = self.at(offset) {
            keys.push((head_of(key), offset));
            offset = next;
        }
        // The first bytes decide most comparisons, without a cache miss.
        let key = |offset: usize| self.at(offset).map(|(key, _)| key);
        keys.sort_unstable_by(|left, right| {
            left.0.cmp(&right.0).then_with(|| key(left.1).cmp(&key(right.1)))
        });
        keys.dedup_by(|left, right| left.0 == right.0 && key(left.1) == key(right.1));
        keys.into_iter().map(|(_, offset)| offset).collect()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut offset = 0;
        std::iter::from_fn(move || {
            let (key, next) = self.at(offset)?;
            offset = next;
            Some(key)
        })
    }
}

impl<'a> FromIterator<&'a [u8]> for KeyList {
    fn from_iter<I: IntoIterator<Item = &'a [u8]>>(keys: I) -> Self {
        let mut list = Self::default();
        keys.into_iter().for_each(|key| list.push(key));
        list
    }
}

//! Sorted batches of puts, which a partition applies as blocks of a run.
//!
//! They fill the keyspaces of a new table or index, and the staged ones of a restore. The sender repeats a batch until it is applied.
//! [`Ingest::since`] makes that idempotent, and [`Ingest::before`] bounds the life of a lost copy.
//!
//! An import sends them to a keyspace that is in use. Like a put outside a transaction, a batch never passes an intent or a guard.

use crate::compression::{self, Compression};
use crate::error::Error;
use crate::ids::{KeyspaceId, PartitionId};
use crate::key::{EncodedKey, keyspace_of};
use crate::limits::WRITE_BYTES_MAX;
use crate::partition_map::PartitionMap;
use crate::shared;
use crate::timestamp::Timestamp;
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;

/// The size at which the next batch begins. A replica applies one in about a millisecond.
const KEYS_MAX: usize = 4096;
const BYTES_MAX: usize = 512 << 10;

const HEADER_BYTES: usize = 2 + 4;

/// Set in the key length of a put whose key must be new.
const IS_NEW: u16 = 1 << 15;

/// The step that applies a batch. All its keys get the step's timestamp.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ingest {
    /// The puts.
    pub batch: SortedBatch,
    /// A timestamp from before the batch was first sent. A later version of one of its keys comes from an earlier copy, and is no duplicate.
    pub since: Timestamp,
    /// From this timestamp on, the step is refused.
    pub before: Timestamp,
}

/// One put of a batch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchPut<'a> {
    /// The encoded key.
    pub(crate) key: &'a [u8],
    /// The value as its keyspace stores it.
    pub(crate) value: &'a [u8],
    /// An existing value is kept and reported as a duplicate, instead of being replaced.
    pub(crate) is_new: bool,
}

impl<'a> BatchPut<'a> {
    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let (marked, rest) = bytes.split_first_chunk()?;
        let (value_bytes, rest) = rest.split_first_chunk()?;
        let marked = u16::from_le_bytes(*marked);
        let (key, rest) = rest.split_at_checked(usize::from(marked & !IS_NEW))?;
        let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*value_bytes) as usize)?;
        *bytes = rest;
        Some(Self { key, value, is_new: marked & IS_NEW != 0 })
    }

    fn append_to(self, bytes: &mut Vec<u8>) {
        let marked = self.key.len() as u16 | if self.is_new { IS_NEW } else { 0 };
        bytes.extend_from_slice(&marked.to_le_bytes());
        bytes.extend_from_slice(&(self.value.len() as u32).to_le_bytes());
        bytes.extend_from_slice(self.key);
        bytes.extend_from_slice(self.value);
    }
}

/// At least one put, with strictly ascending keys of one keyspace.
///
/// ```text
/// put   key length, and whether the key must be new (2) │ value length (4) │ encoded key │ value
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SortedBatch {
    bytes: Bytes,
    count: usize,
    /// The first and the last key.
    bounds: [EncodedKey; 2],
}

impl SortedBatch {
    fn parse(bytes: Bytes) -> Option<Self> {
        let mut rest = &bytes[..];
        let first = BatchPut::take(&mut rest)?.key;
        let (mut last, mut count) = (first, 1);
        while !rest.is_empty() {
            let key = BatchPut::take(&mut rest)?.key;
            if key <= last {
                return None;
            }
            (last, count) = (key, count + 1);
        }
        let keyspace = keyspace_of(first);
        let bounds = [first, last].map(EncodedKey::copied);
        (keyspace != KeyspaceId::INTERNAL && keyspace == keyspace_of(last)).then_some(Self {
            bytes,
            count,
            bounds,
        })
    }

    pub(crate) fn puts(&self) -> impl Iterator<Item = BatchPut<'_>> {
        let mut rest = &self.bytes[..];
        std::iter::from_fn(move || BatchPut::take(&mut rest))
    }

    /// The first and the last key.
    pub fn bounds(&self) -> &[EncodedKey; 2] {
        &self.bounds
    }

    /// The first key, and the successor of the last one.
    pub(crate) fn range(&self) -> (EncodedKey, EncodedKey) {
        (self.bounds[0].clone(), self.bounds[1].successor())
    }

    /// The keyspace of its keys.
    pub fn keyspace(&self) -> KeyspaceId {
        self.bounds[0].keyspace()
    }

    /// The number of puts.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Its size in the log.
    pub fn weight(&self) -> usize {
        self.bytes.len()
    }

    /// The size of its keys and values.
    pub(crate) fn payload_bytes(&self) -> usize {
        self.bytes.len() - self.count * HEADER_BYTES
    }

    /// Its puts by partition. None if the map has no partition for a key.
    pub fn split(&self, map: &PartitionMap) -> Option<Vec<(PartitionId, Self)>> {
        let (start, end) = self.range();
        if let [only] = map.partitions_in(&start, &end)[..] {
            return Some(vec![(only, self.clone())]);
        }
        let mut parts = BTreeMap::<PartitionId, Vec<u8>>::new();
        for put in self.puts() {
            let key = EncodedKey::from_stored(self.bytes.slice_ref(put.key)).ok()?;
            put.append_to(parts.entry(map.partition_of(&key)?).or_default());
        }
        parts.into_iter().map(|(partition, bytes)| Some((partition, Self::parse(bytes.into())?))).collect()
    }
}

impl Serialize for SortedBatch {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        shared::serialize(&self.bytes, out)
    }
}

impl<'de> Deserialize<'de> for SortedBatch {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        Self::parse(shared::deserialize(input)?)
            .ok_or_else(|| serde::de::Error::custom("a malformed sorted batch"))
    }
}

/// Cuts puts into batches. The keys of each keyspace must be added in strictly ascending order.
#[derive(Debug, Default)]
pub struct BatchBuilder {
    finished: Vec<SortedBatch>,
    open: Vec<u8>,
    open_count: usize,
    /// The last encoded key.
    key: Vec<u8>,
}

impl BatchBuilder {
    /// Preallocates about `bytes` for the first batch.
    pub fn with_capacity(bytes: usize) -> Self {
        Self { open: Vec::with_capacity(bytes.min(BYTES_MAX)), ..Self::default() }
    }

    /// Adds a put. With `is_new`, an existing value is kept and reported as a duplicate.
    ///
    /// # Errors
    /// `invalid` for a key that the keyspace does not take, `too_large` for a put that fits no log entry, and as [`Self::finish`].
    pub fn add(&mut self, keyspace: KeyspaceId, key: &[u8], value: &[u8], is_new: bool) -> Result<(), Error> {
        keyspace.keys().check(key)?;
        let compressed = (keyspace.compression() != Compression::None)
            .then(|| compression::stored(keyspace, Bytes::copy_from_slice(value)));
        let value = compressed.as_deref().unwrap_or(value);
        let bytes = key.len() + value.len();
        if bytes > WRITE_BYTES_MAX {
            return Err(Error::too_large(format!(
                "a write has {bytes} bytes, the limit is {WRITE_BYTES_MAX}"
            )));
        }

        let is_full = self.open_count == KEYS_MAX || self.open.len() + HEADER_BYTES + bytes > BYTES_MAX;
        if is_full || keyspace != keyspace_of(&self.key) {
            self.close()?;
        }
        self.key.clear();
        self.key.extend_from_slice(&keyspace.0.to_be_bytes());
        self.key.extend_from_slice(key);
        BatchPut { key: &self.key, value, is_new }.append_to(&mut self.open);
        self.open_count += 1;
        Ok(())
    }

    /// Returns all batches.
    ///
    /// # Errors
    /// `internal` if keys were out of order.
    pub fn finish(mut self) -> Result<Vec<SortedBatch>, Error> {
        self.close()?;
        Ok(self.finished)
    }

    fn close(&mut self) -> Result<(), Error> {
        if std::mem::take(&mut self.open_count) > 0 {
            let batch = SortedBatch::parse(std::mem::take(&mut self.open).into());
            self.finished
                .push(batch.ok_or_else(|| Error::internal("the keys of a batch are not ascending"))?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::generic::{decode, encode};

    #[test]
    fn batches_are_bounded_and_hold_one_keyspace() {
        let mut builder = BatchBuilder::default();
        for number in 0..=KEYS_MAX {
            builder.add(KeyspaceId(1), format!("{number:05}").as_bytes(), b"v", false).unwrap();
        }
        builder.add(KeyspaceId(2), b"a", b"", true).unwrap();
        builder.add(KeyspaceId(2), b"b", &vec![0; BYTES_MAX], false).unwrap();
        let batches = builder.finish().unwrap();
        assert_eq!(batches.iter().map(SortedBatch::count).collect::<Vec<_>>(), [KEYS_MAX, 1, 1, 1]);
        for batch in batches {
            assert_eq!(decode::<SortedBatch>(&encode(&batch)).unwrap(), batch);
        }
    }

    #[test]
    fn unsorted_and_truncated_batches_are_rejected() {
        let batches_of = |keys: [&str; 2]| {
            let mut builder = BatchBuilder::default();
            keys.iter().try_for_each(|key| builder.add(KeyspaceId(1), key.as_bytes(), b"v", false))?;
            builder.finish()
        };
        assert!([["b", "a"], ["a", "a"], ["", "a"]].into_iter().all(|keys| batches_of(keys).is_err()));
        let bytes = batches_of(["a", "b"]).unwrap().remove(0).bytes;
        assert!(decode::<SortedBatch>(&encode(&bytes.slice(..bytes.len() - 1))).is_err());
    }
}

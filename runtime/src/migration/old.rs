//! Reads the checkpoints of earlier releases from either of their engines.
//!
//! An engine has *slots*. The system group has slot zero. A data partition has one for each generation of its
//! checkpoint, and generation zero holds the number of the valid one. A slot has a meta and, unless the meta lists
//! runs, a record for each version. Either is split into entries whose names end with the number of the chunk (4):
//!
//! ```text
//! 0xffff                                ▶  length (4) · meta
//! key length (2) · key · timestamp (8)  ▶  index (8) · kind (1) · value length (4) · [expiry (8)] · value
//! ```
//!
//! Numbers are big-endian. With a cipher, the key is a pseudonym, and the value is the encryption of:
//! flags (1) · expiry (8) · key length (4) · key · value.

use crate::cipher::Cipher;
use crate::engine::guard::Fault;
use bytes::{Buf, Bytes};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_cluster::mvcc::{StoredVersion, Version};
use trandb_cluster::stored::earlier::Meta;
use trandb_cluster::{EncodedKey, PartitionId, Timestamp, wire};

const META: [u8; 2] = [0xff, 0xff];

/// The kinds of a record.
const TOMBSTONE: u8 = 0;
const VALUE: u8 = 1;
const EXPIRING_VALUE: u8 = 2;

/// The flags of an encrypted record.
const HAS_VALUE: u8 = 1;
const EXPIRES: u8 = 2;

/// A slot is a partition's number, with the generation above these bits.
const PARTITION_BITS: u32 = 16;

/// The slot of a partition with a larger number has this flag, and only the generation's parity above those bits.
const WIDE: u32 = 1 << 31;
const WIDE_PARTITION_BITS: u32 = 29;

/// Receives a name and its bytes.
pub(super) type Visitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), Fault>;

/// The entries of an earlier release's engine.
pub(super) trait OldEngine {
    fn slots(&self) -> Result<Vec<u32>, Fault>;

    /// Visits the entries of a slot whose names have a prefix, in order.
    fn scan(&self, slot: u32, prefix: &[u8], visit: Visitor<'_>) -> Result<(), Fault>;

    /// Visits the entries of a run, if the engine holds its runs itself.
    fn scan_run(&self, _id: u64, _visit: Visitor<'_>) -> Result<(), Fault> {
        Ok(())
    }
}

/// The valid checkpoint of a group.
pub(super) struct OldCheckpoint {
    pub(super) slot: u32,
    pub(super) encoded: Vec<u8>,
}

impl OldCheckpoint {
    pub(super) fn meta(&self) -> Result<Meta, Fault> {
        wire::decode(&self.encoded).map_err(|error| Fault::Corrupt(error.message))
    }
}

/// See the [module](self).
pub(super) struct OldCheckpoints {
    pub(super) engine: Box<dyn OldEngine>,
    pub(super) cipher: Option<Arc<Cipher>>,
}

impl OldCheckpoints {
    /// The valid checkpoint of each group.
    pub(super) fn valid(&self) -> Result<BTreeMap<PartitionId, OldCheckpoint>, Fault> {
        let slots = BTreeSet::from_iter(self.engine.slots()?);
        let meta = |slot| if slots.contains(&slot) { self.meta(slot) } else { Ok(None) };
        let valid = |id: PartitionId| {
            let generation = match meta(slot_of(id, 0))? {
                _ if id.is_system() => 0,
                Some(number) => wire::decode(&number).map_err(|error| Fault::Corrupt(error.message))?,
                None => 1,
            };
            let slot = slot_of(id, generation);
            Ok(meta(slot)?.map(|encoded| (id, OldCheckpoint { slot, encoded })))
        };
        let partitions: BTreeSet<_> = slots.iter().copied().map(partition_of).collect();
        partitions
            .into_iter()
            .filter_map(|id| valid(id).map_err(|fault: Fault| fault.of(id)).transpose())
            .collect()
    }

    fn meta(&self, slot: u32) -> Result<Option<Vec<u8>>, Fault> {
        let mut found = None;
        join_chunks(|visit| self.engine.scan(slot, &META, visit), &mut |_, bytes| {
            let (_, meta) = bytes
                .split_first_chunk()
                .filter(|(length, meta)| u32::from_be_bytes(**length) as usize == meta.len())
                .ok_or_else(|| Fault::Corrupt("its meta is incomplete".into()))?;
            found = Some(match &self.cipher {
                Some(cipher) => cipher.open(&slot.to_be_bytes(), meta).map_err(Fault::Corrupt)?,
                None => meta.to_vec(),
            });
            Ok(())
        })?;
        Ok(found)
    }

    /// Visits the records of a slot. They include those of checkpoints that were never committed.
    pub(super) fn records(
        &self,
        slot: u32,
        mut visit: impl FnMut(StoredVersion) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        join_chunks(|visit| self.engine.scan(slot, &[], visit), &mut |name, bytes| {
            if name == META {
                return Ok(());
            }
            let malformed = || Fault::Corrupt(format!("the record {} is malformed", name.escape_ascii()));
            let record = decode(name, bytes).ok_or_else(malformed)?;
            visit(match &self.cipher {
                Some(cipher) => decrypt(cipher, record).ok_or_else(malformed)?,
                None => record,
            })
        })
    }

    /// Visits the blocks of a run that the engine holds itself.
    pub(super) fn blocks(&self, id: u64, visit: Visitor<'_>) -> Result<(), Fault> {
        join_chunks(|visit| self.engine.scan_run(id, visit), visit)
    }
}

fn slot_of(partition: PartitionId, generation: u16) -> u32 {
    if partition.0 < 1 << PARTITION_BITS {
        return partition.0 | u32::from(generation) << PARTITION_BITS;
    }
    let parity = if generation == 0 { 0 } else { 1 + u32::from(generation % 2) };
    WIDE | parity << WIDE_PARTITION_BITS | partition.0
}

fn partition_of(slot: u32) -> PartitionId {
    let bits = if slot & WIDE == 0 { PARTITION_BITS } else { WIDE_PARTITION_BITS };
    PartitionId(slot & ((1 << bits) - 1))
}

/// Concatenates the entries whose names differ only in the number of their chunk.
fn join_chunks(scan: impl FnOnce(Visitor<'_>) -> Result<(), Fault>, visit: Visitor<'_>) -> Result<(), Fault> {
    let (mut current, mut bytes, mut chunks) = (Vec::new(), Vec::new(), 0_u32);
    scan(&mut |name, entry| {
        let (name, chunk) =
            name.split_last_chunk().ok_or_else(|| Fault::Corrupt("a name is too short".into()))?;
        if chunks > 0 && name != current {
            visit(&current, &bytes)?;
            bytes.clear();
            chunks = 0;
        }
        if *chunk != chunks.to_be_bytes() {
            return Err(Fault::Corrupt(format!("chunk {chunks} of {} is missing", name.escape_ascii())));
        }
        name.clone_into(&mut current);
        bytes.extend_from_slice(entry);
        chunks += 1;
        Ok(())
    })?;
    if chunks > 0 { visit(&current, &bytes) } else { Ok(()) }
}

fn decode(mut name: &[u8], mut bytes: &[u8]) -> Option<StoredVersion> {
    let key_bytes = name.try_get_u16().ok()?;
    let (key, timestamp) = name.split_last_chunk().filter(|(key, _)| key.len() == usize::from(key_bytes))?;
    let (index, kind, length) =
        (bytes.try_get_u64().ok()?, bytes.try_get_u8().ok()?, bytes.try_get_u32().ok()?);
    let ends = match kind {
        TOMBSTONE | VALUE => None,
        EXPIRING_VALUE => Some(Timestamp(bytes.try_get_u64().ok()?)),
        _ => return None,
    };
    let value = (kind != TOMBSTONE).then(|| Bytes::copy_from_slice(bytes));
    let version = Version { timestamp: Timestamp(u64::from_be_bytes(*timestamp)), index, value, ends };
    let key = EncodedKey::from_stored(Bytes::copy_from_slice(key)).ok()?;
    (bytes.len() == length as usize).then_some(StoredVersion { key, version })
}

fn decrypt(cipher: &Cipher, StoredVersion { key: name, version }: StoredVersion) -> Option<StoredVersion> {
    let associated = [name.as_bytes(), &version.timestamp.0.to_be_bytes()].concat();
    let mut plain = Bytes::from(cipher.open(&associated, version.value.as_ref()?).ok()?);
    let (flags, end) = (plain.try_get_u8().ok()?, Timestamp(plain.try_get_u64().ok()?));
    let key_bytes =
        plain.try_get_u32().ok().map(|bytes| bytes as usize).filter(|&bytes| bytes <= plain.len())?;
    let key = EncodedKey::from_stored(plain.split_to(key_bytes)).ok()?;
    let (value, ends) = ((flags & HAS_VALUE > 0).then_some(plain), (flags & EXPIRES > 0).then_some(end));
    Some(StoredVersion { key, version: Version { value, ends, ..version } })
}

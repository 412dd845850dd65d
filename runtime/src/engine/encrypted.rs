//! An engine wrapper that hides keys and values: each record is stored under a pseudonym, and its contents are encrypted.

use super::{Engine, EngineError, RunStorage};
use crate::cipher::Cipher;
use bytes::{Buf, BufMut, Bytes};
use std::sync::Arc;
use trandb_cluster::mvcc::{StoredVersion, Version};
use trandb_cluster::{EncodedKey, PartitionId, Timestamp};

/// Encrypts each record before passing it to another engine.
pub struct EncryptedEngine {
    engine: Arc<dyn Engine>,
    cipher: Arc<Cipher>,
}

const HAS_VALUE: u8 = 1;
const ENDS: u8 = 2;

impl EncryptedEngine {
    /// Wraps `engine`, which stores the encrypted records.
    pub fn new(engine: Arc<dyn Engine>, cipher: Arc<Cipher>) -> Self {
        Self { engine, cipher }
    }

    fn name(&self, key: &EncodedKey) -> EncodedKey {
        let name = self.cipher.name(key.as_bytes());
        EncodedKey::from_stored(Bytes::copy_from_slice(&name)).expect("it is long enough")
    }

    fn seal(&self, stored: &StoredVersion) -> StoredVersion {
        let StoredVersion { key, version: Version { timestamp, index, value, ends } } = stored;
        let name = self.name(key);
        let bytes = value.as_ref().map_or(0, Bytes::len) + key.as_bytes().len() + 16;
        let mut plain = Vec::with_capacity(bytes);
        let has_value = if value.is_some() { HAS_VALUE } else { 0 };
        plain.put_u8(has_value | if ends.is_some() { ENDS } else { 0 });
        plain.put_u64(ends.map_or(0, |end| end.0));
        plain.put_u32(key.as_bytes().len() as u32);
        plain.put_slice(key.as_bytes());
        plain.put_slice(value.as_deref().unwrap_or_default());
        let sealed = self.cipher.seal(b"", &associated_data(&name, *timestamp), &plain);
        let version =
            Version { timestamp: *timestamp, index: *index, value: Some(sealed.into()), ends: None };
        StoredVersion { key: name, version }
    }

    fn open(&self, stored: StoredVersion) -> Result<StoredVersion, String> {
        let StoredVersion { key: name, version: Version { timestamp, index, value, .. } } = stored;
        let sealed = value.ok_or("a record has no content")?;
        let mut plain = Bytes::from(self.cipher.open(&associated_data(&name, timestamp), &sealed)?);
        let short = || "a record is too short".to_owned();
        let flags = plain.try_get_u8().map_err(|_| short())?;
        let end = Timestamp(plain.try_get_u64().map_err(|_| short())?);
        let key_bytes = plain.try_get_u32().map_err(|_| short())? as usize;
        if plain.len() < key_bytes {
            return Err(short());
        }
        let key = EncodedKey::from_stored(plain.split_to(key_bytes)).map_err(|error| error.message)?;
        let value = (flags & HAS_VALUE > 0).then_some(plain);
        let ends = (flags & ENDS > 0).then_some(end);
        Ok(StoredVersion { key, version: Version { timestamp, index, value, ends } })
    }
}

/// The associated data, which binds a record to its name and timestamp.
fn associated_data(name: &EncodedKey, timestamp: Timestamp) -> Vec<u8> {
    [&name.as_bytes()[..], &timestamp.0.to_be_bytes()].concat()
}

fn corrupt(partition: PartitionId, what: String) -> EngineError {
    EngineError::Corrupt { partition: Some(partition), what }
}

impl Engine for EncryptedEngine {
    fn partitions(&self) -> Result<Vec<PartitionId>, EngineError> {
        self.engine.partitions()
    }

    fn meta(&self, partition: PartitionId) -> Result<Option<Bytes>, EngineError> {
        let Some(sealed) = self.engine.meta(partition)? else { return Ok(None) };
        let plain = self.cipher.open(&partition.0.to_be_bytes(), &sealed);
        plain.map(|plain| Some(plain.into())).map_err(|what| corrupt(partition, what))
    }

    fn load(&self, partition: PartitionId, sink: &mut dyn FnMut(StoredVersion)) -> Result<(), EngineError> {
        let mut wrong = None;
        self.engine.load(partition, &mut |sealed| match self.open(sealed) {
            Ok(version) => sink(version),
            Err(what) => wrong = Some(what),
        })?;
        wrong.map_or(Ok(()), |what| Err(corrupt(partition, what)))
    }

    fn put(&self, partition: PartitionId, versions: &[StoredVersion]) -> Result<(), EngineError> {
        let sealed: Vec<StoredVersion> = versions.iter().map(|version| self.seal(version)).collect();
        self.engine.put(partition, &sealed)
    }

    fn commit(&self, partition: PartitionId, meta: &[u8]) -> Result<(), EngineError> {
        self.engine.commit(partition, &self.cipher.seal(b"", &partition.0.to_be_bytes(), meta))
    }

    fn remove(
        &self,
        partition: PartitionId,
        versions: &[(EncodedKey, Timestamp)],
    ) -> Result<(), EngineError> {
        let names: Vec<_> = versions.iter().map(|(key, timestamp)| (self.name(key), *timestamp)).collect();
        self.engine.remove(partition, &names)
    }

    fn drop_partition(&self, partition: PartitionId) -> Result<(), EngineError> {
        self.engine.drop_partition(partition)
    }

    /// [`crate::runs`] encrypts the blocks, in all tiers.
    fn runs(self: Arc<Self>) -> Arc<dyn RunStorage> {
        self.engine.clone().runs()
    }

    fn has_failed(&self) -> bool {
        self.engine.has_failed()
    }
}

//! Reads single records on any thread, concurrently with the writer.

use super::error::WalError;
use super::format::{Location, RECORD_BYTES_MAX, RECORD_HEADER_BYTES, Record, RecordKind, RecordView};
use super::segment::Segment;
use crate::cipher::Cipher;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, RwLock};
use trandb_cluster::PartitionId;

/// The open segments by sequence number, shared by the log and its readers.
#[derive(Clone, Default)]
pub(super) struct OpenSegments {
    segments: Arc<RwLock<BTreeMap<u64, Segment>>>,
    damaged: Arc<AtomicU64>,
}

impl OpenSegments {
    /// The newest segment in which a read has failed, or zero. The log retires it as soon as it can, because recovery would refuse it.
    pub(super) fn damaged(&self) -> u64 {
        self.damaged.load(Ordering::Relaxed)
    }

    fn report_damage(&self, sequence: u64, error: &WalError) {
        metrics::counter!("trandb_wal_read_errors_total").increment(1);
        if self.damaged.fetch_max(sequence, Ordering::Relaxed) < sequence {
            tracing::error!(%error, "a log entry is unreadable; followers get a snapshot, and checkpoints will replace its segment");
        }
    }

    pub(super) fn add(&self, segment: Segment) {
        self.segments
            .write()
            .expect("no holder of this lock panics")
            .insert(segment.header.sequence, segment);
    }

    pub(super) fn remove(&self, sequence: u64) {
        self.segments.write().expect("no holder of this lock panics").remove(&sequence);
    }

    pub(super) fn first(&self) -> Option<Segment> {
        self.segments.read().expect("no holder of this lock panics").values().next().cloned()
    }

    /// The number of segments and their total size in bytes.
    pub(super) fn count(&self) -> (usize, u64) {
        let open = self.segments.read().expect("no holder of this lock panics");
        (open.len(), open.values().map(|segment| segment.bytes).sum())
    }

    fn get(&self, sequence: u64) -> Option<Segment> {
        self.segments.read().expect("no holder of this lock panics").get(&sequence).cloned()
    }
}

/// Reads records by their location. Cheap to clone.
#[derive(Clone)]
pub struct WalReader {
    pub(super) open: OpenSegments,
    pub(super) cipher: Option<Arc<Cipher>>,
}

/// The first byte of an encrypted entry. No plaintext entry begins with it.
const SEALED: u8 = 0xc5;

/// The associated data of an encrypted entry, which binds it to its position in the group's log.
fn associated_data(group: PartitionId, term: u64, index: u64) -> [u8; 20] {
    let mut associated_data = [0; 20];
    associated_data[..4].copy_from_slice(&group.0.to_be_bytes());
    associated_data[4..12].copy_from_slice(&term.to_be_bytes());
    associated_data[12..].copy_from_slice(&index.to_be_bytes());
    associated_data
}

impl WalReader {
    /// Sets the cipher for encrypted entries.
    #[must_use]
    pub fn with_cipher(self, cipher: Option<Arc<Cipher>>) -> Self {
        Self { cipher, ..self }
    }

    /// Prepares an entry's payload for writing: encrypts it if the log has a cipher.
    pub fn sealed(&self, group: PartitionId, term: u64, index: u64, payload: Bytes) -> Bytes {
        match &self.cipher {
            Some(cipher) => cipher.seal(&[SEALED], &associated_data(group, term, index), &payload).into(),
            None => payload,
        }
    }

    fn decrypt(&self, record: &Record) -> Result<Bytes, String> {
        match (&self.cipher, record.payload.split_first()) {
            (Some(cipher), Some((&SEALED, sealed))) if record.kind == RecordKind::Entry => {
                let associated_data = associated_data(record.group, record.term, record.index);
                cipher.open(&associated_data, sealed).map(Bytes::from)
            }
            _ => Ok(record.payload.clone()),
        }
    }

    /// Reads one record and checks it.
    ///
    /// # Errors
    /// [`WalError::Purged`] if its segment has been retired, [`WalError::Corrupt`] if it fails validation.
    pub fn read(&self, location: Location) -> Result<Record, WalError> {
        let Location { segment: sequence, offset, bytes } = location;
        let segment = self.open.get(sequence).ok_or(WalError::Purged { segment: sequence })?;
        let bytes_max = (RECORD_HEADER_BYTES + RECORD_BYTES_MAX) as u64;
        if u64::from(bytes) > bytes_max {
            return Err(WalError::TooLarge { bytes: bytes.into(), bytes_max });
        }
        let mut buffer = vec![0; bytes as usize];
        let read = segment.file.read_at(&mut buffer, offset).map_err(WalError::io("read", &segment.path));
        let view = read.and_then(|()| {
            RecordView::decode(segment.header.seal(), &buffer).map_err(|bad| WalError::Corrupt {
                file: segment.path.clone(),
                offset,
                group: bad.group,
                what: bad.what.into(),
            })
        });
        match view {
            Ok(RecordView { group, kind, term, index, .. }) => {
                let payload = Bytes::from(buffer).slice(RECORD_HEADER_BYTES..);
                let record = Record { group, kind, term, index, payload };
                let damaged =
                    |what| WalError::Corrupt { file: segment.path, offset, group: Some(group), what };
                Ok(Record { payload: self.decrypt(&record).map_err(damaged)?, ..record })
            }
            // The segment may have been recycled while it was read.
            Err(_) if self.open.get(sequence).is_none() => Err(WalError::Purged { segment: sequence }),
            Err(error) => {
                self.open.report_damage(sequence, &error);
                Err(error)
            }
        }
    }
}

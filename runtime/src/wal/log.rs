//! The log itself, which is the only writer of the segments.

use super::error::WalError;
use super::format::{
    BATCH_BYTES_MAX, END_MARK_BYTES, Location, RECORD_BYTES_MAX, Record, SEGMENT_HEADER_BYTES, SegmentHeader,
    batch_bytes, encode_batch,
};
use super::index::{Index, Pinned};
use super::reader::{OpenSegments, WalReader};
use super::recovery::{self, Recovered, Tail, Unmarked};
use super::segment::{Segment, Segments};
use crate::disk::Disk;
use crate::fault::{Planted, is_planted};
use metrics::{Counter, Histogram};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::Instant;

/// Options for the log's layout.
#[derive(Debug, Clone, Copy)]
pub struct WalOptions {
    /// Bytes of a segment. A batch that needs more gets a segment of its own size.
    pub segment_bytes: u64,
    /// A random number, unknown to clients, for the checksums of new segments. It prevents values from being crafted to look like part of
    /// the log.
    pub salt: u64,
}

/// The size of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WalStats {
    /// Segments in use.
    pub segments: usize,
    /// Their bytes on disk.
    pub bytes: u64,
}

/// The number of a log's last durable batch, or 0 if there is none. Clones share the value.
#[derive(Debug, Clone, Default)]
pub struct Durable(Arc<AtomicU64>);

impl Durable {
    /// The current batch number.
    pub fn batch(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }

    pub(crate) fn reaches(&self, batch: u64) {
        self.0.store(batch, Ordering::Release);
    }
}

/// The log's metrics. To look one up by its name takes longer than to record a value, so the log does that only when it is opened.
struct Meters {
    sync_seconds: Histogram,
    batch_records: Histogram,
    batch_bytes: Histogram,
    bytes: Counter,
}

impl Meters {
    fn new() -> Self {
        Self {
            sync_seconds: metrics::histogram!("trandb_wal_sync_seconds"),
            batch_records: metrics::histogram!("trandb_wal_batch_records"),
            batch_bytes: metrics::histogram!("trandb_wal_batch_bytes"),
            bytes: metrics::counter!("trandb_wal_bytes_total"),
        }
    }
}

/// The write-ahead log of a node.
pub struct Wal {
    segments: Segments,
    open: OpenSegments,
    current: Segment,
    /// Where the next batch goes.
    offset: u64,
    next_batch: u64,
    /// The segment before the current one, until its end mark is durable.
    unmarked: Option<Unmarked>,
    durable: Durable,
    index: Index,
    options: WalOptions,
    buffer: Vec<u8>,
    poisoned: bool,
    meters: Meters,
}

/// Maximum buffer capacity retained between batches. It fits a full batch, since faulting in new memory takes longer than copying the
/// batch, but an oversized batch does not hold its memory forever.
const BUFFER_BYTES_KEPT: usize = 16 << 20;

impl Wal {
    /// Opens or creates the log in `dir`, replays it, and truncates a torn tail.
    ///
    /// # Errors
    /// [`WalError::Corrupt`] if durable data fails validation.
    pub fn open(disk: Arc<dyn Disk>, dir: &Path, options: WalOptions) -> Result<(Self, Recovered), WalError> {
        let (mut segments, found) = Segments::open(disk, dir, options.segment_bytes)?;
        let open = OpenSegments::default();
        let mut index = Index::default();
        let (tail, recovered) = recovery::replay(&segments, &found, &open, &mut index)?;
        let Tail { current, offset, next_batch, unmarked } = match tail {
            Some(tail) => tail,
            None => {
                let header = SegmentHeader { sequence: 1, first_batch: 1, salt: options.salt, allocated: 0 };
                let current = segments.create(header, 0)?;
                open.add(current.clone());
                Tail { current, offset: SEGMENT_HEADER_BYTES as u64, next_batch: 1, unmarked: None }
            }
        };
        let durable = Durable::default();
        durable.reaches(next_batch - 1);
        let log = Self {
            segments,
            open,
            current,
            offset,
            next_batch,
            unmarked,
            durable,
            index,
            options,
            buffer: Vec::new(),
            poisoned: false,
            meters: Meters::new(),
        };
        log.publish_stats();
        Ok((log, recovered))
    }

    /// Writes all records as one batch and syncs once, so they are durable on return. Returns their locations in order. An empty slice
    /// writes nothing.
    ///
    /// # Errors
    /// [`WalError::TooLarge`] before anything is written. After [`WalError::Full`] or [`WalError::ReadOnly`] only the same records may be
    /// retried, because some of their bytes may already be on disk. After any other error the records may or may not be in the log, and all
    /// writes fail until it is reopened. A failed sync is never retried, since the retry would succeed without the lost pages.
    pub fn write(&mut self, records: &[Record]) -> Result<Vec<Location>, WalError> {
        if self.poisoned {
            return Err(WalError::Poisoned);
        }
        if records.is_empty() {
            return Ok(Vec::new());
        }
        let record_bytes = records.iter().map(|record| record.payload.len()).max().unwrap_or(0);
        refuse_over(record_bytes as u64, RECORD_BYTES_MAX as u64)?;
        refuse_over(batch_bytes(records.iter()), BATCH_BYTES_MAX)?;
        let written = self.write_batch(records).and_then(|locations| {
            self.retire_segments()?;
            Ok(locations)
        });
        self.poisoned = written.as_ref().is_err_and(|error| !error.had_no_effect());
        written
    }

    /// Appends a batch without records. It proves that the previous batch was durable, so recovery cannot take damage in that one for a
    /// torn write.
    pub(super) fn write_closing_batch(&mut self) -> Result<(), WalError> {
        if self.poisoned {
            return Err(WalError::Poisoned);
        }
        let written = self.write_batch(&[]).map(drop);
        self.poisoned = written.is_err();
        written
    }

    /// Returns a reader that any thread can use.
    pub fn reader(&self) -> WalReader {
        WalReader { open: self.open.clone(), cipher: None }
    }

    /// Returns a handle that tracks the last durable batch.
    pub fn durable(&self) -> Durable {
        self.durable.clone()
    }

    /// Groups that keep alive segments more than `segments_behind` before the current one, or a damaged segment. Their checkpoint
    /// should be forced and their log purged.
    pub fn pinned_by(&self, segments_behind: usize) -> Vec<Pinned> {
        let oldest_wanted = self.current.header.sequence.saturating_sub(segments_behind as u64);
        self.index.older_than(oldest_wanted.max(self.open.damaged() + 1))
    }

    /// The size of the log.
    pub fn stats(&self) -> WalStats {
        let (segments, bytes) = self.open.count();
        WalStats { segments, bytes }
    }

    /// Whether the disk is currently read-only.
    pub(super) fn is_read_only(&self) -> bool {
        self.segments.is_read_only()
    }

    /// Makes all further writes fail, as after a failed write.
    pub(super) fn poison(&mut self) {
        self.poisoned = true;
    }

    fn write_batch(&mut self, records: &[Record]) -> Result<Vec<Location>, WalError> {
        let mut carry = self.carry_if_empty();
        let mut bytes = batch_bytes(carry.iter().chain(records));
        let is_damaged = self.open.damaged() == self.current.header.sequence;
        if is_damaged || self.offset + bytes + END_MARK_BYTES as u64 > self.current.bytes {
            // A new segment always begins with the carry.
            carry = self.index.carry();
            bytes = batch_bytes(carry.iter().chain(records));
            self.rotate(bytes)?;
        }
        self.mark_previous()?;
        let seal = self.current.header.seal();
        let places = encode_batch(seal, self.next_batch, carry.iter().chain(records), &mut self.buffer);

        let current = &mut self.current;
        // This comes first, so that its failure leaves no complete batch behind.
        current.initialize_after(self.offset..self.offset + self.buffer.len() as u64)?;
        current
            .file
            .write_at(&self.buffer, self.offset)
            .map_err(WalError::retryable("write", &current.path))?;
        let began = Instant::now();
        if !is_planted(Planted::AckBeforeSync) {
            current.file.sync_data().map_err(WalError::io("sync", &current.path))?;
        }
        self.meters.sync_seconds.record(began.elapsed().as_secs_f64());
        self.meters.batch_records.record(records.len() as f64);
        self.meters.batch_bytes.record(self.buffer.len() as f64);
        self.meters.bytes.increment(self.buffer.len() as u64);

        let segment = self.current.header.sequence;
        for record in records {
            self.index.note(segment, record.group, record.kind, record.index, &record.payload);
        }
        let locations = places[carry.len()..]
            .iter()
            .map(|&(offset, bytes)| Location { segment, offset: self.offset + offset, bytes })
            .collect();
        self.offset += self.buffer.len() as u64;
        self.durable.reaches(self.next_batch);
        self.next_batch += 1;
        if self.buffer.capacity() > BUFFER_BYTES_KEPT {
            self.buffer = Vec::new();
        }
        Ok(locations)
    }

    /// The carry, if the current segment has no batch yet, which can also be the case after a crash.
    fn carry_if_empty(&self) -> Vec<Record> {
        if self.offset == SEGMENT_HEADER_BYTES as u64 { self.index.carry() } else { Vec::new() }
    }

    fn rotate(&mut self, batch_bytes: u64) -> Result<(), WalError> {
        let header = SegmentHeader {
            sequence: self.current.header.sequence + 1,
            first_batch: self.next_batch,
            salt: self.options.salt,
            allocated: 0,
        };
        let bytes = (SEGMENT_HEADER_BYTES + END_MARK_BYTES) as u64 + batch_bytes;
        let segment = std::mem::replace(&mut self.current, self.segments.create(header, bytes)?);
        self.unmarked = Some(Unmarked { segment, offset: self.offset });
        self.open.add(self.current.clone());
        self.offset = SEGMENT_HEADER_BYTES as u64;
        self.publish_stats();
        Ok(())
    }

    /// Writes the previous segment's end mark. It must be durable before the current segment holds a batch, so that losing the
    /// current one is noticed.
    fn mark_previous(&mut self) -> Result<(), WalError> {
        let Some(Unmarked { segment, offset }) = &self.unmarked else { return Ok(()) };
        let mark = segment.header.end_mark(self.current.header.first_batch);
        segment.file.write_at(&mark, *offset).map_err(WalError::retryable("write", &segment.path))?;
        segment.file.sync_data().map_err(WalError::io("sync", &segment.path))?;
        self.unmarked = None;
        Ok(())
    }

    /// Retires segments without live entries, oldest first. It is called after a batch was synced, so the current segment holds the carry.
    fn retire_segments(&mut self) -> Result<(), WalError> {
        let needed = self.index.oldest().unwrap_or(u64::MAX).min(self.current.header.sequence);
        while let Some(oldest) = self.open.first() {
            if oldest.header.sequence >= needed {
                break;
            }
            self.open.remove(oldest.header.sequence);
            self.segments.retire(&oldest, oldest.header.sequence > self.open.damaged())?;
            self.publish_stats();
        }
        Ok(())
    }

    fn publish_stats(&self) {
        let (segments, bytes) = self.open.count();
        metrics::gauge!("trandb_wal_segments").set(segments as f64);
        metrics::gauge!("trandb_wal_bytes").set(bytes as f64);
    }
}

fn refuse_over(bytes: u64, bytes_max: u64) -> Result<(), WalError> {
    if bytes > bytes_max { Err(WalError::TooLarge { bytes, bytes_max }) } else { Ok(()) }
}

//! The write-ahead log: one per node, for all its Raft groups.
//!
//! A write is one batch of records from any groups, made durable by one file write and one `fdatasync`. [`Writer`] combines the submissions
//! of many actors into such batches.
//!
//! # On disk
//!
//! Segments, named by their sequence number, each preallocated (integers are little-endian):
//!
//! ```text
//! segment  header 64 B │ batch │ … │ end mark 64 B │ anything (zeros, or the old contents of a recycled file)
//! batch    magic u32 │ crc u32 │ number u64 │ bytes u32 │ records u32 │ record … │ padding to 64 B
//! record   payload bytes u32 │ crc u32 │ kind u8, 3 zeros │ group u32 │ term u64 │ index u64 │ payload
//! ```
//!
//! Every checksum is a CRC32C seeded with the log's salt and the segment's sequence number, so the old contents of a recycled file are
//! never valid. Batches are numbered consecutively across the whole log, and a segment's header holds the number of its first batch, so a
//! batch missing between two segments is detected.
//!
//! A new segment begins with the hard state, commit point and purge mark of every group (the *carry*), so any suffix of the segments is
//! self-contained. The carry also lists the live entries of earlier segments: if recovery finds such an entry neither present nor purged, a
//! segment has been lost. Segments are retired oldest first, once no group has a live entry in them; up to two are kept for recycling.
//!
//! The newest segment has no successor that would reveal its loss. Its header therefore holds its size, and its predecessor gets an *end
//! mark* after the new segment is durable and before it holds a batch. A last segment that is too short or has an end mark indicates
//! corruption. A stored segment may lack both the size and the mark.
//!
//! # Torn writes and corruption
//!
//! A batch is written only after the previous one is durable, and after a failure nothing is written until the log is reopened. A crash can
//! therefore damage only the last batch, though in any of its sectors. If a batch fails validation:
//!
//! - a valid header of a *later* batch anywhere after it, or a later segment, proves that it was once durable: the disk has corrupted it,
//!   and opening fails with [`WalError::Corrupt`];
//! - otherwise it was never acknowledged: it is zeroed, and the log continues from its position.
//!
//! An orderly stop appends a *closing batch* without records, so that every batch with records has a later one.
//!
//! A read that fails while the log is open marks its segment as damaged. The log continues in a new segment, and [`Wal::pinned_by`] lists
//! the groups that must be checkpointed before the damaged one can be retired.
//!
//! Batches begin at multiples of 64 bytes, which makes that search fast, and the salt keeps clients from forging such a header in a value.
//! The last valid batch is rewritten and synced before anything else, because after a failed sync the page cache may hold data that is not
//! on the disk.
//!
//! # A disk that is full or read-only
//!
//! A write that hits such a disk has no effect: an incomplete segment is removed, and a partly written batch is overwritten by its retry.
//! [`Writer`] therefore retries until the write succeeds, and reports why it is waiting.
//!
//! A failed sync is never retried, whatever its cause. If the disk becomes read-only between a write and its sync, [`Writer`] defers the
//! failure until the disk is writable. Only then can the log be reopened, and until then the node serves reads.
//!
//! # Caveats
//!
//! After a crash, corruption of the very last batch is indistinguishable from a torn write, so the batch is discarded. The other replicas
//! still have it, and peers that know of it refuse to link to this node. Distinguishing the two would need a second write after every sync.

mod batches;
mod error;
mod format;
#[cfg(test)]
mod full_tests;
mod index;
mod log;
#[cfg(test)]
mod read_only_tests;
mod reader;
mod recovery;
#[cfg(test)]
mod rot_tests;
mod segment;
mod sync_meter;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod twin_tests;
mod writer;

pub use error::WalError;
pub use format::{Location, RECORD_BYTES_MAX, Record, RecordKind};
pub use index::Pinned;
pub use log::{Durable, Wal, WalOptions, WalStats};
pub use reader::WalReader;
pub use recovery::{Recovered, RecoveredGroup};
pub use sync_meter::{SyncMeter, Syncs};
pub use writer::{Done, Refused, Writer, WriterOptions};

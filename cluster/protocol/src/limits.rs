//! The limits that clients or peers can reach, each with its reason and the behavior at the limit.

use serde::{Deserialize, Serialize};
pub use trandb_api::TTL_MS_MAX;

/// Longest key of a text keyspace, in bytes of UTF-8. Keys stay in memory and are sent in every message. At the limit: `invalid`.
pub const KEY_BYTES_MAX: usize = 1024;

/// Longest key of a binary keyspace. Keys of rows and index entries are longer than typed names. At the limit: `invalid`.
pub const BINARY_KEY_BYTES_MAX: usize = 16 << 10;

/// Largest value in bytes. One value must fit a log record and be copied without a noticeable pause; at
/// the limit: `too_large`.
pub const VALUE_BYTES_MAX: usize = 4 << 20;

/// Longest keyspace name in bytes; at the limit: `invalid`.
pub const KEYSPACE_BYTES_MAX: usize = 64;

/// Bounds of a keyspace's history retention in milliseconds: at least the duration of a normal transaction, at most a year.
pub const HISTORY_MS_MIN: u64 = 1000;

/// See [`HISTORY_MS_MIN`].
pub const HISTORY_MS_MAX: u64 = 366 * 24 * 3_600_000;

/// Prefixes that a keyspace can place on groups of nodes: each takes up to two partitions. At the limit: `invalid`.
pub const DIRECTORY_MAX: usize = 256;

/// Keyspaces of one cluster: the system group's snapshot lists them all, and must fit in one message. At the limit a new one is refused.
pub const KEYSPACES_MAX: usize = 100_000;

/// The limit on keyspaces when replaying a log from before cluster version 10.
pub const OLD_KEYSPACES_MAX: usize = 10_000;

/// Keyspaces in a topology or a list for a native client, which must fit in a frame. Beyond it, those of SQL tables and indexes are left out.
pub const LISTED_KEYSPACES_MAX: usize = 12_000;

/// Largest client frame in bytes, in either direction: the largest value plus its key and envelope. At the
/// limit the reason is reported and the connection is closed, because the rest of the stream cannot be trusted.
pub const CLIENT_FRAME_BYTES_MAX: usize = VALUE_BYTES_MAX + (64 << 10);

/// Maximum entries in a scan page, regardless of the requested limit.
pub const SCAN_PAGE_ENTRIES_MAX: usize = 10_000;

/// Entries in a scan page when the caller names no limit.
pub const SCAN_PAGE_ENTRIES_DEFAULT: usize = 100;

/// Bytes of keys and values at which a scan page ends, though it always holds one entry. It stays below the
/// frame limit because a large value that would overshoot is left for the next page.
pub const SCAN_PAGE_BYTES_MAX: usize = 1 << 20;

/// Maximum total [`weight`](crate::txn::TxnResponse::weight) of a client batch's results, so that they fit a
/// frame with their envelope. At the limit: `too_large`, and the batch has no effect.
pub const TXN_BATCH_RESULT_BYTES_MAX: usize = CLIENT_FRAME_BYTES_MAX - 1024;

/// Writes in one replicated batch: bounds the time that one apply step may take.
pub const BATCH_WRITES_MAX: usize = 1024;

/// Bytes in one replicated batch after which it is closed, though it always holds one write.
pub const BATCH_BYTES_MAX: usize = 1 << 20;

/// Largest log entry in bytes. An entry is replicated in one message, and messages between nodes hold 16 MiB. At the limit: `too_large`,
/// before anything is proposed.
pub const ENTRY_BYTES_MAX: usize = (16 << 20) - (64 << 10);

/// Largest key and value of one write in bytes, so that the write fits a log entry. Only SQL rows can exceed [`VALUE_BYTES_MAX`]. At the
/// limit: `too_large`.
pub const WRITE_BYTES_MAX: usize = ENTRY_BYTES_MAX - (128 << 10);

/// Nodes of one cluster. Every node keeps a link to every other.
pub const NODES_MAX: usize = 128;

/// The limit on nodes when replaying a log from before cluster version 5.
pub const OLD_NODES_MAX: usize = 64;

/// Retained invitations, including spent ones, so that a late node learns why it is rejected. At the limit a
/// new invitation replaces a spent one, or is rejected if there is none.
pub const INVITATIONS_MAX: usize = 64;

/// Data partitions that a cluster can start with, and that it can have before cluster version 10.
pub const PARTITIONS_MAX: u32 = 4096;

/// Data partitions of one cluster from version 10 on. Every node knows the leaders of all, and one heartbeat lists those of its sender.
pub const GROWN_PARTITIONS_MAX: u32 = 16_384;

/// The limit on data partitions when replaying a log from before cluster version 5.
pub const OLD_PARTITIONS_MAX: u32 = 1024;

/// Voters of one group: beyond this, quorums cost more than they protect.
pub const REPLICATION_MAX: usize = 7;

/// Operations of one request, and of one transaction unless `txn.ops_max` says otherwise: each is remembered until it ends. At the limit:
/// `too_large`.
pub const TXN_OPS_MAX: usize = 10_000;

/// Bytes of keys and values that one transaction writes and, apart from these, of keys and ranges that it has
/// read, unless `txn.bytes_max` says otherwise: its coordinator and then its partitions hold them in memory. At the limit: `too_large`.
pub const TXN_BYTES_MAX: usize = 64 << 20;

/// How long after its begin a transaction may commit without a lease on its snapshot, in milliseconds.
pub const TXN_LIFE_MS_MAX: u64 = 3_600_000;

/// How long a committing transaction may hold keys without a message from its coordinator, in milliseconds.
/// Afterwards any request that conflicts with it has it aborted.
pub const TXN_LEASE_MS: u64 = 3_000;

/// The same for a transaction that has staged parts. Its commit is long, and must survive a stall of a busy node.
pub const TXN_STAGED_LEASE_MS: u64 = 3 * TXN_LEASE_MS;

/// Transaction outcomes that a partition stores as individual records of about 250 bytes: 4 MiB. Beyond this,
/// the oldest are packed once they are older than [`TXN_OUTCOME_MS_MIN`].
pub const TXN_OUTCOMES_LOOSE_MAX: usize = 16_384;

/// Outcomes that a partition retains, most of them packed into about ten bytes each: 16 MiB in total. An outcome older
/// than [`TXN_OUTCOME_MS_MIN`] is discarded once there are this many newer ones; an inquiry then returns `unknown`.
pub const TXN_OUTCOMES_MAX: usize = 1_000_000;

/// Minimum retention of an outcome regardless of their number, in milliseconds: longer than a coordinator keeps querying it.
pub const TXN_OUTCOME_MS_MIN: u64 = 60_000;

/// How long a batch's transaction ID stays valid, in milliseconds. This time plus the commit's retry period
/// must end before the outcome of an earlier attempt with the same ID may be discarded, with a margin of some
/// seconds for nodes that only estimate the time. Afterwards: `conflict`.
pub const TXN_NAME_MS_MAX: u64 = TXN_OUTCOME_MS_MIN * 2 / 5;

/// Transaction IDs for batches that are issued at once; larger requests are clamped. A millisecond has 262,144 timestamps.
pub const TXN_NAMES_MAX: u32 = 1024;

/// Maximum retention of outcomes, in milliseconds.
pub const TXN_OUTCOME_MS_MAX: u64 = 86_400_000;

/// Per-second limits on one node; none means unlimited.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    /// Operations.
    pub requests: Option<u64>,
    /// Bytes of keys and values, written and read.
    pub bytes: Option<u64>,
}

impl Rate {
    /// Whether there is no limit.
    pub fn is_unlimited(&self) -> bool {
        *self == Self::default()
    }
}

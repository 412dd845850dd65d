//! Every limit that clients or peers can run into: a name, a value, a reason, and what happens there.

/// Longest key in bytes of UTF-8, where a keyspace asks for text. Keys stay in memory and travel in every message; at the limit:
/// `invalid`.
pub const KEY_BYTES_MAX: usize = 1024;

/// Longest key of a keyspace whose keys are any bytes: rows and index entries are longer than names that people type. At the limit:
/// `invalid`.
pub const BINARY_KEY_BYTES_MAX: usize = 16 << 10;

/// Largest value in bytes. One value must fit a log record and be copied without a noticeable pause; at
/// the limit: `too_large`.
pub const VALUE_BYTES_MAX: usize = 4 << 20;

/// Longest keyspace name in bytes; at the limit: `invalid`.
pub const KEYSPACE_BYTES_MAX: usize = 64;

/// Longest time after which a value ends by itself, in milliseconds: a hundred years. Beyond it: `invalid`.
pub const TTL_MS_MAX: u64 = 100 * 366 * 86_400_000;

/// For how long a keyspace's past can be read, in milliseconds: at least as long as a transaction takes that is not slow, at most a year.
pub const HISTORY_MS_MIN: u64 = 1000;

/// See [`HISTORY_MS_MIN`].
pub const HISTORY_MS_MAX: u64 = 366 * 24 * 3_600_000;

/// Prefixes that a keyspace can place on groups of nodes: each takes up to two partitions. At the limit: `invalid`.
pub const DIRECTORY_MAX: usize = 256;

/// Keyspaces of one cluster: the system group's snapshot lists them all, and must fit in one message. At the limit a new one is refused.
pub const KEYSPACES_MAX: usize = 100_000;

/// The same before cluster version 10.
pub const OLD_KEYSPACES_MAX: usize = 10_000;

/// Keyspaces in a topology or a list for a native client, which must fit in a frame. Beyond it, those of SQL tables and indexes are left out.
pub const LISTED_KEYSPACES_MAX: usize = 12_000;

/// Largest client frame in bytes, both ways: the largest value and room for its key and envelope. At the
/// limit: the connection is refused with the reason and closed, since nothing after it can be trusted.
pub const CLIENT_FRAME_BYTES_MAX: usize = VALUE_BYTES_MAX + (64 << 10);

/// Entries that a scan page holds at the most, however many were asked for.
pub const SCAN_PAGE_ENTRIES_MAX: usize = 10_000;

/// Entries in a scan page when the caller names no limit.
pub const SCAN_PAGE_ENTRIES_DEFAULT: usize = 100;

/// Bytes of keys and values after which a scan page ends, though it always holds one entry; below the
/// frame limit together with one largest value's overshoot being cut.
pub const SCAN_PAGE_BYTES_MAX: usize = 1 << 20;

/// Bytes that the results of a client's batch may take, by their [`weight`](crate::txn::TxnResponse::weight): what is
/// around them still fits a frame. At the limit: `too_large`, and nothing of the batch is done.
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

/// The same before cluster version 5.
pub const OLD_NODES_MAX: usize = 64;

/// Invitations that are kept, spent ones among them so that a late guest is told. At
/// the limit a new one takes the place of one that is spent, and is refused if none is.
pub const INVITATIONS_MAX: usize = 64;

/// Data partitions that a cluster can start with, and that it can have before cluster version 10.
pub const PARTITIONS_MAX: u32 = 4096;

/// Data partitions of one cluster from version 10 on. Every node knows the leaders of all, and one heartbeat lists those of its sender.
pub const GROWN_PARTITIONS_MAX: u32 = 16_384;

/// The same before cluster version 5.
pub const OLD_PARTITIONS_MAX: u32 = 1024;

/// Voters of one group: beyond this, quorums cost more than they protect.
pub const REPLICATION_MAX: usize = 7;

/// Operations of one request, and of one transaction unless `txn.ops_max` says otherwise: each is remembered until it ends. At the limit:
/// `too_large`.
pub const TXN_OPS_MAX: usize = 10_000;

/// Bytes of keys and values that one transaction writes and, apart from these, of keys and ranges that it has
/// read, unless `txn.bytes_max` says otherwise: its coordinator and then its partitions hold them in memory. At the limit: `too_large`.
pub const TXN_BYTES_MAX: usize = 64 << 20;

/// How long after its begin a transaction may commit without a lease on its snapshot, in milliseconds. Below cluster version 12 none has one.
pub const TXN_LIFE_MS_MAX: u64 = 3_600_000;

/// How long a transaction that is being committed may hold keys without a word from its coordinator, in milliseconds.
/// Then whoever meets it has it aborted.
pub const TXN_LEASE_MS: u64 = 3_000;

/// The same for a transaction that has staged parts. Its commit is long, and must survive a stall of a busy node.
pub const TXN_STAGED_LEASE_MS: u64 = 3 * TXN_LEASE_MS;

/// Outcomes of transactions that have a record each in a partition, of about 250 bytes: 4 MiB. Beyond it the oldest are packed that
/// are older than [`TXN_OUTCOME_MS_MIN`].
pub const TXN_OUTCOMES_LOOSE_MAX: usize = 16_384;

/// Outcomes that a partition keeps, most of them packed into some ten bytes each: 16 MiB with the others. When there are so many of newer
/// transactions, an outcome that is older than [`TXN_OUTCOME_MS_MIN`] goes; asked for, it is `unknown`.
pub const TXN_OUTCOMES_MAX: usize = 1_000_000;

/// How long an outcome is kept however many there are, in milliseconds: longer than a coordinator tries to learn it.
pub const TXN_OUTCOME_MS_MIN: u64 = 60_000;

/// How long the name of a batch is good for, in milliseconds: together with the time for which a commit is pursued it
/// ends before the outcome of an earlier run under the same name may be forgotten, with some seconds to spare for nodes
/// that only reckon what time it is. Later: `conflict`.
pub const TXN_NAME_MS_MAX: u64 = TXN_OUTCOME_MS_MIN * 2 / 5;

/// Names of batches that are given out at once; more are cut to it. A millisecond has 262,144 timestamps.
pub const TXN_NAMES_MAX: u32 = 1024;

/// How long outcomes are kept at the most, in milliseconds.
pub const TXN_OUTCOME_MS_MAX: u64 = 86_400_000;

//! Storage engines and memory.

use crate::cipher::Algorithm;
use crate::config::secret::Secret;
use crate::config::size::MemorySize;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// Log, checkpoints and history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StorageConfig {
    /// The engine that stores checkpoints. An ephemeral node always uses memory.
    pub engine: EngineKind,
    /// The interval between checkpoints of a partition that has changed.
    pub checkpoint_interval_ms: u64,
    /// The most log bytes that a partition writes before it is checkpointed ahead of the interval. The threshold falls to an eighth of the
    /// partition's live data if that is less, but not below 1 MiB. The log holds a quarter of the node's live data: at least 32 MiB, and at
    /// most four times this value.
    pub checkpoint_log_bytes: u64,
    /// The size of a log segment, which is preallocated.
    pub wal_segment_bytes: u64,
    /// A node is unfit to lead while most syncs of its log take longer.
    pub slow_sync_ms: u64,
    /// Commands of at least this size are compressed with LZ4 in the log, if that saves space. 0 disables compression.
    pub wal_lz4_bytes: u64,
    /// How far back historical reads can go. Older versions are dropped.
    pub history_ms: u64,
    /// How runs are merged. It can be changed on an existing directory.
    pub compaction: CompactionStrategy,
    /// The size of the runs that leveled compaction writes, before compression.
    pub run_bytes: u64,
    /// The directory of the cold tier, such as one on a cheaper disk. Empty: there is no cold tier.
    pub cold_dir: PathBuf,
    /// Data moves to the cold tier once it has been neither written nor read from disk for this long, such as `12h` or `7d`.
    pub cold_after: String,
    /// The algorithm that encrypts new data.
    pub cipher: Algorithm,
    /// A random string that encrypts the log and checkpoints. Empty: no encryption. It can be enabled only for an empty directory.
    pub key: Secret,
    /// A file that contains the key, instead of `key`. A trailing newline is removed.
    pub key_file: PathBuf,
    /// A command that prints the key, instead of `key`. It may call a key management service.
    pub key_command: String,
    /// The previous key, for the first start with a new one.
    pub old_key: Secret,
    /// File that holds the old key, instead of `old_key`.
    pub old_key_file: PathBuf,
    /// Command that prints the old key, instead of `old_key`.
    pub old_key_command: String,
}

impl StorageConfig {
    /// `cold_after` in milliseconds.
    ///
    /// # Errors
    /// A message if it is not a valid duration.
    pub fn cold_after_ms(&self) -> Result<u64, String> {
        trandb_cluster::times::parse_ms(&self.cold_after)
    }
}

impl Default for StorageConfig {
    fn default() -> Self {
        Self {
            engine: EngineKind::Sled,
            checkpoint_interval_ms: 30_000,
            checkpoint_log_bytes: 256 << 20,
            // Large enough for three values of the maximum size, and to rotate only every other second under small writes. Small enough
            // that a log with little live data stays short.
            wal_segment_bytes: 16 << 20,
            slow_sync_ms: 100,
            wal_lz4_bytes: 0,
            history_ms: 3_600_000,
            compaction: CompactionStrategy::default(),
            run_bytes: 8 << 20,
            cold_dir: PathBuf::new(),
            cold_after: "7d".into(),
            cipher: Algorithm::default(),
            key: Secret::default(),
            key_file: PathBuf::new(),
            key_command: String::new(),
            old_key: Secret::default(),
            old_key_file: PathBuf::new(),
            old_key_command: String::new(),
        }
    }
}

/// How a partition's runs are merged.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CompactionStrategy {
    /// Runs of similar size are merged into one. This writes least.
    #[default]
    SizeTiered,
    /// Levels of small runs that do not overlap. This needs least disk space.
    Leveled,
}

/// The memory budget.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MemoryConfig {
    /// The process's memory limit. Near it, unused keys are evicted. A percentage refers to the machine's memory, or to the control group's
    /// limit if that is lower.
    pub limit: MemorySize,
    /// Keyspaces that are never evicted. A name that ends with `*` is a prefix.
    pub pinned_keyspaces: Vec<String>,
}

impl MemoryConfig {
    /// Whether the keyspace of that name is pinned.
    pub fn pins(&self, name: &str) -> bool {
        let matches = |pattern: &String| {
            pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
        };
        self.pinned_keyspaces.iter().any(matches)
    }
}

impl Default for MemoryConfig {
    fn default() -> Self {
        Self { limit: MemorySize::Percent(70), pinned_keyspaces: Vec::new() }
    }
}

/// The storage engine for checkpoints.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", try_from = "String")]
pub enum EngineKind {
    /// sled and run files, in the data directory.
    #[default]
    Sled,
    /// In memory. Only data that is still in the log survives a restart.
    Memory,
}

impl TryFrom<String> for EngineKind {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        match name.as_str() {
            "sled" | "auto" => Ok(Self::Sled),
            "memory" => Ok(Self::Memory),
            "fjall" => Err("\"fjall\" was replaced by \"sled\", which migrates its data at startup".into()),
            _ => Err(format!("expected \"sled\" or \"memory\", found {name:?}")),
        }
    }
}

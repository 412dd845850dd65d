//! The busiest partitions of a node, and the keys that their requests name most often.

use serde::{Deserialize, Serialize};
use trandb_cluster::{EncodedKey, PartitionId};

/// The busiest partitions that a node leads, busiest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HotPartitions(pub Vec<HotPartition>);

/// One partition's load.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HotPartition {
    /// The partition.
    pub id: PartitionId,
    /// Keys read and written per second, averaged over some seconds.
    pub requests_per_second: u64,
    /// The size of its sample of recent requests.
    pub samples: u32,
    /// The most frequent keys of that sample, most frequent first.
    pub keys: Vec<HotKey>,
}

/// A key that several sampled requests have named.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HotKey {
    /// The name of its keyspace.
    pub keyspace: String,
    /// None if the user may not read it. A scan counts for its first key.
    pub key: Option<EncodedKey>,
    /// How often it occurs in the sample.
    pub samples: u32,
}

impl HotPartitions {
    /// Removes the keys that the user may not read, and keeps their counts.
    pub fn hide_keys(&mut self, may_read: impl Fn(&EncodedKey) -> bool) {
        for hot in self.0.iter_mut().flat_map(|partition| &mut partition.keys) {
            hot.key.take_if(|key| !may_read(key));
        }
    }
}

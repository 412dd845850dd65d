//! Maps keys to partitions and leaders, to generate single-partition and cross-partition transactions and to target leaders.

use super::chooser::Rng;
use super::template::key_of;
use std::collections::BTreeMap;
use trandb_client::{KeyspaceId, NodeId, PartitionId, Topology};
use trandb_cluster::EncodedKey;
use trandb_cluster::partition_map::PartitionMap;

/// Maximum draws to find a key that a given node leads. With few keys, the node may lead none.
const DRAWS_MAX: usize = 1000;

/// The partition map as of the start of the benchmark.
#[derive(Debug)]
pub(crate) struct Partitions {
    map: PartitionMap,
    keyspace: KeyspaceId,
    keys: u64,
    leaders: BTreeMap<PartitionId, NodeId>,
}

impl Partitions {
    /// Creates the map for `keys` keys in a keyspace.
    pub(crate) fn new(topology: &Topology, keyspace: Option<&str>, keys: u64) -> Self {
        let keyspace = topology.keyspace(keyspace).unwrap_or(KeyspaceId::DEFAULT);
        let map = topology.map();
        let ours: Vec<_> = map.partitions_of(keyspace).collect();
        let leaders = topology.leaders().filter(|(id, _)| ours.contains(id)).collect();
        Self { map, keyspace, keys, leaders }
    }

    /// The leader that a connection uses with `--to-leaders`. A node that leads more partitions gets more connections.
    pub(crate) fn leader_for(&self, connection: u32) -> Option<NodeId> {
        self.leaders.values().nth(connection as usize % self.leaders.len().max(1)).copied()
    }

    /// Draws keys until `node` leads one. After [`DRAWS_MAX`] draws, returns the last key regardless.
    pub(crate) fn led_by(&self, node: NodeId, mut draw: impl FnMut() -> u64) -> u64 {
        let is_led = |key| self.home(key).and_then(|home| self.leaders.get(&home)) == Some(&node);
        let mut key = draw();
        for _ in 1..DRAWS_MAX {
            if is_led(key) {
                break;
            }
            key = draw();
        }
        key
    }

    /// Finds a second key on the same partition as `key` (`together`) or on another one. Falls back to an arbitrary key.
    pub(crate) fn partner(&self, key: u64, together: bool, rng: &mut Rng) -> u64 {
        // Enough attempts to hit one particular partition, of which there are at most a thousand.
        let tries = 16 * self.map.partitions_of(self.keyspace).count() as u64 + 16;
        let (home, first) = (self.home(key), rng.next());
        let others =
            (0..tries).map(|step| (first.wrapping_add(step)) % self.keys).filter(|other| *other != key);
        let mut last = key;
        for other in others {
            last = other;
            if (self.home(other) == home) == together {
                break;
            }
        }
        last
    }

    fn home(&self, key: u64) -> Option<PartitionId> {
        self.map.partition_of(&EncodedKey::from_parts(self.keyspace, key_of(key).as_ref()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_client::Token;

    #[test]
    fn partner_key_is_on_the_same_or_another_partition_as_requested() {
        let starts = (0..16).map(|i| (Token(i * (u64::MAX / 16) + 5), PartitionId(i as u32 + 1), None));
        let topology = Topology { partitions: starts.collect(), ..Topology::default() };
        let partitions = Partitions::new(&topology, None, 10_000);
        let mut rng = Rng::new(1);
        for key in 0..2000 {
            for together in [true, false] {
                let other = partitions.partner(key, together, &mut rng);
                assert_ne!(other, key);
                assert_eq!(partitions.home(other) == partitions.home(key), together, "{key} {other}");
            }
        }

        let alone = Partitions::new(&topology, None, 1);
        assert_eq!(alone.partner(0, false, &mut rng), 0, "there is no other key");
    }
    #[test]
    fn connections_to_leaders_request_only_keys_they_lead() {
        let leader = |i: u64| Some(NodeId(if i == 0 { 1 } else { 2 }));
        let starts = (0..3).map(|i| (Token(i * (u64::MAX / 3)), PartitionId(i as u32 + 1), leader(i)));
        let partitions =
            Partitions::new(&Topology { partitions: starts.collect(), ..Topology::default() }, None, 1000);
        let nodes: Vec<_> = (0..6).map(|connection| partitions.leader_for(connection)).collect();
        assert_eq!(nodes, [1, 2, 2, 1, 2, 2].map(|node| Some(NodeId(node))));

        let mut rng = Rng::new(1);
        for node in [NodeId(1), NodeId(2)] {
            for _ in 0..100 {
                let key = partitions.led_by(node, || rng.below(1000));
                assert_eq!(partitions.home(key) == Some(PartitionId(1)), node == NodeId(1));
            }
        }
        let mut drawn = 0;
        let mut draw = || {
            drawn += 1;
            drawn
        };
        assert_eq!(partitions.led_by(NodeId(3), &mut draw), DRAWS_MAX as u64, "it leads nothing");
        assert_eq!(Partitions::new(&Topology::default(), None, 1).leader_for(5), None, "no leader");
    }
}

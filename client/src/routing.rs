//! Request routing: the known nodes, and the last known leader of each partition.

use crate::Error;
use crate::node::Node;
use crate::options::Options;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_protocol::keyspace::DEFAULT_KEYSPACE;
use trandb_protocol::keyspace::KeyKind;
use trandb_protocol::partition_map::PartitionMap;
use trandb_protocol::wire::Topology;
use trandb_protocol::{EncodedKey, Key, KeyspaceId, NodeId, PartitionId};

/// The preferred node for a request. Any other node can forward it there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    /// No preference.
    Any,
    /// The leader of the partition.
    Leader(PartitionId),
    /// The node itself.
    Node(NodeId),
    /// The first address that the client was given, even before its node id is known.
    FirstSeed,
}

/// An immutable view; a refresh replaces it.
pub(crate) struct Routes {
    map: PartitionMap,
    leaders: BTreeMap<PartitionId, NodeId>,
    keyspaces: BTreeMap<String, KeyspaceId>,
    /// The seeds, then the nodes that were learned.
    nodes: Vec<Arc<Node>>,
    seed_count: usize,
}

impl Routes {
    /// The initial routes, which contain only the given addresses.
    pub(crate) fn from_seeds(addrs: &[String], options: &Options) -> Self {
        let mut nodes: Vec<Arc<Node>> = Vec::new();
        for addr in addrs {
            if nodes.iter().all(|node| node.addr() != addr) {
                nodes.push(Arc::new(Node::new(addr.clone(), NodeId(0), options)));
            }
        }
        let (map, seed_count) = (PartitionMap::default(), nodes.len());
        Self { map, leaders: BTreeMap::new(), keyspaces: BTreeMap::new(), nodes, seed_count }
    }

    /// Applies a topology. Known addresses keep their connections. Seeds are always kept. Other addresses are dropped when the topology no
    /// longer lists them, unless it lists none, like that of a node which has not caught up.
    pub(crate) fn updated(&self, topology: Topology, options: &Options) -> Self {
        let mut nodes = if topology.nodes.is_empty() { self.nodes.clone() } else { self.seeds().to_vec() };
        for (id, addr) in &topology.nodes {
            if let Some(known) = nodes.iter().find(|node| node.addr() == addr) {
                known.set_id(*id);
            } else if options.discovery {
                let known = self.nodes.iter().find(|node| node.addr() == addr).cloned();
                let node = known.unwrap_or_else(|| Arc::new(Node::new(addr.clone(), *id, options)));
                node.set_id(*id);
                nodes.push(node);
            }
        }
        Self {
            map: topology.map(),
            leaders: topology.leaders().collect(),
            keyspaces: topology.keyspaces.into_iter().collect(),
            nodes,
            seed_count: self.seed_count,
        }
    }

    pub(crate) fn nodes(&self) -> &[Arc<Node>] {
        &self.nodes
    }

    /// The addresses that the client was given.
    pub(crate) fn seeds(&self) -> &[Arc<Node>] {
        &self.nodes[..self.seed_count]
    }

    /// Whether this is the advertised address of a node that a healthy seed leads to. A seed that works (through a
    /// tunnel, say) is preferred; the advertised address takes over when the seed fails, as after the node has moved.
    pub(crate) fn is_standby(&self, node: &Arc<Node>) -> bool {
        !self.seeds().iter().any(|seed| Arc::ptr_eq(seed, node))
            && self.seeds().iter().any(|seed| seed.id() == node.id() && seed.is_healthy())
    }

    /// The target's last known node, at its first healthy address.
    pub(crate) fn find(&self, target: Target) -> Option<&Arc<Node>> {
        let wanted = match target {
            Target::Any => return None,
            Target::Leader(partition) => *self.leaders.get(&partition)?,
            Target::Node(node) => node,
            Target::FirstSeed => match self.seeds().first()? {
                seed if seed.is_healthy() => return Some(seed),
                seed => seed.id(),
            },
        };
        self.nodes.iter().find(|node| node.id() == wanted && node.is_healthy())
    }

    /// Validates a key, as far as its keyspace's key kind is known, and returns the preferred node for it.
    pub(crate) fn locate(&self, keyspace: Option<&str>, key: &Bytes) -> Result<Target, Error> {
        let Some(id) = self.keyspace(keyspace) else {
            // A node knows whether there is such a keyspace.
            return KeyKind::Bytes.check(key).map(|()| Target::Any);
        };
        let key = EncodedKey::new(id, &Key::of(id, key.clone())?);
        Ok(self.map.partition_of(&key).map_or(Target::Any, Target::Leader))
    }

    /// The preferred node for a prefix: the partition's leader if only one partition can contain its keys.
    pub(crate) fn locate_prefix(&self, keyspace: Option<&str>, prefix: &[u8]) -> Target {
        let Some(id) = self.keyspace(keyspace) else { return Target::Any };
        let [start, end] =
            [prefix.to_vec(), [prefix, &[0xff]].concat()].map(|key| EncodedKey::from_parts(id, &key));
        match self.map.partitions_in(&start, &end)[..] {
            [partition] => Target::Leader(partition),
            _ => Target::Any,
        }
    }

    fn keyspace(&self, name: Option<&str>) -> Option<KeyspaceId> {
        // A restore gives `default` a new number.
        let listed = self.keyspaces.get(name.unwrap_or(DEFAULT_KEYSPACE)).copied();
        listed.or(name.is_none().then_some(KeyspaceId::DEFAULT))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_protocol::keyspace::Placement;
    use trandb_protocol::partition_map::Territory;
    use trandb_protocol::{Epoch, Token};

    fn topology(nodes: &[(u64, &str)]) -> Topology {
        Topology {
            epoch: Epoch(1),
            nodes: nodes.iter().map(|(id, addr)| (NodeId(*id), (*addr).to_owned())).collect(),
            partitions: vec![
                (Token(100), PartitionId(1), Some(NodeId(1))),
                (Token(200), PartitionId(2), None),
                (Token(300), PartitionId(3), Some(NodeId(3))),
            ],
            own_partitions: Vec::new(),
            keyspaces: vec![("default".to_owned(), KeyspaceId::DEFAULT), ("other".to_owned(), KeyspaceId(2))],
        }
    }

    #[test]
    fn nodes_keep_their_connections_and_seeds_stay() {
        let options = crate::options::Builder::default().options();
        let seeds = ["seed:1".to_owned(), "tunnel:9".to_owned()];
        let routes = Routes::from_seeds(&seeds, &options);
        // The tunnel turned out to lead to node 3, whose own address is another.
        routes.nodes()[1].set_id(NodeId(3));
        let one = routes.updated(topology(&[(1, "seed:1"), (2, "b:2"), (3, "c:3")]), &options);
        let addrs: Vec<_> = one.nodes().iter().map(|node| (node.addr(), node.id().0)).collect();
        assert_eq!(addrs, [("seed:1", 1), ("tunnel:9", 3), ("b:2", 2), ("c:3", 3)]);
        assert!(one.is_standby(&one.nodes()[3]) && !one.is_standby(&one.nodes()[2]));
        assert!(Arc::ptr_eq(one.find(Target::Leader(PartitionId(3))).expect("known"), &routes.nodes()[1]));

        let two = one.updated(topology(&[(2, "b:2"), (4, "d:4")]), &options);
        assert!(Arc::ptr_eq(two.find(Target::Node(NodeId(2))).expect("known"), &one.nodes()[2]));
        assert!(two.find(Target::Node(NodeId(9))).is_none() && two.find(Target::Any).is_none());
        assert!(two.nodes().iter().any(|node| Arc::ptr_eq(node, &one.nodes()[2])), "the same node 2");
        let three = two.updated(topology(&[(4, "d:4")]), &options);
        let addrs: Vec<_> = three.nodes().iter().map(|node| node.addr()).collect();
        assert_eq!(addrs, ["seed:1", "tunnel:9", "d:4"]);
    }

    #[test]
    fn the_first_seed_is_found_before_and_after_its_id_is_known() {
        let options = crate::options::Builder::default().options();
        let routes = Routes::from_seeds(&["near:1".to_owned(), "far:1".to_owned()], &options);
        assert_eq!(routes.find(Target::FirstSeed).expect("is healthy").addr(), "near:1");
        routes.nodes()[0].set_id(NodeId(2));
        assert_eq!(routes.find(Target::FirstSeed).expect("is healthy").addr(), "near:1");
    }

    #[test]
    fn keys_are_checked_and_located_by_their_keyspace() {
        let options = crate::options::Builder::default().options();
        let ordered = KeyspaceId::new(5, Placement::Range, KeyKind::Text);
        let mut topology = topology(&[]);
        let territory = Territory { keyspace: Some(ordered), ..Territory::default() };
        topology.own_partitions.push((territory, PartitionId(9), Some(NodeId(2))));
        topology.keyspaces.push(("ordered".to_owned(), ordered));
        let routes = Routes::from_seeds(&[], &options).updated(topology, &options);
        let locate = |keyspace, key: &'static [u8]| routes.locate(keyspace, &Bytes::from_static(key));
        assert!(matches!(locate(None, b"k"), Ok(Target::Leader(PartitionId(1..=3)))));
        assert_eq!(locate(Some("default"), b"k"), locate(None, b"k"));
        assert_eq!(locate(Some("ordered"), b"k"), Ok(Target::Leader(PartitionId(9))));
        assert!(locate(None, b"\xff").is_err());
        assert_eq!(locate(Some("unknown"), b"\xff"), Ok(Target::Any));
        assert_eq!(routes.locate_prefix(Some("ordered"), b"a"), Target::Leader(PartitionId(9)));
        assert_eq!(routes.locate_prefix(None, b"a"), Target::Any);
    }
}

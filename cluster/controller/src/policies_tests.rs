//! Policies on the system group's real state machine, with six nodes in the regions `eu` and `us`.

use super::*;
use trandb_cluster::colocation::TableHome;
use trandb_cluster::keyspace::{KeyKind, NewKeyspace, Placement};
use trandb_cluster::layout::{Departure, LayoutCommand};
use trandb_cluster::system::{NodeInfo, SystemApplied, SystemCommand};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{ClusterId, NodeId, Timestamp};

struct Cluster(SystemState, u64);

fn in_region(region: &str) -> Policy {
    Policy::parse(Some(region), None, None).unwrap()
}

fn scope(policy: Policy, keyspaces: &[KeyspaceId]) -> Scope {
    Scope { name: String::new(), database: 7, policy, keyspaces: keyspaces.to_vec() }
}

impl Cluster {
    fn new() -> Self {
        let node = NodeInfo { instance: Default::default(), addresses: Default::default(), removed: false };
        let mut cluster = Self(SystemState::default(), 0);
        cluster.apply(SystemCommand::Found {
            cluster_id: ClusterId(1),
            nodes: (1..=6).map(|id| (NodeId(id), node.clone())).collect(),
            partitions: 2,
            replication: 3,
            token: None,
            version: ClusterVersion::CURRENT,
            colocates: Some(true),
        });
        for id in 1..=6 {
            cluster
                .change(RegionCommand::SetRegion(NodeId(id), if id <= 3 { "eu" } else { "us" }.to_owned()))
                .unwrap();
        }
        cluster
    }

    fn apply(&mut self, command: SystemCommand) -> SystemApplied {
        self.1 += 1;
        self.0.apply(self.1, command)
    }

    fn layout(&mut self, command: LayoutCommand) -> Result<(), String> {
        match self.apply(SystemCommand::Layout(command)) {
            SystemApplied::Refused(why) => Err(why),
            _ => Ok(()),
        }
    }

    fn change(&mut self, command: RegionCommand) -> Result<(), String> {
        self.layout(LayoutCommand::Regions(command))
    }

    fn table(&mut self, number: u32, policy: Policy) -> KeyspaceId {
        let new = NewKeyspace {
            name: format!("sql-{number}.{number}"),
            placement: Placement::Column,
            keys: KeyKind::Bytes,
            compression: Default::default(),
            bounds: Vec::new(),
            settings: Default::default(),
        };
        let (home, nodes) =
            (TableHome { database: 7, neighbor: None, policy }, (1..=6).map(NodeId).collect());
        match self.apply(SystemCommand::MakeTableKeyspace { new, home: Box::new(home), nodes }) {
            SystemApplied::KeyspaceIs(id) => id,
            other => panic!("{other:?}"),
        }
    }

    /// Takes all steps, and returns the number of relocations among them.
    fn settle(&mut self, scopes: &[Scope]) -> usize {
        let mut relocations = 0;
        while let Some(step) = policy_steps(&self.0, scopes).pop() {
            self.change(step.command).unwrap();
            if let Some(&id) = self.0.layout.reshapes.keys().next() {
                self.layout(LayoutCommand::Publish(id, Timestamp(1))).unwrap();
                self.layout(LayoutCommand::Finish(id)).unwrap();
                relocations += 1;
            }
            assert!(self.1 < 100, "the steps do not end");
        }
        relocations
    }

    /// The nodes that may hold a keyspace; empty if all may.
    fn allowed(&self, keyspace: KeyspaceId) -> Vec<u64> {
        let partition = self.0.partition_map().partitions_of(keyspace).next().unwrap();
        let position = self.0.ring_positions().into_iter().find(|position| position.id == partition).unwrap();
        position.among.iter().map(|node| node.0).collect()
    }
}

#[test]
fn a_new_table_starts_in_its_regions_beside_those_with_the_same_policy() {
    let mut cluster = Cluster::new();
    let [plain, first, second] = [(1, Policy::default()), (2, in_region("us")), (3, in_region("us"))]
        .map(|(number, policy)| cluster.table(number, policy));
    let map = cluster.0.partition_map();
    assert_eq!(map.ring_of(first), map.ring_of(second));
    assert_ne!(map.ring_of(first), map.ring_of(plain));
    assert_eq!(cluster.0.partitions[&map.only_partition_of(first).unwrap()].replicas, [4, 5, 6].map(NodeId));
}

#[test]
fn only_a_part_of_a_ring_is_copied() {
    let mut cluster = Cluster::new();
    let [a, b, c] = [1, 2, 3].map(|number| cluster.table(number, Policy::default()));
    assert_eq!(cluster.settle(&[scope(in_region("eu"), &[a, b, c])]), 0);
    assert_eq!(cluster.settle(&[scope(in_region("eu"), &[a, b]), scope(in_region("us"), &[c])]), 1);
    assert_eq!([cluster.allowed(a), cluster.allowed(c)], [[1, 2, 3], [4, 5, 6]]);

    assert_eq!(cluster.settle(&[scope(Policy::default(), &[a, c])]), 1, "b is in no scope, so it stays");
    assert_eq!([a, b, c].map(|id| cluster.allowed(id)), [vec![], vec![1, 2, 3], vec![]]);
}

#[test]
fn a_group_with_a_policy_is_removed_with_its_last_table() {
    let mut cluster = Cluster::new();
    cluster.table(1, Policy::default());
    for number in 2..5 {
        let keyspace = cluster.table(number, Policy::default());
        assert_eq!(cluster.settle(&[scope(in_region("us"), &[keyspace])]), 1);
        assert_eq!(cluster.allowed(keyspace), [4, 5, 6]);
        cluster.apply(SystemCommand::DropKeyspace { name: format!("sql-{number}.{number}") });
        cluster.apply(SystemCommand::ForgetKeyspace { keyspace });
    }
    assert_eq!(cluster.0.small_groups().len(), 1);
}

#[test]
fn a_keyspace_leaves_the_shared_ring() {
    let mut cluster = Cluster::new();
    cluster.change(RegionCommand::SetPolicy(None, in_region("eu"))).unwrap();
    cluster.change(RegionCommand::SetPolicy(Some(KeyspaceId::DEFAULT), in_region("us"))).unwrap();
    assert_eq!(cluster.allowed(KeyspaceId::DEFAULT), [1, 2, 3]);
    assert_eq!(cluster.settle(&Vec::from_iter(keyspace_scopes(&cluster.0))), 1);
    assert_eq!(cluster.allowed(KeyspaceId::DEFAULT), [4, 5, 6]);
}

#[test]
fn a_policy_that_cannot_be_met_changes_nothing() {
    let mut cluster = Cluster::new();
    for (regions, replicas, leader_region, reason) in [
        (Some("asia"), None, None, "no node is in the region asia"),
        (None, None, Some("asia"), "no node is in the region asia"),
        (Some("eu"), None, Some("us"), "the leader region us is not among the regions eu"),
        (Some("eu"), Some("5"), None, "5 replicas need as many nodes, and the policy allows 3"),
    ] {
        let policy = Policy::parse(regions, replicas, leader_region).unwrap();
        let refusal = cluster.change(RegionCommand::SetPolicy(None, policy)).unwrap_err();
        assert!(refusal.starts_with(reason), "{refusal}");
        assert!(!cluster.0.layout.regions.has_policies());
    }
}

#[test]
fn a_table_keeps_the_nodes_of_its_region_until_it_is_gone() {
    let mut cluster = Cluster::new();
    let keyspace = cluster.table(1, in_region("us"));
    let leave = LayoutCommand::Depart(NodeId(6), Some(Departure::Decommission));
    assert!(cluster.layout(leave.clone()).is_err());
    cluster.apply(SystemCommand::DropKeyspace { name: "sql-1.1".to_owned() });
    assert_eq!(cluster.layout(leave), Ok(()));
    cluster.apply(SystemCommand::ForgetKeyspace { keyspace });
    assert!(!cluster.0.layout.regions.has_policies());
}

#[test]
fn the_last_node_of_a_leader_region_stays() {
    let mut cluster = Cluster::new();
    cluster.table(1, Policy::parse(None, None, Some("us")).unwrap());
    let leave = |id| LayoutCommand::Depart(NodeId(id), Some(Departure::Decommission));
    assert_eq!([cluster.layout(leave(4)), cluster.layout(leave(5))], [Ok(()), Ok(())]);
    assert!(cluster.layout(leave(6)).unwrap_err().contains("last node in the region us"));
    let refusal = cluster.change(RegionCommand::SetPolicy(None, in_region("eu"))).unwrap_err();
    assert!(refusal.contains("inherits"), "{refusal}");
}

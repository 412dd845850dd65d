//! Colocation groups and relocations, through the system group's commands.

use super::colocation::SMALL_GROUPS_MAX;
use super::*;
use crate::key::EncodedKey;
use crate::keyspace::{KeyKind, Placement};
use crate::partition_map::PartitionMap;

struct Model {
    state: SystemState,
    index: u64,
}

impl Model {
    /// Five nodes and three shared partitions.
    fn new(colocates: bool) -> Self {
        let node =
            NodeInfo { instance: InstanceId::default(), addresses: NodeAddresses::default(), removed: false };
        let mut model = Self { state: SystemState::default(), index: 0 };
        model.apply(SystemCommand::Found {
            cluster_id: ClusterId(1),
            nodes: (1..=5).map(|id| (NodeId(id), node.clone())).collect(),
            partitions: 3,
            replication: 3,
            token: None,
            version: ClusterVersion::V9,
            colocates: Some(colocates),
        });
        model
    }

    fn apply(&mut self, command: SystemCommand) -> SystemApplied {
        self.index += 1;
        let applied = self.state.apply(self.index, command);
        assert!(!matches!(applied, SystemApplied::Refused(_)), "{applied:?}");
        applied
    }

    fn table(
        &mut self,
        table: u32,
        placement: Placement,
        database: u32,
        neighbor: Option<u32>,
    ) -> KeyspaceId {
        let name = |table| format!("sql-{table}.{table}");
        let new = NewKeyspace {
            name: name(table),
            placement,
            keys: KeyKind::Bytes,
            compression: Default::default(),
            bounds: Vec::new(),
            settings: KeyspaceSettings::default(),
        };
        let home = TableHome { database, neighbor: neighbor.map(name), ..TableHome::default() };
        self.apply(SystemCommand::MakeTableKeyspace {
            new,
            home: Box::new(home),
            nodes: [4, 1, 2, 3].map(NodeId).into(),
        });
        self.state.keyspaces[&name(table)]
    }

    fn only_partition(&self, keyspace: KeyspaceId) -> Option<PartitionId> {
        self.state.partition_map().only_partition_of(keyspace)
    }

    fn split(&mut self, partition: PartitionId) {
        let at = self.state.span(partition).unwrap().middle().unwrap();
        self.reshape(LayoutCommand::Split { partition, at, is_automatic: true });
    }

    /// Runs a reshape, and checks that each key is copied to the partition that serves it afterwards.
    fn reshape(&mut self, command: LayoutCommand) {
        let before = self.state.partition_map();
        self.apply(SystemCommand::Layout(command));
        let (id, reshape) = (self.index, self.state.layout.reshapes[&self.index].clone());
        self.apply(SystemCommand::Layout(LayoutCommand::Publish(id, Timestamp(1))));
        self.apply(SystemCommand::Layout(LayoutCommand::Publish(id, Timestamp(1))));
        self.apply(SystemCommand::Layout(LayoutCommand::Finish(id)));

        let after = self.state.partition_map();
        for key in self.keys() {
            let old = before.partition_of(&key).unwrap();
            let expected = if reshape.involves(old) { reshape.target_of(old, &key) } else { Some(old) };
            assert_eq!(after.partition_of(&key), expected, "{key:?}");
        }
    }

    fn keys(&self) -> Vec<EncodedKey> {
        let keys =
            |id: &KeyspaceId| (0..40_u8).map(|byte| EncodedKey::from_parts(*id, &[byte])).collect::<Vec<_>>();
        self.state.keyspaces.values().flat_map(keys).collect()
    }

    /// Checks that a request that was routed by an old map reaches exactly the keys that it meant.
    fn check_rerouting(&self, old: &PartitionMap) {
        let map = self.state.partition_map();
        for (partition, _) in old.spans().filter(|(id, _)| map.is_retired(*id)) {
            for key in self.keys() {
                let has_held = old.partition_of(&key) == Some(partition);
                assert_eq!(map.has_held(partition, &key), has_held, "{partition} {key:?}");
                assert!(
                    !has_held
                        || map.successors(partition).unwrap().contains(&map.partition_of(&key).unwrap())
                );
            }
        }
    }
}

#[test]
fn a_new_database_has_one_partition_on_the_first_node() {
    let mut model = Model::new(true);
    let rows = model.table(1, Placement::Column, 100, None);
    let ordered = model.table(2, Placement::Range, 100, None);
    let other = model.table(3, Placement::Column, 200, None);
    assert_eq!([rows, ordered, other].map(|id| model.only_partition(id).unwrap().0), [4, 4, 5]);
    assert_eq!(model.state.partitions[&PartitionId(4)].founders, [4, 1, 2].map(NodeId));
    assert_eq!(model.only_partition(KeyspaceId::DEFAULT), None);
    assert!(!model.state.partition_map().is_owned(PartitionId(4)));
}

#[test]
fn a_spread_database_stays_spread() {
    let mut model = Model::new(false);
    let first = model.table(1, Placement::Column, 100, None);
    model.apply(SystemCommand::Layout(LayoutCommand::Set("placement.mode".to_owned(), Some(1))));
    let second = model.table(2, Placement::Column, 100, Some(1));
    let other = model.table(3, Placement::Column, 200, None);
    assert_eq!([first, second, other].map(|id| model.only_partition(id)), [None, None, Some(PartitionId(4))]);
}

#[test]
fn many_databases_share_and_reuse_few_partitions() {
    let mut model = Model::new(true);
    for database in 1..100 {
        let tables =
            [database, database + 1000].map(|table| model.table(table, Placement::Column, database, None));
        assert!(model.only_partition(tables[0]).is_some());
        assert_eq!(model.only_partition(tables[0]), model.only_partition(tables[1]));
    }
    assert_eq!(model.state.partitions.len(), 3 + SMALL_GROUPS_MAX);

    let mut model = Model::new(true);
    for database in 1..100 {
        let keyspace = model.table(database, Placement::Range, database, None);
        model.apply(SystemCommand::DropKeyspace { name: format!("sql-{database}.{database}") });
        model.apply(SystemCommand::ForgetKeyspace { keyspace });
    }
    assert_eq!((model.state.last_partition.0, model.state.layout.colocation.members.len()), (4, 0));
}

#[test]
fn old_maps_are_rerouted_across_gathers_splits_and_extractions() {
    let mut model = Model::new(false);
    let rows = model.table(1, Placement::Column, 100, None);
    let ordered = model.table(2, Placement::Range, 100, Some(1));
    let other = model.table(3, Placement::Column, 200, None);
    let gather = || LayoutCommand::Gather(100, [rows, ordered].into());
    let mut maps = vec![model.state.partition_map()];
    for step in 0..7 {
        match step {
            0 | 2 => model.split(model.state.partition_map().shared().next().unwrap()),
            1 | 5 => model.reshape(gather()),
            3 => model.split(model.only_partition(rows).unwrap()),
            4 => {
                let at = crate::span::Span::whole(ordered).start;
                let partition = model.only_partition(ordered).unwrap();
                model.reshape(LayoutCommand::Split { partition, at, is_automatic: true });
                assert_eq!(model.state.partition_map().ring_of(ordered), Some(ordered));
            }
            _ => model.reshape(LayoutCommand::Gather(200, [other].into())),
        }
        maps.iter().for_each(|old| model.check_rerouting(old));
        maps.push(model.state.partition_map());
    }

    let added = model.table(4, Placement::Column, 100, None);
    let home = model.only_partition(rows);
    assert!(home.is_some() && home != model.only_partition(other));
    assert_eq!([ordered, added].map(|id| model.only_partition(id)), [home; 2]);
    model.apply(SystemCommand::Layout(gather()));
    assert!(model.state.layout.reshapes.is_empty());
}

#[test]
fn a_keyspace_that_is_dropped_during_a_gather_keeps_its_partitions_until_the_end() {
    let mut model = Model::new(false);
    let keyspaces =
        [model.table(1, Placement::Column, 100, None), model.table(2, Placement::Range, 100, None)];
    model.apply(SystemCommand::Layout(LayoutCommand::Gather(100, keyspaces.into())));
    model.apply(SystemCommand::DropKeyspace { name: "sql-2.2".to_owned() });
    model.apply(SystemCommand::ForgetKeyspace { keyspace: keyspaces[1] });
    assert_eq!((model.state.layout.reshapes.len(), model.state.dropped_keyspaces.len()), (1, 1));
}

//! The planner on model clusters, in which every move takes effect at once.

use super::*;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use trandb_cluster::placement::{equal_positions, place};
use trandb_cluster::settings::Settings;
use trandb_cluster::span::{Span, Territory};
use trandb_cluster::{KeyspaceId, NodeId, PartitionId};

const MIB: u64 = 1 << 20;

#[derive(Debug, Clone)]
struct Model {
    nodes: BTreeMap<NodeId, NodeState>,
    partitions: Vec<Placed>,
}

impl Model {
    /// Partitions of these sizes, placed by the ring.
    fn new(nodes: u64, zones: u64, sizes: &[u64]) -> Self {
        let mut model = Self { nodes: BTreeMap::new(), partitions: Vec::new() };
        (0..nodes).for_each(|_| model.add_node(zones));
        let ids: Vec<NodeId> = model.nodes.keys().copied().collect();
        for ((id, replicas), &bytes) in
            place(&ids, &equal_positions(sizes.len() as u32, 3)).into_iter().zip(sizes)
        {
            model.partitions.push(Placed { id, replicas, wanted: 3, bytes, ..Placed::default() });
        }
        model
    }

    fn add_node(&mut self, zones: u64) {
        let id = self.nodes.len() as u64 + 1;
        self.nodes.insert(
            NodeId(id),
            NodeState { region: String::new(), zone: format!("z{}", id % zones), status: Status::Up },
        );
    }

    fn planner(&self) -> Planner {
        Planner::new(self.nodes.clone(), self.partitions.clone())
    }

    /// Plans until nothing moves, and returns the bytes that moved.
    fn settle(&mut self) -> u64 {
        let mut moved = 0;
        for _ in 0..200 {
            let mut planner = self.planner();
            let moves = planner.plan(usize::MAX, true);
            if moves.is_empty() {
                return moved;
            }
            moved +=
                moves.iter().map(|step| self.partitions[step.partition.0 as usize - 1].bytes).sum::<u64>();
            self.partitions = planner
                .partitions()
                .iter()
                .map(|placed| Placed { is_busy: false, ..placed.clone() })
                .collect();
        }
        panic!("the planner does not settle: {self:?}");
    }

    fn bytes(&self, node: NodeId) -> u64 {
        self.partitions
            .iter()
            .filter(|placed| placed.replicas.contains(&node))
            .map(|placed| placed.bytes)
            .sum()
    }

    fn zones(&self, placed: &Placed) -> usize {
        placed.replicas.iter().map(|node| &self.nodes[node].zone).collect::<BTreeSet<_>>().len()
    }

    fn assert_even(&self) {
        let sizes: Vec<u64> = self.planner().up().map(|node| self.bytes(node)).collect();
        let mean = sizes.iter().sum::<u64>() / sizes.len() as u64;
        assert!(sizes.iter().all(|bytes| bytes.abs_diff(mean) * 100 <= mean * 15), "{sizes:?}");
    }
}

#[test]
fn a_hundred_nodes_balance_add_a_node_cheaply_and_survive_the_loss_of_a_zone() {
    let sizes: Vec<u64> = (0..2000).map(|nth| (128 + nth * 7919 % 384) * MIB).collect();
    let mut model = Model::new(100, 4, &sizes);
    model.settle();
    model.assert_even();
    assert!(model.partitions.iter().all(|placed| model.zones(placed) == 3));

    model.add_node(4);
    let moved = model.settle();
    model.assert_even();
    assert!(moved * 10 <= sizes.iter().sum::<u64>() * 3 / 101 * 13, "{moved}");

    model.nodes.values_mut().filter(|node| node.zone == "z0").for_each(|node| node.status = Status::Down);
    assert!(model.planner().plan(usize::MAX, false).is_empty());
    model.nodes.values_mut().filter(|node| node.zone == "z0").for_each(|node| node.status = Status::Dead);
    model.settle();
    model.assert_even();
    for placed in &model.partitions {
        assert_eq!(model.zones(placed), 3);
        assert!(placed.replicas.iter().all(|node| model.nodes[node].status == Status::Up));
    }
}

#[test]
fn splits_make_any_number_of_nodes_even_and_no_merge_undoes_them() {
    let settings = Settings::default();
    for nodes in 4..=12 {
        let mut model = Model::new(3, 1, &[100 * MIB; 3]);
        (3..nodes).for_each(|_| model.add_node(1));
        loop {
            model.settle();
            let planner = model.planner();
            let policy = ResizePolicy {
                settings: &settings,
                nodes,
                mean_bytes: planner.mean_bytes(),
                is_stuck: planner.is_uneven(),
            };
            let measure = |placed: &Placed| Measured {
                id: placed.id,
                span: Span { end: Some(Territory::default()), ..Span::default() },
                bytes: placed.bytes,
                observed_ms: u64::MAX,
                replicas: 3,
                is_automatic: true,
                is_ready: true,
                ..Measured::default()
            };
            let Some(resize) = policy.next(&model.partitions.iter().map(measure).collect::<Vec<_>>()) else {
                break;
            };
            let Resize::SplitBySize(id) = resize else { panic!("{resize:?} among {nodes} nodes") };
            let next = PartitionId(model.partitions.len() as u32 + 1);
            let source = &mut model.partitions[id.0 as usize - 1];
            source.bytes /= 2;
            let half = Placed { id: next, ..source.clone() };
            model.partitions.push(half);
        }
        model.assert_even();
    }
}

#[test]
fn a_small_database_moves_to_its_home_and_stays() {
    for (home, zones) in (1..=6).flat_map(|home| [(NodeId(home), 1), (NodeId(home), 3)]) {
        let mut model = Model::new(6, zones, &[20 * MIB; 12]);
        model.partitions[..4].iter_mut().for_each(|placed| placed.home = Some(home));
        model.settle();
        for placed in &model.partitions[..4] {
            assert!(placed.replicas.contains(&home) && model.zones(placed) == zones as usize, "{placed:?}");
        }

        model.nodes.entry(home).and_modify(|node| node.status = Status::Draining);
        model.settle();
        assert_eq!(model.bytes(home), 0);
    }
}

#[test]
fn a_colocated_database_splits_by_size_or_saturation_but_not_by_rate_or_for_balance() {
    let (settings, id) = (Settings::default(), PartitionId(4));
    let policy = ResizePolicy { settings: &settings, nodes: 5, mean_bytes: 40 * MIB, is_stuck: true };
    let busy = Measured {
        id,
        span: Span::whole(KeyspaceId::of_group(id)),
        bytes: 75 * MIB,
        rate: 50_000,
        observed_ms: u64::MAX,
        replicas: 3,
        is_ready: true,
        ignores_rate: true,
        ..Measured::default()
    };
    assert_eq!(policy.next(&[Measured { bytes: 600 * MIB, ..busy.clone() }]), Some(Resize::SplitBySize(id)));
    assert_eq!(
        policy.next(&[Measured { is_saturated: true, ..busy.clone() }]),
        Some(Resize::SplitByLoad(id))
    );
    assert_eq!(
        policy.next(&[Measured { ignores_rate: false, ..busy.clone() }]),
        Some(Resize::SplitByLoad(id))
    );
    assert_eq!(policy.next(&[busy]), None);
}

#[test]
fn partitions_grow_with_a_cluster_that_has_many() {
    let settings = Settings::default();
    let policy = ResizePolicy { settings: &settings, nodes: 100, mean_bytes: 1 << 40, is_stuck: false };
    let partition =
        |id, mib| Measured { id: PartitionId(id), bytes: mib * MIB, is_ready: true, ..Measured::default() };
    let mut partitions: Vec<Measured> = (1..=8000).map(|id| partition(id, 4096)).collect();
    assert_eq!(policy.next(&partitions[..100]), Some(Resize::SplitBySize(PartitionId(100))));
    assert_eq!(policy.next(&partitions), None);
    partitions[6] = partition(7, 9000);
    assert_eq!(policy.next(&partitions), Some(Resize::SplitBySize(PartitionId(7))));
}

#[test]
fn each_node_receives_a_limited_number_of_copies() {
    let mut model = Model::new(3, 1, &[MIB; 30]);
    (0..2).for_each(|_| model.add_node(1));
    let receivers = |model: &Model| {
        let mut nodes: Vec<u64> =
            model.planner().plan(2, true).iter().filter_map(|step| Some(step.to?.0)).collect();
        nodes.sort_unstable();
        nodes
    };
    assert_eq!(receivers(&model), [4, 4, 5, 5]);
    model.partitions[0].receivers = vec![NodeId(5)];
    assert_eq!(receivers(&model), [4, 4, 5]);
}

#[test]
fn no_zone_of_three_has_half_of_the_system_voters() {
    for (zones, expected) in
        [("aabc", "134"), ("aaabc", "145"), ("aaaaabc", "167"), ("aabbc", "13524"), ("aabb", "1324")]
    {
        let node = |zone: char| NodeState { region: String::new(), zone: zone.into(), status: Status::Up };
        let planner = Planner::new((1..).map(NodeId).zip(zones.chars().map(node)).collect(), Vec::new());
        assert_eq!(
            planner.system_voters(None, |_| true).iter().map(|id| id.0.to_string()).collect::<String>(),
            expected,
            "{zones}"
        );
    }
}

/// The transfers among three nodes, from the leader and the rate of each partition.
fn transfers(led: &[(u64, u64)]) -> Vec<(u64, u64)> {
    let (nodes, ids) = ([1, 2, 3].map(NodeId), || (1..).map(PartitionId).zip(led));
    let leaders = ids().map(|(id, (leader, _))| (id, NodeId(*leader))).collect();
    let replicas = ids().map(|(id, _)| (id, nodes.to_vec())).collect();
    let rates = ids().map(|(id, (_, rate))| (id, *rate)).collect();
    balance_by_load(&leaders, &replicas, &nodes.into(), &rates)
        .iter()
        .map(|(_, from, to)| (from.0, to.0))
        .collect()
}

#[test]
fn the_busiest_leader_gives_up_a_partition_only_if_that_helps() {
    assert_eq!(transfers(&[(1, 900), (1, 1000), (2, 1000), (3, 0), (3, 0)]), [(1, 3)]);
    assert_eq!(transfers(&[(1, 9000), (1, 1), (2, 1000), (3, 0)]), []);
    assert_eq!(transfers(&[(1, 1100), (2, 1000), (3, 900)]), []);
}

#[test]
fn light_partitions_even_out_the_leaders_unless_their_target_is_busier() {
    let led = |counts: [usize; 3]| {
        Vec::from_iter((1..).zip(counts).flat_map(|(node, count)| vec![(node, 50); count]))
    };
    let moved = transfers(&led([32, 35, 5]));
    assert_eq!((moved.len(), moved.iter().all(|(_, to)| *to == 3)), (19, true));
    assert_eq!(transfers(&[led([24, 24, 0]), vec![(3, 5000)]].concat()), []);
}

#[test]
fn a_pause_undoes_no_split() {
    let settings = Settings::default();
    let policy = ResizePolicy { settings: &settings, nodes: 3, mean_bytes: MIB, is_stuck: false };
    let whole = Span::whole(KeyspaceId::of_group(PartitionId(4)));
    let halves = |peak_rate| {
        let idle = Measured {
            peak_rate,
            observed_ms: u64::MAX,
            replicas: 3,
            is_ready: true,
            is_automatic: true,
            ..Measured::default()
        };
        let span = Span { end: Some(whole.start.clone()), ..whole.clone() };
        [Measured { id: PartitionId(5), span, ..idle.clone() }, Measured { id: PartitionId(6), ..idle }]
    };
    assert_eq!(policy.next(&halves(0)), Some(Resize::Merge(PartitionId(5))));
    assert_eq!(policy.next(&halves(50_000)), None);
}

proptest! {
    #[test]
    fn any_cluster_settles_with_the_wanted_replicas_on_the_best_nodes(
        statuses in prop::collection::vec(prop::sample::select(vec![Status::Up, Status::Up, Status::Down, Status::Draining, Status::Dead]), 2..9),
        zones in 1..5_u64,
        sizes in prop::collection::vec(0..50 * MIB, 1..30),
        wanted in 1..6_usize,
    ) {
        let mut model = Model::new(statuses.len() as u64 + 1, zones, &sizes);
        model.nodes.pop_last();
        model.nodes.values_mut().zip(&statuses).for_each(|(node, status)| node.status = *status);
        model.partitions.iter_mut().for_each(|placed| placed.wanted = wanted);
        model.settle();
        let up: Vec<NodeId> = model.planner().up().collect();
        for placed in &model.partitions {
            prop_assert_eq!(placed.replicas.iter().collect::<BTreeSet<_>>().len(), wanted.min(statuses.len()));
            let has_leaver = placed.replicas.iter().any(|node| model.nodes[node].status >= Status::Draining);
            prop_assert!(!has_leaver || up.iter().all(|node| placed.replicas.contains(node)));
        }
    }
}

/// Nodes in the regions with these letters, all with the same zone name.
fn in_regions(regions: &str) -> BTreeMap<NodeId, NodeState> {
    let node = |region: char| NodeState { region: region.into(), zone: "z".to_owned(), status: Status::Up };
    (1..).map(NodeId).zip(regions.chars().map(node)).collect()
}

#[test]
fn replicas_spread_over_regions_and_one_is_in_that_of_the_leader() {
    for (regions, wanted, leader_region, expected) in [
        ("aaabbbccc", 3, None, "abc"),
        ("aaaaaaabc", 3, None, "abc"),
        ("aaaabbc", 5, None, "aabbc"),
        ("aaabbbccc", 1, Some("c"), "c"),
    ] {
        let mut model = Model::new(regions.len() as u64, 1, &[MIB; 12]);
        model.nodes = in_regions(regions);
        for partition in &mut model.partitions {
            (partition.wanted, partition.leader_region) = (wanted, leader_region.map(str::to_owned));
        }
        model.settle();
        for partition in &model.partitions {
            let mut found: Vec<&str> = partition.replicas.iter().map(|id| &*model.nodes[id].region).collect();
            found.sort_unstable();
            assert_eq!(found.concat(), expected, "{regions}: {partition:?}");
        }
    }
}

#[test]
fn the_system_group_survives_the_loss_of_a_region_and_can_be_led_from_the_preferred_one() {
    for (regions, leader_region, expected) in
        [("aaabbbccc", None, "14725"), ("aaaabc", None, "156"), ("abcdefg", Some("g"), "71234")]
    {
        let voters = Planner::new(in_regions(regions), Vec::new()).system_voters(leader_region, |_| true);
        assert_eq!(
            voters.iter().take(5).map(|id| id.0.to_string()).collect::<String>(),
            expected,
            "{regions}"
        );
    }
}

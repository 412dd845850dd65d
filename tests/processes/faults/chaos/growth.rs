//! One node grows to three, four or five. A node is killed and restarted, and the cluster shrinks again. No acknowledged write may be lost.
//!
//! Clients write only in bursts: constant load stores state that an idle cluster can forget.

use super::figures::Figures;
use super::load::{Record, Writers};
use super::settings;
use crate::harness::{Cluster, eventually, trandb};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::runtime::Runtime;

/// The number of clusters that run concurrently. They are mostly idle.
const CLUSTERS: u64 = 3;

/// Clients of one burst.
const CLIENTS: usize = 2;

/// The number of acknowledged writes that ends a burst.
const BURST: u64 = 100;

/// Replicas of each partition.
const REPLICAS: usize = 3;

#[test]
#[ignore = "long/chaos: takes ten minutes"]
fn growth() {
    let (first, rounds) = (settings::seed(), settings::number("TRANDB_CHAOS_GROWTH_ROUNDS", 50_u64));
    let run = |cluster: u64| -> Vec<(u64, usize)> {
        let seeds = (cluster..rounds).step_by(CLUSTERS as usize).map(|round| first.wrapping_add(round));
        seeds.map(round).collect()
    };
    let results: Vec<(u64, usize)> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..CLUSTERS).map(|cluster| scope.spawn(move || run(cluster))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("every round ends")).collect()
    });

    let mut figures = Figures::new("grow, kill, restart and shrink");
    figures.note("rounds", results.len());
    figures.note("acknowledged writes read back", results.iter().map(|(read, _)| read).sum::<u64>());
    figures.must("acknowledged writes lost", results.iter().map(|(_, lost)| lost).sum(), 0_usize);
    figures.finish();
}

struct Round {
    runtime: Runtime,
    cluster: Cluster,
    records: Vec<Record>,
}

impl Round {
    /// The native addresses of the running nodes.
    fn addrs(&mut self) -> Vec<String> {
        let nodes = self.cluster.nodes.iter_mut();
        nodes.filter_map(|node| node.is_running().then(|| node.ports.native.clone())).collect()
    }

    /// Writes new keys through all running nodes, during `action` and afterwards.
    fn burst(&mut self, action: impl FnOnce(&mut Cluster)) {
        let (addrs, first) = (self.addrs(), self.records.len() * CLIENTS);
        let writers = Writers::numbered(&self.runtime, &addrs, first..first + CLIENTS);
        action(&mut self.cluster);
        let wanted = writers.acknowledged() + BURST;
        eventually("writes", || if writers.acknowledged() >= wanted { Ok(()) } else { Err("too few") });
        self.records.push(writers.stop(&self.runtime));
    }

    /// Waits until every partition has its voters, and all of them are among the members.
    fn settle(&self) {
        let nodes = &self.cluster.nodes;
        let members: Vec<_> = nodes.iter().map(|node| node.view().answered_by).collect();
        eventually("voters on the members", || {
            let view = nodes[0].view();
            let is_settled = view.partitions.iter().all(|partition| {
                partition.voters.len() >= REPLICAS.min(members.len())
                    && partition.voters.iter().all(|voter| members.contains(voter))
            });
            if is_settled { Ok(()) } else { Err(format!("{view:?}")) }
        });
    }

    fn remove(&mut self, place: usize) {
        let id = self.cluster.nodes[place].view().answered_by.to_string();
        self.cluster.nodes.remove(place).kill9();
        let addrs = self.cluster.addrs();
        eventually("a removal", || match trandb(&addrs, &["cluster", "remove", &id, "--yes"]) {
            (0, ..) => Ok(()),
            (.., error) => Err(error),
        });
        self.settle();
    }
}

/// Returns how many acknowledged writes were read back, and how many of them were lost.
fn round(seed: u64) -> (u64, usize) {
    let mut random = StdRng::seed_from_u64(seed);
    let runtime = Runtime::new().expect("a runtime");
    let mut round = Round { runtime, cluster: Cluster::start(1, &[]), records: Vec::new() };
    round.burst(|_| {});

    let nodes = random.random_range(3..=5);
    (1..nodes).for_each(|_| round.cluster.join());
    round.settle();
    std::thread::sleep(Duration::from_millis(random.random_range(0..3_000)));

    // The founder has seen the most past memberships.
    let victim = if random.random_bool(0.6) { 0 } else { random.random_range(0..nodes) };
    round.cluster.nodes[victim].kill9();
    round.burst(|_| {});
    round.cluster.nodes[victim].restart_with(&[]);
    round.burst(|cluster| cluster.nodes[victim].wait_ready());

    // Two nodes cannot remove one of them: the other has no majority.
    while round.cluster.nodes.len() > 2 {
        round.settle();
        round.remove(random.random_range(0..round.cluster.nodes.len()));
        round.burst(|_| {});
    }
    round.cluster.nodes.iter_mut().for_each(|node| node.kill9());
    round.cluster.nodes.iter_mut().for_each(|node| node.restart_with(&[]));
    round.cluster.nodes.iter_mut().for_each(|node| node.wait_ready());

    let addrs = round.addrs();
    let read_back = round.records.iter().map(|record| record.read_back(&round.runtime, &addrs));
    let (read, lost) =
        read_back.fold((0, 0), |(read, lost), (more, missing)| (read + more, lost + missing.len()));
    round.cluster.wait_identical(2);
    println!("seed {seed}: {nodes} nodes, node {victim} killed, {read} writes, {lost} lost");
    (read, lost)
}

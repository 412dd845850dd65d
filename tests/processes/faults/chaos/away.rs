//! One of three nodes misses a million writes and catches up. Measures the effect on clients that write at a steady rate.

use super::figures::{Figures, Spread};
use super::restart::{SETTLED, client, fill};
use super::{process, settings};
use crate::harness::{Cluster, Node};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use trandb_client::Client;

/// Timed writes per second, well below the machine's capacity.
const RATE: u64 = 500;

/// The duration of each baseline measurement.
const BASELINE_TIME: Duration = Duration::from_secs(20);

/// The lag in entries, summed over all partitions, at which a node counts as caught up. It allows for entries in flight.
const LAG_MAX: u64 = 200;

/// The interval between two checks of the lag.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The time limit for catching up.
const CATCH_UP_MAX: Duration = Duration::from_secs(300);

#[test]
#[ignore = "long/chaos: takes two minutes"]
fn away() {
    let keys = settings::number("TRANDB_CHAOS_KEYS", 1_000_000);
    let runtime = Runtime::new().expect("a runtime");
    let mut cluster = Cluster::start(3, &["--partitions", "3"]);
    let addrs: Vec<String> = cluster.nodes.iter().map(|node| node.ports.native.clone()).collect();
    let mut figures = Figures::new("a node that was away for many writes");
    figures.note("writes meanwhile", keys);

    let writers = Writers::start(&runtime, client(&addrs));
    std::thread::sleep(BASELINE_TIME);
    let before = writers.stop(&runtime);
    figures.spread("put, all three there", &before, None);

    cluster.nodes[2].kill9();
    let _own_disk = move_to_tmpfs(&cluster.nodes[2]);
    runtime.block_on(fill(&addrs[..2], keys));
    // The cost of the third node must exclude both the background work after the load and the effect of running on two nodes.
    std::thread::sleep(SETTLED);
    let writers = Writers::start(&runtime, client(&addrs[..2]));
    std::thread::sleep(BASELINE_TIME);
    let without = writers.stop(&runtime);
    figures.spread("put, two alone", &without, None);

    let writers = Writers::start(&runtime, client(&addrs[..2]));
    let began = Instant::now();
    cluster.nodes[2].restart();
    figures.note("ready after, s", format_args!("{:.1}", began.elapsed().as_secs_f64()));
    let busy = process::processor_percent(&cluster.nodes, || {
        while applied(&cluster.nodes[2]) + LAG_MAX < applied(&cluster.nodes[0]) {
            assert!(began.elapsed() < CATCH_UP_MAX, "it does not catch up");
            std::thread::sleep(POLL_INTERVAL);
        }
    });
    let took = began.elapsed();
    let during = writers.stop(&runtime);
    figures.note("all caught up after, s", format_args!("{:.1}", took.as_secs_f64()));
    for (place, percent) in busy.into_iter().enumerate() {
        figures.note(format!("node {}, % of a core", place + 1), format_args!("{percent:.0}"));
    }
    figures.spread("put, while it catches up", &during, None);
    let p99 = |samples: &[Duration]| Spread::of(samples).expect("there are samples").p99.as_secs_f64();
    figures.note(
        "p99 while it catches up, in times of that of two alone",
        format_args!("{:.1}", p99(&during) / p99(&without)),
    );
    figures.at_most("p99 while it catches up, in times of that before", p99(&during) / p99(&before), 2.0);
    cluster.wait_identical(3);
    figures.finish();
}

/// Moves a stopped node's data off the disk of its peers. On one file system, the syncs of its snapshots would delay those of their logs,
/// which does not happen between machines.
fn move_to_tmpfs(node: &Node) -> TempDir {
    let tmpfs = tempfile::tempdir_in("/dev/shm").expect("a directory in memory");
    let moved = tmpfs.path().join("data");
    assert!(Command::new("mv").arg(node.data_dir()).arg(&moved).status().expect("mv runs").success());
    std::os::unix::fs::symlink(moved, node.data_dir()).expect("the link is created");
    tmpfs
}

/// The sum of the applied indexes of a node's replicas.
fn applied(node: &Node) -> u64 {
    node.metric("trandb_raft_applied_index", &[]) as u64
}

/// Issues puts at a steady rate, and measures each latency from the put's scheduled time.
struct Writers {
    stop: Arc<AtomicBool>,
    task: JoinHandle<Vec<Duration>>,
}

impl Writers {
    fn start(runtime: &Runtime, client: Client) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let task = runtime.spawn(write(client, stop.clone()));
        Self { stop, task }
    }

    fn stop(self, runtime: &Runtime) -> Vec<Duration> {
        self.stop.store(true, Ordering::Relaxed);
        runtime.block_on(self.task).expect("writers do not panic")
    }
}

async fn write(client: Client, stop: Arc<AtomicBool>) -> Vec<Duration> {
    let mut due = tokio::time::interval(Duration::from_secs(1) / RATE as u32);
    let mut puts = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let since = due.tick().await;
        let (client, number) = (client.clone(), puts.len());
        puts.push(tokio::spawn(async move {
            client.put(format!("timed/{number}"), number.to_string()).await.expect("is written");
            since.elapsed()
        }));
    }
    let mut took = Vec::with_capacity(puts.len());
    for put in puts {
        took.push(put.await.expect("a put does not panic"));
    }
    took
}

//! Fault injection: nodes are killed and restarted, paused, or, with network namespaces, partitioned from their peers.

use super::super::failure::{FAILED, Failure};
use super::super::processes::{Cluster, Nodes, all_ready};
use rand::RngExt;
use rand::rngs::StdRng;
use rustix::process::Signal;
use std::fmt;
use std::time::Duration;
use tokio::time::Instant;

/// The time from a node's recovery to the next fault.
const CALM_MS: std::ops::Range<u64> = 1000..4000;

/// How long a killed node stays down.
const DOWN_MS: std::ops::Range<u64> = 200..2500;

/// How long a node is paused. The range includes pauses shorter and longer than its leases.
const PAUSE_MS: std::ops::Range<u64> = 200..3000;

/// How long a node is partitioned. The range includes partitions that do and do not cause an election.
const CUT_MS: std::ops::Range<u64> = 200..5000;

/// The number of injected faults of each type.
#[derive(Debug, Default)]
pub(super) struct Faults {
    kills: u32,
    pauses: u32,
    cuts: u32,
}

impl fmt::Display for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kills, pauses, cuts } = self;
        write!(f, "nodes were killed {kills} times, paused {pauses} times and cut off {cuts} times")
    }
}

/// Injects faults for the given time, then waits until all nodes are ready.
pub(super) async fn inject(
    cluster: &Cluster,
    nodes: &mut Nodes,
    time: Duration,
    random: &mut StdRng,
) -> Result<Faults, Failure> {
    let until = Instant::now() + time;
    let mut faults = Faults::default();
    let rest = async |range: std::ops::Range<u64>, random: &mut StdRng| {
        tokio::time::sleep(Duration::from_millis(random.random_range(range))).await;
    };
    while Instant::now() < until {
        rest(CALM_MS, random).await;
        let at = random.random_range(0..cluster.nodes);
        let node = &mut nodes.0[usize::from(at)];
        let kinds = if cluster.network.is_some() { 4 } else { 3 };
        match (random.random_range(0..kinds), &cluster.network) {
            (3, Some(network)) => {
                let failed = |why| Failure::new(FAILED, why);
                network.cut(at.into()).map_err(failed)?;
                rest(CUT_MS, random).await;
                network.heal(at.into()).map_err(failed)?;
                faults.cuts += 1;
            }
            (2, _) => {
                node.signal(Signal::STOP);
                rest(PAUSE_MS, random).await;
                node.signal(Signal::CONT);
                faults.pauses += 1;
            }
            _ => {
                node.signal(Signal::KILL);
                node.process.wait()?;
                node.exited = true;
                rest(DOWN_MS, random).await;
                *node = cluster.start_node(at)?;
                all_ready(&mut nodes.0).await?;
                faults.kills += 1;
            }
        }
    }
    all_ready(&mut nodes.0).await?;
    Ok(faults)
}

//! Disks stall or become slow, beginning with that of the oracle's node. While a majority is fit, it serves at its own speed. Without
//! one, the cluster still serves. Leaders do not oscillate, nothing is lost, and the sick node catches up.
//!
//! Odd seeds spread the data and the leaders, and even seeds use the default placement.
//!
//! Finds `unfit-leader-stays`, where an unfit node never transfers leadership.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::{COLOCATED, Plan};
use crate::workload::{Board, REGISTERS, places, register};
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use trandb_client::{Client, Condition, Error};

/// A disk stalls.
pub(super) const STALLED: Scenario = Scenario {
    name: "stalled_disk",
    about: "the disk of the oracle's node stalls: the other nodes serve within three seconds",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(stalled(cluster, plan, board)) },
};

/// A disk is slow, and then another node crashes.
pub(super) const SLOW: Scenario = Scenario {
    name: "slow_disk",
    about: "the disk of the oracle's node is slow: the others regain their speed, and one of them may crash",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(slow(cluster, plan, board)) },
};

/// A disk alternates between slow and fast.
pub(super) const FLAPPING: Scenario = Scenario {
    name: "flapping_disk",
    about: "a disk alternates between slow and fast: leaders move once",
    plan: light_plan,
    script: |cluster, plan, board| -> Script { Box::pin(flapping(cluster, plan, board)) },
};

/// A disk is slow while another node is on probation.
pub(super) const BESIDE_PROBATION: Scenario = Scenario {
    name: "slow_disk_beside_probation",
    about: "the disk of the oracle's node is slow while another node is on probation: the others regain their speed",
    plan: |seed| Plan { limit: Duration::from_secs(240), ..light_plan(seed) },
    script: |cluster, plan, board| -> Script { Box::pin(beside_probation(cluster, plan, board)) },
};

/// All disks are slow.
pub(super) const ALL_SLOW: Scenario = Scenario {
    name: "all_disks_slow",
    about: "all disks are slow: the cluster serves, and leaders stay",
    plan: light_plan,
    script: |cluster, plan, board| -> Script { Box::pin(all_slow(cluster, plan, board)) },
};

/// All disks stall at about the same time, as when the nodes share one.
pub(super) const ALL_STALLED: Scenario = Scenario {
    name: "all_disks_stalled",
    about: "all disks stall together and recover: leaders stay",
    plan: light_plan,
    script: |cluster, plan, board| -> Script { Box::pin(all_stalled(cluster, plan, board)) },
};

const NODES: usize = 3;

/// Long enough for the leaders of a new cluster to reach their preferred nodes.
const CALM: Duration = Duration::from_secs(3);

/// From a stall until healthy nodes serve.
const STALL_RECOVERY_MAX: Duration = Duration::from_secs(3);

/// From a slowdown until healthy nodes serve at their own speed.
const SLOW_RECOVERY_MAX: Duration = Duration::from_secs(15);

/// From a crash until the slow node and the remaining one serve.
const FAILOVER_MAX: Duration = Duration::from_secs(10);

/// From the end of a node's first stall until it is fit: 15 s, and a margin.
const UNFIT_MAX: Duration = Duration::from_secs(25);

/// Outlasts the recovery and the checks after it.
const STALL: Duration = Duration::from_secs(9);

/// Just long enough to make a node unfit.
const SHORT_STALL: Duration = Duration::from_secs(2);

/// How much later than the others the oracle's disk recovers.
const STALL_OFFSET: Duration = Duration::from_millis(250);

const SLOW_SYNC: Duration = Duration::from_millis(250);

/// The timeout of a request that must not wait for a slow sync.
const FAST_REQUEST_MAX: Duration = Duration::from_millis(150);

/// The timeout of a request that needs a slow disk.
const SLOW_REQUEST_MAX: Duration = Duration::from_secs(4);

/// Between two rounds of probes.
const PAUSE: Duration = Duration::from_millis(100);

/// Rounds of probes that show a recovery to be lasting.
const ROUNDS: usize = 20;

/// Leaders that may still move among healthy nodes after a recovery. Each move may delay one round of probes.
const LATE_MOVES_MAX: usize = 2;

/// The phases of a flapping disk. Each is longer than the window over which a node evaluates its syncs.
const FLAP_SLOW: Duration = Duration::from_secs(8);
const FLAP_FAST: Duration = Duration::from_secs(6);

/// How often the disk becomes slow again.
const RELAPSES: usize = 3;

/// How long leaders are observed while all disks are slow.
const OBSERVED: Duration = Duration::from_secs(20);

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: if seed.is_multiple_of(2) { COLOCATED } else { 4 },
        latency_max: Duration::from_millis(2),
        sync_max: Duration::from_millis(4),
        workloads: places(&["register", "bank"]),
        limit: Duration::from_secs(150),
        ..Plan::calm(seed, NODES)
    }
}

/// For the long scenarios: just enough load to keep every disk syncing.
fn light_plan(seed: u64) -> Plan {
    Plan { workloads: places(&["register"]), clients: 1, ..plan(seed) }
}

async fn stalled(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let (liveness, sick) = form(&cluster, &plan, &board).await?;
    let healthy = Probes::new(&cluster, &board, &others(sick), FAST_REQUEST_MAX)?;

    let began = Instant::now();
    cluster.host(sick).disk_delay().stall(STALL);
    healthy.recover(began, STALL_RECOVERY_MAX, "a disk stalled").await?;
    expect_unfit(&cluster, &liveness, sick, "its disk is not responding", false).await?;

    sleep_until(began + STALL).await;
    liveness.whole("after the stall").await?;
    await_fit(&liveness, began + STALL + UNFIT_MAX).await?;
    liveness.ends_well().await
}

async fn slow(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let (liveness, sick) = form(&cluster, &plan, &board).await?;
    let healthy = Probes::new(&cluster, &board, &others(sick), FAST_REQUEST_MAX)?;

    cluster.host(sick).disk_delay().slow(SLOW_SYNC);
    healthy.recover(Instant::now(), SLOW_RECOVERY_MAX, "a disk became slow").await?;
    expect_unfit(&cluster, &liveness, sick, "its disk is slow", true).await?;

    // Now every election and every commit needs the slow node.
    let dead = cluster.leader_of(0).await.ok_or("no system leader")?;
    let survivors = Probes::new(&cluster, &board, &others(dead), SLOW_REQUEST_MAX)?;
    cluster.crash(dead).await;
    survivors.serve_within(Instant::now(), FAILOVER_MAX, "a crash beside a slow node").await?;

    cluster.host(sick).disk_delay().slow(Duration::ZERO);
    cluster.bounce(dead).await;
    liveness.ends_well().await
}

async fn flapping(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let (liveness, sick) = form(&cluster, &plan, &board).await?;

    flap(&cluster, sick).await;
    expect_no_leader_on(&cluster, &liveness, sick).await?;

    let before = terms(&liveness).await?;
    for _ in 0..RELAPSES {
        flap(&cluster, sick).await;
    }
    expect_stable(&liveness, &before, LATE_MOVES_MAX, "while a disk alternates").await?;
    liveness.ends_well().await
}

async fn beside_probation(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let (liveness, recovered) = form(&cluster, &plan, &board).await?;
    // After two relapses, probation lasts a minute.
    for relapse in 0..=2 {
        cluster.host(recovered).disk_delay().stall(SHORT_STALL);
        if relapse < 2 {
            sleep(SHORT_STALL).await;
            await_fit(&liveness, Instant::now() + 2 * UNFIT_MAX).await?;
        }
    }
    sleep(UNFIT_MAX).await;
    expect_unfit(&cluster, &liveness, recovered, "it is on probation after repeated faults", true).await?;

    let sick = cluster.leader_of(0).await.ok_or("no system leader")?;
    let healthy = Probes::new(&cluster, &board, &others(sick), FAST_REQUEST_MAX)?;
    cluster.host(sick).disk_delay().slow(SLOW_SYNC);
    healthy.recover(Instant::now(), SLOW_RECOVERY_MAX, "a disk became slow").await?;
    expect_no_leader_on(&cluster, &liveness, sick).await?;

    cluster.host(sick).disk_delay().slow(Duration::ZERO);
    liveness.ends_well().await
}

async fn all_stalled(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let (liveness, first) = form(&cluster, &plan, &board).await?;
    let before = terms(&liveness).await?;

    cluster.host(first).disk_delay().stall(SHORT_STALL + STALL_OFFSET);
    for node in others(first) {
        cluster.host(node).disk_delay().stall(SHORT_STALL);
    }
    sleep(SHORT_STALL + CALM).await;
    let health = liveness.view(first).await?.health;
    if health.details.iter().filter(|line| line.contains("is unfit to lead")).count() != NODES {
        return Err(format!("not all nodes are unfit after their disks have stalled: {health:?}").into());
    }
    await_fit(&liveness, Instant::now() + UNFIT_MAX).await?;
    expect_stable(&liveness, &before, 0, "when all disks stall together").await?;
    liveness.ends_well().await
}

async fn all_slow(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let (liveness, _) = form(&cluster, &plan, &board).await?;
    let nodes: Vec<usize> = (0..NODES).collect();
    let probes = Probes::new(&cluster, &board, &nodes, SLOW_REQUEST_MAX)?;

    // The nodes do not find themselves unfit at the same moment, so a group may pass from each to the next.
    let before = terms(&liveness).await?;
    cluster.slow_disks(SLOW_SYNC);
    sleep(SLOW_RECOVERY_MAX).await;
    expect_stable(&liveness, &before, NODES * before.len(), "as all disks become slow").await?;

    let (before, until) = (terms(&liveness).await?, Instant::now() + OBSERVED);
    while Instant::now() < until {
        probes.round().await.map_err(|error| format!("no service while all disks are slow: {error}"))?;
    }
    expect_stable(&liveness, &before, 0, "while all disks are slow").await?;

    cluster.slow_disks(Duration::ZERO);
    liveness.ends_well().await
}

/// Waits for a settled cluster, and returns the oracle's node.
async fn form(cluster: &Cluster, plan: &Plan, board: &Board) -> turmoil::Result<(Liveness, usize)> {
    let liveness = Liveness::new(cluster, plan, board.clone())?;
    liveness.whole("after forming").await?;
    sleep(CALM).await;
    let oracle = cluster.leader_of(0).await.ok_or("no system leader")?;
    Ok((liveness, oracle))
}

fn others(node: usize) -> Vec<usize> {
    (0..NODES).filter(|&other| other != node).collect()
}

async fn flap(cluster: &Cluster, node: usize) {
    let delay = cluster.host(node).disk_delay();
    delay.slow(SLOW_SYNC);
    sleep(FLAP_SLOW).await;
    delay.slow(Duration::ZERO);
    sleep(FLAP_FAST).await;
}

async fn expect_no_leader_on(cluster: &Cluster, liveness: &Liveness, sick: usize) -> turmoil::Result {
    let view = liveness.view((sick + 1) % NODES).await?;
    let member = cluster.host(sick).member();
    match view.partitions.iter().find(|group| group.leader == member) {
        Some(group) => Err(format!("n{} still leads {} with a sick disk", sick + 1, group.id).into()),
        None => Ok(()),
    }
}

/// The sick node leads nothing, every node reports it, and the healthy ones are ready.
async fn expect_unfit(
    cluster: &Cluster,
    liveness: &Liveness,
    sick: usize,
    reason: &str,
    stays_ready: bool,
) -> turmoil::Result {
    expect_no_leader_on(cluster, liveness, sick).await?;

    let member = cluster.host(sick).member().ok_or("the sick node is not a member")?;
    let line = format!("{member} is unfit to lead: {reason}");
    for node in 0..NODES {
        let health = liveness.view(node).await?.health;
        let is_ready = node != sick || stays_ready;
        if health.ready != is_ready || !health.details.contains(&line) {
            let expected = format!("{line:?} and ready: {is_ready}");
            return Err(format!("n{} should report {expected}, but reports {health:?}", node + 1).into());
        }
    }
    Ok(())
}

/// Waits until every node is ready and reports no unfit node.
async fn await_fit(liveness: &Liveness, deadline: Instant) -> turmoil::Result {
    for node in 0..NODES {
        loop {
            let health = liveness.view(node).await?.health;
            if health.ready && !health.details.iter().any(|line| line.contains("is unfit to lead")) {
                break;
            }
            if Instant::now() >= deadline {
                return Err(
                    format!("long after the disk's recovery, n{} reports {health:?}", node + 1).into()
                );
            }
            sleep(PAUSE).await;
        }
    }
    Ok(())
}

async fn terms(liveness: &Liveness) -> Result<Vec<u64>, Error> {
    Ok(liveness.view(0).await?.partitions.iter().map(|group| group.term).collect())
}

/// Fails if all groups together have had more elections since they had the terms `before`.
async fn expect_stable(
    liveness: &Liveness,
    before: &[u64],
    elections_max: usize,
    when: &str,
) -> turmoil::Result {
    let after = terms(liveness).await?;
    if after.iter().sum::<u64>() > before.iter().sum::<u64>() + elections_max as u64 {
        return Err(format!("leaders oscillate {when}: terms went from {before:?} to {after:?}").into());
    }
    Ok(())
}

/// Requests through some of the nodes.
struct Probes {
    clients: Vec<(usize, Client)>,
    board: Board,
}

impl Probes {
    fn new(cluster: &Cluster, board: &Board, nodes: &[usize], timeout: Duration) -> Result<Self, Error> {
        let mut clients = Vec::new();
        for &node in nodes {
            let seed = timeout.as_millis() as u64 * 1_000 + node as u64;
            clients.push((node, cluster.client(node, seed)?.with_timeout(timeout)));
        }
        Ok(Self { clients, board: board.clone() })
    }

    /// Writes and reads every register through every node, all at once.
    async fn round(&self) -> Result<(), Error> {
        let mut probes = Vec::new();
        for (node, client) in &self.clients {
            for key in (0..REGISTERS).map(register) {
                probes.push(async move {
                    let value = format!("{key} through n{} at {:?}", node + 1, turmoil::elapsed());
                    self.board.put(client, &key, value.into(), Condition::Any).await?;
                    self.board.get(client, &key).await
                });
            }
        }
        join_all(probes).await.into_iter().try_for_each(|probe| probe.map(drop))
    }

    /// A whole round succeeds within `limit` of the fault.
    async fn serve_within(&self, fault: Instant, limit: Duration, cause: &str) -> turmoil::Result {
        let mut why = "the first round ended too late".to_owned();
        while fault.elapsed() < limit {
            match self.round().await {
                Ok(()) if fault.elapsed() <= limit => {
                    tracing::info!(cause, after = ?fault.elapsed(), "the nodes serve again");
                    return Ok(());
                }
                Ok(()) => {}
                Err(error) => why = error.to_string(),
            }
            sleep(PAUSE).await;
        }
        Err(format!("the other nodes do not serve within {limit:?} after {cause}: {why}").into())
    }

    /// The same, and the service lasts beyond `limit`: an early round may have passed before the fault had any effect.
    async fn recover(&self, fault: Instant, limit: Duration, cause: &str) -> turmoil::Result {
        self.serve_within(fault, limit, cause).await?;
        sleep_until(fault + limit).await;

        let mut failures = 0;
        for _ in 0..ROUNDS {
            if let Err(error) = self.round().await {
                failures += 1;
                if failures > LATE_MOVES_MAX {
                    return Err(
                        format!("the other nodes do not serve steadily after {cause}: {error}").into()
                    );
                }
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }
}

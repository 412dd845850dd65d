//! A large cluster in three zones. It starts with the ring's placement, which ignores zones, and must spread and balance its replicas. Then
//! its traffic is measured, idle and under puts, and it loses a zone.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::workload::Board;
use futures_util::future::try_join_all;
use ractor::registry::pid_registry;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use trandb_client::{Client, Error};
use trandb_cluster::layout::{LayoutReport, LayoutRequest};

/// The scenario.
pub const SCENARIO: Scenario = Scenario {
    name: "scale",
    about: "`--nodes` nodes with 20 partitions each balance, report their traffic, and lose one of three zones",
    plan: |seed| plan(seed, 4),
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const ZONES: usize = 3;

const PARTITIONS_PER_NODE: u32 = 20;

/// Puts through each node, evenly spaced over a `WINDOW`.
const PUTS: u32 = 200;

/// The length of one measurement.
const WINDOW: Duration = Duration::from_secs(4);

/// How long the cluster may take to reach each state.
const WAIT_MAX: Duration = Duration::from_secs(180);

/// The plan for a number of nodes. Heartbeats and elections are five times slower than by default, which speeds up the simulation as much.
pub fn plan(seed: u64, nodes: usize) -> Plan {
    Plan {
        partitions: nodes as u32 * PARTITIONS_PER_NODE,
        zones: ZONES,
        settings: vec![Settings::shipped().with_timers((500, 2_500, 3_000), 500)],
        workloads: Vec::new(),
        clients: 0,
        latency_max: Duration::from_millis(2),
        limit: WAIT_MAX * 4,
        ..Plan::calm(seed, nodes)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    unsubscribe_sessions().await;
    let clients = (0..plan.nodes).map(|node| cluster.client(node, plan.seed.wrapping_add(node as u64)));
    let clients: Vec<Client> = clients.collect::<Result<_, _>>()?;
    let report = async || clients[1].layout(LayoutRequest::Report).await.map_err(|error| error.to_string());

    let took = wait("the balance", async || check_balance(&report().await?, &plan)).await?;
    println!("balanced   after {took:.0?} and {} moves", board.coverage.sum("trandb_replica_moves_total"));
    wait("the leaders", async || check_leaders(&report().await?)).await?;

    let idle = Traffic::during(&cluster, &clients[1], &board, async { Ok(()) }).await?;
    let puts = async { try_join_all(clients.iter().enumerate().map(put_all)).await.map(drop) };
    let busy = Traffic::during(&cluster, &clients[1], &board, puts).await?;
    let (seconds, nodes) = (WINDOW.as_secs_f64(), plan.nodes as f64);
    println!(
        "measured   {:.1} messages per put",
        (busy.messages - idle.messages) / (nodes * f64::from(PUTS))
    );
    for (name, traffic) in [("idle", idle), ("busy", busy)] {
        println!(
            "measured   {name}, per second: {:.0} messages from the mean node, {:.0} from the system leader, {:.1} system log entries",
            traffic.messages / nodes / seconds,
            traffic.system_messages / seconds,
            traffic.system_entries / seconds
        );
    }

    let lost = || (0..plan.nodes).step_by(ZONES);
    futures_util::future::join_all(lost().map(|node| cluster.crash(node))).await;
    let survivor = |node: usize| &clients[if node.is_multiple_of(ZONES) { node.abs_diff(1) } else { node }];
    let checks = (0..plan.nodes)
        .map(|node| wait("service without a zone", async move || check_all(node, survivor(node)).await));
    let took = try_join_all(checks).await?.into_iter().max().unwrap_or_default();
    println!(
        "survived   the loss of {} nodes: all keys were read and written within {took:.1?}",
        lost().count()
    );
    Ok(())
}

/// Each `ractor_cluster` session is notified of every actor that starts or ends in its process, which here runs all nodes. Open sessions
/// need none of these events, and with a hundred nodes their number exhausts the memory.
async fn unsubscribe_sessions() {
    for _ in 0..50 {
        sleep(Duration::from_millis(10)).await;
        pid_registry::get_all_pids().iter().for_each(|actor| pid_registry::demonitor(actor.get_id()));
    }
}

/// Repeats a check until it passes, and returns how long that took.
async fn wait<E: Display>(what: &str, check: impl AsyncFn() -> Result<(), E>) -> Result<Duration, String> {
    let start = Instant::now();
    while let Err(why) = check().await {
        if start.elapsed() > WAIT_MAX {
            return Err(format!("{what}: not within {WAIT_MAX:?}: {why}"));
        }
        tracing::info!(what, %why, elapsed = ?start.elapsed(), "waiting");
        sleep(Duration::from_secs(1)).await;
    }
    Ok(start.elapsed())
}

fn check_balance(report: &LayoutReport, plan: &Plan) -> Result<(), String> {
    let zone = |id| report.nodes.iter().find(|node| node.id == id && node.is_up).map(|node| &node.zone);
    let is_spread =
        |replicas: &[_]| replicas.iter().filter_map(|id| zone(*id)).collect::<BTreeSet<_>>().len() == ZONES;
    let spread = report.partitions.iter().filter(|partition| is_spread(&partition.replicas)).count();
    let (moving, planned) = (report.moves.len(), report.planned.len());
    if spread != plan.partitions as usize || moving + planned > 0 {
        return Err(format!(
            "{spread} partitions are in all zones, {moving} are moving, {planned} moves are planned"
        ));
    }

    // Each zone has one replica of every partition, whatever its number of nodes.
    for node in &report.nodes {
        let mean = spread / report.nodes.iter().filter(|other| other.zone == node.zone).count();
        if node.replicas.abs_diff(mean) * 100 > mean * 15 {
            return Err(format!(
                "{} has {} replicas, and the mean of its zone is {mean}",
                node.id, node.replicas
            ));
        }
    }
    Ok(())
}

fn check_leaders(report: &LayoutReport) -> Result<(), String> {
    let leads: BTreeSet<usize> = report.nodes.iter().map(|node| node.leads).collect();
    let is_even = leads.iter().all(|count| count.abs_diff(PARTITIONS_PER_NODE as usize) <= 1);
    if is_even { Ok(()) } else { Err(format!("nodes lead {leads:?} groups")) }
}

fn key(node: usize, number: u32) -> String {
    format!("{node}/{number}")
}

async fn put_all((node, client): (usize, &Client)) -> Result<(), Error> {
    let put = async |number: u32| {
        sleep(WINDOW * number / PUTS + Duration::from_millis(node as u64 % 20)).await;
        client.put(key(node, number), key(node, number)).await
    };
    try_join_all((0..PUTS).map(put)).await.map(drop)
}

/// Reads the keys that were put through a node, and writes each again.
async fn check_all(node: usize, client: &Client) -> Result<(), String> {
    for number in 0..PUTS {
        let key = key(node, number);
        let found = client.get(&key).await.map_err(|error| error.to_string())?;
        if found.is_none_or(|found| found.value != key) {
            return Err(format!("{key} is lost"));
        }
        client.put(&key, key.clone()).await.map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Counts over one `WINDOW`.
struct Traffic {
    messages: f64,
    system_messages: f64,
    system_entries: f64,
}

impl Traffic {
    async fn during(
        cluster: &Cluster,
        client: &Client,
        board: &Board,
        work: impl Future<Output = Result<(), Error>>,
    ) -> turmoil::Result<Self> {
        let leader = cluster.leader_of(0).await.ok_or("the system group has no leader")?;
        let runtime = cluster.host(leader).runtime().ok_or("the system leader has not started")?;
        let count = async || -> Result<[u64; 3], Error> {
            let (all, system) = (board.coverage.messages(None), board.coverage.messages(Some(runtime)));
            Ok([all, system, client.cluster_status().await?.partitions[0].applied])
        };

        let (start, before) = (Instant::now(), count().await?);
        work.await?;
        sleep_until(start + WINDOW).await;
        let after = count().await?;
        let [messages, system_messages, system_entries] =
            [0, 1, 2].map(|nth| (after[nth] - before[nth]) as f64);
        Ok(Self { messages, system_messages, system_entries })
    }
}

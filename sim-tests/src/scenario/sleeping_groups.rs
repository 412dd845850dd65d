//! An idle cluster with many partitions falls asleep. It must then be silent, keep its leaders, and still expire values. A node is cut off
//! while its groups sleep, and later one crashes: the partitions that receive requests must fail over within a second.
//!
//! Finds `waking-renews-lease`: the node that was cut off serves a value that its successor has overwritten.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::workload::Board;
use futures_util::future::try_join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::Client;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "sleeping_groups",
    about: "idle groups send nothing, expire their values, and fail over when a node is cut off or crashes",
    plan: |seed| Plan {
        partitions: PARTITIONS,
        settings: vec![Settings::shipped().with_sleep_after_ms(2_000)],
        workloads: Vec::new(),
        ..Plan::calm(seed, NODES)
    },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

/// Enough for sleeping partitions to rest, and for the router to publish in batches.
const PARTITIONS: u32 = 90;

/// Enough for each node to lead some of them.
const KEYS: usize = 16;

/// How long the replicas may take to fall asleep.
const ASLEEP_MAX: Duration = Duration::from_secs(30);

/// The time over which messages and ticks are counted.
const WINDOW: Duration = Duration::from_secs(4);

/// Messages per second that a sleeping cluster may send. Awake, its partitions' heartbeats and responses alone are 1,440.
const MESSAGES_MAX: u64 = 300;

/// The same for ticks, of which it has 270 while awake.
const TICKS_MAX: u64 = 90;

/// Long enough for the partitions to fall asleep before their values expire.
const TTL: Duration = Duration::from_secs(6);

/// From a failure to the last write. Missed heartbeats take up to 0.6 s of it if the node is cut off.
const FAILOVER_MAX: Duration = Duration::from_secs(1);

/// How long a client waits for one attempt.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(150);

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    let clients = (0..NODES).map(|node| cluster.client(node, plan.seed.wrapping_add(node as u64)));
    let clients: Vec<Client> = clients.collect::<Result<_, _>>()?;
    let keys: Vec<String> = (0..KEYS).map(|nth| format!("sleeper-{nth}")).collect();
    try_join_all(keys.iter().map(|key| clients[0].put(key, "first"))).await?;

    until_asleep(&board).await?;
    check_silence(&board).await?;
    check_expiry(&clients[0], &keys, &board).await?;

    // Timestamps stay available, so that only the partitions' own failover counts.
    let oracle = cluster.leader_of(0).await.ok_or("the system group has no leader")?;
    let lost = (oracle + 1) % NODES;
    let [writer, reader] = [oracle, lost].map(|node| clients[node].with_timeout(REQUEST_TIMEOUT));
    until_asleep(&board).await?;
    cluster.isolate(lost);
    let failed = Instant::now();
    let overwrite = async |key: &String| -> Result<(), String> {
        put_within(&writer, key, "second", failed).await?;
        match reader.get(key).await {
            Ok(found) if found.as_ref().is_none_or(|found| found.value != "second") => {
                Err(format!("a stale read of {key}: {found:?}"))
            }
            _ => Ok(()),
        }
    };
    try_join_all(keys.iter().map(overwrite)).await?;
    cluster.heal(lost);
    liveness.whole("after the isolation").await?;

    until_asleep(&board).await?;
    let failed = Instant::now();
    cluster.kill(lost).await;
    try_join_all(keys.iter().map(|key| put_within(&writer, key, "third", failed))).await?;
    sleep(WINDOW * 2).await;
    check_silence(&board).await?;
    cluster.host(lost).set_killed(false);
    liveness.whole("after the restart").await?;
    liveness.ends_well().await
}

/// Waits for several seconds in which no replica falls asleep or wakes.
async fn until_asleep(board: &Board) -> Result<(), String> {
    let changes =
        || ["trandb_raft_sleeps_total", "trandb_raft_wakeups_total"].map(|name| board.coverage.sum(name));
    let start = Instant::now();
    while start.elapsed() < ASLEEP_MAX {
        let before = changes();
        sleep(WINDOW).await;
        let [sleeps, wakeups] = changes();
        if [sleeps, wakeups] == before && sleeps - wakeups >= u64::from(PARTITIONS) * NODES as u64 {
            return Ok(());
        }
    }
    Err(format!("the replicas did not fall asleep: {:?} sleeps and wake-ups", changes()))
}

async fn check_silence(board: &Board) -> Result<(), String> {
    let sum = |name| board.coverage.sum(name);
    let counts = || {
        [
            board.coverage.messages(None),
            sum("trandb_partition_ticks_total"),
            sum("trandb_raft_elections_total"),
        ]
    };
    let before = counts();
    sleep(WINDOW).await;
    let after = counts();

    let [messages, ticks, elections] = [0, 1, 2].map(|nth| after[nth] - before[nth]);
    if messages > MESSAGES_MAX * WINDOW.as_secs() || ticks > TICKS_MAX * WINDOW.as_secs() || elections > 0 {
        return Err(format!(
            "an idle cluster had {messages} messages, {ticks} ticks and {elections} elections in {WINDOW:?}"
        ));
    }
    Ok(())
}

/// Values must expire through the log even if they are never read.
async fn check_expiry(client: &Client, keys: &[String], board: &Board) -> turmoil::Result {
    let stored = async || -> Result<u64, trandb_client::Error> {
        let partitions = client.cluster_status().await?.partitions;
        Ok(partitions.iter().filter_map(|partition| partition.load).map(|load| load.keys).sum())
    };
    let (before, elections) = (stored().await?, board.coverage.sum("trandb_raft_elections_total"));
    try_join_all(keys.iter().map(|key| client.put_for(format!("{key}-brief"), "brief", TTL))).await?;
    sleep(TTL + WINDOW).await;

    let after = stored().await?;
    if after != before {
        return Err(
            format!("sleeping partitions have {after} keys instead of {before} after their expiry").into()
        );
    }
    if board.coverage.sum("trandb_raft_elections_total") != elections {
        return Err("waking has caused an election".into());
    }
    Ok(())
}

async fn put_within(client: &Client, key: &str, value: &'static str, failed: Instant) -> Result<(), String> {
    loop {
        let result = client.put(key, value).await;
        if failed.elapsed() > FAILOVER_MAX {
            return Err(format!("{key} was not written within {FAILOVER_MAX:?} of the failure: {result:?}"));
        }
        if result.is_ok() {
            return Ok(());
        }
        sleep(Duration::from_millis(10)).await;
    }
}

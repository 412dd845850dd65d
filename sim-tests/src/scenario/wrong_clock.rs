//! The system leader's clock is a day off and then corrected, and the leader is restarted several times. No value expires early.
//!
//! Finds `trust-own-clock`, where timestamps follow the leader's clock alone, and `skip-window`, where a new leader issues the end of
//! its predecessor's window before that time has come.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::workload::Board;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::{Client, Timestamp};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "wrong_clock",
    about: "the system leader's clock is a day off, and leaders restart: timestamps keep pace with real time",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const NODES: usize = 3;

const DAY_MS: i64 = 86_400_000;

/// How long each fault is observed.
const OBSERVED: Duration = Duration::from_millis(1_200);

/// By how much timestamps may gain on real time: a round trip, within which nodes read each other's clocks.
const GAIN_MAX: Duration = Duration::from_millis(30);

fn plan(seed: u64) -> Plan {
    // With these leases, an election is over before the window of timestamps is.
    Plan { settings: vec![Settings::with_raft((50, 100, 150))], ..Plan::calm(seed, NODES) }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    let client = cluster.client(0, plan.seed)?;
    let began = Instant::now();
    let first = client.put_for("lasts", "an hour", Duration::from_secs(3600)).await?.version;

    for jump_ms in [-DAY_MS, DAY_MS] {
        let leader = cluster.leader_of(0).await.ok_or("the system group has no leader")?;
        let witness = cluster.client((leader + 1) % NODES, plan.seed)?;
        cluster.host(leader).clock().jump(jump_ms);
        keeps_pace(&witness, first, began).await?;
        let details = cluster.client(leader, plan.seed)?.cluster_status().await?.health.details;
        if !details.iter().any(|detail| detail.contains("the clock of")) {
            return Err(format!("the node does not report its wrong clock: {details:?}").into());
        }
        cluster.host(leader).clock().jump(-jump_ms);
        keeps_pace(&witness, first, began).await?;

        // It comes back with a wrong clock.
        cluster.crash(leader).await;
        cluster.host(leader).clock().jump(jump_ms);
        keeps_pace(&witness, first, began).await?;
        cluster.bounce(leader).await;
        keeps_pace(&witness, first, began).await?;
        cluster.host(leader).clock().jump(-jump_ms);
        liveness.whole("after the restart").await?;
    }

    client.get("lasts").await?.ok_or("a value with a TTL of an hour has expired")?;
    liveness.ends_well().await
}

/// Writes for a while. No version may be further from `first` than the real time since that was requested.
async fn keeps_pace(client: &Client, first: Timestamp, began: Instant) -> turmoil::Result {
    let (client, until) = (client.with_timeout(Duration::from_millis(300)), Instant::now() + OBSERVED);
    while Instant::now() < until {
        if let Ok(written) = client.put("now", "").await {
            let advanced = Duration::from_millis(written.version.millis().saturating_sub(first.millis()));
            if advanced > began.elapsed() + GAIN_MAX {
                return Err(format!("timestamps advanced by {advanced:?} in {:?}", began.elapsed()).into());
            }
        }
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

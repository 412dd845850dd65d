//! A follower needs an entry that has left the memory of the other nodes, and is damaged in their logs. It catches up from a snapshot. The
//! leader that has met the damage retires that segment, so that it can restart.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::corruption::flip_bit_of;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::workload::{Board, places};
use bytes::Bytes;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_runtime::disk::Disk;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "damaged_entry",
    about: "a follower needs an entry that is damaged in the leader's log",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 3;

/// The value of the entry that is damaged.
const MARK: &[u8] = b"this entry will be damaged";

/// Later values, which together exceed the entries that a group keeps in memory, but not a segment.
const FILLERS: usize = 12;
const FILLER_BYTES: usize = 400 << 10;

/// How long the damaged segment may remain. A sent snapshot pins the log for a while.
const RETIRED_MAX: Duration = Duration::from_secs(45);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

fn plan(seed: u64) -> Plan {
    Plan {
        settings: vec![Settings::shipped()],
        sync_max: Duration::from_millis(4),
        workloads: places(&["register"]),
        clients: 1,
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    liveness.whole("after forming").await?;
    let follower = 1 + plan.seed as usize % (NODES - 1);
    cluster.crash(follower).await;

    let client = cluster.client(0, plan.seed)?;
    let fillers = (0..FILLERS).map(|nth| Bytes::from(vec![nth as u8; FILLER_BYTES]));
    for value in std::iter::once(Bytes::from_static(MARK)).chain(fillers) {
        while client.put("large", value.clone()).await.is_err() {
            sleep(POLL_INTERVAL).await;
        }
    }
    let mut damaged = Vec::new();
    for node in (0..NODES).filter(|&node| node != follower) {
        let segment = flip_bit_of(&cluster.host(node).disk(), MARK)?;
        damaged.push((node, segment.ok_or("the entry is not in the log")?));
    }

    cluster.bounce(follower).await;
    liveness.whole("after the follower is back").await?;

    let deadline = Instant::now() + RETIRED_MAX;
    let leader = loop {
        let retired = damaged
            .iter()
            .find(|(node, segment)| cluster.host(*node).disk().exists(segment).is_ok_and(|is| !is));
        match retired {
            Some((node, _)) => break *node,
            None if Instant::now() >= deadline => return Err("the damaged segment is not retired".into()),
            None => sleep(POLL_INTERVAL).await,
        }
    };
    cluster.crash(leader).await;
    cluster.bounce(leader).await;
    liveness.ends_well().await
}

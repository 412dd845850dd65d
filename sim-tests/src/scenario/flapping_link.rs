//! In a two-node cluster, the leader of both groups fails with an entry that only the other node has. After its restart, the link between
//! them breaks repeatedly.
//!
//! Finds `stand-when-down`, where a replica that has lost its leader campaigns only while the link to it is down, and mistakes a restored
//! link for a restored leader. With two voters it needs the other's vote, so no leader is elected while the link breaks more than once per
//! election timeout. A replica must campaign until it hears from a leader, and retry as soon as a link is up.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::workload::{Board, places};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::sleep;
use trandb_runtime::disk::Call;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "flapping_link",
    about: "one of two nodes fails, and their link breaks again and again when it is back",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// Nodes of this scenario.
const NODES: usize = 2;

/// The number of leader failures.
const ROUNDS: usize = 3;

/// How long the workload runs undisturbed before each failure.
const CALM: Duration = Duration::from_secs(2);

/// How long the failed node is down: more than two leases.
const DOWNTIME: Duration = Duration::from_secs(4);

/// How long each cut lasts: just long enough for the link to time out.
const CUT: Duration = Duration::from_millis(230);

/// How long the link is up between cuts: many round trips, but less than an election timeout.
const LINK_UP_MS: std::ops::Range<u64> = 300..800;

/// The maximum number of cuts before a write must succeed.
const CUTS_MAX: usize = 15;

/// How long a write may take.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

fn plan(seed: u64) -> Plan {
    Plan {
        partitions: 1,
        settings: vec![Settings::with_raft((100, 1_200, 1_500)).with_peer_heartbeat_ms(50)],
        sync_max: Duration::from_millis(4),
        workloads: places(&["register"]),
        ..Plan::calm(seed, NODES)
    }
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    let mut random = StdRng::seed_from_u64(!plan.seed);
    liveness.whole("after forming").await?;
    for _ in 0..ROUNDS {
        sleep(CALM).await;
        let Some(leader) = cluster.leader_of(1).await else { continue };
        cluster.host(leader).disk().fail_call_after(Call::Write, 0);
        cluster.fails_and_restarts(leader, DOWNTIME).await;
        let flapping = async {
            for _ in 0..CUTS_MAX {
                cluster.part(0, 1);
                sleep(CUT).await;
                cluster.heal_all();
                sleep(Duration::from_millis(random.random_range(LINK_UP_MS))).await;
            }
        };
        let successor = cluster.client((leader + 1) % NODES, plan.seed)?.with_timeout(REQUEST_TIMEOUT);
        let serves = async { while successor.put("flicker", "").await.is_err() {} };
        tokio::select! {
            biased;
            () = serves => {}
            () = flapping => return Err("no leader was elected while the link was flapping".into()),
        }
        cluster.heal_all();
        liveness.whole("with the link back").await?;
    }
    liveness.ends_well().await
}

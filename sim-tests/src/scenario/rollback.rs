//! All nodes of a primary go back to earlier copies of their disks, between ordinary crashes.
//!
//! Cursors from before the copy must remain valid, and those of the abandoned history must be refused. The standby must continue if it was
//! cut off before the copy, and must otherwise apply nothing of the new history. Finds `timelines-ignored`.
//!
//! The primary is the second cluster, because the invariants forbid that the first one loses log entries.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::host::NATIVE_PORT;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::Board;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::ops::Range;
use std::time::Duration;
use tokio::time::sleep;
use trandb_client::{Client, Error, Timestamp};
use trandb_cluster::jobs::{JobRequest, JobSpec, Primary};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "rollback",
    about: "a primary goes back to a copy of its disks, and refuses the positions of the abandoned history",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const STANDBY: Range<usize> = 0..3;
const PAUSE: Duration = Duration::from_millis(50);

/// How long a standby is watched for changes that it must not apply. It exceeds the time to reconnect.
const OBSERVED: Duration = Duration::from_secs(5);

fn plan(seed: u64) -> Plan {
    let primaries = if seed.is_multiple_of(3) { 1 } else { 3 };
    Plan {
        uninvited: primaries,
        has_second_cluster: true,
        partitions: 2,
        sync_max: Duration::from_millis(4),
        workloads: Vec::new(),
        clients: 1,
        ..Plan::calm(seed, STANDBY.end + primaries)
    }
}

struct Run {
    cluster: Cluster,
    clients: Vec<Client>,
    primary: Range<usize>,
    random: StdRng,
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    let client = |node| cluster.client(node, plan.seed + node as u64);
    let clients = (0..plan.nodes).map(client).collect::<Result<_, _>>()?;
    let (primary, random) = (STANDBY.end..plan.nodes, StdRng::seed_from_u64(!plan.seed));
    let mut run = Run { cluster, clients, primary: primary.clone(), random };
    let is_cut_off = plan.seed.is_multiple_of(2);

    run.start_standby().await;
    let mut valid = run.write("shared").await;
    run.wait_for_standby("shared").await;
    if is_cut_off {
        primary.clone().for_each(|node| STANDBY.for_each(|other| run.cluster.part(node, other)));
    }
    run.crash_primary().await;
    let copies: Vec<_> = primary.clone().map(|node| run.cluster.host(node).copy_disk()).collect();
    run.boot_primary().await;
    let abandoned = run.write("abandoned").await;
    if !is_cut_off {
        run.wait_for_standby("abandoned").await;
    }

    run.crash_primary().await;
    primary.clone().zip(copies).for_each(|(node, copy)| run.cluster.host(node).put_back(copy));
    run.boot_primary().await;
    run.cluster.heal_all();
    valid.extend(run.write("new").await);

    for (nodes, cursors, expected) in
        [(primary.clone(), &valid, true), (primary, &abandoned, false), (STANDBY, &valid, false)]
    {
        for &cursor in cursors {
            if run.accepts(nodes.clone(), cursor).await? != expected {
                let verb = if expected { "refuse" } else { "accept" };
                return Err(format!("the nodes {nodes:?} {verb} the cursor {cursor}").into());
            }
        }
    }
    if is_cut_off {
        run.wait_for_standby("new").await;
    } else {
        sleep(OBSERVED).await;
        if run.standby_has("new").await {
            return Err("the standby has applied writes of two histories".into());
        }
    }
    board.stop();
    liveness.whole("at the end").await
}

impl Run {
    /// Repeats a request through any of these nodes until it succeeds. The plan's time limit ends a run in which it never does.
    async fn retry<T>(&mut self, nodes: Range<usize>, ask: impl AsyncFn(&Client) -> Result<T, Error>) -> T {
        loop {
            match ask(&self.clients[self.random.random_range(nodes.clone())]).await {
                Ok(answer) => return answer,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    async fn start_standby(&mut self) {
        let names = &self.cluster.names()[self.primary.clone()];
        let addresses: Vec<_> = names.iter().map(|name| format!("{name}:{NATIVE_PORT}")).collect();
        self.retry(self.primary.clone(), async |client| client.put("copied", "").await).await;
        let spec =
            JobSpec::Standby(Primary { addresses: addresses.join(","), tls_dir: None, credentials: None });
        let submit =
            || JobRequest::Submit { token: 7, spec: Box::new(spec.clone()), allows_plaintext: false };
        self.retry(STANDBY, async |client| client.job(submit()).await).await;
        self.wait_for_standby("copied").await;
    }

    /// Writes through crashes of single nodes and idle periods, the last time to `key`. Returns the versions.
    async fn write(&mut self, key: &'static str) -> Vec<Timestamp> {
        let mut versions = Vec::new();
        for key in ["other", "other", "other", key] {
            if self.random.random_range(0..2) == 0 {
                let node = self.random.random_range(self.primary.clone());
                self.cluster.crash(node).await;
                sleep(Duration::from_millis(self.random.random_range(0..1_500))).await;
                self.cluster.bounce(node).await;
            }
            sleep(Duration::from_millis(self.random.random_range(0..900))).await;
            let written = self.retry(self.primary.clone(), async |client| client.put(key, "").await).await;
            versions.push(written.version);
        }
        versions
    }

    async fn crash_primary(&self) {
        for node in self.primary.clone() {
            self.cluster.crash(node).await;
        }
    }

    async fn boot_primary(&self) {
        for node in self.primary.clone() {
            self.cluster.bounce(node).await;
        }
    }

    async fn standby_has(&mut self, key: &'static str) -> bool {
        self.retry(STANDBY, async |client| client.get(key).await).await.is_some()
    }

    async fn wait_for_standby(&mut self, key: &'static str) {
        while !self.standby_has(key).await {
            sleep(PAUSE).await;
        }
    }

    async fn accepts(&mut self, nodes: Range<usize>, cursor: Timestamp) -> turmoil::Result<bool> {
        let answer = self
            .retry(nodes, async |client| match client.watch("").after(cursor).next().await {
                Err(error) if error.is_retryable() => Err(error),
                answer => Ok(answer),
            })
            .await;
        match answer {
            Ok(_) => Ok(true),
            Err(error) if error.message.contains("read the data again") => Ok(false),
            Err(error) => Err(format!("the feed failed at {cursor}: {error}").into()),
        }
    }
}

//! Two clusters exchange roles several times while clients write to both, with a fault at one step of each switchover.
//!
//! After a switchover the old primary must be a standby. At the end both clusters must have the same data, with every acknowledged write.
//! A write that the wrong cluster accepted is missing from the other one.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::host::NATIVE_PORT;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::Board;
use bytes::Bytes;
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use tokio::time::sleep;
use trandb_client::{Batch, Client, Error, ErrorCode, ScanRequest};
use trandb_cluster::jobs::{JobRequest, JobResponse, JobSpec, JobState, JobView, Primary};
use trandb_cluster::switchover::{Awaited, FENCE_MS, PromotionRequest};
use trandb_runtime::fault::{InjectedFault, SWITCHOVER_STEPS, choose, is_chosen};

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "switchover",
    about: "a primary and its standby exchange roles, with crashes and broken links at every step",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const PRIMARY_NODES: usize = 3;
const PREFIX: &str = "switch/";
const ROUNDS: usize = 3;
const PAUSE: Duration = Duration::from_millis(50);

/// How long a fault lasts: from less than an election to more than a request's timeout, and more than the fence.
const DURATIONS_MS: [u64; 5] = [2_500, 300, 7_000, 1_200, FENCE_MS + 2_000];

/// Gives the script time to inject its fault.
const LINGER: InjectedFault = InjectedFault::Slow(Duration::from_millis(40));

#[derive(Debug, Clone, Copy)]
enum Fault {
    PartClusters,
    HoldPrimaryNode,
    CrashStandby,
    CrashPrimary,
    CrashJobNode,
    CrashPrimaryNode,
    Abandon,
    AbandonAtPrimary,
    CrashBoth,
}

const FAULTS: [Fault; 9] = [
    Fault::PartClusters,
    Fault::HoldPrimaryNode,
    Fault::CrashStandby,
    Fault::CrashPrimary,
    Fault::CrashJobNode,
    Fault::CrashPrimaryNode,
    Fault::Abandon,
    Fault::AbandonAtPrimary,
    Fault::CrashBoth,
];

fn plan(seed: u64) -> Plan {
    let standbys = if seed.is_multiple_of(4) { 1 } else { 3 };
    Plan {
        uninvited: standbys,
        has_second_cluster: true,
        partitions: 3,
        sync_max: Duration::from_millis(4),
        workloads: Vec::new(),
        clients: 1,
        ..Plan::calm(seed, PRIMARY_NODES + standbys)
    }
}

/// The nodes of each cluster.
#[derive(Debug, Clone)]
struct Sides {
    primary: Range<usize>,
    standby: Range<usize>,
}

struct Run {
    cluster: Cluster,
    clients: Vec<Client>,
    random: RefCell<StdRng>,
    is_writing: Cell<bool>,
    last_token: Cell<u128>,
    acknowledged: RefCell<BTreeSet<Bytes>>,
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    let client = |node| cluster.client(node, plan.seed + node as u64);
    let run = Run {
        cluster: cluster.clone(),
        clients: (0..plan.nodes).map(client).collect::<Result<_, _>>()?,
        random: RefCell::new(StdRng::seed_from_u64(!plan.seed)),
        is_writing: Cell::new(true),
        last_token: Cell::new(0),
        acknowledged: RefCell::default(),
    };

    let sides = run.start_standby().await;
    let operate = async {
        let sides = run.operate(sides, plan.seed as usize).await;
        run.is_writing.set(false);
        sides
    };
    let (sides, _) = tokio::join!(biased; operate, join_all((0..plan.nodes).map(|node| run.write(node))));
    run.check(&sides?).await?;
    board.stop();
    liveness.whole("at the end").await
}

impl Run {
    fn draw(&self, range: Range<usize>) -> usize {
        self.random.borrow_mut().random_range(range)
    }

    fn token(&self) -> u128 {
        self.last_token.set(self.last_token.get() + 1);
        self.last_token.get()
    }

    /// Repeats a request through any of these nodes until it succeeds. The plan's time limit ends a run in which it never does.
    async fn retry<T>(&self, nodes: &Range<usize>, ask: impl AsyncFn(&Client) -> Result<T, Error>) -> T {
        loop {
            match ask(&self.clients[self.draw(nodes.clone())]).await {
                Ok(answer) => return answer,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    async fn job(&self, nodes: &Range<usize>, request: JobRequest) -> JobView {
        self.retry(nodes, async |client| match client.job(request.clone()).await? {
            JobResponse::Job(job) => Ok(job),
            other => Err(Error::internal(format!("{other:?}"))),
        })
        .await
    }

    async fn start_standby(&self) -> Sides {
        let sides = Sides { primary: 0..PRIMARY_NODES, standby: PRIMARY_NODES..self.clients.len() };
        let names = &self.cluster.names()[sides.primary.clone()];
        let addresses: Vec<_> = names.iter().map(|name| format!("{name}:{NATIVE_PORT}")).collect();
        let primary = Primary { addresses: addresses.join(","), tls_dir: None, credentials: None };
        let (token, spec) = (self.token(), Box::new(JobSpec::Standby(primary)));
        self.job(&sides.standby, JobRequest::Submit { token, spec, allows_plaintext: false }).await;
        while !self.job(&sides.standby, JobRequest::Status(token)).await.is_published {
            sleep(PAUSE).await;
        }
        sides
    }

    /// Writes new keys through one node, whatever its cluster's role: single ones, and transactions over several partitions.
    async fn write(&self, node: usize) {
        let (client, mut number) = (&self.clients[node], 0);
        while self.is_writing.get() {
            number += 1;
            let keys: Vec<Bytes> =
                (0..self.draw(1..4)).map(|part| format!("{PREFIX}{node}.{number}.{part}").into()).collect();
            let is_written = match &keys[..] {
                [key] => client.put(key, "v").await.is_ok(),
                _ => client
                    .batch(keys.iter().fold(Batch::new(), |batch, key| batch.put(key, "v")))
                    .await
                    .is_ok(),
            };
            if is_written {
                self.acknowledged.borrow_mut().extend(keys);
            }
            sleep(Duration::from_millis(self.draw(0..150) as u64)).await;
        }
    }

    /// Any 27 consecutive seeds go through all pairs of a step and a fault.
    async fn operate(&self, mut sides: Sides, seed: usize) -> turmoil::Result<Sides> {
        for round in 0..ROUNDS {
            let pair = seed.wrapping_mul(ROUNDS).wrapping_add(round);
            let step = SWITCHOVER_STEPS[pair % SWITCHOVER_STEPS.len()];
            let fault = FAULTS[pair / SWITCHOVER_STEPS.len() % FAULTS.len()];
            let lasts = Duration::from_millis(DURATIONS_MS[pair % DURATIONS_MS.len()]);
            sleep(Duration::from_millis(self.draw(200..700) as u64)).await;
            tracing::info!(step, ?fault, "switchover");

            choose(None, step, LINGER);
            let job = self.begin(&sides).await;
            let reached = async {
                while is_chosen(step) {
                    sleep(Duration::from_millis(2)).await;
                }
            };
            tokio::select! {
                biased;
                () = reached => {}
                () = self.complete(&sides) => return Err(format!("the switchover skipped {step}").into()),
            }
            self.inject(fault, lasts, &sides, &job).await;
            self.complete(&sides).await;

            sides = Sides { primary: sides.standby, standby: sides.primary };
            if !self.is_standby(&sides.standby).await {
                return Err(format!("the old primary is no standby after {fault:?} at {step}").into());
            }
        }
        Ok(sides)
    }

    async fn begin(&self, sides: &Sides) -> JobView {
        let request = PromotionRequest::Switchover(self.token(), Box::default());
        self.job(&sides.standby, JobRequest::Promotion(request)).await
    }

    /// Repeats the command until it succeeds.
    async fn complete(&self, sides: &Sides) {
        let status = JobRequest::Promotion(PromotionRequest::Status(Awaited::Switchover));
        loop {
            match self.job(&sides.standby, status.clone()).await.state {
                JobState::Succeeded => return,
                JobState::Failed => drop(self.begin(sides).await),
                _ => {}
            }
            sleep(PAUSE).await;
        }
    }

    /// A node that lags behind its system group may deny it for a moment.
    async fn is_standby(&self, nodes: &Range<usize>) -> bool {
        for _ in 0..100 {
            let ask = async |client: &Client| match client.job(JobRequest::Standby).await {
                Err(error) if error.code == ErrorCode::NotFound => Ok(false),
                result => result.map(|_| true),
            };
            if self.retry(nodes, ask).await {
                return true;
            }
            sleep(PAUSE).await;
        }
        false
    }

    async fn inject(&self, fault: Fault, lasts: Duration, sides: &Sides, job: &JobView) {
        let (cluster, Sides { primary, standby }) = (&self.cluster, sides.clone());
        let crashed: Vec<usize> = match fault {
            Fault::CrashStandby => standby.collect(),
            Fault::CrashPrimary => primary.collect(),
            Fault::CrashBoth => primary.chain(standby).collect(),
            Fault::CrashJobNode => standby.filter(|node| cluster.host(*node).member() == job.node).collect(),
            Fault::CrashPrimaryNode => vec![self.draw(primary)],
            Fault::PartClusters => {
                primary.for_each(|node| standby.clone().for_each(|other| cluster.part(node, other)));
                sleep(lasts).await;
                return cluster.heal_all();
            }
            Fault::HoldPrimaryNode => {
                let node = self.draw(primary);
                cluster.hold(node);
                sleep(lasts.min(Duration::from_secs(7))).await;
                return cluster.release(node);
            }
            Fault::Abandon | Fault::AbandonAtPrimary => {
                let node = self.draw(if matches!(fault, Fault::Abandon) { standby } else { primary });
                // It may come too early or too late.
                return drop(self.clients[node].job(JobRequest::Promotion(PromotionRequest::Abandon)).await);
            }
        };

        for node in &crashed {
            cluster.crash(*node).await;
        }
        sleep(lasts).await;
        for node in crashed {
            cluster.bounce(node).await;
        }
    }

    async fn keys(&self, nodes: &Range<usize>) -> BTreeSet<Bytes> {
        let read = async |client: &Client| {
            let mut scan = ScanRequest { prefix: PREFIX.into(), ..ScanRequest::default() };
            let mut keys = BTreeSet::new();
            loop {
                let page = client.scan(scan.clone()).await?;
                keys.extend(page.entries.into_iter().map(|entry| entry.key));
                scan.cursor = page.cursor;
                if scan.cursor.is_none() {
                    return Ok::<_, Error>(keys);
                }
            }
        };
        self.retry(nodes, read).await
    }

    async fn check(&self, sides: &Sides) -> turmoil::Result {
        // Writes whose outcome is unknown may still arrive.
        sleep(Duration::from_secs(2)).await;
        self.retry(&sides.primary, async |client| client.put("end", "v").await).await;
        while self.retry(&sides.standby, async |client| client.get("end").await).await.is_none() {
            sleep(PAUSE).await;
        }

        let (primary, standby) = (self.keys(&sides.primary).await, self.keys(&sides.standby).await);
        let acknowledged = self.acknowledged.take();
        if acknowledged.len() < 20 {
            return Err(format!("only {} keys were acknowledged", acknowledged.len()).into());
        }
        if let Some(key) = acknowledged.difference(&primary).next() {
            return Err(format!("the primary lacks the acknowledged key {key:?}").into());
        }
        match primary.symmetric_difference(&standby).next() {
            Some(key) => Err(format!("only one of the clusters has {key:?}").into()),
            None => Ok(()),
        }
    }
}

//! A change feed and a standby cluster follow a primary while nodes of both clusters crash or are cut off.
//!
//! The feed must contain every acknowledged transaction whole and in order, and replaying it must give the stored state. Every snapshot of
//! the standby, before and after its promotion, must be the state after some prefix of the feed.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::host::NATIVE_PORT;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::Board;
use bytes::Bytes;
use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::sleep;
use trandb_client::{Batch, Client, Error, ErrorCode, Page, ScanRequest, Timestamp, WatchEvent};
use trandb_cluster::jobs::{JobRequest, JobResponse, JobSpec, JobState, JobView, Primary};
use trandb_cluster::switchover::PromotionRequest;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "standby",
    about: "a change feed and a standby cluster follow a primary through crashes, and the standby is promoted",
    plan,
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

const PRIMARY_NODES: usize = 3;
const PREFIX: &str = "feed/";
const KEYS: u32 = 16;
const FAULTS: usize = 4;
const TOKEN: u128 = 7;
const PAUSE: Duration = Duration::from_millis(50);

type State = BTreeMap<Bytes, Bytes>;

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

/// The clients of all nodes, the primary's first, and their observations.
struct Run {
    clients: Vec<Client>,
    random: RefCell<StdRng>,
    is_writing: Cell<bool>,
    /// The puts of each acknowledged transaction.
    acknowledged: RefCell<BTreeMap<Timestamp, State>>,
    events: RefCell<Vec<WatchEvent>>,
    snapshots: RefCell<BTreeSet<State>>,
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board.clone())?;
    liveness.whole("after forming").await?;
    let client = |node| cluster.client(node, plan.seed + node as u64);
    let run = Run {
        clients: (0..plan.nodes).map(client).collect::<Result<_, _>>()?,
        random: RefCell::new(StdRng::seed_from_u64(!plan.seed)),
        is_writing: Cell::new(true),
        acknowledged: RefCell::default(),
        events: RefCell::default(),
        snapshots: RefCell::default(),
    };
    let start = run.scan(0..PRIMARY_NODES).await.at;

    let is_planned = plan.seed.is_multiple_of(2);
    let (promoted, stored) = tokio::select! {
        biased;
        ended = run.follow(start) => return ended,
        ended = run.operate(&cluster, is_planned) => ended?,
    };
    run.check(&stored, &promoted, is_planned)?;
    board.stop();
    liveness.whole("at the end").await
}

fn state_of(page: &Page) -> State {
    page.entries.iter().map(|entry| (entry.key.clone(), entry.value.clone())).collect()
}

impl Run {
    fn draw(&self, range: std::ops::Range<usize>) -> usize {
        self.random.borrow_mut().random_range(range)
    }

    fn standby_nodes(&self) -> std::ops::Range<usize> {
        PRIMARY_NODES..self.clients.len()
    }

    /// Repeats a request through any of these nodes until it succeeds. The plan's time limit ends a run in which it never does.
    async fn retry<T>(
        &self,
        nodes: std::ops::Range<usize>,
        ask: impl AsyncFn(&Client) -> Result<T, Error>,
    ) -> T {
        loop {
            match ask(&self.clients[self.draw(nodes.clone())]).await {
                Ok(answer) => return answer,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    async fn scan(&self, nodes: std::ops::Range<usize>) -> Page {
        let scan = || ScanRequest { prefix: PREFIX.into(), ..ScanRequest::default() };
        self.retry(nodes, async |client| client.scan(scan()).await).await
    }

    async fn write(&self, writer: usize) -> Result<(), Error> {
        for number in 0.. {
            if !self.is_writing.get() {
                break;
            }
            let keys: BTreeSet<usize> = (0..self.draw(1..5)).map(|_| self.draw(0..KEYS as usize)).collect();
            let (mut batch, mut puts) = (Batch::new(), State::new());
            for key in keys.into_iter().map(|key| Bytes::from(format!("{PREFIX}{key}"))) {
                if self.draw(0..5) == 0 {
                    batch = batch.delete(key);
                } else {
                    let value = Bytes::from(format!("{writer}.{number}"));
                    batch = batch.put(&key, value.clone());
                    puts.insert(key, value);
                }
            }
            if let Ok(committed) = self.clients[self.draw(0..PRIMARY_NODES)].batch(batch).await {
                self.acknowledged.borrow_mut().insert(committed.at, puts);
            }
            sleep(Duration::from_millis(self.draw(0..120) as u64)).await;
        }
        Ok(())
    }

    /// Reads the feed, and reconnects through another node after an error and at random. It returns only a violation.
    async fn follow(&self, mut cursor: Timestamp) -> turmoil::Result {
        loop {
            let mut feed = self.clients[self.draw(0..PRIMARY_NODES)].watch(PREFIX).after(cursor);
            for _ in 0..self.draw(1..40) {
                match feed.next().await {
                    Ok(event) if event.cursor <= cursor => {
                        return Err(format!("the feed went back to {event:?}").into());
                    }
                    Ok(event) => {
                        cursor = event.cursor;
                        self.events.borrow_mut().push(event);
                    }
                    Err(error) if error.is_retryable() => break,
                    Err(error) => return Err(format!("the feed failed: {error}").into()),
                }
            }
        }
    }

    async fn read_standby(&self) {
        loop {
            let snapshot = state_of(&self.scan(self.standby_nodes()).await);
            self.snapshots.borrow_mut().insert(snapshot);
            sleep(Duration::from_millis(self.draw(0..60) as u64)).await;
        }
    }

    async fn standby_job(&self) -> Result<JobView, String> {
        match self
            .retry(self.standby_nodes(), async |client| client.job(JobRequest::Status(TOKEN)).await)
            .await
        {
            JobResponse::Job(job) if job.state != JobState::Failed => Ok(job),
            other => Err(format!("the standby failed: {other:?}")),
        }
    }

    /// Starts the standby, injects faults, and promotes it. Returns its final state and the primary's.
    async fn operate(&self, cluster: &Cluster, is_planned: bool) -> turmoil::Result<(State, Page)> {
        let writers = try_join_all((0..3).map(|writer| self.write(writer)));
        let faults = async {
            let injected = tokio::select! {
                biased;
                injected = self.inject_faults(cluster) => injected,
                () = self.read_standby() => Ok(()),
            };
            if !is_planned {
                (0..PRIMARY_NODES)
                    .for_each(|node| self.standby_nodes().for_each(|other| cluster.part(node, other)));
                sleep(Duration::from_millis(300)).await;
            }
            self.is_writing.set(false);
            injected
        };
        let (written, injected) = tokio::join!(biased; writers, faults);
        written?;
        injected?;

        let promote = || JobRequest::Promotion(PromotionRequest::Promote { token: 1, accepts_loss: true });
        self.retry(self.standby_nodes(), async |client| match client.job(promote()).await {
            Err(error) if error.code != ErrorCode::NotFound => Err(error),
            _ => Ok(()),
        })
        .await;
        while self.standby_job().await?.state != JobState::Succeeded {
            sleep(PAUSE).await;
        }
        cluster.heal_all();
        self.retry(self.standby_nodes(), async |client| client.put("after-promotion", "writable").await)
            .await;

        let (promoted, stored) = (self.scan(self.standby_nodes()).await, self.scan(0..PRIMARY_NODES).await);
        while self.events.borrow().last().is_none_or(|event| event.cursor < stored.at) {
            sleep(PAUSE).await;
        }
        Ok((state_of(&promoted), stored))
    }

    async fn inject_faults(&self, cluster: &Cluster) -> turmoil::Result {
        sleep(Duration::from_millis(500)).await;
        let addresses: Vec<_> =
            cluster.names()[..PRIMARY_NODES].iter().map(|name| format!("{name}:{NATIVE_PORT}")).collect();
        let spec =
            JobSpec::Standby(Primary { addresses: addresses.join(","), tls_dir: None, credentials: None });
        let submit =
            || JobRequest::Submit { token: TOKEN, spec: Box::new(spec.clone()), allows_plaintext: false };
        self.retry(self.standby_nodes(), async |client| client.job(submit()).await).await;

        for _ in 0..FAULTS {
            sleep(Duration::from_millis(self.draw(50..900) as u64)).await;
            let runner = self.standby_job().await?.node;
            let runs_job = |node: &usize| cluster.host(*node).member() == runner;
            let node = self.standby_nodes().find(runs_job).filter(|_| self.draw(0..2) == 0);
            let node = node.unwrap_or_else(|| self.draw(0..self.clients.len()));
            let lasts = Duration::from_millis([200, 1_000, 4_500][self.draw(0..3)]);
            if self.draw(0..3) == 0 {
                cluster.isolate(node);
                sleep(lasts).await;
                cluster.heal(node);
            } else {
                cluster.crash(node).await;
                sleep(lasts).await;
                cluster.bounce(node).await;
            }
        }
        while !self.standby_job().await?.is_published {
            sleep(PAUSE).await;
        }
        sleep(Duration::from_millis(self.draw(1_000..2_500) as u64)).await;
        Ok(())
    }

    fn check(&self, stored: &Page, promoted: &State, is_planned: bool) -> turmoil::Result {
        let (mut state, mut prefixes) = (State::new(), BTreeSet::from([State::new()]));
        let (mut unseen, mut after_acknowledged) = (self.acknowledged.take(), BTreeSet::new());
        if unseen.len() < 20 {
            return Err(format!("only {} transactions were acknowledged", unseen.len()).into());
        }
        for event in self.events.borrow().iter().take_while(|event| event.cursor <= stored.at) {
            let puts: State =
                event.changes.iter().filter_map(|it| Some((it.key.clone(), it.value.clone()?))).collect();
            if let Some(expected) = unseen.remove(&event.cursor) {
                after_acknowledged.clear();
                if expected != puts {
                    return Err(
                        format!("the feed has {event:?} for a transaction that wrote {expected:?}").into()
                    );
                }
            }
            state.retain(|key, _| event.changes.iter().all(|change| change.key != *key));
            state.extend(puts);
            prefixes.insert(state.clone());
            after_acknowledged.insert(state.clone());
        }

        if let Some((at, puts)) = unseen.iter().find(|(_, puts)| !puts.is_empty()) {
            return Err(format!("the feed lacks the transaction at {at}, which wrote {puts:?}").into());
        }
        if state != state_of(stored) {
            return Err(
                format!("replaying the feed gives {state:?}, but {:?} is stored", stored.entries).into()
            );
        }
        if let Some(snapshot) =
            self.snapshots.borrow().iter().chain([promoted]).find(|it| !prefixes.contains(*it))
        {
            return Err(
                format!("the standby had {snapshot:?}, which no prefix of the commit order gives").into()
            );
        }
        if promoted.is_empty() || is_planned && !after_acknowledged.contains(promoted) {
            return Err(
                format!("the promoted standby has {promoted:?}, and lacks acknowledged writes").into()
            );
        }
        Ok(())
    }
}

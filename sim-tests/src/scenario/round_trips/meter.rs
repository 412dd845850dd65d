//! Runs operations through each node, and measures their duration and traffic.

use super::NODES;
use super::operations::{Operation, SCHEMA, Work};
use crate::cluster::Cluster;
use crate::observe::Call;
use crate::workload::{Board, Session};
use futures_util::future::try_join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use trandb_client::{Batch, Client, Error};

/// The one-way latency between nodes while traffic is counted.
pub(super) const COUNTING_LATENCY: Duration = Duration::from_millis(1);

/// The one-way latency while round trips are timed. It is far above the two steps of the simulation that a client's request may take.
pub(super) const TIMING_LATENCY: Duration = Duration::from_millis(10);

/// The values of `{k}`. With spread data, they select rows of different partitions.
pub(super) const INPUTS: [u32; 3] = [1, 2, 3];

/// Counted runs of each input through each node, after one that warms the caches.
const COUNTED_RUNS: usize = 3;

/// The runs of each input after which every node allocates sequence values in blocks.
const SEQUENCE_RUNS: usize = 4;

/// Traffic is counted over multiples of this period, which contain a constant number of heartbeats.
const PERIOD: Duration = Duration::from_millis(500);

/// Lets the previous run resolve its intents and release its locks.
const REST: Duration = Duration::from_millis(80);

/// The same after a run that wrote nothing.
const REST_AFTER_READ: Duration = Duration::from_millis(25);

/// Longer than a node uses its cached catalog.
const PAUSE: Duration = Duration::from_millis(600);

/// The sessions that contend for a row, and the transactions of each.
const CONTENDERS: usize = 3;
const CONTENDED_RUNS: usize = 2;

/// Counts of the whole cluster.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Traffic {
    pub(super) messages: f64,
    /// Log entries of data partitions.
    pub(super) entries: f64,
}

/// One timed run.
#[derive(Debug, Clone)]
pub(super) struct Timing {
    pub(super) round_trips: f64,
    /// The requests between nodes meanwhile, periodic ones included.
    pub(super) calls: Vec<Call>,
}

/// A timing for each node and input.
pub(super) type Timings = Vec<Vec<Timing>>;

pub(super) struct Meter {
    board: Board,
    clients: Vec<Client>,
    /// [`CONTENDERS`] for each node.
    sessions: Vec<Vec<Session>>,
    /// Holds the locks of [`Operation::beside`].
    holder: Session,
    /// The last value of `{n}`.
    number: u32,
}

impl Meter {
    pub(super) fn new(cluster: &Cluster, board: Board, seed: u64) -> Result<Self, Error> {
        let clients = (0..NODES).map(|node| cluster.client(node, seed.wrapping_add(node as u64)));
        let sessions = |node| (0..CONTENDERS).map(|_| Session::new(cluster, node)).collect();
        Ok(Self {
            board,
            clients: clients.collect::<Result<_, _>>()?,
            sessions: (0..NODES).map(sessions).collect(),
            holder: Session::new(cluster, 0),
            number: 100_000,
        })
    }

    pub(super) async fn create_schema(&mut self) -> Result<(), String> {
        for script in SCHEMA {
            execute(&mut self.holder, script).await?;
        }
        Ok(())
    }

    /// The traffic of one [`PERIOD`] without clients.
    pub(super) async fn idle(&self) -> Traffic {
        const PERIODS: u32 = 4;
        let before = self.traffic();
        sleep(PERIOD * PERIODS).await;
        self.traffic_since(before, Traffic::default(), f64::from(PERIODS))
    }

    /// The mean traffic of one run, without that of an idle cluster.
    pub(super) async fn count(&mut self, operation: &Operation, idle: Traffic) -> turmoil::Result<Traffic> {
        self.prepare(operation).await?;
        self.repeat(operation, 1).await?;
        sleep(REST).await;

        let (began, before) = (Instant::now(), self.traffic());
        let runs = self.repeat(operation, COUNTED_RUNS).await?;
        let periods = (began.elapsed() + REST).div_duration_f64(PERIOD).ceil();
        sleep_until(began + PERIOD.mul_f64(periods)).await;
        let idle = Traffic { messages: idle.messages * periods, entries: idle.entries * periods };
        let traffic = self.traffic_since(before, idle, runs as f64);

        self.release(operation).await?;
        Ok(traffic)
    }

    /// Times one run of each input through each node.
    pub(super) async fn time(&mut self, operation: &Operation) -> turmoil::Result<Timings> {
        self.prepare(operation).await?;
        let rest = match operation.colocated {
            _ if operation.follows_pause => PAUSE,
            (0, _) => REST_AFTER_READ,
            _ => REST,
        };
        sleep(REST).await;
        let mut timings = vec![Vec::new(); NODES];
        for (node, timings) in timings.iter_mut().enumerate() {
            for input in INPUTS {
                sleep(rest).await;
                timings.push(self.run(operation, node, input).await?);
            }
        }
        self.release(operation).await?;
        Ok(timings)
    }

    /// Returns the number of transactions.
    async fn repeat(&mut self, operation: &Operation, runs: usize) -> turmoil::Result<usize> {
        for node in 0..NODES {
            for input in INPUTS.repeat(runs) {
                self.run(operation, node, input).await?;
            }
        }
        let each = if matches!(operation.work, Work::Contended(_)) { CONTENDERS * CONTENDED_RUNS } else { 1 };
        Ok(NODES * INPUTS.len() * runs * each)
    }

    async fn run(&mut self, operation: &Operation, node: usize, input: u32) -> turmoil::Result<Timing> {
        self.number += 1;
        let (k, n) = (input.to_string(), self.number.to_string());
        let send = async |session: &mut Session, statement: &str| -> Result<f64, String> {
            let (sql, began) = (statement.replace("{k}", &k).replace("{n}", &n), Instant::now());
            let rows = execute(session, &sql).await?;
            if rows != operation.rows && !["BEGIN", "COMMIT"].contains(&statement) {
                return Err(format!("{rows} rows instead of {}: {sql}", operation.rows));
            }
            Ok(round_trips(began.elapsed()))
        };
        let send_all = async |session: &mut Session, statements: &[&str]| -> Result<f64, String> {
            let mut sum = 0.0;
            for statement in statements {
                sum += send(session, statement).await?;
            }
            Ok(sum)
        };

        let (client, sessions) = (&self.clients[node], &mut self.sessions[node]);
        if let Work::InBlock(begin, _) = operation.work {
            execute(&mut sessions[0], begin).await?;
        }
        self.board.observer.record_calls();
        let began = Instant::now();
        let round_trips = match operation.work {
            Work::Get => {
                client.get(format!("key{k}")).await?.ok_or("a key that was put is missing")?;
                round_trips(began.elapsed())
            }
            Work::Put => {
                client.put(format!("key{k}"), n.clone()).await?;
                round_trips(began.elapsed())
            }
            Work::Batch => {
                client
                    .batch(Batch::new().put(format!("from{k}"), n.clone()).put(format!("to{k}"), n.clone()))
                    .await?;
                round_trips(began.elapsed())
            }
            Work::Sql(statements) => send_all(&mut sessions[0], statements).await?,
            Work::InBlock(_, statement) => send(&mut sessions[0], statement).await?,
            Work::Contended(statements) => {
                let contend = async |session: &mut Session| -> Result<Vec<Instant>, String> {
                    let mut commits = Vec::new();
                    for _ in 0..CONTENDED_RUNS {
                        send_all(session, statements).await?;
                        commits.push(Instant::now());
                    }
                    Ok(commits)
                };
                let mut commits = try_join_all(sessions.iter_mut().map(contend)).await?.concat();
                commits.sort_unstable();
                let intervals = commits.windows(2).map(|pair| round_trips(pair[1] - pair[0]));
                intervals.sum::<f64>() / (commits.len() - 1) as f64
            }
        };
        let calls = self.board.observer.take_calls();

        if matches!(operation.work, Work::InBlock(..)) {
            execute(&mut sessions[0], "ROLLBACK").await?;
        }
        Ok(Timing { round_trips, calls })
    }

    async fn prepare(&mut self, operation: &Operation) -> turmoil::Result {
        if operation.uses_sequence {
            self.repeat(operation, SEQUENCE_RUNS).await?;
        }
        if let Some(statement) = operation.beside {
            execute(&mut self.holder, &format!("BEGIN; {statement}")).await?;
        }
        Ok(())
    }

    async fn release(&mut self, operation: &Operation) -> Result<(), String> {
        if operation.beside.is_some() {
            execute(&mut self.holder, "ROLLBACK").await?;
        }
        Ok(())
    }

    fn traffic(&self) -> Traffic {
        let coverage = &self.board.coverage;
        Traffic {
            messages: coverage.messages(None) as f64,
            entries: coverage.sum("trandb_raft_batch_writes") as f64,
        }
    }

    fn traffic_since(&self, before: Traffic, idle: Traffic, runs: f64) -> Traffic {
        let now = self.traffic();
        Traffic {
            messages: (now.messages - before.messages - idle.messages).max(0.0) / runs,
            entries: (now.entries - before.entries - idle.entries).max(0.0) / runs,
        }
    }
}

async fn execute(session: &mut Session, sql: &str) -> Result<u64, String> {
    session.execute(sql).await.map_err(|failure| format!("{failure}: {sql}"))
}

/// Rounds to whole one-way messages.
pub(super) fn round_trips(elapsed: Duration) -> f64 {
    elapsed.div_duration_f64(TIMING_LATENCY).round() / 2.0
}

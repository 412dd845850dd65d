//! Contended SQL rows: [`counters`] that are read and incremented, [`races`] for new keys, and a [`queue`] of jobs. They detect stale
//! reads, lost updates and jobs that are taken twice.

mod counters;
mod queue;
mod races;

use super::session::Session;
use super::{Problem, tolerate};
use crate::cluster::Cluster;
use crate::history::History;
use crate::workload::{Board, Kind, Work, Workload};
use counters::Counters;
use queue::Queue;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

/// The kind.
pub(in crate::workload) const KIND: Kind = Kind {
    name: "rows",
    about: "SQL on hot rows: real-time order at READ COMMITTED, lost updates, and a SKIP LOCKED queue",
    make: |board| {
        Rc::new(Rows {
            board,
            counters: Counters::default(),
            queue: Queue::default(),
            is_ready: Cell::new(false),
            clients: Cell::new(0),
            races: Cell::new(0),
        })
    },
};

/// The log message once the tables exist.
pub const ROWS_READY: &str = "the hot SQL rows exist";

/// The longest pause of a session between two transactions, on top of that of every workload. It bounds the cost of a storm.
const THINK_MS_MAX: u64 = 200;

/// The same between two races.
const RACE_PAUSE_MS_MAX: u64 = 1_000;

struct Rows {
    board: Board,
    counters: Counters,
    queue: Queue,
    is_ready: Cell<bool>,
    /// The clients that have not finished.
    clients: Cell<usize>,
    /// The races so far.
    races: Cell<u64>,
}

impl Workload for Rows {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        self.clients.set(self.clients.get() + 1);
        Box::pin(async move {
            let mut session = Session::new(&cluster, node);
            if node == 0 {
                let schema = format!("{}; {}; {}", counters::SCHEMA, races::SCHEMA, queue::SCHEMA);
                let created = self.board.eventually(async || session.query(&schema).await).await;
                created.map_err(|failure| format!("rows: the tables cannot be created: {failure}"))?;
                self.is_ready.set(true);
                tracing::debug!("{ROWS_READY}");
            }

            // Two sessions contend even if only one node has clients.
            let mut other = Session::new(&cluster, node);
            futures_util::try_join!(
                self.work(&mut session, random.random()),
                self.work(&mut other, random.random()),
                self.race([node, 0].map(|node| Session::new(&cluster, node)), random.random())
            )?;

            self.clients.set(self.clients.get() - 1);
            if self.clients.get() == 0 { self.finish(&mut session).await } else { Ok(()) }
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        Vec::new()
    }
}

impl Rows {
    async fn work(&self, session: &mut Session, seed: u64) -> turmoil::Result {
        let mut random = StdRng::seed_from_u64(seed);
        while self.board.should_continue(&mut random).await {
            sleep(Duration::from_millis(random.random_range(0..THINK_MS_MAX))).await;
            if !self.is_ready.get() {
                continue;
            }
            let result = match random.random_range(0..10) {
                0..3 => self.counters.read(session, &mut random).await,
                3..8 => self.counters.increment(session, &mut random).await,
                _ => self.queue.step(session, &mut random).await,
            };
            check(result).await?;
        }
        Ok(())
    }

    async fn race(&self, mut sessions: [Session; 2], seed: u64) -> turmoil::Result {
        let mut random = StdRng::seed_from_u64(seed);
        while self.board.should_continue(&mut random).await {
            sleep(Duration::from_millis(random.random_range(0..RACE_PAUSE_MS_MAX))).await;
            if self.is_ready.get() {
                self.races.set(self.races.get() + 1);
                check(races::run(self.races.get(), &mut sessions, &mut random).await).await?;
            }
        }
        Ok(())
    }

    async fn finish(&self, session: &mut Session) -> turmoil::Result {
        let audit = async || {
            let drained = async {
                self.counters.audit(session).await?;
                self.queue.drain(session).await
            };
            match drained.await {
                Ok(true) => Ok(Ok(())),
                Ok(false) => Err("rows: some jobs cannot be claimed by any client".to_owned()),
                Err(Problem::Failed(failure)) => {
                    Err(format!("rows: the last audit cannot be run: {failure}"))
                }
                Err(Problem::Violation(violation)) => Ok(Err(format!("rows: {violation}"))),
            }
        };
        Ok(self.board.eventually(audit).await??)
    }
}

async fn check(result: Result<(), Problem>) -> Result<(), String> {
    match result {
        Ok(()) => Ok(()),
        Err(Problem::Failed(failure)) => tolerate(Err(failure)).await,
        Err(Problem::Violation(violation)) => Err(format!("rows: {violation}")),
    }
}

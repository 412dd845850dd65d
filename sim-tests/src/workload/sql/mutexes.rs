//! Counters whose only protection is a lock on another object, which is never written. There is one counter for each kind of lock.
//!
//! A writer takes the lock, reads the counter and stores the next number, at a level that validates neither. No two writers that commit may
//! store the same number. A reader takes a conflicting lock, writes nothing, and must see the same number twice if it commits.

use super::session::{Failure, Session};
use super::{Board, Kind, Work, Workload, tolerate};
use crate::cluster::Cluster;
use crate::history::History;
use crate::settings::pick;
use crate::workload::steps::number;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;
use trandb_client::{Client, Error, Isolation, TxnOptions};

/// The kind.
pub(in crate::workload) const KIND: Kind = Kind {
    name: "mutexes",
    about: "counters that only a row, span, table, advisory or key lock protects",
    make: |board| {
        Rc::new(Mutexes {
            board,
            is_ready: Cell::new(false),
            stored: RefCell::default(),
            violations: RefCell::default(),
        })
    },
};

/// The log message for each committed number.
pub const MUTEX_COMMIT: &str = "a counter was raised under a lock";

/// Each statement can be repeated.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS mutex_rows (id int PRIMARY KEY);
    CREATE TABLE IF NOT EXISTS mutex_gate (id int);
    CREATE TABLE IF NOT EXISTS mutex_counters (id int PRIMARY KEY, n int NOT NULL);
    INSERT INTO mutex_rows SELECT generate_series(1, 20) ON CONFLICT DO NOTHING;
    INSERT INTO mutex_counters SELECT generate_series(0, 9), 0 ON CONFLICT DO NOTHING";

/// The ways to take and release one lock.
struct Mutex {
    name: &'static str,
    /// Each conflicts with all of these, and with all of the readers'.
    writers: &'static [&'static str],
    readers: &'static [&'static str],
    release: &'static str,
}

const MUTEXES: [Mutex; 6] = [
    Mutex {
        name: "FOR UPDATE",
        writers: &["BEGIN; SELECT FROM mutex_rows WHERE id = 1 FOR UPDATE"],
        readers: &["BEGIN; SELECT FROM mutex_rows WHERE id = 1 FOR KEY SHARE"],
        release: "COMMIT",
    },
    Mutex {
        name: "FOR NO KEY UPDATE",
        writers: &["BEGIN; SELECT FROM mutex_rows WHERE id = 2 FOR NO KEY UPDATE"],
        readers: &["BEGIN; SELECT FROM mutex_rows WHERE id = 2 FOR SHARE"],
        release: "COMMIT",
    },
    // Where transactions spill, these locks become a span.
    Mutex {
        name: "many row locks",
        writers: &[
            "BEGIN; SELECT FROM mutex_rows WHERE id >= 10 FOR UPDATE",
            "BEGIN; SELECT FROM mutex_rows WHERE id = 15 FOR UPDATE",
        ],
        readers: &["BEGIN; SELECT FROM mutex_rows WHERE id >= 10 FOR SHARE"],
        release: "COMMIT",
    },
    Mutex {
        name: "LOCK TABLE",
        writers: &["BEGIN; LOCK TABLE mutex_gate IN EXCLUSIVE MODE"],
        readers: &["BEGIN READ ONLY; LOCK TABLE mutex_gate IN SHARE MODE"],
        release: "COMMIT",
    },
    Mutex {
        name: "pg_advisory_xact_lock",
        writers: &["BEGIN; SELECT pg_advisory_xact_lock(-1)"],
        readers: &["BEGIN; SELECT pg_advisory_xact_lock_shared(-1)"],
        release: "COMMIT",
    },
    // Its statements commit one by one.
    Mutex { name: "pg_advisory_lock", writers: &["SELECT pg_advisory_lock(-2)"], readers: &[], release: "" },
];

/// The number of the counter that a key-value lock protects.
const KEY_LOCK: usize = MUTEXES.len();

/// If an attempt without an answer has created the tables, other nodes may not know them for this long.
const CATALOG_AGE_MAX: Duration = Duration::from_millis(600);

/// The SQL sessions of one client.
const SESSIONS: usize = 3;

/// The longest time for which a lock is held without a request. Faults must often find locks held.
const HOLD_MS_MAX: u64 = 400;

struct Mutexes {
    board: Board,
    is_ready: Cell<bool>,
    /// The committed numbers of each counter.
    stored: RefCell<BTreeSet<(usize, i64)>>,
    violations: RefCell<Vec<String>>,
}

impl Workload for Mutexes {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            if node == 0 {
                let mut session = Session::new(&cluster, node);
                let created = self.board.eventually(async || session.query(SCHEMA).await).await;
                created.map_err(|failure| format!("mutexes: the tables cannot be created: {failure}"))?;
                sleep(CATALOG_AGE_MAX).await;
                self.is_ready.set(true);
            }
            let client = cluster.user(node, random.random()).await?;
            let key_locks = self.use_key_locks(&client, random.random());
            let sessions = (0..SESSIONS).map(|_| self.use_sql_locks(&cluster, node, random.random()));
            let (used, ()) = futures_util::join!(futures_util::future::try_join_all(sessions), key_locks);
            used.map(drop)
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        self.violations.borrow().clone()
    }
}

fn hold(random: &mut StdRng) -> Duration {
    Duration::from_millis(random.random_range(0..HOLD_MS_MAX))
}

async fn read(session: &mut Session, counter: usize) -> Result<i64, Failure> {
    let rows = session.integers::<1>(&format!("SELECT n FROM mutex_counters WHERE id = {counter}")).await?;
    Ok(rows.first().map_or(-1, |[n]| *n))
}

impl Mutexes {
    fn committed(&self, counter: usize, name: &str, n: i64) {
        tracing::debug!("{MUTEX_COMMIT}");
        if !self.stored.borrow_mut().insert((counter, n)) {
            self.violations.borrow_mut().push(format!("two holders of {name} have both committed {n}"));
        }
    }

    async fn use_sql_locks(&self, cluster: &Cluster, node: usize, seed: u64) -> turmoil::Result {
        let (mut random, mut session) = (StdRng::seed_from_u64(seed), Session::new(cluster, node));
        while self.board.should_continue(&mut random).await {
            if !self.is_ready.get() {
                continue;
            }
            let counter = random.random_range(0..MUTEXES.len());
            let Mutex { writers, readers, release, .. } = MUTEXES[counter];
            let result = match !readers.is_empty() && random.random_ratio(1, 3) {
                true => {
                    self.read_twice(&mut session, counter, pick(&mut random, readers), hold(&mut random))
                        .await
                }
                false => {
                    self.raise(&mut session, counter, pick(&mut random, writers), hold(&mut random)).await
                }
            };
            if release.is_empty() && session.query("SELECT pg_advisory_unlock_all()").await.is_err() {
                session = Session::new(cluster, node);
            }
            tolerate(result).await?;
        }
        Ok(())
    }

    async fn raise(
        &self,
        session: &mut Session,
        counter: usize,
        lock: &str,
        hold: Duration,
    ) -> Result<(), Failure> {
        let Mutex { name, release, .. } = MUTEXES[counter];
        session.query(lock).await?;
        let next = read(session, counter).await? + 1;
        sleep(hold).await;
        session
            .query(&format!("UPDATE mutex_counters SET n = {next} WHERE id = {counter}; {release}"))
            .await?;
        self.committed(counter, name, next);
        Ok(())
    }

    async fn read_twice(
        &self,
        session: &mut Session,
        counter: usize,
        lock: &str,
        hold: Duration,
    ) -> Result<(), Failure> {
        let Mutex { name, release, .. } = MUTEXES[counter];
        session.query(lock).await?;
        let first = read(session, counter).await?;
        sleep(hold).await;
        let second = read(session, counter).await?;
        session.query(release).await?;
        if first != second {
            self.violations
                .borrow_mut()
                .push(format!("a reader has seen {first} and {second} in spite of {name}"));
        }
        Ok(())
    }

    async fn use_key_locks(&self, client: &Client, seed: u64) {
        let mut random = StdRng::seed_from_u64(seed);
        while self.board.should_continue(&mut random).await {
            if let Ok(next) = raise_key(client, hold(&mut random)).await {
                self.committed(KEY_LOCK, "a key lock", next);
            }
        }
    }
}

async fn raise_key(client: &Client, hold: Duration) -> Result<i64, Error> {
    let txn = client
        .begin_with(TxnOptions { isolation: Isolation::ReadCommitted, ..TxnOptions::default() })
        .await?;
    txn.lock("mutexes-lock").await?;
    let next = txn.get("mutexes-counter").await?.map_or(0, |found| number(&found.value)) + 1;
    sleep(hold).await;
    txn.put("mutexes-counter", next.to_string()).await?;
    txn.commit().await.map(|_| next as i64)
}

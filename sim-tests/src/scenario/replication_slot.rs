//! A consumer follows a replication slot through changing nodes, while nodes crash and a table is rewritten and truncated.
//!
//! It applies the changes one by one, as a subscriber does. Finds `slot-skips-unconfirmed` and, when it lags, `records-stay-behind`.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::workload::{Board, Session, places};
use bytes::Buf;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;

/// The scenario.
pub(super) const SCENARIO: Scenario = Scenario {
    name: "replication_slot",
    about: "a consumer follows a replication slot through crashes, rewrites and TRUNCATE",
    plan: |seed| Plan { partitions: 4, workloads: places(&["deadlocks"]), ..Plan::calm(seed, NODES) },
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// The slot is read only after the changed rows have moved to other partitions.
pub(super) const LAGGING: Scenario = Scenario {
    name: "lagging_slot",
    about: "a replication slot is read after its database was gathered and split",
    plan: SCENARIO.plan,
    script: |cluster, plan, board| -> Script { Box::pin(lagging(cluster, plan, board)) },
};

/// How long the database is gathered and split.
const RESHAPING: Duration = Duration::from_secs(15);

const NODES: usize = 3;
const SEATS: usize = 6;

/// Attempts of the last read. They outlast the lease of a crashed reader.
const LAST_ATTEMPTS: usize = 30;

const SETUP: [&str; 2] = [
    "CREATE TABLE seats (id int PRIMARY KEY, guest int UNIQUE, visits numeric); \
     ALTER TABLE seats REPLICA IDENTITY FULL; CREATE PUBLICATION p FOR TABLE seats",
    "SELECT pg_create_logical_replication_slot('s', 'pgoutput')",
];

const PEEK: &str = "SELECT lsn - '0/0'::pg_lsn, encode(data, 'hex') \
    FROM pg_logical_slot_peek_binary_changes('s', NULL, NULL, 'proto_version', '1', 'publication_names', 'p')";

type Row = Vec<String>;

/// Reads a tuple of texts, with the letter before it.
fn tuple(message: &mut &[u8]) -> Row {
    message.advance(1);
    let mut row = Row::new();
    for _ in 0..message.get_u16() {
        message.advance(1);
        let length = message.get_u32() as usize;
        row.push(String::from_utf8_lossy(&message.copy_to_bytes(length)).into_owned());
    }
    row
}

#[derive(Default)]
struct Subscriber {
    /// By ID.
    rows: BTreeMap<String, Row>,
    /// The end of the last applied transaction.
    lsn: u64,
    commits: usize,
    /// The LSN of the last change in the current transaction.
    change_lsn: u64,
}

impl Subscriber {
    fn apply(&mut self, lsn: u64, message: &[u8]) -> Result<(), String> {
        let (kind, mut tuples) = (message[0], &message[5..]);
        if b"IUDT".contains(&kind) && std::mem::replace(&mut self.change_lsn, lsn) >= lsn {
            return Err(format!("the LSNs of a transaction do not ascend at {lsn}"));
        }
        match kind {
            b'B' => self.change_lsn = 0,
            b'C' => (self.lsn, self.commits) = (lsn, self.commits + 1),
            b'T' => self.rows.clear(),
            b'U' | b'D' => {
                let old = tuple(&mut tuples);
                if self.rows.remove(&old[0]).as_ref() != Some(&old) {
                    return Err(format!("the subscriber has diverged: it lacks the old row {old:?}"));
                }
            }
            _ => {}
        }
        if matches!(kind, b'U' | b'I') {
            let new = tuple(&mut tuples);
            if self.rows.values().any(|row| row[0] == new[0] || row[1] == new[1]) {
                return Err(format!("the subscriber has diverged: {new:?} has a duplicate key"));
            }
            self.rows.insert(new[0].clone(), new);
        }
        Ok(())
    }

    /// Returns whether the slot could be read.
    async fn poll(&mut self, session: &mut Session) -> turmoil::Result<bool> {
        let Ok(messages) = session.query(PEEK).await else { return Ok(false) };
        let mut is_new = false;
        for message in messages {
            let (lsn, hex): (u64, _) = (message[0].parse()?, &message[1]);
            let bytes = (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16));
            let bytes = bytes.collect::<Result<Vec<u8>, _>>()?;
            if let Some(mut commit_lsn) = bytes.strip_prefix(b"B") {
                is_new = commit_lsn.get_u64() > self.lsn;
            }
            if is_new {
                self.apply(lsn, &bytes)?;
            }
        }
        // After a failure the same transactions are read again.
        let advance =
            format!("SELECT pg_replication_slot_advance('s', '{:X}/{:X}')", self.lsn >> 32, self.lsn as u32);
        drop(session.query(&advance).await);
        Ok(true)
    }
}

fn statement(random: &mut StdRng) -> String {
    let (id, shift) = (random.random_range(0..SEATS), random.random_range(1..SEATS));
    let insert = format!(
        "INSERT INTO seats SELECT n - 1, (n + {shift}) % {SEATS}, 0 FROM generate_series(1, {SEATS}) n ON CONFLICT DO NOTHING"
    );
    let visit = format!("UPDATE seats SET visits = visits + 1 WHERE id <= {id}");
    let rotate = |column: &str| {
        format!(
            "UPDATE seats SET {column} = {column} + {SEATS}; UPDATE seats SET {column} = ({column} + {shift}) % {SEATS}"
        )
    };
    match random.random_range(0..30) {
        0 => format!("TRUNCATE seats; {insert}"),
        1 => format!(
            "DELETE FROM seats WHERE id = {id}; ALTER TABLE seats ALTER visits TYPE numeric USING visits + 0; {visit}"
        ),
        2..6 => format!("DELETE FROM seats WHERE id = {id}"),
        6..10 => rotate("id"),
        10..14 => rotate("guest"),
        14..22 => insert,
        _ => visit,
    }
}

async fn write(mut session: Session, seed: u64, is_done: &Cell<bool>) {
    let mut random = StdRng::seed_from_u64(seed);
    while !is_done.get() {
        // The audit of the table's final rows checks the outcome.
        drop(session.query(&statement(&mut random)).await);
        sleep(Duration::from_millis(random.random_range(50..300))).await;
    }
}

async fn follow(cluster: &Cluster, is_done: &Cell<bool>) -> turmoil::Result<Subscriber> {
    let mut subscriber = Subscriber::default();
    for node in (0..NODES).cycle().take_while(|_| !is_done.get()) {
        subscriber.poll(&mut Session::new(cluster, node)).await?;
        sleep(Duration::from_millis(300)).await;
    }
    Ok(subscriber)
}

async fn prepare(cluster: &Cluster, plan: &Plan, board: Board) -> turmoil::Result<Liveness> {
    let liveness = Liveness::new(cluster, plan, board)?;
    liveness.whole("after forming").await?;
    for sql in SETUP {
        Session::new(cluster, 0).query(sql).await.map_err(|failure| format!("{sql}: {failure}"))?;
    }
    Ok(liveness)
}

async fn write_on_all_nodes(cluster: &Cluster, plan: &Plan, is_done: &Cell<bool>) {
    let writer = |node| write(Session::new(cluster, node), (plan.seed << 8) + node as u64, is_done);
    futures_util::future::join_all((0..NODES).map(writer)).await;
}

async fn lagging(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let (liveness, is_done) = (prepare(&cluster, &plan, board).await?, Cell::new(false));
    let client = cluster.client(0, plan.seed)?;
    let reshapes = async {
        drop(tokio::time::timeout(RESHAPING, super::gather::operate(&client)).await);
        is_done.set(true);
    };
    futures_util::join!(write_on_all_nodes(&cluster, &plan, &is_done), reshapes);
    audit(Subscriber::default(), Session::new(&cluster, 0)).await?;
    liveness.ends_well().await
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let (liveness, is_done) = (prepare(&cluster, &plan, board).await?, Cell::new(false));
    let writers = write_on_all_nodes(&cluster, &plan, &is_done);
    let crashes = async {
        for node in 0..NODES {
            sleep(Duration::from_secs(3)).await;
            cluster.crash(node).await;
            sleep(Duration::from_secs(2)).await;
            cluster.bounce(node).await;
        }
        is_done.set(true);
    };
    let (subscriber, ..) = futures_util::join!(follow(&cluster, &is_done), writers, crashes);
    liveness.whole("after the crashes").await?;
    audit(subscriber?, Session::new(&cluster, 0)).await?;
    liveness.ends_well().await
}

async fn audit(mut subscriber: Subscriber, mut session: Session) -> turmoil::Result {
    for _ in 0..LAST_ATTEMPTS {
        sleep(Duration::from_secs(1)).await;
        if subscriber.poll(&mut session).await? {
            let rows = session
                .query("SELECT * FROM seats ORDER BY id")
                .await
                .map_err(|failure| failure.to_string())?;
            if !rows.iter().eq(subscriber.rows.values()) {
                return Err(format!(
                    "the subscriber has diverged: {:?} instead of {rows:?}",
                    subscriber.rows
                )
                .into());
            }
            return if subscriber.commits < SEATS {
                Err("too few transactions were replicated".into())
            } else {
                Ok(())
            };
        }
    }
    Err(format!("the slot cannot be read: {:?}", session.query(PEEK).await.err()).into())
}

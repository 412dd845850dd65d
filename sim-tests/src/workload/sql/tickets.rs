//! Gapless ticket numbers from one busy row, whose updates commit in a pipeline.
//!
//! Each update records its buyer and the previous one in the counter, and a trigger issues a ticket with both. So the tickets must form
//! one chain, which contains every acknowledged buyer and every ticket that a client has seen.

use super::session::{Failure, Session};
use super::{Board, Kind, Work, Workload, tolerate};
use crate::cluster::Cluster;
use crate::history::{History, now};
use futures_util::future::try_join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;
use tokio_postgres::error::SqlState;

/// The kind.
pub(in crate::workload) const KIND: Kind = Kind {
    name: "tickets",
    about: "a busy counter with a trigger and constraints, whose commits form chains",
    make: |board| Rc::new(Tickets { board, ..Tickets::default() }),
};

/// The log message after which the clients work.
pub const TICKETS_READY: &str = "the ticket counter is ready";

/// Each statement can be repeated.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS ticket_counters (id int PRIMARY KEY, n int NOT NULL CHECK (n >= 0), buyer int, previous int);
    CREATE TABLE IF NOT EXISTS issued_tickets (counter int REFERENCES ticket_counters, n int, buyer int, previous int, PRIMARY KEY (counter, n));
    INSERT INTO ticket_counters VALUES (1, 0, 0, 0) ON CONFLICT DO NOTHING;
    CREATE OR REPLACE FUNCTION issue_ticket() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO issued_tickets VALUES (NEW.id, NEW.n, NEW.buyer, NEW.previous); RETURN NULL; END $$;
    CREATE OR REPLACE TRIGGER issue_ticket AFTER UPDATE ON ticket_counters FOR EACH ROW EXECUTE FUNCTION issue_ticket();
    CREATE OR REPLACE FUNCTION buy_ticket(me int, fails bool) RETURNS void LANGUAGE plpgsql AS $$ DECLARE own ticket_counters; BEGIN
        UPDATE ticket_counters SET n = n + 1, previous = buyer, buyer = me WHERE id = 1 RETURNING * INTO own;
        IF fails THEN RAISE EXCEPTION '% %', own.n - 1, own.previous; END IF;
        PERFORM FROM issued_tickets WHERE counter = 1 AND n = own.n - 1;
        ASSERT FOUND OR own.n = 1;
    END $$";

/// One statement, so that it has one snapshot. The counter comes first.
const AUDIT: &str = "SELECT n, buyer, previous FROM (
    SELECT 0 AS part, n, buyer, previous FROM ticket_counters UNION ALL SELECT 1, n, buyer, previous FROM issued_tickets) AS rows ORDER BY part, n";

/// If an attempt without an answer has created the tables, other nodes may not know them for this long.
const CATALOG_AGE_MAX: Duration = Duration::from_millis(600);

/// The SQL sessions of all clients. They are more than the entries that a leader has in flight.
const SESSIONS: usize = 15;

/// All sessions begin a transaction at the multiples of this time. So they contend, although they run few.
const BURST: Duration = Duration::from_millis(600);

/// The longest pause of a block between its update and its end.
const HOLD_MS_MAX: u64 = 6;

/// Waits until the sessions begin their next transactions.
pub async fn next_burst() {
    let elapsed = Duration::from_millis((now().as_millis() % BURST.as_millis()) as u64);
    sleep(BURST.saturating_sub(elapsed)).await;
}

#[derive(Default)]
struct Tickets {
    board: Board,
    is_ready: Cell<bool>,
    last_buyer: Cell<i64>,
    /// The buyers whose commits were acknowledged, and those whose transactions have certainly failed.
    acknowledged: RefCell<BTreeSet<i64>>,
    refused: RefCell<BTreeSet<i64>>,
    /// The numbers and buyers of the tickets that a row or an error has shown to another client.
    seen: RefCell<BTreeSet<[i64; 2]>>,
    violations: RefCell<Vec<String>>,
}

impl Workload for Tickets {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            let mut session = Session::new(&cluster, node);
            if node == 0 {
                let created = self.board.eventually(async || session.query(SCHEMA).await).await;
                created.map_err(|failure| format!("tickets: the tables cannot be created: {failure}"))?;
                sleep(CATALOG_AGE_MAX).await;
                self.is_ready.set(true);
                tracing::info!("{TICKETS_READY}");
            }
            try_join_all(
                (0..SESSIONS.div_ceil(cluster.clients()))
                    .map(|_| self.buy_all(&cluster, node, random.random())),
            )
            .await?;
            if self.is_ready.get() {
                let audited = self.board.eventually(async || self.audit(&mut session).await).await;
                audited.map_err(|failure| format!("tickets: the last audit has failed: {failure}"))?;
            }
            Ok(())
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        self.violations.borrow().clone()
    }
}

impl Tickets {
    fn violate(&self, violation: String) {
        self.violations.borrow_mut().push(violation);
    }

    async fn buy_all(&self, cluster: &Cluster, node: usize, seed: u64) -> turmoil::Result {
        let (mut random, mut session) = (StdRng::seed_from_u64(seed), Session::new(cluster, node));
        while self.board.should_continue(&mut random).await {
            if !self.is_ready.get() {
                continue;
            }
            next_burst().await;
            self.last_buyer.update(|last| last + 1);
            let buyer = self.last_buyer.get();
            match self.buy(&mut session, buyer, &mut random).await {
                Ok(true) => _ = self.acknowledged.borrow_mut().insert(buyer),
                Ok(false) => _ = self.refused.borrow_mut().insert(buyer),
                Err(failure) => {
                    self.refused.borrow_mut().extend(failure.is_definite().then_some(buyer));
                    self.explain(failure).await?;
                }
            }
        }
        Ok(())
    }

    /// Runs one transaction, and returns whether it has committed.
    async fn buy(&self, session: &mut Session, buyer: i64, random: &mut StdRng) -> Result<bool, Failure> {
        let change = format!("n = ticket_counters.n + 1, previous = ticket_counters.buyer, buyer = {buyer}");
        let update = format!("UPDATE ticket_counters SET {change} WHERE id = 1");
        let statement = match random.random_range(0..16) {
            0..6 => update,
            6 | 7 => format!("{update} AND n >= 0"),
            8 | 9 => {
                format!(
                    "INSERT INTO ticket_counters VALUES (1, 0, 0, 0) ON CONFLICT (id) DO UPDATE SET {change}"
                )
            }
            10..13 => format!("{update} RETURNING n - 1, previous"),
            13 => format!("SELECT 0, 0 FROM buy_ticket({buyer}, false)"),
            14 => format!("SELECT 0, 0 FROM buy_ticket({buyer}, true)"),
            _ => "UPDATE ticket_counters SET n = -1 - n WHERE id = 1".to_owned(),
        };
        let is_block = random.random_bool(0.5);
        if is_block {
            session.query("BEGIN").await?;
        }
        let previous = session.integers::<2>(&statement).await?;
        self.seen.borrow_mut().extend(previous);
        if !is_block {
            return Ok(true);
        }

        sleep(Duration::from_millis(random.random_range(0..HOLD_MS_MAX))).await;
        let commits = random.random_ratio(7, 8);
        session.query(if commits { "COMMIT" } else { "ROLLBACK" }).await.map(|_| commits)
    }

    async fn explain(&self, failure: Failure) -> Result<(), String> {
        match &failure.state {
            Some(state) if *state == SqlState::CHECK_VIOLATION => {}
            Some(state) if *state == SqlState::RAISE_EXCEPTION => {
                let (n, buyer) = failure.message.split_once(' ').unwrap_or_default();
                self.seen.borrow_mut().insert([n, buyer].map(|number| number.parse().unwrap_or(-1)));
            }
            Some(state) if *state == SqlState::ASSERT_FAILURE => {
                self.violate("a read has missed the ticket of its predecessor".into());
            }
            Some(state) if *state == SqlState::UNIQUE_VIOLATION => {
                self.violate(format!("a lost update: a ticket exists already: {failure}"));
            }
            _ => tolerate(Err(failure)).await?,
        }
        Ok(())
    }

    async fn audit(&self, session: &mut Session) -> Result<(), Failure> {
        let (acknowledged, seen) = (self.acknowledged.borrow().clone(), self.seen.borrow().clone());
        let rows = session.integers::<3>(AUDIT).await?;
        let Some((&[count, last_buyer, _], tickets)) = rows.split_first() else {
            self.violate("the ticket counter is missing".into());
            return Ok(());
        };

        let mut last = (0, 0);
        for &[n, buyer, previous] in tickets {
            if (n - 1, previous) != last {
                self.violate(format!(
                    "a lost update: ticket {n} follows buyer {previous}, but the ticket before it is {last:?}"
                ));
            }
            last = (n, buyer);
        }
        if (count, last_buyer) != last {
            self.violate(format!(
                "a lost update: the counter is at {count}, and the last ticket is {last:?}"
            ));
        }

        let buyers: BTreeSet<i64> = tickets.iter().map(|[_, buyer, _]| *buyer).chain([0]).collect();
        if let Some(buyer) = acknowledged.difference(&buyers).next() {
            self.violate(format!("a lost update: the acknowledged buyer {buyer} has no ticket"));
        }
        let issued: BTreeSet<[i64; 2]> =
            tickets.iter().map(|&[n, buyer, _]| [n, buyer]).chain([[0, 0]]).collect();
        if let Some([n, buyer]) = seen.difference(&issued).next() {
            self.violate(format!("a dirty read: a client has seen that buyer {buyer} has ticket {n}"));
        }
        if let Some(buyer) = self.refused.borrow().intersection(&buyers).next() {
            self.violate(format!("the buyer {buyer} has a ticket, although the transaction has failed"));
        }
        Ok(())
    }
}

//! Two SQL sessions that each take a lock, and then ask for the other's. Advisory locks are held by one transaction of a session and the
//! locks of statements by another, so a cycle of both kinds is found only if probes pass between the two.
//!
//! A deadlock must never be reported without a cycle. Once the faults are over, it must be reported with one.

use super::session::{Failure, Session};
use super::{Board, Kind, Work, Workload, tolerate};
use crate::cluster::Cluster;
use crate::history::History;
use crate::settings::pick;
use rand::RngExt;
use rand::rngs::StdRng;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;
use tokio_postgres::error::SqlState;

/// The kind.
pub(in crate::workload) const KIND: Kind = Kind {
    name: "deadlocks",
    about: "SQL sessions that wait for each other's advisory locks and schema locks",
    make: |board| Rc::new(Deadlocks { board }),
};

/// Pairs of statements that conflict. `#` stands for the number of the lock.
type Conflict = [&'static str; 2];

const ADVISORY: [Conflict; 3] = [
    ["SELECT pg_advisory_lock(#)", "SELECT pg_advisory_xact_lock(#)"],
    ["SELECT pg_advisory_lock_shared(#)", "SELECT pg_advisory_lock(#)"],
    ["SELECT pg_advisory_xact_lock(#)", "SELECT pg_advisory_lock_shared(#)"],
];

/// It locks the name, and is always rolled back.
const SCHEMA: Conflict = ["CREATE SCHEMA contended_#"; 2];

/// Holds a lock several times, each for long enough that a waiter's edge is reported. The shared lock keeps the holder's transaction the same.
const TURNS: &str = "SELECT pg_advisory_lock_shared(-1); DO $$ BEGIN FOR turn IN 1..4 LOOP
    PERFORM pg_advisory_lock(#); PERFORM pg_sleep(0.15); PERFORM pg_advisory_unlock(#);
END LOOP; END $$";

/// The locks of a client. A round uses new ones, because the last round's may outlive a broken connection.
const LOCKS_PER_CLIENT: usize = 1_000_000;

struct Deadlocks {
    board: Board,
}

struct Pair {
    sessions: [Session; 2],
    next_lock: usize,
}

impl Workload for Deadlocks {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            let sessions = [node, 0].map(|node| Session::new(&cluster, node));
            let mut pair = Pair { sessions, next_lock: node * LOCKS_PER_CLIENT };
            while self.board.should_continue(&mut random).await {
                let other = if random.random() { SCHEMA } else { pick(&mut random, &ADVISORY) };
                let (conflicts, has_cycle) = ([pick(&mut random, &ADVISORY), other], random.random());
                match pair.round(conflicts, has_cycle).await {
                    Ok(true) if !has_cycle => {
                        return Err("sql: a deadlock was reported without a cycle".into());
                    }
                    result => tolerate(result.map(drop)).await?,
                }
                match pair.take_turns().await {
                    Ok(true) => return Err("sql: a deadlock was reported for a single lock".into()),
                    result => tolerate(result.map(drop)).await?,
                }
            }

            let found = self.board.eventually(async || match pair.round([ADVISORY[0], SCHEMA], true).await {
                Ok(true) => Ok(()),
                Ok(false) => Err("no error".to_owned()),
                Err(failure) => Err(failure.to_string()),
            });
            Ok(found.await.map_err(|why| format!("sql: a deadlock was not detected: {why}"))?)
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        Vec::new()
    }
}

impl Pair {
    /// Returns whether a session was a deadlock's victim. Without a cycle, the second session sleeps instead of asking for a lock.
    async fn round(&mut self, conflicts: [Conflict; 2], has_cycle: bool) -> Result<bool, Failure> {
        self.next_lock += 2;
        let [[first_takes, second_wants], [second_takes, first_wants]] = [0, 1]
            .map(|lock| conflicts[lock].map(|sql| sql.replace('#', &(self.next_lock + lock).to_string())));
        let [first, second] = &mut self.sessions;
        for (session, takes) in [(&mut *first, first_takes), (&mut *second, second_takes)] {
            session.query(&format!("{RELEASE}; BEGIN; {takes}")).await?;
        }

        let second_wants = if has_cycle { &second_wants } else { "SELECT pg_sleep(0.3)" };
        self.finish([&first_wants, second_wants]).await
    }

    /// Passes one lock back and forth. Its former holder queues again before the new one knows of its grant.
    async fn take_turns(&mut self) -> Result<bool, Failure> {
        self.next_lock += 2;
        let turns = format!("{RELEASE}; {TURNS}").replace('#', &self.next_lock.to_string());
        self.finish([&turns, &turns]).await
    }

    /// Runs a last statement in each session. Returns whether one was a deadlock's victim.
    async fn finish(&mut self, statements: [&str; 2]) -> Result<bool, Failure> {
        let [first, second] = &mut self.sessions;
        let (first, second) =
            futures_util::join!(finish(first, statements[0]), finish(second, statements[1]));
        sleep(Duration::from_millis(100)).await;
        match (first, second) {
            (Ok(true), _) | (_, Ok(true)) => Ok(true),
            (first, second) => first.and(second),
        }
    }
}

const RELEASE: &str = "ROLLBACK; SELECT pg_advisory_unlock_all()";

/// Runs a session's last statement, and releases its locks. Returns whether it was a deadlock's victim.
async fn finish(session: &mut Session, statement: &str) -> Result<bool, Failure> {
    let result = session.query(statement).await;
    let released = session.query(RELEASE).await;
    match result {
        Err(failure) if failure.state == Some(SqlState::T_R_DEADLOCK_DETECTED) => Ok(true),
        other => other.and(released).map(|_| false),
    }
}

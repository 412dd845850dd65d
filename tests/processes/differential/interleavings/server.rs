//! Concurrent sessions of one server, and their lock waits.

use crate::differential::pair::{Outcome, execute};
use crate::sql::row_locks::{ask, run};
use postgres::Client;
use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// How long one poll waits for a statement.
const POLL: Duration = Duration::from_millis(2);

/// No statement takes longer, unless it waits for a lock.
pub(super) const STATEMENT_MAX: Duration = Duration::from_secs(20);

/// The state of a session's latest statement.
#[derive(Debug, PartialEq)]
pub(super) enum Progress {
    Ended(Outcome),
    /// It waits for these sessions. For none, it is running.
    Blocked(BTreeSet<usize>),
}

/// A connection on its own thread.
struct Session {
    pid: String,
    statements: Sender<String>,
    outcomes: Receiver<Outcome>,
    /// The number of statements whose outcome has not been received.
    pending: usize,
}

pub(super) struct Server {
    /// For everything but the interleaved statements.
    pub(super) control: Client,
    sessions: Vec<Session>,
}

impl Server {
    pub(super) fn new(control: Client, clients: impl Iterator<Item = Client>) -> Self {
        let start = |mut client: Client| {
            let pid = ask(&mut client, "SELECT pg_backend_pid()");
            let ((statements, received), (sent, outcomes)) = (channel::<String>(), channel());
            std::thread::spawn(move || {
                received.iter().try_for_each(|statement| sent.send(execute(&mut client, &statement).0))
            });
            Session { pid, statements, outcomes, pending: 0 }
        };
        Self { control, sessions: clients.map(start).collect() }
    }

    pub(super) fn send(&mut self, session: usize, statement: &str) {
        self.sessions[session].pending += 1;
        self.sessions[session].statements.send(statement.to_owned()).expect("the session is connected");
    }

    /// Reports an ended statement only once.
    pub(super) fn poll(&mut self, session: usize) -> Progress {
        if let Ok(outcome) = self.sessions[session].outcomes.recv_timeout(POLL) {
            self.sessions[session].pending -= 1;
            return Progress::Ended(outcome);
        }
        let query = format!("SELECT unnest(pg_blocking_pids({}))", self.sessions[session].pid);
        let pids = ask(&mut self.control, &query);
        let position = |pid: &str| {
            let position = self.sessions.iter().position(|session| session.pid == pid);
            position.unwrap_or_else(|| panic!("{query} returns {pids}"))
        };
        Progress::Blocked(pids.split_whitespace().map(position).collect())
    }

    /// Ends all statements and transactions, releases all locks, and runs a script.
    pub(super) fn reset(&mut self, script: &str) {
        for session in 0..self.sessions.len() {
            self.send(session, "ROLLBACK; SELECT pg_advisory_unlock_all()");
        }
        for session in &mut self.sessions {
            for _ in 0..std::mem::take(&mut session.pending) {
                session.outcomes.recv_timeout(STATEMENT_MAX).expect("no session waits for ever");
            }
        }
        run(&mut self.control, script);
    }
}

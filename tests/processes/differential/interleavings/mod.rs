//! Random interleavings of two and three sessions. After each statement, the same sessions must wait in TranDB as in PostgreSQL, and the
//! others must have the same outcomes.
//!
//! A round ends early, and is no difference, where PostgreSQL's behavior is not the only correct one:
//!
//! | situation | requirement |
//! |---|---|
//! | a deadlock | TranDB resolves it too, with any victim |
//! | two sessions wait for rows, and then race | none after a difference |
//! | `ON CONFLICT DO NOTHING` waits for a row that is only locked | none; the manual lists it |
//! | TranDB reports a serialization failure | it is rare |
//!
//! A difference must occur twice, because a row lock can outlast its transaction by a moment, which `NOWAIT` and `SKIP LOCKED` notice.
//!
//! `DIFFERENTIAL_INTERLEAVINGS` is the number of rounds in each placement. Each has its own seed.

mod server;
mod statements;

use super::pair::{Outcome, execute};
use super::reference::Postgres;
use super::setting;
use super::templates::Generator;
use crate::harness::{Cluster, Placement};
use crate::sql::row_locks::run;
use crate::sql::statements::connect;
use server::{Progress, STATEMENT_MAX, Server};
use statements::{
    ADVISORY, BEGIN, CREATE, CURSOR, FILL, KEY_MAX, Locks, READS, ROW, ROWS, TABLES, TRY_ADVISORY,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

const SESSIONS_MAX: usize = 3;

/// The statements of a round, apart from those that end its transactions.
const STEPS: usize = 16;

/// The test ends after so many.
const DIFFERENCES_MAX: u64 = 5;

/// Why a round has not run to its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stop {
    Deadlock,
    Race,
    LongerWait,
    SerializationFailure,
    Difference,
}

#[derive(Default, Clone, Copy)]
struct SessionState {
    is_in_transaction: bool,
    is_repeatable_read: bool,
    has_failed: bool,
    has_used_advisory_locks: bool,
    /// The locks of its statement, until that has ended.
    running: Option<Locks>,
    /// That statement may wait where PostgreSQL does not.
    may_wait_longer: bool,
}

struct Round<'a> {
    reference: &'a mut Server,
    tested: &'a mut Server,
    generator: Generator,
    sessions: Vec<SessionState>,
    uses_advisory_locks: bool,
    may_race: bool,
    waits: u64,
    history: Vec<String>,
}

fn is_failure(progress: &Progress, state: &str) -> bool {
    matches!(progress, Progress::Ended(Outcome::Failed(found)) if found == state)
}

/// Whether some sessions wait for each other, or PostgreSQL has found that they did.
fn is_deadlock(all: &BTreeMap<usize, Progress>) -> bool {
    let blockers = |session: &usize| match all.get(session) {
        Some(Progress::Blocked(blockers)) => blockers.clone(),
        _ => BTreeSet::new(),
    };
    let waiters: BTreeSet<usize> = all.keys().copied().collect();
    let reached = (0..SESSIONS_MAX).fold(waiters, |reached, _| reached.iter().flat_map(blockers).collect());
    !reached.is_empty() || all.values().any(|progress| is_failure(progress, "40P01"))
}

impl Round<'_> {
    fn play(&mut self) -> Result<(), Stop> {
        for _ in 0..STEPS {
            let idle = self.idle();
            let session = idle[self.generator.below(idle.len())];
            let (template, locks) = self.choose(session);
            let statement = self.generator.expand(template);
            self.step(session, &statement, locks)?;
        }

        // A session that waits has its turn in a later pass.
        for _ in 0..SESSIONS_MAX {
            for session in self.idle() {
                let state = &mut self.sessions[session];
                let (commits, unlocks) = (state.is_in_transaction, state.has_used_advisory_locks);
                *state = SessionState::default();
                if commits {
                    self.step(session, "COMMIT", Locks::None)?;
                }
                if unlocks {
                    self.step(session, "SELECT pg_advisory_unlock_all()", Locks::None)?;
                }
            }
        }

        for table in TABLES {
            let [expected, found] = [&mut *self.reference, &mut *self.tested]
                .map(|server| execute(&mut server.control, &format!("SELECT * FROM {table}")).0);
            if expected != found {
                return Err(self.differ(format!("{table}: PostgreSQL {expected:?}, TranDB {found:?}")));
            }
        }
        Ok(())
    }

    fn idle(&self) -> Vec<usize> {
        (0..self.sessions.len()).filter(|session| self.sessions[*session].running.is_none()).collect()
    }

    fn count_running(&self, locks: Locks) -> usize {
        self.sessions.iter().filter(|state| state.running == Some(locks)).count()
    }

    /// Chooses a session's next statement. While a statement waits for one of several rows, it may or may not hold the others, so no other
    /// statement locks a row.
    fn choose(&mut self, session: usize) -> (&'static str, Locks) {
        let has_waiters = self.idle().len() < self.sessions.len();
        let may_lock = self.count_running(Locks::Rows) == 0;
        let (state, draw) = (&mut self.sessions[session], self.generator.below(20));
        if state.is_in_transaction && (state.has_failed || draw < 2 || has_waiters && draw < 8) {
            (state.is_in_transaction, state.is_repeatable_read, state.has_failed) = (false, false, false);
            return ("{COMMIT|COMMIT|COMMIT|ROLLBACK}", Locks::None);
        }
        if state.is_in_transaction && draw == 19 {
            return ("{SAVEPOINT s|ROLLBACK TO s}", Locks::None);
        }
        if !state.is_in_transaction && draw < 14 {
            (state.is_in_transaction, state.is_repeatable_read) = (true, draw < 3);
            let begin = match state.is_repeatable_read {
                true => "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM carts; SAVEPOINT s",
                false => BEGIN,
            };
            return (begin, Locks::None);
        }

        let (templates, locks) = match self.generator.below(10) {
            // PostgreSQL refuses a second mode of a lock that others wait for, unless the request may wait.
            0 | 1 if self.uses_advisory_locks && !(has_waiters && state.has_used_advisory_locks) => {
                (TRY_ADVISORY, Locks::Advisory)
            }
            0..7 if self.uses_advisory_locks && may_lock => (ADVISORY, Locks::Advisory),
            0 if !has_waiters && state.is_in_transaction && !state.is_repeatable_read => {
                (CURSOR, Locks::Rows)
            }
            0..4 if !has_waiters && !state.is_repeatable_read => (ROWS, Locks::Rows),
            0..9 if may_lock => (ROW, Locks::Row),
            _ => (READS, Locks::None),
        };
        state.has_used_advisory_locks |= locks == Locks::Advisory;
        (templates[self.generator.below(templates.len())], locks)
    }

    /// Runs a statement on both servers, and compares all statements that had not ended before.
    fn step(&mut self, session: usize, statement: &str, locks: Locks) -> Result<(), Stop> {
        self.history.push(format!("{session}: {statement}"));
        self.sessions[session].running = Some(locks);
        self.sessions[session].may_wait_longer = statement.contains("DO NOTHING");
        self.reference.send(session, statement);
        let expected = self.settle_reference(session);
        self.tested.send(session, statement);
        if is_deadlock(&expected) {
            return Err(self.resolve_deadlock(&expected));
        }

        // Only then do the others wait for what they will keep waiting for.
        let (ended, blocked): (Vec<_>, Vec<_>) =
            expected.into_iter().partition(|(_, progress)| matches!(progress, Progress::Ended(_)));
        for (other, progress) in ended.into_iter().chain(blocked) {
            self.expect(other, &progress)?;
            if let Progress::Ended(outcome) = &progress {
                let state = &mut self.sessions[other];
                state.running = None;
                state.has_failed = state.is_in_transaction && matches!(outcome, Outcome::Failed(_));
            } else {
                self.waits += u64::from(other == session);
            }
            self.history.push(format!("    {other}: {progress:?}"));
        }
        self.may_race |= self.count_running(Locks::Row) > 1;
        Ok(())
    }

    /// Polls until all running statements of PostgreSQL are blocked in one pass. The latest goes first, because its end may wake the others.
    fn settle_reference(&mut self, latest: usize) -> BTreeMap<usize, Progress> {
        let others = (0..self.sessions.len()).filter(|other| *other != latest);
        let running: Vec<usize> = std::iter::once(latest)
            .chain(others)
            .filter(|other| self.sessions[*other].running.is_some())
            .collect();
        let mut all = BTreeMap::new();
        loop {
            let mut is_settled = true;
            for &session in &running {
                if !matches!(all.get(&session), Some(Progress::Ended(_))) {
                    let progress = self.reference.poll(session);
                    is_settled &= all.get(&session) == Some(&progress)
                        && progress != Progress::Blocked(BTreeSet::new());
                    all.insert(session, progress);
                }
            }
            if is_settled {
                return all;
            }
        }
    }

    /// Polls a statement of TranDB until it has come as far as in PostgreSQL. The two queue differently for rows.
    fn expect(&mut self, session: usize, expected: &Progress) -> Result<(), Stop> {
        let (began, is_advisory) = (Instant::now(), self.sessions[session].running == Some(Locks::Advisory));
        let wait_max = if self.may_race { STATEMENT_MAX / 40 } else { STATEMENT_MAX };
        loop {
            let found = self.tested.poll(session);
            match (&found, expected) {
                _ if found == *expected => return Ok(()),
                (Progress::Blocked(blockers), Progress::Blocked(_))
                    if !is_advisory && !blockers.is_empty() =>
                {
                    return Ok(());
                }
                (Progress::Blocked(blockers), _)
                    if self.sessions[session].may_wait_longer && !blockers.is_empty() =>
                {
                    return Err(Stop::LongerWait);
                }
                (Progress::Blocked(_), _) if began.elapsed() < wait_max => {}
                _ if is_failure(&found, "40001") => return Err(Stop::SerializationFailure),
                _ => return Err(self.differ(format!("{session}: PostgreSQL {expected:?}, TranDB {found:?}"))),
            }
        }
    }

    /// Requires that one of the statements in a deadlock ends.
    fn resolve_deadlock(&mut self, waiters: &BTreeMap<usize, Progress>) -> Stop {
        let began = Instant::now();
        while began.elapsed() < STATEMENT_MAX {
            if waiters.keys().any(|session| matches!(self.tested.poll(*session), Progress::Ended(_))) {
                return Stop::Deadlock;
            }
        }
        self.differ("TranDB does not resolve the deadlock".to_owned())
    }

    fn differ(&mut self, difference: String) -> Stop {
        self.history.push(difference);
        if self.may_race { Stop::Race } else { Stop::Difference }
    }
}

#[test]
#[ignore = "ci/differential: needs PostgreSQL 15"]
fn interleavings_agree_with_postgresql() {
    let (first, count) = (setting("DIFFERENTIAL_SEED", 1), setting("DIFFERENTIAL_INTERLEAVINGS", 30));
    compare_interleavings(first, count, Placement::Spread);
    compare_interleavings(first + count, count, Placement::Colocated);
}

fn compare_interleavings(first: u64, count: u64, placement: Placement) {
    let postgres = Postgres::start();
    let to_postgres = || {
        let mut client = postgres.connect("ada");
        run(&mut client, "SET deadlock_timeout = '50ms'");
        client
    };
    let mut reference = Server::new(to_postgres(), (0..SESSIONS_MAX).map(|_| to_postgres()));
    let cluster = Cluster::start(setting("DIFFERENTIAL_NODES", 1) as usize, placement.flags());
    let clients = cluster.nodes.iter().cycle().take(SESSIONS_MAX).map(|node| connect(&node.ports.postgres));
    let mut tested = Server::new(connect(&cluster.nodes[0].ports.postgres), clients);
    reference.reset(CREATE);
    tested.reset(CREATE);

    let (mut waits, mut stops) = (0, BTreeMap::<Stop, u64>::new());
    for seed in first..first + count {
        let mut play = || {
            reference.reset(FILL);
            tested.reset(FILL);
            let mut round = Round {
                reference: &mut reference,
                tested: &mut tested,
                generator: Generator::new(seed, KEY_MAX),
                sessions: vec![SessionState::default(); 2 + (seed % 2) as usize],
                uses_advisory_locks: seed % 5 == 0,
                may_race: false,
                waits: 0,
                history: Vec::new(),
            };
            (round.play(), round.waits, round.history)
        };
        let (result, round_waits, history) = match play() {
            (Err(Stop::Difference), _, history) => {
                println!("seed {seed}: repeating after {}", history.last().map_or("", String::as_str));
                play()
            }
            other => other,
        };

        waits += round_waits;
        if let Err(stop) = result {
            *stops.entry(stop).or_default() += 1;
            if stop == Stop::Difference {
                println!("seed {seed}:\n{}\n", history.join("\n"));
                assert!(stops[&stop] < DIFFERENCES_MAX, "the interleavings above differ");
            }
        }
    }

    println!("{count} interleavings, {waits} waits; ended early: {stops:?}");
    assert!(!stops.contains_key(&Stop::Difference), "the interleavings above differ");
    assert!(
        stops.get(&Stop::SerializationFailure) <= Some(&(1 + count / 20)),
        "too many serialization failures"
    );
    assert!(waits >= count / 4, "too few statements wait for the comparison to mean much");
}

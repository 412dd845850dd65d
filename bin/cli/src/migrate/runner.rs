//! Applies or reverts migrations, each in a session and a transaction of its own.
//!
//! ```text
//! connect ─▶ advisory lock ─▶ read and check the records ─▶ BEGIN ─▶ change the record ─▶ the file ─▶ COMMIT
//! ```
//!
//! The lock only makes runners wait for each other, and can be lost with its node. A migration runs once because its transaction starts by
//! changing its record. So after any transient failure, even one that hides the outcome of the commit, the runner simply starts over.

use super::directory::{self, Migration, Migrations};
use super::error::{Error, TEMPORARY, pause};
use super::history::History;
use super::statements::Statements;
use crate::args::Global;
use crate::failure::{FAILED, Failure};
use crate::sql::Target;
use postgres::Client;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The key of the advisory lock. Each database has its own locks.
const LOCK_KEY: i64 = i64::from_be_bytes(*b"trandbmg");

/// The interval between attempts to take the lock, and the delay after which the wait is reported.
const LOCK_POLL: Duration = Duration::from_millis(100);
const LOCK_NOTICE: Duration = Duration::from_secs(1);

/// The attempts of one migration. The pause between them grows by `BACKOFF` each time.
const ATTEMPTS_MAX: u32 = 10;
const BACKOFF: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Up,
    Down,
}

impl Direction {
    pub(super) fn past_tense(self) -> &'static str {
        if self == Self::Up { "applied" } else { "reverted" }
    }

    /// Reads and checks a migration's file.
    pub(super) fn statements(self, migration: &Migration) -> Result<Statements, Failure> {
        let up = migration.up.display();
        let path = if self == Self::Up { Some(&migration.up) } else { migration.down.as_ref() };
        let path = path.ok_or_else(|| {
            Failure::new(FAILED, format!("{up} has no .down.sql file, so it cannot be reverted"))
        })?;
        let text = directory::read_text(path)?;
        if self == Self::Up && directory::checksum(&text) != migration.checksum {
            return Err(Failure::new(FAILED, format!("{up} was edited during this run")));
        }
        Statements::parse(path, &text)
    }
}

pub(super) struct Runner<'a> {
    pub(super) global: &'a Global,
    pub(super) target: &'a Target,
    pub(super) migrations: &'a Migrations,
    pub(super) direction: Direction,
    /// How long it waits for another runner, or for an index that one has left unfinished.
    pub(super) wait: Duration,
}

impl Runner<'_> {
    /// Returns false if another runner was first.
    pub(super) fn run(&self, migration: &Migration) -> Result<bool, Failure> {
        let (statements, mut may_have_committed) = (self.direction.statements(migration)?, false);
        let mut tables = BTreeSet::new();
        let result = with_retries(|| {
            let attempt = self.attempt(migration, (&statements, &tables), &mut may_have_committed);
            attempt.inspect_err(|error| tables.extend(error.table_to_lock.clone()))
        });
        result.map(|()| may_have_committed).map_err(|mut failure| {
            if may_have_committed {
                failure.message +=
                    "\nhint: The migration may be committed. `trandb migrate status` shows its state.";
            }
            failure
        })
    }

    /// Opens a session that holds the lock.
    fn session(&self) -> Result<(Client, History), Error> {
        // The first connection of the command has succeeded, so a failure here is that of a node.
        let mut client = self.target.connect(self.global).map_err(Error::transient)?.0;
        self.lock(&mut client)?;
        let history = History::read(&mut client)?;
        history.check(self.migrations)?;
        if !history.exists {
            History::create(&mut client)?;
        }
        Ok((client, history))
    }

    /// Polls, so that neither `statement_timeout` nor `lock_timeout` limits the wait.
    fn lock(&self, client: &mut Client) -> Result<(), Error> {
        let (started, mut is_announced) = (Instant::now(), false);
        while !client
            .query_one("SELECT pg_try_advisory_lock($1::bigint)", &[&LOCK_KEY])?
            .try_get::<_, bool>(0)?
        {
            if started.elapsed() >= self.wait {
                return Err(Failure::new(
                    TEMPORARY,
                    "another runner is still migrating this database: see --wait",
                )
                .into());
            }
            if started.elapsed() >= LOCK_NOTICE && !std::mem::replace(&mut is_announced, true) {
                eprintln!("waiting for another runner");
            }
            pause(LOCK_POLL);
        }
        Ok(())
    }

    /// `tables` are those whose writers have failed an earlier attempt.
    fn attempt(
        &self,
        migration: &Migration,
        (statements, tables): (&Statements, &BTreeSet<String>),
        may_have_committed: &mut bool,
    ) -> Result<(), Error> {
        let (mut client, history) = self.session()?;
        let (version, is_up) = (migration.version, self.direction == Direction::Up);
        if history.applied.contains_key(&version) == is_up {
            return Ok(());
        }
        *may_have_committed = false;
        let expected = if is_up {
            self.migrations.range(..version).next_back()
        } else {
            self.migrations.get_key_value(&version)
        };
        if history.applied.keys().next_back() != expected.map(|(version, _)| version) {
            return Err(Failure::new(
                TEMPORARY,
                "another runner is migrating this database in the opposite direction",
            )
            .into());
        }

        let in_file = |error: postgres::Error| Error::from(error).at(statements.file());
        statements.begin(&mut client)?;
        for table in tables {
            client.batch_execute(&format!("LOCK TABLE {table} IN EXCLUSIVE MODE")).map_err(in_file)?;
        }
        let change_record = if is_up { History::insert } else { History::delete };
        if !change_record(&mut client, migration).map_err(in_file)? {
            return Err(Error::transient(Failure::new(TEMPORARY, "another runner was first")));
        }
        statements.run(&mut client)?;
        restore_session(&mut client).map_err(in_file)?;
        if History::contains(&mut client, migration).map_err(in_file)? != is_up {
            return Err(Error::from(Failure::new(FAILED, "a migration must not change its own record"))
                .at(statements.file()));
        }

        if let Err(error) = client.batch_execute("COMMIT") {
            // The server reports an unknown outcome as such, and any other error means that nothing was committed.
            let state = error.code().map(|state| state.code());
            *may_have_committed =
                state.is_none_or(|state| state == "40003" || state == "57P01" || state.starts_with("08"));
            return Err(in_file(error));
        }
        *may_have_committed = true;
        // Otherwise the next session would find the lock taken for a moment.
        Ok(client.batch_execute("SELECT pg_catalog.pg_advisory_unlock_all()")?)
    }
}

/// Runs the file's deferred triggers under its role and settings, and then resets these.
fn restore_session(client: &mut Client) -> Result<(), postgres::Error> {
    client.batch_execute("SET CONSTRAINTS ALL IMMEDIATE")?;
    client.batch_execute("RESET SESSION AUTHORIZATION; RESET ROLE; RESET ALL; SET trandb.staleness = 0")
}

/// A failed attempt drops its connection, which rolls back its transaction and releases the lock.
fn with_retries(mut attempt: impl FnMut() -> Result<(), Error>) -> Result<(), Failure> {
    let mut attempts = 1;
    loop {
        match attempt() {
            Ok(()) => return Ok(()),
            Err(Error { failure, is_transient: false, .. }) => return Err(failure),
            Err(Error { failure, .. }) if attempts == ATTEMPTS_MAX => {
                return Err(Failure::new(TEMPORARY, failure.message));
            }
            Err(Error { failure, .. }) => eprintln!("retrying after an error: {}", failure.message),
        }
        pause(BACKOFF * attempts);
        attempts += 1;
    }
}

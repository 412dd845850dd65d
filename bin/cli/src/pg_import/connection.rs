//! A session on either server, SQL quoting, and retries.

use crate::failure::{FAILED, Failure, UNAVAILABLE};
use postgres::{Client, SimpleQueryMessage};
use std::io::{self, BufRead};
use std::time::Duration;

/// With these settings both servers print a value alike, no policy hides a row, and no user's object hides a built-in one.
const SETTINGS: &str = "SET search_path = ''; SET standard_conforming_strings = on; SET row_security = off; SET TimeZone = 'UTC';
    SET DateStyle = 'ISO, MDY'; SET IntervalStyle = postgres; SET extra_float_digits = 3; SET bytea_output = hex; SET lc_monetary = 'C';
    SET statement_timeout = 0; SET lock_timeout = '60s'; SET idle_in_transaction_session_timeout = 0; SET check_function_bodies = off;
    SET client_min_messages = warning; SET default_transaction_read_only = off; SET default_transaction_isolation = 'read committed';
    SET trandb.staleness = 0;
    SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('idle_session_timeout', 'transaction_timeout')";

/// The settings on which the results of checks, indexes and views can depend, although they are declared immutable.
pub(super) const STYLES: [&str; 6] = [
    "TimeZone",
    "DateStyle",
    "IntervalStyle",
    "extra_float_digits",
    "bytea_output",
    "default_text_search_config",
];

/// A step fails after this many attempts, whose pauses add up to 45 s.
const ATTEMPTS_MAX: u64 = 10;

pub(super) type Result<T = ()> = std::result::Result<T, Failure>;

/// The name of a server in messages.
#[derive(Clone, Copy)]
pub(super) struct Server(pub(super) &'static str);

impl Server {
    /// An error that a failover or a restart can cause gets the exit code `UNAVAILABLE`.
    pub(super) fn failure(self, error: &postgres::Error) -> Failure {
        let is_transient = error
            .code()
            .is_none_or(|state| ["08", "40", "57P"].iter().any(|class| state.code().starts_with(class)));
        let message = format!("{}: {}", self.0, crate::sql::connect::failure(error).message);
        Failure::new(if is_transient { UNAVAILABLE } else { FAILED }, message)
    }

    pub(super) fn io_failure(self, error: &io::Error) -> Failure {
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(inner) => self.failure(inner),
            None => Failure::new(UNAVAILABLE, format!("{}: {error}", self.0)),
        }
    }
}

pub(super) struct Connection {
    pub(super) client: Client,
    pub(super) server: Server,
}

impl Connection {
    pub(super) fn new(client: Client, server: Server) -> Result<Self> {
        let mut connection = Self { client, server };
        connection.execute(SETTINGS)?;
        Ok(connection)
    }

    pub(super) fn execute(&mut self, sql: &str) -> Result {
        self.client.batch_execute(sql).map_err(|error| self.server.failure(&error))
    }

    /// Runs work that computes stored values, under the database's own [`STYLES`] and custom settings. After an error the session keeps them.
    pub(super) fn with_own_styles(&mut self, work: impl FnOnce(&mut Self) -> Result) -> Result {
        self.execute(&STYLES.map(|name| format!("RESET {name};")).concat())?;
        // The user's settings must not count.
        let names = STYLES.map(|name| literal(&name.to_lowercase())).join(", ");
        self.execute(&format!(
            "SELECT set_config(name, boot_val, false) FROM pg_settings WHERE lower(name) IN ({names}) AND source IN ('user', 'database user');
             SELECT set_config(name, substr(setting, length(name) + 2), false)
             FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) setting, split_part(setting, '=', 1) name
             WHERE datname = current_database() AND setrole = 0 AND (lower(name) IN ({names}) OR name LIKE '%.%' AND name NOT LIKE 'trandb.%')"
        ))?;
        work(self)?;
        self.execute(SETTINGS)
    }

    pub(super) fn begin_snapshot(&mut self) -> Result {
        self.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY")?;
        self.execute("SELECT 1")
    }

    /// Returns the rows of all statements as text, with NULL as the empty string.
    pub(super) fn rows<const COLUMNS: usize>(&mut self, sql: &str) -> Result<Vec<[String; COLUMNS]>> {
        let messages = self.client.simple_query(sql).map_err(|error| self.server.failure(&error))?;
        let rows = messages.iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => {
                Some(std::array::from_fn(|at| row.get(at).unwrap_or_default().to_owned()))
            }
            _ => None,
        });
        Ok(rows.collect())
    }

    pub(super) fn column(&mut self, sql: &str) -> Result<Vec<String>> {
        Ok(self.rows::<1>(sql)?.into_iter().flatten().collect())
    }

    pub(super) fn value(&mut self, sql: &str) -> Result<String> {
        let value = self.column(sql)?.pop();
        value.ok_or_else(|| Failure::new(FAILED, format!("{} returned no row for: {sql}", self.server.0)))
    }

    /// `from` is the rest of a query after `FROM`.
    pub(super) fn exists(&mut self, from: &str) -> Result<bool> {
        Ok(!self.column(&format!("SELECT 1 FROM {from} LIMIT 1"))?.is_empty())
    }

    /// Streams the rows of a query in the text format of `COPY`.
    pub(super) fn copy_out(&mut self, query: &str, each: &mut dyn FnMut(&[u8]) -> Result) -> Result {
        let (server, statement) = (self.server, format!("COPY ({query}) TO STDOUT"));
        let mut reader = self.client.copy_out(statement.as_str()).map_err(|error| server.failure(&error))?;
        let mut row = Vec::new();
        while reader.read_until(b'\n', &mut row).map_err(|error| server.io_failure(&error))? > 0 {
            each(&row)?;
            row.clear();
        }
        Ok(())
    }
}

pub(super) fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

pub(super) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

#[allow(clippy::disallowed_methods, reason = "the command is synchronous, and is not simulated")]
pub(super) fn sleep(duration: Duration) {
    std::thread::sleep(duration);
}

/// Repeats an idempotent step after transient failures.
pub(super) fn retry<T>(mut step: impl FnMut() -> Result<T>) -> Result<T> {
    for attempt in 1..ATTEMPTS_MAX {
        match step() {
            Err(failure) if failure.exit == UNAVAILABLE => eprintln!("trandb: {}; retrying", failure.message),
            result => return result,
        }
        sleep(Duration::from_secs(attempt));
    }
    step()
}

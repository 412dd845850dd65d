//! The records of applied migrations, and their comparison with a directory.

use super::directory::{Migration, Migrations};
use crate::failure::{FAILED, Failure};
use postgres::Client;
use std::collections::{BTreeMap, BTreeSet};

/// The second table lists incomplete migrations. It is only read here, but other clients may require it.
const CREATE: &str = "
    CREATE SCHEMA IF NOT EXISTS trandb_migrations;
    CREATE TABLE IF NOT EXISTS trandb_migrations.applied (
        version bigint PRIMARY KEY,
        name text NOT NULL,
        checksum text NOT NULL,
        applied_at timestamptz NOT NULL,
        applied_by text NOT NULL
    );
    CREATE TABLE IF NOT EXISTS trandb_migrations.unconfirmed (
        version bigint,
        step bigint,
        statement text NOT NULL,
        PRIMARY KEY (version, step)
    )";

const SELECT: &str = r#"
    SELECT version, name, checksum, to_char(applied_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"'), applied_by
    FROM trandb_migrations.applied"#;

/// A row of `trandb_migrations.applied`.
pub(super) struct Record {
    pub(super) name: String,
    checksum: String,
    pub(super) applied_at: String,
    pub(super) applied_by: String,
}

/// How the file and the record of one version relate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Pending,
    Applied,
    /// The migration is committed, but its indexes and constraints are not confirmed.
    Incomplete,
    Edited,
    Renamed,
    Missing,
    OutOfOrder,
}

impl State {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Applied => "applied",
            Self::Incomplete => "incomplete",
            Self::Edited => "edited",
            Self::Renamed => "renamed",
            Self::Missing => "missing",
            Self::OutOfOrder => "out of order",
        }
    }
}

#[derive(Default)]
pub(super) struct History {
    /// Whether the tables exist.
    pub(super) exists: bool,
    pub(super) applied: BTreeMap<i64, Record>,
    /// The versions that have rows in `trandb_migrations.unconfirmed`.
    unconfirmed: BTreeSet<i64>,
}

impl History {
    pub(super) fn create(client: &mut Client) -> Result<(), postgres::Error> {
        client.batch_execute(CREATE)
    }

    pub(super) fn read(client: &mut Client) -> Result<Self, postgres::Error> {
        // The database or role may have another default.
        client.batch_execute("SET trandb.staleness = 0")?;
        if !client
            .query_one("SELECT to_regclass('trandb_migrations.applied') IS NOT NULL", &[])?
            .try_get::<_, bool>(0)?
        {
            return Ok(Self::default());
        }
        let mut history = Self { exists: true, ..Self::default() };
        for row in client.query(SELECT, &[])? {
            let (name, checksum) = (row.try_get(1)?, row.try_get(2)?);
            let record = Record { name, checksum, applied_at: row.try_get(3)?, applied_by: row.try_get(4)? };
            history.applied.insert(row.try_get(0)?, record);
        }
        for row in client.query("SELECT DISTINCT version FROM trandb_migrations.unconfirmed", &[])? {
            history.unconfirmed.insert(row.try_get(0)?);
        }
        Ok(history)
    }

    /// Adds a record. False if another runner has.
    pub(super) fn insert(client: &mut Client, migration: &Migration) -> Result<bool, postgres::Error> {
        let insert = "INSERT INTO trandb_migrations.applied VALUES ($1, $2, $3, now(), session_user) ON CONFLICT DO NOTHING";
        Ok(client.execute(insert, &[&migration.version, &migration.name, &migration.checksum])? == 1)
    }

    /// Removes a record. False if another runner has.
    pub(super) fn delete(client: &mut Client, migration: &Migration) -> Result<bool, postgres::Error> {
        Ok(client
            .execute("DELETE FROM trandb_migrations.applied WHERE version = $1", &[&migration.version])?
            == 1)
    }

    pub(super) fn contains(client: &mut Client, migration: &Migration) -> Result<bool, postgres::Error> {
        let select = "SELECT version FROM trandb_migrations.applied WHERE version = $1";
        Ok(client.query_opt(select, &[&migration.version])?.is_some())
    }

    /// The state of each version that has a file or a record.
    pub(super) fn states(&self, migrations: &Migrations) -> BTreeMap<i64, State> {
        let newest = self.applied.keys().next_back();
        let state = |version: &i64| match (migrations.get(version), self.applied.get(version)) {
            (None, _) => State::Missing,
            (Some(file), Some(record)) if file.name != record.name => State::Renamed,
            (Some(file), Some(record)) if file.checksum != record.checksum => State::Edited,
            (_, None) if Some(version) < newest => State::OutOfOrder,
            _ if self.unconfirmed.contains(version) => State::Incomplete,
            (_, Some(_)) => State::Applied,
            (_, None) => State::Pending,
        };
        migrations.keys().chain(self.applied.keys()).map(|version| (*version, state(version))).collect()
    }

    /// Fails unless the applied migrations are the first of the directory, unchanged.
    pub(super) fn check(&self, migrations: &Migrations) -> Result<(), Failure> {
        let problem = |(version, state): (i64, State)| {
            let (file, name) = (|| migrations[&version].up.display(), || &self.applied[&version].name);
            Some(match state {
                State::Pending | State::Applied => return None,
                State::Incomplete => {
                    format!(
                        "version {version} is committed, but incomplete: run `trandb migrate up` of release 0.1.4"
                    )
                }
                State::Edited => {
                    format!("{} was edited after it was applied: restore it, and add a new migration", file())
                }
                State::Renamed => {
                    format!("{}: version {version} was applied under the name {:?}", file(), name())
                }
                State::Missing => {
                    format!("version {version}, {:?}, was applied, but its file is missing", name())
                }
                State::OutOfOrder => {
                    format!("{} is out of order: a later version is applied, so renumber it", file())
                }
            })
        };
        let problems: Vec<String> = self.states(migrations).into_iter().filter_map(problem).collect();
        if problems.is_empty() { Ok(()) } else { Err(Failure::new(FAILED, problems.join("\ntrandb: "))) }
    }
}

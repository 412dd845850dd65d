//! The indexes and constraints that a migration adds to existing tables.
//!
//! The server fills and validates them after the commit, and removes them if that fails or the client disconnects. So the migration's
//! transaction stores their definitions, and these are deleted once the objects are known to exist. Any later runner creates the missing ones.

use super::error::{Error, TEMPORARY, pause};
use crate::failure::Failure;
use postgres::Client;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// Between two checks of an index that the server is filling.
const POLL: Duration = Duration::from_millis(500);

/// The users' tables and domains.
const OWNERS: &str =
    "SELECT oid FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'p', 'm') AND relpersistence <> 't'
    UNION ALL SELECT oid FROM pg_type WHERE oid >= 16384 AND typtype = 'd'";

/// Parents precede their children, and keys the foreign keys, so that the statements can run in this order.
const DEFINITIONS: &str = "
    WITH key AS (SELECT conindid FROM pg_constraint WHERE contype IN ('p', 'u', 'x'))
    SELECT owner, id, statement, is_ready FROM (
        SELECT 1, attrelid, attrelid, format('ALTER TABLE %s ALTER %I SET NOT NULL', attrelid::regclass, attname), true
        FROM pg_attribute WHERE attrelid >= 16384 AND attnum > 0 AND attnotnull AND NOT attisdropped
      UNION ALL
        SELECT 1, oid, oid, format('ALTER DOMAIN %s SET NOT NULL', oid::regtype), true FROM pg_type WHERE oid >= 16384 AND typnotnull
      UNION ALL
        SELECT 2, indrelid, indexrelid, pg_get_indexdef(indexrelid), indisready
        FROM pg_index WHERE indrelid >= 16384 AND indexrelid NOT IN (SELECT conindid FROM key)
      UNION ALL
        SELECT 3, indrelid, indexrelid, format('ALTER INDEX %s ATTACH PARTITION %s', inhparent::regclass, inhrelid::regclass), true
        FROM pg_inherits JOIN pg_index ON indexrelid = inhrelid
      UNION ALL
        SELECT CASE WHEN contype = 'f' THEN 4 ELSE 2 END, CASE WHEN conrelid = 0 THEN contypid ELSE conrelid END, c.oid,
            format('ALTER %s ADD CONSTRAINT %I %s',
                CASE WHEN conrelid = 0 THEN 'DOMAIN ' || contypid::regtype::text ELSE 'TABLE ' || conrelid::regclass::text END,
                conname, pg_get_constraintdef(c.oid)),
            contype = 'f' OR indisready IS NOT FALSE
        FROM pg_constraint c LEFT JOIN pg_index ON indexrelid = conindid WHERE contype <> 't'
    ) AS definition (rank, owner, id, statement, is_ready)
    WHERE statement IS NOT NULL
    ORDER BY rank, (SELECT count(*) FROM pg_inherits WHERE inhrelid = owner), id, statement";

/// An index or a constraint.
struct Definition {
    /// Its table or domain.
    owner: u32,
    id: u32,
    /// Creates it.
    statement: String,
    /// False while an index is being filled.
    is_ready: bool,
}

/// Reads the catalog with an empty search path, so that all names are qualified.
fn definitions(client: &mut Client) -> Result<Vec<Definition>, postgres::Error> {
    let path = search_path(client)?;
    set_search_path(client, "pg_catalog")?;
    let rows = client.query(DEFINITIONS, &[])?;
    set_search_path(client, &path)?;
    let definition = |row: &postgres::Row| {
        let (owner, id) = (row.try_get(0)?, row.try_get(1)?);
        Ok(Definition { owner, id, statement: row.try_get(2)?, is_ready: row.try_get(3)? })
    };
    rows.iter().map(definition).collect()
}

pub(super) fn search_path(client: &mut Client) -> Result<String, postgres::Error> {
    client.query_one("SELECT pg_catalog.current_setting('search_path')", &[])?.try_get(0)
}

pub(super) fn set_search_path(client: &mut Client, path: &str) -> Result<(), postgres::Error> {
    client.execute("SELECT pg_catalog.set_config('search_path', $1, false)", &[&path]).map(drop)
}

/// The catalog before a migration.
pub(super) struct Baseline {
    owners: BTreeSet<u32>,
    definitions: BTreeSet<(u32, String)>,
}

impl Baseline {
    pub(super) fn read(client: &mut Client) -> Result<Self, postgres::Error> {
        let owners = client.query(OWNERS, &[])?.iter().map(|row| row.try_get(0)).collect::<Result<_, _>>()?;
        let definitions = definitions(client)?.into_iter().map(|known| (known.id, known.statement)).collect();
        Ok(Self { owners, definitions })
    }

    /// Stores the definitions that are new, in the migration's transaction. Returns whether there are any.
    pub(super) fn store_additions(&self, version: i64, client: &mut Client) -> Result<bool, postgres::Error> {
        let added: Vec<String> = definitions(client)?
            .into_iter()
            .filter(|now| {
                self.owners.contains(&now.owner)
                    && !self.definitions.contains(&(now.id, now.statement.clone()))
            })
            .map(|now| now.statement)
            .collect();
        let insert = "INSERT INTO trandb_migrations.unconfirmed
            SELECT $1::bigint, step, statement FROM pg_catalog.unnest($2::text[]) WITH ORDINALITY AS added (statement, step)";
        Ok(!added.is_empty() && client.execute(insert, &[&version, &added])? > 0)
    }
}

/// Deletes the definitions of a migration whose objects exist.
pub(super) fn confirm(version: i64, client: &mut Client) -> Result<(), postgres::Error> {
    client.execute("DELETE FROM trandb_migrations.unconfirmed WHERE version = $1", &[&version]).map(drop)
}

/// Creates the missing objects of a committed migration, and waits at most `wait` for those that the server is filling.
pub(super) fn complete(version: i64, wait: Duration, client: &mut Client) -> Result<(), Error> {
    let read = |client: &mut Client| -> Result<BTreeMap<String, bool>, postgres::Error> {
        Ok(definitions(client)?.into_iter().map(|now| (now.statement, now.is_ready)).collect())
    };
    let select = "SELECT statement FROM trandb_migrations.unconfirmed WHERE version = $1 ORDER BY step";
    let (started, mut present) = (Instant::now(), read(client)?);
    for row in client.query(select, &[&version])? {
        let statement: String = row.try_get(0)?;
        let incomplete = |error: Error| {
            error.at(format_args!("version {version} is committed, but incomplete: {statement}"))
        };
        while present.get(&statement) == Some(&false) {
            if started.elapsed() >= wait {
                let why = Failure::new(TEMPORARY, "the index is still being filled");
                return Err(incomplete(why.into()));
            }
            pause(POLL);
            present = read(client)?;
        }
        if !present.contains_key(&statement) {
            eprintln!("completing version {version}: {statement}");
            // Unlike a simple query, this cannot run more than one statement.
            client.execute(&statement, &[]).map_err(|error| incomplete(error.into()))?;
            present = read(client)?;
        }
    }
    Ok(confirm(version, client)?)
}

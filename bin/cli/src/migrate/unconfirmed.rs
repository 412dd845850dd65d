//! Completes the migrations that the `trandb migrate` of an earlier release has left `incomplete`.
//!
//! Its server filled and validated new indexes and constraints after the commit, and removed them if that failed. So the migration's
//! transaction stored their definitions, to be deleted once the objects were known to exist.

use super::error::{Error, TEMPORARY, pause};
use crate::failure::Failure;
use postgres::Client;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The interval between checks of an index that the server is filling.
const POLL: Duration = Duration::from_millis(500);

/// The statements are spelled as that release stored them.
const DEFINITIONS: &str = "
    WITH key AS (SELECT conindid FROM pg_constraint WHERE contype IN ('p', 'u', 'x'))
    SELECT statement, is_ready FROM (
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
    WHERE statement IS NOT NULL";

/// The statement that creates each index and constraint, and whether it is ready. All names are qualified.
fn definitions(client: &mut Client) -> Result<BTreeMap<String, bool>, postgres::Error> {
    let path = search_path(client)?;
    set_search_path(client, "pg_catalog")?;
    let rows = client.query(DEFINITIONS, &[])?;
    set_search_path(client, &path)?;
    rows.iter().map(|row| Ok((row.try_get(0)?, row.try_get(1)?))).collect()
}

fn search_path(client: &mut Client) -> Result<String, postgres::Error> {
    client.query_one("SELECT pg_catalog.current_setting('search_path')", &[])?.try_get(0)
}

fn set_search_path(client: &mut Client, path: &str) -> Result<(), postgres::Error> {
    client.execute("SELECT pg_catalog.set_config('search_path', $1, false)", &[&path]).map(drop)
}

/// Creates the missing objects of a committed migration, and waits at most `wait` for those that the server is filling.
pub(super) fn complete(version: i64, wait: Duration, client: &mut Client) -> Result<(), Error> {
    let select = "SELECT statement FROM trandb_migrations.unconfirmed WHERE version = $1 ORDER BY step";
    let (started, mut present) = (Instant::now(), definitions(client)?);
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
            present = definitions(client)?;
        }
        if !present.contains_key(&statement) {
            eprintln!("completing version {version}: {statement}");
            // Unlike a simple query, this cannot run more than one statement.
            client.execute(&statement, &[]).map_err(|error| incomplete(error.into()))?;
            present = definitions(client)?;
        }
    }
    client.execute("DELETE FROM trandb_migrations.unconfirmed WHERE version = $1", &[&version])?;
    Ok(())
}

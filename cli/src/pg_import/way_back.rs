//! The replication from TranDB to PostgreSQL that a cutover can create, and `trandb postgres revert`.
//!
//! Its slot is created within the cutover's pause, so it has all of the applications' writes and none of PostgreSQL's own.
//! Lifting PostgreSQL's fence is the commit point of a revert. Until then a failure lets TranDB accept writes again.

use super::checksums::Comparison;
use super::connection::{Connection, Result, literal, retry, sleep};
use super::dump::Dump;
use super::migration::{Endpoints, Migration};
use super::tables::{self, Table};
use super::{copy, fence, follow, large_objects, late_writes};
use crate::args::Global;
use crate::confirm::Confirm;
use crate::failure::{FAILED, Failure};
use std::time::Duration;
use tokio::time::Instant;

/// The subscription's comment after the commit point. It tells a revert from an `abort`, which lifts the fence too.
const REVERTED: &str = "reverted";

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    endpoints: Endpoints,
    /// Give up if PostgreSQL has not caught up, or a writer has not finished, after this time.
    #[arg(long = "wait", default_value = "30s", value_name = "TIME", value_parser = trandb_cluster::times::parse_ms)]
    wait_ms: u64,
    #[command(flatten)]
    confirm: Confirm,
}

/// The name of the publication and the slot in TranDB, and of the subscription in PostgreSQL.
fn name(migration: &Migration<'_>) -> String {
    format!("{}_back", migration.name)
}

fn is_subscribed(migration: &Migration<'_>, postgres: &mut Connection) -> Result<bool> {
    postgres.exists(&format!("pg_subscription WHERE subname = '{}'", name(migration)))
}

/// Creates the publication and the subscription, which is disabled and has no slot yet.
pub(super) fn prepare(
    migration: &Migration<'_>,
    url: &str,
    tables: &[Table],
    postgres: &mut Connection,
) -> Result {
    let (name, mut trandb) = (name(migration), migration.target()?);
    let published: Vec<String> = tables
        .iter()
        .filter(|table| table.is_replicated)
        .map(|table| format!("ONLY {}", table.name))
        .collect();
    let list =
        if published.is_empty() { String::new() } else { format!("FOR TABLE {}", published.join(", ")) };
    trandb.execute(&format!("CREATE PUBLICATION {name} {list}"))?;
    postgres.execute(&format!(
        "CREATE SUBSCRIPTION {name} CONNECTION {} PUBLICATION {name} WITH (create_slot = false, copy_data = false, enabled = false)",
        literal(url)
    ))?;

    let query = format!(
        "SELECT count(*) FROM pg_subscription_rel JOIN pg_subscription s ON s.oid = srsubid WHERE subname = '{name}'"
    );
    if postgres.value(&query)? != published.len().to_string() {
        return Err(Failure::new(
            FAILED,
            format!("--way-back does not lead to the database {}", migration.database),
        ));
    }
    Ok(())
}

/// TranDB must have applied PostgreSQL's last change.
pub(super) fn create_slot(migration: &Migration<'_>, trandb: &mut Connection) -> Result {
    trandb.execute(&format!("SELECT pg_create_logical_replication_slot('{}', 'pgoutput')", name(migration)))
}

pub(super) fn enable(migration: &Migration<'_>, postgres: &mut Connection) -> Result {
    postgres.execute(&format!("ALTER SUBSCRIPTION {} ENABLE", name(migration)))
}

/// Drops whatever exists of it.
pub(super) fn remove(migration: &Migration<'_>, postgres: &mut Connection) -> Result {
    let name = name(migration);
    if is_subscribed(migration, postgres)? {
        postgres.execute(&format!(
            "ALTER SUBSCRIPTION {name} DISABLE; ALTER SUBSCRIPTION {name} SET (slot_name = NONE)"
        ))?;
        postgres.execute(&format!("DROP SUBSCRIPTION {name}"))?;
    }
    if migration.database != "postgres" && migration.has_database(&migration.database)? {
        follow::unpublish(&name, &mut migration.target()?)?;
    }
    Ok(())
}

pub(super) fn revert(args: &Args, global: &Global) -> Result {
    let migration = Migration::open(&args.endpoints, global)?;
    args.confirm.ask("Stop all writes to the TranDB database, and return to PostgreSQL?")?;
    let mut postgres = migration.lock()?;
    let is_following = follow::subscriber(&migration.name, &mut migration.cluster()?)?.is_some();
    if is_following || !is_subscribed(&migration, &mut postgres)? {
        return Err(Failure::new(
            FAILED,
            "PostgreSQL does not follow TranDB: that needs a cutover with --way-back",
        ));
    }

    // After the commit point of an earlier attempt, applications may have written to PostgreSQL.
    let name = name(&migration);
    let is_marked = format!("obj_description(oid, 'pg_subscription') = '{REVERTED}'");
    if !postgres.exists(&format!("pg_subscription WHERE subname = '{name}' AND {is_marked}"))? {
        if !fence::is_raised(&migration.name, &mut postgres)? {
            return Err(Failure::new(
                FAILED,
                "PostgreSQL accepts writes since an interrupted `trandb postgres abort`, and may lack changes of TranDB: repeat that command",
            ));
        }
        let wait = Duration::from_millis(args.wait_ms);
        if let Err(failure) = equalize(&migration, wait, &mut postgres) {
            let consequence = match retry(|| fence::lift(&migration.name, &mut migration.target()?)) {
                Ok(()) => "nothing was reverted: TranDB accepts writes, and PostgreSQL follows it".to_owned(),
                Err(cause) => format!("TranDB may still refuse writes: {}", cause.message),
            };
            return Err(Failure::new(failure.exit, format!("{}\ntrandb: {consequence}", failure.message)));
        }
        postgres.execute(&format!("BEGIN; COMMENT ON SUBSCRIPTION {name} IS '{REVERTED}'"))?;
        fence::lift(&migration.name, &mut postgres)?;
        postgres.execute("COMMIT")?;
    }
    eprintln!("trandb: applications can use PostgreSQL now");
    fence::remove(&migration.name, &mut postgres)?;
    remove(&migration, &mut postgres)
}

/// Stops TranDB's writers, and makes PostgreSQL equal.
fn equalize(migration: &Migration<'_>, wait: Duration, postgres: &mut Connection) -> Result {
    let trandb = &mut migration.target()?;
    trandb.execute(&format!("SET lock_timeout = {}", wait.as_millis().max(1)))?;
    enable(migration, postgres)?;
    let position = trandb.value("SELECT pg_current_wal_flush_lsn()")?;
    wait_for(migration, &position, wait, trandb)?;

    eprintln!("trandb: stopping writes in TranDB; if this command is interrupted, repeat it");
    let end = fence::raise(&migration.name, "this database has moved back to PostgreSQL", trandb)?;
    wait_for(migration, &end, wait, trandb)?;

    trandb.begin_snapshot()?;
    let (tables, sequences) = (tables::list('r', trandb, postgres)?, tables::list('S', trandb, postgres)?);
    if let Some(missing) = tables.iter().chain(&sequences).find(|table| !table.is_in_target) {
        return Err(Failure::new(FAILED, format!("create {} in PostgreSQL", missing.label)));
    }
    fence::admit_session(&migration.name, postgres)?;
    for table in &tables {
        let subscribed = format!(
            "pg_subscription_rel JOIN pg_subscription s ON s.oid = srsubid WHERE subname = '{}' AND srrelid = {}::regclass",
            name(migration),
            literal(&table.name)
        );
        if !postgres.exists(&subscribed)? {
            copy::replace(table, trandb, postgres)?;
        }
    }
    let has_owners = Dump::had_owners(&late_writes::recorded(&migration.name, postgres)?);
    let dump = Dump::read(migration, postgres, has_owners)?;
    large_objects::copy(trandb, postgres, has_owners)?;
    copy::sequences(&sequences, trandb, postgres)?;

    postgres.begin_snapshot()?;
    let comparison = Comparison::of_all(&tables, postgres, trandb)?;
    postgres.execute("COMMIT")?;
    comparison.report(migration.global.output)?;
    postgres
        .with_own_styles(|postgres| dump.refreshes.iter().try_for_each(|refresh| postgres.execute(refresh)))
}

/// Waits until PostgreSQL has confirmed all of TranDB's changes before a position.
fn wait_for(migration: &Migration<'_>, position: &str, wait: Duration, trandb: &mut Connection) -> Result {
    let (slot, deadline) =
        (format!("pg_replication_slots WHERE slot_name = '{}'", name(migration)), Instant::now() + wait);
    while !trandb.exists(&format!("{slot} AND confirmed_flush_lsn >= {}", literal(position)))? {
        if !trandb.exists(&format!("{slot} AND wal_status <> 'lost'"))? {
            return Err(Failure::new(
                FAILED,
                "TranDB has lost the slot, so PostgreSQL lacks changes: restore a pg_dump instead",
            ));
        }
        if Instant::now() >= deadline {
            return Err(Failure::new(
                FAILED,
                "PostgreSQL has not caught up: its log has the errors of its subscription",
            ));
        }
        sleep(follow::POLL);
    }
    Ok(())
}

//! The publication, slot and subscription through which the target follows the source.

use super::connection::{Connection, Result, literal, sleep};
use super::migration::Migration;
use super::source::finish;
use super::tables::Table;
use crate::failure::{FAILED, Failure};
use std::io::{BufRead, BufReader, Write};
use std::time::Duration;
use tokio::time::Instant;

pub(super) const POLL: Duration = Duration::from_millis(20);

/// Dropping a slot fails if its consumer has not disconnected after this time.
const DISCONNECT_MAX: Duration = Duration::from_secs(30);

/// Publishes the tables, creates the slot, and begins a transaction in `source` that sees exactly the commits before the slot's start.
pub(super) fn publish(
    migration: &Migration<'_>,
    tables: &[Table],
    comment: &str,
    source: &mut Connection,
) -> Result {
    let name = &migration.name;
    source.execute(&format!(
        "CREATE PUBLICATION {name}; COMMENT ON PUBLICATION {name} IS {}",
        literal(comment)
    ))?;
    for table in tables.iter().filter(|table| table.is_replicated) {
        source.execute(&format!("ALTER PUBLICATION {name} ADD TABLE ONLY {}", table.name))?;
    }

    // Only a replication connection exports a slot's snapshot, and the `postgres` crate cannot open one.
    eprintln!("trandb: creating the slot {name}, which waits for open transactions in PostgreSQL");
    let mut psql =
        migration.source.spawn("psql", "replication=database", &["-XqtA", "--set=ON_ERROR_STOP=1"])?;
    let command = format!(
        "SET lock_timeout = '10min'; CREATE_REPLICATION_SLOT {name} LOGICAL pgoutput EXPORT_SNAPSHOT;\n"
    );
    let mut row = String::new();
    let exchanged = psql
        .stdin
        .as_mut()
        .expect("is piped")
        .write_all(command.as_bytes())
        .and_then(|()| BufReader::new(psql.stdout.as_mut().expect("is piped")).read_line(&mut row));
    let imported = match (exchanged, row.split('|').nth(2)) {
        (Ok(_), Some(snapshot)) => source.execute(&format!(
            "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT {}",
            literal(snapshot)
        )),
        _ => Err(Failure::new(FAILED, "psql did not return the slot's snapshot")),
    };
    finish(psql, source).and(imported)
}

pub(super) fn unpublish(name: &str, source: &mut Connection) -> Result {
    let slot = format!("pg_replication_slots WHERE slot_name = '{name}'");
    let began = Instant::now();
    while source.exists(&format!("{slot} AND active"))? && began.elapsed() < DISCONNECT_MAX {
        source.execute(&format!("SELECT pg_terminate_backend(active_pid) FROM {slot}"))?;
        sleep(POLL);
    }
    source.execute(&format!("SELECT pg_drop_replication_slot(slot_name) FROM {slot}"))?;

    // A source that is a standby would refuse `IF EXISTS` too.
    if source.exists(&format!("pg_publication WHERE pubname = '{name}'"))? {
        source.execute(&format!("DROP PUBLICATION {name}"))?;
    }
    Ok(())
}

/// Creates the subscription, disabled. This fails if the node cannot reach the source.
pub(super) fn subscribe(migration: &Migration<'_>, target: &mut Connection) -> Result {
    let (name, connection) = (&migration.name, literal(&migration.source.info.to_key_values()));
    target.execute(&format!(
        "CREATE SUBSCRIPTION {name} CONNECTION {connection} PUBLICATION {name} WITH (create_slot = false, copy_data = false, enabled = false)"
    ))
}

/// The database that has the subscription.
pub(super) fn subscriber(name: &str, cluster: &mut Connection) -> Result<Option<String>> {
    let query = format!(
        "SELECT datname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE subname = '{name}'"
    );
    Ok(cluster.column(&query)?.pop())
}

/// Drops the subscription in one transaction, and leaves its slot.
pub(super) fn unsubscribe(migration: &Migration<'_>) -> Result {
    let name = &migration.name;
    let Some(database) = subscriber(name, &mut migration.cluster()?)? else { return Ok(()) };
    migration.connect(&database)?.execute(&format!(
        "ALTER SUBSCRIPTION {name} DISABLE; ALTER SUBSCRIPTION {name} SET (slot_name = NONE); DROP SUBSCRIPTION {name}"
    ))
}

/// The bytes of WAL before `position`, an SQL expression, that the target has not confirmed.
pub(super) fn lag(name: &str, position: &str, source: &mut Connection) -> Result<u64> {
    let query = format!(
        "SELECT greatest({position} - confirmed_flush_lsn, 0) FROM pg_replication_slots
         WHERE slot_name = '{name}' AND restart_lsn IS NOT NULL AND confirmed_flush_lsn IS NOT NULL"
    );
    let bytes = source.column(&query)?.pop().and_then(|bytes| bytes.parse::<u64>().ok());
    bytes.ok_or_else(|| {
        Failure::new(
            FAILED,
            format!("PostgreSQL has lost the slot {name}: run `trandb postgres abort`, and import again"),
        )
    })
}

/// The reason why the subscription applies no changes, or the empty string.
pub(super) fn last_error(name: &str, target: &mut Connection) -> Result<String> {
    let query = format!(
        "SELECT CASE WHEN s.subenabled THEN t.last_error ELSE 'the subscription is disabled' END
         FROM pg_subscription s JOIN trandb_subscriptions t ON t.subname = s.subname WHERE s.subname = '{name}'"
    );
    Ok(crate::output::escaped(&target.column(&query)?.concat(), usize::MAX))
}

/// Waits until the target has durably applied all changes before a WAL position.
pub(super) fn wait_for(
    name: &str,
    position: &str,
    deadline: Instant,
    source: &mut Connection,
    target: &mut Connection,
) -> Result {
    loop {
        let bytes = lag(name, &format!("{}::pg_lsn", literal(position)), source)?;
        if bytes == 0 {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let message =
                format!("TranDB is still {bytes} bytes of WAL behind: {}", last_error(name, target)?);
            return Err(Failure::new(FAILED, message.trim_end_matches(": ")));
        }
        sleep(POLL);
    }
}

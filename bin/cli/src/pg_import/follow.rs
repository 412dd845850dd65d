//! The publication, slot and subscription through which the target follows the source.

use super::connection::{Connection, Result, literal, sleep};
use super::migration::Migration;
use super::source::finish;
use super::stray_writes;
use super::tables::Table;
use crate::failure::{FAILED, Failure, UNAVAILABLE};
use std::io::{BufRead, BufReader, Write};
use std::time::Duration;
use tokio::time::Instant;

pub(super) const POLL: Duration = Duration::from_millis(20);

/// The first line of the publication's comment, if the import has left nothing out. The fingerprint of the schema follows.
pub(super) const COMPLETE: &str = "complete\n";

/// Creating the import's slot fails if a transaction that it waits for stays open for longer.
const SLOT_WAIT_MAX: Duration = Duration::from_secs(600);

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

    eprintln!("trandb: creating the slot {name}, which waits for open transactions in PostgreSQL");
    begin_at_new_slot(migration, name, SLOT_WAIT_MAX, source).map(drop)
}

/// Creates a slot, and begins a transaction in `source` that sees exactly the commits before the returned position. `slot` may end with `TEMPORARY`.
fn begin_at_new_slot(
    migration: &Migration<'_>,
    slot: &str,
    wait: Duration,
    source: &mut Connection,
) -> Result<String> {
    // Only a replication connection exports a slot's snapshot, and the `postgres` crate cannot open one.
    let mut psql =
        migration.source.spawn("psql", "replication=database", &["-XqtA", "--set=ON_ERROR_STOP=1"])?;
    let command = format!(
        "SET lock_timeout = {}; CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput EXPORT_SNAPSHOT;\n",
        wait.as_millis().max(1)
    );
    let mut row = String::new();
    let exchanged = psql
        .stdin
        .as_mut()
        .expect("is piped")
        .write_all(command.as_bytes())
        .and_then(|()| BufReader::new(psql.stdout.as_mut().expect("is piped")).read_line(&mut row));
    let imported = match (exchanged, &row.split('|').collect::<Vec<_>>()[..]) {
        (Ok(_), [_, position, snapshot, ..]) => {
            let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";
            let imported =
                source.execute(&format!("{begin}; SET TRANSACTION SNAPSHOT {}", literal(snapshot)));
            imported.map(|()| (*position).to_owned())
        }
        _ => Err(Failure::new(FAILED, "psql did not return the slot's snapshot")),
    };
    finish(psql, source).and(imported)
}

/// Begins a transaction on each server that sees the same commits of the source, without blocking its writers. The subscription is disabled
/// meanwhile, and [`resume`] must follow.
pub(super) fn begin_common_snapshot(
    migration: &Migration<'_>,
    wait: Duration,
    source: &mut Connection,
    target: &mut Connection,
) -> Result {
    let name = &migration.name;
    let disable_at = |lsn: &str| format!("ALTER SUBSCRIPTION {name} SET (disable_at_lsn = {lsn})");
    target.execute(&format!("{}; ALTER SUBSCRIPTION {name} DISABLE", disable_at("NONE")))?;
    let position = literal(&begin_at_new_slot(migration, &format!("{name}_verify TEMPORARY"), wait, source)?);
    target.execute(&format!("{}; ALTER SUBSCRIPTION {name} ENABLE", disable_at(&position)))?;

    let deadline = Instant::now() + wait;
    let arrived = format!(
        "trandb_subscriptions WHERE subname = '{name}' AND state = 'disabled' AND applied_lsn = {position}"
    );
    while !target.exists(&arrived)? {
        if Instant::now() >= deadline {
            let message = format!("TranDB has not reached {position}: {}", last_error(name, target)?);
            return Err(Failure::new(FAILED, message.trim_end_matches(": ")));
        }
        sleep(POLL);
    }
    target.begin_snapshot()
}

/// Lets the subscription follow without a limit.
pub(super) fn resume(migration: &Migration<'_>) -> Result {
    let (name, mut target) = (&migration.name, migration.target()?);
    match target.execute(&format!("ALTER SUBSCRIPTION {name} SET (disable_at_lsn = NONE)")) {
        Err(failure) if failure.exit == UNAVAILABLE => Err(failure),
        // A cluster that refuses the option has no limit.
        _ => target.execute(&format!("ALTER SUBSCRIPTION {name} ENABLE")),
    }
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

/// Fails if the subscription streams from another server than `source`, which is then a copy of that one.
pub(super) fn require_own_publisher(migration: &Migration<'_>, source: &mut Connection) -> Result {
    let name = &migration.name;
    let Some(database) = subscriber(name, &mut migration.cluster()?)? else { return Ok(()) };
    let streaming = format!("trandb_subscriptions WHERE subname = '{name}' AND state = 'streaming'");
    if !source.exists(&format!("pg_replication_slots WHERE slot_name = '{name}'"))?
        && migration.connect(&database)?.exists(&streaming)?
    {
        return Err(Failure::new(
            FAILED,
            "TranDB follows another server, of which this one is a copy: check the URL",
        ));
    }
    Ok(())
}

/// Drops the subscription in one transaction, and leaves its slot.
pub(super) fn unsubscribe(migration: &Migration<'_>) -> Result {
    let name = &migration.name;
    let Some(database) = subscriber(name, &mut migration.cluster()?)? else { return Ok(()) };
    migration.connect(&database)?.execute(&format!(
        "ALTER SUBSCRIPTION {name} DISABLE; ALTER SUBSCRIPTION {name} SET (slot_name = NONE); DROP SUBSCRIPTION {name}; {}",
        stray_writes::drop_publication(name)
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

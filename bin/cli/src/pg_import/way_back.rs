//! The replication from TranDB to PostgreSQL that a cutover can create.
//!
//! Its slot is created within the cutover's pause, so it has all of the applications' writes and none of PostgreSQL's own.

use super::connection::{Connection, Result, literal};
use super::follow;
use super::migration::Migration;
use super::tables::{self, Table};
use crate::failure::{FAILED, Failure};

/// The name of the publication and the slot in TranDB, and of the subscription in PostgreSQL.
pub(super) fn name(migration: &Migration<'_>) -> String {
    format!("{}_back", migration.name)
}

pub(super) fn is_subscribed(migration: &Migration<'_>, postgres: &mut Connection) -> Result<bool> {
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
    trandb.execute(&format!("CREATE PUBLICATION {name} {}", tables::publication_clause(tables)))?;
    postgres.execute(&format!(
        "CREATE SUBSCRIPTION {name} CONNECTION {} PUBLICATION {name} WITH (create_slot = false, copy_data = false, enabled = false)",
        literal(url)
    ))?;

    let query = format!(
        "SELECT count(*) FROM pg_subscription_rel JOIN pg_subscription s ON s.oid = srsubid WHERE subname = '{name}'"
    );
    if postgres.value(&query)? != tables.iter().filter(|table| table.is_replicated).count().to_string() {
        return Err(Failure::new(
            FAILED,
            format!("--way-back does not lead to the database {}", migration.database),
        ));
    }
    for table in tables.iter().filter(|table| table.is_replicated) {
        let is_keyless = postgres.exists(&format!(
            "pg_class c WHERE oid = {}::regclass AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND (indisprimary OR indisreplident))",
            literal(&table.name)
        ))?;
        if is_keyless
            && postgres.execute(&format!("SELECT DISTINCT * FROM ONLY {} LIMIT 0", table.name)).is_err()
        {
            eprintln!(
                "trandb: warning: an update or delete in {} would stop the way back, because PostgreSQL cannot compare its rows: add a primary key",
                table.label
            );
        }
    }
    Ok(())
}

/// TranDB must have applied PostgreSQL's last change.
pub(super) fn create_slot(migration: &Migration<'_>, trandb: &mut Connection) -> Result {
    // The advance moves nothing. It tells TranDB that the subscriber is not the one of an earlier way back.
    let slot = format!("pg_create_logical_replication_slot('{}', 'pgoutput')", name(migration));
    trandb.execute(&format!("SELECT pg_replication_slot_advance(slot_name, lsn) FROM {slot}"))
}

pub(super) fn enable(migration: &Migration<'_>, postgres: &mut Connection) -> Result {
    postgres.execute(&format!("ALTER SUBSCRIPTION {} ENABLE", name(migration)))
}

/// Drops the subscription, slot and publication, if they exist.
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

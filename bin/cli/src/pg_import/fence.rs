//! Makes the tables of a database refuse writes, with a statement trigger on each.
//!
//! Creating a trigger waits for the table's writers, also for prepared transactions. Unlike a read-only default, the trigger applies to
//! open sessions, and no session can override it. Reads continue, and so does a subscription that replicates back from TranDB.
//! Each table has a transaction of its own, so that the fence cannot deadlock with the application.

use super::connection::{Connection, Result, sleep};
use super::follow::POLL;
use super::tables::RELATIONS;
use crate::failure::{FAILED, Failure};
use std::time::Duration;
use tokio::time::Instant;

fn define(name: &str, body: &str) -> String {
    format!(
        "CREATE OR REPLACE FUNCTION {name}.refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN {body} RETURN NULL; END$$"
    )
}

pub(super) fn exists(name: &str, source: &mut Connection) -> Result<bool> {
    source.exists(&format!("pg_namespace WHERE nspname = '{name}'"))
}

pub(super) fn is_raised(name: &str, source: &mut Connection) -> Result<bool> {
    source
        .exists(&format!("pg_proc WHERE pronamespace = to_regnamespace('{name}') AND prosrc LIKE '%RAISE%'"))
}

/// A subscription fires statement triggers only for TRUNCATE.
const IS_SUBSCRIPTION: &str = "(SELECT backend_type FROM pg_catalog.pg_stat_activity WHERE pid = pg_catalog.pg_backend_pid()) ~ '^logical replication'";

pub(super) const MOVED_TO_TRANDB: &str = "this database has moved to TranDB";

fn refuse_unless(name: &str, condition: &str, message: &str) -> String {
    let refusal = format!("RAISE read_only_sql_transaction USING MESSAGE = '{message}';");
    define(name, &format!("IF {condition} THEN RETURN NULL; END IF; {refusal}"))
}

/// Lets this session write through the fence in PostgreSQL, too.
pub(super) fn admit_session(name: &str, source: &mut Connection) -> Result {
    let condition =
        format!("{IS_SUBSCRIPTION} OR pg_catalog.current_setting('{name}.admitted', true) = 'on'");
    source
        .execute(&format!("SET {name}.admitted = 'on'; {}", refuse_unless(name, &condition, MOVED_TO_TRANDB)))
}

/// Extends the fence to all tables, and waits for their writers.
pub(super) fn add_triggers(name: &str, source: &mut Connection) -> Result {
    let tables = format!(
        "SELECT c.oid::regclass, EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = '{name}')
         FROM {RELATIONS} AND relkind IN ('r', 'p')"
    );
    for [table, has_trigger] in source.rows::<2>(&tables)? {
        let events = "INSERT OR UPDATE OR DELETE OR TRUNCATE";
        let create =
            format!("CREATE TRIGGER {name} BEFORE {events} ON {table} EXECUTE FUNCTION {name}.refuse();");
        let create = if has_trigger == "t" { "" } else { &create };

        // This also waits for the writers that the trigger of a lifted fence has admitted.
        let enabled =
            source.execute(&format!("{create} ALTER TABLE ONLY {table} ENABLE ALWAYS TRIGGER {name}"));
        enabled.map_err(|failure| {
            Failure::new(failure.exit, format!("cannot stop the writers of {table}: {}", failure.message))
        })?;
    }
    Ok(())
}

/// Returns a WAL position that follows every write to the tables.
pub(super) fn raise(name: &str, message: &str, source: &mut Connection) -> Result<String> {
    source.execute(&format!(
        "SET synchronous_commit = off; CREATE SCHEMA IF NOT EXISTS {name}; {}",
        refuse_unless(name, IS_SUBSCRIPTION, message)
    ))?;

    add_triggers(name, source)?;

    // This commit also flushes the triggers, and the application's asynchronous commits.
    source.execute(&format!(
        "SET synchronous_commit = on; COMMENT ON SCHEMA {name} IS 'Refuses writes, because {message}'"
    ))?;
    source.value("SELECT pg_current_wal_flush_lsn()")
}

/// The open transactions that have written, with their descriptions. Autovacuum has no user.
pub(super) const WRITERS_IN_POSTGRES: &str =
    "SELECT format('transaction %s of process %s', backend_xid, pid), backend_xid FROM pg_stat_activity
    WHERE datname = current_database() AND backend_xid IS NOT NULL AND usesysid IS NOT NULL
    UNION ALL SELECT format('prepared transaction %s', transaction), transaction FROM pg_prepared_xacts
    WHERE database = current_database()";

/// The same for TranDB, which does not show whether a transaction has written.
pub(super) const WRITERS_IN_TRANDB: &str =
    "SELECT format('a transaction of process %s', pid), (pid, xact_start) FROM pg_stat_activity
    WHERE datname = current_database() AND xact_start IS NOT NULL AND pid <> pg_backend_pid()
    AND pid NOT IN (SELECT pid FROM pg_stat_replication)";

/// Waits for the transactions that a query lists. A trigger does not wait for those that have written no table, but a large object.
pub(super) fn wait_for(query: &str, wait: Duration, source: &mut Connection) -> Result {
    let deadline = Instant::now() + wait;
    let mut writers = source.rows::<2>(query)?;
    while let Some([writer, _]) = writers.first() {
        if Instant::now() >= deadline {
            return Err(Failure::new(FAILED, format!("{writer} is still open in {}", source.server.0)));
        }
        sleep(POLL);
        let open = source.rows::<2>(query)?;
        writers.retain(|[_, id]| open.iter().any(|[_, other]| other == id));
    }
    Ok(())
}

/// Admits writes again, without waiting for any table's lock.
pub(super) fn lift(name: &str, source: &mut Connection) -> Result {
    if exists(name, source)? { source.execute(&define(name, "")) } else { Ok(()) }
}

pub(super) fn remove(name: &str, source: &mut Connection) -> Result {
    for table in
        source.column(&format!("SELECT tgrelid::regclass FROM pg_trigger WHERE tgname = '{name}'"))?
    {
        source.execute(&format!("SET LOCAL lock_timeout = '2s'; DROP TRIGGER {name} ON {table}"))?;
    }
    source.execute(&format!("DROP SCHEMA IF EXISTS {name} CASCADE"))
}

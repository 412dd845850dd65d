//! Drops indexes while other sessions use their table.
//!
//! ```text
//! planners stop using the index ─▶ commit: writers stop maintaining it ─▶ older transactions end ─▶ drop its keyspace
//! ```
//!
//! The waits only spare others a `40001`. A read that comes too late is refused by the session's write buffer.

use super::{Staged, changes, is_same};
use crate::errors::concurrent_change;
use crate::schema::catalog_steps::{CatalogSteps, Records, RetryPolicy, table_record};
use crate::{Session, Shared};
use futures_util::future::{Either, select};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Index, Object, ObjectId, Table};
use trandb_sql_catalog::store::{Activity, SessionState, table_of_keyspace};
use trandb_sql_exec::kv::Feature;
use trandb_sql_types::error::Result;

/// How long the statements that may have chosen an index get to finish, in microseconds.
const READERS_MICROS: u64 = 250_000;

/// How long the drop of a keyspace waits for the transactions that have used its table.
const USERS_MICROS: u64 = 1_000_000;

/// The pause between two readings of the sessions' list.
const PAUSE_MICROS: u64 = 20_000;

/// The readable indexes that a definition drops.
pub(super) fn dropped_indexes<'a>(old: &'a Table, new: &'a Table) -> impl Iterator<Item = &'a Index> {
    let is_dropped = |index: &&Index| new.indexes.iter().all(|kept| kept.id != index.id);
    old.indexes.iter().filter(|index| !index.is_building).filter(is_dropped)
}

/// Stops all planners from choosing the indexes that a statement has dropped. `before` is the catalog that it ran on.
pub(super) async fn retire_indexes(session: &mut Session, before: &Catalog, owner: u64) -> Result<()> {
    let open = session.transaction();
    let mut tables = Vec::new();
    for (old, new) in changes(before, &open.catalog, &open.changed) {
        let Some((new, base)) = new.zip(open.written_by.table(old.id)) else { continue };
        let retired = Vec::from_iter(dropped_indexes(old, new).map(|index| index.id));
        if !retired.is_empty() {
            let mut table = Table::clone(base);
            let hidden = table.hidden.get_or_insert_default();
            (hidden.owner, hidden.retired) = (owner, retired);
            open.ddl.staged.push(Staged { table: old.id, owner, objects: Vec::new() });
            tables.push((base.clone(), table));
        }
    }
    if tables.is_empty() {
        return Ok(());
    }

    let has = |catalog: &Catalog, table: &Table| {
        catalog.table(table.id).is_some_and(|current| is_same(current, table))
    };
    let publish = |catalog: &Catalog| -> Records {
        let due = tables.iter().filter(|(base, _)| has(catalog, base));
        due.map(|(_, table)| (table.id, Some(table_record(table.clone())))).collect()
    };
    CatalogSteps::of(session).take_step(None, &publish, RetryPolicy::UntilCancelled).await?;
    session.shared.database.wait_for_nodes().await;
    let running = |other: &Activity| {
        (other.state == SessionState::Active && other.database == before.database_name())
            .then_some(other.query_started)
    };
    wait_for_sessions(&session.shared, session.connection, READERS_MICROS, &running).await;

    let committed = session.committed_catalog(true).await?;
    for (_, table) in &tables {
        let current = committed.table(table.id).filter(|_| has(&committed, table));
        let current = Object::Table(current.ok_or_else(concurrent_change)?.clone());
        Arc::make_mut(&mut session.transaction().written_by).put(current);
    }
    session.rebase(&committed).await
}

/// Drops the keyspaces of dropped indexes. If a transaction may still use them, the job for orphaned keyspaces drops them later.
pub(crate) async fn drop_index_keyspaces(session: &mut Session, keyspaces: Vec<String>) {
    let tables: BTreeSet<ObjectId> = keyspaces.iter().filter_map(|name| table_of_keyspace(name)).collect();
    let using = |other: &Activity| {
        let uses_table = other.weak_locks.entries().iter().any(|(table, _)| tables.contains(table));
        uses_table.then_some(other.transaction_started)
    };
    // A node of an earlier release would go on reading a keyspace that stays.
    let may_stay = session.shared.database.has_feature(Feature::AtomicSchemaChanges);
    if CatalogSteps::of(session).wait_for_writers().await.is_ok()
        && (!may_stay || wait_for_sessions(&session.shared, session.connection, USERS_MICROS, &using).await)
    {
        session.drop_keyspaces(keyspaces).await;
    }
}

/// Waits for the work that other sessions are doing now, and returns whether all of it has ended in time.
/// `began` returns the start of a session's work, or None if the session does not matter.
async fn wait_for_sessions(
    shared: &Shared,
    connection: i32,
    micros: u64,
    began: &(dyn Fn(&Activity) -> Option<Option<i64>> + Sync),
) -> bool {
    let database = &shared.database;
    let ended = async {
        let mut first: Option<BTreeSet<_>> = None;
        loop {
            let (sessions, _) = database.sessions_and_jobs(None).await;
            let others = sessions.iter().filter(|other| other.pid != connection);
            let work: BTreeSet<_> = others.filter_map(|other| Some((other.pid, began(other)?))).collect();
            let remaining = first.get_or_insert_with(|| work.clone());
            remaining.retain(|one| work.contains(one));
            if remaining.is_empty() {
                return;
            }
            database.sleep(PAUSE_MICROS).await;
        }
    };
    matches!(select(Box::pin(ended), database.sleep(micros)).await, Either::Left(_))
}

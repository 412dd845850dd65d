//! The advisor's periodic step: collects the inputs of its decisions, and applies them to the catalog.

use super::backfill::build_automatic;
use crate::Task;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::advisor::{Action, Mode, SECOND, Situation};
use trandb_sql_catalog::definitions::auto_index::{Decision, Reason, State};
use trandb_sql_catalog::definitions::{Catalog, Mark, Object, ObjectId, Resource, Table};
use trandb_sql_catalog::index::markers;
use trandb_sql_catalog::store::{Begin, CATALOG, Lock, LockMode, ReadScope};
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::kv::catalog::{VERSION, lock_key, write_object};
use trandb_sql_exec::kv::catalog_log::log_change;
use trandb_sql_session::planning::automatic_indexes::first_marker;
use trandb_sql_session::schema::catalog_steps::CatalogSteps;
use trandb_sql_session::settings::advisor::settings_of;
use trandb_sql_session::{Session, Shared};
use trandb_sql_types::error::Result;

/// The time between two steps.
const INTERVAL: i64 = 3 * SECOND;

/// How often a change of a table is tried while a schema change holds a lock, and the pause in between. Then it is left to the next step.
const ATTEMPTS_MAX: usize = 10;
const ATTEMPT_PAUSE_MICROS: u64 = 30_000;

/// How long an attempt waits for the commits of other schema changes.
const VERSION_WAIT: Duration = Duration::from_secs(1);

/// A change of a table's automatic indexes and decisions.
type Edit<'a> = &'a (dyn Fn(&mut Table) + Send + Sync);

/// Reviews the automatic indexes of the session's database, or else works on the next one. No transaction may be open.
///
/// # Errors
/// Those of the database. The next step continues from the state in the catalog.
pub fn advisor_step(session: &mut Session) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        let database = session.shared.database.clone();
        let peers = database.peer_workloads().await;
        let report =
            session.shared.node.statements.workload.report(database.is_under_pressure()).with_peers(peers);
        let catalog = session.committed_catalog(true).await?;
        let incomplete = incomplete_indexes(&session.shared, &catalog).await?;

        let (settings, now) = (settings_of(&catalog), database.now());
        for (table, action) in
            (Situation { catalog: &catalog, report: &report, settings, incomplete: &incomplete, now })
                .actions()
        {
            let Some(table) = catalog.table(table) else { continue };
            match action {
                Action::Build(decision)
                    if table.automatic_index(&decision.key).is_none()
                        && database.defers(Task::AutomaticIndexes.kind()) => {}
                Action::Build(decision) => {
                    Box::pin(build_automatic(session, table.clone(), &decision)).await?
                }
                Action::Record(decision) => {
                    record_decision(CatalogSteps::of(session), table, &decision).await?
                }
            }
        }
        Ok(())
    })
}

/// The microseconds between steps. None if there is nothing to do, as in a database that was never set to `on`.
pub(crate) fn advisor_interval(shared: &Shared, catalog: &Catalog) -> Option<i64> {
    shared.node.statements.workload.tick(shared.database.now());
    let has_indexes = || catalog.marked(Mark::AutomaticIndex).next().is_some();
    (Mode::of(catalog) == Mode::On || has_indexes()).then_some(INTERVAL)
}

async fn incomplete_indexes(shared: &Shared, catalog: &Catalog) -> Result<BTreeMap<ObjectId, Reason>> {
    let (indexes, mut incomplete) = (
        Vec::from_iter(
            catalog.marked_tables(Mark::AutomaticIndex).flat_map(|table| table.automatic_indexes()),
        ),
        BTreeMap::new(),
    );
    for index in indexes {
        let mut store = shared
            .database
            .begin(Begin { read_only: true, read_scope: Some(ReadScope::More), ..Begin::default() })
            .await?;
        let found = first_marker(&mut store, index).await;
        store.abort().await;
        incomplete.extend(found?.map(|marker| (index.id, markers::reason(&marker))));
    }
    Ok(incomplete)
}

async fn record_decision(steps: CatalogSteps<'_>, table: &Table, decision: &Decision) -> Result<()> {
    let record = |table: &mut Table| {
        if matches!(decision.state, State::Removed(_)) {
            table.forget_automatic_indexes(|key| *key == decision.key);
        }
        table.record_decision(decision.clone());
    };
    edit_automatic(steps, table, decision, &record).await.map(drop)
}

/// Changes a table, unless the decision's index, its columns or the rows' keyspace differ from those of `seen`. Returns the new record.
///
/// It waits only for the catalog's version, which is locked last, so no schema change loses a deadlock to it.
pub(super) async fn edit_automatic(
    steps: CatalogSteps<'_>,
    seen: &Table,
    Decision { key, .. }: &Decision,
    edit: Edit<'_>,
) -> Result<Option<Arc<Table>>> {
    let database = &steps.shared.database;
    let is_unchanged = |table: &Table| {
        (table.automatic_index(key), table.index_decision(key))
            == (seen.automatic_index(key), seen.index_decision(key))
            && (&table.rows.keyspace, table.hypertable.is_some())
                == (&seen.rows.keyspace, seen.hypertable.is_some())
            && key.iter().all(|part| table.column(part.column).is_some())
    };
    for _ in 0..ATTEMPTS_MAX {
        steps.check_cancelled()?;
        if !steps.shared.catalog(true).await?.table(seen.id).is_some_and(|table| is_unchanged(table)) {
            break;
        }

        let mut store = steps.begin_step().await?;
        let written = async {
            let Some(catalog) = try_lock_catalog(steps, &mut store, seen.id).await? else {
                return Ok(None);
            };
            let Some(old) = catalog.table(seen.id).filter(|table| is_unchanged(table)) else {
                return Ok(None);
            };
            let mut new = old.clone();
            edit(Arc::make_mut(&mut new));
            log_change(&mut store, &**database, &catalog, vec![old.id]).await?;
            write_table(&mut store, old, &new).await.map(|()| Some(new))
        }
        .await;
        if let Ok(Some(new)) = written {
            store.commit().await?;
            database.wait_for_nodes().await;
            steps.shared.catalog(true).await?;
            return Ok(Some(new));
        }
        store.abort().await;
        written?;
        database.sleep(ATTEMPT_PAUSE_MICROS).await;
    }
    Ok(None)
}

/// Locks a table and the catalog's version, and returns that version of the catalog. None if a lock is taken.
async fn try_lock_catalog(
    steps: CatalogSteps<'_>,
    store: &mut SqlTransaction,
    table: ObjectId,
) -> Result<Option<Arc<Catalog>>> {
    let table_key = lock_key(&Resource::Object(table));
    for (key, wait) in [(table_key, Duration::ZERO), (Bytes::from_static(VERSION), VERSION_WAIT)] {
        if store.try_lock(&CATALOG.into(), &[key], Lock::Any(LockMode::Exclusive), wait).await?.is_none() {
            return Ok(None);
        }
    }
    steps.catalog_before_bump(store).await.map(Some)
}

/// Writes a table's record.
///
/// A removed index gets its marker in the same transaction. Its keyspace is left to the search for orphans, which outwaits all transactions.
async fn write_table(store: &mut SqlTransaction, old: &Table, new: &Arc<Table>) -> Result<()> {
    for index in &old.indexes {
        if new.indexes.iter().all(|other| other.id != index.id) {
            store.write(&index.keyspace, markers::REMOVED.into(), Some(Bytes::new())).await?;
        }
    }
    write_object(store, new.id, Some(&Object::Table(new.clone()))).await
}

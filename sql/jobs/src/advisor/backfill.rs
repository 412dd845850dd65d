//! Builds an automatic index through the [usual states](trandb_sql_session::schema::index_build), in slices. Between them the build can pause or
//! move to another node.

use super::step::edit_automatic;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::advisor::SECOND;
use trandb_sql_catalog::definitions::auto_index::{Decision, State};
use trandb_sql_catalog::definitions::{Catalog, Index, Mark, Object, ObjectId, Table};
use trandb_sql_catalog::store::KeyspaceName;
use trandb_sql_ddl::{Backfill, ROWS_PER_BATCH, fill_next};
use trandb_sql_session::Session;
use trandb_sql_session::schema::catalog_steps::CatalogSteps;
use trandb_sql_session::schema::ddl::open_schema;
use trandb_sql_session::schema::index_build::change_index;
use trandb_sql_session::schema::table_locks::turns::require_schema_locks;
use trandb_sql_session::schema::table_locks::wait::{Wait, wait_for_writers};
use trandb_sql_types::error::{Result, state};

/// How long one step fills an index.
const SLICE: i64 = 15 * SECOND;

/// How long one step waits for open writers, in steps of a lock wait: as long as a slice.
const WRITERS_STEPS: u32 = 75;

/// The key of the next row to index, by the index's keyspace. Another node starts again from the first row.
#[derive(Default)]
pub(crate) struct Backfills(Mutex<BTreeMap<KeyspaceName, Bytes>>);

impl Backfills {
    fn positions(&self) -> MutexGuard<'_, BTreeMap<KeyspaceName, Bytes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the key at which an index's build continues, and forgets the builds whose index is gone.
    fn resume(&self, index: &Index, catalog: &Catalog) -> Bytes {
        let mut positions = self.positions();
        let tables = || catalog.marked_records(Mark::AutomaticIndex).filter_map(Object::as_table);
        positions.retain(|keyspace, _| {
            tables().flat_map(|table| table.keyspaces()).any(|known| known == &**keyspace)
        });
        positions.get(&index.keyspace).cloned().unwrap_or_default()
    }
}

/// Advances a build as far as it can.
pub(super) async fn build_automatic(
    session: &mut Session,
    mut table: Arc<Table>,
    decision: &Decision,
) -> Result<()> {
    if require_schema_locks(session).is_err() {
        return Ok(());
    }
    loop {
        let next = match table.automatic_index(&decision.key) {
            None => add_automatic(session, &table, decision).await?,
            Some(index) if index.is_building => advance_automatic(session, &table, index, decision).await?,
            Some(_) => None,
        };
        let Some(next) = next else { return Ok(()) };
        table = next;
    }
}

async fn add_automatic(
    session: &mut Session,
    table: &Table,
    decision: &Decision,
) -> Result<Option<Arc<Table>>> {
    session.begin(None, None, true, None).await?;
    let (shared, environment) = (session.shared.clone(), session.current_environment());
    let catalog = Catalog::clone(&environment.catalog);
    let index = open_schema(session, &shared, &environment, catalog)?
        .allocate_automatic_index(table, &decision.key)
        .await;
    session.roll_back().await;

    let index = index?;
    let add = |table: &mut Table| {
        table.indexes.push(index.clone());
        table.record_decision(decision.clone());
    };
    let added = edit_automatic(CatalogSteps::of(session), table, decision, &add).await?;
    if added.is_none() {
        shared.database.drop_keyspace(&index.keyspace).await?;
    }
    Ok(added)
}

/// Enters the next state, once all writers are in the current one.
async fn advance_automatic(
    session: &Session,
    table: &Table,
    index: &Index,
    decision: &Decision,
) -> Result<Option<Arc<Table>>> {
    let wait = Wait::of(session).at_most(WRITERS_STEPS);
    if !is_planted(Planted::IndexBuildSkipsWait) {
        match wait_for_writers(session, &[table.id], wait).await {
            Err(error) if error.state() == state::LOCK_NOT_AVAILABLE => return Ok(None),
            waited => waited?,
        }
    }
    if index.only_deletes {
        let add_entries =
            |table: &mut Table| change_index(table, index.id, |index| index.only_deletes = false);
        return edit_automatic(CatalogSteps::of(session), table, decision, &add_entries).await;
    }
    if !fill_slice(session, table.id, index).await? {
        return Ok(None);
    }

    let now = session.shared.database.now();
    let publish = |table: &mut Table| {
        change_index(table, index.id, |index| index.is_building = false);
        table.record_decision(Decision {
            state: State::Verifying,
            since: now,
            used_at: now,
            ..decision.clone()
        });
    };
    edit_automatic(CatalogSteps::of(session), table, decision, &publish).await
}

/// Returns whether all rows have their entries.
async fn fill_slice(session: &Session, table: ObjectId, index: &Index) -> Result<bool> {
    let (database, backfills) = (&*session.shared.database, session.shared.node.part::<Backfills>());
    let mut start = backfills.resume(index, &*session.shared.catalog(true).await?);
    let (deadline, mut rows) = (database.now() + SLICE, ROWS_PER_BATCH);
    while database.now() < deadline && !database.is_under_pressure() {
        session.check_cancelled()?;
        let environment = session.environment(session.committed_catalog(false).await?);
        let has_index = |table: &&Arc<Table>| table.indexes.contains(index);
        let Some(table) = environment.catalog.table(table).filter(has_index) else { break };

        // The key has no expressions, so those of other indexes need not run, and no row is written.
        match fill_next(
            (database, CatalogSteps::of(session).siblings),
            table,
            index,
            Backfill::Rows(start.clone(), rows),
            (&[], &environment),
            None,
        )
        .await
        {
            Ok(None) => return Ok(true),
            Ok(Some(next)) => {
                backfills.positions().insert(index.keyspace.clone(), next.clone());
                (start, rows) = (next, ROWS_PER_BATCH.min(2 * rows));
            }
            // A client has locked one of the rows, or the outcome is unknown.
            Err(error) if error.is_retryable() || error.is_open() => rows = rows.div_ceil(4),
            Err(error) => return Err(error),
        }
    }
    Ok(false)
}

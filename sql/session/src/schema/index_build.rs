//! Builds indexes of tables that others write to.
//!
//! ```text
//! all nodes remove entries ─▶ all add entries, too ─▶ fill it, page by page
//! ```
//!
//! The index of a large table is [loaded from a snapshot](super::index_load) instead.

use super::catalog_steps::{CatalogSteps, is_transient};
use super::index_load::load_index;
use super::table_locks::wait::{Wait, wait_for_writers};
use crate::errors::concurrent_change;
use crate::{Session, Settings, Shared};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::{Catalog, Index, LoadState, ObjectId, Table};
use trandb_sql_catalog::store::Isolation;
use trandb_sql_ddl::{Backfill, ROWS_PER_BATCH, computed_columns, fill_next};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, state};

/// A table and one of its indexes.
pub(crate) type Build = (ObjectId, ObjectId);

/// The number of rows in a builder's next transaction.
pub(crate) struct PageSize {
    pub(crate) rows: usize,
    rows_max: usize,
    /// The time of the first failure since the last success, in microseconds.
    blocked_since: Option<i64>,
}

impl Default for PageSize {
    fn default() -> Self {
        Self { rows: ROWS_PER_BATCH, rows_max: ROWS_PER_BATCH, blocked_since: None }
    }
}

impl PageSize {
    /// Takes the result of a transaction. None if that is to be repeated with fewer rows.
    ///
    /// # Errors
    /// `55P03` if a row stays locked for the session's `lock_timeout`.
    pub(super) fn adapt<T>(
        &mut self,
        result: Result<T>,
        shared: &Shared,
        settings: &Settings,
    ) -> Result<Option<T>> {
        match result {
            Ok(done) => {
                (self.rows, self.blocked_since) = (self.rows_max.min(2 * self.rows), None);
                return Ok(Some(done));
            }
            // A client has locked one of the rows, or the outcome is unknown.
            Err(error) if is_transient(&error) => {
                let now = shared.database.now();
                let waited = Duration::from_micros(now.abs_diff(*self.blocked_since.get_or_insert(now)));
                let (mut timeout, mut allowed) = (settings.known().lock_timeout, Duration::ZERO);
                while allowed < waited {
                    allowed += timeout.step()?;
                }
            }
            // The entries of large documents may exceed the size of a transaction.
            Err(error) if error.state() == state::PROGRAM_LIMIT_EXCEEDED && self.rows > 1 => {
                self.rows_max = self.rows.div_ceil(4)
            }
            Err(error) => return Err(error),
        }
        self.rows = self.rows.div_ceil(4);
        Ok(None)
    }
}

pub(crate) fn find(catalog: &Catalog, (table, index): Build) -> Option<(&Table, &Index)> {
    let table = catalog.table(table)?;
    Some((table, table.indexes.iter().find(|other| other.id == index)?))
}

pub fn change_index(table: &mut Table, id: ObjectId, change: fn(&mut Index)) {
    table.indexes.iter_mut().filter(|index| index.id == id).for_each(change);
}

/// Ends a state of a build: waits for the transactions that write these tables by an earlier one.
pub(crate) async fn wait_for_older_writers(session: &Session, tables: &[ObjectId]) -> Result<()> {
    if tables.is_empty() || is_planted(Planted::IndexBuildSkipsWait) {
        return Ok(());
    }
    wait_for_writers(session, tables, Wait::of(session)).await
}

/// Has all writers add entries. They must remove entries already. Returns the indexes that were left out because they must be loaded.
pub(super) async fn enable_index_inserts(session: &Session, builds: &[Build]) -> Result<Vec<Build>> {
    let steps = CatalogSteps::of(session);
    let (catalog, mut loaded) = (steps.shared.catalog(true).await?, Vec::new());
    let mut by_table = BTreeMap::<ObjectId, Vec<ObjectId>>::new();
    for &(table, index) in builds {
        let Some((_, current)) = find(&catalog, (table, index)) else { continue };
        if current.load_state != LoadState::None {
            loaded.push((table, index));
        } else if current.only_deletes {
            by_table.entry(table).or_default().push(index);
        }
    }
    for (&table, indexes) in &by_table {
        steps
            .change_table(table, |table| {
                for &index in indexes {
                    change_index(table, index, |index| index.only_deletes = false);
                }
            })
            .await?;
    }
    wait_for_older_writers(session, &Vec::from_iter(by_table.into_keys())).await?;
    Ok(loaded)
}

/// Fills published indexes, once the older writers of the tables `enforcing` have ended.
pub(super) async fn build_indexes(session: &Session, builds: &[Build], enforcing: &[ObjectId]) -> Result<()> {
    let progress = &session.shared.node.builds;
    progress.all().extend(builds.iter().map(|&(table, index)| (index, (table, 0))));
    let built = async {
        wait_for_older_writers(session, enforcing).await?;
        let loaded = enable_index_inserts(session, builds).await?;
        for &build in builds {
            if !(loaded.contains(&build) && Box::pin(load_index(session, build)).await?) {
                fill_pages(session, build, Backfill::Rows).await?;
            }
        }
        Ok(())
    };
    let built = built.await;
    progress.all().retain(|index, (table, _)| !builds.contains(&(*table, *index)));
    built
}

/// Between two steps of a build: returns the environment for the table's rows.
pub(super) async fn continue_build(session: &Session, build: Build, is_fresh: bool) -> Result<Environment> {
    session.check_cancelled()?;
    let catalog =
        session.shared.of_database(session.shared.catalog(is_fresh).await?, session.database.as_ref());
    let mut environment = session.environment(catalog);
    environment.authority = environment.authority.for_maintenance(build.0, &environment.catalog);
    Ok(environment)
}

/// Does the work on all rows, page by page.
pub(super) async fn fill_pages(
    session: &Session,
    build: Build,
    work: fn(Bytes, usize) -> Backfill,
) -> Result<()> {
    let (mut keyspace, mut start, mut done) = (None, Bytes::new(), 0);
    let mut size = PageSize::default();
    loop {
        let environment = continue_build(session, build, done == 0).await?;
        let (table, index) = find(&environment.catalog, build).ok_or_else(concurrent_change)?;
        if !index.is_building {
            return Ok(());
        }
        // A table that was rewritten meanwhile has other keys.
        if keyspace.as_ref() != Some(&index.keyspace) {
            (keyspace, start, done) = (Some(index.keyspace.clone()), Bytes::new(), 0);
        }
        session.shared.node.builds.all().insert(index.id, (table.id, done));
        let rows = size.rows;
        match size.adapt(
            fill_page(session, table, index, work(start.clone(), rows), &environment).await,
            &session.shared,
            &session.settings,
        )? {
            Some(Some(next)) => (start, done) = (next, done + rows),
            Some(None) => return Ok(()),
            None => {}
        }
    }
}

/// User-defined functions in index expressions run in a read-only transaction of their own.
pub(super) async fn fill_page(
    session: &Session,
    table: &Table,
    index: &Index,
    page: Backfill,
    environment: &Environment,
) -> Result<Option<Bytes>> {
    let database = (&*session.shared.database, CatalogSteps::of(session).siblings);
    let computed = computed_columns(table, environment)?;
    if !computed.iter().any(|(_, expr)| expr.needs_database()) {
        return fill_next(database, table, index, page, (&computed, environment), None).await;
    }
    let mut reader = session.auxiliary();
    reader.building_for.clone_from(&session.building_for);
    reader.begin(Some(Isolation::RepeatableRead), Some(true), true, None).await?;
    let next = fill_next(database, table, index, page, (&computed, environment), Some(&mut *reader)).await;
    reader.end_reading().await;
    next
}

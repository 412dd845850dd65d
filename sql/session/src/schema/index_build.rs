//! Builds indexes of tables that others write to.
//!
//! ```text
//! all nodes remove entries ─▶ all add entries, too ─▶ fill it, page by page
//! ```
//!
//! The index of a large table is [loaded from a snapshot](super::index_load) instead.
//!
//! Below cluster version 12 such an index is not hidden. If its builder dies, the job `index_build` fills it from the start and publishes it.
//! The builder holds a lock for that, which only saves work: two builders write the same entries.

use super::catalog_steps::{CatalogSteps, is_transient};
use super::index_load::load_index;
use super::online::discard::discard_abandoned;
use crate::errors::concurrent_change;
use crate::{Session, Settings, Shared};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_sql_catalog::definitions::{Catalog, Index, LoadState, Mark, ObjectId, Table};
use trandb_sql_catalog::store::{Begin, CATALOG, Isolation, Lock, LockMode};
use trandb_sql_ddl::{Backfill, ROWS_PER_BATCH, computed_columns, fill_next};
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, state};

/// A table and one of its indexes.
pub(crate) type Build = (ObjectId, ObjectId);

/// A session's work on one build.
pub(crate) struct Claim {
    pub(crate) build: Build,
    /// The session has created the index.
    pub(crate) is_creator: bool,
}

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

/// The indexes of a database that are visible and not yet readable, which only an earlier cluster version leaves behind.
pub(crate) fn unfinished_builds(catalog: &Catalog) -> impl Iterator<Item = Build> {
    catalog.marked_tables(Mark::UnfinishedIndex).flat_map(|table| {
        let indexes = table.all_indexes().filter(|index| index.is_building);
        indexes.map(|index| (table.id, index.id))
    })
}

pub(crate) fn change_index(table: &mut Table, id: ObjectId, change: fn(&mut Index)) {
    table.indexes.iter_mut().filter(|index| index.id == id).for_each(change);
}

/// Takes the builders' locks, or keeps them. False if another session has one.
async fn claim(store: &mut SqlTransaction, builds: &[Build]) -> Result<bool> {
    let keys: Vec<Bytes> = builds.iter().map(|(_, index)| format!("building/{index}").into()).collect();
    Ok(store
        .try_lock(&CATALOG.into(), &keys, Lock::Any(LockMode::Exclusive), Duration::ZERO)
        .await?
        .is_some())
}

/// Has all writers add entries, once all of them remove entries. Returns the indexes that were left out because they must be loaded.
pub(super) async fn enable_index_inserts(steps: CatalogSteps<'_>, builds: &[Build]) -> Result<Vec<Build>> {
    steps.wait_for_writers().await?;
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
    for (table, indexes) in by_table {
        steps
            .change_table(table, |table| {
                for &index in &indexes {
                    change_index(table, index, |index| index.only_deletes = false);
                }
            })
            .await?;
    }
    if loaded.len() < builds.len() {
        steps.wait_for_writers().await?;
    }
    Ok(loaded)
}

/// Waits until all writers know the indexes that this session has published, and fills them.
pub(super) async fn build_indexes(session: &mut Session, builds: &[Build]) -> Result<()> {
    let mut locks = session.shared.database.begin(Begin::lock_holder()).await?;
    let built = async {
        // The client waits for the outcome, so this session builds with or without the locks.
        if !builds.is_empty() {
            drop(claim(&mut locks, builds).await);
        }
        let loaded = enable_index_inserts(CatalogSteps::of(session), builds).await?;
        for &build in builds {
            fill_index(session, Claim { build, is_creator: true }, loaded.contains(&build)).await?;
        }
        Ok(())
    }
    .await;
    locks.abort().await;
    built
}

/// The job that cleans up after builders that have died.
pub(crate) async fn resume_builds(session: &mut Session) -> Result<()> {
    let builds: Vec<Build> = unfinished_builds(&session.cached_catalog()).collect();
    let mut outcome = discard_abandoned(session).await;
    for build in builds {
        session.check_cancelled()?;
        let mut locks = session.shared.database.begin(Begin::lock_holder()).await?;
        outcome = outcome.and(resume_build(session, build, &mut locks).await);
        locks.abort().await;
    }
    outcome
}

async fn resume_build(session: &mut Session, build: Build, locks: &mut SqlTransaction) -> Result<()> {
    if !claim(locks, &[build]).await? {
        return Ok(());
    }
    let must_load = !enable_index_inserts(CatalogSteps::of(session), &[build]).await?.is_empty();
    match fill_index(session, Claim { build, is_creator: false }, must_load).await {
        // Only errors about the rows are final. After others, the next run tries again.
        Err(error) if !matches!(&error.state()[..2], "22" | "23" | "25" | "2F" | "54" | "P0") => Err(error),
        filled => end_build(session, build, filled).await,
    }
}

/// Fills an index.
async fn fill_index(session: &Session, claim: Claim, must_load: bool) -> Result<()> {
    let loaded = if must_load { Box::pin(load_index(session, &claim)).await } else { Ok(false) };
    let filled = match loaded {
        Ok(false) => fill_pages(session, &claim, Backfill::Rows).await,
        other => other.map(drop),
    };
    session.shared.node.builds.all().remove(&claim.build.1);
    filled
}

/// Between two steps of a build: returns the environment for the table's rows.
pub(super) async fn continue_build(session: &Session, own: &Claim, is_fresh: bool) -> Result<Environment> {
    session.check_cancelled()?;
    let catalog =
        session.shared.of_database(session.shared.catalog(is_fresh).await?, session.database.as_ref());
    let mut environment = session.environment(catalog);
    environment.authority = environment.authority.for_maintenance(own.build.0, &environment.catalog);
    Ok(environment)
}

/// Does the work on all rows, page by page.
pub(super) async fn fill_pages(
    session: &Session,
    claim: &Claim,
    work: fn(Bytes, usize) -> Backfill,
) -> Result<()> {
    let (mut keyspace, mut start, mut done) = (None, Bytes::new(), 0);
    let mut size = PageSize::default();
    loop {
        let environment = continue_build(session, claim, done == 0).await?;
        let (table, index) = find(&environment.catalog, claim.build).ok_or_else(concurrent_change)?;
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
    reader.begin(Some(Isolation::RepeatableRead), Some(true), true, None).await?;
    let next = fill_next(database, table, index, page, (&computed, environment), Some(&mut *reader)).await;
    reader.end_reading().await;
    next
}

/// Lets queries read an index that was filled, or removes one that was not.
async fn end_build(session: &mut Session, build @ (table, index): Build, filled: Result<()>) -> Result<()> {
    if filled.is_ok() {
        let publish = |table: &mut Table| change_index(table, index, |index| index.is_building = false);
        return CatalogSteps::of(session).change_table(table, publish).await;
    }
    let catalog = session.shared.catalog(true).await?;
    if let Some((_, failed)) = find(&catalog, build) {
        CatalogSteps::of(session)
            .change_table(table, |table| table.remove_indexes(|other| other.id == index))
            .await?;
        drop(CatalogSteps::of(session).wait_for_writers().await);
        session.drop_keyspaces(vec![failed.keyspace.to_string()]).await;
    }
    filled
}

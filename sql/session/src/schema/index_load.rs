//! Builds a large index from a snapshot of its table, in sorted batches, while writers continue.
//!
//! | state | writers | builder |
//! |---|---|---|
//! | [`LoadState::Loading`] | ignore the index | stores the values of index expressions, then ingests the entries of a snapshot |
//! | [`LoadState::Cleaning`] | remove entries | removes the snapshot's entries of the rows that have changed since |
//! | [`LoadState::None`] | remove and add entries | adds the entries of the rows that have changed since the snapshot |
//!
//! Only the builder knows the snapshot, so a keyspace is loaded once. A second attempt begins with a new keyspace.

use super::catalog_steps::{CatalogSteps, is_transient};
use super::index_build::{
    Build, PageSize, continue_build, enable_index_inserts, fill_page, fill_pages, find,
    wait_for_older_writers,
};
use crate::Session;
use bytes::Bytes;
use std::time::Duration;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::{Catalog, Index, LoadState, Table};
use trandb_sql_catalog::store::{Begin, Isolation, KeyspaceName, Lock, LockMode, ReadMode};
use trandb_sql_ddl::{
    Backfill, duplicate, duplicate_entry, has_expressions, indexed_columns, keyspace_of_table, limit_rows,
    new_index_keyspace, push_entries, rows_from, scan_indexed,
};
use trandb_sql_exec::kv::{Database, SortedLoad, SqlTransaction, large};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError, state};

/// After so many loads into new keyspaces, the index is filled in small transactions, which need no old snapshot.
const RESTARTS_MAX: usize = 1;

/// An attempt to load an index.
struct Attempt<'a> {
    table: &'a Table,
    index: &'a Index,
    /// Reads the snapshot, and keeps the history since then.
    snapshot: Box<SqlTransaction>,
}

fn superseded() -> SqlError {
    SqlError::new(state::SERIALIZATION_FAILURE, "the index was replaced or dropped during its load")
}

/// Whether a new index of this table is worth loading from a snapshot: it is large, or has locked rows, for which a load does not wait.
pub(super) async fn is_worth_loading(database: &dyn Database, table: &Table) -> Result<bool> {
    if table.is_reference() {
        return Ok(false);
    }
    let mut probe = database.begin(Begin::default()).await?;
    let page = probe.scan(rows_from(table, Bytes::new(), database.bulk_rows())).await?;
    let keys = Vec::from_iter(page.entries.into_iter().map(|(key, _)| key));
    let (rows, lock) = (&table.rows.keyspace, Lock::Present(LockMode::Update));
    let is_worth = page.next.is_some()
        || keys.len() >= database.bulk_rows()
        || !keys.is_empty() && probe.try_lock(rows, &keys, lock, Duration::ZERO).await?.is_none();
    probe.abort().await;
    Ok(is_worth)
}

/// Takes an index to the state in which writers add entries. Returns whether it then has those of all rows.
pub(super) async fn load_index(session: &Session, build: Build) -> Result<bool> {
    let mut own: Option<KeyspaceName> = Some(format!("{}.{}", keyspace_of_table(build.0), build.1).into());
    let mut restarts = 0;
    loop {
        let catalog = continue_build(session, build, true).await?.catalog;
        let Some((table, index)) =
            find(&catalog, build).filter(|(_, index)| index.load_state != LoadState::None)
        else {
            return enable_index_inserts(session, &[build]).await.map(|_| false);
        };
        if own.take().as_ref() != Some(&index.keyspace) {
            let state = if restarts < RESTARTS_MAX { LoadState::Loading } else { LoadState::None };
            own = Some(restart_load(session, &catalog, (table, index), state).await?);
            restarts += 1;
            continue;
        }
        match load_snapshot(session, table, index, build).await {
            Err(error) if is_transient(&error) => {}
            result => return result.map(|()| true),
        }
    }
}

/// Gives an index an empty keyspace, and returns it.
async fn restart_load(
    session: &Session,
    catalog: &Catalog,
    (table, index): (&Table, &Index),
    state: LoadState,
) -> Result<KeyspaceName> {
    let (database, steps) = (&*session.shared.database, CatalogSteps::of(session));
    let keyspace = new_index_keyspace(database, catalog, table, index).await?;
    let replace = |index: &mut Index| (index.keyspace, index.load_state) = (keyspace.clone(), state);
    let replaced = change_loaded_index(steps, table, index, &replace).await?;

    wait_for_older_writers(session, &[table.id]).await?;
    let is_replaced = replaced.is_some_and(|index| index.keyspace == keyspace);
    // If this fails, the keyspace is dropped as an orphan.
    drop(database.drop_keyspace(if is_replaced { &index.keyspace } else { &keyspace }).await);
    Ok(keyspace)
}

/// Changes an index if it is still being loaded in the same keyspace. Returns its definition afterwards.
async fn change_loaded_index(
    steps: CatalogSteps<'_>,
    table: &Table,
    index: &Index,
    change: &(dyn Fn(&mut Index) + Send + Sync),
) -> Result<Option<Index>> {
    steps
        .change_table(table.id, |table| {
            for other in &mut table.indexes {
                if other.keyspace == index.keyspace && other.load_state != LoadState::None {
                    change(other);
                }
            }
        })
        .await?;
    let catalog = steps.shared.catalog(true).await?;
    Ok(find(&catalog, (table.id, index.id)).map(|(_, index)| index.clone()))
}

async fn load_snapshot(session: &Session, table: &Table, index: &Index, build: Build) -> Result<()> {
    if has_expressions(table, index) {
        fill_pages(session, build, Backfill::Expressions).await?;
    }
    let begin = Begin { isolation: Isolation::RepeatableRead, read_only: true, ..Begin::default() };
    let mut attempt = Attempt { table, index, snapshot: session.shared.database.begin(begin).await? };
    let result = advance_load_states(session, &mut attempt, build).await;
    attempt.snapshot.abort().await;
    result
}

async fn advance_load_states(session: &Session, attempt: &mut Attempt<'_>, build: Build) -> Result<()> {
    ingest_entries(session, attempt, build).await?;
    for state in [LoadState::Cleaning, LoadState::None] {
        let enter =
            |index: &mut Index| (index.load_state, index.only_deletes) = (state, state != LoadState::None);
        let changed =
            change_loaded_index(CatalogSteps::of(session), attempt.table, attempt.index, &enter).await?;
        if changed.is_none_or(|changed| changed.keyspace != attempt.index.keyspace) {
            return Err(superseded());
        }
        wait_for_older_writers(session, &[build.0]).await?;

        let removes = state == LoadState::Cleaning;
        if !removes || !is_planted(Planted::IndexKeepsOutdatedEntries) {
            follow_changed_rows(session, attempt, build, removes).await?;
        }
    }
    Ok(())
}

/// [`continue_build`] for an attempt. Fails if the index has another keyspace by now.
async fn continue_load(session: &Session, attempt: &mut Attempt<'_>, build: Build) -> Result<Environment> {
    let environment = continue_build(session, build, false).await?;
    let is_current =
        find(&environment.catalog, build).is_some_and(|(_, index)| index.keyspace == attempt.index.keyspace);
    if is_current { Ok(environment) } else { Err(superseded()) }
}

async fn ingest_entries(session: &Session, attempt: &mut Attempt<'_>, build: Build) -> Result<()> {
    let (table, index, shared) = (attempt.table, attempt.index, &session.shared);
    let (keyspace, error) = (index.keyspace.clone(), duplicate(table, index));
    let mut load = SortedLoad::new(shared.database.clone(), keyspace, shared.statement_bytes_max, error);
    let (mut row, mut next, mut done) = (indexed_columns(table, index)?, Some(Bytes::new()), 0);
    while let Some(start) = next {
        continue_load(session, attempt, build).await?;
        shared.node.builds.all().insert(index.id, (table.id, done));
        let page = scan_indexed(&mut attempt.snapshot, table, index, (start, ReadMode::Snapshot)).await?;
        push_entries(&page.entries, &mut row, (table, index), &mut load)?;
        (next, done) = (page.next, done + page.entries.len());
        if next.is_none() {
            load.flush();
        }
        loop {
            let has_more = load.advance().await;
            if let Some(entry) = load.take_duplicate() {
                return Err(duplicate_entry(
                    &mut attempt.snapshot,
                    (table, index),
                    entry,
                    ReadMode::Snapshot,
                )
                .await);
            }
            if !has_more? {
                break;
            }
            continue_load(session, attempt, build).await?;
        }
    }
    Ok(())
}

/// For the rows that have changed since the snapshot: removes the entries that they had then, or adds those that they have now.
async fn follow_changed_rows(
    session: &Session,
    attempt: &mut Attempt<'_>,
    build: Build,
    removes: bool,
) -> Result<()> {
    let (rows, since) = (attempt.table.rows.keyspace.clone(), attempt.snapshot.snapshot().await?);
    let (mut next, mut size) = (Some(Bytes::new()), PageSize::default());
    while let Some(start) = next {
        continue_load(session, attempt, build).await?;
        let page = session.shared.database.changed_keys(&rows, start, since).await?;
        let mut rest = &page.entries[..];
        while !rest.is_empty() {
            let environment = continue_load(session, attempt, build).await?;
            let (table, index) = find(&environment.catalog, build).ok_or_else(superseded)?;
            let mut keys: Vec<Bytes> = rest.iter().take(size.rows).map(|(key, _)| key.clone()).collect();
            let mut later = rest.get(keys.len()).map(|(key, _)| key.clone());
            let work = match removes {
                false => Backfill::Keys(keys),
                true => {
                    let (snapshot, needed) = (&mut *attempt.snapshot, Vec::from_iter(index.needs()));
                    let mut values = snapshot.get_all(&rows, &keys, ReadMode::Snapshot).await?;
                    later = limit_rows(&mut keys, &mut values, &needed)?.or(later);
                    let is_needed = |_: usize, column: u32| needed.contains(&column);
                    large::load(
                        snapshot,
                        &rows,
                        (&keys[..], &mut values[..]),
                        ReadMode::Snapshot,
                        &is_needed,
                    )
                    .await?;
                    let old = keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?)));
                    Backfill::Outdated(old.collect())
                }
            };
            if let Some(left) = size.adapt(
                fill_page(session, table, index, work, &environment).await,
                &session.shared,
                &session.settings,
            )? {
                let done =
                    left.or(later).map_or(rest.len(), |next| rest.partition_point(|(key, _)| *key < next));
                rest = &rest[done..];
            }
        }
        next = page.next;
    }
    Ok(())
}

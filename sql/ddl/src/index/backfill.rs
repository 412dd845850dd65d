//! The small transactions that build an index beside the writers of its table.

use super::fill::{
    Computed, Functions, entries_of, indexed_columns, needed_columns, rows_from, write_entries,
};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::time::Duration;
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_catalog::encoding::rows_per_page;
use trandb_sql_catalog::index::entries;
use trandb_sql_catalog::large::limit_values;
use trandb_sql_catalog::store::{Begin, Lock, LockMode, Mutation, ReadMode, TransactionList};
use trandb_sql_exec::kv::large::load;
use trandb_sql_exec::kv::{Database, SqlTransaction};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError, state};

/// How long the builder waits in the queue of one row before it looks for a cancellation.
const ROW_WAIT: Duration = Duration::from_secs(2);

/// The pause after a page that failed.
const PAUSE_MICROS: u64 = 2000;

/// The work of one transaction.
pub enum Backfill {
    /// Adds the entries of so many rows from this key on.
    Rows(Bytes, usize),
    /// Only stores the values of their index expressions.
    Expressions(Bytes, usize),
    /// Adds the entries of the rows with these keys, in key order. Like a page, it may end early.
    Keys(Vec<Bytes>),
    /// Removes the entries of these earlier versions of rows. No writer may add entries yet.
    Outdated(Vec<(Bytes, Bytes)>),
}

fn busy() -> SqlError {
    SqlError::new(state::SERIALIZATION_FAILURE, "a row is locked")
}

/// Locks rows, so that no client's commit fails because of the builder, and returns their latest values.
///
/// The builder never waits while it holds a lock, because a client might lose the deadlock. So it waits only for a single row.
async fn lock_rows(
    store: &mut SqlTransaction,
    table: &Table,
    keys: &[Bytes],
    lock: Lock,
) -> Result<Vec<Option<Bytes>>> {
    let wait = if keys.len() == 1 { ROW_WAIT } else { Duration::ZERO };
    store.try_lock(&table.rows.keyspace, keys, lock, wait).await?.ok_or_else(busy)
}

/// Keeps the first rows whose large values in the `needed` columns can be loaded together. Returns the first key that is left out.
///
/// # Errors
/// `XX001`.
pub fn limit_rows(
    keys: &mut Vec<Bytes>,
    values: &mut Vec<Option<Bytes>>,
    needed: &[u32],
) -> Result<Option<Bytes>> {
    let rows = values.iter().map(|value| value.as_deref().unwrap_or_default());
    let count = rows_per_page(rows, &|column| needed.contains(&column))?;
    values.truncate(count);
    Ok(keys.drain(count..).next())
}

/// Clients lock a unique entry without the lock of its row.
async fn lock_unique(store: &mut SqlTransaction, index: &Index, keys: Vec<Bytes>) -> Result<()> {
    if index.is_unique {
        store
            .try_lock(&index.keyspace, &keys, Lock::Any(LockMode::Update), Duration::ZERO)
            .await?
            .ok_or_else(busy)?;
    }
    Ok(())
}

async fn remove_entries(
    store: &mut SqlTransaction,
    table: &Table,
    index: &Index,
    rows: Vec<(Bytes, Bytes)>,
) -> Result<()> {
    let (mut row, mut keys) = (indexed_columns(table, index)?, Vec::new());
    for (key, value) in &rows {
        row.read(key, value)?;
        keys.extend(entries(table, index, &row.values, key).into_iter().map(|entry| entry.key));
    }
    let rows: Vec<Bytes> = rows.into_iter().map(|(key, _)| key).collect();
    lock_rows(store, table, &rows, Lock::Any(LockMode::Update)).await?;
    lock_unique(store, index, keys.clone()).await?;
    let deletes =
        keys.into_iter().map(|key| Mutation::new(index.keyspace.clone(), key, None, false)).collect();
    store.write_all(deletes).await.map(drop)
}

/// Returns where the next page begins.
async fn fill_locked(
    store: &mut SqlTransaction,
    table: &Table,
    index: &Index,
    work: Backfill,
    (computed, environment): (&Computed, &Environment),
    functions: Functions<'_>,
) -> Result<Option<Bytes>> {
    let adds_entries = !matches!(work, Backfill::Expressions(..));
    let needed = needed_columns(table, index, computed);
    let (mut keys, mut next): (Vec<Bytes>, _) = match work {
        Backfill::Rows(start, limit) | Backfill::Expressions(start, limit) => {
            let mut page = store.scan(rows_from(table, start, limit)).await?;
            limit_values(&mut page, false, &|column| needed.contains(&column))?;
            (page.entries.into_iter().map(|(key, _)| key).collect(), page.next)
        }
        Backfill::Keys(keys) => (keys, None),
        Backfill::Outdated(rows) => return remove_entries(store, table, index, rows).await.map(|()| None),
    };
    let mut values = lock_rows(store, table, &keys, Lock::Present(LockMode::Update)).await?;
    next = limit_rows(&mut keys, &mut values, &needed)?.or(next);
    let is_wanted = |_: usize, column: u32| needed.contains(&column);
    load(store, &table.rows.keyspace, (&keys[..], &mut values[..]), ReadMode::Current, &is_wanted).await?;

    let rows = keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?))).collect();
    let puts =
        entries_of(rows, table, adds_entries.then_some(index), (computed, environment), functions).await?;
    let unique = puts.iter().filter(|put| put.is_new).map(|put| put.key.clone()).collect();
    lock_unique(store, index, unique).await?;
    write_entries(store, puts, table, index).await?;
    Ok(next)
}

/// Does a part of an index build in a transaction of its own, whose waits count as those of a session. Returns where the next page begins.
///
/// # Errors
/// `23505` for a duplicate key, `40001` if a client has locked a row, and database errors.
pub fn fill_next<'f>(
    (database, session): (&'f dyn Database, &'f TransactionList),
    table: &'f Table,
    index: &'f Index,
    work: Backfill,
    expressions: (&'f Computed, &'f Environment),
    functions: Functions<'f>,
) -> BoxFuture<'f, Result<Option<Bytes>>> {
    Box::pin(async move {
        let mut store = database.begin(Begin::default()).await?;
        store.join_session(session);
        match fill_locked(&mut store, table, index, work, expressions, functions).await {
            Ok(next) => {
                store.leave_session();
                store.commit().await.map(|()| next)
            }
            Err(error) => {
                store.abort().await;
                database.sleep(PAUSE_MICROS).await;
                Err(error)
            }
        }
    })
}

//! Fills an index with the existing rows of its table.

use crate::{Schema, SchemaHost};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_sql_catalog::catalog::{Index, Table};
use trandb_sql_catalog::large::encode_update;
use trandb_sql_catalog::store::{Begin, Lock, LockMode, Put, Range, Reading};
use trandb_sql_catalog::stored::read_row;
use trandb_sql_exec::kv::large::{load, puts_of};
use trandb_sql_exec::kv::rows::scan_stored;
use trandb_sql_exec::kv::{Database, KvTransaction};
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::computed;
use trandb_sql_types::error::{Result, SqlError, state};

/// Rows that are put into an index by one transaction.
pub const ROWS_AT_ONCE: usize = 500;

/// A batch of entries for an index of the transaction's own table. Either size starts bulk ingest.
const BATCH_ENTRIES: usize = 4096;
const BATCH_BYTES: usize = 2 << 20;

/// How long the builder waits in the queue of one row before it looks for a cancellation.
const ROW_WAIT: Duration = Duration::from_secs(2);

/// The pause after a page that failed.
const PAUSE_MICROS: u64 = 2000;

pub fn duplicate(table: &Table, index: &Index) -> SqlError {
    let message = format!("could not create unique index \"{}\"", index.name);
    SqlError::new(state::UNIQUE_VIOLATION, message)
        .detail("A key is duplicated.")
        .table(&table.name)
        .in_schema(table.schema)
        .constraint(&index.name)
}

/// The session that runs the user-defined functions of index expressions, if there are any.
type Functions<'a> = Option<&'a mut dyn SchemaHost>;

/// The numbers of the columns whose large values [`entries_of`] needs.
fn needed_columns(table: &Table, index: &Index, environment: &Environment) -> Result<Vec<u32>> {
    let mut needed: Vec<u32> = index.needs().collect();
    for (place, expr) in computed(table, environment)? {
        needed.push(table.columns[place].id);
        expr.columns(0, &mut |place| needed.extend(table.columns.get(place).map(|column| column.id)));
    }
    Ok(needed)
}

/// The entries of rows in an index, and the rows whose computed columns were missing.
async fn entries_of(
    rows: Vec<(Bytes, Bytes)>,
    table: &Table,
    index: &Index,
    environment: &Environment,
    mut functions: Functions<'_>,
) -> Result<Vec<Put>> {
    let mut computed = computed(table, environment)?;
    trandb_sql_planner::optimize::guard_partial_keys(table, &mut computed);
    let mut puts = Vec::with_capacity(rows.len());
    for (key, value) in rows {
        let mut row = read_row(table, key, value)?;
        let before = row.clone();
        for (place, expr) in &computed {
            row.values[*place] = match &mut functions {
                Some(host) if expr.needs_database() => host.evaluate(expr, &row.values, environment).await?,
                _ => eval(
                    expr,
                    &row.values,
                    Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment },
                )?,
            };
        }
        if row.values != before.values {
            // A new large value stays inline until the row's next update.
            let encoded =
                encode_update(table, &before, (&row.key[..], &row.values[..], row.version), &|| None)?;
            puts.extend(puts_of(table, row.key.clone(), encoded, false));
        }
        for entry in trandb_sql_catalog::index::entries(table, index, &row.values, &row.key) {
            trandb_sql_types::budget::reserve(size_of::<Put>() + entry.key.len())?;
            let is_new = entry.is_unique();
            puts.push(Put {
                keyspace: index.keyspace.clone(),
                key: entry.key,
                value: Some(entry.value),
                is_new,
            });
        }
    }
    Ok(puts)
}

/// Writes entries of an index, which may be there already.
///
/// # Errors
/// `23505` if a unique one belongs to another row.
pub async fn write_entries(
    store: &mut dyn KvTransaction,
    puts: Vec<Put>,
    table: &Table,
    index: &Index,
) -> Result<()> {
    if !index.is_unique {
        return store.write_all(puts).await.map(drop);
    }
    let done = store.write_all(puts.clone()).await?;
    // Entries that are there may be those of these rows: a client has written them, or an earlier builder.
    let (entries, mut rest): (Vec<Put>, Vec<Put>) = puts.into_iter().skip(done).partition(|put| put.is_new);
    if !entries.is_empty() {
        let keys = entries.iter().map(|put| put.key.clone()).collect();
        let found = store.get_all(&index.keyspace, keys, Reading::Checked).await?;
        rest.extend(
            entries.into_iter().zip(found).filter(|(put, found)| put.value != *found).map(|(put, _)| put),
        );
        if rest.len() > store.write_all(rest).await? {
            return Err(duplicate(table, index));
        }
    }
    Ok(())
}

fn rows_from(table: &Table, start: Bytes, limit: usize) -> Range {
    Range { keyspace: table.rows.keyspace.clone(), start, end: None, limit, how: Reading::Snapshot }
}

/// Fills in a page under its rows' locks, so that no client's commit fails because of it. Answers where the next page begins.
///
/// The builder never waits while it holds a lock, because a client might lose the deadlock. So it waits only for a page of one row.
async fn fill_locked(
    store: &mut dyn KvTransaction,
    table: &Table,
    index: &Index,
    (start, limit): (Bytes, usize),
    environment: &Environment,
    functions: Functions<'_>,
) -> Result<Option<Bytes>> {
    let busy = || SqlError::new(state::SERIALIZATION_FAILURE, "a row is locked");
    let needed = needed_columns(table, index, environment)?;
    let mut page = store.scan(rows_from(table, start, limit)).await?;
    page.limit_values(false, &|column| needed.contains(&column))?;
    let keys: Vec<Bytes> = page.entries.into_iter().map(|(key, _)| key).collect();
    let wait = if limit == 1 { ROW_WAIT } else { Duration::ZERO };
    let mut values = store
        .try_lock(&table.rows.keyspace, &keys, Lock::Present(LockMode::Update), wait)
        .await?
        .ok_or_else(busy)?;
    let is_wanted = |_, column| needed.contains(&column);
    load(store, &table.rows.keyspace, (&keys[..], &mut values[..]), Reading::Current, &is_wanted).await?;
    let rows = keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?))).collect();
    let puts = entries_of(rows, table, index, environment, functions).await?;
    if index.is_unique {
        let keys: Vec<Bytes> = puts.iter().filter(|put| put.is_new).map(|put| put.key.clone()).collect();
        store
            .try_lock(&index.keyspace, &keys, Lock::Any(LockMode::Update), Duration::ZERO)
            .await?
            .ok_or_else(busy)?;
    }
    write_entries(store, puts, table, index).await?;
    Ok(page.next)
}

impl Schema<'_> {
    /// Fills an index within the transaction.
    pub(crate) async fn fill_here(&mut self, table: &Table, index: &Index) -> Result<()> {
        let environment = self.environment_for(table);
        let rows = if index.options.method.is_inverted() { ROWS_AT_ONCE } else { BATCH_ENTRIES };
        let needed = needed_columns(table, index, &environment)?;
        let (mut next, mut puts, mut bytes) = (Some(Bytes::new()), Vec::new(), 0);
        while let Some(start) = next {
            let page = scan_stored(&mut *self.store, rows_from(table, start, rows), &|column| {
                needed.contains(&column)
            })
            .await?;
            let entries =
                entries_of(page.entries, table, index, &environment, Some(&mut *self.store.0)).await?;
            bytes += entries.iter().map(Put::bytes).sum::<usize>();
            puts.extend(entries);
            next = page.next;
            if next.is_none() || puts.len() >= BATCH_ENTRIES || bytes >= BATCH_BYTES {
                write_entries(&mut *self.store, std::mem::take(&mut puts), table, index).await?;
                bytes = 0;
            }
        }
        Ok(())
    }
}

/// Puts a page of rows into an index that all nodes write already, in a transaction of its own. Answers where the next page begins.
///
/// # Errors
/// `23505` where two rows have one key, `40001` if a client has locked a row, and those of the database.
pub fn fill_next<'f>(
    database: &'f dyn Database,
    table: &'f Table,
    index: &'f Index,
    page: (Bytes, usize),
    environment: &'f Environment,
    functions: Functions<'f>,
) -> BoxFuture<'f, Result<Option<Bytes>>> {
    Box::pin(async move {
        let mut store = database.begin(Begin::default()).await?;
        match fill_locked(&mut *store, table, index, page, environment, functions).await {
            Ok(next) => store.commit().await.map(|()| next),
            Err(error) => {
                store.abort().await;
                database.sleep(PAUSE_MICROS).await;
                Err(error)
            }
        }
    })
}

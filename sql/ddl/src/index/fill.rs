//! Fills an index with the existing rows of its table.

use super::duplicates::{duplicate, duplicate_entry};
use crate::{Schema, SchemaHost};
use bytes::Bytes;
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_catalog::encoding::KeyBuilder;
use trandb_sql_catalog::index::exclusion::Exclusion;
use trandb_sql_catalog::index::{entries, visit_entries};
use trandb_sql_catalog::large::encode_update;
use trandb_sql_catalog::rewritten::SparseRow;
use trandb_sql_catalog::store::{Mutation, Page, Range, ReadMode};
use trandb_sql_catalog::stored::read_row;
use trandb_sql_exec::kv::large::puts_of;
use trandb_sql_exec::kv::rows::scan_stored;
use trandb_sql_exec::kv::{SortedLoad, SqlTransaction};
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_planner::bind::computed;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::LockMode;

/// The rows that one transaction indexes.
pub const ROWS_PER_BATCH: usize = 500;

/// Rows that a bulk pass reads together.
pub(crate) const BULK_PAGE_ROWS: usize = 4096;

/// A batch of entries for an index that the transaction fills itself. Either size starts bulk ingest.
const BATCH_ENTRIES: usize = 4096;
const BATCH_BYTES: usize = 2 << 20;

/// The session that runs the user-defined functions of index expressions, if there are any.
pub(super) type Functions<'a> = Option<&'a mut dyn SchemaHost>;

/// The positions of a table's hidden columns, with their expressions.
pub type Computed = [(usize, Expr)];

/// Binds the hidden columns of a table. A key of a partial index is computed only for the rows in that index.
///
/// # Errors
/// A stored expression no longer binds.
pub fn computed_columns(table: &Table, environment: &Environment) -> Result<Vec<(usize, Expr)>> {
    let mut columns = computed(table, environment)?;
    trandb_sql_planner::optimize::guard_partial_keys(table, &mut columns);
    Ok(columns)
}

/// The numbers of the columns whose large values [`entries_of`] needs.
pub(super) fn needed_columns(table: &Table, index: &Index, computed: &Computed) -> Vec<u32> {
    let mut needed: Vec<u32> = index.needs().collect();
    for (place, expr) in computed {
        needed.push(table.columns[*place].id);
        expr.columns(0, &mut |place| needed.extend(table.columns.get(place).map(|column| column.id)));
    }
    needed
}

/// The entries of rows in an index, if there is one, and the rows whose computed columns were missing.
pub(super) async fn entries_of(
    rows: Vec<(Bytes, Bytes)>,
    table: &Table,
    index: Option<&Index>,
    (computed, environment): (&Computed, &Environment),
    mut functions: Functions<'_>,
) -> Result<Vec<Mutation>> {
    let mut puts = Vec::with_capacity(rows.len());
    for (key, value) in rows {
        let mut row = read_row(table, key, value)?;
        // Only large values are compared with the old row.
        let (before, mut is_changed) = ((!row.large.is_empty()).then(|| row.clone()), false);
        for (place, expr) in computed {
            let value = match &mut functions {
                Some(host) if expr.needs_database() => host.evaluate(expr, &row.values, environment).await?,
                _ => eval(
                    expr,
                    &row.values,
                    Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment },
                )?,
            };
            is_changed |= value != row.values[*place];
            row.values[*place] = value;
        }
        if is_changed {
            // A new large value stays inline until the row's next update.
            let encoded = encode_update(
                table,
                before.as_ref().unwrap_or(&row),
                (&row.key[..], &row.values[..], row.version),
                &|| None,
            )?;
            puts.extend(puts_of(table, row.key.clone(), encoded, false));
        }
        let Some(index) = index else { continue };
        for entry in entries(table, index, &row.values, &row.key) {
            reserve(size_of::<Mutation>() + entry.key.len())?;
            let is_new = entry.is_unique();
            puts.push(Mutation::new(index.keyspace.clone(), entry.key, Some(entry.value), is_new));
        }
    }
    Ok(puts)
}

/// Writes index entries, which may already exist.
///
/// # Errors
/// `23505` if a unique one belongs to another row.
pub async fn write_entries(
    store: &mut SqlTransaction,
    puts: Vec<Mutation>,
    table: &Table,
    index: &Index,
) -> Result<()> {
    if !index.is_unique {
        return store.write_all(puts).await.map(drop);
    }
    let done = store.write_all(puts.clone()).await?;
    // Existing entries may belong to these same rows, if a client or an earlier builder has written them.
    let (entries, mut rest): (Vec<Mutation>, Vec<Mutation>) =
        puts.into_iter().skip(done).partition(|put| put.is_new);
    if !entries.is_empty() {
        let keys: Vec<_> = entries.iter().map(|put| put.key.clone()).collect();
        let found = store.get_all(&index.keyspace, &keys, ReadMode::Checked).await?;
        rest.extend(
            entries.into_iter().zip(found).filter(|(put, found)| put.value != *found).map(|(put, _)| put),
        );
        let done = store.write_all(rest.clone()).await?;
        if let Some(Mutation { key, value, .. }) = rest.into_iter().nth(done) {
            let entry = (key, value.unwrap_or_default());
            return Err(duplicate_entry(store, (table, index), entry, ReadMode::Current).await);
        }
    }
    Ok(())
}

/// A page of a table's rows, at the statement's snapshot.
pub fn rows_from(table: &Table, start: Bytes, limit: usize) -> Range {
    Range { keyspace: table.rows.keyspace.clone(), start, end: None, limit, read_mode: ReadMode::Snapshot }
}

/// Whether an index needs hidden columns, which the rows may not store yet.
pub fn has_expressions(table: &Table, index: &Index) -> bool {
    index.needs().filter_map(|id| table.column(id)).any(|column| column.is_computed())
}

/// A reader of the columns that an index uses.
///
/// # Errors
/// `XX001` if the catalog has a value that cannot be parsed.
pub fn indexed_columns(table: &Table, index: &Index) -> Result<SparseRow> {
    SparseRow::new(table, index.needs().filter_map(|id| table.place(id)).collect())
}

/// A page of a bulk pass, with the large values that an index uses.
///
/// # Errors
/// Storage errors.
pub async fn scan_indexed(
    store: &mut SqlTransaction,
    table: &Table,
    index: &Index,
    (start, read_mode): (Bytes, ReadMode),
) -> Result<Page> {
    let needed: Vec<u32> = index.needs().collect();
    let range = Range { read_mode, ..rows_from(table, start, BULK_PAGE_ROWS) };
    scan_stored(store, range, &|column| needed.contains(&column)).await
}

/// Adds the entries of stored rows to a load. `row` comes from [`indexed_columns`].
///
/// # Errors
/// `XX001`, and those of the statement's budget.
pub fn push_entries(
    rows: &[(Bytes, Bytes)],
    row: &mut SparseRow,
    (table, index): (&Table, &Index),
    load: &mut SortedLoad,
) -> Result<()> {
    let mut entry_key = KeyBuilder::default();
    for (key, value) in rows {
        row.read(key, value)?;
        let mut bytes = 0;
        visit_entries((table, index), (&row.values[..], key), &mut entry_key, &mut |entry| {
            bytes += entry.bytes();
            load.push(entry.key, entry.value, entry.is_new);
        });
        reserve(bytes)?;
    }
    Ok(())
}

impl Schema<'_> {
    /// Fills an index within the transaction, and validates its exclusion constraint.
    pub(crate) async fn fill_in_transaction(&mut self, table: &Table, index: &Index) -> Result<()> {
        self.write_all_entries(table, index).await?;
        if index.is_exclusion() && !index.is_invalid {
            Box::pin(self.validate_exclusion(Exclusion { table, index })).await?;
        }
        Ok(())
    }

    async fn write_all_entries(&mut self, table: &Table, index: &Index) -> Result<()> {
        let rows = if index.options.method.is_inverted() { ROWS_PER_BATCH } else { BULK_PAGE_ROWS };
        let environment = self.environment_for(table);
        let computed = computed_columns(table, &environment)?;
        let needed = needed_columns(table, index, &computed);
        let is_wanted = |column: u32| needed.contains(&column);
        let read_mode = self.prepare_scan(table, LockMode::Share, ReadMode::Snapshot).await?;
        if read_mode == ReadMode::Current && has_expressions(table, index) {
            self.require_unwritten(table).await?;
        }
        let range = |start| Range { read_mode, ..rows_from(table, start, rows) };
        let mut page = scan_stored(&mut self.store, range(Bytes::new()), &is_wanted).await?;
        if self.is_bulk(&page)
            && !has_expressions(table, index)
            && let Some(mut load) = self.store.begin_load(&index.keyspace, &duplicate(table, index))
        {
            let result = self.load_in_transaction(table, index, (page, read_mode), &mut load).await;
            return match load.take_duplicate() {
                Some(entry) => Err(duplicate_entry(&mut self.store, (table, index), entry, read_mode).await),
                None => result,
            };
        }

        let (mut puts, mut bytes) = (Vec::new(), 0);
        loop {
            let entries = entries_of(
                page.entries,
                table,
                Some(index),
                (&computed, &environment),
                Some(&mut *self.store.0),
            )
            .await?;
            bytes += entries.iter().map(Mutation::bytes).sum::<usize>();
            puts.extend(entries);
            if page.next.is_none() || puts.len() >= BATCH_ENTRIES || bytes >= BATCH_BYTES {
                write_entries(&mut self.store, std::mem::take(&mut puts), table, index).await?;
                bytes = 0;
            }
            let Some(start) = page.next else { return Ok(()) };
            page = scan_stored(&mut self.store, range(start), &is_wanted).await?;
        }
    }

    /// Ingests the entries of the rows from this page on.
    async fn load_in_transaction(
        &mut self,
        table: &Table,
        index: &Index,
        (mut page, read_mode): (Page, ReadMode),
        load: &mut SortedLoad,
    ) -> Result<()> {
        let mut row = indexed_columns(table, index)?;
        loop {
            push_entries(&page.entries, &mut row, (table, index), load)?;
            self.advance_load(load, page.next.is_none()).await?;
            let Some(start) = page.next else { return Ok(()) };
            page = scan_indexed(&mut self.store, table, index, (start, read_mode)).await?;
        }
    }

    /// Whether the table of this first page is worth a sorted load.
    pub(crate) fn is_bulk(&self, first: &Page) -> bool {
        first.next.is_some() || first.entries.len() >= self.database.bulk_rows()
    }

    /// Does the work of a load that is due, or all of it after the last page.
    pub(crate) async fn advance_load(&mut self, load: &mut SortedLoad, is_last: bool) -> Result<()> {
        if is_last {
            load.flush();
        }
        while load.advance().await? {}
        Ok(())
    }
}

//! Checks the existing rows of a table against new constraints.

use super::Schema;
use super::errors::column_error;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_catalog::stored::{RowReader, StoredRow, read_row};
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_planner::bind::of_row;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::LockMode;
use trandb_sql_types::value::{Row, Value};

/// Rows that are read together.
pub(super) const PAGE_ROWS: usize = 4096;

pub(super) fn contains_nulls(table: &Table, name: &str) -> SqlError {
    column_error(state::NOT_NULL_VIOLATION, table, name, "contains null values")
        .table(&table.name)
        .in_schema(table.schema)
        .column(name)
}

pub(super) fn evaluate(expr: &Expr, row: &[Value], environment: &Environment) -> Result<Value> {
    eval(expr, row, Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment })
}

/// A reader of the columns at these places, which it returns in the table's order.
pub(super) fn reader_of(table: &Table, mut places: Vec<usize>) -> Result<RowReader> {
    places.sort_unstable();
    places.dedup();
    RowReader::new(table, &places)
}

impl Schema<'_> {
    /// Returns the environment for a table's rows. One statement may reach tables of several owners.
    pub(super) fn environment_for(&self, table: &Table) -> Environment {
        self.store.0.environment_for(table.id, self.environment)
    }

    /// Evaluates an expression that may need the database.
    pub(super) async fn compute(
        &mut self,
        expr: &Expr,
        row: &[Value],
        environment: &Environment,
    ) -> Result<Value> {
        if expr.needs_database() {
            self.store.0.evaluate(expr, row, environment).await
        } else {
            evaluate(expr, row, environment)
        }
    }

    /// Reads the page that begins at `next`, and advances it. None at the end. It loads the large values of the wanted columns.
    pub(super) async fn next_entries(
        &mut self,
        table: &Table,
        next: &mut Option<Bytes>,
        read_mode: ReadMode,
        is_wanted: impl Fn(u32) -> bool + Send + Sync,
    ) -> Result<Option<Vec<(Bytes, Bytes)>>> {
        let Some(start) = next.take() else { return Ok(None) };
        let (keyspace, read_mode) =
            (table.rows.keyspace.clone(), self.prepare_scan(table, LockMode::Share, read_mode).await?);
        let page = trandb_sql_exec::kv::rows::scan_columns(
            &mut self.store,
            table,
            Range { keyspace, start, end: None, limit: PAGE_ROWS, read_mode },
            &is_wanted,
        )
        .await?;
        spend(page.entries.len() * STEP)?;
        *next = page.next;
        Ok(Some(page.entries))
    }

    /// The same, with decoded rows.
    pub(super) async fn next_rows(
        &mut self,
        table: &Table,
        next: &mut Option<Bytes>,
        read_mode: ReadMode,
    ) -> Result<Option<Vec<StoredRow>>> {
        let Some(entries) = self.next_entries(table, next, read_mode, |id| !table.has_dropped(id)).await?
        else {
            return Ok(None);
        };
        entries.into_iter().map(|(key, value)| read_row(table, key, value)).collect::<Result<_>>().map(Some)
    }

    pub(super) async fn is_empty(&mut self, table: &Table) -> Result<bool> {
        let mut next = Some(Bytes::new());
        while let Some(rows) = self.next_rows(table, &mut next, ReadMode::Checked).await? {
            if !rows.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Stores a table after checking its rows against the constraints that it has gained.
    pub(super) async fn put_checked(&mut self, table: Table) -> Result<()> {
        let before = self.table_copy(table.id)?;
        if !self.defers_scan(&table) {
            self.check_new_rules(&before, &table, ReadMode::Checked).await?;
        }
        self.put_table(table);
        Ok(())
    }

    /// Checks the rows against each valid constraint that `before` lacks, or has as `NOT VALID`.
    pub fn check_new_rules<'f>(
        &'f mut self,
        before: &'f Table,
        table: &'f Table,
        read_mode: ReadMode,
    ) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            if table.is_partitioned() {
                return Ok(());
            }
            let (mut checks, environment) = (Vec::new(), self.environment_for(table));
            for check in table.checks.iter().filter(|check| !check.is_not_valid) {
                if before.checks.iter().all(|old| old.id != check.id || old.is_not_valid) {
                    checks.push((
                        &check.name,
                        of_row(
                            table,
                            &check.expression,
                            Some((Type::Bool, Modifier::NONE)),
                            self.environment,
                        )?,
                    ));
                }
            }
            if !checks.is_empty() || !before.has_not_nulls_of(table) {
                self.check_rows(before, table, &checks, read_mode, &environment).await?;
            }

            for key in table.foreign_keys.iter().filter(|key| !key.is_not_valid) {
                if before.foreign_keys.iter().all(|old| old.id != key.id || old.is_not_valid) {
                    self.check_foreign_key(table, key, read_mode).await?;
                }
            }
            if !before.has_deferrable_keys_of(table) {
                self.check_deferrable_keys(table, read_mode).await?;
            }
            Ok(())
        })
    }

    /// Checks new `NOT NULL` constraints and these conditions in one scan, which decodes only their columns.
    async fn check_rows(
        &mut self,
        before: &Table,
        table: &Table,
        checks: &[(&String, Expr)],
        read_mode: ReadMode,
        environment: &Environment,
    ) -> Result<()> {
        let is_required = |place: &usize| {
            let column = &table.columns[*place];
            column.not_null
                && !column.is_dropped
                && before.column(column.id).is_none_or(|known| !known.not_null)
        };
        let required: Vec<usize> = (0..table.columns.len()).filter(is_required).collect();
        let mut places = required.clone();
        checks.iter().for_each(|(_, check)| check.columns(0, &mut |place| places.push(place)));
        let reader = reader_of(table, places)?;
        let position = |place: usize| reader.places.partition_point(|other| *other < place);
        let checks: Vec<(&String, Expr, bool)> = checks
            .iter()
            .map(|(name, check)| (*name, check.moved(&position), check.needs_database()))
            .collect();
        let required: Vec<(usize, usize)> =
            required.into_iter().map(|place| (place, position(place))).collect();

        let (mut next, mut row) = (Some(Bytes::new()), Row::new());
        while let Some(entries) =
            self.next_entries(table, &mut next, read_mode, |id| reader.reads(id)).await?
        {
            for (key, value) in entries {
                reader.read_into((&key, &value), &value, &mut row)?;
                if let Some((place, _)) = required.iter().find(|(_, position)| row[*position].is_null()) {
                    return Err(contains_nulls(table, &table.columns[*place].name));
                }
                for (name, check, needs_database) in &checks {
                    let result = match needs_database {
                        true => self.compute(check, &row, environment).await?,
                        false => evaluate(check, &row, environment)?,
                    };
                    if matches!(result, Value::Bool(false)) {
                        return Err(violated(table, name));
                    }
                }
            }
        }
        Ok(())
    }
}

fn violated(table: &Table, name: &str) -> SqlError {
    let message =
        format!("check constraint \"{name}\" of relation \"{}\" is violated by some row", table.name);
    SqlError::new(state::CHECK_VIOLATION, message).table(&table.name).in_schema(table.schema).constraint(name)
}

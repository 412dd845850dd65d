//! Checks the existing rows of a table against new constraints.

use super::Schema;
use super::errors::column_error;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use trandb_sql_catalog::catalog::{Column, Table};
use trandb_sql_catalog::store::{Range, Reading};
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_planner::bind::of_row;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::types::{Modifier, Type};
use trandb_sql_types::value::Value;

/// Rows that are read together.
const PAGE_ROWS: usize = 1000;

pub(super) fn contains_nulls(table: &Table, name: &str) -> SqlError {
    column_error(state::NOT_NULL_VIOLATION, table, name, "contains null values")
        .table(&table.name)
        .in_schema(table.schema)
        .column(name)
}

pub(super) fn refuse_null(table: &Table, values: &[Value]) -> Result<()> {
    let is_missing =
        |(column, value): &(&Column, &Value)| column.not_null && value.is_null() && !column.is_dropped;
    table
        .columns
        .iter()
        .zip(values)
        .find(is_missing)
        .map_or(Ok(()), |(column, _)| Err(contains_nulls(table, &column.name)))
}

pub(super) fn evaluate(expr: &Expr, row: &[Value], environment: &Environment) -> Result<Value> {
    eval(expr, row, Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment })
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

    /// Reads the page that begins at `next`, and advances it. None at the end.
    pub(super) async fn next_rows(
        &mut self,
        table: &Table,
        next: &mut Option<Bytes>,
        how: Reading,
    ) -> Result<Option<Vec<StoredRow>>> {
        let Some(start) = next.take() else { return Ok(None) };
        let keyspace = table.rows.keyspace.clone();
        let page = trandb_sql_exec::kv::rows::scan_rows(
            &mut *self.store,
            table,
            Range { keyspace, start, end: None, limit: PAGE_ROWS, how },
        )
        .await?;
        spend(page.entries.len() * STEP)?;
        *next = page.next;
        page.entries
            .into_iter()
            .map(|(key, value)| read_row(table, key, value))
            .collect::<Result<_>>()
            .map(Some)
    }

    pub(super) async fn is_empty(&mut self, table: &Table) -> Result<bool> {
        let mut next = Some(Bytes::new());
        while let Some(rows) = self.next_rows(table, &mut next, Reading::Checked).await? {
            if !rows.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Stores a table after checking its rows against the constraints that it has gained.
    pub(super) async fn put_checked(&mut self, table: Table) -> Result<()> {
        let before = self.table_copy(table.id)?;
        // A statement that adds a column need not conflict with writers: the rows that they add meanwhile are checked after the commit.
        let adds_column = self
            .environment
            .catalog
            .table(table.id)
            .is_some_and(|old| old.columns.len() < table.columns.len());
        self.check_new_rules(&before, &table, if adds_column { Reading::Snapshot } else { Reading::Checked })
            .await?;
        self.put_table(table);
        Ok(())
    }

    /// Checks the rows against each valid constraint that `before` lacks, or has as `NOT VALID`.
    pub fn check_new_rules<'f>(
        &'f mut self,
        before: &'f Table,
        table: &'f Table,
        how: Reading,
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
            let mut next = (!checks.is_empty() || !before.has_not_nulls_of(table)).then(Bytes::new);
            while let Some(rows) = self.next_rows(table, &mut next, how).await? {
                for row in rows {
                    self.check_row(table, &checks, &row.values, &environment).await?;
                }
            }

            for key in table.foreign_keys.iter().filter(|key| !key.is_not_valid) {
                if before.foreign_keys.iter().all(|old| old.id != key.id || old.is_not_valid) {
                    self.check_foreign_key(table, key, how).await?;
                }
            }
            if !before.has_deferrable_keys_of(table) {
                self.check_deferrable_keys(table, how).await?;
            }
            Ok(())
        })
    }

    async fn check_row(
        &mut self,
        table: &Table,
        checks: &[(&String, Expr)],
        row: &[Value],
        environment: &Environment,
    ) -> Result<()> {
        refuse_null(table, row)?;
        for (name, check) in checks {
            if self.compute(check, row, environment).await? == Value::Bool(false) {
                let message = format!(
                    "check constraint \"{name}\" of relation \"{}\" is violated by some row",
                    table.name
                );
                return Err(SqlError::new(state::CHECK_VIOLATION, message)
                    .table(&table.name)
                    .in_schema(table.schema)
                    .constraint(*name));
            }
        }
        Ok(())
    }
}

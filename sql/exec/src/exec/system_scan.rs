//! Reads system tables. A statement computes each table once, and indexes the OID columns that it looks rows up by: the catalog
//! queries of drivers run a subquery for every type or column.

use super::{Exec, Outer};
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::catalog::SystemTable;
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Comparison, Row, Value};

/// The rows of a system table.
pub(super) struct SystemRows {
    rows: Vec<Row>,
    /// By column: each OID with the position of its row.
    indexes: BTreeMap<usize, BTreeSet<(i64, usize)>>,
}

impl SystemRows {
    async fn compute(table: &SystemTable, exec: &mut Exec<'_>) -> Result<Self> {
        exec.store.0.require_own_session()?;
        let mut rows = match Box::pin(super::chunks::view_rows(table, exec)).await? {
            Some(rows) => rows,
            None => crate::system::rows_of(table, exec.environment, &*exec.database).await?,
        };
        if table.name == "pg_sequences" {
            exec.sequences.fill_last_values(&mut rows, exec.environment, &*exec.database).await?;
        }
        rows.iter_mut().for_each(|row| row.push(Value::Int(table.id.into())));
        Ok(Self { rows, indexes: BTreeMap::new() })
    }

    /// Returns the rows that have one of these OIDs in a column, in their order.
    fn find(&mut self, column: usize, ids: &[i64]) -> Vec<Row> {
        let entries = self
            .rows
            .iter()
            .enumerate()
            .filter_map(|(position, row)| Some((row[column].as_int()?, position)));
        let index = self.indexes.entry(column).or_insert_with(|| entries.collect());
        let found = ids.iter().flat_map(|&id| index.range((id, 0)..=(id, usize::MAX)));
        let positions: BTreeSet<usize> = found.map(|(_, position)| *position).collect();
        positions.into_iter().map(|position| self.rows[position].clone()).collect()
    }
}

/// A scan that has not begun. It may skip rows that the operators above it would discard.
pub(super) struct SystemScan<'p> {
    table: &'p SystemTable,
    /// The condition of the filter above it.
    pub(super) condition: Option<&'p Expr>,
    /// A column, and the OIDs that a join above it can match.
    pub(super) join_keys: Option<(usize, Vec<i64>)>,
}

/// Strips a cast between OID types, which keeps the value.
fn uncast(expr: &Expr) -> &Expr {
    match &expr.kind {
        Kind::Cast { expr: inner, .. } if expr.ty.is_object_number() && inner.ty.is_object_number() => inner,
        _ => expr,
    }
}

/// Returns the OID column that a condition compares with a value from outside of the row, and that value.
fn equality(condition: &Expr) -> Option<(usize, &Expr)> {
    let Kind::Compare { op: Comparison::Equal, left, right } = &condition.kind else { return None };
    [(uncast(left), uncast(right)), (uncast(right), uncast(left))].into_iter().find_map(|(column, value)| {
        let is_outside =
            matches!(value.kind, Kind::Const(_) | Kind::Param(_) | Kind::Column { level: 1.., .. });
        Some((column.as_column().filter(|_| is_outside && column.ty.is_object_number())?, value))
    })
}

impl<'p> SystemScan<'p> {
    pub(super) fn new(table: &'p SystemTable) -> Self {
        Self { table, condition: None, join_keys: None }
    }

    pub(super) async fn rows(&mut self, outer: &Outer, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
        let mut keys = self.join_keys.take();
        let equalities = Expr::conjuncts_of(self.condition).into_iter().filter_map(equality);
        if let Some((column, value)) = equalities.min_by_key(|(_, value)| value.as_const().is_some()) {
            keys = Some((column, Vec::from_iter(exec.value(value, &[], outer)?.as_int())));
        }

        let mut table = match exec.system_rows.remove(&self.table.id) {
            Some(known) => known,
            None => SystemRows::compute(self.table, exec).await?,
        };
        let rows = match keys {
            Some((column, ids)) => table.find(column, &ids),
            None => table.rows.clone(),
        };
        exec.system_rows.insert(self.table.id, table);
        Ok(rows)
    }
}

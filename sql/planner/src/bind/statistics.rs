//! Binds the keys of extended statistics.

use super::of_row;
use trandb_sql_catalog::definitions::{ObjectId, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::error::Result;

/// The keys of a statistics object for the rows of its table, or of a partition. Empty if the object or a column no longer exists.
pub fn statistics_keys(table: &Table, object: ObjectId, environment: &Environment) -> Result<Vec<Expr>> {
    let Some((owner, object)) = environment.catalog.statistics_object(object) else { return Ok(Vec::new()) };
    let column = |id: &u32| {
        let column = table.column_named(&owner.column(*id)?.name)?;
        Some(Expr::column(table.place(column.id)?, column.ty(), column.modifier()))
    };
    let Some(columns) = object.columns.iter().map(column).collect::<Option<Vec<_>>>() else {
        return Ok(Vec::new());
    };
    let expressions = object.expressions.iter().map(|text| of_row(table, text, None, environment));
    columns.into_iter().map(Ok).chain(expressions).collect()
}

/// See [`Scan::statistics_keys`](trandb_sql_expr::plan::Scan::statistics_keys).
pub(super) fn keys_for_scan(table: &Table, environment: &Environment) -> Vec<Vec<Expr>> {
    let all = table.statistics.iter().flat_map(|statistics| &statistics.extended);
    // An estimate must not fail a query: a detached partition may have lost the columns of an expression.
    all.map(|data| statistics_keys(table, data.object, environment).unwrap_or_default()).collect()
}

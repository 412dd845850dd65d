//! The chunks of a continuous aggregate. Each holds the buckets that start within one chunk interval of the underlying hypertable.
//!
//! Dropping one leaves the aggregate's state as it is: its buckets stay valid, so a refresh does not bring them back.

use super::hypertable;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Hypertable, ObjectId, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::time::bucket_grid::Buckets;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::DAY;

/// A hypertable, or a continuous aggregate described as one. Such a description must not be stored.
pub(super) fn chunked_relation(id: ObjectId, environment: &Environment) -> Result<Arc<Table>> {
    as_hypertable(id, &environment.catalog).map_or_else(|| hypertable(id, environment), Ok)
}

fn as_hypertable(id: ObjectId, catalog: &Catalog) -> Option<Arc<Table>> {
    let table = catalog.table(id).filter(|_| !catalog.is_foreign(id))?;
    let time_column = table.continuous.as_ref()?.bucket_column;
    let sources =
        std::iter::successors(Some(table), |table| catalog.table(table.continuous.as_ref()?.source));
    let root = sources.last()?.hypertable.clone()?;
    let hypertable = Some(Box::new(Hypertable { time_column, compression: None, ..*root }));
    Some(Arc::new(Table { hypertable, ..Table::clone(table) }))
}

/// Moves the bound `older_than` back to the start of its bucket, so that no bucket which extends beyond it is dropped.
pub(super) fn whole_buckets_end(table: &Table, end: i64) -> Result<i64> {
    let Some(continuous) = &table.continuous else { return Ok(end) };
    let unit = if table.time_type() == Type::Date { DAY } else { 1 };
    Ok(Buckets::new(&continuous.grid)?.first(end.saturating_mul(unit)).div_euclid(unit))
}

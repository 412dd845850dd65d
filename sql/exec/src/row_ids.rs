//! The hidden IDs of the rows of hypertables without a primary key. They are consecutive on each node, so they compress well.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use trandb_sql_catalog::definitions::Table;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::value::Value;

/// Counts up from a random 128-bit number.
#[derive(Debug, Default)]
pub struct RowIds {
    first: OnceLock<u128>,
    used: AtomicU64,
}

impl RowIds {
    /// Gives a row a new ID, if its table needs one.
    pub fn assign(&self, table: &Table, row: &mut [Value], environment: &Environment) {
        if table.hypertable.is_some()
            && !table.has_primary_key()
            && let Some(place) = table.rows.columns.last().and_then(|part| table.place(part.column))
        {
            row[place] = Value::Uuid(Arc::new(self.allocate(environment)));
        }
    }

    /// The next ID. Change records use them too.
    pub fn allocate(&self, environment: &Environment) -> [u8; 16] {
        let random = || u128::from(environment.random());
        let first = self.first.get_or_init(|| random() << 64 | random());
        first.wrapping_add(self.used.fetch_add(1, Ordering::Relaxed).into()).to_be_bytes()
    }
}

//! The hidden IDs of rows without a primary key.
//!
//! An ID is random, among those in a partition that its transaction writes anyway. The IDs of a hypertable follow its time column in the
//! key. They are consecutive on each node, so they compress well.

use crate::kv::SqlTransaction;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use trandb_sql_catalog::definitions::{IndexMethod, Table};
use trandb_sql_catalog::encoding::KeyBuilder;
use trandb_sql_catalog::store::KEY_TRIES_MAX;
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

/// Replaces the random ID of a new row by one that adds no partition to its transaction.
pub(crate) fn place_beside_writes(table: &Table, row: &mut [Value], transaction: &mut SqlTransaction) {
    let ([column], false) = (&table.rows.columns[..], table.has_primary_key()) else { return };
    let Some(place) = table.place(column.column).filter(|place| table.columns[*place].is_hidden) else {
        return;
    };
    let Value::Uuid(random) = &row[place] else { return };
    let first_entry = || {
        let index = table.indexes.iter().find(|index| index.options.method == IndexMethod::Btree)?;
        let (column, mut key) = (index.columns.first()?, KeyBuilder::default());
        key.push(&row[table.place(column.column)?], table.part(column));
        Some((index.keyspace.clone(), key.finish()))
    };
    let Some(is_beside) = transaction.keys_beside_writes(&table.rows.keyspace, first_entry) else { return };

    let (first, part, mut key) = (u128::from_be_bytes(**random), table.part(column), KeyBuilder::default());
    let mut ids =
        (0..KEY_TRIES_MAX).map(|step| Value::Uuid(Arc::new((first ^ u128::from(step)).to_be_bytes())));
    let found = ids.find(|id| {
        key.clear();
        key.push(id, part);
        is_beside(key.as_bytes())
    });
    if let Some(id) = found {
        row[place] = id;
    }
}

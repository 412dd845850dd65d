//! When a holder of memory spills, and its error if it cannot.

use super::Database;
use trandb_memory::{Charge, Exhausted};
use trandb_sql_types::error::{SqlError, state};

/// A holder spills at the latest when it uses this fraction of the node's memory, most of which is a cache.
const NODE_SHARE: u64 = 8;

/// The size from which a holder with this limit spills. Half of its limit is left for what cannot be spilled.
pub fn spill_bytes(memory_max: usize, charge: &Charge, database: &dyn Database) -> usize {
    let share = database.memory_limit().map_or(u64::MAX, |limit| limit / NODE_SHARE);
    (share.min(memory_max as u64 / 2) as usize).min(charge.spill_bytes())
}

/// The error of a holder that its account refuses.
pub fn out_of_memory(exhausted: Exhausted) -> SqlError {
    SqlError::new(state::OUT_OF_MEMORY, "out of memory")
        .detail(format!("The session holds too much memory: {exhausted}."))
        .hint("The view trandb_memory shows what holds it.")
}

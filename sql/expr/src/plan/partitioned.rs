//! A scan of a partitioned table whose partitions are not chosen yet.

use super::Plan;
use crate::functions::Environment;
use std::sync::{Arc, OnceLock};
use trandb_sql_catalog::definitions::Table;
use trandb_sql_types::error::Result;

/// Binds the scans of some descendants of a table.
type Expand = fn(&Arc<Table>, &[&Arc<Table>], &Environment) -> Result<Plan>;

/// The optimizer replaces it by scans of the partitions that can satisfy its filter, so the others are never planned.
#[derive(Debug, Clone)]
pub struct PartitionedScan {
    pub table: Arc<Table>,
    /// The binder's function, which the optimizer cannot import.
    expand: Expand,
    all: OnceLock<Plan>,
}

impl PartitionedScan {
    pub fn new(table: Arc<Table>, expand: Expand) -> Self {
        Self { table, expand, all: OnceLock::new() }
    }

    /// The table's columns, `tableoid`, the row's key in its partition, and its version.
    pub(super) fn width(&self) -> usize {
        self.table.columns.len() + 3
    }

    /// The plan that reads these partitions.
    pub fn of_members(&self, members: &[&Arc<Table>], environment: &Environment) -> Result<Plan> {
        (self.expand)(&self.table, members, environment)
    }

    /// The plan that reads all partitions, for a statement that was not optimized.
    pub fn of_all(&self, environment: &Environment) -> Result<&Plan> {
        if let Some(plan) = self.all.get() {
            return Ok(plan);
        }
        let plan = self.of_members(&environment.catalog.members(self.table.id), environment)?;
        Ok(self.all.get_or_init(|| plan))
    }
}

impl PartialEq for PartitionedScan {
    fn eq(&self, other: &Self) -> bool {
        self.table == other.table
    }
}

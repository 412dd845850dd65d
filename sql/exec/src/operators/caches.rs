//! The results that a statement computes once and uses repeatedly. Short statements have none.

use super::spill::Shared;
use super::{lookup, subplan, system_scan, volatile_cte};
use crate::lazy::Lazy;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_expr::eval::Slot;

/// See the [module](self).
pub struct Caches {
    /// The results of uncorrelated subqueries and stable functions.
    pub(super) slots: BTreeMap<usize, Slot>,
    /// The slots of the functions.
    pub(super) function_slots: Vec<usize>,
    pub(super) sets: BTreeMap<usize, Arc<subplan::Found>>,
    pub(super) named: BTreeMap<usize, Shared>,
    pub(super) volatile_ctes: BTreeMap<usize, volatile_cte::VolatileCte>,
    pub(super) system_rows: BTreeMap<ObjectId, system_scan::SystemRows>,
    /// The results of repeated scans, by the address of their plan.
    pub(super) lookups: BTreeMap<usize, lookup::Known>,
}

impl Caches {
    const EMPTY: Self = Self {
        slots: BTreeMap::new(),
        function_slots: Vec::new(),
        sets: BTreeMap::new(),
        named: BTreeMap::new(),
        volatile_ctes: BTreeMap::new(),
        system_rows: BTreeMap::new(),
        lookups: BTreeMap::new(),
    };
}

impl Default for Caches {
    fn default() -> Self {
        Self::EMPTY
    }
}

impl Deref for Lazy<Caches> {
    type Target = Caches;

    #[inline]
    fn deref(&self) -> &Caches {
        self.created().unwrap_or(const { &Caches::EMPTY })
    }
}

//! Finds the candidates of a spatial join in an R-tree of its right rows.

use super::region_of;
use crate::operators::{Exec, Outer};
use trandb_sql_catalog::index::spatial::RTree;
use trandb_sql_expr::plan::{SpatialCondition, SpatialJoinKey};
use trandb_sql_types::value::{Row, Value};

pub(in crate::operators) struct JoinTree {
    tree: RTree,
    left: SpatialCondition,
}

impl JoinTree {
    pub(in crate::operators) fn new(
        key: SpatialJoinKey,
        rights: &[Row],
        outer: &Outer,
        exec: &Exec<'_>,
    ) -> Self {
        Self {
            tree: RTree::new(rights.iter().map(|row| region_of(&key.right, row, outer, exec))),
            left: key.left,
        }
    }

    /// The positions of the right rows that may match.
    pub(in crate::operators) fn candidates(
        &self,
        left: &[Value],
        outer: &Outer,
        exec: &Exec<'_>,
    ) -> Vec<usize> {
        self.tree.overlapping(&region_of(&self.left, left, outer, exec))
    }
}

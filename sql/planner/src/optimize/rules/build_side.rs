//! Exchanges the inputs of a join whose right side, from which a hash table or an R-tree is built, is much the larger one.

use super::outer_joins::exchange_sides;
use crate::optimize::Context;
use trandb_sql_expr::plan::{JoinKind, Lookup, Plan};

/// The number of rows below which the size of a hash table does not matter.
const ROWS_MIN: f64 = 1000.0;

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    plan.visit_up(&mut |node| {
        let Plan::Join(join) = node else { return };
        let kind = match join.kind {
            JoinKind::Inner => JoinKind::Inner,
            JoinKind::Left => JoinKind::Right,
            _ => return,
        };
        let rows = |plan| context.estimator.estimate(plan).rows;
        let is_hashed = (join.is_spatial || !join.keys.is_empty())
            && !join.lookup.as_ref().is_some_and(|lookup| lookup.is_preferred);
        if is_hashed && rows(&join.right) > ROWS_MIN.max(2.0 * rows(&join.left)) {
            let lookup = join.lookup.take().filter(|lookup| lookup.access.spatial.is_none());
            let lookup = lookup.map(|lookup| Lookup { is_of_left: true, ..lookup });
            *node = exchange_sides(join, kind, |exchanged| exchanged.lookup = lookup);
        }
    });
}

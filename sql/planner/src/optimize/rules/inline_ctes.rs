//! Replaces the only reference to a CTE by its query, so that other rules see through it, and removes unused CTEs.
//!
//! A CTE stays if it is `MATERIALIZED` or volatile, or if it would run more than once.

use crate::optimize::Context;
use std::sync::Arc;
use trandb_sql_expr::plan::Plan;

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    plan.visit_up(&mut |node| {
        let Plan::With { id, rows, input, is_materialized, .. } = node else { return };
        if rows.is_volatile() || context.outside.iter().any(|expr| expr.cte_references(*id) > 0) {
            return;
        }
        let is_inlined = match input.cte_references(*id) {
            0 => true,
            1 => !*is_materialized && input.inline_cte(*id, Arc::make_mut(rows)),
            _ => false,
        };
        if is_inlined {
            *node = input.take();
        }
    });
}

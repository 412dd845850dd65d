//! Gives each scan the cheapest access path to the rows that pass its filter.

use crate::optimize::Context;
use crate::optimize::access::Paths;
use trandb_sql_expr::plan::Plan;

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    plan.visit_up(&mut |node| match node {
        Plan::Scan(scan) => {
            let paths = Paths::new(scan, context.estimator);
            let best = paths.best();
            (scan.estimate, scan.access) = (Some(paths.filtered(&best)), best.access);
        }
        // A subquery that locks rows stays in a filter. It still runs only once, so its rows can be keys.
        Plan::Filter { input, condition } if condition.needs_database() => {
            let Plan::Scan(scan) = &mut **input else { return };
            let mut whole = scan.clone();
            whole.filter =
                trandb_sql_expr::plan::Expr::all(scan.filter.iter().chain([&*condition]).cloned().collect());
            let paths = Paths::new(&whole, context.estimator);
            let best = paths.best();
            (scan.estimate, scan.access) = (Some(paths.filtered(&best)), best.access);
        }
        _ => {}
    });
}

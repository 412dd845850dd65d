//! Security barriers. A [`Plan::Limit`] without a count or an offset keeps the expressions above it from seeing the rows that its input
//! discards. Row security and `security_barrier` views rely on that.

use super::predicate::{is_row_independent, strip_casts};
use trandb_sql_expr::plan::{Expr, Kind, Plan, Test};

/// Whether an expression can neither fail nor have an effect because of the row that it is evaluated for.
pub(super) fn is_leakproof(expr: &Expr) -> bool {
    // Even an expression without columns would reveal a row if it failed only when the conjuncts before it pass.
    let expr = strip_casts(expr.uncollated());
    match &expr.kind {
        Kind::Const(_) | Kind::Param(_) | Kind::Column { .. } => true,
        Kind::Compare { left, right, .. }
        | Kind::Same(left, right)
        | Kind::Quantified { test: Test::Compare(_), left, right, .. } => {
            is_leakproof(left) && is_leakproof(right)
        }
        Kind::And(parts) | Kind::Or(parts) | Kind::Row(parts) => parts.iter().all(is_leakproof),
        Kind::Not(inner) | Kind::IsNull(inner) | Kind::Is(inner, _) => is_leakproof(inner),
        Kind::In { expr, list } => is_leakproof(expr) && list.iter().all(is_leakproof),
        Kind::Call { args, .. } => args.is_empty() && is_row_independent(expr),
        _ => false,
    }
}

/// Whether a plan discards rows only in the filter of one scan. No rule after `push_predicates` moves an expression into such a filter.
pub(super) fn is_filtered_scan(plan: &Plan) -> bool {
    match plan {
        Plan::Scan(scan) => !scan.filter.as_ref().is_some_and(Expr::needs_database),
        Plan::Project { input, .. } => is_filtered_scan(input),
        _ => false,
    }
}

//! Keeps predicates that may fail behind a volatile one, where PostgreSQL evaluates them in that order.
//!
//! PostgreSQL sorts the conditions of a scan by cost, and keeps the written order of equal ones.

use super::barrier::is_leakproof;
use super::predicate::{extent, is_pushable, is_row_independent};
use trandb_sql_expr::plan::{Expr, Kind, Plan, SubplanKind};

/// The default `COST` of a user-defined function.
const ROUTINE_COST: usize = 100;

/// PostgreSQL's cost of an expression, in operators.
fn cost(expr: &Expr) -> usize {
    let mut cost = 0;
    expr.any(&mut |part| {
        cost += match &part.kind {
            Kind::Call { .. } | Kind::Compare { .. } => 1,
            Kind::Cast { expr, .. } => match (expr.ty.is_text(), part.ty.is_text()) {
                (true, true) => 0,
                (false, false) => 1,
                // An output function, and an input function.
                _ => 2,
            },
            Kind::Subplan(subplan) if matches!(subplan.what, SubplanKind::Sequence { .. }) => 1,
            Kind::Subplan(_) => ROUTINE_COST,
            _ => 0,
        };
        false
    });
    cost
}

/// Whether a predicate compares a value that it computes from the row. Only an index on that expression could serve it.
fn compares_computed(predicate: &Expr) -> bool {
    let is_computed = |side: &Expr| !is_leakproof(side) && !is_row_independent(side);
    matches!(&predicate.kind, Kind::Compare { left, right, .. } if is_computed(left) || is_computed(right))
}

fn is_scan_without_expression_index(plan: &Plan) -> bool {
    match plan {
        Plan::Scan(scan) => scan.computed.is_empty(),
        Plan::Project { input, exprs } => {
            exprs.iter().all(is_leakproof) && is_scan_without_expression_index(input)
        }
        _ => false,
    }
}

/// Removes the conjuncts of a filter on `input` that must follow its only volatile one. Those that may fail keep their order.
pub(super) fn take_guarded(conjuncts: &mut Vec<Expr>, input: &Plan) -> Vec<Expr> {
    let mut pinned = conjuncts.iter().enumerate().filter(|(_, conjunct)| !is_pushable(conjunct));
    let (Some((position, guard)), None) = (pinned.next(), pinned.next()) else { return Vec::new() };
    if !guard.is_volatile() || !is_scan_without_expression_index(input) {
        return Vec::new();
    }

    let (rank, reads_row) = ((cost(guard), position), extent(guard).is_some());
    let mut guarded = Vec::new();
    for at in (0..conjuncts.len()).rev() {
        let conjunct = &conjuncts[at];
        if at == position || is_leakproof(conjunct) {
            continue;
        }
        // An earlier conjunct may itself protect the volatile one from a row.
        if (at < position && reads_row) || (cost(conjunct), at) < rank || !compares_computed(conjunct) {
            break;
        }
        guarded.push(conjuncts.remove(at));
    }
    guarded.reverse();
    guarded
}

//! Moves a CTE with `FOR UPDATE` to its only reader, so that it locks no more rows than that one fetches.

use std::collections::BTreeSet;
use trandb_sql_expr::plan::{Expr, Kind, Plan};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::Value;

/// Returns false, and changes nothing, if the CTE may be read more than once. `outside` are the expressions of the statement
/// besides its plan.
pub(super) fn stream(cte: usize, rows: &Plan, plan: &mut Plan, outside: &mut [&mut Expr]) -> bool {
    // A locking clause skips the rows that its statement has changed already.
    if !rows.locks_rows() || !rows.changes().is_empty() || !plan.changes().is_empty() {
        return false;
    }
    // `OFFSET 0` keeps the reader's predicates out of the CTE.
    let skip = Some(Expr::value(Value::Int(0), Type::Int8));
    let fenced = Plan::Limit { input: Box::new(rows.clone()), count: None, skip };
    let is_read_outside = outside.iter().any(|expr| expr.cte_references(cte) > 0);
    if !is_read_outside && plan.cte_references(cte) == 1 && plan.inline_cte(cte, &mut fenced.clone()) {
        return true;
    }
    !rows.reaches(1) && stream_to_subquery(cte, &fenced, plan, outside)
}

/// The same for an uncorrelated subquery. It runs once, although a recheck has a copy of it, because these share their slot.
fn stream_to_subquery(cte: usize, rows: &Plan, plan: &mut Plan, outside: &mut [&mut Expr]) -> bool {
    let mut slots = BTreeSet::new();
    let mut inline = |expr: &Expr, _: usize| {
        let Kind::Subplan(subplan) = &expr.kind else { return None };
        expr.subplan().filter(|query| query.cte_references(cte) == 1 && !query.reaches(1))?;
        let mut inlined = expr.clone();
        inlined.subplan_mut()?.inline_cte(cte, &mut rows.clone()).then(|| {
            slots.insert(subplan.slot);
            inlined
        })
    };
    let mut new_plan = plan.clone();
    let mut new_outside: Vec<Expr> = outside.iter().map(|expr| (**expr).clone()).collect();
    new_plan.replace(0, &mut inline);
    new_outside.iter_mut().for_each(|expr| expr.replace(0, &mut inline));

    let others = new_outside.iter().map(|expr| expr.cte_references(cte)).sum::<usize>();
    if slots.len() != 1 || new_plan.cte_references(cte) + others > 0 {
        return false;
    }
    *plan = new_plan;
    outside.iter_mut().zip(new_outside).for_each(|(expr, new)| **expr = new);
    true
}

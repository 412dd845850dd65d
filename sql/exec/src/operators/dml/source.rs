//! Runs the query that gives an `INSERT` or a `MERGE` its rows. It must not find the new rows, but its volatile functions must.

use crate::operators::{Exec, Operator, Outer};
use trandb_sql_catalog::definitions::Volatility;
use trandb_sql_expr::plan::{Change, Expr, Kind, Plan, RowsCall, RowsSource, SubplanKind};

pub(super) fn has_node(plan: &Plan, is_wanted: &dyn Fn(&Plan) -> bool) -> bool {
    is_wanted(plan) || plan.parts().1.into_iter().any(|(input, _)| has_node(input, is_wanted))
}

fn has_expr(plan: &Plan, is_wanted: fn(&Expr) -> bool) -> bool {
    has_node(plan, &|node| node.parts().0.into_iter().any(|expr| expr.any(&mut |part| is_wanted(part))))
}

fn calls_stable(expr: &Expr) -> bool {
    let Kind::Subplan(subplan) = &expr.kind else { return false };
    matches!(&subplan.what, SubplanKind::Routine(call) if call.routine.volatility == Volatility::Stable)
}

/// Whether it is, or may contain, a call of a function that reads at the statement's snapshot.
fn may_read_snapshot(expr: &Expr) -> bool {
    calls_stable(expr)
        || expr.subplan().is_some()
        || matches!(&expr.kind, Kind::Rows(call) if matches!(call.source, RowsSource::Routine(_)))
}

/// Whether an expression waits for the database, other than for a sequence.
pub(super) fn may_read_tables(expr: &Expr) -> bool {
    expr.any(&mut |part| match &part.kind {
        Kind::Subplan(subplan) => !matches!(subplan.what, SubplanKind::Sequence { .. }),
        Kind::Rows(call) => matches!(call.source, RowsSource::Routine(_)),
        _ => false,
    })
}

/// Whether each row must be written before the next one is computed.
pub(super) fn is_row_by_row(source: &Plan) -> bool {
    !matches!(source, Plan::Values(rows) if rows.len() == 1) && source.calls_volatile_routine()
}

/// Begins a source that [is evaluated row by row](is_row_by_row).
pub(super) fn begin_row_by_row<'p>(change: &Change, source: &'p Plan, exec: &mut Exec<'_>) -> Operator<'p> {
    let is_routine = |(call, _): &(RowsCall, usize)| matches!(call.source, RowsSource::Routine(_));
    let has_set_function =
        |node: &Plan| matches!(node, Plan::Rows { calls, .. } if calls.iter().any(is_routine));
    if change.is_read_by(source) || has_node(source, &has_set_function) || has_expr(source, may_read_snapshot)
    {
        exec.hide_own_writes();
    }

    let mut rows = Operator::new(source, Outer::default());
    rows.evaluate_on_demand(Expr::has_effects);
    rows
}

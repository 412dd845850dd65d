//! Evaluates the subqueries of a select list after an inner join with it, and so only for the rows that match.
//!
//! It applies to queries on system catalogs, which drivers and tools have written for PostgreSQL's plans.

use crate::optimize::Context;
use trandb_sql_expr::plan::{Expr, Join, JoinKind, Plan, pass_through, returns_sets};
use trandb_sql_types::value::Value;

pub(super) fn apply(plan: &mut Plan, _: Context<'_>) {
    plan.visit_up(&mut |node| {
        if let Plan::Join(join) = node
            && let Some(exprs) = postpone(join, true).or_else(|| postpone(join, false))
        {
            *node = node.take().project(exprs);
        }
    });
}

fn reads_only_catalogs(plan: &Plan) -> bool {
    let inputs = plan.parts().1;
    matches!(plan, Plan::System(_))
        || !inputs.is_empty() && inputs.into_iter().all(|(input, _)| reads_only_catalogs(input))
}

/// Lets one side return the inputs of its subqueries instead of their results. Returns the projection that restores the join's columns.
fn postpone(join: &mut Join, is_left: bool) -> Option<Vec<Expr>> {
    let on = join
        .on
        .as_mut()
        .filter(|_| join.kind == JoinKind::Inner && !join.is_lateral && join.keys.is_empty())?;
    let width = join.left_width + join.right_width;
    let (side, side_width, start) = match is_left {
        true => (&mut join.left, &mut join.left_width, 0),
        false => (&mut join.right, &mut join.right_width, join.left_width),
    };
    let Plan::Project { input, exprs } = side else { return None };
    let mut postponed: Vec<usize> = (0..exprs.len()).filter(|at| exprs[*at].needs_database()).collect();
    on.columns(0, &mut |column| postponed.retain(|at| start + at != column));
    if postponed.is_empty()
        || returns_sets(exprs)
        || exprs.iter().any(Expr::is_volatile)
        || !reads_only_catalogs(input)
    {
        return None;
    }

    let (end, added) = (start + exprs.len(), input.width());
    let moved = |column: usize| if column < end { column } else { column + added };
    let mut restored = pass_through((0..width).map(moved));
    for at in postponed {
        let placeholder = Expr::value(Value::Null, exprs[at].ty);
        restored[start + at] = std::mem::replace(&mut exprs[at], placeholder).moved(&|column| end + column);
    }
    exprs.extend(pass_through(0..added));
    *side_width += added;
    *on = on.moved(&moved);
    Some(restored)
}

//! Finds the columns that scans return but nothing evaluates, so that their large values need not be loaded.
//!
//! Locks and changes take whole rows, so `prune_columns` cannot remove these columns.

use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_expr::plan::{Change, ChangeKind, Expr, Join, Plan, Scan, TargetKind};

/// The output columns whose values are used. None: all.
type Used = Option<BTreeSet<usize>>;

fn with<'a>(mut used: Used, exprs: impl IntoIterator<Item = &'a Expr>) -> Used {
    let all = used.as_mut()?;
    exprs.into_iter().for_each(|expr| expr.columns(0, &mut |column| all.extend([column])));
    used
}

pub(super) fn mark_in_query(plan: &mut Plan) {
    if plan.locks_rows() {
        mark(plan, None);
    }
}

/// The executor loads what the table's triggers and constraints need, once it has locked a row.
pub(super) fn mark_in_change(change: &mut Change) {
    if change.target != TargetKind::View && !matches!(change.kind, ChangeKind::Insert { .. }) {
        let used = with(Some(BTreeSet::new()), change.exprs());
        mark(change.source_mut(), used);
    }
}

fn mark(plan: &mut Plan, used: Used) {
    let below = match plan {
        Plan::Scan(scan) => return mark_scan(scan, used),
        Plan::Join(join) => return mark_join(join, used),
        Plan::With { rows, input, .. } => {
            mark(Arc::make_mut(rows), None);
            return mark(input, used);
        }
        Plan::Project { exprs, .. } => {
            let is_used = |column: usize| used.as_ref().is_none_or(|used| used.contains(&column));
            let evaluated = exprs
                .iter()
                .enumerate()
                .filter(|(column, expr)| is_used(*column) || expr.as_column().is_none());
            with(Some(BTreeSet::new()), evaluated.map(|(_, expr)| expr))
        }
        Plan::Filter { .. }
        | Plan::Sort { .. }
        | Plan::Limit { .. }
        | Plan::Lock { .. }
        | Plan::Append { .. } => with(used, plan.parts().0),
        _ => None,
    };
    plan.for_each_input(&mut |input| mark(input, below.clone()));
}

fn mark_scan(scan: &mut Scan, used: Used) {
    let distance = scan.access.nearest().map(|nearest| &nearest.distance);
    let Some(used) = with(used, scan.filter.iter().chain(distance)) else { return scan.unused.clear() };
    let unused = (0..scan.width()).filter(|column| !used.contains(column));
    let columns = unused.filter_map(|column| scan.table.columns.get(scan.ordinal(column)));
    let ids: Vec<u32> = columns
        .filter(|column| column.ty().size() < 0 && !scan.table.is_key_column(column.id))
        .map(|column| column.id)
        .collect();
    scan.unused = ids;
}

fn mark_join(join: &mut Join, used: Used) {
    let width = join.left_width;
    let (mut left, mut right) = (with(used, &join.on).filter(|_| !join.is_lateral), None);
    if let Some(columns) = &mut left {
        right = Some(columns.split_off(&width).into_iter().map(|column| column - width).collect());
    }
    // The keys of a lookup are among those of the join.
    mark(&mut join.left, with(left, join.keys.iter().map(|(key, _)| key)));
    mark(&mut join.right, with(right, join.keys.iter().map(|(_, key)| key)));
}

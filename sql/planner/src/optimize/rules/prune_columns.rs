//! Removes the columns that no consumer uses, so that scans do not decode them and rows stay narrow.

use crate::optimize::Context;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::stored::RowReader;
use trandb_sql_expr::plan::{Expr, Join, Kind, Plan, Scan, pass_through, returns_sets};

/// The output columns that are used. None: all.
type Needed = Option<BTreeSet<usize>>;

/// The former positions of the columns that remain. None: all.
struct Kept(Option<Vec<usize>>);

impl Kept {
    const ALL: Self = Self(None);

    /// The new position of a column that remains.
    fn position(&self, before: usize) -> usize {
        self.0.as_ref().map_or(before, |kept| kept.binary_search(&before).unwrap_or(usize::MAX))
    }

    fn columns(&self, width_before: usize) -> Vec<usize> {
        self.0.clone().unwrap_or_else(|| (0..width_before).collect())
    }

    fn renumber<'a>(&self, exprs: impl IntoIterator<Item = &'a mut Expr>) {
        if self.0.is_some() {
            exprs
                .into_iter()
                .for_each(|expr| expr.replace(0, &mut renumbered(&|column| self.position(column))));
        }
    }
}

pub(super) fn apply(plan: &mut Plan, _: Context<'_>) {
    prune(plan, None);
}

/// Adds the columns that expressions use.
fn with<'a>(needed: &Needed, exprs: impl IntoIterator<Item = &'a Expr>) -> Needed {
    let mut all = needed.clone()?;
    exprs.into_iter().for_each(|expr| expr.columns(0, &mut |column| all.extend([column])));
    Some(all)
}

fn used_by<'a>(exprs: impl IntoIterator<Item = &'a Expr>) -> Needed {
    with(&Some(BTreeSet::new()), exprs)
}

fn renumbered<'a>(to: &'a dyn Fn(usize) -> usize) -> impl FnMut(&Expr, usize) -> Option<Expr> + 'a {
    |expr, depth| match expr.kind {
        Kind::Column { level, index } if level == depth => {
            Some(Expr { kind: Kind::Column { level, index: to(index) }, ..*expr })
        }
        _ => None,
    }
}

fn prune(plan: &mut Plan, needed: Needed) -> Kept {
    match plan {
        Plan::Scan(scan) => prune_scan(scan, &needed),
        Plan::Join(join) => prune_join(join, &needed),
        Plan::Project { exprs, .. } => {
            let needed = needed.filter(|_| !returns_sets(exprs));
            let is_kept = |column: &usize| {
                needed.as_ref().is_none_or(|needed| needed.contains(column)) || exprs[*column].is_volatile()
            };
            let kept: Vec<usize> = (0..exprs.len()).filter(is_kept).collect();
            if kept.len() < exprs.len() {
                *exprs = kept.iter().map(|column| exprs[*column].clone()).collect();
            }
            let used = used_by(&*exprs);
            prune_input(plan, used);
            Kept(needed.map(|_| kept))
        }
        Plan::Filter { .. } | Plan::Sort { .. } | Plan::Limit { .. } | Plan::Distinct { .. } => {
            let used = with(&needed, plan.parts().0);
            prune_input(plan, used)
        }
        Plan::Aggregate(_) | Plan::Set { .. } => {
            let used = used_by(plan.parts().0);
            prune_input(plan, used);
            Kept::ALL
        }
        Plan::Window { input, calls } => {
            let (width, count) = (input.width(), calls.len());
            let below = needed.map(|needed| needed.range(..width).copied().collect());
            let used = with(&below, plan.parts().0);
            Kept(prune_input(plan, used).0.map(|kept| kept.into_iter().chain(width..width + count).collect()))
        }
        Plan::Traverse(traversal) => {
            traversal.tables.iter_mut().for_each(|table| drop(prune(table, None)));
            let added = traversal.input.width()..traversal.width();
            let below = needed.map(|needed| needed.range(..added.start).copied().collect());
            let used = with(&below, plan.parts().0);
            Kept(prune_input(plan, used).0.map(|kept| kept.into_iter().chain(added).collect()))
        }
        Plan::With { rows, input, .. } => {
            prune(Arc::make_mut(rows), None);
            prune(input, needed)
        }
        // Both branches must return the same columns.
        Plan::Append { .. } if let Some(columns) = &needed => {
            plan.for_each_input(&mut |input| {
                let kept = prune(input, needed.clone());
                *input =
                    input.take().project(pass_through(columns.iter().map(|column| kept.position(*column))));
            });
            Kept(Some(columns.iter().copied().collect()))
        }
        _ => {
            plan.for_each_input(&mut |input| drop(prune(input, None)));
            Kept::ALL
        }
    }
}

/// Prunes the only input of a node, and renumbers the node's expressions.
fn prune_input(plan: &mut Plan, needed: Needed) -> Kept {
    let kept = plan.inputs_mut().next().map_or(Kept::ALL, |(input, _)| prune(input, needed));
    kept.renumber(plan.exprs_mut());
    kept
}

fn prune_scan(scan: &mut Scan, needed: &Needed) -> Kept {
    let merge_key = scan.order.and(scan.table.compression()).and(scan.table.time_place());
    let needed = &needed.as_ref().map(|needed| needed.iter().copied().chain(merge_key).collect());
    let distance =
        scan.access.spatial.as_mut().and_then(|search| Some(&mut search.nearest.as_mut()?.distance));
    let Some(ordinals) = with(needed, scan.filter.iter().chain(distance.as_deref())).map(Vec::from_iter)
    else {
        return Kept::ALL;
    };
    // A default that cannot be read fails the scan instead.
    let Ok(reader) = RowReader::new(&scan.table, &ordinals) else { return Kept::ALL };
    scan.reader = Some(Arc::new(reader));
    let kept = Kept(Some(ordinals));
    kept.renumber(scan.filter.iter_mut().chain(distance));
    kept
}

fn prune_join(join: &mut Join, needed: &Needed) -> Kept {
    let (width, right_width) = (join.left_width, join.right_width);
    let needed = match join.kind.returns_right() {
        true => needed.clone(),
        false => needed.clone().or_else(|| Some((0..width).collect())),
    };
    let (mut left, mut right) = (with(&needed, &join.on), None);
    if let Some(columns) = &mut left {
        right = Some(columns.split_off(&width).into_iter().map(|column| column - width).collect());
        if join.is_lateral {
            join.right.columns(1, &mut |column| columns.extend([column]));
        }
    }
    // The keys of a lookup are among those of the join.
    let left = prune(&mut join.left, with(&left, join.keys.iter().map(|(key, _)| key)));
    let right = prune(&mut join.right, with(&right, join.keys.iter().map(|(_, key)| key)));

    let (left_columns, right_columns) = (left.columns(width), right.columns(right_width));
    (join.left_width, join.right_width) = (left_columns.len(), right_columns.len());
    let to = |column: usize| match column.checked_sub(width) {
        None => left.position(column),
        Some(column) => left_columns.len().saturating_add(right.position(column)),
    };
    join.on.iter_mut().for_each(|on| on.replace(0, &mut renumbered(&to)));
    left.renumber(join.keys.iter_mut().map(|(key, _)| key));
    right.renumber(join.keys.iter_mut().map(|(_, key)| key));
    if let Some(lookup) = &mut join.lookup {
        if lookup.is_of_left { &right } else { &left }.renumber(lookup.access.exprs_mut());
    }
    if join.is_lateral {
        join.right.replace(1, &mut renumbered(&|column| left.position(column)));
    }
    let returned =
        right_columns.into_iter().filter(|_| join.kind.returns_right()).map(|column| width + column);
    Kept(Some(left_columns.into_iter().chain(returned).collect()))
}

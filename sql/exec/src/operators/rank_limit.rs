//! Recognizes sorts of which only the first rows of each group are used, so that partition leaders can drop the others.

use super::pushdown::portable;
use super::{Exec, Outer};
use trandb_sql_expr::plan::{Expr, Kind, SortKey, WindowCall, WindowFunction};
use trandb_sql_expr::pushdown::{RankLimit, Ranking};
use trandb_sql_types::value::Comparison;

/// An upper bound that a filter sets on a column.
#[derive(Clone, Copy)]
pub(super) struct Bound<'p> {
    pub(super) column: usize,
    value: &'p Expr,
    is_strict: bool,
}

/// The upper bounds in a filter that are known before its first row.
pub(super) fn bounds_of(condition: &Expr) -> impl Iterator<Item = Bound<'_>> {
    Expr::conjuncts_of(Some(condition)).into_iter().filter_map(|conjunct| {
        let Kind::Compare { op, left, right } = &conjunct.kind else { return None };
        let (column, value) = match op {
            Comparison::Equal | Comparison::Less | Comparison::LessOrEqual if left.as_column().is_some() => {
                (left, right)
            }
            Comparison::Equal | Comparison::Greater | Comparison::GreaterOrEqual => (right, left),
            _ => return None,
        };
        let is_known = value.ty.is_integer()
            && value.is_movable()
            && !value.any(&mut |part| matches!(part.kind, Kind::Column { .. }));
        let is_strict = matches!(op, Comparison::Less | Comparison::Greater);
        Some(Bound { column: column.as_column().filter(|_| is_known)?, value, is_strict })
    })
}

/// The rows of a sort that its consumer uses.
pub(super) enum FirstRows<'p> {
    /// Those for which a ranking function is within a bound.
    Ranked(&'p WindowCall, Ranking, Bound<'p>),
    /// The first one for each value of `DISTINCT ON`.
    Distinct(&'p [Expr]),
}

fn ranking_of(call: &WindowCall) -> Option<Ranking> {
    match call.function {
        WindowFunction::RowNumber => Some(Ranking::RowNumber),
        WindowFunction::Rank => Some(Ranking::Rank),
        WindowFunction::DenseRank => Some(Ranking::DenseRank),
        _ => None,
    }
}

impl<'p> FirstRows<'p> {
    /// For a bound on the function at a position. None if another function of the window depends on later rows.
    pub(super) fn of_window(calls: &'p [WindowCall], position: usize, bound: Bound<'p>) -> Option<Self> {
        let call = calls.get(position).filter(|_| calls.iter().all(|call| ranking_of(call).is_some()))?;
        Some(Self::Ranked(call, ranking_of(call)?, bound))
    }

    /// The step for the leaders, if they can evaluate it. `sort` has the keys of the sort.
    pub(super) fn to_limit(&self, sort: &[SortKey], exec: &Exec<'_>) -> Option<RankLimit> {
        let (partition, order, ranking, limit) = match *self {
            Self::Distinct(on) => (on, sort, Ranking::RowNumber, 1),
            Self::Ranked(call, ranking, Bound { value, is_strict, .. }) => {
                let bound = exec.value(value, &[], &Outer::default()).ok()?.as_int()?;
                let limit = usize::try_from(bound.checked_sub(is_strict.into())?).ok()?;
                // The sort may be that of a subquery, whose further keys then number the window's peers.
                let order = if ranking == Ranking::RowNumber { sort } else { &call.order };
                (&call.partition[..], order, ranking, limit)
            }
        };
        let ascending = |expr: &Expr| SortKey { expr: expr.clone(), descending: false, nulls_first: false };
        let keys = partition.iter().map(ascending).chain(order.iter().cloned());
        let keys = keys
            .map(|key| Some(SortKey { expr: portable(&key.expr, exec)?, ..key }))
            .collect::<Option<_>>()?;
        Some(RankLimit { keys, partition_keys: partition.len(), ranking, limit })
    }
}

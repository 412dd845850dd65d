//! Recognizes joins that the partition leaders can run on their own rows.

use crate::operators::pushdown::is_long;
use trandb_sql_catalog::encoding::is_exact;
use trandb_sql_expr::plan::{Expr, Join, JoinKind, Kind, Plan, Scan};
use trandb_sql_types::data_types::{Modifier, Type};

/// The sides of a co-located join. Each is a scan below filters and projections.
pub(super) struct Sides<'p> {
    pub(super) child: &'p Plan,
    pub(super) parent: &'p Plan,
    pub(super) is_parent_left: bool,
}

/// Matches a hash join of two large tables on the whole primary key of one and the first key column of the other.
pub(super) fn sides(join: &Join) -> Option<Sides<'_>> {
    let [(left_key, right_key)] = &join.keys[..] else { return None };
    if join.is_lateral || join.lookup.as_ref().is_some_and(|lookup| lookup.is_preferred) {
        return None;
    }
    let (left, right) = (scan_keyed_by(&join.left, left_key)?, scan_keyed_by(&join.right, right_key)?);
    let [first, second] = [left, right].map(|scan| scan.table.part(&scan.table.rows.columns[0]));
    if first.collator != second.collator || !first.is_exact() {
        return None;
    }
    let is_parent = |scan: &Scan| {
        scan.table.rows.columns.len() == 1 && scan.access.lower.is_none() && scan.access.upper.is_none()
    };
    match join.kind {
        JoinKind::Inner | JoinKind::Left if is_parent(right) => {
            Some(Sides { child: &join.left, parent: &join.right, is_parent_left: false })
        }
        JoinKind::Inner | JoinKind::Right if is_parent(left) => {
            Some(Sides { child: &join.right, parent: &join.left, is_parent_left: true })
        }
        _ => None,
    }
}

/// Returns the scan below a plan if the expression is its first key column, and equal values have equal key bytes.
fn scan_keyed_by<'p>(plan: &'p Plan, key: &Expr) -> Option<&'p Scan> {
    match (&key.kind, plan) {
        (Kind::Cast { expr, .. }, _) if key.modifier == Modifier::NONE && keeps_encoding(expr.ty, key.ty) => {
            scan_keyed_by(plan, expr)
        }
        (Kind::Column { level: 0, .. }, Plan::Filter { input, .. }) => scan_keyed_by(input, key),
        (Kind::Column { level: 0, index }, Plan::Project { input, exprs }) => {
            scan_keyed_by(input, exprs.get(*index)?)
        }
        (Kind::Column { level: 0, index }, Plan::Scan(scan)) => {
            let table = &scan.table;
            let place =
                scan.reader.as_ref().map_or(Some(*index), |reader| reader.places.get(*index).copied())?;
            let first = table.rows.columns.first()?;
            let is_key = table.place(first.column) == Some(place) && !first.descending && is_exact(key.ty);
            (is_key && scan.access.index.is_none() && is_long(scan) && table.statistics.is_some())
                .then_some(scan)
        }
        _ => None,
    }
}

fn keeps_encoding(from: Type, to: Type) -> bool {
    matches!(
        (from, to),
        (Type::Int2, Type::Int4) | (Type::Int2 | Type::Int4, Type::Int8) | (Type::Varchar, Type::Text)
    )
}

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

/// Matches a hash join of two large tables on the whole primary key of one, and as many leading key columns of the other.
pub(super) fn sides(join: &Join) -> Option<Sides<'_>> {
    if join.is_lateral || join.lookup.as_ref().is_some_and(|lookup| lookup.is_preferred) {
        return None;
    }
    let (mut scans, mut positions) = (None, Vec::new());
    for (left_key, right_key) in &join.keys {
        let ((left, position), (right, other)) =
            (key_column(&join.left, left_key)?, key_column(&join.right, right_key)?);
        let [first, second] = [(left, position), (right, other)]
            .map(|(scan, at)| scan.table.part(&scan.table.rows.columns[at]));
        if position != other
            || first.collator != second.collator
            || first.descending != second.descending
            || !first.is_exact()
        {
            return None;
        }
        scans = Some((left, right));
        positions.push(position);
    }
    positions.sort_unstable();
    let (left, right) = scans.filter(|_| positions.iter().copied().eq(0..positions.len()))?;
    let is_parent = |scan: &Scan| {
        scan.table.rows.columns.len() == positions.len()
            && scan.access.lower.is_none()
            && scan.access.upper.is_none()
    };
    match join.kind {
        JoinKind::Inner | JoinKind::Left | JoinKind::Semi | JoinKind::Anti if is_parent(right) => {
            Some(Sides { child: &join.left, parent: &join.right, is_parent_left: false })
        }
        JoinKind::Inner | JoinKind::Right if is_parent(left) => {
            Some(Sides { child: &join.right, parent: &join.left, is_parent_left: true })
        }
        _ => None,
    }
}

/// Whether rows of a plan with equal values of an expression have the same token.
pub(super) fn is_token(plan: &Plan, expr: &Expr) -> bool {
    key_column(plan, expr).is_some_and(|(scan, position)| {
        position == 0 && scan.table.part(&scan.table.rows.columns[0]).is_exact()
    })
}

/// Returns the scan below a plan and a position in its key, if the expression is that column, and equal values have equal key bytes.
fn key_column<'p>(plan: &'p Plan, key: &Expr) -> Option<(&'p Scan, usize)> {
    match (&key.kind, plan) {
        (Kind::Cast { expr, .. }, _) if key.modifier == Modifier::NONE && keeps_encoding(expr.ty, key.ty) => {
            key_column(plan, expr)
        }
        (Kind::Column { level: 0, .. }, Plan::Filter { input, .. }) => key_column(input, key),
        (Kind::Column { level: 0, index }, Plan::Project { input, exprs }) => {
            key_column(input, exprs.get(*index)?)
        }
        (Kind::Column { level: 0, index }, Plan::Scan(scan)) => {
            let table = &scan.table;
            let place =
                scan.reader.as_ref().map_or(Some(*index), |reader| reader.places.get(*index).copied())?;
            let position =
                table.rows.columns.iter().position(|column| table.place(column.column) == Some(place))?;
            let is_key = !table.rows.columns[0].descending && is_exact(key.ty);
            (is_key && scan.access.index.is_none() && is_long(scan) && table.statistics.is_some())
                .then_some((scan, position))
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

//! Recognizes joins that the partition leaders can run on their own rows.

use crate::operators::pushdown::{driving_scan, is_long};
use trandb_sql_catalog::encoding::{Part, is_exact};
use trandb_sql_expr::plan::{Expr, Join, JoinKind, Kind, Plan, Scan};
use trandb_sql_types::data_types::{Modifier, Type};

/// Fewer rows are broadcast instead of looked up.
const LOOKUP_ROWS_MIN: f64 = 2000.0;

/// Up to this many are broadcast too, unless the scan has less than eight rows for each.
const BROADCAST_ROWS_MAX: f64 = 20_000.0;

/// The sides of a co-located merge join. Each is a scan below filters and projections.
pub(super) struct Sides<'p> {
    pub(super) child: &'p Plan,
    pub(super) parent: &'p Plan,
    pub(super) is_parent_left: bool,
}

/// Matches a hash join of two large tables on the whole primary key of one, and as many leading key columns of the other.
pub(super) fn sides(join: &Join) -> Option<Sides<'_>> {
    sides_as(join, join.kind)
}

/// Matches an outer join that returns each parent, with all its children or with NULLs. Also returns how to look up these children.
pub(super) fn outer_parent(join: &Join) -> Option<(Sides<'_>, LookupKeys<'_>)> {
    let is_parent_left = match join.kind {
        JoinKind::Left => true,
        JoinKind::Right => false,
        _ => return None,
    };
    let sides = sides_as(join, JoinKind::Inner)?;
    // The children are read twice, and their filters must agree.
    if sides.is_parent_left != is_parent_left || join.on.is_some() || sides.child.is_volatile() {
        return None;
    }
    Some((sides, equalities(join, !is_parent_left, true)?))
}

fn sides_as(join: &Join, kind: JoinKind) -> Option<Sides<'_>> {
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
    match kind {
        JoinKind::Inner | JoinKind::Left | JoinKind::Semi | JoinKind::Anti if is_parent(right) => {
            Some(Sides { child: &join.left, parent: &join.right, is_parent_left: false })
        }
        JoinKind::Inner | JoinKind::Right if is_parent(left) => {
            Some(Sides { child: &join.right, parent: &join.left, is_parent_left: true })
        }
        _ => None,
    }
}

/// The equalities of a join by lookup, beginning with those on the key of the table that is looked up.
pub(super) struct LookupKeys<'p> {
    pub(super) looked_up: &'p Plan,
    /// An expression on the scanned rows, and a column of the others.
    pub(super) pairs: Vec<(&'p Expr, usize)>,
    pub(super) parts: Vec<Part>,
}

/// Matches a hash join on leading key columns of a large table, of which the first is the token of the other side's rows. Either these
/// are its whole key, or it is a semi or anti join with the children of the left rows.
pub(super) fn lookup_keys(join: &Join, looks_up_left: bool) -> Option<LookupKeys<'_>> {
    if join.is_lateral
        || join.kind.preserves_right()
        || looks_up_left && join.kind != JoinKind::Inner
        || join.lookup.as_ref().is_some_and(|by| by.is_preferred)
    {
        return None;
    }
    let rows = |plan| Some(driving_scan(plan)?.estimate.map_or(0.0, |estimate| estimate.rows));
    let (left, right) = (rows(&join.left)?, rows(&join.right)?);
    let (scanned, looked_up) = if looks_up_left { (right, left) } else { (left, right) };
    if looked_up < LOOKUP_ROWS_MIN.max(BROADCAST_ROWS_MAX.min(scanned / 8.0))
        || looks_up_left && scanned < looked_up
    {
        return None;
    }
    equalities(join, looks_up_left, matches!(join.kind, JoinKind::Semi | JoinKind::Anti))
}

/// If the lookup `only_filters`, it needs no more than one match of each row.
fn equalities(join: &Join, looks_up_left: bool, only_filters: bool) -> Option<LookupKeys<'_>> {
    let (scanned, looked_up) =
        if looks_up_left { (&join.right, &join.left) } else { (&join.left, &join.right) };
    let mut rest = Vec::from_iter(
        join.keys.iter().map(|(left, right)| if looks_up_left { (right, left) } else { (left, right) }),
    );
    let (scan, other) = (driving_scan(scanned)?, driving_scan(looked_up)?);

    let (mut pairs, mut parts) = (Vec::new(), Vec::new());
    for (position, column) in other.table.rows.columns.iter().enumerate() {
        let part = other.table.part(column);
        let is_key = |(own, key): &(&Expr, &Expr)| {
            key_column(looked_up, key).is_some_and(|(_, found)| found == position)
                && (own.ty == key.ty || own.ty.is_integer() && key.ty.is_integer())
                && part.collator.is_none()
        };
        let Some(found) = rest.iter().position(is_key) else { break };
        pairs.push(rest.remove(found));
        parts.push(part);
    }

    let finds_children = || {
        let is_own_key = |(position, (own, _)): (usize, &(&Expr, &Expr))| {
            key_column(scanned, own).is_some_and(|(_, found)| found == position)
        };
        only_filters
            && join.on.is_none()
            && rest.is_empty()
            && scan.table.rows.columns.len() == parts.len()
            && pairs.iter().enumerate().all(is_own_key)
            && scan.table.part(&scan.table.rows.columns[0]).collator.is_none()
    };
    let is_match = has_token(scanned, pairs.first()?.0)
        && scan.first_page.is_none()
        && other.access.lower.is_none()
        && other.access.upper.is_none()
        && (other.table.rows.columns.len() == parts.len() || finds_children());
    let pairs = pairs.into_iter().chain(rest).map(|(own, key)| Some((own, without_cast(key).as_column()?)));
    is_match.then(|| Some(LookupKeys { looked_up, pairs: pairs.collect::<Option<_>>()?, parts }))?
}

/// Whether an expression is the first key column of a plan's driving scan, or is joined with that.
fn has_token(plan: &Plan, expr: &Expr) -> bool {
    let Some(column) = without_cast(expr).as_column() else { return false };
    match plan {
        Plan::Filter { input, .. } => has_token(input, expr),
        Plan::Project { input, exprs } => exprs.get(column).is_some_and(|expr| has_token(input, expr)),
        Plan::Join(join) => match column.checked_sub(join.left_width) {
            None => has_token(&join.left, expr),
            Some(column) => join.keys.iter().any(|(left, right)| {
                without_cast(right).as_column() == Some(column) && has_token(&join.left, left)
            }),
        },
        _ => is_token(plan, expr),
    }
}

/// The operand of a cast that leaves the bytes of a key unchanged.
fn without_cast(key: &Expr) -> &Expr {
    match &key.kind {
        Kind::Cast { expr, .. } if key.modifier == Modifier::NONE && keeps_encoding(expr.ty, key.ty) => {
            without_cast(expr)
        }
        _ => key,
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
    let key = without_cast(key);
    match (&key.kind, plan) {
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

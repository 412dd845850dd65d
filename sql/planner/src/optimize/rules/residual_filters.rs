//! Removes from the filter of a scan the lists and index predicates that its access path guarantees, and moves subqueries above it, so
//! that the rest can be pushed down to the partitions. A predicate that may fail stays behind a subquery that guards it.

use crate::optimize::Context;
use crate::optimize::access::index_predicate;
use crate::optimize::barrier::is_leakproof;
use crate::optimize::restriction::{Keys, restrictions};
use crate::optimize::search::search;
use trandb_sql_catalog::definitions::routines::Language;
use trandb_sql_catalog::encoding::is_exact;
use trandb_sql_expr::plan::{Expr, KeyValues, Kind, Plan, Scan, SubplanKind};
use trandb_sql_types::data_types::Type;

pub(super) fn apply(plan: &mut Plan, _: Context<'_>) {
    reduce(plan);
}

fn reduce(plan: &mut Plan) {
    match plan {
        // The fast path of UPDATE and DELETE needs a bare scan.
        Plan::Scan(scan) if scan.reads_one_key() => {}
        // It may fall back to the whole table, and must not compute the distance of a row that the filter hides.
        Plan::Scan(scan) if scan.access.nearest().is_some() => {}
        Plan::Scan(scan) => {
            let mut predicates: Vec<Expr> =
                scan.filter.take().into_iter().flat_map(Expr::conjuncts).collect();
            predicates.retain(|predicate| !is_guaranteed(scan, predicate));
            let subqueries = extract_subqueries(&mut predicates);
            scan.filter = Expr::all(predicates);
            *plan = plan.take().filter(subqueries);
        }
        // The scan of a lookup has two access paths, so it keeps its whole filter.
        Plan::Join(join) if let Some(lookup) = &join.lookup => {
            reduce(if lookup.is_of_left { &mut join.right } else { &mut join.left });
        }
        _ => plan.for_each_input(&mut reduce),
    }
}

/// Removes the predicates that wait for the database, and those that must be evaluated after them.
fn extract_subqueries(predicates: &mut Vec<Expr>) -> Vec<Expr> {
    let (mut follows_constant, mut follows_guard) = (false, false);
    let mut is_extracted = |predicate: &Expr| {
        if !predicate.needs_database() {
            return follows_constant && !is_leakproof(predicate)
                || follows_guard && converts_or_divides(predicate);
        }
        // The executor pushes a filter down once its uncorrelated subqueries have run, so the written order costs nothing.
        follows_constant |=
            !predicate.any(&mut |part| matches!(&part.kind, Kind::Subplan(subplan) if subplan.is_correlated));
        follows_guard |= !predicate.any(&mut is_expensive);
        true
    };
    predicates.extract_if(.., |predicate| is_extracted(predicate)).collect()
}

/// Whether PostgreSQL would evaluate it after ordinary predicates: it neither hashes nor inlines it.
fn is_expensive(expr: &Expr) -> bool {
    let Kind::Subplan(subplan) = &expr.kind else { return false };
    match &subplan.what {
        SubplanKind::Routine(call) => call.routine.language == Language::PlPgSql,
        _ => expr.subplan().is_none_or(|plan| plan.reaches(1)),
    }
}

/// Whether a predicate fails for ordinary data unless it is guarded.
fn converts_or_divides(predicate: &Expr) -> bool {
    predicate.any(&mut |part| match &part.kind {
        Kind::Cast { expr, .. } => (expr.ty.is_text() || expr.ty == Type::Jsonb) && !part.ty.is_text(),
        Kind::Call { function, args } => matches!(function.name, "/" | "%") && args[1].as_const().is_none(),
        _ => false,
    })
}

fn is_guaranteed(scan: &Scan, predicate: &Expr) -> bool {
    let (access, index) = (&scan.access, scan.access.index_of(&scan.table));
    // For these, the executor may read more rows than the path names.
    let is_dynamic = access.exprs().into_iter().any(|expr| expr.reaches(1) || expr.needs_database());
    if is_dynamic || scan.table.compression().is_some() || !access.union.is_empty() {
        return false;
    }
    if let [first, others @ ..] = &access.searches[..] {
        let is_exact = others.is_empty()
            && first.operand.as_const().is_some_and(|operand| first.operator.is_exact(operand));
        return is_exact && search(scan, index, predicate).as_ref() == Some(first);
    }
    let is_list = |(values, part): (&KeyValues, &trandb_sql_catalog::definitions::IndexColumn)| {
        values.is_many()
            && restrictions(scan, predicate).any(|restriction| {
                scan.table.place(part.column) == Some(restriction.column)
                    && restriction.fits(scan.table.part(part).collator)
                    && is_exact(scan.table.columns[restriction.column].ty())
                    && matches!(&restriction.keys, Keys::Values(same) if same == values)
            })
    };
    Expr::conjuncts_of(index_predicate(scan, index)).contains(&predicate)
        || access.prefix.iter().zip(&index.columns).any(is_list)
}

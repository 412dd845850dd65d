//! Removes from the filter of a scan the lists and index predicates that its access path guarantees, and moves subqueries above it, so
//! that the rest can be pushed down to the partitions.

use crate::optimize::Context;
use crate::optimize::access::index_predicate;
use crate::optimize::restriction::{Keys, restrictions};
use crate::optimize::search::search;
use trandb_sql_catalog::encoding::is_exact;
use trandb_sql_expr::plan::{Expr, KeyValues, Plan, Scan};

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
            let subqueries = predicates.extract_if(.., |predicate| predicate.needs_database()).collect();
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
    let is_list = |(values, part): (&KeyValues, &trandb_sql_catalog::catalog::IndexColumn)| {
        values.is_many()
            && restrictions(scan, predicate).any(|restriction| {
                scan.table.place(part.column) == Some(restriction.column)
                    && is_exact(scan.table.columns[restriction.column].ty())
                    && matches!(&restriction.keys, Keys::Values(same) if same == values)
            })
    };
    Expr::conjuncts_of(index_predicate(scan, index)).contains(&predicate)
        || access.prefix.iter().zip(&index.columns).any(is_list)
}

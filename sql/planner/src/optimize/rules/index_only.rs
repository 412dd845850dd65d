//! Skips fetching the rows of a scan if the entries of its index hold all columns that it returns.

use crate::optimize::Context;
use trandb_sql_catalog::index::{EntryReader, PointReader};
use trandb_sql_expr::plan::{Access, KeyValues, Plan, Scan};

pub(super) fn apply(plan: &mut Plan, _: Context<'_>) {
    plan.visit_up(&mut |node| match node {
        Plan::Scan(scan) => scan.access.is_index_only = covers(&scan.access, scan),
        Plan::Join(join) => {
            if let Some(lookup) = &mut join.lookup
                && let Plan::Scan(scan) = if lookup.is_of_left { &join.left } else { &join.right }
            {
                lookup.access.is_index_only = covers(&lookup.access, scan);
            }
        }
        _ => {}
    });
}

fn covers(access: &Access, scan: &Scan) -> bool {
    // The executor reads the table instead of the index if a subquery returns many keys.
    let is_fixed = access.union.is_empty()
        && !access.prefix.iter().any(|values| matches!(values, KeyValues::Subquery(_)));
    let reader = scan.reader.as_ref().filter(|_| access.index.is_some() && is_fixed);
    let index = access.index_of(&scan.table);
    reader.is_some_and(|reader| match access.spatial {
        Some(_) => PointReader::new(&scan.table, index, &reader.places).is_some(),
        None => EntryReader::new(&scan.table, index, &reader.places).is_some(),
    })
}

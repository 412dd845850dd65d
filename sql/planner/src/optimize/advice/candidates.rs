//! Derives candidates for automatic indexes from the filters, joins and orderings of an optimized plan.

use super::{COLUMNS_MAX, each_node};
use crate::optimize::estimate::table_column;
use crate::optimize::predicate::strip_casts;
use crate::optimize::restriction::{Keys, restrictions};
use std::collections::BTreeSet;
use trandb_sql_catalog::advisor::{Candidate, is_eligible, is_indexable};
use trandb_sql_catalog::definitions::auto_index::{Key, KeyColumn};
use trandb_sql_expr::plan::{AggregateKind, Expr, Kind, Plan, Scan, SortKey};

/// Each candidate costs one run of the optimizer. Beyond this number, the widest are left out.
const CANDIDATES_MAX: usize = 16;

/// A column's ordinal, and whether it is descending.
type Part = (usize, bool);

/// The candidates of a plan, the narrowest first.
pub fn candidates(plan: &Plan) -> Vec<Candidate> {
    let mut found = Found::default();
    each_node(plan, &mut |node| match node {
        Plan::Scan(scan) => found.for_filter(scan),
        Plan::Join(join) => {
            found.for_join(&join.left, join.keys.iter().map(|(left, _)| left));
            found.for_join(&join.right, join.keys.iter().map(|(_, right)| right));
        }
        Plan::Sort { input, keys, .. } => found.for_order(input, keys),
        Plan::Aggregate(grouping) if grouping.groups.is_empty() => {
            let extremes = grouping
                .aggregates
                .iter()
                .filter(|aggregate| matches!(aggregate.kind, AggregateKind::Min | AggregateKind::Max));
            for arg in extremes.flat_map(|aggregate| &aggregate.args) {
                found.for_order(&grouping.input, &[SortKey::ascending(arg.clone())]);
            }
        }
        _ => {}
    });
    let mut all = Vec::from_iter(found.0);
    all.sort_by_key(|candidate| candidate.key.len());
    all.truncate(CANDIDATES_MAX);
    all
}

/// The scan and the ordinal of the column that an expression over a plan's rows repeats.
fn origin<'p>(plan: &'p Plan, expr: &Expr) -> Option<(&'p Scan, usize)> {
    origin_at(plan, strip_casts(expr.uncollated()).as_column()?)
}

fn origin_at(plan: &Plan, column: usize) -> Option<(&Scan, usize)> {
    match plan {
        Plan::Scan(scan) => Some((scan, scan.ordinal(column))),
        Plan::Filter { input, .. } | Plan::Lock { input, .. } | Plan::Limit { input, count: None, .. } => {
            origin_at(input, column)
        }
        Plan::Project { input, exprs } => origin(input, exprs.get(column)?),
        Plan::Join(join) if column < join.left_width => origin_at(&join.left, column),
        Plan::Join(join) => origin_at(&join.right, column - join.left_width),
        _ => None,
    }
}

/// The columns that a condition restricts.
#[derive(Default)]
struct Restricted {
    /// The one with the most distinct values first, which spreads the entries over the partitions.
    equal: Vec<Part>,
    /// A row comparison has several columns.
    ranges: BTreeSet<Vec<Part>>,
}

impl Restricted {
    fn by(scan: &Scan, condition: Option<&Expr>) -> Self {
        let mut found = Self::default();
        for restriction in
            Expr::conjuncts_of(condition).into_iter().flat_map(|predicate| restrictions(scan, predicate))
        {
            let part = (restriction.column, false);
            match restriction.keys {
                _ if !is_indexable(&scan.table, &scan.table.columns[part.0])
                    || found.equal.contains(&part) => {}
                _ if !restriction.fits(scan.table.columns[part.0].collator) => {}
                Keys::Values(_) => found.equal.push(part),
                Keys::Range { further, .. } => {
                    found.ranges.insert(
                        std::iter::once(part)
                            .chain(further.iter().map(|(column, _)| (*column, false)))
                            .collect(),
                    );
                }
                Keys::NotNull => found.ranges.extend([vec![part]]),
            }
        }
        let distinct = |(ordinal, _): &Part| table_column(&scan.table, *ordinal).distinct;
        found.equal.sort_by(|left, right| distinct(right).total_cmp(&distinct(left)));
        found
    }

    /// The equalities, as far as they leave room for one more column, and then `rest`.
    fn followed_by(&self, rest: &[Part]) -> Vec<Part> {
        self.equal.iter().take(COLUMNS_MAX - 1).chain(rest).copied().collect()
    }
}

#[derive(Default)]
struct Found(BTreeSet<Candidate>);

impl Found {
    /// Adds a key and its prefixes, unless the table has them.
    fn add(&mut self, scan: &Scan, parts: &[Part]) {
        let (table, mut key) = (&scan.table, Key::new());
        for &(ordinal, descending) in parts {
            let column = &table.columns[ordinal];
            if key.len() == COLUMNS_MAX || !is_eligible(table) || !is_indexable(table, column) {
                return;
            }
            if key.iter().all(|part| part.column != column.id) {
                key.push(KeyColumn { column: column.id, descending });
                self.0.extend(
                    Some(Candidate { table: table.id, key: key.clone() }).filter(|new| !new.exists_on(table)),
                );
            }
        }
    }

    fn for_filter(&mut self, scan: &Scan) {
        let branches = Expr::conjuncts_of(scan.filter.as_ref()).into_iter().flat_map(|predicate| {
            match &predicate.kind {
                Kind::Or(branches) => &branches[..],
                _ => &[],
            }
        });
        for condition in scan.filter.iter().chain(branches.take(CANDIDATES_MAX)) {
            let restricted = Restricted::by(scan, Some(condition));
            self.add(scan, &restricted.equal);
            restricted.equal.iter().for_each(|part| self.add(scan, &[*part]));
            for range in &restricted.ranges {
                self.add(scan, range);
                self.add(scan, &restricted.followed_by(range));
            }
        }
    }

    fn for_join<'e>(&mut self, side: &Plan, keys: impl Iterator<Item = &'e Expr>) {
        let origins: Vec<_> = keys.filter_map(|key| origin(side, key)).take(CANDIDATES_MAX).collect();
        for &(scan, ordinal) in &origins {
            let others = origins
                .iter()
                .filter(|(other, _)| std::ptr::eq(*other, scan))
                .map(|(_, ordinal)| (*ordinal, false));
            let equal = Restricted::by(scan, scan.filter.as_ref()).equal;
            self.add(scan, &Vec::from_iter([(ordinal, false)].into_iter().chain(others).chain(equal)));
        }
    }

    /// An index can be read backward, so the first sort key counts as ascending.
    fn for_order(&mut self, input: &Plan, keys: &[SortKey]) {
        let Some((scan, _)) = keys.first().and_then(|first| origin(input, &first.expr)) else { return };
        let part = |key: &SortKey| {
            let (_, ordinal) = origin(input, &key.expr).filter(|(other, _)| std::ptr::eq(*other, scan))?;
            Some((ordinal, key.descending != keys[0].descending))
        };
        let order: Vec<Part> = keys.iter().map_while(part).collect();
        self.add(scan, &order);
        self.add(scan, &Restricted::by(scan, scan.filter.as_ref()).followed_by(&order));
    }
}

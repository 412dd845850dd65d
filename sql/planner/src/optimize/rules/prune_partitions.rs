//! Removes the scans of table partitions whose bounds contradict their filter.
//!
//! A scan of a partitioned table is first replaced by scans of the candidates that a search of the bounds returns. Each candidate is then tested
//! against the whole filter.
//!
//! **Caveat:** it compares plain key columns with constants. Parameters count once a statement is planned with their values.

use super::push_predicates::push;
use crate::optimize::Context;
use crate::optimize::restriction::{Keys, Restriction, restrictions};
use std::cmp::Ordering;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, PartitionBound, Partitions, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Expr, KeyValues, Kind, Plan, Scan};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Value, compare};

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    let (catalog, mut has_pruned) = (&context.estimator.environment.catalog, false);
    if !catalog.has_hierarchies() {
        return;
    }
    expand_partitions(plan, true, context.estimator.environment);
    plan.visit_up(&mut |node| match node {
        Plan::Scan(scan) if scan.table.is_partition() && is_excluded(scan, catalog) => {
            (*node, has_pruned) = (node.take().limit(0), true);
        }
        Plan::Append { first, second } if has_pruned && is_empty(first) => *node = second.take(),
        Plan::Append { first, second } if has_pruned && is_empty(second) => *node = first.take(),
        _ => {}
    });
}

/// Replaces each scan of a partitioned table by scans of its partitions: with `prunes`, only of those that the filter above it may need.
pub(in crate::optimize) fn expand_partitions(plan: &mut Plan, prunes: bool, environment: &Environment) {
    let (node, condition) = match &mut *plan {
        Plan::Filter { input, condition } if matches!(**input, Plan::Partitioned(_)) => {
            (&mut **input, Some(&*condition))
        }
        other => (other, None),
    };
    let Plan::Partitioned(scan) = &*node else {
        return node.for_each_input(&mut |input| expand_partitions(input, prunes, environment));
    };
    let (rows, mut members) = (Scan::new(scan.table.clone(), Arc::default()), Vec::new());
    add_candidates(&scan.table, &rows, condition.filter(|_| prunes), &environment.catalog, &mut members);

    // After an error the scan stays, and reports it when it runs.
    if let Ok(expanded) = scan.of_members(&members, environment) {
        *node = expanded;
        push(plan, Vec::new(), environment);
    }
}

/// Adds the descendants of a table that store rows and may satisfy a condition on `rows`, the root's.
fn add_candidates<'a>(
    table: &Table,
    rows: &Scan,
    condition: Option<&Expr>,
    catalog: &'a Catalog,
    members: &mut Vec<&'a Arc<Table>>,
) {
    let (Some(filter), Ok(partitions)) =
        (condition.filter(|_| !table.has_stale_collation()), catalog.partitions(table))
    else {
        return members.extend(catalog.members(table.id));
    };
    let places = table.places_in(&rows.table);
    let key = table.partition_columns().iter().map(|id| places[table.place(*id)?]).collect();
    let mut children = match (Level { scan: rows, partitions: &partitions, child: 0, key }).search(filter) {
        Some(found) => partitions.in_order(found),
        None => partitions.all().collect(),
    };
    // The plan needs a scan, even if the filter excludes it.
    children.extend(partitions.last().filter(|_| children.is_empty()));

    for child in children.into_iter().filter_map(|(child, _)| catalog.table(child.id)) {
        if child.is_partitioned() {
            add_candidates(child, rows, condition, catalog, members)
        } else {
            members.push(child)
        }
    }
}

fn is_empty(plan: &Plan) -> bool {
    match plan {
        Plan::Project { input, .. } | Plan::Filter { input, .. } => is_empty(input),
        Plan::Limit { input, count: Some(count), .. } => {
            matches!(**input, Plan::Scan(_)) && count.as_const() == Some(&Value::Int(0))
        }
        _ => false,
    }
}

fn is_excluded(scan: &Scan, catalog: &Catalog) -> bool {
    let Some(filter) = &scan.filter else { return false };
    let mut next = scan.table.id;
    catalog.ancestors(&scan.table).into_iter().any(|parent| {
        let (child, places) = (std::mem::replace(&mut next, parent.id), parent.places_in(&scan.table));
        let key = parent.partition_columns().iter().map(|id| places[parent.place(*id)?]).collect();
        !parent.has_stale_collation()
            && catalog
                .partitions(parent)
                .is_ok_and(|partitions| Level { scan, partitions: &partitions, child, key }.excludes(filter))
    })
}

/// One of the partitioned tables above a scan.
struct Level<'a> {
    scan: &'a Scan,
    partitions: &'a Partitions,
    /// The partition that is, or contains, the scanned table. A search does not use it.
    child: ObjectId,
    /// The positions of the key's columns in the scanned table. None for an expression.
    key: Vec<Option<usize>>,
}

impl Level<'_> {
    /// The restrictions that compare values as the bounds do.
    fn restrictions<'e>(&self, conjuncts: &[&'e Expr]) -> Vec<Restriction<'e>> {
        let all = conjuncts.iter().flat_map(|conjunct| restrictions(self.scan, conjunct));
        all.filter(|one| one.fits(self.scan.table.columns[one.column].collator)).collect()
    }

    /// The partitions that may have rows which satisfy a condition, in any order. None if it does not restrict the key.
    fn search(&self, condition: &Expr) -> Option<Vec<ObjectId>> {
        let conjuncts = Expr::conjuncts_of(Some(condition));
        let found = self.restrictions(&conjuncts);
        let on = |column: Option<usize>| {
            let meant = found.iter().filter(move |one| Some(one.column) == column);
            meant.map(|one| (&one.keys, self.scan.table.columns[one.column].ty()))
        };
        let listed = |column: &Option<usize>| {
            on(*column).filter_map(|(keys, ty)| values(keys, ty)).min_by_key(Vec::len)
        };
        let holder = |key: &[Value]| self.partitions.find(key).map(|table| table.id);

        let only_value = |column: &Option<usize>| listed(column).filter(|all| all.len() == 1)?.pop();
        if let Some(key) = self.key.iter().map(only_value).collect::<Option<Vec<_>>>() {
            return Some(Vec::from_iter(holder(&key)));
        }
        match listed(&self.key[0]) {
            Some(all) if self.key.len() == 1 => return Some(all.chunks(1).filter_map(holder).collect()),
            Some(all) if !all.iter().any(Value::is_null) => {
                let each = all.iter().map(|value| self.partitions.between(Some(value), Some(value)));
                return each.collect::<Option<Vec<_>>>().map(|each| each.concat());
            }
            _ => {}
        }

        let limit = |wants_lower: bool| {
            on(self.key[0]).find_map(|(keys, ty)| match keys {
                Keys::Range { is_lower, bound, .. } if *is_lower == wants_lower => {
                    constant(&bound.exprs[0], ty).filter(|value| !value.is_null())
                }
                _ => None,
            })
        };
        let by_branches = |conjunct: &&Expr| {
            let Kind::Or(branches) = &conjunct.kind else { return None };
            branches
                .iter()
                .map(|branch| self.search(branch))
                .collect::<Option<Vec<_>>>()
                .map(|each| each.concat())
        };
        conjuncts.iter().find_map(by_branches).or_else(|| match (limit(true), limit(false)) {
            (None, None) => None,
            (lower, upper) => self.partitions.between(lower.as_ref(), upper.as_ref()),
        })
    }

    fn excludes(&self, condition: &Expr) -> bool {
        let conjuncts = Expr::conjuncts_of(Some(condition));
        let found = self.restrictions(&conjuncts);
        let on = |column: Option<usize>| {
            found
                .iter()
                .filter(move |one| Some(one.column) == column)
                .map(|one| (&one.keys, self.scan.table.columns[one.column].ty()))
        };
        let only_value = |column: &Option<usize>| {
            on(*column).find_map(|(keys, ty)| values(keys, ty).filter(|all| all.len() == 1)?.pop())
        };

        self.key.iter().map(only_value).collect::<Option<Vec<_>>>().is_some_and(|key| !self.holds(&key))
            || on(self.key[0]).any(|(keys, ty)| self.excludes_first_column(keys, ty))
            || conjuncts.iter().any(|conjunct| matches!(&conjunct.kind, Kind::Or(branches) if branches.iter().all(|branch| self.excludes(branch))))
    }

    fn holds(&self, key: &[Value]) -> bool {
        self.partitions.find(key).is_some_and(|table| table.id == self.child)
    }

    fn excludes_first_column(&self, keys: &Keys, ty: Type) -> bool {
        if let Keys::Range { is_lower, bound, .. } = keys {
            let is_included = bound.is_included || bound.exprs.len() > 1;
            return constant(&bound.exprs[0], ty)
                .is_some_and(|value| self.excludes_range(&value, *is_lower, is_included));
        }
        let excludes_value = |value: &Value| match self.key.len() {
            1 => !self.holds(std::slice::from_ref(value)),
            _ => self.excludes_range(value, true, true) || self.excludes_range(value, false, true),
        };
        values(keys, ty).is_some_and(|values| values.iter().all(excludes_value))
    }

    /// Whether the partition has no key whose first column is above a lower limit, or below an upper one.
    fn excludes_range(&self, limit: &Value, is_lower: bool, is_included: bool) -> bool {
        let limit = &self.partitions.comparable(0, limit);
        let outside = if is_lower { Ordering::Less } else { Ordering::Greater };
        let is_outside = |order: Ordering| order == outside || order.is_eq() && !is_included;
        match self.partitions.bound_of(self.child).filter(|_| !limit.is_null()) {
            Some(PartitionBound::List(values)) => {
                values.iter().flatten().all(|value| is_outside(compare(value, limit)))
            }
            Some(PartitionBound::Range { to, .. }) if is_lower && to.len() == 1 => {
                to[0].compare(limit).is_le()
            }
            Some(PartitionBound::Range { from, to }) => {
                is_outside(if is_lower { to } else { from }[0].compare(limit))
            }
            _ => false,
        }
    }
}

/// Whether the values of two types compare and hash alike.
fn are_alike(one: Type, other: Type) -> bool {
    one == other
        || one.is_integer() && other.is_integer()
        || [one, other].iter().all(|ty| matches!(ty, Type::Text | Type::Varchar))
}

fn constant(expr: &Expr, ty: Type) -> Option<Value> {
    expr.as_const().filter(|_| are_alike(expr.ty, ty)).cloned()
}

/// Returns all values that a restriction allows, if they are constants.
fn values(keys: &Keys, ty: Type) -> Option<Vec<Value>> {
    match keys {
        Keys::Values(KeyValues::Null) => Some(vec![Value::Null]),
        Keys::Values(list @ (KeyValues::One(_) | KeyValues::List(_))) => {
            list.exprs().iter().map(|expr| constant(expr, ty)).collect()
        }
        Keys::Values(KeyValues::Array(array)) if are_alike(array.ty.element()?, ty) => {
            match array.as_const()? {
                Value::Array(array) => Some(array.elements.clone()),
                _ => None,
            }
        }
        _ => None,
    }
}

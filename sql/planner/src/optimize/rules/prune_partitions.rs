//! Removes the scans of table partitions whose bounds contradict their filter.
//!
//! **Caveat:** it compares plain key columns with constants. Parameters count once a statement is planned with their values.

use crate::optimize::Context;
use crate::optimize::restriction::{Keys, restrictions};
use std::cmp::Ordering;
use trandb_sql_catalog::catalog::{Catalog, ObjectId, PartitionBound, Partitions};
use trandb_sql_expr::plan::{Expr, KeyValues, Kind, Plan, Scan};
use trandb_sql_types::types::Type;
use trandb_sql_types::value::{Value, compare};

pub(super) fn apply(plan: &mut Plan, context: Context<'_>) {
    let (catalog, mut has_pruned) = (&context.estimator.environment.catalog, false);
    plan.visit_up(&mut |node| match node {
        Plan::Scan(scan) if scan.table.is_partition() && is_excluded(scan, catalog) => {
            (*node, has_pruned) = (node.take().limit(0), true);
        }
        Plan::Append { first, second } if has_pruned && is_empty(first) => *node = second.take(),
        Plan::Append { first, second } if has_pruned && is_empty(second) => *node = first.take(),
        _ => {}
    });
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
        catalog
            .partitions(parent)
            .is_ok_and(|partitions| Level { scan, partitions: &partitions, child, key }.excludes(filter))
    })
}

/// One of the partitioned tables above a scan.
struct Level<'a> {
    scan: &'a Scan,
    partitions: &'a Partitions,
    /// The partition that is, or contains, the scanned table.
    child: ObjectId,
    /// The positions of the key's columns in the scanned table. None for an expression.
    key: Vec<Option<usize>>,
}

impl Level<'_> {
    fn excludes(&self, condition: &Expr) -> bool {
        let conjuncts = Expr::conjuncts_of(Some(condition));
        let found: Vec<_> = conjuncts.iter().flat_map(|conjunct| restrictions(self.scan, conjunct)).collect();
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

//! How many rows plans answer, as far as `ANALYZE` and the shape of the plan tell.

use super::{Access, Join, JoinKind, Many, Plan, Scan};
use crate::catalog::{ColumnStatistics, Table};
use crate::effort::{STEP, spend};
use crate::expr::{Comparison, Expr, Kind};
use crate::value::Value;

/// Rows of a table that nobody has looked at. Somebody does as soon as 500 have changed, so it is small or new.
const ROWS: f64 = 5000.0;

/// Rows with one value of an indexed column, where nothing is known of it.
const ROWS_PER_VALUE: f64 = 100.0;

/// The share of rows for which a condition holds that tells nothing.
const SHARE: f64 = 1.0 / 3.0;

/// What is known of a column, and how many different values it has at the most.
#[derive(Clone, Copy)]
pub(super) struct Known<'a> {
    pub(super) statistics: Option<&'a ColumnStatistics>,
    pub(super) distinct: f64,
}

/// The column that an expression is, perhaps as another type.
fn column_of(expr: &Expr) -> Option<usize> {
    match &expr.kind {
        Kind::Column { level: 0, index } => Some(*index),
        Kind::Cast { expr, .. } => column_of(expr),
        _ => None,
    }
}

/// The share of rows for which a condition holds. `known` tells of their columns.
pub(super) fn share<'a>(condition: &Expr, known: &dyn Fn(usize) -> Option<Known<'a>>) -> f64 {
    let share = |expr: &Expr| share(expr, known);
    let equal = |column: Known<'_>, value: &Expr, of: &Expr| match (column.statistics, &value.kind) {
        (Some(statistics), Kind::Const(value)) if !value.is_null() => statistics.equal(Some(value), of.ty),
        (Some(statistics), _) => statistics.equal(None, of.ty),
        (None, _) => 1.0 / column.distinct.max(1.0),
    };
    match &condition.kind {
        Kind::Const(value) => f64::from(u8::from(value.is_true())),
        Kind::And(parts) => parts.iter().map(share).product(),
        Kind::Or(parts) => 1.0 - parts.iter().map(|part| 1.0 - share(part)).product::<f64>(),
        Kind::Not(inner) => 1.0 - share(inner),
        Kind::IsNull(inner) => {
            let statistics = column_of(inner).and_then(known).and_then(|known| known.statistics);
            statistics.map_or(0.01, |statistics| statistics.nulls)
        }
        Kind::Compare { op, left, right } => {
            let sides = (column_of(left).and_then(known), column_of(right).and_then(known));
            let (column, of, op, value) = match sides {
                (Some(left), Some(right)) if *op == Comparison::Equal => {
                    return 1.0 / left.distinct.max(right.distinct).max(1.0);
                }
                (Some(column), None) => (column, left, *op, right),
                (None, Some(column)) => (column, right, op.turned(), left),
                _ => return SHARE,
            };
            match (op, column.statistics, &value.kind) {
                (Comparison::Equal, ..) => equal(column, value, of),
                (Comparison::NotEqual, ..) => 1.0 - equal(column, value, of),
                (op, Some(statistics), Kind::Const(value)) if !value.is_null() => {
                    statistics.compared(op, value, of.ty)
                }
                _ => SHARE,
            }
        }
        Kind::In { expr, list } => match column_of(expr).and_then(known) {
            Some(column) => list.iter().map(|value| equal(column, value, expr)).sum::<f64>().min(1.0),
            None => SHARE,
        },
        _ => SHARE,
    }
}

/// The different values that two columns have which must be equal.
pub(super) type Equal = (f64, f64);

/// The columns of a condition if it says that two of them are equal, and how many values they have. Others are told by their share.
pub(super) fn equal_columns<'a>(
    condition: &Expr,
    known: &dyn Fn(usize) -> Option<Known<'a>>,
) -> Option<(usize, usize, Equal)> {
    let Kind::Compare { op: Comparison::Equal, left, right } = &condition.kind else { return None };
    let (left, right) = (column_of(left)?, column_of(right)?);
    Some((left, right, (known(left)?.distinct, known(right)?.distinct)))
}

/// The share of pairs that are equal in all these columns. Both sides have so many rows.
pub(super) fn share_of_equal(columns: &[Equal], rows: Equal) -> f64 {
    let all = columns.iter().fold((1.0, 1.0), |all, one| (all.0 * one.0, all.1 * one.1));
    let (left, right) = (all.0.min(rows.0), all.1.min(rows.1));
    // Several columns seldom have all combinations of their values. The side with fewer is mostly one that has each once.
    1.0 / if columns.len() > 1 { left.min(right) } else { left.max(right) }.max(1.0)
}

/// What is known of a column of a table.
fn of_table(table: &Table, place: usize) -> Option<Known<'_>> {
    let statistics = table.statistics.as_ref()?.of(table.columns.get(place)?.id)?;
    Some(Known { statistics: Some(statistics), distinct: statistics.distinct })
}

/// The share of a table's rows for which conditions hold; none where nobody has looked at it.
pub(super) fn share_of_table(table: &Table, conditions: &[&Expr]) -> Option<f64> {
    table.statistics.as_ref()?;
    Some(conditions.iter().map(|condition| share(condition, &|place| of_table(table, place))).product())
}

impl Scan {
    fn expected(&self) -> f64 {
        if self.reads_one_key() {
            return 1.0;
        }
        let Some(statistics) = &self.table.statistics else { return self.access.expected(&self.table) };
        let known = |column: usize| {
            let place =
                self.reader.as_ref().map_or(Some(column), |reader| reader.places.get(column).copied());
            of_table(&self.table, place?)
        };
        statistics.rows as f64 * self.filter.as_ref().map_or(1.0, |filter| share(filter, &known))
    }
}

impl Access {
    /// Rows of a table that nobody has looked at.
    fn expected(&self, table: &Table) -> f64 {
        let index = self.index_of(table);
        let columns = self.equal.len() + usize::from(self.many.is_some());
        let per_value = match self.equal.len() {
            _ if index.is_unique && columns == index.columns.len() => 1.0,
            1.. => ROWS_PER_VALUE,
            _ if self.lower.is_some() && self.upper.is_some() => ROWS / 100.0,
            _ if self.many.is_some() => ROWS_PER_VALUE,
            _ => ROWS,
        };
        match &self.many {
            Some(Many::List(list)) => per_value * list.len() as f64,
            Some(Many::Array(_)) => per_value * 10.0,
            None => per_value,
        }
    }
}

impl Join {
    fn expected(&self) -> f64 {
        let (left, right) = (expected_rows(&self.left), expected_rows(&self.right));
        let known = |column: usize| match column.checked_sub(self.left_width) {
            None => column_known(&self.left, column),
            Some(column) => column_known(&self.right, column),
        };
        let pair = |(of_left, of_right): &(Expr, Expr)| {
            (distinct(&self.left, of_left), distinct(&self.right, of_right))
        };
        let equal: Vec<Equal> = self.keys.iter().map(pair).collect();
        let conditions = self.on.clone().map(Expr::conjuncts).unwrap_or_default();
        // Where there are keys, these conditions may be said again.
        let is_said = |condition: &&Expr| !equal.is_empty() && equal_columns(condition, &known).is_some();
        let others: f64 = conditions.iter().filter(|on| !is_said(on)).map(|on| share(on, &known)).product();
        let pairs = match self.is_lateral {
            // The right rows were looked up for the left one.
            true => left * right,
            false if equal.is_empty() => left * right * others,
            false => left * right * others * share_of_equal(&equal, (base(&self.left), base(&self.right))),
        };
        match self.kind {
            JoinKind::Inner => pairs,
            JoinKind::Left => pairs.max(left),
            JoinKind::Right => pairs.max(right),
            JoinKind::Full => pairs.max(left).max(right),
        }
    }
}

/// How many different values an expression has, if it is a column.
fn distinct(plan: &Plan, expr: &Expr) -> f64 {
    column_of(expr).and_then(|column| column_known(plan, column)).map_or(1.0, |known| known.distinct)
}

/// How many rows a plan's table has, without any condition, where it is one.
pub(super) fn base(plan: &Plan) -> f64 {
    match plan {
        Plan::Scan(Scan { table, .. }) => table.statistics.as_ref().map_or(ROWS, |table| table.rows as f64),
        Plan::Filter { input, .. } | Plan::Project { input, .. } => base(input),
        other => expected_rows(other),
    }
}

/// What is known of a column of a plan's rows.
pub(super) fn column_known(plan: &Plan, column: usize) -> Option<Known<'_>> {
    spend(STEP).ok()?;
    match plan {
        Plan::Scan(scan) => {
            let place =
                scan.reader.as_ref().map_or(Some(column), |reader| reader.places.get(column).copied());
            let known = place.and_then(|place| of_table(&scan.table, place));
            Some(known.unwrap_or(Known { statistics: None, distinct: ROWS }))
        }
        Plan::Filter { input, .. }
        | Plan::Sort { input, .. }
        | Plan::Limit { input, .. }
        | Plan::Distinct { input, .. }
        | Plan::Window { input, .. }
        | Plan::Lock { input, .. } => column_known(input, column),
        Plan::Project { input, exprs } => column_known(input, column_of(exprs.get(column)?)?),
        Plan::Join(join) => match column.checked_sub(join.left_width) {
            None => column_known(&join.left, column),
            Some(column) => column_known(&join.right, column),
        },
        Plan::Aggregate(grouping) | Plan::Set { counts: grouping, .. } => {
            column_known(&grouping.input, column_of(grouping.groups.get(column)?)?)
        }
        Plan::Append { first, second } => {
            let distinct = [first, second].map(|plan| match column_known(plan, column) {
                Some(known) => known.distinct,
                None => expected_rows(plan),
            });
            Some(Known { statistics: None, distinct: distinct.iter().sum() })
        }
        _ => None,
    }
}

/// About how many rows a plan answers.
pub(super) fn expected_rows(plan: &Plan) -> f64 {
    // After a refusal the estimate does not matter: the statement ends.
    if spend(STEP).is_err() {
        return 1.0;
    }
    match plan {
        Plan::Nothing => 1.0,
        Plan::Values(rows) => rows.len() as f64,
        Plan::Scan(scan) => scan.expected(),
        Plan::Join(join) => join.expected(),
        Plan::Filter { input, condition } => {
            expected_rows(input) * share(condition, &|column| column_known(input, column))
        }
        Plan::Project { input, .. }
        | Plan::Sort { input, .. }
        | Plan::Distinct { input, .. }
        | Plan::Window { input, .. }
        | Plan::Lock { input, .. }
        | Plan::With { input, .. } => expected_rows(input),
        Plan::Limit { input, count, .. } => match count.as_ref().map(|count| &count.kind) {
            Some(Kind::Const(Value::Int(count))) => expected_rows(input).min(*count as f64),
            _ => expected_rows(input),
        },
        Plan::Aggregate(grouping) | Plan::Set { counts: grouping, .. } => {
            let distinct = |expr: &Expr| {
                let column = column_of(expr).and_then(|column| column_known(&grouping.input, column));
                column.map_or(100.0, |known| known.distinct)
            };
            let groups: f64 = grouping.groups.iter().map(distinct).product();
            groups.min(expected_rows(&grouping.input)).max(1.0)
        }
        Plan::Append { first, second } => expected_rows(first) + expected_rows(second),
        Plan::System(_)
        | Plan::Sequence(_)
        | Plan::Rows { .. }
        | Plan::Named(_)
        | Plan::Change(_)
        | Plan::Recursive { .. } => 1000.0,
    }
}

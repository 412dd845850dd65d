//! The cost model, and estimates of rows and cost for every kind of plan node.

use super::predicate::strip_casts;
use super::restriction::key_column;
use super::selectivity::{ColumnInfo, Selectivity};
use super::{Options, multivariate};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_sql_catalog::definitions::{ObjectId, SystemTable, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Estimate, Expr, Grouping, Join, JoinKind, Kind, Plan, Scan};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::value::Value;

/// Costs, in rows of a vectorized sequential scan.
pub(super) mod cost {
    /// Fetching a row by its key, in a batch.
    pub(in crate::optimize) const FETCH: f64 = 16.0;
    /// Starting to read a key range in one partition.
    pub(in crate::optimize) const RANGE: f64 = 70.0;
    /// A request to this node's own partitions.
    pub(in crate::optimize) const LOCAL_REQUEST: f64 = 20.0;
    /// Starting to read a key range in all partitions.
    pub(in crate::optimize) const FAN_OUT: f64 = 150.0;
    /// A round trip to other nodes.
    pub(in crate::optimize) const ROUND_TRIP: f64 = 500.0;
    /// A millisecond of a round trip to another region.
    pub(in crate::optimize) const MILLISECOND: f64 = 5000.0;
    /// Adding a row to a hash table.
    pub(in crate::optimize) const HASH: f64 = 4.0;
    /// Sorting a row.
    pub(in crate::optimize) const SORT: f64 = 3.0;
    /// Decoding a geometry and computing its distance.
    pub(in crate::optimize) const DISTANCE: f64 = 6.0;
    /// Passing a row through an operator.
    pub(in crate::optimize) const ROW: f64 = 0.5;
}

/// The assumed rows of a table that was never analyzed. `ANALYZE` runs once 500 rows have changed, so it is small or new.
const TABLE_ROWS: f64 = 5000.0;
/// The assumed number of distinct values in one of its columns.
const DISTINCT: f64 = 50.0;
/// The assumed rows of a function or a CTE.
const OTHER_ROWS: f64 = 1000.0;
/// The assumed value of a `LIMIT` that is not a constant.
const LIMIT_ROWS: f64 = 100.0;

/// The rows that a `LIMIT` with an `OFFSET` reads. None: all.
pub(super) fn rows_read_by_limit(count: Option<&Expr>, skip: Option<&Expr>) -> Option<f64> {
    let number = |expr: &Expr| match expr.as_const() {
        Some(value) => value.as_int().map(|number| number.max(0) as f64),
        None => Some(LIMIT_ROWS),
    };
    Some(number(count?)? + skip.and_then(number).unwrap_or(0.0))
}

pub(super) fn table_rows(table: &Table) -> f64 {
    table.statistics.as_ref().map_or(TABLE_ROWS, |statistics| statistics.rows.max(1) as f64)
}

/// Returns the statistics of a table's column.
pub(super) fn table_column(table: &Table, ordinal: usize) -> ColumnInfo<'_> {
    let (id, rows) = (table.columns[ordinal].id, table_rows(table));
    let statistics = table.statistics.as_ref().and_then(|statistics| statistics.of(id));
    let is_unique = || table.all_indexes().any(|index| index.is_unique && index.needs().eq([id]));
    let distinct =
        statistics.map_or_else(|| if is_unique() { rows } else { DISTINCT }, |known| known.distinct);
    ColumnInfo { statistics, distinct, rows }
}

/// Removes the casts that the binder has added, which mostly keep distinct values distinct.
fn operand(expr: &Expr) -> &Expr {
    match &expr.kind {
        Kind::Cast { expr, is_explicit: false } => operand(expr),
        _ if expr.is_collated() => operand(expr.uncollated()),
        _ => strip_casts(expr),
    }
}

/// Returns the statistics of an expression over a scan's rows.
pub(super) fn scan_column<'p>(scan: &'p Scan, expr: &Expr) -> Option<ColumnInfo<'p>> {
    let expr = expr.uncollated();
    if let Some(statistics) = multivariate::of_expression(scan, expr) {
        return Some(ColumnInfo {
            statistics: Some(statistics),
            distinct: statistics.distinct,
            rows: table_rows(&scan.table),
        });
    }
    let ordinal = key_column(scan, expr).or_else(|| key_column(scan, operand(expr)))?;
    Some(table_column(&scan.table, ordinal))
}

/// The measured round-trip time to a keyspace whose leader is in another region; otherwise zero.
pub type Latency = Box<dyn Fn(&str) -> Duration + Send + Sync>;

/// Estimates the plans of one statement.
pub struct Estimator<'a> {
    pub(super) environment: &'a Environment,
    pub(super) options: Options,
    pub(super) latency: Option<Latency>,
    catalog_rows: RefCell<BTreeMap<ObjectId, f64>>,
}

impl<'a> Estimator<'a> {
    pub(super) fn new(environment: &'a Environment, options: Options) -> Self {
        Self { environment, options, latency: None, catalog_rows: RefCell::default() }
    }

    /// The latency of one request to a table's partitions. A measured time is rounded to a power of two, so that jitter changes no plan.
    pub(super) fn round_trip_to(&self, table: &Table) -> f64 {
        let measured = self.latency.as_ref().map_or(Duration::ZERO, |latency| latency(&table.rows.keyspace));
        self.round_trip()
            + measured
                .as_millis()
                .checked_ilog2()
                .map_or(0.0, |bits| f64::from(bits).exp2() * cost::MILLISECOND)
    }

    /// The same within a region.
    fn round_trip(&self) -> f64 {
        if self.options.is_distributed { cost::ROUND_TRIP } else { cost::LOCAL_REQUEST }
    }

    /// The cost of a plan and its subqueries, without the latency that even a lookup in a secondary index has.
    pub fn work(&self, plan: &Plan) -> f64 {
        self.estimate(plan).total + self.subqueries(plan) - 2.0 * self.round_trip()
    }

    /// The cost of running each subquery of a plan once.
    fn subqueries(&self, plan: &Plan) -> f64 {
        let (exprs, inputs) = plan.parts();
        let mut total: f64 = inputs.into_iter().map(|(input, _)| self.subqueries(input)).sum();
        for expr in exprs {
            expr.any(&mut |part| {
                total += part.subplan().map_or(0.0, |plan| self.work(plan).max(0.0));
                false
            });
        }
        total
    }

    /// The selectivity of predicates on the rows of a scan.
    pub(super) fn scan_selectivity(&self, scan: &Scan, predicates: &[&Expr]) -> f64 {
        let simple = Selectivity { environment: self.environment, column: &|expr| scan_column(scan, expr) };
        if scan.statistics_keys.is_empty() {
            simple.of_all(predicates)
        } else {
            multivariate::selectivity(scan, predicates, &simple)
        }
    }

    fn catalog_rows(&self, table: &SystemTable) -> f64 {
        let environment = self.environment;
        let count = || {
            environment.introspection.map_or(1.0, |layer| layer.estimated_rows(table, environment).max(1.0))
        };
        *self.catalog_rows.borrow_mut().entry(table.id).or_insert_with(count)
    }

    /// Returns the statistics of an expression over a plan's rows.
    pub(super) fn column<'p>(&self, plan: &'p Plan, expr: &Expr) -> Option<ColumnInfo<'p>> {
        match plan {
            Plan::Scan(scan) => scan_column(scan, expr),
            _ => self.column_at(plan, operand(expr).as_column()?),
        }
    }

    fn column_at<'p>(&self, plan: &'p Plan, column: usize) -> Option<ColumnInfo<'p>> {
        spend(STEP).ok()?;
        match plan {
            Plan::Scan(scan) => {
                let ordinal = scan.ordinal(column);
                (ordinal < scan.table.columns.len()).then(|| table_column(&scan.table, ordinal))
            }
            Plan::System(table) => {
                let rows = self.catalog_rows(table);
                let is_key = table
                    .columns
                    .get(column)
                    .is_some_and(|(name, _)| *name == "oid" || name.ends_with("name"));
                Some(ColumnInfo { statistics: None, distinct: if is_key { rows } else { rows.sqrt() }, rows })
            }
            Plan::Filter { input, .. }
            | Plan::Sort { input, .. }
            | Plan::Limit { input, .. }
            | Plan::Distinct { input, .. }
            | Plan::With { input, .. }
            | Plan::Lock { input, .. } => self.column_at(input, column),
            Plan::Window { input, .. } if column < input.width() => self.column_at(input, column),
            Plan::Project { input, exprs } => self.column(input, exprs.get(column)?),
            Plan::Join(join) => match column.checked_sub(join.left_width) {
                None => self.column_at(&join.left, column),
                Some(column) => self.column_at(&join.right, column),
            },
            Plan::Aggregate(grouping) | Plan::Set { counts: grouping, .. } => {
                let info = self.column(&grouping.input, grouping.groups.get(column)?)?;
                Some(ColumnInfo { statistics: None, ..info })
            }
            _ => None,
        }
    }

    /// The expected rows and cost of a plan.
    pub fn estimate(&self, plan: &Plan) -> Estimate {
        // After a refusal the estimate does not matter: the statement ends.
        if spend(STEP).is_err() {
            return Estimate::default();
        }
        let source = |rows: f64| Estimate { rows, startup: 0.0, total: rows };
        match plan {
            Plan::Nothing | Plan::Sequence(_) => source(1.0),
            Plan::Values(rows) => source(rows.len() as f64),
            Plan::System(table) => source(self.catalog_rows(table)),
            Plan::Rows { calls, .. } => {
                source(calls.first().and_then(|(call, _)| function_rows(&call.args)).unwrap_or(OTHER_ROWS))
            }
            Plan::Named { .. } | Plan::Recursive { .. } | Plan::Partitioned(_) => source(OTHER_ROWS),
            Plan::Traverse(traversal) => traversal.estimate(self.estimate(&traversal.input)),
            Plan::Change(change) => self.estimate(change.source()),
            Plan::Scan(scan) => scan.estimate.unwrap_or_else(|| {
                let selectivity = self.scan_selectivity(scan, &Expr::conjuncts_of(scan.filter.as_ref()));
                let all = table_rows(&scan.table);
                Estimate { rows: (all * selectivity).max(1.0), ..source(all) }
            }),
            Plan::Join(join) => join.estimate.unwrap_or_else(|| self.join(join)),
            Plan::Filter { input, condition } => {
                let (below, column) = (self.estimate(input), |expr: &Expr| self.column(input, expr));
                let selectivity =
                    Selectivity { environment: self.environment, column: &column }.of(condition);
                below.streaming((below.rows * selectivity).max(1.0), cost::ROW)
            }
            Plan::Project { input, .. } | Plan::Distinct { input, .. } | Plan::Lock { input, .. } => {
                self.estimate(input)
            }
            Plan::Window { input, .. } => {
                let below = self.estimate(input);
                below.streaming(below.rows, cost::ROW)
            }
            Plan::With { rows, input, .. } => {
                let (first, then) = (self.estimate(rows).total, self.estimate(input));
                Estimate { rows: then.rows, startup: first + then.startup, total: first + then.total }
            }
            Plan::Sort { input, limit, presorted, .. } => {
                let below = self.estimate(input);
                match (limit, presorted) {
                    (None, _) => below.blocking(below.rows, cost::SORT),
                    (Some(_), 0) => below.blocking(below.rows, cost::ROW),
                    (Some(_), _) => below.streaming(below.rows, cost::ROW),
                }
            }
            Plan::Limit { input, count, skip } => {
                let below = self.estimate(input);
                let rows =
                    rows_read_by_limit(count.as_ref(), None).map_or(below.rows, |rows| rows.min(below.rows));
                let total = below.cost_of_first(rows_read_by_limit(count.as_ref(), skip.as_ref()));
                Estimate { rows, total, ..below }
            }
            Plan::Aggregate(grouping) | Plan::Set { counts: grouping, .. } => self.aggregate(grouping),
            Plan::Append { first, second } => {
                let (first, second) = (self.estimate(first), self.estimate(second));
                Estimate { rows: first.rows + second.rows, total: first.total + second.total, ..first }
            }
        }
    }

    fn aggregate(&self, grouping: &Grouping) -> Estimate {
        let below = self.estimate(&grouping.input);
        let distinct =
            |expr| self.column(&grouping.input, expr).map_or(2.0 * DISTINCT, |column| column.distinct);
        let (mut independent, mut groups) = (Vec::from_iter(&grouping.groups), 1.0);
        while let Plan::Scan(scan) = &grouping.input
            && let Some(count) = multivariate::take_groups(scan, &mut independent)
        {
            groups *= count;
        }
        let groups: f64 = groups * independent.into_iter().map(distinct).product::<f64>();
        below.blocking(
            groups.min(below.rows).max(1.0),
            if grouping.groups.is_empty() { cost::ROW } else { cost::HASH },
        )
    }

    /// Estimates a join that keeps its place and has no lookups.
    pub(super) fn join(&self, join: &Join) -> Estimate {
        let (left, right) = (self.estimate(&join.left), self.estimate(&join.right));
        let column = |expr: &Expr| {
            let column = operand(expr).as_column()?;
            match column.checked_sub(join.left_width) {
                None => self.column_at(&join.left, column),
                Some(column) => self.column_at(&join.right, column),
            }
        };
        let selectivity = Selectivity { environment: self.environment, column: &column };
        let of_key = |(of_left, of_right): &(Expr, Expr)| {
            let distinct = |plan, expr, rows| self.column(plan, expr).map_or(rows, |column| column.distinct);
            1.0 / distinct(&join.left, of_left, left.rows)
                .max(distinct(&join.right, of_right, right.rows))
                .max(1.0)
        };
        let selectivity = selectivity.of_all(&Expr::conjuncts_of(join.on.as_ref()))
            * join.keys.iter().map(of_key).fold(1.0, f64::min);
        let rows = joined_rows(join.kind, left.rows, right.rows, selectivity);
        match join.is_lateral {
            true => Estimate {
                rows,
                startup: left.startup + right.startup,
                total: left.total + left.rows * right.total,
            },
            false => join_without_lookups(left, right, rows, !join.keys.is_empty()),
        }
    }
}

/// The rows of `unnest` of a known array, or of `generate_series` between constants.
fn function_rows(args: &[Expr]) -> Option<f64> {
    match (args.first()?.as_const()?, args.get(1).map(Expr::as_const)) {
        (Value::Array(array), None) => Some(array.elements.len().max(1) as f64),
        (Value::Int(first), Some(Some(Value::Int(last)))) => Some(last.abs_diff(*first) as f64 + 1.0),
        _ => None,
    }
}

/// The output rows of a join whose condition has this selectivity.
pub(super) fn joined_rows(kind: JoinKind, left: f64, right: f64, selectivity: f64) -> f64 {
    let pairs = left * right * selectivity;
    let matched = 1.0 - (-right * selectivity).exp();
    let rows = match kind {
        JoinKind::Inner => pairs,
        JoinKind::Left => pairs.max(left),
        JoinKind::Right => pairs.max(right),
        JoinKind::Full => pairs.max(left).max(right),
        JoinKind::Semi => left * matched,
        JoinKind::Anti => left * (1.0 - matched).max(0.1),
    };
    rows.clamp(1.0, 1e30)
}

/// The cost of a hash join, which builds on the smaller side, or of a nested loop.
pub(super) fn join_without_lookups(left: Estimate, right: Estimate, rows: f64, has_keys: bool) -> Estimate {
    let work = match has_keys {
        true => left.rows.min(right.rows) * cost::HASH + (left.rows + right.rows) * cost::ROW,
        false => left.rows * right.rows,
    };
    Estimate {
        rows,
        startup: left.startup + right.total,
        total: left.total + right.total + work + rows * cost::ROW,
    }
}

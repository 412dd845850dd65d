//! The optimizer: a list of rules, each of which rewrites a plan into one that returns the same rows.
//!
//! [`rules::LOGICAL`] reshape the plan. Then its subqueries are optimized, and [`rules::PHYSICAL`] choose access paths, join order and
//! join methods by cost. No rule is needed for a correct result, so each can be disabled. See `docs/internals/sql.md`.

mod access;
pub mod advice;
mod barrier;
mod catalog_keys;
mod estimate;
mod guards;
mod join_graph;
mod multivariate;
mod partial_keys;
mod predicate;
pub mod restriction;
mod rules;
mod search;
mod selectivity;
mod spatial;
mod unused_values;

pub use advice::suggested_index;
pub use catalog_keys::{CatalogKey, catalog_column, catalog_key};
pub use estimate::{Estimator, Latency};
pub use partial_keys::guard_partial_keys;
pub(crate) use predicate::implies;
pub(crate) use rules::simplify;

use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Change, ChangeKind, Expr, Kind, Plan, Scan, SubplanKind};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::value::Value;

/// The planner's inputs other than the catalog.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    pub disabled: RuleSet,
    /// Reads may have to cross the network.
    pub is_distributed: bool,
    /// Automatic indexes may be read: the caller checks their [`markers`](trandb_sql_catalog::index::markers) before it runs the plan.
    pub reads_automatic: bool,
}

/// A set of rules, by their positions in the list.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct RuleSet(u32);

impl RuleSet {
    /// Parses a comma-separated list of names, or `all`. None if a name is unknown.
    pub fn parse(list: &str) -> Option<Self> {
        let mut names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
        names.try_fold(Self(0), |set, name| match name {
            "all" => Some(Self(u32::MAX)),
            _ => rule_names().position(|known| known == name).map(|position| Self(set.0 | 1 << position)),
        })
    }
}

/// The names of all rules, in the order in which they run.
pub fn rule_names() -> impl Iterator<Item = &'static str> {
    rules::LOGICAL.iter().chain(rules::PHYSICAL).map(|rule| rule.name)
}

/// How the plan under a rule is used.
#[derive(Clone, Copy)]
struct Context<'a> {
    estimator: &'a Estimator<'a>,
    /// It runs once for each row of an enclosing query.
    is_repeated: bool,
    /// It finds the rows of an `UPDATE` or `DELETE`, which evaluates its `WHERE` clause again for a row that has changed.
    is_rechecked: bool,
    /// The number of rows that its consumer reads, if not all.
    row_goal: Option<f64>,
    /// Its consumer tests only whether it has certain rows, as `EXISTS` and `IN` do.
    ignores_duplicates: bool,
    /// Expressions outside the plan that may refer to its CTEs.
    outside: &'a [&'a Expr],
}

/// Optimizes the plans of one statement.
pub struct Optimizer<'a> {
    estimator: Estimator<'a>,
}

impl<'a> Optimizer<'a> {
    pub fn new(environment: &'a Environment, options: Options) -> Self {
        Self { estimator: Estimator::new(environment, options) }
    }

    /// Lets it weigh requests to other regions by their measured time.
    #[must_use]
    pub fn with_latency(mut self, latency: Option<Latency>) -> Self {
        self.estimator.latency = latency;
        self
    }

    pub fn estimator(&self) -> &Estimator<'a> {
        &self.estimator
    }

    fn context(&self) -> Context<'_> {
        Context {
            estimator: &self.estimator,
            is_repeated: false,
            is_rechecked: false,
            row_goal: None,
            ignores_duplicates: false,
            outside: &[],
        }
    }

    pub fn query(&self, plan: &mut Plan) {
        optimize(plan, self.context());
    }

    pub fn change(&self, change: &mut Change) {
        optimize_change(change, self.context());
    }

    /// Chooses the access path of a scan that the executor has created.
    pub fn scan(&self, scan: &mut Scan) {
        scan.access = access::Paths::new(scan, &self.estimator).without_searches().best().access;
    }
}

/// Replaces parameters by their values, so that the optimizer can use these.
pub fn bind_parameters(plan: &mut Plan, values: &[Value]) {
    plan.replace(0, &mut |expr, _| {
        let Kind::Param(number) = expr.kind else { return None };
        Some(Expr { kind: Kind::Const(values.get(number)?.clone()), ..*expr })
    });
    plan.visit_up(&mut |node| {
        if let Plan::Change(change) = node {
            bind_parameters(change.source_mut(), values);
        }
    });
}

fn optimize(plan: &mut Plan, context: Context<'_>) {
    // A refusal is final: it ends the statement after planning.
    if reserve(4 * size_of::<Plan>()).is_err() {
        return;
    }
    let RuleSet(disabled) = context.estimator.options.disabled;
    for (position, rule) in rules::LOGICAL.iter().chain(rules::PHYSICAL).enumerate() {
        if position == rules::LOGICAL.len() {
            optimize_nested(plan, context);
        }
        if disabled & 1 << position == 0 {
            (rule.apply)(plan, context);
        } else if rule.name == "prune_partitions" {
            rules::expand_partitions(plan, false, context.estimator.environment);
        }
    }
    unused_values::mark_in_query(plan);
}

/// Optimizes the subqueries and the data-modifying CTEs in a plan.
fn optimize_nested(plan: &mut Plan, context: Context<'_>) {
    plan.visit_up(&mut |node| match node {
        Plan::Change(change) => optimize_change(change, context),
        _ => node.exprs_mut().into_iter().for_each(|expr| optimize_subqueries(expr, context)),
    });
}

fn optimize_change(change: &mut Change, context: Context<'_>) {
    let mut source = change.source_mut().take();
    let is_rechecked = matches!(change.kind, ChangeKind::Update { .. } | ChangeKind::Delete { .. });
    optimize(&mut source, Context { is_rechecked, row_goal: None, outside: &change.exprs(), ..context });
    *change.source_mut() = source;
    change.exprs_mut().into_iter().for_each(|expr| optimize_subqueries(expr, context));
    unused_values::mark_in_change(change);
}

fn optimize_subqueries(expr: &mut Expr, context: Context<'_>) {
    expr.for_each_child_mut(&mut |child| optimize_subqueries(child, context));
    let is_exists =
        matches!(&expr.kind, Kind::Subplan(subplan) if matches!(subplan.what, SubplanKind::Exists(_)));
    let is_quantified = matches!(&expr.kind, Kind::Subplan(subplan) if matches!(subplan.what, SubplanKind::Quantified { .. }));
    let context = Context { ignores_duplicates: is_exists || is_quantified, ..context };
    if let Some(plan) = expr.subplan_mut() {
        let (is_repeated, row_goal) = (plan.reaches(1), is_exists.then_some(1.0));
        optimize(plan, Context { is_repeated, is_rechecked: false, row_goal, outside: &[], ..context });
    }
}

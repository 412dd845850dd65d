//! Binds and optimizes statements.
//!
//! A statement with parameters has a generic plan, which is cached. If that is expensive, each execution optimizes the statement again
//! with the values of its parameters: they may allow a partial index, a prefix of `LIKE`, or a narrow range.

pub mod automatic_indexes;
pub mod demand;
pub(crate) mod explain_options;
pub mod hypopg;
mod memory;
pub(crate) mod prepared;
pub(crate) mod statement_cache;
mod summary;
pub(crate) mod table_uses;
pub(crate) mod tokens;

pub(super) use summary::Summary;

use crate::Session;
use crate::schema::constraint_validity::invalidated_constraints;
use crate::schema::table_locks::weak::wait_for_named;
use automatic_indexes::Watch;
use demand::Demand;
use std::sync::{Arc, OnceLock};
use table_uses::{Uses, uses_of_plan};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Volatility};
use trandb_sql_catalog::store::ReadScope;
use trandb_sql_exec::operators::BoundQuery;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{
    AggregateKind, Change, Expr, Kind, Plan, RowsSource, Scan, SubplanKind, TargetKind, returns_sets,
};
use trandb_sql_planner::bind::routines::add_row_key;
use trandb_sql_planner::bind::{Binder, Field, Query};
use trandb_sql_planner::optimize::advice::{each_node, each_node_of_change};
use trandb_sql_planner::optimize::{Latency, Optimizer, Options, bind_parameters};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Statement;
use trandb_sql_types::value::Value;

/// The cost of a generic plan, beyond its first round trips, from which on it pays to optimize for each execution.
const CUSTOM_FROM: f64 = 800.0;

/// The executable form of a statement.
#[derive(Debug, Clone)]
pub(crate) enum Planned {
    Query(Box<Query>),
    Change(Box<Change>, Vec<Field>),
    Other,
}

/// The plans of a statement.
pub(crate) struct Plans {
    pub(crate) generic: Arc<Planned>,
    /// The bound statement, if each execution optimizes it.
    logical: Option<Planned>,
    /// The statement calls a function that reads at its snapshot.
    pub(crate) calls_stable: bool,
    /// The statement calls a built-in routine that runs in the session.
    pub(crate) calls_native: bool,
    /// The domain of each parameter that has one.
    pub(crate) param_domains: Vec<Modifier>,
    /// The plan holds the value of a literal such as `'now'`, so it must not be cached.
    pub(crate) reads_clock: bool,
    /// If set, each execution must call [`begin_watched`](automatic_indexes::begin_watched).
    pub(crate) watch: Option<Watch>,
    /// The result of [`Plan::read_scope`] for the generic plan.
    pub(crate) read_scope: OnceLock<Option<ReadScope>>,
    /// See [`Self::bound_query`].
    bound: OnceLock<BoundQuery>,
    /// Whether it pays to run the generic plan at its leader.
    pub(crate) is_worth_forwarding: OnceLock<bool>,
    pub(crate) summary: Summary,
    /// The rows that the generic plan is expected to return or change. None if it uses no table.
    pub(crate) estimated_rows: Option<f64>,
}

impl Plans {
    /// The weak table locks of the generic plan, and all objects whose definitions the statement relies on.
    #[inline]
    pub(crate) fn uses(&self, catalog: &Catalog) -> &(Uses, Arc<[ObjectId]>) {
        self.summary.uses.get_or_init(|| {
            let uses = uses_of_plan(&self.generic, &self.summary.named, catalog);
            let objects = uses.iter().map(|(id, _)| id).chain(&self.summary.named).copied().collect();
            (uses, objects)
        })
    }

    /// The generic plan of a query, bound to its executor.
    #[inline]
    pub(crate) fn bound_query(&self) -> &BoundQuery {
        self.bound.get_or_init(|| BoundQuery::of(self.generic.clone()))
    }

    /// An estimate of their memory.
    pub(crate) fn bytes(&self) -> usize {
        self.generic.bytes() + self.logical.as_ref().map_or(0, Planned::bytes)
    }
}

impl AsRef<Plan> for Planned {
    fn as_ref(&self) -> &Plan {
        self.rows().unwrap_or(&Plan::Nothing)
    }
}

impl Planned {
    /// The plan that finds its rows.
    pub(crate) fn rows(&self) -> Option<&Plan> {
        match self {
            Self::Query(query) => Some(&query.plan),
            Self::Change(change, _) => Some(change.source()),
            Self::Other => None,
        }
    }

    /// The rows that it is expected to return or change. None if it uses no table.
    pub(crate) fn estimated_rows(&self, summary: &Summary, optimizer: &Optimizer<'_>) -> Option<f64> {
        self.rows().filter(|_| summary.reads_tables).map(|plan| optimizer.estimator().estimate(plan).rows)
    }

    /// The columns of its result.
    pub(crate) fn fields(&self) -> &[Field] {
        match self {
            Self::Query(query) => &query.fields,
            Self::Change(_, fields) => fields,
            Self::Other => &[],
        }
    }

    /// Visits all plan nodes, also those of subqueries.
    pub(crate) fn each_node<'p>(&'p self, visit: &mut dyn FnMut(&'p Plan)) {
        match self {
            Self::Query(query) => each_node(&query.plan, visit),
            Self::Change(change, _) => each_node_of_change(change, visit),
            Self::Other => {}
        }
    }

    /// Whether it calls a user's routine that may access tables.
    pub(crate) fn calls_routine(&self) -> bool {
        let mut has_call =
            matches!(self, Self::Change(change, _) if change.exprs().into_iter().any(calls_routine));
        self.each_node(&mut |node| {
            has_call = has_call
                || matches!(node, Plan::Rows { calls, .. } if calls.iter().any(|(call, _)| matches!(call.source, RowsSource::Routine(_))))
                || node.parts().0.into_iter().any(calls_routine);
        });
        has_call
    }

    pub(crate) fn rows_mut(&mut self) -> Option<&mut Plan> {
        match self {
            Self::Query(query) => Some(&mut query.plan),
            Self::Change(change, _) => Some(change.source_mut()),
            Self::Other => None,
        }
    }

    fn optimize(&mut self, optimizer: &Optimizer<'_>) -> Result<()> {
        match self {
            Self::Query(query) => optimizer.query(&mut query.plan),
            Self::Change(change, _) => optimizer.change(change),
            Self::Other => {}
        }
        trandb_sql_types::budget::check_refused()
    }
}

impl Plans {
    /// The columns of its result.
    #[inline]
    pub(crate) fn shared_fields(&self) -> Arc<[Field]> {
        self.summary.fields.get_or_init(|| self.generic.fields().into()).clone()
    }

    /// The plans of a statement that needs no planning.
    fn none() -> Self {
        Self {
            generic: Arc::new(Planned::Other),
            logical: None,
            calls_stable: false,
            calls_native: false,
            param_domains: Vec::new(),
            reads_clock: false,
            watch: None,
            summary: Summary::default(),
            estimated_rows: None,
            read_scope: OnceLock::new(),
            bound: OnceLock::new(),
            is_worth_forwarding: OnceLock::new(),
        }
    }
}

/// Whether an expression calls a user's routine that may access tables.
fn calls_routine(expr: &Expr) -> bool {
    expr.any(&mut |part| {
        matches!(&part.kind, Kind::Subplan(subplan)
            if matches!(&subplan.what, SubplanKind::Routine(call) if call.routine.volatility != Volatility::Immutable))
    })
}

/// Whether a scan filters by a `LIKE` whose pattern is a parameter. No estimate tells whether its prefix would narrow the scan.
fn has_pattern_parameter(plan: &Plan) -> bool {
    let mut is_like = |expr: &Expr| match &expr.kind {
        Kind::Call { function, args } => {
            function.name == "~~" && args[1].any(&mut |part| matches!(part.kind, Kind::Param(_)))
        }
        _ => false,
    };
    matches!(plan, Plan::Scan(scan) if !scan.reads_one_key() && scan.filter.as_ref().is_some_and(|filter| filter.any(&mut is_like)))
        || plan.parts().1.into_iter().any(|(input, _)| has_pattern_parameter(input))
}

/// Whether a plan aggregates all its input into one row.
fn is_one_group(plan: &Plan) -> bool {
    match plan {
        Plan::Project { input, exprs } => !returns_sets(exprs) && is_one_group(input),
        Plan::Aggregate(grouping) => grouping.groups.is_empty() && grouping.sets.is_none(),
        _ => false,
    }
}

/// Whether a plan only reads ranges of primary keys that no other index could serve. It is then the best one for all bounds.
fn reads_only_key_range(plan: &Plan) -> bool {
    let is_range = match plan {
        Plan::Scan(scan) => is_key_range(scan),
        Plan::Project { input, .. } | Plan::Sort { input, .. } | Plan::Distinct { input, .. } => {
            reads_only_key_range(input)
        }
        Plan::With { rows, input, .. } => reads_only_key_range(rows) && reads_only_key_range(input),
        Plan::Named { .. } => true,
        Plan::Change(change) => {
            change.target == TargetKind::Table
                && reads_only_key_range(change.source())
                && !change.exprs().into_iter().any(Expr::needs_database)
        }
        // For a wide range, an index may find an extreme value sooner.
        Plan::Aggregate(grouping) => {
            !grouping
                .aggregates
                .iter()
                .any(|aggregate| matches!(aggregate.kind, AggregateKind::Min | AggregateKind::Max))
                && reads_only_key_range(&grouping.input)
        }
        _ => false,
    };
    is_range && !plan.parts().0.into_iter().any(Expr::needs_database)
}

fn is_key_range(Scan { table, access, filter, .. }: &Scan) -> bool {
    let conjuncts = Expr::conjuncts_of(filter.as_ref());
    let is_key = |id: u32| table.rows.columns.iter().any(|part| part.column == id);
    let bounds = match (&access.lower, &access.upper) {
        (Some(_), Some(_)) => 2,
        (None, None) if !access.prefix.is_empty() => 0,
        _ => return false,
    };
    access.index.is_none()
        && !access.is_combined()
        && conjuncts.len() == access.prefix.len() + bounds
        && conjuncts.iter().all(|conjunct| matches!(conjunct.kind, Kind::Compare { .. }))
        && table.hypertable.is_none()
        && table.indexes.iter().all(|index| index.only_if.is_none() && !index.needs().any(is_key))
}

fn bind(statement: &Statement, binder: &Binder<'_>) -> Result<Planned> {
    let planned = match statement {
        Statement::Explain { statement, .. } => return bind(statement, binder),

        Statement::Query(query) => Planned::Query(Box::new(binder.whole_query(query)?)),
        Statement::Declare(declared) => {
            let query = binder.whole_query(&declared.query)?;
            if !query.plan.changes().is_empty() {
                let message = "DECLARE CURSOR must not contain data-modifying statements in WITH";
                return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
            }
            Planned::Query(Box::new(query))
        }
        Statement::Dml(dml) if let Some(query) = invalidated_constraints(dml) => {
            binder.whole_query(&query).map(|_| Planned::Other)?
        }
        Statement::Dml(dml) => {
            binder.body.cursor.set(dml.current_of.as_ref().map(|cursor| cursor.span));
            binder.change(dml).map(|(change, fields)| Planned::Change(Box::new(change), fields))?
        }
        _ => Planned::Other,
    };
    Ok(planned)
}

impl Session {
    pub(crate) fn optimizer_options(&self) -> Options {
        let database = &self.shared.database;
        Options {
            disabled: self.settings.known().disabled_rules,
            is_distributed: database.is_distributed(),
            reads_automatic: false,
        }
    }

    /// None on a single node, and for a session with stale reads, which the nearest replicas serve.
    fn latency(&self) -> Option<Latency> {
        let database = self.shared.database.clone();
        let is_measured = database.is_distributed() && self.settings.known().staleness.is_none();
        is_measured.then(|| Box::new(move |keyspace: &str| database.latency(keyspace)) as Latency)
    }

    pub fn optimizer<'a>(&self, environment: &'a Environment) -> Optimizer<'a> {
        Optimizer::new(environment, self.optimizer_options()).with_latency(self.latency())
    }

    /// The optimizer for a statement with a [`Watch`], which may read automatic indexes.
    pub(crate) fn watched_optimizer<'a>(&self, environment: &'a Environment) -> Optimizer<'a> {
        Optimizer::new(environment, Options { reads_automatic: true, ..self.optimizer_options() })
            .with_latency(self.latency())
    }

    /// Returns the logical plan of a statement, and its binder.
    fn bind_statement<'a>(
        &self,
        statement: &Statement,
        environment: &'a Environment,
        params: Vec<Type>,
    ) -> Result<(Planned, Binder<'a>)> {
        let binder = Binder::new(environment, params).with_variables();
        let mut generic = bind(statement, &binder)?;
        if let Planned::Query(query) = &mut generic {
            match (statement, self.nesting.demand) {
                (Statement::Declare(_), _) | (Statement::Query(_), Demand::Cursor) => add_row_key(query),
                (Statement::Query(_), Demand::First(count))
                    if query.plan.changes().is_empty() && !is_one_group(&query.plan) =>
                {
                    query.plan = query.plan.take().limit(count.into())
                }
                _ => {}
            }
        }
        Ok((generic, binder))
    }

    /// After a statement has failed to bind: waits for an open schema change of a relation that it names. Returns whether there was one.
    pub(crate) async fn wait_for_change(&mut self, statement: &Statement, params: Vec<Type>) -> Result<bool> {
        if self.nesting.keeps_catalog() || self.cached_catalog().access.table_locks.is_empty() {
            return Ok(false);
        }
        let environment = self.environment(self.catalog(false).await?);
        let named = {
            let binder = Binder::new(&environment, params).with_variables();
            bind(statement, &binder).err().map(|_| binder.body.named_objects.take()).unwrap_or_default()
        };
        wait_for_named(self, &named).await
    }

    /// Plans a statement. Also returns the types of its parameters.
    pub(crate) fn plan(
        &self,
        statement: &Statement,
        environment: &Environment,
        params: Vec<Type>,
    ) -> Result<(Plans, Vec<Type>)> {
        // A prepared statement outlives the types of its parameters.
        params.iter().try_for_each(|ty| ty.check_defined())?;
        let (mut generic, binder) = self.bind_statement(statement, environment, params)?;
        let mut params = binder.params.take();
        // As in PostgreSQL, a parameter whose type cannot be inferred is `text`.
        params.iter_mut().filter(|ty| **ty == Type::Unknown).for_each(|ty| *ty = Type::Text);

        let reads_table = !matches!(generic.rows_mut(), None | Some(Plan::Values(_)));
        let has_variables =
            environment.frame.variables.as_ref().is_some_and(|variables| !variables.names.is_empty());
        let logical = ((has_variables || !params.is_empty()) && reads_table).then(|| generic.clone());
        let optimizer = self.watched_optimizer(environment);
        generic.optimize(&optimizer)?;
        let logical = logical.filter(|_| {
            generic.rows_mut().is_some_and(|plan| {
                has_pattern_parameter(plan)
                    || optimizer.estimator().work(plan) > CUSTOM_FROM && !reads_only_key_range(plan)
            })
        });
        let watch = Watch::of(&generic, logical.is_none(), &environment.catalog);
        let (calls_stable, calls_native) = (binder.body.calls_stable.get(), binder.body.calls_native.get());
        let reads_clock = binder.body.reads_clock.get();
        let domains = binder.param_domains.take();
        let param_domains =
            (0..params.len()).map(|at| domains.get(&at).copied().unwrap_or(Modifier::NONE)).collect();
        let summary = Summary::of(&generic, binder.body.named_objects.take(), &environment.catalog);
        let estimated_rows = generic.estimated_rows(&summary, &optimizer);
        Ok((
            Plans {
                summary,
                estimated_rows,
                generic: Arc::new(generic),
                logical,
                calls_stable,
                calls_native,
                param_domains,
                reads_clock,
                watch,
                read_scope: OnceLock::new(),
                bound: OnceLock::new(),
                is_worth_forwarding: OnceLock::new(),
            },
            params,
        ))
    }

    /// The plan for one execution.
    pub(crate) fn plan_for(
        &self,
        plans: &Plans,
        params: &[Value],
        environment: &Environment,
    ) -> Result<Arc<Planned>> {
        let Some(mut custom) = plans.logical.clone() else { return Ok(plans.generic.clone()) };
        custom.rows_mut().into_iter().for_each(|plan| bind_parameters(plan, params));
        custom.optimize(&self.watched_optimizer(environment))?;
        Ok(Arc::new(custom))
    }
}

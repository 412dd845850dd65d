//! The query of a continuous aggregate: its validation, its restriction to a range of time, and real-time reads.

use super::gapfill::grouping_of;
use super::scope::Origin;
use super::{Binder, Field, Query, settle};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use trandb_sql_catalog::definitions::continuous::BucketGrid;
use trandb_sql_catalog::definitions::{Relation, Table, View};
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::time::bucket::{TIME_BUCKET, grid_of};
use trandb_sql_expr::plan::{Expr, Grouping, Kind, Plan, SortKey, SubplanKind, pass_through};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{self, Distinct, QueryBody, TableRef};
use trandb_sql_types::value::{Comparison, Value};

/// A query that can be refreshed one bucket at a time.
pub struct Bucketed {
    pub source: Arc<Table>,
    pub fields: Vec<Field>,
    /// The position of the bucket among them.
    pub bucket: usize,
    pub grid: BucketGrid,
}

fn refused(what: &str) -> SqlError {
    SqlError::unsupported(format!("a continuous aggregate {what}"))
}

fn without_bucket() -> SqlError {
    refused("that does not group by and select exactly one time_bucket of the time column")
}

fn source_of(query: &ast::Query, environment: &Environment) -> Result<Arc<Table>> {
    let QueryBody::Select(select) = &query.body else { return Err(refused("that is not a plain SELECT")) };
    if query.with.is_some()
        || query.limit.is_some()
        || query.offset.is_some()
        || select.distinct != Distinct::All
    {
        return Err(refused("with DISTINCT, LIMIT, OFFSET or a CTE"));
    }
    let name = match &select.from[..] {
        [from]
            if from.joins.is_empty()
                && let TableRef::Table { name, sample: None, .. } = &from.first =>
        {
            name
        }
        _ => return Err(refused("with a join, a subquery, a function or TABLESAMPLE in FROM")),
    };
    match environment.catalog.relation(&environment.catalog.object_name(name)?, &environment.path)? {
        Relation::Table(table) if table.security.is_enabled => {
            Err(refused("of a table with row-level security"))
        }
        Relation::Table(table) if table.time_dimension().is_some() => Ok(table),
        _ => Err(refused("of anything but a hypertable or another continuous aggregate")),
    }
}

fn is_immutable(expr: &Expr) -> bool {
    let mut expr = expr.clone();
    expr.replace(0, &mut |part, _| match &part.kind {
        Kind::Subplan(subplan)
            if let SubplanKind::Fold(fold) = &subplan.what
                && fold.step.is_immutable() =>
        {
            Some(Expr::value(Value::Null, part.ty))
        }
        _ => None,
    });
    expr.is_immutable()
}

/// A bucket's rows must depend on nothing but the source's rows in that bucket.
fn check_plan(plan: &Plan) -> Result<()> {
    let (exprs, inputs) = plan.parts();
    match plan {
        Plan::Scan(_) => Ok(()),
        Plan::Window { .. } => Err(refused("with window functions")),
        Plan::Aggregate(grouping) if grouping.sets.is_some() => Err(refused("with grouping sets")),
        _ if !exprs.into_iter().all(is_immutable) => {
            Err(refused("with a subquery, a set-returning function or an expression that is not immutable"))
        }
        _ => inputs.into_iter().try_for_each(|(input, _)| check_plan(input)),
    }
}

/// The position of the bucket among the grouping expressions, and the arguments of its call.
fn bucket_call<'g>(grouping: &'g Grouping, source: &Table) -> Result<(usize, &'g [Expr])> {
    let time = source.time_dimension().and_then(|id| source.place(id));
    let is_time = |arg: &Expr| match &arg.kind {
        Kind::Cast { expr, is_explicit: false } if arg.ty.is_integer() => expr.as_column() == time,
        _ => arg.as_column() == time,
    };
    let mut calls = grouping.groups.iter().enumerate().filter_map(|(at, group)| match &group.kind {
        Kind::Call { function, args } if function.name == TIME_BUCKET && is_time(&args[1]) => {
            Some((at, &args[..]))
        }
        _ => None,
    });
    calls.next().filter(|_| calls.next().is_none()).ok_or_else(without_bucket)
}

/// The output column that is a grouping expression.
fn output_of(plan: &Plan, group: usize) -> Option<usize> {
    match plan {
        Plan::Project { input, exprs } => {
            let below = output_of(input, group)?;
            exprs.iter().position(|expr| expr.as_column() == Some(below))
        }
        Plan::Filter { input, .. } | Plan::Sort { input, .. } => output_of(input, group),
        _ => Some(group),
    }
}

fn constant(arg: &Expr, environment: &Environment) -> Result<Value> {
    if arg.reaches(0) || arg.needs_database() {
        return Err(refused("whose time_bucket has arguments that are not constants"));
    }
    eval(arg, &[], Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment })
}

/// Validates the query of a new continuous aggregate.
pub fn bucketed(query: &ast::Query, environment: &Environment) -> Result<Bucketed> {
    let binder = Binder { is_materialized_only: true, ..Binder::new(environment, Vec::new()) };
    let Query { mut plan, fields } = settle(binder.query(query, None)?);
    let source = source_of(query, environment)?;
    if binder.has_gapfill.get() {
        return Err(refused("with gap filling"));
    }
    check_plan(&plan)?;

    let (group, args) = bucket_call(grouping_of(&mut plan).ok_or_else(without_bucket)?, &source)?;
    let options = args[2..].iter().map(|arg| constant(arg, environment)).collect::<Result<Vec<_>>>()?;
    if options.first().is_some_and(Value::is_null) {
        return Err(refused("whose time_bucket has a NULL argument"));
    }
    let grid = grid_of(&constant(&args[0], environment)?, &options, args[1].ty)?;
    Ok(Bucketed { bucket: output_of(&plan, group).ok_or_else(without_bucket)?, source, fields, grid })
}

fn compared(left: Expr, op: Comparison, right: Expr) -> Expr {
    Expr::new(Kind::Compare { op, left: Box::new(left), right: Box::new(right) }, Type::Bool)
}

fn time_column(table: &Table) -> Result<Expr> {
    let place = table.time_dimension().and_then(|id| table.place(id)).ok_or_else(without_bucket)?;
    Ok(Expr::column(place, table.columns[place].ty(), Modifier::NONE))
}

/// Computes the rows of an aggregate in the order of their buckets, from the source's rows between two times.
pub fn refresh_plan(
    table: &Table,
    bounds: impl Fn(Type) -> [Value; 2],
    environment: &Environment,
) -> Result<Plan> {
    let binder = Binder { is_materialized_only: true, ..Binder::new(environment, Vec::new()) };
    let plan = binder.computed_rows(table, |time| {
        let limits = [Comparison::GreaterOrEqual, Comparison::LessOrEqual].into_iter().zip(bounds(time.ty));
        limits.map(|(op, bound)| compared(time.clone(), op, Expr::value(bound, time.ty))).collect()
    })?;
    Ok(plan.sort(vec![SortKey::ascending(time_column(table)?)]))
}

impl Binder<'_> {
    /// Binds an aggregate's query as its owner, with further conditions on the time column of its source.
    fn computed_rows(&self, table: &Table, conditions: impl FnOnce(Expr) -> Vec<Expr>) -> Result<Plan> {
        let source = table
            .continuous
            .as_ref()
            .and_then(|continuous| self.environment.catalog.table(continuous.source));
        let (source, held) = source.zip(table.holds.as_ref()).ok_or_else(without_bucket)?;
        let query = trandb_sql_types::parse::stored_query(&held.query)?;
        let bind = || self.elsewhere(|| self.nested(|| self.query_in(&query, None, &Rc::default())));
        let mut plan = settle(self.as_owner_of(&View { id: table.id, ..View::default() }, bind)?).plan;

        let grouping = grouping_of(&mut plan).ok_or_else(without_bucket)?;
        grouping.input = grouping.input.take().filter(conditions(time_column(source)?));
        Ok(plan)
    }

    /// All rows of a continuous aggregate. A real-time one computes those from its watermark on.
    pub(super) fn continuous_rows(&self, table: Arc<Table>) -> Result<Query> {
        let Query { plan, mut fields } = self.table_rows(table.clone(), true)?;
        // A dump has the stored rows, from which the restored aggregate computes the same result.
        let is_real_time = |materialized_only: bool| {
            !materialized_only && !self.is_materialized_only && !self.environment.is_dump()
        };
        let Some(continuous) = table.continuous.as_ref().filter(|own| is_real_time(own.materialized_only))
        else {
            return Ok(Query { plan, fields });
        };
        // The optimizer uses an uncorrelated subquery as the bound of a scan.
        let against_watermark = |time: Expr, op| {
            let read = self.subplan(
                SubplanKind::Watermark(continuous.log.clone(), time.ty),
                time.ty,
                Modifier::NONE,
            );
            let watermark =
                self.subplan(SubplanKind::Scalar(Plan::Nothing.project(vec![read])), time.ty, Modifier::NONE);
            vec![compared(time, op, watermark)]
        };
        let recent =
            self.computed_rows(&table, |time| against_watermark(time, Comparison::GreaterOrEqual))?;

        fields.truncate(recent.width());
        for field in &mut fields {
            (field.origin, field.row_type) = (Origin::Derived, Some(table.id));
        }
        let stored = plan
            .filter(against_watermark(time_column(&table)?, Comparison::Less))
            .project(pass_through(0..fields.len()));
        Ok(Query { plan: Plan::Append { first: Box::new(stored), second: Box::new(recent) }, fields })
    }
}

//! The statements and the background job that refresh continuous aggregates.

mod refresh;

use super::define::Definition;
use super::natives::{Call, Native, Returns, optional, required};
use super::{Answer, Session};
use refresh::{Refresh, aggregate};
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Catalog, Mark, ObjectId};
use trandb_sql_exec::exec::continuous::{ALL_TIME, Times, has_records};
use trandb_sql_expr::functions::time::bucket::time_of;
use trandb_sql_expr::functions::time::bucket_grid::Buckets;
use trandb_sql_expr::functions::{Environment, cast, resolve};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Ddl;
use trandb_sql_types::types::{Modifier, Type};
use trandb_sql_types::value::Value;

/// How often the background job merges the invalidation logs, in microseconds.
const MERGE_MICROS: i64 = 10_000_000;

pub(super) const NATIVES: &[Native] = &[Native {
    name: "refresh_continuous_aggregate",
    inputs: &[
        required("continuous_aggregate", Type::Regclass),
        required("window_start", Type::Any),
        required("window_end", Type::Any),
        optional("force", Type::Bool, "false"),
    ],
    returns: Returns::Procedure,
    body: |call| Box::pin(refresh_continuous_aggregate(call)),
}];

/// One end of a refresh window, for buckets of type `ty`. An interval counts back from now.
fn window_bound((value, given): (Value, Type), ty: Type, environment: &Environment) -> Result<Option<i64>> {
    match given {
        _ if value.is_null() || given.is_integer() && ty.is_integer() => Ok(time_of(&value)),
        Type::Interval if !ty.is_integer() => {
            let subtract = resolve("-", &[Type::Timestamptz, given])?.run;
            let time = subtract(&[Value::Timestamp(environment.now), value], environment)?;
            window_bound((time, Type::Timestamptz), ty, environment)
        }
        _ if given.category() == 'S'
            || matches!(given, Type::Date | Type::Timestamp | Type::Timestamptz) && !ty.is_integer() =>
        {
            Ok(time_of(&cast(value, given, ty, Modifier::NONE, true, Some(environment))?))
        }
        _ => Err(SqlError::new(
            state::INVALID_PARAMETER_VALUE,
            format!("invalid time argument type \"{given}\""),
        )
        .hint(format!("Cast the argument to {ty}."))),
    }
}

/// The buckets that lie completely within the window of a call.
fn window(call: &Call<'_>, id: ObjectId, environment: &Environment) -> Result<Times> {
    let (table, continuous) = aggregate(id, &environment.catalog)?;
    let ty = table.column(continuous.bucket_column).map_or(Type::Unknown, |column| column.ty());
    let first = window_bound(call.typed("window_start"), ty, environment)?.unwrap_or(i64::MIN);
    let end = window_bound(call.typed("window_end"), ty, environment)?.filter(|end| *end < i64::MAX);
    Buckets::new(&continuous.grid)?
        .within(&(first..=end.map_or(i64::MAX, |end| end.saturating_sub(1))))
        .ok_or_else(|| {
            SqlError::new(state::INVALID_PARAMETER_VALUE, "refresh window too small")
                .detail("The window must contain at least one whole bucket.")
        })
}

async fn refresh_continuous_aggregate(call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    let (id, environment) = (call.object("continuous_aggregate")?, call.session.current_environment());
    let refresh = Refresh::new(id, Some(window(&call, id, &environment)?), call.flag("force"));
    environment.authority.require_owner(id, &environment.catalog)?;
    call.session.require_own_transaction("refresh_continuous_aggregate()")?;
    call.session.commit_and_refresh(refresh).await.map(|()| Value::Null)
}

impl Session {
    pub(crate) fn require_own_transaction(&self, command: &str) -> Result<()> {
        if self.nesting.may_commit {
            return Ok(());
        }
        Err(SqlError::new(
            state::ACTIVE_SQL_TRANSACTION,
            format!("{command} cannot run inside a transaction block"),
        ))
    }

    /// Runs a refresh between the statement's transaction and a new one like it.
    async fn commit_and_refresh(&mut self, refresh: Refresh) -> Result<()> {
        let modes = self.modes();
        let mut done = Box::pin(self.commit()).await;
        if done.is_ok() {
            self.routines.has_committed = true;
            done = refresh.run(self).await;
        }
        self.begin(Some(modes.isolation), Some(modes.read_only), true, None).await?;
        done.and(self.begin_statement().await)
    }

    /// `CREATE MATERIALIZED VIEW … WITH DATA` for a continuous aggregate.
    pub(super) async fn create_and_refresh(&mut self, ddl: &Ddl) -> Result<Answer> {
        self.require_own_transaction("CREATE MATERIALIZED VIEW ... WITH DATA").map_err(|error| {
            error.hint("Create the continuous aggregate WITH NO DATA, and refresh it later.")
        })?;
        let known = self.transaction().own.len();
        let answer = Box::pin(self.define(Definition::Statement(ddl))).await?;
        let open = self.transaction();
        if let Some(&id) = open.own[known..].last().filter(|id| open.catalog.table(**id).is_some()) {
            self.commit_and_refresh(Refresh::new(id, Some(ALL_TIME), false)).await?;
        }
        Ok(answer)
    }

    /// The time between two runs of [`Self::continuous_step`], if it has any work.
    pub(super) fn continuous_interval(&self, catalog: &Catalog) -> Option<i64> {
        catalog.marked(Mark::Continuous).next().map(|_| MERGE_MICROS)
    }

    /// Merges the logs of all aggregates, so that they stay short without refreshes.
    pub(super) async fn continuous_step(&mut self) -> Result<()> {
        let catalog = self.catalog(false).await?;
        let mut outcome = Ok(());
        for table in Vec::from_iter(catalog.marked_tables(Mark::Continuous)) {
            if let Some(continuous) = &table.continuous {
                outcome = outcome.and(self.merge_log(table.id, &continuous.log).await);
            }
        }
        outcome
    }

    async fn merge_log(&mut self, id: ObjectId, log: &Arc<str>) -> Result<()> {
        self.begin(None, Some(true), true, None).await?;
        let is_due = has_records(log, &mut *self.transaction().store).await;
        self.roll_back().await;
        if !is_due? {
            return Ok(());
        }
        match Refresh::new(id, None, false).run(self).await {
            Err(error) if error.state() == state::LOCK_NOT_AVAILABLE => Ok(()),
            merged => merged,
        }
    }
}

//! The statements and the background job that refresh continuous aggregates.

mod refresh;

pub(crate) use refresh::{recompute_buckets, valid_buckets};

use crate::natives::{Call, Native, Returns, optional, required};
use crate::schema::ddl::{Definition, run_ddl};
use crate::{Session, StatementResult};
use futures_util::future::BoxFuture;
use refresh::{Refresh, aggregate};
use trandb_sql_catalog::definitions::{Catalog, Mark, ObjectId};
use trandb_sql_catalog::store::KeyspaceName;
use trandb_sql_exec::operators::continuous::{ALL_TIME, Times, has_records};
use trandb_sql_expr::functions::time::bucket::time_of;
use trandb_sql_expr::functions::time::bucket_grid::Buckets;
use trandb_sql_expr::functions::{Environment, cast, resolve};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Ddl;
use trandb_sql_types::value::Value;

/// How often the background job merges the invalidation logs, in microseconds.
const MERGE_MICROS: i64 = 10_000_000;

pub const NATIVES: &[Native] = &[Native {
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
fn window_bound((value, actual): (Value, Type), ty: Type, environment: &Environment) -> Result<Option<i64>> {
    match actual {
        _ if value.is_null() || actual.is_integer() && ty.is_integer() => Ok(time_of(&value)),
        Type::Interval if !ty.is_integer() => {
            let subtract = resolve("-", &[Type::Timestamptz, actual])?.run;
            let time = subtract(&[Value::Timestamp(environment.now), value], environment)?;
            window_bound((time, Type::Timestamptz), ty, environment)
        }
        _ if actual.category() == 'S'
            || matches!(actual, Type::Date | Type::Timestamp | Type::Timestamptz) && !ty.is_integer() =>
        {
            Ok(time_of(&cast(value, actual, ty, Modifier::NONE, true, Some(environment))?))
        }
        _ => Err(SqlError::new(
            state::INVALID_PARAMETER_VALUE,
            format!("invalid time argument type \"{actual}\""),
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
    commit_and_refresh(call.session, refresh).await.map(|()| Value::Null)
}

/// Runs a refresh between the statement's transaction and a new one like it.
async fn commit_and_refresh(session: &mut Session, refresh: Refresh) -> Result<()> {
    let modes = session.modes();
    let mut done = session.commit().await;
    if done.is_ok() {
        session.routines.has_committed = true;
        done = refresh.run(session).await;
    }
    session.begin(Some(modes.isolation), Some(modes.read_only), true, None).await?;
    session.begin_statement();
    done
}

/// `CREATE MATERIALIZED VIEW … WITH DATA` for a continuous aggregate.
pub(crate) async fn create_and_refresh(session: &mut Session, ddl: &Ddl) -> Result<StatementResult> {
    session
        .require_own_transaction("CREATE MATERIALIZED VIEW ... WITH DATA")
        .map_err(|error| error.hint("Create the continuous aggregate WITH NO DATA, and refresh it later."))?;
    let known = session.transaction().ddl.created.len();
    let answer = run_ddl(session, Definition::Statement(ddl)).await?;
    let open = session.transaction();
    if let Some(&id) = open.ddl.created[known..].last().filter(|id| open.catalog.table(**id).is_some()) {
        commit_and_refresh(session, Refresh::new(id, Some(ALL_TIME), false)).await?;
    }
    Ok(answer)
}

/// The time between two runs of [`continuous_step`], if it has any work.
pub fn continuous_interval(catalog: &Catalog) -> Option<i64> {
    catalog.marked(Mark::Continuous).next().map(|_| MERGE_MICROS)
}

/// Merges the logs of all aggregates, so that they stay short without refreshes.
pub fn continuous_step(session: &mut Session) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        let catalog = session.catalog(false).await?;
        let mut outcome = Ok(());
        for table in Vec::from_iter(catalog.marked_tables(Mark::Continuous)) {
            if let Some(continuous) = &table.continuous {
                outcome = outcome.and(merge_log(session, table.id, &continuous.log).await);
            }
        }
        outcome
    })
}

async fn merge_log(session: &mut Session, id: ObjectId, log: &KeyspaceName) -> Result<()> {
    session.begin(None, Some(true), true, None).await?;
    let is_due = has_records(log, &mut session.transaction().store).await;
    session.roll_back().await;
    if !is_due? {
        return Ok(());
    }
    match Refresh::new(id, None, false).run(session).await {
        Err(error) if error.state() == state::LOCK_NOT_AVAILABLE => Ok(()),
        merged => merged,
    }
}

//! `run_job`: the work of each policy. All of it can be repeated, and can overlap with another run.

use super::arguments::named_job;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::definitions::jobs::{Action, Period};
use trandb_sql_session::Session;
use trandb_sql_session::natives::Call;
use trandb_sql_session::natives::call::query_text;
use trandb_sql_session::planning::demand::Demand;
use trandb_sql_session::statement_result::Typed;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;

const DROP: &str = "SELECT pg_catalog.drop_chunks($1, older_than => $2)";
const COMPRESS: &str = "SELECT pg_catalog.compress_chunk(chunk, if_not_compressed => true) \
    FROM pg_catalog.show_chunks($1, older_than => $2) AS chunk";
const REFRESH: &str = "CALL pg_catalog.refresh_continuous_aggregate($1, $2, $3)";

/// The type of the time column. One of integers has no current time.
pub(super) fn time_type(table: &Table) -> Result<Type> {
    match table.time_dimension().and_then(|id| table.place(id)).map(|at| table.columns[at].ty()) {
        Some(ty @ (Type::Date | Type::Timestamp | Type::Timestamptz)) => Ok(ty),
        _ => Err(SqlError::unsupported("a policy on an integer time column")),
    }
}

pub(super) async fn run_job(call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    let catalog = call.session.open_catalog()?;
    let (table, job) = named_job(&call, &catalog)?;
    call.session.authority().require_owner(table.id, &catalog)?;

    let (statement, ages) = match job.action {
        Action::Retention { drop_after } => (DROP, vec![Some(drop_after)]),
        Action::Compression { compress_after } => (COMPRESS, vec![Some(compress_after)]),
        Action::Refresh { start_offset, end_offset } => (REFRESH, vec![start_offset, end_offset]),
    };
    // One clock that is ahead must not make retention drop recent data.
    let now = call.session.transaction().now.min(call.session.shared.database.cluster_time().await?);
    let mut params = vec![(Value::Int(table.id.into()), Type::Regclass)];
    for age in ages {
        params.push(time_before(call.session, now, age, time_type(&table)?).await?);
    }
    call.session.nesting.may_detach = call.session.nesting.may_commit;
    call.session.run_non_atomic(statement, params, Demand::All).await?;
    Ok(Value::Null)
}

async fn time_before(session: &mut Session, now: i64, age: Option<Period>, ty: Type) -> Result<Typed> {
    let age = (age.map_or(Value::Null, |age| Value::Interval(age.interval())), Type::Interval);
    let rows = query_text(
        session,
        &format!("SELECT ($1 - $2)::{ty}"),
        vec![(Value::Timestamp(now), Type::Timestamptz), age],
    )
    .await?;
    Ok((rows.into_iter().flatten().next().unwrap_or(Value::Null), ty))
}

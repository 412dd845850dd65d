//! `alter_job` and `delete_job`.

use super::arguments::{named_job, refuse_unsupported, with_schedule};
use super::policies::{lock_job_table, store_job};
use trandb_sql_exec::kv::jobs::{read_states, state_key};
use trandb_sql_exec::system::jobs::{next_start, settings_row};
use trandb_sql_session::natives::{Call, set_of};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

pub(super) async fn alter_job(call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    refuse_unsupported(&call)?;
    let table = match named_job(&call, &*call.session.open_catalog()?) {
        Err(missing) if call.flag("if_exists") => {
            call.session.notices.push(("NOTICE", format!("{}, skipping", missing.fields().message)));
            return Ok(set_of([]));
        }
        found => lock_job_table(call.session, found?.0.id).await?,
    };

    let (_, mut job) = named_job(&call, &*call.session.open_catalog()?)?;
    job.timing = with_schedule(&call, job.timing)?;
    if let Value::Bool(is_scheduled) = call.arg("scheduled") {
        job.is_scheduled = is_scheduled;
    }
    store_job(call.session, &table, job.action.kind(), Some(job)).await?;

    let states = read_states(&*call.session.shared.database, vec![state_key(table.id, job.id)]).await?;
    Ok(set_of(states.iter().map(|state| {
        Value::Record(settings_row(&job).into_iter().chain([next_start(&job, state)]).collect())
    })))
}

pub(super) async fn delete_job(call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    let (table, _) = named_job(&call, &*call.session.open_catalog()?)?;
    lock_job_table(call.session, table.id).await?;

    let (table, job) = named_job(&call, &*call.session.open_catalog()?)?;
    store_job(call.session, &table, job.action.kind(), None).await.map(|()| Value::text(""))
}

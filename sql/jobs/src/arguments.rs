//! Reads and checks the arguments of the routines for jobs.

use std::sync::Arc;
use trandb_sql_catalog::definitions::jobs::{Job, Period, Timing};
use trandb_sql_catalog::definitions::{Catalog, Table};
use trandb_sql_session::natives::Call;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, from_text};

/// Parameters that are declared only to be refused by name.
const UNSUPPORTED: &[&str] = &[
    "timezone",
    "drop_created_before",
    "compress_created_before",
    "max_retries",
    "config",
    "check_config",
    "fixed_schedule",
];

pub(super) fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, message)
}

pub(super) fn refuse_unsupported(call: &Call<'_>) -> Result<()> {
    let given = UNSUPPORTED.iter().find(|name| !call.arg(name).is_null());
    given.map_or(Ok(()), |name| Err(SqlError::unsupported(format!("the parameter {name}"))))
}

/// An interval, which may be an untyped literal.
pub(super) fn period(call: &Call<'_>, name: &str) -> Result<Option<Period>> {
    let value = match call.arg(name) {
        Value::Text(text) => from_text(&text, Type::Interval)?,
        other => other,
    };
    match value {
        Value::Null => Ok(None),
        Value::Interval(interval) => Ok(Some(Period::of(interval))),
        _ => Err(invalid(format!("{name} must be an interval"))),
    }
}

/// The job that `job_id` names, and its table.
pub(super) fn named_job(call: &Call<'_>, catalog: &Catalog) -> Result<(Arc<Table>, Job)> {
    let id = call.arg("job_id").as_int().ok_or_else(|| invalid("job_id cannot be NULL"))?;
    let found =
        catalog.jobs().find(|(_, job)| i64::from(job.id) == id).map(|(table, job)| (table.clone(), *job));
    found.ok_or_else(|| SqlError::new(state::UNDEFINED_OBJECT, format!("job {id} not found")))
}

/// Applies the arguments about the schedule that are not NULL.
pub(super) fn with_schedule(call: &Call<'_>, old: Timing) -> Result<Timing> {
    let time = |name| if let Value::Timestamp(time) = call.arg(name) { Some(time) } else { None };
    let requested = time("next_start").or(time("initial_start"));
    let timing = Timing {
        interval: period(call, "schedule_interval")?.unwrap_or(old.interval),
        retry_period: period(call, "retry_period")?.unwrap_or(old.retry_period),
        max_runtime: period(call, "max_runtime")?.unwrap_or(old.max_runtime),
        initial_start: time("initial_start").or(old.initial_start),
        requested_start: requested.unwrap_or(old.requested_start),
        request: old.request.wrapping_add(requested.is_some().into()),
    };

    if timing.interval.micros() <= 0 || timing.retry_period.micros() <= 0 {
        return Err(invalid("schedule_interval and retry_period must be positive"));
    }
    if timing.max_runtime.micros() < 0 {
        return Err(invalid("max_runtime cannot be negative"));
    }
    if timing.initial_start.is_some() && timing.interval.interval().months != 0 {
        return Err(SqlError::unsupported("initial_start with a schedule_interval in months"));
    }
    Ok(timing)
}

//! `timescaledb_information.jobs` and `job_stats`. The states of jobs are not in the catalog, so the executor fetches them.

use super::hypertables::view;
use super::{Definition, optional, text};
use crate::kv::Database;
use crate::kv::jobs::{JobState, read_states, state_key};
use trandb_sql_catalog::definitions::jobs::{Action, Job, JobKind, Period};
use trandb_sql_catalog::definitions::{SystemTable, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::data_types::Type::{Bool, Int4, Int8, Interval, Jsonb, Name, Text, Timestamptz};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Json, Row, Value, to_text};

const JOBS_ID: u32 = 14_950;
const STATS_ID: u32 = 14_951;

pub(super) const TABLES: &[Definition] = &[
    view(
        JOBS_ID,
        "jobs",
        &[
            ("job_id", Int4),
            ("application_name", Name),
            ("schedule_interval", Interval),
            ("max_runtime", Interval),
            ("max_retries", Int4),
            ("retry_period", Interval),
            ("proc_schema", Name),
            ("proc_name", Name),
            ("owner", Name),
            ("scheduled", Bool),
            ("fixed_schedule", Bool),
            ("config", Jsonb),
            ("next_start", Timestamptz),
            ("initial_start", Timestamptz),
            ("hypertable_schema", Name),
            ("hypertable_name", Name),
        ],
    ),
    view(
        STATS_ID,
        "job_stats",
        &[
            ("hypertable_schema", Name),
            ("hypertable_name", Name),
            ("job_id", Int4),
            ("last_run_started_at", Timestamptz),
            ("last_successful_finish", Timestamptz),
            ("last_run_status", Text),
            ("job_status", Text),
            ("last_run_duration", Interval),
            ("next_start", Timestamptz),
            ("total_runs", Int8),
            ("total_successes", Int8),
            ("total_failures", Int8),
            ("last_error", Text),
        ],
    ),
];

/// The rows of one of these views. None for any other table.
pub(super) async fn rows(
    view: &SystemTable,
    environment: &Environment,
    database: &dyn Database,
) -> Result<Option<Vec<Row>>> {
    let row = match view.id {
        JOBS_ID => job_row,
        STATS_ID => stats_row,
        _ => return Ok(None),
    };
    let mut jobs: Vec<_> = environment.catalog.jobs().collect();
    jobs.sort_by_key(|(_, job)| job.id);
    let keys = jobs.iter().map(|(table, job)| state_key(table.id, job.id)).collect();
    let states = read_states(database, keys).await?;
    Ok(Some(
        jobs.iter().zip(&states).map(|((table, job), state)| row(table, job, state, environment)).collect(),
    ))
}

fn time(micros: Option<i64>) -> Value {
    micros.map_or(Value::Null, Value::Timestamp)
}

fn interval(period: Period) -> Value {
    Value::Interval(period.interval())
}

/// NULL while the job is paused or running.
pub fn next_start(job: &Job, state: &JobState) -> Value {
    time((job.is_scheduled && state.leased_until.is_none()).then(|| state.next_start(&job.timing)))
}

fn config(action: Action) -> Value {
    let ages = match action {
        Action::Retention { drop_after } => vec![("drop_after", Some(drop_after))],
        Action::Compression { compress_after } => vec![("compress_after", Some(compress_after))],
        Action::Refresh { start_offset, end_offset } => {
            vec![("start_offset", start_offset), ("end_offset", end_offset)]
        }
    };
    let shown = |age| Json::Text(to_text(&interval(age), Interval));
    let members = ages.into_iter().map(|(name, age)| (name.to_owned(), age.map_or(Json::Null, shown)));
    Value::Json(Json::object(members.collect()).into())
}

/// The columns that `jobs` shares with the result of `alter_job`. Retries are unlimited.
pub fn settings_row(job: &Job) -> [Value; 7] {
    let timing = job.timing;
    [
        Value::Int(job.id.into()),
        interval(timing.interval),
        interval(timing.max_runtime),
        Value::Int(-1),
        interval(timing.retry_period),
        Value::Bool(job.is_scheduled),
        config(job.action),
    ]
}

fn job_row(table: &Table, job: &Job, state: &JobState, environment: &Environment) -> Row {
    let (title, procedure) = match job.action.kind() {
        JobKind::Retention => ("Retention", "policy_retention"),
        JobKind::Compression => ("Compression", "policy_compression"),
        JobKind::Refresh => ("Refresh Continuous Aggregate", "policy_refresh_continuous_aggregate"),
    };
    let [id, schedule_interval, max_runtime, max_retries, retry_period, scheduled, config] =
        settings_row(job);
    let (catalog, directory) = (&environment.catalog, environment.authority.directory(&environment.catalog));
    vec![
        id,
        text(format!("{title} Policy [{}]", job.id)),
        schedule_interval,
        max_runtime,
        max_retries,
        retry_period,
        text("_timescaledb_functions"),
        text(procedure),
        text(directory.name(directory.owner(table.id, catalog))),
        scheduled,
        Value::Bool(job.timing.initial_start.is_some()),
        config,
        next_start(job, state),
        time(job.timing.initial_start),
        text(catalog.schema_name(table.schema)),
        text(&table.name),
    ]
}

fn stats_row(table: &Table, job: &Job, state: &JobState, environment: &Environment) -> Row {
    let Environment { authority, catalog, .. } = environment;
    let status = match state.leased_until {
        Some(until) if until > environment.statement_time => "Running",
        _ if job.is_scheduled => "Scheduled",
        _ => "Paused",
    };
    let run = state.last_start.zip(state.last_finish).filter(|_| state.leased_until.is_none());
    vec![
        text(catalog.schema_name(table.schema)),
        text(&table.name),
        Value::Int(job.id.into()),
        time(state.last_start),
        time(state.last_success),
        optional(state.last_finish.map(|_| if state.last_error.is_some() { "Failed" } else { "Success" })),
        text(status),
        run.map_or(Value::Null, |(start, finish)| interval(Period::of_micros(finish - start))),
        next_start(job, state),
        Value::Int(state.runs),
        Value::Int(state.successes),
        Value::Int(state.failures),
        // The message may contain values of the table.
        optional(state.last_error.as_ref().filter(|_| authority.require_owner(table.id, catalog).is_ok())),
    ]
}

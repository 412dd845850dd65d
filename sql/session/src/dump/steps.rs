//! The statements that a dump runs after the rows of a table.

use crate::Session;
use crate::natives::Call;
use trandb_sql_catalog::definitions::continuous::Continuous;
use trandb_sql_catalog::definitions::jobs::{Action, Job, Period};
use trandb_sql_catalog::definitions::{Compression, IndexColumn, ObjectId, Table, TimeSpan};
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_exec::kv::jobs::{read_states, state_key};
use trandb_sql_exec::operators::chunks::require_all_rows;
use trandb_sql_exec::operators::compressed::compressed_chunks;
use trandb_sql_exec::operators::continuous::dumped_state;
use trandb_sql_exec::system::dump::late_placement;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::definitions::dump::{
    RestoreStep, by_server, executed, qualified, relation_literal,
};
use trandb_sql_expr::functions::text::{quote_name, quote_text};
use trandb_sql_expr::functions::triggers::trigger_definition;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Value, to_text};

/// `pg_get_triggerdef` in a dump.
pub(super) async fn definition(call: Call<'_>) -> Result<Value> {
    let Some(id) = call.arg("trigger_oid").as_int() else { return Ok(Value::Null) };
    let environment = call.session.current_environment();
    let Some((step, table)) = RestoreStep::with_trigger_id(id as ObjectId) else {
        return Ok(trigger_definition(id, call.flag("pretty"), &environment).map_or(Value::Null, Value::text));
    };
    let Some(table) = environment.catalog.own_object(table).and_then(|object| object.as_table()) else {
        return Ok(Value::Null);
    };
    require_all_rows(table, &environment)?;

    let statements = match (step, &table.continuous, table.compression()) {
        (RestoreStep::Chunks, ..) => return chunks(table, &environment, call.session).await.map(Value::text),
        (RestoreStep::Jobs, ..) => jobs(table, &environment, call.session).await?,
        (_, Some(continuous), _) => vec![aggregate(table, continuous, &environment, call.session).await?],
        (_, _, Some(compression)) => vec![compression_settings(table, compression, &environment)],
        (RestoreStep::Settings, None, None) => vec![late_placement(table, &environment)],
    };
    Ok(Value::text(by_server(&statements, &[])))
}

fn compression_settings(table: &Table, compression: &Compression, environment: &Environment) -> String {
    let name = |id: u32| table.column(id).map(|column| quote_name(&column.name)).unwrap_or_default();
    let key = |part: &IndexColumn| {
        let nulls = if part.descending == part.moves_nulls { "LAST" } else { "FIRST" };
        format!("{} {} NULLS {nulls}", name(part.column), if part.descending { "DESC" } else { "ASC" })
    };
    executed(&format!(
        "ALTER TABLE {} SET (timescaledb.compress, timescaledb.compress_segmentby = {}, timescaledb.compress_orderby = {})",
        qualified(table.id, environment),
        quote_text(&Vec::from_iter(compression.segment_by.iter().copied().map(name)).join(", ")),
        quote_text(&Vec::from_iter(compression.order_by.iter().map(key)).join(", ")),
    ))
}

/// A plain `SELECT`, because only that compresses in steps, whatever the size of the chunks.
async fn chunks(table: &Table, environment: &Environment, session: &mut Session) -> Result<String> {
    let mut exec = session.exec(environment, &[]);
    let compressed = compressed_chunks(table, TimeSpan::ALL, ReadMode::Snapshot, &mut exec).await?;
    // A chunk's name has the OID of its table before its first time.
    let firsts = Vec::from_iter(compressed.iter().map(|chunk| chunk.first.to_string().replace('-', "n")));
    Ok(format!(
        "SELECT count(compress_chunk(chunk)) FROM show_chunks({}) chunk WHERE split_part(chunk, '_', -2) = ANY ('{{{}}}')",
        relation_literal(table.id, environment),
        firsts.join(",")
    ))
}

async fn aggregate(
    table: &Table,
    continuous: &Continuous,
    environment: &Environment,
    session: &mut Session,
) -> Result<String> {
    let undumpable = |reason: String| {
        SqlError::internal(format!("cannot dump continuous aggregate \"{}\": {reason}", table.name))
    };
    let source = environment.catalog.table(continuous.source);
    let (source, held) =
        source.zip(table.holds.as_ref()).ok_or_else(|| undumpable("it has no source".to_owned()))?;
    let state = dumped_state(continuous, source, &mut session.transaction().store).await?;
    Ok(format!(
        "PERFORM trandb_restore_aggregate({}, {},\n        materialized_only => {}, state => {})",
        relation_literal(table.id, environment),
        quote_text(environment.shown_query(&held.query).trim()),
        continuous.materialized_only,
        quote_text(&serde_json::to_string(&state).map_err(|error| undumpable(error.to_string()))?),
    ))
}

async fn jobs(table: &Table, environment: &Environment, session: &mut Session) -> Result<Vec<String>> {
    let mut jobs = table.jobs.clone();
    jobs.sort_by_key(|job| job.id);
    let keys = jobs.iter().map(|job| state_key(table.id, job.id)).collect();
    let states = read_states(&*session.shared.database, keys).await?;
    let relation = relation_literal(table.id, environment);
    Ok(jobs
        .iter()
        .zip(&states)
        .map(|(job, state)| job_statement(job, state.next_start(&job.timing), &relation))
        .collect())
}

fn job_statement(job: &Job, next_start: i64, relation: &str) -> String {
    let literal = |value: Option<Value>, ty| {
        value.map_or_else(|| "NULL".to_owned(), |value| quote_text(&to_text(&value, ty)))
    };
    let offset = |period: Option<Period>| {
        literal(period.map(|period| Value::Interval(period.interval())), Type::Interval)
    };
    let (period, time) = (
        |period| offset(Some(period)),
        |time: Option<i64>| literal(time.map(Value::Timestamp), Type::Timestamptz),
    );
    let (function, ages) = match job.action {
        Action::Retention { drop_after } => ("add_retention_policy", period(drop_after)),
        Action::Compression { compress_after } => ("add_compression_policy", period(compress_after)),
        Action::Refresh { start_offset, end_offset } => {
            ("add_continuous_aggregate_policy", format!("{}, {}", offset(start_offset), offset(end_offset)))
        }
    };

    let timing = job.timing;
    let added = format!("{function}({relation}, {ages}, schedule_interval => {})", period(timing.interval));
    format!(
        "PERFORM alter_job(trandb_restore_job_id({added}, {}),\n        \
        scheduled => {}, max_runtime => {}, retry_period => {}, initial_start => {}, next_start => {})",
        job.id,
        job.is_scheduled,
        period(timing.max_runtime),
        period(timing.retry_period),
        time(timing.initial_start),
        time(Some(next_start)),
    )
}

//! `EXPLAIN`: shows the plan of a statement, and its actual costs.

use crate::planning::Planned;
use crate::planning::automatic_indexes::{Execution, begin_watched, may_read_automatic, note_writes};
use crate::planning::explain_options::{Options, fields};
use crate::planning::hypopg::hypothetical_catalog;
use crate::planning::tokens::{begin_token_read, describe_tokens};
use crate::{Prepared, Session, StatementResult};
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_exec::explain::{Explain, milliseconds};
use trandb_sql_exec::kv::{Database, Waits};
use trandb_sql_exec::operators::dml::run;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::Statement;
use trandb_sql_types::value::{Row, Value};

/// Runs a function's `EXPLAIN ANALYZE`.
pub(crate) fn analyze_nested<'a>(
    session: &'a mut Session,
    prepared: &'a Prepared,
    statement: &'a Statement,
    params: &'a [Value],
) -> BoxFuture<'a, Result<StatementResult>> {
    let database = session.shared.database.clone();
    with_waits(database, statement, None, Box::pin(session.run(prepared, statement, params, None)))
}

/// Shows the plan of a statement. With `ANALYZE` the statement is executed, including its changes.
pub(super) async fn run_explain(
    session: &mut Session,
    prepared: &Prepared,
    statement: &Statement,
    params: &[Value],
    environment: &Environment,
) -> Result<StatementResult> {
    let Statement::Explain { statement: shown, options } = statement else {
        return Err(SqlError::internal("there is no statement to explain"));
    };
    let Options { is_run, is_generic, is_json, hides_times, hides_summary, shows_tokens } =
        Options::parse(options)?;
    let is_hypothetical = !is_run && !environment.hypothetical.all().is_empty();
    let is_new = is_hypothetical
        || session.open.as_ref().is_some_and(|open| open.has_new_catalog || open.first_catalog.is_some());
    let catalog = &if is_hypothetical {
        hypothetical_catalog(session, environment)?
    } else {
        environment.catalog.clone()
    };
    let (named, values) = match &**shown {
        Statement::Execute { name, args } => {
            session.named(&name.name, args).await.map(|(named, values)| (Some(named), values))?
        }
        _ => (None, params.to_vec()),
    };
    let shown = named.as_ref().and_then(|named| named.statement.as_ref()).unwrap_or(shown);
    let explained = named.as_deref().unwrap_or(prepared);
    let plans = session.planned(explained, catalog, is_new)?;
    let mut planned =
        if is_generic { plans.generic.clone() } else { session.plan_for(&plans, &values, environment)? };
    let nothing_to_show = || SqlError::unsupported(format!("EXPLAIN {}", shown.command()));
    let (mut measured, mut done) = (BTreeMap::new(), None);
    let execution = Execution { prepared: explained, plans: &plans, params: &values, environment };
    if !is_run && !is_generic && !is_hypothetical && !may_read_automatic(session) {
        begin_watched(session, execution, &mut planned).await?;
    }
    if is_run {
        let began = session.shared.database.now();
        let changes_rows = match &*planned {
            Planned::Query(query) => !query.plan.changes().is_empty(),
            Planned::Change(..) => true,
            Planned::Other => return Err(nothing_to_show()),
        };
        if changes_rows {
            session.refuse_read_only(shown)?;
        }
        begin_watched(session, execution, &mut planned).await?;
        if catalog.has_routines() || plans.calls_native {
            session.describe_statement(
                plans.summary.targets.clone(),
                plans.summary.reads_tables,
                plans.calls_stable,
            );
        }
        let has_own_snapshot = !session.nesting.is_read_only;
        let mut exec = session.exec(environment, &values);
        if has_own_snapshot {
            begin_token_read(&plans, &planned, &mut exec)?;
        }
        exec.measure();
        let rows = match &*planned {
            Planned::Change(change, _) => run(change, &mut exec).await.map(|changed| changed.count),
            Planned::Query(query) => {
                exec.collect(&query.plan, &Arc::from([])).await.map(|rows| rows.len() as u64)
            }
            Planned::Other => Ok(0),
        };
        measured = exec.measured();
        session.end_statement();
        let rows = rows?;
        if let Planned::Change(change, _) = &*planned {
            note_writes(session, change, rows, environment);
        }
        session.apply_side_effects(environment).await?;
        done = Some((rows, session.shared.database.now() - began));
    }
    let optimizer = session.optimizer(environment);
    let explain = Explain::new(optimizer.estimator(), &measured, !hides_times);
    let root = match &*planned {
        Planned::Query(query) => explain.query(&query.plan),
        Planned::Change(change, _) => explain.change(change),
        Planned::Other => return Err(nothing_to_show()),
    };
    let mut lines = Vec::new();
    if is_json {
        let mut document = "[\n  {\n    \"Plan\": ".to_owned();
        root.write_json(None, 4, &mut document);
        lines.push(document + JSON_END);
    } else {
        root.write_text(0, &mut lines);
    }
    let mut rows: Vec<Row> = lines.into_iter().map(|line| vec![Value::text(line)]).collect();
    if shows_tokens {
        let exec = session.exec(environment, &values);
        let tokens = describe_tokens(&planned, &*exec.database, &environment.catalog, Some(&exec));
        append_summary(&mut rows, is_json, [("Tokens", Figure::Text(tokens))]);
    }
    if let Some((count, micros)) = done.filter(|_| !hides_summary) {
        append_summary(
            &mut rows,
            is_json,
            [("Rows", Figure::Count(count)), ("Execution Time", Figure::Micros(micros))],
        );
    }
    let (fields, tag) = (fields(options), "EXPLAIN".to_owned());
    Ok(StatementResult::Rows { fields: fields.into(), rows, tag, names: None, taken: 0 })
}

/// The end of the JSON format, after the last member of the statement's object.
const JSON_END: &str = "\n  }\n]";

/// A figure in the summary that follows the plan.
enum Figure {
    Count(u64),
    Micros(i64),
    Text(String),
}

/// Appends lines to the text format, or members to the JSON format.
fn append_summary(
    rows: &mut Vec<Row>,
    is_json: bool,
    summary: impl IntoIterator<Item = (&'static str, Figure)>,
) {
    for (label, figure) in summary {
        let (value, unit) = match figure {
            Figure::Count(count) => (count.to_string(), ""),
            Figure::Micros(micros) => (milliseconds(micros), " ms"),
            Figure::Text(text) if is_json => (serde_json::Value::from(text).to_string(), ""),
            Figure::Text(text) => (text, ""),
        };
        if !is_json {
            rows.push(vec![Value::text(format!("{label}: {value}{unit}"))]);
        } else if let Some(document) = rows.first_mut().and_then(|row| row.first_mut())
            && let Some(members) = document.as_text().and_then(|text| text.strip_suffix(JSON_END))
        {
            *document = Value::text(format!("{members},\n    \"{label}\": {value}{JSON_END}"));
        }
    }
}

/// Adds the waits of `work` to the output of `EXPLAIN ANALYZE` that it returns. The work may include retries and the commit.
pub(super) fn with_waits<'a>(
    database: Arc<dyn Database>,
    statement: &'a Statement,
    forwarded_to: Option<u64>,
    work: BoxFuture<'a, Result<StatementResult>>,
) -> BoxFuture<'a, Result<StatementResult>> {
    Box::pin(async move {
        let mut result = Ok(StatementResult::Empty);
        let mut waits = database.measure_waits(Box::pin(async { result = work.await })).await;
        waits.round_trips += u32::from(forwarded_to.is_some());
        if let (Statement::Explain { options, .. }, Ok(StatementResult::Rows { rows, .. })) =
            (statement, &mut result)
        {
            let options = Options::parse(options)?;
            if !options.hides_summary {
                append_summary(
                    rows,
                    options.is_json,
                    forwarded_to.map(|node| ("Executed On", Figure::Text(format!("n{node}")))),
                );
                append_summary(rows, options.is_json, wait_figures(waits, !options.hides_times));
            }
        }
        result
    })
}

fn wait_figures(waits: Waits, shows_times: bool) -> Vec<(&'static str, Figure)> {
    let time = |time: Duration| Figure::Micros(time.as_micros() as i64);
    let mut figures = vec![
        ("Round Trips", Figure::Count(waits.round_trips.into())),
        ("Lock Waits", Figure::Count(waits.lock_waits.into())),
    ];
    if waits.lock_waits > 0 {
        figures.push(("Lock Wait Time", time(waits.lock_time)));
    }
    if let Some((round_trips, took)) = waits.commit {
        figures
            .extend([("Commit Round Trips", Figure::Count(round_trips.into())), ("Commit Time", time(took))]);
    }
    figures.retain(|(_, figure)| shows_times || matches!(figure, Figure::Count(_)));
    figures
}

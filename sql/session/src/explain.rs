//! `EXPLAIN`: how a statement is done, and what that took.

use super::advisor::Execution;
use super::pause::paused;
use super::{Answer, Planned, Prepared, Session};
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_exec::exec::dml::run;
use trandb_sql_exec::explain::{Explain, Node, milliseconds};
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::Field;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{NamedOption, Statement};
use trandb_sql_types::types::{Modifier, Type};
use trandb_sql_types::value::Value;

impl Session {
    /// Shows the plan of a statement. With `ANALYZE` the statement is run, and changes what it changes.
    pub(super) async fn explain(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
        params: &[Value],
        environment: &Environment,
        may_wait: bool,
    ) -> Result<Answer> {
        let Statement::Explain { statement: shown, options } = statement else {
            return Err(SqlError::internal("there is no statement to explain"));
        };
        let Options { is_run, is_generic, is_json } = Options::parse(options)?;
        let is_hypothetical = !is_run && !environment.hypothetical.all().is_empty();
        let is_new = is_hypothetical
            || self.open.as_ref().is_some_and(|open| open.has_new_catalog || open.first_catalog.is_some());
        let catalog = &if is_hypothetical {
            self.hypothetical_catalog(environment)?
        } else {
            environment.catalog.clone()
        };
        let (named, values) = match &**shown {
            Statement::Execute { name, args } => {
                self.named(&name.name, args).await.map(|(named, values)| (Some(named), values))?
            }
            _ => (None, params.to_vec()),
        };
        let shown = named.as_ref().and_then(|named| named.statement.as_ref()).unwrap_or(shown);
        let explained = named.as_deref().unwrap_or(prepared);
        let plans = self.planned(explained, catalog, is_new)?;
        let mut planned =
            if is_generic { plans.generic.clone() } else { self.plan_for(&plans, &values, environment)? };
        let nothing_to_show = || SqlError::unsupported(format!("EXPLAIN {}", shown.command()));
        let (mut measured, mut done) = (BTreeMap::new(), None);
        let execution = Execution { prepared: explained, plans: &plans, params: &values, environment };
        if !is_run && !is_generic && !is_hypothetical && !self.may_read_automatic() {
            self.begin_watched(execution, &mut planned).await?;
        }
        if is_run {
            if may_wait && let Some(table) = paused(&planned, catalog, environment.statement_time) {
                return self.run_after_pause(table, prepared, statement, params, None).await;
            }
            let began = self.shared.database.now();
            let changes_rows = match &*planned {
                Planned::Query(query) => !query.plan.changes().is_empty(),
                Planned::Change(..) => true,
                Planned::Other => return Err(nothing_to_show()),
            };
            if changes_rows {
                self.refuse_read_only(shown)?;
            }
            self.begin_watched(execution, &mut planned).await?;
            let mut exec = self.exec(environment, &values);
            exec.measure();
            let rows = match &*planned {
                Planned::Change(change, _) => run(change, &mut exec).await?.count,
                Planned::Query(query) => exec.collect(&query.plan, &Arc::from([])).await?.len() as u64,
                Planned::Other => 0,
            };
            measured = exec.measured();
            if let Planned::Change(change, _) = &*planned {
                self.note_writes(change, rows, environment);
            }
            self.do_as_told(environment).await?;
            done = Some((rows, milliseconds(self.shared.database.now() - began)));
        }
        let optimizer = self.optimizer(environment);
        let explain = Explain::new(optimizer.estimator(), &measured);
        let root = match &*planned {
            Planned::Query(query) => explain.query(&query.plan),
            Planned::Change(change, _) => explain.change(change),
            Planned::Other => return Err(nothing_to_show()),
        };
        let lines = if is_json { vec![json_format(&root, done)] } else { text_format(&root, done) };
        let rows = lines.into_iter().map(|line| vec![Value::text(line)]).collect();
        let (fields, tag) = (fields(options), "EXPLAIN".to_owned());
        Ok(Answer::Rows { fields, rows, tag, names: None, taken: 0 })
    }
}

/// `done` has the rows and the milliseconds of a statement that ran.
fn text_format(root: &Node, done: Option<(u64, String)>) -> Vec<String> {
    let mut lines = Vec::new();
    root.write_text(0, &mut lines);
    if let Some((rows, time)) = done {
        lines.extend([format!("Rows: {rows}"), format!("Execution Time: {time} ms")]);
    }
    lines
}

fn json_format(root: &Node, done: Option<(u64, String)>) -> String {
    let mut out = "[\n  {\n    \"Plan\": ".to_owned();
    root.write_json(None, 4, &mut out);
    if let Some((rows, time)) = done {
        out += &format!(",\n    \"Rows\": {rows},\n    \"Execution Time\": {time}");
    }
    out + "\n  }\n]"
}

/// The result column of `EXPLAIN`.
pub(super) fn fields(options: &[NamedOption]) -> Vec<Field> {
    let is_json = Options::parse(options).is_ok_and(|options| options.is_json);
    vec![Field::new("QUERY PLAN", if is_json { Type::Json } else { Type::Text }, Modifier::NONE)]
}

/// Whether a statement is `EXPLAIN (GENERIC_PLAN)`, which takes no values for its parameters.
pub(super) fn is_generic(statement: &Statement) -> bool {
    matches!(statement, Statement::Explain { options, .. } if Options::parse(options).is_ok_and(|options| options.is_generic))
}

#[derive(Default)]
struct Options {
    is_run: bool,
    is_generic: bool,
    is_json: bool,
}

impl Options {
    fn parse(given: &[NamedOption]) -> Result<Self> {
        let mut options = Self::default();
        for option @ NamedOption { name, value } in given {
            let invalid = || {
                SqlError::new(
                    state::INVALID_PARAMETER_VALUE,
                    format!("unrecognized value for EXPLAIN option \"{name}\""),
                )
            };
            match (name.as_str(), option.is_on(), value.as_deref().map(str::to_uppercase).as_deref()) {
                ("analyze", is_on, _) => options.is_run = is_on.ok_or_else(invalid)?,
                ("generic_plan", is_on, _) => options.is_generic = is_on.ok_or_else(invalid)?,
                // These select the amount of detail, which is always the same.
                ("buffers" | "costs" | "settings" | "summary" | "timing" | "verbose" | "wal", is_on, _) => {
                    is_on.map(drop).ok_or_else(invalid)?
                }
                ("format", _, Some(format @ ("TEXT" | "JSON"))) => options.is_json = format == "JSON",
                ("format", _, Some(format @ ("XML" | "YAML"))) => {
                    return Err(SqlError::unsupported(format!("EXPLAIN (FORMAT {format})")));
                }
                ("format", ..) => return Err(invalid()),
                _ => {
                    return Err(SqlError::new(
                        state::SYNTAX_ERROR,
                        format!("unrecognized EXPLAIN option \"{name}\""),
                    ));
                }
            }
        }
        if options.is_run && options.is_generic {
            return Err(SqlError::new(
                state::INVALID_PARAMETER_VALUE,
                "EXPLAIN options ANALYZE and GENERIC_PLAN cannot be used together",
            ));
        }
        Ok(options)
    }
}

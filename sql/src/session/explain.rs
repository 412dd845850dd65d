//! `EXPLAIN`: how a statement is done, and what that took.

use super::pause::paused;
use super::{Answer, Planned, Prepared, Session, text_field};
use crate::error::{Result, SqlError, state};
use crate::exec::dml::run;
use crate::explain::Explain;
use crate::functions::Environment;
use crate::parse::ast::{NamedOption, Statement};
use crate::value::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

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
        let is_run = is_run(options)?;
        let is_new = self.open.as_ref().is_some_and(|open| open.has_new_catalog);
        let catalog = &environment.catalog;
        let (planned, shown, values) = match &**shown {
            Statement::Execute { name, args } => {
                let (named, values) = self.named(&name.name, args).await?;
                let planned = self.planned(&named, catalog, is_new)?;
                (planned, named.statement.clone().unwrap_or_else(|| (**shown).clone()), values)
            }
            _ => (self.planned(prepared, catalog, is_new)?, (**shown).clone(), params.to_vec()),
        };
        let planned = self.plan_for(&planned, &values, environment)?;
        let nothing_to_show = || SqlError::unsupported(format!("EXPLAIN {}", shown.command()));
        let (mut measured, mut done) = (BTreeMap::new(), Vec::new());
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
                self.refuse_read_only(&shown)?;
            }
            let mut exec = self.exec(environment, &values);
            exec.measure();
            let rows = match &*planned {
                Planned::Change(change, _) => run(change, &mut exec).await?.count,
                Planned::Query(query) => exec.collect(&query.plan, &Arc::from([])).await?.len() as u64,
                Planned::Other => 0,
            };
            measured = exec.measured();
            if let Planned::Change(change, _) = &*planned {
                self.shared.of_node.note_changes(&change.table, rows, environment.statement_time);
            }
            self.do_as_told(environment).await?;
            let took = self.shared.database.now() - began;
            done.push(format!("Rows: {rows}"));
            done.push(format!("Execution Time: {:.3} ms", took as f64 / 1000.0));
        }
        let optimizer = self.optimizer(environment);
        let explain = Explain::new(optimizer.estimator(), &measured);
        let lines = match &*planned {
            Planned::Query(query) => explain.query(&query.plan),
            Planned::Change(change, _) => explain.change(change),
            Planned::Other => return Err(nothing_to_show()),
        };
        let rows = lines.into_iter().chain(done).map(|line| vec![Value::text(line)]).collect();
        let (fields, tag) = (text_field("QUERY PLAN"), "EXPLAIN".to_owned());
        Ok(Answer::Rows { fields, rows, tag, names: None, taken: 0 })
    }
}

/// Options that are on or off.
const SWITCHES: [&str; 8] =
    ["analyze", "buffers", "costs", "settings", "summary", "timing", "verbose", "wal"];

/// Whether the statement is run, too. All other options say how much is shown, and here that is always the same.
fn is_run(options: &[NamedOption]) -> Result<bool> {
    let mut is_run = false;
    for NamedOption { name, value } in options {
        let (name, value) = (name.as_str(), value.as_deref().map(str::to_lowercase));
        let is_switch = SWITCHES.contains(&name);
        let is_on = match value.as_deref() {
            None | Some("true" | "on" | "1") if is_switch => true,
            Some("false" | "off" | "0") if is_switch => false,
            Some("text") if name == "format" => continue,
            Some(format @ ("json" | "xml" | "yaml")) if name == "format" => {
                return Err(SqlError::unsupported(format!("EXPLAIN (FORMAT {})", format.to_uppercase())));
            }
            _ if is_switch || name == "format" => {
                let message = format!("unrecognized value for EXPLAIN option \"{name}\"");
                return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
            }
            _ => {
                let message = format!("unrecognized EXPLAIN option \"{name}\"");
                return Err(SqlError::new(state::SYNTAX_ERROR, message));
            }
        };
        if name == "analyze" {
            is_run = is_on;
        }
    }
    Ok(is_run)
}

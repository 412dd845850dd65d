//! SQL statements, `EXECUTE`, `CALL` and the end of a transaction.

use super::Interpreter;
use super::exceptions::{extra_check, extra_check_level, flag_setting};
use crate::planning::demand::Demand;
use crate::routines::record_of;
use crate::statement_result::{Outcome, Typed};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast;
use trandb_sql_types::parse::plpgsql::{Command, IntoClause, Sql, Target};
use trandb_sql_types::value::Row;

const NO_DATA_FOUND: &str = "P0002";
const TOO_MANY_ROWS: &str = "P0003";

impl Interpreter<'_> {
    /// Also returns the parameters of a dynamic command.
    pub(super) async fn command(
        &mut self,
        command: &Command,
        demand: Demand,
    ) -> Result<(Outcome, Vec<Typed>)> {
        match command {
            Command::Static(sql) => Ok((self.call.execute(sql, demand).await?, Vec::new())),
            Command::Dynamic { text, params } => {
                let missing = || {
                    SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "query string argument of EXECUTE is null")
                };
                let (text, mut values) = (self.evaluate_text(text).await?.ok_or_else(missing)?, Vec::new());
                for param in params {
                    values.push(self.call.evaluate(param).await?);
                }
                Ok((self.call.execute_text(&text, values.clone(), demand).await?, values))
            }
        }
    }

    /// Returns all rows of a query, and their type.
    pub(super) async fn query(&mut self, query: &Command) -> Result<(Type, Vec<Row>)> {
        let (fields, rows) = self.command(query, Demand::All).await?.0.into_rows()?;
        Ok((record_of(&fields)?, rows))
    }

    pub(super) async fn run_command(&mut self, command: &Command, into: Option<&IntoClause>) -> Result<()> {
        let is_static = matches!(command, Command::Static(_));
        let demand = match into.filter(|_| is_static) {
            Some(into)
                if into.is_strict
                    || extra_check_level(&self.call.session.settings, "too_many_rows").is_some() =>
            {
                Demand::First(2)
            }
            Some(_) => Demand::First(1),
            None => Demand::All,
        };
        let (Outcome { rows, count, is_change }, params) = self.command(command, demand).await?;
        self.row_count = count.unwrap_or(0);
        if is_static && (is_change || rows.is_some()) {
            self.set_found(self.row_count > 0);
        }

        let (into, (fields, rows)) = match (into, rows) {
            (Some(into), Some(rows)) => (into, rows),
            (Some(_), None) => {
                return Err(SqlError::new(
                    state::SYNTAX_ERROR,
                    "INTO used with a command that cannot return data",
                ));
            }
            (None, Some(_)) if is_static => {
                return Err(SqlError::new(state::SYNTAX_ERROR, "query has no destination for result data")
                    .hint("If you want to discard the results of a SELECT, use PERFORM instead."));
            }
            (None, _) => return Ok(()),
        };
        let too_many = || SqlError::new(TOO_MANY_ROWS, "query returned more than one row");
        match rows.len() {
            0 if into.is_strict => {
                return Err(self.with_parameters(
                    SqlError::new(NO_DATA_FOUND, "query returned no rows"),
                    command,
                    params,
                ));
            }
            2.. if into.is_strict || is_static && is_change => {
                return Err(self.with_parameters(too_many(), command, params));
            }
            2.. if is_static => extra_check(
                &self.call.session.settings,
                &mut self.call.session.notices,
                "too_many_rows",
                too_many(),
            )?,
            _ => {}
        }
        match (rows.into_iter().next(), self.row_variable(&into.targets)) {
            (Some(row), None) => self.assign_fields(&into.targets, row, fields.iter().map(|field| field.ty)),
            (row, _) => self.assign_row(&into.targets, row, record_of(&fields)?),
        }
    }

    /// Adds the detail of `print_strict_params`.
    fn with_parameters(&mut self, error: SqlError, command: &Command, params: Vec<Typed>) -> SqlError {
        let mut named: Vec<(String, Typed)> = (1..).map(|number| format!("${number}")).zip(params).collect();
        if let Command::Static(sql) = command {
            named.extend(sql.names.iter().rev().map(|known| {
                (known.name.clone(), (self.call.values[known.slot].clone(), self.call.types[known.slot].0))
            }));
        }
        if named.is_empty()
            || !self
                .program
                .prints_strict_params
                .or(flag_setting(&self.call.session.settings, "plpgsql.print_strict_params"))
                .unwrap_or(false)
        {
            return error;
        }
        let shown = named.iter().map(|(name, value)| match self.text_of(value) {
            Some(text) => format!("{name} = '{}'", text.replace('\'', "''")),
            None => format!("{name} = NULL"),
        });
        error.detail(format!("parameters: {}", shown.collect::<Vec<_>>().join(", ")))
    }

    pub(super) async fn call_procedure(
        &mut self,
        sql: &Sql,
        call: &ast::Call,
        targets: &[Option<Target>],
    ) -> Result<()> {
        let (_, outputs) = self.call.bind(sql, |binder| binder.procedure_call(call))?;
        let target = |arg: Option<usize>| match arg.and_then(|at| targets[at].as_ref()) {
            Some(target) => self.check_assignable(target.slot).map(|()| target),
            None => {
                Err(SqlError::new(state::SYNTAX_ERROR, "the argument of an output parameter is not writable"))
            }
        };
        let targets = outputs.into_iter().map(target).collect::<Result<Vec<_>>>()?;

        let (fields, rows) = self.call.execute(sql, Demand::All).await?.rows.unwrap_or_default();
        let values = rows.into_iter().flatten().zip(fields.iter().map(|field| field.ty));
        targets.into_iter().zip(values).try_for_each(|(target, value)| self.assign(target, value))
    }

    pub(super) async fn end_transaction(&mut self, commits: bool, chains: bool) -> Result<()> {
        let session = self.call.change_session();
        if !session.nesting.may_commit {
            return Err(SqlError::new(state::INVALID_TRANSACTION_TERMINATION, "invalid transaction termination")
                .hint("Only CALL and DO can end a transaction, outside of transaction blocks and of blocks with EXCEPTION."));
        }
        session.refuse_if_forwarded()?;
        Box::pin(session.materialize_held_cursors(commits)).await?;
        let modes = chains.then(|| session.modes());
        match commits {
            // After a conflict nothing is committed, and the statement can still be retried.
            true => session.commit().await?,
            false => {
                // Variables keep their values.
                session.await_predecessors().await?;
                session.roll_back().await;
            }
        }
        session.routines.has_committed |= commits;
        session.apply_zone_settings();
        session
            .begin(modes.map(|modes| modes.isolation), modes.map(|modes| modes.read_only), true, None)
            .await
    }
}

//! Runs the statements of a function in its session.

use super::Activation;
use crate::planning::demand::Demand;
use crate::planning::explain_options::analyzed;
use crate::statement::explain::analyze_nested;
use crate::statement::start::Ready;
use crate::statement_result::{Outcome, Typed, count_in};
use crate::transaction::predecessors::{admits_predecessors, is_pipelined};
use crate::{Prepared, Session, StatementResult};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_api::boxed;
use trandb_sql_expr::functions::variables::Variables;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Ddl, ObjectKind, Statement, Transaction};
use trandb_sql_types::parse::plpgsql::{Conflict, Name, Sql};
use trandb_sql_types::parse::token::{significant, without_constants};
use trandb_sql_types::value::{Row, Value};

/// The bytes of a statement that the context of an error quotes.
const QUOTED_BYTES_MAX: usize = 2048;

fn in_statement(error: SqlError, text: &str) -> SqlError {
    // A connection string may contain a password.
    let is_secret =
        significant(text).nth(1).is_some_and(|word| word.text.eq_ignore_ascii_case("subscription"));
    let redacted = is_secret.then(|| without_constants(text));
    let text = redacted.as_deref().unwrap_or(text);
    error.in_function(&format!("SQL statement \"{}\"", &text[..text.floor_char_boundary(QUOTED_BYTES_MAX)]))
}

fn check_allowed(statement: &Statement, is_read_only: bool) -> Result<()> {
    let needs_own_transaction = match statement.as_ddl() {
        Some(Ddl::CreateDatabase { .. }) => true,
        Some(Ddl::Drop(drop)) => drop.kind == ObjectKind::Database,
        _ => matches!(statement, Statement::Maintain { is_vacuum: true, .. }),
    };
    let refused =
        |state, reason: &str| Err(SqlError::new(state, format!("{} {reason}", statement.command())));
    match statement {
        Statement::Unsupported(error) => Err((**error).clone().into()),
        Statement::Query(_) => Ok(()),
        _ if is_read_only => {
            refused(state::FEATURE_NOT_SUPPORTED, "is not allowed in a non-volatile function")
        }
        _ if needs_own_transaction => {
            refused(state::ACTIVE_SQL_TRANSACTION, "cannot be executed from a function")
        }
        Statement::Transaction(
            Transaction::SetConstraints { .. } | Transaction::SetModes(_) | Transaction::SetDefaultModes(_),
        ) => Ok(()),
        Statement::Transaction(_) | Statement::Copy(_) => {
            refused(state::FEATURE_NOT_SUPPORTED, "is not allowed in a function")
        }
        _ => Ok(()),
    }
}

impl Session {
    /// Runs the statements of a text, and returns the result of the last one.
    pub(crate) async fn run_dynamic(
        &mut self,
        text: &str,
        params: Vec<Typed>,
        demand: Demand,
    ) -> Result<Outcome> {
        let may_commit = std::mem::take(&mut self.nesting.may_commit);
        let outcome = self.run_non_atomic(text, params, demand).await;
        self.nesting.may_commit = may_commit;
        outcome
    }

    /// Runs the statements of a text, in which a `CALL` may commit if the running routine may.
    pub fn run_non_atomic<'f>(
        &'f mut self,
        text: &'f str,
        params: Vec<Typed>,
        demand: Demand,
    ) -> BoxFuture<'f, Result<Outcome>> {
        Box::pin(async move {
            let name = |(slot, (_, ty)): (usize, &Typed)| {
                (
                    Name { label: None, name: format!("${}", slot + 1), slot },
                    (if *ty == Type::Unknown { Type::Text } else { *ty }, Modifier::NONE),
                )
            };
            let names = params.iter().enumerate().map(name).collect();
            let variables = Arc::new(Variables {
                names,
                conflict: Conflict::UseColumn,
                constants: None,
                is_stored: false,
                has_release_names: self.nesting.has_release_names,
                dialect: self.nesting.dialect,
                collations: Default::default(),
            });
            let values: Row = params.into_iter().map(|(value, _)| value).collect();

            let mut outcome = Outcome::default();
            for (position, (statement, range)) in
                self.parse_in(variables.dialect, text).await?.into_iter().enumerate()
            {
                if position > 0 {
                    trandb_sql_types::budget::yield_now().await;
                    self.check_cancelled()?;
                }
                let prepared = Prepared::nested(Some(statement), &text[range]);
                let result = self.run_nested((&prepared, &mut None), &variables, &values, demand).await;
                self.apply_zone_settings();
                outcome = result.map_err(|error| in_statement(error, text))?;
            }
            Ok(outcome)
        })
    }

    async fn run_nested(
        &mut self,
        (prepared, ready): (&Prepared, &mut Option<Ready>),
        variables: &Arc<Variables>,
        values: &[Value],
        demand: Demand,
    ) -> Result<Outcome> {
        let Some(statement) = &prepared.statement else { return Ok(Outcome::default()) };
        if ready.is_none() {
            check_allowed(statement, self.nesting.is_read_only)?;
            self.check_forwarded_statement(statement)?;
        }
        let is_query = matches!(statement, Statement::Query(_));
        self.routines.suspended = None;
        self.nesting.demand = if is_query { demand } else { Demand::All };
        self.nesting.frame.variables = match statement {
            Statement::Ddl(ddl) if matches!(**ddl, Ddl::CreateTableAs(_)) => {
                Some(Arc::new(Variables { constants: Some(values.to_vec()), ..Variables::clone(variables) }))
            }
            Statement::Explain { statement, .. } if matches!(**statement, Statement::Execute { .. }) => None,
            Statement::Query(_)
            | Statement::Dml(_)
            | Statement::Explain { .. }
            | Statement::Declare(_)
            | Statement::Call(_) => Some(variables.clone()),
            _ => None,
        };
        let outcome = match self.is_nested() && (is_query || matches!(statement, Statement::Dml(_))) {
            true => self.run_in_function((prepared, ready), statement, values).await,
            false => boxed(|| self.run_like_client(prepared, statement, values)).await,
        };
        (self.nesting.frame.variables, self.nesting.demand) = (None, Demand::All);
        outcome
    }

    async fn run_like_client(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
        values: &[Value],
    ) -> Result<Outcome> {
        let is_change = matches!(statement, Statement::Dml(_));
        let is_planned = is_change || matches!(statement, Statement::Query(_));
        if !admits_predecessors(statement) {
            self.await_predecessors().await?;
        }
        let was_pipelined = self.set_pipelined(self.is_pipelined && is_pipelined(statement));
        let answer = if is_planned { None } else { boxed(|| self.control(statement, prepared)).await };
        let answer = match answer {
            Some(answer) => answer,
            None if analyzed(statement).is_some() => analyze_nested(self, prepared, statement, values).await,
            None => self.run(prepared, statement, values, None).await,
        };
        self.set_pipelined(was_pipelined);

        Ok(match answer? {
            StatementResult::Rows { fields, rows, .. } => {
                Outcome { count: Some(rows.len() as u64), rows: Some((fields, rows)), is_change }
            }
            StatementResult::Done(tag) => Outcome { count: count_in(&tag), rows: None, is_change },
            _ => Outcome::default(),
        })
    }
}

impl Activation<'_> {
    /// Runs a statement of the body.
    pub(crate) fn execute<'s>(&'s mut self, sql: &'s Sql, demand: Demand) -> BoxFuture<'s, Result<Outcome>> {
        boxed(|| async move {
            let cached = self.cached(sql);
            let prepared = match cached.prepared.get() {
                Some(prepared) => prepared,
                None => {
                    let statement = self
                        .session
                        .parse_in(cached.variables.dialect, &sql.text)
                        .await?
                        .pop()
                        .map(|(statement, _)| statement);
                    cached.prepared.get_or_init(|| Prepared::nested(statement, &sql.text))
                }
            };
            let mut unkept = None;
            let (session, values, ready) = self.parts_for(sql);
            let ready = ready.unwrap_or(&mut unkept);
            let outcome = session.run_nested((prepared, ready), &cached.variables, values, demand).await;
            self.session.apply_zone_settings();
            let error = match outcome {
                Ok(_) if let Err(error) = self.follow_types() => error,
                Ok(_) => return outcome,
                Err(error) => error,
            };
            Err(if self.code.routine.language_name() == "sql" {
                error
            } else {
                in_statement(error, &sql.text)
            })
        })
    }

    /// Runs the statements of a text, and returns the result of the last one.
    pub(super) fn execute_text<'s>(
        &'s mut self,
        text: &'s str,
        params: Vec<Typed>,
        demand: Demand,
    ) -> BoxFuture<'s, Result<Outcome>> {
        boxed(|| async move {
            self.step().await?;
            let outcome = self.change_session().run_dynamic(text, params, demand).await?;
            self.follow_types().map(|()| outcome)
        })
    }
}

//! Dispatches the statements that run in a transaction and have no plan of their own.

use super::define::Definition;
use super::pause::paused_copy;
use super::{Answer, Prepared, Receiver, Session};
use std::sync::Arc;
use trandb_sql_catalog::catalog::Relation;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Ddl, Ident, QualifiedName, Statement};
use trandb_sql_types::value::Value;

/// Fails unless a relation exists and has these columns.
fn require_columns(name: &QualifiedName, columns: &[Ident], environment: &Environment) -> Result<()> {
    let Relation::Table(table) =
        environment.catalog.relation(&environment.catalog.object_name(name)?, &environment.path)?
    else {
        return Ok(());
    };
    columns.iter().find(|column| table.column_named(&column.name).is_none()).map_or(Ok(()), |column| {
        let message = format!("column \"{}\" of relation \"{}\" does not exist", column.name, table.name);
        Err(SqlError::new(state::UNDEFINED_COLUMN, message))
    })
}

impl Session {
    pub(super) async fn run_utility(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
        params: &[Value],
        receiver: Option<(&mut dyn Receiver, &mut u64)>,
    ) -> Result<Answer> {
        let may_wait = self.may_wait_for_pause()?;
        if let Statement::Lock(lock) = statement {
            self.transaction().store.lock_timeout = self.settings.known().lock_timeout;
            return Box::pin(self.lock_tables(lock)).await;
        }
        let (catalog, _) = self.start_statement(prepared, statement, params).await?;
        let environment = Arc::new(self.environment(catalog.clone()));
        match statement {
            Statement::Call(call) => {
                Box::pin(self.call_procedure(call, (&prepared.params, params), &environment)).await
            }
            Statement::Do { language, body } => {
                Box::pin(self.run_block(language.as_deref(), body, &environment)).await
            }
            Statement::Access(access) => {
                self.refuse_read_only(statement)?;
                Box::pin(self.run_access(access)).await
            }
            Statement::Subscription(subscription) => {
                self.refuse_read_only(statement)?;
                Box::pin(self.run_subscription_statement(subscription, &environment)).await
            }
            Statement::Explain { .. } => {
                Box::pin(self.explain(prepared, statement, params, &environment, may_wait)).await
            }
            Statement::Copy(copy) if may_wait && let Some(table) = paused_copy(&copy.kind, &environment) => {
                self.run_after_pause(table, prepared, statement, params, receiver).await
            }
            Statement::Copy(copy) => {
                self.note_copied_tables(prepared, statement, &catalog);
                Box::pin(self.copy(copy, &environment, receiver)).await
            }
            Statement::Maintain { analyzes, tables, columns, .. } => {
                tables
                    .iter()
                    .zip(columns)
                    .try_for_each(|(table, columns)| require_columns(table, columns, &environment))?;
                if *analyzes {
                    Box::pin(self.analyze(tables, &environment)).await?;
                }
                Ok(Answer::Done(statement.command()))
            }
            Statement::Ddl(ddl)
                if let Ddl::CreateTableAs(create) = &**ddl
                    && create.with_data
                    && trandb_sql_ddl::continuous::is_continuous(create) =>
            {
                self.refuse_read_only(statement)?;
                Box::pin(self.create_and_refresh(ddl)).await
            }
            Statement::Ddl(ddl) => {
                self.refuse_read_only(statement)?;
                let answer = Box::pin(self.define(Definition::Statement(ddl))).await?;
                match &**ddl {
                    Ddl::CreateFunction(create) => self.check_function(create.name.name(), &catalog, true)?,
                    Ddl::AlterFunction { function, .. } => {
                        self.check_function(function.name.name(), &catalog, false)?
                    }
                    _ => {}
                }
                Ok(answer)
            }
            // The statements that control a session get here only through `EXECUTE`.
            other => Err(SqlError::unsupported(format!("EXECUTE of {}", other.command()))),
        }
    }
}

//! Dispatches the statements that run in a transaction and have no plan of their own.

use super::copy::statement::run_copy;
use super::explain::run_explain;
use crate::Hooks;
use crate::access::roles::run_access;
use crate::maintenance::analyze::analyze;
use crate::maintenance::vacuum::vacuum;
use crate::schema::ddl::{Definition, run_ddl};
use crate::schema::online::runs_alone;
use crate::schema::table_locks::lock_tables;
use crate::schema::table_locks::weak::{use_bound, use_planned};
use crate::time_series::continuous::create_and_refresh;
use crate::{Prepared, Receiver, Session, StatementResult};
use std::sync::Arc;
use trandb_sql_catalog::definitions::Relation;
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::Binder;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{CopyKind, Ddl, Ident, QualifiedName, Statement};
use trandb_sql_types::parse::token::{Token, significant};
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
    /// With `CONCURRENTLY`, a statement does not keep its locks for later ones. In a transaction block, where PostgreSQL refuses it, it warns.
    fn follow_concurrently(&mut self, prepared: &Prepared, ddl: &Ddl) {
        let is_keyword = |token: Token<'_>| token.text.eq_ignore_ascii_case("concurrently");
        if !matches!(ddl, Ddl::Reindex { .. } | Ddl::CreateIndex(_) | Ddl::Drop(_) | Ddl::AlterTable(_))
            || !significant(&prepared.text().text).any(is_keyword)
        {
            return;
        }

        self.batch.commits_at_once |= !self.is_in_block();
        let warning = match ddl {
            Ddl::Reindex { .. } => {
                "CONCURRENTLY has no effect on REINDEX: writers wait until the transaction ends"
            }
            _ if runs_alone(self) => return,
            _ => {
                "CONCURRENTLY has no effect in a transaction block: the table stays locked until the transaction ends"
            }
        };
        self.notices.push(("WARNING", warning.to_owned()));
    }

    /// Takes the weak table locks of a `COPY` or an `EXPLAIN`. Returns whether it must start again.
    async fn use_tables_of(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
        environment: &Environment,
        is_new: bool,
    ) -> Result<bool> {
        let catalog = &environment.catalog;
        if let Statement::Explain { statement: shown, .. } = statement {
            let named = match &**shown {
                Statement::Execute { name, .. } => Some(self.statement(&name.name)?),
                _ => None,
            };
            let prepared = named.as_deref().unwrap_or(prepared);
            let plans = self.planned(prepared, catalog, is_new)?;
            return use_planned(self, &plans, &plans.generic, catalog).await;
        }
        let Statement::Copy(copy) = statement else { return Ok(false) };
        // The statement itself reports errors.
        let ((query, change), named) = {
            let binder = Binder::new(environment, Vec::new());
            let bound = match &copy.kind {
                CopyKind::ToStdout(query) => (binder.whole_query(query).ok(), None),
                CopyKind::DmlToStdout(dml) => (None, binder.change(dml).ok().map(|(change, _)| change)),
                CopyKind::FromStdin { table, columns, .. } => (
                    None,
                    binder.named_relation(table).and_then(|table| binder.copy_from(table, columns, 0)).ok(),
                ),
                CopyKind::Server => (None, None),
            };
            (bound, binder.body.named_objects.take())
        };
        use_bound(self, (query.as_ref().map(|query| &query.plan), change.as_ref()), &named, catalog).await
    }

    pub(super) async fn run_utility(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
        params: &[Value],
        receiver: Option<(&mut dyn Receiver, &mut u64)>,
    ) -> Result<StatementResult> {
        if let Statement::Lock(lock) = statement {
            self.transaction().store.lock_timeout = self.settings.known().lock_timeout;
            return Box::pin(lock_tables(self, lock)).await;
        }
        if let Statement::Ddl(ddl) = statement {
            self.refuse_read_only(statement)?;
            if !matches!(**ddl, Ddl::Drop(_) | Ddl::Truncate(_)) {
                self.temporary.check_memory().map_err(trandb_sql_exec::operators::out_of_memory)?;
            }
            self.follow_concurrently(prepared, ddl);
        }
        let (catalog, environment) = loop {
            let (catalog, is_new) = self.start_statement(statement, params).await?;
            let environment = Arc::new(self.environment(catalog.clone()));
            if !Box::pin(self.use_tables_of(prepared, statement, &environment, is_new)).await? {
                break (catalog, environment);
            }
        };
        match statement {
            Statement::Call(call) => {
                Box::pin(self.call_procedure(call, (&prepared.params, params), &environment)).await
            }
            Statement::Do { language, body } => {
                Box::pin(self.run_block(language.as_deref(), body, &environment)).await
            }
            Statement::Access(access) => {
                self.refuse_read_only(statement)?;
                self.shared.database.check_audit()?;
                Box::pin(run_access(self, access)).await.inspect(|_| self.audit(prepared, None))
            }
            Statement::Subscription(subscription) => {
                self.refuse_read_only(statement)?;
                self.shared.database.check_audit()?;
                let result =
                    (Hooks::registered()?.run_subscription_statement)(self, subscription, &environment).await;
                result.inspect(|_| self.audit(prepared, None))
            }
            Statement::Explain { .. } => {
                Box::pin(run_explain(self, prepared, statement, params, &environment)).await
            }
            Statement::Copy(copy) => Box::pin(run_copy(self, copy, &environment, receiver)).await,
            Statement::Maintain { is_vacuum, analyzes, tables, columns, .. } => {
                tables
                    .iter()
                    .zip(columns)
                    .try_for_each(|(table, columns)| require_columns(table, columns, &environment))?;
                if *is_vacuum {
                    Box::pin(vacuum(&self.shared, &mut self.notices, tables, &environment)).await?;
                }
                if *analyzes {
                    Box::pin(analyze(self, tables, &environment)).await?;
                }
                Ok(StatementResult::Done(statement.command()))
            }
            Statement::Ddl(ddl)
                if let Ddl::CreateTableAs(create) = &**ddl
                    && create.with_data
                    && trandb_sql_ddl::continuous::is_continuous(create) =>
            {
                Box::pin(create_and_refresh(self, ddl)).await
            }
            Statement::Ddl(ddl) => {
                let answer = run_ddl(self, Definition::Statement(ddl)).await?;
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

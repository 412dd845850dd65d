//! The services of a session for its schema changes.

use super::ddl::renew_snapshot;
use super::table_locks::schema_changes::lock_rows_of;
use crate::{Open, Session};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{ObjectId, Table};
use trandb_sql_ddl::SchemaHost;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::LockMode;
use trandb_sql_types::value::Value;

/// Lets a transaction with one snapshot read newer rows, until the end of its statement's attempt.
async fn read_latest(open: &mut Open) -> Result<()> {
    let store = &mut open.store;
    if store.has_single_snapshot() { store.read_latest(true).await } else { Ok(()) }
}

impl SchemaHost for Session {
    fn environment_for(&self, table: ObjectId, statement: &Environment) -> Environment {
        let Environment { catalog, authority, path, .. } = statement;
        let authority = catalog
            .table(table)
            .map_or_else(|| authority.clone(), |_| authority.for_definitions(Some(table), catalog));
        Environment { authority, path: path.clone(), ..self.environment(catalog.clone()) }
    }

    fn exclude_writers<'a>(&'a mut self, table: &'a Table, mode: LockMode) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            if lock_rows_of(self, table, mode).await? {
                renew_snapshot(self).await?;
            }
            read_latest(self.transaction()).await
        })
    }

    fn read_committed_rows(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            renew_snapshot(self).await?;
            read_latest(self.transaction()).await
        })
    }

    /// A write could go to a keyspace that the change replaces, and would be repeated with each attempt.
    fn evaluate<'a>(
        &'a mut self,
        expr: &'a Expr,
        row: &'a [Value],
        environment: &'a Environment,
    ) -> BoxFuture<'a, Result<Value>> {
        Box::pin(async move {
            // A schema change binds queries without checking privileges.
            if expr.any(&mut |part| part.subplan().is_some()) {
                return Err(SqlError::unsupported("a subquery in a default or a check constraint"));
            }
            let outside = (self.nesting.clone(), self.acting.replace(environment.authority.clone()));
            (self.nesting.forbids_writes, self.nesting.is_catalog_fixed) = (true, true);
            let value = self.exec(environment, &[]).compute(expr, row, &Arc::from([])).await;
            (self.nesting, self.acting) = outside;
            value
        })
    }
}

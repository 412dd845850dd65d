//! The session in which a schema change runs.

use futures_util::future::BoxFuture;
use std::ops::{Deref, DerefMut};
use trandb_sql_catalog::definitions::{ObjectId, Table};
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::operators::Host;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::LockMode;
use trandb_sql_types::value::Value;

/// The services of a session beyond those that the executor needs.
pub trait SchemaHost: Host {
    /// Returns the environment for the rows of a table, in which functions run as its owner.
    fn environment_for(&self, table: ObjectId, statement: &Environment) -> Environment;

    /// Locks a table against writers until the transaction ends. The statement then sees all that they have committed: at its snapshot if each statement has
    /// one, and otherwise as `ReadMode::Current`.
    fn exclude_writers<'a>(&'a mut self, table: &'a Table, mode: LockMode) -> BoxFuture<'a, Result<()>>;

    /// Lets the statement see all committed rows in the same way, without a lock.
    fn read_committed_rows(&mut self) -> BoxFuture<'_, Result<()>>;

    /// Evaluates an expression that calls sequences or user-defined functions. These may read tables, but not write them.
    fn evaluate<'a>(
        &'a mut self,
        expr: &'a Expr,
        row: &'a [Value],
        environment: &'a Environment,
    ) -> BoxFuture<'a, Result<Value>>;
}

/// The transaction of a session.
pub struct Transaction<'a>(pub &'a mut dyn SchemaHost);

impl Deref for Transaction<'_> {
    type Target = SqlTransaction;

    fn deref(&self) -> &Self::Target {
        self.0.store()
    }
}

impl DerefMut for Transaction<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.0.store_mut()
    }
}

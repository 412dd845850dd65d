//! The session in which a schema change runs.

use crate::catalog::ObjectId;
use crate::error::Result;
use crate::exec::Host;
use crate::functions::Environment;
use crate::kv::Store;
use crate::plan::Expr;
use crate::value::Value;
use futures_util::future::BoxFuture;
use std::ops::{Deref, DerefMut};

/// The services of a session beyond those that the executor needs.
pub(crate) trait SchemaHost: Host {
    /// Returns the environment for the rows of a table, in which functions run as its owner.
    fn environment_for(&self, table: ObjectId, statement: &Environment) -> Environment;

    /// Evaluates an expression that calls sequences or user-defined functions. These may read tables, but not write them.
    fn evaluate<'a>(
        &'a mut self,
        expr: &'a Expr,
        row: &'a [Value],
        environment: &'a Environment,
    ) -> BoxFuture<'a, Result<Value>>;
}

/// The transaction of a session.
pub struct Transaction<'a>(pub(crate) &'a mut dyn SchemaHost);

impl Deref for Transaction<'_> {
    type Target = dyn Store;

    fn deref(&self) -> &Self::Target {
        self.0.store()
    }
}

impl DerefMut for Transaction<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.0.store_mut()
    }
}

//! The arguments of a built-in routine, and the session's services for it.

use super::Native;
use crate::catalog::ObjectId;
use crate::ddl::Schema;
use crate::error::{Result, SqlError, state};
use crate::functions::Environment;
use crate::kv::Store;
use crate::plan::RoutineCall;
use crate::session::Session;
use crate::session::define::Definition;
use crate::session::routines::{Demand, Outcome, Typed};
use crate::types::Type;
use crate::value::{Array, Row, Value};
use futures_util::future::BoxFuture;

/// One call of a [`Native`].
pub(in crate::session) struct Call<'a> {
    pub(in crate::session) session: &'a mut Session,
    native: &'static Native,
    args: Vec<Typed>,
}

/// The result of a set-returning routine.
pub(in crate::session) fn set_of(elements: impl IntoIterator<Item = Value>) -> Value {
    Value::Array(Array::of(elements.into_iter().collect()).into())
}

impl Call<'_> {
    /// An argument and its actual type. NULL if this overload has no such parameter.
    pub(in crate::session) fn typed(&self, name: &str) -> Typed {
        let position = self.native.inputs.iter().position(|input| input.name == name);
        position.map_or((Value::Null, Type::Unknown), |at| self.args[at].clone())
    }

    pub(in crate::session) fn arg(&self, name: &str) -> Value {
        self.typed(name).0
    }

    /// Whether a boolean argument is true.
    pub(in crate::session) fn flag(&self, name: &str) -> bool {
        self.arg(name) == Value::Bool(true)
    }

    /// A `regclass` or `oid` argument. Fails with `22004` if it is NULL.
    pub(in crate::session) fn object(&self, name: &str) -> Result<ObjectId> {
        match self.arg(name) {
            Value::Int(id) => Ok(id as ObjectId),
            _ => Err(SqlError::new(state::NULL_VALUE_NOT_ALLOWED, format!("{name} cannot be NULL"))),
        }
    }

    /// Fails where a statement could not write, as in a read-only transaction, and below cluster version 7.
    pub(in crate::session) fn require_writable(&self) -> Result<()> {
        let (session, command) = (&self.session, format!("{}()", self.native.name));
        session.refuse_if_restricted(&command)?;
        if session.nesting.forbids_writes {
            return Err(SqlError::unsupported("a function that writes during a schema change"));
        }
        if session.modes().read_only {
            let message = format!("cannot execute {command} in a read-only transaction");
            return Err(SqlError::new(state::READ_ONLY_SQL_TRANSACTION, message));
        }
        match session.shared.database.has_data_models() {
            true => Ok(()),
            false => Err(SqlError::unsupported(format!("{command} below cluster version 7"))),
        }
    }
}

impl Session {
    pub(in crate::session) async fn run_native(
        &mut self,
        native: &'static Native,
        call: &RoutineCall,
        args: &[Value],
    ) -> Result<Value> {
        let args = args.iter().cloned().zip(call.types.parameters.iter().map(|(ty, _)| *ty)).collect();
        self.begin_statement().await?;
        let value = (native.body)(Call { session: self, native, args }).await?;
        self.transaction().store.settle_new().await?;
        Ok(value)
    }

    /// The environment with the open transaction's catalog.
    pub(in crate::session) fn current_environment(&mut self) -> Environment {
        let catalog = self.transaction().catalog.clone();
        self.environment(catalog)
    }

    /// Runs statements in the open transaction, as the current role. Returns the result of the last one.
    pub(in crate::session) fn run_text<'a>(
        &'a mut self,
        text: &'a str,
        params: Vec<Typed>,
    ) -> BoxFuture<'a, Result<Outcome>> {
        Box::pin(async move {
            self.go_on().await?;
            self.transaction().store.has_several_statements();
            self.run_dynamic(text, params, Demand::All).await
        })
    }

    /// The same for a statement that returns rows.
    pub(in crate::session) async fn query_text(
        &mut self,
        text: &str,
        params: Vec<Typed>,
    ) -> Result<Vec<Row>> {
        Ok(self.run_text(text, params).await?.into_rows()?.1)
    }

    /// Changes the catalog like a DDL statement, after locking `targets`. `edit` runs again after a concurrent change. It must read the
    /// objects from its `Schema`, and check privileges itself.
    pub(in crate::session) async fn edit_catalog(
        &mut self,
        targets: &[ObjectId],
        edit: impl for<'s, 't> Fn(&'s mut Schema<'t>) -> BoxFuture<'s, Result<()>> + Send + Sync,
    ) -> Result<()> {
        Box::pin(self.define(Definition::Edit(targets, &edit))).await.map(drop)
    }
}

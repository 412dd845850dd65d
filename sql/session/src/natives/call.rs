//! The arguments of a built-in routine, and the session's services for it.

use super::Native;
use crate::Session;
use crate::errors::read_only_transaction;
use crate::planning::demand::Demand;
use crate::statement_result::{Outcome, Typed};
use futures_util::future::BoxFuture;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_expr::plan::RoutineCall;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Row, Value};

/// One call of a [`Native`].
pub struct Call<'a> {
    pub session: &'a mut Session,
    native: &'static Native,
    args: Vec<Typed>,
}

/// The result of a set-returning routine.
pub fn set_of(elements: impl IntoIterator<Item = Value>) -> Value {
    Value::Array(Array::of(elements.into_iter().collect()).into())
}

impl Call<'_> {
    /// An argument and its actual type. NULL if this overload has no such parameter.
    pub(crate) fn typed(&self, name: &str) -> Typed {
        let position = self.native.inputs.iter().position(|input| input.name == name);
        position.map_or((Value::Null, Type::Unknown), |at| self.args[at].clone())
    }

    pub fn arg(&self, name: &str) -> Value {
        self.typed(name).0
    }

    /// Whether a boolean argument is true.
    pub fn flag(&self, name: &str) -> bool {
        self.arg(name) == Value::Bool(true)
    }

    /// A `regclass` or `oid` argument. Fails with `22004` if it is NULL, and with `42P01` if it belongs to another database.
    pub fn object(&self, name: &str) -> Result<ObjectId> {
        match self.arg(name) {
            Value::Int(id) if self.session.cached_catalog().is_foreign(id as ObjectId) => {
                Err(SqlError::new(state::UNDEFINED_TABLE, format!("relation with OID {id} does not exist")))
            }
            Value::Int(id) => Ok(id as ObjectId),
            _ => Err(SqlError::new(state::NULL_VALUE_NOT_ALLOWED, format!("{name} cannot be NULL"))),
        }
    }

    /// Fails where a statement could not write, as in a read-only transaction.
    pub fn require_writable(&self) -> Result<()> {
        let (session, command) = (&self.session, format!("{}()", self.native.name));
        session.refuse_if_restricted(&command)?;
        if session.nesting.forbids_writes {
            return Err(SqlError::unsupported("a function that writes during a schema change"));
        }
        if session.modes().read_only {
            return Err(read_only_transaction(&command));
        }
        Ok(())
    }
}

pub(crate) async fn run_native(
    session: &mut Session,
    native: &'static Native,
    call: &RoutineCall,
    args: &[Value],
) -> Result<Value> {
    let args = args.iter().cloned().zip(call.types.parameters.iter().map(|(ty, _)| *ty)).collect();
    session.begin_statement();
    // It may have effects outside of the transaction.
    session.await_predecessors().await?;
    let was_pipelined = session.set_pipelined(false);
    let value = (native.body)(Call { session, native, args }).await;
    session.set_pipelined(was_pipelined);
    let value = value?;
    session.transaction().store.flush_inserts().await?;
    Ok(value)
}

/// Runs statements in the open transaction, as the current role. Returns the result of the last one.
fn run_text<'a>(
    session: &'a mut Session,
    text: &'a str,
    params: Vec<Typed>,
) -> BoxFuture<'a, Result<Outcome>> {
    Box::pin(async move {
        session.check_cancelled()?;
        session.transaction().store.has_several_statements();
        session.run_dynamic(text, params, Demand::All).await
    })
}

/// Runs statements in the open transaction, as the current role. Returns the rows of the last one.
pub fn query_text<'f>(
    session: &'f mut Session,
    text: &'f str,
    params: Vec<Typed>,
) -> BoxFuture<'f, Result<Vec<Row>>> {
    Box::pin(async move { Ok(run_text(session, text, params).await?.into_rows()?.1) })
}

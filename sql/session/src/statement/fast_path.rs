//! PostgreSQL's fast-path interface, which calls a function by its OID.

use crate::Session;
use futures_util::future::BoxFuture;
use trandb_sql_expr::functions::built_in::any_routine;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_types::error::{Result, SqlError, state};

impl Session {
    /// Returns a query that calls a function, and the OIDs of its parameter types.
    ///
    /// # Errors
    /// `42883` if there is no such function, `0A000` unless it returns one value.
    pub fn fast_path_query(&self, function: u32) -> BoxFuture<'_, Result<(String, Vec<u32>)>> {
        Box::pin(async move {
            let environment = self.environment(self.catalog(false).await?);
            let routine = any_routine(function, &environment).ok_or_else(|| {
                SqlError::new(
                    state::UNDEFINED_FUNCTION,
                    format!("function with OID {function} does not exist"),
                )
            })?;
            let name = quote_name(&routine.name);
            if routine.returns_set || routine.is_procedure || routine.aggregate.is_some() {
                return Err(SqlError::unsupported(format!("calling {name} through the fast-path interface")));
            }

            let schema = quote_name(&environment.catalog.schema_name(routine.schema));
            let types: Vec<u32> = routine.parameters.iter().map(|(_, ty)| *ty).collect();
            let arguments: Vec<String> = (1..=types.len()).map(|number| format!("${number}")).collect();
            Ok((format!("SELECT {schema}.{name}({})", arguments.join(", ")), types))
        })
    }
}

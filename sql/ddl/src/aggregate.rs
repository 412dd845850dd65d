//! `CREATE AGGREGATE`.

use super::Schema;
use super::function_signature::check_replacement;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Object, Routine};
use trandb_sql_planner::bind::Binder;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::CreateAggregate;

impl Schema<'_> {
    pub(crate) async fn create_aggregate(&mut self, create: &CreateAggregate) -> Result<()> {
        let (schema, name) =
            self.catalog.place(&self.catalog.object_name(&create.name)?, &self.environment.path)?;
        let mut routine =
            Routine { schema, name, ..Binder::new(self.environment, Vec::new()).define_aggregate(create)? };
        routine.id = match self.catalog.named(schema, &routine.unique_name()) {
            Some(Object::Function(old)) if create.or_replace => {
                check_replacement(old, &routine).map(|()| old.id)?
            }
            Some(_) => {
                return Err(SqlError::new(
                    state::DUPLICATE_FUNCTION,
                    format!("function \"{}\" already exists with same argument types", routine.name),
                ));
            }
            None => self.next_id().await?,
        };
        self.put(Object::Function(Arc::new(routine)));
        Ok(())
    }
}

//! Creates, changes and drops user-defined types.

mod composite;
mod domain;
mod enums;
mod range;

use super::Schema;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Name, Object, ObjectId, TypeKind, UserType};
use trandb_sql_planner::bind::dotted;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::QualifiedName;

fn wrong_kind(name: &QualifiedName, kind: &str) -> SqlError {
    SqlError::new(state::WRONG_OBJECT_TYPE, format!("{} is not {kind}", dotted(name)))
}

impl Schema<'_> {
    /// The record of a type, even if a built-in type has the same name.
    pub(crate) fn user_type_named(&self, written: &QualifiedName) -> Result<Arc<UserType>> {
        let (name, path) = (self.catalog.object_name(written)?, &self.environment.path);
        let schemas = self.catalog.schemas_of(&name, path);
        let own = schemas
            .iter()
            .find_map(|schema| self.catalog.user_type(self.catalog.named(*schema, &name.name)?.id()));
        own.cloned().ok_or_else(|| match &name.schema {
            Some(schema) if schemas.is_empty() => {
                SqlError::new(state::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist"))
            }
            _ if self.catalog.type_oid_named(&name, path).is_some() => {
                wrong_kind(written, "a user-defined type")
            }
            _ => SqlError::new(state::UNDEFINED_OBJECT, format!("type \"{name}\" does not exist")),
        })
    }

    fn check_type_name(&self, schema: ObjectId, name: &str) -> Result<()> {
        if name == "citext"
            || self.catalog.is_taken(schema, name)
            || self.catalog.types_named(schema, name).is_some()
        {
            return Err(SqlError::new(state::DUPLICATE_OBJECT, format!("type \"{name}\" already exists")));
        }
        Ok(())
    }

    /// A record with new OIDs and no definition.
    async fn new_type(&mut self, name: &QualifiedName) -> Result<UserType> {
        let (schema, name) = self.catalog.place(&self.catalog.object_name(name)?, &self.environment.path)?;
        self.check_type_name(schema, &name)?;
        Ok(UserType {
            id: self.next_id().await?,
            array_id: self.next_id().await?,
            schema,
            name,
            ..UserType::default()
        })
    }

    fn put_type(&mut self, mut own: UserType) {
        if self.catalog.user_type(own.id).is_none_or(|old| old.name != own.name) {
            own.yields_to_built_in = Type::named(&own.name).is_some_and(|ty| !ty.needs_version_11());
        }
        self.put(Object::Type(Arc::new(own)));
    }

    pub(crate) async fn rename_type(&mut self, name: &QualifiedName, to: &str) -> Result<()> {
        let old = UserType::clone(&*self.user_type_named(name)?);
        self.check_type_name(old.schema, to)?;
        self.put_type(UserType { name: to.to_owned(), ..old });
        Ok(())
    }

    pub(crate) async fn set_type_schema(&mut self, name: &QualifiedName, schema: &str) -> Result<()> {
        let mut moved = UserType::clone(&*self.user_type_named(name)?);
        let (schema, _) =
            self.catalog.place(&Name { schema: Some(schema.to_owned()), name: moved.name.clone() }, &[])?;
        if schema == moved.schema {
            return Ok(());
        }

        self.check_type_name(schema, &moved.name)?;
        if let TypeKind::Range { multirange, .. } = &mut moved.kind {
            self.check_type_name(schema, &multirange.name)?;
            multirange.schema = schema;
        }
        self.put_type(UserType { schema, ..moved });
        Ok(())
    }

    pub(super) fn type_to_drop(
        &mut self,
        name: &QualifiedName,
        is_domain: bool,
        if_exists: bool,
    ) -> Result<Option<Object>> {
        match self.user_type_named(name) {
            Ok(own) if is_domain && own.domain().is_none() => Err(wrong_kind(name, "a domain")),
            Ok(own) => Ok(Some(Object::Type(own))),
            Err(error)
                if if_exists
                    && [state::UNDEFINED_OBJECT, state::INVALID_SCHEMA_NAME].contains(&error.state()) =>
            {
                self.notices.push(format!("{}, skipping", error.fields().message));
                Ok(None)
            }
            // A migration that drops its own type beforehand keeps working when a new built-in type takes the name.
            Err(_) if if_exists && Type::named(name.name()).is_some() => Ok(None),
            Err(error) if error.state() == state::WRONG_OBJECT_TYPE && !is_domain => {
                let message = format!("cannot drop type {} because another object requires it", dotted(name));
                Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message))
            }
            Err(error) => Err(error),
        }
    }
}

//! `CREATE TYPE … AS ENUM`, and changing such types.

use super::Schema;
use crate::bind::object_name;
use crate::catalog::{Name, Object};
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{self, AlterEnum};
use crate::types::Enum;
use std::sync::Arc;

pub(super) fn missing(name: &Name) -> SqlError {
    SqlError::new(state::UNDEFINED_OBJECT, format!("type \"{name}\" does not exist"))
}

impl Schema<'_> {
    pub(super) fn enum_named(&self, name: &Name) -> Option<Arc<Enum>> {
        let schemas = match &name.schema {
            Some(schema) => std::slice::from_ref(schema),
            None => &self.environment.path[..],
        };
        schemas.iter().filter_map(|schema| self.catalog.schema(schema)).find_map(|schema| {
            match self.catalog.named(schema, &name.name) {
                Some(Object::Type(found)) => Some(found.clone()),
                _ => None,
            }
        })
    }

    /// Makes a type.
    ///
    /// # Errors
    /// `42710` where there is one of that name.
    pub async fn create_enum(&mut self, name: &ast::QualifiedName, labels: &[String]) -> Result<()> {
        let (schema, name) = self.catalog.place(&object_name(name)?, &self.environment.path)?;
        if self.catalog.is_taken(schema, &name) {
            return Err(SqlError::new(state::DUPLICATE_OBJECT, format!("type \"{name}\" already exists")));
        }

        if let Some(twice) = labels.iter().enumerate().find(|(at, label)| labels[..*at].contains(label)) {
            let message = format!("enum label \"{}\" used more than once", twice.1);
            return Err(SqlError::new(state::UNIQUE_VIOLATION, message));
        }
        let (id, array_id) = (self.next_id().await?, self.next_id().await?);
        self.put(Object::Type(Arc::new(Enum::new(id, array_id, schema, name, labels.to_vec()))));
        Ok(())
    }

    pub(super) async fn rename_type(&mut self, name: &ast::QualifiedName, to: &str) -> Result<()> {
        let name = object_name(name)?;
        let mut renamed = (*self.enum_named(&name).ok_or_else(|| missing(&name))?).clone();
        if self.catalog.is_taken(renamed.schema, to) {
            return Err(SqlError::new(state::DUPLICATE_OBJECT, format!("type \"{to}\" already exists")));
        }
        to.clone_into(&mut renamed.name);
        self.put(Object::Type(Arc::new(renamed)));
        Ok(())
    }

    /// Changes a type's labels.
    ///
    /// # Errors
    /// `42704` where there is no such type, `42710` for a label that is there.
    pub async fn alter_enum(&mut self, name: &ast::QualifiedName, action: &AlterEnum) -> Result<()> {
        let name = object_name(name)?;
        let mut changed = (*self.enum_named(&name).ok_or_else(|| missing(&name))?).clone();
        let number = |label: &str| {
            changed.number(label).map_err(|_| {
                SqlError::new(
                    state::INVALID_PARAMETER_VALUE,
                    format!("\"{label}\" is not an existing enum label"),
                )
            })
        };
        let taken = |label: &str| format!("enum label \"{label}\" already exists");
        let (place, label) = match action {
            AlterEnum::AddLabel { label, if_not_exists: true, .. } if number(label).is_ok() => {
                self.notices.push(format!("{}, skipping", taken(label)));
                return Ok(());
            }
            AlterEnum::AddLabel { label, neighbor, .. } => {
                let neighbor =
                    neighbor.as_ref().map(|(other, is_after)| number(other).map(|other| (other, *is_after)));
                (changed.room(neighbor.transpose()?)?, label)
            }
            AlterEnum::RenameLabel { from, to } => (number(from)?, to),
        };
        if number(label).is_ok() {
            return Err(SqlError::new(state::DUPLICATE_OBJECT, taken(label)));
        }
        changed.labels.insert(place, label.clone());
        self.put(Object::Type(Arc::new(changed)));
        Ok(())
    }
}

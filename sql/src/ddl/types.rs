//! `CREATE TYPE … AS ENUM`, and changing such types.

use super::Schema;
use crate::bind::{named_in, object_name};
use crate::catalog::{Column, Name, Object, Table};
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
        self.put(Object::Type(Arc::new(Enum::new(id, array_id, schema, name, labels.to_vec())))).await
    }

    pub(super) async fn rename_type(&mut self, name: &ast::QualifiedName, to: &str) -> Result<()> {
        let name = object_name(name)?;
        let mut renamed = (*self.enum_named(&name).ok_or_else(|| missing(&name))?).clone();
        if self.catalog.is_taken(renamed.schema, to) {
            return Err(SqlError::new(state::DUPLICATE_OBJECT, format!("type \"{to}\" already exists")));
        }
        to.clone_into(&mut renamed.name);
        self.put(Object::Type(Arc::new(renamed))).await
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
        self.put(Object::Type(Arc::new(changed))).await
    }

    /// Drops the defaults, checks and columns that depend on a type, if `cascade` allows it. The caller deals with views.
    pub(super) async fn drop_uses_of(&mut self, ty: &Enum, cascade: bool) -> Result<()> {
        let environment = self.environment;
        let names_it = |text: &Option<String>, table: Option<&Table>| {
            text.as_ref().is_some_and(|text| named_in(text, table, environment).contains(&ty.id))
        };

        for id in self.catalog.tables().map(|table| table.id).collect::<Vec<_>>() {
            let Some(before) = self.catalog.table(id).cloned() else { continue };
            let depends = |column: &&Column| {
                !column.is_dropped
                    && ([ty.id, ty.array_id].contains(&column.type_id)
                        || names_it(&column.generated, Some(&before)))
            };
            let columns: Vec<u32> = before.columns.iter().filter(depends).map(|column| column.id).collect();

            let mut table = (*before).clone();
            table.checks.retain(|check| !names_it(&Some(check.expression.clone()), Some(&before)));
            for column in table.columns.iter_mut().filter(|column| names_it(&column.default, None)) {
                column.default = None;
            }
            if columns.is_empty() && table == *before {
                continue;
            }
            if !cascade {
                let message = format!("cannot drop type {} because other objects depend on it", ty.name);
                return Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .detail(format!("table {} depends on type {}", table.name, ty.name))
                    .hint("Use DROP ... CASCADE to drop the dependent objects too."));
            }

            self.notices
                .push(format!("drop cascades to the uses of type {} in table {}", ty.name, table.name));
            for column in columns {
                self.drop_column(&mut table, column, true).await?;
            }
            self.put(Object::Table(Arc::new(table))).await?;
        }
        Ok(())
    }
}

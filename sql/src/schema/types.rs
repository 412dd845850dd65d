//! `CREATE TYPE … AS ENUM`, and changing such types.

use super::Schema;
use crate::bind::{named_in, object_name};
use crate::catalog::{Column, Name, Object, Table};
use crate::enums::Enum;
use crate::error::{Result, SqlError, state};
use sqlparser::ast::{
    self, AlterTypeAddValuePosition, AlterTypeOperation, Ident, UserDefinedTypeRepresentation,
};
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
    /// `42710` where there is one of that name, `0A000` for all but a list of labels.
    pub async fn create_type(
        &mut self,
        name: &ast::ObjectName,
        representation: Option<&UserDefinedTypeRepresentation>,
    ) -> Result<()> {
        let Some(UserDefinedTypeRepresentation::Enum { labels }) = representation else {
            return Err(SqlError::unsupported("CREATE TYPE other than AS ENUM"));
        };
        let (schema, name) = self.catalog.place(&object_name(name)?, &self.environment.path)?;
        if self.catalog.is_taken(schema, &name) {
            return Err(SqlError::new(state::DUPLICATE_OBJECT, format!("type \"{name}\" already exists")));
        }
        let labels: Vec<String> = labels.iter().map(|label| label.value.clone()).collect();
        if let Some(twice) = labels.iter().enumerate().find(|(at, label)| labels[..*at].contains(label)) {
            let message = format!("enum label \"{}\" used more than once", twice.1);
            return Err(SqlError::new(state::UNIQUE_VIOLATION, message));
        }
        let (id, array_id) = (self.next_id().await?, self.next_id().await?);
        self.put(Object::Type(Arc::new(Enum::new(id, array_id, schema, name, labels)))).await
    }

    /// Changes a type's labels or name.
    ///
    /// # Errors
    /// `42704` where there is no such type, `42710` for a label that is there.
    pub async fn alter_type(&mut self, alter: &ast::AlterType) -> Result<()> {
        let name = object_name(&alter.name)?;
        let mut changed = (*self.enum_named(&name).ok_or_else(|| missing(&name))?).clone();
        let number = |changed: &Enum, label: &Ident| {
            let found = changed.number(&label.value);
            found.map_err(|_| {
                let message = format!("\"{}\" is not an existing enum label", label.value);
                SqlError::new(state::INVALID_PARAMETER_VALUE, message)
            })
        };
        let taken = |label: &Ident| {
            SqlError::new(state::DUPLICATE_OBJECT, format!("enum label \"{}\" already exists", label.value))
        };
        match &alter.operation {
            AlterTypeOperation::Rename(rename) => {
                let name = crate::bind::ident(&rename.new_name);
                if self.catalog.is_taken(changed.schema, &name) {
                    let message = format!("type \"{name}\" already exists");
                    return Err(SqlError::new(state::DUPLICATE_OBJECT, message));
                }
                changed.name = name;
            }
            AlterTypeOperation::AddValue(add) => {
                if changed.number(&add.value.value).is_ok() {
                    if !add.if_not_exists {
                        return Err(taken(&add.value));
                    }
                    self.notices.push(format!("enum label \"{}\" already exists, skipping", add.value.value));
                    return Ok(());
                }
                let beside = match &add.position {
                    None => None,
                    Some(AlterTypeAddValuePosition::Before(label)) => Some((number(&changed, label)?, false)),
                    Some(AlterTypeAddValuePosition::After(label)) => Some((number(&changed, label)?, true)),
                };
                let place = changed.room(beside)?;
                changed.labels.insert(place, add.value.value.clone());
            }
            AlterTypeOperation::RenameValue(rename) => {
                let place = number(&changed, &rename.from)?;
                if changed.number(&rename.to.value).is_ok() {
                    return Err(taken(&rename.to));
                }
                changed.labels.insert(place, rename.to.value.clone());
            }
        }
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

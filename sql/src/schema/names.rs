//! Other names and owners for what there is.

use super::Schema;
use super::constraint::names_of;
use crate::bind::{object_name, parts};
use crate::catalog::{Object, Relation, Schema as Named, Sequence, Table, View};
use crate::error::{Result, SqlError, state};
use sqlparser::ast::{self, AlterSchemaOperation, AlterTableOperation, RenameTableNameKind};
use std::sync::Arc;

impl Schema<'_> {
    /// `ALTER … OWNER TO …`. The new owner is a superuser (`session/authorize.rs`), and those own everything already.
    ///
    /// # Errors
    /// Those of names, and `0A000` for kinds of objects that there are not.
    pub fn give(&self, kind: &str, name: &ast::ObjectName) -> Result<()> {
        let wanted = object_name(name)?;
        let missing =
            |code, what: &str| Err(SqlError::new(code, format!("{what} \"{name}\" does not exist")));
        match kind {
            "VIEW" | "MATERIALIZED VIEW" | "SEQUENCE" => {
                self.catalog.relation(&wanted, &self.environment.path).map(drop)
            }
            "TYPE" if self.enum_named(&wanted).is_none() => missing(state::UNDEFINED_OBJECT, "type"),
            "SCHEMA" if self.catalog.schema(&wanted.name).is_none() => {
                missing(state::INVALID_SCHEMA_NAME, "schema")
            }
            "TYPE" | "SCHEMA" | "DATABASE" => Ok(()),
            other => Err(SqlError::unsupported(format!("ALTER {other}"))),
        }
    }

    /// Renames a view or a sequence, or gives it to somebody: that is done with `ALTER TABLE`, too. False where there is more to do.
    pub(super) async fn alter_other(
        &mut self,
        other: &Relation,
        operations: &[AlterTableOperation],
    ) -> Result<bool> {
        for operation in operations {
            match operation {
                AlterTableOperation::OwnerTo { .. } => {}
                AlterTableOperation::RenameTable { table_name } => {
                    let (RenameTableNameKind::As(name) | RenameTableNameKind::To(name)) = table_name;
                    let name = object_name(name)?.name;
                    let object = match other {
                        Relation::View(view) => {
                            Object::View(Arc::new(View { name: name.clone(), ..(**view).clone() }))
                        }
                        Relation::Sequence(sequence) => Object::Sequence(Arc::new(Sequence {
                            name: name.clone(),
                            ..(**sequence).clone()
                        })),
                        _ => return Ok(false),
                    };
                    if object.qualified_name().is_some_and(|(schema, _)| self.catalog.is_taken(schema, &name))
                    {
                        return Err(self.already_there(&name));
                    }
                    self.put(object).await?;
                }
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Renames a constraint, or an index with the one that it belongs to.
    pub(super) fn rename_constraint(&self, table: &mut Table, old: &str, new: String) -> Result<()> {
        let is_taken = names_of(table).contains(&new);
        let indexes = std::iter::once(&mut table.rows).chain(&mut table.indexes).map(|index| &mut index.name);
        let others = table.checks.iter_mut().map(|check| &mut check.name);
        let keys = table.foreign_keys.iter_mut().map(|key| &mut key.name);
        match indexes.chain(others).chain(keys).find(|name| *name == old) {
            Some(_) if is_taken => {
                let message = format!("constraint \"{new}\" for relation \"{}\" already exists", table.name);
                return Err(SqlError::new(state::DUPLICATE_OBJECT, message));
            }
            Some(name) => *name = new,
            None => {
                let message = format!("constraint \"{old}\" for table \"{}\" does not exist", table.name);
                return Err(SqlError::new(state::UNDEFINED_OBJECT, message));
            }
        }
        Ok(())
    }

    /// `ALTER INDEX … RENAME TO …`.
    ///
    /// # Errors
    /// `42P01` where there is none, `42P07` where the name is taken.
    pub async fn rename_index(&mut self, name: &ast::ObjectName, new: &ast::ObjectName) -> Result<()> {
        let name = object_name(name)?;
        let missing =
            |_| SqlError::new(state::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"));
        let (table, index) = self.index_named(&name).map_err(missing)?;
        let new = object_name(new)?.name;
        if self.catalog.is_taken(table.schema, &new) {
            return Err(self.already_there(&new));
        }
        let mut table = (*table).clone();
        self.rename_constraint(&mut table, &index.name, new)?;
        self.put(Object::Table(Arc::new(table))).await
    }

    /// Gives a schema another name.
    ///
    /// # Errors
    /// `3F000` where there is none, `42P06` where the name is taken.
    pub async fn alter_schema(&mut self, alter: &ast::AlterSchema) -> Result<()> {
        let name = parts(&alter.name).pop().unwrap_or_default();
        let missing =
            || SqlError::new(state::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist"));
        let id = self.catalog.schema(&name).ok_or_else(missing)?;
        for operation in &alter.operations {
            match operation {
                AlterSchemaOperation::OwnerTo { .. } => {}
                AlterSchemaOperation::Rename { name: new } => {
                    let new = parts(new).pop().unwrap_or_default();
                    if self.catalog.schema(&new).is_some() {
                        let message = format!("schema \"{new}\" already exists");
                        return Err(SqlError::new(state::DUPLICATE_SCHEMA, message));
                    }
                    let Some(Object::Schema(schema)) = self.catalog.object(id) else {
                        return Err(SqlError::unsupported(format!("renaming the schema {name}")));
                    };
                    let renamed = Object::Schema(Arc::new(Named { name: new, ..(**schema).clone() }));
                    self.put(renamed).await?;
                }
                other => return Err(SqlError::unsupported(format!("ALTER SCHEMA {other}"))),
            }
        }
        Ok(())
    }
}

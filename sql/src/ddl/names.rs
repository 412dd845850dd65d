//! Other names and owners for what there is.

use super::Schema;
use super::constraint::names_of;
use crate::bind::object_name;
use crate::catalog::{Object, Relation, Schema as Named, Sequence, Table, View};
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{AlterTable, AlterTableAction, Ident, ObjectKind, QualifiedName};
use std::sync::Arc;

impl Schema<'_> {
    /// `ALTER … OWNER TO …`. The new owner is a superuser (`session/authorize.rs`), and those own everything already.
    ///
    /// # Errors
    /// Those of names.
    pub fn set_owner(&mut self, kind: ObjectKind, name: &QualifiedName, if_exists: bool) -> Result<()> {
        let wanted = object_name(name)?;
        let missing =
            |code, what: &str| Err(SqlError::new(code, format!("{what} \"{name}\" does not exist")));
        match kind {
            ObjectKind::Type if self.enum_named(&wanted).is_none() => {
                missing(state::UNDEFINED_OBJECT, "type")
            }
            ObjectKind::Schema if self.catalog.schema(&wanted.name).is_none() => {
                missing(state::INVALID_SCHEMA_NAME, "schema")
            }
            ObjectKind::Type | ObjectKind::Schema | ObjectKind::Database => Ok(()),
            _ if if_exists && self.catalog.find_relation(&wanted, &self.environment.path)?.is_none() => {
                self.notices.push(format!("relation \"{wanted}\" does not exist, skipping"));
                Ok(())
            }
            _ => self.catalog.relation(&wanted, &self.environment.path).map(drop),
        }
    }

    /// `ALTER … RENAME TO`.
    ///
    /// # Errors
    /// Those of names.
    pub async fn rename(
        &mut self,
        kind: ObjectKind,
        name: &QualifiedName,
        if_exists: bool,
        to: &Ident,
    ) -> Result<()> {
        match kind {
            ObjectKind::Index => self.rename_index(name, if_exists, &to.name).await,
            ObjectKind::Type => self.rename_type(name, &to.name).await,
            ObjectKind::Schema => self.rename_schema(name.name(), &to.name).await,
            ObjectKind::Database => self.rename_database(name.name(), &to.name).await,
            ObjectKind::Table | ObjectKind::View | ObjectKind::MaterializedView | ObjectKind::Sequence => {
                let (wanted, found) = (
                    kind.keyword().to_lowercase(),
                    self.catalog.find_relation(&object_name(name)?, &self.environment.path)?,
                );
                if found
                    .and_then(|found| self.catalog.object(found.id()))
                    .is_some_and(|found| found.kind() != wanted)
                {
                    return Err(SqlError::new(
                        state::WRONG_OBJECT_TYPE,
                        format!("\"{name}\" is not a {wanted}"),
                    ));
                }
                let actions = vec![AlterTableAction::Rename(to.clone())];
                Box::pin(self.alter_table(&AlterTable { name: name.clone(), if_exists, actions })).await
            }
        }
    }

    /// Renames a view or a sequence, or gives it to somebody: that is done with `ALTER TABLE`, too. False where there is more to do.
    pub(super) async fn alter_other(
        &mut self,
        other: &Relation,
        operations: &[AlterTableAction],
    ) -> Result<bool> {
        for operation in operations {
            match operation {
                AlterTableAction::SetOwner(_) => {}
                AlterTableAction::Rename(name) => {
                    let name = name.name.clone();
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
                    self.put(object);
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

    async fn rename_index(&mut self, name: &QualifiedName, if_exists: bool, new: &str) -> Result<()> {
        let (name, new) = (object_name(name)?, new.to_owned());
        let Ok((table, index)) = self.index_named(&name) else {
            let message = format!("relation \"{name}\" does not exist");
            if if_exists {
                self.notices.push(format!("{message}, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(state::UNDEFINED_TABLE, message));
        };
        if self.catalog.is_taken(table.schema, &new) {
            return Err(self.already_there(&new));
        }
        let mut table = (*table).clone();
        self.rename_constraint(&mut table, &index.name, new)?;
        self.put(Object::Table(Arc::new(table)));
        Ok(())
    }

    async fn rename_schema(&mut self, name: &str, new: &str) -> Result<()> {
        let missing =
            || SqlError::new(state::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist"));
        let id = self.catalog.schema(name).ok_or_else(missing)?;
        if self.catalog.schema(new).is_some() {
            return Err(SqlError::new(state::DUPLICATE_SCHEMA, format!("schema \"{new}\" already exists")));
        }
        let Some(Object::Schema(schema)) = self.catalog.object(id) else {
            return Err(SqlError::unsupported(format!("renaming the schema {name}")));
        };
        self.put(Object::Schema(Arc::new(Named { name: new.to_owned(), ..(**schema).clone() })));
        Ok(())
    }
}

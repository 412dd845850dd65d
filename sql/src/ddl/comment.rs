//! `COMMENT ON`: what somebody wrote about a table or a part of it.

use super::Schema;
use crate::bind::object_name;
use crate::catalog::{Object, Relation, Table};
use crate::error::{Result, SqlError, state};
use crate::functions::system::constraint_of;
use crate::parse::ast::{CommentObject, Ident, QualifiedName};
use std::sync::Arc;

impl Schema<'_> {
    /// Says something about a table, or about a column, constraint or index of it.
    ///
    /// # Errors
    /// Those of names.
    pub async fn comment(&mut self, object: &CommentObject, comment: Option<&String>) -> Result<()> {
        let (mut table, about) = match object {
            CommentObject::Table(name) => (self.commented(name)?, 0),
            CommentObject::Column { table, name: Ident { name: column, .. } } => {
                let table = self.commented(table)?;
                let about = table.column_named(column).map(|column| column.id);
                let about =
                    about.ok_or_else(|| missing(state::UNDEFINED_COLUMN, "column", column, &table))?;
                (table, about)
            }
            CommentObject::Constraint { table, name: Ident { name: constraint, .. } } => {
                let table = self.commented(table)?;
                let index =
                    table.all_indexes().find(|index| index.is_constraint && index.name == *constraint);
                let check =
                    || table.checks.iter().find(|check| check.name == *constraint).map(|check| check.id);
                let key = || table.foreign_keys.iter().find(|key| key.name == *constraint).map(|key| key.id);
                let about = index.map(constraint_of).or_else(check).or_else(key);
                let about = about
                    .ok_or_else(|| missing(state::UNDEFINED_OBJECT, "constraint", constraint, &table))?;
                (table, about)
            }
            CommentObject::Index(name) => {
                let name = object_name(name)?;
                let missing =
                    |_| SqlError::new(state::UNDEFINED_TABLE, format!("relation \"{name}\" does not exist"));
                let (table, index) = self.index_named(&name).map_err(missing)?;
                ((*table).clone(), index.id)
            }
        };
        table.comments.retain(|(other, _)| *other != about);
        table.comments.extend(comment.map(|comment| (about, comment.clone())));
        self.put(Object::Table(Arc::new(table)));
        Ok(())
    }

    fn commented(&self, name: &QualifiedName) -> Result<Table> {
        let name = object_name(name)?;
        match self.catalog.relation(&name, &self.environment.path)? {
            Relation::Table(table) => Ok((*table).clone()),
            _ => Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table"))),
        }
    }
}

fn missing(state: &'static str, kind: &str, name: &str, table: &Table) -> SqlError {
    let of = if kind == "column" { "of relation" } else { "for table" };
    SqlError::new(state, format!("{kind} \"{name}\" {of} \"{}\" does not exist", table.name))
}

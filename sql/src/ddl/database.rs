//! Databases: each has schemas of its own, and a connection sees those of one.

use super::Schema;
use crate::bind::is_bytewise;
use crate::catalog::{Object, Schema as Named};
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{NamedOption, QualifiedName};
use std::sync::Arc;

fn is_built_in(name: &str) -> bool {
    name == crate::DATABASE || name == "postgres"
}

/// Accepts the options of `CREATE DATABASE` that describe every database. The session checks the owner.
fn check_option(NamedOption { name, value }: &NamedOption) -> Result<()> {
    let Some(value) = value else { return Ok(()) };
    let holds = match name.as_str() {
        "owner" => true,
        "encoding" => ["utf8", "utf-8", "unicode"].iter().any(|known| value.eq_ignore_ascii_case(known)),
        "template" => matches!(value.as_str(), "template0" | "template1"),
        "locale" | "lc_collate" | "lc_ctype" => is_bytewise(value),
        _ => false,
    };
    if holds {
        Ok(())
    } else {
        Err(SqlError::unsupported(format!("a database with {} {value}", name.to_uppercase())))
    }
}

impl Schema<'_> {
    /// Makes a database with the schema `public`.
    ///
    /// # Errors
    /// `42P04` where there is one of that name.
    pub async fn create_database(
        &mut self,
        name: &str,
        if_not_exists: bool,
        options: &[NamedOption],
    ) -> Result<()> {
        options.iter().try_for_each(check_option)?;
        let name = name.to_owned();
        let is_there = self.has_database(&name);
        if is_there && if_not_exists {
            self.notices.push(format!("database \"{name}\" already exists, skipping"));
            return Ok(());
        }
        if is_there {
            let message = format!("database \"{name}\" already exists");
            return Err(SqlError::new(state::DUPLICATE_DATABASE, message));
        }
        let id = self.next_id().await?;
        self.put(Object::Schema(Arc::new(Named { id, name: "public".to_owned(), database: Some(name) })));
        Ok(())
    }

    fn has_database(&self, name: &str) -> bool {
        is_built_in(name) || self.catalog.databases().iter().any(|(_, known)| known == name)
    }

    /// Gives a database another name. Sessions that are connected to it find no tables any more, as if it was dropped.
    ///
    /// # Errors
    /// `3D000` if there is none, `42P04` if the name is taken, `0A000` for the session's own and the built-in one.
    pub async fn rename_database(&mut self, old: &str, new: &str) -> Result<()> {
        let [old, new] = [old, new].map(str::to_owned);
        if !self.has_database(&old) {
            return Err(SqlError::new(
                state::INVALID_CATALOG_NAME,
                format!("database \"{old}\" does not exist"),
            ));
        }
        if self.has_database(&new) {
            return Err(SqlError::new(
                state::DUPLICATE_DATABASE,
                format!("database \"{new}\" already exists"),
            ));
        }
        if is_built_in(&old) || old == self.catalog.database_name() {
            return Err(SqlError::unsupported("renaming the current or the built-in database"));
        }
        let renamed = self.catalog.of_database(Some(old));
        for (id, name) in renamed.schemas().into_iter().filter(|(id, _)| renamed.object(*id).is_some()) {
            self.put(Object::Schema(Arc::new(Named { id, name, database: Some(new.clone()) })));
        }
        Ok(())
    }

    /// Drops a database with all that it has.
    ///
    /// # Errors
    /// `3D000` where there is none, `55006` for the one that the session is connected to.
    pub(super) async fn drop_database(&mut self, name: &QualifiedName, if_exists: bool) -> Result<()> {
        let name = name.name().to_owned();
        if name == self.catalog.database_name() {
            let message = "cannot drop the currently open database";
            return Err(SqlError::new(state::OBJECT_IN_USE, message));
        }
        if name == crate::DATABASE {
            return Err(SqlError::unsupported(format!("dropping the database {name}")));
        }
        if !self.catalog.databases().iter().any(|(_, known)| *known == name) {
            let message = format!("database \"{name}\" does not exist");
            if if_exists {
                self.notices.push(format!("{message}, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(state::INVALID_CATALOG_NAME, message));
        }
        let own = self.catalog.database.replace(name);
        let objects = self.catalog.objects().filter(|object| !object.is_temporary()).cloned().collect();
        let dropped = self.drop_together(objects, true).await;
        self.catalog.database = own;
        dropped
    }
}

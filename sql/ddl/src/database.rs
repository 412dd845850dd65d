//! Databases. Each has its own schemas, and a connection sees those of one database.

use super::Schema;
use super::collation::{refresh_version, set_database_locale};
use super::placement::is_policy_option;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    Catalog, Correction, DatabaseAccess, Locale, Object, Schema as Named, is_bytewise,
};
use trandb_sql_catalog::store::PolicyOptions;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{AlterDatabase, Ident, NamedOption, QualifiedName};
use trandb_sql_types::value::from_text;

fn is_built_in(name: &str) -> bool {
    name == trandb_sql_types::DATABASE || name == "postgres"
}

fn option_value<'a>(options: &'a [NamedOption], name: &str) -> Option<&'a str> {
    options.iter().rfind(|option| option.name == name).and_then(|option| option.value.as_deref())
}

/// The database that `CREATE DATABASE` copies. `template0` and `template1` are empty, unless someone has created them.
pub fn template_of<'a>(options: &'a [NamedOption], catalog: &Catalog) -> Option<&'a str> {
    let is_empty = |name: &str| {
        name.eq_ignore_ascii_case("default")
            || matches!(name, "template0" | "template1") && catalog.find_database(name).is_err()
    };
    option_value(options, "template").filter(|name| !is_empty(name))
}

/// Stores an option other than the owner and the locale, or accepts one that describes every database.
fn set_option(
    database: &mut DatabaseAccess,
    option @ NamedOption { name, value }: &NamedOption,
) -> Result<()> {
    if is_policy_option(option) {
        database.placement.retain(|(other, _)| other != name);
        let value = value.clone().filter(|value| !value.eq_ignore_ascii_case("default"));
        database.placement.extend(value.map(|value| (name.clone(), value)));
        return Ok(());
    }
    let Some(value) = value else { return Ok(()) };
    let is_true = || from_text(value, Type::Bool).map(|value| value.is_true());
    match (name.as_str(), value.to_lowercase().as_str()) {
        ("owner" | "template", _)
        | ("encoding", "utf8" | "utf-8" | "unicode")
        | (
            "locale" | "lc_collate" | "lc_ctype" | "locale_provider" | "icu_locale" | "collation_version",
            _,
        )
        | ("tablespace", "pg_default")
        | ("strategy", "wal_log" | "file_copy") => {}
        ("is_template", _) => database.is_template = is_true()?,
        ("allow_connections", _) => database.refuses_connections = !is_true()?,
        ("connection_limit", "-1") => database.connection_limit = None,
        ("connection_limit", limit) => {
            let invalid = |_| {
                SqlError::new(state::INVALID_PARAMETER_VALUE, format!("invalid connection limit: {limit}"))
            };
            database.connection_limit = Some(limit.parse().map_err(invalid)?);
        }
        _ => return Err(SqlError::unsupported(format!("a database with {} {value}", name.to_uppercase()))),
    }
    Ok(())
}

impl Schema<'_> {
    /// Creates a database with the schema `public`. The session copies the contents of its template.
    ///
    /// # Errors
    /// `42P04` if the name is taken.
    pub(crate) async fn create_database(&mut self, name: &str, options: &[NamedOption]) -> Result<()> {
        self.require_createdb("create database")?;
        let mut database = DatabaseAccess::default();
        set_database_locale(&mut database, options)?;
        if let Some(template) = template_of(options, &self.catalog) {
            self.inherit_template(&mut database, template, options)?;
        } else {
            database.corrections = Correction::ALL.into();
        }
        options.iter().try_for_each(|option| set_option(&mut database, option))?;
        if !database.placement.is_empty() {
            self.database.check_policy(&PolicyOptions::of(&database.placement))?;
        }
        let name = name.to_owned();
        if self.has_database(&name) {
            let message = format!("database \"{name}\" already exists");
            return Err(SqlError::new(state::DUPLICATE_DATABASE, message));
        }
        let id = self.next_id().await?;
        self.put(Object::Schema(Arc::new(Named {
            id,
            name: "public".to_owned(),
            database: Some(name),
            ..Named::default()
        })));

        let mut editor = self.editor();
        database.access.owner = editor.stored_id("current_user").await?;
        if let Some(owner) = option_value(options, "owner") {
            database.access.owner = editor.new_owner(owner).await?;
        }
        editor.put_database(id, database);
        Ok(())
    }

    /// Gives a new database the properties that the contents of its template depend on.
    fn inherit_template(
        &mut self,
        new: &mut DatabaseAccess,
        name: &str,
        options: &[NamedOption],
    ) -> Result<()> {
        let key = self.catalog.find_database(name).map_err(|_| {
            SqlError::new(state::INVALID_CATALOG_NAME, format!("template database \"{name}\" does not exist"))
        })?;
        let (template, editor) = (self.catalog.database_access(key), self.editor());
        let may_copy = template.is_template || editor.rights().inherits(template.access.owner);
        editor.require(may_copy, &format!("permission denied to copy database \"{name}\""))?;

        let unversioned = |database: &DatabaseAccess| {
            database.collation.as_deref().map(|locale| Locale { version: None, ..locale.clone() })
        };
        let names_collation =
            ["locale", "lc_collate", "icu_locale"].iter().any(|name| option_value(options, name).is_some());
        let names_ctype = new.locale.1.as_ref().is_some_and(|name| !is_bytewise(name));
        if names_collation && unversioned(new) != unversioned(&template)
            || names_ctype && new.locale.1 != template.locale.1
        {
            let message = "new locale is incompatible with the locale of the template database";
            return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message)
                .hint("Use the same locale as in the template database, or use template0 as template."));
        }
        let DatabaseAccess { locale, collation, placement, corrections, .. } = template;
        *new = DatabaseAccess { locale, collation, placement, corrections, ..new.clone() };
        Ok(())
    }

    fn require_createdb(&mut self, action: &str) -> Result<()> {
        let editor = self.editor();
        editor.require(editor.rights().creates_databases, &format!("permission denied to {action}"))
    }

    pub(crate) async fn alter_database(&mut self, name: &Ident, action: &AlterDatabase) -> Result<()> {
        let restored = self.restored_policy(action);
        let action = restored.as_ref().unwrap_or(action);
        let sets_policy =
            matches!(action, AlterDatabase::Options(options) if options.iter().any(is_policy_option));
        let before = sets_policy
            .then(|| self.catalog.of_database(Some(name.name.clone()).filter(|name| !is_built_in(name))));
        let mut editor = self.editor();
        let options = match action {
            AlterDatabase::Setting(change) => return editor.alter_setting(None, Some(name), change).await,
            AlterDatabase::Options(options) => options,
            AlterDatabase::RefreshCollation => {
                let key = editor.owned_database(&name.name)?;
                let mut database = editor.database_access(key);
                let notice = refresh_version(database.collation.as_deref_mut());
                editor.put_database(key, database);
                self.notices.push(notice);
                return Ok(());
            }
        };
        let key = editor.owned_database(&name.name)?;
        let mut database = editor.database_access(key);
        for option in options {
            if !is_policy_option(option)
                && !matches!(
                    &*option.name,
                    "allow_connections" | "connection_limit" | "is_template" | "tablespace"
                )
            {
                return Err(SqlError::new(
                    state::SYNTAX_ERROR,
                    format!("option \"{}\" not recognized", option.name),
                ));
            }
            set_option(&mut database, option)?;
        }
        if database.refuses_connections
            && (is_built_in(&name.name) || name.name == editor.catalog.database_name())
        {
            let message = "cannot disallow connections for the current or the built-in database";
            return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
        }
        let (old, new) = (
            PolicyOptions::of(&editor.database_access(key).placement),
            PolicyOptions::of(&database.placement),
        );
        self.editor().put_database(key, database);
        let Some(before) = before else { return Ok(()) };
        // Removing an option must work even where the policy cannot be met.
        let adds_value = new.clone().inherit(&old) != old;
        if !new.is_empty() && (adds_value || self.database.check_policy(&old).is_ok()) {
            self.database.check_policy(&new)?;
        }
        self.check_inherited_policies(&before)
    }

    pub(crate) async fn change_database_owner(&mut self, name: &str, owner: &Ident) -> Result<()> {
        let key = self.editor().owned_database(name)?;
        let mut database = self.editor().database_access(key);
        let owner = self.editor().new_owner(&owner.name).await?;
        if owner != database.access.owner {
            self.require_createdb("change owner of database")?;
            database.access.set_owner(owner);
            self.editor().put_database(key, database);
        }
        Ok(())
    }

    fn has_database(&self, name: &str) -> bool {
        is_built_in(name) || self.catalog.databases().iter().any(|(_, known)| known == name)
    }

    /// Renames a database. Sessions that are connected to it no longer find any tables, as if it had been dropped.
    ///
    /// # Errors
    /// `3D000` if there is none, `42P04` if the name is taken, `0A000` for the session's own and the built-in one.
    pub(crate) async fn rename_database(&mut self, old: &str, new: &str) -> Result<()> {
        let [old, new] = [old, new].map(str::to_owned);
        self.editor().owned_database(&old)?;
        self.require_createdb("rename database")?;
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
        for object in renamed.objects() {
            if let Object::Schema(schema) = object {
                self.put(Object::Schema(Arc::new(Named {
                    database: Some(new.clone()),
                    ..Named::clone(schema)
                })));
            }
        }
        Ok(())
    }

    /// Drops a database with all its objects.
    ///
    /// # Errors
    /// `3D000` if it does not exist, `55006` if the session is connected to it.
    pub(super) async fn drop_database(&mut self, name: &QualifiedName, if_exists: bool) -> Result<()> {
        let name = name.name().to_owned();
        if name == self.catalog.database_name() {
            let message = "cannot drop the currently open database";
            return Err(SqlError::new(state::OBJECT_IN_USE, message));
        }
        if name == trandb_sql_types::DATABASE {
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
        let key = self.editor().owned_database(&name)?;
        if self.catalog.database_access(key).is_template {
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, "cannot drop a template database"));
        }
        self.require_no_subscriptions(&name)?;
        self.drop_large_objects(key);
        self.refuse_active_slots(key, &name).await?;
        let own = self.catalog.database.replace(name);
        let objects = self.catalog.objects().filter(|object| !object.is_temporary()).cloned().collect();
        let dropped = self.drop_together(objects, true).await;
        self.catalog.database = own;
        dropped
    }
}

//! `CREATE`, `ALTER` and `DROP COLLATION`, and the locales of databases. `columns.rs` has the uses of collations in tables.

mod columns;

use crate::Schema;
use crate::errors::fail;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    Collation, DEFAULT_COLLATION, DatabaseAccess, FIRST_ID, Locale, Name, Object, ObjectId, is_bytewise,
};
use trandb_sql_planner::bind::Binder;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Attribute, NamedOption, QualifiedName};

const ATTRIBUTES: [&str; 7] =
    ["from", "provider", "locale", "lc_collate", "lc_ctype", "deterministic", "version"];

fn is_icu(provider: Option<&str>) -> Result<bool> {
    match &*provider.unwrap_or("libc").to_lowercase() {
        "icu" => Ok(true),
        "libc" => Ok(false),
        other => fail(state::INVALID_OBJECT_DEFINITION, format!("unrecognized collation provider: {other}")),
    }
}

/// Applies the locale options of `CREATE DATABASE`.
pub(crate) fn set_database_locale(database: &mut DatabaseAccess, options: &[NamedOption]) -> Result<()> {
    let value = |name: &str| {
        options.iter().rfind(|option| option.name == name).and_then(|option| option.value.as_deref())
    };
    let names = ["lc_collate", "lc_ctype"].map(|name| value(name).or_else(|| value("locale")));
    let libc = Locale::libc(names[0].unwrap_or("C"), names[1].unwrap_or("C.UTF-8")).map_err(|error| {
        SqlError::new(state::WRONG_OBJECT_TYPE, error.fields().message.clone())
            .hint(error.fields().hint.clone().unwrap_or_default())
    })?;

    let locale = match (is_icu(value("locale_provider"))?, value("icu_locale")) {
        (true, name) => match name.or_else(|| value("locale")) {
            Some(name) => Some(Locale::icu(name, true)?),
            None => return fail(state::INVALID_PARAMETER_VALUE, "ICU locale must be specified"),
        },
        (false, Some(_)) => {
            return fail(
                state::INVALID_OBJECT_DEFINITION,
                "ICU locale cannot be specified unless locale provider is ICU",
            );
        }
        (false, None) => (!names.into_iter().flatten().all(is_bytewise)).then_some(libc),
    };
    database.locale = names.map(|name| name.map(str::to_owned)).into();
    database.collation = locale.map(|locale| Box::new(with_version(locale, value("collation_version"))));
    Ok(())
}

fn with_version(locale: Locale, version: Option<&str>) -> Locale {
    Locale { version: version.or(locale.actual_version()).map(str::to_owned), ..locale }
}

/// Records the current version, and returns the notice.
pub(crate) fn refresh_version(locale: Option<&mut Locale>) -> String {
    let change = locale.and_then(|locale| {
        let new = locale.actual_version()?;
        let old = locale.version.replace(new.to_owned()).filter(|old| old != new)?;
        Some(format!("changing version from {old} to {new}"))
    });
    change.unwrap_or_else(|| "version has not changed".to_owned())
}

impl Schema<'_> {
    pub(crate) async fn create_collation(
        &mut self,
        name: &QualifiedName,
        if_not_exists: bool,
        attributes: &[Attribute],
    ) -> Result<()> {
        let (schema, name) = self.catalog.place(&self.catalog.object_name(name)?, &self.environment.path)?;
        let locale = self.locale_of(attributes)?;
        if let Err(error) = self.check_collation_name(schema, &name) {
            return self.skip_if(if_not_exists, error);
        }

        let id = self.next_id().await?;
        self.put(Object::Collation(Arc::new(Collation { id, schema, name, locale })));
        Ok(())
    }

    fn locale_of(&self, attributes: &[Attribute]) -> Result<Locale> {
        let mut given = BTreeMap::new();
        for attribute in attributes {
            let name = attribute.option.name.as_str();
            if !ATTRIBUTES.contains(&name) {
                return fail(state::SYNTAX_ERROR, format!("collation attribute \"{name}\" not recognized"));
            }
            given.insert(name, attribute);
        }
        let has = |name: &str| given.contains_key(name);
        if given.len() < attributes.len()
            || has("from") && given.len() > 1
            || has("locale") && (has("lc_collate") || has("lc_ctype"))
        {
            return fail(state::SYNTAX_ERROR, "conflicting or redundant options");
        }

        if let Some(source) = given.get("from").and_then(|from| from.ty.as_ref()) {
            return match self.any_collation(&source.name)? {
                Collation { id: DEFAULT_COLLATION, .. } => {
                    fail(state::INVALID_OBJECT_DEFINITION, "collation \"default\" cannot be copied")
                }
                source => Ok(with_version(source.locale.clone(), None)),
            };
        }

        let value = |name: &str| given.get(name).and_then(|attribute| attribute.option.value.as_deref());
        let required = |name: &str| {
            let missing = || {
                SqlError::new(
                    state::INVALID_OBJECT_DEFINITION,
                    format!("parameter \"{name}\" must be specified"),
                )
            };
            value(name).or_else(|| value("locale")).ok_or_else(missing)
        };
        let Some(is_deterministic) =
            given.get("deterministic").map_or(Some(true), |attribute| attribute.option.is_on())
        else {
            return fail(state::SYNTAX_ERROR, "deterministic requires a Boolean value");
        };
        let locale = match is_icu(value("provider"))? {
            true => Locale::icu(required("locale")?, is_deterministic)?,
            false if is_deterministic => Locale::libc(required("lc_collate")?, required("lc_ctype")?)?,
            false => return Err(SqlError::unsupported("a nondeterministic collation of the provider libc")),
        };
        Ok(with_version(locale, value("version")))
    }

    fn check_collation_name(&self, schema: ObjectId, name: &str) -> Result<()> {
        match self.catalog.collation_in(schema, name) {
            Some(_) => fail(state::DUPLICATE_OBJECT, format!("collation \"{name}\" already exists")),
            None => Ok(()),
        }
    }

    fn any_collation(&self, name: &QualifiedName) -> Result<&Collation> {
        let name = self.catalog.object_name(name)?;
        Binder::new(self.environment, Vec::new()).require_schema(&name)?;
        self.catalog.collation_named(&name, &self.environment.path)
    }

    /// Returns a copy of a user-defined collation.
    pub(crate) fn own_collation(&self, name: &QualifiedName) -> Result<Collation> {
        match self.any_collation(name)? {
            own if own.id >= FIRST_ID => Ok(own.clone()),
            built_in => fail(
                state::INSUFFICIENT_PRIVILEGE,
                format!("permission denied: \"{}\" is a built-in collation", built_in.name),
            ),
        }
    }

    /// `RENAME TO` and `SET SCHEMA`.
    pub(crate) fn move_collation(
        &mut self,
        old: &QualifiedName,
        schema: Option<&str>,
        name: &str,
    ) -> Result<()> {
        let (old, name) = (self.own_collation(old)?, name.to_owned());
        let (new_schema, name) = match schema {
            Some(schema) => self.catalog.place(&Name { schema: Some(schema.to_owned()), name }, &[])?,
            None => (old.schema, name),
        };
        if schema.is_none() || new_schema != old.schema {
            self.check_collation_name(new_schema, &name)?;
            self.put(Object::Collation(Arc::new(Collation { schema: new_schema, name, ..old })));
        }
        Ok(())
    }

    pub(crate) fn refresh_collation(&mut self, name: &QualifiedName) -> Result<()> {
        let mut collation = self.any_collation(name)?.clone();
        self.notices.push(refresh_version(Some(&mut collation.locale)));
        if collation.id >= FIRST_ID {
            self.put(Object::Collation(Arc::new(collation)));
        }
        Ok(())
    }

    pub(crate) fn collation_to_drop(
        &mut self,
        name: &QualifiedName,
        if_exists: bool,
    ) -> Result<Option<Object>> {
        match self.own_collation(name) {
            Ok(collation) => Ok(Some(Object::Collation(Arc::new(collation)))),
            Err(error) => {
                let is_missing =
                    [state::UNDEFINED_OBJECT, state::INVALID_SCHEMA_NAME].contains(&error.state());
                self.skip_if(if_exists && is_missing, error).map(|()| None)
            }
        }
    }
}

//! `CREATE EXTENSION`, `ALTER EXTENSION … UPDATE` and `DROP EXTENSION`.

use super::Schema;
use super::errors::fail;
use trandb_sql_catalog::definitions::extensions::{AVAILABLE, Extension, Installed, PLPGSQL, extension_of};
use trandb_sql_catalog::definitions::{
    Catalog, Name, Object, ObjectId, OperatorClass, PG_CATALOG, Privileges, TEMPORARY,
};
use trandb_sql_planner::bind::function_ids;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Ident;
use trandb_sql_types::parse::token::significant;

fn check_version(extension: &Extension, version: Option<&str>) -> Result<()> {
    match version.filter(|version| *version != extension.version) {
        Some(other) => {
            Err(SqlError::unsupported(format!("version \"{other}\" of extension \"{}\"", extension.name)))
        }
        None => Ok(()),
    }
}

/// Whether an object names a type, an operator class, a function or a relation of an extension.
fn uses(object: &Object, extension: &str, catalog: &Catalog) -> bool {
    let is_member = |id| Type::of_oid(id).and_then(Type::extension) == Some(extension);
    let declares = match (extension, object) {
        (_, Object::Function(routine)) => routine.type_ids().any(is_member),
        ("btree_gist", Object::Table(table)) => table
            .indexes
            .iter()
            .any(|index| (0..index.columns.len()).any(|at| index.options.is_btree_gist(at))),
        ("pg_trgm", Object::Table(table)) => {
            table.indexes.iter().any(|index| index.options.classes.contains(&OperatorClass::Trigram))
        }
        _ => object.type_members().iter().any(|(.., ty)| is_member(ty.type_id)),
    };
    declares
        || object
            .clone()
            .definitions_mut()
            .iter()
            .any(|(_, text)| mentions(&function_ids::with_names(text, catalog), extension, catalog))
}

/// In a stored definition, the user's own objects have a schema.
fn mentions(text: &str, extension: &str, catalog: &Catalog) -> bool {
    let folded: Vec<String> =
        significant(text).map(|word| word.name().unwrap_or_else(|| word.text.to_owned())).collect();
    let words: Vec<&str> =
        ["", ""].into_iter().chain(folded.iter().map(String::as_str)).chain([""]).collect();
    words.array_windows().any(|&[schema, before, word, after]| {
        let is_users = || {
            let name = Name { schema: Some(schema.to_owned()), name: word.to_owned() };
            before == "."
                && (!catalog.routines(&name, &[]).is_empty()
                    || catalog.schemas_of(&name, &[]).iter().any(|id| catalog.is_taken(*id, word)))
        };
        let is_call_or_type = after == "(" && before != "fetch"
            || schema == "pg_catalog"
            || before.ends_with(':')
            || before == "as" && after == ")";
        let is_relation = before == "."
            && catalog.system_tables().any(|table| {
                table.name == word
                    && table.extension() == Some(extension)
                    && (table.schema == PG_CATALOG || catalog.schema(schema) == Some(table.schema))
            });
        (is_relation || is_call_or_type && extension_of(word) == Some(extension)) && !is_users()
    })
}

impl Schema<'_> {
    pub(crate) fn create_extension(
        &mut self,
        name: &Ident,
        if_not_exists: bool,
        schema: Option<&Ident>,
        version: Option<&str>,
    ) -> Result<()> {
        let name = &name.name;
        if self.catalog.extension(name).is_some() {
            return self.skip_if(
                if_not_exists,
                SqlError::new(state::DUPLICATE_OBJECT, format!("extension \"{name}\" already exists")),
            );
        }
        let Some(extension) = AVAILABLE.iter().find(|extension| extension.name == name) else {
            let error =
                SqlError::new(state::FEATURE_NOT_SUPPORTED, format!("extension \"{name}\" is not available"));
            return Err(error.hint("pg_available_extensions lists the built-in extensions."));
        };
        check_version(extension, version)?;
        if name == "timescaledb" && self.catalog.schema("timescaledb_information").is_some() {
            return fail(
                state::DUPLICATE_SCHEMA,
                "schema \"timescaledb_information\" already exists".to_owned(),
            );
        }

        let schema = match schema.map(|schema| schema.name.clone()) {
            Some(schema) if schema == "pg_catalog" => PG_CATALOG,
            schema => self.catalog.place(&Name { schema, name: name.clone() }, &self.environment.path)?.0,
        };
        if schema == TEMPORARY {
            return Err(SqlError::unsupported("an extension in a temporary schema"));
        }
        self.put_extension(name, Some(Installed { schema, comment: Some(extension.description.to_owned()) }))
    }

    /// Each extension has one version.
    pub(crate) fn update_extension(&mut self, name: &Ident, version: Option<&str>) -> Result<()> {
        check_version(self.installed(name)?.0, version)
    }

    pub(crate) fn drop_extensions(&mut self, names: &[Ident], if_exists: bool) -> Result<()> {
        for ident @ Ident { name, .. } in names {
            if let Err(error) = self.installed(ident) {
                self.skip_if(if_exists, error)?;
            } else if name == PLPGSQL.name {
                return Err(SqlError::unsupported("dropping the extension plpgsql"));
            } else {
                self.check_unused(name)?;
                self.put_extension(name, None)?;
            }
        }
        Ok(())
    }

    fn check_unused(&self, name: &str) -> Result<()> {
        let Some(object) = self.catalog.objects().find(|object| uses(object, name, &self.catalog)) else {
            return Ok(());
        };
        let message = format!(
            "cannot drop extension {name}, even with CASCADE, because {} depends on it",
            object.description()
        );
        fail(state::DEPENDENT_OBJECTS_STILL_EXIST, message)
    }

    /// An extension is dropped with its schema. If its types or relations would disappear, no remaining object may use it.
    pub(super) fn check_extensions_in(&self, schema: ObjectId) -> Result<()> {
        let all = self.catalog.extensions();
        let mut dropped = all
            .iter()
            .filter(|(extension, installed)| installed.schema == schema && extension.owns_its_objects());
        dropped.try_for_each(|(extension, _)| self.check_unused(extension.name))
    }

    pub(super) fn installed(&self, Ident { name, .. }: &Ident) -> Result<(&'static Extension, Installed)> {
        self.catalog
            .extension(name)
            .map_or_else(|| fail(state::UNDEFINED_OBJECT, format!("extension \"{name}\" does not exist")), Ok)
    }

    pub(super) fn put_extension(&mut self, name: &str, installed: Option<Installed>) -> Result<()> {
        self.environment.authority.require_on_database(Privileges::CREATE, &self.catalog)?;
        let key = self.catalog.own_database_key();
        let mut database = self.editor().database_access(key);
        database.extensions.remove(name);
        database.extensions.extend(installed.map(|installed| (name.to_owned(), installed)));
        self.editor().put_database(key, database);
        Ok(())
    }
}

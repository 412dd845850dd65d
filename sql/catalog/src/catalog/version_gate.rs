//! Finds the records that a node of an earlier cluster version could not read, or would misread.
//!
//! Such a node skips the fields that it does not know. So the gate lists those of version 5, and every later field is refused by default.

use super::{Catalog, Object};
use serde_json::Value as Json;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::token::significant;
use trandb_sql_types::types::Type;

/// Returns the fields of version 5 in the structure under a key. None if there is no structure to look into.
fn known_fields(parent: &str, key: &str) -> Option<&'static str> {
    Some(match (parent, key) {
        (_, "") => "Schema Table View Sequence Type Function",
        (_, "Schema") => "id name database",
        (_, "Table") => {
            "id schema name columns rows indexes checks foreign_keys comments statistics holds dependencies is_ingested"
        }
        (_, "View") => "id schema name query columns needs dependencies",
        (_, "Sequence") => {
            "id schema name increment start min max cycles type_id owner changed cache counter origin"
        }
        (_, "Type") => "id array_id schema name labels",
        (_, "Function") => "id schema name parameters returns body volatility is_strict parallel",
        ("Table", "columns") => {
            "id name type_id modifier not_null default generated identity missing is_dropped is_hidden"
        }
        (_, "rows" | "indexes") => {
            "id name keyspace columns is_unique is_constraint is_building only_deletes only_if"
        }
        (_, "columns") => "column descending moves_nulls",
        (_, "checks") => "id name expression",
        (_, "foreign_keys") => "id name columns to to_columns on_delete on_update deferral",
        (_, "holds") => "query needs is_there",
        (_, "dependencies") => "dependent object column",
        (_, "dependent") => "Default Generated Check",
        _ => return None,
    })
}

fn unknown_field<'a>(value: &'a Json, parent: &str, key: &str) -> Option<&'a str> {
    let known = known_fields(parent, key)?;
    match value {
        Json::Array(elements) => elements.iter().find_map(|element| unknown_field(element, parent, key)),
        Json::Object(fields) => {
            fields.iter().find_map(|(name, value)| match known.split(' ').any(|known| known == name) {
                true => unknown_field(value, key, name),
                false => Some(name.as_str()),
            })
        }
        _ => None,
    }
}

/// Version 5 would encode such a key as NULL.
fn jsonb_key(object: &Object) -> Option<String> {
    let Object::Table(table) = object else { return None };
    let mut parts = table.all_indexes().flat_map(|index| table.parts(index));
    parts.any(|part| part.ty.contains(&|ty| ty == Type::Jsonb)).then(|| "a key of type jsonb".to_owned())
}

/// Version 5 would not restrict the values. The upper half of the modifier has a bit for each field.
fn interval_fields(object: &Object) -> Option<String> {
    let Object::Table(table) = object else { return None };
    let mut intervals =
        table.visible_columns().filter(|column| column.ty().contains(&|ty| ty == Type::Interval));
    intervals
        .any(|column| (1..0x7fff).contains(&(column.modifier >> 16)))
        .then(|| "an interval with fields".to_owned())
}

/// Finds a built-in type of version 11 that a record declares or installs, or that one of its definitions names.
fn version_11_type(object: &Object, _: &Catalog) -> Option<String> {
    let mut types: Vec<Type> = declared_types(object).into_iter().filter_map(Type::of_oid).collect();
    if let Object::Access(record) = object
        && let super::AccessData::Database(database) = &record.data
    {
        types.extend(
            Type::all()
                .filter(|ty| ty.extension().is_some_and(|name| database.extensions.contains_key(name))),
        );
    }
    for (_, text) in object.clone().definitions_mut() {
        let words: Vec<String> =
            significant(text).map(|word| word.name().unwrap_or_else(|| word.text.to_owned())).collect();
        let qualified = words.windows(3).filter(|words| words[0] == "pg_catalog" && words[1] == ".");
        types.extend(qualified.filter_map(|words| Type::named(&words[2])));
    }
    types.into_iter().find(|ty| ty.needs_version_11()).map(|ty| format!("the type {ty}"))
}

fn declared_types(object: &Object) -> Vec<u32> {
    let mut types: Vec<u32> = object.type_members().iter().map(|(.., member)| member.oid()).collect();
    match object {
        Object::Table(table) => types.extend(table.columns.iter().map(|column| column.type_id)),
        Object::Function(routine) => types.extend(routine.type_ids()),
        _ => {}
    }
    types
}

/// Names the feature of a record that needs a certain cluster version.
type Detector = fn(&Object, &Catalog) -> Option<String>;

/// The features of cluster version 11.
const VERSION_11: &[Detector] = &[
    super::collations::version_11_feature,
    super::types::standard::version_11_feature,
    super::publications::version_11_feature,
    super::subscriptions::version_11_feature,
    super::constraints::version_11_feature,
    super::statistics_objects::version_11_feature,
    super::large_objects::version_11_feature,
    super::placement::version_11_feature,
    version_11_type,
];

impl Object {
    /// Names a feature of the record that needs cluster version 11.
    pub fn version_11_feature(&self, catalog: &Catalog) -> Option<String> {
        VERSION_11.iter().find_map(|detect| detect(self, catalog))
    }

    /// Fails with `0A000` if the record needs cluster version 11.
    pub fn require_version_10(&self, catalog: &Catalog, in_text: Option<String>) -> Result<()> {
        self.version_11_feature(catalog)
            .or(in_text)
            .map_or(Ok(()), |feature| Err(self.needs_version(11, &feature)))
    }

    fn needs_version(&self, version: u32, feature: &str) -> SqlError {
        SqlError::new(
            state::FEATURE_NOT_SUPPORTED,
            format!("{} needs cluster version {version}, because it uses {feature}", self.description()),
        )
        .hint("Upgrade all nodes, and finalize the upgrade.")
    }

    /// Fails with `0A000` if the record needs cluster version 7. Spatial types are not checked: `CREATE EXTENSION` needs that version.
    pub fn require_version_6(&self, in_text: Option<String>) -> Result<()> {
        let feature = match self {
            Self::View(view) if view.graph.is_some() => Some("SQL/PGQ"),
            Self::Table(table) if table.hypertable.is_some() || table.continuous.is_some() => {
                Some("time series")
            }
            Self::Table(table) if !table.index_decisions.is_empty() => Some("automatic indexes"),
            _ => in_text.as_deref(),
        };
        feature.map_or(Ok(()), |feature| Err(self.needs_version(7, feature)))
    }
}

impl Catalog {
    /// Fails with `0A000` if a record needs cluster version 6. `in_text` is such a feature that the binder has found in its definitions.
    pub fn require_version_5(&self, object: &Object, in_text: Option<String>) -> Result<()> {
        let record = serde_json::to_value(object).map_err(|error| SqlError::internal(error.to_string()))?;
        let field = unknown_field(&record, "", "").map(|name| format!("the property \"{name}\""));
        let Some(feature) = field
            .or(in_text)
            .or_else(|| jsonb_key(object))
            .or_else(|| interval_fields(object))
            .or_else(|| self.later_type(object))
            .or_else(|| self.called_function(object))
        else {
            return Ok(());
        };
        Err(object.needs_version(6, &feature))
    }

    fn later_type(&self, object: &Object) -> Option<String> {
        declared_types(object)
            .into_iter()
            .filter_map(|oid| self.type_of(oid))
            .find(|ty| ty.is_extended())
            .map(|ty| format!("the type {ty}"))
    }

    /// Version 5 cannot call a user-defined function from a stored definition.
    fn called_function(&self, object: &Object) -> Option<String> {
        let routine = object.dependencies()?.iter().find_map(|dependency| self.routine(dependency.object))?;
        Some(format!("the function {}", routine.name))
    }
}

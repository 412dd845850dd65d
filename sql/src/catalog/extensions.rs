//! The built-in extensions. Their types and functions are always available; `CREATE EXTENSION` records that a database uses them.

use super::{Catalog, ObjectId, PG_CATALOG, PUBLIC};
use serde::{Deserialize, Serialize};

/// An extension that can be created.
#[derive(Debug)]
pub(crate) struct Extension {
    pub(crate) id: ObjectId,
    pub(crate) name: &'static str,
    pub(crate) version: &'static str,
    pub(crate) description: &'static str,
}

/// An extension's entry in the record of a database.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Installed {
    pub(crate) schema: ObjectId,
    pub(crate) comment: Option<String>,
}

/// `pg_dump` skips extensions with a built-in OID. No object has one from here on.
const FIRST_EXTENSION_ID: ObjectId = 1 << 31;

const fn extension(
    number: u32,
    name: &'static str,
    version: &'static str,
    description: &'static str,
) -> Extension {
    Extension { id: FIRST_EXTENSION_ID + number, name, version, description }
}

/// The extension that every database has.
pub(crate) const PLPGSQL: Extension =
    Extension { id: 13_500, ..extension(0, "plpgsql", "1.0", "PL/pgSQL procedural language") };

pub(crate) const AVAILABLE: &[Extension] = &[
    PLPGSQL,
    extension(1, "btree_gin", "1.3", "scalar columns in GIN indexes"),
    extension(2, "citext", "1.6", "case-insensitive text"),
    extension(3, "pg_jsonschema", "0.3.3", "JSON Schema validation"),
    extension(4, "pg_stat_statements", "1.10", "statistics of executed statements"),
    extension(5, "pg_trgm", "1.6", "trigram similarity and indexes"),
    extension(6, "pgcrypto", "1.3", "digest, hmac and gen_random_uuid"),
    extension(7, "unaccent", "1.1", "removes accents from text"),
    extension(8, "uuid-ossp", "1.1", "generates UUIDs"),
];

/// Returns the extension that a function or a type belongs to.
pub(crate) fn extension_of(name: &str) -> Option<&'static str> {
    Some(match name {
        "citext" => "citext",
        "json_matches_schema"
        | "jsonb_matches_schema"
        | "jsonschema_is_valid"
        | "jsonschema_validation_errors" => "pg_jsonschema",
        "similarity"
        | "word_similarity"
        | "strict_word_similarity"
        | "show_trgm"
        | "show_limit"
        | "set_limit" => "pg_trgm",
        "digest" | "hmac" => "pgcrypto",
        "unaccent" => "unaccent",
        _ if ["uuid_generate_v", "uuid_ns_", "uuid_nil"].iter().any(|prefix| name.starts_with(prefix)) => {
            "uuid-ossp"
        }
        _ => return None,
    })
}

impl Catalog {
    /// The key of the current database's record.
    pub(crate) fn own_database_key(&self) -> ObjectId {
        self.schema("public").unwrap_or(PUBLIC)
    }

    /// Returns the extensions of the current database. An extension is dropped with its schema.
    pub(crate) fn extensions(&self) -> Vec<(&'static Extension, Installed)> {
        let mut stored = self.database_access(self.own_database_key()).extensions;
        let language = Installed { schema: PG_CATALOG, comment: Some(PLPGSQL.description.to_owned()) };
        stored.entry(PLPGSQL.name.to_owned()).or_insert(language);
        let installed =
            AVAILABLE.iter().filter_map(|extension| Some((extension, stored.remove(extension.name)?)));
        installed.filter(|(_, installed)| !self.schema_name(installed.schema).is_empty()).collect()
    }

    pub(crate) fn extension(&self, name: &str) -> Option<(&'static Extension, Installed)> {
        self.extensions().into_iter().find(|(extension, _)| extension.name == name)
    }

    /// Whether a call may name a built-in function in this schema.
    pub(crate) fn has_extension_in(&self, schema: &str) -> bool {
        self.extensions().iter().any(|(_, installed)| self.schema_name(installed.schema) == schema)
    }

    /// Returns the schema in which the objects of an extension are shown.
    pub(crate) fn extension_schema(&self, name: &str) -> ObjectId {
        self.extension(name).map_or(PG_CATALOG, |(_, installed)| installed.schema)
    }
}

//! The built-in extensions. `CREATE EXTENSION` records that a database uses one.
//!
//! Their functions, and `citext`, are available without it. Their relations, and all of `postgis`, `hstore` and `ltree`, are not. A name is
//! looked up among the user's objects first, and then in the extensions regardless of the search path.

use super::{
    AccessData, AccessRecord, Catalog, Name, ObjectId, PG_CATALOG, SystemTable, TIMESCALEDB_INFORMATION,
};
use serde::{Deserialize, Serialize};
use trandb_sql_types::data_types::Type;

/// An extension that can be created.
#[derive(Debug)]
pub struct Extension {
    pub id: ObjectId,
    pub name: &'static str,
    pub version: &'static str,
    pub description: &'static str,
}

/// An extension's entry in the record of a database.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Installed {
    pub schema: ObjectId,
    pub comment: Option<String>,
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
pub const PLPGSQL: Extension =
    Extension { id: 13_500, ..extension(0, "plpgsql", "1.0", "PL/pgSQL procedural language") };

/// Its version is the release of PostGIS whose behaviour is implemented.
pub const POSTGIS: Extension = extension(9, "postgis", "3.3.2", "spatial types and functions");

/// The functions of `timescaledb`.
const TIME_SERIES_FUNCTIONS: &[&str] = &[
    "add_compression_policy",
    "add_continuous_aggregate_policy",
    "add_retention_policy",
    "by_range",
    "compress_chunk",
    "create_hypertable",
    "decompress_chunk",
    "drop_chunks",
    "first",
    "interpolate",
    "last",
    "locf",
    "refresh_continuous_aggregate",
    "remove_compression_policy",
    "remove_continuous_aggregate_policy",
    "remove_retention_policy",
    "run_job",
    "set_chunk_time_interval",
    "show_chunks",
    "time_bucket",
    "time_bucket_gapfill",
];

/// Functions of `timescaledb` and `hypopg` that are not implemented.
const UNSUPPORTED_FUNCTIONS: &str = "add_columnstore_policy add_job add_reorder_policy approximate_row_count attach_tablespace \
    chunk_columnstore_stats chunks_detailed_size convert_to_columnstore convert_to_rowstore detach_tablespace detach_tablespaces \
    disable_chunk_skipping enable_chunk_skipping histogram hypertable_approximate_size hypertable_columnstore_stats \
    hypertable_detailed_size hypertable_index_size hypertable_size hypopg_get_indexdef hypopg_hide_index hypopg_relation_size \
    hypopg_unhide_index merge_chunks move_chunk recompress_chunk remove_columnstore_policy remove_reorder_policy reorder_chunk \
    set_number_partitions show_tablespaces split_chunk timescaledb_post_restore timescaledb_pre_restore";

const UNSUPPORTED_OF_PGCRYPTO: &str = "armor dearmor decrypt decrypt_iv encrypt encrypt_iv pgp_armor_headers pgp_key_id \
    pgp_pub_decrypt pgp_pub_decrypt_bytea pgp_pub_encrypt pgp_pub_encrypt_bytea pgp_sym_decrypt pgp_sym_decrypt_bytea \
    pgp_sym_encrypt pgp_sym_encrypt_bytea";

pub const AVAILABLE: &[Extension] = &[
    PLPGSQL,
    extension(1, "btree_gin", "1.3", "scalar columns in GIN indexes"),
    extension(12, "btree_gist", "1.7", "scalar columns in GiST indexes and exclusion constraints"),
    extension(2, "citext", "1.6", "case-insensitive text"),
    extension(3, "pg_jsonschema", "0.3.3", "JSON Schema validation"),
    extension(4, "pg_stat_statements", "1.10", "statistics of executed statements"),
    extension(5, "pg_trgm", "1.6", "trigram similarity and indexes"),
    extension(6, "pgcrypto", "1.3", "digests, password hashes and random bytes"),
    extension(7, "unaccent", "1.1", "removes accents from text"),
    extension(8, "uuid-ossp", "1.1", "generates UUIDs"),
    POSTGIS,
    extension(13, "hstore", "1.8", "sets of keys and values"),
    extension(14, "ltree", "1.2", "label paths in a hierarchy"),
    extension(10, "timescaledb", "2.17.2", "hypertables and continuous aggregates"),
    extension(11, "hypopg", "1.3.1", "hypothetical indexes"),
];

impl Extension {
    /// Whether its types and relations exist only while it is installed.
    pub fn owns_its_objects(&self) -> bool {
        self.id >= POSTGIS.id
    }
}

impl SystemTable {
    /// The extension without which it does not exist.
    pub fn extension(&self) -> Option<&'static str> {
        match self.name {
            _ if self.schema == TIMESCALEDB_INFORMATION => Some("timescaledb"),
            "geometry_columns" | "geography_columns" | "spatial_ref_sys" => Some(POSTGIS.name),
            name => name.starts_with("hypopg_").then_some("hypopg"),
        }
    }
}

/// Returns the extension that a function or a type belongs to, provided that it is built in.
pub fn extension_of(name: &str) -> Option<&'static str> {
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
        "hstore" | "akeys" | "avals" | "skeys" | "svals" | "each" | "slice" | "exist" | "exists_any"
        | "exists_all" | "defined" | "delete" | "populate_record" => "hstore",
        _ if name.starts_with("hstore_to_") => "hstore",
        "ltree" | "lquery" | "ltxtquery" | "subltree" | "subpath" | "nlevel" | "index" | "lca"
        | "text2ltree" | "ltree2text" => "ltree",
        "digest" | "hmac" | "crypt" | "gen_salt" | "gen_random_bytes" => "pgcrypto",
        _ if UNSUPPORTED_OF_PGCRYPTO.split(' ').any(|known| known == name) => "pgcrypto",
        "unaccent" => "unaccent",
        _ if ["uuid_generate_v", "uuid_ns_", "uuid_nil"].iter().any(|prefix| name.starts_with(prefix)) => {
            "uuid-ossp"
        }
        "geometry" | "geography" | "box2d" | "box3d" | "spheroid" | "geometrytype" => POSTGIS.name,
        _ if name.starts_with("st_") || name.starts_with("postgis_") => POSTGIS.name,
        _ if name.starts_with("hypopg") => "hypopg",
        _ if TIME_SERIES_FUNCTIONS.contains(&name) => "timescaledb",
        _ => return None,
    })
}

impl Catalog {
    /// Whether a function belongs to an installed extension and is not implemented.
    pub fn is_unsupported_function(&self, name: &str) -> bool {
        UNSUPPORTED_FUNCTIONS.split(' ').chain(UNSUPPORTED_OF_PGCRYPTO.split(' ')).any(|known| known == name)
            && self.has_extension(extension_of(name).unwrap_or("timescaledb"))
    }

    /// Whether `CREATE EXTENSION` has run in the current database.
    pub fn has_extension(&self, name: &str) -> bool {
        let record = self.access_data(AccessRecord::id_for_database(self.own_database_key()));
        matches!(record, Some(AccessData::Database(database)) if database.extensions.contains_key(name))
    }

    /// Whether a name can refer to an object of an installed extension.
    pub(super) fn reaches_extension(&self, name: &Name, extension: &str) -> bool {
        let is_home = |schema| schema == PG_CATALOG || schema == self.extension_schema(extension);
        self.has_extension(extension)
            && name.schema.as_ref().is_none_or(|schema| self.schema(schema).is_some_and(is_home))
    }

    /// Finds a relation that an extension adds to `pg_catalog`.
    pub(super) fn extension_relation(&self, name: &Name) -> Option<&'static SystemTable> {
        let table = self.system.iter().find(|table| table.schema == PG_CATALOG && table.name == name.name)?;
        self.reaches_extension(name, table.extension()?).then_some(table)
    }

    /// The schema in which a type is shown.
    pub fn type_schema(&self, ty: Type) -> ObjectId {
        ty.extension().map_or(ty.schema(), |extension| self.extension_schema(extension))
    }

    /// The built-in types of the current database, without arrays.
    pub fn built_in_types(&self) -> impl Iterator<Item = Type> {
        Type::all().filter(|ty| ty.required_extension().is_none_or(|name| self.has_extension(name)))
    }

    /// Returns the extensions of the current database. An extension is dropped with its schema.
    pub fn extensions(&self) -> Vec<(&'static Extension, Installed)> {
        let mut stored = self.database_access(self.own_database_key()).extensions;
        let language = Installed { schema: PG_CATALOG, comment: Some(PLPGSQL.description.to_owned()) };
        stored.entry(PLPGSQL.name.to_owned()).or_insert(language);
        let installed =
            AVAILABLE.iter().filter_map(|extension| Some((extension, stored.remove(extension.name)?)));
        installed.filter(|(_, installed)| !self.schema_name(installed.schema).is_empty()).collect()
    }

    pub fn extension(&self, name: &str) -> Option<(&'static Extension, Installed)> {
        self.extensions().into_iter().find(|(extension, _)| extension.name == name)
    }

    /// Whether a call may name a built-in function in this schema.
    pub fn has_extension_in(&self, schema: &str) -> bool {
        self.extensions().iter().any(|(_, installed)| self.schema_name(installed.schema) == schema)
    }

    /// Returns the schema in which the objects of an extension are shown.
    pub fn extension_schema(&self, name: &str) -> ObjectId {
        self.extension(name).map_or(PG_CATALOG, |(_, installed)| installed.schema)
    }
}

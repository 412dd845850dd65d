//! The columns of the catalogs of large objects. Once a database has had one, the binder plans scans of their stored rows instead.

use super::Definition;
use super::pg::{ACL, none, table};
use trandb_sql_catalog::large_objects::{METADATA, PAGES};
use trandb_sql_types::data_types::Type::{Bytea, Int4, Oid};

pub(super) const TABLES: &[Definition] = &[
    table(PAGES, "pg_largeobject", &[("loid", Oid), ("pageno", Int4), ("data", Bytea)], none),
    table(METADATA, "pg_largeobject_metadata", &[("oid", Oid), ("lomowner", Oid), ("lomacl", ACL)], none),
];

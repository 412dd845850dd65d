//! The OIDs of the system tables that list objects. `pg_depend` and `pg_description` name an object by one of them and its own OID.

use trandb_sql_catalog::definitions::Object;

pub const TYPE: u32 = 1247;
pub(crate) const FUNCTION: u32 = 1255;
pub const CLASS: u32 = 1259;
pub(crate) const ROLE: u32 = 1260;
pub(crate) const DATABASE: u32 = 1262;
pub const DEFAULT: u32 = 2604;
pub const CONSTRAINT: u32 = 2606;
pub const SCHEMA: u32 = 2615;
pub const RULE: u32 = 2618;
pub const TRIGGER: u32 = 2620;
pub const EXTENSION: u32 = 3079;
pub const POLICY: u32 = 3256;
pub const PUBLICATION: u32 = 6104;
pub const PUBLICATION_TABLE: u32 = 6106;
pub const PUBLICATION_SCHEMA: u32 = 6237;
pub const STATISTICS: u32 = 3381;
pub const COLLATION: u32 = 3456;

/// Returns the system table that lists an object.
pub fn class_of(object: &Object) -> u32 {
    match object {
        Object::Type(_) => TYPE,
        Object::Collation(_) => COLLATION,
        Object::Function(_) => FUNCTION,
        Object::Schema(_) => SCHEMA,
        _ => CLASS,
    }
}

/// Returns the OID under which `pg_attribute` lists the columns of an object.
pub fn relation_of(object: &Object) -> u32 {
    match object {
        Object::Type(own)
            if let trandb_sql_catalog::definitions::TypeKind::Composite { relation, .. } = own.kind =>
        {
            relation
        }
        _ => object.id(),
    }
}

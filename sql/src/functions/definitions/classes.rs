//! The OIDs of the system tables that list objects. `pg_depend` and `pg_description` name an object by one of them and its own OID.

use crate::catalog::Object;

pub(crate) const TYPE: u32 = 1247;
pub(crate) const FUNCTION: u32 = 1255;
pub(crate) const CLASS: u32 = 1259;
pub(crate) const ROLE: u32 = 1260;
pub(crate) const DATABASE: u32 = 1262;
pub(crate) const DEFAULT: u32 = 2604;
pub(crate) const CONSTRAINT: u32 = 2606;
pub(crate) const SCHEMA: u32 = 2615;
pub(crate) const RULE: u32 = 2618;
pub(crate) const TRIGGER: u32 = 2620;
pub(crate) const EXTENSION: u32 = 3079;
pub(crate) const POLICY: u32 = 3256;

/// Returns the system table that lists an object.
pub(crate) fn class_of(object: &Object) -> u32 {
    match object {
        Object::Type(_) => TYPE,
        Object::Function(_) => FUNCTION,
        Object::Schema(_) => SCHEMA,
        _ => CLASS,
    }
}

/// Returns the OID under which `pg_attribute` lists the columns of an object.
pub(crate) fn relation_of(object: &Object) -> u32 {
    match object {
        Object::Type(own) if let crate::catalog::TypeKind::Composite { relation, .. } = own.kind => relation,
        _ => object.id(),
    }
}

//! The built-in functions and operators, as `pg_proc`, `pg_operator` and the `reg…` types show them.
//!
//! One implementation often serves several of PostgreSQL's signatures, and the binder implements others itself. So `functions.tsv` lists
//! all functions of PostgreSQL, and `operators.tsv` the operators that TranDB accepts, with their OIDs. `tests/postgres/catalogs/signatures.py`
//! generates and checks them. Everything else in the registry is added with an OID that is derived from its signature.
//!
//! **Caveat:** derived OIDs can collide, so a release that adds functions may renumber a few.

mod operators;
mod routines;
mod substitutes;

pub use operators::{Operator, equality_operator, operators};
pub use routines::{
    BuiltIn, Kind, all, any_routine, natives, routine, routines_named, support_function, support_name,
    support_oid,
};
pub(super) use substitutes::HELPERS;
pub use substitutes::substitutes;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::LazyLock;
use trandb_sql_types::data_types::Type;

/// The OIDs that PostgreSQL 15 leaves unassigned.
const DERIVED_OIDS: Range<u32> = 6400..10_000;

fn derived_oid(name: &str, types: impl Iterator<Item = u32>, is_taken: impl Fn(u32) -> bool) -> u32 {
    // FNV-1a, which is the same in every release.
    let parts = name.bytes().map(u32::from).chain(types);
    let hash = parts.fold(0x811c_9dc5_u32, |hash, part| (hash ^ part).wrapping_mul(0x0100_0193));
    let first = DERIVED_OIDS.start + hash % (DERIVED_OIDS.end - DERIVED_OIDS.start);
    (first..DERIVED_OIDS.end).chain(DERIVED_OIDS).find(|oid| !is_taken(*oid)).expect("an OID is free")
}

/// The fields of each line that is no comment.
fn records(file: &'static str) -> impl Iterator<Item = Vec<&'static str>> {
    file.lines().filter(|line| !line.starts_with('#')).map(|line| line.split('\t').collect())
}

/// The built-in type with this name in `pg_type`.
pub fn type_named(name: &str) -> Option<Type> {
    static ALL: LazyLock<BTreeMap<String, Type>> = LazyLock::new(|| {
        Type::all().chain(Type::all().filter_map(Type::array)).map(|ty| (ty.catalog_name(), ty)).collect()
    });
    ALL.get(name).copied()
}

fn type_oid(name: &str) -> u32 {
    type_named(name).map_or(0, Type::oid)
}

/// The OID of a type in the registry.
fn declared_oid(ty: Type) -> u32 {
    match ty {
        super::ANY => Type::AnyElement.oid(),
        super::ANY_ARRAY => Type::AnyArray.oid(),
        ty => ty.oid(),
    }
}

fn result_oid(function: &super::Function) -> u32 {
    declared_oid(match function.returns {
        super::Returns::Is(ty) => ty,
        super::Returns::Same(at) => function.arg(at).unwrap_or(super::ANY),
        super::Returns::Element(_) => super::ANY,
        super::Returns::Outputs(_) => Type::Record,
    })
}

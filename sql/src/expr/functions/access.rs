//! Who owns what, and who may do what, as PostgreSQL's tools ask about it. Rights are checked where data is read and written, not here.

use super::system::{PUBLIC_OWNER, yes};
use super::{Environment, Function, f, int_at, text_at};
use crate::types::Type::{self, Bool, Int4, Name, Oid, OneChar, Text};
use crate::value::{Array, Value};
use std::sync::Arc;

/// The name of the role with that number.
pub(crate) fn role_name(id: i64, environment: &Environment) -> String {
    if id == i64::from(PUBLIC_OWNER) { "pg_database_owner".to_owned() } else { environment.user.clone() }
}

/// What everybody may do with a new object, and what its owner may, by the letter for its kind.
fn first_rights(kind: &str) -> (&'static str, &'static str) {
    match kind {
        "r" => ("", "arwdDxt"),
        "s" => ("", "rwU"),
        "d" => ("Tc", "CTc"),
        "f" => ("X", "X"),
        "l" | "T" => ("U", "U"),
        "L" => ("", "rw"),
        "n" => ("", "UC"),
        "t" => ("", "C"),
        "F" | "S" => ("", "U"),
        "p" => ("", "sA"),
        _ => ("", ""),
    }
}

/// Rights as the catalog writes them, `who=rights/by whom`. Everybody has no name.
pub(crate) fn rights(granted: &[(&str, &str)], owner: &str) -> Value {
    let granted = granted.iter().filter(|(_, rights)| !rights.is_empty());
    let items = granted.map(|(who, rights)| Value::text(format!("{who}={rights}/{owner}")));
    Value::Array(Arc::new(Array::of(items.collect())))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("acldefault", &[OneChar, Oid], Type::Array(&Text), |args, environment| {
        let (everybody, owners) = first_rights(text_at(args, 0));
        let owner = role_name(int_at(args, 1), environment);
        Ok(rights(&[("", everybody), (&owner, owners)], &owner))
    }),
    f("pg_get_userbyid", &[Oid], Name, |args, environment| {
        Ok(Value::text(role_name(int_at(args, 0), environment)))
    }),
    f("has_table_privilege", &[Text, Text], Bool, yes),
    f("has_table_privilege", &[Oid, Text], Bool, yes),
    f("has_schema_privilege", &[Text, Text], Bool, yes),
    f("has_schema_privilege", &[Oid, Text], Bool, yes),
    f("has_database_privilege", &[Text, Text], Bool, yes),
    f("has_column_privilege", &[Oid, Int4, Text], Bool, yes),
    f("pg_has_role", &[Text, Text], Bool, yes),
    f("pg_has_role", &[Oid, Text], Bool, yes),
];

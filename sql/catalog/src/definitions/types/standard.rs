//! The domains of `information_schema`, which exist without a record.

use super::{Domain, DomainCheck, TypeKind, TypeReference, UserType};
use crate::definitions::collations::C_COLLATION;
use crate::definitions::{INFORMATION_SCHEMA, Object};
use std::sync::{Arc, LazyLock};
use trandb_sql_types::data_types::{Modifier, Type};

/// Each domain has an OID for itself, for its array type and for its check.
const OIDS_PER_DOMAIN: usize = 3;

/// Columns store their OIDs, so the order is fixed.
pub fn standard_domains() -> &'static [Object] {
    static ALL: LazyLock<Vec<Object>> = LazyLock::new(|| {
        let definitions = [
            ("cardinal_number", (Type::Int4, Modifier::NONE), Some(("domain_check", "value >= 0"))),
            ("character_data", (Type::Varchar, Modifier::NONE), None),
            ("sql_identifier", (Type::Name, Modifier::NONE), None),
            ("time_stamp", (Type::Timestamptz, Modifier(2)), None),
            ("yes_or_no", (Type::Varchar, Modifier::length(3)), Some(("check", "value IN ('YES', 'NO')"))),
        ];
        let numbered = (Modifier::FIRST_DOMAIN..).step_by(OIDS_PER_DOMAIN).zip(definitions);
        numbered.map(|(id, (name, base, check))| define(id, name, base, check)).collect()
    });
    &ALL
}

fn define(id: u32, name: &str, base: (Type, Modifier), check: Option<(&str, &str)>) -> Object {
    let check = check.map(|(suffix, expression)| DomainCheck {
        id: id + 2,
        name: format!("{name}_{suffix}"),
        expression: expression.to_owned(),
        is_not_valid: false,
    });
    let domain = Domain {
        base: TypeReference {
            collation: (base.0 == Type::Varchar).then_some(C_COLLATION),
            ..TypeReference::new(base)
        },
        not_null: false,
        default: (base.0 == Type::Timestamptz).then(|| "CURRENT_TIMESTAMP(2)".to_owned()),
        checks: Vec::from_iter(check),
    };
    Object::Type(Arc::new(UserType {
        id,
        array_id: id + 1,
        schema: INFORMATION_SCHEMA,
        name: name.to_owned(),
        kind: TypeKind::Domain(domain),
        ..UserType::default()
    }))
}

fn all() -> impl Iterator<Item = &'static Arc<UserType>> {
    standard_domains()
        .iter()
        .filter_map(|object| if let Object::Type(own) = object { Some(own) } else { None })
}

pub(in crate::definitions) fn named(name: &str) -> Option<&'static Arc<UserType>> {
    all().find(|own| own.name == name)
}

/// The domain that has this OID, or whose array type has it.
pub(super) fn with_oid(oid: u32) -> Option<&'static Arc<UserType>> {
    if oid < Modifier::FIRST_DOMAIN { None } else { all().find(|own| own.id == oid || own.array_id == oid) }
}

/// The built-in type with this OID; for a domain, its base type.
pub(super) fn built_in_type(oid: u32) -> Option<Type> {
    let Some(own) = with_oid(oid) else { return Type::of_oid(oid) };
    let base = Type::of_oid(own.domain()?.base.type_id)?;
    if oid == own.id { Some(base) } else { base.array() }
}

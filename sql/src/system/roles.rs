//! The system tables and columns that show roles and privileges.

use super::rows::{flag, int};
use super::{Definition, id, text};
use crate::catalog::{INFORMATION_SCHEMA, Object, ObjectId};
use crate::functions::Environment;
use crate::functions::access::{all_roles, owner_name, rights};
use crate::functions::system::OWNER;
use crate::privileges::{Acl, Grantee, Privileges, Rights, key_value, merge};
use crate::types::Type::{self, Name, Text};
use crate::value::Value;
use std::collections::BTreeMap;

/// `pg_authid`.
pub(super) fn roles(environment: &Environment) -> Vec<Vec<Value>> {
    let all = environment.authority.roles();
    let row = |(number, name): (u32, String)| {
        let (user, rights) = (all.users.get(&name), Rights::of(&name, all));
        // In a cluster without users it is the session's own.
        let is_implicit = number == OWNER && all.users.is_empty();
        vec![
            id(number),
            text(name),
            flag(is_implicit || rights.is_superuser()),
            flag(true),
            flag(is_implicit || rights.manages_roles),
            flag(is_implicit || rights.is_owner),
            flag(is_implicit || user.is_some()),
            flag(false),
            flag(false),
            int(user.and_then(|user| user.connections).map_or(-1, i64::from)),
            Value::Null,
            Value::Null,
        ]
    };
    all_roles(environment).into_iter().map(row).collect()
}

/// `pg_user`.
pub(super) fn users(environment: &Environment) -> Vec<Vec<Value>> {
    let row = |role: Vec<Value>| match &role[..] {
        [oid, name, is_superuser, _, _, creates_databases, Value::Bool(true), ..] => {
            Some([name, oid, creates_databases, is_superuser].map(Value::clone).to_vec())
        }
        _ => None,
    };
    roles(environment).into_iter().filter_map(row).collect()
}

/// `pg_auth_members`.
pub(super) fn members(environment: &Environment) -> Vec<Vec<Value>> {
    let ids: BTreeMap<String, u32> =
        all_roles(environment).into_iter().map(|(id, name)| (name, id)).collect();
    let mut rows = Vec::new();
    for (name, user) in &environment.authority.roles().users {
        for role in user.roles.iter().filter(|role| *role != name) {
            if let (Some(role), Some(member)) = (ids.get(role), ids.get(name)) {
                rows.push(vec![id(*role), id(*member), id(OWNER), flag(false)]);
            }
        }
    }
    rows
}

/// The granted privileges by object and grantee. `PUBLIC` has an empty name.
fn granted(environment: &Environment) -> BTreeMap<ObjectId, Vec<(&str, Privileges)>> {
    let roles = environment.authority.roles();
    let mut by_name: BTreeMap<&str, Acl> = BTreeMap::new();
    for (name, grants) in &roles.roles {
        by_name.insert(name, key_value::convert(grants, &environment.catalog).0);
    }
    for (grantee, acl) in &roles.acls {
        let name = match grantee {
            Grantee::Public => "",
            Grantee::User(name) | Grantee::Role(name) => name,
        };
        merge(by_name.entry(name).or_default(), acl);
    }

    let mut by_object: BTreeMap<ObjectId, Vec<_>> = BTreeMap::new();
    for (name, acl) in by_name {
        for (object, privileges) in acl.into_iter().filter(|(_, privileges)| !privileges.is_empty()) {
            by_object.entry(object).or_default().push((name, privileges));
        }
    }
    by_object
}

/// The rows of `pg_class` with `relacl`, which stays NULL while nothing is granted.
pub(super) fn classes(environment: &Environment) -> Vec<Vec<Value>> {
    const RELACL: usize = 30;
    let (granted, owner) = (granted(environment), owner_name(environment));
    let mut rows = super::rows::classes(environment);
    for row in &mut rows {
        let object = row[0].as_int().and_then(|id| environment.catalog.object(id as ObjectId));
        let Some((object, grantees)) = object.and_then(|object| Some((object, granted.get(&object.id())?)))
        else {
            continue;
        };

        let others = grantees.iter().copied().filter(|(name, _)| *name != owner);
        let all = [(owner.as_str(), Privileges::of(object))].into_iter().chain(others);
        let letters: Vec<(&str, String)> = all.map(|(name, held)| (name, held.letters())).collect();
        let items: Vec<(&str, &str)> = letters.iter().map(|(name, held)| (*name, held.as_str())).collect();
        row[RELACL] = rights(&items, &owner);
    }
    rows
}

/// `information_schema.table_privileges`: an ordinary user sees those that apply to it.
fn table_privileges(environment: &Environment) -> Vec<Vec<Value>> {
    let Environment { authority, catalog, user, .. } = environment;
    let (granted, owner) = (granted(environment), owner_name(environment));
    let is_visible = |name: &str| {
        authority.rights().is_owner
            || name.is_empty()
            || name == user
            || authority.roles().users.get(user).is_some_and(|user| user.roles.contains(name))
    };

    let mut rows = Vec::new();
    for object in catalog.objects().filter(|object| matches!(object, Object::Table(_) | Object::View(_))) {
        let Some((schema, table)) = object.qualified_name() else { continue };
        let others = granted.get(&object.id()).into_iter().flatten().filter(|(name, _)| *name != owner);
        let all = [(owner.as_str(), Privileges::OF_TABLE)].into_iter().chain(others.copied());
        for (name, privileges) in all.filter(|(name, _)| is_visible(name)) {
            rows.extend(privileges.keywords().map(|keyword| {
                vec![
                    text(&owner),
                    text(if name.is_empty() { "PUBLIC" } else { name }),
                    text(catalog.database_name()),
                    text(catalog.schema_name(schema)),
                    text(&table),
                    text(keyword),
                    text(if name == owner { "YES" } else { "NO" }),
                    text(if keyword == "SELECT" { "YES" } else { "NO" }),
                ]
            }));
        }
    }
    rows
}

const fn privileges_table(id: ObjectId, name: &'static str) -> Definition {
    const COLUMNS: &[(&str, Type)] = &[
        ("grantor", Name),
        ("grantee", Name),
        ("table_catalog", Name),
        ("table_schema", Name),
        ("table_name", Name),
        ("privilege_type", Text),
        ("is_grantable", Text),
        ("with_hierarchy", Text),
    ];
    Definition {
        table: crate::catalog::SystemTable { id, schema: INFORMATION_SCHEMA, name, columns: COLUMNS },
        rows: table_privileges,
    }
}

pub(super) const TABLES: &[Definition] =
    &[privileges_table(13_050, "table_privileges"), privileges_table(13_051, "role_table_grants")];

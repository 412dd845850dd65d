//! Access control lists as text. An `aclitem` is `grantee=privileges/grantor`, where `PUBLIC` has an empty name.

use super::inquiry::unrecognized;
use crate::functions::rows::{Rows, RowsFunction, f, rows};
use crate::functions::{Environment, int_at, text_at};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{AclItem, AclKind, ObjectId, PUBLIC_ROLE, RoleId};
use trandb_sql_catalog::privileges::{Directory, Grantee, Privileges, acl, key_value};
use trandb_sql_types::data_types::Type::{self, Bool, Oid, Text};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Value};

fn role_text(role: RoleId, directory: &Directory) -> String {
    match directory.entry(role).map(|entry| &entry.role.name) {
        None if role == PUBLIC_ROLE => String::new(),
        None => role.to_string(),
        Some(name) if name.chars().all(|sign| sign.is_ascii_alphanumeric() || sign == '_') => name.clone(),
        Some(name) => format!("\"{}\"", name.replace('"', "\"\"")),
    }
}

fn item_text(item: &AclItem, directory: &Directory) -> Value {
    let mut letters = String::new();
    for (one, _, letter) in Privileges::EACH.into_iter().filter(|(one, ..)| item.privileges.contains(*one)) {
        letters.push(letter);
        letters.extend(item.grantable.contains(one).then_some('*'));
    }
    Value::text(format!(
        "{}={letters}/{}",
        role_text(item.grantee, directory),
        role_text(item.grantor, directory)
    ))
}

/// Splits a text at the first separator outside of quotes.
fn split_unquoted(text: &str, separator: char) -> Option<(&str, &str)> {
    let mut is_quoted = false;
    text.split_once(|sign| {
        is_quoted ^= sign == '"';
        sign == separator && !is_quoted
    })
}

fn parse_item(text: &str, directory: &Directory) -> Option<AclItem> {
    let role =
        |text: &str| match text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or(text) {
            "" => Some(PUBLIC_ROLE),
            name => {
                directory.named(&name.replace("\"\"", "\"")).map(|entry| entry.id).ok().or(name.parse().ok())
            }
        };
    let (grantee, rest) = split_unquoted(text, '=')?;
    let (letters, grantor) = rest.split_once('/')?;
    let (mut item, mut last) =
        (AclItem::new(role(grantee)?, role(grantor)?, Privileges::NONE), Privileges::NONE);
    for letter in letters.chars() {
        if letter == '*' {
            item.grantable |= last;
        } else {
            last = Privileges::EACH.into_iter().find(|(.., known)| *known == letter)?.0;
            item.privileges |= last;
        }
    }
    Some(item)
}

/// An array of `aclitem`s, without those of grantees that another protocol has dropped.
pub fn shown_acl(items: Option<&Vec<AclItem>>, environment: &Environment) -> Value {
    let (Some(items), directory) = (items, environment.directory()) else { return Value::Null };
    let shown =
        items.iter().filter(|item| item.grantee == PUBLIC_ROLE || directory.entry(item.grantee).is_some());
    Value::Array(Arc::new(Array::of(shown.map(|item| item_text(item, &directory)).collect())))
}

/// The privileges on an object, including those that the cluster stores. None: the default of its kind.
pub fn acl_items(id: ObjectId, environment: &Environment) -> Option<Vec<AclItem>> {
    let (directory, catalog) = (environment.directory(), &environment.catalog);
    let (kind, mut access) = (catalog.acl_kind(id)?, directory.access(id, catalog).into_owned());
    access.map_roles(|role| directory.current_id(role));

    let cluster = &directory.cluster;
    let implied = cluster
        .roles
        .iter()
        .filter_map(|(name, grants)| Some((Some(name), key_value::on_object(grants, id, catalog)?)));
    let listed = cluster.acls.iter().filter_map(|(grantee, acl)| match grantee {
        Grantee::Public => Some((None, *acl.get(&id)?)),
        Grantee::User(name) | Grantee::Role(name) => Some((Some(name), *acl.get(&id)?)),
    });
    for (name, held) in listed.chain(implied).filter(|(_, held)| held.intersects(kind.privileges())) {
        let grantee = name.and_then(|name| directory.named(name).ok()).map_or(PUBLIC_ROLE, |entry| entry.id);
        let items = access.acl.get_or_insert_with(|| kind.default_acl(access.owner));
        acl::grant(items, AclItem::new(grantee, access.owner, held & kind.privileges()));
    }
    access.acl
}

/// `relacl`, `nspacl`, `proacl` or `typacl`.
pub fn acl_value(id: ObjectId, environment: &Environment) -> Value {
    shown_acl(acl_items(id, environment).as_ref(), environment)
}

/// `attacl`.
pub fn column_acl_value(id: ObjectId, column: u32, environment: &Environment) -> Value {
    let items = environment.catalog.stored_access(id).and_then(|access| access.columns.get(&column));
    shown_acl(items.filter(|items| !items.is_empty()), environment)
}

/// `acldefault`.
pub(super) fn default_acl(args: &[Value], environment: &Environment) -> Result<Value> {
    let owner = int_at(args, 1) as RoleId;
    let only_owner = |privileges| vec![AclItem::new(owner, owner, privileges)];
    let items = match text_at(args, 0) {
        "r" => AclKind::Relation.default_acl(owner),
        "s" => AclKind::Sequence.default_acl(owner),
        "d" => AclKind::Database.default_acl(owner),
        "f" => AclKind::Function.default_acl(owner),
        "l" | "T" => AclKind::Type.default_acl(owner),
        "n" => AclKind::Schema.default_acl(owner),
        "L" => only_owner(Privileges::SELECT | Privileges::UPDATE),
        "t" => only_owner(Privileges::CREATE),
        "F" | "S" => only_owner(Privileges::USAGE),
        _ => Vec::new(),
    };
    Ok(shown_acl(Some(&items), environment))
}

/// `makeaclitem`.
pub(super) fn make_item(args: &[Value], environment: &Environment) -> Result<Value> {
    let privileges = Privileges::named(text_at(args, 2)).ok_or_else(|| unrecognized(text_at(args, 2)))?;
    let grantable = if args[3].is_true() { privileges } else { Privileges::NONE };
    let item = AclItem {
        grantee: int_at(args, 0) as RoleId,
        grantor: int_at(args, 1) as RoleId,
        privileges,
        grantable,
    };
    Ok(item_text(&item, &environment.directory()))
}

fn read_item(value: &Value, environment: &Environment) -> Result<AclItem> {
    let text = value.as_text().unwrap_or_default();
    parse_item(text, &environment.directory()).ok_or_else(|| {
        SqlError::new(state::INVALID_TEXT_REPRESENTATION, format!("invalid aclitem: \"{text}\""))
    })
}

/// `aclitem[] @> aclitem`.
pub(crate) fn contains_item(args: &[Value], environment: &Environment) -> Result<Value> {
    let (Value::Array(items), wanted) = (&args[0], read_item(&args[1], environment)?) else {
        return Ok(Value::Null);
    };
    let mut is_found = false;
    for item in &items.elements {
        let item = read_item(item, environment)?;
        is_found |= (item.grantee, item.grantor) == (wanted.grantee, wanted.grantor)
            && item.privileges.contains(wanted.privileges)
            && item.grantable.contains(wanted.grantable);
    }
    Ok(Value::Bool(is_found))
}

fn explode(args: &[Value], environment: &Environment) -> Result<Rows> {
    let mut all = Vec::new();
    let Value::Array(items) = &args[0] else { return rows(all.into_iter()) };
    for item in &items.elements {
        let item = read_item(item, environment)?;
        for (one, keyword, _) in
            Privileges::EACH.into_iter().filter(|(one, ..)| item.privileges.contains(*one))
        {
            let [grantor, grantee] = [item.grantor, item.grantee].map(|role| Value::Int(role.into()));
            all.push(vec![grantor, grantee, Value::text(keyword), Value::Bool(item.grantable.contains(one))]);
        }
    }
    rows(all.into_iter())
}

const EXPLODED: &[(&str, Type)] =
    &[("grantor", Oid), ("grantee", Oid), ("privilege_type", Text), ("is_grantable", Bool)];

pub(crate) const ROWS: &[RowsFunction] = &[
    f("aclexplode", &[Type::Array(&Text)], 0, EXPLODED, explode),
    f("aclexplode", &[Type::Array(&Type::Aclitem)], 0, EXPLODED, explode),
];

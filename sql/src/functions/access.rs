//! Functions about roles and privileges.

use super::names::number_of;
use super::system::{OWNER, PUBLIC_OWNER};
use super::{Environment, Function, f, int_at, text_at};
use crate::catalog::{FIRST_ID, Object};
use crate::error::{Result, SqlError, state};
use crate::privileges::{Privileges, Rights, Roles};
use crate::types::Type::{self, Bool, Int4, Name, Oid, OneChar, Regclass, Regnamespace, Text};
use crate::value::{Array, Value};
use std::sync::Arc;

/// Users have OIDs from here on, and other roles from twice this number on.
const FIRST_USER: u32 = 1 << 29;

/// The name that is shown as the owner of all objects: the oldest superuser, or the session's user in a cluster without users.
pub(crate) fn owner_name(environment: &Environment) -> String {
    let roles = environment.authority.roles();
    let admins = roles.users.iter().filter(|(_, user)| user.roles.contains("admin"));
    admins.min_by_key(|(_, user)| user.id).map_or(&environment.user, |(name, _)| name).clone()
}

/// Every role's OID and name. A user and a role of the same name count as one.
pub(crate) fn all_roles(environment: &Environment) -> Vec<(u32, String)> {
    let (Roles { users, roles, .. }, owner) = (environment.authority.roles(), owner_name(environment));
    let hash = |name: &str| name.bytes().fold(0_u32, |hash, byte| hash.wrapping_mul(131) ^ u32::from(byte));
    let groups = roles.keys().filter(|name| !users.contains_key(*name));
    let others = (users.iter().map(|(name, user)| (FIRST_USER + user.id, name.clone())))
        .chain(groups.map(|name| (2 * FIRST_USER + hash(name) % FIRST_USER, name.clone())))
        .filter(|(_, name)| *name != owner);
    let fixed = [(OWNER, owner.clone()), (PUBLIC_OWNER, "pg_database_owner".to_owned())];
    fixed.into_iter().chain(others).collect()
}

/// The name of the role with that OID.
pub(crate) fn role_name(id: i64, environment: &Environment) -> String {
    if id == i64::from(OWNER) {
        return owner_name(environment);
    }
    let found = all_roles(environment).into_iter().find(|(known, _)| i64::from(*known) == id);
    found.map_or_else(|| format!("unknown (OID={id})"), |(_, name)| name)
}

/// The OID of the role with that name.
pub(crate) fn role_id(name: &str, environment: &Environment) -> Result<u32> {
    let found = all_roles(environment).into_iter().find(|(_, known)| known == name);
    let missing = || SqlError::new(state::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"));
    found.map(|(id, _)| id).ok_or_else(missing)
}

/// The default privileges of `PUBLIC` and of the owner, by the letter for an object's kind.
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

/// An array of `aclitem`s, each `grantee=privileges/grantor`. `PUBLIC` has an empty name.
pub(crate) fn rights(granted: &[(&str, &str)], owner: &str) -> Value {
    let quoted = |name: &str| match name.chars().all(|sign| sign.is_ascii_alphanumeric() || sign == '_') {
        true => name.to_owned(),
        false => format!("\"{}\"", name.replace('"', "\"\"")),
    };
    let granted = granted.iter().filter(|(_, rights)| !rights.is_empty());
    let items =
        granted.map(|(who, rights)| Value::text(format!("{}={rights}/{}", quoted(who), quoted(owner))));
    Value::Array(Arc::new(Array::of(items.collect())))
}

/// The arguments of a `has_…_privilege` function: an optional role, an object, perhaps a column, and a list of privileges.
struct Inquiry<'a> {
    role: String,
    /// None for the session's user.
    other: Option<Rights>,
    object: &'a Value,
    /// Each keyword, and whether the grant option is asked for.
    keywords: Vec<(String, bool)>,
    environment: &'a Environment,
}

impl<'a> Inquiry<'a> {
    /// `count` is the number of arguments without a role.
    fn new(args: &'a [Value], count: usize, environment: &'a Environment) -> Result<Self> {
        let role = match &args[0] {
            _ if args.len() == count => environment.user.clone(),
            Value::Int(id) => role_name(*id, environment),
            _ if text_at(args, 0) == "public" => String::new(),
            _ => role_id(text_at(args, 0), environment).map(|_| text_at(args, 0).to_owned())?,
        };
        let other = (role != environment.user).then(|| Rights::of(&role, environment.authority.roles()));

        let keyword = |text: &str| {
            let text = text.trim().to_uppercase();
            let plain = text.strip_suffix(" WITH GRANT OPTION").or(text.strip_suffix(" WITH ADMIN OPTION"));
            (plain.unwrap_or(&text).to_owned(), plain.is_some())
        };
        let keywords = text_at(args, args.len() - 1).split(',').map(keyword).collect();
        Ok(Self { role, other, object: &args[args.len() - count], keywords, environment })
    }

    fn rights(&self) -> &Rights {
        self.other.as_ref().unwrap_or(self.environment.authority.rights())
    }

    fn object_id(&self, ty: Type) -> Result<u32> {
        let number = match self.object {
            Value::Int(number) => *number,
            name => number_of(name.as_text().unwrap_or_default(), ty, Some(self.environment))?,
        };
        Ok(number as u32)
    }

    /// Whether any of the listed privileges is held. `is_granted` returns none for an unknown keyword.
    fn any(&self, is_granted: impl Fn(&str) -> Option<bool>) -> Result<Value> {
        let mut holds = false;
        for (keyword, with_option) in &self.keywords {
            let is_granted = is_granted(keyword).ok_or_else(|| {
                let message = format!("unrecognized privilege type: \"{keyword}\"");
                SqlError::new(state::INVALID_PARAMETER_VALUE, message)
            })?;
            holds |= self.rights().is_owner || is_granted && !with_option;
        }
        Ok(Value::Bool(holds))
    }

    fn on_relation(&self, known: Privileges) -> Result<Value> {
        let (id, catalog) = (self.object_id(Regclass)?, &self.environment.catalog);
        if known == Privileges::OF_SEQUENCE && !matches!(catalog.object(id), Some(Object::Sequence(_)) | None)
        {
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, "the relation is not a sequence"));
        }
        let held = if id < FIRST_ID { Privileges::SELECT } else { self.rights().on(id, catalog) };
        self.any(|keyword| {
            Privileges::named(keyword).filter(|one| known.contains(*one)).map(|one| held.contains(one))
        })
    }
}

fn on_table(args: &[Value], environment: &Environment) -> Result<Value> {
    Inquiry::new(args, 2, environment)?.on_relation(Privileges::OF_TABLE)
}

fn on_column(args: &[Value], environment: &Environment) -> Result<Value> {
    Inquiry::new(args, 3, environment)?.on_relation(Privileges::OF_TABLE)
}

fn on_sequence(args: &[Value], environment: &Environment) -> Result<Value> {
    Inquiry::new(args, 2, environment)?.on_relation(Privileges::OF_SEQUENCE)
}

fn on_schema(args: &[Value], environment: &Environment) -> Result<Value> {
    let inquiry = Inquiry::new(args, 2, environment)?;
    inquiry.object_id(Regnamespace)?;
    inquiry.any(|keyword| matches!(keyword, "USAGE" | "CREATE").then_some(keyword == "USAGE"))
}

fn on_database(args: &[Value], environment: &Environment) -> Result<Value> {
    Inquiry::new(args, 2, environment)?.any(|keyword| {
        matches!(keyword, "CONNECT" | "TEMP" | "TEMPORARY" | "CREATE").then_some(keyword != "CREATE")
    })
}

fn has_role(args: &[Value], environment: &Environment) -> Result<Value> {
    let inquiry = Inquiry::new(args, 2, environment)?;
    let role = match inquiry.object {
        Value::Int(id) => role_name(*id, environment),
        name => name.as_text().unwrap_or_default().to_owned(),
    };
    // Tools ask about PostgreSQL's predefined roles, which have no members here.
    if !role.starts_with("pg_") {
        role_id(&role, environment)?;
    }

    let user = environment.authority.roles().users.get(&inquiry.role);
    let is_member = role == inquiry.role || user.is_some_and(|user| user.roles.contains(&role));
    inquiry.any(|keyword| matches!(keyword, "MEMBER" | "USAGE").then_some(is_member))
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
    f("pg_stat_statements_reset", &[], Type::Void, |_, environment| {
        if !environment.authority.rights().is_owner {
            let message = "permission denied for function pg_stat_statements_reset";
            return Err(environment.authority.refusal(message));
        }
        environment.statements.clear();
        Ok(Value::text(""))
    }),
    f("has_table_privilege", &[Text, Text], Bool, on_table),
    f("has_table_privilege", &[Oid, Text], Bool, on_table),
    f("has_table_privilege", &[Text, Text, Text], Bool, on_table),
    f("has_table_privilege", &[Text, Oid, Text], Bool, on_table),
    f("has_table_privilege", &[Oid, Oid, Text], Bool, on_table),
    f("has_sequence_privilege", &[Text, Text], Bool, on_sequence),
    f("has_sequence_privilege", &[Oid, Text], Bool, on_sequence),
    f("has_sequence_privilege", &[Text, Text, Text], Bool, on_sequence),
    f("has_sequence_privilege", &[Text, Oid, Text], Bool, on_sequence),
    f("has_sequence_privilege", &[Oid, Oid, Text], Bool, on_sequence),
    f("has_schema_privilege", &[Text, Text], Bool, on_schema),
    f("has_schema_privilege", &[Oid, Text], Bool, on_schema),
    f("has_schema_privilege", &[Text, Text, Text], Bool, on_schema),
    f("has_schema_privilege", &[Text, Oid, Text], Bool, on_schema),
    f("has_schema_privilege", &[Oid, Oid, Text], Bool, on_schema),
    f("has_database_privilege", &[Text, Text], Bool, on_database),
    f("has_database_privilege", &[Oid, Text], Bool, on_database),
    f("has_database_privilege", &[Text, Text, Text], Bool, on_database),
    f("has_database_privilege", &[Text, Oid, Text], Bool, on_database),
    f("has_database_privilege", &[Oid, Oid, Text], Bool, on_database),
    f("pg_has_role", &[Text, Text], Bool, has_role),
    f("pg_has_role", &[Oid, Text], Bool, has_role),
    f("pg_has_role", &[Text, Text, Text], Bool, has_role),
    f("pg_has_role", &[Text, Oid, Text], Bool, has_role),
    f("pg_has_role", &[Oid, Oid, Text], Bool, has_role),
    f("has_column_privilege", &[Text, Text, Text], Bool, on_column),
    f("has_column_privilege", &[Oid, Int4, Text], Bool, on_column),
    f("has_column_privilege", &[Text, Text, Text, Text], Bool, on_column),
];

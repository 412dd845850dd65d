//! `has_table_privilege` and its relatives. An unknown name is an error, and an unknown OID gives NULL.

use super::role_id;
use crate::functions::names::number_of;
use crate::functions::system_row::SystemRow;
use crate::functions::{Environment, text_at};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    AclKind, BUILT_IN_DATABASE_OID, FIRST_ID, ObjectId, PUBLIC, PUBLIC_ROLE,
};
use trandb_sql_catalog::privileges::{Privileges, Rights};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// Privileges, and those with the grant option.
type Held = (Privileges, Privileges);

fn object_id(object: &Value, ty: Type, environment: &Environment) -> Result<ObjectId> {
    match object {
        Value::Int(number) => Ok(*number as ObjectId),
        name => Ok(number_of(name.as_text().unwrap_or_default(), ty, Some(environment))? as ObjectId),
    }
}

pub(super) fn unrecognized(keyword: &str) -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, format!("unrecognized privilege type: \"{keyword}\""))
}

/// The arguments: an optional role, an object, perhaps a column, and a list of privileges.
struct Inquiry<'a> {
    rights: Arc<Rights>,
    object: &'a Value,
    /// Each keyword, and whether the grant option is asked for.
    keywords: Vec<(String, bool)>,
    environment: &'a Environment,
}

impl<'a> Inquiry<'a> {
    /// `count` is the number of arguments without a role.
    fn new(args: &'a [Value], count: usize, environment: &'a Environment) -> Result<Self> {
        let of = |role| Arc::new(Rights::of(role, &environment.directory()));
        let rights = match &args[0] {
            _ if args.len() == count => environment.rights(),
            Value::Int(id) => of(*id as ObjectId),
            _ if text_at(args, 0) == "public" => of(PUBLIC_ROLE),
            _ => of(role_id(text_at(args, 0), environment)?),
        };
        let keyword = |text: &str| {
            let text = text.trim().to_uppercase();
            let plain = text.strip_suffix(" WITH GRANT OPTION").or(text.strip_suffix(" WITH ADMIN OPTION"));
            (plain.unwrap_or(&text).to_owned(), plain.is_some())
        };
        let keywords = text_at(args, args.len() - 1).split(',').map(keyword).collect();
        Ok(Self { rights, object: &args[args.len() - count], keywords, environment })
    }

    fn id(&self, ty: Type) -> Result<ObjectId> {
        object_id(self.object, ty, self.environment)
    }

    /// None if there is no such object.
    fn held(&self, id: ObjectId, kind: AclKind) -> Option<Held> {
        let (rights, catalog) = (&self.rights, &self.environment.catalog);
        if catalog.is_foreign(id) {
            return None;
        }
        let is_built_in = match kind {
            AclKind::Relation => catalog.system_tables().any(|table| table.id == id),
            AclKind::Function => id < FIRST_ID,
            AclKind::Type => catalog.type_of(id).is_some(),
            _ => false,
        };
        let table_of_index = || crate::functions::names::find_index(id, catalog).map(|(table, _)| table);
        let (has_all, held) = match catalog.acl_kind(id) {
            Some(kind) if !rights.owns_everything => {
                return Some((
                    rights.on(id, catalog),
                    rights.by_access(&rights.directory.access(id, catalog), kind).1,
                ));
            }
            None if !is_built_in => (rights.owns(table_of_index()?.id, catalog), Privileges::NONE),
            None if kind == AclKind::Relation => (rights.owns_everything, rights.on(id, catalog)),
            _ => (rights.owns_everything, Privileges::SELECT | Privileges::EXECUTE | Privileges::USAGE),
        };
        Some(if has_all { (kind.privileges(), kind.privileges()) } else { (held, Privileges::NONE) })
    }

    fn held_on_column(&self, id: ObjectId, column: Option<u32>) -> Option<Held> {
        let (whole, own) =
            (self.held(id, AclKind::Relation)?, self.rights.on_column(id, column, &self.environment.catalog));
        Some((whole.0 | own.0, whole.1 | own.1))
    }

    /// Whether any of the listed privileges is held.
    fn answer(&self, held: Option<Held>, valid: Privileges) -> Result<Value> {
        let (mut holds, (privileges, grantable)) = (false, held.unwrap_or_default());
        // `RULE` is obsolete, and never held.
        for (keyword, with_option) in
            self.keywords.iter().filter(|(keyword, _)| keyword != "RULE" || valid != Privileges::OF_TABLE)
        {
            let one = Privileges::named(keyword)
                .filter(|one| valid.contains(*one))
                .ok_or_else(|| unrecognized(keyword))?;
            holds |= if *with_option { grantable } else { privileges }.contains(one);
        }
        Ok(held.map_or(Value::Null, |_| Value::Bool(holds)))
    }

    /// For an object that the superusers own, and whose privileges cannot be changed. `column` has its name.
    fn on_built_in(
        &self,
        [kind, table, column]: [&str; 3],
        all: Privileges,
        public: Privileges,
    ) -> Result<Value> {
        let name = self.object.as_text();
        let exists =
            !SystemRow::with(table, name.map_or("oid", |_| column), self.object, self.environment).is_empty();
        if let Some(name) = name.filter(|_| !exists) {
            return Err(SqlError::new(state::UNDEFINED_OBJECT, format!("{kind} \"{name}\" does not exist")));
        }
        let held = if self.rights.owns_everything { (all, all) } else { (public, Privileges::NONE) };
        self.answer(exists.then_some(held), all)
    }

    fn on_object(&self, ty: Type, kind: AclKind) -> Result<Value> {
        self.answer(self.held(self.id(ty)?, kind), kind.privileges())
    }
}

pub(super) fn on_table(args: &[Value], environment: &Environment) -> Result<Value> {
    Inquiry::new(args, 2, environment)?.on_object(Type::Regclass, AclKind::Relation)
}

pub(super) fn on_function(args: &[Value], environment: &Environment) -> Result<Value> {
    Inquiry::new(args, 2, environment)?.on_object(Type::Regprocedure, AclKind::Function)
}

pub(super) fn on_schema(args: &[Value], environment: &Environment) -> Result<Value> {
    let inquiry = Inquiry::new(args, 2, environment)?;
    // Its name is not parsed as an identifier.
    match inquiry.object.as_text().and_then(|name| environment.catalog.schema(name)) {
        Some(id) => inquiry.answer(inquiry.held(id, AclKind::Schema), AclKind::Schema.privileges()),
        None => inquiry.on_object(Type::Regnamespace, AclKind::Schema),
    }
}

pub(super) fn on_type(args: &[Value], environment: &Environment) -> Result<Value> {
    let inquiry = Inquiry::new(args, 2, environment)?;
    let id = inquiry.id(Type::Regtype)?;
    let id =
        environment.catalog.user_type(id).filter(|own| own.array_id == id).map_or(id, |element| element.id);
    inquiry.answer(inquiry.held(id, AclKind::Type), Privileges::USAGE)
}

pub(super) fn on_sequence(args: &[Value], environment: &Environment) -> Result<Value> {
    let inquiry = Inquiry::new(args, 2, environment)?;
    if environment.catalog.acl_kind(inquiry.id(Type::Regclass)?) == Some(AclKind::Relation) {
        return Err(SqlError::new(state::WRONG_OBJECT_TYPE, "the relation is not a sequence"));
    }
    inquiry.on_object(Type::Regclass, AclKind::Sequence)
}

pub(super) fn on_any_column(args: &[Value], environment: &Environment) -> Result<Value> {
    let inquiry = Inquiry::new(args, 2, environment)?;
    inquiry.answer(inquiry.held_on_column(inquiry.id(Type::Regclass)?, None), Privileges::OF_COLUMN)
}

pub(super) fn on_column(args: &[Value], environment: &Environment) -> Result<Value> {
    let (inquiry, catalog) = (Inquiry::new(args, 3, environment)?, &environment.catalog);
    let id = inquiry.id(Type::Regclass)?;
    let column = match &args[args.len() - 2] {
        _ if inquiry.held(id, AclKind::Relation).is_none() => None,
        Value::Int(number) => catalog.column_at(id, *number),
        name => Some(catalog.column_number(id, name.as_text().unwrap_or_default())?),
    };
    inquiry.answer(column.and_then(|_| inquiry.held_on_column(id, column)), Privileges::OF_COLUMN)
}

pub(super) fn on_database(args: &[Value], environment: &Environment) -> Result<Value> {
    let (inquiry, catalog) = (Inquiry::new(args, 2, environment)?, &environment.catalog);
    let key = match inquiry.object {
        Value::Int(id) if *id == i64::from(BUILT_IN_DATABASE_OID) => Some(PUBLIC),
        Value::Int(id) => {
            catalog.databases().into_iter().map(|(key, _)| key).find(|key| i64::from(*key) == *id)
        }
        name => Some(catalog.find_database(name.as_text().unwrap_or_default())?),
    };
    let held =
        key.map(|key| inquiry.rights.by_access(&catalog.database_access(key).access, AclKind::Database));
    inquiry.answer(held, AclKind::Database.privileges())
}

pub(super) fn on_language(args: &[Value], environment: &Environment) -> Result<Value> {
    let class = ["language", "pg_language", "lanname"];
    Inquiry::new(args, 2, environment)?.on_built_in(class, Privileges::USAGE, Privileges::USAGE)
}

pub(super) fn on_tablespace(args: &[Value], environment: &Environment) -> Result<Value> {
    let class = ["tablespace", "pg_tablespace", "spcname"];
    Inquiry::new(args, 2, environment)?.on_built_in(class, Privileges::CREATE, Privileges::NONE)
}

pub(super) fn on_server(args: &[Value], environment: &Environment) -> Result<Value> {
    let class = ["server", "pg_foreign_server", "srvname"];
    Inquiry::new(args, 2, environment)?.on_built_in(class, Privileges::USAGE, Privileges::NONE)
}

pub(super) fn on_wrapper(args: &[Value], environment: &Environment) -> Result<Value> {
    let class = ["foreign-data wrapper", "pg_foreign_data_wrapper", "fdwname"];
    Inquiry::new(args, 2, environment)?.on_built_in(class, Privileges::USAGE, Privileges::NONE)
}

/// Privileges on parameters cannot be granted, so only superusers have them.
pub(super) fn on_parameter(args: &[Value], environment: &Environment) -> Result<Value> {
    let Inquiry { rights, keywords, .. } = Inquiry::new(args, 2, environment)?;
    match keywords.iter().find(|(keyword, _)| keyword != "SET" && keyword != "ALTER SYSTEM") {
        Some((keyword, _)) => Err(unrecognized(keyword)),
        None => Ok(Value::Bool(rights.owns_everything)),
    }
}

pub(super) fn has_role(args: &[Value], environment: &Environment) -> Result<Value> {
    let Inquiry { rights, object, keywords, .. } = Inquiry::new(args, 2, environment)?;
    let role = match (object, object.as_text().unwrap_or_default()) {
        (Value::Int(id), _) => *id as ObjectId,
        // Tools also ask about those of PostgreSQL's predefined roles that do not exist here.
        (_, name) if name.starts_with("pg_") => role_id(name, environment).unwrap_or(ObjectId::MAX),
        (_, name) => environment.directory().named_in_text(name)?.id,
    };
    let mut holds = false;
    for (keyword, with_option) in keywords {
        holds |= match &*keyword {
            "MEMBER" | "USAGE" if with_option => rights.administers(role),
            "MEMBER" => rights.is_member(role),
            "USAGE" => rights.inherits(role),
            _ => return Err(unrecognized(&keyword)),
        };
    }
    Ok(Value::Bool(holds))
}

pub(super) fn is_row_security_active(args: &[Value], environment: &Environment) -> Result<Value> {
    let Environment { authority, catalog, .. } = environment;
    let table = catalog.table(object_id(&args[0], Type::Regclass, environment)?);
    let table = table.filter(|table| !catalog.is_foreign(table.id));
    Ok(Value::Bool(table.is_some_and(|table| authority.is_subject_to_policies(table, catalog))))
}

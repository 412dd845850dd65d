//! Functions about roles and privileges.

mod inquiry;
mod items;
mod large_objects;

pub(super) use items::{ROWS, contains_item};
pub use items::{acl_items, acl_value, column_acl_value, shown_acl};
pub use large_objects::{LARGE_OBJECT_ACL, LARGE_OBJECT_OWNER};

use super::{Environment, Function, f, int_at};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{ObjectId, RoleId};
use trandb_sql_catalog::privileges::{Directory, Rights};
use trandb_sql_types::data_types::Type::{self, Aclitem, Bool, Int4, Name, Oid, OneChar, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

impl Environment {
    /// All roles.
    pub fn directory(&self) -> Arc<Directory> {
        self.authority.directory(&self.catalog)
    }

    /// The rights of the current user.
    pub fn rights(&self) -> Arc<Rights> {
        self.authority.rights(&self.catalog)
    }
}

/// The name of the role with that OID.
pub(crate) fn role_name(id: i64, environment: &Environment) -> String {
    environment.directory().name(id as RoleId)
}

/// The OID of the role with that name.
pub fn role_id(name: &str, environment: &Environment) -> Result<RoleId> {
    environment.directory().named(name).map(|entry| entry.id)
}

pub fn owner_oid(id: ObjectId, environment: &Environment) -> RoleId {
    environment.directory().owner(id, &environment.catalog)
}

pub fn owner_name_of(id: ObjectId, environment: &Environment) -> String {
    environment.directory().name(owner_oid(id, environment))
}

/// Whether the current user owns an object or has any privilege on it, as `information_schema` requires.
pub fn is_accessible(id: ObjectId, environment: &Environment) -> bool {
    let (rights, catalog) = (environment.rights(), &environment.catalog);
    rights.owns(id, catalog) || !(rights.on(id, catalog) | rights.on_column(id, None, catalog).0).is_empty()
}

fn current_user(_: &[Value], environment: &Environment) -> Result<Value> {
    Ok(Value::text(environment.authority.user()))
}

/// Lists functions, then inquiries. Each of these takes its object by name or OID, after an optional role by name or OID.
macro_rules! with_inquiries {
    ([$($function:expr,)*] $($name:literal [$($rest:expr),*] $run:path;)*) => {
        &[$($function,)* $(
            f($name, &[Text, $($rest),*], Bool, $run),
            f($name, &[Oid, $($rest),*], Bool, $run),
            f($name, &[Text, Text, $($rest),*], Bool, $run),
            f($name, &[Text, Oid, $($rest),*], Bool, $run),
            f($name, &[Oid, Text, $($rest),*], Bool, $run),
            f($name, &[Oid, Oid, $($rest),*], Bool, $run),
        )*]
    };
}

pub(super) const FUNCTIONS: &[Function] = with_inquiries! {
    [
        f("current_user", &[], Name, current_user),
        f("current_role", &[], Name, current_user),
        f("user", &[], Name, current_user),
        f("session_user", &[], Name, |_, environment| Ok(Value::text(environment.authority.session_user()))),
        f("acldefault", &[OneChar, Oid], Type::Array(&Aclitem), items::default_acl),
        f("makeaclitem", &[Oid, Oid, Text, Bool], Aclitem, items::make_item),
        f("row_security_active", &[Text], Bool, inquiry::is_row_security_active),
        f("row_security_active", &[Oid], Bool, inquiry::is_row_security_active),
        f("has_parameter_privilege", &[Text, Text], Bool, inquiry::on_parameter),
        f("has_parameter_privilege", &[Text, Text, Text], Bool, inquiry::on_parameter),
        f("has_parameter_privilege", &[Oid, Text, Text], Bool, inquiry::on_parameter),
        f("pg_get_userbyid", &[Oid], Name, |args, environment| {
            Ok(Value::text(role_name(int_at(args, 0), environment)))
        }),
    ]
    "has_table_privilege" [Text] inquiry::on_table;
    "has_sequence_privilege" [Text] inquiry::on_sequence;
    "has_any_column_privilege" [Text] inquiry::on_any_column;
    "has_column_privilege" [Text, Text] inquiry::on_column;
    "has_column_privilege" [Int4, Text] inquiry::on_column;
    "has_function_privilege" [Text] inquiry::on_function;
    "has_type_privilege" [Text] inquiry::on_type;
    "has_schema_privilege" [Text] inquiry::on_schema;
    "has_database_privilege" [Text] inquiry::on_database;
    "has_language_privilege" [Text] inquiry::on_language;
    "has_tablespace_privilege" [Text] inquiry::on_tablespace;
    "has_server_privilege" [Text] inquiry::on_server;
    "has_foreign_data_wrapper_privilege" [Text] inquiry::on_wrapper;
    "pg_has_role" [Text] inquiry::has_role;
};

//! The stored rows of large objects: one of metadata for each, and one for each page that has been written.
//!
//! They are encoded like the rows of two tables, so that plans can scan them and a restore can renumber their roles. The catalog does
//! not hold these tables. The column numbers and the page size are part of the stored format.

use crate::definitions::{
    AclItem, BOOTSTRAP_ROLE, Column, Index, IndexColumn, LargeObjectStore, ObjectAccess, ObjectId,
    PG_CATALOG, PUBLIC_ROLE, Privileges, RoleId, Table,
};
use crate::privileges::{Directory, Rights};
use crate::store::KeyspaceName;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::value::{Array, Row, Value};

/// The OID of `pg_largeobject`.
pub const PAGES: ObjectId = 2613;
/// The OID of `pg_largeobject_metadata`.
pub const METADATA: ObjectId = 2995;

/// The size of a page, as in PostgreSQL.
pub const PAGE_BYTES: i64 = 2048;

/// All privileges of a large object.
pub const PRIVILEGES: Privileges = Privileges(Privileges::SELECT.0 | Privileges::UPDATE.0);

fn table(
    id: ObjectId,
    name: &str,
    keyspace: &KeyspaceName,
    key_columns: u32,
    columns: &[(&str, Type)],
) -> Table {
    let column = |(id, (name, ty)): (u32, &(&str, Type))| {
        let mut column =
            Column { id, name: (*name).to_owned(), not_null: id <= key_columns, ..Column::default() };
        column.set_type(*ty, Modifier::NONE);
        column
    };
    let rows = Index {
        name: format!("{name}_pkey"),
        keyspace: keyspace.clone(),
        columns: (1..=key_columns).map(IndexColumn::ascending).collect(),
        is_unique: true,
        is_constraint: true,
        ..Index::default()
    };
    let columns = (1..).zip(columns).map(column).collect();
    Table { id, schema: PG_CATALOG, name: name.to_owned(), columns, rows, ..Table::default() }
}

impl LargeObjectStore {
    pub fn pages_table(&self) -> Table {
        let columns = [("loid", Type::Oid), ("pageno", Type::Int4), ("data", Type::Bytea)];
        table(PAGES, "pg_largeobject", &self.pages, 2, &columns)
    }

    /// Each entry of the access control list has two elements in `roles`, and two in `privileges`.
    pub fn metadata_table(&self) -> Table {
        let columns = [
            ("oid", Type::Oid),
            ("owner", Type::Regrole),
            ("roles", Type::Array(&Type::Regrole)),
            ("privileges", Type::Array(&Type::Int4)),
            ("size", Type::Int8),
            ("version", Type::Int8),
            ("has_comment", Type::Bool),
            ("identity", Type::Int8),
        ];
        table(METADATA, "pg_largeobject_metadata", &self.metadata, 1, &columns)
    }
}

/// A row of [`LargeObjectStore::metadata_table`].
#[derive(Debug, Default, Clone, PartialEq)]
pub struct LargeObject {
    pub id: u32,
    pub access: ObjectAccess,
    pub size: i64,
    /// A random number, which every change of the contents replaces.
    pub version: i64,
    /// The record of its database has a comment on it.
    pub has_comment: bool,
    /// A random number, which distinguishes it from a later object with the same OID.
    pub identity: i64,
}

fn number(value: &Value) -> i64 {
    value.as_int().unwrap_or_default()
}

/// Decodes the columns `owner`, `roles` and `privileges`.
pub fn decode_access(columns: &[Value]) -> ObjectAccess {
    let owner = ObjectAccess::owned_by(number(&columns[0]) as RoleId);
    let [_, Value::Array(roles), Value::Array(privileges), ..] = columns else { return owner };
    let item = |([grantee, grantor], [held, grantable]): (&[Value; 2], &[Value; 2])| AclItem {
        grantee: number(grantee) as RoleId,
        grantor: number(grantor) as RoleId,
        privileges: Privileges(number(held) as u16),
        grantable: Privileges(number(grantable) as u16),
    };
    let pairs = roles.elements.as_chunks::<2>().0.iter().zip(privileges.elements.as_chunks::<2>().0);
    ObjectAccess { acl: Some(pairs.map(item).collect()), ..owner }
}

/// Replaces stored roles by their current OIDs. The bootstrap role takes the place of an owner that no longer exists.
pub fn with_current_roles(mut access: ObjectAccess, directory: &Directory) -> ObjectAccess {
    let current =
        |role| directory.entry(role).map(|entry| entry.id).or((role == PUBLIC_ROLE).then_some(role));
    let owner = access.owner;
    for items in access.lists_mut() {
        items.retain(|item| item.grantee == owner || current(item.grantee).is_some());
    }
    access.map_roles(|role| current(role).or(current(owner)).unwrap_or(BOOTSTRAP_ROLE));
    access
}

impl LargeObject {
    pub fn from_row(row: &[Value]) -> Self {
        Self {
            id: number(&row[0]) as u32,
            access: decode_access(&row[1..]),
            size: number(&row[4]),
            version: number(&row[5]),
            has_comment: row[6].is_true(),
            identity: number(&row[7]),
        }
    }

    pub fn to_row(&self) -> Row {
        let list = |pair: fn(&AclItem) -> [i64; 2]| {
            self.access.acl.as_ref().map_or(Value::Null, |items| {
                Array::of(items.iter().flat_map(pair).map(Value::Int).collect()).into()
            })
        };
        vec![
            Value::Int(self.id.into()),
            Value::Int(self.access.owner.into()),
            list(|item| [item.grantee, item.grantor].map(i64::from)),
            list(|item| [item.privileges.0, item.grantable.0].map(i64::from)),
            Value::Int(self.size),
            Value::Int(self.version),
            Value::Bool(self.has_comment),
            Value::Int(self.identity),
        ]
    }

    /// The privileges of a role on it.
    pub fn privileges(&self, rights: &Rights) -> Privileges {
        match &self.access.acl {
            Some(items) if !rights.owns_everything => rights.in_acl(items).0,
            _ if rights.inherits(self.access.owner) => PRIVILEGES,
            _ => Privileges::NONE,
        }
    }
}

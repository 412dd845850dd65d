//! The records that hold owners, privileges and role attributes.
//!
//! An object's privileges are a record of their own, whose OID is derived from the object's. So they work alike for every kind of object,
//! including the built-in schema and database, which have no record. An object without one belongs to [`BOOTSTRAP_ROLE`].

use super::{
    Catalog, INFORMATION_SCHEMA, Object, ObjectId, PG_CATALOG, PUBLIC, Privileges, RoleChange, TEMPORARY,
    TIMESCALEDB_INFORMATION,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_collections::SharedMap;
use trandb_sql_types::error::{Result, SqlError, state};

/// The OID of a role.
pub type RoleId = ObjectId;

/// The grantee `PUBLIC`.
pub const PUBLIC_ROLE: RoleId = 0;
/// The oldest superuser, or the session's user in a cluster without users.
pub const BOOTSTRAP_ROLE: RoleId = 10;
/// `pg_database_owner`, whose only member is the owner of the current database.
pub const DATABASE_OWNER_ROLE: RoleId = 6171;

/// The OID of the built-in database in `pg_database`.
pub const BUILT_IN_DATABASE_OID: ObjectId = 16_000;

/// Objects have OIDs below this. The three highest bits distinguish the row types and records that belong to them.
pub const OBJECT_ID_END: ObjectId = 1 << 29;

/// Privileges that one role has granted to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclItem {
    pub grantee: RoleId,
    pub grantor: RoleId,
    pub privileges: Privileges,
    /// The subset with the grant option.
    pub grantable: Privileges,
}

/// The owner of an object and the privileges on it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ObjectAccess {
    pub owner: RoleId,
    /// None stands for the built-in default of the object's kind.
    pub acl: Option<Vec<AclItem>>,
    /// By column number.
    pub columns: BTreeMap<u32, Vec<AclItem>>,
    /// Comments that the object's record cannot store, by subobject number.
    #[serde(default)]
    pub comments: BTreeMap<u32, String>,
}

impl ObjectAccess {
    pub const fn owned_by(owner: RoleId) -> Self {
        Self { owner, acl: None, columns: BTreeMap::new(), comments: BTreeMap::new() }
    }

    /// The entries of the object and of its columns.
    pub fn items(&self) -> impl Iterator<Item = &AclItem> {
        self.acl.iter().chain(self.columns.values()).flatten()
    }

    fn roles(&self) -> impl Iterator<Item = RoleId> {
        self.items().flat_map(|item| [item.grantee, item.grantor]).chain([self.owner])
    }
}

impl Default for ObjectAccess {
    fn default() -> Self {
        Self::owned_by(BOOTSTRAP_ROLE)
    }
}

/// A kind of object, as far as privileges distinguish them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum AclKind {
    Relation,
    Sequence,
    Function,
    Type,
    Schema,
    Database,
}

/// The privileges on objects that a role will create.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DefaultAcl {
    pub id: ObjectId,
    pub role: RoleId,
    /// An entry with a schema adds to the one without, which replaces the built-in default.
    pub schema: Option<ObjectId>,
    pub kind: AclKind,
    pub acl: Vec<AclItem>,
}

/// Names and values of settings, for new sessions.
pub type SessionDefaults = Vec<(String, String)>;

/// The privileges and options of a database.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DatabaseAccess {
    pub access: ObjectAccess,
    pub default_acls: Vec<DefaultAcl>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub publications: Vec<super::publications::Publication>,
    #[serde(skip_serializing_if = "super::is_default")]
    pub change_log: super::publications::ChangeLog,
    /// By role. Those of [`PUBLIC_ROLE`] apply to all.
    pub settings: BTreeMap<RoleId, SessionDefaults>,
    pub extensions: BTreeMap<String, super::extensions::Installed>,
    /// By the OID of the large object.
    #[serde(skip_serializing_if = "super::is_default")]
    pub large_object_comments: Arc<BTreeMap<u32, String>>,
    pub refuses_connections: bool,
    /// Any role that creates databases may copy it.
    #[serde(skip_serializing_if = "super::is_default")]
    pub is_template: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub subscriptions: Vec<super::subscriptions::Subscription>,
    pub connection_limit: Option<u32>,
    /// `LC_COLLATE` and `LC_CTYPE`, if the statement named them.
    pub locale: (Option<String>, Option<String>),
    /// The default collation, unless that is one of the bytewise locales.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub collation: Option<Box<super::Locale>>,
    /// The options of its placement policy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub placement: Vec<(String, String)>,
    /// An option that only nodes at cluster version 12 read. It must survive a rolling upgrade unchanged.
    #[serde(skip_serializing_if = "super::is_default")]
    pub has_strict_sequences: bool,
    /// The corrections that the database's stored values depend on.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub corrections: super::Corrections,
    /// The indexes, constraints and objects that the migration to the corrected results has left for their owners to repair.
    #[serde(skip_serializing_if = "super::is_default")]
    pub uncorrected: Arc<BTreeSet<ObjectId>>,
}

/// The OID and SQL attributes of a user or role of the cluster. See `privileges/directory.rs`.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Role {
    pub name: String,
    /// Only for a role that is no user. A user is a superuser as a member of `pg_trandb_admin`.
    pub is_superuser: bool,
    pub creates_databases: bool,
    pub creates_roles: bool,
    pub bypasses_row_security: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replicates: bool,
    pub no_inherit: bool,
    pub no_login: bool,
    /// Microseconds since 2000.
    pub valid_until: Option<i64>,
    /// The memberships that the cluster cannot store: those of a role, and those in a user or a predefined role.
    pub member_of: BTreeSet<RoleId>,
    /// The roles on which it has the admin option, while it is their member.
    pub administers: BTreeSet<RoleId>,
    pub settings: SessionDefaults,
    pub comment: Option<String>,
}

/// The contents of an [`AccessRecord`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum AccessData {
    Object(ObjectAccess),
    Database(DatabaseAccess),
    LargeObjects(super::LargeObjectStore),
    Role(Role),
    TableLocks(super::TableLocks),
    /// Changes to the cluster's users that the transaction makes when it commits. Never stored.
    Pending(#[serde(skip)] Vec<RoleChange>),
}

/// A record about access.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct AccessRecord {
    pub id: ObjectId,
    /// The record belongs to a temporary object.
    #[serde(skip)]
    pub is_temporary: bool,
    pub data: AccessData,
}

impl AccessRecord {
    pub const fn id_for_locks(table: ObjectId) -> ObjectId {
        table | (5 * OBJECT_ID_END)
    }

    pub const fn id_for_object(object: ObjectId) -> ObjectId {
        object | (4 * OBJECT_ID_END)
    }

    pub const fn id_for_database(database: ObjectId) -> ObjectId {
        database | (6 * OBJECT_ID_END)
    }

    /// A permanent record.
    pub fn object(id: ObjectId, data: AccessData) -> Object {
        Object::Access(Arc::new(Self { id, is_temporary: false, data }))
    }

    /// The object or database that it belongs to.
    pub fn subject(&self) -> ObjectId {
        self.id % OBJECT_ID_END
    }

    /// A permanent record is in no schema.
    pub fn schema(&self) -> ObjectId {
        if self.is_temporary { TEMPORARY } else { 0 }
    }

    /// A role's name, which is unique in all databases.
    pub fn qualified_name(&self) -> Option<(ObjectId, String)> {
        if let AccessData::Role(role) = &self.data { Some((0, role.name.clone())) } else { None }
    }

    fn publication_count(&self) -> usize {
        if let AccessData::Database(database) = &self.data { database.publications.len() } else { 0 }
    }

    /// The records that must not be dropped concurrently.
    pub fn requirements(&self) -> Vec<ObjectId> {
        match &self.data {
            AccessData::Object(access) => access.roles().chain([self.subject()]).collect(),
            AccessData::Database(database) => {
                let owners = database.subscriptions.iter().map(|subscription| subscription.owner);
                database
                    .access
                    .roles()
                    .chain(
                        database
                            .publications
                            .iter()
                            .flat_map(|it| it.schemas.keys().copied().chain([it.owner])),
                    )
                    .chain(owners)
                    .chain([self.subject()])
                    .collect()
            }
            AccessData::LargeObjects(_) => Vec::new(),
            AccessData::Role(role) => role.member_of.iter().copied().collect(),
            AccessData::TableLocks(_) | AccessData::Pending(_) => Vec::new(),
        }
    }
}

/// Finds the records that every statement needs without a search.
#[derive(Debug, Default, Clone)]
pub struct AccessIndex {
    /// Roles, databases and pending changes. The directory of roles stays valid as long as this pointer is the same.
    pub shared: Arc<BTreeMap<ObjectId, Arc<AccessRecord>>>,
    /// Replaced when a schema or an access record changes. A role's rights stay valid as long as this pointer is the same.
    pub generation: Arc<()>,
    /// By table.
    pub table_locks: SharedMap<ObjectId, Arc<super::TableLocks>>,
    /// The number of publications in all databases.
    pub publications: usize,
}

impl AccessIndex {
    pub(super) fn put(&mut self, object: &Object) {
        self.note_change(object);
        let Object::Access(record) = object else { return };
        self.publications += record.publication_count();
        match &record.data {
            AccessData::Object(_) => {}
            AccessData::TableLocks(locks) => {
                drop(self.table_locks.insert(record.subject(), Arc::new(locks.clone())))
            }
            _ => drop(Arc::make_mut(&mut self.shared).insert(record.id, record.clone())),
        }
    }

    pub(super) fn remove(&mut self, object: &Object) {
        self.note_change(object);
        let Object::Access(record) = object else { return };
        self.publications -= record.publication_count();
        match record.data {
            AccessData::Object(_) => {}
            AccessData::TableLocks(_) => drop(self.table_locks.remove(&record.subject())),
            _ => drop(Arc::make_mut(&mut self.shared).remove(&record.id)),
        }
    }

    fn note_change(&mut self, object: &Object) {
        let changes_rights = match object {
            Object::Access(record) => !matches!(record.data, AccessData::TableLocks(_)),
            other => matches!(other, Object::Schema(_)),
        };
        if changes_rights {
            self.generation = Arc::default();
        }
    }
}

impl Catalog {
    pub fn access_data(&self, id: ObjectId) -> Option<&AccessData> {
        if let Object::Access(record) = self.object(id)? { Some(&record.data) } else { None }
    }

    /// The kind of an object that has privileges.
    pub fn acl_kind(&self, id: ObjectId) -> Option<AclKind> {
        match id {
            PG_CATALOG | PUBLIC | INFORMATION_SCHEMA | TIMESCALEDB_INFORMATION | TEMPORARY => {
                Some(AclKind::Schema)
            }
            _ => AclKind::of(self.object(id)?),
        }
    }

    /// The numbers and names of a relation's visible columns.
    pub fn column_names(&self, relation: ObjectId) -> Vec<(u32, &str)> {
        match self.object(relation) {
            Some(Object::Table(table)) => table
                .columns
                .iter()
                .filter(|column| column.is_visible())
                .map(|column| (column.id, &*column.name))
                .collect(),
            Some(Object::View(view)) if view.graph.is_none() => {
                (1..).zip(view.columns.iter().map(|(name, ..)| &**name)).collect()
            }
            _ => {
                let columns =
                    self.system_tables().filter(|table| table.id == relation).flat_map(|table| table.columns);
                (1..).zip(columns.map(|(name, _)| *name)).collect()
            }
        }
    }

    /// The number of the column with this `attnum`.
    pub fn column_at(&self, relation: ObjectId, attnum: i64) -> Option<u32> {
        self.column_names(relation)
            .into_iter()
            .map(|(number, _)| number)
            .find(|number| i64::from(*number) == attnum)
    }

    pub fn column_number(&self, relation: ObjectId, name: &str) -> Result<u32> {
        let found = self.column_names(relation).into_iter().find(|(_, known)| *known == name);
        found.map(|(number, _)| number).ok_or_else(|| {
            let (_, relation) = self.object(relation).and_then(Object::qualified_name).unwrap_or_default();
            SqlError::new(
                state::UNDEFINED_COLUMN,
                format!("column \"{name}\" of relation \"{relation}\" does not exist"),
            )
        })
    }

    /// The stored owner and privileges of an object.
    pub fn stored_access(&self, object: ObjectId) -> Option<&ObjectAccess> {
        match self.access_data(AccessRecord::id_for_object(object))? {
            AccessData::Object(access) => Some(access),
            _ => None,
        }
    }

    /// The number of a database in its records: that of its schema `public`.
    pub fn find_database(&self, name: &str) -> Result<ObjectId> {
        if name == trandb_sql_types::DATABASE || name == "postgres" {
            return Ok(PUBLIC);
        }
        let found = self.databases().into_iter().find(|(_, known)| known == name).map(|(id, _)| id);
        found.ok_or_else(|| {
            SqlError::new(state::INVALID_CATALOG_NAME, format!("database \"{name}\" does not exist"))
        })
    }

    pub fn database_access(&self, key: ObjectId) -> DatabaseAccess {
        match self.access_data(AccessRecord::id_for_database(key)) {
            Some(AccessData::Database(database)) => database.clone(),
            _ => DatabaseAccess::default(),
        }
    }

    /// The objects and access records of all databases.
    pub fn records(&self) -> impl Iterator<Item = &Object> {
        self.objects.values()
    }
}

impl DefaultAcl {
    pub fn initial(&self) -> Vec<AclItem> {
        if self.schema.is_some() { Vec::new() } else { self.kind.default_acl(self.role) }
    }

    pub fn has_effect(&self) -> bool {
        self.acl != self.initial()
    }
}

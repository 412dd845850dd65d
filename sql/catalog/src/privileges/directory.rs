//! All roles, as SQL sees them.
//!
//! The cluster decides which users and roles exist, because all protocols share them. A user and a role of the same name count as one.
//! When SQL creates one, or first stores a reference to it, it gets a record in the catalog, and the record's OID is written as a marker
//! into its access control list in the cluster. That list is dropped with it, so a later role of the same name never matches the record.
//! The list also follows a rename, which therefore takes effect at once when the cluster applies it.

use super::{Grantee, Privileges, Roles, acl};
use crate::definitions::{
    AccessData, AccessIndex, AclItem, AclKind, BOOTSTRAP_ROLE, Catalog, DATABASE_OWNER_ROLE,
    INFORMATION_SCHEMA, Object, ObjectAccess, ObjectId, PG_CATALOG, PUBLIC, PUBLIC_ROLE, Role, RoleId,
    TEMPORARY, TIMESCALEDB_INFORMATION,
};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_types::error::{Result, SqlError, state};

/// Without a record, users have OIDs from here on, and other roles from twice this number on. These are never stored.
const FIRST_USER: u32 = 1 << 29;

pub(super) const READ_ALL_DATA: RoleId = 6181;
pub(super) const WRITE_ALL_DATA: RoleId = 6182;
pub const READ_ALL_STATS: RoleId = 3375;
pub const SIGNAL_BACKEND: RoleId = 4200;
pub const READ_ALL_SETTINGS: RoleId = 3374;

/// PostgreSQL's predefined roles that have a meaning here, with their memberships.
const PREDEFINED: [(RoleId, &str, &[RoleId]); 8] = [
    (DATABASE_OWNER_ROLE, "pg_database_owner", &[]),
    (READ_ALL_DATA, "pg_read_all_data", &[]),
    (WRITE_ALL_DATA, "pg_write_all_data", &[]),
    (3373, "pg_monitor", &[READ_ALL_SETTINGS, READ_ALL_STATS, 3377]),
    (3377, "pg_stat_scan_tables", &[]),
    (READ_ALL_SETTINGS, "pg_read_all_settings", &[]),
    (READ_ALL_STATS, "pg_read_all_stats", &[]),
    (SIGNAL_BACKEND, "pg_signal_backend", &[]),
];

pub fn missing_role(name: &str) -> SqlError {
    let error = SqlError::new(state::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"));
    match Roles::reserved_name(name) {
        Some(reserved) => error.hint(format!("The built-in role {name} is called {reserved} in SQL.")),
        None => error,
    }
}

fn moment_of(catalog: &Catalog) -> Option<(u64, i64)> {
    catalog.moment().map(|(at, then)| (at, then.version))
}

/// One role.
#[derive(Debug, Clone)]
pub struct Entry {
    pub id: RoleId,
    /// The OID of its record. It differs from `id` for the bootstrap role.
    pub record: Option<ObjectId>,
    pub role: Role,
}

impl Entry {
    pub fn is_predefined(&self) -> bool {
        PREDEFINED.iter().any(|(id, ..)| *id == self.id)
    }
}

/// See the [module](self).
#[derive(Debug)]
pub struct Directory {
    /// With the transaction's pending changes.
    pub cluster: Arc<Roles>,
    entries: BTreeMap<String, Entry>,
    /// Also by the OIDs that a role had earlier.
    names: BTreeMap<RoleId, String>,
    /// Of the current database.
    pub(super) database_access: ObjectAccess,
    /// The roles at the catalog's [moment](Catalog::moment).
    pub(super) earlier: Option<Arc<Self>>,
    /// The inputs, for [`Self::is_for`].
    moment: Option<(u64, i64)>,
    index: AccessIndex,
    database: Option<String>,
    login: String,
}

impl Directory {
    /// In a cluster without users, `login` names the bootstrap role.
    pub(super) fn new(mut cluster: Arc<Roles>, is_open: bool, login: &str, catalog: &Catalog) -> Self {
        for record in catalog.access.shared.values() {
            if let AccessData::Pending(changes) = &record.data {
                changes.iter().for_each(|change| Arc::make_mut(&mut cluster).apply(change.clone()));
            }
        }
        let database = catalog.find_database(catalog.database_name()).map(|key| catalog.database_access(key));
        let mut directory = Self {
            cluster: cluster.clone(),
            entries: BTreeMap::new(),
            names: BTreeMap::new(),
            database_access: database.unwrap_or_default().access,
            earlier: None,
            moment: moment_of(catalog),
            index: catalog.access.clone(),
            database: catalog.database.clone(),
            login: login.to_owned(),
        };

        let hash =
            |name: &str| name.bytes().fold(0_u32, |hash, byte| hash.wrapping_mul(131) ^ u32::from(byte));
        // A built-in role has the same OID under both of its names.
        let mut roles = Vec::from_iter(cluster.roles.keys().map(|name| (cluster.built_in(name), name)));
        roles.sort_by_key(|(plain, _)| plain.is_none());
        for (plain, name) in roles {
            let mut ids = 2 * FIRST_USER + hash(plain.unwrap_or(name)) % FIRST_USER..RoleId::MAX;
            let id = ids.find(|id| !directory.names.contains_key(id)).unwrap_or(RoleId::MAX);
            directory.add(id, name);
        }
        for (name, user) in &cluster.users {
            directory.add(FIRST_USER + user.id, name);
        }
        for (id, name, member_of) in PREDEFINED.into_iter().filter(|(_, name, _)| !cluster.has(name)) {
            directory.add(id, name).role.member_of.extend(member_of);
        }
        for (&id, record) in catalog.access.shared.iter() {
            if let AccessData::Role(role) = &record.data
                && let Some(name) = cluster.holder_of(id, &role.name)
            {
                // Below cluster version 13, a built-in role's record was also that of the user with its name.
                if cluster.built_in(name) == Some(role.name.as_str())
                    && cluster.has_built_in_namesake(&role.name)
                    && let Some(user) =
                        directory.entries.get_mut(&role.name).filter(|user| user.record.is_none())
                {
                    user.role = role.clone();
                }
                let role = Role { name: name.to_owned(), ..role.clone() };
                *directory.add(id, name) = Entry { id, record: Some(id), role };
            }
        }

        let admin = if cluster.has_plain_names { "admin" } else { Roles::ADMIN };
        let admins = cluster.users.iter().filter(|(_, user)| user.roles.contains(admin));
        match admins.min_by_key(|(_, user)| user.id) {
            _ if is_open => directory.add(BOOTSTRAP_ROLE, login),
            Some((name, _)) => directory.add(BOOTSTRAP_ROLE, name),
            None if cluster.users.contains_key("admin") => {
                directory.add(BOOTSTRAP_ROLE, "bootstrap superuser")
            }
            None => directory.add(BOOTSTRAP_ROLE, admin),
        };
        directory
    }

    /// The roles of a cluster outside of any session. Without users, the bootstrap role has an empty name.
    pub fn of_cluster(cluster: &Roles, catalog: &Catalog) -> Self {
        Self::new(Arc::new(cluster.clone()), cluster.users.is_empty(), "", catalog)
    }

    /// All OIDs that name a role, including the earlier ones.
    pub fn ids(&self) -> impl Iterator<Item = RoleId> {
        self.names.keys().copied()
    }

    fn add(&mut self, id: RoleId, name: &str) -> &mut Entry {
        self.names.insert(id, name.to_owned());
        let role = Role { name: name.to_owned(), ..Role::default() };
        let entry = self.entries.entry(name.to_owned()).or_insert(Entry { id, record: None, role });
        entry.id = id;
        entry
    }

    pub(super) fn is_for(&self, login: &str, catalog: &Catalog) -> bool {
        Arc::ptr_eq(&self.index.shared, &catalog.access.shared)
            && self.database == catalog.database
            && self.login == login
            && self.moment == moment_of(catalog)
    }

    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    pub fn named(&self, name: &str) -> Result<&Entry> {
        self.entries.get(name).ok_or_else(|| missing_role(name))
    }

    /// The same for a name in a stored policy or setting. If no role has it, the plain name of a built-in role still stands for that.
    pub fn named_in_text(&self, name: &str) -> Result<&Entry> {
        let built_in = || self.entries.get(&Roles::reserved_name(name)?);
        self.named(name).or_else(|error| built_in().ok_or(error))
    }

    pub fn entry(&self, id: RoleId) -> Option<&Entry> {
        self.entries.get(self.names.get(&id)?)
    }

    /// The present OID of the role that a stored one refers to.
    pub fn current_id(&self, id: RoleId) -> RoleId {
        self.entry(id).map_or(id, |entry| entry.id)
    }

    pub fn name(&self, id: RoleId) -> String {
        self.names.get(&id).cloned().unwrap_or_else(|| format!("unknown (OID={id})"))
    }

    /// The roles of the cluster whose key-value grants a role has directly.
    pub(super) fn cluster_roles<'a>(&'a self, name: &'a str) -> Vec<&'a str> {
        self.cluster
            .users
            .get(name)
            .map_or_else(|| vec![name], |user| user.roles.iter().map(String::as_str).collect())
    }

    /// The roles that a role is a direct member of.
    pub fn parents<'a>(&'a self, member: &'a Entry) -> impl Iterator<Item = &'a Entry> {
        // Membership in a role of the cluster does not extend to a user who merely has the same name.
        let is_role = |entry: &&Entry| {
            let role = Grantee::Role(entry.role.name.clone());
            !self.cluster.users.contains_key(&entry.role.name)
                || entry.record.is_some_and(|id| self.cluster.has_marker(&role, id, Privileges::ROLE_MARKER))
        };
        let in_cluster =
            self.cluster_roles(&member.role.name).into_iter().filter_map(|name| self.entries.get(name));
        let in_catalog = member.role.member_of.iter().filter_map(|id| self.entry(*id));
        in_cluster.filter(is_role).chain(in_catalog).filter(|parent| parent.id != member.id)
    }

    /// A role and all that it is a member of, directly or not. `only_inherited` stops at roles with `NOINHERIT`.
    pub fn memberships(&self, id: RoleId, only_inherited: bool) -> BTreeSet<RoleId> {
        let (mut all, mut pending) = (BTreeSet::new(), Vec::from_iter(self.entry(id)));
        while let Some(entry) = pending.pop() {
            if all.insert(entry.id) && !(only_inherited && entry.role.no_inherit) {
                pending.extend(self.parents(entry));
                if entry.id == self.current_id(self.database_access.owner) {
                    pending.extend(self.entry(DATABASE_OWNER_ROLE));
                }
            }
        }
        all
    }

    /// The owner and privileges of an object, which need not have a record.
    pub fn access<'a>(&self, id: ObjectId, catalog: &'a Catalog) -> Cow<'a, ObjectAccess> {
        if let Some(access) = catalog.stored_access(id) {
            return Cow::Borrowed(access);
        }
        // A schema from before cluster version 6 is usable by all roles.
        let usable_schema = |owner| {
            let mut items = AclKind::Schema.default_acl(owner);
            acl::grant(&mut items, AclItem::new(PUBLIC_ROLE, owner, Privileges::USAGE));
            ObjectAccess { acl: Some(items), ..ObjectAccess::owned_by(owner) }
        };
        Cow::Owned(match (id, catalog.object(id)) {
            (PUBLIC, _) => usable_schema(DATABASE_OWNER_ROLE),
            (_, Some(Object::Schema(schema))) if schema.name == "public" => {
                usable_schema(DATABASE_OWNER_ROLE)
            }
            (PG_CATALOG | INFORMATION_SCHEMA | TIMESCALEDB_INFORMATION | TEMPORARY, _)
            | (_, Some(Object::Schema(_))) => usable_schema(BOOTSTRAP_ROLE),
            (_, Some(object)) if object.is_temporary() => {
                ObjectAccess::owned_by(self.entries.get(&self.login).map_or(RoleId::MAX, |entry| entry.id))
            }
            _ => ObjectAccess::default(),
        })
    }

    pub fn owner(&self, id: ObjectId, catalog: &Catalog) -> RoleId {
        self.current_id(self.access(id, catalog).owner)
    }
}

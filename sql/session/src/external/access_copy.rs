//! Copies the owners and privileges of a database. Roles are matched by name.
//!
//! A role that the target lacks loses its privileges and policies. If it owns objects, a new role without members or attributes replaces
//! it instead: under any existing owner, its views, functions and jobs would run with that owner's privileges.

use super::DatabaseCopy;
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::definitions::{
    AccessData, AccessRecord, AclItem, BOOTSTRAP_ROLE, Catalog, FIRST_ID, Object, ObjectAccess, ObjectId,
    PUBLIC_ROLE, Policy, Role, RoleId,
};
use trandb_sql_catalog::privileges::{Directory, Entry, Roles};

/// The characters of a missing owner's name that its replacement keeps.
const NAME_CHARS_MAX: usize = 40;

/// The grantee of the entries that are about to be removed.
const MISSING: RoleId = RoleId::MAX;

/// A role that the records of a copy refer to.
#[derive(Debug, Clone)]
pub struct CopiedRole {
    /// Its name in the target.
    pub name: String,
    /// The OID of its record. The cluster must have it as the role's marker when the copy is committed.
    pub id: RoleId,
    /// The record is one of the copy, so the marker has to be set.
    pub has_new_record: bool,
    /// It replaces a missing owner, and has to be created.
    pub is_new: bool,
}

/// Maps the roles of a backup to those of the cluster that it is restored to.
pub(super) struct AccessCopy<'a> {
    catalog: &'a Catalog,
    source: Directory,
    target: Directory,
    owners: BTreeSet<RoleId>,
    /// By the role's current OID in the source.
    mapped: BTreeMap<RoleId, RoleId>,
    records: BTreeMap<ObjectId, AccessData>,
}

impl<'a> AccessCopy<'a> {
    pub(super) fn new(source: (&'a Catalog, &Roles), target: (&Catalog, &Roles), key: ObjectId) -> Self {
        let catalog = source.0;
        let [source, target] = [source, target].map(|(catalog, roles)| Directory::of_cluster(roles, catalog));
        let owners = catalog.objects().filter_map(|object| Some(catalog.stored_access(object.id())?.owner));
        let owners = owners.chain(catalog.statistics_objects().map(|(_, object)| object.owner));
        let public = catalog.stored_access(key).map(|access| access.owner);
        let owners = owners.chain(public).chain([catalog.database_access(key).access.owner]);
        let owners = owners.chain(catalog.publications().iter().map(|publication| publication.owner));
        let owners = owners.map(|id| source.current_id(id)).collect();
        Self { catalog, source, target, owners, mapped: BTreeMap::new(), records: BTreeMap::new() }
    }

    /// The role of the target with the same name. In a cluster without users, the bootstrap role has no name.
    fn namesake(&self, old: RoleId) -> Option<&Entry> {
        let name = &self.source.entry(old)?.role.name;
        self.target.named(name).ok()
    }

    /// The OID under which the copy stores a role, or [`MISSING`].
    pub(super) fn role(&mut self, old: RoleId, copy: &mut DatabaseCopy) -> RoleId {
        let old = self.source.current_id(old);
        if let Some(id) = self.mapped.get(&old) {
            return *id;
        }
        let mut add = |name: &dyn Fn(RoleId) -> String, record: Option<RoleId>, is_new| {
            let id = record.unwrap_or_else(|| copy.unused_id());
            copy.roles.push(CopiedRole { name: name(id), id, has_new_record: record.is_none(), is_new });
            if record.is_none() {
                self.records.insert(id, AccessData::Role(Role { name: name(id), ..Role::default() }));
            }
            id
        };
        // A catalog without records may be restored to a cluster version that has none.
        let is_kept = old == PUBLIC_ROLE || old == BOOTSTRAP_ROLE && self.catalog.access.shared.is_empty();
        let name = self.source.entry(old).map(|entry| &entry.role.name);
        let id = match name.and_then(|name| self.target.named(name).ok()) {
            _ if is_kept => old,
            Some(entry) if entry.id < FIRST_ID => entry.id,
            Some(entry) => add(&|_| entry.role.name.clone(), entry.record, false),
            None if old < FIRST_ID => old,
            None if self.owners.contains(&old) => {
                let name = match self.catalog.access_data(old) {
                    Some(AccessData::Role(role)) => &*role.name,
                    _ => "",
                };
                let is_plain = |character: &char| character.is_ascii_alphanumeric() || *character == '_';
                let name: String = name.chars().filter(is_plain).take(NAME_CHARS_MAX).collect();
                add(&|id| format!("missing_{name}_{id}"), None, true)
            }
            None => MISSING,
        };
        self.mapped.insert(old, id);
        id
    }

    /// Gives the namesake of every role that a large object could refer to an OID that rows can store.
    pub(super) fn all_roles(&mut self, copy: &mut DatabaseCopy) {
        let recorded: Vec<RoleId> = self.source.entries().filter_map(|entry| entry.record).collect();
        for role in recorded {
            self.role(role, copy);
        }
    }

    fn map_access(&mut self, access: &mut ObjectAccess, copy: &mut DatabaseCopy) {
        let owner = access.owner;
        for acl in access.lists_mut() {
            self.remove_missing(acl, owner, copy);
        }
        access.columns.retain(|_, acl| !acl.is_empty());
        access.map_roles(|role| self.role(role, copy));
    }

    /// The owner takes over the grants of a missing grantor.
    fn remove_missing(&mut self, acl: &mut Vec<AclItem>, owner: RoleId, copy: &mut DatabaseCopy) {
        acl.retain_mut(|item| {
            if self.role(item.grantor, copy) == MISSING {
                item.grantor = owner;
            }
            self.role(item.grantee, copy) != MISSING
        });
    }

    /// As with `DROP OWNED`, a policy goes with its last role.
    pub(super) fn policies(&mut self, policies: &mut Vec<Policy>, copy: &mut DatabaseCopy) {
        policies.retain_mut(|policy| {
            let roles = policy.roles.iter().map(|role| self.role(*role, copy));
            policy.roles = roles.filter(|role| *role != MISSING).collect();
            !policy.roles.is_empty()
        });
    }

    pub(super) fn object(&mut self, old: ObjectId, copy: &mut DatabaseCopy) {
        if self.catalog.stored_access(old).is_none() && self.role(BOOTSTRAP_ROLE, copy) == BOOTSTRAP_ROLE {
            return;
        }
        let mut access = self.source.access(old, self.catalog).into_owned();
        self.map_access(&mut access, copy);
        for (mut about, comment) in std::mem::take(&mut access.comments) {
            copy.map(&mut about);
            access.comments.insert(about, comment);
        }
        self.records.insert(AccessRecord::id_for_object(copy.new_id(old)), AccessData::Object(access));
    }

    /// Adds the record of the database itself.
    pub(super) fn database(&mut self, key: ObjectId, copy: &mut DatabaseCopy) {
        let id = AccessRecord::id_for_database(key);
        if self.catalog.access_data(id).is_none() && self.role(BOOTSTRAP_ROLE, copy) == BOOTSTRAP_ROLE {
            return;
        }
        let mut database = self.catalog.database_access(key);
        // Their replication slots belong to the original.
        database.subscriptions.clear();
        let owner = database.access.owner;
        for acl in database.access.lists_mut() {
            self.remove_missing(acl, owner, copy);
        }
        // The replacement of an owner neither connects nor creates objects, and gets no privileges on new ones.
        let exists = |role: RoleId| role < FIRST_ID || self.namesake(role).is_some();
        database.settings.retain(|role, _| exists(*role));
        database.default_acls.retain_mut(|default| {
            default.acl.retain(|item| exists(item.grantee));
            exists(default.role) && default.has_effect()
        });
        database.map_roles(|role| self.role(role, copy));

        for publication in &mut database.publications {
            copy.map(&mut publication.id);
            for (mut schema, mut membership) in std::mem::take(&mut publication.schemas) {
                copy.map_schema(&mut schema);
                copy.map(&mut membership);
                publication.schemas.insert(schema, membership);
            }
        }
        for default in &mut database.default_acls {
            copy.map(&mut default.id);
            default.schema.iter_mut().for_each(|schema| copy.map_schema(schema));
        }
        database.extensions.values_mut().for_each(|extension| copy.map_schema(&mut extension.schema));
        self.records.insert(AccessRecord::id_for_database(copy.new_id(key)), AccessData::Database(database));
    }

    /// Sets the new value of each `regrole`, and returns the records. Distinct values stay distinct, because they may be keys.
    pub(super) fn finish(self, copy: &mut DatabaseCopy) -> Vec<Object> {
        let mut taken = BTreeSet::new();
        let mut ids: Vec<RoleId> = self.source.ids().chain(self.target.ids()).collect();
        ids.sort_by_key(|id| self.source.entry(*id).is_none_or(|entry| entry.id != *id));
        for old in ids {
            if copy.role_values.contains_key(&old) {
                continue;
            }
            let namesake = self.namesake(old);
            let stored = self.mapped.get(&self.source.current_id(old)).copied().filter(|id| *id != MISSING);
            let earlier = self
                .target
                .ids()
                .filter(|id| namesake.is_some_and(|entry| self.target.current_id(*id) == entry.id));
            let mut candidates = stored.into_iter().chain(namesake.map(|entry| entry.id)).chain(earlier);
            let new = candidates.find(|id| taken.insert(*id)).unwrap_or_else(|| copy.unused_id());
            copy.role_values.insert(old, new);
        }
        self.records.into_iter().map(|(id, data)| AccessRecord::object(id, data)).collect()
    }
}

//! The effective privileges of one role. For data of a past moment, a role has only those that it also had then, unless it is the owner now.

use super::directory::{READ_ALL_DATA, WRITE_ALL_DATA};
use super::{Acl, Directory, Grant, Grantee, Privileges, Roles, acl, key_value};
use crate::definitions::{
    AclItem, AclKind, BOOTSTRAP_ROLE, Catalog, FIRST_ID, Object, ObjectAccess, ObjectId, PUBLIC_ROLE, Policy,
    RoleId, Table, merge_acl,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A system catalog that holds user data.
const PG_LARGEOBJECT: ObjectId = 2613;

/// The key-value rights that some roles of the cluster have on all keyspaces.
pub(super) struct GlobalRights(BTreeSet<String>);

fn grants_of<'a>(roles: &'a [&str], cluster: &'a Roles) -> impl Iterator<Item = &'a Grant> {
    roles.iter().filter_map(|&role| cluster.roles.get(role)).flatten()
}

impl GlobalRights {
    pub(super) fn of(roles: &[&str], cluster: &Roles) -> Self {
        let global =
            grants_of(roles, cluster).filter(|grant| grant.keyspace.is_none() && grant.prefix.is_empty());
        Self(global.flat_map(|grant| grant.rights.iter().cloned()).collect())
    }

    pub(super) fn owns_everything(&self) -> bool {
        key_value::DATA_RIGHTS.iter().chain(&["admin"]).all(|right| self.0.contains(*right))
    }

    pub(super) fn manages_roles(&self) -> bool {
        self.0.contains("users")
    }
}

/// The privileges of a role, with those that it inherits and those of `PUBLIC`.
#[derive(Debug)]
pub struct Rights {
    pub directory: Arc<Directory>,
    pub id: RoleId,
    /// May run any DDL, and has all privileges on all objects.
    pub owns_everything: bool,
    /// May operate the cluster, which includes seeing and ending the sessions of others.
    pub is_operator: bool,
    /// May manage all users, roles and privileges.
    pub manages_roles: bool,
    /// May manage the roles that have no rights outside SQL.
    pub creates_roles: bool,
    pub creates_databases: bool,
    pub bypasses_row_security: bool,
    /// May use replication slots, and so read the changes of all published tables.
    pub replicates: bool,
    /// The roles whose privileges it has.
    inherited: BTreeSet<RoleId>,
    /// On all tables, views and sequences.
    everywhere: Privileges,
    /// Granted below cluster version 6.
    from_cluster: Acl,
    from_key_value: Acl,
    /// Its rights at the catalog's [moment](Catalog::moment).
    earlier: Option<Box<Self>>,
}

impl Rights {
    /// An unknown role has the rights of `PUBLIC`.
    pub fn of(id: RoleId, directory: &Arc<Directory>) -> Self {
        let (cluster, id) = (&directory.cluster, directory.current_id(id));
        let role = directory.entry(id).map(|entry| entry.role.clone()).unwrap_or_default();
        let mut inherited = directory.memberships(id, true);

        let (mut grantees, mut cluster_roles) = (vec![Grantee::Public], Vec::new());
        for role in inherited.iter().filter_map(|id| Some(&directory.entry(*id)?.role)) {
            grantees.push(Grantee::User(role.name.clone()));
            let all = directory.cluster_roles(&role.name).into_iter();
            cluster_roles.extend(all.filter(|name| !role.no_inherit || *name == role.name));
        }
        grantees.extend(cluster_roles.iter().map(|&name| Grantee::Role(name.to_owned())));
        let mut from_cluster = Acl::new();
        grantees
            .iter()
            .filter_map(|grantee| cluster.acls.get(grantee))
            .for_each(|acl| merge_acl(&mut from_cluster, acl));

        let mut everywhere = key_value::everywhere(&GlobalRights::of(&cluster_roles, cluster).0);
        if inherited.contains(&READ_ALL_DATA) {
            everywhere |= Privileges::SELECT;
        }
        if inherited.contains(&WRITE_ALL_DATA) {
            everywhere |= Privileges::DML - Privileges::SELECT;
        }
        inherited.insert(PUBLIC_ROLE);

        // Attributes are not inherited.
        let direct = GlobalRights::of(&directory.cluster_roles(&role.name), cluster);
        let is_superuser =
            id == BOOTSTRAP_ROLE || role.is_superuser && !cluster.users.contains_key(&role.name);
        let owns_everything = is_superuser || direct.owns_everything();
        let manages_roles = is_superuser || direct.manages_roles();
        Self {
            directory: directory.clone(),
            id,
            owns_everything,
            is_operator: is_superuser || direct.0.contains("admin"),
            manages_roles,
            creates_roles: manages_roles || role.creates_roles,
            creates_databases: owns_everything || role.creates_databases,
            bypasses_row_security: owns_everything || role.bypasses_row_security,
            replicates: owns_everything || role.replicates,
            inherited,
            everywhere,
            from_cluster,
            from_key_value: key_value::acl_of(grants_of(&cluster_roles, cluster)),
            earlier: directory.earlier.as_ref().map(|then| {
                // A role gets another OID with its record, so it is found by its name.
                Box::new(Self::of(then.named(&role.name).map_or(PUBLIC_ROLE, |entry| entry.id), then))
            }),
        }
    }

    /// Not even the rights of `PUBLIC`.
    pub(super) fn none(directory: &Arc<Directory>) -> Self {
        Self { inherited: BTreeSet::new(), from_cluster: Acl::new(), ..Self::of(RoleId::MAX, directory) }
    }

    /// For a session that has chosen this role. It has no past rights unless its user could have connected and chosen the role then.
    pub(super) fn chosen_by(mut self, session_user: &str) -> Self {
        let (Some(then), Ok(user)) = (&self.earlier, self.directory.named(session_user)) else { return self };
        let (user, directory) = (Self::of(user.id, &self.directory), then.directory.clone());
        let connects = |rights: &Self| {
            rights
                .by_access(&rights.directory.database_access, AclKind::Database)
                .0
                .contains(Privileges::CONNECT)
        };
        let could_choose = directory.cluster.users.contains_key(session_user)
            && user
                .earlier()
                .is_some_and(|was| was.is_member(then.id) && (connects(was) || !connects(&user)));
        if !could_choose && !user.owns_everything && self.directory.cluster.users.contains_key(session_user) {
            self.earlier = Some(Box::new(Self::none(&directory)));
        }
        self
    }

    /// Its rights at the catalog's [moment](Catalog::moment), if that has one.
    pub fn earlier(&self) -> Option<&Self> {
        self.earlier.as_deref()
    }

    /// The past rights and catalog that restrict a relation. None if the read is current, or the role owns the table.
    fn restriction<'a>(&'a self, id: ObjectId, catalog: &'a Catalog) -> Option<(&'a Self, &'a Catalog)> {
        let (earlier, (_, then)) = self.earlier().zip(catalog.moment())?;
        let is_relation = matches!(then.acl_kind(id), Some(AclKind::Relation | AclKind::Sequence));
        // A view shows the rows of tables that its owner may not own.
        let is_view = matches!(then.object(id), Some(view @ Object::View(_)) if !view.is_temporary());
        let is_exempt = self.owns_everything || !is_view && self.owns(id, catalog.present());
        (is_relation && !is_exempt).then_some((earlier, then))
    }

    /// Whether a relation's schema or policies have kept more from the role than they do now.
    fn was_hidden(&self, id: ObjectId, catalog: &Catalog, (earlier, then): (&Self, &Catalog)) -> bool {
        let uses_schema = |rights: &Self, catalog: &Catalog| {
            catalog
                .object(id)
                .is_some_and(|object| rights.on(object.schema(), catalog).contains(Privileges::USAGE))
        };
        uses_schema(self, catalog) && !uses_schema(earlier, then)
            || earlier.policies(id, then).is_some_and(|old| Some(old) != self.policies(id, catalog))
    }

    /// The policies of a table that name the role. None if row-level security does not apply to it.
    fn policies<'a>(&self, id: ObjectId, catalog: &'a Catalog) -> Option<Vec<&'a Policy>> {
        let table = catalog.table(id).filter(|table| self.is_subject_to_policies(table, catalog))?;
        let applies = |policy: &&Policy| policy.roles.iter().any(|role| self.inherits(*role));
        Some(table.security.policies.iter().filter(applies).collect())
    }

    pub fn is_superuser(&self) -> bool {
        self.owns_everything && self.manages_roles
    }

    /// Whether it can become a superuser or a replication role, or has key-value rights. `CREATEROLE` gives no control over such a role.
    pub fn is_protected(&self) -> bool {
        let directory = &self.directory;
        directory.memberships(self.id, false).into_iter().filter_map(|id| directory.entry(id)).any(|entry| {
            let mut roles = directory.cluster_roles(&entry.role.name);
            roles.push(&entry.role.name);
            let has_grants = grants_of(&roles, &directory.cluster).next().is_some();
            has_grants || entry.id == BOOTSTRAP_ROLE || entry.role.is_superuser || entry.role.replicates
        })
    }

    /// Whether it may write to every table.
    pub fn writes_everywhere(&self) -> bool {
        self.owns_everything || self.everywhere.contains(Privileges::DML)
    }

    /// Whether it has the privileges of a role.
    pub fn inherits(&self, role: RoleId) -> bool {
        self.owns_everything || self.inherited.contains(&self.directory.current_id(role))
    }

    /// Whether it may become a role.
    pub fn is_member(&self, role: RoleId) -> bool {
        self.is_superuser()
            || self.directory.memberships(self.id, false).contains(&self.directory.current_id(role))
    }

    /// Whether it has the admin option on a role.
    pub fn administers(&self, role: RoleId) -> bool {
        let directory = &self.directory;
        let mut all = directory.memberships(self.id, false).into_iter().filter_map(|id| directory.entry(id));
        self.is_superuser()
            || all.any(|entry| {
                entry.role.administers.contains(&role)
                    && directory.parents(entry).any(|parent| parent.id == role)
            })
    }

    pub fn owns(&self, id: ObjectId, catalog: &Catalog) -> bool {
        self.inherits(self.directory.owner(id, catalog))
    }

    pub fn owns_database(&self) -> bool {
        self.inherits(self.directory.database_access.owner)
    }

    /// Its privileges and grant options in a list.
    pub fn in_acl(&self, items: &[AclItem]) -> (Privileges, Privileges) {
        acl::held(items, |role| self.inherits(role))
    }

    /// Its privileges and grant options by a record. An owner has all grant options.
    pub fn by_access(&self, access: &ObjectAccess, kind: AclKind) -> (Privileges, Privileges) {
        let (held, grantable) = match &access.acl {
            _ if self.owns_everything => (kind.privileges(), kind.privileges()),
            Some(items) => self.in_acl(items),
            None => self.in_acl(&kind.default_acl(access.owner)),
        };
        (held, if self.inherits(access.owner) { kind.privileges() } else { grantable })
    }

    /// Its privileges on an object.
    pub fn on(&self, id: ObjectId, catalog: &Catalog) -> Privileges {
        match self.restriction(id, catalog) {
            Some(past) if self.was_hidden(id, catalog, past) => Privileges::NONE,
            Some((earlier, then)) => self.granted(id, catalog) & earlier.granted(id, then),
            None => self.granted(id, catalog),
        }
    }

    /// Its privileges on an object by one catalog alone.
    fn granted(&self, id: ObjectId, catalog: &Catalog) -> Privileges {
        let Some(kind) = catalog.acl_kind(id) else {
            if id == PG_LARGEOBJECT && !self.owns_everything {
                return Privileges::NONE;
            }
            let of_built_in = Privileges::SELECT | Privileges::EXECUTE | Privileges::USAGE;
            return if id < FIRST_ID { of_built_in } else { Privileges::NONE };
        };
        let mut held = self.by_access(&self.directory.access(id, catalog), kind).0;
        match kind {
            AclKind::Relation | AclKind::Sequence => {
                let listed = |acl: &Acl| acl.get(&id).copied().unwrap_or_default();
                held |= self.everywhere | listed(&self.from_cluster) | listed(&self.from_key_value);
                if matches!(catalog.object(id), Some(Object::View(_)))
                    && key_value::allows_view(&self.from_key_value, id, catalog)
                {
                    held |= Privileges::SELECT;
                }
            }
            AclKind::Schema if !self.everywhere.is_empty() => held |= Privileges::USAGE,
            _ => {}
        }
        held & kind.privileges()
    }

    /// Its privileges and grant options on one column, or else on any, without those on the whole relation.
    pub fn on_column(
        &self,
        id: ObjectId,
        column: Option<u32>,
        catalog: &Catalog,
    ) -> (Privileges, Privileges) {
        let columns = catalog.stored_access(id).into_iter().flat_map(|access| &access.columns);
        let meant = columns.filter(|(number, _)| column.is_none_or(|column| column == **number));
        meant
            .map(|(_, items)| self.in_acl(items))
            .fold(Default::default(), |all, one| (all.0 | one.0, all.1 | one.1))
    }

    /// Whether it has a privilege on a relation or on all of these columns. No columns stand for any one.
    pub fn has_columns(
        &self,
        id: ObjectId,
        privilege: Privileges,
        columns: &[u32],
        catalog: &Catalog,
    ) -> bool {
        let has_all = |rights: &Self, catalog: &Catalog| {
            let has = |column| rights.on_column(id, column, catalog).0.intersects(privilege);
            rights.granted(id, catalog).intersects(privilege)
                || has(None) && columns.iter().all(|column| has(Some(*column)))
        };
        // A privilege on a table does not extend to the columns that it had in the past.
        if catalog.is_past() && columns.iter().any(|column| catalog.is_dropped_since(id, *column)) {
            return self.owns(id, catalog) && self.on(id, catalog).intersects(privilege);
        }
        has_all(self, catalog)
            && self
                .restriction(id, catalog)
                .is_none_or(|past| has_all(past.0, past.1) && !self.was_hidden(id, catalog, past))
    }

    pub fn is_subject_to_policies(&self, table: &Table, catalog: &Catalog) -> bool {
        table.security.is_enabled
            && !self.bypasses_row_security
            && (table.security.is_forced || !self.owns(table.id, catalog))
    }

    /// Whether statistics and error details may show values of these columns to it.
    pub fn sees_values(&self, table: &Table, columns: &[u32], catalog: &Catalog) -> bool {
        self.has_columns(table.id, Privileges::SELECT, columns, catalog)
            && !self.is_subject_to_policies(table, catalog)
    }
}

//! `GRANT` and `REVOKE` of privileges on objects.

use super::{Editor, INVALID_GRANT_OPERATION, Requested, targets};
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::{
    AclItem, AclKind, Catalog, DatabaseAccess, ObjectAccess, ObjectId, PUBLIC_ROLE, RoleId,
};
use trandb_sql_catalog::privileges::{
    Acl, AclChange, Directory, Grantee, Privileges, RoleChange, Roles, acl, key_value,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Grant, GrantObjects};

/// A change to a list in the cluster. It converts the grantee's key-value grants, and removes its privileges on dropped objects.
fn cluster_change(grantee: Grantee, roles: &Roles, catalog: &Catalog) -> AclChange {
    let listed = roles.acls.get(&grantee).into_iter().flatten();
    let dropped = listed.filter(|(id, _)| catalog.object(**id).is_none());
    let revoke = dropped.map(|(id, _)| (*id, Privileges::OF_TABLE | Privileges::OF_SEQUENCE)).collect();

    let was = match &grantee {
        Grantee::Role(name) => roles.roles.get(name).cloned().unwrap_or_default(),
        Grantee::User(_) | Grantee::Public => Vec::new(),
    };
    let (grant, remaining) = key_value::convert(&was, catalog);
    AclChange { grantee, grant, revoke, converted: (remaining != was).then_some((was, remaining)) }
}

/// Applies a statement to one list.
pub(super) struct AclEdit<'a> {
    pub(super) grant: &'a Grant,
    pub(super) owner: RoleId,
    pub(super) directory: &'a Directory,
    /// For the list of a column, that of its relation.
    pub(super) outer: &'a [AclItem],
}

impl AclEdit<'_> {
    fn grant_options(&self, items: &[AclItem], role: RoleId) -> Privileges {
        let roles = self.directory.memberships(role, true);
        if role == self.owner || roles.contains(&self.owner) {
            return Privileges(u16::MAX);
        }
        acl::held(&[items, self.outer].concat(), |grantee| roles.contains(&grantee)).1
    }

    pub(super) fn apply(&self, items: &mut Vec<AclItem>, item: AclItem) -> Result<()> {
        match (self.grant.is_grant, self.grant.grant_option) {
            (true, false) => acl::grant(items, item),
            (true, true) => {
                self.check_grant_option(items, item)?;
                acl::grant(items, AclItem { grantable: item.privileges, ..item });
            }
            (false, only_option) => {
                let privileges = if only_option { Privileges::NONE } else { item.privileges };
                if self.revoke(items, vec![AclItem { privileges, grantable: item.privileges, ..item }])
                    && !self.grant.cascade
                {
                    let error =
                        SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, "dependent privileges exist");
                    return Err(error.hint("Use CASCADE to revoke them too."));
                }
            }
        }
        Ok(())
    }

    /// Grant options must not form a cycle, which would outlive their revocation.
    fn check_grant_option(&self, items: &[AclItem], new: AclItem) -> Result<()> {
        if new.grantee == PUBLIC_ROLE {
            return Err(SqlError::new(INVALID_GRANT_OPERATION, "grant options can only be granted to roles"));
        }
        let mut without = items.to_vec();
        self.revoke(&mut without, items.iter().filter(|item| item.grantee == new.grantee).copied().collect());
        match self.grant_options(&without, new.grantor).contains(new.privileges) {
            true => Ok(()),
            false => Err(SqlError::new(
                INVALID_GRANT_OPERATION,
                "grant options cannot be granted back to your own grantor",
            )),
        }
    }

    /// Revokes entries, and the privileges that were granted by their grant options. Returns whether there were any of those.
    pub(super) fn revoke(&self, items: &mut Vec<AclItem>, mut pending: Vec<AclItem>) -> bool {
        let mut has_cascaded = false;
        while let Some(old) = pending.pop() {
            let lost = acl::revoke(items, old) - self.grant_options(items, old.grantee);
            for item in
                items.iter().filter(|item| item.grantor == old.grantee && item.privileges.intersects(lost))
            {
                pending.push(AclItem::new(item.grantee, item.grantor, lost));
                has_cascaded = true;
            }
        }
        has_cascaded
    }
}

/// A statement's effect on one object.
pub(super) struct Request<'a> {
    pub(super) grant: &'a Grant,
    pub(super) grantees: &'a [RoleId],
    pub(super) id: ObjectId,
    pub(super) kind: AclKind,
    pub(super) privileges: Requested<'a>,
}

impl Editor<'_> {
    pub(super) async fn change_privileges(&mut self, grant: &Grant, objects: &GrantObjects) -> Result<()> {
        self.check_grantor(grant.granted_by.as_ref())?;
        let targets = targets(grant, objects, self.environment)?;
        let grantees = self.grantees(&grant.grantees).await?;

        let mut revoked = Acl::new();
        for (id, kind) in targets {
            let request = Request {
                grant,
                grantees: &grantees,
                id,
                kind,
                privileges: Requested::of(grant, objects.kind, kind)?,
            };
            if kind == AclKind::Database {
                let database = self.database_access(id);
                let access = self.edit_access(database.access, &request)?;
                self.put_database(id, DatabaseAccess { access, ..database });
                continue;
            }
            let access = self.edit_access(self.access(id), &request)?;
            if !grant.is_grant && !grant.grant_option && self.grants_as(access.owner) {
                revoked.insert(id, request.privileges.whole);
            }
            self.put_access(id, access);
        }
        self.revoke_in_cluster(&grantees, &revoked).await
    }

    pub(super) fn grants_as(&self, owner: RoleId) -> bool {
        let rights = self.rights();
        rights.manages_roles || rights.inherits(owner)
    }

    pub(super) fn edit_access(
        &mut self,
        mut access: ObjectAccess,
        request: &Request<'_>,
    ) -> Result<ObjectAccess> {
        let Request { grant, id, kind, privileges, .. } = request;
        let (directory, catalog, whole) =
            (self.directory(), self.environment.catalog.clone(), privileges.whole & kind.privileges());
        let outer = access.acl.clone().unwrap_or_else(|| kind.default_acl(access.owner));
        let edit = AclEdit { grant, owner: access.owner, directory: &directory, outer: &[] };
        if whole != privileges.whole {
            self.warn("a sequence only supports USAGE, SELECT, and UPDATE privileges");
        }
        if !whole.is_empty() {
            self.edit_list(access.acl.insert(outer.clone()), whole, &edit, request)?;
        }

        // Revoking a privilege on a relation revokes it on the columns too.
        let mut columns = BTreeMap::new();
        if !grant.is_grant && whole.intersects(Privileges::OF_COLUMN) {
            columns.extend(access.columns.keys().map(|number| (*number, whole & Privileges::OF_COLUMN)));
        }
        for (name, privileges) in &privileges.columns {
            *columns.entry(catalog.column_number(*id, name)?).or_default() |= *privileges;
        }
        for (number, privileges) in columns {
            self.edit_list(
                access.columns.entry(number).or_default(),
                privileges,
                &AclEdit { outer: &outer, ..edit },
                request,
            )?;
        }
        Ok(access)
    }

    fn edit_list(
        &mut self,
        items: &mut Vec<AclItem>,
        wanted: Privileges,
        edit: &AclEdit<'_>,
        request: &Request<'_>,
    ) -> Result<()> {
        let (rights, all) = (self.rights(), [items, edit.outer].concat());
        let (grantor, privileges) = if self.grants_as(edit.owner) {
            (edit.owner, wanted)
        } else {
            let options = |role| (role, acl::held(&all, |grantee| grantee == role).1 & wanted);
            let roles = edit.directory.memberships(rights.id, true).into_iter().map(options);
            roles
                .max_by_key(|(role, options)| (options.0.count_ones(), *role == rights.id))
                .unwrap_or_default()
        };

        let verb = if request.grant.is_grant { "granted" } else { "revoked" };
        if privileges.is_empty() && rights.in_acl(&all).0.is_empty() {
            let Request { id, kind, .. } = *request;
            self.require(kind != AclKind::Database, "permission denied for database")?;
            self.environment.authority.require(id, kind.privileges(), &self.environment.catalog)?;
        }
        if privileges.is_empty() {
            self.warn(&format!("no privileges were {verb}"));
        } else if privileges != wanted && !request.privileges.is_all {
            self.warn(&format!("not all privileges were {verb}"));
        }
        request
            .grantees
            .iter()
            .try_for_each(|grantee| edit.apply(items, AclItem::new(*grantee, grantor, privileges)))
    }

    /// Revokes privileges that were granted below cluster version 6.
    pub(super) async fn revoke_in_cluster(&mut self, roles: &[RoleId], revoked: &Acl) -> Result<()> {
        let directory = self.directory();
        let grantees = roles.iter().flat_map(|role| match (*role, directory.name(*role)) {
            (PUBLIC_ROLE, _) => vec![Grantee::Public],
            (_, name) => vec![Grantee::User(name.clone()), Grantee::Role(name)],
        });
        let mut changes: Vec<AclChange> = Vec::new();
        for grantee in grantees {
            let mut change = cluster_change(grantee, &directory.cluster, self.catalog);
            let held = directory.cluster.acls.get(&change.grantee).into_iter().flatten().chain(&change.grant);
            change.revoke = held
                .filter_map(|(id, held)| Some((*id, *revoked.get(id).filter(|lost| lost.intersects(*held))?)))
                .collect();
            if !change.revoke.is_empty() && !changes.contains(&change) {
                changes.push(change);
            }
        }
        if changes.is_empty() { Ok(()) } else { self.defer(RoleChange::Acls(changes)).await }
    }
}

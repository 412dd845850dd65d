//! Edits of an object's access control list.

use super::Privileges;
use crate::definitions::{AclItem, DatabaseAccess, ObjectAccess, RoleId};

/// Adds an entry, or merges it with the one of the same grantee and grantor.
pub fn grant(acl: &mut Vec<AclItem>, new: AclItem) {
    match acl.iter_mut().find(|item| (item.grantee, item.grantor) == (new.grantee, new.grantor)) {
        Some(item) => {
            item.privileges |= new.privileges;
            item.grantable |= new.grantable;
        }
        None if new.privileges.is_empty() => {}
        None => acl.push(new),
    }
}

/// Removes the privileges and the grant options of `old`. Returns the grant options that the entry has lost.
pub fn revoke(acl: &mut Vec<AclItem>, old: AclItem) -> Privileges {
    let mut lost = Privileges::NONE;
    for item in acl.iter_mut().filter(|item| (item.grantee, item.grantor) == (old.grantee, old.grantor)) {
        lost |= item.grantable & (old.privileges | old.grantable);
        item.privileges = item.privileges - old.privileges;
        item.grantable = item.grantable - lost;
    }
    acl.retain(|item| !item.privileges.is_empty());
    lost
}

/// Replaces the roles of all entries.
pub(crate) fn map_roles(acl: &mut Vec<AclItem>, mut map: impl FnMut(RoleId) -> RoleId) {
    for item in std::mem::take(acl) {
        grant(acl, AclItem { grantee: map(item.grantee), grantor: map(item.grantor), ..item });
    }
}

/// The privileges and the grant options of some grantees together.
pub fn held(acl: &[AclItem], is_grantee: impl Fn(RoleId) -> bool) -> (Privileges, Privileges) {
    let own = acl.iter().filter(|item| is_grantee(item.grantee));
    own.fold(Default::default(), |(all, grantable), item| (all | item.privileges, grantable | item.grantable))
}

impl ObjectAccess {
    pub fn lists_mut(&mut self) -> impl Iterator<Item = &mut Vec<AclItem>> {
        self.acl.iter_mut().chain(self.columns.values_mut())
    }

    pub fn map_roles(&mut self, mut map: impl FnMut(RoleId) -> RoleId) {
        self.owner = map(self.owner);
        self.lists_mut().for_each(|acl| map_roles(acl, &mut map));
    }

    /// The new owner takes over the entries of the old one, as grantee and as grantor.
    pub fn set_owner(&mut self, new: RoleId) {
        let old = self.owner;
        self.map_roles(|role| if role == old { new } else { role });
    }
}

impl DatabaseAccess {
    pub fn map_roles(&mut self, mut map: impl FnMut(RoleId) -> RoleId) {
        self.access.map_roles(&mut map);
        self.publications.iter_mut().for_each(|publication| publication.owner = map(publication.owner));
        for default in &mut self.default_acls {
            default.role = map(default.role);
            map_roles(&mut default.acl, &mut map);
        }
        self.subscriptions.iter_mut().for_each(|subscription| subscription.owner = map(subscription.owner));
        self.settings = std::mem::take(&mut self.settings)
            .into_iter()
            .map(|(role, settings)| (map(role), settings))
            .collect();
    }
}

//! Adds the users of a backup or a primary to those of this cluster.

use super::{Access, Acls, User, UserId, UserToken};
use std::collections::BTreeMap;

impl Access {
    /// Adds the users, roles, tokens and privileges of `other`. An existing user keeps its password and an existing role its grants, so the
    /// administrator of this cluster is never locked out.
    ///
    /// Privileges on SQL objects are replaced: those of this cluster refer to the OIDs of another catalog.
    pub fn merge(&mut self, other: &Self) {
        for (name, grants) in &other.roles {
            self.roles.entry(name.clone()).or_insert_with(|| grants.clone());
        }

        let mut ids: BTreeMap<UserId, UserId> = BTreeMap::new();
        for (name, user) in &other.users {
            let own = self.users.entry(name.clone()).or_insert_with(|| {
                self.last_user = UserId(self.last_user.0 + 1);
                User { id: self.last_user, ..user.clone() }
            });
            own.roles.extend(user.roles.iter().cloned());
            ids.insert(user.id, own.id);
        }

        for (&id, token) in &other.tokens {
            let free = (id..u64::MAX).find(|id| !self.tokens.contains_key(id));
            if let Some((id, &user)) = free.zip(ids.get(&token.user)) {
                self.tokens.insert(id, UserToken { user, ..token.clone() });
            }
        }

        let users = other.acls.users.iter().filter_map(|(id, acl)| Some((*ids.get(id)?, acl.clone())));
        self.acls = Acls { users: users.collect(), ..other.acls.clone() };
    }
}

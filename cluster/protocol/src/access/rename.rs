//! Renames users and roles.

use super::{Access, stored_role_name};

impl Access {
    /// The state after the user and the role `name` are renamed. SQL treats the two as one role, and both names are SQL's.
    ///
    /// A user keeps its ID, and with that its tokens, privileges and open sessions.
    #[doc(hidden)]
    pub fn renamed(&self, name: &str, to: &str) -> Result<Self, String> {
        // Below cluster version 13, SQL uses the stored names.
        let is_stored = self.roles.contains_key(name);
        let role = if is_stored { name.to_owned() } else { stored_role_name(name) };
        let to_role = stored_role_name(to);
        if self.users.contains_key(to) || self.has_role(&to_role) {
            return Err(format!("there is a user or role {to} already"));
        }
        let mut next = self.clone();
        let user = next.users.remove(name);
        let grants =
            if is_stored || self.sql_role_name(&role) == name { next.roles.remove(&role) } else { None };
        if user.is_none() && grants.is_none() {
            return Err(format!("there is no user or role {name} that can be renamed"));
        }

        if let Some(user) = user {
            next.users.insert(to.to_owned(), user);
        }
        if let Some(grants) = grants {
            next.put_role(to_role.clone(), grants, None)?;
            if let Some(acl) = next.acls.roles.remove(&role) {
                next.acls.roles.insert(to_role.clone(), acl);
            }
            for member in next.users.values_mut() {
                if member.roles.remove(&role) {
                    member.roles.insert(to_role.clone());
                }
            }
        }
        Ok(next)
    }
}

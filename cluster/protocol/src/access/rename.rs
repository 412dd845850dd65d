//! Renames users and roles.

use super::Access;

impl Access {
    /// The state after the user and the role `name` are renamed. SQL treats the two as one role. A built-in role keeps its name.
    ///
    /// A user keeps its ID, and with that its tokens, privileges and open sessions.
    #[doc(hidden)]
    pub fn renamed(&self, name: &str, to: &str) -> Result<Self, String> {
        if self.users.contains_key(to) || self.has_role(to) {
            return Err(format!("there is a user or role {to} already"));
        }
        let mut next = self.clone();
        let (user, grants) = (next.users.remove(name), next.roles.remove(name));
        if user.is_none() && grants.is_none() {
            return Err(format!("there is no user or role {name} that can be renamed"));
        }

        if let Some(user) = user {
            next.users.insert(to.to_owned(), user);
        }
        if let Some(grants) = grants {
            next.put_role(to.to_owned(), grants, None)?;
            if let Some(acl) = next.acls.roles.remove(name) {
                next.acls.roles.insert(to.to_owned(), acl);
            }
            for member in next.users.values_mut() {
                if member.roles.remove(name) {
                    member.roles.insert(to.to_owned());
                }
            }
        }
        Ok(next)
    }
}

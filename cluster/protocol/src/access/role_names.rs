//! The names of the built-in roles, and of an application's roles with the same names.
//!
//! | role | stored as | in SQL, from cluster version 13 on | in other protocols |
//! |---|---|---|---|
//! | built-in | `admin` | `pg_trandb_admin` | `pg_trandb_admin`, or `admin` if that is unambiguous |
//! | an application's | `sql:admin` | `admin` | `sql:admin` |
//!
//! A stored name means the same in every release, so logs, backups and standbys need no conversion.

use super::{Access, READY};

const BUILT_IN_PREFIX: &str = "pg_trandb_";
const APPLICATION_PREFIX: &str = "sql:";

fn is_built_in(name: &str) -> bool {
    READY.iter().any(|(built_in, _)| *built_in == name)
}

/// The name of a built-in role that follows a prefix.
fn after<'a>(prefix: &str, name: &'a str) -> Option<&'a str> {
    name.strip_prefix(prefix).filter(|rest| is_built_in(rest))
}

/// The inverse of [`Access::sql_role_name`].
#[doc(hidden)]
pub fn stored_role_name(in_sql: &str) -> String {
    match is_built_in(in_sql) {
        true => format!("{APPLICATION_PREFIX}{in_sql}"),
        false => after(BUILT_IN_PREFIX, in_sql).unwrap_or(in_sql).to_owned(),
    }
}

/// Whether no new user may have this name. SQL would take the user for a built-in role.
#[doc(hidden)]
pub fn is_reserved_user_name(name: &str) -> bool {
    after(BUILT_IN_PREFIX, name).is_some()
}

impl Access {
    /// The name of a stored role in SQL. An application's role keeps its prefix beside a user of its name who is no member, such as the
    /// first administrator. SQL would take the two for one role, and give the members that user's rights.
    #[doc(hidden)]
    pub fn sql_role_name(&self, stored: &str) -> String {
        if is_built_in(stored) {
            return format!("{BUILT_IN_PREFIX}{stored}");
        }
        let is_free = |name: &&str| self.users.get(*name).is_none_or(|user| user.roles.contains(stored));
        after(APPLICATION_PREFIX, stored).filter(is_free).unwrap_or(stored).to_owned()
    }

    fn is_ambiguous(&self, name: &str) -> bool {
        is_built_in(name) && self.roles.contains_key(&stored_role_name(name))
    }

    /// The stored name of a role that a request names. Fails if the name is ambiguous.
    #[doc(hidden)]
    pub fn requested_role(&self, name: &str) -> Result<String, String> {
        if self.is_ambiguous(name) {
            return Err(format!(
                "the role name {name} is ambiguous: use {BUILT_IN_PREFIX}{name} for the built-in role, or {APPLICATION_PREFIX}{name} for the role that SQL calls {name}"
            ));
        }
        Ok(after(BUILT_IN_PREFIX, name).unwrap_or(name).to_owned())
    }

    /// The name under which a stored role is listed. A request can use it.
    #[doc(hidden)]
    pub fn listed_role(&self, stored: &str) -> String {
        if self.is_ambiguous(stored) { self.sql_role_name(stored) } else { stored.to_owned() }
    }
}

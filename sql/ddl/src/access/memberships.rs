//! `GRANT role TO member`. The cluster stores a user's membership in one of its roles, so that it holds for all protocols.

use super::{Editor, INVALID_GRANT_OPERATION};
use trandb_sql_catalog::definitions::DATABASE_OWNER_ROLE;
use trandb_sql_catalog::privileges::{Entry, Rights, RoleChange};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Ident;

impl Editor<'_> {
    pub(super) async fn change_memberships(
        &mut self,
        roles: &[Ident],
        members: &[Ident],
        is_grant: bool,
        admin_option: bool,
    ) -> Result<()> {
        for role in roles {
            for member in members {
                let (member, role) = (self.entry(&member.name)?, self.entry(&role.name)?);
                self.require_admin_option(&role)?;
                if is_grant || !admin_option {
                    self.set_membership(&role, &member, is_grant).await?;
                }
                if admin_option || !is_grant {
                    self.set_admin_option(&role, &member, is_grant).await?;
                }
            }
        }
        Ok(())
    }

    fn require_admin_option(&self, role: &Entry) -> Result<()> {
        let (own, granted) = (self.rights(), Rights::of(role.id, &self.directory()));
        let is_allowed = own.manages_roles
            || own.creates_roles && !granted.is_protected()
            || own.administers(role.id) && !granted.manages_roles;
        self.require(is_allowed, &format!("must have admin option on role \"{}\"", role.role.name))
    }

    async fn set_membership(&mut self, role: &Entry, member: &Entry, is_member: bool) -> Result<()> {
        let (name, member_name, directory) = (&role.role.name, &member.role.name, self.directory());
        let user =
            directory.cluster.users.get(member_name).filter(|_| directory.cluster.roles.contains_key(name));
        let is_role = |id: &u32| directory.current_id(*id) == role.id;
        let is_in_cluster = user.is_some_and(|user| user.roles.contains(name));
        match (is_member, is_in_cluster || member.role.member_of.iter().any(is_role)) {
            (true, true) => {
                self.notices.push(format!("role \"{member_name}\" is already a member of role \"{name}\""))
            }
            (false, false) => {
                self.warn(&format!("role \"{member_name}\" is not a member of role \"{name}\""))
            }
            (true, false) if [role.id, member.id].contains(&DATABASE_OWNER_ROLE) => {
                let message = "role \"pg_database_owner\" cannot have explicit members or be a member";
                return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
            }
            // A script that creates its role `admin` only if that is missing would make its members superusers.
            (true, false) if directory.cluster.has_built_in_namesake(name) && name != member_name => {
                let message = format!(
                    "role \"{name}\" is a user with the built-in role of that name, and cannot be granted"
                );
                return Err(SqlError::new(INVALID_GRANT_OPERATION, message).hint(format!(
                    "Grant pg_trandb_{name} for the built-in role. To use the name for a role of your own, rename the user."
                )));
            }
            // A user may join the role of the same name.
            (true, false)
                if directory.memberships(role.id, false).contains(&member.id)
                    && (user.is_none() || name != member_name) =>
            {
                return Err(SqlError::new(
                    INVALID_GRANT_OPERATION,
                    format!("role \"{name}\" is a member of role \"{member_name}\""),
                ));
            }
            _ => {}
        }

        let mut record = member.role.clone();
        record.member_of.retain(|id| !is_role(id));
        if user.is_none() && is_member {
            record.member_of.insert(self.stored_id(name).await?);
        } else if is_member != is_in_cluster {
            self.defer(RoleChange::Membership { user: member_name.clone(), role: name.clone(), is_member })
                .await?;
        }
        self.put_role(record).await
    }

    async fn set_admin_option(&mut self, role: &Entry, member: &Entry, is_admin: bool) -> Result<()> {
        let mut record = self.entry(&member.role.name)?.role;
        record.administers.remove(&role.id);
        if is_admin {
            record.administers.insert(self.stored_id(&role.role.name).await?);
        }
        self.put_role(record).await
    }
}

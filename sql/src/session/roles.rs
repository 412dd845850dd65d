//! `CREATE`, `ALTER` and `DROP ROLE`, and role membership.
//!
//! The cluster distinguishes users, who sign in, from roles, which hold rights. In SQL both are roles, and one with `LOGIN` is a user.
//! They are stored outside the catalog, so changes take effect at once and cannot be part of a transaction.

use super::{Answer, Session};
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{Access, Ident, RoleOptions, Statement};
use crate::privileges::{Rights, RoleChange, Roles};
use std::collections::BTreeSet;

const RESERVED_NAME: &str = "42939";

/// The options of `CREATE ROLE` and `ALTER ROLE`.
struct Options {
    login: Option<bool>,
    password: Option<String>,
    connections: Option<Option<u32>>,
    is_admin: Option<bool>,
    member_of: Vec<String>,
}

fn unsupported(is_there: bool, what: &str) -> Result<()> {
    if is_there { Err(SqlError::unsupported(format!("a role with {what}"))) } else { Ok(()) }
}

impl Options {
    fn of(written: &RoleOptions) -> Result<Self> {
        if let Some(limit) = written.connection_limit.filter(|limit| !(-1..1 << 31).contains(limit)) {
            return Err(SqlError::new(
                state::INVALID_PARAMETER_VALUE,
                format!("invalid connection limit: {limit}"),
            ));
        }
        Ok(Self {
            login: written.login,
            password: written.password.clone(),
            connections: written.connection_limit.map(|limit| u32::try_from(limit).ok()),
            is_admin: written.superuser,
            member_of: written.member_of.iter().map(|role| role.name.clone()).collect(),
        })
    }

    /// A user's memberships after these options are applied.
    fn roles(&self, mut had: BTreeSet<String>) -> BTreeSet<String> {
        match self.is_admin {
            Some(true) => drop(had.insert("admin".to_owned())),
            Some(false) => drop(had.remove("admin")),
            None => {}
        }
        had.extend(self.member_of.iter().cloned());
        had
    }
}

pub(super) fn missing(name: &str) -> SqlError {
    SqlError::new(state::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist"))
}

pub(super) fn is_current_user(name: &str) -> bool {
    matches!(name, "current_user" | "current_role" | "session_user")
}

impl Session {
    /// Runs a statement about roles or privileges, and authorizes any other. None: it is another one, and may run.
    pub(super) async fn about_roles(&mut self, statement: &Statement) -> Option<Result<Answer>> {
        if self.is_failed {
            return None;
        }
        let Statement::Access(statement) = statement else {
            return self.authorize(statement).await.transpose();
        };
        let tag = statement.command();
        if self.open.is_some() {
            let message = format!("{tag} cannot run inside a transaction block");
            return Some(Err(SqlError::new(state::ACTIVE_SQL_TRANSACTION, message)));
        }
        Some(Box::pin(self.change_roles(statement, tag)).await.map(|()| Answer::Done(tag.to_owned())))
    }

    async fn change_roles(&mut self, statement: &Access, tag: &str) -> Result<()> {
        // Also waits until this node knows the current users.
        self.catalog(true).await?;
        let authority = self.authority();
        if !authority.rights().manages_roles && !self.is_own_password(statement) {
            return Err(authority.refusal(format!("must be superuser to run {tag}")));
        }

        let roles = authority.roles();
        match statement {
            Access::CreateRole { name, options } => {
                self.create_role(name.name.clone(), Options::of(options)?, roles).await
            }
            Access::AlterRole { name, options } => {
                self.alter_role(self.role_name(name), Options::of(options)?, roles).await
            }
            Access::DropRoles { names, if_exists } => self.drop_roles(names, *if_exists, roles).await,
            Access::Membership { is_grant, roles, members } => {
                self.change_membership(roles, self.grantees(members), *is_grant).await
            }
            Access::Privileges { is_grant, privileges, objects, grantees } => {
                self.change_privileges(privileges.as_deref(), objects, &self.grantees(grantees), *is_grant)
                    .await
            }
        }
    }

    fn role_name(&self, Ident { name, .. }: &Ident) -> String {
        if is_current_user(name) { self.user.clone() } else { name.clone() }
    }

    /// None stands for `PUBLIC`.
    fn grantees(&self, names: &[Ident]) -> Vec<Option<String>> {
        names.iter().map(|name| Some(self.role_name(name)).filter(|name| name != "public")).collect()
    }

    /// Whether a statement changes only the user's own password.
    fn is_own_password(&self, statement: &Access) -> bool {
        let Access::AlterRole { name, options } = statement else { return false };
        self.role_name(name) == self.user
            && options.password.is_some()
            && RoleOptions { password: None, ..options.clone() } == RoleOptions::default()
    }

    async fn create_role(&mut self, name: String, options: Options, roles: &Roles) -> Result<()> {
        if name == "public" || name.starts_with("pg_") || is_current_user(&name) {
            return Err(SqlError::new(RESERVED_NAME, format!("role name \"{name}\" is reserved")));
        }
        if roles.has(&name) {
            let message = format!("role \"{name}\" already exists");
            return Err(SqlError::new(state::DUPLICATE_OBJECT, message));
        }
        let change = if options.login == Some(true) {
            RoleChange::PutUser {
                name,
                password: options.password.clone(),
                roles: Some(options.roles(BTreeSet::new())),
                connections: options.connections,
            }
        } else {
            let is_plain = options.password.is_none()
                && options.connections.is_none()
                && options.is_admin != Some(true)
                && options.member_of.is_empty();
            unsupported(!is_plain, "these options and without LOGIN")?;
            RoleChange::PutRole { name, grants: Vec::new(), was: Vec::new() }
        };
        self.shared.database.change_role(change).await
    }

    async fn alter_role(&mut self, name: String, options: Options, roles: &Roles) -> Result<()> {
        let user = roles.users.get(&name).ok_or_else(|| match roles.has(&name) {
            true => SqlError::unsupported("options of a role that cannot log in"),
            false => missing(&name),
        })?;
        unsupported(options.login == Some(false), "NOLOGIN instead of LOGIN")?;

        let member_of = options.is_admin.map(|_| options.roles(user.roles.clone()));
        let is_superuser = |role: &&String| Rights::of(role, roles).is_superuser();
        if options.is_admin == Some(false)
            && let Some(role) = member_of.iter().flatten().filter(|role| **role != name).find(is_superuser)
        {
            let message = format!("user \"{name}\" is a superuser as a member of the role \"{role}\"");
            return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        let Options { password, connections, .. } = options;
        let change = RoleChange::PutUser { name, password, roles: member_of, connections };
        self.shared.database.change_role(change).await
    }

    async fn drop_roles(&mut self, names: &[Ident], if_exists: bool, roles: &Roles) -> Result<()> {
        let names: BTreeSet<String> = names.iter().map(|role| role.name.clone()).collect();
        if let Some(name) = names.iter().find(|name| !roles.has(name) && !if_exists) {
            return Err(missing(name));
        }

        for name in names.iter().filter(|name| roles.users.contains_key(*name)) {
            self.shared.database.change_role(RoleChange::DropUser(name.clone())).await?;
        }
        // A user's own role may have gone with it.
        let authority = self.authority();
        for name in names.into_iter().filter(|name| authority.roles().roles.contains_key(name)) {
            self.shared.database.change_role(RoleChange::DropRole(name)).await?;
        }
        Ok(())
    }

    async fn change_membership(
        &mut self,
        granted: &[Ident],
        members: Vec<Option<String>>,
        is_grant: bool,
    ) -> Result<()> {
        let authority = self.authority();
        let roles = authority.roles();
        let role = |Ident { name, .. }: &Ident| match name {
            _ if roles.roles.contains_key(name) => Ok(name.clone()),
            _ if roles.has(name) => Err(SqlError::unsupported("membership in a user")),
            _ => Err(missing(name)),
        };
        let granted: BTreeSet<String> = granted.iter().map(role).collect::<Result<_>>()?;
        let mut changes = Vec::new();
        for name in members {
            let name = name.ok_or_else(|| missing("public"))?;
            let user = roles.users.get(&name).ok_or_else(|| match roles.has(&name) {
                true => SqlError::unsupported("a role that is a member of another one"),
                false => missing(&name),
            })?;
            let roles = Some(if is_grant { &user.roles | &granted } else { &user.roles - &granted });
            changes.push(RoleChange::PutUser { name, password: None, roles, connections: None });
        }
        for change in changes {
            self.shared.database.change_role(change).await?;
        }
        Ok(())
    }
}

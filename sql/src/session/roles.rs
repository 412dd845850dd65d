//! `CREATE`, `ALTER` and `DROP ROLE`, and role membership.
//!
//! The cluster distinguishes users, who sign in, from roles, which hold rights. In SQL both are roles, and one with `LOGIN` is a user.
//! They are stored outside the catalog, so changes take effect at once and cannot be part of a transaction.

use super::{Answer, Session};
use crate::bind::{ident, parts};
use crate::error::{Result, SqlError, state};
use crate::privileges::Rights;
use crate::store::{RoleChange, Roles};
use sqlparser::ast::{
    self, Action, AlterRoleOperation, CreateRole, Expr, GrantObjects, GranteeName, GranteesType, Password,
    Privileges, RoleOption, Statement,
};
use std::collections::BTreeSet;

const RESERVED_NAME: &str = "42939";

/// The options of `CREATE ROLE` and `ALTER ROLE`.
#[derive(Default)]
struct Options {
    login: Option<bool>,
    password: Option<String>,
    connections: Option<Option<u32>>,
    is_admin: Option<bool>,
    member_of: Vec<String>,
}

fn text_of(expr: &Expr) -> Result<String> {
    match expr {
        Expr::Value(value) => {
            Ok(value.value.clone().into_string().unwrap_or_else(|| value.value.to_string()))
        }
        other => Err(SqlError::unsupported(format!("{other} as an option"))),
    }
}

fn unsupported(is_there: bool, what: &str) -> Result<()> {
    if is_there { Err(SqlError::unsupported(format!("a role with {what}"))) } else { Ok(()) }
}

impl Options {
    fn take(&mut self, option: &RoleOption) -> Result<()> {
        match option {
            RoleOption::Login(login) => self.login = Some(*login),
            RoleOption::SuperUser(is_admin) => self.is_admin = Some(*is_admin),
            RoleOption::Password(Password::Password(text)) => self.password = Some(text_of(text)?),
            RoleOption::Password(Password::NullPassword) => unsupported(true, "PASSWORD NULL")?,
            RoleOption::ConnectionLimit(limit) => {
                let text = text_of(limit)?;
                let limit = text.parse::<i64>().ok().filter(|limit| (-1..1 << 31).contains(limit));
                let limit = limit.ok_or_else(|| {
                    SqlError::new(state::INVALID_PARAMETER_VALUE, format!("invalid connection limit: {text}"))
                })?;
                self.connections = Some(u32::try_from(limit).ok());
            }
            RoleOption::Inherit(inherits) => unsupported(!inherits, "NOINHERIT")?,
            RoleOption::BypassRLS(is_set) => unsupported(*is_set, "BYPASSRLS")?,
            RoleOption::CreateDB(is_set) => unsupported(*is_set, "CREATEDB")?,
            RoleOption::CreateRole(is_set) => unsupported(*is_set, "CREATEROLE")?,
            RoleOption::Replication(is_set) => unsupported(*is_set, "REPLICATION")?,
            RoleOption::ValidUntil(_) => unsupported(true, "VALID UNTIL")?,
        }
        Ok(())
    }

    fn of(create: &CreateRole) -> Result<Self> {
        let mut options = Self::default();
        let flags = [
            create.login.map(RoleOption::Login),
            create.inherit.map(RoleOption::Inherit),
            create.bypassrls.map(RoleOption::BypassRLS),
            create.superuser.map(RoleOption::SuperUser),
            create.create_db.map(RoleOption::CreateDB),
            create.create_role.map(RoleOption::CreateRole),
            create.replication.map(RoleOption::Replication),
            create.password.clone().map(RoleOption::Password),
            create.connection_limit.clone().map(RoleOption::ConnectionLimit),
            create.valid_until.clone().map(RoleOption::ValidUntil),
        ];
        flags.iter().flatten().try_for_each(|option| options.take(option))?;
        unsupported(
            !(create.role.is_empty() && create.user.is_empty() && create.admin.is_empty()),
            "members: GRANT it to them",
        )?;
        options.member_of = create.in_role.iter().chain(&create.in_group).map(ident).collect();
        Ok(options)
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

/// The command tag of a statement about roles or privileges.
fn tag_of(statement: &Statement) -> Option<&'static str> {
    Some(match statement {
        Statement::CreateRole(_) => "CREATE ROLE",
        Statement::AlterRole { .. } => "ALTER ROLE",
        Statement::Drop { object_type: ast::ObjectType::Role, .. } => "DROP ROLE",
        Statement::Grant(ast::Grant { objects: None, .. }) => "GRANT ROLE",
        Statement::Grant(_) => "GRANT",
        Statement::Revoke(ast::Revoke { objects: None, .. }) => "REVOKE ROLE",
        Statement::Revoke(_) => "REVOKE",
        _ => return None,
    })
}

impl Session {
    /// Runs a statement about roles or privileges, and authorizes any other. None: it is another one, and may run.
    pub(super) async fn about_roles(&mut self, statement: &Statement) -> Option<Result<Answer>> {
        if self.is_failed {
            return None;
        }
        let Some(tag) = tag_of(statement) else { return self.authorize(statement).await.transpose() };
        if self.open.is_some() {
            let message = format!("{tag} cannot run inside a transaction block");
            return Some(Err(SqlError::new(state::ACTIVE_SQL_TRANSACTION, message)));
        }
        Some(Box::pin(self.change_roles(statement, tag)).await.map(|()| Answer::Done(tag.to_owned())))
    }

    async fn change_roles(&mut self, statement: &Statement, tag: &str) -> Result<()> {
        // Also waits until this node knows the current users.
        self.catalog(true).await?;
        let authority = self.authority();
        if !authority.rights().manages_roles && !self.is_own_password(statement) {
            return Err(authority.refusal(format!("must be superuser to run {tag}")));
        }

        let roles = authority.roles();
        match statement {
            Statement::CreateRole(create) => self.create_roles(create, roles).await,
            Statement::AlterRole { name, operation: AlterRoleOperation::WithOptions { options } } => {
                self.alter_role(self.role_name(ident(name)), options, roles).await
            }
            Statement::Drop { names, if_exists, .. } => self.drop_roles(names, *if_exists, roles).await,
            Statement::Grant(grant) => {
                if grant.with_grant_option
                    || grant.granted_by.is_some()
                    || grant.as_grantor.is_some()
                    || grant.current_grants.is_some()
                {
                    return Err(SqlError::unsupported("GRANT OPTION and GRANTED BY"));
                }
                self.grant(&grant.privileges, grant.objects.as_ref(), &grant.grantees, true).await
            }
            Statement::Revoke(revoke) => {
                if revoke.grant_option_for || revoke.granted_by.is_some() {
                    return Err(SqlError::unsupported("GRANT OPTION and GRANTED BY"));
                }
                self.grant(&revoke.privileges, revoke.objects.as_ref(), &revoke.grantees, false).await
            }
            other => Err(SqlError::unsupported(format!("{other}"))),
        }
    }

    fn role_name(&self, name: String) -> String {
        if is_current_user(&name) { self.user.clone() } else { name }
    }

    /// Whether a statement changes only the user's own password.
    fn is_own_password(&self, statement: &Statement) -> bool {
        let Statement::AlterRole { name, operation: AlterRoleOperation::WithOptions { options } } = statement
        else {
            return false;
        };
        self.role_name(ident(name)) == self.user && matches!(options[..], [RoleOption::Password(_)])
    }

    async fn create_roles(&mut self, create: &CreateRole, roles: &Roles) -> Result<()> {
        let options = Options::of(create)?;
        for name in &create.names {
            let name = parts(name).join(".");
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
            self.shared.database.change_role(change).await?;
        }
        Ok(())
    }

    async fn alter_role(&mut self, name: String, given: &[RoleOption], roles: &Roles) -> Result<()> {
        let mut options = Options::default();
        given.iter().try_for_each(|option| options.take(option))?;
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

    async fn drop_roles(&mut self, names: &[ast::ObjectName], if_exists: bool, roles: &Roles) -> Result<()> {
        let names: BTreeSet<String> = names.iter().map(|name| parts(name).join(".")).collect();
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

    async fn grant(
        &mut self,
        privileges: &Privileges,
        objects: Option<&GrantObjects>,
        grantees: &[ast::Grantee],
        is_grant: bool,
    ) -> Result<()> {
        let name = |grantee: &ast::Grantee| match (&grantee.grantee_type, &grantee.name) {
            (GranteesType::Public, _) => Ok(None),
            (_, Some(GranteeName::ObjectName(name))) => {
                Ok(Some(self.role_name(parts(name).join("."))).filter(|name| name != "public"))
            }
            _ => Err(SqlError::unsupported(format!("the grantee {grantee}"))),
        };
        let names: Vec<Option<String>> = grantees.iter().map(name).collect::<Result<_>>()?;
        match objects {
            Some(objects) => self.change_privileges(privileges, objects, &names, is_grant).await,
            None => self.change_membership(privileges, names, is_grant).await,
        }
    }

    async fn change_membership(
        &mut self,
        granted: &Privileges,
        members: Vec<Option<String>>,
        is_grant: bool,
    ) -> Result<()> {
        let authority = self.authority();
        let roles = authority.roles();
        let no_object = || SqlError::new(state::SYNTAX_ERROR, "a privilege needs ON and an object");
        let role = |action: &Action| match action {
            Action::Role { role } => match parts(role).join(".") {
                role if roles.roles.contains_key(&role) => Ok(role),
                role if roles.has(&role) => Err(SqlError::unsupported("membership in a user")),
                role => Err(missing(&role)),
            },
            _ => Err(no_object()),
        };
        let Privileges::Actions(actions) = granted else { return Err(no_object()) };
        let granted: BTreeSet<String> = actions.iter().map(role).collect::<Result<_>>()?;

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

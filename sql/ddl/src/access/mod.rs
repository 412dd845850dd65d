//! Statements about roles, privileges and policies, and the authorization of all schema changes.

mod authorize;
mod defaults;
mod editor;
mod grants;
mod large_objects;
mod memberships;
mod owners;
mod policies;
mod roles;
mod settle;
mod targets;

pub use authorize::authorize;
pub use editor::{Editor, needs_catalog, role_name};
pub use targets::{Requested, targets};

use super::Schema;
use futures_util::future::BoxFuture;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::Access;

const INVALID_GRANT_OPERATION: &str = "0LP01";

impl Schema<'_> {
    pub fn editor(&mut self) -> Editor<'_> {
        Editor {
            database: self.database,
            environment: self.environment,
            catalog: &mut self.catalog,
            changed: &mut self.changed,
            notices: &mut self.notices,
            has_catalog: true,
        }
    }

    /// Runs a statement about roles or privileges.
    pub fn access_statement<'f>(&'f mut self, statement: &'f Access) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            match statement {
                Access::DropOwned { roles, cascade } => self.drop_owned(roles, *cascade).await,
                _ => self.editor().run(statement).await,
            }
        })
    }
}

impl Editor<'_> {
    pub fn run<'f>(&'f mut self, statement: &'f Access) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            match statement {
                Access::CreateRole { name, options } => self.create_role(name, options).await,
                Access::AlterRole { name, options } => self.alter_role(name, options).await,
                Access::RenameRole { name, to } => self.rename_role(&name.name, &to.name).await,
                Access::AlterRoleSetting { role, database, change } => {
                    self.alter_setting(role.as_ref(), database.as_ref(), change).await
                }
                Access::DropRoles { names, if_exists } => self.drop_roles(names, *if_exists).await,
                Access::Membership { is_grant, roles, members, admin_option, granted_by } => {
                    // As in PostgreSQL 15, a superuser may name any grantor, and no right depends on it.
                    match granted_by.as_ref().filter(|_| self.rights().owns_everything) {
                        Some(grantor) => _ = self.entry(&grantor.name)?,
                        None => self.check_grantor(granted_by.as_ref())?,
                    }
                    self.change_memberships(roles, members, *is_grant, *admin_option).await
                }
                Access::Privileges { grant, objects } => self.change_privileges(grant, objects).await,
                Access::DefaultPrivileges { roles, schemas, kind, grant } => {
                    self.change_defaults(roles, schemas, *kind, grant).await
                }
                Access::LargeObjects { .. } => {
                    Err(SqlError::internal("the session grants privileges on large objects"))
                }
                Access::ReassignOwned { roles, to } => self.reassign_owned(roles, to).await,
                Access::DropOwned { .. } => Err(needs_catalog()),
            }
        })
    }
}

//! Statements about the owners, privileges and comments of large objects. Only a comment is a schema change.

use super::objects::{
    Requirement, lock_large_object, open_storage, put_large_object_comment, remove_large_object, stored_role,
};
use crate::Session;
use crate::schema::ddl::open_schema;
use bytes::Bytes;
use trandb_sql_catalog::definitions::{Catalog, LargeObjectStore, PUBLIC_ROLE, Privileges, RoleId};
use trandb_sql_catalog::large_objects::{LargeObject, with_current_roles};
use trandb_sql_catalog::privileges::Directory;
use trandb_sql_ddl::access::role_name;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Access, Ident, LargeObjectChange};

/// The first of these roles that owns an object, or is in its access control list.
fn referenced_role(object: &LargeObject, roles: &[RoleId], directory: &Directory) -> Option<RoleId> {
    let listed = object.access.items().flat_map(|item| [item.grantee, item.grantor]);
    listed
        .chain([object.access.owner])
        .map(|role| directory.current_id(role))
        .find(|role| roles.contains(role))
}

pub(crate) async fn change_large_object(
    session: &mut Session,
    id: u32,
    change: &LargeObjectChange,
) -> Result<()> {
    let needs = match change {
        LargeObjectChange::Privileges(_) => Requirement::Privileges(Privileges::NONE),
        _ => Requirement::Ownership,
    };
    let (store, mut object) = lock_large_object(session, id, needs).await?;

    // The catalog changes first. The editor below works on a copy that is discarded.
    let mut grantees = Vec::new();
    match change {
        LargeObjectChange::Comment(text) => {
            let text = text.as_deref().filter(|text| !text.is_empty());
            put_large_object_comment(session, id, text).await?;
            object.has_comment = text.is_some();
        }
        LargeObjectChange::Owner(owner) => match stored_role(session, &owner.name).await {
            // The editor decides whether a dump may name an unknown role.
            Err(error) if error.state() != state::UNDEFINED_OBJECT => return Err(error),
            _ => {}
        },
        LargeObjectChange::Privileges(grant) => {
            for Ident { name, .. } in &grant.grantees {
                grantees.push(if name == "public" {
                    PUBLIC_ROLE
                } else {
                    stored_role(session, name).await?
                });
            }
        }
    }

    let (shared, environment) = (session.shared.clone(), session.current_environment());
    let mut schema = open_schema(session, &shared, &environment, Catalog::clone(&environment.catalog))?;
    object.access = with_current_roles(object.access, &environment.directory());
    match change {
        LargeObjectChange::Comment(_) => {}
        LargeObjectChange::Owner(owner) => {
            object.access.set_owner(schema.editor().new_owner(&owner.name).await?);
        }
        LargeObjectChange::Privileges(grant) => {
            schema.editor().grant_on_large_object(&mut object, grant, &grantees)?
        }
    }
    for warning in std::mem::take(&mut schema.notices) {
        session.notices.push(("WARNING", warning.trim_start_matches("WARNING: ").to_owned()));
    }
    open_storage(session.transaction(), &store).put(&object).await
}

/// Applies `DROP ROLE`, `DROP OWNED` or `REASSIGN OWNED` to large objects, after its catalog change has been authorized.
pub(crate) async fn release_large_objects(
    session: &mut Session,
    statement: &Access,
    before: &Catalog,
) -> Result<()> {
    let (names, stores): (_, Vec<LargeObjectStore>) = match statement {
        Access::DropRoles { names, .. } => (names, before.all_large_objects().cloned().collect()),
        Access::DropOwned { roles, .. } | Access::ReassignOwned { roles, .. } => {
            (roles, Vec::from_iter(before.large_objects().cloned()))
        }
        _ => return Ok(()),
    };
    let authority = session.authority();
    let directory = authority.directory(before);
    // The bootstrap role passes to another superuser, with its objects.
    let roles: Vec<RoleId> = names
        .iter()
        .filter_map(|role| directory.named(role_name(&role.name, &authority)).ok()?.record)
        .collect();

    for store in &stores {
        let mut next = (!roles.is_empty()).then(Bytes::new);
        while let Some(start) = next {
            session.check_cancelled()?;
            let objects;
            (objects, next) = open_storage(session.transaction(), store).list(start).await?;
            for object in objects {
                let Some(role) = referenced_role(&object, &roles, &directory) else { continue };
                if let Access::DropRoles { .. } = statement {
                    return Err(still_referenced(&object, role, &directory));
                }
                release_large_object(session, store, object.id, &roles, statement).await?;
            }
        }
    }
    Ok(())
}

async fn release_large_object(
    session: &mut Session,
    store: &LargeObjectStore,
    id: u32,
    roles: &[RoleId],
    statement: &Access,
) -> Result<()> {
    let Some(mut object) = open_storage(session.transaction(), store).lock(id).await? else { return Ok(()) };
    let (shared, environment) = (session.shared.clone(), session.current_environment());
    object.access = with_current_roles(object.access, &environment.directory());
    match (statement, roles.contains(&object.access.owner)) {
        (Access::ReassignOwned { to, .. }, true) => {
            object.access.set_owner(stored_role(session, &to.name).await?)
        }
        (Access::ReassignOwned { .. }, false) => return Ok(()),
        (_, true) => return remove_large_object(session, store, &object).await,
        (_, false) => {
            let mut schema =
                open_schema(session, &shared, &environment, Catalog::clone(&environment.catalog))?;
            schema.editor().revoke_from(&mut object.access, roles);
        }
    }
    open_storage(session.transaction(), store).put(&object).await
}

fn still_referenced(object: &LargeObject, role: RoleId, directory: &Directory) -> SqlError {
    let reference = if object.access.owner == role { "owner of" } else { "privileges for" };
    let message =
        format!("role \"{}\" cannot be dropped because some objects depend on it", directory.name(role));
    SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message)
        .detail(format!("{reference} large object {}", object.id))
}

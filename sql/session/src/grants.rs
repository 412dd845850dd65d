//! `GRANT` and `REVOKE` below cluster version 6, which stores privileges with the cluster's users.

use super::Session;
use trandb_sql_catalog::catalog::{AclKind, Catalog, Object, merge_acl};
use trandb_sql_catalog::privileges::{
    Acl, AclChange, Grantee, Privileges, RoleChange, Roles, key_value, missing_role,
};
use trandb_sql_ddl::access::{Requested, cluster_change, role_name, targets};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Grant, GrantKind, GrantObjects, Ident};

/// The grantees that a name stands for. A user shares its name with the role that holds its grants of cluster version 1.
fn grantees_named(name: Option<&str>, roles: &Roles) -> Result<Vec<Grantee>> {
    let Some(name) = name else { return Ok(vec![Grantee::Public]) };
    let (user, role) = (Grantee::User(name.to_owned()), Grantee::Role(name.to_owned()));
    match roles.users.get(name) {
        Some(known) if known.roles.contains(name) => Ok(vec![user, role]),
        Some(_) => Ok(vec![user]),
        None if roles.has(name) => Ok(vec![role]),
        None => Err(missing_role(name)),
    }
}

/// The relations that a statement names, each with its privileges. On other objects, only what every user has can be granted.
fn named_privileges(grant: &Grant, objects: &GrantObjects, environment: &Environment) -> Result<Acl> {
    let mut acl = Acl::new();
    for (id, kind) in targets(grant, objects, environment)? {
        let Requested { whole, columns, .. } = Requested::of(grant, objects.kind, kind)?;
        let is_temporary = environment.catalog.object(id).is_some_and(Object::is_temporary);
        let is_plain =
            columns.is_empty() && !grant.grant_option && grant.granted_by.is_none() && !is_temporary;
        match kind {
            AclKind::Relation | AclKind::Sequence if is_plain => {
                acl.insert(id, whole & kind.privileges());
            }
            _ if is_plain && grant.is_grant && !whole.contains(Privileges::CREATE) => {}
            _ => return Err(key_value::needs_upgrade("this privilege")),
        }
    }
    Ok(acl)
}

impl Session {
    pub(super) async fn change_privileges(&mut self, grant: &Grant, objects: &GrantObjects) -> Result<()> {
        // Read before the catalog: an object that has privileges here and is missing there has been dropped.
        let authority = self.authority();
        let (roles, is_grant) = (authority.roles(), grant.is_grant);
        let catalog = self.catalog(true).await?;
        if !authority.rights(&catalog).manages_roles {
            return Err(authority.refusal("must be superuser to change privileges"));
        }

        let name =
            |role: &Ident| (role.name != "public").then(|| role_name(&role.name, &authority).to_owned());
        let names: &Vec<Option<String>> = &grant.grantees.iter().map(name).collect();
        let grantees: Vec<Vec<Grantee>> =
            names.iter().map(|name| grantees_named(name.as_deref(), roles)).collect::<Result<_>>()?;
        let mut named = named_privileges(grant, objects, &self.environment(catalog.clone()))?;
        if named.is_empty() {
            return Ok(());
        }
        if !roles.supports_acls {
            if objects.kind == GrantKind::AllTablesInSchemas {
                named.retain(|id, _| catalog.table(*id).is_some());
            }
            if grant.privileges.iter().any(|privilege| privilege.keyword == "ALL") {
                named.values_mut().for_each(|all| *all = *all & (Privileges::DML | Privileges::USAGE));
            }
            return self.change_key_value_grants(&named, names, is_grant, roles, &catalog).await;
        }

        let mut changes: Vec<AclChange> = Vec::new();
        for (place, grantee) in grantees.into_iter().flat_map(|same| same.into_iter().enumerate()) {
            if changes.iter().any(|change| change.grantee == grantee) {
                continue;
            }
            let mut change = cluster_change(grantee, roles, &catalog);
            if !is_grant {
                merge_acl(&mut change.revoke, &named);
            } else if place == 0 {
                merge_acl(&mut change.grant, &named);
            }
            changes.push(change);
        }
        self.shared.database.change_role(RoleChange::Acls(changes)).await
    }

    /// Stores privileges as cluster version 1 does. Those of a user go to a role of the same name.
    async fn change_key_value_grants(
        &mut self,
        named: &Acl,
        names: &[Option<String>],
        is_grant: bool,
        roles: &Roles,
        catalog: &Catalog,
    ) -> Result<()> {
        let mut changes = Vec::new();
        for name in names {
            let name = name.clone().ok_or_else(|| key_value::needs_upgrade("a privilege of PUBLIC"))?;
            let was = roles.roles.get(&name).cloned().unwrap_or_default();
            let outsider = roles.users.get(&name).filter(|user| !user.roles.contains(&name));
            match outsider {
                Some(_) if !is_grant => continue,
                Some(_) if !was.is_empty() => {
                    let message = format!("user \"{name}\" is not a member of the role of the same name");
                    let hint = format!("The role has rights of its own. Run `trandb role drop {name}`.");
                    return Err(SqlError::new(state::DUPLICATE_OBJECT, message).hint(hint));
                }
                _ => {}
            }

            let held = key_value::acl_of(&was);
            let mut grants = key_value::without(&was, |id| named.contains_key(&id));
            for (id, privileges) in named {
                let before = held.get(id).copied().unwrap_or_default();
                let after = if is_grant { before | *privileges } else { before - *privileges };
                if let Some(object) = catalog.object(*id) {
                    grants.push(key_value::encode(object, after)?);
                }
            }
            grants.retain(|grant| !grant.rights.is_empty());

            changes.push(RoleChange::PutRole { name: name.clone(), grants, was });
            if outsider.is_some() {
                changes.push(RoleChange::Membership { user: name.clone(), role: name, is_member: true });
            }
        }

        for change in changes {
            self.shared.database.change_role(change).await?;
        }
        Ok(())
    }
}

//! `GRANT` and `REVOKE` of privileges on objects.

use super::Session;
use super::roles::missing;
use crate::bind::{dotted, object_name};
use crate::catalog::{Catalog, Object, ObjectId};
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{GrantKind, GrantObjects, QualifiedName};
use crate::privileges::{Acl, AclChange, Grantee, Privileges, RoleChange, Roles, key_value, merge};

/// The state for a privilege that the object's kind does not have.
const INVALID_GRANT_OPERATION: &str = "0LP01";

/// The privileges that a statement lists; none: `ALL`.
fn listed(privileges: Option<&[String]>) -> Result<Option<Privileges>> {
    let Some(actions) = privileges else { return Ok(None) };
    let mut all = Privileges::NONE;
    for action in actions {
        all |= Privileges::named(action)
            .ok_or_else(|| SqlError::unsupported(format!("the privilege {action}")))?;
    }
    Ok(Some(all))
}

fn invalid(privileges: Privileges, kind: &str) -> Result<()> {
    match privileges.keywords().next() {
        Some(name) => {
            Err(SqlError::new(INVALID_GRANT_OPERATION, format!("invalid privilege type {name} for {kind}")))
        }
        None => Ok(()),
    }
}

fn schema_named(name: &QualifiedName, catalog: &Catalog) -> Result<ObjectId> {
    let name = dotted(name);
    catalog
        .schema(&name)
        .ok_or_else(|| SqlError::new(state::INVALID_SCHEMA_NAME, format!("schema \"{name}\" does not exist")))
}

/// Accepts a `GRANT` on schemas or databases if every user has these privileges already.
fn check_universal(privileges: Option<&[String]>, objects: &GrantObjects, catalog: &Catalog) -> Result<()> {
    let are_among = |known: &[&str]| {
        privileges.is_some_and(|listed| listed.iter().all(|privilege| known.contains(&privilege.as_str())))
    };
    let names = &objects.names;
    match objects.kind {
        GrantKind::Schemas if are_among(&["USAGE"]) => {
            names.iter().try_for_each(|name| schema_named(name, catalog).map(drop))
        }
        GrantKind::Databases if are_among(&["CONNECT", "TEMPORARY", "TEMP"]) => {
            let databases = catalog.databases();
            let exists = |name: &String| {
                [crate::DATABASE, "postgres"].contains(&name.as_str())
                    || databases.iter().any(|(_, known)| known == name)
            };
            match names.iter().map(dotted).find(|name| !exists(name)) {
                Some(name) => {
                    let message = format!("database \"{name}\" does not exist");
                    Err(SqlError::new(state::INVALID_CATALOG_NAME, message))
                }
                None => Ok(()),
            }
        }
        kind => {
            let listed = privileges.map_or_else(|| "ALL".to_owned(), |listed| listed.join(", "));
            Err(SqlError::unsupported(format!(
                "GRANT {listed} ON {}",
                if kind == GrantKind::Schemas { "SCHEMA" } else { "DATABASE" }
            )))
        }
    }
}

/// The grantees that a name stands for. A user shares its name with the role that holds its grants of cluster version 1.
fn grantees_named(name: Option<&str>, roles: &Roles) -> Result<Vec<Grantee>> {
    let Some(name) = name else { return Ok(vec![Grantee::Public]) };
    let (user, role) = (Grantee::User(name.to_owned()), Grantee::Role(name.to_owned()));
    match roles.users.get(name) {
        Some(known) if known.roles.contains(name) => Ok(vec![user, role]),
        Some(_) => Ok(vec![user]),
        None if roles.has(name) => Ok(vec![role]),
        None => Err(missing(name)),
    }
}

/// A change that converts a grantee's key-value grants, and removes its entries for dropped objects.
fn cleanup(grantee: Grantee, roles: &Roles, catalog: &Catalog) -> AclChange {
    let mut revoke = roles.acls.get(&grantee).cloned().unwrap_or_default();
    revoke.retain(|id, _| catalog.object(*id).is_none());

    let was = match &grantee {
        Grantee::Role(name) => roles.roles.get(name).cloned().unwrap_or_default(),
        Grantee::User(_) | Grantee::Public => Vec::new(),
    };
    let (grant, remaining) = key_value::convert(&was, catalog);
    AclChange { grantee, grant, revoke, converted: (remaining != was).then_some((was, remaining)) }
}

impl Session {
    /// Grants or revokes privileges. A grantee without a name is `PUBLIC`.
    pub(super) async fn change_privileges(
        &mut self,
        privileges: Option<&[String]>,
        objects: &GrantObjects,
        names: &[Option<String>],
        is_grant: bool,
    ) -> Result<()> {
        // Read before the catalog: an object that has privileges here and is missing there has been dropped.
        let authority = self.authority();
        let roles = authority.roles();
        let catalog = self.catalog(true).await?;
        let grantees: Vec<Vec<Grantee>> =
            names.iter().map(|name| grantees_named(name.as_deref(), roles)).collect::<Result<_>>()?;

        if is_grant && matches!(objects.kind, GrantKind::Schemas | GrantKind::Databases) {
            return check_universal(privileges, objects, &catalog);
        }
        let mut named = self.named_privileges(privileges, objects, &catalog)?;
        if !roles.supports_acls {
            if objects.kind == GrantKind::AllTablesInSchemas {
                named.retain(|id, _| catalog.table(*id).is_some());
            }
            if privileges.is_none() {
                named.values_mut().for_each(|all| *all = *all & (Privileges::DML | Privileges::USAGE));
            }
            return self.change_key_value_grants(&named, names, is_grant, roles, &catalog).await;
        }

        let mut changes: Vec<AclChange> = Vec::new();
        for (place, grantee) in grantees.into_iter().flat_map(|same| same.into_iter().enumerate()) {
            if changes.iter().any(|change| change.grantee == grantee) {
                continue;
            }
            let mut change = cleanup(grantee, roles, &catalog);
            if !is_grant {
                merge(&mut change.revoke, &named);
            } else if place == 0 {
                merge(&mut change.grant, &named);
            }
            changes.push(change);
        }
        self.shared.database.change_role(RoleChange::Acls(changes)).await
    }

    /// The objects that a statement names, each with the listed privileges that apply to it.
    fn named_privileges(
        &mut self,
        privileges: Option<&[String]>,
        on: &GrantObjects,
        catalog: &Catalog,
    ) -> Result<Acl> {
        let wants_sequences = matches!(on.kind, GrantKind::Sequences | GrantKind::AllSequencesInSchemas);
        let is_sequence = |object: &Object| matches!(object, Object::Sequence(_));
        if wants_sequences && let Some(listed) = listed(privileges)? {
            invalid(listed - Privileges::OF_SEQUENCE, "sequence")?;
        }

        let mut objects = Vec::new();
        match on.kind {
            GrantKind::Tables | GrantKind::Sequences => {
                for name in &on.names {
                    let name = object_name(name)?;
                    let id = catalog.relation(&name, &self.settings.known().path)?.id();
                    let object = catalog.object(id).filter(|object| !object.is_temporary());
                    let object = object.ok_or_else(|| {
                        SqlError::unsupported("a privilege on a system catalog or a temporary relation")
                    })?;
                    if wants_sequences && !is_sequence(object) {
                        let message = format!("\"{}\" is not a sequence", name.name);
                        return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
                    }
                    objects.push(object);
                }
            }
            GrantKind::AllTablesInSchemas | GrantKind::AllSequencesInSchemas => {
                for schema in &on.names {
                    let schema = schema_named(schema, catalog)?;
                    objects.extend(catalog.objects().filter(|object| {
                        object.schema() == schema
                            && !object.is_temporary()
                            && !Privileges::of(object).is_empty()
                            && is_sequence(object) == wants_sequences
                    }));
                }
            }
            GrantKind::Schemas | GrantKind::Databases => {
                return Err(SqlError::unsupported("changing privileges on a schema or a database"));
            }
        }

        let Some(listed) = listed(privileges)? else {
            return Ok(objects.into_iter().map(|object| (object.id(), Privileges::of(object))).collect());
        };
        let mut acl = Acl::new();
        for object in objects {
            if !is_sequence(object) {
                invalid(listed - Privileges::OF_TABLE, "table")?;
            } else if !Privileges::OF_SEQUENCE.contains(listed) {
                let message = "a sequence only supports USAGE, SELECT, and UPDATE privileges";
                self.notices.push(("WARNING", message.to_owned()));
            }
            acl.insert(object.id(), listed & Privileges::of(object));
        }
        Ok(acl)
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
            if let Some(user) = outsider {
                let roles = Some(user.roles.iter().cloned().chain([name.clone()]).collect());
                changes.push(RoleChange::PutUser { name, password: None, roles, connections: None });
            }
        }

        for change in changes {
            self.shared.database.change_role(change).await?;
        }
        Ok(())
    }
}

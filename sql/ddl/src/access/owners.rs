//! `OWNER TO`, `REASSIGN OWNED`, `DROP OWNED`, and the references to a role that is dropped.

use super::Editor;
use super::grants::AclEdit;
use crate::Schema;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    AccessData, AccessRecord, AclItem, AclKind, BOOTSTRAP_ROLE, Object, ObjectAccess, ObjectId, PUBLIC,
    RoleId,
};
use trandb_sql_catalog::privileges::{Privileges, Rights};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Grant, Ident};

impl Schema<'_> {
    /// Gives an object, with the sequences that it owns, to another role.
    pub(crate) async fn change_owner(&mut self, id: ObjectId, owner: &Ident) -> Result<()> {
        self.environment.authority.require_owner(id, &self.environment.catalog)?;
        let mut editor = self.editor();
        let owner = editor.new_owner(&owner.name).await?;
        if owner == editor.access(id).owner {
            return Ok(());
        }
        if let Some(sequence) = editor.catalog.sequence(id).filter(|sequence| sequence.owner.is_some()) {
            let error = SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                format!("cannot change owner of sequence \"{}\"", sequence.name),
            );
            return Err(error.detail("The sequence is linked to a table."));
        }
        editor.set_owner(id, owner)
    }

    pub(super) async fn drop_owned(&mut self, roles: &[Ident], cascade: bool) -> Result<()> {
        let mut editor = self.editor();
        let roles = editor.own_roles(roles)?;
        let is_database =
            |object: &Object| matches!(object, Object::Schema(schema) if schema.name == "public");
        let owned = editor.owned_by(&roles).into_iter().filter_map(|id| editor.catalog.object(id));
        let (schemas, owned): (Vec<_>, _) = owned
            .filter(|object| !is_database(object))
            .cloned()
            .partition(|object| matches!(object, Object::Schema(_)));

        editor.revoke_all(&roles).await?;
        editor.reassign_statistics(&roles, None);
        self.drop_publications(|publication| roles.contains(&publication.owner))?;
        self.remove_from_policies(&roles);
        self.drop_together(owned, cascade).await?;
        for schema in schemas {
            self.drop_owned_schema(&schema, cascade).await?;
        }
        self.editor().remove_orphans();
        Ok(())
    }

    /// The objects that are still in it belong to other roles.
    async fn drop_owned_schema(&mut self, schema: &Object, cascade: bool) -> Result<()> {
        let id = schema.id();
        let contents: Vec<_> =
            self.catalog.in_schema(id).filter(|object| object.id() != id).cloned().collect();
        for object in &contents {
            self.note_cascade(&schema.description(), &object.description(), cascade)?;
        }
        self.drop_together(contents, true).await?;
        self.drop_statistics_in(id, cascade).await?;
        self.check_extensions_in(id)?;
        self.remove(id);
        Ok(())
    }
}

impl Editor<'_> {
    pub(super) fn require_member(&self, role: &str) -> Result<()> {
        let (entry, rights) = (self.entry(role)?, self.environment.authority.rights(self.catalog));
        self.require(
            rights.owns_everything || rights.is_member(entry.id),
            &format!("must be member of role \"{}\"", entry.role.name),
        )
    }

    /// The key of a database that the current user owns.
    pub(crate) fn owned_database(&self, name: &str) -> Result<ObjectId> {
        let key = self.catalog.find_database(name)?;
        self.require(
            self.rights().inherits(self.database_access(key).access.owner),
            &format!("must be owner of database {name}"),
        )?;
        Ok(key)
    }

    /// Resolves the role that is to own something.
    pub async fn new_owner(&mut self, name: &str) -> Result<RoleId> {
        match self.entry(name) {
            Ok(_) => {
                self.require_member(name)?;
                self.stored_id(name).await
            }
            // The initial superuser of any PostgreSQL installation.
            Err(_) if name == "postgres" && self.rights().owns_everything => Ok(BOOTSTRAP_ROLE),
            Err(error) => Err(error),
        }
    }

    /// Only a superuser may do more by this than by dropping the object and creating it as the new owner.
    fn set_owner(&mut self, id: ObjectId, owner: RoleId) -> Result<()> {
        let authority = &self.environment.authority;
        match self.catalog.object(id) {
            _ if self.rights().owns_everything => {}
            None | Some(Object::Schema(_)) => {
                authority.require_on_database(Privileges::CREATE, self.catalog)?
            }
            Some(object) => {
                let held = Rights::of(owner, &self.directory()).on(object.schema(), self.catalog);
                if !object.is_temporary() && !held.contains(Privileges::CREATE) {
                    return Err(authority.denied(object.schema(), self.catalog));
                }
            }
        }

        for id in self.catalog.sequences_of(id).map(|sequence| sequence.id).chain([id]).collect::<Vec<_>>() {
            let mut access = self.access(id);
            access.set_owner(owner);
            self.put_access(id, access);
        }
        Ok(())
    }

    fn own_roles(&self, roles: &[Ident]) -> Result<Vec<RoleId>> {
        let resolve = |role: &Ident| {
            let entry = self.entry(&role.name)?;
            self.require(
                self.rights().inherits(entry.id),
                &format!("permission denied for the objects of role \"{}\"", entry.role.name),
            )?;
            if entry.id == BOOTSTRAP_ROLE || entry.is_predefined() {
                let message = format!(
                    "the objects of role \"{}\" are required by the database system",
                    entry.role.name
                );
                return Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message));
            }
            Ok(entry.id)
        };
        roles.iter().map(resolve).collect()
    }

    /// The objects of the current database.
    fn object_ids(&self) -> Vec<ObjectId> {
        let objects = self.catalog.objects().filter(|object| !matches!(object, Object::Access(_)));
        objects.map(Object::id).chain(self.catalog.database.is_none().then_some(PUBLIC)).collect()
    }

    fn database_keys(&self) -> Vec<ObjectId> {
        self.catalog.databases().into_iter().map(|(key, _)| key).chain([PUBLIC]).collect()
    }

    fn owned_by(&self, roles: &[RoleId]) -> Vec<ObjectId> {
        self.object_ids().into_iter().filter(|id| roles.contains(&self.access(*id).owner)).collect()
    }

    pub(super) async fn reassign_owned(&mut self, roles: &[Ident], to: &Ident) -> Result<()> {
        let roles = self.own_roles(roles)?;
        self.require(
            self.rights().inherits(self.entry(&to.name)?.id),
            "permission denied to reassign objects",
        )?;
        let owner = self.stored_id(&to.name).await?;
        for key in self.database_keys() {
            self.reassign_subscriptions(key, &roles, owner)?;
            let mut database = self.database_access(key);
            if roles.contains(&database.access.owner) {
                self.require(
                    self.rights().creates_databases,
                    "permission denied to change owner of database",
                )?;
                database.access.set_owner(owner);
                self.put_database(key, database);
            }
        }
        self.reassign_statistics(&roles, Some(owner));
        self.reassign_publications(&roles, owner)?;
        self.owned_by(&roles).into_iter().try_for_each(|id| self.set_owner(id, owner))
    }

    /// Gives the statistics objects of some roles to another one, or drops them.
    fn reassign_statistics(&mut self, roles: &[RoleId], to: Option<RoleId>) {
        let owned = self.catalog.statistics_objects().filter(|(_, object)| roles.contains(&object.owner));
        for mut table in owned.map(|(table, _)| table.clone()).collect::<Vec<_>>() {
            match to {
                Some(to) => table
                    .statistics_objects
                    .iter_mut()
                    .filter(|object| roles.contains(&object.owner))
                    .for_each(|object| object.owner = to),
                None => table.remove_statistics_objects(|object| roles.contains(&object.owner)),
            }
            table.prune_dependencies();
            self.put(Object::Table(Arc::new(table)));
        }
    }

    /// Revokes the privileges of some roles that the current user has granted, or could have.
    pub fn revoke_from(&self, access: &mut ObjectAccess, roles: &[RoleId]) {
        let (rights, owner) = (self.rights(), access.owner);
        let edit = AclEdit { grant: &Grant::default(), owner, directory: &self.directory(), outer: &[] };
        for items in access.lists_mut() {
            let is_meant = |item: &&AclItem| {
                roles.contains(&item.grantee) && item.grantee != owner && rights.inherits(item.grantor)
            };
            let meant = items.iter().filter(is_meant).copied().collect();
            edit.revoke(items, meant);
        }
    }

    async fn revoke_all(&mut self, roles: &[RoleId]) -> Result<()> {
        for id in self.object_ids() {
            let mut access = self.access(id);
            self.revoke_from(&mut access, roles);
            self.put_access(id, access);
        }
        for key in self.database_keys() {
            let mut database = self.database_access(key);
            self.revoke_from(&mut database.access, roles);
            if key == self.current_database()? {
                database.default_acls.retain_mut(|default| {
                    default.acl.retain(|item| !roles.contains(&item.grantee));
                    !roles.contains(&default.role) && default.has_effect()
                });
            }
            self.put_database(key, database);
        }

        let own = self.object_ids().into_iter().filter(|id| self.rights().owns(*id, self.catalog));
        let revoked = own.map(|id| (id, Privileges::OF_TABLE | Privileges::OF_SEQUENCE)).collect();
        self.revoke_in_cluster(roles, &revoked).await
    }

    /// Describes a record's reference to a role. Privileges that are dropped with their grantee do not count.
    fn reference_to(&self, role: RoleId, record: &Object) -> Option<String> {
        let blocks = |access: &ObjectAccess, dropped: Privileges| {
            let is_kept = |item: &AclItem| {
                item.grantor == role
                    || item.grantee == role && !(dropped - item.grantable).contains(item.privileges)
            };
            let on_columns = access.columns.values().flatten().any(|item| item.grantee == role);
            (access.owner == role)
                .then_some("owner of")
                .or((on_columns || access.items().any(is_kept)).then_some("privileges for"))
        };
        match record {
            Object::Table(table) => {
                if let Some(object) = table.statistics_objects.iter().find(|object| object.owner == role) {
                    return Some(format!("owner of statistics object {}", object.name));
                }
                let policy = table.security.policies.iter().find(|policy| policy.roles.contains(&role))?;
                Some(format!("target of policy {} on table {}", policy.name, table.name))
            }
            Object::Access(record) => match (&record.data, self.catalog.object(record.subject())) {
                (AccessData::Object(_), None) if record.subject() != PUBLIC => None,
                (AccessData::Object(access), None | Some(Object::Schema(_))) => {
                    Some(format!("{} a schema", blocks(access, Privileges::USAGE)?))
                }
                (AccessData::Object(access), Some(object)) => {
                    let kind = AclKind::of(object)
                        .filter(|kind| matches!(kind, AclKind::Relation | AclKind::Sequence));
                    Some(format!(
                        "{} {}",
                        blocks(access, kind.map(AclKind::privileges).unwrap_or_default())?,
                        object.description()
                    ))
                }
                (AccessData::Database(database), _) => {
                    if let Some(publication) = database.publications.iter().find(|it| it.owner == role) {
                        return Some(format!("owner of publication {}", publication.name));
                    }
                    let mut defaults = database.default_acls.iter();
                    if defaults.any(|default| {
                        default.role == role || default.acl.iter().any(|item| item.grantee == role)
                    }) {
                        return Some("default privileges".to_owned());
                    }
                    if let Some(owned) = database.subscriptions.iter().find(|own| own.owner == role) {
                        return Some(format!("owner of subscription {}", owned.name));
                    }
                    Some(format!(
                        "{} a database",
                        blocks(&database.access, Privileges::CONNECT | Privileges::TEMPORARY)?
                    ))
                }
                _ => None,
            },
            _ => None,
        }
    }

    pub(super) fn check_unreferenced(&self, role: RoleId, name: &str) -> Result<()> {
        self.catalog.records().find_map(|record| self.reference_to(role, record)).map_or(
            Ok(()),
            |reference| {
                let message = format!("role \"{name}\" cannot be dropped because some objects depend on it");
                Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message).detail(reference))
            },
        )
    }

    /// Removes a role's record, and its privileges, members and settings in all databases.
    pub(super) fn forget_role(&mut self, role: RoleId) {
        self.remove(role);
        let forget = |access: &mut ObjectAccess| {
            access.lists_mut().for_each(|items| items.retain(|item| item.grantee != role))
        };
        let without = |record: &Object| {
            let Object::Access(old) = record else { return None };
            let mut new = AccessRecord::clone(old);
            match &mut new.data {
                AccessData::Object(access) => forget(access),
                AccessData::Database(database) => {
                    forget(&mut database.access);
                    database.settings.remove(&role);
                }
                AccessData::LargeObjects(_) => {}
                AccessData::Role(member) => {
                    member.member_of.remove(&role);
                    member.administers.remove(&role);
                }
                AccessData::TableLocks(_) | AccessData::Pending(_) => {}
            }
            (new != **old).then(|| Object::Access(Arc::new(new)))
        };
        for record in self.catalog.records().filter_map(without).collect::<Vec<_>>() {
            self.put(record);
        }
    }
}

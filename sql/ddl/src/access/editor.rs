//! Writes access records into a transaction's catalog.

use crate::OidAllocator;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    AccessData, AccessRecord, BOOTSTRAP_ROLE, Catalog, DatabaseAccess, Object, ObjectAccess, ObjectId,
    PUBLIC_ROLE, Role, RoleId,
};
use trandb_sql_catalog::privileges::{
    Acl, AclChange, Authority, Directory, Entry, Grantee, Privileges, Rights, RoleChange,
};
use trandb_sql_exec::kv::Database;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Ident;

/// Resolves `CURRENT_USER` and its relatives.
pub fn role_name<'a>(name: &'a str, authority: &'a Authority) -> &'a str {
    match name {
        "current_user" | "current_role" => authority.user(),
        "session_user" => authority.session_user(),
        name => name,
    }
}

/// The error for a statement that would write a record although [`Editor::has_catalog`] is false.
pub fn needs_catalog() -> SqlError {
    SqlError::unsupported("combining these options with the session's own password or the first user's")
        .hint("Use two statements. The first user must be an administrator.")
}

/// The part of a schema change that concerns access. It reads and writes no rows.
pub struct Editor<'a> {
    pub database: &'a dyn Database,
    pub environment: &'a Environment,
    pub catalog: &'a mut Catalog,
    pub changed: &'a mut BTreeSet<ObjectId>,
    pub notices: &'a mut Vec<String>,
    /// False if only the changes to the cluster's users will be kept.
    pub has_catalog: bool,
}

impl Editor<'_> {
    /// With the statement's changes so far.
    pub fn directory(&self) -> Arc<Directory> {
        self.environment.authority.directory(self.catalog)
    }

    /// Of the current user, before the statement.
    pub fn rights(&self) -> Arc<Rights> {
        self.environment.authority.rights(&self.environment.catalog)
    }

    pub fn require(&self, is_allowed: bool, message: &str) -> Result<()> {
        if is_allowed { Ok(()) } else { Err(self.environment.authority.refusal(message)) }
    }

    pub(crate) fn warn(&mut self, message: &str) {
        self.notices.push(format!("WARNING: {message}"));
    }

    pub(crate) async fn next_id(&self) -> Result<ObjectId> {
        OidAllocator::default().allocate(self.database).await
    }

    pub fn put(&mut self, object: Object) {
        self.changed.insert(object.id());
        self.catalog.put(object);
    }

    pub fn remove(&mut self, id: ObjectId) {
        if self.catalog.object(id).is_some() {
            self.changed.insert(id);
            self.catalog.remove(id);
        }
    }

    pub(crate) fn access(&self, object: ObjectId) -> ObjectAccess {
        let directory = self.directory();
        let mut access = directory.access(object, self.catalog).into_owned();
        access.map_roles(|id| directory.current_id(id));
        access
    }

    pub(crate) fn put_access(&mut self, object: ObjectId, mut access: ObjectAccess) {
        access.columns.retain(|_, items| !items.is_empty());
        if access != self.access(object) {
            let (id, is_temporary) = (
                AccessRecord::id_for_object(object),
                self.catalog.object(object).is_some_and(Object::is_temporary),
            );
            self.put(Object::Access(Arc::new(AccessRecord {
                id,
                is_temporary,
                data: AccessData::Object(access),
            })));
        }
    }

    pub fn database_access(&self, key: ObjectId) -> DatabaseAccess {
        let (directory, mut database) = (self.directory(), self.catalog.database_access(key));
        database.map_roles(|id| directory.current_id(id));
        database
    }

    pub(crate) fn put_database(&mut self, key: ObjectId, mut database: DatabaseAccess) {
        database.settings.retain(|_, settings| !settings.is_empty());
        if database != self.database_access(key) {
            self.put(AccessRecord::object(
                AccessRecord::id_for_database(key),
                AccessData::Database(database),
            ));
        }
    }

    /// Changes the cluster's users when the transaction commits.
    pub(crate) async fn defer(&mut self, change: RoleChange) -> Result<()> {
        let id = self.next_id().await?;
        self.put(AccessRecord::object(id, AccessData::Pending(vec![change])));
        Ok(())
    }

    pub fn entry(&self, name: &str) -> Result<Entry> {
        self.directory().named(role_name(name, &self.environment.authority)).cloned()
    }

    /// The OID of a role's record, which is created if there is none.
    pub(crate) async fn record_of(&mut self, name: &str) -> Result<ObjectId> {
        let (Entry { record, role, .. }, directory) = (self.entry(name)?, self.directory());
        let grantee = match (record, role.name.clone()) {
            (Some(id), _) => return Ok(id),
            _ if !self.has_catalog => return Err(needs_catalog()),
            (_, name) if directory.cluster.users.contains_key(&name) => Grantee::User(name),
            (_, name) if directory.cluster.has(&name) => Grantee::Role(name),
            (_, name) => return Err(SqlError::unsupported(format!("changing the built-in role \"{name}\""))),
        };

        let id = self.next_id().await?;
        let grant = Acl::from([(id, Privileges::ROLE_MARKER)]);
        self.defer(RoleChange::Acls(vec![AclChange { grantee, grant, revoke: Acl::new(), converted: None }]))
            .await?;
        self.put_record(id, role);
        Ok(id)
    }

    /// Stores the record of a role. Another record may still have its name: that of a role which was dropped through another protocol,
    /// or renamed by a commit that then failed, below cluster version 13.
    pub(super) fn put_record(&mut self, id: ObjectId, role: Role) {
        let (directory, mut next) = (self.directory(), Some((id, role)));
        while let Some((id, role)) = next.take() {
            if let Some(stale) =
                self.catalog.named(0, &role.name).map(Object::id).filter(|other| *other != id)
            {
                self.remove(stale);
                next = directory
                    .entry(stale)
                    .filter(|entry| entry.role.name != role.name)
                    .map(|entry| (stale, entry.role.clone()));
            }
            self.put(AccessRecord::object(id, AccessData::Role(role)));
        }
    }

    /// The OID under which a reference to a role is stored.
    pub(crate) async fn stored_id(&mut self, name: &str) -> Result<RoleId> {
        let entry = self.entry(name)?;
        if entry.id == BOOTSTRAP_ROLE || entry.is_predefined() {
            Ok(entry.id)
        } else {
            self.record_of(name).await
        }
    }

    /// The same for roles among which `PUBLIC` may be.
    pub(crate) async fn grantees(&mut self, names: &[Ident]) -> Result<Vec<RoleId>> {
        let mut ids = Vec::new();
        for Ident { name, .. } in names {
            ids.push(if name == "public" { PUBLIC_ROLE } else { self.stored_id(name).await? });
        }
        Ok(ids)
    }

    pub(crate) async fn put_role(&mut self, role: Role) -> Result<()> {
        if role != self.entry(&role.name)?.role {
            let id = self.record_of(&role.name).await?;
            self.put_record(id, role);
        }
        Ok(())
    }

    /// `GRANTED BY` can only name the current user.
    pub(crate) fn check_grantor(&self, grantor: Option<&Ident>) -> Result<()> {
        match grantor {
            Some(grantor) if self.entry(&grantor.name)?.id != self.rights().id => {
                Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, "grantor must be current user"))
            }
            _ => Ok(()),
        }
    }
}

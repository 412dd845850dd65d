//! After a schema change: gives new objects their owner and privileges, and authorizes the difference between the two catalogs.
//!
//! This check denies by default. An existing object may change only if the user owns it, or if it depends on one that may change.

use super::Editor;
use crate::Schema;
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{
    AccessRecord, AclKind, Catalog, Object, ObjectAccess, ObjectId, RoleId, TEMPORARY, Table,
};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{Ddl, DropObjects, ObjectKind};

impl Schema<'_> {
    /// See the [module](self).
    pub fn reconcile_access<'f>(&'f mut self, ddl: &'f Ddl) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            let mut editor = self.editor();
            // Statements about whole databases have authorized themselves.
            let is_about_database = matches!(
                ddl,
                Ddl::CreateDatabase { .. }
                    | Ddl::Drop(DropObjects { kind: ObjectKind::Database, .. })
                    | Ddl::Rename { kind: ObjectKind::Database, .. }
            );
            if !is_about_database {
                editor.adopt_new_objects(ddl).await?;
                if !editor.rights().owns_everything {
                    editor.check_existing(ddl)?;
                    editor
                        .changed_in(editor.catalog)
                        .into_iter()
                        .try_for_each(|object| editor.check_references(object))?;
                }
            }
            editor.remove_orphans();
            Ok(())
        })
    }

    /// After `DROP SCHEMA public` or `CREATE SCHEMA public`, which keep the schema's OID.
    pub(crate) async fn reset_public_schema(&mut self, id: ObjectId) -> Result<()> {
        let is_created = self.environment.catalog.schema("public").is_none();
        let mut editor = self.editor();
        let mut access = ObjectAccess::default();
        if is_created {
            access.owner = editor.stored_id("current_user").await?;
            access.acl = editor.initial_acl(access.owner, id, AclKind::Schema);
        }
        editor.put_access(id, access);
        editor.forget_schema(id);
        Ok(())
    }
}

/// The types that an object's definition declares.
fn declared_types(object: &Object, catalog: &Catalog) -> BTreeSet<ObjectId> {
    let mut ids = catalog.requirements(object);
    ids.retain(|id| matches!(catalog.object(*id), Some(Object::Type(_))));
    let in_expressions = object.dependencies().unwrap_or_default();
    let mut ids: BTreeSet<ObjectId> =
        ids.into_iter().filter(|id| in_expressions.iter().all(|known| known.object != *id)).collect();
    ids.remove(&object.id());
    ids
}

impl Editor<'_> {
    /// The changed objects that a catalog has, without access records.
    fn changed_in<'c>(&self, catalog: &'c Catalog) -> Vec<&'c Object> {
        self.changed
            .iter()
            .filter_map(|id| catalog.object(*id))
            .filter(|object| !matches!(object, Object::Access(_)))
            .collect()
    }

    async fn adopt_new_objects(&mut self, ddl: &Ddl) -> Result<()> {
        let before = &self.environment.catalog;
        let named_owner = match ddl {
            Ddl::CreateSchema { owner: Some(owner), .. } => Some(self.new_owner(&owner.name).await?),
            _ => None,
        };
        let is_new = |object: &&Object| match object {
            Object::Schema(schema) if matches!(ddl, Ddl::CreateSchema { .. }) => {
                before.schema(&schema.name).is_none()
            }
            Object::Schema(_) => false,
            _ => before.object(object.id()).is_none(),
        };
        let new = self.changed_in(self.catalog).into_iter().filter(is_new);
        for object in new.cloned().collect::<Vec<_>>() {
            let owner = match (&object, named_owner) {
                (_, Some(owner)) => owner,
                (Object::Sequence(sequence), _)
                    if let Some((table, _)) =
                        sequence.owner.filter(|(table, _)| before.object(*table).is_some()) =>
                {
                    self.access(table).owner
                }
                _ if object.is_temporary() => self.rights().id,
                _ => self.stored_id("current_user").await?,
            };
            self.adopt(&object, owner);
        }
        Ok(())
    }

    fn adopt(&mut self, object: &Object, owner: RoleId) {
        let acl = AclKind::of(object).and_then(|kind| self.initial_acl(owner, object.schema(), kind));
        self.put_access(object.id(), ObjectAccess { acl, owner, ..self.access(object.id()) });
    }

    fn check_existing(&self, ddl: &Ddl) -> Result<()> {
        let (Environment { authority, catalog: before, .. }, rights) = (self.environment, self.rights());
        let check = |object: &Object| match (ddl, object) {
            (Ddl::Truncate(_), Object::Table(table)) => {
                authority.require(table.id, Privileges::TRUNCATE, before)
            }
            (Ddl::CreateSchema { .. }, Object::Schema(schema)) if before.schema(&schema.name).is_none() => {
                Ok(())
            }
            (Ddl::Statistics(_), Object::Table(_)) => Ok(()),
            // It changes only memberships, which the owner of the publication may remove.
            (Ddl::Publication(_), _) => Ok(()),
            (Ddl::CreateTrigger(_), _) => authority.require(object.id(), Privileges::TRIGGER, before),
            (Ddl::Drop(_) | Ddl::DropFunctions { .. }, _) if rights.owns(object.schema(), before) => Ok(()),
            _ => authority.require_owner(object.id(), before),
        };
        let causes = |object: &Object| match (ddl, object) {
            (Ddl::Truncate(_) | Ddl::CreateTrigger(_), Object::Table(table)) => table.parents.clone(),
            (Ddl::Truncate(_) | Ddl::CreateTrigger(_) | Ddl::CreateSchema { .. }, _) => Vec::new(),
            (_, Object::Table(table)) => {
                let referenced =
                    table.foreign_keys.iter().map(|key| key.to).chain(table.parents.iter().copied());
                referenced.chain(before.requirements(object)).collect()
            }
            _ => before.requirements(object),
        };

        let (allowed, mut others): (Vec<_>, Vec<_>) =
            self.changed_in(before).into_iter().partition(|object| check(object).is_ok());
        let mut allowed: BTreeSet<ObjectId> = allowed.into_iter().map(Object::id).collect();
        while let Some(at) =
            others.iter().position(|object| causes(object).iter().any(|id| allowed.contains(id)))
        {
            allowed.insert(others.swap_remove(at).id());
        }
        others.into_iter().try_for_each(check)
    }

    /// Checks the privileges on everything that an object did not refer to before.
    fn check_references(&self, object: &Object) -> Result<()> {
        let (Environment { authority, catalog: before, .. }, after) = (self.environment, &*self.catalog);
        let old = before.object(object.id());
        let require = |id, privilege| {
            if before.acl_kind(id).is_some() { authority.require(id, privilege, before) } else { Ok(()) }
        };
        match (object.schema(), AclKind::of(object)) {
            (schema, _) if old.is_some_and(|old| old.schema() == schema) => {}
            (TEMPORARY, _) => authority.require_on_database(Privileges::TEMPORARY, before)?,
            (schema, _) if matches!(object, Object::Collation(_)) => require(schema, Privileges::CREATE)?,
            (_, None | Some(AclKind::Schema)) => authority.require_on_database(Privileges::CREATE, before)?,
            (schema, _) => require(schema, Privileges::CREATE)?,
        }

        let old_types = old.map(|old| before.requirements(old)).unwrap_or_default();
        declared_types(object, after)
            .into_iter()
            .filter(|id| !old_types.contains(id))
            .try_for_each(|id| require(id, Privileges::USAGE))?;
        let old_functions = old.map(trigger_functions).unwrap_or_default();
        trigger_functions(object)
            .difference(&old_functions)
            .try_for_each(|(_, id)| require(*id, Privileges::EXECUTE))?;

        match object {
            Object::Table(table) => self.check_related_tables(table),
            Object::Sequence(sequence)
                if before.sequence(sequence.id).is_none_or(|old| old.owner != sequence.owner) =>
            {
                let table = sequence.owner.and_then(|(table, _)| before.object(table));
                table.map_or(Ok(()), |table| authority.require_owner(table.id(), before))
            }
            _ => Ok(()),
        }
    }

    fn check_related_tables(&self, table: &Table) -> Result<()> {
        let Environment { authority, catalog: before, .. } = self.environment;
        let old = before.table(table.id);
        for parent in
            table.parents.iter().filter(|parent| old.is_none_or(|old| !old.parents.contains(parent)))
        {
            for id in [*parent, table.id].into_iter().filter(|id| before.object(*id).is_some()) {
                authority.require_owner(id, before)?;
            }
        }
        for key in
            table.foreign_keys.iter().filter(|key| key.parent.is_none() && before.object(key.to).is_some())
        {
            if old.is_none_or(|old| old.foreign_keys.iter().all(|known| known.id != key.id)) {
                authority.require_columns(key.to, Privileges::REFERENCES, &key.to_columns, before)?;
            }
        }
        Ok(())
    }

    /// Removes the records of dropped objects, and the privileges on dropped columns and for dropped schemas.
    pub(super) fn remove_orphans(&mut self) {
        for old in self.changed_in(&self.environment.catalog) {
            let id = old.id();
            if self.catalog.object(id).is_some() {
                let (mut access, columns) = (self.access(id), self.catalog.column_names(id));
                access.columns.retain(|number, _| columns.iter().any(|(known, _)| known == number));
                self.put_access(id, access);
                continue;
            }
            for record in [AccessRecord::id_for_object(id), AccessRecord::id_for_database(id)] {
                self.remove(record);
            }
            if let Object::Schema(_) = old {
                self.forget_schema(id);
            }
        }
    }

    fn forget_schema(&mut self, id: ObjectId) {
        let Ok(key) = self.current_database() else { return };
        let mut database = self.database_access(key);
        database.default_acls.retain(|default| default.schema != Some(id));
        database.publications.iter_mut().for_each(|publication| _ = publication.schemas.remove(&id));
        database.extensions.retain(|_, extension| extension.schema != id);
        self.put_database(key, database);
    }
}

/// Each trigger of a relation with its function.
fn trigger_functions(object: &Object) -> BTreeSet<(ObjectId, ObjectId)> {
    let triggers = match object {
        Object::Table(table) => &table.triggers[..],
        Object::View(view) => &view.triggers[..],
        _ => &[],
    };
    triggers.iter().map(|trigger| (trigger.id, trigger.function)).collect()
}

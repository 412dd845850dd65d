//! Copies the owners and privileges of a database. Roles are matched by name.

use super::DatabaseCopy;
use std::collections::BTreeMap;
use trandb_sql_catalog::catalog::{
    AccessData, AccessRecord, Catalog, FIRST_ID, Object, ObjectId, Role, RoleId,
};

/// Maps the roles of a backup to those of the cluster that it is restored to.
pub(super) struct AccessCopy<'a> {
    source: &'a Catalog,
    target: &'a Catalog,
    records: BTreeMap<ObjectId, AccessData>,
}

impl<'a> AccessCopy<'a> {
    pub(super) fn new(source: &'a Catalog, target: &'a Catalog) -> Self {
        Self { source, target, records: BTreeMap::new() }
    }

    /// A role without a record here gets one without attributes. If the cluster has a role of that name, the restore copies its marker
    /// together with the privileges that the cluster stores. Otherwise the record matches nobody.
    pub(super) fn role(&mut self, old: RoleId, copy: &mut DatabaseCopy) -> RoleId {
        let Some(AccessData::Role(Role { name, .. })) = self.source.access_data(old) else {
            return if old < FIRST_ID { old } else { copy.new_id(old) };
        };
        self.target.named(0, name).map(Object::id).unwrap_or_else(|| {
            let id = copy.new_id(old);
            self.records.insert(id, AccessData::Role(Role { name: name.clone(), ..Role::default() }));
            id
        })
    }

    pub(super) fn object(&mut self, old: ObjectId, copy: &mut DatabaseCopy) {
        let Some(mut access) = self.source.stored_access(old).cloned() else { return };
        access.map_roles(|role| self.role(role, copy));
        for (mut about, comment) in std::mem::take(&mut access.comments) {
            copy.map(&mut about);
            access.comments.insert(about, comment);
        }
        self.records.insert(AccessRecord::id_for_object(copy.new_id(old)), AccessData::Object(access));
    }

    /// Adds the record of the database itself, and returns all.
    pub(super) fn finish(mut self, key: ObjectId, copy: &mut DatabaseCopy) -> Vec<Object> {
        if let Some(AccessData::Database(mut database)) =
            self.source.access_data(AccessRecord::id_for_database(key)).cloned()
        {
            database.map_roles(|role| self.role(role, copy));
            for default in &mut database.default_acls {
                copy.map(&mut default.id);
                default.schema.iter_mut().for_each(|schema| copy.map_schema(schema));
            }
            database.extensions.values_mut().for_each(|extension| copy.map_schema(&mut extension.schema));
            self.records
                .insert(AccessRecord::id_for_database(copy.new_id(key)), AccessData::Database(database));
        }
        self.records.into_iter().map(|(id, data)| AccessRecord::object(id, data)).collect()
    }
}

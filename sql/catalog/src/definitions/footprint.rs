//! The objects and names that a schema change depends on. Two changes commute unless their footprints conflict.

use super::{AccessData, Catalog, DatabaseAccess, Object, ObjectId, PUBLIC};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Something that a schema change locks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    Object(ObjectId),
    /// The name of a relation, index, type or function in a schema.
    Name(ObjectId, String),
    /// The name of a schema in a database. That of `public` stands for the database's name.
    SchemaName(Option<String>, String),
}

#[derive(Debug, Default)]
pub struct Footprint {
    /// The objects that it has changed, and the names that it has taken.
    pub writes: BTreeSet<Resource>,
    /// The other objects that the changed ones need.
    pub reads: BTreeSet<Resource>,
    /// The tables whose automatic indexes it has changed. That conflicts only with writes of their records.
    automatic: BTreeSet<Resource>,
}

fn names(object: &Object) -> Vec<Resource> {
    let mut names: Vec<Resource> =
        object.qualified_name().map(|(schema, name)| Resource::Name(schema, name)).into_iter().collect();
    match object {
        Object::Schema(schema) => {
            names.push(Resource::SchemaName(schema.database.clone(), schema.name.clone()))
        }
        Object::Table(table) => {
            names.extend(table.all_indexes().map(|index| Resource::Name(table.schema, index.name.clone())));
            names.extend(
                table
                    .statistics_objects
                    .iter()
                    .map(|object| Resource::Name(object.schema, object.name.clone())),
            );
        }
        _ => {}
    }
    names
}

/// Encodes a definition without derived data. `==` does not compare the labels of a type.
///
/// A commit records corrections without a lock, so they are [merged](Catalog::merge_corrections) instead of compared.
fn definition(object: &Object) -> Option<Vec<u8>> {
    let mut object = object.clone().with_dependencies(None);
    if let Object::Access(record) = &mut object
        && let AccessData::Database(database) = &mut Arc::make_mut(record).data
    {
        database.corrections.clear();
        if *database == DatabaseAccess::default() {
            return None;
        }
    }
    if let Object::Table(table) = &mut object {
        let table = Arc::make_mut(table);
        table.statistics = None;
        table.forget_automatic_indexes(|_| true);
    }
    rmp_serde::to_vec(&object).ok()
}

impl Footprint {
    /// Of the change from one catalog to another, in which these permanent objects were written.
    pub fn of(before: &Catalog, after: &Catalog, changed: &BTreeSet<ObjectId>) -> Self {
        let (mut footprint, mut pending) = (Self::default(), Vec::new());
        for &id in changed {
            footprint.writes.insert(Resource::Object(id));
            // A table that gains or loses a child counts as changed: the bounds of partitions must be checked against each other.
            let [old, new] =
                [before, after].map(|catalog| catalog.object(id).map_or(&[][..], Object::parents));
            if old != new {
                footprint.writes.extend(old.iter().chain(new).map(|parent| Resource::Object(*parent)));
            }
            let Some(object) = after.object(id) else { continue };
            let old_names = before.object(id).map(names).unwrap_or_default();
            footprint.writes.extend(names(object).into_iter().filter(|name| !old_names.contains(name)));

            pending.extend(after.requirements(object));
            let policies = after.table(id).into_iter().flat_map(|table| &table.security.policies);
            pending.extend(policies.flat_map(|policy| &policy.roles));
            // Other changes see an existing foreign key, and have to write its table to remove it.
            let old_keys = before.table(id).map_or(&[][..], |table| &table.foreign_keys);
            let keys = after.table(id).into_iter().flat_map(|table| &table.foreign_keys);
            pending.extend(keys.filter(|key| !old_keys.contains(key)).map(|key| key.to));
        }
        // It has no record until it is first dropped.
        footprint.reads.extend(pending.contains(&PUBLIC).then_some(Resource::Object(PUBLIC)));
        while let Some(id) = pending.pop() {
            if let Some(object) =
                after.object(id).filter(|object| !changed.contains(&id) && !object.is_temporary())
                && footprint.reads.insert(Resource::Object(id))
            {
                pending.extend(after.requirements(object));
            }
        }
        footprint
    }

    /// Of all changes between two committed versions.
    pub fn between(before: &Catalog, after: &Catalog) -> Self {
        let is_permanent = |id: &ObjectId| {
            before.object(*id).or(after.object(*id)).is_some_and(|object| !object.is_temporary())
        };
        let mut changed: BTreeSet<ObjectId> =
            before.changed_ids(after).into_iter().filter(is_permanent).collect();
        let differs = |id: &ObjectId| {
            before
                .table(*id)
                .zip(after.table(*id))
                .is_some_and(|(old, new)| !old.has_automatic_indexes_of(new))
        };
        let automatic = changed.iter().copied().filter(differs).map(Resource::Object).collect();
        changed.retain(|&id| before.object(id).and_then(definition) != after.object(id).and_then(definition));
        Self { automatic, ..Self::of(before, after, &changed) }
    }

    pub fn conflicts_with(&self, other: &Self) -> bool {
        let touches = |reader: &Self, writer: &Self| {
            !reader.reads.is_disjoint(&writer.writes) || !reader.automatic.is_disjoint(&writer.writes)
        };
        !self.writes.is_disjoint(&other.writes) || touches(self, other) || touches(other, self)
    }
}

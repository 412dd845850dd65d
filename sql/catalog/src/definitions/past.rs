//! The catalog of a historical read: past definitions, under the privileges of both the present and the past.

use super::{
    AccessData, AccessRecord, AclItem, BOOTSTRAP_ROLE, Catalog, Column, OBJECT_ID_END, Object, ObjectAccess,
    ObjectId, Privileges, Table, View,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_types::data_types::{Attribute, Type};

/// A type without the arrays and ranges around it.
fn innermost(ty: Type) -> Type {
    ty.element().or(ty.subtype()).map_or(ty, innermost)
}

/// Whether a composite type, or one within it, has lost an attribute between two of its versions.
pub fn has_lost_attributes(past: Type, present: Type) -> bool {
    let kept = innermost(present).attributes().unwrap_or_default();
    let is_lost = |old: &Attribute| {
        kept.iter().find(|new| new.id == old.id).is_none_or(|new| has_lost_attributes(old.ty, new.ty))
    };
    innermost(past).attributes().unwrap_or_default().iter().any(is_lost)
}

fn has_dropped_attributes(ty: Type) -> bool {
    let Type::Composite(handle) = innermost(ty) else { return false };
    let Ok(composite) = handle.composite() else { return true };
    composite.last_id as usize > composite.attributes.len()
        || composite.attributes.iter().any(|attribute| has_dropped_attributes(attribute.ty))
}

impl Table {
    /// Whether its stored rows may hold values of dropped columns or attributes.
    pub fn has_dropped_values(&self) -> bool {
        let is_dropped =
            |column: &Column| column.is_dropped || column.user_type.is_some_and(has_dropped_attributes);
        self.columns.iter().any(|column| !column.is_hidden && is_dropped(column))
    }
}

impl Catalog {
    /// A past catalog with the roles, privileges and row security of the present one. Views and functions keep the owner who was
    /// responsible for their definition.
    #[must_use]
    pub fn with_access_of(mut self, present: &Arc<Self>, at: u64) -> Self {
        let then = Arc::new(self.clone());
        let is_access = |record: &&Object| matches!(record, Object::Access(_));
        // An object needs no replacement if its record and its privileges are unchanged.
        let changed = self.changed_ids(present);
        let subjects: BTreeSet<ObjectId> = changed.iter().map(|id| id % OBJECT_ID_END).collect();
        let mut replacements: Vec<Object> =
            changed.iter().filter_map(|id| present.object(*id)).filter(is_access).cloned().collect();
        let objects = subjects.into_iter().filter_map(|id| self.object(id));
        for object in objects.filter(|object| !is_access(object) && !object.is_temporary()) {
            let id = object.id();
            let record =
                |access| AccessRecord::object(AccessRecord::id_for_object(id), AccessData::Object(access));
            let owner = self.stored_access(id).map_or(BOOTSTRAP_ROLE, |access| access.owner);
            let restricted = |acl| record(ObjectAccess { acl: Some(acl), ..ObjectAccess::owned_by(owner) });
            replacements.push(match (object, present.object(id)) {
                (_, None) => restricted(Vec::new()),
                // The owner's privileges no longer apply to this definition.
                (Object::Function(past), Some(Object::Function(now)))
                    if past.is_security_definer && past != now =>
                {
                    restricted(vec![AclItem::new(owner, owner, Privileges::EXECUTE)])
                }
                (Object::View(_) | Object::Function(_), _) => {
                    record(ObjectAccess { owner, ..present.stored_access(id).cloned().unwrap_or_default() })
                }
                (Object::Table(past), Some(Object::Table(now))) if past.security != now.security => {
                    Object::Table(Arc::new(Table { security: now.security.clone(), ..Table::clone(past) }))
                }
                _ => continue,
            });
        }

        let past: Vec<ObjectId> =
            changed.iter().filter_map(|id| self.object(*id)).filter(is_access).map(Object::id).collect();
        past.into_iter().for_each(|id| self.remove(id));
        replacements.into_iter().for_each(|record| self.put(record));
        self.present = Some(present.clone());
        self.reading(at, then)
    }

    /// The same catalog for reading data as of the timestamp `at`. That also needs the privileges in `then`, the catalog of that time.
    #[must_use]
    pub fn reading(self, at: u64, then: Arc<Self>) -> Self {
        Self { moment: Some((at, then)), ..self }
    }

    /// The arguments of [`Self::reading`].
    pub fn moment(&self) -> Option<(u64, &Self)> {
        self.moment.as_ref().map(|(at, then)| (*at, &**then))
    }

    /// The catalog with the present definitions.
    pub fn present(&self) -> &Self {
        self.present.as_deref().unwrap_or(self)
    }

    /// Whether this is the catalog of a historical read.
    pub fn is_past(&self) -> bool {
        self.present.is_some()
    }

    /// Whether a column of a past table, or an attribute within it, has been dropped since.
    pub fn is_dropped_since(&self, table: ObjectId, column: u32) -> bool {
        let now = self.present.as_ref().and_then(|present| present.table(table));
        let past = now.and_then(|_| self.table(table)?.column(column)).filter(|past| past.is_visible());
        past.zip(now).is_some_and(|(past, now)| {
            now.column(column).is_none_or(|now| has_lost_attributes(past.ty(), now.ty()))
        })
    }

    /// The partitions and children of a past table that still exist, but no longer belong to it.
    pub fn detached_since(&self, table: ObjectId) -> Vec<&Arc<Table>> {
        let Some(present) = &self.present else { return Vec::new() };
        let is_detached =
            |now: &Arc<Table>| present.ancestors(now).iter().all(|ancestor| ancestor.id != table);
        let mut descendants = self.descendants(table);
        descendants.retain(|past| past.id != table && present.table(past.id).is_some_and(is_detached));
        descendants
    }

    /// Whether a past view shows what the present one does, and with the rights of the same owner.
    pub fn is_unchanged_since(&self, view: &View) -> bool {
        let Some(present) = &self.present else { return true };
        let Some(Object::View(now)) = present.object(view.id) else { return false };
        let owner =
            |catalog: &Self| catalog.stored_access(view.id).map_or(BOOTSTRAP_ROLE, |access| access.owner);
        let has_lost = |oid| {
            let types = self.declared_type(oid).zip(present.declared_type(oid));
            types.is_none_or(|((past, _), (now, _))| has_lost_attributes(past, now))
        };
        (&view.query, &view.options, owner(self)) == (&now.query, &now.options, owner(present))
            && !view.columns.iter().any(|(_, oid, _)| has_lost(*oid))
    }
}

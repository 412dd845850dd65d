//! User-defined types. Names and OIDs resolve only through a catalog, so types follow transactions like all other objects.
//!
//! **Caveat:** [`Type`] is `Copy`, so a definition that it refers to is never freed. A node allocates each distinct definition once.

use super::{Catalog, Column, Name, Object, ObjectId, PG_CATALOG, Table};
use crate::types::{Enum, Type};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The immutable definitions that a catalog and its successors have allocated.
#[derive(Debug, Default, Clone)]
pub(super) struct Definitions(Arc<Mutex<BTreeMap<ObjectId, Vec<&'static Enum>>>>);

impl Definitions {
    fn intern(&self, new: &Enum) -> &'static Enum {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let versions = all.entry(new.id).or_default();
        let is_same =
            |old: &&Enum| old.name == new.name && old.schema == new.schema && old.labels == new.labels;

        versions.iter().copied().find(is_same).unwrap_or_else(|| {
            let interned: &'static Enum = Box::leak(Box::new(new.clone()));
            versions.push(interned);
            interned
        })
    }
}

impl Catalog {
    /// The built-in or user-defined type with this OID.
    pub fn type_of(&self, oid: u32) -> Option<Type> {
        self.types.get(&oid).copied().or_else(|| Type::of_oid(oid))
    }

    /// The built-in or user-defined type with this name.
    pub fn type_named(&self, name: &Name, path: &[String]) -> Option<Type> {
        self.schemas_of(name, path).into_iter().find_map(|schema| match schema {
            PG_CATALOG => Type::named(&name.name),
            _ => self.user_type(schema, &name.name),
        })
    }

    /// A user-defined type with this name in any schema. Stored definitions of earlier releases may lack the schema, or have an outdated one.
    pub(crate) fn type_in_any_schema(&self, name: &str) -> Option<Type> {
        self.schemas().into_iter().find_map(|(schema, _)| self.user_type(schema, name))
    }

    fn user_type(&self, schema: ObjectId, name: &str) -> Option<Type> {
        let exact = |name| self.types.get(&self.named(schema, name)?.id()).copied();
        exact(name).or_else(|| exact(name.strip_prefix('_').or_else(|| name.strip_suffix("[]"))?)?.array())
    }

    /// Makes a new definition the one that names, OIDs and columns resolve to.
    pub(super) fn define_type(&mut self, definition: &Enum) {
        let interned = self.definitions.intern(definition);
        self.types.insert(interned.id, Type::Enum(interned));
        self.types.insert(interned.array_id, interned.array());

        let has_it = |column: &Column| [interned.id, interned.array_id].contains(&column.type_id);
        for object in self.objects.values_mut() {
            if let Object::Table(table) = object
                && table.columns.iter().any(has_it)
            {
                resolve_columns(table, &self.types);
            }
        }
    }
}

/// Points a table's columns at the current definitions of their types.
pub(super) fn resolve_columns(table: &mut Arc<Table>, types: &BTreeMap<u32, Type>) {
    if table.columns.iter().any(|column| types.contains_key(&column.type_id)) {
        for column in &mut Arc::make_mut(table).columns {
            column.user_type = types.get(&column.type_id).copied().or(column.user_type);
        }
    }
}

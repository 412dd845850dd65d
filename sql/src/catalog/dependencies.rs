//! Dependencies between objects, by OID and column number.
//!
//! Column types, foreign keys and owned sequences are stored as OIDs. The dependencies of definitions that are stored as text are recorded
//! beside them. A record of cluster version 1 has none, so `bind::dependencies` derives them from its text.

use super::{Catalog, Object, ObjectId, Table};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A definition that an object stores as text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Dependent {
    /// The query of a view.
    Query,
    /// The default of this column.
    Default(u32),
    /// The expression of this generated column, or of the hidden column of an index.
    Generated(u32),
    /// This check constraint.
    Check(ObjectId),
}

/// A reference from a stored definition to an object, or to one of its columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Dependency {
    /// The definition.
    pub dependent: Dependent,
    /// The referenced relation, type or primary key.
    pub object: ObjectId,
    /// The referenced column.
    pub column: Option<u32>,
}

impl Table {
    /// Removes the dependencies of defaults, expressions and checks that it no longer has.
    pub(crate) fn prune_dependencies(&mut self) {
        let Some(mut dependencies) = self.dependencies.take() else { return };
        dependencies.retain(|dependency| match dependency.dependent {
            Dependent::Query => self.holds.is_some(),
            Dependent::Default(id) => self.column(id).is_some_and(|column| column.default.is_some()),
            Dependent::Generated(id) => self.column(id).is_some_and(|column| column.generated.is_some()),
            Dependent::Check(id) => self.checks.iter().any(|check| check.id == id),
        });
        self.dependencies = Some(dependencies);
    }
}

impl Object {
    /// Returns the recorded dependencies of its definitions. None for a record of cluster version 1.
    pub(crate) fn dependencies(&self) -> Option<&[Dependency]> {
        match self {
            Self::Table(table) => table.dependencies.as_deref(),
            Self::View(view) => view.dependencies.as_deref(),
            _ => Some(&[]),
        }
    }

    pub(crate) fn with_dependencies(mut self, dependencies: Option<Vec<Dependency>>) -> Self {
        match &mut self {
            Self::Table(table) => Arc::make_mut(table).dependencies = dependencies,
            Self::View(view) => Arc::make_mut(view).dependencies = dependencies,
            _ => {}
        }
        self
    }
}

impl Catalog {
    /// Returns the definitions that refer to an object, or to one of its columns, each with the object that stores it.
    pub(crate) fn dependents(&self, id: ObjectId, column: Option<u32>) -> Vec<(ObjectId, Dependent)> {
        let mut found = Vec::new();
        for object in self.objects() {
            let matching = object.dependencies().unwrap_or_default().iter().filter(|dependency| {
                dependency.object == id && (column.is_none() || dependency.column == column)
            });
            found.extend(matching.map(|dependency| (object.id(), dependency.dependent)));
        }
        found.dedup();
        found
    }

    /// Returns the objects that an object needs directly, except the targets of its foreign keys.
    pub(super) fn requirements(&self, object: &Object) -> Vec<ObjectId> {
        let recorded = object.dependencies().unwrap_or_default().iter().map(|dependency| dependency.object);
        let mut required: Vec<ObjectId> = recorded.chain(object.needs().iter().copied()).collect();
        required.push(object.schema());
        let user_type = |oid: u32| self.type_of(oid).map(|ty| ty.element().unwrap_or(ty).oid());
        match object {
            Object::Table(table) => {
                let columns = table.columns.iter().filter(|column| !column.is_dropped);
                required.extend(columns.filter_map(|column| user_type(column.type_id)));
            }
            Object::Sequence(sequence) => required.extend(sequence.owner.map(|(table, _)| table)),
            Object::Schema(schema) => {
                let databases = self.databases().into_iter();
                required.extend(
                    databases.filter(|(_, name)| Some(name) == schema.database.as_ref()).map(|(id, _)| id),
                );
            }
            Object::Function(routine) => required.extend(routine.type_ids().filter_map(user_type)),
            Object::View(_) | Object::Type(_) => {}
        }
        required
    }
}

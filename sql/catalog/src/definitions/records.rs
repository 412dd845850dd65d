//! An object of the catalog, as it is stored.

use super::{AccessRecord, Collation, ObjectId, Routine, Schema, Sequence, TEMPORARY, Table, UserType, View};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// An object's record.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Object {
    /// A schema.
    Schema(Arc<Schema>),
    /// A table.
    Table(Arc<Table>),
    /// A view.
    View(Arc<View>),
    /// A sequence.
    Sequence(Arc<Sequence>),
    /// A type.
    Type(Arc<UserType>),
    /// A collation.
    Collation(Arc<Collation>),
    /// A function.
    Function(Arc<Routine>),
    /// Privileges, or a role.
    Access(Arc<AccessRecord>),
}

impl Object {
    /// The object's OID.
    pub fn id(&self) -> ObjectId {
        match self {
            Self::Schema(schema) => schema.id,
            Self::Table(table) => table.id,
            Self::View(view) => view.id,
            Self::Sequence(sequence) => sequence.id,
            Self::Type(own) => own.id,
            Self::Collation(collation) => collation.id,
            Self::Function(routine) => routine.id,
            Self::Access(record) => record.id,
        }
    }

    /// The object's schema and name, or `None` for a schema.
    pub fn qualified_name(&self) -> Option<(ObjectId, String)> {
        match self {
            Self::Schema(_) => None,
            Self::Table(table) => Some((table.schema, table.name.clone())),
            Self::View(view) => Some((view.schema, view.name.clone())),
            Self::Sequence(sequence) => Some((sequence.schema, sequence.name.clone())),
            Self::Type(own) => Some((own.schema, own.name.clone())),
            Self::Collation(collation) => Some((collation.schema, Collation::unique_name(&collation.name))),
            Self::Function(routine) => Some((routine.schema, routine.unique_name())),
            Self::Access(record) => record.qualified_name(),
        }
    }

    /// The schema that it is in, or that it is.
    pub fn schema(&self) -> ObjectId {
        match self {
            Self::Schema(schema) => schema.id,
            Self::Table(table) => table.schema,
            Self::View(view) => view.schema,
            Self::Sequence(sequence) => sequence.schema,
            Self::Type(own) => own.schema,
            Self::Collation(collation) => collation.schema,
            Self::Function(routine) => routine.schema,
            Self::Access(record) => record.schema(),
        }
    }

    pub fn as_table(&self) -> Option<&Arc<Table>> {
        if let Self::Table(table) = self { Some(table) } else { None }
    }

    /// Whether both are the same record in memory, and therefore equal.
    pub(super) fn is_same_record(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Schema(one), Self::Schema(other)) => Arc::ptr_eq(one, other),
            (Self::Table(one), Self::Table(other)) => Arc::ptr_eq(one, other),
            (Self::View(one), Self::View(other)) => Arc::ptr_eq(one, other),
            (Self::Sequence(one), Self::Sequence(other)) => Arc::ptr_eq(one, other),
            (Self::Type(one), Self::Type(other)) => Arc::ptr_eq(one, other),
            (Self::Collation(one), Self::Collation(other)) => Arc::ptr_eq(one, other),
            (Self::Function(one), Self::Function(other)) => Arc::ptr_eq(one, other),
            (Self::Access(one), Self::Access(other)) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }

    pub fn is_graph(&self) -> bool {
        matches!(self, Self::View(view) if view.graph.is_some())
    }

    /// Whether it is private to one session.
    pub fn is_temporary(&self) -> bool {
        self.schema() == TEMPORARY
    }

    /// Whether it is a view that reads another object.
    pub fn reads(&self, id: ObjectId) -> bool {
        self.id() != id && self.needs().contains(&id)
    }

    /// The objects that a view's query names.
    pub fn needs(&self) -> &[ObjectId] {
        match self {
            Self::View(view) => &view.needs,
            Self::Table(table) => table.holds.as_ref().map_or(&[], |held| &held.needs),
            _ => &[],
        }
    }

    /// The query of a view.
    pub fn query(&self) -> Option<&str> {
        match self {
            Self::View(view) => Some(&view.query),
            Self::Table(table) => table.holds.as_ref().map(|held| &*held.query),
            _ => None,
        }
    }

    /// Returns its kind and name, for messages.
    pub fn description(&self) -> String {
        let name = self.qualified_name().map(|(_, name)| name).unwrap_or_default();
        format!("{} {}", self.kind(), name.split('\0').next().unwrap_or_default())
    }

    /// The kind of object.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Schema(_) => "schema",
            Self::Table(table) if table.holds.is_some() => "materialized view",
            Self::Table(_) => "table",
            Self::View(view) if view.graph.is_some() => "property graph",
            Self::View(_) => "view",
            Self::Sequence(_) => "sequence",
            Self::Type(_) => "type",
            Self::Collation(_) => "collation",
            Self::Function(_) => "function",
            Self::Access(_) => "access record",
        }
    }
}

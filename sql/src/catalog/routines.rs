//! User-defined functions.

use super::{Catalog, Name, Object, ObjectId};
use crate::types::Type;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The inputs that a function's result depends on, as in PostgreSQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Volatility {
    /// Only its arguments.
    Immutable,
    /// Also the session's settings, the time or the database. It does not change within a statement.
    Stable,
    /// Each call may return another result, or has an effect.
    Volatile,
}

/// A function in the language SQL. It needs cluster version 2.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Routine {
    pub(crate) id: ObjectId,
    pub(crate) schema: ObjectId,
    pub(crate) name: String,
    /// The name of each parameter, which may be empty, and the OID of its type.
    pub(crate) parameters: Vec<(String, u32)>,
    /// The OID of the result's type.
    pub(crate) returns: u32,
    /// Its statements. As in PostgreSQL, their names are resolved at each call.
    pub(crate) body: String,
    pub(crate) volatility: Volatility,
    /// It returns NULL for a NULL argument, without running.
    pub(crate) is_strict: bool,
    /// `safe`, `restricted` or `unsafe`. A function never runs in parallel, which all three allow.
    pub(crate) parallel: String,
}

impl Routine {
    /// Its key among the names of its schema. No identifier contains a zero byte.
    pub(crate) fn unique_name(&self) -> String {
        self.parameters.iter().fold(format!("{}\0", self.name), |name, (_, ty)| format!("{name}{ty},"))
    }

    /// The OIDs of the types of its parameters and its result.
    pub(crate) fn type_ids(&self) -> impl Iterator<Item = u32> {
        self.parameters.iter().map(|(_, ty)| *ty).chain([self.returns])
    }

    pub(crate) fn parameter_types(&self, catalog: &Catalog) -> Vec<Type> {
        self.parameters.iter().map(|(_, ty)| catalog.type_of(*ty).unwrap_or(Type::Unknown)).collect()
    }

    pub(crate) fn result_type(&self, catalog: &Catalog) -> Type {
        catalog.type_of(self.returns).unwrap_or(Type::Unknown)
    }
}

impl Catalog {
    /// Returns the functions of a name. One hides those with the same parameters in later schemas.
    pub(crate) fn routines(&self, name: &Name, path: &[String]) -> Vec<&Arc<Routine>> {
        let mut found: Vec<&Arc<Routine>> = Vec::new();
        for schema in self.schemas_of(name, path) {
            let overloads = self
                .names
                .range((schema, format!("{}\0", name.name))..(schema, format!("{}\u{1}", name.name)));
            for routine in overloads.filter_map(|(_, id)| self.routine(*id)) {
                if found.iter().all(|earlier| earlier.unique_name() != routine.unique_name()) {
                    found.push(routine);
                }
            }
        }
        found
    }

    /// Whether any database has a user-defined function.
    pub(crate) fn has_routines(&self) -> bool {
        self.routine_count > 0
    }

    pub(crate) fn routine(&self, id: ObjectId) -> Option<&Arc<Routine>> {
        if let Object::Function(routine) = self.objects.get(&id)? { Some(routine) } else { None }
    }
}

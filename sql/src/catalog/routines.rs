//! User-defined functions and procedures.

use super::{Catalog, Name, Object, ObjectId, TEMPORARY, is_default};
use crate::types::Type;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The inputs that a function's result depends on, as in PostgreSQL.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Volatility {
    /// Only its arguments.
    Immutable,
    /// Also the session's settings, the time or the database. It does not change within a statement.
    Stable,
    /// Each call may return another result, or has an effect.
    #[default]
    Volatile,
}

/// The language and form of a routine's body.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Language {
    #[default]
    Sql,
    /// The expression after `RETURN`.
    SqlReturn,
    /// The statements of `BEGIN ATOMIC`.
    SqlAtomic,
    PlPgSql,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Mode {
    In,
    Out,
    InOut,
    Variadic,
    /// A column of `RETURNS TABLE`.
    Table,
}

impl Mode {
    pub(crate) fn is_input(self) -> bool {
        matches!(self, Self::In | Self::InOut | Self::Variadic)
    }

    pub(crate) fn is_output(self) -> bool {
        matches!(self, Self::Out | Self::InOut | Self::Table)
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Parameter {
    /// It may be empty.
    pub(crate) name: String,
    /// The OID of its type.
    pub(crate) ty: u32,
    pub(crate) mode: Mode,
    pub(crate) default: Option<String>,
}

/// A function or procedure. It needs cluster version 2, and the optional fields need version 6.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Routine {
    pub(crate) id: ObjectId,
    pub(crate) schema: ObjectId,
    pub(crate) name: String,
    /// The name of each input parameter, which may be empty, and the OID of its type.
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
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) language: Language,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_procedure: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) returns_set: bool,
    /// All parameters, if one has a default or a mode other than `IN`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) declared: Vec<Parameter>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_security_definer: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_leakproof: bool,
    /// `COST` and `ROWS` are shown, but not used in estimates.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) cost: Option<f64>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) rows: Option<f64>,
    /// Its `SET` clauses.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) settings: Vec<(String, String)>,
    /// The other functions and types that it is made of.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) needs: Vec<ObjectId>,
    /// Those of a SQL-standard body and of the defaults.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) dependencies: Vec<super::Dependency>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) aggregate: Option<super::aggregates::AggregateDefinition>,
}

impl Routine {
    /// Its key among the names of its schema. No identifier contains a zero byte.
    pub(crate) fn unique_name(&self) -> String {
        self.parameters.iter().fold(format!("{}\0", self.name), |name, (_, ty)| format!("{name}{ty},"))
    }

    /// The OIDs of the types of its parameters and its result.
    pub(crate) fn type_ids(&self) -> impl Iterator<Item = u32> {
        let outputs = self.declared.iter().filter(|parameter| !parameter.mode.is_input());
        self.parameters.iter().map(|(_, ty)| *ty).chain(outputs.map(|output| output.ty)).chain([self.returns])
    }

    /// All OIDs in it but that of its schema.
    pub(crate) fn ids_mut(&mut self) -> impl Iterator<Item = &mut u32> {
        let declared = self.declared.iter_mut().map(|parameter| &mut parameter.ty);
        let types = self.parameters.iter_mut().map(|(_, ty)| ty).chain(declared);
        types
            .chain([&mut self.id, &mut self.returns])
            .chain(&mut self.needs)
            .chain(self.aggregate.iter_mut().flat_map(|aggregate| aggregate.ids_mut()))
    }

    /// Its input and output parameters.
    pub(crate) fn all_parameters(&self) -> Vec<Parameter> {
        let plain = |(name, ty): &(String, u32)| Parameter {
            name: name.clone(),
            ty: *ty,
            mode: Mode::In,
            default: None,
        };
        if self.declared.is_empty() {
            self.parameters.iter().map(plain).collect()
        } else {
            self.declared.clone()
        }
    }

    pub(crate) fn outputs(&self) -> impl Iterator<Item = &Parameter> {
        self.declared.iter().filter(|parameter| parameter.mode.is_output())
    }

    /// The name of its only output parameter.
    pub(crate) fn output_name(&self) -> Option<&str> {
        let mut outputs = self.outputs();
        outputs.next().map(|output| &*output.name).filter(|name| !name.is_empty() && outputs.next().is_none())
    }

    /// Whether its result is a record of its output parameters.
    pub(crate) fn returns_row_of_outputs(&self) -> bool {
        self.outputs().count() > usize::from(!self.is_procedure)
    }

    /// Whether it is a `DO` block, which is not in the catalog.
    pub(crate) fn is_anonymous(&self) -> bool {
        self.id == 0
    }

    /// Whether the names in its body are resolved when it is created.
    pub(crate) fn has_standard_body(&self) -> bool {
        matches!(self.language, Language::SqlReturn | Language::SqlAtomic)
    }

    /// The body of a SQL function as statements.
    pub(crate) fn statements(&self) -> String {
        if self.language == Language::SqlReturn { format!("SELECT {}", self.body) } else { self.body.clone() }
    }

    pub(crate) fn is_trigger(&self) -> bool {
        self.returns == Type::Trigger.oid()
    }

    pub(crate) fn kind_name(&self) -> &'static str {
        match self.aggregate {
            Some(_) => "aggregate",
            None if self.is_procedure => "procedure",
            None => "function",
        }
    }

    pub(crate) fn language_name(&self) -> &'static str {
        if self.language == Language::PlPgSql { "plpgsql" } else { "sql" }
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
        // A temporary function is found only by its schema, so it cannot replace one that a SECURITY DEFINER function calls.
        let is_searched = |schema: &ObjectId| *schema != TEMPORARY || name.schema.is_some();
        for schema in self.schemas_of(name, path).into_iter().filter(is_searched) {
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

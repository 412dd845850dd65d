//! User-defined functions and procedures.

use super::{Catalog, Name, Object, ObjectId, TEMPORARY, is_default};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::parse::Dialect;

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
pub enum Language {
    #[default]
    Sql,
    /// The expression after `RETURN`.
    SqlReturn,
    /// The statements of `BEGIN ATOMIC`.
    SqlAtomic,
    PlPgSql,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    In,
    Out,
    InOut,
    Variadic,
    /// A column of `RETURNS TABLE`.
    Table,
}

impl Mode {
    pub fn is_input(self) -> bool {
        matches!(self, Self::In | Self::InOut | Self::Variadic)
    }

    pub fn is_output(self) -> bool {
        matches!(self, Self::Out | Self::InOut | Self::Table)
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Parameter {
    /// It may be empty.
    pub name: String,
    /// The OID of its type.
    pub ty: u32,
    pub mode: Mode,
    pub default: Option<String>,
}

/// A function or procedure.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Routine {
    pub id: ObjectId,
    pub schema: ObjectId,
    pub name: String,
    /// The name of each input parameter, which may be empty, and the OID of its type.
    pub parameters: Vec<(String, u32)>,
    /// The OID of the result's type.
    pub returns: u32,
    /// Its statements. As in PostgreSQL, their names are resolved at each call.
    pub body: String,
    pub volatility: Volatility,
    /// It returns NULL for a NULL argument, without running.
    pub is_strict: bool,
    /// `safe`, `restricted` or `unsafe`. A function never runs in parallel, which all three allow.
    pub parallel: String,
    #[serde(default, skip_serializing_if = "is_default")]
    pub language: Language,
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_procedure: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub returns_set: bool,
    /// All parameters, if one has a default or a mode other than `IN`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub declared: Vec<Parameter>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_security_definer: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_leakproof: bool,
    /// `COST` and `ROWS` are shown, but not used in estimates.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cost: Option<f64>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub rows: Option<f64>,
    /// Its `SET` clauses.
    #[serde(default, skip_serializing_if = "is_default")]
    pub settings: Vec<(String, String)>,
    /// The other functions and types that it is made of.
    #[serde(default, skip_serializing_if = "is_default")]
    pub needs: Vec<ObjectId>,
    /// Those of a SQL-standard body and of the defaults.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dependencies: Vec<super::Dependency>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub aggregate: Option<super::aggregates::AggregateDefinition>,
    /// In the body, columns without an alias have PostgreSQL's names instead of the legacy ones.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_standard_names: bool,
    /// The body has no syntax that PostgreSQL rejects. A record without this field may have such syntax.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_standard_syntax: bool,
}

impl Routine {
    /// Its key among the names of its schema. No identifier contains a zero byte.
    pub fn unique_name(&self) -> String {
        self.parameters.iter().fold(format!("{}\0", self.name), |name, (_, ty)| format!("{name}{ty},"))
    }

    /// The OIDs of the types of its parameters and its result.
    pub fn type_ids(&self) -> impl Iterator<Item = u32> {
        let outputs = self.declared.iter().filter(|parameter| !parameter.mode.is_input());
        self.parameters.iter().map(|(_, ty)| *ty).chain(outputs.map(|output| output.ty)).chain([self.returns])
    }

    /// All OIDs in it but that of its schema.
    pub fn ids_mut(&mut self) -> impl Iterator<Item = &mut u32> {
        let declared = self.declared.iter_mut().map(|parameter| &mut parameter.ty);
        let types = self.parameters.iter_mut().map(|(_, ty)| ty).chain(declared);
        types
            .chain([&mut self.id, &mut self.returns])
            .chain(&mut self.needs)
            .chain(self.aggregate.iter_mut().flat_map(|aggregate| aggregate.ids_mut()))
    }

    /// Its input and output parameters.
    pub fn all_parameters(&self) -> Vec<Parameter> {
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

    pub fn outputs(&self) -> impl Iterator<Item = &Parameter> {
        self.declared.iter().filter(|parameter| parameter.mode.is_output())
    }

    /// The name of its only output parameter.
    pub fn output_name(&self) -> Option<&str> {
        let mut outputs = self.outputs();
        outputs.next().map(|output| &*output.name).filter(|name| !name.is_empty() && outputs.next().is_none())
    }

    /// Whether its result is a record of its output parameters.
    pub fn returns_row_of_outputs(&self) -> bool {
        self.outputs().count() > usize::from(!self.is_procedure)
    }

    /// Whether it is a `DO` block, which is not in the catalog.
    pub fn is_anonymous(&self) -> bool {
        self.id == 0
    }

    /// Whether the body is a user's text in which columns without an alias have their legacy names.
    pub fn has_release_names(&self) -> bool {
        !self.has_standard_names && !self.is_anonymous() && !self.is_built_in() && !self.has_standard_body()
    }

    /// The rules by which its body is read, and the statements that the body builds.
    pub fn dialect(&self) -> Dialect {
        match self.has_standard_syntax || self.is_anonymous() || self.is_built_in() {
            true => Dialect::Postgres,
            false => Dialect::OldBody,
        }
    }

    /// Whether the names in its body are resolved when it is created.
    pub fn has_standard_body(&self) -> bool {
        matches!(self.language, Language::SqlReturn | Language::SqlAtomic)
    }

    /// The body of a SQL function as statements.
    pub fn statements(&self) -> String {
        if self.language == Language::SqlReturn { format!("SELECT {}", self.body) } else { self.body.clone() }
    }

    pub fn is_trigger(&self) -> bool {
        self.returns == Type::Trigger.oid()
    }

    pub fn kind_name(&self) -> &'static str {
        match self.aggregate {
            Some(_) => "aggregate",
            None if self.is_procedure => "procedure",
            None => "function",
        }
    }

    pub fn language_name(&self) -> &'static str {
        match self.language {
            _ if self.is_built_in() || self.aggregate.is_some() => "internal",
            Language::PlPgSql => "plpgsql",
            _ => "sql",
        }
    }

    pub fn is_built_in(&self) -> bool {
        (1..super::FIRST_ID).contains(&self.id)
    }

    pub fn parameter_types(&self, catalog: &Catalog) -> Vec<Type> {
        self.parameters.iter().map(|(_, ty)| catalog.type_of(*ty).unwrap_or(Type::Unknown)).collect()
    }

    pub fn result_type(&self, catalog: &Catalog) -> Type {
        catalog.type_of(self.returns).unwrap_or(Type::Unknown)
    }
}

impl Catalog {
    /// Returns the functions of a name. One hides those with the same parameters in later schemas.
    pub fn routines(&self, name: &Name, path: &[String]) -> Vec<&Arc<Routine>> {
        let mut found: Vec<&Arc<Routine>> = Vec::new();
        // A temporary function is found only by its schema, so it cannot replace one that a SECURITY DEFINER function calls.
        let is_searched = |schema: &ObjectId| *schema != TEMPORARY || name.schema.is_some();
        for schema in self.schemas_of(name, path).into_iter().filter(is_searched) {
            let prefix = format!("{}\0", name.name);
            let from = self.names.seek(|(place, known)| (*place, &**known) < (schema, &*prefix));
            let overloads =
                from.take_while(|((place, known), _)| *place == schema && known.starts_with(&prefix));
            for routine in overloads.filter_map(|(_, id)| self.routine(*id)) {
                if found.iter().all(|earlier| earlier.unique_name() != routine.unique_name()) {
                    found.push(routine);
                }
            }
        }
        found
    }

    /// Whether any database has a user-defined function.
    pub fn has_routines(&self) -> bool {
        self.routine_count > 0
    }

    pub fn routine(&self, id: ObjectId) -> Option<&Arc<Routine>> {
        if let Object::Function(routine) = self.objects.get(&id)? { Some(routine) } else { None }
    }
}

impl Routine {
    /// The OIDs of native routines, which are never stored.
    pub const NATIVE_IDS: std::ops::Range<ObjectId> = 15_000..16_000;

    /// Whether it is a built-in routine that the session runs.
    pub fn is_native(&self) -> bool {
        Self::NATIVE_IDS.contains(&self.id)
    }
}

//! Preserves the calls of stored definitions when a function is created, renamed or dropped.
//!
//! A definition from before cluster version 8 names its functions by schema. It gets their OIDs before the first statement that could
//! change its meaning.

use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::extensions::extension_of;
use trandb_sql_catalog::definitions::{Catalog, Dependency, Object, ObjectId};
use trandb_sql_expr::functions::{Environment, exists, rows_named};
use trandb_sql_planner::bind::{derive_dependencies, function_ids, map_definitions};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{AlterFunction, Ddl};

/// The objects whose definitions could resolve a call differently after a statement.
#[derive(Default)]
pub struct Overloads {
    /// The objects that now call their functions by OID.
    migrated: Vec<ObjectId>,
    /// The objects that still find a function by name, with their present dependencies.
    watched: Vec<(ObjectId, Vec<Dependency>)>,
}

/// The names under which a statement adds or removes functions.
fn function_names(ddl: &Ddl) -> Vec<&str> {
    match ddl {
        Ddl::CreateFunction(create) => vec![create.name.name()],
        Ddl::CreateAggregate(create) => vec![create.name.name()],
        Ddl::AlterFunction { function, action: AlterFunction::Rename(new), .. } => {
            vec![function.name.name(), &new.name]
        }
        Ddl::AlterFunction { function, action: AlterFunction::SetSchema(_), .. } => {
            vec![function.name.name()]
        }
        Ddl::DropFunctions { functions, .. } => {
            functions.iter().map(|function| function.name.name()).collect()
        }
        _ => Vec::new(),
    }
}

fn is_built_in(name: &str) -> bool {
    exists(name) || rows_named(name).next().is_some() || extension_of(name).is_some()
}

/// The objects that can satisfy [`may_call`] for one of some names.
fn candidates<'a>(names: &[&str], catalog: &'a Catalog) -> Vec<&'a Object> {
    if names.iter().any(|name| is_built_in(name)) {
        return catalog.objects().collect();
    }
    let named = names.iter().flat_map(|name| catalog.with_name(name, None));
    let ids: BTreeSet<ObjectId> = named.flat_map(|object| catalog.users_of(object)).map(Object::id).collect();
    ids.into_iter().filter_map(|id| catalog.object(id)).collect()
}

/// Whether one of an object's definitions may find a function of this name through a schema.
fn may_call(object: &Object, name: &str, catalog: &Catalog) -> bool {
    let has_name = |used: &Dependency| {
        catalog.routine(used.object).is_some_and(|routine| routine.name == name)
            || catalog.user_type(used.object).is_some_and(|own| own.name == name)
    };
    (is_built_in(name) || object.dependencies().unwrap_or_default().iter().any(has_name))
        && object.clone().definitions_mut().iter().any(|(_, text)| function_ids::has_qualified_call(text))
}

/// Returns an object whose definitions call their functions by OID.
pub(super) fn with_function_ids(object: &Object, catalog: &Catalog, environment: &Environment) -> Object {
    map_definitions(object, catalog, |_, text, kind| Some(kind.with_function_ids(text, environment)))
}

impl Overloads {
    /// Also returns the catalog on which the statement must run.
    pub fn of(
        ddl: &Ddl,
        catalog: Arc<Catalog>,
        environment_of: impl Fn(Arc<Catalog>) -> Environment,
    ) -> (Self, Arc<Catalog>) {
        let (names, mut overloads) = (function_names(ddl), Self::default());
        if names.is_empty() {
            return (overloads, catalog);
        }
        let (environment, mut migrated) = (environment_of(catalog.clone()), catalog.clone());
        for old in candidates(&names, &catalog)
            .into_iter()
            .filter(|object| names.iter().any(|name| may_call(object, name, &catalog)))
        {
            let new = with_function_ids(old, &catalog, &environment);
            let dependencies = derive_dependencies(&new, &environment);
            if new != *old {
                overloads.migrated.push(new.id());
                Arc::make_mut(&mut migrated).put(new.with_dependencies(Some(dependencies.clone())));
            }
            overloads.watched.push((old.id(), dependencies));
        }
        (overloads, migrated)
    }

    /// Adds the migrated objects to those that the statement has changed.
    ///
    /// # Errors
    /// `0A000` if a call in another object's definition now resolves differently.
    pub fn finish(
        self,
        after: &Catalog,
        changed: &mut BTreeSet<ObjectId>,
        environment_of: impl Fn(Arc<Catalog>) -> Environment,
    ) -> Result<()> {
        if self.watched.is_empty() {
            return Ok(());
        }
        let environment = environment_of(Arc::new(after.clone()));
        for (id, before) in self.watched.iter().filter(|(id, _)| !changed.contains(id)) {
            if let Some(object) =
                after.object(*id).filter(|object| derive_dependencies(object, &environment) != *before)
            {
                return Err(SqlError::unsupported(format!(
                    "an overload that changes a call in {}",
                    object.description()
                ))
                .hint("Choose another name."));
            }
        }
        changed.extend(self.migrated);
        Ok(())
    }
}

//! Dependencies between objects, by OID and column number.
//!
//! Column types, foreign keys and owned sequences are stored as OIDs. The dependencies of definitions that are stored as text are recorded
//! beside them. A record of cluster version 1 has none, so `bind::dependencies` derives them from its text.

use super::indexes::Link;
use super::{Catalog, Object, ObjectId, Table, Trigger};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use trandb_sql_types::error::{Result, SqlError};

/// A definition that an object stores as text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Dependent {
    /// The query of a view, or the SQL-standard body of a function.
    Query,
    /// The default of this column, or for zero that of a domain or a parameter.
    Default(u32),
    /// The expression of this generated column, or of the hidden column of an index.
    Generated(u32),
    /// This check constraint.
    Check(ObjectId),
    /// The row filter and column list of this membership in a publication.
    Publication(ObjectId),
    /// This trigger.
    Trigger(ObjectId),
    /// This policy.
    Policy(ObjectId),
    /// The expressions of this statistics object.
    Statistics(ObjectId),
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
    pub fn prune_dependencies(&mut self) {
        let Some(mut dependencies) = self.dependencies.take() else { return };
        dependencies.retain(|dependency| match dependency.dependent {
            Dependent::Query => self.holds.is_some(),
            Dependent::Default(id) => self.column(id).is_some_and(|column| column.default.is_some()),
            Dependent::Generated(id) => self.column(id).is_some_and(|column| column.generated.is_some()),
            Dependent::Check(id) => self.checks.iter().any(|check| check.id == id),
            Dependent::Statistics(id) => self.statistics_object(id).is_some(),
            Dependent::Publication(id) => self.publications.iter().any(|membership| membership.id == id),
            Dependent::Trigger(id) => self.triggers.iter().any(|trigger| trigger.id == id),
            Dependent::Policy(id) => self.security.policies.iter().any(|policy| policy.id == id),
        });
        self.dependencies = Some(dependencies);
    }
}

fn conditions(triggers: &mut [Trigger]) -> impl Iterator<Item = (Dependent, &mut String)> {
    triggers
        .iter_mut()
        .filter_map(|trigger| Some((Dependent::Trigger(trigger.id), trigger.condition.as_mut()?)))
}

impl Object {
    /// Returns the definitions that it stores as text.
    pub fn definitions_mut(&mut self) -> Vec<(Dependent, &mut String)> {
        let mut all = Vec::new();
        match self {
            Self::Table(table) => {
                let table = Arc::make_mut(table);
                all.extend(table.holds.as_mut().map(|held| (Dependent::Query, &mut held.query)));
                for column in table.columns.iter_mut().filter(|column| !column.is_dropped) {
                    all.extend(column.default.as_mut().map(|text| (Dependent::Default(column.id), text)));
                    all.extend(column.generated.as_mut().map(|text| (Dependent::Generated(column.id), text)));
                }
                all.extend(
                    table.checks.iter_mut().map(|check| (Dependent::Check(check.id), &mut check.expression)),
                );
                for object in &mut table.statistics_objects {
                    all.extend(
                        std::iter::repeat(Dependent::Statistics(object.id)).zip(&mut object.expressions),
                    );
                }
                for membership in &mut table.publications {
                    all.extend(
                        membership.filter.as_mut().map(|text| (Dependent::Publication(membership.id), text)),
                    );
                }
                all.extend(conditions(&mut table.triggers));
                for policy in &mut table.security.policies {
                    all.extend(std::iter::repeat(Dependent::Policy(policy.id)).zip(policy.queries_mut()));
                }
            }
            Self::View(view) => {
                let view = Arc::make_mut(view);
                all.push((Dependent::Query, &mut view.query));
                all.extend(
                    view.defaults.iter_mut().map(|(column, text)| (Dependent::Default(*column), text)),
                );
                all.extend(conditions(&mut view.triggers));
            }
            Self::Function(routine) => {
                let routine = Arc::make_mut(routine);
                all.extend(routine.has_standard_body().then_some((Dependent::Query, &mut routine.body)));
                all.extend(
                    routine
                        .declared
                        .iter_mut()
                        .filter_map(|parameter| Some((Dependent::Default(0), parameter.default.as_mut()?))),
                );
            }
            Self::Type(own) => {
                if let Some(domain) = Arc::make_mut(own).domain_mut() {
                    all.extend(domain.default.as_mut().map(|text| (Dependent::Default(0), text)));
                    all.extend(
                        domain
                            .checks
                            .iter_mut()
                            .map(|check| (Dependent::Check(check.id), &mut check.expression)),
                    );
                }
            }
            _ => {}
        }
        all
    }

    /// Returns the recorded dependencies of its definitions. None for a record of cluster version 1.
    pub fn dependencies(&self) -> Option<&[Dependency]> {
        match self {
            Self::Table(table) => table.dependencies.as_deref(),
            Self::View(view) => view.dependencies.as_deref(),
            Self::Type(own) => Some(&own.dependencies),
            Self::Function(routine) => Some(&routine.dependencies),
            _ => Some(&[]),
        }
    }

    pub fn with_dependencies(mut self, dependencies: Option<Vec<Dependency>>) -> Self {
        match &mut self {
            Self::Table(table) => Arc::make_mut(table).dependencies = dependencies,
            Self::View(view) => Arc::make_mut(view).dependencies = dependencies,
            Self::Function(routine) => Arc::make_mut(routine).dependencies = dependencies.unwrap_or_default(),
            Self::Type(own) => Arc::make_mut(own).dependencies = dependencies.unwrap_or_default(),
            _ => {}
        }
        self
    }
}

impl Catalog {
    /// Returns the definitions that refer to an object, or to one of its columns, each with the object that stores it.
    pub fn dependents(&self, id: ObjectId, column: Option<u32>) -> Vec<(ObjectId, Dependent)> {
        let mut found = Vec::new();
        for object in self.linked(Link::Uses(id)) {
            let matching = object.dependencies().unwrap_or_default().iter().filter(|dependency| {
                dependency.object == id && (column.is_none() || dependency.column == column)
            });
            found.extend(matching.map(|dependency| (object.id(), dependency.dependent)));
        }
        found.dedup();
        found
    }

    /// Fails if a permanent object has come to need a temporary one, which no other session knows.
    pub fn refuse_temporary_requirements(&self, object: &Object, before: &Self) -> Result<()> {
        let known = before.object(object.id()).map(|old| before.requirements(old)).unwrap_or_default();
        let mut required = self
            .requirements(object)
            .into_iter()
            .filter(|id| !known.contains(id))
            .filter_map(|id| self.object(id));
        required.find(|other| other.is_temporary()).map_or(Ok(()), |other| {
            Err(SqlError::unsupported(format!(
                "a reference from {} to temporary {}",
                object.description(),
                other.description()
            )))
        })
    }

    /// Returns the objects that an object needs directly, except the targets of its foreign keys.
    pub fn requirements(&self, object: &Object) -> Vec<ObjectId> {
        let recorded = object.dependencies().unwrap_or_default().iter().map(|dependency| dependency.object);
        let mut required: Vec<ObjectId> = recorded.chain(object.needs().iter().copied()).collect();
        required.push(object.schema());
        required.extend(object.declared_collations().into_iter().filter(|id| *id >= super::FIRST_ID));
        required.extend(self.member_definers(object));
        match object {
            Object::Table(table) => {
                required.extend(table.parents.iter().chain(&table.of_type));
                required
                    .extend(table.statistics_objects.iter().flat_map(|object| [object.schema, object.owner]));
            }
            Object::Sequence(sequence) => required.extend(sequence.owner.map(|(table, _)| table)),
            Object::Schema(schema) => {
                let databases = self.databases().into_iter();
                required.extend(
                    databases.filter(|(_, name)| Some(name) == schema.database.as_ref()).map(|(id, _)| id),
                );
            }
            Object::Function(routine) => {
                required.extend(routine.type_ids().filter_map(|oid| self.type_definer(oid)));
                required.extend(&routine.needs);
            }
            Object::Access(record) => required.extend(record.requirements()),
            _ => {}
        }
        required
    }
}

//! The secondary indexes of a catalog. An object's entries are derived from its record alone.

use super::{Object, ObjectId, Table, TypeKind};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_collections::SharedSet;
use trandb_sql_types::parse::truncated;

/// A property of few objects, which statements or background jobs search for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// A table with hidden objects.
    Hidden,
    /// A table with jobs.
    Jobs,
    /// A table with statistics objects.
    StatisticsObjects,
    Hypertable,
    Continuous,
    /// A table with an automatic index.
    AutomaticIndex,
    /// A table with an index that is being built.
    UnfinishedIndex,
    /// See [`Table::has_dropped_values`].
    DroppedValues,
    Collation,
    /// A range type.
    Multirange,
    /// The schema `public` of another database than the built-in one.
    Database,
    /// A record of cluster version 1, without dependencies.
    Legacy,
    /// An object with a name that is too long for an identifier.
    LongName,
    /// A table or domain with an index expression, generated column or check that may use a regular expression.
    ComputedWithRegex,
    /// A table or domain with such an expression that may cast to `time`, or a float to text.
    ComputedWithCasts,
    /// A table or domain with such an expression that refers to another object, such as a function.
    ComputedWithObjects,
    /// A function or view that may use a regular expression.
    RegexInCode,
    /// A view, function, policy or trigger that may have `\b` or `\B` in a regular expression.
    WordBoundary,
    /// A view, function, policy, trigger or default that may use a regular expression.
    UncomputedRegex,
}

/// A key under which objects are listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Link {
    /// The objects in this schema, and the schema itself.
    InSchema(ObjectId),
    /// The tables in this schema.
    TableInSchema(ObjectId),
    /// The object that has this index, constraint, trigger or policy, or the composite type with this OID in `pg_class`.
    HasPart(ObjectId),
    /// The objects with a definition, trigger or parameter that refers to this object or type.
    Uses(ObjectId),
    /// The objects with a column, attribute, base type or subtype of this type.
    HasType(u32),
    /// The tables with a foreign key to this table.
    References(ObjectId),
    /// The sequences of this table's columns.
    OwnedBy(ObjectId),
    /// The continuous aggregates of this table.
    Aggregates(ObjectId),
    Marked(Mark),
}

/// A name, its schema, and the object that has it or that has a part of this name.
type NameEntry = (Arc<str>, ObjectId, ObjectId);

#[derive(Debug, Default, Clone)]
pub(super) struct Indexes {
    pub(super) links: SharedSet<(Link, ObjectId)>,
    pub(super) names: SharedSet<NameEntry>,
    /// Each schema, by its database and name.
    pub(super) schemas: SharedSet<(Option<String>, String, ObjectId)>,
    /// Each parent table with each of its children.
    pub(super) inheritance: SharedSet<(ObjectId, ObjectId)>,
}

/// The versions of an object before and after a change.
type Versions<'a> = [Option<&'a Object>; 2];

fn update<T: Ord + Clone>(
    index: &mut SharedSet<T>,
    versions: Versions<'_>,
    entries_of: fn(&Object) -> Vec<T>,
) {
    let [old, new] = versions.map(|object| BTreeSet::from_iter(object.map(entries_of).unwrap_or_default()));
    for entry in old.difference(&new) {
        index.remove(entry);
    }
    for entry in new.difference(&old) {
        index.insert(entry.clone());
    }
}

impl Indexes {
    pub(super) fn update(&mut self, versions: Versions<'_>) {
        update(&mut self.links, versions, |object| {
            links(object).into_iter().map(|link| (link, object.id())).collect()
        });
        update(&mut self.names, versions, names);
        update(&mut self.schemas, versions, |object| match object {
            Object::Schema(schema) => vec![(schema.database.clone(), schema.name.clone(), schema.id)],
            _ => Vec::new(),
        });
        update(&mut self.inheritance, versions, |object| {
            object.parents().iter().map(|parent| (*parent, object.id())).collect()
        });
    }

    /// The objects of all databases under a key, oldest first.
    pub(super) fn linked(&self, link: Link) -> impl Iterator<Item = ObjectId> {
        let from = self.links.seek(move |(known, _)| *known < link);
        from.take_while(move |(known, _)| *known == link).map(|(_, id)| *id)
    }
}

fn links(object: &Object) -> Vec<Link> {
    let mut links = Vec::from_iter((object.schema() != 0).then(|| Link::InSchema(object.schema())));
    let mut used: Vec<ObjectId> = object.needs().to_vec();
    used.extend(object.dependencies().unwrap_or_default().iter().map(|dependency| dependency.object));
    used.extend(object.declared_collations());
    for trigger in object.triggers() {
        links.push(Link::HasPart(trigger.id));
        used.extend(trigger.referenced.into_iter().chain([trigger.function]));
    }
    let mut types: Vec<u32> =
        object.type_members().iter().flat_map(|(.., ty)| [ty.type_id, ty.oid()]).collect();
    let mut marks = vec![
        (Mark::Legacy, object.dependencies().is_none()),
        (Mark::LongName, !long_names(object).is_empty()),
    ];
    marks.extend(super::corrections::marks(object));

    match object {
        Object::Table(table) => {
            links.extend(table_links(table));
            used.extend(table.of_type);
            types.extend(table.columns.iter().flat_map(|column| [column.type_id, column.declared_type_id()]));
            marks.extend([
                (Mark::Hidden, table.hidden.is_some()),
                (Mark::Jobs, !table.jobs.is_empty()),
                (Mark::StatisticsObjects, !table.statistics_objects.is_empty()),
                (Mark::Hypertable, table.hypertable.is_some()),
                (Mark::Continuous, table.continuous.is_some()),
                (Mark::AutomaticIndex, table.automatic_indexes().next().is_some()),
                (Mark::UnfinishedIndex, table.indexes.iter().any(|index| index.is_building)),
                (Mark::DroppedValues, table.has_dropped_values()),
            ]);
        }
        Object::Sequence(sequence) => links.extend(sequence.owner.map(|(table, _)| Link::OwnedBy(table))),
        Object::Collation(_) => marks.push((Mark::Collation, true)),
        Object::Function(routine) => used.extend(routine.type_ids().chain(routine.needs.iter().copied())),
        Object::Type(own) => match &own.kind {
            TypeKind::Composite { relation, .. } => links.push(Link::HasPart(*relation)),
            TypeKind::Domain(domain) => {
                links.extend(domain.checks.iter().map(|check| Link::HasPart(check.id)))
            }
            TypeKind::Range { .. } => marks.push((Mark::Multirange, true)),
            TypeKind::Enum => {}
        },
        Object::Schema(schema) => {
            marks.push((Mark::Database, schema.name == "public" && schema.database.is_some()))
        }
        Object::View(_) | Object::Access(_) => {}
    }

    let is_defined = |id: &u32| *id >= super::FIRST_ID;
    links.extend(used.into_iter().filter(is_defined).map(Link::Uses));
    links.extend(types.into_iter().filter(is_defined).map(Link::HasType));
    links.extend(marks.into_iter().filter(|(_, is_set)| *is_set).map(|(mark, _)| Link::Marked(mark)));
    links
}

fn table_links(table: &Table) -> impl Iterator<Item = Link> {
    let parts = (table.all_indexes().map(|index| index.id))
        .chain(table.checks.iter().map(|check| check.id))
        .chain(table.statistics_objects.iter().map(|object| object.id))
        .chain(table.publications.iter().map(|membership| membership.id))
        .chain(table.foreign_keys.iter().map(|key| key.id))
        .chain(table.security.policies.iter().map(|policy| policy.id));
    parts
        .map(Link::HasPart)
        .chain(table.foreign_keys.iter().map(|key| Link::References(key.to)))
        .chain(table.continuous.iter().map(|continuous| Link::Aggregates(continuous.source)))
        .chain([Link::TableInSchema(table.schema)])
}

fn names(object: &Object) -> Vec<NameEntry> {
    let entry = |name: &str| (Arc::from(name), object.schema(), object.id());
    let mut entries: Vec<NameEntry> = object.triggers().iter().map(|trigger| entry(&trigger.name)).collect();
    match object {
        Object::Table(table) => {
            let indexes = table.all_indexes().map(|index| &*index.name);
            entries.extend(indexes.chain(table.constraint_names()).chain([&*table.name]).map(entry));
        }
        Object::View(view) => entries.push(entry(&view.name)),
        Object::Sequence(sequence) => entries.push(entry(&sequence.name)),
        Object::Collation(collation) => entries.push(entry(&collation.name)),
        Object::Function(routine) => entries.push(entry(&routine.name)),
        Object::Type(own) => {
            entries.push(entry(&own.name));
            entries.extend(
                own.domain().into_iter().flat_map(|domain| &domain.checks).map(|check| entry(&check.name)),
            );
            entries.extend(own.multirange().map(|other| (Arc::from(&*other.name), other.schema, own.id)));
        }
        Object::Schema(_) | Object::Access(_) => {}
    }
    entries
}

/// The names in a record that are too long for an identifier.
pub(super) fn long_names(object: &Object) -> Vec<&str> {
    let mut names: Vec<&str> = Vec::new();
    match object {
        Object::Schema(schema) => names.extend(schema.database.as_deref().into_iter().chain([&*schema.name])),
        Object::Table(table) => {
            names.extend(table.columns.iter().map(|column| &*column.name));
            names.extend(table.all_indexes().map(|index| &*index.name));
            names.extend(table.constraint_names().chain([&*table.name]));
        }
        Object::View(view) => {
            names.extend(view.columns.iter().map(|(name, ..)| &**name).chain([&*view.name]))
        }
        Object::Sequence(sequence) => names.push(&sequence.name),
        Object::Type(own) => names.push(&own.name),
        Object::Collation(collation) => names.push(&collation.name),
        Object::Access(record) if let super::AccessData::Role(role) = &record.data => names.push(&role.name),
        Object::Function(_) | Object::Access(_) => {}
    }
    names.retain(|name| truncated(name) != *name);
    names
}

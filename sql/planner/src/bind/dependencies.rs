//! Derives the dependencies of stored definitions by binding their text.

use super::stored::Stored;
use std::borrow::Cow;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{
    Catalog, Column, Dependency, Dependent, FIRST_ID, Mark, Object, ObjectId, Table,
};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::data_types::Type;

/// Returns an object with each stored definition replaced for which `map` returns a text.
pub fn map_definitions(
    object: &Object,
    catalog: &Catalog,
    mut map: impl FnMut(Dependent, &str, Stored<'_>) -> Option<String>,
) -> Object {
    let values = if let Object::Type(own) = object {
        own.domain().map(|domain| domain.value_table(catalog))
    } else {
        None
    };
    let table = if let Object::Table(table) = object { Some(&**table) } else { values.as_ref() };
    let type_of = |id: u32| {
        let of_member =
            || catalog.type_of(object.type_members().iter().find(|member| member.0 == id)?.2.type_id);
        table.and_then(|table| table.column(id)).map(Column::ty).or_else(of_member).unwrap_or(Type::Unknown)
    };

    let mut mapped = object.clone();
    for (dependent, text) in mapped.definitions_mut() {
        let kind = match (dependent, table) {
            (Dependent::Query, _) if let Object::Function(routine) = object => Stored::Body(routine),
            (Dependent::Query | Dependent::Policy(_), _) => Stored::Query,
            (Dependent::Default(id), _) => Stored::Default(type_of(id)),
            (Dependent::Generated(id), Some(table)) => Stored::Generated(table, type_of(id)),
            (Dependent::Check(_) | Dependent::Publication(_) | Dependent::Statistics(_), Some(table)) => {
                Stored::OfRow(table)
            }
            (Dependent::Trigger(_), Some(table)) => Stored::Trigger(table),
            (_, None) => Stored::Default(Type::Bool),
        };
        if let Some(new) = map(dependent, text, kind) {
            *text = new;
        }
    }
    mapped
}

/// Returns the objects and columns that a definition refers to. None if it does not bind.
fn references(
    text: &str,
    kind: Stored<'_>,
    environment: &Environment,
) -> Option<Vec<(ObjectId, Option<u32>)>> {
    let record = kind.record(text, environment).ok()?;
    let objects = record.named(&environment.catalog).into_iter().map(|id| (id, None));
    let columns = record.references.columns.into_iter().filter_map(|(_, source)| source);
    Some(objects.chain(columns.map(|(table, column)| (table, Some(column)))).collect())
}

/// Returns the columns that an expression on a table's rows reads, in the order of their first use.
pub fn columns_in(expression: &str, table: &Table, environment: &Environment) -> Vec<u32> {
    let mut seen = BTreeSet::new();
    let found = references(expression, Stored::OfRow(table), environment).unwrap_or_default();
    found.into_iter().filter_map(|(_, column)| column).filter(|column| seen.insert(*column)).collect()
}

/// Derives an object's dependencies. A query that does not bind depends on every column of the tables that it was created with.
pub fn derive_dependencies(object: &Object, environment: &Environment) -> Vec<Dependency> {
    let mut all = BTreeSet::new();
    map_definitions(object, &environment.catalog, |dependent, text, kind| {
        let needs = if dependent == Dependent::Query { object.needs() } else { &[] };
        let found = references(text, kind, environment).unwrap_or_else(|| {
            let tables = needs.iter().filter_map(|id| environment.catalog.table(*id));
            tables.flat_map(|table| table.columns.iter().map(|column| (table.id, Some(column.id)))).collect()
        });
        let found = needs.iter().map(|id| (*id, None)).chain(found).filter(|(id, _)| *id != 0);
        all.extend(found.map(|(object, column)| Dependency { dependent, object, column }));
        None
    });
    for membership in object.as_table().into_iter().flat_map(|table| &table.publications) {
        let (dependent, object) = (Dependent::Publication(membership.id), object.id());
        all.extend(membership.columns.iter().map(|id| Dependency { dependent, object, column: Some(*id) }));
    }
    for trigger in object.triggers() {
        let objects = [trigger.function].into_iter().chain(trigger.referenced).filter(|id| *id >= FIRST_ID);
        let found =
            objects.map(|id| (id, None)).chain(trigger.columns.iter().map(|id| (object.id(), Some(*id))));
        all.extend(found.map(|(object, column)| Dependency {
            dependent: Dependent::Trigger(trigger.id),
            object,
            column,
        }));
    }
    all.into_iter().collect()
}

/// Returns the catalog with the dependencies that records of cluster version 1 lack. Such a record is stored with them when it next changes.
pub fn migrate_dependencies(environment: &Environment) -> Catalog {
    let mut catalog = Catalog::clone(&environment.catalog);
    for object in environment.catalog.marked(Mark::Legacy) {
        catalog.put(object.clone().with_dependencies(Some(derive_dependencies(object, environment))));
    }
    catalog
}

/// Returns an object's recorded dependencies, or derives them.
pub fn dependencies<'a>(object: &'a Object, environment: &Environment) -> Cow<'a, [Dependency]> {
    object.dependencies().map_or_else(|| derive_dependencies(object, environment).into(), Cow::from)
}

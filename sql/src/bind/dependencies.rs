//! Derives the dependencies of stored definitions by binding their text.

use super::stored::Stored;
use crate::catalog::{Catalog, Dependency, Dependent, Object, ObjectId, Table};
use crate::functions::Environment;
use std::borrow::Cow;
use std::collections::BTreeSet;

fn definitions(object: &Object) -> Vec<(Dependent, &str, Stored<'_>)> {
    let mut all: Vec<_> =
        object.query().map(|query| (Dependent::Query, query, Stored::Query)).into_iter().collect();
    if let Object::Table(table) = object {
        for column in table.columns.iter().filter(|column| !column.is_dropped) {
            let (default, generated) = (column.default.as_deref(), column.generated.as_deref());
            all.extend(
                default.map(|text| (Dependent::Default(column.id), text, Stored::Default(column.ty()))),
            );
            all.extend(generated.map(|text| (Dependent::Generated(column.id), text, Stored::OfRow(table))));
        }
        let checks = table.checks.iter();
        all.extend(
            checks.map(|check| (Dependent::Check(check.id), &*check.expression, Stored::OfRow(table))),
        );
    }
    all
}

/// Returns the objects and columns that a definition refers to. None if it does not bind.
fn references(
    text: &str,
    kind: Stored<'_>,
    environment: &Environment,
) -> Option<Vec<(ObjectId, Option<u32>)>> {
    let binder = kind.bind(text, environment).ok()?;
    let objects = binder.named().into_iter().map(|id| (id, None));
    let columns = binder.record.take()?.references.columns.into_iter().filter_map(|(_, source)| source);
    Some(objects.chain(columns.map(|(table, column)| (table, Some(column)))).collect())
}

/// Returns the columns that an expression on a table's rows reads, in the order of their first use.
pub(crate) fn columns_in(expression: &str, table: &Table, environment: &Environment) -> Vec<u32> {
    let mut seen = BTreeSet::new();
    let found = references(expression, Stored::OfRow(table), environment).unwrap_or_default();
    found.into_iter().filter_map(|(_, column)| column).filter(|column| seen.insert(*column)).collect()
}

/// Derives an object's dependencies. A query that does not bind depends on every column of the tables that it was created with.
pub(crate) fn derive_dependencies(object: &Object, environment: &Environment) -> Vec<Dependency> {
    let mut all = BTreeSet::new();
    for (dependent, text, kind) in definitions(object) {
        let needs = if dependent == Dependent::Query { object.needs() } else { &[] };
        let found = references(text, kind, environment).unwrap_or_else(|| {
            let tables = needs.iter().filter_map(|id| environment.catalog.table(*id));
            tables.flat_map(|table| table.columns.iter().map(|column| (table.id, Some(column.id)))).collect()
        });
        let found = needs.iter().map(|id| (*id, None)).chain(found);
        all.extend(found.map(|(object, column)| Dependency { dependent, object, column }));
    }
    all.into_iter().collect()
}

/// Returns the catalog with the dependencies that records of cluster version 1 lack. Such a record is stored with them when it next changes.
pub(crate) fn migrate_dependencies(environment: &Environment) -> Catalog {
    let mut catalog = Catalog::clone(&environment.catalog);
    for object in environment.catalog.objects().filter(|object| object.dependencies().is_none()) {
        catalog.put(object.clone().with_dependencies(Some(derive_dependencies(object, environment))));
    }
    catalog
}

/// Returns an object's recorded dependencies, or derives them.
pub(crate) fn dependencies<'a>(object: &'a Object, environment: &Environment) -> Cow<'a, [Dependency]> {
    object.dependencies().map_or_else(|| derive_dependencies(object, environment).into(), Cow::from)
}

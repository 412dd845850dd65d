//! Finds the comments on objects.

use super::classes::{
    CLASS, CONSTRAINT, DATABASE, EXTENSION, POLICY, PUBLICATION, ROLE, SCHEMA, STATISTICS, TRIGGER, class_of,
    relation_of,
};
use super::constraints::Constraint;
use crate::functions::names::own_id;
use crate::functions::system::{DATABASE_ID, optional};
use crate::functions::{Environment, int_at};
use std::ops::RangeBounds;
use trandb_sql_catalog::definitions::subscriptions::PG_SUBSCRIPTION;
use trandb_sql_catalog::definitions::{Catalog, FIRST_ID, Object, PUBLIC};
use trandb_sql_catalog::large_objects;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// A row of `pg_description`.
pub struct Comment {
    pub class: u32,
    pub object: u32,
    pub column: u32,
    pub text: String,
}

fn comment(class: u32, object: u32, text: &str) -> Comment {
    Comment { class, object, column: 0, text: text.to_owned() }
}

/// Returns the comments on an object, and on those of its parts that still exist.
fn of_object(object: &Object, catalog: &Catalog) -> Vec<Comment> {
    let table = catalog.table(object.id());
    let in_table = table.iter().flat_map(|table| &table.comments).map(|(part, text)| (part, text));
    let beside = catalog.stored_access(object.id()).into_iter().flat_map(|access| &access.comments);
    let stored = in_table.chain(beside).filter_map(|(&part, text)| match part {
        0 => Some(comment(class_of(object), object.id(), text)),
        1..FIRST_ID => object
            .type_members()
            .iter()
            .any(|(number, ..)| *number == part)
            .then(|| Comment { column: part, ..comment(CLASS, relation_of(object), text) }),
        _ if Constraint::of(object).iter().any(|constraint| constraint.id == part) => {
            Some(comment(CONSTRAINT, part, text))
        }
        _ if table?.all_indexes().any(|index| index.id == part) => Some(comment(CLASS, part, text)),
        _ if table?.statistics_object(part).is_some() => Some(comment(STATISTICS, part, text)),
        _ => table?
            .security
            .policies
            .iter()
            .any(|policy| policy.id == part)
            .then(|| comment(POLICY, part, text)),
    });
    let triggers = object
        .triggers()
        .iter()
        .filter_map(|trigger| Some(comment(TRIGGER, trigger.id, trigger.comment.as_ref()?)));
    stored.chain(triggers).collect()
}

/// Returns the comments on some objects of the current database, on its schema `public`, and on its extensions.
pub fn comments<'a>(objects: impl Iterator<Item = &'a Object>, catalog: &Catalog) -> Vec<Comment> {
    let public = catalog.own_database_key();
    let objects = objects.filter(|object| object.id() != public && !matches!(object, Object::Access(_)));
    let mut all: Vec<Comment> = objects.flat_map(|object| of_object(object, catalog)).collect();

    let subscriptions = catalog.subscriptions().iter();
    all.extend(subscriptions.filter_map(|own| Some(comment(PG_SUBSCRIPTION, own.id, own.comment.as_ref()?))));

    all.extend(
        catalog
            .publications()
            .iter()
            .filter_map(|it| Some(comment(PUBLICATION, it.id, it.comment.as_ref()?))),
    );

    // `pg_dump` knows this default.
    let text = catalog
        .stored_access(public)
        .and_then(|access| access.comments.get(&0))
        .map_or("standard public schema", String::as_str);
    all.extend((!text.is_empty()).then(|| comment(SCHEMA, public, text)));
    all.extend(
        catalog
            .extensions()
            .into_iter()
            .filter_map(|(extension, installed)| Some(comment(EXTENSION, extension.id, &installed.comment?))),
    );
    all
}

/// Returns the comments on the large objects in a range of OIDs.
pub fn large_object_comments(ids: impl RangeBounds<u32>, catalog: &Catalog) -> Vec<Comment> {
    let all = catalog.database_access(catalog.own_database_key()).large_object_comments;
    all.range(ids).map(|(id, text)| comment(large_objects::PAGES, *id, text)).collect()
}

/// Returns the comments on databases and roles.
pub fn shared_comments(environment: &Environment) -> Vec<Comment> {
    let catalog = &environment.catalog;
    let keys = catalog.databases().into_iter().map(|(id, _)| (id, id)).chain([(DATABASE_ID, PUBLIC)]);
    let databases = keys.filter_map(|(id, key)| {
        Some(comment(DATABASE, id, catalog.database_access(key).access.comments.get(&0)?))
    });
    let directory = environment.authority.directory(catalog);
    databases
        .chain(
            directory
                .entries()
                .filter_map(|entry| Some(comment(ROLE, entry.id, entry.role.comment.as_ref()?))),
        )
        .collect()
}

/// The second argument is the number of a column, or the name of a system table.
fn find(all: Vec<Comment>, args: &[Value], catalog: &Catalog) -> Result<Value> {
    let class = args.get(1).and_then(Value::as_text);
    let is_meant = |comment: &Comment| {
        [comment.object, comment.column].map(i64::from) == [int_at(args, 0), int_at(args, 1)]
            && class.is_none_or(|name| {
                catalog.system_tables().any(|table| table.id == comment.class && table.name == name)
            })
    };
    optional(all.into_iter().find(is_meant).map(|comment| comment.text))
}

pub(super) fn description(args: &[Value], environment: &Environment) -> Result<Value> {
    let catalog = &environment.catalog;
    if args.get(1).and_then(Value::as_text) == Some("pg_largeobject") {
        let id = int_at(args, 0) as u32;
        return find(large_object_comments(id..=id, catalog), args, catalog);
    }
    let Some(id) = own_id(int_at(args, 0), &environment.catalog) else { return Ok(Value::Null) };
    let found = match catalog.object(id).or_else(|| catalog.owner_of_part(id)) {
        Some(Object::Schema(_) | Object::Access(_)) | None => {
            comments(catalog.own_object(id).into_iter(), catalog)
        }
        Some(object) => of_object(object, catalog),
    };
    find(found, args, catalog)
}

pub(super) fn shared_description(args: &[Value], environment: &Environment) -> Result<Value> {
    find(shared_comments(environment), args, &environment.catalog)
}

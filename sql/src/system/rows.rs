//! What stands in the tables of `pg_catalog`: rows made of the catalog.

use super::{id, text};
use crate::catalog::{Column, Deferral, FIRST_ID, Index, Object, PG_CATALOG, TEMPORARY, Table};
use crate::functions::Environment;
use crate::functions::names::ARRAY_IN;
use crate::functions::system::{OWNER, constraint_of, default_of, typed_default_of};
use crate::types::Enum;
use crate::types::Type::{self, Bool, Oid, Text, Timestamptz};
use crate::value::zone::all as all_zones;
use crate::value::{Array, Interval, Value};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The number of the only access method, and of the database that is always there.
pub(super) const BTREE: u32 = 403;
pub(super) const HEAP: u32 = 2;
pub(super) const DATABASE_ID: u32 = 16_000;

pub(super) fn flag(value: bool) -> Value {
    Value::Bool(value)
}

pub(super) fn int(number: i64) -> Value {
    Value::Int(number)
}

fn numbers(numbers: impl IntoIterator<Item = u32>) -> Value {
    Value::Array(Arc::new(Array::of(numbers.into_iter().map(|number| Value::Int(number.into())).collect())))
}

/// The catalog's vectors begin with number zero.
pub(super) fn vector(entries: impl IntoIterator<Item = i64>) -> Value {
    let elements: Vec<Value> = entries.into_iter().map(Value::Int).collect();
    Value::Array(Arc::new(Array { dimensions: vec![(elements.len(), 0)], elements }))
}

/// Columns of `pg_class` that `ANALYZE` fills.
const PAGES: usize = 9;
const TUPLES: usize = 10;

fn relation(
    id_: u32,
    name: &str,
    schema: u32,
    kind: &str,
    columns: usize,
    more: (bool, usize, bool),
) -> Vec<Value> {
    let (has_index, checks, has_keys) = more;
    vec![
        id(id_),
        text(name),
        id(schema),
        id(0),
        id(0),
        id(OWNER),
        id(match kind {
            "i" => BTREE,
            "r" | "m" => HEAP,
            _ => 0,
        }),
        id(id_),
        id(0),
        int(0),
        Value::Float(-1.0),
        int(0),
        id(0),
        flag(has_index),
        flag(false),
        text(if schema == TEMPORARY { "t" } else { "p" }),
        text(kind),
        int(columns as i64),
        int(checks as i64),
        flag(matches!(kind, "v" | "m")),
        flag(has_keys),
        flag(false),
        flag(false),
        flag(false),
        flag(true),
        text("d"),
        flag(false),
        id(0),
        id(0),
        id(0),
        Value::Null,
        Value::Null,
        Value::Null,
    ]
}

pub(super) fn classes(environment: &Environment) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for table in super::all() {
        rows.push(relation(
            table.id,
            table.name,
            table.schema,
            if table.schema == PG_CATALOG { "r" } else { "v" },
            table.columns.len(),
            (false, 0, false),
        ));
    }
    let keys = environment.catalog.tables().flat_map(|table| &table.foreign_keys);
    let referred: BTreeSet<u32> = keys.map(|key| key.to).collect();
    for object in environment.catalog.objects() {
        match object {
            Object::Table(table) => {
                let more = (
                    table.all_indexes().next().is_some(),
                    table.checks.len(),
                    // PostgreSQL checks references by triggers on both tables.
                    !table.foreign_keys.is_empty() || referred.contains(&table.id),
                );
                let mut row =
                    relation(table.id, &table.name, table.schema, table.letter(), table.columns.len(), more);
                if let Some(statistics) = &table.statistics {
                    row[PAGES] = int(statistics.pages() as i64);
                    row[TUPLES] = Value::Float(statistics.rows as f64);
                }
                rows.push(row);
                for index in table.all_indexes() {
                    rows.push(relation(
                        index.id,
                        &index.name,
                        table.schema,
                        "i",
                        index.columns.len(),
                        (false, 0, false),
                    ));
                }
            }
            Object::View(view) => rows.push(relation(
                view.id,
                &view.name,
                view.schema,
                "v",
                view.columns.len(),
                (false, 0, false),
            )),
            Object::Sequence(sequence) => {
                rows.push(relation(sequence.id, &sequence.name, sequence.schema, "S", 3, (false, 0, false)))
            }
            Object::Schema(_) | Object::Type(_) | Object::Function(_) => {}
        }
    }
    rows
}

/// How PostgreSQL would store long values of a type.
fn storage(ty: Type) -> Value {
    text(match ty {
        Type::Numeric => "m",
        _ if ty.size() > 0 => "p",
        _ => "x",
    })
}

fn attribute(
    table: u32,
    number: i64,
    name: &str,
    ty: Type,
    modifier: i32,
    column: Option<&Column>,
) -> Vec<Value> {
    let is = |test: fn(&Column) -> bool| flag(column.is_some_and(test));
    let identity = match column.and_then(|column| column.identity) {
        Some(crate::catalog::Identity::Always) => "a",
        Some(crate::catalog::Identity::ByDefault) => "d",
        None => "",
    };
    let generated = if column.is_some_and(|column| column.generated.is_some()) { "s" } else { "" };
    vec![
        id(table),
        text(name),
        id(ty.oid()),
        int(-1),
        int(ty.size().into()),
        int(number),
        int(i64::from(matches!(ty, Type::Array(_)))),
        int(-1),
        int(modifier.into()),
        flag(ty.size() > 0 && ty.size() <= 8),
        storage(ty),
        text("i"),
        text(""),
        is(|column| column.not_null),
        is(|column| default_of(column).is_some()),
        flag(false),
        text(identity),
        text(generated),
        is(|column| column.is_dropped),
        flag(true),
        int(0),
        id(if ty.is_text() { 100 } else { 0 }),
        Value::Null,
        Value::Null,
        Value::Null,
        Value::Null,
    ]
}

/// A table's columns by their numbers. Tools count on it that none is left out, so hidden ones before others are shown as dropped.
fn numbered<'a>(table: &'a Table) -> Vec<Cow<'a, Column>> {
    let last = table.columns.iter().filter(|column| !column.is_hidden).map(|column| column.id).max();
    let mut columns: Vec<&Column> = table.columns.iter().filter(|column| Some(column.id) <= last).collect();
    columns.sort_by_key(|column| column.id);
    let dropped = |column: &Column| Column {
        name: format!("........pg.dropped.{}........", column.id),
        is_dropped: true,
        not_null: false,
        default: None,
        generated: None,
        ..column.clone()
    };
    let shown = |column: &'a Column| {
        if column.is_hidden { Cow::Owned(dropped(column)) } else { Cow::Borrowed(column) }
    };
    columns.into_iter().map(shown).collect()
}

pub(super) fn attributes(environment: &Environment) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for table in super::all() {
        for (number, (name, ty)) in (1..).zip(table.columns) {
            rows.push(attribute(table.id, number, name, *ty, -1, None));
        }
    }
    for object in environment.catalog.objects() {
        match object {
            Object::Table(table) => {
                for column in numbered(table) {
                    rows.push(attribute(
                        table.id,
                        column.id.into(),
                        &column.name,
                        column.ty(),
                        column.modifier,
                        Some(&column),
                    ));
                }
                for index in table.all_indexes() {
                    for (number, part) in (1..).zip(&index.columns) {
                        let Some(column) = table.column(part.column) else { continue };
                        rows.push(attribute(
                            index.id,
                            number,
                            &column.name,
                            column.ty(),
                            column.modifier,
                            None,
                        ));
                    }
                }
            }
            Object::View(view) => {
                for (number, (name, ty, modifier)) in (1..).zip(&view.columns) {
                    rows.push(attribute(
                        view.id,
                        number,
                        name,
                        environment.catalog.type_of(*ty).unwrap_or(Text),
                        *modifier,
                        None,
                    ));
                }
            }
            Object::Sequence(_) | Object::Schema(_) | Object::Type(_) | Object::Function(_) => {}
        }
    }
    rows
}

pub(super) fn each_index(environment: &Environment) -> impl Iterator<Item = (&Arc<Table>, &Index, bool)> {
    environment.catalog.tables().flat_map(|table| {
        table
            .all_indexes()
            .map(move |index| (table, index, table.has_primary_key() && index.id == table.rows.id))
    })
}

pub(super) fn indexes(environment: &Environment) -> Vec<Vec<Value>> {
    let row =
        |(table, index, is_primary): (&Arc<Table>, &Index, bool)| {
            let count = index.columns.len() as i64;
            let is_computed = |id| table.column(id).is_some_and(Column::is_computed);
            let text_of = |ids: Vec<u32>| {
                let texts: Vec<String> =
                    ids.into_iter().filter_map(|id| table.column(id)?.generated.clone()).collect();
                if texts.is_empty() { Value::Null } else { text(texts.join(", ")) }
            };
            vec![
                id(index.id),
                id(table.id),
                int(count),
                int(count),
                flag(index.is_unique),
                flag(false),
                flag(is_primary),
                flag(false),
                flag(true),
                flag(false),
                flag(!index.is_building),
                flag(false),
                flag(!index.is_building),
                flag(true),
                flag(false),
                vector(
                    index
                        .columns
                        .iter()
                        .map(|part| if is_computed(part.column) { 0 } else { part.column.into() }),
                ),
                vector(index.columns.iter().map(|_| 0)),
                vector(table.parts(index).iter().map(|part| super::views::operator_class(part.ty).0.into())),
                vector(index.columns.iter().map(|part| {
                    i64::from(part.descending) + 2 * i64::from(part.descending != part.moves_nulls)
                })),
                text_of(index.columns.iter().map(|part| part.column).filter(|id| is_computed(*id)).collect()),
                text_of(index.only_if.into_iter().collect()),
            ]
        };
    each_index(environment).map(row).collect()
}

pub(super) fn constraints(environment: &Environment) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    let letter = |action: crate::catalog::OnChange| {
        use crate::catalog::OnChange::{Cascade, NoAction, Restrict, SetDefault, SetNull};
        text(match action {
            NoAction => "a",
            Restrict => "r",
            Cascade => "c",
            SetNull => "n",
            SetDefault => "d",
        })
    };
    for table in environment.catalog.tables() {
        let mut push = |number: u32,
                        name: &str,
                        kind: &str,
                        index: u32,
                        columns: Value,
                        key: Option<&crate::catalog::ForeignKey>| {
            rows.push(vec![
                id(number),
                text(name),
                id(table.schema),
                text(kind),
                flag(key.is_some_and(|key| key.deferral != Deferral::Never)),
                flag(key.is_some_and(|key| key.deferral == Deferral::Always)),
                flag(true),
                id(table.id),
                id(0),
                id(index),
                id(0),
                id(key.map_or(0, |key| key.to)),
                key.map_or(text(" "), |key| letter(key.on_update)),
                key.map_or(text(" "), |key| letter(key.on_delete)),
                text(if key.is_some() { "s" } else { " " }),
                flag(true),
                int(0),
                flag(true),
                columns,
                key.map_or(Value::Null, |key| numbers(key.to_columns.iter().copied())),
                Value::Null,
            ]);
        };
        for index in table.all_indexes().filter(|index| index.is_constraint) {
            let kind = if table.has_primary_key() && index.id == table.rows.id { "p" } else { "u" };
            push(
                constraint_of(index),
                &index.name,
                kind,
                index.id,
                numbers(index.columns.iter().map(|part| part.column)),
                None,
            );
        }
        for check in &table.checks {
            let columns = numbers(crate::bind::columns_in(&check.expression, table, environment));
            push(check.id, &check.name, "c", 0, columns, None);
        }
        for key in &table.foreign_keys {
            let to = environment.catalog.table(key.to);
            let index = to.and_then(|to| key.index_of(to)).map_or(0, |index| index.id);
            push(key.id, &key.name, "f", index, numbers(key.columns.iter().copied()), Some(key));
        }
    }
    rows
}

fn enums(environment: &Environment) -> impl Iterator<Item = &Arc<Enum>> {
    environment.catalog.objects().filter_map(|object| match object {
        Object::Type(own) => Some(own),
        _ => None,
    })
}

pub(super) fn labels(environment: &Environment) -> Vec<Vec<Value>> {
    let rows = enums(environment).flat_map(|own| {
        let label = |(place, label): (u32, &String)| {
            vec![id(own.id + place), id(own.id), Value::Float(place.into()), text(label.clone())]
        };
        (1..).zip(own.labels.values()).map(label).collect::<Vec<_>>()
    });
    rows.collect()
}

pub(super) fn types(environment: &Environment) -> Vec<Vec<Value>> {
    let schema_of = |ty: Type| match ty {
        Type::Enum(own) | Type::Array(&Type::Enum(own)) => own.schema,
        _ => PG_CATALOG,
    };
    let row = |ty: Type| {
        let element = if let Type::Array(element) = ty { element.oid() } else { 0 };
        let array = ty.array().map_or(0, Type::oid);
        vec![
            id(ty.oid()),
            text(ty.catalog_name()),
            id(schema_of(ty)),
            id(OWNER),
            int(ty.size().into()),
            flag(ty.size() > 0 && ty.size() <= 8),
            text(match ty {
                Type::Record | Type::Void | Type::Unknown => "p",
                Type::Enum(_) => "e",
                _ => "b",
            }),
            text(ty.category().to_string()),
            flag(matches!(ty, Text | Type::Float8 | Bool | Oid | Type::Interval | Timestamptz)),
            flag(true),
            text(","),
            id(0),
            id(element),
            id(array),
            flag(false),
            id(0),
            int(-1),
            int(0),
            id(if ty.is_text() { 100 } else { 0 }),
            Value::Null,
            int(if ty.element().is_some() { ARRAY_IN.1 } else { 0 }),
            text(ty.catalog_name() + "out"),
            text("i"),
            storage(ty),
            Value::Null,
        ]
    };
    let all: Vec<Type> =
        Type::all().chain(enums(environment).filter_map(|own| environment.catalog.type_of(own.id))).collect();
    let arrays = all.iter().filter_map(|ty| ty.array()).filter(|array| array.oid() != 0);
    all.iter().copied().chain(arrays).map(row).collect()
}

pub(super) fn descriptions(environment: &Environment) -> Vec<Vec<Value>> {
    let of_table = |table: &Arc<Table>| {
        // A column's number, or else that of an index or a constraint.
        let row = |(about, comment): &(u32, String)| {
            let (object, class, column) = match *about {
                column if column < FIRST_ID => (table.id, 1259, column),
                index if table.indexes.iter().any(|own| own.id == index) => (index, 1259, 0),
                constraint => (constraint, 2606, 0),
            };
            vec![id(object), id(class), id(column), text(comment.clone())]
        };
        table.comments.iter().map(row).collect::<Vec<_>>()
    };
    // PostgreSQL's own comment, by which `pg_dump` knows that nobody has written another one.
    let schemas = environment.catalog.schemas().into_iter().filter(|(_, name)| name == "public");
    let public = schemas.map(|(number, _)| vec![id(number), id(2615), id(0), text("standard public schema")]);
    environment.catalog.tables().flat_map(of_table).chain(public).collect()
}

pub(super) fn zones(environment: &Environment) -> Vec<Vec<Value>> {
    let row = |(name, short, ahead, is_summer): (String, String, i32, bool)| {
        let ahead = Interval { micros: i64::from(ahead) * 1_000_000, ..Interval::default() };
        vec![text(name), text(short), Value::Interval(ahead), flag(is_summer)]
    };
    all_zones(environment.now).into_iter().map(row).collect()
}

pub(super) fn settings(environment: &Environment) -> Vec<Vec<Value>> {
    let row = |(name, value): (&String, &String)| {
        let value = text(value.clone());
        vec![
            text(name.clone()),
            value.clone(),
            Value::Null,
            text("Settings"),
            text("user"),
            text("string"),
            text("default"),
            value.clone(),
            value,
        ]
    };
    environment.settings.iter().map(row).collect()
}

/// A number for the default of a column: a table has fewer than 2048 columns.
pub(super) fn default_number(table: &Table, column: &Column) -> u32 {
    table.id << 11 | column.id
}

pub(super) fn defaults(environment: &Environment) -> Vec<Vec<Value>> {
    let of_table = |table: &Arc<Table>| {
        let row = |column: &Column| {
            let default = typed_default_of(column, environment).filter(|_| column.is_visible())?;
            Some(vec![id(default_number(table, column)), id(table.id), id(column.id), text(default)])
        };
        table.columns.iter().filter_map(row).collect::<Vec<_>>()
    };
    environment.catalog.tables().flat_map(of_table).collect()
}

pub(super) fn sequences(environment: &Environment) -> Vec<Vec<Value>> {
    let row = |object: &Object| match object {
        Object::Sequence(sequence) => Some(vec![
            id(sequence.id),
            id(sequence.type_id),
            int(sequence.start),
            int(sequence.increment),
            int(sequence.max),
            int(sequence.min),
            int(sequence.cache),
            flag(sequence.cycles),
        ]),
        _ => None,
    };
    environment.catalog.objects().filter_map(row).collect()
}

pub(super) fn collation(number: u32, name: &str, provider: &str) -> Vec<Value> {
    vec![
        id(number),
        text(name),
        id(PG_CATALOG),
        id(OWNER),
        text(provider),
        flag(true),
        int(-1),
        text("C"),
        text("C"),
        Value::Null,
        Value::Null,
    ]
}

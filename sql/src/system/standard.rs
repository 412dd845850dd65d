//! `information_schema`, as far as it is asked for.

use super::{Definition, id, optional, text};
use crate::bind::{of_row, shown_expression, shown_query};
use crate::catalog::{Column, Deferral, INFORMATION_SCHEMA, Identity, Object, OnChange, TEMPORARY, Table};
use crate::functions::Environment;
use crate::functions::system::typed_default_of;
use crate::types::Type::{self, Int4, Name, Text};
use crate::value::Value;
use std::sync::Arc;

fn yes(value: bool) -> Value {
    text(if value { "YES" } else { "NO" })
}

fn tables(environment: &Environment) -> Vec<Vec<Value>> {
    let row = |schema: u32, name: &str, kind: &str| {
        vec![
            text(environment.catalog.database_name()),
            text(environment.catalog.schema_name(schema)),
            text(name),
            text(kind),
            yes(kind != "VIEW"),
            yes(false),
        ]
    };
    let made = environment.catalog.objects().filter_map(|object| match object {
        Object::Table(table) if table.schema == TEMPORARY => {
            Some(row(table.schema, &table.name, "LOCAL TEMPORARY"))
        }
        Object::Table(table) if table.holds.is_none() => Some(row(table.schema, &table.name, "BASE TABLE")),
        Object::View(view) => Some(row(view.schema, &view.name, "VIEW")),
        _ => None,
    });
    super::all().map(|table| row(table.schema, table.name, "VIEW")).chain(made).collect()
}

fn column(
    environment: &Environment,
    place: (String, &str),
    number: u32,
    name: &str,
    ty: Type,
    modifier: i32,
    of_table: Option<(&Table, &Column)>,
) -> Vec<Value> {
    let column = of_table.map(|(_, column)| column);
    let sequence = of_table.filter(|(_, column)| column.identity.is_some()).and_then(|(table, column)| {
        environment.catalog.objects().find_map(|object| match object {
            Object::Sequence(sequence) if sequence.owner == Some((table.id, column.id)) => Some(sequence),
            _ => None,
        })
    });
    let length =
        crate::types::Modifier(modifier).characters().filter(|_| matches!(ty, Type::Varchar | Type::Char));
    let digits = crate::types::Modifier(modifier).precision_and_scale().filter(|_| ty == Type::Numeric);
    let precision = match ty {
        Type::Int2 => Some(16),
        Int4 => Some(32),
        Type::Int8 => Some(64),
        Type::Float4 => Some(24),
        Type::Float8 => Some(53),
        _ => digits.map(|(precision, _)| i64::from(precision)),
    };
    let scale = if ty.is_integer() { Some(0) } else { digits.map(|(_, scale)| i64::from(scale)) };
    let number_or_null = |number: Option<i64>| number.map_or(Value::Null, Value::Int);
    let identity = column.and_then(|column| column.identity);
    let generated = column.and_then(|column| column.generated.clone());
    vec![
        text(environment.catalog.database_name()),
        text(place.0),
        text(place.1),
        text(name),
        id(number),
        // The default: see below.
        Value::Null,
        yes(!column.is_some_and(|column| column.not_null)),
        text(match ty {
            Type::Array(_) => "ARRAY".to_owned(),
            Type::Enum(_) => "USER-DEFINED".to_owned(),
            ty => ty.to_string(),
        }),
        number_or_null(length.map(|length| length as i64)),
        number_or_null(precision),
        number_or_null(scale),
        Value::Null,
        text(match ty.element().unwrap_or(ty) {
            Type::Enum(own) => environment.catalog.schema_name(own.schema),
            _ => "pg_catalog".to_owned(),
        }),
        text(ty.catalog_name()),
        yes(identity.is_some()),
        optional(identity.map(|identity| if identity == Identity::Always { "ALWAYS" } else { "BY DEFAULT" })),
        text(if generated.is_some() { "ALWAYS" } else { "NEVER" }),
        optional(generated),
        yes(true),
        number_or_null(match ty {
            Type::Date => Some(0),
            Type::Time | Type::Timestamp | Type::Timestamptz | Type::Interval => {
                Some(if (0..6).contains(&modifier) { modifier.into() } else { 6 })
            }
            _ => None,
        }),
        optional(sequence.map(|sequence| sequence.start.to_string())),
        optional(sequence.map(|sequence| sequence.increment.to_string())),
        optional(sequence.map(|sequence| sequence.max.to_string())),
        optional(sequence.map(|sequence| sequence.min.to_string())),
        yes(sequence.is_some_and(|sequence| sequence.cycles)),
    ]
}

fn columns(environment: &Environment) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for object in environment.catalog.objects() {
        match object {
            Object::Table(table) => {
                for (number, found) in (1..).zip(table.columns.iter().filter(|column| column.is_visible())) {
                    let place = (environment.catalog.schema_name(table.schema), &*table.name);
                    let mut row = column(
                        environment,
                        place,
                        number,
                        &found.name,
                        found.ty(),
                        found.modifier,
                        Some((table, found)),
                    );
                    if let Some(default) =
                        typed_default_of(found, environment).filter(|_| found.generated.is_none())
                    {
                        row[5] = text(shown_expression(&default, Some(table), environment));
                    }
                    rows.push(row);
                }
            }
            Object::View(view) => {
                for (number, (name, ty, modifier)) in (1..).zip(&view.columns) {
                    let place = (environment.catalog.schema_name(view.schema), &*view.name);
                    rows.push(column(
                        environment,
                        place,
                        number,
                        name,
                        environment.catalog.type_of(*ty).unwrap_or(Text),
                        *modifier,
                        None,
                    ));
                }
            }
            Object::Schema(_) | Object::Sequence(_) | Object::Type(_) | Object::Function(_) => {}
        }
    }
    rows
}

/// A constraint: its table, name, kind, columns, and the foreign key that it is.
type Constraint<'a> =
    (&'a Arc<Table>, String, &'static str, Vec<u32>, Option<&'a crate::catalog::ForeignKey>);

fn each_constraint(environment: &Environment) -> Vec<Constraint<'_>> {
    let mut all = Vec::new();
    for table in environment.catalog.tables() {
        for index in table.all_indexes().filter(|index| index.is_constraint) {
            let kind =
                if table.has_primary_key() && index.id == table.rows.id { "PRIMARY KEY" } else { "UNIQUE" };
            all.push((
                table,
                index.name.clone(),
                kind,
                index.columns.iter().map(|part| part.column).collect(),
                None,
            ));
        }
        all.extend(table.checks.iter().map(|check| (table, check.name.clone(), "CHECK", Vec::new(), None)));
        all.extend(
            table
                .foreign_keys
                .iter()
                .map(|key| (table, key.name.clone(), "FOREIGN KEY", key.columns.clone(), Some(key))),
        );
    }
    all
}

fn constraints(environment: &Environment) -> Vec<Vec<Value>> {
    let all = each_constraint(environment).into_iter();
    all.map(|(table, name, kind, _, key)| {
        let schema = text(environment.catalog.schema_name(table.schema));
        vec![
            text(environment.catalog.database_name()),
            schema.clone(),
            text(name),
            text(environment.catalog.database_name()),
            schema,
            text(table.name.clone()),
            text(kind),
            yes(key.is_some_and(|key| key.deferral != Deferral::Never)),
            yes(key.is_some_and(|key| key.deferral == Deferral::Always)),
        ]
    })
    .collect()
}

fn key_columns(environment: &Environment) -> Vec<Vec<Value>> {
    let mut rows = Vec::new();
    for (table, name, _, columns, key) in each_constraint(environment) {
        for (number, column) in (1..).zip(columns) {
            let schema = text(environment.catalog.schema_name(table.schema));
            let column = table.column(column).map(|column| column.name.clone());
            let position = if key.is_some() { id(number) } else { Value::Null };
            rows.push(vec![
                text(environment.catalog.database_name()),
                schema.clone(),
                text(name.clone()),
                text(environment.catalog.database_name()),
                schema,
                text(table.name.clone()),
                optional(column),
                id(number),
                position,
            ]);
        }
    }
    rows
}

/// The columns that constraints rely on: of a foreign key, those of its parent.
fn constraint_columns(environment: &Environment) -> Vec<Vec<Value>> {
    let catalog = &environment.catalog;
    let mut rows = Vec::new();
    for (table, name, _, mut columns, key) in each_constraint(environment) {
        let check = table.checks.iter().find(|check| check.name == name);
        if let Some(Ok(condition)) = check.map(|check| of_row(table, &check.expression, None, environment)) {
            condition.columns(0, &mut |place| columns.push(table.columns[place].id));
        }
        let (used, columns) =
            key.and_then(|key| Some((catalog.table(key.to)?, &key.to_columns))).unwrap_or((table, &columns));
        let [database, of_used, schema] = [
            catalog.database_name().to_owned(),
            catalog.schema_name(used.schema),
            catalog.schema_name(table.schema),
        ];
        for column in used.columns.iter().filter(|column| columns.contains(&column.id)) {
            rows.push(
                [&database, &of_used, &used.name, &column.name, &database, &schema, &name].map(text).to_vec(),
            );
        }
    }
    rows
}

fn references(environment: &Environment) -> Vec<Vec<Value>> {
    let rule = |action: OnChange| {
        text(match action {
            OnChange::NoAction => "NO ACTION",
            OnChange::Restrict => "RESTRICT",
            OnChange::Cascade => "CASCADE",
            OnChange::SetNull => "SET NULL",
            OnChange::SetDefault => "SET DEFAULT",
        })
    };
    let all = each_constraint(environment).into_iter();
    all.filter_map(|(table, name, _, _, key)| {
        let key = key?;
        let to = environment.catalog.table(key.to)?;
        let target = to.all_indexes().find(|index| {
            index.is_unique && index.columns.iter().map(|part| part.column).eq(key.to_columns.iter().copied())
        });
        let schema = |table: &Table| text(environment.catalog.schema_name(table.schema));
        Some(vec![
            text(environment.catalog.database_name()),
            schema(table),
            text(name),
            text(environment.catalog.database_name()),
            schema(to),
            optional(target.map(|index| index.name.clone())),
            text("NONE"),
            rule(key.on_update),
            rule(key.on_delete),
        ])
    })
    .collect()
}

const fn table(
    number: u32,
    name: &'static str,
    columns: &'static [(&'static str, Type)],
    rows: fn(&Environment) -> Vec<Vec<Value>>,
) -> Definition {
    Definition {
        table: crate::catalog::SystemTable { id: number, schema: INFORMATION_SCHEMA, name, columns },
        rows,
    }
}

pub(super) const TABLES: &[Definition] = &[
    table(
        13_001,
        "tables",
        &[
            ("table_catalog", Name),
            ("table_schema", Name),
            ("table_name", Name),
            ("table_type", Text),
            ("is_insertable_into", Text),
            ("is_typed", Text),
        ],
        tables,
    ),
    table(
        13_002,
        "columns",
        &[
            ("table_catalog", Name),
            ("table_schema", Name),
            ("table_name", Name),
            ("column_name", Name),
            ("ordinal_position", Int4),
            ("column_default", Text),
            ("is_nullable", Text),
            ("data_type", Text),
            ("character_maximum_length", Int4),
            ("numeric_precision", Int4),
            ("numeric_scale", Int4),
            ("collation_name", Name),
            ("udt_schema", Name),
            ("udt_name", Name),
            ("is_identity", Text),
            ("identity_generation", Text),
            ("is_generated", Text),
            ("generation_expression", Text),
            ("is_updatable", Text),
            ("datetime_precision", Int4),
            ("identity_start", Text),
            ("identity_increment", Text),
            ("identity_maximum", Text),
            ("identity_minimum", Text),
            ("identity_cycle", Text),
        ],
        columns,
    ),
    table(
        13_003,
        "schemata",
        &[("catalog_name", Name), ("schema_name", Name), ("schema_owner", Name)],
        |environment| {
            let row = |(_, name): (u32, String)| {
                vec![
                    text(environment.catalog.database_name()),
                    text(name),
                    text(crate::functions::access::owner_name(environment)),
                ]
            };
            environment.catalog.schemas().into_iter().map(row).collect()
        },
    ),
    table(
        13_004,
        "table_constraints",
        &[
            ("constraint_catalog", Name),
            ("constraint_schema", Name),
            ("constraint_name", Name),
            ("table_catalog", Name),
            ("table_schema", Name),
            ("table_name", Name),
            ("constraint_type", Text),
            ("is_deferrable", Text),
            ("initially_deferred", Text),
        ],
        constraints,
    ),
    table(
        13_005,
        "key_column_usage",
        &[
            ("constraint_catalog", Name),
            ("constraint_schema", Name),
            ("constraint_name", Name),
            ("table_catalog", Name),
            ("table_schema", Name),
            ("table_name", Name),
            ("column_name", Name),
            ("ordinal_position", Int4),
            ("position_in_unique_constraint", Int4),
        ],
        key_columns,
    ),
    table(
        13_008,
        "constraint_column_usage",
        &[
            ("table_catalog", Name),
            ("table_schema", Name),
            ("table_name", Name),
            ("column_name", Name),
            ("constraint_catalog", Name),
            ("constraint_schema", Name),
            ("constraint_name", Name),
        ],
        constraint_columns,
    ),
    table(
        13_006,
        "referential_constraints",
        &[
            ("constraint_catalog", Name),
            ("constraint_schema", Name),
            ("constraint_name", Name),
            ("unique_constraint_catalog", Name),
            ("unique_constraint_schema", Name),
            ("unique_constraint_name", Name),
            ("match_option", Text),
            ("update_rule", Text),
            ("delete_rule", Text),
        ],
        references,
    ),
    table(
        13_007,
        "views",
        &[("table_catalog", Name), ("table_schema", Name), ("table_name", Name), ("view_definition", Text)],
        |environment| {
            let row = |object: &Object| match object {
                Object::View(view) => Some(vec![
                    text(environment.catalog.database_name()),
                    text(environment.catalog.schema_name(view.schema)),
                    text(view.name.clone()),
                    text(shown_query(&view.query, environment)),
                ]),
                _ => None,
            };
            environment.catalog.objects().filter_map(row).collect()
        },
    ),
];

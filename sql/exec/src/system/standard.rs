//! The views of `information_schema` about schemas, relations, columns and domains.

use super::attributes::{attributes, collation};
use super::collations::{domain_collation, standard_name};
use super::data_types::domain_default;
use super::definition::{Definition, Rows, computed};
use super::listing::Listing;
use super::relations::{Class, classes, sequences, views};
use trandb_sql_catalog::definitions::{
    Catalog, Column, Domain, INFORMATION_SCHEMA, Identity, Object, Sequence, SystemTable, TEMPORARY,
    TriggerEvent, UserType,
};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::access::{is_accessible, owner_name_of};
use trandb_sql_expr::functions::system::typed_default_of;
use trandb_sql_planner::bind::updatability;
use trandb_sql_types::data_types::Type::{Int4, Name, Varchar};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::value::Row;

use std::borrow::Cow;

pub(super) const fn table(
    id: u32,
    name: &'static str,
    columns: &'static [(&'static str, Type)],
    rows: fn(&Environment) -> Vec<Row>,
) -> Definition {
    Definition {
        table: SystemTable { id, schema: INFORMATION_SCHEMA, name, columns },
        rows: Rows::Whole(rows),
    }
}

pub(super) fn yes(value: bool) -> &'static str {
    if value { "YES" } else { "NO" }
}

/// A type as the standard describes it.
pub(super) struct Described<'a> {
    /// Unknown for a domain.
    base: Type,
    modifier: Modifier,
    /// The domain of a column, which is described by its base type.
    domain: Option<&'a UserType>,
    pub(super) schema: String,
    /// The name in `pg_type`.
    pub(super) udt: String,
}

impl<'a> Described<'a> {
    pub(super) fn new(id: u32, modifier: Modifier, catalog: &'a Catalog) -> Self {
        let id = modifier.domain().unwrap_or(id);
        let ty = catalog.type_of(id).unwrap_or(Type::Unknown);
        let (base, schema, udt) = match catalog.user_type(id).filter(|own| own.domain().is_some()) {
            Some(own) if own.id == id => (Type::Unknown, own.schema, own.name.clone()),
            Some(own) => (ty, own.schema, format!("_{}", own.name)),
            None => (ty, catalog.type_schema(ty), ty.catalog_name()),
        };
        Self {
            base,
            modifier: Modifier(modifier.typmod()),
            domain: None,
            schema: catalog.schema_name(schema),
            udt,
        }
    }

    fn of_column(column: &Column, catalog: &'a Catalog) -> Self {
        match catalog.domain_of(column.modifier()) {
            Some((own, Domain { base, .. })) => {
                Self { domain: Some(own), ..Self::new(base.type_id, base.modifier, catalog) }
            }
            None => Self::new(column.type_id, column.modifier(), catalog),
        }
    }

    pub(super) fn name(&self) -> String {
        match self.base {
            ty if ty.element().is_some() => "ARRAY".to_owned(),
            _ if self.schema != "pg_catalog" => "USER-DEFINED".to_owned(),
            ty => ty.to_string(),
        }
    }
}

/// Returns the tables and views that the user has a privilege on.
fn relations(listing: Listing<'_>) -> impl Iterator<Item = Class<'_>> {
    let environment = listing.environment;
    classes(listing).filter(move |class| {
        class.object.is_none() || "rpv".contains(class.kind) && is_accessible(class.id, environment)
    })
}

/// The composite type of a typed table.
fn type_of<'a>(class: Class<'_>, catalog: &'a Catalog) -> Option<&'a UserType> {
    Some(catalog.user_type(class.table?.of_type?)?.as_ref())
}

fn table_type(class: Class<'_>) -> &'static str {
    match class.kind {
        _ if class.schema == TEMPORARY => "LOCAL TEMPORARY",
        'v' => "VIEW",
        _ => "BASE TABLE",
    }
}

/// Whether a relation, or the column with this number, can be written without a trigger.
fn is_writable(class: Class<'_>, column: Option<u32>, environment: &Environment) -> bool {
    let Some(Object::View(view)) = class.object else { return class.table.is_some() };
    let found = updatability(view, environment);
    found.can_update && column.is_none_or(|number| found.columns.get(number as usize - 1) == Some(&true))
}

/// Returns the columns that the user has a privilege on.
fn columns<'a>(
    relations: impl Iterator<Item = Class<'a>>,
    environment: &'a Environment,
) -> impl Iterator<Item = (Class<'a>, Described<'a>, Option<&'a Sequence>, Cow<'a, Column>)> {
    let (catalog, rights) = (&*environment.catalog, environment.rights());
    let is_shown = move |id, column| {
        !rights.on(id, catalog).is_empty()
            || rights.owns(id, catalog)
            || !rights.on_column(id, Some(column), catalog).0.is_empty()
    };
    let all = attributes(relations, catalog);
    all.filter(move |(class, column)| !column.is_dropped && is_shown(class.record_id(), column.id)).map(
        move |(class, column)| {
            let identity = column
                .identity
                .and_then(|_| {
                    catalog
                        .sequences_of(class.id)
                        .find(|sequence| sequence.owner == Some((class.id, column.id)))
                })
                .map(|sequence| &**sequence);
            (class, Described::of_column(&column, catalog), identity, column)
        },
    )
}

fn column_default(class: Class<'_>, column: &Column, environment: &Environment) -> Option<String> {
    let default = typed_default_of(column, environment).filter(|_| column.generated.is_none())?;
    Some(environment.shown_expression(&default, class.table, false))
}

fn is_nullable(column: &Column, catalog: &Catalog) -> bool {
    !column.not_null && !catalog.domain_of(column.modifier()).is_some_and(|(_, domain)| domain.not_null)
}

fn domains(listing: Listing<'_>) -> impl Iterator<Item = (&UserType, &Domain, Described<'_>)> {
    let catalog = listing.catalog();
    listing.user_types().filter_map(|own| {
        own.domain()
            .map(|domain| (own, domain, Described::new(domain.base.type_id, domain.base.modifier, catalog)))
    })
}

/// Returns the sequences other than those of identity columns.
fn plain_sequences(listing: Listing<'_>) -> impl Iterator<Item = (&Sequence, Described<'_>)> {
    let environment = listing.environment;
    let catalog = &environment.catalog;
    let identity = |(table, column)| catalog.table(table)?.column(column)?.identity;
    let plain = sequences(listing).filter(move |sequence| {
        sequence.owner.and_then(identity).is_none() && is_accessible(sequence.id, environment)
    });
    plain.map(|sequence| (sequence, Described::new(sequence.type_id, Modifier::NONE, catalog)))
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        13_003 INFORMATION_SCHEMA.schemata(environment, catalog, listing)
        by [schema_name: Namespace] density 0.02
        for (id, name) in listing.schemas().into_iter().filter(|(id, _)| is_accessible(*id, environment));
        catalog_name: Name = catalog.database_name(),
        schema_name: Name = name,
        schema_owner: Name = owner_name_of(id, environment),
        default_character_set_catalog: Name,
        default_character_set_schema: Name,
        default_character_set_name: Name,
        sql_path: Varchar,
    },
    computed! {
        13_200 INFORMATION_SCHEMA.tables(environment, catalog, listing)
        by [table_schema: Schema, table_name: Name] density 0.7
        for class in relations(listing);
        table_catalog: Name = catalog.database_name(),
        table_schema: Name = catalog.schema_name(class.schema),
        table_name: Name = class.name,
        table_type: Varchar = table_type(class),
        self_referencing_column_name: Name,
        reference_generation: Varchar,
        user_defined_type_catalog: Name = type_of(class, catalog).map(|_| catalog.database_name()),
        user_defined_type_schema: Name = type_of(class, catalog).map(|own| catalog.schema_name(own.schema)),
        user_defined_type_name: Name = type_of(class, catalog).map(|own| &own.name),
        is_insertable_into: Varchar = yes(is_writable(class, None, environment)),
        is_typed: Varchar = yes(class.table.is_some_and(|table| table.of_type.is_some())),
        commit_action: Varchar,
    },
    computed! {
        13_002 INFORMATION_SCHEMA.columns(environment, catalog, listing)
        by [table_schema: Schema, table_name: Name] density 3.0
        for (class, ty, identity, column) in columns(relations(listing), environment);
        table_catalog: Name = catalog.database_name(),
        table_schema: Name = catalog.schema_name(class.schema),
        table_name: Name = class.name,
        column_name: Name = column.name,
        ordinal_position: Int4 = column.id,
        column_default: Varchar = column_default(class, &column, environment),
        is_nullable: Varchar = yes(is_nullable(&column, catalog)),
        data_type: Varchar = ty.name(),
        character_maximum_length: Int4 = ty.modifier.character_length(ty.base),
        character_octet_length: Int4 = ty.modifier.octet_length(ty.base),
        numeric_precision: Int4 = ty.modifier.numeric_precision(ty.base),
        numeric_precision_radix: Int4 = ty.modifier.numeric_radix(ty.base),
        numeric_scale: Int4 = ty.modifier.numeric_scale(ty.base),
        datetime_precision: Int4 = ty.modifier.datetime_precision(ty.base),
        interval_type: Varchar = ty.modifier.interval_fields(ty.base),
        interval_precision: Int4,
        character_set_catalog: Name,
        character_set_schema: Name,
        character_set_name: Name,
        collation_catalog: Name = standard_name(collation(class, &column, catalog), 0, catalog),
        collation_schema: Name = standard_name(collation(class, &column, catalog), 1, catalog),
        collation_name: Name = standard_name(collation(class, &column, catalog), 2, catalog),
        domain_catalog: Name = ty.domain.map(|_| catalog.database_name()),
        domain_schema: Name = ty.domain.map(|own| catalog.schema_name(own.schema)),
        domain_name: Name = ty.domain.map(|own| &own.name),
        udt_catalog: Name = catalog.database_name(),
        udt_schema: Name = ty.schema,
        udt_name: Name = ty.udt,
        scope_catalog: Name,
        scope_schema: Name,
        scope_name: Name,
        maximum_cardinality: Int4,
        dtd_identifier: Name = column.id.to_string(),
        is_self_referencing: Varchar = "NO",
        is_identity: Varchar = yes(column.identity.is_some()),
        identity_generation: Varchar =
            column.identity.map(|kind| if kind == Identity::Always { "ALWAYS" } else { "BY DEFAULT" }),
        identity_start: Varchar = identity.map(|sequence| sequence.start.to_string()),
        identity_increment: Varchar = identity.map(|sequence| sequence.increment.to_string()),
        identity_maximum: Varchar = identity.map(|sequence| sequence.max.to_string()),
        identity_minimum: Varchar = identity.map(|sequence| sequence.min.to_string()),
        identity_cycle: Varchar = yes(identity.is_some_and(|sequence| sequence.cycles)),
        is_generated: Varchar = if column.generated.is_some() { "ALWAYS" } else { "NEVER" },
        generation_expression: Varchar = column.generated.as_ref().and(typed_default_of(&column, environment)).map(|text| environment.shown_expression(&text, class.table, false)),
        is_updatable: Varchar = yes(is_writable(class, Some(column.id), environment)),
    },
    computed! {
        13_007 INFORMATION_SCHEMA.views(environment, catalog, listing)
        by [table_schema: Schema, table_name: Name] density 0.1
        for view in views(listing).filter(|view| is_accessible(view.id, environment));
        table_catalog: Name = catalog.database_name(),
        table_schema: Name = catalog.schema_name(view.schema),
        table_name: Name = view.name,
        view_definition: Varchar = environment.shown_query(&view.query) + ";",
        check_option: Varchar = view.option("check_option").unwrap_or("none").to_uppercase(),
        is_updatable: Varchar = yes(updatability(view, environment).can_update),
        is_insertable_into: Varchar = yes(updatability(view, environment).can_update),
        is_trigger_updatable: Varchar = yes(view.has_instead_trigger(TriggerEvent::Update)),
        is_trigger_deletable: Varchar = yes(view.has_instead_trigger(TriggerEvent::Delete)),
        is_trigger_insertable_into: Varchar = yes(view.has_instead_trigger(TriggerEvent::Insert)),
    },
    computed! {
        13_203 INFORMATION_SCHEMA.sequences(_, catalog, listing)
        by [sequence_schema: Schema, sequence_name: Name] density 0.2
        for (sequence, ty) in plain_sequences(listing);
        sequence_catalog: Name = catalog.database_name(),
        sequence_schema: Name = catalog.schema_name(sequence.schema),
        sequence_name: Name = sequence.name,
        data_type: Varchar = ty.name(),
        numeric_precision: Int4 = ty.modifier.numeric_precision(ty.base),
        numeric_precision_radix: Int4 = ty.modifier.numeric_radix(ty.base),
        numeric_scale: Int4 = ty.modifier.numeric_scale(ty.base),
        start_value: Varchar = sequence.start.to_string(),
        minimum_value: Varchar = sequence.min.to_string(),
        maximum_value: Varchar = sequence.max.to_string(),
        increment: Varchar = sequence.increment.to_string(),
        cycle_option: Varchar = yes(sequence.cycles),
    },
    computed! {
        13_204 INFORMATION_SCHEMA.domains(environment, catalog, listing)
        by [domain_schema: Schema, domain_name: Name] density 0.02
        for (own, domain, ty) in domains(listing);
        domain_catalog: Name = catalog.database_name(),
        domain_schema: Name = catalog.schema_name(own.schema),
        domain_name: Name = own.name,
        data_type: Varchar = if ty.schema == "pg_catalog" { ty.base.to_string() } else { "USER-DEFINED".to_owned() },
        character_maximum_length: Int4 = ty.modifier.character_length(ty.base),
        character_octet_length: Int4 = ty.modifier.octet_length(ty.base),
        character_set_catalog: Name,
        character_set_schema: Name,
        character_set_name: Name,
        collation_catalog: Name = standard_name(domain_collation(own.id, catalog), 0, catalog),
        collation_schema: Name = standard_name(domain_collation(own.id, catalog), 1, catalog),
        collation_name: Name = standard_name(domain_collation(own.id, catalog), 2, catalog),
        numeric_precision: Int4 = ty.modifier.numeric_precision(ty.base),
        numeric_precision_radix: Int4 = ty.modifier.numeric_radix(ty.base),
        numeric_scale: Int4 = ty.modifier.numeric_scale(ty.base),
        datetime_precision: Int4 = ty.modifier.datetime_precision(ty.base),
        interval_type: Varchar = ty.modifier.interval_fields(ty.base),
        interval_precision: Int4,
        domain_default: Varchar = domain_default(domain, environment).map(|text| environment.shown_expression(&text, None, false)),
        udt_catalog: Name = catalog.database_name(),
        udt_schema: Name = ty.schema,
        udt_name: Name = ty.udt,
        scope_catalog: Name,
        scope_schema: Name,
        scope_name: Name,
        maximum_cardinality: Int4,
        dtd_identifier: Name = "1",
    },
    computed! {
        14_447 INFORMATION_SCHEMA.attributes(environment, catalog, listing)
        by [udt_schema: Schema, udt_name: Name] density 0.05
        for (class, ty, _, column) in columns(classes(listing).filter(|class| class.kind == 'c'), environment);
        udt_catalog: Name = catalog.database_name(),
        udt_schema: Name = catalog.schema_name(class.schema),
        udt_name: Name = class.name,
        attribute_name: Name = column.name,
        ordinal_position: Int4 = column.id,
        attribute_default: Varchar,
        is_nullable: Varchar = yes(is_nullable(&column, catalog)),
        data_type: Varchar = ty.domain.map_or_else(|| ty.name(), |_| "USER-DEFINED".to_owned()),
        character_maximum_length: Int4 = ty.modifier.character_length(ty.base),
        character_octet_length: Int4 = ty.modifier.octet_length(ty.base),
        character_set_catalog: Name,
        character_set_schema: Name,
        character_set_name: Name,
        collation_catalog: Name = standard_name(collation(class, &column, catalog), 0, catalog),
        collation_schema: Name = standard_name(collation(class, &column, catalog), 1, catalog),
        collation_name: Name = standard_name(collation(class, &column, catalog), 2, catalog),
        numeric_precision: Int4 = ty.modifier.numeric_precision(ty.base),
        numeric_precision_radix: Int4 = ty.modifier.numeric_radix(ty.base),
        numeric_scale: Int4 = ty.modifier.numeric_scale(ty.base),
        datetime_precision: Int4 = ty.modifier.datetime_precision(ty.base),
        interval_type: Varchar = ty.modifier.interval_fields(ty.base),
        interval_precision: Int4,
        attribute_udt_catalog: Name = catalog.database_name(),
        attribute_udt_schema: Name = ty.domain.map_or_else(|| ty.schema.clone(), |own| catalog.schema_name(own.schema)),
        attribute_udt_name: Name = ty.domain.map_or(&ty.udt, |own| &own.name),
        scope_catalog: Name,
        scope_schema: Name,
        scope_name: Name,
        maximum_cardinality: Int4,
        dtd_identifier: Name = column.id.to_string(),
        is_derived_reference_attribute: Varchar = "NO",
    },
];

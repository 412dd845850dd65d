//! The views of `information_schema` about schemas, relations, columns, domains and routines.

use super::attributes::attributes;
use super::data_types::domain_default;
use super::definition::{Definition, Rows, computed};
use super::listing::Listing;
use super::relations::{Class, classes, sequences, views};
use trandb_sql_catalog::catalog::routines::Parameter;
use trandb_sql_catalog::catalog::{
    Catalog, Column, Domain, INFORMATION_SCHEMA, Identity, Object, Routine, Sequence, SystemTable, TEMPORARY,
    TriggerEvent, UserType, Volatility,
};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::access::{is_accessible, owner_name_of};
use trandb_sql_expr::functions::routines::default_of;
use trandb_sql_expr::functions::system::typed_default_of;
use trandb_sql_planner::bind::updatability;
use trandb_sql_types::types::Type::{Int4, Name, Text};
use trandb_sql_types::types::{Modifier, Type};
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
struct Described<'a> {
    base: Type,
    modifier: Modifier,
    domain: Option<&'a UserType>,
    schema: String,
}

impl<'a> Described<'a> {
    fn new(id: u32, modifier: Modifier, catalog: &'a Catalog) -> Self {
        let base = catalog.type_of(id).unwrap_or(Type::Unknown);
        let schema = catalog.schema_name(catalog.type_schema(base));
        Self {
            base,
            modifier: catalog.base_modifier(modifier),
            domain: catalog.domain_of(modifier).map(|(own, _)| own),
            schema,
        }
    }

    fn name(&self) -> String {
        match self.base {
            Type::Array(_) => "ARRAY".to_owned(),
            _ if self.schema != "pg_catalog" => "USER-DEFINED".to_owned(),
            ty => ty.to_string(),
        }
    }

    fn length(&self) -> Option<usize> {
        match self.base {
            Type::Varchar | Type::Char => self.modifier.characters(),
            Type::Bit | Type::Varbit => self.modifier.0.try_into().ok(),
            _ => None,
        }
    }

    fn octets(&self) -> Option<usize> {
        matches!(self.base, Text | Type::Varchar | Type::Char)
            .then(|| self.length().map_or(1 << 30, |length| length * 4))
    }

    fn precision(&self) -> Option<u32> {
        match self.base {
            Type::Float4 => Some(24),
            Type::Float8 => Some(53),
            Type::Numeric => Some(self.modifier.precision_and_scale()?.0),
            ty => ty.is_integer().then(|| ty.size() as u32 * 8),
        }
    }

    fn radix(&self) -> Option<u32> {
        if self.base == Type::Numeric { Some(10) } else { self.precision().map(|_| 2) }
    }

    fn scale(&self) -> Option<i32> {
        if self.base == Type::Numeric {
            Some(self.modifier.precision_and_scale()?.1)
        } else {
            self.base.is_integer().then_some(0)
        }
    }

    fn time_precision(&self) -> Option<i32> {
        let digits = if self.base == Type::Date { 0 } else { (self.modifier.0 & 0xffff).min(6) };
        matches!(self.base.category(), 'D' | 'T').then_some(digits)
    }

    fn interval_fields(&self) -> Option<String> {
        Some(
            self.modifier
                .describe(self.base)
                .strip_prefix("interval ")
                .filter(|_| self.base == Type::Interval)?
                .to_uppercase(),
        )
    }
}

/// Returns the tables and views that the user has a privilege on.
fn relations(listing: Listing<'_>) -> impl Iterator<Item = Class<'_>> {
    let environment = listing.environment;
    classes(listing).filter(move |class| {
        class.object.is_none() || "rpvm".contains(class.kind) && is_accessible(class.id, environment)
    })
}

fn table_type(class: Class<'_>) -> &'static str {
    match class.table {
        _ if class.schema == TEMPORARY => "LOCAL TEMPORARY",
        Some(_) => "BASE TABLE",
        None => "VIEW",
    }
}

/// Whether a relation, or the column with this number, can be written without a trigger.
fn is_writable(class: Class<'_>, column: Option<u32>, environment: &Environment) -> bool {
    let Some(Object::View(view)) = class.object else { return class.table.is_some() };
    let found = updatability(view, environment);
    found.can_update && column.is_none_or(|number| found.columns.get(number as usize - 1) == Some(&true))
}

fn columns(
    listing: Listing<'_>,
) -> impl Iterator<Item = (Class<'_>, Described<'_>, Option<&Sequence>, Cow<'_, Column>)> {
    let catalog = listing.catalog();
    let all = attributes(relations(listing).filter(|class| class.object.is_some()), catalog);
    all.filter(|(_, column)| !column.is_dropped).map(|(class, column)| {
        let identity = column
            .identity
            .and_then(|_| {
                catalog.sequences_of(class.id).find(|sequence| sequence.owner == Some((class.id, column.id)))
            })
            .map(|sequence| &**sequence);
        (class, Described::new(column.type_id, column.modifier(), catalog), identity, column)
    })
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

fn routines(listing: Listing<'_>) -> impl Iterator<Item = (&Routine, Described<'_>)> {
    let environment = listing.environment;
    let catalog = &environment.catalog;
    let all = listing
        .objects()
        .filter_map(|object| catalog.routine(object.id()))
        .filter(|routine| is_accessible(routine.id, environment));
    all.map(|routine| (&**routine, Described::new(routine.returns, Modifier::NONE, catalog)))
}

fn parameters(environment: &Environment) -> impl Iterator<Item = (&Routine, u32, Described<'_>, Parameter)> {
    routines(Listing::all(environment)).flat_map(move |(routine, _)| {
        (1..).zip(routine.all_parameters()).map(move |(position, parameter)| {
            (routine, position, Described::new(parameter.ty, Modifier::NONE, &environment.catalog), parameter)
        })
    })
}

fn mode(parameter: &Parameter) -> &'static str {
    match (parameter.mode.is_input(), parameter.mode.is_output()) {
        (true, true) => "INOUT",
        (true, false) => "IN",
        (false, _) => "OUT",
    }
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        13_003 INFORMATION_SCHEMA.schemata(environment, catalog, listing)
        by [schema_name: Namespace] density 0.02
        for (id, name) in listing.schemas();
        catalog_name: Name = catalog.database_name(),
        schema_name: Name = name,
        schema_owner: Name = owner_name_of(id, environment),
    },
    computed! {
        13_200 INFORMATION_SCHEMA.tables(environment, catalog, listing)
        by [table_schema: Schema, table_name: Name] density 0.7
        for class in relations(listing).filter(|class| class.kind != 'm');
        table_catalog: Name = catalog.database_name(),
        table_schema: Name = catalog.schema_name(class.schema),
        table_name: Name = class.name,
        table_type: Text = table_type(class),
        is_insertable_into: Text = yes(is_writable(class, None, environment)),
        is_typed: Text = yes(class.table.is_some_and(|table| table.of_type.is_some())),
    },
    computed! {
        13_002 INFORMATION_SCHEMA.columns(environment, catalog, listing)
        by [table_schema: Schema, table_name: Name] density 3.0
        for (class, ty, identity, column) in columns(listing);
        table_catalog: Name = catalog.database_name(),
        table_schema: Name = catalog.schema_name(class.schema),
        table_name: Name = class.name,
        column_name: Name = column.name,
        ordinal_position: Int4 = column.id,
        column_default: Text = column_default(class, &column, environment),
        is_nullable: Text = yes(is_nullable(&column, catalog)),
        data_type: Text = ty.name(),
        character_maximum_length: Int4 = ty.length(),
        character_octet_length: Int4 = ty.octets(),
        numeric_precision: Int4 = ty.precision(),
        numeric_precision_radix: Int4 = ty.radix(),
        numeric_scale: Int4 = ty.scale(),
        datetime_precision: Int4 = ty.time_precision(),
        interval_type: Text = ty.interval_fields(),
        interval_precision: Int4,
        character_set_catalog: Name,
        character_set_schema: Name,
        character_set_name: Name,
        collation_catalog: Name = column.collation.as_ref().map(|_| catalog.database_name()),
        collation_schema: Name = column.collation.as_ref().map(|_| "pg_catalog"),
        collation_name: Name = column.collation,
        domain_catalog: Name = ty.domain.map(|_| catalog.database_name()),
        domain_schema: Name = ty.domain.map(|own| catalog.schema_name(own.schema)),
        domain_name: Name = ty.domain.map(|own| &own.name),
        udt_catalog: Name = catalog.database_name(),
        udt_schema: Name = ty.schema,
        udt_name: Name = ty.base.catalog_name(),
        scope_catalog: Name,
        scope_schema: Name,
        scope_name: Name,
        maximum_cardinality: Int4,
        dtd_identifier: Name = column.id.to_string(),
        is_self_referencing: Text = "NO",
        is_identity: Text = yes(column.identity.is_some()),
        identity_generation: Text =
            column.identity.map(|kind| if kind == Identity::Always { "ALWAYS" } else { "BY DEFAULT" }),
        identity_start: Text = identity.map(|sequence| sequence.start.to_string()),
        identity_increment: Text = identity.map(|sequence| sequence.increment.to_string()),
        identity_maximum: Text = identity.map(|sequence| sequence.max.to_string()),
        identity_minimum: Text = identity.map(|sequence| sequence.min.to_string()),
        identity_cycle: Text = yes(identity.is_some_and(|sequence| sequence.cycles)),
        is_generated: Text = if column.generated.is_some() { "ALWAYS" } else { "NEVER" },
        generation_expression: Text = column.generated.as_ref().and(typed_default_of(&column, environment)).map(|text| environment.shown_expression(&text, class.table, false)),
        is_updatable: Text = yes(is_writable(class, Some(column.id), environment)),
    },
    computed! {
        13_007 INFORMATION_SCHEMA.views(environment, catalog, listing)
        by [table_schema: Schema, table_name: Name] density 0.1
        for view in views(listing).filter(|view| is_accessible(view.id, environment));
        table_catalog: Name = catalog.database_name(),
        table_schema: Name = catalog.schema_name(view.schema),
        table_name: Name = view.name,
        view_definition: Text = environment.shown_query(&view.query) + ";",
        check_option: Text = view.option("check_option").unwrap_or("none").to_uppercase(),
        is_updatable: Text = yes(updatability(view, environment).can_update),
        is_insertable_into: Text = yes(updatability(view, environment).can_update),
        is_trigger_updatable: Text = yes(view.has_instead_trigger(TriggerEvent::Update)),
        is_trigger_deletable: Text = yes(view.has_instead_trigger(TriggerEvent::Delete)),
        is_trigger_insertable_into: Text = yes(view.has_instead_trigger(TriggerEvent::Insert)),
    },
    computed! {
        13_203 INFORMATION_SCHEMA.sequences(_, catalog, listing)
        by [sequence_schema: Schema, sequence_name: Name] density 0.2
        for (sequence, ty) in plain_sequences(listing);
        sequence_catalog: Name = catalog.database_name(),
        sequence_schema: Name = catalog.schema_name(sequence.schema),
        sequence_name: Name = sequence.name,
        data_type: Text = ty.name(),
        numeric_precision: Int4 = ty.precision(),
        numeric_precision_radix: Int4 = ty.radix(),
        numeric_scale: Int4 = ty.scale(),
        start_value: Text = sequence.start.to_string(),
        minimum_value: Text = sequence.min.to_string(),
        maximum_value: Text = sequence.max.to_string(),
        increment: Text = sequence.increment.to_string(),
        cycle_option: Text = yes(sequence.cycles),
    },
    computed! {
        13_204 INFORMATION_SCHEMA.domains(environment, catalog, listing)
        by [domain_schema: Schema, domain_name: Name] density 0.02
        for (own, domain, ty) in domains(listing);
        domain_catalog: Name = catalog.database_name(),
        domain_schema: Name = catalog.schema_name(own.schema),
        domain_name: Name = own.name,
        data_type: Text = ty.name(),
        character_maximum_length: Int4 = ty.length(),
        character_octet_length: Int4 = ty.octets(),
        numeric_precision: Int4 = ty.precision(),
        numeric_precision_radix: Int4 = ty.radix(),
        numeric_scale: Int4 = ty.scale(),
        datetime_precision: Int4 = ty.time_precision(),
        interval_type: Text = ty.interval_fields(),
        interval_precision: Int4,
        character_set_catalog: Name,
        character_set_schema: Name,
        character_set_name: Name,
        collation_name: Name,
        domain_default: Text = domain_default(domain, environment).map(|text| environment.shown_expression(&text, None, false)),
        udt_catalog: Name = catalog.database_name(),
        udt_schema: Name = ty.schema,
        udt_name: Name = ty.base.catalog_name(),
    },
    computed! {
        13_205 INFORMATION_SCHEMA.routines(_, catalog, listing)
        by [routine_schema: Schema, routine_name: Name, specific_schema: Schema] density 0.1
        for (routine, ty) in routines(listing);
        specific_catalog: Name = catalog.database_name(),
        specific_schema: Name = catalog.schema_name(routine.schema),
        specific_name: Name = format!("{}_{}", routine.name, routine.id),
        routine_catalog: Name = catalog.database_name(),
        routine_schema: Name = catalog.schema_name(routine.schema),
        routine_name: Name = routine.name,
        routine_type: Text = routine.aggregate.is_none().then(|| routine.kind_name().to_uppercase()),
        data_type: Text = (!routine.is_procedure).then(|| ty.name()),
        type_udt_schema: Name = (!routine.is_procedure).then_some(&ty.schema),
        type_udt_name: Name = (!routine.is_procedure).then(|| ty.base.catalog_name()),
        routine_body: Text = if routine.language_name() == "sql" { "SQL" } else { "EXTERNAL" },
        routine_definition: Text = if routine.has_standard_body() { "" } else { &*routine.body },
        external_language: Text = routine.language_name().to_uppercase(),
        is_deterministic: Text = yes(routine.volatility == Volatility::Immutable),
        is_null_call: Text = (!routine.is_procedure).then(|| yes(routine.is_strict)),
        security_type: Text = if routine.is_security_definer { "DEFINER" } else { "INVOKER" },
    },
    computed! {
        13_206 INFORMATION_SCHEMA.parameters(environment, catalog)
        for (routine, position, ty, parameter) in parameters(environment);
        specific_catalog: Name = catalog.database_name(),
        specific_schema: Name = catalog.schema_name(routine.schema),
        specific_name: Name = format!("{}_{}", routine.name, routine.id),
        ordinal_position: Int4 = position,
        parameter_mode: Text = mode(&parameter),
        parameter_name: Name = Some(&parameter.name).filter(|name| !name.is_empty()),
        data_type: Text = ty.name(),
        udt_catalog: Name = catalog.database_name(),
        udt_schema: Name = ty.schema,
        udt_name: Name = ty.base.catalog_name(),
        parameter_default: Text = default_of(&parameter, environment),
    },
];

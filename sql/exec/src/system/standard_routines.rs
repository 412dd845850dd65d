//! The views of `information_schema` about routines and their parameters.

use super::definition::{Definition, computed};
use super::listing::Listing;
use super::routines::{kind_of, source};
use super::standard::{Described, yes};
use trandb_sql_catalog::definitions::routines::Parameter;
use trandb_sql_catalog::definitions::{Routine, Volatility};
use trandb_sql_expr::functions::access::is_accessible;
use trandb_sql_expr::functions::built_in::Kind;
use trandb_sql_expr::functions::routines::default_of;
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::data_types::Type::{Int4, Name, Timestamptz, Varchar};

/// Returns the routines that the user has a privilege on, and the result type of each function.
fn routines(listing: Listing<'_>) -> impl Iterator<Item = (&Routine, Option<Described<'_>>)> {
    let all =
        listing.routines().into_iter().filter(move |routine| is_accessible(routine.id, listing.environment));
    all.map(move |own| {
        (own, (!own.is_procedure).then(|| Described::new(own.returns, Modifier::NONE, listing.catalog())))
    })
}

fn parameters(listing: Listing<'_>) -> impl Iterator<Item = (&Routine, u32, Described<'_>, Parameter)> {
    routines(listing).flat_map(move |(routine, _)| {
        (1..).zip(routine.all_parameters()).map(move |(position, parameter)| {
            (routine, position, Described::new(parameter.ty, Modifier::NONE, listing.catalog()), parameter)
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
        13_205 INFORMATION_SCHEMA.routines(_, catalog, listing)
        by [routine_schema: Schema, routine_name: Name, specific_schema: Schema] density 0.1
        for (routine, ty) in routines(listing);
        specific_catalog: Name = catalog.database_name(),
        specific_schema: Name = catalog.schema_name(routine.schema),
        specific_name: Name = format!("{}_{}", routine.name, routine.id),
        routine_catalog: Name = catalog.database_name(),
        routine_schema: Name = catalog.schema_name(routine.schema),
        routine_name: Name = routine.name,
        routine_type: Varchar = (kind_of(routine) == Kind::Function).then(|| routine.kind_name().to_uppercase()),
        module_catalog: Name,
        module_schema: Name,
        module_name: Name,
        udt_catalog: Name,
        udt_schema: Name,
        udt_name: Name,
        data_type: Varchar = ty.as_ref().map(Described::name),
        character_maximum_length: Int4,
        character_octet_length: Int4,
        character_set_catalog: Name,
        character_set_schema: Name,
        character_set_name: Name,
        collation_catalog: Name,
        collation_schema: Name,
        collation_name: Name,
        numeric_precision: Int4,
        numeric_precision_radix: Int4,
        numeric_scale: Int4,
        datetime_precision: Int4,
        interval_type: Varchar,
        interval_precision: Int4,
        type_udt_catalog: Name = ty.as_ref().map(|_| catalog.database_name()),
        type_udt_schema: Name = ty.as_ref().map(|ty| &ty.schema),
        type_udt_name: Name = ty.as_ref().map(|ty| &ty.udt),
        scope_catalog: Name,
        scope_schema: Name,
        scope_name: Name,
        maximum_cardinality: Int4,
        dtd_identifier: Name = ty.as_ref().map(|_| "0"),
        routine_body: Varchar = if routine.language_name() == "sql" { "SQL" } else { "EXTERNAL" },
        routine_definition: Varchar = (!routine.is_built_in()).then(|| source(routine)),
        external_name: Varchar,
        external_language: Varchar = routine.language_name().to_uppercase(),
        parameter_style: Varchar = "GENERAL",
        is_deterministic: Varchar = yes(routine.volatility == Volatility::Immutable),
        sql_data_access: Varchar = "MODIFIES",
        is_null_call: Varchar = (!routine.is_procedure).then(|| yes(routine.is_strict)),
        sql_path: Varchar,
        schema_level_routine: Varchar = "YES",
        max_dynamic_result_sets: Int4 = 0,
        is_user_defined_cast: Varchar,
        is_implicitly_invocable: Varchar,
        security_type: Varchar = if routine.is_security_definer { "DEFINER" } else { "INVOKER" },
        to_sql_specific_catalog: Name,
        to_sql_specific_schema: Name,
        to_sql_specific_name: Name,
        as_locator: Varchar = "NO",
        created: Timestamptz,
        last_altered: Timestamptz,
        new_savepoint_level: Varchar,
        is_udt_dependent: Varchar = "NO",
        result_cast_from_data_type: Varchar,
        result_cast_as_locator: Varchar,
        result_cast_char_max_length: Int4,
        result_cast_char_octet_length: Int4,
        result_cast_char_set_catalog: Name,
        result_cast_char_set_schema: Name,
        result_cast_char_set_name: Name,
        result_cast_collation_catalog: Name,
        result_cast_collation_schema: Name,
        result_cast_collation_name: Name,
        result_cast_numeric_precision: Int4,
        result_cast_numeric_precision_radix: Int4,
        result_cast_numeric_scale: Int4,
        result_cast_datetime_precision: Int4,
        result_cast_interval_type: Varchar,
        result_cast_interval_precision: Int4,
        result_cast_type_udt_catalog: Name,
        result_cast_type_udt_schema: Name,
        result_cast_type_udt_name: Name,
        result_cast_scope_catalog: Name,
        result_cast_scope_schema: Name,
        result_cast_scope_name: Name,
        result_cast_maximum_cardinality: Int4,
        result_cast_dtd_identifier: Name,
    },
    computed! {
        13_206 INFORMATION_SCHEMA.parameters(environment, catalog, listing)
        by [specific_schema: Schema] density 1.0
        for (routine, position, ty, parameter) in parameters(listing);
        specific_catalog: Name = catalog.database_name(),
        specific_schema: Name = catalog.schema_name(routine.schema),
        specific_name: Name = format!("{}_{}", routine.name, routine.id),
        ordinal_position: Int4 = position,
        parameter_mode: Varchar = mode(&parameter),
        is_result: Varchar = "NO",
        as_locator: Varchar = "NO",
        parameter_name: Name = Some(&parameter.name).filter(|name| !name.is_empty()),
        data_type: Varchar = ty.name(),
        character_maximum_length: Int4,
        character_octet_length: Int4,
        character_set_catalog: Name,
        character_set_schema: Name,
        character_set_name: Name,
        collation_catalog: Name,
        collation_schema: Name,
        collation_name: Name,
        numeric_precision: Int4,
        numeric_precision_radix: Int4,
        numeric_scale: Int4,
        datetime_precision: Int4,
        interval_type: Varchar,
        interval_precision: Int4,
        udt_catalog: Name = catalog.database_name(),
        udt_schema: Name = ty.schema,
        udt_name: Name = ty.udt,
        scope_catalog: Name,
        scope_schema: Name,
        scope_name: Name,
        maximum_cardinality: Int4,
        dtd_identifier: Name = position.to_string(),
        parameter_default: Varchar = (!routine.is_built_in()).then(|| default_of(&parameter, environment)),
    },
];

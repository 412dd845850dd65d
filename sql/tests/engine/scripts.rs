//! Scripts whose answers PostgreSQL 15 gave. To record them again after a change of a script, with a server of that version at hand:
//!
//! ```sh
//! sql/tests/ask-postgres
//! ```
//!
//! A line that begins with `-- differs:` says why TranDB's result for the statement below it differs.
//! The following `-- trandb:` lines hold that result.
//! A first line `-- database: OPTIONS` runs the script in a database that is created with these options.

use std::path::Path;

const ALL_BUT_JOINS: &str = "simplify, semi_joins, inline_ctes, outer_joins, push_limits, access_paths, min_max, index_order, \
                             build_side, residual_filters, prune_columns, index_only";

const ALL_BUT_INDEXES: &str = "simplify, semi_joins, inline_ctes, outer_joins, push_limits, min_max, join_order, index_order, \
                               build_side, residual_filters, prune_columns, index_only";

fn check(name: &str) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let read =
        |ending: &str| std::fs::read_to_string(folder.join(format!("{name}.{ending}"))).expect("is there");
    let optional = match name {
        // These join too many rows to test every combination of them.
        "batches" | "canonical_forms" | "dumped" | "evaluation" | "psql" | "tools" => ALL_BUT_JOINS,
        // Its estimates need the predicates at the scans.
        "extended_statistics" => ALL_BUT_JOINS,
        // These would scan a table once for each of many rows.
        "gin" | "routines" | "suspended_cursors" => ALL_BUT_INDEXES,
        _ => "all",
    };
    for disabled in ["", optional] {
        let thread = std::thread::Builder::new().stack_size(trandb_sql::STACK_BYTES);
        let check = || crate::harness::check(name, &read("sql"), &read("out"), disabled);
        std::thread::scope(|scope| thread.spawn_scoped(scope, check).expect("starts").join())
            .expect("the answers are right");
    }
}

macro_rules! scripts {
    ($($name:ident)*) => {
        const NAMES: &[&str] = &[$(stringify!($name)),*];
        $(#[test] fn $name() { check(stringify!($name)); })*
    };
}

scripts! {
    access_names access_new_tables declared_domains function_values volatile_calls volatile_ctes float_text
    access_policies access_privileges aggregates array_changes arrays bound_definitions branches canonical_forms cascades changes characters citext columns comments
    composite_types cursors datetime_formats deferred definitions dependencies dml_clauses dml_partitions dml_views domains dumped
    enums evaluation expressions extremes functions generated_columns geometry_columns geometry_formats gin indexes ingest inheritance json
    json_documents lateral locking merge migrations modes network_and_bits numbers overloads partitions plpgsql procedures psql publications queries
    query_aggregates query_frames query_from query_functions ranges refused rewrites routines row_versions savepoints schema sequences settings
    spatial_functions spatial_index statistics strictness subscriptions syntax system_catalog temporary text_search times together tools
    transactions triggers types views with zones
    deferrable_primary_keys exclusion extended_statistics role_renames
    hstore large_objects ltree money transaction_ids
    object_addresses system_information application_queries
    collated_database collations output_styles regular_expressions stemmers
    composite_joins large_values plpgsql_in_place
    batches cached_plans evaluation_order long_lists parameters type_changes type_modifiers
    concurrent_refresh key_bounds patched_updates rewritten_keys secondary_paths short_queries suspended_cursors whole_rows widening write_order
    column_names passwords repeated_statements tool_functions version16 statement_effects rejected nested_changes
}

#[test]
fn batches_with_little_memory() {
    let (script, answers) = (include_str!("../scripts/batches.sql"), include_str!("../scripts/batches.out"));
    let thread = std::thread::Builder::new().stack_size(trandb_sql::STACK_BYTES);
    let check = || crate::harness::check_within(160 << 10, ("batches", script, answers), "");
    std::thread::scope(|scope| thread.spawn_scoped(scope, check).expect("starts").join())
        .expect("the answers are right");
}

#[test]
fn every_script_is_a_test() {
    for entry in Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts").read_dir().expect("is readable")
    {
        let path = entry.expect("is readable").path();
        let name = path.file_stem().and_then(|name| name.to_str()).expect("has a name");
        assert!(NAMES.contains(&name) || name == "dumps", "{name} is missing from the list of scripts");
    }
}

//! Tests of the whole SQL engine, on an in-memory database.

mod collations;
mod corrections;
mod derived_data;
mod dropped_types;
mod dumps;
mod explain;
mod function_ids;
mod generated;
mod handlers;
mod harness;
mod large_schemas;
mod large_values;
mod layers;
mod memory;
mod models;
mod new_types;
mod pgoutput;
mod plans;
mod qualified_names;
mod released;
mod replication_commands;
mod schema_changes;
mod scripts;
mod sessions;
mod short_statements;
mod spilling;

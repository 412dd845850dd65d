//! TimescaleDB's functions for hypertables and their chunks.

mod aggregates;
mod chunks;
mod definition;
mod sizes;
mod steps;

use crate::natives::{Call, Input, Native, Returns, optional, required};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{ObjectId, Table};
use trandb_sql_ddl::hypertable::not_a_hypertable;
use trandb_sql_exec::operators::chunks::{Operation, require_all_rows};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::invalid;
use trandb_sql_expr::functions::names::relation_name;
use trandb_sql_types::data_types::Type::{Any, Bool, Int4, Int8, Json, Name, Regclass, Text, Void};
use trandb_sql_types::error::{Result, SqlError, state};

const fn nullable(name: &'static str) -> Input {
    optional(name, Any, "NULL")
}

const RELATION: Input = required("relation", Regclass);
const HYPERTABLE: Input = required("hypertable", Regclass);
const CREATES_INDEXES: Input = optional("create_default_indexes", Bool, "true");
const IF_NOT_EXISTS: Input = optional("if_not_exists", Bool, "false");
const MIGRATE_DATA: Input = optional("migrate_data", Bool, "false");

pub const NATIVES: &[Native] = &[
    Native {
        name: "create_hypertable",
        inputs: &[
            RELATION,
            required("time_column_name", Text),
            nullable("partitioning_column"),
            nullable("number_partitions"),
            nullable("associated_schema_name"),
            nullable("associated_table_prefix"),
            nullable("chunk_time_interval"),
            CREATES_INDEXES,
            IF_NOT_EXISTS,
            nullable("partitioning_func"),
            MIGRATE_DATA,
            nullable("chunk_target_size"),
            nullable("chunk_sizing_func"),
            nullable("time_partitioning_func"),
        ],
        returns: Returns::Table(&[
            ("hypertable_id", Int4),
            ("schema_name", Name),
            ("table_name", Name),
            ("created", Bool),
        ]),
        body: |call| Box::pin(definition::create_by_column(call)),
    },
    Native {
        name: "create_hypertable",
        inputs: &[RELATION, required("dimension", Json), CREATES_INDEXES, IF_NOT_EXISTS, MIGRATE_DATA],
        returns: Returns::Table(&[("hypertable_id", Int4), ("created", Bool)]),
        body: |call| Box::pin(definition::create_by_dimension(call)),
    },
    Native {
        name: "by_range",
        inputs: &[required("column_name", Text), nullable("partition_interval"), nullable("partition_func")],
        returns: Returns::Value(Json),
        body: |call| Box::pin(std::future::ready(definition::by_range(&call))),
    },
    Native {
        name: "by_hash",
        inputs: &[required("column_name", Text), nullable("number_partitions"), nullable("partition_func")],
        returns: Returns::Value(Json),
        body: |_| Box::pin(std::future::ready(Err(SqlError::unsupported("by_hash")))),
    },
    Native {
        name: "add_dimension",
        inputs: &[
            HYPERTABLE,
            required("column_name", Any),
            nullable("number_partitions"),
            nullable("chunk_time_interval"),
            nullable("partitioning_func"),
            IF_NOT_EXISTS,
        ],
        returns: Returns::Value(Void),
        body: |_| Box::pin(std::future::ready(Err(SqlError::unsupported("add_dimension")))),
    },
    Native {
        name: "set_chunk_time_interval",
        inputs: &[HYPERTABLE, required("chunk_time_interval", Any), optional("dimension_name", Text, "NULL")],
        returns: Returns::Value(Void),
        body: |call| Box::pin(definition::set_chunk_time_interval(call)),
    },
    Native {
        name: "show_chunks",
        inputs: &[
            RELATION,
            nullable("older_than"),
            nullable("newer_than"),
            nullable("created_before"),
            nullable("created_after"),
        ],
        returns: Returns::SetOf(Text),
        body: |call| Box::pin(chunks::show_chunks(call)),
    },
    Native {
        name: "drop_chunks",
        inputs: &[
            RELATION,
            nullable("older_than"),
            nullable("newer_than"),
            optional("verbose", Bool, "false"),
            nullable("created_before"),
            nullable("created_after"),
        ],
        returns: Returns::SetOf(Text),
        body: |call| Box::pin(chunks::drop_chunks(call)),
    },
    Native {
        name: "compress_chunk",
        inputs: &[
            required("uncompressed_chunk", Text),
            optional("if_not_compressed", Bool, "true"),
            optional("recompress", Bool, "false"),
        ],
        returns: Returns::Value(Text),
        body: |call| Box::pin(chunks::convert_chunk(call, Operation::Compress)),
    },
    Native {
        name: "decompress_chunk",
        inputs: &[required("uncompressed_chunk", Text), optional("if_compressed", Bool, "true")],
        returns: Returns::Value(Text),
        body: |call| Box::pin(chunks::convert_chunk(call, Operation::Decompress)),
    },
    Native {
        name: "chunk_compression_stats",
        inputs: &[HYPERTABLE],
        returns: Returns::Table(&[
            ("chunk_schema", Name),
            ("chunk_name", Name),
            ("compression_status", Text),
            ("before_compression_total_bytes", Int8),
            ("after_compression_total_bytes", Int8),
            ("compressed_rows", Int8),
            ("batches", Int8),
        ]),
        body: |call| Box::pin(sizes::of_chunks(call)),
    },
    Native {
        name: "hypertable_compression_stats",
        inputs: &[HYPERTABLE],
        returns: Returns::Table(&[
            ("total_chunks", Int8),
            ("number_compressed_chunks", Int8),
            ("before_compression_total_bytes", Int8),
            ("after_compression_total_bytes", Int8),
            ("compressed_rows", Int8),
            ("batches", Int8),
        ]),
        body: |call| Box::pin(sizes::of_hypertable(call)),
    },
];

/// Fails if one of these arguments is given.
fn refuse_arguments(call: &Call<'_>, names: &[&str]) -> Result<()> {
    let given = names.iter().find(|name| !call.arg(name).is_null());
    given.map_or(Ok(()), |name| Err(SqlError::unsupported(format!("the argument {name}"))))
}

fn hypertable(id: ObjectId, environment: &Environment) -> Result<Arc<Table>> {
    let Environment { catalog, path, .. } = environment;
    catalog
        .table(id)
        .filter(|table| table.hypertable.is_some() && !catalog.is_foreign(id))
        .cloned()
        .ok_or_else(|| match relation_name(id, catalog, path) {
            Some(name) => not_a_hypertable(&name),
            None => SqlError::new(state::UNDEFINED_TABLE, format!("relation with OID {id} does not exist")),
        })
}

fn owned_hypertable(id: ObjectId, environment: &Environment) -> Result<Arc<Table>> {
    let table = hypertable(id, environment)?;
    environment.authority.require_owner(id, &environment.catalog).map(|()| table)
}

fn readable_hypertable(id: ObjectId, environment: &Environment) -> Result<Arc<Table>> {
    let table = hypertable(id, environment)?;
    require_all_rows(&table, environment).map(|()| table)
}

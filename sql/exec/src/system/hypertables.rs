//! The views of `timescaledb_information` about hypertables. Chunks are not in the catalog, so the executor lists them.

use super::pg::none;
use super::{Definition, text};
use trandb_sql_catalog::definitions::{SystemTable, TIMESCALEDB_INFORMATION, Table, TimeSpan};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::access::owner_name_of;
use trandb_sql_types::data_types::Type::{self, Bool, Int2, Int8, Name, Regtype, Timestamptz};
use trandb_sql_types::value::{DAY, Row, Value};

pub(crate) const HYPERTABLES: u32 = 14_940;
pub(crate) const CHUNKS: u32 = 14_941;

/// The days from 4714 BC to 294276 AD, which a timestamp can have. A chunk's bound outside of them is shown as infinite.
const TIMESTAMP_DAYS: std::ops::Range<i64> = -2_451_545..106_751_983;

pub(super) const fn view(
    id: u32,
    name: &'static str,
    columns: &'static [(&'static str, Type)],
) -> Definition {
    Definition {
        table: SystemTable { id, schema: TIMESCALEDB_INFORMATION, name, columns },
        rows: super::definition::Rows::Whole(none),
    }
}

pub(super) const TABLES: &[Definition] = &[
    view(
        HYPERTABLES,
        "hypertables",
        &[
            ("hypertable_schema", Name),
            ("hypertable_name", Name),
            ("owner", Name),
            ("num_dimensions", Int2),
            ("num_chunks", Int8),
            ("compression_enabled", Bool),
            ("tablespaces", Type::Array(&Name)),
            ("primary_dimension", Name),
            ("primary_dimension_type", Regtype),
        ],
    ),
    view(
        CHUNKS,
        "chunks",
        &[
            ("hypertable_schema", Name),
            ("hypertable_name", Name),
            ("chunk_schema", Name),
            ("chunk_name", Name),
            ("primary_dimension", Name),
            ("primary_dimension_type", Regtype),
            ("range_start", Timestamptz),
            ("range_end", Timestamptz),
            ("range_start_integer", Int8),
            ("range_end_integer", Int8),
            ("is_compressed", Bool),
            ("chunk_tablespace", Name),
        ],
    ),
];

fn names(table: &Table, environment: &Environment) -> [Value; 2] {
    [text(environment.catalog.schema_name(table.schema)), text(&table.name)]
}

fn dimension(table: &Table) -> [Value; 2] {
    let name = table.time_place().map_or(Value::Null, |place| text(&table.columns[place].name));
    [name, Value::Int(table.time_type().oid().into())]
}

pub(crate) fn hypertable_row(table: &Table, chunks: Option<usize>, environment: &Environment) -> Row {
    let (owner, chunks) = (
        text(owner_name_of(table.id, environment)),
        chunks.map_or(Value::Null, |count| Value::Int(count as i64)),
    );
    let facts = [owner, Value::Int(1), chunks, Value::Bool(table.compression().is_some()), Value::Null];
    [&names(table, environment)[..], &facts, &dimension(table)].concat()
}

pub(crate) fn chunk_row(
    table: &Table,
    (chunk, is_compressed): (TimeSpan, bool),
    environment: &Environment,
) -> Row {
    let (ty, bounds) = (table.time_type(), [chunk.first, chunk.last.saturating_add(1)]);
    let timestamp = |time: i64| {
        let micros = if ty == Type::Date { time.saturating_mul(DAY) } else { time };
        Value::Timestamp(if TIMESTAMP_DAYS.contains(&micros.div_euclid(DAY)) {
            micros
        } else {
            micros.saturating_mul(i64::MAX)
        })
    };
    let nulls = [Value::Null, Value::Null];
    let [times, integers] =
        if ty.is_integer() { [nulls, bounds.map(Value::Int)] } else { [bounds.map(timestamp), nulls] };
    let name = [text(TimeSpan::CHUNK_SCHEMA), text(chunk.chunk_name(table.id))];
    [
        names(table, environment),
        name,
        dimension(table),
        times,
        integers,
        [Value::Bool(is_compressed), Value::Null],
    ]
    .concat()
}

//! `show_chunks`, `drop_chunks`, `compress_chunk` and `decompress_chunk`.

use super::aggregates::{chunked_relation, whole_buckets_end};
use super::steps::change_chunk;
use super::{invalid, owned_hypertable, refuse_arguments};
use crate::natives::call::query_text;
use crate::natives::{Call, set_of};
use trandb_sql_catalog::definitions::{Hypertable, Table, TimeSpan};
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_exec::operators::chunks::{Operation, list_chunks, require_all_rows};
use trandb_sql_exec::operators::compressed::compressed_chunks;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, from_text};

fn qualified_name(table: &Table, chunk: TimeSpan) -> String {
    format!("{}.{}", TimeSpan::CHUNK_SCHEMA, chunk.chunk_name(table.id))
}

/// Converts an argument to a time of the table. An interval counts back from now.
async fn time_argument(call: &mut Call<'_>, name: &str, table: &Table) -> Result<Option<i64>> {
    let ty = table.time_type();
    let argument = match call.typed(name) {
        (Value::Text(text), _) if ty.is_integer() => (from_text(&text, Type::Int8)?, Type::Int8),
        (Value::Text(text), _) => (from_text(&text, ty)?, ty),
        typed => typed,
    };
    let query = match (&argument.0, ty.is_integer()) {
        (Value::Null, _) => return Ok(None),
        (Value::Int(time), true) => return Ok(Some(*time)),
        (Value::Date(_) | Value::Timestamp(_), false) => format!("SELECT $1::{ty}"),
        (Value::Interval(_), false) => format!("SELECT (pg_catalog.now() - $1)::{ty}"),
        _ => {
            return Err(invalid(format!(
                "{name} cannot be of type {} for a time column of type {ty}",
                argument.1
            )));
        }
    };
    let rows = query_text(call.session, &query, vec![argument]).await?;
    let time = rows.iter().flatten().find_map(Hypertable::time_of);
    time.map(Some).ok_or_else(|| invalid(format!("{name} is not a time")))
}

/// The chunks that lie wholly between `newer_than` and `older_than`.
async fn chosen_chunks(call: &mut Call<'_>, table: &Table) -> Result<Vec<TimeSpan>> {
    let (end, start) =
        (time_argument(call, "older_than", table).await?, time_argument(call, "newer_than", table).await?);
    if start.zip(end).is_some_and(|(start, end)| start >= end) {
        return Err(invalid("invalid time range: older_than must be later than newer_than"));
    }
    let end = end.map(|end| whole_buckets_end(table, end)).transpose()?;
    let Some(last) = end.map_or(Some(i64::MAX), |end| end.checked_sub(1)) else { return Ok(Vec::new()) };
    let (within, environment) =
        (TimeSpan { first: start.unwrap_or(i64::MIN), last }, call.session.current_environment());
    Ok(list_chunks(table, within, &mut call.session.exec(&environment, &[])).await?.into_keys().collect())
}

pub(super) async fn show_chunks(mut call: Call<'_>) -> Result<Value> {
    refuse_arguments(&call, &["created_before", "created_after"])?;
    let environment = call.session.current_environment();
    let table = chunked_relation(call.object("relation")?, &environment)?;
    require_all_rows(&table, &environment)?;
    let chunks = chosen_chunks(&mut call, &table).await?;
    Ok(set_of(chunks.into_iter().map(|chunk| Value::text(qualified_name(&table, chunk)))))
}

pub(super) async fn drop_chunks(mut call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    refuse_arguments(&call, &["created_before", "created_after"])?;
    let environment = call.session.current_environment();
    let table = chunked_relation(call.object("relation")?, &environment)?;
    environment.authority.require_owner(table.id, &environment.catalog)?;
    if call.arg("older_than").is_null() && call.arg("newer_than").is_null() {
        return Err(invalid("drop_chunks needs older_than or newer_than"));
    }

    let mut names = Vec::new();
    for chunk in chosen_chunks(&mut call, &table).await? {
        let name = qualified_name(&table, chunk);
        if call.flag("verbose") {
            call.session.notices.push(("INFO", format!("dropping chunk {name}")));
        }
        change_chunk(call.session, &table, chunk, Operation::Drop).await?;
        names.push(Value::text(name));
    }
    Ok(set_of(names))
}

pub(super) async fn convert_chunk(call: Call<'_>, operation: Operation) -> Result<Value> {
    call.require_writable()?;
    let Value::Text(name) = call.arg("uncompressed_chunk") else { return Ok(Value::Null) };
    let missing = || SqlError::new(state::UNDEFINED_TABLE, format!("chunk \"{name}\" does not exist"));
    let ((id, first), environment) =
        (TimeSpan::parse_chunk_name(&name).ok_or_else(missing)?, call.session.current_environment());
    let table = owned_hypertable(id, &environment)?;
    if table.compression().is_none() {
        return Err(SqlError::new(
            state::FEATURE_NOT_SUPPORTED,
            format!("compression not enabled on \"{}\"", table.name),
        )
        .hint("Enable it with ALTER TABLE … SET (timescaledb.compress)."));
    }

    // A chunk that was compressed while the interval was being changed has other bounds than the catalog says.
    let (times, current) =
        (TimeSpan { first, last: first }, Some(table.chunk_of(first)).filter(|chunk| chunk.first == first));
    let mut compressed =
        compressed_chunks(&table, times, ReadMode::Current, &mut call.session.exec(&environment, &[]))
            .await?;
    compressed.retain(|chunk| chunk.first == first);
    let chunk = current.or(compressed.first().copied()).ok_or_else(missing)?;

    let (compresses, mut has_worked) = (operation == Operation::Compress, false);
    if !compresses || call.flag("recompress") {
        for chunk in &compressed {
            has_worked |= change_chunk(call.session, &table, *chunk, Operation::Decompress).await?;
        }
    }
    has_worked |= compresses && change_chunk(call.session, &table, chunk, operation).await?;
    if !has_worked {
        let (problem, option) = match compresses {
            true if compressed.is_empty() => ("has no uncompressed rows", "if_not_compressed"),
            true => ("is already compressed", "if_not_compressed"),
            false => ("is not compressed", "if_compressed"),
        };
        let message = format!("chunk \"{}\" {problem}", chunk.chunk_name(id));
        if !call.flag(option) {
            return Err(SqlError::new(state::DUPLICATE_OBJECT, message));
        }
        call.session.notices.push(("NOTICE", message));
    }
    Ok(if has_worked || compresses { Value::text(qualified_name(&table, chunk)) } else { Value::Null })
}

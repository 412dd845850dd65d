//! `create_hypertable`, `by_range` and `set_chunk_time_interval`.

use super::{hypertable, invalid, owned_hypertable, refuse_arguments};
use crate::natives::{Call, set_of};
use crate::schema::ddl::edit_catalog;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use trandb_sql_catalog::definitions::{Table, TimeSpan};
use trandb_sql_ddl::hypertable::NewHypertable;
use trandb_sql_exec::operators::chunks::list_chunks;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, to_text};

/// The result of `by_range`, as JSON.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Dimension {
    column: String,
    interval: Option<String>,
}

fn required_text(call: &Call<'_>, name: &str) -> Result<String> {
    match call.arg(name) {
        Value::Text(text) => Ok(text.to_string()),
        _ => Err(invalid(format!("{name} cannot be NULL"))),
    }
}

pub(super) fn by_range(call: &Call<'_>) -> Result<Value> {
    refuse_arguments(call, &["partition_func"])?;
    let interval = match call.typed("partition_interval") {
        (Value::Null, _) => None,
        (value @ (Value::Int(_) | Value::Interval(_) | Value::Text(_)), ty) => Some(to_text(&value, ty)),
        (_, ty) => return Err(invalid(format!("invalid interval type {ty}"))),
    };
    Ok(Value::text(
        serde_json::json!(Dimension { column: required_text(call, "column_name")?, interval }).to_string(),
    ))
}

pub(super) async fn create_by_dimension(mut call: Call<'_>) -> Result<Value> {
    let Dimension { column, interval } = serde_json::from_str(&required_text(&call, "dimension")?)
        .map_err(|_| invalid("dimension must be a result of by_range"))?;
    let (table, is_new) = create(&mut call, column, interval.map_or(Value::Null, Value::text)).await?;
    Ok(set_of([Value::Record([Value::Int(table.id.into()), Value::Bool(is_new)].into())]))
}

pub(super) async fn create_by_column(mut call: Call<'_>) -> Result<Value> {
    refuse_arguments(
        &call,
        &["partitioning_column", "number_partitions", "partitioning_func", "time_partitioning_func"],
    )?;
    refuse_arguments(
        &call,
        &["associated_schema_name", "associated_table_prefix", "chunk_target_size", "chunk_sizing_func"],
    )?;
    let (column, interval) = (required_text(&call, "time_column_name")?, call.arg("chunk_time_interval"));
    let (table, is_new) = create(&mut call, column, interval).await?;

    let schema = Value::text(call.session.transaction().catalog.schema_name(table.schema));
    Ok(set_of([Value::Record(
        [Value::Int(table.id.into()), schema, Value::text(&*table.name), Value::Bool(is_new)].into(),
    )]))
}

/// Returns the hypertable, and whether this call has made it one.
async fn create(call: &mut Call<'_>, time_column: String, interval: Value) -> Result<(Arc<Table>, bool)> {
    call.require_writable()?;
    let (id, environment) = (call.object("relation")?, call.session.current_environment());
    if environment.catalog.table(id).is_none() {
        return Err(SqlError::new(state::WRONG_OBJECT_TYPE, "only a table can become a hypertable"));
    }
    // An unauthorized user takes no lock.
    environment.authority.require_owner(id, &environment.catalog)?;

    let new = NewHypertable {
        table: id,
        time_column,
        interval,
        creates_index: call.flag("create_default_indexes"),
        if_not_exists: call.flag("if_not_exists"),
        migrates_data: call.flag("migrate_data"),
    };
    let is_new = AtomicBool::new(false);
    edit_catalog(call.session, &[id], |schema| {
        is_new.store(
            schema.catalog.table(id).is_some_and(|table| table.hypertable.is_none()),
            Ordering::Relaxed,
        );
        Box::pin(schema.create_hypertable(new.clone()))
    })
    .await?;
    Ok((hypertable(id, &call.session.current_environment())?, is_new.into_inner()))
}

pub(super) async fn set_chunk_time_interval(call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    let (environment, interval) = (call.session.current_environment(), call.arg("chunk_time_interval"));
    let table = owned_hypertable(call.object("hypertable")?, &environment)?;
    if interval.is_null() {
        return Err(invalid("chunk_time_interval cannot be NULL"));
    }
    if let Value::Text(name) = call.arg("dimension_name")
        && table.time_place().is_none_or(|place| table.columns[place].name != *name)
    {
        return Err(invalid(format!("hypertable \"{}\" has no dimension \"{name}\"", table.name)));
    }

    // The chunk of an infinite time would leave no room for the new interval.
    let infinity = if table.time_type() == Type::Date { i32::MAX.into() } else { i64::MAX };
    let finite = TimeSpan { last: infinity - 1, ..TimeSpan::ALL };
    let newest =
        list_chunks(&table, finite, &mut call.session.exec(&environment, &[])).await?.into_keys().next_back();
    edit_catalog(call.session, &[table.id], |schema| {
        Box::pin(std::future::ready(schema.set_chunk_interval(table.id, &interval, newest)))
    })
    .await?;
    Ok(Value::text(""))
}

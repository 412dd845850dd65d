//! The routines that the statements of a dump call.

use crate::errors::concurrent_change;
use crate::natives::Call;
use crate::natives::call::query_text;
use crate::schema::ddl::edit_catalog;
use std::sync::Arc;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_catalog::store::POLICY_OPTIONS;
use trandb_sql_exec::operators::continuous::{LockedState, State};
use trandb_sql_expr::functions::definitions::dump::qualified;
use trandb_sql_expr::functions::invalid;
use trandb_sql_planner::bind::continuous::bucketed;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::NamedOption;
use trandb_sql_types::parse::stored_query;
use trandb_sql_types::value::Value;

/// The table of a call. An unauthorized user takes no lock.
fn owned_table(call: &mut Call<'_>) -> Result<ObjectId> {
    call.require_writable()?;
    let (id, environment) = (call.object("relation")?, call.session.current_environment());
    if environment.catalog.table(id).is_none() {
        return Err(SqlError::new(state::WRONG_OBJECT_TYPE, "the relation is not a table"));
    }
    environment.authority.require_owner(id, &environment.catalog).map(|()| id)
}

fn elements<T>(call: &Call<'_>, name: &str, read: impl Fn(&Value) -> Option<T>) -> Result<Vec<T>> {
    let all = if let Value::Array(array) = call.arg(name) {
        array.elements.iter().map(read).collect()
    } else {
        None
    };
    all.ok_or_else(|| invalid(format!("{name} is NULL or has an invalid element")))
}

pub(super) async fn placement(mut call: Call<'_>) -> Result<Value> {
    let id = owned_table(&mut call)?;
    let option = |text: &Value| {
        let (name, value) = text.as_text()?.split_once('=')?;
        Some(NamedOption { name: name.to_owned(), value: Some(value.to_owned()) })
    };
    let (mut own, mut of_database) =
        (elements(&call, "options", option)?, elements(&call, "database_options", option)?);
    if call.session.settings.get("trandb.restore_regions") == Some("off") {
        own.retain(|option| !POLICY_OPTIONS.contains(&&*option.name));
        of_database.clear();
    }
    edit_catalog(call.session, &[id], |schema| {
        schema.restore_placement(id, own.clone(), of_database.clone())
    })
    .await?;
    Ok(Value::text(""))
}

pub(super) async fn chunk_intervals(mut call: Call<'_>) -> Result<Value> {
    let id = owned_table(&mut call)?;
    let (ends, widths) = (elements(&call, "ends", Value::as_int)?, elements(&call, "widths", Value::as_int)?);
    if ends.len() != widths.len()
        || !ends.is_sorted_by(|a, b| a < b)
        || widths.iter().any(|width| *width <= 0)
    {
        return Err(invalid("ends must ascend, and each needs a positive width"));
    }
    let earlier = Vec::from_iter(ends.into_iter().zip(widths));
    edit_catalog(call.session, &[id], |schema| {
        Box::pin(std::future::ready(schema.restore_chunk_widths(id, &earlier)))
    })
    .await?;
    Ok(Value::text(""))
}

pub(super) async fn aggregate(mut call: Call<'_>) -> Result<Value> {
    let (id, environment) = (owned_table(&mut call)?, call.session.current_environment());
    let (Value::Text(query), Value::Bool(materialized_only), Value::Text(dumped)) =
        (call.arg("query"), call.arg("materialized_only"), call.arg("state"))
    else {
        return Err(invalid("no argument of trandb_restore_aggregate can be NULL"));
    };
    let dumped: Option<State> =
        serde_json::from_str(&dumped).map_err(|error| invalid(format!("invalid state: {error}")))?;
    let query = Arc::new(stored_query(&query)?);
    let source = bucketed(&query, &environment)?.source.id;
    environment.authority.require_owner(source, &environment.catalog)?;

    let session = call.session;
    // Without its rows, as in a dump of only the schema, the aggregate is new, and its first refresh computes all buckets.
    let first_row = format!("SELECT FROM {} LIMIT 1", qualified(id, &environment));
    let has_rows = !query_text(session, &first_row, Vec::new()).await?.is_empty();
    edit_catalog(session, &[source, id], |schema| {
        schema.restore_continuous(id, query.clone(), materialized_only)
    })
    .await?;

    let Some(dumped) = dumped.filter(|_| has_rows) else { return Ok(Value::text("")) };
    let catalog = session.open_catalog()?;
    let continuous = catalog.table(id).and_then(|table| table.continuous.as_deref());
    let (continuous, source) = continuous.zip(catalog.table(source)).ok_or_else(concurrent_change)?;
    let mut locked = LockedState::lock(continuous, &mut session.transaction().store).await?;
    locked.restore(dumped, source);
    locked.save(&mut session.transaction().store).await.map(|()| Value::text(""))
}

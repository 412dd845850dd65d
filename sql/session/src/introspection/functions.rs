//! System information functions that need the client's own session, or data beyond the catalog.

use crate::natives::{Call, Native, Returns, required, set_of};
use std::future::ready;
use std::net::SocketAddr;
use trandb_sql_catalog::definitions::{Object, Privileges, TriggerEvent};
use trandb_sql_expr::functions::invalid;
use trandb_sql_expr::functions::names::relation_name;
use trandb_sql_planner::bind::updatability;
use trandb_sql_types::data_types::Type::{
    self, Bool, Float8, Inet, Int2, Int4, Int8, Regclass, Text, Timestamptz, Void,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, from_text};

/// The two ends of a session's connection. An unspecified address and port 0 are unknown.
#[derive(Debug, Default, Clone, Copy)]
pub struct Endpoints {
    /// The client's address.
    pub client: Option<SocketAddr>,
    /// The listener's address.
    pub server: Option<SocketAddr>,
}

/// The bits in the result of `pg_relation_is_updatable`.
const UPDATE: i64 = 4;
const INSERT: i64 = 8;
const DELETE: i64 = 16;

const CONTROL_SYSTEM: &[(&str, Type)] = &[
    ("pg_control_version", Int4),
    ("catalog_version_no", Int4),
    ("system_identifier", Int8),
    ("pg_control_last_modified", Timestamptz),
];

/// A function without parameters that does not wait.
macro_rules! property {
    ($name:literal, $returns:expr, |$call:ident| $value:expr) => {
        Native { name: $name, inputs: &[], returns: $returns, body: |$call| Box::pin(ready($value)) }
    };
}

pub const NATIVES: &[Native] = &[
    property!("inet_client_addr", Returns::Value(Inet), |call| address(call.session.endpoints.client)),
    property!("inet_client_port", Returns::Value(Int4), |call| Ok(port(call.session.endpoints.client))),
    property!("inet_server_addr", Returns::Value(Inet), |call| address(call.session.endpoints.server)),
    property!("inet_server_port", Returns::Value(Int4), |call| Ok(port(call.session.endpoints.server))),
    property!("current_query", Returns::Value(Text), |call| Ok(query(&call))),
    property!("pg_listening_channels", Returns::SetOf(Text), |call| Ok(channels(&call))),
    property!("pg_postmaster_start_time", Returns::Value(Timestamptz), |call| Ok(start_time(&call))),
    // A node reads its configuration only when it starts.
    property!("pg_conf_load_time", Returns::Value(Timestamptz), |call| Ok(start_time(&call))),
    property!("pg_control_system", Returns::Outputs(CONTROL_SYSTEM), |call| Ok(control_system(&call))),
    Native {
        name: "setseed",
        inputs: &[required("seed", Float8)],
        returns: Returns::Value(Void),
        body: |call| Box::pin(ready(set_seed(&call))),
    },
    Native {
        name: "pg_sequence_last_value",
        inputs: &[required("relation", Regclass)],
        returns: Returns::Value(Int8),
        body: |call| Box::pin(last_value(call)),
    },
    Native {
        name: "pg_relation_is_updatable",
        inputs: &[required("relation", Regclass), required("include_triggers", Bool)],
        returns: Returns::Value(Int4),
        body: |call| Box::pin(ready(Ok(allowed_changes(call, None).map_or(Value::Null, Value::Int)))),
    },
    Native {
        name: "pg_column_is_updatable",
        inputs: &[
            required("relation", Regclass),
            required("attnum", Int2),
            required("include_triggers", Bool),
        ],
        returns: Returns::Value(Bool),
        body: |call| Box::pin(ready(Ok(is_column_updatable(call).map_or(Value::Null, Value::Bool)))),
    },
];

fn address(endpoint: Option<SocketAddr>) -> Result<Value> {
    let known = endpoint.map(|endpoint| endpoint.ip().to_canonical()).filter(|ip| !ip.is_unspecified());
    known.map_or(Ok(Value::Null), |ip| from_text(&ip.to_string(), Inet))
}

fn port(endpoint: Option<SocketAddr>) -> Value {
    let known = endpoint.map(|endpoint| endpoint.port()).filter(|port| *port != 0);
    known.map_or(Value::Null, |port| Value::Int(port.into()))
}

fn query(call: &Call<'_>) -> Value {
    call.session.query.clone().map_or(Value::Null, Value::text)
}

fn channels(call: &Call<'_>) -> Value {
    set_of(call.session.channels.iter().cloned().map(Value::text))
}

fn start_time(call: &Call<'_>) -> Value {
    call.session.shared.node.start_time.get().copied().map_or(Value::Null, Value::Timestamp)
}

/// Returns the system identifier. The other fields describe PostgreSQL's files, and are NULL.
fn control_system(call: &Call<'_>) -> Value {
    let identifier = call.session.shared.database.system_identifier().map_or(Value::Null, Value::Int);
    Value::Record([Value::Null, Value::Null, identifier, Value::Null].into())
}

fn set_seed(call: &Call<'_>) -> Result<Value> {
    let Value::Float(seed) = call.arg("seed") else { return Ok(Value::Null) };
    if !(-1.0..=1.0).contains(&seed) {
        return Err(invalid(format!("setseed parameter {seed} is out of allowed range [-1,1]")));
    }
    call.session.seeded.seed(seed);
    Ok(Value::text(""))
}

async fn last_value(call: Call<'_>) -> Result<Value> {
    if call.arg("relation").is_null() {
        return Ok(Value::Null);
    }
    let id = call.object("relation")?;
    let (catalog, shared) = (call.session.transaction().catalog.clone(), call.session.shared.clone());
    let sequence = catalog.sequence(id).ok_or_else(|| match relation_name(id, &catalog, &[]) {
        Some(name) => SqlError::new(state::WRONG_OBJECT_TYPE, format!("{name} is not a sequence")),
        None => SqlError::new(state::UNDEFINED_TABLE, format!("relation with OID {id} does not exist")),
    })?;
    call.session.authority().require(id, Privileges::SELECT | Privileges::USAGE, &catalog)?;

    let position = shared.sequences.position(sequence, &*shared.database).await?;
    Ok(if position.is_called { Value::Int(position.last_value) } else { Value::Null })
}

/// The statements that can change a relation, or its column with this number. None if an argument is NULL.
fn allowed_changes(call: Call<'_>, column: Option<i64>) -> Option<i64> {
    let id = call.arg("relation").as_int()? as u32;
    let Value::Bool(with_triggers) = call.arg("include_triggers") else { return None };
    let environment = call.session.current_environment();
    let view = match environment.catalog.own_object(id) {
        Some(Object::Table(table)) if table.holds.is_none() => return Some(UPDATE | INSERT | DELETE),
        Some(Object::View(view)) if view.graph.is_none() => view,
        _ => return Some(0),
    };

    let found = updatability(view, &environment);
    let can_update =
        (1..).zip(&found.columns).any(|(number, can)| *can && column.is_none_or(|own| own == number));
    let events = [
        (UPDATE, can_update, TriggerEvent::Update),
        (INSERT, can_update, TriggerEvent::Insert),
        (DELETE, found.can_delete, TriggerEvent::Delete),
    ];
    let allowed = events
        .into_iter()
        .filter(|(_, can, event)| *can || with_triggers && view.has_instead_trigger(*event));
    Some(allowed.map(|(bit, ..)| bit).sum())
}

fn is_column_updatable(call: Call<'_>) -> Option<bool> {
    let number = call.arg("attnum").as_int()?;
    Some(allowed_changes(call, Some(number))? & (UPDATE | DELETE) == UPDATE | DELETE && number > 0)
}

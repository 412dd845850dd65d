//! `pg_stat_activity`, and who may signal whom. The sessions are on all nodes, so the executor fetches them.

use super::pg::table;
use super::rows::{DATABASE_ID, int};
use super::{Definition, id, optional, text};
use crate::error::Result;
use crate::functions::Environment;
use crate::functions::access::all_roles;
use crate::kv::Database;
use crate::privileges::Rights;
use crate::store::{Activity, SessionState, Signal};
use crate::types::Type::{Int4, Name, Oid, Text, Timestamptz};
use crate::value::Value;
use std::collections::BTreeMap;

const ID: u32 = 12_007;

pub(super) const TABLES: &[Definition] = &[table(
    ID,
    "pg_stat_activity",
    &[
        ("datid", Oid),
        ("datname", Name),
        ("pid", Int4),
        ("usesysid", Oid),
        ("usename", Name),
        ("application_name", Text),
        ("client_addr", Text),
        ("backend_start", Timestamptz),
        ("xact_start", Timestamptz),
        ("query_start", Timestamptz),
        ("state_change", Timestamptz),
        ("wait_event_type", Text),
        ("wait_event", Text),
        ("state", Text),
        ("query", Text),
        ("backend_type", Text),
    ],
    own_row,
)];

/// The rows of any system table.
pub(crate) async fn rows_of(
    table: &crate::catalog::SystemTable,
    environment: &Environment,
    database: &dyn Database,
) -> Result<Vec<Vec<Value>>> {
    let sessions = if table.id == ID { database.sessions().await } else { Vec::new() };
    Ok(if sessions.is_empty() { environment.system_rows(table) } else { rows(sessions, environment) })
}

/// For a database that keeps no list of sessions.
fn own_row(environment: &Environment) -> Vec<Vec<Value>> {
    let own = Activity {
        pid: environment.connection,
        database: environment.catalog.database_name().to_owned(),
        user: environment.user.clone(),
        application: environment.setting("application_name").unwrap_or_default(),
        transaction_started: Some(environment.now),
        query_started: Some(environment.statement_time),
        state: SessionState::Active,
        ..Activity::default()
    };
    rows(vec![own], environment)
}

fn rows(sessions: Vec<Activity>, environment: &Environment) -> Vec<Vec<Value>> {
    let roles: BTreeMap<String, u32> =
        all_roles(environment).into_iter().map(|(id, name)| (name, id)).collect();
    let databases = environment.catalog.databases();
    let row = |session: Activity| {
        let database = databases.iter().find(|(_, name)| *name == session.database);
        let mut row = vec![
            id(database.map_or(DATABASE_ID, |(id, _)| *id)),
            text(&session.database),
            int(session.pid.into()),
            roles.get(&session.user).copied().map_or(Value::Null, id),
            text(&session.user),
            text(&session.application),
        ];
        if session.user == environment.user || environment.authority.rights().is_operator {
            row.extend(details(session));
        } else {
            row.extend(std::iter::repeat_n(Value::Null, 8));
            row.extend([text("<insufficient privilege>"), Value::Null]);
        }
        row
    };
    sessions.into_iter().map(row).collect()
}

/// The columns that only the same user and operators see.
fn details(session: Activity) -> [Value; 10] {
    let time = |time: Option<i64>| time.map_or(Value::Null, Value::Timestamp);
    let waits = session.state != SessionState::Active;
    [
        text(session.client),
        time(Some(session.started)),
        time(session.transaction_started),
        time(session.query_started),
        time(Some(session.state_changed)),
        optional(waits.then_some("Client")),
        optional(waits.then_some("ClientRead")),
        text(match session.state {
            SessionState::Idle => "idle",
            SessionState::Active => "active",
            SessionState::InTransaction => "idle in transaction",
            SessionState::Aborted => "idle in transaction (aborted)",
        }),
        text(session.query.as_deref().unwrap_or_default()),
        text("client backend"),
    ]
}

/// Signals a session, and returns whether there is one with this process ID.
///
/// A user may signal its own sessions, an operator all but those of superusers, and a superuser all.
pub(crate) async fn signal(
    pid: i32,
    signal: Signal,
    environment: &Environment,
    database: &dyn Database,
) -> Result<bool> {
    let Some(target) = database.session(pid, None).await? else { return Ok(false) };
    let authority = &environment.authority;
    let verb = if signal == Signal::Cancel { "cancel" } else { "terminate" };

    if !authority.is_superuser() && (target.user != environment.user || !authority.is_signed_in()) {
        if Rights::of(&target.user, authority.roles()).is_superuser() {
            return Err(authority.refusal(format!("must be a superuser to {verb} a superuser's session")));
        }
        if !authority.rights().is_operator {
            return Err(authority.refusal(format!("must be an operator to {verb} another user's session")));
        }
    }
    Ok(database.session(pid, Some(signal)).await?.is_some())
}

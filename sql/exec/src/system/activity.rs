//! `pg_stat_activity`, `pg_locks`, and the authorization of signals. The sessions are on all nodes, so the executor fetches them.

use super::pg::{none, table};
use super::rows::int;
use super::{Definition, id, optional, text};
use crate::kv::Database;
use trandb_sql_catalog::definitions::BUILT_IN_DATABASE_OID;
use trandb_sql_catalog::privileges::{READ_ALL_STATS, Rights, SIGNAL_BACKEND};
use trandb_sql_catalog::store::{Activity, LockTarget, SessionState, Signal};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::access::role_id;
use trandb_sql_types::data_types::Type::{Bool, Inet, Int2, Int4, Int8, Name, Oid, Text, Timestamptz, Xid};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Value, from_text};

const ID: u32 = 12_007;
pub(super) const LOCKS_ID: u32 = 12_704;

pub(super) const TABLES: &[Definition] = &[
    table(
        ID,
        "pg_stat_activity",
        &[
            ("datid", Oid),
            ("datname", Name),
            ("pid", Int4),
            ("leader_pid", Int4),
            ("usesysid", Oid),
            ("usename", Name),
            ("application_name", Text),
            ("client_addr", Inet),
            ("client_hostname", Text),
            ("client_port", Int4),
            ("backend_start", Timestamptz),
            ("xact_start", Timestamptz),
            ("query_start", Timestamptz),
            ("state_change", Timestamptz),
            ("wait_event_type", Text),
            ("wait_event", Text),
            ("state", Text),
            ("backend_xid", Xid),
            ("backend_xmin", Xid),
            ("query_id", Int8),
            ("query", Text),
            ("backend_type", Text),
        ],
        own_row,
    ),
    table(
        LOCKS_ID,
        "pg_locks",
        &[
            ("locktype", Text),
            ("database", Oid),
            ("relation", Oid),
            ("page", Int4),
            ("tuple", Int2),
            ("virtualxid", Text),
            ("transactionid", Xid),
            ("classid", Oid),
            ("objid", Oid),
            ("objsubid", Int2),
            ("virtualtransaction", Text),
            ("pid", Int4),
            ("mode", Text),
            ("granted", Bool),
            ("fastpath", Bool),
            ("waitstart", Timestamptz),
        ],
        none,
    ),
];

/// The rows of any system table.
pub(crate) async fn rows_of(
    table: &trandb_sql_catalog::definitions::SystemTable,
    environment: &Environment,
    database: &dyn Database,
) -> Result<Vec<Vec<Value>>> {
    if table.id == super::advisor::DECISIONS_ID {
        return Ok(super::advisor::decision_rows(environment, database).await);
    }
    if table.id == super::statements::CLUSTER_ID {
        return Ok(super::statements::cluster_rows(environment, database.peer_workloads().await));
    }
    if let Some(rows) = Box::pin(super::subscriptions::rows(table, environment, database)).await? {
        return Ok(rows);
    }
    if let Some(rows) = Box::pin(super::replication_slots::rows(table, environment, database)).await? {
        return Ok(rows);
    }
    if let Some(rows) = Box::pin(super::jobs::rows(table, environment, database)).await? {
        return Ok(rows);
    }
    if table.name == "pg_stat_database" {
        let (sessions, mut rows) = (database.sessions().await, environment.system_rows(table));
        for row in &mut rows {
            row[2] =
                int(sessions.iter().filter(|own| Some(&*own.database) == row[1].as_text()).count() as i64);
        }
        return Ok(rows);
    }
    if table.id == LOCKS_ID {
        return Ok(super::locks::rows(&database.sessions().await, environment));
    }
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

pub(super) fn database_id(session: &Activity, environment: &Environment) -> Value {
    let database = environment.catalog.databases().into_iter().find(|(_, name)| *name == session.database);
    id(database.map_or(BUILT_IN_DATABASE_OID, |(id, _)| id))
}

fn rows(sessions: Vec<Activity>, environment: &Environment) -> Vec<Vec<Value>> {
    let rights = environment.rights();
    let row = |session: Activity| {
        let role = role_id(&session.user, environment).ok();
        let mut row = vec![
            database_id(&session, environment),
            text(&session.database),
            int(session.pid.into()),
            Value::Null,
            role.map_or(Value::Null, id),
            text(&session.user),
            text(&session.application),
        ];
        if rights.is_operator || role.into_iter().chain([READ_ALL_STATS]).any(|role| rights.inherits(role)) {
            row.extend(details(session));
        } else {
            row.extend(std::iter::repeat_n(Value::Null, 13));
            row.extend([text("<insufficient privilege>"), Value::Null]);
        }
        row
    };
    sessions.into_iter().map(row).collect()
}

/// The columns that only the same user and operators see.
fn details(session: Activity) -> [Value; 15] {
    let time = |time: Option<i64>| time.map_or(Value::Null, Value::Timestamp);
    let wait = match session.locks.entries().iter().find(|(_, is_granted)| !is_granted) {
        Some((LockTarget::Advisory(..) | LockTarget::SharedAdvisory(..), _)) => Some(("Lock", "advisory")),
        Some((LockTarget::Table(..), _)) => Some(("Lock", "relation")),
        Some((LockTarget::Row(..), _)) => Some(("Lock", "tuple")),
        None => (session.state != SessionState::Active).then_some(("Client", "ClientRead")),
    };
    [
        from_text(&session.client, Inet).unwrap_or(Value::Null),
        Value::Null,
        Value::Null,
        time(Some(session.started)),
        time(session.transaction_started.filter(|_| !session.is_walsender())),
        time(session.query_started),
        time(Some(session.state_changed)),
        optional(wait.map(|(kind, _)| kind)),
        optional(wait.map(|(_, event)| event)),
        text(match session.state {
            SessionState::Idle => "idle",
            SessionState::Active => "active",
            SessionState::InTransaction => "idle in transaction",
            SessionState::Aborted => "idle in transaction (aborted)",
        }),
        Value::Null,
        Value::Null,
        Value::Null,
        text(session.query.as_deref().unwrap_or_default()),
        text(if session.is_walsender() { "walsender" } else { "client backend" }),
    ]
}

/// Signals a session, and returns whether there is one with this process ID.
///
/// A user may signal the sessions of its own roles, an operator all but those of superusers, and a superuser all.
pub async fn signal(
    pid: i32,
    signal: Signal,
    environment: &Environment,
    database: &dyn Database,
) -> Result<bool> {
    let Some(target) = database.session(pid, None).await? else { return Ok(false) };
    let authority = &environment.authority;
    let verb = if signal == Signal::Cancel { "cancel" } else { "terminate" };

    let (rights, role) = (environment.rights(), role_id(&target.user, environment).ok());
    if !rights.is_superuser() {
        if authority.is_open() || role.is_some_and(|role| Rights::of(role, &rights.directory).is_superuser())
        {
            return Err(authority.refusal(format!("must be a superuser to {verb} a superuser's session")));
        }
        if !rights.is_operator && !role.into_iter().chain([SIGNAL_BACKEND]).any(|role| rights.inherits(role))
        {
            return Err(authority.refusal(format!("must be an operator to {verb} another user's session")));
        }
    }
    Ok(database.session(pid, Some(signal)).await?.is_some())
}

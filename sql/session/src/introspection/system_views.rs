//! The session's part of the statistics, and the rows of the system views that show its own state.

use crate::natives::{Call, Native, Returns};
use crate::{Prepared, Session};
use trandb_memory::Owner;
use trandb_sql_catalog::counters::{Counts, Event, Request};
use trandb_sql_catalog::definitions::{ObjectId, TEMPORARY, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Array, Row, Value};

pub const NATIVES: &[Native] = &[
    Native {
        name: "pg_stat_reset",
        inputs: &[],
        returns: Returns::Value(Type::Void),
        body: |call| Box::pin(reset_statistics(call)),
    },
    Native {
        name: "pg_stat_statements_reset",
        inputs: &[],
        returns: Returns::Value(Type::Void),
        body: |call| Box::pin(reset_statements(call)),
    },
];

/// Clears the statement statistics of the client's node. A native routine is never forwarded to another one.
async fn reset_statements(call: Call<'_>) -> Result<Value> {
    let environment = call.session.current_environment();
    if !environment.rights().owns_everything {
        return Err(environment.authority.refusal("permission denied for function pg_stat_statements_reset"));
    }
    environment.statements.clear();
    Ok(Value::text(""))
}

/// Zeroes the counters of the current database on all nodes.
async fn reset_statistics(call: Call<'_>) -> Result<Value> {
    let environment = call.session.current_environment();
    if !environment.rights().owns_everything {
        return Err(environment.authority.refusal("permission denied for function pg_stat_reset"));
    }
    let request = Request::reset(&environment.catalog, environment.statement_time).encoded();
    environment.statements.counters.serve(&request);
    let answers = call.session.shared.database.call_peer_statistics(request).await;
    match answers.into_iter().find(|(_, answer)| answer.is_none()) {
        Some((node, _)) => {
            let message = format!("node {node} has not responded, so it may keep its statistics");
            Err(SqlError::new(state::CANNOT_CONNECT_NOW, message))
        }
        None => Ok(Value::text("")),
    }
}

fn prepared_row(name: &str, prepared: &Prepared) -> Row {
    let types = prepared.parameter_oids().map(|oid| Value::Int(oid.into()));
    vec![
        name.into(),
        prepared.prepare_command.as_deref().unwrap_or_else(|| prepared.full_text()).into(),
        Value::Timestamp(prepared.named_at),
        Array::of(types.collect()).into(),
        prepared.prepare_command.is_some().into(),
        // Plans are not counted, because forwarded executions are planned on another node.
        Value::Int(0),
        Value::Int(0),
    ]
}

impl Session {
    /// Counts the end of a transaction, and publishes its statistics.
    pub(crate) fn publish_counts(&mut self, database: ObjectId, outcome: Event) {
        self.shared.node.statements.counters.publish(database, outcome, &mut self.counts);
    }

    /// Counts an event of the current database.
    pub(crate) fn count_event(&self, event: Event) {
        let database = self.cached_catalog().placement_id();
        self.shared.node.statements.counters.publish(database, event, &mut Counts::default());
    }
}

pub(crate) fn system_view_rows(session: &Session, view: &str, environment: &Environment) -> Option<Vec<Row>> {
    Some(match view {
        "pg_settings" => session.settings.rows(environment),
        "pg_cursors" => {
            let cursors = session.cursors.by_name.iter().filter_map(|(name, cursor)| cursor.described(name));
            cursors
                .chain(session.cursors.portals.iter().map(|(name, portal)| portal.described(name)))
                .collect()
        }
        "trandb_memory" => memory_rows(session),
        "pg_prepared_statements" => {
            session.prepared.iter().map(|(name, own)| prepared_row(name, own)).collect()
        }
        "pg_stat_xact_all_tables" => transaction_statistics(&session.counts, environment),
        _ => return None,
    })
}

fn transaction_statistics(counts: &Counts, environment: &Environment) -> Vec<Row> {
    let catalog = &environment.catalog;
    let row = |id: ObjectId, schema, name: &str, table: Option<&Table>| {
        let counted = table.filter(|_| schema != TEMPORARY);
        let count = |event| Some(counted.map_or(0, |_| counts.get(id, event)));
        let index_scans = counted.map_or(Some(0), |table| counts.index_scans(table));
        let scans = [count(Event::SequentialScan), Some(0), index_scans, index_scans.map(|_| 0)];
        let changes = [count(Event::Insert), count(Event::Update), count(Event::Delete), Some(0)];
        let mut row = vec![Value::Int(id.into()), catalog.schema_name(schema).into(), name.into()];
        row.extend(scans.into_iter().chain(changes).map(|count| count.map_or(Value::Null, Value::Int)));
        row
    };
    let system = catalog.system_tables().filter(|table| !table.is_view());
    let own = catalog.tables().map(|table| row(table.id, table.schema, &table.name, Some(table)));
    system.map(|table| row(table.id, table.schema, table.name, None)).chain(own).collect()
}

/// The rows of `trandb_memory`. Only a superuser sees those of other users.
fn memory_rows(session: &Session) -> Vec<Row> {
    let sees_all = session.authority().is_superuser();
    let row = |Owner { user, pid, kind, bytes }: Owner| {
        let user = if user.is_empty() { Value::Null } else { Value::text(user) };
        vec![
            user,
            pid.map_or(Value::Null, |pid| Value::Int(pid.into())),
            kind.into(),
            Value::Int(bytes as i64),
        ]
    };
    let owners = session.shared.database.memory_owners().into_iter();
    owners.filter(|owner| sees_all || owner.user == session.user).map(row).collect()
}

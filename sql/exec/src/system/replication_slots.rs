//! `pg_replication_slots`, `pg_stat_replication` and `pg_stat_replication_slots`. They show the slots of the whole cluster.

use super::definition::Cell;
use super::pg::{none, table};
use super::{Definition, text};
use crate::kv::replication::{PLUGIN, Progress, Slot};
use crate::kv::{Database, lsn};
use trandb_sql_catalog::definitions::{BUILT_IN_DATABASE_OID, PUBLIC, SystemTable};
use trandb_sql_catalog::privileges::READ_ALL_STATS;
use trandb_sql_catalog::store::Activity;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::DATABASE;
use trandb_sql_types::data_types::Type::{
    self, Bool, Inet, Int4, Int8, Interval, Name, Oid, PgLsn, Text, Timestamptz, Xid,
};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::scalars::Lsn;
use trandb_sql_types::value::{Row, Value, from_text};

const SLOTS: u32 = 14_257;
const SENDERS: u32 = 14_227;
const STATISTICS: u32 = 14_262;

const SENDER_COLUMNS: &[(&str, Type)] = &[
    ("pid", Int4),
    ("usesysid", Oid),
    ("usename", Name),
    ("application_name", Text),
    ("client_addr", Inet),
    ("client_hostname", Text),
    ("client_port", Int4),
    ("backend_start", Timestamptz),
    ("backend_xmin", Xid),
    ("state", Text),
    ("sent_lsn", PgLsn),
    ("write_lsn", PgLsn),
    ("flush_lsn", PgLsn),
    ("replay_lsn", PgLsn),
    ("write_lag", Interval),
    ("flush_lag", Interval),
    ("replay_lag", Interval),
    ("sync_priority", Int4),
    ("sync_state", Text),
    ("reply_time", Timestamptz),
];

pub(super) const TABLES: &[Definition] = &[
    table(
        SLOTS,
        "pg_replication_slots",
        &[
            ("slot_name", Name),
            ("plugin", Name),
            ("slot_type", Text),
            ("datoid", Oid),
            ("database", Name),
            ("temporary", Bool),
            ("active", Bool),
            ("active_pid", Int4),
            ("xmin", Xid),
            ("catalog_xmin", Xid),
            ("restart_lsn", PgLsn),
            ("confirmed_flush_lsn", PgLsn),
            ("wal_status", Text),
            ("safe_wal_size", Int8),
            ("two_phase", Bool),
        ],
        none,
    ),
    table(SENDERS, "pg_stat_replication", SENDER_COLUMNS, none),
    table(
        STATISTICS,
        "pg_stat_replication_slots",
        &[
            ("slot_name", Text),
            ("spill_txns", Int8),
            ("spill_count", Int8),
            ("spill_bytes", Int8),
            ("stream_txns", Int8),
            ("stream_count", Int8),
            ("stream_bytes", Int8),
            ("total_txns", Int8),
            ("total_bytes", Int8),
            ("stats_reset", Timestamptz),
        ],
        none,
    ),
];

/// A sender that is further behind is shown as catching up.
const STREAMING_LAG_MICROS_MAX: i64 = 10_000_000;

/// None for any other system table.
pub(super) async fn rows(
    table: &SystemTable,
    environment: &Environment,
    database: &dyn Database,
) -> Result<Option<Vec<Row>>> {
    let Some(replication) =
        database.replication().filter(|_| matches!(table.id, SLOTS | SENDERS | STATISTICS))
    else {
        return Ok(None);
    };
    let slots = replication.slots().await?;
    Ok(Some(match table.id {
        SLOTS => slots.iter().map(|slot| slot_row(slot, environment)).collect(),
        STATISTICS => slots.iter().map(statistics_row).collect(),
        _ => {
            let (sessions, now) = (database.sessions().await, database.cluster_time().await?);
            let row = |slot: &Slot| {
                let session = sessions.iter().find(|session| Some(session.pid) == slot.active_pid)?;
                let lag = |position| now - replication.time_of(lsn::timestamp(position));
                Some(sender_row(session, slot.progress.stream?, &lag, environment))
            };
            slots.iter().filter_map(row).collect::<Result<_>>()?
        }
    }))
}

fn slot_row(slot: &Slot, environment: &Environment) -> Row {
    let mut databases = environment.catalog.databases().into_iter().chain([(PUBLIC, DATABASE.to_owned())]);
    vec![
        text(&slot.name),
        text(PLUGIN),
        text("logical"),
        (if slot.database == PUBLIC { BUILT_IN_DATABASE_OID } else { slot.database }).cell(),
        databases.find(|(key, _)| *key == slot.database).map(|(_, name)| name).cell(),
        slot.is_temporary.cell(),
        slot.active_pid.is_some().cell(),
        slot.active_pid.cell(),
        Value::Null,
        Value::Null,
        if slot.is_lost { Value::Null } else { Lsn(lsn::end(slot.progress.restart)).into() },
        Lsn(lsn::end(slot.progress.confirmed)).into(),
        text(if slot.is_lost { "lost" } else { "reserved" }),
        Value::Null,
        false.cell(),
    ]
}

/// Decoding never spills, and never sends a transaction in progress.
fn statistics_row(slot: &Slot) -> Row {
    let Progress { transactions, bytes, .. } = slot.progress;
    let counts = [0, 0, 0, 0, 0, 0, transactions, bytes].map(|count| Value::Int(count.cast_signed()));
    [text(&slot.name)].into_iter().chain(counts).chain([Value::Null]).collect()
}

/// `lag` returns the age of an LSN in microseconds. A position that the client has not reported is zero.
fn sender_row(
    session: &Activity,
    positions: [u64; 4],
    lag: &dyn Fn(u64) -> i64,
    environment: &Environment,
) -> Result<Row> {
    let role = environment.directory().named(&session.user).ok().map(|entry| entry.id);
    let mut row = vec![session.pid.cell(), role.cell(), text(&session.user), text(&session.application)];
    if environment.authority.rights(&environment.catalog).inherits(READ_ALL_STATS) {
        let state = if lag(positions[0]) > STREAMING_LAG_MICROS_MAX { "catchup" } else { "streaming" };
        row.extend([from_text(&session.client, Inet)?, Value::Null, Value::Null]);
        row.extend([Value::Timestamp(session.started), Value::Null, text(state)]);
        row.extend(positions.map(|position| if position == 0 { Value::Null } else { Lsn(position).into() }));
        for &position in &positions[1..] {
            row.push(match position {
                0 => Value::Null,
                _ => from_text(&format!("{} microseconds", lag(position).max(0)), Interval)?,
            });
        }
        row.extend([Value::Int(0), text("async")]);
    }
    row.resize(SENDER_COLUMNS.len(), Value::Null);
    Ok(row)
}

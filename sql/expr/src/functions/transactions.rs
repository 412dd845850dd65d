//! Functions on transaction IDs and snapshots.
//!
//! A transaction has its ID from its start. Visibility follows commit timestamps, and no log maps IDs to outcomes, so the functions that
//! ask about other transactions fail.

use super::from_clause::CATALOG_XMIN_END;
use super::routines::transaction_id;
use super::rows::{self, Rows, one};
use super::{Environment, Function, RowsFunction, f, int_at, local, scalar_of, stable, volatile};
use trandb_sql_types::data_types::Type::{
    Bool, Int4, Int8, Oid, PgSnapshot, Text, Timestamptz, TxidSnapshot, Xid, Xid8,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::scalars::Snapshot;

fn snapshot<const TXID: bool>(value: &Value) -> Result<&Snapshot<TXID>> {
    scalar_of(value)
}

fn is_visible<const TXID: bool>(args: &[Value], _: &Environment) -> Result<Value> {
    let id = int_at(args, 0);
    Ok((id >= 0 && snapshot::<TXID>(&args[1])?.is_visible(id)).into())
}

fn in_progress<const TXID: bool>(args: &[Value], _: &Environment) -> Result<Rows> {
    let ids = args[0].as_scalar::<Snapshot<TXID>>().map(|snapshot| snapshot.in_progress.clone());
    one(ids.unwrap_or_default().into_iter().map(Value::Int))
}

fn current_id(_: &[Value], environment: &Environment) -> Result<Value> {
    Ok(Value::Int(transaction_id(environment)))
}

fn status(args: &[Value], environment: &Environment) -> Result<Value> {
    match int_at(args, 0) == transaction_id(environment) {
        true => Ok("in progress".into()),
        false => Err(SqlError::unsupported("the status of another transaction")
            .hint("Let the transaction write a row, and look for that row.")),
    }
}

fn current_snapshot(_: &[Value], _: &Environment) -> Result<Value> {
    Err(SqlError::unsupported("a snapshot in terms of transaction IDs")
        .hint("Use pg_export_snapshot() to share a snapshot, or a change feed to follow commits."))
}

/// IDs have no order. Those in the catalogs have the age zero: nothing wraps around, and a tool that refreshes what is younger than its
/// last visit reads everything.
fn age(args: &[Value], environment: &Environment) -> Result<Value> {
    match int_at(args, 0) {
        id if id < CATALOG_XMIN_END || id as u32 == transaction_id(environment) as u32 => Ok(Value::Int(0)),
        _ => Err(SqlError::unsupported("the age of another transaction's ID")),
    }
}

/// Shared row locks are not stored in rows, so there are no multixacts.
fn multixact_members(args: &[Value], _: &Environment) -> Result<Rows> {
    args[0].as_int().map_or_else(|| one([]), |id| Err(super::invalid(format!("invalid MultiXactId: {id}"))))
}

/// PostgreSQL fails in the same way while `track_commit_timestamp` is off.
fn untracked<T>(_: &[Value], _: &Environment) -> Result<T> {
    Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, "could not get commit timestamp data")
        .detail("Commit timestamps are not recorded by transaction ID."))
}

pub(super) const FUNCTIONS: &[Function] = &[
    local(stable(f("pg_current_xact_id", &[], Xid8, current_id))),
    local(stable(f("pg_current_xact_id_if_assigned", &[], Xid8, current_id))),
    local(stable(f("txid_current", &[], Int8, current_id))),
    local(stable(f("txid_current_if_assigned", &[], Int8, current_id))),
    volatile(f("pg_xact_status", &[Xid8], Text, status)),
    volatile(f("txid_status", &[Int8], Text, status)),
    local(stable(f("pg_current_snapshot", &[], PgSnapshot, current_snapshot))),
    local(stable(f("txid_current_snapshot", &[], TxidSnapshot, current_snapshot))),
    volatile(f("pg_xact_commit_timestamp", &[Xid], Timestamptz, untracked)),
    local(stable(f("age", &[Xid], Int4, age))),
    local(stable(f("mxid_age", &[Xid], Int4, age))),
    f("pg_snapshot_xmin", &[PgSnapshot], Xid8, |args, _| Ok(snapshot::<false>(&args[0])?.xmin.into())),
    f("pg_snapshot_xmax", &[PgSnapshot], Xid8, |args, _| Ok(snapshot::<false>(&args[0])?.xmax.into())),
    f("pg_visible_in_snapshot", &[Xid8, PgSnapshot], Bool, is_visible::<false>),
    f("txid_snapshot_xmin", &[TxidSnapshot], Int8, |args, _| Ok(snapshot::<true>(&args[0])?.xmin.into())),
    f("txid_snapshot_xmax", &[TxidSnapshot], Int8, |args, _| Ok(snapshot::<true>(&args[0])?.xmax.into())),
    f("txid_visible_in_snapshot", &[Int8, TxidSnapshot], Bool, is_visible::<true>),
];

pub(super) const ROWS: &[RowsFunction] = &[
    rows::f(
        "pg_xact_commit_timestamp_origin",
        &[Xid],
        0,
        &[("timestamp", Timestamptz), ("roident", Oid)],
        untracked,
    ),
    rows::f(
        "pg_last_committed_xact",
        &[],
        0,
        &[("xid", Xid), ("timestamp", Timestamptz), ("roident", Oid)],
        untracked,
    ),
    rows::f("pg_get_multixact_members", &[Xid], 0, &[("xid", Xid), ("mode", Text)], multixact_members),
    rows::f("pg_snapshot_xip", &[PgSnapshot], 0, &[("pg_snapshot_xip", Xid8)], in_progress::<false>),
    rows::f("txid_snapshot_xip", &[TxidSnapshot], 0, &[("txid_snapshot_xip", Int8)], in_progress::<true>),
];

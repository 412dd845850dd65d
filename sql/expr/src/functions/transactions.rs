//! Functions on transaction IDs and snapshots.

use super::rows::{self, Rows, one};
use super::{Environment, Function, RowsFunction, f, int_at};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::types::Type::{Bool, Int8, PgSnapshot, TxidSnapshot, Xid8};
use trandb_sql_types::value::Value;
use trandb_sql_types::value::scalars::Snapshot;

fn snapshot<const TXID: bool>(value: &Value) -> Result<&Snapshot<TXID>> {
    value.as_scalar().ok_or_else(|| SqlError::internal("an argument is not a snapshot"))
}

fn is_visible<const TXID: bool>(args: &[Value], _: &Environment) -> Result<Value> {
    let id = int_at(args, 0);
    Ok((id >= 0 && snapshot::<TXID>(&args[1])?.is_visible(id)).into())
}

fn in_progress<const TXID: bool>(args: &[Value], _: &Environment) -> Result<Rows> {
    let ids = args[0].as_scalar::<Snapshot<TXID>>().map(|snapshot| snapshot.in_progress.clone());
    one(ids.unwrap_or_default().into_iter().map(Value::Int))
}

pub(super) const FUNCTIONS: &[Function] = &[
    f("pg_snapshot_xmin", &[PgSnapshot], Xid8, |args, _| Ok(snapshot::<false>(&args[0])?.xmin.into())),
    f("pg_snapshot_xmax", &[PgSnapshot], Xid8, |args, _| Ok(snapshot::<false>(&args[0])?.xmax.into())),
    f("pg_visible_in_snapshot", &[Xid8, PgSnapshot], Bool, is_visible::<false>),
    f("txid_snapshot_xmin", &[TxidSnapshot], Int8, |args, _| Ok(snapshot::<true>(&args[0])?.xmin.into())),
    f("txid_snapshot_xmax", &[TxidSnapshot], Int8, |args, _| Ok(snapshot::<true>(&args[0])?.xmax.into())),
    f("txid_visible_in_snapshot", &[Int8, TxidSnapshot], Bool, is_visible::<true>),
];

pub(super) const ROWS: &[RowsFunction] = &[
    rows::f("pg_snapshot_xip", &[PgSnapshot], 0, &[("pg_snapshot_xip", Xid8)], in_progress::<false>),
    rows::f("txid_snapshot_xip", &[TxidSnapshot], 0, &[("txid_snapshot_xip", Int8)], in_progress::<true>),
];

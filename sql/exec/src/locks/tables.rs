//! The keys behind `LOCK TABLE`.
//!
//! Statements do not lock a table until somebody wants to exclude them. The first `LOCK TABLE` in such a mode records that in the catalog
//! ([`Lockers`]), and waits until no transaction can commit by an older catalog. From then on statements lock the table before they take
//! their snapshot, and a transaction that has written it without a lock takes one when it commits. Until then, transactions only list
//! the tables that they use in their session's activity, and `LOCK TABLE` polls these lists before it takes its keys.
//!
//! **Caveats:** two `SHARE` locks conflict, because keys have no pair of modes that conflict only with each other. `LOCK TABLE` misses
//! the lists of an unreachable node, and all lists below cluster version 8; the commit of such a writer waits for it instead.

use bytes::Bytes;
use trandb_sql_catalog::catalog::{Lockers, ObjectId};
use trandb_sql_catalog::store::LockMode::{self, Exclusive, Share, Update};
use trandb_sql_types::parse::ast::LockMode as TableMode;

/// The statements that a mode conflicts with.
pub fn excluded_by(mode: TableMode) -> Option<Lockers> {
    match mode {
        TableMode::AccessExclusive => Some(Lockers::All),
        _ => (mode >= TableMode::Share).then_some(Lockers::Writers),
    }
}

/// The locks that make up a mode, in the order in which they are taken. None is `KeyShare`, for which a commit needs the key to exist.
pub fn table_keys(table: ObjectId, mode: TableMode) -> Vec<(Bytes, LockMode)> {
    let parts: &[(&str, LockMode)] = match mode {
        TableMode::AccessShare => &[("read", Share)],
        TableMode::RowShare => &[("rows", Share)],
        TableMode::RowExclusive => &[("write", Share)],
        TableMode::ShareUpdateExclusive => &[("maintain", Exclusive), ("write", Share)],
        TableMode::Share | TableMode::ShareRowExclusive => &[("write", Update)],
        TableMode::Exclusive => &[("rows", Exclusive), ("write", Exclusive)],
        TableMode::AccessExclusive => &[("read", Exclusive), ("rows", Exclusive), ("write", Exclusive)],
    };
    parts.iter().map(|(part, mode)| (format!("table-lock/{table}/{part}").into(), *mode)).collect()
}

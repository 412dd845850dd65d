//! Locks the rows that a scan names by their primary keys, in the request that reads them.
//!
//! The request carries the scan's filter, which includes the table's policies. So it locks, and waits for, only rows that the scan returns.

use crate::exec::keys::{Keys, keys_of};
use crate::exec::pushdown::row_filter;
use crate::exec::{Exec, Outer, table_access};
use bytes::Bytes;
use std::time::Duration;
use trandb_sql_catalog::store::{LockAhead, LockMode, LockedAhead};
use trandb_sql_expr::plan::{Expr, KeyValues, LockWait, Scan};
use trandb_sql_types::error::Result;

/// Whether a scan reads rows by their whole primary keys, and needs nothing else to find and to filter them.
pub(super) fn is_by_primary_key(scan: &Scan) -> bool {
    let Scan { table, access, filter, .. } = scan;
    let is_plain = |expr: &Expr| !expr.needs_database() && !expr.is_volatile();
    access.index.is_none()
        && access.is_whole_key(table)
        && !access.is_combined()
        && table.compression().is_none()
        && table_access(table).stores_rows_by_key(table)
        && !access.prefix.iter().any(|values| matches!(values, KeyValues::Subquery(_)))
        && access.exprs().into_iter().chain(filter).all(is_plain)
}

/// Locks the rows of such a scan ahead, if another node leads them. Also returns their keys.
pub(super) async fn lock_remote_rows(
    scan: &Scan,
    (mode, wait): (LockMode, LockWait),
    tries_latest: bool,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<(Vec<Bytes>, LockedAhead)> {
    let keys = keys_of(&scan.table, &scan.access, &[], outer, exec).await?.into_iter();
    let keys: Vec<Bytes> =
        keys.filter_map(|keys| if let Keys::One(key) = keys { Some(key) } else { None }).collect();
    let keyspace = &scan.table.rows.keyspace;
    if keys.is_empty() || !exec.database.is_remote(keyspace, &keys) {
        return Ok((keys, LockedAhead::Done));
    }
    let filter = match &scan.filter {
        Some(_) if !scan.tests_only_key() => match row_filter(scan, exec)? {
            None => return Ok((keys, LockedAhead::Done)),
            filter => filter,
        },
        _ => None,
    };

    let wait = if wait == LockWait::Wait { Duration::MAX } else { Duration::ZERO };
    let ahead = LockAhead::Rows { keyspace, keys: &keys, mode, filter: filter.as_ref(), wait, tries_latest };
    let locked = exec.store.lock_ahead(ahead).await?;
    Ok((keys, locked))
}

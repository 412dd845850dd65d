//! Runs `SELECT … FOR UPDATE` of one row by its primary key without a snapshot.

use super::lock_ahead::{KeyedRow, is_by_primary_key, lock_by_key};
use super::write::own_version;
use crate::operators::{Exec, Outer};
use trandb_sql_catalog::store::LockMode;
use trandb_sql_expr::plan::{Expr, LockWait, LockedTable, Plan, Scan, TargetKind, returns_sets};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, weight};

/// The scan and the lock of such a query, and its projections from the top down.
fn parts(mut plan: &Plan) -> Option<(&Scan, &LockedTable, Vec<&[Expr]>)> {
    let (mut locked, mut projections) = (None, Vec::new());
    let is_plain = |expr: &Expr| !expr.needs_database() && !expr.is_volatile();
    loop {
        plan = match plan {
            Plan::Project { input, exprs } if !returns_sets(exprs) && exprs.iter().all(is_plain) => {
                projections.push(&exprs[..]);
                input
            }
            Plan::Limit { input, count: Some(count), skip: None }
                if matches!(count.as_const(), Some(Value::Int(1..))) =>
            {
                input
            }
            Plan::Lock { input, tables, .. } if locked.is_none() && tables.len() == 1 => {
                locked = tables.first();
                input
            }
            Plan::Scan(scan) => return Some((scan, locked?, projections)),
            _ => return None,
        };
    }
}

/// Returns the same as [`Exec::collect`], or none if the plan has to run. The row may then be locked already.
///
/// # Errors
/// Expression and database errors.
pub async fn lock_single_row(plan: &Plan, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
    let Some((scan, locked, projections)) = parts(plan) else { return Ok(None) };
    let applies = !exec.store.has_single_snapshot()
        && (locked.wait, locked.target) == (LockWait::Wait, TargetKind::Table)
        && locked.mode != LockMode::KeyShare
        && locked.table.id == scan.table.id
        && scan.reader.is_none()
        && scan.has_version
        && scan.facts().reads_one_key
        && is_by_primary_key(scan);
    if !applies {
        return Ok(None);
    }
    let Some(found) = lock_by_key((scan, None), locked.mode, true, exec).await? else { return Ok(None) };
    let Some(KeyedRow { found: mut row, row: stored, .. }) = found else { return Ok(Some(Vec::new())) };

    if stored.version.xmin() != own_version(exec).xmin() {
        exec.store.0.transaction_locks().note_unchanged_row(&scan.table.rows.keyspace, &stored.key);
    }
    for exprs in projections.into_iter().rev() {
        row = exec.compute_all(exprs, &row, &Outer::default()).await?;
    }
    let rows = vec![row];
    exec.charge(weight(&rows))?;
    Ok(Some(rows))
}

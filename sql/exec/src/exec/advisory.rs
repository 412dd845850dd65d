//! Acquires [advisory locks](crate::locks).

use super::Exec;
use crate::kv::KvTransaction;
use crate::locks::{EXCLUSIVE, Numbers, key_of};
use std::time::Duration;
use trandb_sql_catalog::store::{Begin, CATALOG, LockTarget, LockTimeout};
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::Result;

/// Takes a lock for the statement's transaction. Whether it has it.
///
/// # Errors
/// As of [`Exec::lock`].
pub(crate) async fn take(exec: &mut Exec<'_>, numbers: &Numbers, wait: LockWait) -> Result<bool> {
    let _waiting = exec.locks.list.add(LockTarget::Advisory(numbers.clone()), false);
    Ok(exec.try_lock(&CATALOG.into(), &key_of(numbers), EXCLUSIVE, wait).await?.is_some())
}

/// The same for another transaction.
async fn take_in(
    store: &mut dyn KvTransaction,
    exec: &mut Exec<'_>,
    numbers: &Numbers,
    wait: LockWait,
) -> Result<bool> {
    let _waiting = exec.locks.list.add(LockTarget::Advisory(numbers.clone()), false);
    let mut lock_timeout = LockTimeout::new(exec.environment.settings.get("lock_timeout"));
    loop {
        let step = if wait == LockWait::Wait { lock_timeout.step()? } else { Duration::ZERO };
        let is_held = store.try_lock(&CATALOG.into(), &[key_of(numbers)], EXCLUSIVE, step).await?.is_some();
        exec.check()?;
        if is_held || wait != LockWait::Wait {
            return Ok(is_held);
        }
        exec.keep_alive().await;
    }
}

/// Takes a lock for the session, as often as it is asked for. Whether the session has it.
pub(crate) async fn take_for_session(exec: &mut Exec<'_>, numbers: Numbers, wait: LockWait) -> Result<bool> {
    if exec.locks.reenter(&numbers).await {
        return Ok(true);
    }
    let verified = exec.database.catalog_epoch();
    let mut store = exec.database.begin(Begin::default()).await?;
    let taken = take_in(&mut *store, exec, &numbers, wait).await;
    if !matches!(taken, Ok(true)) {
        store.abort().await;
        return taken;
    }
    exec.locks.add(numbers, store, verified).await;
    Ok(true)
}

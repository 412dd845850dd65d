//! Keeps a single statement that waits for a table lock from taking its table offline.
//!
//! ```text
//! queue for a moment ─▶ release all locks ─▶ wait for the current holders to end ─▶ queue twice as long ─▶ …
//! ```

use super::strong::{request_tables, retain_unlocked, roll_back_table_locks};
use super::wait::{Wait, Waited, conflicts, deadlock, not_available, wait_for_transactions};
use crate::Session;
use crate::errors::concurrent_change;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_exec::kv::Feature;
use trandb_sql_exec::locks::TableRequest;
use trandb_sql_types::error::{Result, SqlError, state};

/// The waits of a statement that may give up its place in a queue.
pub(crate) struct Turns {
    /// The current wait: `steps` applies to each request in this turn, and the timeout to all turns.
    wait: Wait,
    /// The request that has given up.
    refused: Option<(Vec<ObjectId>, TableRequest)>,
}

impl Turns {
    pub(crate) fn new(session: &Session) -> Self {
        Self { wait: Wait::of(session).at_most(1), refused: None }
    }
}

/// Fails until the cluster version guarantees that the statements of all nodes take their locks.
pub fn require_schema_locks(session: &Session) -> Result<()> {
    if session.shared.database.has_feature(Feature::SchemaLocks) {
        return Ok(());
    }
    let message = "this schema change needs cluster version 13: finalize the upgrade first";
    Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message)
        .hint("Upgrade all nodes, and run \"trandb cluster upgrade finalize\"."))
}

/// Takes the lock of a schema change. Returns whether it is new.
///
/// # Errors
/// `55P03` after `lock_timeout`, and when the statement gives up its turn.
pub(super) async fn request_for_change(
    session: &mut Session,
    mut objects: Vec<ObjectId>,
    request: TableRequest,
) -> Result<bool> {
    retain_unlocked(session, &mut objects, request);
    if objects.is_empty() {
        return Ok(false);
    }
    if request.excludes.is_some() {
        require_schema_locks(session)?;
    }

    let (own, open) = (Wait::of(session), session.transaction());
    // No statement queues behind a request that has not been announced yet.
    let limits_keys = open.store.locks.tables.grants().any(|grant| grant.token.is_some());
    let mut wait = open.ddl.turns.as_ref().map_or(own, |turns| Wait { limits_keys, ..turns.wait });
    let is_granted = request_tables(session, &objects, request, &mut wait).await?;

    let open = session.transaction();
    let result = if is_granted { Ok(true) } else { Err(not_available(objects[0], &open.written_by)) };
    if let Some(turns) = &mut open.ddl.turns {
        (turns.wait.timeout, turns.refused) = (wait.timeout, (!is_granted).then_some((objects, request)));
    }
    result
}

/// Ends a turn that began with a savepoint. Returns its result, or None once the statement can try again.
pub(crate) async fn end_turn<T>(
    session: &mut Session,
    savepoint: usize,
    result: Result<T>,
) -> Result<Option<T>> {
    let turns = session.transaction().ddl.turns.as_mut();
    let Some(((objects, request), wait)) = turns.and_then(|turns| Some((turns.refused.take()?, turns.wait)))
    else {
        let released = session.release_savepoint(savepoint).await;
        return result.and_then(|value| released.map(|()| Some(value)));
    };
    session.roll_back_to(savepoint).await?;

    let mut outside = Wait { steps: None, ..wait };
    request_tables(session, &objects, TableRequest::against_requests(request.mode), &mut outside).await?;
    roll_back_table_locks(session).await;
    session.release_savepoint(savepoint).await?;
    if let Some(excluded) = request.excludes {
        let weak = conflicts(&objects, excluded, &*session.committed_catalog(false).await?);
        if wait_for_transactions(session, &weak, (&objects, request.mode), &mut outside).await?
            == Waited::Deadlocked
        {
            return Err(deadlock());
        }
    }

    // Only newer transactions can block the next turn. If they do, the table may never be idle.
    let turns = session.transaction().ddl.turns.as_mut().ok_or_else(concurrent_change)?;
    turns.wait = Wait { steps: wait.steps.map(|steps| steps.saturating_mul(2)), ..outside };
    Ok(None)
}

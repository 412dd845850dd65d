//! Runs the steps of a chunk's [`Task`]: in transactions of their own if the calling statement is in autocommit mode, else in the caller's.

use super::aggregates::chunked_relation;
use crate::Session;
use crate::schema::table_locks::weak::lock_for_writing;
use trandb_sql_catalog::definitions::{Table, TimeSpan};
use trandb_sql_catalog::store::{Isolation, LockTimeout};
use trandb_sql_exec::kv::replaced;
use trandb_sql_exec::operators::chunks::{Operation, Task};
use trandb_sql_exec::operators::continuous::LockedState;
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::{Result, SqlError, state};

/// The first attempts of a step wait for no lock, so that no client loses a deadlock to them.
const YIELDING_ATTEMPTS: u64 = 4;
const BACKOFF_MICROS: u64 = 20_000;

/// Later ones wait this long, unless `lock_timeout` is set. The caller may hold the lock itself, so their number is limited: then `55P03`.
const WAIT_MS: &str = "1000";
const ATTEMPTS_MAX: u64 = 64;

/// Returns whether there was anything to do.
pub(super) async fn change_chunk(
    session: &mut Session,
    table: &Table,
    chunk: TimeSpan,
    operation: Operation,
) -> Result<bool> {
    let is_detached = session.nesting.may_detach
        && session.open.as_ref().is_some_and(|open| open.store.is_clean() && !open.has_new_catalog);
    let mut worker = is_detached.then(|| {
        let mut worker = session.auxiliary();
        worker.acting = session.acting.clone();
        worker
    });

    let mut task = Task::new(operation, chunk);
    loop {
        let is_last = match &mut worker {
            Some(worker) => Box::pin(run_detached_step(session, worker, table, &mut task)).await?,
            None => Box::pin(run_chunk_step(session, table, &mut task)).await?,
        };
        if is_last {
            return Ok(task.has_worked);
        }
        task.advance();
    }
}

async fn run_chunk_step(session: &mut Session, table: &Table, task: &mut Task) -> Result<bool> {
    session.check_cancelled()?;
    lock_for_writing(session, table.id).await?;
    let catalog = session.next_catalog().await?;
    session.begin_statement();

    let environment = session.environment(catalog);
    let current = chunked_relation(table.id, &environment)?;
    if current.rows.keyspace != table.rows.keyspace {
        return Err(replaced(&table.name));
    }
    // A refresh replaces rows under this lock, and locks none of them.
    if let Some(aggregate) = &current.continuous {
        LockedState::lock(aggregate, &mut session.transaction().store).await?;
    }
    let is_last = task.step(&current, &mut session.exec(&environment, &[])).await?;
    session.transaction().store.flush().await.map(|()| is_last)
}

async fn commit_chunk_step(
    session: &mut Session,
    table: &Table,
    task: &mut Task,
    lock_timeout: LockTimeout,
) -> Result<bool> {
    session.begin(Some(Isolation::ReadCommitted), Some(false), true, None).await?;
    session.transaction().store.lock_timeout = lock_timeout;
    let is_last = run_chunk_step(session, table, task).await?;
    session.commit().await.map(|()| is_last)
}

async fn run_detached_step(
    session: &mut Session,
    worker: &mut Session,
    table: &Table,
    task: &mut Task,
) -> Result<bool> {
    let timeout = session.settings.all().get("lock_timeout").filter(|ms| *ms != "0");
    let lock_timeout = LockTimeout::new(timeout.or(Some(WAIT_MS)));
    for attempt in 0..ATTEMPTS_MAX {
        session.check_cancelled()?;
        task.wait = if attempt < YIELDING_ATTEMPTS { LockWait::Fail } else { LockWait::Wait };
        let error = match commit_chunk_step(worker, table, task, lock_timeout).await {
            Err(error) => error,
            done => return done,
        };
        worker.roll_back().await;

        let is_transient = error.is_retryable()
            || error.is_open()
            || timeout.is_none() && error.state() == state::LOCK_NOT_AVAILABLE;
        if !is_transient
            || session
                .shared
                .catalog(true)
                .await?
                .table(table.id)
                .is_none_or(|now| now.rows.keyspace != table.rows.keyspace)
        {
            return Err(error);
        }
        session.shared.database.sleep(BACKOFF_MICROS).await;
    }
    Err(SqlError::new(
        state::LOCK_NOT_AVAILABLE,
        format!("could not lock the rows of a chunk of \"{}\"", table.name),
    ))
}

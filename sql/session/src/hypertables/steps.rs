//! Runs the steps of a chunk's [`Task`]: in transactions of their own if the calling statement is in autocommit mode, else in the caller's.

use super::aggregates::chunked_relation;
use crate::Session;
use trandb_sql_exec::kv::replaced;
use trandb_sql_catalog::catalog::{Table, TimeSpan};
use trandb_sql_catalog::store::{Isolation, LockTimeout};
use trandb_sql_exec::exec::chunks::{Operation, Task};
use trandb_sql_exec::exec::continuous::LockedState;
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::{Result, SqlError, state};

/// The first attempts of a step wait for no lock, so that no client loses a deadlock to them.
const YIELDING_ATTEMPTS: u64 = 4;
const BACKOFF_MICROS: u64 = 20_000;

/// Later ones wait this long, unless `lock_timeout` is set. The caller may hold the lock itself, so their number is limited: then `55P03`.
const WAIT_MS: &str = "1000";
const ATTEMPTS_MAX: u64 = 64;

impl Session {
    /// Returns whether there was anything to do.
    pub(super) async fn change_chunk(
        &mut self,
        table: &Table,
        chunk: TimeSpan,
        operation: Operation,
    ) -> Result<bool> {
        let is_detached = self.nesting.may_detach
            && self.open.as_ref().is_some_and(|open| open.store.is_clean() && !open.has_new_catalog);
        let mut worker = is_detached.then(|| {
            let mut worker = Box::new(Self::new(self.shared.clone(), &self.user, self.connection));
            (worker.database, worker.settings) = (self.database.clone(), self.settings.clone());
            (worker.acting, worker.is_cancelled) = (self.acting.clone(), self.is_cancelled.clone());
            worker
        });

        let mut task = Task::new(operation, chunk);
        loop {
            let is_last = match &mut worker {
                Some(worker) => Box::pin(self.run_detached_step(worker, table, &mut task)).await?,
                None => Box::pin(self.run_chunk_step(table, &mut task)).await?,
            };
            if is_last {
                return Ok(task.has_worked);
            }
            task.advance();
        }
    }

    async fn run_chunk_step(&mut self, table: &Table, task: &mut Task) -> Result<bool> {
        self.check_cancelled()?;
        let catalog = self.next_catalog().await?;
        self.lock_for_writing(table.id).await?;
        self.begin_statement().await?;

        let environment = self.environment(catalog);
        let current = chunked_relation(table.id, &environment)?;
        if current.rows.keyspace != table.rows.keyspace {
            return Err(replaced(&table.name));
        }
        // A refresh replaces rows under this lock, and locks none of them.
        if let Some(aggregate) = &current.continuous {
            LockedState::lock(aggregate, &mut *self.transaction().store).await?;
        }
        let is_last = task.step(&current, &mut self.exec(&environment, &[])).await?;
        self.transaction().store.flush().await.map(|()| is_last)
    }

    async fn commit_chunk_step(
        &mut self,
        table: &Table,
        task: &mut Task,
        lock_timeout: LockTimeout,
    ) -> Result<bool> {
        self.begin(Some(Isolation::ReadCommitted), Some(false), true, None).await?;
        self.transaction().store.lock_timeout = lock_timeout;
        let is_last = self.run_chunk_step(table, task).await?;
        self.commit().await.map(|()| is_last)
    }

    async fn run_detached_step(&mut self, worker: &mut Self, table: &Table, task: &mut Task) -> Result<bool> {
        let timeout = self.settings.all().get("lock_timeout").filter(|ms| *ms != "0").cloned();
        let lock_timeout = LockTimeout::new(timeout.as_ref().or(Some(&WAIT_MS.to_owned())));
        for attempt in 0..ATTEMPTS_MAX {
            self.check_cancelled()?;
            task.wait = if attempt < YIELDING_ATTEMPTS { LockWait::Fail } else { LockWait::Wait };
            let error = match worker.commit_chunk_step(table, task, lock_timeout).await {
                Err(error) => error,
                done => return done,
            };
            worker.roll_back().await;

            let is_transient = error.is_retryable()
                || error.is_open()
                || timeout.is_none() && error.state() == state::LOCK_NOT_AVAILABLE;
            if !is_transient
                || self
                    .shared
                    .catalog(true)
                    .await?
                    .table(table.id)
                    .is_none_or(|now| now.rows.keyspace != table.rows.keyspace)
            {
                return Err(error);
            }
            self.shared.database.sleep(BACKOFF_MICROS).await;
        }
        Err(SqlError::new(
            state::LOCK_NOT_AVAILABLE,
            format!("could not lock the rows of a chunk of \"{}\"", table.name),
        ))
    }
}

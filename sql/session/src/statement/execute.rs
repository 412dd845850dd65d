//! Runs a client's statement, and retries it if it is a transaction of its own.

use super::explain::with_waits;
use crate::errors::failed;
use crate::planning::Planned;
use crate::planning::explain_options::analyzed;
use crate::transaction::predecessors::{admits_predecessors, is_pipelined, is_row_count};
use crate::{Prepared, Receiver, Session, StatementResult, Status};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use trandb_api::boxed;
use trandb_sql_catalog::counters::Event;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::store::ReadScope;
use trandb_sql_types::error::{Result, SqlError, SqlReason, state};
use trandb_sql_types::parse::ast::{Statement, Transaction};
use trandb_sql_types::value::Value;

/// The limit on retries of an autocommit statement after conflicts.
const RUNS_MAX: usize = 1000;

/// The client is warned if a statement is repeated after so long, and gets the error instead after the second time.
const WARNED_AFTER: Duration = Duration::from_secs(5);
const REPEATED_WITHIN: Duration = Duration::from_secs(60);

/// The SQLSTATE for data that a snapshot needs and that is no longer stored.
const SNAPSHOT_TOO_OLD: &str = "72000";

/// Doubled for each attempt, this is the pause of a schema change that has lost a deadlock.
const DEADLOCK_PAUSE_MICROS: u64 = 50_000;

/// The name of a command that only affects the rest of its transaction.
fn block_command(statement: &Statement) -> Option<&'static str> {
    match statement {
        Statement::Set { is_local: true, .. } => Some("SET LOCAL"),
        Statement::Transaction(Transaction::SetModes(_)) => Some("SET TRANSACTION"),
        Statement::Transaction(Transaction::SetConstraints { .. }) => Some("SET CONSTRAINTS"),
        _ => None,
    }
}

/// Whether a session control statement must begin the implicit transaction of the statements that follow it.
fn belongs_to_transaction(statement: &Statement) -> bool {
    matches!(statement, Statement::Listen(_) | Statement::Unlisten(_) | Statement::Notify { .. })
        || block_command(statement).is_some()
}

impl Session {
    /// Runs a statement. With `is_autocommit`, it is a transaction of its own unless a block is open. A `receiver` gets the first rows of a
    /// large result.
    ///
    /// # Errors
    /// The statement's error. An open transaction block has then failed.
    pub fn execute<'f>(
        &'f mut self,
        prepared: &'f Prepared,
        params: &'f [Value],
        is_autocommit: bool,
        receiver: Option<&'f mut (dyn Receiver + '_)>,
    ) -> BoxFuture<'f, Result<StatementResult>> {
        let mut receiver = receiver.map(|receiver| receiver as &mut dyn Receiver);
        boxed(|| async move {
            self.apply_zone_settings();
            self.follow_recovery();
            self.follow_renamed_roles();
            let Some(statement) = &prepared.statement else { return Ok(StatementResult::Empty) };
            if !is_autocommit && self.open.is_none() && belongs_to_transaction(statement) {
                Box::pin(self.begin(None, None, true, None)).await?;
                if let Some(command) = block_command(statement).filter(|_| self.batch.is_extended_query) {
                    self.notices
                        .push(("WARNING", format!("{command} can only be used in transaction blocks")));
                }
            }
            let is_outermost = !self.is_nested();
            if is_outermost {
                self.query.clone_from(&prepared.source);
            }
            let controlled = match statement {
                _ if self.precedes_portals(statement)
                    && let Err(error) = Box::pin(self.start_portals()).await =>
                {
                    Some(Err(error))
                }
                Statement::Query(_) | Statement::Dml(_) if self.acting.is_none() => None,
                _ if self.has_predecessors()
                    && !self.is_failed
                    && !admits_predecessors(statement)
                    && let Err(lost) = Box::pin(self.await_predecessors()).await =>
                {
                    Some(Err(lost))
                }
                Statement::Fetch { cursor, direction, returns_rows }
                    if self.acting.is_none() && !self.is_failed =>
                {
                    Some(Box::pin(self.fetch(&cursor.name, *direction, *returns_rows, receiver.take())).await)
                }
                Statement::Execute { name, args } if self.acting.is_none() && !self.is_failed => {
                    Some(Box::pin(self.execute_named(&name.name, args, is_autocommit, receiver.take())).await)
                }
                _ => boxed(|| self.control(statement, prepared)).await,
            };
            let result = match controlled {
                Some(result) => result,
                None if self.is_failed => Err(failed()),
                None if analyzed(statement).is_some() => {
                    let database = self.shared.database.clone();
                    let node = self.forwarded.as_ref().map(|forwarded| forwarded.node);
                    let work =
                        Box::pin(self.in_transaction(prepared, statement, params, is_autocommit, None));
                    with_waits(database, statement, node, work).await
                }
                None => self.in_transaction(prepared, statement, params, is_autocommit, receiver).await,
            };
            let result = match result {
                Err(error) if self.open.as_ref().is_some_and(|open| open.is_implicit) => {
                    self.roll_back().await;
                    Err(error)
                }
                Err(error) => {
                    self.release_failed().await;
                    Err(error)
                }
                other => other,
            };
            self.apply_zone_settings();
            self.routines.environments.clear();
            if is_outermost
                && let Some(giving_back) =
                    self.shared.sequences.end_statement(&mut self.sequence_values, &*self.shared.database)
            {
                giving_back.await;
            }
            self.query.take_if(|_| is_outermost);
            match statement {
                Statement::Query(_) | Statement::Dml(_) if result.is_ok() => self.follow_chosen_role(),
                Statement::Transaction(Transaction::Begin(_) | Transaction::Commit)
                    if result.is_ok() && self.acting.is_none() && self.settings.roles.chosen.is_empty() =>
                {
                    self.authority_among(&self.shared.database.authority());
                    self.follow_chosen_role();
                }
                _ => self.follow_role(),
            }
            self.note_failure(result)
        })
    }

    pub(super) async fn in_transaction(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
        params: &[Value],
        is_autocommit: bool,
        mut receiver: Option<&mut dyn Receiver>,
    ) -> Result<StatementResult> {
        let is_alone = is_autocommit && self.open.is_none();
        let is_step = self.batch.is_extended_query && !self.is_nested() && self.status() == Status::Idle;
        let may_repeat = is_alone || is_step && self.open.is_none();
        if !self.is_nested() {
            let is_call = matches!(statement, Statement::Call(_) | Statement::Do { .. });
            (self.nesting.may_commit, self.routines.has_committed) =
                (may_repeat || is_step && is_call, false);
            (self.batch.is_first, self.batch.commits_at_once) = (may_repeat, false);
        }
        if may_repeat {
            self.locks.begin_statement();
        }
        let mut notices = self.notices.len();
        for run in 1.. {
            if self.open.is_none() {
                let scope =
                    if is_alone && run == 1 { self.read_scope(prepared, statement).await? } else { None };
                let has_scope = scope.is_some();
                self.begin(None, None, true, scope).await?;
                if is_alone && run == 1 && !has_scope && self.settings.known().staleness.is_some() {
                    Box::pin(self.make_query_stale(prepared, statement)).await?;
                }
                if let Some(open) = self.open.as_mut().filter(|_| is_alone) {
                    open.store.has_one_statement();
                }
            }
            let (mut taken, began) = (0, self.open.as_ref().map_or(0, |open| open.now));
            let lent = receiver.as_mut().map(|receiver| (&mut **receiver as &mut dyn Receiver, &mut taken));
            let may_pipeline = is_pipelined(statement) && (self.is_pipelined || !self.is_nested());
            let was_pipelined = self.set_pipelined(may_pipeline);
            let result = self.run(prepared, statement, params, lent).await;
            self.set_pipelined(was_pipelined);
            let result = result.map_err(|error| self.as_snapshot_too_old(error));
            if result.as_ref().is_err_and(|error| error.state() == state::DEADLOCK_DETECTED)
                && !self.is_nested()
            {
                self.count_event(Event::Deadlock);
            }
            let commits = is_autocommit || self.batch.commits_at_once && !self.is_nested();
            let mut result = match trandb_sql_types::budget::check_refused().and(result) {
                Ok(answer) if commits && !matches!(answer, StatementResult::CopyIn(_)) => {
                    let may_write = self.open.as_ref().is_some_and(|open| open.begin.read_scope.is_none());
                    let checked = match &mut receiver {
                        Some(receiver) if may_write => receiver.check(&answer),
                        _ => Ok(()),
                    };
                    match if checked.is_ok() { self.secure_result(&answer).await } else { checked } {
                        Ok(()) if self.has_implicit_transaction() => {
                            self.end_implicit().await.map(|()| answer)
                        }
                        Ok(()) => Ok(answer),
                        Err(error) => Err(error),
                    }
                }
                other => other,
            };
            if self.has_predecessors() && !self.is_nested() {
                let is_count = is_row_count(statement, &result);
                result = Box::pin(self.confirm(result, is_count)).await;
            }
            // Without its locks, the statement may have combined an old row with the writes of a later holder.
            if result.as_ref().is_err_and(|error| matches!(error.state().get(..2), Some("22" | "23" | "P0")))
                && !self.is_nested()
                && let Some(open) = &mut self.open
            {
                result = open.store.check_locks().await.and(result);
            }
            match result {
                Err(error)
                    if may_repeat
                        // The origin of a forwarded statement retries it, because it must know each transaction ID.
                        && self.forwarded.is_none()
                        && taken == 0
                        && !self.routines.has_committed
                        && (error.is_retryable() || self.is_stale_write(&error))
                        && self.locks.permit_retry(&error)
                        && run < RUNS_MAX
                        && !self.is_cancelled.load(Ordering::Relaxed) =>
                {
                    self.roll_back().await;
                    self.notices.truncate(notices);
                    let took = Duration::from_micros(u64::try_from(self.clock_time() - began).unwrap_or(0));
                    let is_deadlock = error.state() == state::DEADLOCK_DETECTED;
                    self.permit_repeat(took, error)?;
                    notices = self.notices.len();
                    if is_deadlock && matches!(statement, Statement::Ddl(_)) {
                        // The winner needs several requests for its table locks, and must get them first.
                        self.shared.database.sleep(DEADLOCK_PAUSE_MICROS << run.min(4)).await;
                    }
                    if run > 1 {
                        // A table may have been rewritten into another keyspace.
                        self.shared.catalog(true).await?;
                    }
                }
                Err(error) if may_repeat => {
                    let would_repeat = error.is_retryable() && self.is_cancelled.load(Ordering::Relaxed);
                    return Err(if would_repeat { SqlError::canceled() } else { error });
                }
                other => return other,
            }
        }
        unreachable!("the loop ends with an answer")
    }

    /// Warns the client that a statement starts over, if it has run for long.
    pub fn warn_of_repeat(&mut self, took: Duration, reason: &str) {
        if took >= WARNED_AFTER {
            self.notices.push((
                "WARNING",
                format!("the statement was restarted after {} s: {reason}", took.as_secs()),
            ));
        }
    }

    /// Precedes the repetition of a statement that has failed with a transient error.
    ///
    /// # Errors
    /// That error, if the statement has run for so long that its client should decide.
    pub fn permit_repeat(&mut self, took: Duration, error: SqlError) -> Result<()> {
        if took >= REPEATED_WITHIN {
            return Err(error.hint("A statement that has run for a minute is not retried automatically."));
        }
        self.warn_of_repeat(took, &error.fields().message);
        Ok(())
    }

    /// A transaction that reads the past has no conflicts. If its data is gone, a retry fails in the same way.
    /// A stale read has the current catalog, and its retry gets a later snapshot.
    fn as_snapshot_too_old(&self, error: SqlError) -> SqlError {
        // The coordinator may also have ended the transaction, for example during a long failover.
        let is_transient = error.is(SqlReason::Aborted);
        if !error.is_retryable()
            || is_transient
            || self.open.as_ref().is_none_or(|open| !open.catalog.is_past())
        {
            return error;
        }
        SqlError::new(SNAPSHOT_TOO_OLD, "snapshot too old: the data as of that time is no longer stored")
            .detail(error.fields().message.clone())
            .hint("A table has no history from before it was truncated, rewritten or dropped.")
    }

    /// The read scope and the catalog of an autocommit query, or `None` if the statement does more than read.
    async fn read_scope(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
    ) -> Result<Option<(ReadScope, Arc<Catalog>)>> {
        if !matches!(analyzed(statement).unwrap_or(statement), Statement::Query(_)) {
            return Ok(None);
        }
        let catalog = self.catalog(false).await?;
        let authority = self.authority_among(&self.shared.database.authority());
        let plans = self.planned_as(&authority, prepared, &catalog, false)?;
        Ok(match &*plans.generic {
            Planned::Query(query) => {
                plans.read_scope.get_or_init(|| query.plan.read_scope()).zip(Some(catalog))
            }
            _ => None,
        })
    }
}

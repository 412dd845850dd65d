//! A refresh, as a series of bounded transactions. Each leaves the aggregate consistent, and may be repeated.

use crate::Session;
use crate::schema::table_locks::weak::{lock_for_writing, use_bound};
use bytes::Bytes;
use std::sync::Arc;
use trandb_sql_catalog::definitions::continuous::Continuous;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Table};
use trandb_sql_catalog::store::{Isolation, LockTimeout};
use trandb_sql_exec::operators::continuous::{LockedState, Times, materialize};
use trandb_sql_expr::functions::time::bucket::value_at;
use trandb_sql_planner::bind::continuous::refresh_plan;
use trandb_sql_planner::optimize::Optimizer;
use trandb_sql_types::error::{Result, SqlError, state};

/// How often a transaction is repeated after a conflict or an unknown outcome, before the refresh fails.
const RETRIES_MAX: usize = 20;

/// The `lock_timeout` of a mere merge, so that one busy aggregate does not delay the others.
const MERGE_WAIT_MS: u32 = 1000;

pub(super) fn aggregate(id: ObjectId, catalog: &Catalog) -> Result<(&Arc<Table>, &Continuous)> {
    let found = catalog.table(id).and_then(|table| Some((table, table.continuous.as_deref()?)));
    found.ok_or_else(|| {
        SqlError::new(state::INVALID_PARAMETER_VALUE, "relation is not a continuous aggregate")
    })
}

/// Locks the state of an aggregate in the open transaction, and brings it up to date with the source and the log.
async fn current_state(session: &mut Session, id: ObjectId, catalog: &Catalog) -> Result<LockedState> {
    let (continuous, store) = (aggregate(id, catalog)?.1, &mut session.transaction().store);
    let (mut state, mut log) = (LockedState::lock(continuous, store).await?, Some(Bytes::new()));
    if let Some(source) = catalog.table(continuous.source) {
        state.follow_source(source);
    }
    while let Some(start) = log {
        log = state.merge_log(start, store).await?;
    }
    Ok(state)
}

/// The buckets of an aggregate that its source can reproduce. The open transaction must exclude the source's writers.
pub(crate) async fn valid_buckets(session: &mut Session, id: ObjectId) -> Result<Vec<Times>> {
    let state = current_state(session, id, &*session.open_catalog()?).await?;
    let valid = state.valid();
    state.save(&mut session.transaction().store).await.map(|()| valid)
}

/// Recomputes buckets of an aggregate within the open transaction.
pub(crate) async fn recompute_buckets(
    session: &mut Session,
    id: ObjectId,
    buckets: Vec<Times>,
) -> Result<()> {
    let catalog = session.open_catalog()?;
    let (table, mut state) = (aggregate(id, &catalog)?.0, current_state(session, id, &catalog).await?);
    for times in buckets {
        let mut refresh = Refresh::new(id, Some(times), true);
        while let Some(window) = refresh.window.take() {
            session.begin_statement();
            refresh.recompute(table, window, &mut state, session).await?;
        }
    }
    state.save(&mut session.transaction().store).await
}

/// The remaining work of a refresh. It passes once over the log and once over the window, so concurrent writers cannot prolong it.
#[derive(Clone)]
pub(super) struct Refresh {
    id: ObjectId,
    /// The key of the next log record.
    log: Option<Bytes>,
    /// The remaining buckets.
    window: Option<Times>,
    /// Recomputes valid and frozen buckets too.
    is_forced: bool,
    /// The length of time that one query covers. It is unlimited until a query has returned more rows than a transaction takes.
    span: u64,
    has_recomputed: bool,
    has_skipped: bool,
}

impl Refresh {
    /// Without a window, it only merges the log.
    pub(super) fn new(id: ObjectId, window: Option<Times>, is_forced: bool) -> Self {
        Self {
            id,
            log: Some(Bytes::new()),
            window,
            is_forced,
            span: u64::MAX,
            has_recomputed: false,
            has_skipped: false,
        }
    }

    /// The session has no open transaction, before and afterwards.
    pub(super) async fn run(mut self, session: &mut Session) -> Result<()> {
        let name = aggregate(self.id, &*session.catalog(false).await?)?.0.name.clone();
        let mut retries = 0;
        while self.log.is_some() || self.window.is_some() {
            session.check_cancelled()?;
            let stepped = Box::pin(self.clone().step(session)).await;
            session.roll_back().await;
            match stepped {
                Ok(rest) => (self, retries) = (rest, 0),
                Err(error) if (error.is_retryable() || error.is_open()) && retries < RETRIES_MAX => {
                    retries += 1;
                    session.shared.catalog(true).await?;
                }
                Err(error) => return Err(error),
            }
        }

        if self.has_skipped {
            session.notices.push((
                "NOTICE",
                format!(
                    "continuous aggregate \"{name}\" ignores changes in buckets that overlap dropped chunks; force => true recomputes them from the remaining rows"
                ),
            ));
        } else if !self.has_recomputed {
            session
                .notices
                .push(("NOTICE", format!("continuous aggregate \"{name}\" is already up-to-date")));
        }
        Ok(())
    }

    /// One transaction. It takes its snapshot and its catalog after the lock, so it sees the rows of all log records that were ever merged.
    async fn step(mut self, session: &mut Session) -> Result<Self> {
        session.begin(Some(Isolation::ReadCommitted), Some(false), true, None).await?;
        let brief = self.window.is_none().then(|| MERGE_WAIT_MS.to_string());
        session.transaction().store.lock_timeout =
            LockTimeout::new(brief.as_deref().or(session.settings.all().get("lock_timeout")));
        lock_for_writing(session, self.id).await?;
        let catalog = session.next_catalog().await?;
        let continuous = aggregate(self.id, &catalog)?.1;
        if self.window.is_some() {
            use_bound(session, (None, None), &[continuous.source], &catalog).await?;
        }
        let mut state = LockedState::lock(continuous, &mut session.transaction().store).await?;
        let catalog = session.statement_catalog().await?;
        session.transaction().catalog = catalog.clone();
        session.begin_statement();

        let (table, continuous) = aggregate(self.id, &catalog)?;
        if let Some(source) = catalog.table(continuous.source).filter(|_| self.window.is_some()) {
            state.follow_source(source);
        }
        if let Some(start) = self.log.take() {
            self.log = state.merge_log(start, &mut session.transaction().store).await?;
        }
        if self.log.is_none()
            && let Some(window) = self.window.take()
        {
            self.recompute(table, window, &mut state, session).await?;
        }
        state.save(&mut session.transaction().store).await?;
        session.commit().await.map(|()| self)
    }

    fn next_range(&self, window: &Times, state: &LockedState) -> Option<Times> {
        if self.is_forced { Some(window.clone()) } else { state.next_invalid(window) }
    }

    async fn recompute(
        &mut self,
        table: &Arc<Table>,
        window: Times,
        state: &mut LockedState,
        session: &mut Session,
    ) -> Result<()> {
        self.has_skipped |= !self.is_forced && state.has_frozen_changes(&window);
        let Some((first, last)) = self.next_range(&window, state).map(Times::into_inner) else {
            return Ok(());
        };
        let last = last.min(state.buckets.last(first.saturating_add_unsigned(self.span)));

        let outer = session.act_as_owner_of(self.id, &*session.open_catalog()?);
        let (environment, options) = (session.current_environment(), session.optimizer_options());
        let plan = |times: &Times| {
            let bounds = |ty| [value_at(*times.start(), ty), value_at(*times.end(), ty)];
            let mut plan = refresh_plan(table, bounds, &environment)?;
            Optimizer::new(&environment, options).query(&mut plan);
            trandb_sql_types::budget::check_refused().map(|()| plan)
        };
        session.describe_statement([table.id].into(), true, false);
        let done = materialize(table, first..=last, &plan, state, &mut session.exec(&environment, &[])).await;
        session.end_statement();
        session.acting = outer;
        let (done, rows) = done?;
        if let Some(open) = &mut session.open {
            open.modified_rows.add(table, rows);
        }

        self.has_recomputed = true;
        self.span = match rows {
            _ if *done.end() < last => done.end().abs_diff(*done.start()),
            0 => u64::MAX,
            _ => self.span.saturating_add(self.span / 2 + 1),
        };
        let rest = done.end().checked_add(1).map(|next| next..=*window.end());
        self.window = rest.filter(|rest| !rest.is_empty() && self.next_range(rest, state).is_some());
        Ok(())
    }
}

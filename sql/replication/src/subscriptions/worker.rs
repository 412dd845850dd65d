//! The transactions of a subscription's worker.
//!
//! A job's lease does not keep two workers from overlapping. The epoch does: every commit locks the progress and checks it.

use super::apply::begin_applying;
use super::publisher::Publisher;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::subscriptions::Subscription;
use trandb_sql_exec::kv::subscriptions::{Progress, start_positions};
use trandb_sql_session::Session;
use trandb_sql_types::budget::yield_now;
use trandb_sql_types::error::{Result, SqlError, state};

/// The stored characters of an error.
const ERROR_CHARS_MAX: usize = 2000;

/// The worker yields after so many messages, because its task also renews the job's lease.
const MESSAGES_PER_TURN: u64 = 128;

/// Ends a run without a failure.
fn superseded() -> SqlError {
    SqlError::new(state::SERIALIZATION_FAILURE, "the subscription has changed, or has another worker")
}

/// Whether an error may end by itself: a lost connection, a conflict, a failover, or a lack of resources.
pub(super) fn is_transient(error: &SqlError) -> bool {
    const PREFIXES: [&str; 7] = [
        "080",
        "40",
        "53",
        "57",
        state::OBJECT_IN_USE,
        state::READ_ONLY_SQL_TRANSACTION,
        state::INVALID_AUTHORIZATION,
    ];
    PREFIXES.iter().any(|prefix| error.code().starts_with(prefix))
}

pub(super) fn description(error: &SqlError) -> String {
    let fields = error.fields();
    let mut text: String = error.to_string().chars().take(ERROR_CHARS_MAX / 2).collect();
    text.extend(fields.context.iter().map(|context| format!(", in {}", context.replace('\n', ", in "))));
    text.extend(fields.hint.iter().map(|hint| format!(". {hint}")));
    text.chars().take(ERROR_CHARS_MAX).collect()
}

pub(super) struct Worker<'a> {
    pub(super) session: &'a mut Session,
    pub(super) subscription: &'a Subscription,
    /// As of its last commit.
    pub(super) progress: Progress,
    messages: u64,
}

impl<'a> Worker<'a> {
    /// Begins a new epoch, in which no earlier worker can commit.
    pub(super) async fn start(session: &'a mut Session, subscription: &'a Subscription) -> Result<Self> {
        let mut worker = Self { session, subscription, progress: Progress::default(), messages: 0 };
        let stored = worker.lock_progress().await?;
        let pid = worker.session.connection;
        worker.commit_with(Progress { epoch: stored.epoch + 1, pid, copying: None, ..stored }).await?;

        // A later change of the subscription ends this epoch.
        worker.require_current().await?;
        Ok(worker)
    }

    /// Fails if the subscription has changed, or its database was renamed.
    pub(super) async fn require_current(&self) -> Result<()> {
        let catalog = self.session.catalog(true).await?;
        catalog.subscriptions().contains(self.subscription).then_some(()).ok_or_else(superseded)
    }

    /// Connects to the publisher, and checks that its log continues the applied transactions. Returns the position of the slot too.
    pub(super) async fn connect(&mut self) -> Result<(Publisher, u64)> {
        let mut publisher = Publisher::connect(self.subscription, self.session).await?;
        let log = publisher.log(self.progress.timeline.as_ref(), self.session).await?;
        let log = log.ok_or_else(|| publisher.missing_slot())?;
        if let Some(gap) = log.gap(&self.progress) {
            return self.stop(gap).await;
        }
        if log.is_of_other_server(&self.progress) {
            Box::pin(self.forget_copy_positions()).await?;
            self.commit(&|progress| log.adopt(progress)).await?;
            return Err(superseded());
        }
        if !log.is_adopted(&self.progress) {
            self.commit(&|progress| log.adopt(progress)).await?;
        }
        Ok((publisher, log.slot_lsn))
    }

    /// Lets all changes apply to the copied tables, from the next commit on.
    async fn forget_copy_positions(&mut self) -> Result<()> {
        let (catalog, database) = (self.session.cached_catalog(), self.session.shared.database.clone());
        self.lock_progress().await?;
        for (table, start) in start_positions(&*database, self.subscription, &catalog).await? {
            if start.is_some_and(|lsn| lsn != 0) {
                self.store_start(table, 0).await?;
            }
        }
        Ok(())
    }

    /// Stores a gap and fails with it. The publisher's log may grow over the gap, so a later check might miss it.
    pub(super) async fn stop<T>(&mut self, gap: SqlError) -> Result<T> {
        let stop = |progress: &mut Progress| {
            (progress.is_stopped, progress.last_error) = (true, Some(description(&gap)))
        };
        self.commit(&stop).await?;
        Err(gap)
    }

    /// Commits the open transaction together with a change of the progress.
    pub(super) async fn commit(&mut self, change: &(dyn Fn(&mut Progress) + Sync)) -> Result<()> {
        if is_planted(Planted::SubscriptionPositionApart) {
            self.session.commit().await?;
        }
        let mut progress = self.lock_progress().await?;
        if progress.epoch != self.progress.epoch {
            return Err(superseded());
        }
        change(&mut progress);
        self.commit_with(progress).await
    }

    /// Whether it has passed the LSN of `ALTER SUBSCRIPTION ... SKIP`.
    pub(super) fn has_skipped(&self) -> bool {
        (1..self.progress.lsn).contains(&self.subscription.skip_lsn)
    }

    /// Between two messages: fails if the run is cancelled, and keeps the open transaction from timing out.
    pub(super) async fn stay_alive(&mut self) -> Result<()> {
        self.messages += 1;
        if self.messages.is_multiple_of(MESSAGES_PER_TURN) {
            yield_now().await;
        }
        self.session.check_cancelled()?;
        Ok(())
    }

    async fn lock_progress(&mut self) -> Result<Progress> {
        begin_applying(self.session).await?;
        self.session.begin_statement();
        Progress::lock(&mut self.session.transaction().store, self.subscription.id)
            .await?
            .ok_or_else(superseded)
    }

    async fn commit_with(&mut self, progress: Progress) -> Result<()> {
        progress.write(&mut self.session.transaction().store, self.subscription.id).await?;
        self.session.commit().await?;
        self.session.notices.truncate(0);
        self.progress = progress;
        Ok(())
    }
}

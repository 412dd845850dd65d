//! A session's ownership of a replication slot. A task renews the lease, so that a slow client or a long transaction cannot let it expire.

use super::store::{REQUEST_MAX, Source};
use futures_util::future::BoxFuture;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};
use trandb_backend::SlotFeeds;
use trandb_cluster::jobs::{Jobs, SlotCommand, SlotOwner, SlotProgress, SlotRefusal};
use trandb_cluster::system::SystemState;
use trandb_cluster::{Error, Reason, Timestamp};
use trandb_sql::kv::repeat_if_unknown;
use trandb_sql::kv::replication::{OwnedSlot, Progress, Slot};
use trandb_sql::kv::translated;
use trandb_sql::{Result, SqlError, state};

/// The time between two reports. Each is an entry in the system group's log.
const REPORT_EVERY: Duration = Duration::from_secs(1);

const CONFIGURATION_LIMIT_EXCEEDED: &str = "53400";

/// The advice for a slot whose history is gone.
pub(super) const START_OVER: &str = "Drop the slot, create it again, and copy the tables again.";

fn refusal(error: Error) -> SqlError {
    let Some(&Reason::Slot(refusal)) = error.reason() else { return translated(error) };
    let state = match refusal {
        SlotRefusal::Lost => {
            return SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, error.message).hint(START_OVER);
        }
        SlotRefusal::Exists => state::DUPLICATE_OBJECT,
        SlotRefusal::Missing => state::UNDEFINED_OBJECT,
        SlotRefusal::Active => state::OBJECT_IN_USE,
        SlotRefusal::Limit => CONFIGURATION_LIMIT_EXCEEDED,
    };
    SqlError::new(state, error.message)
}

pub(super) fn slot_named(name: &str, jobs: &Jobs) -> Option<Slot> {
    let slot = jobs.slots.by_name.get(name)?;
    let SlotProgress {
        confirmed,
        restart,
        stream,
        transactions,
        bytes,
        recorded,
        is_advanced,
        has_subscriber,
    } = slot.progress;
    let (confirmed, restart, recorded) = (confirmed.0, restart.0, recorded.map(|at| at.0));
    Some(Slot {
        name: name.to_owned(),
        database: slot.database,
        is_temporary: slot.is_temporary,
        active_pid: slot.active_owner(jobs.now).map(|owner| owner.pid),
        is_lost: !jobs.is_slot_held(name),
        progress: Progress {
            confirmed,
            restart,
            stream,
            transactions,
            bytes,
            recorded,
            is_advanced,
            has_subscriber,
        },
    })
}

impl Source {
    pub(super) fn slot_feeds(&self) -> Result<&dyn SlotFeeds> {
        self.backend.slot_feeds().ok_or_else(|| SqlError::unsupported("a replication slot on this backend"))
    }

    pub(super) async fn change_slot(
        &self,
        name: &str,
        owner: SlotOwner,
        command: SlotCommand,
    ) -> Result<Arc<SystemState>> {
        let feeds = self.slot_feeds()?;
        let change = |context| feeds.change_slot((name.to_owned(), owner, command.clone()), context);
        repeat_if_unknown(|| async { self.with_retries(REQUEST_MAX, change).await.map_err(refusal) }).await
    }
}

struct State {
    slot: Slot,
    /// The refusal that has ended the reports.
    refusal: Option<SqlError>,
    is_released: bool,
}

struct Lease {
    source: Source,
    owner: SlotOwner,
    state: Mutex<State>,
}

impl Lease {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn send(&self, command: SlotCommand) -> Result<()> {
        let name = self.state().slot.name.clone();
        self.source.change_slot(&name, self.owner, command).await.map(drop)
    }

    async fn report(&self) -> Result<()> {
        let Progress {
            confirmed,
            restart,
            stream,
            transactions,
            bytes,
            recorded,
            is_advanced,
            has_subscriber,
        } = self.state().slot.progress;
        let (confirmed, restart) = (Timestamp(confirmed), Timestamp(restart));
        let recorded = recorded.map(Timestamp);
        let progress = SlotProgress {
            confirmed,
            restart,
            stream,
            transactions,
            bytes,
            recorded,
            is_advanced,
            has_subscriber,
        };
        self.send(SlotCommand::Report(progress)).await
    }

    async fn release(&self) -> Result<()> {
        if !self.state().is_released {
            self.send(SlotCommand::Release).await?;
            self.state().is_released = true;
        }
        Ok(())
    }

    async fn renew_until(self: Arc<Self>, dropped: CancellationToken) {
        while timeout(REPORT_EVERY, dropped.cancelled()).await.is_err() {
            if let Err(error) = self.report().await
                && [state::OBJECT_NOT_IN_PREREQUISITE_STATE, state::UNDEFINED_OBJECT, state::OBJECT_IN_USE]
                    .contains(&error.state())
            {
                self.state().refusal = Some(error);
                dropped.cancelled().await;
            }
        }
        if let Err(error) = self.release().await {
            tracing::warn!(%error, "cannot release a replication slot; its lease will expire");
        }
    }
}

pub(super) struct LeasedSlot {
    lease: Arc<Lease>,
    _renewal: DropGuard,
}

impl LeasedSlot {
    /// For a slot that the owner has just acquired.
    pub(super) fn new(source: Source, owner: SlotOwner, slot: Slot) -> Self {
        let state = Mutex::new(State { slot, refusal: None, is_released: false });
        let (lease, dropped) = (Arc::new(Lease { source, owner, state }), CancellationToken::new());
        tokio::spawn(lease.clone().renew_until(dropped.clone()));
        Self { lease, _renewal: dropped.drop_guard() }
    }
}

impl OwnedSlot for LeasedSlot {
    fn slot(&self) -> Slot {
        self.lease.state().slot.clone()
    }

    fn set_progress(&self, progress: Progress) -> Result<()> {
        let mut state = self.lease.state();
        state.slot.progress = progress;
        state.refusal.clone().map_or(Ok(()), Err)
    }

    fn save(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.lease.report())
    }

    fn release(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.lease.release())
    }
}

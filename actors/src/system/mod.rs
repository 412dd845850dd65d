//! Reads and changes the system group's state from any node.

mod timelines;

use crate::context::propose_anywhere;
use crate::kv::handles;
use crate::mailboxes::{ControlCall, ControlResponse};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::health::Unfit;
use trandb_cluster::jobs::{Hold, JobCommand, LossReason};
use trandb_cluster::layout::LayoutCommand;
use trandb_cluster::system::{SystemApplied, SystemCommand, SystemState};
use trandb_cluster::{Epoch, Error, ErrorCode, NodeId, PartitionId, Timestamp, TxnId};

/// The longest wait of one change for the backups and standbys to catch up with the journal.
const BACKLOG_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long to wait for a change to reach the other nodes. A node that has not seen it by then counts as unreachable.
const PROPAGATION_MAX: Duration = Duration::from_secs(1);

handles! {
    /// Proposes commands to the system group, and waits until their effects are visible.
    SystemClient;
}

impl SystemClient<'_> {
    /// Proposes a command to the system group, and returns the result of applying it. A change of users waits for those that are prepared.
    ///
    /// # Errors
    /// `unavailable` while the system group has no leader, `unknown` if it did not respond.
    pub(crate) async fn propose(
        self,
        command: SystemCommand,
        context: &RequestContext,
    ) -> Result<SystemApplied, Error> {
        loop {
            match self.propose_once(command.clone(), context).await? {
                SystemApplied::Blocked(txn, epoch) => _ = self.state_after(txn, epoch, context).await?,
                applied => return Ok(applied),
            }
        }
    }

    async fn propose_once(
        self,
        command: SystemCommand,
        context: &RequestContext,
    ) -> Result<SystemApplied, Error> {
        // The last known leader may have just died. A failed call to it would leave the outcome unknown.
        let leads = |node| self.context.is_node_up(node);
        let mut routes = self.context.routes.subscribe();
        let led = async {
            routes.wait_for(|routes| routes.leader(PartitionId::SYSTEM).is_some_and(leads)).await.is_ok()
        };
        let wait_max = Duration::from_millis(self.context.live.get().limits.leader_wait_ms);
        let wait_until = context.deadline.min(Instant::now() + wait_max);
        if tokio::time::timeout_at(wait_until, led).await != Ok(true) {
            return Err(Error::unavailable("the system group has no leader"));
        }
        self.pace_journal(&command, context).await;
        let command = match command.needs_timestamp() {
            true => SystemCommand::Stamped(self.kv.timestamp(context).await?, Box::new(command)),
            false => command,
        };
        let within = context.deadline.saturating_duration_since(Instant::now());
        propose_anywhere(self.context, command, within).await.map_err(Error::unknown)
    }

    /// Has the system group apply a job command, and returns a state that includes it.
    ///
    /// # Errors
    /// `condition_failed` if it is refused; otherwise as [`Self::propose`]. It can be repeated.
    pub(crate) async fn change_jobs(
        self,
        command: JobCommand,
        context: &RequestContext,
    ) -> Result<Arc<SystemState>, Error> {
        match self.propose(SystemCommand::Job(command), context).await? {
            SystemApplied::JobChanged(index) => {
                self.state_with(context, |state| state.jobs.revision >= index).await
            }
            SystemApplied::Refused(why) => Err(Error::decoded(ErrorCode::ConditionFailed, why)),
            _ => Err(Error::unexpected_response()),
        }
    }

    /// Like `change_jobs`, for a layout command.
    pub(crate) async fn change_layout(
        self,
        command: LayoutCommand,
        context: &RequestContext,
    ) -> Result<Arc<SystemState>, Error> {
        match self.propose(SystemCommand::Layout(command), context).await? {
            SystemApplied::LayoutChanged(epoch) => {
                self.state_with(context, |state| state.epoch >= epoch).await
            }
            SystemApplied::Refused(why) => Err(Error::condition_failed(why)),
            _ => Err(Error::unexpected_response()),
        }
    }

    /// A state that includes every change of keyspaces and users that was applied anywhere before this call.
    pub(crate) async fn current_state(self, context: &RequestContext) -> Result<Arc<SystemState>, Error> {
        /// After this the log is used instead, which also works without a lease.
        const REQUEST_MAX: Duration = Duration::from_millis(500);
        let epoch =
            match self.context.leader(PartitionId::SYSTEM).filter(|&leader| leader != self.context.node) {
                Some(leader) => {
                    match self.context.call_control(leader, ControlCall::Epoch, REQUEST_MAX, 64).await {
                        Ok(Ok(ControlResponse::Epoch(epoch))) => Some(epoch),
                        _ => None,
                    }
                }
                None => self.context.leased_epoch(),
            };
        match epoch {
            Some(epoch) => self.state_with(context, |state| state.epoch >= epoch).await,
            None => self.change_jobs(JobCommand::Tick, context).await,
        }
    }

    /// The current state, with the changes of users of all transactions that committed before this call.
    pub(crate) async fn resolved_state(self, context: &RequestContext) -> Result<Arc<SystemState>, Error> {
        let state = self.current_state(context).await?;
        match &state.prepared_access {
            Some(prepared) => self.state_after(prepared.txn, state.epoch, context).await,
            None => Ok(state),
        }
    }

    /// Waits until the changes of users that a transaction has prepared in this epoch are resolved.
    pub(crate) async fn state_after(
        self,
        txn: TxnId,
        epoch: Epoch,
        context: &RequestContext,
    ) -> Result<Arc<SystemState>, Error> {
        let state = self.state_with(context, |state| state.epoch >= epoch && !state.has_prepared(txn)).await;
        state.map_err(|_| Error::unavailable(format!("transaction {txn} is still changing users or roles")))
    }

    async fn state_with(
        self,
        context: &RequestContext,
        predicate: impl Fn(&SystemState) -> bool,
    ) -> Result<Arc<SystemState>, Error> {
        let mut states = self.context.system.subscribe();
        match tokio::time::timeout_at(context.deadline, states.wait_for(|state| predicate(state))).await {
            Ok(Ok(state)) => Ok(state.clone()),
            _ => Err(Error::unavailable(format!("{} is behind the system group", self.context.node))),
        }
    }

    /// Waits until this node's system state satisfies a condition, so that the next request observes the change.
    pub(crate) async fn wait_until(self, context: &RequestContext, predicate: impl Fn(&SystemState) -> bool) {
        /// The polling interval. A change of the map ends the wait early.
        const POLL: Duration = Duration::from_millis(5);
        let mut states = self.context.system.subscribe();
        while !predicate(&self.context.system()) && Instant::now() < context.deadline {
            let _ = tokio::time::timeout(POLL, states.changed()).await;
        }
    }

    /// Delays a change of keyspaces or users while a running backup or standby is far behind in the journal. It never fails the change.
    async fn pace_journal(self, command: &SystemCommand, context: &RequestContext) {
        let now = Timestamp::from_millis(self.context.turn_now(PartitionId::SYSTEM).clock_ms);
        if self.context.system().is_backlogged(command, now) {
            let wait = BACKLOG_WAIT_MAX.min(context.deadline.saturating_duration_since(Instant::now()) / 2);
            let mut states = self.context.system.subscribe();
            let caught_up =
                async { states.wait_for(|state| !state.is_backlogged(command, now)).await.is_ok() };
            let _ = tokio::time::timeout(wait, caught_up).await;
        }
    }

    /// Ends a hold before its owner has used it, unless it was moved meanwhile.
    pub(crate) async fn end_hold(
        self,
        (name, hold, reason): (String, Hold, LossReason),
        context: &RequestContext,
    ) -> Result<(), Error> {
        self.change_jobs(JobCommand::EndHold(name, hold, reason), context).await.map(drop)
    }

    /// Waits until this node and all reachable nodes use the partition map of this epoch, or until a timeout.
    pub(crate) async fn wait_for_propagation(self, epoch: Epoch, context: &RequestContext) {
        let wait_until = context.deadline.min(Instant::now() + PROPAGATION_MAX);
        let mut routes = self.context.routes.subscribe();
        let knows = |(node, known): (&NodeId, &Epoch)| *known >= epoch || !self.context.is_node_up(*node);
        let all_know = routes.wait_for(|routes| {
            let is_stalled = |node| self.context.unfit_at(routes, node) == Some(Unfit::DiskStalled);
            routes.table.epoch() >= epoch
                && routes.epochs.iter().all(|peer| knows(peer) || is_stalled(*peer.0))
        });
        // A node that cannot be reached learns of it later.
        let _ = tokio::time::timeout_at(wait_until, all_know).await;
    }
}

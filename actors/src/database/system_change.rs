//! Changes the system group's state from any node.

use super::{Database, RequestContext};
use crate::context::propose_anywhere;
use crate::mailboxes::{ControlAnswer, ControlCall, ControlMessage};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::jobs::JobCommand;
use trandb_cluster::layout::LayoutCommand;
use trandb_cluster::system::{SystemApplied, SystemCommand, SystemState};
use trandb_cluster::{Error, ErrorCode, PartitionId};

impl Database {
    /// Proposes a command to the system group, and returns the result of applying it.
    ///
    /// # Errors
    /// `unavailable` while the system group has no leader, `unknown` if it did not respond.
    pub(super) async fn change(
        &self,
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
            true => SystemCommand::Stamped(self.timestamp(context).await?, Box::new(command)),
            false => command,
        };
        let within = context.deadline.saturating_duration_since(Instant::now());
        propose_anywhere(&self.context, command, within).await.map_err(Error::unknown)
    }

    /// Has the system group apply a job command, and returns a state that includes it.
    ///
    /// # Errors
    /// `condition_failed` if it is refused; otherwise as [`Self::change`]. It can be repeated.
    pub(crate) async fn change_jobs(
        &self,
        command: JobCommand,
        context: &RequestContext,
    ) -> Result<Arc<SystemState>, Error> {
        match self.change(SystemCommand::Job(command), context).await? {
            SystemApplied::JobChanged(index) => {
                self.state_with(context, |state| state.jobs.revision >= index).await
            }
            SystemApplied::Refused(why) => Err(Error::decoded(ErrorCode::ConditionFailed, why)),
            other => Err(Error::internal(format!("unexpected response from the system group: {other:?}"))),
        }
    }

    /// The same for a layout command.
    pub(crate) async fn change_layout(
        &self,
        command: LayoutCommand,
        context: &RequestContext,
    ) -> Result<Arc<SystemState>, Error> {
        match self.change(SystemCommand::Layout(command), context).await? {
            SystemApplied::LayoutChanged(epoch) => {
                self.state_with(context, |state| state.epoch >= epoch).await
            }
            SystemApplied::Refused(why) => Err(Error::condition_failed(why)),
            other => Err(Error::internal(format!("unexpected response from the system group: {other:?}"))),
        }
    }

    /// A state that includes every change of keyspaces and users that was applied anywhere before this call. Needs cluster version 4.
    pub(crate) async fn current_state(&self, context: &RequestContext) -> Result<Arc<SystemState>, Error> {
        /// After this the log is used instead, which also works without a lease.
        const ASK_MAX: Duration = Duration::from_millis(500);
        let epoch = match self.context.leader(PartitionId::SYSTEM).filter(|&leader| leader != self.node()) {
            Some(leader) => {
                let make = |reply| ControlMessage::Control(ControlCall::Epoch, reply);
                match self.context.hub.call(leader, "control", ASK_MAX, 64, make).await {
                    Ok(Ok(ControlAnswer::Epoch(epoch))) => Some(epoch),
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

    async fn state_with(
        &self,
        context: &RequestContext,
        predicate: impl Fn(&SystemState) -> bool,
    ) -> Result<Arc<SystemState>, Error> {
        let mut states = self.context.system.subscribe();
        match tokio::time::timeout_at(context.deadline, states.wait_for(|state| predicate(state))).await {
            Ok(Ok(state)) => Ok(state.clone()),
            _ => Err(Error::unavailable(format!("{} is behind the system group", self.node()))),
        }
    }

    /// Waits until this node's system state satisfies a condition, so that the next request observes the change.
    pub(super) async fn until(&self, context: &RequestContext, predicate: impl Fn(&SystemState) -> bool) {
        /// The polling interval. A change of the map ends the wait early.
        const POLL: Duration = Duration::from_millis(5);
        let mut states = self.context.system.subscribe();
        while !predicate(&self.context.system()) && Instant::now() < context.deadline {
            let _ = tokio::time::timeout(POLL, states.changed()).await;
        }
    }
}

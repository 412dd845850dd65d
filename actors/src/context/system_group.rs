//! Access to the system group from the rest of the node: the status of the local replica, and command proposals.

use super::{LocalReplicas, NodeContext};
use crate::mailboxes::{ControlCall, ControlResponse, SystemMessage};
use ractor::ActorRef;
use ractor::rpc::CallResult;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use trandb_cluster::raft::{Group, LogId};
use trandb_cluster::system::{SystemApplied, SystemCommand, SystemState};
use trandb_cluster::{Error, PartitionId};

/// The system group's Raft state, shared for status queries.
#[derive(Default)]
pub(crate) struct SystemGroup {
    core: Mutex<Option<Group>>,
    actor: Mutex<Option<ActorRef<SystemMessage>>>,
}

impl SystemGroup {
    /// Accesses the group. None while its actor is starting.
    pub(crate) fn core<T>(&self, visit: impl FnOnce(&mut Group) -> T) -> Option<T> {
        self.core.lock().ok()?.as_mut().map(visit)
    }

    pub(crate) fn actor(&self) -> Option<ActorRef<SystemMessage>> {
        self.actor.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set(&self, core: Option<Group>, actor: Option<ActorRef<SystemMessage>>) {
        *self.core.lock().unwrap_or_else(PoisonError::into_inner) = core;
        self.core.clear_poison();
        *self.actor.lock().unwrap_or_else(PoisonError::into_inner) = actor;
    }
}

/// The system group's state if this node's entire log is committed, which is not guaranteed. A restarting node therefore uses it only for
/// the peers to contact, and for the users that may see its status in the meantime.
#[derive(Debug, Clone)]
pub(crate) struct ExpectedSystem {
    pub(crate) state: SystemState,
    /// The last entry of this state, which is obsolete once that entry, or one of a later term, is applied.
    pub(crate) last: LogId,
}

/// Proposes a command to the system group, if this node leads it. A refused command is an error.
pub(crate) async fn propose(context: &NodeContext, command: SystemCommand) -> Result<SystemApplied, String> {
    match propose_local(&context.replicas, command).await {
        Ok(SystemApplied::Refused(why)) => Err(why),
        applied => applied,
    }
}

/// Like [`propose`], but distinguishes a refused command ([`SystemApplied::Refused`]) from an unknown outcome (an error).
pub(crate) async fn propose_local(
    replicas: &LocalReplicas,
    command: SystemCommand,
) -> Result<SystemApplied, String> {
    let actor = replicas.system_group.actor().ok_or("the system group does not run here")?;
    match actor.call(|reply| SystemMessage::Propose(command, reply), None).await {
        Ok(CallResult::Success(applied)) => applied,
        _ => Err("the system group's replica has stopped".into()),
    }
}

/// Like [`propose_local`], but forwards the command if another node is the leader.
pub(crate) async fn propose_anywhere(
    context: &NodeContext,
    command: SystemCommand,
    deadline: Duration,
) -> Result<SystemApplied, String> {
    let leader = context.leader(PartitionId::SYSTEM).ok_or("the system group has no leader")?;
    if leader == context.node {
        return tokio::time::timeout(deadline, propose_local(&context.replicas, command))
            .await
            .map_err(|_| "timed out waiting for the system group".to_owned())?;
    }
    match context.call_control(leader, ControlCall::Propose(command), deadline, 1024).await {
        Ok(Ok(ControlResponse::Applied(applied))) => Ok(applied),
        Ok(Ok(_)) => Err(Error::unexpected_response().message),
        Ok(Err(refusal)) => Err(refusal),
        Err(error) => Err(format!("{leader}: {error}")),
    }
}

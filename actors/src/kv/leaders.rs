//! Sends a message to a partition's leader, and retries it while that is safe.

use super::memory::{MEMORY_MARGIN, last_start};
use super::{KvClient, RETRY};
use crate::mailboxes::{LeaderResponse, PartitionMessage};
use crate::partition::deliver;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use trandb_backend::{LARGE_BYTES, RequestContext};
use trandb_cluster::wire::Message;
use trandb_cluster::{Error, NodeId, PartitionId};
use trandb_replica::keyspace_dropped;
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::rpc::{Reply, RpcError};

/// The properties of a call that are needed to route and retry it.
pub(super) struct Call {
    pub(super) partition: PartitionId,
    pub(super) writes: bool,
    pub(super) weight: usize,
}

impl KvClient {
    /// Sends a message to a partition's leader, local or remote, and retries if it certainly had no effect.
    pub(super) async fn at_leader<T>(
        &self,
        call: &Call,
        context: &RequestContext,
        make: impl Fn(Reply<LeaderResponse<T>>) -> PartitionMessage,
    ) -> Result<(T, bool), Error>
    where
        T: Send + 'static,
        LeaderResponse<T>: Message,
    {
        let wait_until = context
            .deadline
            .min(Instant::now() + Duration::from_millis(self.context.live.get().limits.leader_wait_ms));
        let memory_until = match call.writes && call.weight > LARGE_BYTES {
            true => last_start(context.deadline),
            false => context.deadline - MEMORY_MARGIN,
        };
        let partition = call.partition;
        let (mut hint, mut woke_at, mut known) = (None, None, 0);
        loop {
            let leader = hint.take().or_else(|| {
                let routes = self.context.routes.borrow();
                known = routes.changes;
                routes.leader(partition)
            });
            let why = match leader {
                None => Error::unavailable(format!("{partition} has no leader")),
                Some(leader) => match self.call(leader, call, context.deadline, &make).await {
                    Ok(LeaderResponse::Done(value)) => return Ok((value, leader != self.context.node)),
                    Ok(LeaderResponse::NotLeader { leader: other }) => {
                        hint = other.filter(|&other| other != leader);
                        Error::unavailable(format!("{leader} does not lead {partition}"))
                    }
                    // This node is cut off from its peers, so it will not learn of another leader either.
                    Ok(LeaderResponse::CutOff(error)) if leader == self.context.node => return Err(error),
                    Ok(LeaderResponse::CutOff(error)) => error,
                    // The caller must first free the results that it has read from other partitions.
                    Ok(LeaderResponse::Failed(error)) if error.out_of_memory && !call.writes => {
                        return Err(error);
                    }
                    Ok(LeaderResponse::Failed(error)) if error.is_retryable() => error,
                    Ok(LeaderResponse::Failed(error) | LeaderResponse::Elsewhere(error)) => {
                        return Err(error);
                    }
                    Err(error) => {
                        self.context.wake_replicas(partition, &mut woke_at);
                        self.classify_rpc_error(error, leader, call)?
                    }
                },
            };
            if leader.is_none() {
                self.context.wake_replicas(partition, &mut woke_at);
            }
            if self.context.system().is_dropped(partition) {
                return Err(keyspace_dropped());
            }

            // A leader fails a whole call for lack of memory only while it is freeing some.
            let until = if why.out_of_memory { memory_until } else { wait_until };
            if Instant::now() + RETRY >= until {
                return Err(why);
            }
            // A change of any leader ends the wait, at the cost of one lookup. Otherwise the call is retried after the delay.
            let mut routes = self.context.routes.subscribe();
            let _ = tokio::time::timeout(RETRY, routes.wait_for(|routes| routes.changes != known)).await;
        }
    }

    /// Classifies a failed call. `Ok` allows a retry, and holds the error to report if that fails too. `Err` is final.
    fn classify_rpc_error(&self, error: RpcError, leader: NodeId, call: &Call) -> Result<Error, Error> {
        let partition = call.partition;
        match error {
            RpcError::Unreachable => {
                Ok(Error::unavailable(format!("{leader}, which leads {partition}, is not reachable")))
            }
            RpcError::Overloaded => {
                Err(Error::overloaded(format!("too many requests in flight to {leader}")))
            }
            RpcError::TooLarge => Err(Error::too_large(format!("a message to {leader} is over the limit"))),
            RpcError::Decode => Err(Error::internal(format!(
                "cannot decode messages exchanged with {leader} (different versions?)"
            ))),
            RpcError::Timeout | RpcError::Lost if !call.writes || is_planted(Planted::RetryUnknown) => {
                Ok(Error::unavailable(format!("{leader}, which leads {partition}, did not respond")))
            }
            RpcError::Timeout | RpcError::Lost => Err(Error::unknown(format!(
                "{leader}, which leads {partition}, did not respond: the write may or may not have been applied"
            ))),
        }
    }

    pub(super) async fn call<T>(
        &self,
        leader: NodeId,
        call: &Call,
        deadline: Instant,
        make: &impl Fn(Reply<LeaderResponse<T>>) -> PartitionMessage,
    ) -> Result<LeaderResponse<T>, RpcError>
    where
        T: Send + 'static,
        LeaderResponse<T>: Message,
    {
        let timeout = deadline.saturating_duration_since(Instant::now());
        if leader != self.context.node {
            let name = call.partition.to_string();
            return Box::pin(self.context.hub.call(leader, &name, timeout, call.weight, make)).await;
        }
        let replica = self.context.replicas.get(call.partition).ok_or(RpcError::Unreachable)?;
        let (port, response) = oneshot::channel();
        if !deliver(&self.context, call.partition, &replica, make(Reply::Local(port.into()))) {
            return Err(RpcError::Unreachable);
        }
        match tokio::time::timeout(timeout, response).await {
            Ok(Ok(response)) => Ok(response),
            // A dying partition drops only requests that it has not proposed; a proposal sends its own reply.
            Ok(Err(_)) => Err(RpcError::Unreachable),
            Err(_) => Err(RpcError::Timeout),
        }
    }
}

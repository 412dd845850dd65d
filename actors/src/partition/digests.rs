//! Replicas' digests, to compare them.

use crate::context::NodeContext;
use crate::mailboxes::{DigestCall, DigestReply, PartitionMessage};
use futures_util::future::join_all;
use ractor::rpc::CallResult;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::audit::Report;
use trandb_cluster::digest::Digest;
use trandb_cluster::{NodeId, PartitionId};
use trandb_runtime::rpc::Reply;

/// How long one replica may take to respond, including the time to catch up.
pub(crate) const REPLICA_DEADLINE: Duration = Duration::from_secs(2);

/// The reports for log index `at`, from the replicas that respond in time and still have that digest.
pub(crate) async fn reports(
    context: &NodeContext,
    id: PartitionId,
    replicas: &[NodeId],
    at: u64,
    deadline: Instant,
) -> Vec<Report> {
    let report = async |&node: &NodeId| {
        let (digest, sound) = match poll_digest(context, node, id, at, deadline).await {
            Ok(DigestReply { digest, sound, .. }) => (digest?.0, sound),
            // A replica with a damaged run may be unable to apply the entry. It gets a digest that no other has.
            Err((_, true)) => (Digest(u128::MAX - u128::from(node.0)), false),
            Err((_, false)) => return None,
        };
        Some(Report { node, index: at, digest, sound })
    };
    join_all(replicas.iter().map(report)).await.into_iter().flatten().collect()
}

/// A reply with a digest at `at`; a replica that is behind is given time to get there.
pub(crate) async fn digest_at(
    context: &NodeContext,
    node: NodeId,
    id: PartitionId,
    at: u64,
    deadline: Instant,
) -> Result<DigestReply, String> {
    poll_digest(context, node, id, at, deadline).await.map_err(|(why, _)| why)
}

/// The same. The error also says whether the replica knows that it is unsound.
async fn poll_digest(
    context: &NodeContext,
    node: NodeId,
    id: PartitionId,
    at: u64,
    deadline: Instant,
) -> Result<DigestReply, (String, bool)> {
    loop {
        let reply = digest(context, node, id, Some(at)).await;
        let why = match reply {
            Ok(reply @ DigestReply { digest: Some(_), .. }) => return Ok(reply),
            Ok(DigestReply { applied, sound, .. }) if applied > at => {
                return Err((format!("has applied {applied} and no longer has the digest at {at}"), !sound));
            }
            Ok(DigestReply { applied, sound, .. }) => {
                (format!("has applied {applied}, not yet {at}"), !sound)
            }
            Err(why) => (why, false),
        };
        if Instant::now() >= deadline {
            return Err(why);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

pub(crate) async fn digest(
    context: &NodeContext,
    node: NodeId,
    id: PartitionId,
    at: Option<u64>,
) -> Result<DigestReply, String> {
    let make = |reply| PartitionMessage::Digest(DigestCall { at }, reply);
    if node != context.node {
        let name = id.to_string();
        return context
            .hub
            .call(node, &name, REPLICA_DEADLINE, 64, make)
            .await
            .map_err(|error| error.to_string());
    }
    let actor = context.replicas.actor(id).ok_or("no replica here")?;
    match actor.call(|port| make(Reply::Local(port)), Some(REPLICA_DEADLINE)).await {
        Ok(CallResult::Success(reply)) => Ok(reply),
        _ => Err("the partition's actor did not respond".into()),
    }
}

//! Verifies replicas: compares the digests of each partition's replicas at one log index.

use super::ClusterAdmin;
use crate::kv::no_map;
use crate::mailboxes::{LocalPartition, PartitionMessage};
use crate::partition::{REPLICA_DEADLINE, digest, digest_at};
use futures_util::future::join_all;
use ractor::rpc::CallResult;
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::wire::{VerifiedPartition, VerifyReport};
use trandb_cluster::{EncodedKey, Error, NodeId, PartitionId};

impl ClusterAdmin<'_> {
    /// Compares all replicas of all partitions. Each partition is compared at the highest index that any of
    /// its replicas had applied when first asked; a replica that is behind is given time to get there.
    ///
    /// # Errors
    /// `unavailable` while the partition map is not known.
    pub(crate) async fn verify(self, context: &RequestContext) -> Result<VerifyReport, Error> {
        let table = self.context.routing_table();
        let partitions: Vec<(PartitionId, Vec<NodeId>)> =
            table.partitions().map(|id| (id, table.replicas(id).to_vec())).collect();
        if partitions.is_empty() {
            return Err(no_map());
        }
        let deadline = context.deadline.min(Instant::now() + REPLICA_DEADLINE * 2);
        let verified = partitions
            .into_iter()
            .map(|(id, replicas)| async move { self.verify_partition(id, replicas, deadline).await });
        let partitions = join_all(verified).await;
        Ok(VerifyReport { identical: partitions.iter().all(|partition| partition.identical), partitions })
    }

    async fn verify_partition(
        self,
        id: PartitionId,
        replicas: Vec<NodeId>,
        deadline: Instant,
    ) -> VerifiedPartition {
        let first = join_all(replicas.iter().map(|&node| digest(self.context, node, id, None))).await;
        let applied = first.iter().flatten().map(|reply| reply.applied).max().unwrap_or(0);
        let compared = join_all(replicas.iter().map(async |&node| {
            let reply = digest_at(self.context, node, id, applied, deadline).await?;
            // A corrupt replica's digest may still match the data that was written, and so hide the damage.
            if reply.sound {
                reply.digest.ok_or_else(String::new)
            } else {
                Err("the replica has diverged: see its alarms".to_owned())
            }
        }))
        .await;
        let keys = compared.iter().flatten().map(|(_, keys)| *keys).max().unwrap_or(0);
        let mut digests = compared.iter().map(|result| result.as_ref().ok().map(|(digest, _)| *digest));
        let identical = match digests.next() {
            Some(Some(first)) => digests.all(|digest| digest == Some(first)),
            _ => false,
        };
        let replicas = replicas
            .into_iter()
            .zip(compared)
            .map(|(node, result)| (node, result.map(|(digest, _)| digest.to_string())))
            .collect();
        VerifiedPartition { id, applied, replicas, keys, identical }
    }

    /// Corrupts one byte of a key's value in the memory of the local replica, optionally with its digest. Only debug builds expose this,
    /// for tests.
    ///
    /// # Errors
    /// `not_found` when there is no replica here, or no value to change.
    pub(crate) async fn flip_byte(self, key: EncodedKey, with_digest: bool) -> Result<(), Error> {
        let partition = self.kv.partition_of(&key);
        let actor = partition.and_then(|partition| self.context.replicas.actor(partition));
        let actor = actor.ok_or_else(|| Error::not_found("no replica of the key's partition runs here"))?;
        let flip = |reply| PartitionMessage::Local(LocalPartition::Flip(key, with_digest, reply));
        match actor.call(flip, Some(Duration::from_secs(5))).await {
            Ok(CallResult::Success(true)) => Ok(()),
            Ok(CallResult::Success(false)) => {
                Err(Error::not_found("the key has no value, or its value is empty"))
            }
            _ => Err(Error::unavailable("the partition's actor did not respond")),
        }
    }
}

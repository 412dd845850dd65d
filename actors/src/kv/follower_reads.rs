//! Gets that the nearest replica serves as a follower. It first applies the log up to the leader's *read index*: one that was requested for
//! this get if it must be linearizable, otherwise any that is recent enough. Whatever the follower cannot serve goes to the leader.
//!
//! With a closed timestamp that is recent enough, a get needs no read index.

use super::{Group, KvClient};
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage, PartitionMessage};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_cluster::wire::{KeyOp, KeyResult};
use trandb_cluster::{EncodedKey, Error, Timestamp};
use trandb_runtime::fault::{Planted, is_planted};

/// How long the leader may take to return its read index.
const REQUEST_MAX: Duration = Duration::from_millis(500);

/// How often the follower waits a millisecond to reach that index.
const WAITS_MAX: u32 = 10;

impl KvClient {
    /// The newest timestamp at which this node's replica can read a key from memory without any other node.
    pub(crate) fn newest_readable(&self, key: &EncodedKey) -> Option<Timestamp> {
        let (context, partition) = (&self.context, self.partition_of(key)?);
        let leads = context.leader(partition) == Some(context.node);
        let newest = context.replicas.get(partition)?.core_now(|core| {
            let at = core.state().last_timestamp();
            let get = [KeyOp::Get { key: key.clone(), at: Some(at) }];
            let found = if leads {
                core.read_inline(&get, context.time.now(), context.granted_lease())
            } else {
                core.past_keys(&get)
            };
            found.map(|_| at)
        })??;
        context.time.granted.note_past(newest);
        Some(newest)
    }

    pub(super) async fn get_at_follower(
        &self,
        group: &Group,
        staleness: Duration,
    ) -> Option<Vec<Result<KeyResult, Error>>> {
        let [KeyOp::Get { key, at: None }] = &group.ops[..] else { return None };
        if self.context.replicas.get(group.partition).is_some() {
            return Some(vec![self.get_at_replica(key, staleness).await?]);
        }
        let nearest = self
            .nearest_replica(group.partition)
            .filter(|node| Some(*node) != self.context.leader(group.partition))?;
        let make =
            |reply| CoordinatorsMessage::FollowerGet((key.clone(), staleness.as_millis() as u64), reply);
        Some(vec![
            self.context
                .hub
                .call(nearest, COORDINATORS, 2 * REQUEST_MAX, key.as_bytes().len(), make)
                .await
                .ok()??,
        ])
    }

    /// Reads a key at this node's replica, if that is a follower and recent enough.
    pub(crate) async fn get_at_replica(
        &self,
        key: &EncodedKey,
        staleness: Duration,
    ) -> Option<Result<KeyResult, Error>> {
        let partition = self.partition_of(key)?;
        let (replica, leader) = (self.context.replicas.get(partition)?, self.context.leader(partition));
        if leader == Some(self.context.node) {
            return None;
        }

        let is_fresh = |requested_at: Instant| {
            requested_at.elapsed() < staleness || is_planted(Planted::FollowerSkipsReadIndex)
        };
        let (index, at) = match replica.read_index.load_full().filter(|known| is_fresh(known.0)) {
            Some(known) => (known.1, Timestamp::MAX),
            None => {
                let (requested_at, name) = (Instant::now(), partition.to_string());
                let make = |reply| PartitionMessage::ReadIndex((), reply);
                let (index, at) =
                    self.context.hub.call(leader?, &name, REQUEST_MAX, 64, make).await.ok()??;
                replica.read_index.store(Some(Arc::new((requested_at, index))));
                // Later versions may be applied here and not yet at the leader, whose next read would then go back in time.
                (index, at)
            }
        };

        for _ in 0..WAITS_MAX {
            let found = replica.core_now(|core| {
                let get = KeyOp::Get { key: key.clone(), at: Some(at.min(core.state().last_timestamp())) };
                (core.state().applied() >= index).then(|| core.past_keys(&[get]))
            });
            if let Some(results) = found.flatten() {
                metrics::counter!("trandb_follower_reads_total").increment(results.is_some().into());
                return results?.pop();
            }
            sleep(Duration::from_millis(1)).await;
        }
        None
    }
}

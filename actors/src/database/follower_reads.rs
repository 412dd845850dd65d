//! Gets that the nearest replica serves as a follower. It first applies the log up to the leader's *read index*: one that was requested for
//! this get if it must be linearizable, otherwise any that is recent enough. Whatever the follower cannot serve goes to the leader.
//!
//! With a closed timestamp that is recent enough, a get needs no read index.

use super::{Database, Group, RequestContext};
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage, PartitionMessage};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_cluster::layout::FollowerRead;
use trandb_cluster::settings::FOLLOWER_READS;
use trandb_cluster::wire::{KeyOp, KeyResult, Versioned};
use trandb_cluster::{EncodedKey, Error, Key, Timestamp};
use trandb_runtime::fault::{Planted, is_planted};

/// How long the leader may take to return its read index.
const ASK_MAX: Duration = Duration::from_millis(500);

/// How often the follower waits a millisecond to reach that index.
const WAITS_MAX: u32 = 10;

impl Database {
    pub(super) async fn follower_read(
        &self,
        read: FollowerRead,
        context: &RequestContext,
    ) -> Result<Option<Versioned>, Error> {
        let keyspace = self.keyspace(read.keyspace.as_deref())?;
        let (key, staleness) = (
            EncodedKey::new(keyspace, &Key::of(keyspace, read.key)?),
            Duration::from_millis(read.staleness_ms),
        );
        let at = self
            .closed_snapshot(staleness)
            .map(|closed| self.newest_readable(&key).map_or(closed, |newest| newest.max(closed)));
        let get = KeyOp::Get { key, at };
        let system = self.context.system();
        let is_on = system.layout.settings.is_on(FOLLOWER_READS);
        let database = Self { staleness: is_on.then_some(staleness), ..self.clone() };
        match database
            .execute_allowed(vec![get], context)
            .await
            .pop()
            .map(|reply| reply.result)
            .transpose()?
        {
            Some(KeyResult::Value(value)) => Ok(value),
            other => Err(Error::internal(format!("unexpected response to a read: {other:?}"))),
        }
    }

    /// The newest timestamp at which this node's replica can read a key from memory without any other node.
    fn newest_readable(&self, key: &EncodedKey) -> Option<Timestamp> {
        let (context, partition) = (&self.context, self.partition_of(key)?);
        let leads = context.leader(partition) == Some(context.node);
        let newest = context.replica(partition)?.core_now(|core| {
            let at = core.state().last_timestamp();
            let get = [KeyOp::Get { key: key.clone(), at: Some(at) }];
            let found = if leads {
                core.read_at_once(&get, context.now(), context.granted_lease())
            } else {
                core.past_keys(&get)
            };
            found.map(|_| at)
        })??;
        context.granted.note_past(newest);
        Some(newest)
    }

    pub(super) async fn get_at_follower(
        &self,
        group: &Group,
        staleness: Duration,
    ) -> Option<Vec<Result<KeyResult, Error>>> {
        let [KeyOp::Get { key, at: None }] = &group.ops[..] else { return None };
        if self.context.replica(group.partition).is_some() {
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
                .call(nearest, COORDINATORS, 2 * ASK_MAX, key.as_bytes().len(), make)
                .await
                .ok()??,
        ])
    }

    /// Reads a key at this node's replica, if that is a follower and recent enough.
    pub(super) async fn get_at_replica(
        &self,
        key: &EncodedKey,
        staleness: Duration,
    ) -> Option<Result<KeyResult, Error>> {
        let partition = self.partition_of(key)?;
        let (replica, leader) = (self.context.replica(partition)?, self.context.leader(partition));
        if leader == Some(self.node()) {
            return None;
        }

        let is_fresh =
            |asked: Instant| asked.elapsed() < staleness || is_planted(Planted::FollowerSkipsReadIndex);
        let (index, at) = match replica.read_index.load_full().filter(|known| is_fresh(known.0)) {
            Some(known) => (known.1, Timestamp::MAX),
            None => {
                let (asked, name) = (Instant::now(), partition.to_string());
                let make = |reply| PartitionMessage::ReadIndex((), reply);
                let (index, at) = self.context.hub.call(leader?, &name, ASK_MAX, 64, make).await.ok()??;
                replica.read_index.store(Some(Arc::new((asked, index))));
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

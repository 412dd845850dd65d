//! Finds hot keys in the samples that partitions keep for choosing their split points.

use crate::context::NodeContext;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use trandb_cluster::EncodedKey;
use trandb_cluster::keyspace::is_hidden;
use trandb_runtime::monitoring::{HotKey, HotPartition, HotPartitions};

/// Less busy partitions and less frequent keys are omitted. With the longest keys, a report has 512 KiB.
const PARTITIONS_MAX: usize = 8;
const KEYS_MAX: usize = 4;

/// A key that is sampled fewer times may be there by chance.
const SAMPLES_MIN: u32 = 3;

/// The busiest partitions that this node leads, with all of their hot keys.
pub(super) fn report(context: &NodeContext) -> HotPartitions {
    let (local, observed) = (context.replicas.local.load_full(), context.stats.observed.load_full());
    let led = local.iter().filter(|(id, _)| context.leader(**id) == Some(context.node));
    let mut busiest: Vec<_> = led.map(|(id, replica)| (observed.rate(*id).0, *id, replica)).collect();
    busiest.retain(|(rate, ..)| *rate > 0);
    busiest.sort_by_key(|(rate, ..)| Reverse(*rate));

    let partitions = busiest.into_iter().take(PARTITIONS_MAX).map(|(requests_per_second, id, replica)| {
        let sample = replica.load().sample();
        HotPartition {
            id,
            requests_per_second,
            samples: sample.len() as u32,
            keys: hot_keys(context, sample),
        }
    });
    HotPartitions(partitions.collect())
}

fn hot_keys(context: &NodeContext, sample: Vec<EncodedKey>) -> Vec<HotKey> {
    let mut counts = BTreeMap::<EncodedKey, u32>::new();
    for key in sample.into_iter().filter(|key| !key.is_internal()) {
        *counts.entry(key).or_default() += 1;
    }

    let table = context.routing_table();
    let named = |(key, samples): (EncodedKey, u32)| {
        let keyspace = table.keyspace_name(key.keyspace()).filter(|name| !is_hidden(name))?.to_owned();
        Some(HotKey { keyspace, key: Some(key), samples })
    };
    let mut keys: Vec<HotKey> =
        counts.into_iter().filter(|(_, samples)| *samples >= SAMPLES_MIN).filter_map(named).collect();
    keys.sort_by_key(|key| Reverse(key.samples));
    keys.truncate(KEYS_MAX);
    keys
}

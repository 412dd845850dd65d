//! Counts the keys and bytes of each keyspace.
//!
//! The leader of each partition counts once a second. Nodes send their sums to each other with heartbeats. So a keyspace can exceed its limit
//! by what is written in about a second.

use crate::context::NodeContext;
use metrics::gauge;
use std::collections::{BTreeMap, BTreeSet};
use trandb_cluster::keyspace::{SQL_PREFIX, Usage, is_hidden};
use trandb_cluster::table::RoutingTable;
use trandb_cluster::{Epoch, KeyspaceId};
use trandb_runtime::telemetry::remove_series;

/// The maximum number of keyspaces that a node reports to its peers, since all its gossip must fit into a heartbeat. Beyond it, the node
/// reports those whose local usage is closest to their limits.
const REPORTED_MAX: usize = 128;

/// The maximum number of SQL's keyspaces with gauges, and that of the other keyspaces. Further ones get theirs when others are dropped.
const GAUGES_MAX: usize = 1000;

/// Keys and bytes of each keyspace, as one node sends them to the others.
pub(crate) type UsageReport = Vec<(KeyspaceId, [u64; 2])>;

/// Keys and bytes of each keyspace, in the partitions that this node leads.
pub(crate) fn local_usage(context: &NodeContext) -> BTreeMap<KeyspaceId, Usage> {
    let mut sums: BTreeMap<KeyspaceId, Usage> = BTreeMap::new();
    let local = context.replicas.local.load();
    let led = local.iter().filter(|(id, _)| context.leader(**id) == Some(context.node));
    for (_, replica) in led {
        for (&keyspace, &usage) in replica.load().usage().iter() {
            *sums.entry(keyspace).or_default() += usage;
        }
    }
    sums.remove(&KeyspaceId::INTERNAL);
    sums
}

/// The part of the local usage to report to other nodes.
pub(crate) fn usage_report(table: &RoutingTable, here: &BTreeMap<KeyspaceId, Usage>) -> UsageReport {
    let share = |(id, usage): (&KeyspaceId, &Usage)| {
        let limits = table.limits().get(id)?;
        let part = |of: u64, max: Option<u64>| max.map_or(0.0, |max| of as f64 / max.max(1) as f64);
        let share = part(usage.keys, limits.keys_max).max(part(usage.bytes, limits.bytes_max));
        Some((share, (*id, [usage.keys, usage.bytes])))
    };
    let mut reported: Vec<_> = here.iter().filter_map(share).collect();
    reported.sort_by(|(one, _), (other, _)| other.total_cmp(one));
    reported.truncate(REPORTED_MAX);
    reported.into_iter().map(|(_, usage)| usage).collect()
}

/// Sums the usage that nodes have reported.
pub(crate) fn total<'a>(reported: impl Iterator<Item = &'a UsageReport>) -> BTreeMap<KeyspaceId, Usage> {
    let mut sums: BTreeMap<KeyspaceId, Usage> = BTreeMap::new();
    for &(id, [keys, bytes]) in reported.flatten() {
        *sums.entry(id).or_default() += Usage { keys, bytes };
    }
    sums
}

/// Gauges of keyspace usage in the partitions that this node leads.
#[derive(Default)]
pub(crate) struct UsageGauges {
    names: BTreeMap<KeyspaceId, String>,
    /// The epoch up to which the series of dropped keyspaces have been removed.
    epoch: Option<Epoch>,
}

/// The name of a colocation group in errors and metrics.
pub(crate) fn group_name(group: KeyspaceId) -> String {
    format!("sql-group-{}", group.number())
}

impl UsageGauges {
    /// Removes all series of dropped keyspaces and groups, including their conflicts.
    fn remove_dropped(&mut self, table: &RoutingTable) {
        let dropped = self.names.extract_if(.., |id, name| table.keyspace_name(*id) != Some(name.as_str()));
        // A new keyspace may have taken one of these names.
        let dropped: BTreeSet<String> = dropped.map(|(_, name)| name).collect();
        let rings: BTreeSet<KeyspaceId> =
            table.keyspaces().filter_map(|(_, id)| table.map().ring_of(id)).collect();
        let groups = rings.into_iter().filter(|ring| ring.is_group()).map(group_name);
        let unnamed: BTreeSet<String> = groups.chain([KeyspaceId::INTERNAL.to_string()]).collect();
        remove_series("keyspace", |name| {
            dropped.contains(name) || !unnamed.contains(name) && table.keyspace(Some(name)).is_err()
        });
    }

    pub(crate) fn export(&mut self, context: &NodeContext) {
        let usage = local_usage(context);
        let table = context.routing_table();
        if self.epoch.replace(table.epoch()) != Some(table.epoch()) {
            self.remove_dropped(&table);
        }

        let class = |name: &str| usize::from(name.starts_with(SQL_PREFIX));
        let mut counts = [0; 2];
        self.names.values().for_each(|name| counts[class(name)] += 1);
        let named = usage.keys().filter_map(|id| Some((*id, table.keyspace_name(*id)?)));
        // A keyspace that is being restored gets its name at the end.
        for (id, name) in named.filter(|(_, name)| !is_hidden(name)) {
            if counts[class(name)] < GAUGES_MAX && !self.names.contains_key(&id) {
                counts[class(name)] += 1;
                self.names.insert(id, name.to_owned());
            }
        }

        for (id, name) in &self.names {
            // Its partitions may have other leaders now.
            let Usage { keys, bytes } = usage.get(id).copied().unwrap_or_default();
            gauge!("trandb_keyspace_keys", "keyspace" => name.clone()).set(keys as f64);
            gauge!("trandb_keyspace_bytes", "keyspace" => name.clone()).set(bytes as f64);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::keyspace::KeyspaceSettings;
    use trandb_cluster::system::SystemState;

    #[test]
    fn usage_is_summed_over_nodes() {
        let [free, few] = [KeyspaceId(2), KeyspaceId(3)];
        let settings = KeyspaceSettings { keys_max: Some(10), ..KeyspaceSettings::default() };
        let state = SystemState {
            keyspaces: [("free".to_owned(), free), ("few".to_owned(), few)].into(),
            keyspace_settings: [(few, settings)].into(),
            ..SystemState::default()
        };
        let table = RoutingTable::from_state(&state);
        let usage =
            |keys| BTreeMap::from([(free, Usage { keys: 99, bytes: 1 }), (few, Usage { keys, bytes: 1 })]);
        let one = usage_report(&table, &usage(6));
        assert_eq!(one, [(few, [6, 1])], "the other has no limit");
        let sums = total([&one, &usage_report(&table, &usage(4))].into_iter());
        assert_eq!(sums, BTreeMap::from([(few, Usage { keys: 10, bytes: 2 })]));
    }

    #[test]
    fn report_keeps_the_fullest_keyspaces() {
        let ids = || (2..).take(REPORTED_MAX + 1).map(KeyspaceId);
        let settings = KeyspaceSettings { keys_max: Some(1000), ..KeyspaceSettings::default() };
        let keyspace_settings = ids().map(|id| (id, settings.clone())).collect();
        let table = RoutingTable::from_state(&SystemState { keyspace_settings, ..SystemState::default() });
        let mut usage: BTreeMap<_, _> =
            ids().map(|id| (id, Usage { keys: u64::from(id.0), bytes: 1 })).collect();
        let reported = usage_report(&table, &usage);
        assert_eq!(reported.len(), REPORTED_MAX);
        assert!(reported.iter().all(|(id, _)| *id != KeyspaceId(2)), "it has the fewest keys");
        usage.remove(&KeyspaceId(2));
        assert_eq!(usage_report(&table, &usage), reported, "exactly the maximum number");
    }
}

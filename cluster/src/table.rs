//! The routing table: an immutable view of the system group's state, built once per epoch.

use crate::access::Rules;
use crate::error::Error;
use crate::ids::{Epoch, KeyspaceId, NodeId, PartitionId};
use crate::key::EncodedKey;
use crate::keyspace::{KeyspaceNames, KeyspaceSettings};
use crate::limits::KEYSPACE_BYTES_MAX;
use crate::partition_map::PartitionMap;
use crate::system::{DEFAULT_KEYSPACE, NodeInfo, SystemState};
use crate::times::Lifetime;
use crate::timestamp::Timestamp;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_collections::{SharedMap, SharedSet};

/// The location of every key as of one epoch. Empty before the cluster is founded.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RoutingTable {
    epoch: Epoch,
    map: PartitionMap,
    /// The nodes that should hold a replica of each partition, most preferred leader first.
    replicas: BTreeMap<PartitionId, Vec<NodeId>>,
    keyspaces: KeyspaceNames,
    /// Dropped keyspaces that the map still routes.
    dropped: SharedSet<KeyspaceId>,
    /// The highest number that a keyspace has had.
    last_keyspace: u32,
    /// The keyspaces that may be read only from some timestamp on.
    readable_from: SharedMap<KeyspaceId, Timestamp>,
    /// The default TTL of each keyspace that has one.
    lifetimes: BTreeMap<KeyspaceId, Lifetime>,
    /// The settings of the keyspaces that have quotas.
    limits: BTreeMap<KeyspaceId, KeyspaceSettings>,
    /// Members that are not removed.
    nodes: BTreeMap<NodeId, NodeInfo>,
    /// The access rules.
    rules: Arc<Rules>,
}

impl RoutingTable {
    /// The table of a state.
    pub fn from_state(state: &SystemState) -> Self {
        Self::default().followed_by(state)
    }

    /// The table of a later state, which shares what has not changed.
    #[must_use]
    pub fn followed_by(&self, state: &SystemState) -> Self {
        Self {
            epoch: state.epoch,
            map: state.partition_map(),
            replicas: state.partitions.iter().map(|(&id, info)| (id, info.replicas.clone())).collect(),
            keyspaces: state.keyspaces.clone(),
            dropped: state.dropped_keyspaces.clone(),
            last_keyspace: state.last_keyspace,
            readable_from: state.readable_from.clone(),
            lifetimes: state.lifetimes().collect(),
            limits: state.limits().collect(),
            nodes: state.members().map(|(id, info)| (id, info.clone())).collect(),
            rules: Arc::new(
                Rules::new(&state.access, &state.keyspaces, &state.keyspace_settings, &self.rules)
                    .in_version(state.version())
                    .with_grant_times(state.grant_times.clone())
                    .with_read_only(state.jobs.read_only_reason()),
            ),
        }
    }

    /// Replaces its users and rights with those of a later state.
    pub fn take_rules_from(&mut self, later: &SystemState) {
        self.rules = self.followed_by(later).rules;
    }

    /// The epoch that it shows.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// The partition map.
    pub fn map(&self) -> &PartitionMap {
        &self.map
    }

    /// The nodes that should hold a replica, most preferred leader first. Empty for an unknown partition, and for
    /// the system group, whose members only Raft knows.
    pub fn replicas(&self, partition: PartitionId) -> &[NodeId] {
        self.replicas.get(&partition).map_or(&[], Vec::as_slice)
    }

    /// Whether a partition is retired or being filled. Only the partition itself knows whether it serves at the moment.
    pub fn is_inactive(&self, partition: PartitionId) -> bool {
        self.replicas.contains_key(&partition) && !self.map.contains(partition)
    }

    /// Every data partition, also the inactive ones.
    pub fn partitions(&self) -> impl ExactSizeIterator<Item = PartitionId> {
        self.replicas.keys().copied()
    }

    /// The keyspace called `name`; none is `default`.
    ///
    /// # Errors
    /// `unavailable` before the cluster is founded, `invalid` for a name over its limit, `not_found`.
    pub fn keyspace(&self, name: Option<&str>) -> Result<KeyspaceId, Error> {
        let name = name.unwrap_or(DEFAULT_KEYSPACE);
        if name.len() > KEYSPACE_BYTES_MAX {
            return Err(Error::invalid(format!(
                "the keyspace's name has {} bytes, the limit is {KEYSPACE_BYTES_MAX}",
                name.len()
            )));
        }
        if self.replicas.is_empty() {
            return Err(Error::unavailable("the cluster is still forming"));
        }
        self.keyspaces.get(name).copied().ok_or_else(|| Error::missing_keyspace(name))
    }

    /// Whether the keyspace exists.
    pub fn has_keyspace(&self, keyspace: KeyspaceId) -> bool {
        self.keyspaces.contains_value(keyspace)
    }

    /// The name of a keyspace that exists.
    pub fn keyspace_name(&self, keyspace: KeyspaceId) -> Option<&str> {
        self.keyspaces.key_of(keyspace).map(String::as_str)
    }

    /// Whether a keyspace was dropped and then removed from the map. The map sends its keys to the shared partitions, which may not know of the
    /// drop and would report them as absent. So a request must be refused by the table that routes it.
    pub fn is_forgotten(&self, keyspace: KeyspaceId) -> bool {
        !self.has_keyspace(keyspace)
            && keyspace != KeyspaceId::INTERNAL
            && (1..=self.last_keyspace).contains(&keyspace.number())
            && !self.dropped.contains(&keyspace)
    }

    /// The partition that answers for a key. None before the cluster is founded, and in a [forgotten](Self::is_forgotten) keyspace.
    pub fn partition_of(&self, key: &EncodedKey) -> Option<PartitionId> {
        self.map.partition_of(key).filter(|_| !self.is_forgotten(key.keyspace()))
    }

    /// Checks that a keyspace can answer for its name at a time in the past.
    ///
    /// # Errors
    /// `invalid` if the name may have referred to a keyspace that was dropped since.
    pub fn check_readable(&self, keyspace: KeyspaceId, at: Timestamp) -> Result<(), Error> {
        match self.readable_from.get(&keyspace) {
            Some(&from) if at < from => Err(Error::invalid(format!(
                "the keyspace was created after {at}, and the history of dropped keyspaces is not kept; it can be read from {from} on"
            ))),
            _ => Ok(()),
        }
    }

    /// A keyspace's default TTL; none means no expiry.
    pub fn lifetime(&self, keyspace: KeyspaceId) -> Option<Lifetime> {
        self.lifetimes.get(&keyspace).copied()
    }

    /// The keyspaces that have quotas, with their settings.
    pub fn limits(&self) -> &BTreeMap<KeyspaceId, KeyspaceSettings> {
        &self.limits
    }

    /// The access rules.
    pub fn rules(&self) -> &Arc<Rules> {
        &self.rules
    }

    /// Keyspaces by name.
    pub fn keyspaces(&self) -> impl Iterator<Item = (&str, KeyspaceId)> {
        self.keyspaces.iter().map(|(name, &id)| (name.as_str(), id))
    }

    /// A member; none for one that is unknown or removed.
    pub fn node(&self, node: NodeId) -> Option<&NodeInfo> {
        self.nodes.get(&node)
    }

    /// Every member that is not removed.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = (NodeId, &NodeInfo)> {
        self.nodes.iter().map(|(&id, info)| (id, info))
    }
}

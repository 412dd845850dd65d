//! Finds the keyspaces whose ring has another placement policy than they want, and the steps that change that.

use std::collections::{BTreeMap, BTreeSet};
use trandb_cluster::KeyspaceId;
use trandb_cluster::keyspace::{SQL_PREFIX, is_hidden};
use trandb_cluster::regions::{NO_DATABASE, Policy, RegionCommand};
use trandb_cluster::system::SystemState;

/// Keyspaces that want the same policy: a key-value keyspace, an SQL table, or the rest of a database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scope {
    /// Its kind and name, for display.
    pub name: String,
    /// Its database, or [`NO_DATABASE`].
    pub database: u32,
    /// Its own policy, without the fields inherited from the cluster.
    pub policy: Policy,
    /// Its keyspaces.
    pub keyspaces: Vec<KeyspaceId>,
}

/// A command, and the ring whose partitions it concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyStep {
    /// None is the shared ring.
    pub ring: Option<KeyspaceId>,
    /// The command.
    pub command: RegionCommand,
}

/// A scope for each key-value keyspace.
pub fn keyspace_scopes(state: &SystemState) -> impl Iterator<Item = Scope> {
    let keyspaces =
        state.keyspaces.iter().filter(|(name, _)| !name.starts_with(SQL_PREFIX) && !is_hidden(name));
    keyspaces.map(|(name, &id)| Scope {
        name: format!("keyspace {name}"),
        database: NO_DATABASE,
        policy: state.layout.regions.of_keyspace(id).clone(),
        keyspaces: vec![id],
    })
}

/// The next step for each ring that has misplaced keyspaces.
///
/// If all its keyspaces want the same policy, the ring takes it, and only replicas move. Otherwise the fewest that agree leave it. A keyspace
/// outside of all scopes, such as that of an uncommitted table, keeps the policy that it has.
pub fn policy_steps(state: &SystemState, scopes: &[Scope]) -> Vec<PolicyStep> {
    let (map, regions) = (state.partition_map(), &state.layout.regions);
    let mut misplaced: BTreeMap<_, BTreeMap<(&Policy, u32), BTreeSet<KeyspaceId>>> = BTreeMap::new();
    for scope in scopes {
        for &keyspace in scope.keyspaces.iter().filter(|id| state.keyspaces.contains_value(**id)) {
            let ring = map.ring_of(keyspace);
            if *regions.of_ring(ring) != scope.policy {
                misplaced
                    .entry(ring)
                    .or_default()
                    .entry((&scope.policy, scope.database))
                    .or_default()
                    .insert(keyspace);
            }
        }
    }

    let mut steps = Vec::new();
    for (ring, classes) in misplaced {
        let count: usize = classes.values().map(BTreeSet::len).sum();
        let agree = classes.keys().map(|(policy, _)| policy).collect::<BTreeSet<_>>().len() == 1;
        let is_whole = |ring: &KeyspaceId| {
            let members = state.layout.colocation.members.keys_of(*ring);
            !ring.is_group() || members.filter(|id| !state.dropped_keyspaces.contains(*id)).count() == count
        };
        let Some(((policy, database), keyspaces)) = classes.into_iter().min_by_key(|(_, it)| it.len()) else {
            continue;
        };
        let command = match ring.filter(|ring| agree && is_whole(ring)) {
            Some(ring) => RegionCommand::SetRingPolicy(state.epoch, ring, policy.clone()),
            None => RegionCommand::Relocate { database, keyspaces, policy: policy.clone() },
        };
        steps.push(PolicyStep { ring, command });
    }
    steps
}

#[cfg(test)]
#[path = "policies_tests.rs"]
mod tests;

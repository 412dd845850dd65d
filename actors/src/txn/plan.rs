//! Chooses the partitions and the anchor of a commit.

use super::Txns;
use crate::kv::no_map;
use std::cell::Cell;
use trandb_cluster::txn::{Conflict, Coordinator, Plan};
use trandb_cluster::{EncodedKey, Error, PartitionId};
use trandb_runtime::fault::{Planted, is_planted};

impl Txns<'_> {
    /// Plans a transaction's commit by the current partition map. `is_sql` holds for an open transaction of SQL.
    ///
    /// # Errors
    /// `unavailable` before the map is known, `conflict` if one of its keyspaces was dropped.
    pub(super) fn plan(self, core: &Coordinator, is_sql: bool) -> Result<Plan, Error> {
        let routes = self.context.routes.borrow().clone();
        let map = routes.table.map();
        let (last, has_dropped, mut partition_of) = (Cell::new(None), Cell::new(false), map.locator());
        let note = |key: &EncodedKey| {
            let keyspace = key.home().keyspace();
            if last.replace(Some(keyspace)) != Some(keyspace) && !routes.table.has_keyspace(keyspace) {
                has_dropped.set(true);
            }
        };
        let plan = core.plan(
            |key| {
                note(key);
                partition_of(key)
            },
            |start, end| {
                note(start);
                map.partitions_in(start, end)
            },
        );
        let plan = plan.ok_or_else(no_map)?;

        // Once its own partitions are removed, the keys of a dropped keyspace map to shared ones, which know nothing of the drop.
        if has_dropped.get() {
            return Err(Error::conflict(Conflict::Dropped.to_string()));
        }

        // A keyspace's own partitions are removed with it, but the other keyspaces would still need the decision.
        let is_removable =
            |anchor: &PartitionId| map.is_owned(*anchor) && !is_planted(Planted::DropIgnoresIntents);
        // The same goes for a group with a placement policy, and the partitions outside it.
        let group_of = |partition: PartitionId| map.removable_group_of(partition);
        let is_in_one_group = match &plan {
            Plan::Commit { anchor, prepares, .. } => {
                prepares.keys().all(|other| group_of(*other) == group_of(*anchor))
            }
            _ => true,
        };
        let outlives = |anchor| group_of(anchor).is_none() || is_in_one_group;
        let may_decide = |anchor: PartitionId| {
            !(core.writes_several_keyspaces() && is_removable(&anchor)) && outlives(anchor)
        };

        // An anchor on the oracle's node saves a round trip. Every run of a named batch must choose the same anchor wherever the leaders
        // are, and other key-value transactions keep its order so that the two do not block each other. So only SQL has this preference.
        let oracle = routes.leader(PartitionId::SYSTEM).filter(|_| is_sql);
        let is_near = |partition: PartitionId| oracle.is_some() && routes.leader(partition) == oracle;
        let plan = plan.prefer_anchor(|partition| is_near(partition) && may_decide(partition));

        match &plan {
            Plan::Commit { anchor, .. } if !may_decide(*anchor) => {
                let place = (core.txn().begin.millis() % map.shared().len().max(1) as u64) as usize;
                let near = map.shared().skip(place).chain(map.shared()).find(|&shared| is_near(shared));
                Ok(plan.with_anchor(near.or_else(|| map.shared().nth(place)).ok_or_else(no_map)?))
            }
            _ => Ok(plan),
        }
    }
}

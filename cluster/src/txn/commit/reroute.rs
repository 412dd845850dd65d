//! Reroutes the parts of a commit whose partition has been split or merged.

use super::{Commit, Effect, Pending, Phase, Purpose};
use crate::ids::PartitionId;
use crate::key::EncodedKey;
use crate::partition_map::PartitionMap;
use crate::txn::step::{Conflict, Effects, Prepare, TxnApplied, TxnStep};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

impl Commit {
    /// As [`Self::handle_response`] for [`Conflict::Moved`]. If the map has the partition's successors, they prepare its parts instead.
    ///
    /// The anchor stays the same, even if it is that partition: others have recorded it, and a retired partition still decides.
    pub fn moved(&mut self, now: Duration, id: u32, map: &PartitionMap) -> Vec<Effect> {
        let partition = self.pending.get(&id).map(|pending| pending.call.partition);
        let is_open = self.failed.is_none() && self.committed.is_none() && self.staging.is_none();
        if is_open && self.has_stray_keys(id, map) {
            return self.handle_response(now, id, Ok(TxnApplied::Refused(Conflict::Dropped)));
        }
        let Some((successors, pending)) = partition
            .and_then(|partition| map.successors(partition))
            .filter(|_| is_open)
            .and_then(|found| Some((found, self.pending.remove(&id)?)))
        else {
            return self.handle_response(now, id, Ok(TxnApplied::Refused(Conflict::Moved)));
        };

        // A partition retires only while nothing is prepared in it, so all of its parts are still here.
        let retired = pending.call.partition;
        let mut parts: Vec<Effects> =
            self.parts.remove(&retired).into_iter().flatten().map(|part| part.effects).collect();
        if let TxnStep::Commit { effects, .. } | TxnStep::Prepare(Prepare { effects, .. }) =
            Arc::unwrap_or_clone(pending.call.step)
        {
            parts.push(effects);
        }
        self.others.retain(|other| *other != retired);
        for part in parts {
            for (partition, effects) in distribute(part, map, &successors) {
                self.add_part(partition, effects);
            }
        }

        (self.phase, self.has_prepared) = (Phase::Preparing, true);
        let mut effects = Vec::new();
        for partition in successors {
            let is_busy = |other: &Pending| {
                matches!(other.purpose, Purpose::Prepare) && other.call.partition == partition
            };
            if !self.pending.values().any(is_busy) {
                self.prepare_next(now, partition, &mut effects);
            }
        }
        self.prepared(now, retired, Ok(TxnApplied::Prepared), &mut effects);
        effects
    }

    /// Whether the parts for a retired partition use a keyspace that none of its successors holds, because it was dropped.
    fn has_stray_keys(&self, id: u32, map: &PartitionMap) -> bool {
        let Some(Pending { call, .. }) = self.pending.get(&id) else { return false };
        let (Some(successors), TxnStep::Commit { effects, .. } | TxnStep::Prepare(Prepare { effects, .. })) =
            (map.successors(call.partition), &*call.step)
        else {
            return false;
        };
        let queued = self.parts.get(&call.partition).into_iter().flatten().map(|part| &part.effects);
        let is_stray = |key: &EncodedKey| {
            !map.partitions_of(key.home().keyspace()).any(|partition| successors.contains(&partition))
        };
        queued.chain([effects]).any(|part| {
            part.reads.iter().any(|read| is_stray(&read.key))
                || part.writes.iter().any(|write| is_stray(&write.key))
                || part.ranges.iter().any(|range| is_stray(&range.start))
        })
    }

    fn add_part(&mut self, partition: PartitionId, effects: Effects) {
        let prepare = Prepare {
            txn: self.txn,
            anchor: self.anchor,
            part: self.next_part,
            effects,
            is_draining: false,
            is_staged: false,
        };
        self.next_part += 1;
        self.parts.entry(partition).or_default().push_back(prepare);
        if !self.others.contains(&partition) {
            self.others.push(partition);
        }
    }
}

/// Divides a part of a retired partition among its successors.
fn distribute(
    part: Effects,
    map: &PartitionMap,
    successors: &[PartitionId],
) -> BTreeMap<PartitionId, Effects> {
    let mut parts: BTreeMap<PartitionId, Effects> = BTreeMap::new();
    let home = |key| map.partition_of(key).unwrap_or_default();
    for read in &part.reads {
        parts.entry(home(&read.key)).or_default().reads.push(read.clone());
    }
    for write in &part.writes {
        parts.entry(home(&write.key)).or_default().writes.push(write.clone());
    }
    for range in &part.ranges {
        for partition in
            map.partitions_in(&range.start, &range.end).into_iter().filter(|id| successors.contains(id))
        {
            parts.entry(partition).or_default().ranges.push(range.clone());
        }
    }
    parts
}

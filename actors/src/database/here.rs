//! Reads by this node's own replica, without a message to anybody: of the past by any replica that has it, and of any time
//! by a leader that holds a lease.

use crate::database::Database;
use crate::partition::step;
use std::sync::Arc;
use trandb_cluster::partition::PartitionState;
use trandb_cluster::wire::{KeyOp, KeyResult, RangePage, RangeScan, TraceContext};
use trandb_cluster::{Error, PartitionId, Timestamp};

impl Database {
    /// Results of reads that this node can answer at once.
    pub(crate) fn keys_here(
        &self,
        partition: PartitionId,
        ops: &Arc<Vec<KeyOp>>,
        trace: Option<&TraceContext>,
    ) -> Option<Vec<Result<KeyResult, Error>>> {
        let context = self.context();
        let replica = context.replica(partition)?;
        let leads = context.leader(partition) == Some(context.node);
        let (now, lease) = (context.now(), context.granted_lease());
        let found = replica.core_now(|core| match leads {
            true => core.read_at_once(ops, now, lease),
            false => core.past_keys(ops),
        })??;
        drop(step("partition read", trace, context.node, partition));
        if leads {
            replica.load().read(ops.len());
        } else {
            metrics::counter!("trandb_follower_reads_total").increment(1);
        }
        Some(found)
    }

    /// The first page of a range that lies in this partition alone, if this node leads it.
    pub(crate) fn scan_led(
        &self,
        partition: PartitionId,
        scan: &RangeScan,
        trace: Option<&TraceContext>,
    ) -> Option<(RangePage, Timestamp)> {
        let context = self.context();
        let replica = context.replica(partition)?;
        let (now, lease) = (context.now(), context.granted_lease());
        let found = replica.core_now(|core| core.scan_at_once(scan, now, lease))??;
        drop(step("partition scan", trace, context.node, partition));
        replica.load().read(1);
        Some(found)
    }

    /// A page of a range at a snapshot, if this node can read it at once.
    pub(crate) fn scan_here<T>(
        &self,
        partition: PartitionId,
        scan: &RangeScan,
        trace: Option<&TraceContext>,
        read: fn(&PartitionState, &RangeScan) -> T,
    ) -> Option<T> {
        let context = self.context();
        let replica = context.replica(partition)?;
        let leads = context.leader(partition) == Some(context.node);
        let (now, lease) = (context.now(), context.granted_lease());
        let found = replica.core_now(|core| match leads {
            true => core.state_for_scan(scan, now, lease).map(|state| read(state, scan)),
            false => core.past_state_for_scan(scan).map(|state| read(state, scan)),
        })??;
        drop(step("partition scan", trace, context.node, partition));
        if leads {
            replica.load().read(1);
        } else {
            metrics::counter!("trandb_follower_reads_total").increment(1);
        }
        Some(found)
    }
}

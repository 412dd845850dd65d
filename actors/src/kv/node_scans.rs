//! Scans many partitions with one request to each node. A partition that its node cannot read at once takes a request of its own.

use super::KvClient;
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage};
use futures_util::future::try_join_all;
use std::collections::BTreeMap;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::calls::{NodeScanCall, NodeScanPages};
use trandb_cluster::limits::SCAN_PAGE_BYTES_MAX;
use trandb_cluster::partition::PartitionState;
use trandb_cluster::wire::{RangePage, RangeScan};
use trandb_cluster::{Epoch, Error, NodeId, PartitionId};
use trandb_runtime::fault::{Planted, is_planted};

impl KvClient {
    /// A page of each partition, in any order.
    pub(super) async fn scan_by_node(
        &self,
        partitions: Vec<PartitionId>,
        epoch: Epoch,
        scan: &RangeScan,
        context: &RequestContext,
    ) -> Result<Vec<RangePage>, Error> {
        let mut by_node: BTreeMap<Option<NodeId>, Vec<PartitionId>> = BTreeMap::new();
        for partition in partitions {
            let reader = self.stale_reader(partition, scan.at).or_else(|| self.context.leader(partition));
            let remote = reader.filter(|node| *node != self.context.node);
            by_node.entry(remote).or_default().push(partition);
        }
        // The other nodes work while this one reads its own partitions.
        let scans = by_node.into_iter().rev().map(|(node, partitions)| {
            self.scan_at_node(node.filter(|_| partitions.len() > 1), partitions, epoch, scan, context)
        });
        Ok(try_join_all(scans).await?.into_iter().flatten().collect())
    }

    async fn scan_at_node(
        &self,
        node: Option<NodeId>,
        partitions: Vec<PartitionId>,
        epoch: Epoch,
        scan: &RangeScan,
        context: &RequestContext,
    ) -> Result<Vec<RangePage>, Error> {
        let mut pages = Vec::new();
        if let Some(node) = node {
            let (within, weight) =
                (context.deadline.saturating_duration_since(Instant::now()), 256 + 4 * partitions.len());
            let call = NodeScanCall {
                partitions: partitions.clone(),
                epoch,
                scan: scan.clone(),
                trace: context.trace,
            };
            let make = |reply| CoordinatorsMessage::NodeScan(call, reply);
            // After a failure, the single requests find the new leaders or report the error.
            if let Ok(Ok(read)) = self.context.hub.call(node, COORDINATORS, within, weight, make).await {
                pages = read;
            }
        }
        pages.resize_with(partitions.len(), || None);
        let complete = |(partition, page): (PartitionId, Option<RangePage>)| async move {
            match page {
                Some(page) => self.with_headroom(page),
                None => self.scan_partition(partition, epoch, scan, context).await,
            }
        };
        try_join_all(partitions.into_iter().zip(pages).map(complete)).await
    }

    /// Serves another node's [`NodeScanCall`], up to about the size of one page.
    pub(crate) fn serve_node_scan(&self, call: &NodeScanCall) -> Result<NodeScanPages, Error> {
        self.context.check_caught_up()?;
        let (mut pages, mut bytes) = (Vec::new(), 0);
        let is_current = self.context.routing_table().epoch() == call.epoch;
        if !is_current && !is_planted(Planted::NodeScanIgnoresSplits) {
            return Ok(pages);
        }
        for &partition in &call.partitions {
            let page = self.scan_local(partition, &call.scan, call.trace.as_ref(), PartitionState::scan);
            let is_assumed_empty = !is_current && is_planted(Planted::NodeScanIgnoresSplits);
            let page =
                page.or_else(|| is_assumed_empty.then(|| RangePage { entries: Vec::new(), more: false }));
            let entries = page.iter().flat_map(|page| &page.entries);
            bytes += entries.map(|(key, found)| key.as_bytes().len() + found.value.len()).sum::<usize>();
            pages.push(page);
            if bytes >= SCAN_PAGE_BYTES_MAX {
                break;
            }
        }
        self.check_headroom(bytes).map(|()| pages)
    }
}

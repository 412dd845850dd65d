//! Sends the requests that a retired partition has refused to its successors. Callers that name a partition still get exactly its keys.

use super::{Group, KvClient};
use futures_util::future::{BoxFuture, join_all, try_join_all};
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_backend::RequestContext;
use trandb_cluster::history::{HistoryPage, HistoryScan};
use trandb_cluster::reshape::is_moved;
use trandb_cluster::table::RoutingTable;
use trandb_cluster::wire::{KeyResult, RangePage, RangeScan};
use trandb_cluster::{EncodedKey, Error, PartitionId};
use trandb_replica::keyspace_dropped;

impl KvClient {
    /// Waits for a map in which a partition that has refused a request is retired.
    pub(crate) async fn map_without(
        &self,
        partition: PartitionId,
        context: &RequestContext,
    ) -> Result<Arc<RoutingTable>, Error> {
        metrics::counter!("trandb_rerouted_requests_total").increment(1);
        let mut routes = self.context.routes.subscribe();
        let retired = routes.wait_for(|routes| routes.table.map().is_retired(partition));
        match tokio::time::timeout_at(context.deadline, retired).await {
            Ok(Ok(routes)) => Ok(routes.table.clone()),
            _ => Err(Error::unavailable(format!("the split or merge of {partition} did not end in time"))),
        }
    }

    /// Repeats the operations that were refused, and replaces their results.
    pub(super) fn reroute_keys<'a>(
        &'a self,
        group: &'a Group,
        results: &'a mut [Result<KeyResult, Error>],
        context: &'a RequestContext,
    ) -> BoxFuture<'a, ()> {
        Box::pin(self.send_to_successors(group, results, context))
    }

    async fn send_to_successors(
        &self,
        group: &Group,
        results: &mut [Result<KeyResult, Error>],
        context: &RequestContext,
    ) {
        let refused: Vec<usize> =
            (0..results.len()).filter(|&nth| results[nth].as_ref().is_err_and(is_moved)).collect();
        let table = match self.map_without(group.partition, context).await {
            Ok(table) => table,
            Err(error) => return refused.into_iter().for_each(|nth| results[nth] = Err(error.clone())),
        };
        let mut parts: BTreeMap<PartitionId, Vec<usize>> = BTreeMap::new();
        for nth in refused {
            match table.partition_of(group.ops[nth].key()) {
                Some(partition) => parts.entry(partition).or_default().push(nth),
                None => results[nth] = Err(keyspace_dropped()),
            }
        }

        let sends = parts.into_iter().map(|(partition, positions)| {
            let ops = Arc::new(positions.iter().map(|&nth| group.ops[nth].clone()).collect());
            let part = Group { partition, epoch: table.epoch(), ops, positions, writes: group.writes };
            async move { (self.send_group(&part, context).await, part.positions) }
        });
        for (response, positions) in join_all(sends).await {
            let found = response.map_or_else(|error| vec![Err(error); positions.len()], |(found, _)| found);
            positions.into_iter().zip(found).for_each(|(nth, result)| results[nth] = result);
        }
    }

    /// The page that a retired partition would have returned.
    pub(super) fn reroute_scan<'a>(
        &'a self,
        partition: PartitionId,
        scan: &'a RangeScan,
        context: &'a RequestContext,
    ) -> BoxFuture<'a, Result<RangePage, Error>> {
        Box::pin(self.scan_successors(partition, scan, context))
    }

    async fn scan_successors(
        &self,
        partition: PartitionId,
        scan: &RangeScan,
        context: &RequestContext,
    ) -> Result<RangePage, Error> {
        let table = self.map_without(partition, context).await?;
        if table.is_forgotten(scan.start.keyspace()) {
            return Err(keyspace_dropped());
        }
        let successors = table.map().successors(partition).unwrap_or_default();
        let order = |one: &EncodedKey, other: &EncodedKey| {
            if scan.is_reverse { other.cmp(one) } else { one.cmp(other) }
        };
        let mut rest = scan.clone();
        loop {
            let within = rest.end.as_ref().map(|end| table.map().partitions_in(&rest.start, end));
            let targets =
                successors.iter().filter(|id| within.as_ref().is_none_or(|within| within.contains(id)));
            let pages =
                try_join_all(targets.map(|&id| self.scan_partition(id, table.epoch(), &rest, context)))
                    .await?;

            let ends = pages.iter().filter(|page| page.more).filter_map(|page| page.entries.last());
            let known_upto = ends.map(|(key, _)| key.clone()).min_by(order);
            let mut entries: Vec<_> = pages.into_iter().flat_map(|page| page.entries).collect();
            entries.retain(|(key, _)| {
                table.map().has_held(partition, key)
                    && known_upto.as_ref().is_none_or(|upto| order(key, upto).is_le())
            });
            entries.sort_by(|(one, _), (other, _)| order(one, other));

            match known_upto {
                Some(upto) if entries.is_empty() && scan.is_reverse => rest.end = Some(upto),
                Some(upto) if entries.is_empty() => rest.start = upto.successor(),
                _ => {
                    let limit = scan.limit.max(1) as usize;
                    let more = known_upto.is_some() || entries.len() > limit;
                    entries.truncate(limit);
                    return Ok(RangePage { entries, more });
                }
            }
        }
    }

    /// The same for a page of history.
    pub(super) fn reroute_history<'a>(
        &'a self,
        partition: PartitionId,
        scan: &'a HistoryScan,
        context: &'a RequestContext,
    ) -> BoxFuture<'a, Result<HistoryPage, Error>> {
        Box::pin(async move {
            let table = self.map_without(partition, context).await?;
            let successors = table.map().successors(partition).unwrap_or_default();
            let pages =
                try_join_all(successors.into_iter().map(|id| self.history_page(id, scan, context))).await?;
            let mut page = HistoryPage::merge(pages, scan);
            page.versions.retain(|version| table.map().has_held(partition, &version.key));
            Ok(page)
        })
    }
}

//! Counts the round trips that other tasks and nodes make for a measured statement. The peer hub counts the statement's own calls.

use super::KvClient;
use trandb_cluster::PartitionId;
use trandb_runtime::telemetry::RoundTrips;

impl KvClient {
    /// Ends the measurement of a request that a partition's leader has answered after committing a log entry.
    pub(super) fn count_entry(
        &self,
        measured: Option<RoundTrips>,
        partition: PartitionId,
        takes_timestamp: bool,
    ) {
        let Some(measured) = measured else { return };
        let routes = self.context.routes.borrow().clone();
        let leader = routes.leader(partition);
        let voters = routes.voters(partition).filter(|voters| !voters.is_empty());

        let is_remote = leader != Some(self.context.node);
        let asks_oracle = takes_timestamp && leader != routes.leader(PartitionId::SYSTEM);
        let is_replicated = voters.unwrap_or(routes.table.replicas(partition)).len() > 1;
        measured.end(u32::from(is_remote) + u32::from(asks_oracle) + u32::from(is_replicated));
    }

    /// Ends the measurement of a wait for this node's oracle.
    pub(super) fn count_timestamp(&self, measured: Option<RoundTrips>) {
        if let Some(measured) = measured {
            measured.end(u32::from(self.context.leader(PartitionId::SYSTEM) != Some(self.context.node)));
        }
    }
}

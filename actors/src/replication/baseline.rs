//! Takes the snapshot of the whole cluster from which a backup or a standby starts.

use super::Replication;
use crate::kv::{history_is_gone, partitions_since};
use crate::status::StatusReader;
use crate::system::SystemClient;
use std::time::Duration;
use trandb_backend::RequestContext;
use trandb_cluster::jobs::JobCommand;
use trandb_cluster::replication::Baseline;
use trandb_cluster::{Error, Timestamp};

impl Replication<'_> {
    /// Creates a history hold, and returns a snapshot that it protects. The snapshot is at the start of a millisecond, so a time names it.
    pub(crate) async fn baseline(
        self,
        hold: String,
        lasts_ms: u64,
        context: &RequestContext,
    ) -> Result<Baseline, Error> {
        let held = SystemClient::of(self.kv)
            .change_jobs(JobCommand::Hold { name: hold, from: None, lasts_ms }, context)
            .await?;
        let (mut metadata, mut journal_next) = (held.metadata(), held.jobs.journal.next());
        let (at, state) = loop {
            let at = Timestamp::from_millis(self.kv.timestamp(context).await?.millis() + 1);
            while self.kv.timestamp(context).await? <= at {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }

            // The state after the timestamp has every keyspace with data in the snapshot, but may lack one that was dropped since.
            let state = SystemClient::of(self.kv).resolved_state(context).await?;
            // The snapshot needs a prefix of the journal, in which a transaction's changes of users can follow later changes of keyspaces.
            if state
                .jobs
                .journal
                .since(journal_next)
                .into_iter()
                .flatten()
                .is_sorted_by_key(|entry| entry.at > at)
            {
                break (at, state);
            }
        };
        let entries = state.jobs.journal.since(journal_next).ok_or_else(history_is_gone)?;
        for entry in entries.take_while(|entry| entry.at <= at) {
            metadata.apply(&entry.change).map_err(Error::internal)?;
            journal_next += 1;
        }

        let loads = StatusReader::of(self.kv)
            .cluster_view()
            .partitions
            .into_iter()
            .filter_map(|partition| partition.load);
        Ok(Baseline {
            cluster: state.cluster_id.unwrap_or_default(),
            at,
            origin: state.current_origin(),
            metadata,
            journal_next,
            partitions: partitions_since(&state, journal_next)?,
            bytes: loads.map(|load| load.bytes).sum(),
        })
    }
}

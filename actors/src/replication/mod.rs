//! The primary's side of a standby, and the position that a standby stores. `jobs/standby/` has the other side.

mod baseline;
mod switchover;

use crate::feeds::{ChangeFeeds, FEED_PAGE_BYTES, POLL};
use crate::kv::{handles, partitions_since};
use crate::system::SystemClient;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::access::AccessCommand;
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::history::HistoryScan;
use trandb_cluster::jobs::{HOLD_MS_DEFAULT, JobCommand, standby_keyspace};
use trandb_cluster::metadata::MetadataChange;
use trandb_cluster::replication::{ReplicationRequest, ReplicationResponse};
use trandb_cluster::timeline::Origin;
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{ClusterId, Error, Timestamp, wire};

/// How long a request waits for a change. An idle standby advances at this interval.
const WAIT: Duration = Duration::from_millis(250);

/// The time between two polls for each partition that they scan, so that an idle standby costs the same in a cluster of any size.
const POLL_PER_PARTITION: Duration = Duration::from_micros(250);

/// The key of the [`StandbyPosition`] in the standby's hidden keyspace.
pub(crate) const STANDBY_POSITION: &[u8] = b"position";

/// Refuses a standby below the cluster version that `subject` needs, which could misread the data.
fn check_standby_version(version: u32, needed: ClusterVersion, subject: &str) -> Result<(), Error> {
    if version < needed.number() {
        return Err(Error::with_remedy(format!(
            "{subject} needs cluster version {needed}, so the standby waits: upgrade it, and run `trandb cluster upgrade finalize` there"
        )));
    }
    Ok(())
}

/// Whether a journal entry was committed together with rows, at the same timestamp.
fn is_of_transaction(change: &MetadataChange) -> bool {
    matches!(change, MetadataChange::Access(_, AccessCommand::All(_)))
}

/// A standby writes this in each transaction that applies changes.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StandbyPosition {
    /// The standby has applied the primary's transactions up to this timestamp.
    pub(crate) applied: Timestamp,
    /// The origin of that timestamp, if the primary has timelines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) origin: Option<Origin>,
    /// The standby has been promoted, and applies no more changes.
    pub(crate) is_promoted: bool,
    /// The journal entry with the last transaction's changes of roles, and its number. A promotion applies it if it is still due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) roles: Option<(u64, Box<MetadataChange>)>,
}

trandb_cluster::messages!(StandbyPosition);

pub(crate) fn hold_name(standby: ClusterId) -> String {
    format!("standby {standby}")
}

handles! {
    /// Serves the requests of standbys.
    Replication;
}

impl Replication<'_> {
    /// None unless this cluster is a standby that has completed its initial copy.
    pub(crate) async fn standby_position(
        self,
        context: &RequestContext,
    ) -> Result<Option<StandbyPosition>, Error> {
        let keyspace = standby_keyspace(self.context.system().standby_id());
        let stored = self.kv.value_at((&keyspace, STANDBY_POSITION), None, context).await?;
        stored.map(|stored| wire::decode(&stored.value)).transpose()
    }

    pub(crate) async fn replication(
        self,
        request: ReplicationRequest,
        context: &RequestContext,
    ) -> Result<ReplicationResponse, Error> {
        match request {
            ReplicationRequest::Begin(standby) if Some(standby) == self.kv.cluster_id() => {
                Err(Error::invalid("a cluster cannot be its own standby"))
            }
            ReplicationRequest::Begin(standby) => {
                let baseline = self.baseline(hold_name(standby), HOLD_MS_DEFAULT, context).await?;
                Ok(ReplicationResponse::Baseline(Box::new(baseline)))
            }
            ReplicationRequest::Copy { at, .. } if at > self.kv.timestamp(context).await? => {
                Err(Error::invalid(format!("{at} is in the future")))
            }
            ReplicationRequest::Copy { partition, at, start, version } => {
                check_standby_version(version, ClusterVersion::PREVIOUS, "following this primary")?;
                let page = self.kv.partition_page(partition, start, (None, at), context).await?;
                Ok(ReplicationResponse::Copy(page))
            }
            ReplicationRequest::Changes { primary, .. } if Some(primary) != self.kv.cluster_id() => {
                Err(Error::other_cluster(Some(primary)))
            }
            ReplicationRequest::Changes { from, origin, journal_next, version, .. } => {
                SystemClient::of(self.kv).check_standby_position(from.at, origin, context).await?;
                check_standby_version(version, ClusterVersion::PREVIOUS, "following this primary")?;
                let response = self.next_changes(from, journal_next, context).await?;
                if let ReplicationResponse::Metadata(change)
                | ReplicationResponse::Changes { roles: Some(change), .. } = &response
                    && is_of_transaction(change)
                {
                    check_standby_version(version, ClusterVersion::V13, "a change of roles through SQL")?;
                }
                Ok(if origin.is_some() {
                    ReplicationResponse::Verified(Box::new(response))
                } else {
                    response
                })
            }
            ReplicationRequest::Switchover(request) => {
                Box::pin(self.switchover(*request, context)).await.map(ReplicationResponse::Switchover)
            }
            ReplicationRequest::Hold(standby, from) => {
                let name = hold_name(standby);
                let command = match from {
                    Some(_) => JobCommand::Hold { name, from, lasts_ms: HOLD_MS_DEFAULT },
                    None => JobCommand::Release(Some(name)),
                };
                SystemClient::of(self.kv)
                    .change_jobs(command, context)
                    .await
                    .map(|_| ReplicationResponse::Done)
            }
        }
    }

    /// Data and metadata are returned in the order of their timestamps. A transaction's rows precede its changes of roles.
    async fn next_changes(
        self,
        mut from: FeedPosition,
        journal_next: u64,
        context: &RequestContext,
    ) -> Result<ReplicationResponse, Error> {
        let until = Instant::now() + WAIT;
        loop {
            let now = self.kv.timestamp(context).await?;
            let state = SystemClient::of(self.kv).resolved_state(context).await?;
            let partitions = partitions_since(&state, journal_next)?;
            let entry = state.jobs.journal.since(journal_next).and_then(|mut entries| entries.next());
            let before_entry = entry.map_or(Timestamp::MAX, |entry| {
                Timestamp(entry.at.0.saturating_sub(u64::from(!is_of_transaction(&entry.change))))
            });
            if let Some(entry) = entry.filter(|_| from.key.is_none() && before_entry <= from.at) {
                return Ok(ReplicationResponse::Metadata(Box::new(entry.change.clone())));
            }
            if from.at >= now {
                return Err(Error::invalid(format!("{} is in the future", from.at)));
            }

            let upto = now.min(before_entry);
            let pause = (POLL_PER_PARTITION * partitions.len() as u32).clamp(POLL, WAIT);
            let (versions, position) = ChangeFeeds::of(self.kv)
                .scan_changes(HistoryScan::all_data(), partitions, &from, (upto, FEED_PAGE_BYTES), context)
                .await?;
            // A keyspace that was purged during the read would be missing from it.
            partitions_since(&*SystemClient::of(self.kv).current_state(context).await?, journal_next)?;
            if !versions.is_empty() || entry.is_some() || Instant::now() >= until {
                let origin = state.timelines.origin(position.at);
                let is_reached = position.key.is_none() && before_entry <= position.at;
                let roles = entry.filter(|entry| is_reached && is_of_transaction(&entry.change));
                return Ok(ReplicationResponse::Changes {
                    roles: roles.map(|entry| Box::new(entry.change.clone())),
                    versions,
                    position,
                    origin,
                    now,
                    node: self.context.node,
                });
            }
            from = position;
            tokio::time::sleep(pause).await;
        }
    }
}

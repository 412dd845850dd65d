//! A standby: copies a snapshot of its primary, and then applies the primary's changes in commit order.
//!
//! Each page of changes is applied in one local transaction, which also reads and advances the standby's position. So readers always see a
//! prefix of the primary's commit order, and a page is never applied twice, whichever node runs the job.

mod catalog_version;
mod copy;
mod follow;
mod promote;
mod stop;
mod switchover;

use super::run::{Run, request};
use super::transaction::{Transaction, put};
use crate::replication::{STANDBY_POSITION, StandbyPosition};
use crate::system::SystemClient;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use trandb_client::Client;
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::jobs::{Following, Primary, standby_keyspace};
use trandb_cluster::replication::{ReplicationRequest, ReplicationResponse};
use trandb_cluster::timeline::{Foreign, Origin};
use trandb_cluster::txn::TxnWrite;
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::{ClusterId, Error, NodeId, wire};

/// How long the primary may take to answer before it counts as unreachable, at the start and at a promotion.
const REACH_MAX: Duration = Duration::from_secs(3);

/// The pause after a failure.
const RETRY: Duration = Duration::from_millis(250);

/// Runs until the standby is promoted. After the initial copy no failure ends it, because the cluster would become writable.
pub(super) async fn replicate(run: &Run, primary: &Primary) -> Result<String, Error> {
    let cluster = run.context.system().standby_id();
    let client = Mutex::new(run.context.primary_client(primary)?);
    let standby = Standby { run, primary, client, cluster, keyspace: standby_keyspace(cluster) };
    // A cluster that became a standby below version 12 may still hold its slots.
    for command in run.context.system().jobs.slot_invalidations() {
        run.command(command).await?;
    }
    if !run.job()?.is_published {
        Box::pin(standby.copy()).await?;
    }
    Box::pin(standby.serve(primary)).await
}

struct Standby<'a> {
    run: &'a Run,
    primary: &'a Primary,
    client: Mutex<Client>,
    /// The ID by which the primary knows this standby. A recovery from a minority does not change it.
    cluster: ClusterId,
    /// The hidden keyspace with the position.
    keyspace: String,
}

impl Standby<'_> {
    fn client(&self) -> Client {
        self.client.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the client. It never signs in again on an open connection, and never leaves the first cluster that it has reached.
    fn reconnect(&self) {
        if let Ok(client) = self.run.context.primary_client(self.primary) {
            *self.client.lock().unwrap_or_else(PoisonError::into_inner) = client;
        }
    }

    async fn call_primary(
        &self,
        asked: ReplicationRequest,
        node: Option<NodeId>,
    ) -> Result<ReplicationResponse, Error> {
        let has_origin = matches!(asked, ReplicationRequest::Changes { origin: Some(_), .. });
        let response = match self.client().replicate(asked, node).await.map_err(Error::at_primary)? {
            ReplicationResponse::Verified(response) => *response,
            // The primary has not checked the origin, so it has no timelines.
            _ if has_origin => {
                return Err(Error::foreign_position(Foreign::OtherHistory));
            }
            response => response,
        };
        if let ReplicationResponse::Changes { now, .. } = response {
            SystemClient::of(&self.run.kv).avoid_tags_of(now, &request()).await?;
        }
        Ok(response)
    }

    async fn reach(&self) -> Result<(), Error> {
        self.client().with_timeout(REACH_MAX).ping().await.map_err(Error::at_primary)
    }

    fn version(&self) -> ClusterVersion {
        self.run.context.cluster_version()
    }

    fn changes(
        &self,
        following: &Following,
        from: FeedPosition,
        origin: Option<Origin>,
    ) -> ReplicationRequest {
        let Following { primary, journal_next, .. } = *following;
        ReplicationRequest::Changes { primary, from, origin, journal_next, version: self.version().number() }
    }

    fn following(&self) -> Result<Following, Error> {
        self.run.job()?.following.ok_or_else(|| Error::condition_failed("the job has ended"))
    }

    /// The position is zero if a recovery from a minority has lost its partition.
    async fn position(&self, transaction: &Transaction) -> Result<StandbyPosition, Error> {
        let stored = transaction.get(&self.keyspace, STANDBY_POSITION).await?;
        stored.map_or(Ok(StandbyPosition::default()), |stored| wire::decode(&stored))
    }

    fn put_position(&self, position: StandbyPosition) -> TxnWrite {
        put(&self.keyspace, STANDBY_POSITION.into(), Some(wire::encode(&position).into()), None)
    }
}

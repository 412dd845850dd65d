//! Requests timestamps from the oracle.

use super::KvClient;
use crate::mailboxes::OracleMessage;
use tokio::sync::oneshot;
use trandb_backend::RequestContext;
use trandb_cluster::{Error, Timestamp};
use trandb_runtime::telemetry::RoundTrips;

impl KvClient {
    /// A timestamp above every version that was acknowledged before this call.
    pub(crate) async fn timestamp(&self, context: &RequestContext) -> Result<Timestamp, Error> {
        self.timestamps(1, context).await
    }

    /// The same, if this node has the oracle and need not wait.
    pub(crate) fn timestamp_now(&self) -> Option<Timestamp> {
        self.context.timestamps_now(1).inspect(|now| self.context.time.note_granted(*now))
    }

    /// Reserves `count` consecutive timestamps, each like that of [`Self::timestamp`], and returns the first.
    pub(crate) async fn timestamps(&self, count: u64, context: &RequestContext) -> Result<Timestamp, Error> {
        let first = match self.context.timestamps_now(count) {
            Some(first) => first,
            None => self.wait_for_timestamps(count, context).await?,
        };
        self.context.time.note_granted(first);
        Ok(first)
    }

    async fn wait_for_timestamps(&self, count: u64, context: &RequestContext) -> Result<Timestamp, Error> {
        let (sender, receiver) = oneshot::channel();
        self.context.actors.oracle(OracleMessage::want(
            count,
            Box::new(move |grant| {
                // The caller has stopped waiting.
                let _ = sender.send(grant);
            }),
        ))?;
        let measured = RoundTrips::begin();
        let grant = tokio::time::timeout_at(context.deadline, receiver).await;
        self.count_timestamp(measured);
        match grant {
            Ok(Ok(grant)) => grant,
            Ok(Err(_)) => Err(Error::unavailable("the node's oracle has stopped")),
            Err(_) => Err(Error::unavailable("no timestamp within the deadline")),
        }
    }
}

//! Ends replication, after which the cluster accepts writes.

use super::{RETRY, Standby};
use crate::database::StandbyPosition;
use crate::jobs::run::{PATIENCE, PAUSE};
use crate::jobs::transaction::Transaction;
use tokio::time::{Instant, sleep};
use trandb_cluster::replication::ReplicationRequest;
use trandb_cluster::{Error, Timestamp};
use trandb_runtime::calendar::format_time;

/// Failures after which a promotion stops catching up.
const CATCH_UP_TRIES: u32 = 10;

impl Standby<'_> {
    pub(super) async fn promote(&self) -> Result<String, Error> {
        self.run.phase("applying the last changes", 0);
        let caught_up = self.catch_up().await;
        let applied = loop {
            match self.fence().await {
                Ok(applied) => break applied,
                Err(error) => tracing::debug!(%error, "the standby is not fenced yet"),
            }
            sleep(PAUSE).await;
        };

        let result = format!(
            "promoted with the primary's transactions up to {} (cursor {applied})",
            format_time(applied)
        );
        Ok(match caught_up {
            Ok(()) => {
                // Otherwise the hold expires.
                let _ = self.ask(ReplicationRequest::Hold(self.cluster, None), None).await;
                format!("{result}, which includes all that it had acknowledged")
            }
            Err(error) => format!("{result}; later ones are missing, if there are any ({})", error.message),
        })
    }

    /// Applies everything that the primary has acknowledged so far, if it can be reached.
    async fn catch_up(&self) -> Result<(), Error> {
        let (mut node, mut target, mut failures, until) = (None, None, 0, Instant::now() + PATIENCE);
        self.reach().await?;
        loop {
            match self.advance(&mut node).await {
                Ok((applied, now)) => {
                    target = target.or(now);
                    if target.is_some_and(|target| applied >= target) {
                        return Ok(());
                    }
                }
                Err(error) if failures == CATCH_UP_TRIES || Instant::now() > until => return Err(error),
                Err(_) => {
                    failures += 1;
                    sleep(RETRY).await;
                    self.reach().await?;
                }
            }
        }
    }

    /// Marks the position as final, which makes the transactions of earlier attempts fail.
    async fn fence(&self) -> Result<Timestamp, Error> {
        let transaction = Transaction::begin(&self.run.database).await?;
        let position = self.position(&transaction).await?;
        transaction.write(vec![self.put_position(StandbyPosition { is_promoted: true, ..position })]).await?;
        transaction.commit().await.map(|()| position.applied)
    }
}

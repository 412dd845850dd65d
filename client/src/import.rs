//! Sends the rows of `trandb import` as sorted batches.
//!
//! A batch has a lease in cluster time. If its outcome is unknown, the caller waits for the end of the lease, so that a delayed copy
//! cannot replace the values of later rows.

use crate::Error;
use crate::client::Client;
use crate::routing::Target;
use bytes::Bytes;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_protocol::extension::{Extension, Import};
use trandb_protocol::{ErrorCode, Timestamp, codec};

/// How long after it is sent a batch may still be applied.
const LEASE_MS: u64 = 3000;

/// How long the cluster may take to confirm that a lease has ended.
const SETTLE_MAX: Duration = Duration::from_secs(60);

/// Between two requests for the cluster's time.
const PAUSE: Duration = Duration::from_millis(250);

impl Client {
    /// Puts strictly ascending keys, and returns the number of existing values that were kept. For the command line; not a stable interface.
    ///
    /// # Errors
    /// After any error, some of the puts may be done. After `unknown` they may also be done later. `invalid` means that the cluster or the
    /// keyspace takes no sorted batches.
    #[doc(hidden)]
    pub async fn import(&self, puts: Vec<(Bytes, Bytes)>, keeps_existing: bool) -> Result<u32, Error> {
        let Some((first, _)) = puts.first() else { return Ok(0) };
        let target = self.dispatch.routes().locate(self.keyspace.as_deref(), first)?;
        let before = self.import_clock().await?.plus_millis(LEASE_MS);

        let import = Import { keyspace: self.keyspace.clone(), puts, keeps_existing, before };
        match self.frame_to(Extension::Import(import), target).await {
            Err(error) if matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal) => {
                let has_ended = self.wait_past(before).await;
                Err(if has_ended { Error::unavailable(error.message) } else { Error::unknown(error.message) })
            }
            response => Ok(codec::decode(&response?)?),
        }
    }

    async fn import_clock(&self) -> Result<Timestamp, Error> {
        Ok(Timestamp(codec::decode(&self.frame_to(Extension::ImportClock, Target::Any).await?)?))
    }

    /// False if the cluster has issued no later timestamp within [`SETTLE_MAX`].
    async fn wait_past(&self, end: Timestamp) -> bool {
        let until = Instant::now() + SETTLE_MAX;
        while Instant::now() < until {
            if self.import_clock().await.is_ok_and(|now| now > end) {
                return true;
            }
            sleep(PAUSE).await;
        }
        false
    }
}

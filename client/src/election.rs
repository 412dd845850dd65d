//! Leader election: a lock whose holder publishes a value.

use crate::Error;
use crate::client::Client;
use crate::lock::{Lock, parse, poll};
use bytes::Bytes;
use std::time::Duration;

/// An election on one key, from [`Client::election`].
///
/// ```no_run
/// # async fn schedule_jobs(_token: u64) {}
/// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::Error> {
/// let election = client.election("leaders/scheduler");
/// let leadership = election.campaign("host-1", std::time::Duration::from_secs(10)).await?;
/// tokio::select! {
///     () = schedule_jobs(leadership.token()) => leadership.release().await?,
///     () = leadership.lost() => eprintln!("no longer the leader"),
/// }
/// # Ok(()) }
/// ```
#[derive(Debug, Clone)]
pub struct Election {
    client: Client,
    key: Bytes,
}

/// The leader of an [`Election`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Leader {
    /// The value that it campaigned with.
    pub value: Bytes,
    /// Its fencing token.
    pub token: u64,
}

impl Client {
    /// Returns the election on a key.
    pub fn election(&self, key: impl AsRef<[u8]>) -> Election {
        Election { client: self.clone(), key: Bytes::copy_from_slice(key.as_ref()) }
    }
}

impl Election {
    /// Waits until it is elected, for as long as others lead or the cluster is unavailable. Releasing or dropping the result resigns.
    ///
    /// # Errors
    /// Those of [`Client::try_lock`] that a retry cannot fix.
    pub async fn campaign(&self, value: impl AsRef<[u8]>, ttl: Duration) -> Result<Lock, Error> {
        let value = value.as_ref();
        poll(None, || self.client.acquire(&self.key, value, ttl)).await
    }

    /// Returns the current leader.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn leader(&self) -> Result<Option<Leader>, Error> {
        let found = self.client.get(&self.key).await?;
        found.map(|found| parse(&found.value).map(|(token, value)| Leader { value, token })).transpose()
    }

    /// Waits until the leader differs from `known`, also through an outage, and returns it. A term under 100 ms may be missed.
    ///
    /// # Errors
    /// Those of [`Client::get`] that a retry cannot fix.
    pub async fn changed(&self, known: Option<&Leader>) -> Result<Option<Leader>, Error> {
        let differing =
            || async move { Ok(Some(self.leader().await?).filter(|leader| leader.as_ref() != known)) };
        poll(None, differing).await
    }
}

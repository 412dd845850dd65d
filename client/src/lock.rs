//! Distributed locks: a key with a TTL that its holder renews. The value is the fencing token, a space, and the holder's payload.

use crate::Error;
use crate::client::Client;
use crate::txn::Txn;
use bytes::Bytes;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};
use trandb_protocol::ErrorCode;

/// A holder gives up this long before the TTL ends. A key may expire early by half a second plus the nodes' clock skew.
const EXPIRY_MARGIN: Duration = Duration::from_secs(1);

const TTL_MIN: Duration = Duration::from_secs(2);

/// How often a waiter reads the key.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A held lock, from [`Client::lock`]. A background task renews it, and releases it when it is dropped.
///
/// A holder that is paused or partitioned loses the lock, perhaps before it notices. Protect writes with [`check`](Self::check), or send
/// the [`token`](Self::token) to a resource that rejects tokens below the highest it has seen.
#[derive(Debug)]
#[must_use = "dropping the lock releases it"]
pub struct Lock {
    claim: Claim,
    lost: CancellationToken,
    release: DropGuard,
    task: JoinHandle<Result<(), Error>>,
}

#[derive(Debug, Clone)]
struct Claim {
    client: Client,
    key: Bytes,
    token: u64,
    ttl: Duration,
}

/// Splits a lock's value into the token and the payload.
pub(crate) fn parse(value: &Bytes) -> Result<(u64, Bytes), Error> {
    let space = value.iter().position(|byte| *byte == b' ');
    let parsed =
        space.and_then(|at| Some((str::from_utf8(&value[..at]).ok()?.parse().ok()?, value.slice(at + 1..))));
    parsed.ok_or_else(|| Error::invalid("the key has a value that is not a lock"))
}

/// Repeats an attempt until it has a result, through any outage. At the deadline, it returns the last attempt's error, if there is one.
///
/// An acquisition with an unknown outcome is repeated too: if it has taken the key, that expires with its TTL.
pub(crate) async fn poll<T, F>(deadline: Option<Instant>, attempt: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<Option<T>, Error>>,
{
    loop {
        let error = match attempt().await {
            Ok(Some(result)) => return Ok(result),
            Ok(None) => Error::unavailable("the lock was not released within the timeout"),
            Err(error) if error.is_retryable() || error.code == ErrorCode::Unknown => error,
            Err(error) => return Err(error),
        };
        if deadline.is_some_and(|deadline| Instant::now() + POLL_INTERVAL >= deadline) {
            return Err(error);
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl Client {
    /// Waits until it holds the lock on a key. Waiters are not served in order. If the holder fails, the lock expires after `ttl`.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::Error> {
    /// let lock = client.lock("locks/report", std::time::Duration::from_secs(10)).await?;
    /// let txn = client.begin().await?;
    /// lock.check(&txn).await?;
    /// txn.put("report", "done").await?;
    /// txn.commit().await?;
    /// lock.release().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// `unavailable` if it is still held at the client's timeout; otherwise as [`try_lock`](Self::try_lock).
    pub async fn lock(&self, key: impl AsRef<[u8]>, ttl: Duration) -> Result<Lock, Error> {
        let key = key.as_ref();
        poll(Some(Instant::now() + self.timeout), || self.acquire(key, &[], ttl)).await
    }

    /// Takes the lock on a key, or returns `None` if it is held.
    ///
    /// # Errors
    /// `invalid` for a TTL under two seconds, or a key with another kind of value; otherwise as [`transact`](Self::transact).
    pub async fn try_lock(&self, key: impl AsRef<[u8]>, ttl: Duration) -> Result<Option<Lock>, Error> {
        self.acquire(key.as_ref(), &[], ttl).await
    }

    pub(crate) async fn acquire(
        &self,
        key: &[u8],
        payload: &[u8],
        ttl: Duration,
    ) -> Result<Option<Lock>, Error> {
        if ttl < TTL_MIN {
            return Err(Error::invalid(format!("the TTL of a lock must be at least {TTL_MIN:?}")));
        }
        if let Some(held) = self.get(key).await? {
            return parse(&held.value).map(|_| None);
        }

        let acquire = |txn: Txn| async move {
            if txn.get(key).await?.is_some() {
                return Ok(None);
            }
            // This commits only if no holder has committed since the snapshot, so the snapshots of successive holders increase.
            let token = txn.read_at().0;
            txn.put_for(key, [format!("{token} ").as_bytes(), payload].concat(), ttl).await?;
            Ok(Some((token, Instant::now())))
        };
        let Some((token, written)) = self.transact(acquire).await? else { return Ok(None) };
        if written.elapsed() >= ttl - EXPIRY_MARGIN {
            return Err(Error::unavailable("the lock was confirmed too late to be used"));
        }

        let claim = Claim { client: self.clone(), key: Bytes::copy_from_slice(key), token, ttl };
        let (lost, release) = (CancellationToken::new(), CancellationToken::new());
        let task = tokio::spawn(claim.clone().hold(written, lost.clone().drop_guard(), release.clone()));
        Ok(Some(Lock { claim, lost, release: release.drop_guard(), task }))
    }
}

impl Lock {
    /// The fencing token, which is greater than that of every earlier holder.
    pub fn token(&self) -> u64 {
        self.claim.token
    }

    /// Completes when the lock could not be renewed in time, a second before it expires, or when its key was deleted.
    pub async fn lost(&self) {
        self.lost.cancelled().await;
    }

    /// Makes a transaction's writes commit only if no other holder has taken the lock. A concurrent renewal causes a conflict.
    ///
    /// Below serializable, this locks the key until the transaction ends, so the holder's checked transactions run one at a time.
    ///
    /// # Errors
    /// `condition_failed` if the lock is lost; otherwise as [`Txn::get_for_update`].
    pub async fn check(&self, txn: &Txn) -> Result<(), Error> {
        self.claim.read(txn).await.map(drop)
    }

    /// Releases the lock.
    ///
    /// # Errors
    /// `condition_failed` if it was lost before. After another error, it expires with its TTL.
    pub async fn release(self) -> Result<(), Error> {
        drop(self.release);
        self.task.await.map_err(|error| Error::internal(error.to_string()))?
    }
}

impl Claim {
    /// Returns the key's value if it is still this claim's.
    async fn read(&self, txn: &Txn) -> Result<Bytes, Error> {
        let keyspace = self.client.keyspace.as_deref().unwrap_or(trandb_protocol::keyspace::DEFAULT_KEYSPACE);
        let value = txn.with_keyspace(keyspace).get_validated(&self.key).await?.map(|found| found.value);
        value
            .filter(|value| parse(value).is_ok_and(|(token, _)| token == self.token))
            .ok_or_else(|| Error::condition_failed("the lock was lost"))
    }

    async fn hold(self, written: Instant, lost: DropGuard, release: CancellationToken) -> Result<(), Error> {
        release.run_until_cancelled(self.renew_until_lost(written)).await;
        drop(lost);
        release.cancelled().await;

        let claim = &self;
        self.client
            .transact(|txn| async move {
                claim.read(&txn).await?;
                txn.delete(&claim.key).await
            })
            .await
    }

    /// `written` precedes the commit from which the TTL counts.
    async fn renew_until_lost(&self, mut written: Instant) {
        let renew = |txn: Txn| async move {
            txn.put_for(&self.key, self.read(&txn).await?, self.ttl).await?;
            Ok(Instant::now())
        };
        loop {
            sleep_until(written + self.ttl / 4).await;
            match timeout_at(written + self.ttl - EXPIRY_MARGIN, self.client.transact(renew)).await {
                Ok(Ok(at)) => written = at,
                Ok(Err(error)) if error.code != ErrorCode::ConditionFailed => sleep(POLL_INTERVAL).await,
                _ => return,
            }
        }
    }
}

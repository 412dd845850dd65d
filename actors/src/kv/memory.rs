//! Keeps the results of reads within the memory limit.
//!
//! The size of a result is known only once it has been read. A large one is kept if there is enough free memory to encode it. Otherwise it
//! is discarded, and the read is repeated with a reservation, until its deadline or until nothing is left that could free memory.

use super::{KvClient, RETRY};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::{MemoryReservation, RequestContext};
use trandb_cluster::limits::VALUE_BYTES_MAX;
use trandb_cluster::wire::{KeyResult, RangePage};
use trandb_cluster::{EncodedKey, Error};

/// Smaller results are bounded by the number of requests, so they are returned even at the limit.
const UNCHECKED_BYTES: usize = 16 << 10;

/// The copies that encoding makes of a value, for example as Base64 in JSON.
const ENCODED_COPIES: u64 = 3;

/// The reservation for the first repetition of a read. It doubles with each further one, up to a quarter of the limit.
const RETRY_BYTES: u64 = 4 << 20;

/// A read stops waiting once no memory has been freed for this long. Its own statement may hold all of it.
const STALL: Duration = Duration::from_secs(1);
/// A put stops waiting for memory this long before its deadline, so that it has the time to commit.
pub(crate) const MEMORY_MARGIN: Duration = Duration::from_millis(500);
/// The time reserved for a large read or write after its waits, capped at half of its remaining time.
const LARGE_MARGIN: Duration = Duration::from_secs(2);

pub(super) fn value_bytes(result: &Result<KeyResult, Error>) -> usize {
    if let Ok(KeyResult::Value(Some(found))) = result { found.value.len() } else { 0 }
}

/// When a large read or write stops waiting for its turn or for memory. If it began later, its response might miss the deadline.
pub(super) fn last_start(deadline: Instant) -> Instant {
    deadline - LARGE_MARGIN.min(deadline.saturating_duration_since(Instant::now()) / 2)
}

impl KvClient {
    /// Checks for enough free memory to encode a result of this size. A result larger than any response is encoded one value at a time.
    #[inline]
    pub(crate) fn check_headroom(&self, bytes: usize) -> Result<(), Error> {
        if bytes <= UNCHECKED_BYTES {
            return Ok(());
        }
        self.context
            .budgets
            .headroom
            .take(bytes.min(VALUE_BYTES_MAX) as u64 * ENCODED_COPIES, self.context.time.now())
    }

    /// Applies that check to the page of a partition.
    pub(super) fn with_headroom(&self, page: RangePage) -> Result<RangePage, Error> {
        let bytes = page.entries.iter().map(|(key, found)| key.as_bytes().len() + found.value.len()).sum();
        self.check_headroom(bytes).map(|()| page)
    }

    /// Runs an attempt. If `may_repeat`, runs it again while it fails for lack of memory, here or at a partition's leader.
    pub(super) async fn read_within_memory<T, F: Future<Output = Result<T, Error>>>(
        &self,
        may_repeat: bool,
        context: &RequestContext,
        attempt: impl Fn() -> F,
    ) -> Result<T, Error> {
        let (mut reservation, mut bytes, mut wait) = (MemoryReservation::default(), RETRY_BYTES, None);
        loop {
            let error = match attempt().await {
                Err(error) if error.out_of_memory && may_repeat => error,
                result => return result,
            };
            drop(reservation);
            let (since, until) = *wait.get_or_insert_with(|| (Instant::now(), last_start(context.deadline)));
            if Instant::now() + RETRY >= until {
                return Err(error);
            }
            reservation = Box::pin(self.reserve_for_retry(bytes, since, until)).await?;
            bytes = bytes
                .saturating_mul(2)
                .min(self.context.budgets.memory.limit().map_or(bytes, |limit| limit / 4));
        }
    }

    /// `since` is when the read first ran out of memory, and `until` when it gives up.
    async fn reserve_for_retry(
        &self,
        bytes: u64,
        since: Instant,
        until: Instant,
    ) -> Result<MemoryReservation, Error> {
        let (headroom, memory) = (&self.context.budgets.headroom, &self.context.budgets.memory);
        loop {
            sleep(RETRY).await;
            let error = match headroom.reserve(bytes, self.context.time.now()) {
                Err(error) if error.out_of_memory => error,
                result => return result,
            };
            if since.elapsed().min(memory.stalled_for()) >= STALL && !headroom.has_reservations() {
                return Err(error.suffixed("; no memory is being freed"));
            }
            if Instant::now() + RETRY >= until {
                return Err(error);
            }
        }
    }

    /// Checks that there is capacity for a put of this size, both on this node, which buffers it until the commit, and at its partition.
    /// The commit of a spilled transaction is expensive to repeat, so it waits for memory even if none is being freed.
    ///
    /// # Errors
    /// `overloaded` if either lacks memory; `unavailable` for lack of disk space.
    pub(crate) async fn admit(
        &self,
        key: &EncodedKey,
        bytes: usize,
        is_spilled: bool,
        request: &RequestContext,
    ) -> Result<(), Error> {
        let partition = self.partition_of(key);
        // Without a partition map nothing can commit, and the commit reports that error.
        let Some(partition) = partition else { return Ok(()) };
        let may_wait = || Instant::now() + MEMORY_MARGIN < request.deadline;
        loop {
            match self.context.admit(partition, Some(key.keyspace()), 1, key.as_bytes().len() + bytes) {
                Err(rejection)
                    if (rejection.is_transient || is_spilled && rejection.error.out_of_memory)
                        && may_wait() =>
                {
                    sleep(RETRY).await;
                }
                result => return result.map_err(|rejection| rejection.error),
            }
        }
    }
}

//! Keeps the results of reads within the memory limit.
//!
//! The size of a result is known only once it has been read. A large one is kept if there is enough free memory to encode it. Otherwise it
//! is discarded, and the read is repeated with a reservation, until its deadline or until nothing is left that could free memory.

use super::{Database, MEMORY_MARGIN, RETRY, RequestContext, last_start};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::rules::txn_is_write;
use trandb_backend::{MemoryReservation, wait_for_memory};
use trandb_cluster::Error;
use trandb_cluster::limits::VALUE_BYTES_MAX;
use trandb_cluster::txn::{TxnRequest, TxnResponse};
use trandb_cluster::wire::{KeyResult, RangePage};

/// Smaller results are bounded by the number of requests, so they are returned even at the limit.
const UNCHECKED_BYTES: usize = 16 << 10;

/// The copies that encoding makes of a value, for example as Base64 in JSON.
const ENCODED_COPIES: u64 = 3;

/// Each operation of a batch counts as a result of this size.
const OP_BYTES: usize = 256;

/// The reservation for the first repetition of a read. It doubles with each further one, up to a quarter of the limit.
const RETRY_BYTES: u64 = 4 << 20;

/// A read stops waiting once no memory has been freed for this long. Its own statement may hold all of it.
const STALL: Duration = Duration::from_secs(1);

pub(super) fn value_bytes(result: &Result<KeyResult, Error>) -> usize {
    if let Ok(KeyResult::Value(Some(found))) = result { found.value.len() } else { 0 }
}

impl Database {
    /// Checks for enough free memory to encode a result of this size. A result larger than any response is encoded one value at a time.
    #[inline]
    pub(super) fn check_headroom(&self, bytes: usize) -> Result<(), Error> {
        if bytes <= UNCHECKED_BYTES {
            return Ok(());
        }
        self.context.headroom.take(bytes.min(VALUE_BYTES_MAX) as u64 * ENCODED_COPIES, self.context.now())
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
            bytes = bytes.saturating_mul(2).min(self.context.memory.limit().map_or(bytes, |limit| limit / 4));
        }
    }

    /// `since` is when the read first ran out of memory, and `until` when it gives up.
    async fn reserve_for_retry(
        &self,
        bytes: u64,
        since: Instant,
        until: Instant,
    ) -> Result<MemoryReservation, Error> {
        let (headroom, memory) = (&self.context.headroom, &self.context.memory);
        loop {
            sleep(RETRY).await;
            let error = match headroom.reserve(bytes, self.context.now()) {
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

    /// Runs a client's transaction request. Waits for free memory for its operations beforehand, and for its response afterwards.
    pub(super) async fn txn_within_memory(
        &self,
        request: TxnRequest,
        context: &RequestContext,
    ) -> Result<TxnResponse, Error> {
        let wait_for_headroom = |bytes: usize| {
            wait_for_memory(context.deadline - MEMORY_MARGIN, move || self.check_headroom(bytes))
        };
        if let TxnRequest::Batch(batch) = &request {
            wait_for_headroom(batch.ops.len() * OP_BYTES).await?;
        }
        let is_write = txn_is_write(&request);
        let response = self.txn_allowed(request, context).await?;
        match wait_for_headroom(response.weight()).await {
            // The response to a write is the only evidence of its outcome.
            Err(error) if !is_write => Err(error),
            _ => Ok(response),
        }
    }
}

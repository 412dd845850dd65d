//! Bounds the memory of messages that are being received, processed or sent.
//!
//! Each connection has an allowance, and borrows from the listener's pool beyond it. A client that stalls can empty the pool, but not
//! another connection's allowance. Nothing waits for memory, because unread streams would block their connection's flow control.

use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use trandb_cluster::Error;

/// Enough for two values of the maximum size.
const ALLOWANCE_BYTES: usize = 9 << 20;

/// The budget of one connection.
pub(super) struct Budget([Arc<Semaphore>; 2]);

/// Bytes from the allowance and from the pool, which return when this is dropped.
#[derive(Default)]
pub(super) struct Reservation(Mutex<[Option<OwnedSemaphorePermit>; 2]>);

impl Budget {
    pub(super) fn new(pool: Arc<Semaphore>) -> Self {
        Self([Arc::new(Semaphore::new(ALLOWANCE_BYTES)), pool])
    }

    /// Adds to a reservation, or fails with `overloaded`.
    pub(super) fn reserve(&self, bytes: usize, reservation: &Reservation) -> Result<(), Error> {
        let mut permits = reservation.0.lock().unwrap_or_else(PoisonError::into_inner);
        for (source, held) in self.0.iter().zip(&mut *permits) {
            let Ok(permit) = source.clone().try_acquire_many_owned(bytes.try_into().unwrap_or(u32::MAX))
            else {
                continue;
            };
            match held {
                Some(held) => held.merge(permit),
                None => *held = Some(permit),
            }
            return Ok(());
        }
        Err(Error::overloaded("too many bytes of requests and unread responses are in flight"))
    }
}

impl Reservation {
    /// Moves the bytes to a new reservation.
    pub(super) fn take(&self) -> Self {
        Self(Mutex::new(std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))))
    }
}

//! Cancel requests.

use super::Postgres;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError};

/// A connection's registration for cancel requests, which ends when it is dropped.
pub(super) struct Cancellable {
    postgres: Arc<Postgres>,
    number: i32,
    pub(super) secret: i32,
}

impl Drop for Cancellable {
    fn drop(&mut self) {
        self.postgres.running.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.number);
    }
}

impl Postgres {
    pub(super) fn register(self: &Arc<Self>, number: i32, is_cancelled: Arc<AtomicBool>) -> Cancellable {
        let secret = self.options.random.next_u64() as i32;
        self.running.lock().unwrap_or_else(PoisonError::into_inner).insert(number, (secret, is_cancelled));
        Cancellable { postgres: self.clone(), number, secret }
    }

    /// Cancels the statement of the connection with this key. The client is not told whether there is one.
    pub(super) async fn cancel(&self, number: i32, secret: i32) {
        let running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, is_cancelled)) = running.get(&number).filter(|(known, _)| *known == secret) {
            is_cancelled.store(true, Ordering::Relaxed);
        }
    }
}

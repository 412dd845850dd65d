//! Timeouts for idle transactions.
//!
//! A connected client may pause for up to its transaction's idle timeout. A disconnected client has probably died, and others may be
//! waiting for its locks. Its transaction is aborted unless another request arrives within [`DISCONNECT_GRACE`], on any connection and
//! node. IdleTimeout HTTP, where each request may use its own connection, only the idle timeout applies.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// The interval between checks for idle transactions.
pub(crate) const IDLE_TICK: Duration = Duration::from_millis(500);

/// How long a transaction outlives its client's connection. With [`IDLE_TICK`], that is under two seconds.
const DISCONNECT_GRACE: Duration = Duration::from_millis(1250);

/// The last activity of an open transaction, in milliseconds since the node started.
#[derive(Debug)]
pub(crate) struct Idle {
    timeout: Duration,
    used_ms: AtomicU64,
    /// The time of the client's disconnect plus one; zero while it is connected.
    disconnected_ms: AtomicU64,
    has_ended: AtomicBool,
    /// Notified when the client aborts the transaction, so that a running operation need not finish first.
    pub(crate) aborted: Notify,
}

/// The timeout that has expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IdleTimeout {
    /// No request arrived for this long.
    Idle(Duration),
    /// No request arrived for this long after the client disconnected.
    Disconnected(Duration),
}

impl Idle {
    pub(crate) fn new(timeout: Duration, now_ms: u64) -> Self {
        Self {
            timeout,
            used_ms: AtomicU64::new(now_ms),
            disconnected_ms: AtomicU64::new(0),
            has_ended: AtomicBool::new(false),
            aborted: Notify::new(),
        }
    }

    /// Records a request, which shows that a client is connected.
    pub(crate) fn begin_request(&self, now_ms: u64) {
        self.disconnected_ms.store(0, Ordering::Relaxed);
        self.used_ms.store(now_ms, Ordering::Relaxed);
    }

    /// Records the end of a request. The client may have disconnected in the meantime.
    pub(crate) fn touch(&self, now_ms: u64) {
        self.used_ms.store(now_ms, Ordering::Relaxed);
    }

    /// The transaction has ended, and its coordinator may have another one.
    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::Release);
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Acquire)
    }

    pub(crate) fn disconnect(&self, now_ms: u64) {
        self.disconnected_ms.store(now_ms + 1, Ordering::Relaxed);
    }

    pub(crate) fn expired(&self, now_ms: u64) -> Option<IdleTimeout> {
        let for_long =
            |since_ms: u64, limit: Duration| u128::from(now_ms.saturating_sub(since_ms)) >= limit.as_millis();
        let disconnected_ms = self.disconnected_ms.load(Ordering::Relaxed);
        if disconnected_ms > 0 && for_long(disconnected_ms - 1, DISCONNECT_GRACE) {
            return Some(IdleTimeout::Disconnected(DISCONNECT_GRACE));
        }
        for_long(self.used_ms.load(Ordering::Relaxed), self.timeout)
            .then_some(IdleTimeout::Idle(self.timeout))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disconnected_client_times_out_before_idle_client() {
        let idle = Idle::new(Duration::from_secs(30), 0);
        let grace = DISCONNECT_GRACE.as_millis() as u64;
        assert_eq!(idle.expired(29_999), None);
        assert_eq!(idle.expired(30_000), Some(IdleTimeout::Idle(Duration::from_secs(30))));
        idle.disconnect(0);
        assert_eq!(idle.expired(grace - 1), None);
        assert_eq!(idle.expired(grace), Some(IdleTimeout::Disconnected(DISCONNECT_GRACE)));
        idle.begin_request(grace);
        assert_eq!(idle.expired(grace + 29_999), None, "it came back");
        idle.disconnect(grace);
        idle.touch(2 * grace);
        assert_eq!(
            idle.expired(2 * grace),
            Some(IdleTimeout::Disconnected(DISCONNECT_GRACE)),
            "it is still disconnected"
        );
    }
}

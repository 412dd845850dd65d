//! Open transactions of which nothing is heard: how long they may stay so.
//!
//! A client that lives may think for as long as its transaction's idle timeout. One whose connection ended has
//! probably died, and the keys that it has locked are waited for: unless it asks for more within [`LEFT`], from whatever
//! connection and node, the transaction is aborted. Over HTTP, where each request may come on a connection of its own, only
//! the idle timeout tells.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// How often idle transactions are looked for.
pub(crate) const IDLE_TICK: Duration = Duration::from_millis(500);

/// How long a transaction outlives its client's connection. With [`IDLE_TICK`], that is under two seconds.
const LEFT: Duration = Duration::from_millis(1250);

/// Since when nothing was heard of an open transaction, in milliseconds since the node started.
#[derive(Debug)]
pub(crate) struct Idle {
    timeout: Duration,
    used_ms: AtomicU64,
    /// One more than when its client went; zero while it is there.
    left_ms: AtomicU64,
    has_ended: AtomicBool,
    /// Notified when the client aborts the transaction, so that a running operation need not finish first.
    pub(crate) aborted: Notify,
}

/// Why it has been long enough.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Over {
    /// Nothing was asked for so long.
    Idle(Duration),
    /// Nor since its client's connection ended.
    Left(Duration),
}

impl Idle {
    pub(crate) fn new(timeout: Duration, now_ms: u64) -> Self {
        Self {
            timeout,
            used_ms: AtomicU64::new(now_ms),
            left_ms: AtomicU64::new(0),
            has_ended: AtomicBool::new(false),
            aborted: Notify::new(),
        }
    }

    /// Something is asked of it: there is a client.
    pub(crate) fn asked(&self, now_ms: u64) {
        self.left_ms.store(0, Ordering::Relaxed);
        self.used_ms.store(now_ms, Ordering::Relaxed);
    }

    /// What was asked is done. Its client may have gone meanwhile.
    pub(crate) fn answered(&self, now_ms: u64) {
        self.used_ms.store(now_ms, Ordering::Relaxed);
    }

    /// The transaction has ended, and its coordinator may have another one.
    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::Release);
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Acquire)
    }

    pub(crate) fn leave(&self, now_ms: u64) {
        self.left_ms.store(now_ms + 1, Ordering::Relaxed);
    }

    pub(crate) fn over(&self, now_ms: u64) -> Option<Over> {
        let for_long =
            |since_ms: u64, limit: Duration| u128::from(now_ms.saturating_sub(since_ms)) >= limit.as_millis();
        let left_ms = self.left_ms.load(Ordering::Relaxed);
        if left_ms > 0 && for_long(left_ms - 1, LEFT) {
            return Some(Over::Left(LEFT));
        }
        for_long(self.used_ms.load(Ordering::Relaxed), self.timeout).then_some(Over::Idle(self.timeout))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_left_has_less_time_than_one_that_thinks() {
        let idle = Idle::new(Duration::from_secs(30), 0);
        let left = LEFT.as_millis() as u64;
        assert_eq!(idle.over(29_999), None);
        assert_eq!(idle.over(30_000), Some(Over::Idle(Duration::from_secs(30))));
        idle.leave(0);
        assert_eq!(idle.over(left - 1), None);
        assert_eq!(idle.over(left), Some(Over::Left(LEFT)));
        idle.asked(left);
        assert_eq!(idle.over(left + 29_999), None, "it came back");
        idle.leave(left);
        idle.answered(2 * left);
        assert_eq!(idle.over(2 * left), Some(Over::Left(LEFT)), "an answer that nobody takes is no client");
    }
}

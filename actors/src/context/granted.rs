//! The last timestamp that this node received. It proves that a snapshot is in the past. It is no snapshot itself, because acknowledged
//! writes can be newer.

use std::sync::atomic::{AtomicU64, Ordering};
use trandb_cluster::Timestamp;

/// How old it may be.
const AGE_MS_MAX: u64 = 100;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Granted {
    timestamp: AtomicU64,
    /// When it had come, in milliseconds since the node started.
    at_ms: AtomicU64,
}

impl Granted {
    /// One has come.
    pub(crate) fn note(&self, timestamp: Timestamp, now_ms: u64) {
        // Should two come at once, either is right, with either time.
        self.timestamp.fetch_max(timestamp.0, Ordering::Relaxed);
        self.at_ms.store(now_ms, Ordering::Relaxed);
    }

    /// The newest, if one came lately.
    pub(crate) fn recent(&self, now_ms: u64) -> Option<Timestamp> {
        let is_recent = now_ms.saturating_sub(self.at_ms.load(Ordering::Relaxed)) <= AGE_MS_MAX;
        let timestamp = Timestamp(self.timestamp.load(Ordering::Relaxed));
        (is_recent && timestamp > Timestamp::ZERO).then_some(timestamp)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_moment_ago_counts() {
        let granted = Granted::default();
        assert_eq!(granted.recent(0), None);
        granted.note(Timestamp(7), 1000);
        granted.note(Timestamp(5), 1000);
        assert_eq!(
            [1000, 1100, 1101].map(|now| granted.recent(now)),
            [Some(Timestamp(7)), Some(Timestamp(7)), None]
        );
    }
}

//! The last timestamp that this node received. It proves that a snapshot is in the past. It is no snapshot itself, because acknowledged
//! writes can be newer.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use trandb_cluster::Timestamp;

/// How old it may be to start a catalog lease, which it shortens by its age. An idle node's renewals use each one twice.
const AGE_MS_MAX: u64 = 300;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Granted {
    timestamp: AtomicU64,
    first: OnceLock<Timestamp>,
    /// When it was received, in milliseconds since the node started.
    at_ms: AtomicU64,
}

impl Granted {
    /// Records a timestamp received from the oracle.
    pub(crate) fn note(&self, timestamp: Timestamp, now_ms: u64) {
        self.first.get_or_init(|| timestamp);
        // If two calls race, any combination of their timestamps and times is valid.
        self.timestamp.fetch_max(timestamp.0, Ordering::Relaxed);
        self.at_ms.store(now_ms, Ordering::Relaxed);
    }

    /// The first timestamp that this process received. It is later than any known to earlier processes of this node.
    pub(crate) fn first(&self) -> Option<Timestamp> {
        self.first.get().copied()
    }

    /// The newest timestamp, regardless of its age.
    pub(crate) fn newest(&self) -> Timestamp {
        Timestamp(self.timestamp.load(Ordering::Relaxed))
    }

    /// Records a timestamp that is known to have been issued, however long ago.
    pub(crate) fn note_past(&self, timestamp: Timestamp) {
        self.timestamp.fetch_max(timestamp.0, Ordering::Relaxed);
    }

    /// Whether the oracle is known to have passed a timestamp. That never ends, because timestamps only grow.
    pub(crate) fn is_past(&self, timestamp: Timestamp) -> bool {
        timestamp.0 <= self.timestamp.load(Ordering::Relaxed)
    }

    /// The newest timestamp, if one was received recently.
    pub(crate) fn recent(&self, now_ms: u64) -> Option<Timestamp> {
        let is_recent = now_ms.saturating_sub(self.at_ms.load(Ordering::Relaxed)) <= AGE_MS_MAX;
        let timestamp = self.newest();
        (is_recent && timestamp > Timestamp::ZERO).then_some(timestamp)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_timestamp_expires() {
        let granted = Granted::default();
        assert_eq!(granted.recent(0), None);
        granted.note(Timestamp(7), 1000);
        granted.note(Timestamp(5), 1000);
        assert_eq!(
            [1000, 1300, 1301].map(|now| granted.recent(now)),
            [Some(Timestamp(7)), Some(Timestamp(7)), None]
        );
    }

    #[test]
    fn a_past_timestamp_stays_past_but_is_not_recent() {
        let granted = Granted::default();
        granted.note(Timestamp(7), 1000);
        granted.note_past(Timestamp(9));
        assert_eq!([7, 9, 10].map(|at| granted.is_past(Timestamp(at))), [true, true, false]);
        assert_eq!(granted.recent(5000), None);
    }
}

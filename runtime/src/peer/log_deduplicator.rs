//! Deduplicates log messages, so that a peer that keeps failing in the same way is logged once instead of on every attempt.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Maximum number of tracked sources. A bound is needed because unauthenticated clients can claim any identity. At the limit the map is
/// cleared, which costs one repeated log line per source.
const SOURCES_MAX: usize = 1024;

/// The last failure reason of each source.
#[derive(Debug, Default)]
pub(super) struct LogDeduplicator(Mutex<BTreeMap<String, &'static str>>);

impl LogDeduplicator {
    /// Records a failure, and returns whether to log it: it is the first from `source`, or its reason has changed.
    pub(super) fn should_log(&self, source: &str, reason: &'static str) -> bool {
        let mut seen = self.lock();
        if seen.get(source) == Some(&reason) {
            return false;
        }
        if seen.len() >= SOURCES_MAX {
            seen.clear();
        }
        seen.insert(source.to_owned(), reason);
        true
    }

    /// Forgets `source` after a success, so that its next failure is logged.
    pub(super) fn reset(&self, source: &str) {
        self.lock().remove(source);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, &'static str>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_failure_is_logged_once_until_reset() {
        let deduplicator = LogDeduplicator::default();
        assert!(deduplicator.should_log("a", "secret"));
        assert!(!deduplicator.should_log("a", "secret"));
        assert!(deduplicator.should_log("b", "secret"));
        assert!(deduplicator.should_log("a", "timeout"));
        deduplicator.reset("a");
        assert!(deduplicator.should_log("a", "timeout"));
    }

    #[test]
    fn memory_is_bounded() {
        let deduplicator = LogDeduplicator::default();
        for source in 0..SOURCES_MAX * 3 {
            deduplicator.should_log(&source.to_string(), "garbage");
        }
        assert!(deduplicator.lock().len() <= SOURCES_MAX);
    }
}

//! Preallocated IDs for write-only transactions.
//!
//! A transaction normally gets its ID and its snapshot from one request to the oracle. One that only writes
//! unconditionally needs no snapshot, because it is serialized at its commit. Its ID only has to be unique,
//! so each node reserves a block of timestamps for this purpose.
//!
//! **Caveat:** such an ID can predate the transaction by up to [`ID_AGE_MS_MAX`]. The transaction appears that
//! much older to all age limits: the retention of its outcome, and the time within which it must commit.

use crate::timestamp::Timestamp;

/// The number of IDs requested at once. A busy node uses that many within a few hundred milliseconds.
pub const IDS_PER_GRANT: u64 = 256;

/// The maximum age of an ID, in milliseconds of this node's clock.
pub const ID_AGE_MS_MAX: u64 = 1_000;

/// How long a node keeps renewing the block after an SQL session has needed an ID.
const KEPT_FRESH_MS: u64 = 600_000;

/// A block of unique timestamps, reserved as IDs for future transactions.
#[derive(Debug, Default)]
pub struct IdBlock {
    next: Timestamp,
    left: u64,
    /// When the block was requested.
    since_ms: u64,
    asking: bool,
    /// Until this time the block is renewed even if no ID is used.
    fresh_until_ms: u64,
}

impl IdBlock {
    /// Returns the next ID, unless the block is exhausted or too old.
    pub fn take(&mut self, now_ms: u64) -> Option<Timestamp> {
        if self.left == 0 || now_ms.saturating_sub(self.since_ms) > ID_AGE_MS_MAX {
            return None;
        }
        let name = self.next;
        self.next = name.plus(1);
        self.left -= 1;
        Some(name)
    }

    /// Estimates the oracle's time from this node's clock and the last request. The estimate is never behind,
    /// and is ahead by at most that request's latency. None if the request is too old.
    pub fn now(&self, now_ms: u64) -> Option<Timestamp> {
        let age_ms = now_ms.saturating_sub(self.since_ms);
        (self.next > Timestamp::ZERO && age_ms <= ID_AGE_MS_MAX).then(|| self.next.plus_millis(age_ms + 1))
    }

    /// Whether to request [`IDS_PER_GRANT`] more IDs, because the block is running low or aging. Returns
    /// true only once until that request succeeds or fails.
    pub fn wants_more(&mut self, now_ms: u64) -> bool {
        let old = now_ms.saturating_sub(self.since_ms) > ID_AGE_MS_MAX / 2;
        let wants = !self.asking && (old || self.left < IDS_PER_GRANT / 2);
        self.asking |= wants;
        wants
    }

    /// Keeps [`Self::wants_renewal`] in effect for a while.
    pub fn keep_fresh(&mut self, now_ms: u64) {
        self.fresh_until_ms = now_ms + KEPT_FRESH_MS;
    }

    /// Like [`Self::wants_more`], for a caller that polls twice within [`ID_AGE_MS_MAX`] and takes no ID.
    pub fn wants_renewal(&mut self, now_ms: u64) -> bool {
        now_ms < self.fresh_until_ms && self.wants_more(now_ms + ID_AGE_MS_MAX / 4)
    }

    /// Installs a block of [`IDS_PER_GRANT`] IDs that was requested at `asked_ms`. Unused IDs are discarded.
    pub fn add(&mut self, first: Timestamp, asked_ms: u64) {
        *self = Self { next: first, left: IDS_PER_GRANT, since_ms: asked_ms, asking: false, ..*self };
    }

    /// Records that the request for a block has failed.
    pub fn failed(&mut self) {
        self.asking = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_unique_and_expire() {
        let mut names = IdBlock::default();
        assert_eq!(names.take(5_000), None);
        assert!(names.wants_more(5_000));
        assert!(!names.wants_more(5_000), "a request is pending");
        names.add(Timestamp(70), 5_000);
        assert_eq!(
            (names.take(5_001), names.take(5_000 + ID_AGE_MS_MAX)),
            (Some(Timestamp(70)), Some(Timestamp(71)))
        );
        assert_eq!(names.take(5_001 + ID_AGE_MS_MAX), None, "too old");
    }

    #[test]
    fn time_is_extrapolated_from_the_last_request() {
        let mut names = IdBlock::default();
        assert_eq!(names.now(5_000), None);
        let asked = Timestamp::ZERO.plus_millis(9_000);
        names.add(asked, 5_000);
        assert_eq!(names.now(5_000), Some(asked.plus_millis(1)), "the clock counts whole milliseconds");
        assert_eq!(names.now(5_000 + ID_AGE_MS_MAX), Some(asked.plus_millis(ID_AGE_MS_MAX + 1)));
        assert_eq!(names.now(5_001 + ID_AGE_MS_MAX), None, "too old");
    }

    #[test]
    fn block_is_renewed_before_it_runs_out() {
        let mut names = IdBlock::default();
        names.add(Timestamp(1_000), 0);
        assert!(!names.wants_more(1));
        for _ in 0..IDS_PER_GRANT / 2 {
            names.take(1);
        }
        assert!(!names.wants_more(1));
        names.take(1);
        assert!(names.wants_more(1));
        names.failed();
        assert!(names.wants_more(1), "the request failed");
        names.add(Timestamp(9_000), 2);
        assert_eq!(names.take(3), Some(Timestamp(9_000)));
        assert!(!names.wants_more(3));
        assert!(names.wants_more(3 + ID_AGE_MS_MAX / 2), "the block is aging");
        let all: Vec<_> = std::iter::from_fn(|| names.take(3)).collect();
        assert_eq!(all.len() as u64, IDS_PER_GRANT - 1);
        assert!(all.is_sorted_by(|one, next| one < next));
    }
}

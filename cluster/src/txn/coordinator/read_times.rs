//! The two timestamps at which a transaction reads: its snapshot, and the time of constraint checks, which also shows the commits that the
//! statement has waited for.
//!
//! Each costs a request to the oracle, so it is only marked as due, and fetched by the first read that needs it.

use super::Coordinator;
use crate::key::EncodedKey;
use crate::timestamp::Timestamp;

impl Coordinator {
    /// The next read needs a new snapshot. Until then [`Self::read_at`] is only a timestamp of the past.
    pub fn defer_snapshot(&mut self) {
        self.is_snapshot_due = true;
        self.known.seen.clear();
    }

    /// Whether [`Self::set_statement_snapshot`] must precede a read at the snapshot.
    pub fn needs_snapshot(&self) -> bool {
        self.is_snapshot_due
    }

    /// The next statement reads at `at`, a new timestamp.
    pub fn set_statement_snapshot(&mut self, at: Timestamp) {
        self.read_at = self.read_at.max(at);
        (self.is_snapshot_due, self.is_check_time_due) = (false, false);
        self.known.seen.clear();
    }

    /// A statement has locked keys, and may have waited for commits.
    pub fn statement_locked(&mut self) {
        self.is_check_time_due |= self.is_read_committed();
    }

    /// Whether [`Self::set_check_time`] must precede a use of [`Self::checks_at`].
    pub fn needs_check_time(&self) -> bool {
        self.is_snapshot_due || self.is_check_time_due
    }

    /// Constraints are read at `at`, a new timestamp. It also becomes the snapshot, if one is due.
    pub fn set_check_time(&mut self, at: Timestamp) {
        if self.is_snapshot_due {
            return self.set_statement_snapshot(at);
        }
        (self.check_time, self.is_check_time_due) = (at, false);
    }

    /// The timestamp at which constraints are read. It includes the commits that a statement has waited for, unlike its snapshot.
    pub fn checks_at(&self) -> Timestamp {
        self.read_at.max(self.check_time)
    }

    /// The timestamp at which a write's condition is evaluated. For a locked key, it sees the value read with the lock.
    pub fn condition_at(&self, key: &EncodedKey) -> Timestamp {
        let check = self.check_of(key);
        match check.since {
            Some(at) if check.holds_value() => at.max(self.read_at),
            _ => self.checks_at(),
        }
    }
}

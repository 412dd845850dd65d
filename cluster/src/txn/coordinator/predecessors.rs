//! A transaction's *predecessors* are those whose pending values came with its locks. Their commits are in the log, and may still be lost.
//!
//! Its own commit requires these values by their checksums. Everything else that could reveal them, or miss the predecessors' other
//! writes, must first wait for their outcome and call [`Coordinator::confirm_pending`].

use super::{Check, Coordinator};
use crate::error::Error;
use crate::key::EncodedKey;
use crate::txn::{Isolation, Keep, KeyLock, LockMode, LockedValue};

/// The most pending values of one transaction at a time. Further locks wait for their holders.
const PENDING_VALUES_MAX: usize = 16;

impl Coordinator {
    /// Whether the lock of an unwritten key may come with a pending value. At other isolation levels, or after an earlier observation of the key,
    /// that value would be a conflict.
    pub(super) fn accepts_pending(&self, check: &Check, mode: LockMode, keep: Keep) -> bool {
        self.is_pipelined
            && self.isolation == Isolation::Statements
            && mode >= LockMode::Update
            && keep != Keep::Absent
            && !check.holds_value()
            && check.read.or(check.since).or(check.unreferenced).is_none()
    }

    /// The number of further pending values that it can take.
    pub fn pending_capacity(&self) -> usize {
        PENDING_VALUES_MAX.saturating_sub(self.pending.len())
    }

    /// Records the value that came with a lock, if it is pending. [`Self::keep_lock`] follows.
    ///
    /// # Errors
    /// See [`Self::record_read`].
    pub fn record_pending(&mut self, key: &EncodedKey, found: &LockedValue) -> Result<(), Error> {
        if let (Some(checksum), Some(pending)) = (found.checksum, &found.value)
            && self.check_of(key).checksum.is_none()
        {
            self.check_mut(key)?.0.checksum = Some(checksum);
            self.pending.push((key.clone(), pending.value.clone()));
        }
        Ok(())
    }

    /// Whether it depends on a commit whose outcome it does not know.
    pub fn has_predecessors(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The requests that return once all predecessors have ended. It has these locks already.
    pub fn predecessor_locks(&self) -> Vec<KeyLock> {
        // A request that gives locks back must not weaken them.
        let lock = |key: &EncodedKey| KeyLock {
            awaits_predecessors: true,
            ..KeyLock::new(key.clone(), LockMode::Update, Some(LockMode::Exclusive))
        };
        self.pending.iter().map(|(key, _)| lock(key)).collect()
    }

    /// Compares the results of [`Self::predecessor_locks`] with the pending values.
    ///
    /// # Errors
    /// `conflict` if a predecessor has not committed.
    pub fn confirm_pending<'a>(
        &mut self,
        mut found: impl Iterator<Item = Option<&'a LockedValue>>,
    ) -> Result<(), Error> {
        for (_, pending) in &self.pending {
            let committed = found.next().flatten().and_then(|found| found.value.as_ref());
            if committed.is_none_or(|committed| committed.value != *pending) {
                return Err(Error::conflict(
                    "could not serialize access: the preceding update of a locked row has failed",
                ));
            }
        }
        self.pending.clear();
        Ok(())
    }
}

//! Tracks the existing keys: the initial ones, and those that the benchmark has inserted.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Keys are numbered from zero, without gaps. Shared by all connections.
#[derive(Debug)]
pub(crate) struct Records {
    /// All keys below this number have been written and acknowledged. Every read checks it, so it is lock-free.
    existing: AtomicU64,
    inserts: Mutex<Inserts>,
}

#[derive(Debug)]
struct Inserts {
    next: u64,
    /// Bounded by the number of requests in flight.
    unanswered: BTreeSet<u64>,
}

impl Records {
    pub(crate) fn new(keys: u64) -> Self {
        let inserts = Mutex::new(Inserts { next: keys, unanswered: BTreeSet::new() });
        Self { existing: AtomicU64::new(keys), inserts }
    }

    /// The number of readable keys.
    pub(crate) fn existing(&self) -> u64 {
        self.existing.load(Ordering::Relaxed)
    }

    /// Allocates the number of a new key, which is about to be written.
    pub(crate) fn insert(&self) -> u64 {
        let mut inserts = self.inserts();
        let key = inserts.next;
        inserts.next += 1;
        inserts.unanswered.insert(key);
        key
    }

    /// Records that the insert of `key` has completed.
    pub(crate) fn inserted(&self, key: u64) {
        let mut inserts = self.inserts();
        inserts.unanswered.remove(&key);
        let existing = inserts.unanswered.first().copied().unwrap_or(inserts.next);
        self.existing.store(existing, Ordering::Relaxed);
    }

    fn inserts(&self) -> MutexGuard<'_, Inserts> {
        self.inserts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_exists_once_it_and_all_before_it_are_written() {
        let records = Records::new(10);
        assert_eq!([records.insert(), records.insert(), records.insert()], [10, 11, 12]);
        records.inserted(11);
        assert_eq!(records.existing(), 10);
        records.inserted(10);
        assert_eq!(records.existing(), 12);
        records.inserted(12);
        assert_eq!(records.existing(), 13);
    }
}

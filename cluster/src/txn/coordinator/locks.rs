//! The key locks of a transaction, and the commit checks that they imply.

use super::{Coordinator, Entry};
use crate::error::Error;
use crate::fault::{Planted, is_planted};
use crate::key::EncodedKey;
use crate::timestamp::Timestamp;
use crate::txn::{Conflict, Keep, KeyLock, LockMode};

impl Coordinator {
    /// Prepares the request for a lock. It is recorded at once, so that a rollback to a savepoint releases the lock even if the response is lost.
    ///
    /// # Errors
    /// See [`Self::record_read`].
    pub fn request_lock(
        &mut self,
        key: EncodedKey,
        (mode, keep): (LockMode, Keep),
        may_be_early: bool,
    ) -> Result<KeyLock, Error> {
        if !self.savepoints.is_empty() {
            self.check_mut(&key)?;
        }
        // The leader does not know the transaction's writes.
        let (check, is_written) = self.state_of(&key);
        let keep = if is_written { Keep::All } else { keep };
        let accepts_pending = may_be_early && !is_written && self.accepts_pending(&check, mode, keep);
        Ok(KeyLock { keep, accepts_pending, ..KeyLock::new(key, mode, check.lock) })
    }

    /// Records a lock and the read of the newest version at `at`. Writers without a lock do not wait, so the commit validates the key.
    ///
    /// # Errors
    /// See [`Self::record_read`].
    pub fn locked(&mut self, key: &EncodedKey, mode: LockMode, at: Timestamp) -> Result<(), Error> {
        self.has_read_past_snapshot = true;
        let (is_read_committed, checks_reads) = (self.is_read_committed(), self.checks_reads());
        let spilled = self.spilled.as_ref();
        let has_spilled_write = spilled.is_some_and(|spilled| spilled.own(key).is_some());
        let has_spilled_checksum = spilled.is_some_and(|spilled| spilled.check(key).checksum.is_some());
        let (check, has_write) = self.check_mut(key)?;
        let is_written = has_write || has_spilled_write;
        // A write that preceded the lock is checked from the snapshot on.
        let keeps_snapshot = !is_read_committed && is_written && !is_planted(Planted::LockWeakensChecks);
        let observes_existence = checks_reads && !is_written;
        check.lock = check.lock.max(Some(mode));
        if mode == LockMode::KeyShare {
            check.is_referred_to = true;
            check.existed = check.existed.or(observes_existence.then_some(at));
            return Ok(());
        }
        if has_spilled_checksum || check.checksum.is_some() {
            return Ok(());
        }
        check.observe(at);
        if !keeps_snapshot {
            check.since.get_or_insert(at);
        }
        Ok(())
    }

    /// Like [`Self::locked`], if `keep` matches the presence or absence of `version`. Returns false if the lock must be released.
    ///
    /// # Errors
    /// See [`Self::record_read`]. Also `conflict` if a serializable transaction would observe a key that is newer than its snapshot.
    pub fn keep_lock(
        &mut self,
        key: &EncodedKey,
        (mode, keep): (LockMode, Keep),
        version: Option<Timestamp>,
        at: Timestamp,
    ) -> Result<bool, Error> {
        match (keep, version) {
            (Keep::Absent, Some(version)) if self.checks_reads() && version > self.read_at => {
                Err(Error::conflict_in(
                    Conflict::Changed { key: key.clone(), version },
                    &key.keyspace().to_string(),
                ))
            }
            (Keep::Absent, Some(_)) | (Keep::Present, None) => self.record_read(key, at).map(|()| false),
            // The lock reveals only that the key exists, as it did at the snapshot.
            (_, Some(version)) if mode == LockMode::KeyShare && version <= self.read_at => {
                let before = self.has_read_past_snapshot;
                self.locked(key, mode, at)?;
                self.has_read_past_snapshot = before;
                Ok(true)
            }
            _ => self.locked(key, mode, at).map(|()| true),
        }
    }

    /// The mode in which it holds a key's lock.
    pub fn lock_of(&self, key: &EncodedKey) -> Option<LockMode> {
        self.check_of(key).lock
    }

    /// Weakens or releases a lock of a transaction that only holds locks and never commits.
    /// Only the remaining locks count against its [`Bounds`](super::Bounds), so it can last as long as its session.
    pub fn unlock(&mut self, key: &EncodedKey, to: Option<LockMode>) {
        self.known.forget(key);
        match to {
            Some(_) => {
                self.entries.check_mut(key).into_iter().for_each(|check| check.lock = check.lock.min(to))
            }
            None => {
                let Entry { write, .. } = self.take_entry(key);
                self.put_entry(key.clone(), Entry { check: None, write });
            }
        }
        self.ops = self.ops.min(self.entries.check_count());
    }
}

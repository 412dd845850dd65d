//! Savepoints. Before a key's write or check first changes after a savepoint, the savepoint saves its previous state.

use super::{Check, Coordinator, Entry, check_bytes};
use crate::error::Error;
use crate::key::EncodedKey;
use crate::key_map::KeyMap;
use crate::times::Lifetime;
use crate::txn::LockMode;
use bytes::Bytes;

/// Maximum number of savepoints in a transaction. Further ones fail with `too_large`.
const SAVEPOINTS_MAX: usize = 1 << 18;

/// A state that the transaction can roll back to.
#[derive(Debug, Clone)]
pub(super) struct Savepoint {
    pub(super) keys: KeyMap<Saved>,
    /// Names its scope in spilled records. It is above those of all earlier savepoints, and changes with each rollback.
    pub(super) serial: u64,
    /// How many ranges were read before.
    ranges: usize,
}

#[derive(Debug, Clone)]
pub(super) struct Saved {
    pub(super) check: Check,
    pub(super) write: Option<Option<Bytes>>,
    pub(super) lifetime: Option<Lifetime>,
}

impl Saved {
    pub(super) fn bytes(&self, key: &EncodedKey) -> usize {
        check_bytes(key) + self.write.iter().flatten().map(Bytes::len).sum::<usize>()
    }
}

impl Coordinator {
    /// Sets or releases savepoints until `count` exist.
    ///
    /// # Errors
    /// `too_large` for too many.
    pub fn set_savepoints(&mut self, count: usize) -> Result<(), Error> {
        if count > SAVEPOINTS_MAX {
            return Err(Error::too_large(format!("a transaction has at most {SAVEPOINTS_MAX} savepoints")));
        }
        let released = self.savepoints.split_off(count.min(self.savepoints.len()));
        for (key, saved) in released.into_iter().flat_map(|savepoint| savepoint.keys.into_entries()) {
            match self.savepoints.last_mut().filter(|last| !last.keys.contains_key(&key)) {
                Some(last) => drop(last.keys.insert(key, saved)),
                None => self.read_bytes -= saved.bytes(&key),
            }
        }
        self.savepoints.resize_with(count, || {
            self.serial += 1;
            Savepoint { keys: KeyMap::default(), serial: self.serial, ranges: self.ranges.len() }
        });
        Ok(())
    }

    /// Must be called before a key's write or check changes.
    #[inline]
    pub(super) fn save(&mut self, key: &EncodedKey) -> Result<(), Error> {
        if self.savepoints.is_empty() { Ok(()) } else { self.save_in_last(key) }
    }

    fn save_in_last(&mut self, key: &EncodedKey) -> Result<(), Error> {
        if self.savepoints.last().is_none_or(|last| last.keys.contains_key(key)) {
            return Ok(());
        }
        let (Entry { check, write }, lifetime) =
            (self.entries.get(key).clone(), self.lifetimes.get(key).copied());
        let saved = Saved { check: check.unwrap_or_default(), write, lifetime };
        self.count_read(saved.bytes(key))?;
        self.savepoints.last_mut().expect("it was just seen").keys.insert(key.clone(), saved);
        Ok(())
    }

    /// Rolls back to the last savepoint. Returns the locks to weaken, each with its mode at the savepoint.
    ///
    /// # Errors
    /// `invalid` without a savepoint.
    pub fn roll_back(&mut self) -> Result<Vec<(EncodedKey, Option<LockMode>)>, Error> {
        // The client has seen the results of the reads, so a serializable transaction still depends on them.
        let keeps_reads = self.checks_reads();
        let last =
            self.savepoints.last_mut().ok_or_else(|| Error::invalid("the transaction has no savepoint"))?;
        if !keeps_reads {
            self.ranges.truncate(last.ranges);
        }
        self.serial += 1;
        let undone = std::mem::replace(&mut last.serial, self.serial)..self.serial;
        self.discards.retain(|(_, scope)| *scope < undone.start);
        if let Some(spilled) = &mut self.spilled {
            spilled.roll_back(undone);
        }
        self.known.forget_locked();
        let mut locks = Vec::new();
        for (key, saved) in std::mem::take(&mut last.keys).into_entries() {
            self.read_bytes -= saved.bytes(&key);
            self.lifetimes.remove(&key);
            self.lifetimes.extend(saved.lifetime.map(|lifetime| (key.clone(), lifetime)));
            let mut check = saved.check;
            if let Some(undone) = self.take_entry(&key).check {
                if keeps_reads {
                    undone.read.into_iter().for_each(|at| check.observe(at));
                    undone
                        .existed
                        .filter(|_| check.existed.is_none())
                        .into_iter()
                        .for_each(|at| check.observe(at));
                }
                locks.push((key.clone(), check.lock));
            }
            let check = Some(check).filter(|check| *check != Check::default());
            self.put_entry(key, Entry { check, write: saved.write });
        }
        Ok(locks)
    }
}

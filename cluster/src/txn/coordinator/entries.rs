//! One entry for each key that a transaction has touched. It holds the key's lock, the conditions of the commit and the new value.

use super::{Check, Coordinator, added};
use crate::error::Error;
use crate::key::EncodedKey;
use crate::key_map::KeyMap;
use crate::limits::WRITE_BYTES_MAX;
use crate::times::Lifetime;
use bytes::Bytes;
use std::ops::Bound;
use std::sync::OnceLock;

/// The most entries without a write that a search for writes may pass. Few in tests, so that both searches run.
const PASSED_MAX: usize = if cfg!(test) { 2 } else { 64 };

/// The lock, commit conditions and write of one key, since the transaction's last spill.
#[derive(Debug, Default, Clone)]
pub(super) struct Entry {
    pub(super) check: Option<Check>,
    /// `Some(None)` is a delete.
    pub(super) write: Option<Option<Bytes>>,
}

impl Entry {
    fn write_bytes(&self, key: &EncodedKey) -> usize {
        self.write.as_ref().map_or(0, |value| write_bytes(key, value.as_ref()))
    }
}

/// The entries of a transaction, in key order.
#[derive(Debug, Default, Clone)]
pub(super) struct Entries {
    by_key: KeyMap<Entry>,
    /// The numbers of entries with a check, and with a write.
    checks: usize,
    writes: usize,
    /// The keys with a write, once a search would have passed too many others.
    written: OnceLock<KeyMap<()>>,
}

impl Entries {
    pub(super) fn len(&self) -> usize {
        self.by_key.len()
    }

    pub(super) fn check_count(&self) -> usize {
        self.checks
    }

    pub(super) fn has_writes(&self) -> bool {
        self.writes > 0
    }

    #[inline]
    pub(super) fn get(&self, key: &EncodedKey) -> &Entry {
        self.by_key.get(key).unwrap_or(const { &Entry { check: None, write: None } })
    }

    pub(super) fn check_mut(&mut self, key: &EncodedKey) -> Option<&mut Check> {
        self.by_key.get_mut(key)?.check.as_mut()
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (&EncodedKey, &Entry)> {
        self.by_key.iter()
    }

    pub(super) fn checks(&self) -> impl Iterator<Item = (&EncodedKey, &Check)> {
        self.iter().filter_map(|(key, entry)| Some((key, entry.check.as_ref()?)))
    }

    pub(super) fn written_keys(&self) -> impl DoubleEndedIterator<Item = &EncodedKey> {
        self.iter().filter(|(_, entry)| entry.write.is_some()).map(|(key, _)| key)
    }

    pub(super) fn into_entries(self) -> impl Iterator<Item = (EncodedKey, Entry)> {
        self.by_key.into_entries()
    }

    /// Adds the entry of a key that has none.
    pub(super) fn insert(&mut self, key: EncodedKey, entry: Entry) {
        if entry.check.is_some() || entry.write.is_some() {
            self.checks += usize::from(entry.check.is_some());
            if entry.write.is_some() {
                self.count_write(&key);
            }
            self.by_key.insert(key, entry);
        }
    }

    fn remove(&mut self, key: &EncodedKey) -> Entry {
        let entry = self.by_key.remove(key).unwrap_or_default();
        self.checks -= usize::from(entry.check.is_some());
        if entry.write.is_some() {
            self.writes -= 1;
            self.written.get_mut().and_then(|written| written.remove(key));
        }
        entry
    }

    #[inline]
    fn count_write(&mut self, key: &EncodedKey) {
        self.writes += 1;
        self.written.get_mut().and_then(|written| written.insert(key.clone(), ()));
    }

    fn writes_in(
        &self,
        start: &EncodedKey,
        end: &EncodedKey,
    ) -> impl DoubleEndedIterator<Item = (&EncodedKey, &Option<Bytes>)> + use<'_> {
        let index = || {
            let mut written = KeyMap::default();
            self.written_keys().for_each(|key| _ = written.insert(key.clone(), ()));
            written
        };
        let (end, is_sparse) = (Bound::Excluded(end), self.len() - self.writes > PASSED_MAX);
        let all = (self.has_writes() && !is_sparse).then(|| self.by_key.range(start, end));
        let written =
            (self.has_writes() && is_sparse).then(|| self.written.get_or_init(index).range(start, end));
        let written = written.into_iter().flatten().map(|(key, ())| (key, self.get(key)));
        all.into_iter().flatten().chain(written).filter_map(|(key, entry)| Some((key, entry.write.as_ref()?)))
    }
}

impl Coordinator {
    /// The transaction's own write of a key, if there is one. `Some(None)` is a delete. A spilled key must be [loaded](Self::load_of).
    #[inline]
    pub fn own(&self, key: &EncodedKey) -> Option<&Option<Bytes>> {
        self.entries.get(key).write.as_ref().or_else(|| self.spilled.as_ref()?.own(key))
    }

    /// Its own writes in a range, without the [spilled ones](Self::writes_read).
    pub fn own_in(
        &self,
        start: &EncodedKey,
        end: &EncodedKey,
    ) -> impl DoubleEndedIterator<Item = (&EncodedKey, &Option<Bytes>)> {
        self.entries.writes_in(start, end)
    }

    /// The conditions of a key, and whether it is written.
    #[inline]
    pub(super) fn state_of(&self, key: &EncodedKey) -> (Check, bool) {
        let Entry { check, write } = self.entries.get(key);
        let (check, is_written) = (check.unwrap_or_default(), write.is_some());
        match &self.spilled {
            Some(spilled) => (spilled.check(key).then(check), is_written || spilled.own(key).is_some()),
            None => (check, is_written),
        }
    }

    pub(super) fn check_of(&self, key: &EncodedKey) -> Check {
        self.state_of(key).0
    }

    /// The conditions of a key that are in memory, and whether a write is there too.
    #[inline]
    pub(super) fn check_mut(&mut self, key: &EncodedKey) -> Result<(&mut Check, bool), Error> {
        self.save(key)?;
        let counted = added(self.read_bytes, check_bytes(key), self.bounds);
        let new = || counted.clone().map(|_| Entry::default());
        let Entry { check, write } = self.entries.by_key.get_or_try_insert(key, new)?;
        if check.is_none() {
            self.read_bytes = counted?;
            self.entries.checks += 1;
        }
        Ok((check.get_or_insert_default(), write.is_some()))
    }

    /// Buffers a write or delete until the commit. Without a lifetime, the value never expires.
    ///
    /// # Errors
    /// `invalid` in a read-only transaction, `too_large` beyond its [`Bounds`](super::Bounds).
    pub fn write(
        &mut self,
        key: EncodedKey,
        value: Option<Bytes>,
        lifetime: Option<Lifetime>,
    ) -> Result<(), Error> {
        self.check_write(&key, value.as_ref())?;
        self.write_checked(&key, value, lifetime);
        Ok(())
    }

    /// The part of [`Self::write`] that can fail.
    ///
    /// # Errors
    /// See there.
    #[inline]
    pub fn check_write(&mut self, key: &EncodedKey, value: Option<&Bytes>) -> Result<(), Error> {
        if self.read_only {
            return Err(Error::invalid("the transaction is read only"));
        }
        Self::check_size(key, value)?;
        let (bytes, max) = (self.write_bytes + write_bytes(key, value), self.bounds.bytes);
        if bytes > max && bytes - self.entries.get(key).write_bytes(key) > max {
            return Err(Error::too_large(format!("a transaction writes at most {} MiB", max >> 20)));
        }
        self.save(key)
    }

    /// Completes a write that [`Self::check_write`] has permitted.
    pub fn write_checked(&mut self, key: &EncodedKey, value: Option<Bytes>, lifetime: Option<Lifetime>) {
        self.known.forget(key);
        let entry = self.entries.by_key.get_or_default(key);
        self.write_bytes = self.write_bytes + write_bytes(key, value.as_ref()) - entry.write_bytes(key);
        if entry.write.replace(value).is_none() {
            self.entries.count_write(key);
        }
        match lifetime {
            Some(lifetime) => drop(self.lifetimes.insert(key.clone(), lifetime)),
            None if self.lifetimes.is_empty() => {}
            None => drop(self.lifetimes.remove(key)),
        }
    }

    /// Checks that a write fits a log entry.
    ///
    /// # Errors
    /// `too_large` if it does not.
    #[inline]
    pub fn check_size(key: &EncodedKey, value: Option<&Bytes>) -> Result<(), Error> {
        match write_bytes(key, value) {
            0..=WRITE_BYTES_MAX => Ok(()),
            bytes => Err(Error::too_large(format!(
                "the value and its key have {bytes} bytes, the limit is {WRITE_BYTES_MAX}"
            ))),
        }
    }

    /// Removes a key's entry, for [`Self::put_entry`] to replace it. Its lifetime stays.
    pub(super) fn take_entry(&mut self, key: &EncodedKey) -> Entry {
        let entry = self.entries.remove(key);
        self.read_bytes -= entry.check.map_or(0, |_| check_bytes(key));
        self.write_bytes -= entry.write_bytes(key);
        entry
    }

    pub(super) fn put_entry(&mut self, key: EncodedKey, entry: Entry) {
        self.read_bytes += entry.check.map_or(0, |_| check_bytes(&key));
        self.write_bytes += entry.write_bytes(&key);
        self.entries.insert(key, entry);
    }
}

pub(super) fn check_bytes(key: &EncodedKey) -> usize {
    key.as_bytes().len() + 32
}

pub(super) fn write_bytes(key: &EncodedKey, value: Option<&Bytes>) -> usize {
    key.as_bytes().len() + value.map_or(0, Bytes::len)
}

//! Values that came with a lock. They spare the transaction a second request for the same key.

use super::Coordinator;
use crate::key::EncodedKey;
use crate::timestamp::Timestamp;
use crate::txn::{LockMode, LockedValue, OWN_VERSION};
use memchr::memchr_iter;
use trandb_protocol::read::Versioned;
use xxhash_rust::xxh3::xxh3_64;

/// Maximum number of cached locked values; the oldest are evicted first. The same limit applies to values read at the snapshot.
pub const KNOWN_VALUES_MAX: usize = 64;

/// A larger value is read again.
const VALUE_BYTES_MAX: usize = 32 << 10;

#[derive(Debug, Clone)]
struct Locked {
    key: EncodedKey,
    found: LockedValue,
    /// It was locked ahead of the running statement, which has not asked for it yet.
    is_ahead: bool,
}

/// See the [module](self).
#[derive(Debug, Clone, Default)]
pub(super) struct LockedValues {
    locked: Vec<Locked>,
    /// A byte of the hash of each of their keys, in the same order.
    tags: Vec<u8>,
    /// Values at the statement's snapshot.
    pub(super) seen: Vec<(EncodedKey, Option<Versioned>)>,
    has_reused: bool,
}

impl LockedValues {
    fn position(&self, key: &EncodedKey) -> Option<usize> {
        if self.tags.is_empty() {
            return None;
        }
        memchr_iter(tag(key), &self.tags).find(|&position| self.locked[position].key == *key)
    }

    fn remove(&mut self, position: usize) -> Locked {
        self.tags.remove(position);
        self.locked.remove(position)
    }

    /// The key was written, or its lock has changed.
    pub(super) fn forget(&mut self, key: &EncodedKey) {
        if let Some(position) = self.position(key) {
            self.remove(position);
        }
    }

    pub(super) fn forget_locked(&mut self) {
        self.tags.clear();
        self.locked.clear();
    }
}

fn tag(key: &EncodedKey) -> u8 {
    xxh3_64(key.as_bytes()) as u8
}

fn is_worth_keeping(value: Option<&Versioned>) -> bool {
    value.is_none_or(|found| found.ends.is_none() && found.value.len() <= VALUE_BYTES_MAX)
}

impl Coordinator {
    /// Remembers the value that came with a lock which the transaction has kept.
    pub fn remember_locked(&mut self, key: &EncodedKey, found: &LockedValue, is_ahead: bool) {
        self.known.forget(key);
        let stays_valid = is_ahead || self.check_of(key).holds_value();
        if stays_valid && is_worth_keeping(found.value.as_ref()) && self.own(key).is_none() {
            if self.known.locked.len() == KNOWN_VALUES_MAX {
                self.known.remove(0);
            }
            self.known.tags.push(tag(key));
            self.known.locked.push(Locked { key: key.clone(), found: found.clone(), is_ahead });
        }
    }

    /// Replaces [`Self::remember_locked`] for a value that is as quickly read again.
    pub fn forget_locked_value(&mut self, key: &EncodedKey) {
        self.known.forget(key);
    }

    /// Forgets all locked values. It replaces [`Self::remember_locked`] for a request with more keys than are remembered.
    pub fn forget_locked(&mut self) {
        self.known.forget_locked();
    }

    /// Remembers a key's value at the statement's snapshot.
    pub fn remember_seen(&mut self, key: &EncodedKey, value: Option<Versioned>) {
        if self.known.seen.len() == KNOWN_VALUES_MAX {
            self.known.seen.remove(0);
        }
        if is_worth_keeping(value.as_ref()) {
            self.known.seen.push((key.clone(), value));
        }
    }

    /// Whether the statement has seen a key. If it reads nothing else, it needs no snapshot.
    pub fn has_seen(&self, key: &EncodedKey) -> bool {
        self.known.seen.iter().any(|(seen, _)| seen == key)
    }

    /// The result that a lock request would have, if the transaction holds that lock and knows the value.
    pub fn known_lock(&mut self, key: &EncodedKey, mode: LockMode) -> Option<LockedValue> {
        let check = self.check_of(key);
        if check.lock < Some(mode) {
            return None;
        }
        if let Some(own) = self.own(key) {
            let value = own.clone().map(|value| Versioned { value, version: OWN_VERSION, ends: None });
            return Some(LockedValue::new(value, check.since.or(check.read).unwrap_or(self.read_at)));
        }
        let place = self.known.position(key)?;
        if !check.holds_value() {
            // Others may change the value from now on.
            return Some(self.known.remove(place).found);
        }
        let locked = &mut self.known.locked[place];
        self.known.has_reused |= !std::mem::take(&mut locked.is_ahead);
        Some(locked.found.clone())
    }

    /// The committed value of a key at a timestamp, if it is known for certain.
    pub fn known_at(&self, key: &EncodedKey, at: Timestamp) -> Option<Option<Versioned>> {
        if at == self.read_at
            && let Some((_, value)) = self.known.seen.iter().find(|(seen, _)| seen == key)
        {
            return Some(value.clone());
        }
        let found = &self.known.locked[self.known.position(key)?].found;
        let value = found.value.as_ref().filter(|value| (value.version..=found.since).contains(&at))?;
        Some(Some(value.clone()))
    }

    /// Whether a cached value was used instead of a new read. It is stale if its lock was lost, which only a commit can detect.
    pub fn has_reused_values(&self) -> bool {
        self.known.has_reused
    }
}

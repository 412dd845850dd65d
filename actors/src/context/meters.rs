//! Request rates and connections of users and keyspaces that have limits.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use trandb_cluster::KeyspaceId;
use trandb_cluster::access::{Meter, Rate, UserId};

/// Once there are this many meters, the idle ones are discarded.
const METERS_KEPT: usize = 1024;

/// A user or a keyspace with a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LimitSubject {
    User(UserId),
    Keyspace(KeyspaceId),
}

/// See the [module](self).
#[derive(Default)]
pub(crate) struct Meters {
    meters: Mutex<BTreeMap<LimitSubject, Meter>>,
    connections: Arc<Mutex<BTreeMap<UserId, u32>>>,
}

/// One of a user's connection slots, released on drop.
pub(crate) struct ConnectionSlot {
    user: UserId,
    connections: Arc<Mutex<BTreeMap<UserId, u32>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Meters {
    /// Counts requests and their bytes, if the rate limit allows them.
    ///
    /// # Errors
    /// The delay after which to retry.
    pub(crate) fn take(
        &self,
        whose: LimitSubject,
        rate: Rate,
        now: Duration,
        (requests, bytes): (u64, u64),
    ) -> Result<(), Duration> {
        if rate.is_unlimited() {
            return Ok(());
        }
        let mut meters = lock(&self.meters);
        if meters.len() >= METERS_KEPT && !meters.contains_key(&whose) {
            meters.retain(|_, meter| !meter.is_idle(now));
        }
        meters.entry(whose).or_default().take(rate, now, requests, bytes)
    }

    /// Counts the bytes of a response.
    pub(crate) fn charge(&self, whose: LimitSubject, rate: Rate, now: Duration, bytes: u64) {
        if rate.bytes.is_some() {
            lock(&self.meters).entry(whose).or_default().charge(rate, now, 0, bytes);
        }
    }

    /// Takes one of a user's connection slots.
    pub(crate) fn enter(&self, user: UserId, max: Option<u32>) -> Option<ConnectionSlot> {
        let mut connections = lock(&self.connections);
        let count = connections.entry(user).or_default();
        if max.is_some_and(|max| *count >= max) {
            return None;
        }
        *count += 1;
        Some(ConnectionSlot { user, connections: self.connections.clone() })
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut connections = lock(&self.connections);
        if let Some(count) = connections.get_mut(&self.user) {
            *count -= 1;
            if *count == 0 {
                connections.remove(&self.user);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_slot_is_released_on_drop() {
        let meters = Meters::default();
        let first = meters.enter(UserId(1), Some(1)).expect("is free");
        assert!(meters.enter(UserId(1), Some(1)).is_none());
        assert!(meters.enter(UserId(2), Some(1)).is_some());
        drop(first);
        assert!(meters.enter(UserId(1), Some(1)).is_some());
        assert!(lock(&meters.connections).is_empty());
    }
}

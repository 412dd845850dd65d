//! Reads the newest value of a key for the holder of its lock, without a timestamp from the oracle.
//!
//! The commit validates the key from [`LockedValue::since`], so every version that the holder has not seen must be later than that. A write
//! that has no timestamp yet will get a later one, and so will a transaction that has not prepared here yet. A write in flight or an
//! undecided intent may be earlier: then there is no result, and the caller reads at a new timestamp.

use super::{Caller, Replica};
use std::time::Duration;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::key::EncodedKey;
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::LockedValue;

/// See [`Planted::GrantIgnoresPendingWrites`].
const PLANTED_AHEAD_MS: u64 = 200;

impl<C: Caller> Replica<C> {
    /// See the [module](self). `floor` was issued before the call. Also none without a lease, and if the value is evicted or expires.
    pub fn read_locked(
        &self,
        key: &EncodedKey,
        floor: Timestamp,
        now: Duration,
        lease: Duration,
    ) -> Option<LockedValue> {
        self.leads_with_lease(now, lease).then(|| self.settled_value(key, floor))?
    }

    /// Like [`Self::read_locked`], for a caller that has checked the lease.
    pub(crate) fn settled_value(&self, key: &EncodedKey, floor: Timestamp) -> Option<LockedValue> {
        let since = floor.max(self.state.last_timestamp());
        let intent = self.state.intent(key);
        let is_in_flight = self.writes.may_write_below(self.writes.horizon(), |written| written == key);
        if is_planted(Planted::GrantIgnoresPendingWrites) && (is_in_flight || intent.is_some()) {
            let value = self.state.get(key, Timestamp::MAX).ok()?;
            return Some(LockedValue::new(value, since.plus_millis(PLANTED_AHEAD_MS)));
        }
        if is_in_flight
            || intent.is_some_and(|by| !self.is_decided(key, by.txn))
            || self.state.is_dropped(key)
        {
            return None;
        }

        // A two-phase commit gets its timestamp in another partition, so this one's log may not have reached it.
        let committed = self.committed_intent(key);
        let (value, newest) = match committed {
            Some(_) => (self.value(key, Timestamp::MAX).ok()?, self.state.newest_timestamp(key)),
            None => self.state.get_newest(key).ok()?,
        };
        let since = [value.as_ref().map(|found| found.version).or(newest), committed]
            .into_iter()
            .flatten()
            .fold(since, Timestamp::max);
        value.as_ref().is_none_or(|found| found.ends.is_none()).then_some(LockedValue::new(value, since))
    }
}

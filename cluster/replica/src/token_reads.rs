//! Chooses a snapshot for a read of a few tokens, without a timestamp from the oracle.
//!
//! Any issued timestamp is a consistent snapshot of the whole cluster, but it may lack acknowledged writes. The applied timestamp of a
//! leader with a lease covers all of them in its partition, except those that are still intents. So it is as good as a new timestamp for
//! a read whose result depends only on keys that have none.

use super::{Caller, Replica};
use std::time::Duration;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::key::{EncodedKey, after_prefix};
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::wire::RangeScan;

impl<C: Caller> Replica<C> {
    /// A snapshot that shows every acknowledged write to the keys with these prefixes, if this replica can tell one at once. `floor` was
    /// issued before the call.
    pub fn token_snapshot(
        &self,
        prefixes: &[EncodedKey],
        floor: Timestamp,
        now: Duration,
        lease: Duration,
    ) -> Option<Timestamp> {
        let at = floor.max(self.state.last_timestamp());
        let has_intents = |prefix: &EncodedKey| {
            let end = after_prefix(prefix.as_bytes()).map(|end| EncodedKey::copied(&end));
            let keys = RangeScan {
                start: prefix.clone(),
                end,
                at,
                limit: 0,
                bytes_max: 0,
                keys_only: true,
                is_reverse: false,
            };
            !self.state.intents_of(&keys).is_empty()
        };
        // The locks of an overdue commit may have passed to the reader.
        let is_settled = self.writes.overdue_horizon(now) == 0
            && (is_planted(Planted::TokenSnapshotIgnoresIntents) || !prefixes.iter().any(has_intents));
        (is_settled && self.leads_with_lease(now, lease)).then_some(at)
    }
}

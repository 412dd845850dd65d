//! What was done with outcomes before they were packed. Entries of the log that are as old are applied by this rule, since other
//! replicas may have applied them then.

use super::super::PartitionState;
use super::outcome::{LOOSE, MARGIN_MS, Outcome, read_name};
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::limits::{TXN_LIFE_MS_MAX, TXN_OUTCOME_MS_MAX, TXN_OUTCOME_MS_MIN};
use crate::timestamp::Timestamp;
use crate::wire;

/// Outcomes beyond which the oldest went that were older than a minute.
const OUTCOMES_MAX: usize = 65_536;

/// Records that one step looked at when it made room.
const EVICTION_LOOKS: usize = 8;

impl PartitionState {
    /// Forgets the oldest that may go.
    pub(super) fn evict_unpacked(&mut self, now: Timestamp) {
        let start = EncodedKey::from_parts(KeyspaceId::INTERNAL, &[LOOSE]);
        let end = EncodedKey::from_parts(KeyspaceId::INTERNAL, &[LOOSE + 1]);
        let mut gone = Vec::new();
        let mut looks = 0;
        let mut left = self.outcomes.loose;
        for chain in self.keys.range(start..end) {
            let newest = chain.newest();
            let Some(value) = newest.value else { continue };
            looks += 1;
            if looks > EVICTION_LOOKS || gone.len() == 2 {
                break;
            }
            let Some(txn) = read_name(chain.key()) else { continue };
            let age = |of: Timestamp| now.millis().saturating_sub(of.millis());
            let outcome = wire::decode(&value);
            let may_go = match outcome {
                Ok(Outcome::Committed(_) | Outcome::CommittedWith(..)) => {
                    let crowded = left > OUTCOMES_MAX && age(newest.timestamp) > TXN_OUTCOME_MS_MIN;
                    (crowded || age(newest.timestamp) > TXN_OUTCOME_MS_MAX)
                        && !self.holdings.is_unresolved(txn)
                }
                Ok(Outcome::Aborted(_) | Outcome::Forgotten) => {
                    let beyond_life = age(txn.begin) > TXN_LIFE_MS_MAX + MARGIN_MS;
                    beyond_life && (left > OUTCOMES_MAX || age(txn.begin) > TXN_OUTCOME_MS_MAX)
                }
                Err(_) => true,
            };
            if may_go {
                left -= 1;
                gone.push((chain.to_key(), txn, outcome.as_ref().is_ok_and(Outcome::is_commit)));
            }
        }
        for (key, txn, committed) in gone {
            if committed {
                self.commit_floor = self.commit_floor.max(txn.begin);
            }
            self.install(key, now, None);
            self.outcomes.loose -= 1;
        }
    }
}

//! The retention rule for outcomes from before packing was introduced. Log entries of that age must still be
//! applied by this rule, because other replicas may already have applied them that way.

use super::super::PartitionState;
use super::outcome::{LOOSE, MARGIN_MS, Outcome, read_name};
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::limits::{TXN_LIFE_MS_MAX, TXN_OUTCOME_MS_MAX, TXN_OUTCOME_MS_MIN};
use crate::timestamp::Timestamp;
use crate::wire;

/// Beyond this number, the oldest outcomes are discarded if they are older than a minute.
const OUTCOMES_MAX: usize = 65_536;

/// The maximum number of records that one step examines.
const EXAMINED_MAX: usize = 8;

impl PartitionState {
    /// Discards the oldest outcomes that need not be retained.
    pub(super) fn evict_unpacked(&mut self, now: Timestamp) {
        let start = EncodedKey::from_parts(KeyspaceId::INTERNAL, &[LOOSE]);
        let end = EncodedKey::from_parts(KeyspaceId::INTERNAL, &[LOOSE + 1]);
        let mut gone = Vec::new();
        let mut examined = 0;
        let mut left = self.outcomes.loose;
        for chain in self.keys.range(start..end) {
            let newest = chain.newest();
            let Some(value) = newest.value else { continue };
            examined += 1;
            if examined > EXAMINED_MAX || gone.len() == 2 {
                break;
            }
            let Some(txn) = read_name(chain.key()) else { continue };
            let age = |of: Timestamp| now.millis().saturating_sub(of.millis());
            let outcome = wire::decode(&value);
            let can_discard = match outcome {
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
            if can_discard {
                left -= 1;
                gone.push((txn, outcome.as_ref().is_ok_and(Outcome::is_commit)));
            }
        }
        for (txn, committed) in gone {
            if committed {
                self.commit_floor = self.commit_floor.max(txn.begin);
            }
            self.remove_loose(txn, now);
        }
    }
}

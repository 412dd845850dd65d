//! Retries the steps of a commit that another transaction blocks.

use super::{
    BLOCKED_MAX, Commit, Effect, LOCKED_MAX, MOVED_MAX, OLDER_MAX, Pending, RETRY_MAX, STAGED_MAX, Unlocked,
};
use crate::timestamp::Timestamp;
use crate::txn::step::{Conflict, Prepare, TxnStep};
use std::time::Duration;

/// Retries end this long before a step's deadline, so that the anchor can still record the abort.
const ABORT_MARGIN: Duration = Duration::from_secs(5);

impl Commit {
    /// Whether to resend a refused step. The limit counts from its first refusal: the blocker could not proceed during a failover either.
    pub(super) fn may_retry(&mut self, now: Duration, pending: &mut Pending, conflict: &Conflict) -> bool {
        if now >= *pending.refused_at.get_or_insert(now) + self.retry_limit(conflict, &pending.call.step) {
            return false;
        }
        if matches!(conflict, Conflict::Staged { .. }) && self.may_wait_long {
            (self.deadline, self.has_waited) = (now + RETRY_MAX, true);
            pending.call.until = self.deadline;
        }
        now + ABORT_MARGIN < pending.call.until
    }

    /// How long to retry a refused step. In a wait cycle with a spilled transaction, the small or the older one gives up.
    fn retry_limit(&self, conflict: &Conflict, step: &TxnStep) -> Duration {
        match *conflict {
            Conflict::Staged { .. } if !self.may_wait_long => LOCKED_MAX,
            Conflict::Staged { is_committed: true, .. } => STAGED_MAX,
            Conflict::Staged { by, .. } if self.is_staged && self.txn < by => LOCKED_MAX,
            // The spilled transaction may be waiting for the guards of this one.
            Conflict::Staged { .. } if !self.is_staged && self.has_prepared && self.unlocked.reads => {
                OLDER_MAX
            }
            Conflict::Staged { .. } => STAGED_MAX,
            Conflict::Blocked { .. } if self.is_staged => LOCKED_MAX,
            Conflict::Predecessor { .. } => OLDER_MAX,
            _ => retry_limit(conflict, step, self.unlocked),
        }
    }

    pub(super) fn retry(
        &mut self,
        now: Duration,
        mut pending: Pending,
        pause_max: Duration,
        effects: &mut Vec<Effect>,
    ) {
        pending.call.id = self.next_id;
        pending.call.at = now + pending.pause;
        pending.pause = (2 * pending.pause).min(pause_max);
        self.next_id += 1;
        effects.push(Effect::Send(pending.call.clone()));
        self.pending.insert(pending.call.id, pending);
    }
}

/// How long to retry a refused step. Retrying helps if the blocker has only read the key, if this
/// transaction's write is unconditional, or if the key is locked.
pub(super) fn retry_limit(conflict: &Conflict, step: &TxnStep, unlocked: Unlocked) -> Duration {
    let (TxnStep::Commit { txn, effects, .. } | TxnStep::Prepare(Prepare { txn, effects, .. })) = step else {
        return Duration::ZERO;
    };
    if *conflict == Conflict::Moved {
        return MOVED_MAX;
    }
    let Conflict::Blocked { key, by, writes } = conflict else { return Duration::ZERO };
    let write = effects.writes.iter().find(|write| write.key == *key);
    let read = effects.reads.iter().find(|read| read.key == *key);
    // In a write skew, each of two transactions has locked a key that the other has read.
    let may_be_skew = !writes && unlocked.reads;
    let is_locked = write.is_some_and(|write| write.is_locked) || read.is_some_and(|read| read.is_locked);
    let is_reference = read.is_some_and(|read| read.reference.is_some() || read.only_exists);
    let is_younger = by.begin < txn.begin;
    if is_reference || is_locked && !may_be_skew {
        // The blocker may be waiting for any key that this transaction accesses without a lock. Then the older of the two gives up.
        if is_younger || !(unlocked.reads || unlocked.writes) { LOCKED_MAX } else { OLDER_MAX }
    } else if is_younger {
        OLDER_MAX
    } else if !writes || write.is_some_and(|write| write.since == Timestamp::MAX) {
        BLOCKED_MAX
    } else {
        Duration::ZERO
    }
}

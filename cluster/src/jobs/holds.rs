//! The rules for ending a history hold before its owner moves it. Each needs a condition that lasts, because a lost hold costs a new chain
//! of backups or a new copy of a standby.

use super::{Hold, JobState, JobView, Progress, slot_of_hold};
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};

/// How long an owner has to renew an overdue hold after an outage or a clock jump, unless the hold's lifetime is shorter.
const GRACE_MS: u64 = 600_000;

/// A longer step of cluster time between two observations is an outage or a clock jump.
const STEP_MS_MAX: u64 = 10_000;

/// How long a node must be short of space before it ends a hold. It then waits as long again, so that compaction can free the space.
const SHORTAGE_MS: u64 = 60_000;

/// Why a hold was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LossReason {
    /// It was not renewed in time.
    Expired,
    /// Its history filled a node's disk.
    Disk,
    /// Its history filled a node's memory, and could not be evicted.
    Memory,
    /// It covered too many changes of keyspaces and users, or too many dropped partitions.
    Limit,
    /// It needed a partition of a dropped keyspace whose replicas are lost or leaving.
    Replicas,
    /// It is a slot's, and the cluster has become a standby, which merges transactions.
    Standby,
    /// It is a slot's, and the cluster was restored or recovered from a minority, so it may lack transactions.
    Recovery,
}

impl LossReason {
    /// All reasons.
    pub const ALL: [Self; 7] =
        [Self::Expired, Self::Disk, Self::Memory, Self::Limit, Self::Replicas, Self::Standby, Self::Recovery];

    /// The label in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::Disk => "disk",
            Self::Memory => "memory",
            Self::Limit => "limit",
            Self::Replicas => "replicas",
            Self::Standby => "standby",
            Self::Recovery => "recovery",
        }
    }

    /// Continues a sentence that starts with "the hold".
    pub fn description(self) -> &'static str {
        match self {
            Self::Expired => "has expired",
            Self::Disk => "was released because its history filled a node's disk",
            Self::Memory => "was released because its history filled a node's memory",
            Self::Limit => "was released because it covered too many changes of keyspaces and users",
            Self::Replicas => "was released because a dropped keyspace has lost its replicas",
            Self::Standby => "was released because the cluster became a standby",
            Self::Recovery => "was released because the cluster was restored, or recovered from a minority",
        }
    }
}

/// A hold of a destination or a standby that ended before it was used. The next hold of that name replaces it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostHold {
    /// The ID of the hold.
    pub id: u64,
    /// When it ended.
    pub ended: Timestamp,
    /// Why it ended.
    pub reason: LossReason,
}

impl LostHold {
    /// The cause, the consequence and the remedy.
    pub fn message(&self, name: &str) -> String {
        let remedy = match is_standby_hold(name) {
            true => "if the standby has stopped, run `trandb standby resync` there",
            false if slot_of_hold(name).is_some() => "drop the replication slot, and copy its tables again",
            false => "the next backup may start a new chain; run `trandb backup create`",
        };
        format!("the history hold {}: {remedy}", self.reason.description())
    }

    /// Its row in the list of jobs.
    pub fn view(&self, name: &str) -> JobView {
        JobView {
            id: self.id,
            kind: "lost_hold".to_owned(),
            target: name.to_owned(),
            state: JobState::Failed,
            node: None,
            created: self.ended,
            progress: Progress { message: self.message(name), ..Progress::default() },
            is_published: false,
        }
    }
}

/// Whether a hold belongs to a running job, which reports its own failure.
pub(crate) fn is_job_hold(name: &str) -> bool {
    name.starts_with("job ")
}

pub(crate) fn is_standby_hold(name: &str) -> bool {
    name.starts_with("standby ")
}

/// Decides on the system leader when holds expire. Owners cannot renew them during an outage, so a leader first runs steadily for a while.
#[derive(Debug, Default)]
pub struct HoldExpiry {
    /// The last observation as the leader.
    last: Option<Timestamp>,
    steady_ms: u64,
}

impl HoldExpiry {
    /// Records the cluster time, or none if this node does not lead a majority.
    pub fn observe(&mut self, now: Option<Timestamp>) {
        let step_ms = now.zip(self.last).map(|(now, last)| now.millis().saturating_sub(last.millis()));
        self.steady_ms = step_ms.filter(|ms| *ms <= STEP_MS_MAX).map_or(0, |ms| self.steady_ms + ms);
        self.last = now;
    }

    /// Whether a hold has expired at the last observation.
    pub fn has_expired(&self, hold: &Hold) -> bool {
        let lifetime_ms = hold.expires.millis().saturating_sub(hold.at.millis());
        self.last.is_some_and(|now| hold.expires <= now) && self.steady_ms >= lifetime_ms.min(GRACE_MS)
    }
}

/// Decides on each node when a shortage of disk space or memory ends a hold.
#[derive(Debug, Default)]
pub struct Shortage {
    since_ms: Option<u64>,
}

impl Shortage {
    /// Returns whether the oldest hold should end: the shortage has lasted, and without holds it would be over.
    ///
    /// `missing_bytes` is zero without a shortage. `held_bytes` returns the space that only holds keep in use.
    pub fn observe(&mut self, uptime_ms: u64, missing_bytes: u64, held_bytes: impl FnOnce() -> u64) -> bool {
        if missing_bytes == 0 {
            self.since_ms = None;
            return false;
        }

        let since_ms = *self.since_ms.get_or_insert(uptime_ms);
        let is_due = uptime_ms - since_ms >= SHORTAGE_MS && held_bytes() >= missing_bytes;
        if is_due {
            self.since_ms = Some(uptime_ms);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    fn run(expiry: &mut HoldExpiry, from_ms: u64, seconds: u64) {
        for second in 0..=seconds {
            expiry.observe(Some(Timestamp::from_millis(from_ms + second * 1000)));
        }
    }

    #[test]
    fn a_hold_expires_on_time_but_not_right_after_an_outage_or_a_clock_jump() {
        let hold =
            Hold { id: 1, at: Timestamp::ZERO, journal_next: 0, expires: Timestamp::from_millis(DAY_MS) };
        let mut expiry = HoldExpiry::default();
        run(&mut expiry, DAY_MS - 700_000, 699);
        assert!(!expiry.has_expired(&hold));
        run(&mut expiry, DAY_MS, 0);
        assert!(expiry.has_expired(&hold));

        run(&mut expiry, 2 * DAY_MS, 599);
        assert!(!expiry.has_expired(&hold), "the clock has jumped");
        run(&mut expiry, 2 * DAY_MS + 600_000, 0);
        assert!(expiry.has_expired(&hold));

        expiry.observe(None);
        run(&mut expiry, 2 * DAY_MS + 602_000, 5);
        assert!(!expiry.has_expired(&hold), "there was no leader");
    }

    #[test]
    fn only_a_lasting_shortage_that_holds_cause_ends_one_hold_at_a_time() {
        let mut shortage = Shortage::default();
        let observations = [
            (0, 100, 500, false),
            (59, 100, 500, false),
            (60, 0, 500, false),
            (61, 100, 500, false),
            (121, 100, 99, false),
            (122, 100, 100, true),
            (181, 100, 100, false),
            (182, 100, 100, true),
        ];
        for (second, missing, held, is_due) in observations {
            assert_eq!(shortage.observe(second * 1000, missing, || held), is_due, "at {second} s");
        }
    }
}

//! Decides whether a publisher's log still continues the transactions that a subscription has applied.
//!
//! A publisher starts wherever its slot is, and waits until its log reaches any requested position. So it reports no gap by itself.

use trandb_sql_exec::kv::subscriptions::{AppliedCommit, Progress, Timeline};
use trandb_sql_types::error::{SqlError, state};
use trandb_sql_types::value::Scalar;
use trandb_sql_types::value::scalars::Lsn;

/// What a publisher says of its log.
#[derive(Debug, Clone)]
pub(super) struct Log {
    pub(super) timeline: Timeline,
    /// The position from which the slot can stream.
    pub(super) slot_lsn: u64,
    pub(super) end_lsn: u64,
    /// Where it has branched from the subscription's timeline. None if it is that one, or does not descend from it.
    pub(super) branch_lsn: Option<u64>,
    /// When the publisher was started. Without a restart, it cannot have returned to a copy of its files.
    pub(super) started: Option<String>,
}

fn diverged(reason: String) -> SqlError {
    SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, reason).hint(
        "If the publisher was replaced or restored, empty the tables and create the subscription again.",
    )
}

impl Log {
    /// The reason why the subscription cannot continue with this log.
    pub(super) fn gap(&self, progress: &Progress) -> Option<SqlError> {
        let stored = progress.timeline.as_ref().filter(|_| progress.has_used_slot).unwrap_or(&self.timeline);
        let (own, Timeline { system, number }) = (Lsn(progress.lsn), &self.timeline);
        if self.is_of_other_server(progress) && !progress.has_used_slot {
            None
        } else if *system != stored.system {
            Some(diverged(format!(
                "the publisher's system identifier has changed from {} to {system}",
                stored.system
            )))
        } else if *number != stored.number && self.branch_lsn.is_none_or(|branch| branch < progress.lsn) {
            Some(diverged(format!(
                "the publisher's timeline {number} does not contain {own} of timeline {}",
                stored.number
            )))
        } else if self.end_lsn < progress.lsn {
            let end = Lsn(self.end_lsn);
            Some(diverged(format!(
                "the publisher's log ends at {end}, but the subscription has reached {own}"
            )))
        } else if progress.has_used_slot && self.slot_lsn > progress.lsn {
            let slot = Lsn(self.slot_lsn);
            let message = format!(
                "the replication slot has advanced to {slot}, so transactions since {own} may be missing"
            );
            let hint =
                "Copy the data again, or accept the gap with ALTER SUBSCRIPTION ... SET (slot_name = ...).";
            Some(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint))
        } else if progress.last_commit.is_some_and(|last| last.is_unknown() && self.slot_lsn < last.lsn)
            && progress.publisher_started.is_some()
            && progress.publisher_started != self.started
        {
            let message = format!(
                "the publisher has restarted with its slot before {own}, and no transaction since the last change of the subscription can tell whether it was restored"
            );
            let hint = "If it was, empty the tables and create the subscription again. Otherwise run ALTER SUBSCRIPTION ... SET (slot_name = ...).";
            Some(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint))
        } else {
            None
        }
    }

    /// Whether the subscription's positions mean nothing in it.
    pub(super) fn is_of_other_server(&self, progress: &Progress) -> bool {
        progress.timeline.as_ref().is_some_and(|stored| stored.system != self.timeline.system)
    }

    /// Whether [`Self::adopt`] would change nothing.
    pub(super) fn is_adopted(&self, progress: &Progress) -> bool {
        progress.has_used_slot
            && progress.timeline.as_ref() == Some(&self.timeline)
            && progress.publisher_started == self.started
    }

    /// Binds a subscription to this log and its slot.
    pub(super) fn adopt(&self, progress: &mut Progress) {
        if self.slot_lsn > progress.lsn || self.is_of_other_server(progress) {
            (progress.lsn, progress.last_commit) = (self.slot_lsn, Some(AppliedCommit::default()));
        }
        progress.last_commit.get_or_insert(AppliedCommit::unknown_before(progress.lsn));
        (progress.has_used_slot, progress.timeline) = (true, Some(self.timeline.clone()));
        progress.publisher_started.clone_from(&self.started);
    }
}

/// Finds the end of a timeline in the history file of a later one. Each line has a timeline, its end and a reason.
pub(super) fn branch_lsn(history: &str, timeline: u32) -> Option<u64> {
    history.lines().find_map(|line| {
        let mut fields = line.split_whitespace();
        fields.next()?.parse().ok().filter(|number: &u32| *number == timeline)?;
        Some(Lsn::parse(fields.next()?).ok()?.0)
    })
}

/// The transactions that a slot sends again, because it is behind the subscription.
///
/// That follows a crash of either side, but also a return of the publisher to an earlier copy of its files, after which the same timeline has
/// other transactions. The last applied transaction must therefore come again, and no further one before the subscription's position.
#[derive(Debug)]
pub(super) struct Replay {
    last: AppliedCommit,
    /// The slot has yet to send `last`.
    expects_last: bool,
    end_lsn: u64,
}

impl Replay {
    /// None if there is nothing to compare.
    pub(super) fn of(progress: &Progress, slot_lsn: u64) -> Option<Self> {
        let last = progress.last_commit.filter(|_| slot_lsn < progress.lsn)?;
        Some(Self { last, expects_last: !last.is_unknown() && last.lsn >= slot_lsn, end_lsn: progress.lsn })
    }

    /// Takes the position of a keepalive, or the commit LSN and time of a transaction. Returns whether that lies beyond the replay.
    pub(super) fn take(&mut self, lsn: u64, commit_time: Option<i64>) -> Result<bool, SqlError> {
        let has_ended = lsn >= self.end_lsn;
        let agrees = match commit_time {
            _ if has_ended => !self.expects_last,
            Some(time) if lsn >= self.last.lsn => {
                self.expects_last = false;
                AppliedCommit { lsn, time } == self.last
            }
            _ => true,
        };
        let own = Lsn(self.end_lsn);
        let error = || {
            diverged(format!("the publisher's transactions before {own} differ from those that were applied"))
        };
        agrees.then_some(has_ended).ok_or_else(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timeline(system: &str, number: u32) -> Timeline {
        Timeline { system: system.to_owned(), number }
    }

    /// It has applied a transaction at 40, and has then followed keepalives up to 50.
    fn progress() -> Progress {
        let (timeline, last_commit) = (Some(timeline("a", 2)), Some(AppliedCommit { lsn: 40, time: 7 }));
        Progress { lsn: 50, has_used_slot: true, timeline, last_commit, ..Progress::default() }
    }

    #[test]
    fn a_log_continues_only_if_it_contains_the_position() {
        let history = "1\t0/10\tno recovery target specified\n\n2\t0/32\tat restore point \"3 0/5\"\n";
        assert_eq!([1, 2, 3].map(|number| branch_lsn(history, number)), [Some(16), Some(50), None]);
        for (system, number, slot_lsn, end_lsn, branch_lsn, gap) in [
            ("a", 2, 50, 50, None, ""),
            ("a", 3, 30, 90, Some(50), ""),
            ("b", 2, 50, 90, None, "system identifier"),
            ("a", 3, 30, 90, Some(49), "timeline 3"),
            ("a", 1, 30, 90, None, "timeline 1"),
            ("a", 2, 30, 49, None, "log ends"),
            ("a", 2, 51, 90, None, "slot has advanced"),
        ] {
            let log =
                Log { timeline: timeline(system, number), slot_lsn, end_lsn, branch_lsn, started: None };
            let found = log.gap(&progress()).map(|error| error.to_string()).unwrap_or_default();
            assert!(found.contains(gap) && found.is_empty() == gap.is_empty(), "{log:?}: {found}");
        }
    }

    #[test]
    fn unknown_transactions_must_not_come_again_after_a_restart() {
        let (last_commit, publisher_started) =
            (Some(AppliedCommit::unknown_before(40)), Some("1".to_owned()));
        let progress = Progress { last_commit, publisher_started, ..progress() };
        for (slot_lsn, started, is_gap) in [(39, "1", false), (40, "2", false), (39, "2", true)] {
            let (timeline, started) = (timeline("a", 2), Some(started.to_owned()));
            let log = Log { timeline, slot_lsn, end_lsn: 90, branch_lsn: None, started };
            assert_eq!(log.gap(&progress).is_some(), is_gap, "{log:?}");
        }
        let mut replay = Replay::of(&progress, 30).unwrap();
        assert_eq!([39, 45].map(|lsn| replay.take(lsn, Some(9)).ok()), [Some(false), None]);
    }

    #[test]
    fn a_replay_must_end_with_the_last_applied_transaction() {
        for (slot_lsn, sent, agrees) in [
            (30, &[(35, Some(1)), (38, None), (40, Some(7)), (50, None)][..], true),
            (41, &[(45, None), (50, Some(9))], true),
            (30, &[(35, Some(1)), (60, Some(9))], false),
            (40, &[(50, None)], false),
            (30, &[(40, Some(8))], false),
            (30, &[(40, Some(7)), (45, Some(8))], false),
            (41, &[(49, Some(8))], false),
        ] {
            let mut replay = Replay::of(&progress(), slot_lsn).unwrap();
            let mut results: Vec<_> = sent.iter().map(|(lsn, time)| replay.take(*lsn, *time).ok()).collect();
            assert_eq!(results.pop(), Some(agrees.then_some(true)), "{sent:?}");
            assert!(results.iter().all(|result| *result == Some(false)), "{sent:?}");
        }
    }
}

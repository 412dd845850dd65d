use super::*;
use crate::oracle::{Grant, Oracle, Time};
use crate::system::{SystemApplied, SystemCommand, SystemState};
use proptest::prelude::*;

/// A system group and the oracle of its leader.
struct History {
    state: SystemState,
    oracle: Oracle,
    term: u64,
    index: u64,
    next_id: u64,
}

fn time(ms: u64) -> Time {
    Time { clock_ms: ms, uptime_ms: ms }
}

impl History {
    fn new(next_id: u64) -> Self {
        Self { state: SystemState::default(), oracle: Oracle::new(500), term: 0, index: 0, next_id }
    }

    fn copy(&self, next_id: u64) -> Self {
        Self { state: self.state.clone(), oracle: Oracle::new(500), next_id, ..*self }
    }

    fn elect(&mut self, ms: u64) {
        self.term += 1;
        self.oracle.lead(self.state.timestamp_window, time(ms));
    }

    fn apply(&mut self, command: SystemCommand, ms: u64) {
        self.index += 1;
        if let SystemApplied::Reserved { from, until } = self.state.apply(self.index, command) {
            self.oracle.reserved(from, until, time(ms));
        }
    }

    fn issue(&mut self, ms: u64, count: u64) -> Timestamp {
        loop {
            let Some(timeline) = self.state.timelines.of_term(self.term) else {
                let (start, until) = self.oracle.next_timeline(time(ms)).expect("it leads");
                let previous = self.state.timelines.newest().map(|newest| newest.id);
                let timeline = NewTimeline { previous, id: TimelineId(self.next_id), term: self.term, start };
                self.next_id += 1;
                self.apply(SystemCommand::StartTimeline { timeline, until }, ms);
                continue;
            };
            self.oracle.enter(timeline);
            match self.oracle.grant(time(ms), count) {
                Grant::Ready { first } => return first,
                Grant::Reserve { until } => self.apply(SystemCommand::ReserveTimestamps { until }, ms),
                other => panic!("{other:?} at {ms}"),
            }
        }
    }

    /// A timestamp of a new term.
    fn restart(&mut self, ms: u64) -> Timestamp {
        self.elect(ms);
        self.issue(ms, 1)
    }
}

#[test]
fn a_copy_refuses_the_positions_of_the_original_even_with_the_same_tag() {
    let mut original = History::new(1);
    let shared = original.restart(1_000);
    let mut copy = original.copy(2 + 27);
    let abandoned = original.restart(2_000);
    let own = copy.restart(3_000);
    assert_eq!(Tag::of(abandoned), Tag::of(own));

    let (theirs, ours) = (&original.state.timelines, &copy.state.timelines);
    for at in [shared, own, Timestamp::from_millis(2_000), Timestamp(Timestamp::from_millis(2_000).0 - 1)] {
        assert_eq!(ours.check_cursor(at), Ok(()));
    }
    assert_eq!(ours.check(shared, theirs.origin(shared)), Ok(()));
    assert_eq!(ours.check_cursor(abandoned), Err(Foreign::OtherHistory));
    assert_eq!(ours.check(abandoned, theirs.origin(abandoned)), Err(Foreign::OtherHistory));
    assert_eq!(ours.check(Timestamp::from_millis(2_000), None), Err(Foreign::OtherHistory));
}

#[test]
fn concurrent_copies_differ_by_tag_and_by_origin() {
    let mut original = History::new(1);
    original.restart(1_000);
    let mut copy = original.copy(10);
    original.restart(2_000);
    copy.restart(2_000);
    let theirs = original.issue(2_100, 1);
    copy.issue(2_200, 1);
    assert_eq!(copy.state.timelines.check_cursor(theirs), Err(Foreign::OtherHistory));
    let origin = original.state.timelines.origin(theirs);
    assert_eq!(copy.state.timelines.check(theirs, origin), Err(Foreign::OtherHistory));
}

#[test]
fn a_copy_of_a_running_cluster_refuses_a_later_backup_of_the_same_window() {
    let mut original = History::new(1);
    original.restart(1_000);
    let mut copy = original.copy(10);
    original.state.jobs.revision = 7;
    let at = original.issue(1_010, 1);
    copy.restart(2_000);
    let origin = original.state.current_origin();
    assert_eq!(copy.state.timelines.check(at, origin), Err(Foreign::OtherHistory));
    original.restart(2_000);
    assert_eq!(original.state.timelines.check(at, origin), Ok(()));
}

#[test]
fn positions_from_before_the_first_timeline_remain_valid() {
    let mut history = History::new(1);
    history.apply(SystemCommand::ReserveTimestamps { until: Timestamp::from_millis(1_500) }, 1_000);
    let mut copy = history.copy(10);
    let (old, new) = (Timestamp::from_millis(1_200).plus(3), history.restart(2_000));
    assert_eq!(history.state.timelines.check(old, None), Ok(()));

    assert_eq!(copy.state.timelines.check_cursor(new), Err(Foreign::OtherHistory));
    copy.apply(SystemCommand::ReserveTimestamps { until: Timestamp::from_millis(3_500) }, 3_000);
    copy.restart(4_000);
    assert_eq!(copy.state.timelines.check_cursor(new), Err(Foreign::OtherHistory));
}

#[test]
fn a_standby_changes_sides_within_a_term() {
    let (mut primary, mut standby) = (History::new(1), History::new(1));
    let (now, before) = (primary.restart(1_000), standby.restart(1_000));
    let side = standby.state.timelines.side_apart_from(now).expect("both start on the same side");
    standby.apply(SystemCommand::SetTimelineSide(side), 1_000);
    let after = standby.issue(1_000, 1);

    let timelines = &standby.state.timelines;
    assert!(before < after && timelines.side_apart_from(now).is_none());
    assert_eq!([before, after].map(|at| timelines.check_cursor(at)), [Ok(()); 2]);
    assert_eq!(timelines.check_cursor(primary.issue(1_100, 1)), Err(Foreign::OtherHistory));
}

#[test]
fn a_delayed_proposal_starts_no_timeline() {
    let mut history = History::new(1);
    history.restart(1_000);
    let before = history.state.timelines.clone();
    let timeline = NewTimeline { previous: None, id: TimelineId(9), term: 1, start: Timestamp(1) };
    history.apply(SystemCommand::StartTimeline { timeline, until: Timestamp(2) }, 1_000);
    assert_eq!(history.state.timelines, before);
}

#[test]
fn old_timelines_are_kept_only_for_holds() {
    for is_held in [false, true] {
        let mut history = History::new(1);
        let at = history.restart(1_000);
        if is_held {
            let hold = crate::jobs::JobCommand::Hold { name: "h".into(), from: Some((at, 0)), lasts_ms: 1 };
            history.apply(SystemCommand::Job(hold), 1_000);
        }
        let limit = if is_held { KEPT_MAX } else { KEPT_MIN } as u64;
        for term in 2..=limit {
            history.restart(term * 1_000);
        }
        assert_eq!(history.state.timelines.check_cursor(at), Ok(()));
        history.restart((limit + 1) * 1_000);
        assert_eq!(history.state.timelines.check_cursor(at), Err(Foreign::Forgotten));
    }
}

#[test]
fn timestamps_keep_to_the_clock_at_two_million_per_second() {
    let mut history = History::new(1);
    history.restart(1_000);
    for ms in (1_000..5_000).step_by(10) {
        let last = (0..20).map(|_| history.issue(ms, 1_024)).max().expect("some");
        assert!(last.millis() < ms + 10, "{} at {ms}", last.millis());
    }
}

proptest! {
    #[test]
    fn every_issued_timestamp_and_its_neighbors_remain_valid(
        first_id in 0u64..1_000,
        steps in prop::collection::vec((0u8..20, 0u64..3, 1..=TAGGED_GRANT_MAX), 1..200),
    ) {
        let (mut history, mut ms) = (History::new(first_id), 1_000);
        let mut issued = vec![history.restart(ms)];
        for (kind, passed, count) in steps {
            ms += passed;
            match kind {
                0 => {
                    ms += 1_000;
                    history.elect(ms);
                }
                1 => history.apply(SystemCommand::SetTimelineSide(history.state.timelines.side.opposite()), ms),
                2 => ms += 100_000,
                _ => {}
            }
            let first = history.issue(ms, count);
            prop_assert!(issued.last() < Some(&first));
            issued.extend([first, first.plus(count - 1)]);
        }

        let timelines = &history.state.timelines;
        for at in issued.into_iter().flat_map(|at| [Timestamp(at.0 - 1), at, at.plus(1)]) {
            prop_assert!(Tag::of(at).is_some());
            prop_assert_eq!(timelines.check_cursor(at), Ok(()));
            prop_assert_eq!(timelines.check(at, timelines.origin(at)), Ok(()));
        }
    }
}

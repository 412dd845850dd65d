//! Timestamps under any sequence of leaders, clock changes, and late or lost responses.

use proptest::prelude::*;
use trandb_cluster::Timestamp;
use trandb_cluster::oracle::{Grant, Oracle, Time};
use trandb_cluster::system::{SystemApplied, SystemCommand, SystemState};

#[derive(Debug, Clone)]
enum Op {
    /// The node, the change of its clock, and the number of timestamps.
    Grant(usize, i64, u64),
    /// The node proposes its last requested reservation.
    Propose(usize),
    /// The node receives the response to its oldest proposal.
    Hear(usize),
    /// The node becomes the leader. The flag is whether the previous leader notices.
    Lead(usize, bool),
    Crash(usize),
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        10 => (0..3_usize, -30..40_i64, 1..700_000_u64).prop_map(|(node, moves, count)| Op::Grant(node, moves, count)),
        5 => (0..3_usize).prop_map(Op::Propose),
        5 => (0..3_usize).prop_map(Op::Hear),
        1 => (0..3_usize, any::<bool>()).prop_map(|(node, notices)| Op::Lead(node, notices)),
        1 => (0..3_usize).prop_map(Op::Crash),
    ]
}

struct Node {
    oracle: Oracle,
    clock_ms: u64,
    wanted: Option<Timestamp>,
    answers: std::collections::VecDeque<(Timestamp, Timestamp)>,
}

impl Node {
    fn time(&self, uptime_ms: u64) -> Time {
        Time { clock_ms: self.clock_ms, uptime_ms }
    }
}

const WINDOW_MS: u64 = 20;

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 500, ..ProptestConfig::default() })]

    #[test]
    fn no_timestamp_is_issued_twice_or_out_of_order(ops in proptest::collection::vec(op(), 1..200)) {
        let mut state = SystemState::default();
        let mut nodes: Vec<Node> = (0..3)
            .map(|_| Node {
                oracle: Oracle::new(WINDOW_MS),
                clock_ms: 1000,
                wanted: None,
                answers: std::collections::VecDeque::new(),
            })
            .collect();
        let mut leader = None;
        let mut issued = std::collections::BTreeMap::new();
        let mut latest = Timestamp::ZERO;
        let mut index = 0;
        for (uptime_ms, op) in (0..).step_by(5).zip(ops) {
            match op {
                Op::Grant(node, moves, count) => {
                    let one = &mut nodes[node];
                    one.clock_ms = one.clock_ms.saturating_add_signed(moves);
                    let time = one.time(uptime_ms);
                    match one.oracle.grant(time, count) {
                        Grant::Ready { first } => {
                            let after = first.plus(count);
                            assert!(first >= Timestamp::from_millis(one.clock_ms));
                            assert!(after <= state.timestamp_window, "not reserved");
                            if let Some((_, &before)) = issued.range(..after).next_back() {
                                assert!(before <= first, "issued twice");
                            }
                            assert!(issued.insert(first, after).is_none(), "issued twice");
                            if leader == Some(node) {
                                assert!(first >= latest, "out of order");
                                latest = after;
                            }
                        }
                        Grant::Reserve { until } => {
                            assert!(until > Timestamp::from_millis(one.clock_ms));
                            one.wanted = Some(until);
                        }
                        Grant::Wait | Grant::NotLeader => {}
                    }
                    one.wanted = one.wanted.or(one.oracle.wants_more(time));
                }
                // A deposed leader's proposals are never applied.
                Op::Propose(node) if leader == Some(node) => {
                    if let Some(until) = nodes[node].wanted.take() {
                        index += 1;
                        let SystemApplied::Reserved { from, until } =
                            state.apply(index, SystemCommand::ReserveTimestamps { until })
                        else {
                            panic!("refused");
                        };
                        nodes[node].answers.push_back((from, until));
                    }
                }
                Op::Hear(node) => {
                    if let Some((from, until)) = nodes[node].answers.pop_front() {
                        let time = nodes[node].time(uptime_ms);
                        nodes[node].oracle.reserved(from, until, time);
                    }
                }
                Op::Lead(node, notices) => {
                    if let Some(old) = leader.replace(node) && notices && old != node {
                        nodes[old].oracle.retire();
                    }
                    let time = nodes[node].time(uptime_ms);
                    nodes[node].oracle.lead(state.timestamp_window, time);
                    latest = latest.max(state.timestamp_window);
                }
                Op::Crash(node) => {
                    nodes[node].oracle = Oracle::new(WINDOW_MS);
                    nodes[node].answers.clear();
                }
                Op::Propose(_) => {}
            }
        }
    }

    #[test]
    fn grant_succeeds_after_the_requested_reservation(
        grants in proptest::collection::vec((0..10_000_u64, 1..1_000_000_u64), 1..50),
    ) {
        let mut oracle = Oracle::new(WINDOW_MS);
        let mut end = Timestamp::ZERO;
        oracle.lead(end, Time::default());
        for (clock_ms, count) in grants {
            let time = Time { clock_ms, uptime_ms: 0 };
            if let Grant::Reserve { until } = oracle.grant(time, count) {
                assert!(until > end, "reserves nothing");
                oracle.reserved(end, until, time);
                end = until;
                assert!(matches!(oracle.grant(time, count), Grant::Ready { .. }));
            }
            if let Some(until) = oracle.wants_more(time) {
                assert!(until > end, "reserves nothing");
                oracle.reserved(end, until, time);
                end = until;
                assert_eq!(oracle.wants_more(time), None);
            }
        }
    }

    /// A TTL is a difference of timestamps. The clock is right, or was once far ahead and has dragged the timestamps along.
    #[test]
    fn timestamps_never_outpace_real_time_across_leaders(
        steps in proptest::collection::vec((0..30_u64, any::<bool>(), 0..40_u64), 1..100),
        was_ahead_ms in prop_oneof![Just(0), Just(86_400_000)],
    ) {
        let at = |ms| Time { clock_ms: ms, uptime_ms: ms };
        let (mut oracle, mut end, mut now_ms) = (Oracle::new(WINDOW_MS), Timestamp::from_millis(was_ahead_ms), 0);
        oracle.lead(end, at(now_ms));
        let mut last: Option<(Timestamp, u64)> = None;
        for (passed_ms, fails_over, reservation_ms) in steps {
            now_ms += passed_ms;
            if fails_over {
                oracle = Oracle::new(WINDOW_MS);
                oracle.lead(end, at(now_ms));
            }
            oracle.reservation_took(reservation_ms);
            let issued = loop {
                match oracle.grant(at(now_ms), 1) {
                    Grant::Ready { first } => break first,
                    Grant::Reserve { until } => oracle.reserved(std::mem::replace(&mut end, until), until, at(now_ms)),
                    Grant::Wait => now_ms += 1,
                    Grant::NotLeader => panic!("it leads"),
                }
            };
            if let Some((before, before_ms)) = last.replace((issued, now_ms)) {
                assert!(issued.millis() - before.millis() <= now_ms - before_ms, "timestamps leapt at {now_ms}");
            }
        }
    }
}

//! Outcomes are retained for the promised time, and are identical on a replica that was restored from a checkpoint.

use super::super::{PartitionRestore, PartitionState};
use super::outcome::{Bounds, Outcome};
use crate::command::{Applied, Command};
use crate::ids::NodeId;
use crate::limits::{TXN_LIFE_MS_MAX, TXN_OUTCOME_MS_MAX, TXN_OUTCOME_MS_MIN, TXN_OUTCOMES_MAX};
use crate::timestamp::Timestamp;
use crate::txn::{Effects, TxnApplied, TxnEntry, TxnId, TxnStep};
use crate::wire;
use serde::Serialize;
use std::collections::BTreeMap;

/// Small enough for a test to exceed them.
const BOUNDS: Bounds = Bounds { loose_max: 300, all_max: 3000 };

/// A few pages more than the bound are kept.
const PAGES: usize = 4 * 256;

struct Bench {
    state: PartitionState,
    now: Timestamp,
    packs_outcomes: bool,
}

impl Bench {
    fn new(bounds: Bounds) -> Self {
        let mut state = PartitionState::new();
        state.outcomes.bounds = bounds;
        Self { state, now: Timestamp::from_millis(1 << 40), packs_outcomes: true }
    }

    fn pass(&mut self, ms: u64) {
        self.now = self.now.plus_millis(ms);
    }

    fn begin(&mut self) -> TxnId {
        self.now = self.now.plus(1);
        TxnId { begin: self.now, node: NodeId(self.now.0 % 3) }
    }

    fn entry(&mut self, steps: Vec<TxnStep>) -> TxnEntry {
        let (timestamp, packs_outcomes) = (self.now.plus(1), self.packs_outcomes);
        self.now = timestamp.plus(steps.len() as u64);
        TxnEntry {
            timestamp,
            gc_floor: Timestamp::ZERO,
            steps,
            has_leases: false,
            packs_outcomes,
            in_steps: true,
        }
    }

    fn apply(&mut self, steps: Vec<TxnStep>) -> Vec<TxnApplied> {
        let entry = self.entry(steps);
        apply(&mut self.state, entry)
    }

    /// Begins and commits a transaction.
    fn commit(&mut self) -> (TxnId, Timestamp) {
        let txn = self.begin();
        match self.apply(vec![commit(txn)])[..] {
            [TxnApplied::Committed(at)] => (txn, at),
            ref other => panic!("{other:?}"),
        }
    }
}

fn apply(state: &mut PartitionState, entry: TxnEntry) -> Vec<TxnApplied> {
    match state.apply(state.applied() + 1, Command::Txn(entry)) {
        Applied::Txns(answers) => answers,
        other => panic!("{other:?}"),
    }
}

fn commit(txn: TxnId) -> TxnStep {
    TxnStep::Commit {
        txn,
        participants: Vec::new(),
        effects: Effects::default(),
        before: None,
        is_replicated: false,
        result: None,
        locked_since: None,
    }
}

/// Commits transactions until the first outcome is discarded, and returns their number.
fn forgotten_after(bench: &mut Bench, pause_ms: u64, max: usize) -> usize {
    let (first, at) = bench.commit();
    for newer in 0..max {
        match bench.state.outcome(first) {
            Some(outcome) => assert_eq!(outcome, Outcome::Committed(at), "after {newer}"),
            None => {
                let asked = bench.apply(vec![TxnStep::Inquire { txn: first }]);
                assert_eq!(asked, [TxnApplied::Forgotten], "it is not taken for aborted");
                return newer;
            }
        }
        bench.pass(pause_ms);
        bench.commit();
    }
    max
}

#[test]
fn outcome_is_kept_until_the_count_limit() {
    let after = forgotten_after(&mut Bench::new(BOUNDS), 100, 10_000);
    assert!((BOUNDS.all_max..BOUNDS.all_max + PAGES).contains(&after), "after {after}");
}

#[test]
fn an_outcome_is_kept_for_a_minute_however_many_there_are() {
    let commits = BOUNDS.all_max * 3;
    let mut bench = Bench::new(BOUNDS);
    let known: Vec<_> = (0..commits).map(|_| bench.commit()).collect();
    bench.pass(TXN_OUTCOME_MS_MIN - 1);
    for _ in 0..600 {
        bench.commit();
    }
    for (txn, at) in &known {
        assert_eq!(bench.state.outcome(*txn), Some(Outcome::Committed(*at)));
    }
    // After the minimum retention, the excess outcomes are discarded.
    bench.pass(1000);
    for _ in 0..commits {
        bench.commit();
    }
    let kept = bench.state.outcomes();
    assert!(kept < commits + BOUNDS.all_max + PAGES, "{kept} are kept");
    assert_eq!(bench.state.outcome(known[0].0), None);
}

#[test]
fn an_outcome_is_kept_for_a_day_and_not_much_longer() {
    // Ten a minute, most of which are packed.
    let after = forgotten_after(&mut Bench::new(Bounds { all_max: usize::MAX, ..BOUNDS }), 6000, 20_000);
    let day = TXN_OUTCOME_MS_MAX as usize / 6000;
    assert!((day..day + PAGES).contains(&after), "after {after}");
    // One in ten minutes: each has a record of its own.
    let after = forgotten_after(&mut Bench::new(BOUNDS), 600_000, 200);
    assert!([144, 145].contains(&after), "after {after}");
}

#[test]
#[ignore = "long/components: commits a million transactions, which takes a minute in a debug build"]
fn a_million_newer_outcomes_take_16_mib() {
    let mut bench = Bench::new(super::Outcomes::default().bounds);
    let (first, at) = bench.commit();
    let mut bytes = 0;
    for newer in (0..).step_by(256) {
        let known = bench.state.outcome(first);
        if known.is_none() {
            println!("forgotten after {newer}; {bytes} bytes at the most");
            assert!((TXN_OUTCOMES_MAX..TXN_OUTCOMES_MAX + PAGES).contains(&newer), "after {newer}");
            break;
        }
        assert_eq!(known, Some(Outcome::Committed(at)));
        let begin = |bench: &mut Bench| {
            bench.pass(7);
            bench.begin()
        };
        let txns: Vec<TxnId> = (0..256).map(|_| begin(&mut bench)).collect();
        bench.apply(txns.into_iter().map(commit).collect());
        if newer % 1024 == 0 {
            checkpoint(&mut bench.state);
            // As a replica does. The queue of garbage counts as memory too.
            bench.state.raise_gc_floor(bench.now);
            bench.state.gc_step(usize::MAX);
        }
        bytes = bytes.max(bench.state.bytes());
    }
    assert!(bytes < 16 << 20, "{bytes} bytes");
}

/// The next pseudorandom number below `below`.
fn next(random: &mut u64, below: u64) -> u64 {
    *random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*random >> 33) % below
}

/// A replica that has only the versions of the current state.
fn copy(state: &PartitionState) -> PartitionState {
    let mut restore = PartitionRestore::new(state.header());
    state.dump().iter().try_for_each(|version| restore.add(version)).expect("is readable");
    let mut copy = restore.finish().expect("all of it is there");
    copy.count_outcomes();
    copy.outcomes.bounds = state.outcomes.bounds;
    copy
}

/// Ends a checkpoint, so that superseded versions can be removed.
fn checkpoint(state: &mut PartitionState) {
    drop(state.begin_flush());
    state.end_checkpoint(true);
    state.gc_outcomes(10_000);
}

#[test]
fn restored_replica_has_the_same_outcomes_in_any_order() {
    for seed in 0..6 {
        let (mut random, mut bench) = (seed, Bench::new(BOUNDS));
        let mut replica = copy(&bench.state);
        let mut open: Vec<TxnId> = Vec::new();
        let mut ended: BTreeMap<TxnId, Option<Timestamp>> = BTreeMap::new();
        for round in 0..8000 {
            bench.pass(next(&mut random, if seed % 2 == 0 { 200 } else { 3000 }));
            open.push(bench.begin());
            // Some stay open for long.
            let old = next(&mut random, 10) == 0;
            let place = if old { next(&mut random, open.len() as u64) as usize } else { open.len() - 1 };
            let txn = open.swap_remove(place);
            // A commit is never retried after a minute.
            let committed = ended.get(&txn).copied().flatten();
            if committed.is_some_and(|at| bench.now.millis() - at.millis() > TXN_OUTCOME_MS_MIN / 2) {
                continue;
            }
            let (step, aborts) = match next(&mut random, 10) {
                0 => (TxnStep::Abort { txn, why: "as asked".into() }, true),
                1 => (TxnStep::Inquire { txn }, false),
                _ => (commit(txn), false),
            };
            let entry = bench.entry(vec![step]);
            let answers = apply(&mut bench.state, entry.clone());
            assert_eq!(apply(&mut replica, entry), answers, "seed {seed}, round {round}");
            let committed = match &answers[..] {
                [TxnApplied::Committed(at)] => Some(*at),
                // It is unknown whether it had committed, and nothing prevents a later commit.
                [TxnApplied::Forgotten] if aborts => continue,
                [TxnApplied::Aborted(_) | TxnApplied::Forgotten | TxnApplied::Refused(_)] => None,
                other => panic!("{other:?}"),
            };
            let first = ended.entry(txn).or_insert(committed);
            assert_eq!(*first, committed, "seed {seed}, round {round}: {txn} ended twice");
            if next(&mut random, 20) == 0 {
                open.push(txn);
            }
            if next(&mut random, 500) == 0 {
                replica = copy(&bench.state);
            }
            if next(&mut random, 300) == 0 {
                checkpoint(&mut bench.state);
            }
        }
        assert_eq!(bench.state.digest(), replica.digest());
        assert_eq!(bench.state.digest(), bench.state.recompute_digest());
        assert_eq!(bench.state.outcomes(), replica.outcomes());
        let mut forgotten = 0;
        for (txn, committed) in ended {
            match (bench.state.outcome(txn), committed) {
                (Some(Outcome::Committed(at)), Some(committed)) => assert_eq!(at, committed),
                (Some(Outcome::Aborted(_) | Outcome::Forgotten), None) => {}
                (None, Some(_)) if txn.begin <= bench.state.commit_floor => forgotten += 1,
                (None, None) if bench.now.millis() - txn.begin.millis() > TXN_LIFE_MS_MAX => {}
                (found, committed) => panic!("seed {seed}: {txn} is {found:?}, and was {committed:?}"),
            }
        }
        assert!(forgotten > 0, "seed {seed}: there were too few");
    }
}

#[test]
fn loose_outcomes_of_older_entries_are_packed_by_newer_ones() {
    #[derive(Serialize)]
    struct Older {
        timestamp: Timestamp,
        gc_floor: Timestamp,
        steps: Vec<TxnStep>,
    }
    let older = Older { timestamp: Timestamp(7), gc_floor: Timestamp(3), steps: Vec::new() };
    let read: TxnEntry = wire::generic::decode(&wire::generic::encode(&older)).expect("it is read");
    assert!(!read.packs_outcomes && read.timestamp == older.timestamp);

    let mut bench = Bench::new(Bounds { all_max: usize::MAX, ..BOUNDS });
    bench.packs_outcomes = false;
    let known: Vec<_> = (0..2000).map(|_| bench.commit()).collect();
    let aborted = bench.begin();
    bench.apply(vec![TxnStep::Abort { txn: aborted, why: "as asked".into() }]);
    assert_eq!(bench.state.outcomes.loose, 2001);
    // The state depends only on the records, not on the entries that wrote them.
    bench.state = copy(&bench.state);
    bench.packs_outcomes = true;
    bench.pass(TXN_OUTCOME_MS_MIN + 1000);
    for _ in 0..2000 {
        bench.commit();
        bench.pass(100);
    }
    assert!(bench.state.outcomes.loose < 2000, "{:?}", bench.state.outcomes);
    for (txn, at) in known {
        assert_eq!(bench.state.outcome(txn), Some(Outcome::Committed(at)));
    }
    assert!(matches!(bench.state.outcome(aborted), Some(Outcome::Aborted(_))));
}

#[test]
fn a_transaction_commits_at_any_age_unless_it_was_aborted_or_has_lost_its_lease() {
    let mut bench = Bench::new(BOUNDS);
    let [expired, open, aborted] = [(); 3].map(|()| bench.begin());
    let step = |bench: &mut Bench, step, gc_floor| {
        let entry = TxnEntry { has_leases: true, gc_floor, ..bench.entry(vec![step]) };
        apply(&mut bench.state, entry).remove(0)
    };
    let is_committed = |applied| matches!(applied, TxnApplied::Committed(_));
    assert!(!is_committed(step(&mut bench, TxnStep::Inquire { txn: aborted }, open.begin)));

    // Enough outcomes and time for the record of the abort to be packed and then forgotten, if it could be.
    for _ in 0..BOUNDS.all_max / 2 {
        bench.pass(TXN_LIFE_MS_MAX / 500);
        let txn = bench.begin();
        step(&mut bench, TxnStep::Inquire { txn }, open.begin);
    }
    let outcomes =
        [expired, open, aborted].map(|txn| is_committed(step(&mut bench, commit(txn), open.begin)));
    assert_eq!(outcomes, [false, true, false]);
}

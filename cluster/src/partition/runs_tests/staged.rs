//! The staged parts of a spilled transaction, on a replica that flushes, merges and restarts between the entries.

use super::commands::KEYSPACES;
use super::{Bench, comparable, run};
use crate::command::{Applied, Command};
use crate::ids::{NodeId, PartitionId};
use crate::key::EncodedKey;
use crate::timestamp::Timestamp;
use crate::txn::{Conflict, Effects, Prepare, TxnApplied, TxnEntry, TxnId, TxnPut, TxnStep};
use std::ops::Range;

const LARGE: TxnId = TxnId { begin: Timestamp(1), node: NodeId(1) };
const PARTS: u8 = 6;
const PART_KEYS: u8 = 4;
const VALUE_BYTES: usize = 500;

fn key(number: u8) -> EncodedKey {
    EncodedKey::from_parts(KEYSPACES[0], &[number])
}

fn prepare(txn: TxnId, part: u8, keys: Range<u8>) -> TxnStep {
    let put = |number| TxnPut {
        key: key(number),
        value: Some(vec![number; VALUE_BYTES].into()),
        since: Timestamp::MAX,
        lifetime: None,
        is_locked: true,
    };
    let effects = Effects { writes: keys.map(put).collect(), ..Effects::default() };
    TxnStep::Prepare(Prepare {
        txn,
        anchor: PartitionId(9),
        part: part.into(),
        effects,
        is_draining: false,
        is_staged: txn == LARGE,
    })
}

fn part(number: u8) -> TxnStep {
    prepare(LARGE, number, number * PART_KEYS..(number + 1) * PART_KEYS)
}

fn apply(bench: &mut Bench, step: TxnStep) -> TxnApplied {
    let (timestamp, gc_floor) = (bench.model.last_timestamp().plus(2), Timestamp::ZERO);
    let entry = TxnEntry {
        timestamp,
        gc_floor,
        steps: vec![step],
        has_leases: true,
        packs_outcomes: true,
        in_steps: true,
    };
    let command = Command::Txn(entry);
    let applied = bench.model.apply(bench.log.len() as u64 + 1, command.clone());
    bench.log.push((command, comparable(applied.clone())));
    bench.catch_up();
    (0..bench.dice.below(30)).for_each(|_| bench.background());
    if bench.dice.below(3) == 0 {
        bench.subject.restart();
        bench.catch_up();
    }
    let Applied::Txns(mut answers) = applied else { panic!("{applied:?}") };
    answers.remove(0)
}

fn staged(seed: u64) -> Bench {
    let mut bench = run(seed, 0);
    for number in (0..PARTS).chain([2]) {
        assert_eq!(apply(&mut bench, part(number)), TxnApplied::Prepared);
    }
    let small = TxnId { node: NodeId(2), ..LARGE };
    let conflict = Conflict::Staged { key: key(5), by: LARGE, is_committed: false };
    assert_eq!(apply(&mut bench, prepare(small, 0, 5..6)), TxnApplied::Refused(conflict));
    bench
}

#[test]
fn each_key_of_a_commit_is_installed_or_guarded() {
    for seed in 0..10 {
        let mut bench = staged(seed);
        let at = bench.model.last_timestamp().plus(1);
        for installed in 0..=PARTS {
            // After the first step, an anchor that has forgotten the commit undoes nothing.
            if installed == 2 {
                let abort = TxnStep::Resolve { txn: LARGE, committed: None };
                assert_eq!(apply(&mut bench, abort), TxnApplied::ResolvedPart);
            }
            let answer = apply(&mut bench, TxnStep::Resolve { txn: LARGE, committed: Some(at) });
            assert_eq!(answer == TxnApplied::Resolved, installed == PARTS);
            for number in 0..PARTS * PART_KEYS {
                let version =
                    bench.model.get(&key(number), Timestamp::MAX).unwrap().map(|found| found.version);
                let is_guarded = bench.model.intents(&key(number)).count() > 0;
                let expected = if number < installed * PART_KEYS { (Some(at), false) } else { (None, true) };
                assert_eq!((version, is_guarded), expected, "seed {seed}, key {number}");
            }
        }
        assert!(matches!(apply(&mut bench, part(3)), TxnApplied::Refused(_)), "a late duplicate");
    }
}

#[test]
fn compaction_discards_the_parts_of_an_abort() {
    for seed in 0..10 {
        let mut bench = staged(seed);
        // Parts and records have no time, so a sweep must not take their runs for old ones.
        assert!(bench.subject.checkpoint().1.iter().all(|(info, _)| info.summary.oldest == Timestamp::MAX));
        assert_eq!(apply(&mut bench, TxnStep::Resolve { txn: LARGE, committed: None }), TxnApplied::Resolved);
        bench.subject.settle();
        let stored: u64 = bench.subject.checkpoint().1.iter().map(|(info, _)| info.summary.bytes).sum();
        assert!(stored < VALUE_BYTES as u64, "seed {seed}: {stored} bytes");
    }
}

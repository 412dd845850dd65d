//! A replica that flushes, merges, evicts, loads and restarts in any order, against one that keeps everything in memory.

mod commands;
mod eviction;
mod history;
mod replica;
mod sharing;
mod staged;

use super::{DiskScan, KeyLoad, Load, Loaded, PartitionState};
use crate::command::{Applied, Command};
use crate::key::EncodedKey;
use crate::run::{Block, Leveled};
use crate::timestamp::Timestamp;
use crate::txn::{Conflict, TxnApplied};
use crate::wire::{RangePage, RangeScan, Versioned};
use commands::{Commands, Dice, KEYSPACES};
use proptest::prelude::*;
use replica::{Pending, Subject};

/// A read that waits for a load, with the answer that the model gave when it began.
#[allow(clippy::large_enum_variant, reason = "few reads wait at a time")]
enum Read {
    Get(Timestamp, Option<Versioned>),
    Scan(DiskScan, RangeScan, RangePage),
    /// No request waits for it.
    Prefetch,
}

struct Bench {
    dice: Dice,
    commands: Commands,
    model: PartitionState,
    /// Each entry with the model's result.
    log: Vec<(Command, Applied)>,
    subject: Subject,
    reads: Vec<(Pending, Read)>,
}

/// Which of several conflicts is reported depends on the tombstones that a replica still has.
fn comparable(applied: Applied) -> Applied {
    let Applied::Txns(answers) = applied else { return applied };
    let same = |answer| {
        if let TxnApplied::Refused(_) = answer { TxnApplied::Refused(Conflict::TooOld) } else { answer }
    };
    Applied::Txns(answers.into_iter().map(same).collect())
}

impl Bench {
    fn step(&mut self) {
        match self.dice.below(20) {
            0..6 => {
                let command = self.commands.next(&mut self.dice, &self.model);
                let applied = self.model.apply(self.log.len() as u64 + 1, command.clone());
                self.log.push((command, comparable(applied)));
                self.catch_up();
            }
            6..9 => self.get(),
            9..12 => self.scan(),
            12 if self.dice.below(4) == 0 => {
                self.reads.clear();
                self.subject.restart();
                self.catch_up();
            }
            13 if self.dice.below(4) == 0 => {
                if let Some(load) = self.subject.state.warm_up(true) {
                    self.reads.push((self.subject.begin_load(load), Read::Prefetch));
                }
            }
            _ => self.background(),
        }
    }

    /// Anything that can happen while an entry waits for a load.
    fn background(&mut self) {
        if !self.reads.is_empty() && self.dice.below(2) == 0 {
            let (pending, read) = self.reads.swap_remove(self.dice.below(self.reads.len() as u64) as usize);
            self.finish(pending, read);
        } else {
            self.subject.maintain(&mut self.dice);
        }
    }

    fn catch_up(&mut self) {
        while let Some((command, expected)) = self.log.get(self.subject.state.applied() as usize).cloned() {
            for attempt in 0.. {
                let Some(load) = self.subject.state.prepare_apply(&command) else { break };
                assert!(attempt < 1000, "the loads never end: {load:?}");
                let pending = self.subject.begin_load(load);
                (0..self.dice.below(4)).for_each(|_| self.background());
                self.finish(pending, Read::Prefetch);
                (0..self.dice.below(4)).for_each(|_| self.background());
            }
            let index = self.subject.state.applied() + 1;
            assert_eq!(comparable(self.subject.state.apply(index, command.clone())), expected, "{command:?}");
            assert_eq!(self.subject.state.digest_at(index), self.model.digest_at(index), "{command:?}");
        }
        let state = &self.subject.state;
        assert_eq!((state.usage(), state.recompute_digest()), (self.model.usage(), self.model.digest()));
        assert!(
            state.next_end().unwrap_or(Timestamp::MAX) <= self.model.next_end().unwrap_or(Timestamp::MAX)
        );
    }

    fn snapshot(&mut self) -> Timestamp {
        let (floor, last) = (self.model.gc_floor().0, self.model.last_timestamp().0);
        Timestamp(if self.dice.below(2) == 0 { last } else { floor + self.dice.below(last - floor + 1) })
    }

    fn get(&mut self) {
        let key = self.dice.key();
        let at = if self.dice.below(3) == 0 { Timestamp::MAX } else { self.snapshot() };
        if self.model.is_dropped(&key) {
            return;
        }
        let expected = self.model.get(&key, at).unwrap();
        match self.subject.state.get(&key, at) {
            Ok(found) => assert_eq!(found, expected, "{key:?} at {at}"),
            Err(_) => {
                let pending =
                    self.subject.begin_load(Load::Keys(vec![KeyLoad { key, at, is_stub_enough: false }]));
                self.reads.push((pending, Read::Get(at, expected)));
            }
        }
    }

    fn scan(&mut self) {
        let (start, end) = self.dice.range();
        let scan = RangeScan {
            start,
            end: Some(end),
            at: self.snapshot(),
            limit: [1, 2, 5, 1000][self.dice.below(4) as usize],
            bytes_max: [1, 200, 1 << 20][self.dice.below(3) as usize],
            keys_only: self.dice.below(5) == 0,
            is_reverse: self.dice.below(2) == 0,
        };
        // A reader waits for the transactions that may commit below its snapshot.
        if !self.model.is_dropped(&scan.start) && self.model.intents_of(&scan).is_empty() {
            let expected = self.model.scan(&scan).unwrap();
            self.continue_scan(DiskScan::new(scan.clone()), scan, expected);
        }
    }

    fn continue_scan(&mut self, mut disk_scan: DiskScan, scan: RangeScan, expected: RangePage) {
        match disk_scan.advance(&self.subject.state) {
            Ok(page) => assert_same_page(&page, &expected, &scan),
            Err(load) => {
                self.reads.push((self.subject.begin_load(*load), Read::Scan(disk_scan, scan, expected)))
            }
        }
    }

    fn finish(&mut self, Pending { begun, load, runs }: Pending, mut read: Read) {
        let (loaded, state) = (load.read(&runs).unwrap(), &mut self.subject.state);
        let page = match (&mut read, &load, &loaded) {
            (Read::Scan(scan, ..), Load::Range { scan: read, .. }, Loaded::Range(page)) => {
                scan.merge(state, read, page)
            }
            _ => None,
        };
        state.finish_load(begun, &load, Some(&loaded));
        match (read, loaded, page) {
            (Read::Get(at, expected), Loaded::Keys(versions), _) => {
                assert_eq!(state.get_loaded(versions[0].as_ref(), at), expected, "{load:?}");
            }
            (Read::Scan(_, scan, _), ..) if scan.at < state.gc_floor() || state.is_dropped(&scan.start) => {}
            (Read::Scan(_, scan, expected), _, Some(page)) => assert_same_page(&page, &expected, &scan),
            (Read::Scan(disk_scan, scan, expected), _, None) => self.continue_scan(disk_scan, scan, expected),
            _ => {}
        }
    }
}

fn assert_same_page(page: &RangePage, expected: &RangePage, scan: &RangeScan) {
    assert_eq!(page.entries, expected.entries, "{scan:?}");
    // A full page does not read the disk only to find that nothing follows.
    assert!(page.more == expected.more || page.more && page.entries.len() == scan.limit as usize, "{scan:?}");
}

fn run(seed: u64, steps: usize) -> Bench {
    let (model, log, subject, reads) = Default::default();
    let mut bench = Bench { dice: Dice(seed), commands: Commands::default(), model, log, subject, reads };
    bench.subject.leveled = (seed % 2 == 1).then(|| Leveled::new(500 << (seed % 3)));
    (0..steps).for_each(|_| bench.step());
    bench
}

#[test]
fn eviction_and_compaction_change_no_result() {
    let seeds = std::env::var("TRANDB_SEEDS").map_or(16, |seeds| seeds.parse().unwrap());
    let (mut loads, mut blocks) = (0, 0);
    for seed in 0..seeds {
        let bench = std::panic::catch_unwind(|| run(seed, 1500)).unwrap_or_else(|_| panic!("seed {seed}"));
        loads += bench.subject.loads;
        blocks += bench.subject.blocks + bench.subject.state.ingested.added();
    }
    assert!(loads > 100 * seeds, "only {loads} loads");
    assert!(blocks > 10 * seeds, "only {blocks} ingested blocks");
}

#[test]
fn a_partition_at_rest_keeps_only_its_live_data() {
    for seed in 0..8 {
        let mut bench = run(seed, 1000);
        while let Some((pending, read)) = bench.reads.pop() {
            bench.finish(pending, read);
        }
        let command = bench.commands.expire_history();
        bench.log.push((command.clone(), bench.model.apply(bench.log.len() as u64 + 1, command)));
        bench.catch_up();
        bench.subject.settle();

        let state = &bench.subject.state;
        let live: u64 = state.usage().values().map(|usage| usage.keys).sum();
        assert!(state.is_all_in_memory() && !state.has_garbage());
        assert_eq!((state.versions(), state.recompute_digest()), (live, bench.model.digest()), "seed {seed}");
        let is_stored = |keyspace| bench.subject.stored_keyspaces().contains(&keyspace);
        for keyspace in KEYSPACES
            .into_iter()
            .filter(|&keyspace| state.is_purged(EncodedKey::from_parts(keyspace, b"").as_bytes()))
        {
            assert!(!is_stored(keyspace), "seed {seed}: {keyspace} was purged");
        }
    }
}

proptest! {
    #[test]
    fn any_bytes_are_parsed_as_a_block_without_a_panic(
        mut bytes in prop::collection::vec(prop_oneof![4 => 0..3_u8, 1 => any::<u8>()], 0..60),
        offsets in prop::collection::vec(0..70_u32, 0..5),
    ) {
        bytes.extend(offsets.iter().chain(&[offsets.len().saturating_sub(1) as u32]).flat_map(|offset| offset.to_le_bytes()));
        if let Some(block) = Block::parse(bytes.into()) {
            prop_assert_eq!(block.entries().count() + 1, offsets.len());
        }
    }
}

//! Slices of runs against filtered lists of entries, and the bases of targets against their source.

use super::commands::{Dice, KEYSPACES};
use super::replica::{builder, store};
use super::{Bench, comparable, run};
use crate::change_records::record_key;
use crate::command::{Command, WriteBatch};
use crate::digest::Digest;
use crate::forgotten::Forgotten;
use crate::ids::{KeyspaceId, NodeId};
use crate::key::{EncodedKey, Token};
use crate::keyspace::{KeyKind, Placement};
use crate::layout::Base;
use crate::mvcc::StoredVersion;
use crate::partition::chain::Chain;
use crate::partition::{BaseBuilder, PartitionHeader, PartitionState, Retention};
use crate::reshape::ReshapeStep;
use crate::run::{Access, Entry, Merge, Run, RunScan, Slice, get, scan, versions_after};
use crate::span::{Span, Territory};
use crate::timestamp::Timestamp;
use crate::txn::{TxnEntry, TxnId, TxnStep};
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

type Position = (EncodedKey, Timestamp);

fn tokens(start: u64, end: Option<u64>) -> Span {
    let at = |token| Territory { start: Token(token), ..Territory::default() };
    Span { start: at(start), end: end.map(at) }
}

fn position(stored: &StoredVersion) -> Position {
    (stored.key.clone(), stored.version.timestamp)
}

fn all_versions(run: &Arc<Run>) -> Vec<Position> {
    let mut all: Vec<Position> = Vec::new();
    loop {
        let page = versions_after(run, all.last(), 150).unwrap();
        if page.is_empty() {
            return all;
        }
        all.extend(page.iter().map(position));
    }
}

/// Checks every way to read a run. `entries` are those of its file, and `visible` those of its slice.
fn check_reads(run: &Arc<Run>, entries: &[Position], visible: &[Position], dice: &mut Dice) {
    let runs = std::slice::from_ref(run);
    assert_eq!(all_versions(run), visible);
    let (mut merge, mut output) =
        (Merge::new(runs, Box::new(Retention::new(&PartitionHeader::default(), true))), builder());
    while !merge.step(&mut output, 200).unwrap() {}
    assert_eq!(store(output).1.map_or(Vec::new(), |merged| all_versions(&merged)), visible);

    for _ in 0..20 {
        let mut bounds = [(); 2].map(|()| entries[dice.below(entries.len() as u64) as usize].0.clone());
        bounds.sort();
        let ([start, end], at) = (bounds, Timestamp(1 + dice.below(4)));
        let found = get(runs, start.as_bytes(), at, Access::Request).unwrap().map(|found| found.timestamp);
        assert_eq!(found, visible.iter().find(|it| it.0 == start && it.1 <= at).map(|it| it.1));

        let mut expected: Vec<_> = visible.iter().filter(|it| start <= it.0 && it.0 < end).cloned().collect();
        let mut visited = Vec::new();
        let visit = |entry: Entry<'_>| {
            visited.push((EncodedKey::copied(entry.key), entry.timestamp));
            ControlFlow::Continue(())
        };
        run.visit_from((start.as_bytes(), Timestamp::MAX), end.as_bytes(), |_| true, visit).unwrap();
        assert_eq!(visited, expected);

        expected.retain(|it| it.1 <= at);
        expected.dedup_by(|older, newer| older.0 == newer.0);
        let (limit, bytes_max, access) = (usize::MAX, usize::MAX, Access::Request);
        let mut read = RunScan { start, end, at, is_reverse: false, limit, bytes_max, access };
        for _ in 0..2 {
            let page = scan(runs, &read).unwrap();
            assert_eq!(page.entries.iter().map(position).collect::<Vec<_>>(), expected, "{read:?}");
            read.is_reverse = true;
            expected.reverse();
        }
    }
}

#[test]
fn every_read_of_a_slice_sees_exactly_its_entries() {
    let placements = [Placement::Hash, Placement::Range, Placement::Prefix(b'/'), Placement::Range];
    let keyspaces: Vec<_> =
        (2..).zip(placements).map(|(nth, it)| KeyspaceId::new(nth, it, KeyKind::Bytes)).collect();
    let (mut seen, mut hidden) = (0, 0);
    for seed in 0..20 {
        let (mut dice, mut entries) = (Dice(seed), Vec::new());
        for &keyspace in keyspaces.iter().chain(&[KeyspaceId::INTERNAL]) {
            for number in 0..30 {
                let key = EncodedKey::from_parts(keyspace, &[b'a' + number / 5, b'/', number]);
                if keyspace != KeyspaceId::INTERNAL && dice.below(3) == 0 {
                    let txn = TxnId { begin: Timestamp(dice.below(9)), node: NodeId(1) };
                    entries.push((record_key(txn, number.into(), &key), Timestamp(1 + dice.below(4))));
                }
                entries.extend(
                    (1..=4).rev().filter(|_| dice.below(2) == 0).map(|at| (key.clone(), Timestamp(at))),
                );
            }
        }
        entries.sort_by(|one, other| one.0.cmp(&other.0));
        let mut output = builder();
        for (key, timestamp) in &entries {
            output.add(Entry {
                key: key.as_bytes(),
                timestamp: *timestamp,
                value: Some(b"value"),
                expires: None,
            });
        }

        // A split of the ring, a second one, an extraction, and a split of the extracted keyspace.
        let ordered = Span::whole(keyspaces[1]);
        let at =
            |letter: u64| Territory { first_key: vec![b'a' + letter as u8].into(), ..ordered.start.clone() };
        let spans = [
            tokens(dice.below(u64::MAX / 3), None),
            tokens(0, Some(u64::MAX - dice.below(u64::MAX / 3))),
            ordered.clone(),
            Span { start: at(dice.below(3)), end: Some(at(3 + dice.below(3))) },
        ];
        let (mut run, mut visible) = (store(output).1.unwrap(), entries.clone());
        for span in spans {
            let excluded: BTreeSet<_> = keyspaces.iter().copied().filter(|_| dice.below(8) == 0).collect();
            let upto = Timestamp(3 + dice.below(2));
            visible.retain(|(key, at)| {
                let key = &*key.home();
                let is_inside =
                    span.contains(key) && span.start.keyspace.is_none_or(|only| only == key.keyspace());
                !key.is_internal() && is_inside && !excluded.contains(&key.keyspace()) && *at <= upto
            });
            run = Arc::new(run.sliced(&Slice::new(&span, excluded, upto), 0));
            check_reads(&run, &entries, &visible, &mut dice);
            (seen, hidden) = (seen + visible.len(), hidden + entries.len() - visible.len());
        }
    }
    assert!(seen > 1000 && hidden > 1000, "{seen} visible and {hidden} hidden entries");
}

impl Bench {
    pub(super) fn append(&mut self, command: Command) {
        let applied = self.model.apply(self.log.len() as u64 + 1, command.clone());
        self.log.push((command, comparable(applied)));
        self.catch_up();
    }

    fn append_step(&mut self, step: TxnStep) {
        let (timestamp, gc_floor) = (self.model.last_timestamp().plus(1), Timestamp::ZERO);
        let steps = vec![step];
        self.append(Command::Txn(TxnEntry {
            timestamp,
            gc_floor,
            steps,
            has_leases: true,
            packs_outcomes: true,
            in_steps: true,
        }));
    }

    /// The keys and the digest that a target must start with.
    fn expected_base(&self, span: &Span, upto: Timestamp) -> (u64, Digest) {
        let (mut keys, mut digest) = (0, Digest::default());
        for chain in self.model.keys.iter().filter(|chain| !self.model.is_purged(chain.key())) {
            let key = chain.to_key();
            let live = chain
                .visible(upto)
                .filter(|it| it.lives_at(upto) && !key.is_internal() && span.contains(&key));
            if let Some(one) = live.and_then(|live| live.digest(chain.key())) {
                keys += 1;
                digest.add(one);
            }
        }
        (keys, digest)
    }

    fn open_base(&mut self, span: &Span, base: &Base) -> PartitionState {
        let (header, runs) = self.subject.checkpoint();
        assert!(header.covers(1, base) && !header.covers(2, base));
        let slice = Slice::new(span, base.purged.clone(), base.upto);
        let mut builder = BaseBuilder::new(2, 1, base, &slice, &runs);
        let (mut is_done, mut index_infos, mut index_runs) = (false, Vec::new(), Vec::new());
        while !is_done {
            is_done = builder.step(300).unwrap();
            let mut output = super::replica::builder();
            builder.take_index_run(is_done).iter().flat_map(|it| it.entries()).for_each(|it| output.add(it));
            let (info, run) = store(output);
            index_infos.extend(info);
            index_runs.extend(run);
        }
        let (header, manifest, slices) = builder.finish(index_infos);

        let slice = slice.without(KEYSPACES.into_iter().filter(|id| base.forgotten.contains(*id)));
        let views = runs.iter().map(|(_, run)| Arc::new(run.sliced(&slice, 0)));
        let views: Vec<_> = views.filter(|view| !all_versions(view).is_empty()).collect();
        assert_eq!((manifest.runs.len(), slices.len()), (views.len() + index_runs.len(), views.len()));
        let runs = [views, index_runs].concat();
        self.check_expiry(span, PartitionState::open(&header, &manifest, &runs).unwrap(), &runs);
        PartitionState::open(&header, &manifest, &runs).unwrap()
    }

    /// All values of a target that have a TTL expire.
    fn check_expiry(&self, span: &Span, mut state: PartitionState, runs: &[Arc<Run>]) {
        let upto = state.last_timestamp();
        let stays = |chain: &&Chain| {
            let key = chain.to_key();
            let lasts = chain.visible(upto).is_some_and(|it| it.value.is_some() && it.ends.is_none());
            lasts && span.contains(&key) && state.usage().contains_key(&key.keyspace())
        };
        let expected = self.model.keys.iter().filter(stays).count() as u64;

        let (timestamp, gc_floor) = (upto.plus(1000), Timestamp::ZERO);
        let command = Command::Write(WriteBatch { timestamp, gc_floor, writes: Vec::new() });
        while let Some(load) = state.prepare_apply(&command) {
            let begun = state.begin_load();
            state.finish_load(begun, &load, Some(&load.read(runs).unwrap()));
        }
        state.apply(3, command);
        assert_eq!((state.live_keys(), state.next_end()), (expected, None));
    }
}

#[test]
fn every_checkpoint_of_a_pinned_source_yields_the_same_base() {
    let mut keys = 0;
    for seed in 0..8 {
        let mut bench = run(seed, 600);
        if seed % 4 == 0 {
            bench.append_step(TxnStep::Forget(Forgotten::up_to(2, [KEYSPACES[0]].into_iter())));
        }
        bench.append_step(TxnStep::Reshape(1, ReshapeStep::Pin));
        let (floor, upto) = (bench.model.gc_floor(), bench.model.last_timestamp());
        let PartitionHeader { purged, forgotten, .. } = bench.model.header();
        let base = Base { floor, upto, settled: upto, purged, forgotten };
        let targets = [tokens(0, Some(1 << 63)), tokens(1 << 63, None)];
        let expected = targets.each_ref().map(|span| bench.expected_base(span, upto));
        keys += expected[0].0 + expected[1].0;

        // In some runs the keyspace is purged before its last versions are flushed.
        for round in 0..3 {
            if round == seed % 2 {
                bench.append_step(TxnStep::DropKeys {
                    keyspace: KEYSPACES[0],
                    at_once: true,
                    keeps_history: false,
                });
            }
            for _ in 0..60 {
                if let command @ Command::Write(_) = bench.commands.next(&mut bench.dice, &bench.model) {
                    bench.append(command);
                }
                bench.background();
            }
            for (span, expected) in targets.iter().zip(expected) {
                let state = bench.open_base(span, &base);
                assert_eq!((state.live_keys(), state.digest()), expected, "seed {seed}, round {round}");
                assert!(!state.is_serving());
            }
        }
    }
    assert!(keys > 100, "only {keys} keys");
}

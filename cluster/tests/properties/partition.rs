//! Compares a partition with a model of its log, under any order of writes, garbage collection, checkpoints, eviction and crashes.

use crate::disk::Disk;
use crate::twin::Twin;
use bytes::Bytes;
use proptest::prelude::*;
use trandb_cluster::change::{Append, Change};
use trandb_cluster::command::{Command, Condition, Write, WriteBatch};
use trandb_cluster::mvcc::{KEY_OVERHEAD_BYTES, PAST_OVERHEAD_BYTES, StoredVersion};
use trandb_cluster::partition::{Checked, PartitionState};
use trandb_cluster::times::Lifetime;
use trandb_cluster::wire::RangeScan;
use trandb_cluster::{EncodedKey, KeyspaceId, Timestamp};

/// A key's index, its new value, a number that selects the condition, and the value's TTL, if any.
type Wanted = (usize, Option<u8>, u8, Option<u64>);

#[derive(Debug, Clone)]
enum Op {
    /// `ahead` is the first timestamp's distance from the last one used (zero is stale); `floor_behind` is the GC floor's lag.
    Write {
        ahead: u64,
        floor_behind: u64,
        writes: Vec<Wanted>,
    },
    Skip,
    Gc(usize),
    Check(usize),
    Begin,
    Step(usize),
    Commit,
    Fail,
    Checkpoint,
    Crash,
    Evict,
    Compare,
}

fn op() -> impl Strategy<Value = Op> {
    let ttl = proptest::option::weighted(0.3, 0..15_u64);
    let write = (0..KEYS.len(), proptest::option::of(any::<u8>()), any::<u8>(), ttl);
    prop_oneof![
        8 => (0..6_u64, 0..20_u64, proptest::collection::vec(write, 0..4))
            .prop_map(|(ahead, floor_behind, writes)| Op::Write { ahead, floor_behind, writes }),
        1 => Just(Op::Skip),
        3 => prop_oneof![0..12_usize, Just(100)].prop_map(Op::Gc),
        2 => (0..4_usize).prop_map(Op::Check),
        1 => Just(Op::Begin),
        4 => (0..400_usize).prop_map(Op::Step),
        2 => Just(Op::Commit),
        1 => Just(Op::Fail),
        3 => Just(Op::Checkpoint),
        1 => Just(Op::Crash),
        1 => Just(Op::Evict),
        1 => Just(Op::Compare),
    ]
}

const KEYS: [&str; 6] = ["a", "aa", "b", "ba", "c", "d"];

fn key(text: &str) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, text.as_bytes())
}

/// Mostly short; some are too long to be kept together with their keys.
fn value_of(byte: u8) -> Bytes {
    let length = if byte.is_multiple_of(16) { 1500 } else { usize::from(byte) % 70 };
    vec![byte; length].into()
}

#[derive(Default)]
struct Bench {
    twin: Twin,
    state: PartitionState,
    disk: Disk,
}

impl Bench {
    fn step(&mut self, op: Op) {
        match op {
            Op::Write { ahead, floor_behind, writes } => self.write(ahead, floor_behind, &writes),
            Op::Skip => {
                self.twin.skip();
                self.state.skip(self.twin.index());
            }
            Op::Gc(steps) => self.collect(steps),
            Op::Check(keys) => {
                let checked = self.state.check_step(keys, usize::MAX);
                assert!(checked.is_none_or(|checked| checked == Checked::Sound), "{checked:?}");
            }
            Op::Begin => self.disk.begin(&mut self.state),
            Op::Step(bytes) => drop(self.disk.step(&self.state, bytes)),
            Op::Commit => drop(self.disk.commit(&mut self.state)),
            Op::Fail => self.disk.fail(&mut self.state),
            Op::Checkpoint => drop(self.disk.checkpoint(&mut self.state)),
            Op::Crash => {
                self.state = self.disk.open();
                self.compare_past();
                self.twin.replay(&self.disk, &mut self.state);
            }
            Op::Evict => drop(self.state.evict_step(10)),
            Op::Compare => self.compare(),
        }
    }

    /// Runs one GC step, and checks that it removes no more than allowed and that the remaining garbage is tracked.
    fn collect(&mut self, steps: usize) {
        let before = self.state.versions();
        let gone = self.state.gc_step(steps);
        assert!(gone <= steps, "{gone} versions in {steps} steps");
        assert_eq!(before - self.state.versions(), gone as u64);
        let floor = self.twin.gc_floor;
        let oldest = self.state.garbage_since();
        assert_eq!(self.state.has_garbage(), oldest.is_some_and(|since| since <= floor));
        let stored = self.state.dump();
        // No key with old versions is overlooked: the oldest tracked garbage is no younger than any that exists.
        let now = self.twin.last_timestamp;
        let since = |versions: &[StoredVersion]| match versions {
            // A version that was loaded from a run is garbage only since its load.
            [only] if only.version.index <= 1 => None,
            [only] if only.version.value.is_some() => only.version.ends.filter(|end| *end <= now),
            [only] => Some(only.version.timestamp),
            versions => Some(versions[1].version.timestamp),
        };
        let actual = stored.chunk_by(|one, next| one.key == next.key).filter_map(since).min();
        assert!(oldest <= actual || actual.is_none(), "{oldest:?} known, {actual:?} there");
        assert!(actual.is_none() || oldest.is_some(), "{actual:?} is not known");
    }

    fn write(&mut self, ahead: u64, floor_behind: u64, writes: &[Wanted]) {
        let timestamp = self.twin.last_timestamp.plus(ahead);
        let writes = writes
            .iter()
            .map(|&(place, value, condition, ttl)| {
                let key = key(KEYS[place]);
                let condition = match condition {
                    0..150 => Condition::Any,
                    150..180 => Condition::Absent,
                    180..210 => Condition::Present,
                    210..240 => Condition::Version(
                        self.twin.get(&key, Timestamp::MAX).map_or(Timestamp::ZERO, |found| found.version),
                    ),
                    240.. => Condition::Version(Timestamp(3)),
                };
                let lifetime = ttl.map(|ttl| Lifetime::Until(timestamp.plus(ttl)));
                let write = match value {
                    Some(value) if value % 4 == 0 => {
                        let change = Change::Append(Append { bytes: vec![value].into() });
                        Write { change: Some(change), ..Write::new(key, None, condition) }
                    }
                    value => Write::new(key, value.map(value_of), condition),
                };
                Write { lifetime, ..write }
            })
            .collect();
        let gc_floor = Timestamp(timestamp.0.saturating_sub(floor_behind));
        let batch = WriteBatch { timestamp, gc_floor, writes };
        let expected = self.twin.apply(batch.clone());
        assert_eq!(self.disk.apply(&mut self.state, self.twin.index(), Command::Write(batch)), expected);
    }

    /// A replica that was just restored answers reads of the past before it has applied the rest of the log.
    fn compare_past(&mut self) {
        let state = &mut self.state;
        for at in (state.gc_floor().0..=state.last_timestamp().0).map(Timestamp) {
            for key in KEYS.map(key) {
                assert_eq!(
                    self.disk.get(state, &key, at),
                    self.twin.get(&key, at),
                    "{key:?} at {at}, just restored"
                );
            }
        }
    }

    fn compare(&mut self) {
        let Self { twin, state, disk } = self;
        assert_eq!(state.applied(), twin.index());
        assert_eq!((state.last_timestamp(), state.gc_floor()), (twin.last_timestamp, twin.gc_floor));
        assert_eq!(state.digest(), state.recompute_digest());
        assert_eq!((state.digest(), state.live_keys()), twin.digest_at(twin.index()));
        for at in (twin.gc_floor.0..=twin.last_timestamp.0).chain([u64::MAX]).map(Timestamp) {
            for key in KEYS.map(key) {
                assert_eq!(disk.get(state, &key, at), twin.get(&key, at), "{key:?} at {at}");
            }
            assert_eq!(scan_all(disk, state, at, 3, 200), twin.live(at), "scan at {at}");
        }
        let live = twin.live(Timestamp(u64::MAX));
        let live_bytes: usize =
            live.iter().map(|(key, found)| key.as_bytes().len() + found.value.len()).sum();
        assert_eq!(state.live_bytes(), live_bytes as u64);
        let stored = state.dump();
        assert_eq!(state.versions(), stored.len() as u64);
        let mut keys: Vec<_> = stored.iter().map(|stored| &stored.key).collect();
        keys.dedup();
        let bytes = stored.iter().map(|stored| stored.version.weight()).sum::<usize>()
            + keys.iter().map(|key| key.as_bytes().len() + KEY_OVERHEAD_BYTES).sum::<usize>();
        let with_past =
            stored.chunk_by(|one, next| one.key == next.key).filter(|versions| versions.len() > 1);
        let past = state.bytes() - bytes as u64;
        assert!(past >= (with_past.count() * PAST_OVERHEAD_BYTES) as u64, "{past} bytes for the past");
    }
}

/// Pages through everything.
fn scan_all(
    disk: &Disk,
    state: &mut PartitionState,
    at: Timestamp,
    limit: u32,
    bytes_max: u32,
) -> Vec<(EncodedKey, trandb_cluster::wire::Versioned)> {
    let mut found = Vec::new();
    let mut start = key("");
    loop {
        let page = disk.scan(
            state,
            RangeScan { start, end: None, at, limit, bytes_max, keys_only: false, is_reverse: false },
        );
        assert!(page.entries.len() <= limit as usize);
        found.extend(page.entries);
        if !page.more {
            return found;
        }
        let (last, _): &(EncodedKey, _) = found.last().expect("a page that stopped at a limit has an entry");
        let mut next = last.as_bytes().to_vec();
        next.push(0);
        start = EncodedKey::from_stored(next.into()).expect("it has a keyspace");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 300, ..ProptestConfig::default() })]

    #[test]
    fn state_always_matches_the_log(ops in proptest::collection::vec(op(), 1..250)) {
        let mut bench = Bench::default();
        for op in ops {
            bench.step(op);
        }
        bench.compare();
        for index in 0..=bench.twin.index() {
            if let Some(known) = bench.state.digest_at(index) {
                assert_eq!(known, bench.twin.digest_at(index), "at {index}");
            }
        }
        // Once idle, the partition discards everything that the floor allows.
        for _ in 0..4 {
            bench.step(Op::Checkpoint);
            // Steps of any size make progress while there is garbage.
            while bench.state.gc_step(3) > 0 {}
            bench.step(Op::Gc(100));
        }
        assert!(!bench.state.has_garbage(), "since {:?}", bench.state.garbage_since());
        let floor = bench.twin.gc_floor;
        let stored = bench.state.dump();
        for pair in stored.windows(2).filter(|pair| pair[0].key == pair[1].key) {
            assert!(pair[1].version.timestamp > floor, "{pair:?} is below {floor}");
        }
        bench.step(Op::Crash);
        bench.compare();
    }
}

#[test]
fn only_the_last_digests_are_remembered() {
    use trandb_cluster::partition::DIGEST_HISTORY_MAX;
    let mut state = PartitionState::new();
    let last = DIGEST_HISTORY_MAX as u64 * 2;
    for index in 1..=last {
        state.skip(index);
    }
    let first = last - DIGEST_HISTORY_MAX as u64 + 1;
    assert_eq!(state.digest_at(first - 1), None);
    assert!(state.digest_at(first).is_some());
    assert!(state.digest_at(last).is_some());
    assert_eq!(state.digest_at(last + 1), None);
}

#[test]
fn gap_in_the_log_keeps_the_previous_digest() {
    let mut state = PartitionState::new();
    state.skip(3);
    state.skip(9);
    assert_eq!(state.digest_at(7), state.digest_at(3));
    assert_eq!(state.digest_at(10), None);
}

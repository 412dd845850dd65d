//! A transaction that spills and merges at random, against one that stays in memory.

use super::*;
use crate::ids::NodeId;
use crate::run::{Block, Blocks, Run, RunBuilder, RunError};
use crate::txn::{Isolation, Plan, TxnId};
use xxhash_rust::xxh3::xxh3_64;

const KEYSPACES: [KeyspaceId; 2] = [KeyspaceId(1), KeyspaceId(2)];
const KEYS: u8 = 12;
const PARTITION: PartitionId = PartitionId(1);

struct Stored(Vec<Block>);

impl Blocks for Stored {
    fn block(&self, number: u32, _: Access) -> Result<Block, RunError> {
        Ok(self.0[number as usize].clone())
    }
}

fn write(mut job: SpillJob) -> Option<SpillFile> {
    let mut builder = RunBuilder::new(120, 2);
    while !job.step(&mut builder).unwrap() {}
    let (blocks, summary) = builder.finish();
    let blocks = blocks.into_iter().map(|block| Block::parse(block.into()).unwrap()).collect();
    let open = || Arc::new(Run::open(0, &summary, Box::new(Stored(blocks))).unwrap());
    (summary.blocks > 0).then(open).map(|run| job.finish(run))
}

fn spill(core: &mut Coordinator, lock_bytes_max: usize) {
    let (spill, job) = core.begin_spill(None, lock_bytes_max);
    core.end_spill(spill, write(job));
}

fn load(core: &mut Coordinator, key: &EncodedKey) {
    if let Some(read) = core.load_of([key].into_iter()) {
        core.set_loaded(read.run().unwrap());
    }
}

/// Everything that a commit sends, in key order.
fn committed(core: &Coordinator) -> Effects {
    let mut parts = match core.plan(|_| Some(PARTITION), |_, _| vec![PARTITION]).unwrap() {
        Plan::Nothing => Vec::new(),
        Plan::Commit { prepares, last, .. } => prepares.into_values().flatten().chain([last]).collect(),
    };
    let mut start = None;
    loop {
        let page = core.commit_read(start, 5, 100).run().unwrap();
        start = page.cut.as_ref().map(EncodedKey::successor);
        parts.extend(core.staged_parts(page, |_| Some(PARTITION)).unwrap().into_values().flatten());
        if start.is_none() {
            break;
        }
    }

    let mut all = Effects::default();
    for part in parts {
        all.reads.extend(part.reads);
        all.writes.extend(part.writes);
    }
    all.reads.sort_by(|one, other| one.key.cmp(&other.key));
    all.writes.sort_by(|one, other| one.key.cmp(&other.key));
    all
}

struct Twins {
    random: u64,
    now: Timestamp,
    plain: Coordinator,
    spilling: Coordinator,
    /// A merge that has begun.
    merge: Option<(Range<usize>, SpillJob)>,
    merges: usize,
}

impl Twins {
    fn below(&mut self, bound: usize) -> usize {
        self.random = xxh3_64(&self.random.to_le_bytes());
        self.random as usize % bound
    }

    fn key(&mut self) -> EncodedKey {
        EncodedKey::from_parts(KEYSPACES[self.below(2)], &[self.below(KEYS.into()) as u8])
    }

    fn both(&mut self, change: impl Fn(&mut Coordinator)) {
        change(&mut self.plain);
        change(&mut self.spilling);
    }

    fn step(&mut self) {
        self.now = self.now.plus(1);
        let (key, at, choice) = (self.key(), self.now, self.below(4));
        match self.below(24) {
            0..6 => {
                let value = (choice > 0).then(|| Bytes::from(at.0.to_string()));
                self.both(|core| core.write(key.clone(), value.clone(), None).unwrap());
            }
            6..9 => {
                let mode = [LockMode::Share, LockMode::Update, LockMode::Exclusive][choice % 3];
                load(&mut self.spilling, &key);
                self.both(|core| core.locked(&key, mode, at).unwrap());
            }
            9 => self.both(|core| core.check(&key, at).unwrap()),
            10 => self.both(|core| core.forbid_references(&key).unwrap()),
            11..13 => self.both(|core| core.set_savepoints(choice).unwrap()),
            13 if !self.plain.savepoints.is_empty() => self.both(|core| drop(core.roll_back().unwrap())),
            14 if self.below(30) == 0 && !self.plain.checks_reads() => {
                self.both(|core| core.discard(key.keyspace()).unwrap());
            }
            15..18 => spill(&mut self.spilling, [0, 0, 1500, usize::MAX][choice]),
            18..20 => match self.merge.take() {
                Some((inputs, job)) => {
                    self.spilling.end_merge(inputs, write(job));
                    self.merges += 1;
                }
                None => self.merge = self.spilling.begin_merge(),
            },
            20 => self.compare_range(key.keyspace(), choice.is_multiple_of(2)),
            _ => self.compare_key(&key),
        }
    }

    fn compare_key(&mut self, key: &EncodedKey) {
        load(&mut self.spilling, key);
        let Self { plain, spilling, .. } = self;
        assert_eq!(
            (spilling.own(key), spilling.check_of(key)),
            (plain.own(key), plain.check_of(key)),
            "{key:?}"
        );
        let in_memory = spilling.entries.get(key).check.and_then(|check| check.lock);
        assert!(
            spilling.lock_spans().mode_of(key).max(in_memory) >= plain.lock_of(key),
            "{key:?} is not locked"
        );
    }

    fn compare_range(&mut self, keyspace: KeyspaceId, is_reverse: bool) {
        let [start, end] =
            [self.below(5), 5 + self.below(10)].map(|key| EncodedKey::from_parts(keyspace, &[key as u8]));
        let owned = |(key, value): (&EncodedKey, &Option<Bytes>)| (key.clone(), value.clone());
        let (mut found, mut rest, limit) = (BTreeMap::new(), (start.clone(), end.clone()), 1 + self.below(4));
        while let Some(read) = self.spilling.writes_read(&rest.0, &rest.1, is_reverse, limit) {
            let page = read.run().unwrap();
            let cut = page.cut.clone();
            found.extend(self.spilling.spilled_writes(page));
            match cut {
                Some(cut) if is_reverse => rest.1 = cut,
                Some(cut) => rest.0 = cut.successor(),
                None => break,
            }
        }
        found.extend(self.spilling.own_in(&start, &end).map(owned));
        assert_eq!(found, self.plain.own_in(&start, &end).map(owned).collect::<BTreeMap<_, _>>());
    }
}

fn begin(isolation: Isolation) -> Coordinator {
    Coordinator::new(TxnId { begin: Timestamp(10), node: NodeId(1) }, isolation, false, Timestamp(10))
}

/// Returns the number of merges.
fn run(seed: u64) -> usize {
    let plain =
        begin([Isolation::Statements, Isolation::Snapshot, Isolation::Serializable][seed as usize % 3]);
    let mut twins =
        Twins { random: seed, now: Timestamp(10), spilling: plain.clone(), plain, merge: None, merges: 0 };
    (0..20 + 2 * seed).for_each(|_| twins.step());
    twins.both(|core| core.write(EncodedKey::from_parts(KEYSPACES[0], b"last"), None, None).unwrap());
    spill(&mut twins.spilling, 0);
    assert_eq!(committed(&twins.spilling), committed(&twins.plain));
    twins.merges
}

#[test]
fn spills_and_merges_change_no_read_and_no_commit() {
    let merges = |seed: u64| std::panic::catch_unwind(|| run(seed)).unwrap_or_else(|_| panic!("seed {seed}"));
    assert!((0..120).map(merges).sum::<usize>() > 100);
}

#[test]
fn a_spill_frees_the_memory_and_a_rollback_releases_escalated_locks() {
    let (mut core, key) = (begin(Isolation::Statements), |key| EncodedKey::from_parts(KEYSPACES[0], &[key]));
    for keys in [0..100, 100..200] {
        core.set_savepoints(usize::from(keys.start > 0)).unwrap();
        for key in keys.map(key) {
            core.locked(&key, LockMode::Update, Timestamp(11)).unwrap();
            core.write(key, Some("value".into()), None).unwrap();
        }
        assert!(core.should_spill(10_000));
        spill(&mut core, 5_000);
        assert_eq!(core.memory_bytes(), 0);
    }

    let covered =
        |core: &Coordinator| [99, 199, 200].map(|last| core.lock_spans().mode_of(&key(last)).is_some());
    assert_eq!(covered(&core), [true, true, false]);
    core.roll_back().unwrap();
    assert_eq!(covered(&core), [true, false, false]);
    assert_eq!(committed(&core).writes.len(), 100);
}

//! Reads of the writes of a transaction that is known to be committed, before and after its resolution.

use crate::disk::Disk;
use bytes::Bytes;
use proptest::prelude::*;
use trandb_cluster::command::{Applied, Command, Condition, Write, WriteBatch};
use trandb_cluster::partition::PartitionState;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::{
    Conflict, Effects, Prepare, ReadKey, Reference, TxnApplied, TxnEntry, TxnPut, TxnStep,
};
use trandb_cluster::{EncodedKey, KeyspaceId, NodeId, PartitionId, Timestamp, TxnId};

const KEYS: u8 = 4;

/// A key, its new value (none deletes), and the value's expiry.
type Put = (u8, Option<u8>, Option<u64>);

fn key(number: u8) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, &[number])
}

fn value(of: Option<u8>) -> Option<Bytes> {
    of.map(|byte| Bytes::from(vec![byte]))
}

fn end() -> impl Strategy<Value = Option<u64>> {
    proptest::option::of(990..1200_u64)
}

fn lifetime(end: Option<u64>) -> Option<Lifetime> {
    end.map(|end| Lifetime::Until(Timestamp(end)))
}

fn put() -> impl Strategy<Value = Put> {
    (0..KEYS, proptest::option::of(any::<u8>()), end())
}

/// A log of one partition: each entry takes ten timestamps.
#[derive(Default)]
struct Log(Vec<Command>);

impl Log {
    fn now(&self) -> Timestamp {
        Timestamp(1000 + 10 * self.0.len() as u64)
    }

    fn write(&mut self, (number, new, end): Put) {
        let write = Write::new(key(number), value(new), Condition::Any);
        let writes = vec![Write { lifetime: lifetime(end), ..write }];
        let (timestamp, gc_floor) = (self.now(), Timestamp::ZERO);
        self.0.push(Command::Write(WriteBatch { timestamp, gc_floor, writes }));
    }

    fn step(&mut self, step: TxnStep) {
        let (timestamp, gc_floor) = (self.now(), Timestamp::ZERO);
        self.0.push(Command::Txn(TxnEntry {
            timestamp,
            gc_floor,
            steps: vec![step],
            has_leases: true,
            packs_outcomes: true,
            in_steps: true,
        }));
    }

    fn applied(&self) -> PartitionState {
        let mut state = PartitionState::new();
        for (at, command) in self.0.iter().enumerate() {
            state.apply(at as u64 + 1, command.clone());
        }
        state
    }

    /// Adds a step to the log, and returns the partition's answer.
    fn answer(&mut self, step: TxnStep) -> TxnApplied {
        let mut state = self.applied();
        self.step(step);
        match state.apply(self.0.len() as u64, self.0[self.0.len() - 1].clone()) {
            Applied::Txns(mut answers) => answers.remove(0),
            other => panic!("{other:?}"),
        }
    }
}

fn txn() -> TxnId {
    TxnId { begin: Timestamp(1000), node: NodeId(1) }
}

fn prepare(part: u32, puts: &[Put]) -> TxnStep {
    let write = |&(number, new, end): &Put| {
        let (key, value, lifetime) = (key(number), value(new), lifetime(end));
        TxnPut { key, value, since: Timestamp::MAX, lifetime, is_locked: false }
    };
    let effects = Effects { writes: puts.iter().map(write).collect(), ..Effects::default() };
    TxnStep::Prepare(Prepare {
        txn: txn(),
        anchor: PartitionId(7),
        part,
        effects,
        is_draining: false,
        is_staged: false,
    })
}

proptest! {
    /// Holds for any earlier writes and any split into prepared parts, and also if the transaction was
    /// already resolved, others have written since, and a late message prepares it again.
    #[test]
    fn a_decided_get_is_the_get_after_the_resolution(
        before in proptest::collection::vec(put(), 0..6),
        puts in proptest::collection::btree_map(0..KEYS, (proptest::option::of(any::<u8>()), end()), 0..=KEYS as usize),
        first in 0..=KEYS as usize,
        since in proptest::option::of(proptest::collection::vec(put(), 0..6)),
    ) {
        let mut log = Log::default();
        before.into_iter().for_each(|put| log.write(put));
        let puts: Vec<Put> = puts.into_iter().map(|(key, (value, end))| (key, value, end)).collect();
        let parts = puts.split_at(first.min(puts.len()));
        let prepare_all = |log: &mut Log| {
            log.step(prepare(0, parts.0));
            log.step(prepare(1, parts.1));
        };
        prepare_all(&mut log);
        let committed = log.now();
        // It is resolved part by part.
        let resolve = |log: &mut Log| {
            for _ in 0..2 {
                log.step(TxnStep::Resolve { txn: txn(), committed: Some(committed) });
            }
        };
        if let Some(since) = since {
            resolve(&mut log);
            since.into_iter().for_each(|put| log.write(put));
            prepare_all(&mut log);
        }
        let decided = log.applied();
        resolve(&mut log);
        let resolved = log.applied();
        for number in 0..KEYS {
            let key = key(number);
            prop_assert_eq!(decided.intent(&key).is_some(), decided.is_intended_known(&key));
            for at in (990..log.now().0 + 10).map(Timestamp).chain([Timestamp::MAX]) {
                let mut found = decided.get_decided(&key, at, committed).expect("all is in memory");
                // The resolution is an entry that advances the timestamp, so the latest value may expire with it.
                found.take_if(|found| at == Timestamp::MAX && found.ends.is_some_and(|end| end <= resolved.last_timestamp()));
                prop_assert_eq!(Ok(found), resolved.get(&key, at), "{} at {:?}", number, at);
            }
        }
    }
}

#[test]
fn intents_of_large_prepares_are_not_looked_up() {
    let many = |count: u16| {
        let put = |number: u16| TxnPut {
            key: EncodedKey::from_parts(KeyspaceId::DEFAULT, &number.to_be_bytes()),
            value: value(Some(1)),
            since: Timestamp::MAX,
            lifetime: None,
            is_locked: false,
        };
        let effects = Effects { writes: (0..count).map(put).collect(), ..Effects::default() };
        let mut log = Log::default();
        log.step(TxnStep::Prepare(Prepare {
            txn: txn(),
            anchor: PartitionId(7),
            part: 0,
            effects,
            is_draining: false,
            is_staged: false,
        }));
        log.applied().is_intended_known(&put(count - 1).key)
    };
    assert!(many(256));
    assert!(!many(257));
}

/// The referenced key's transaction is committed, but this partition has not been notified yet.
#[test]
fn a_key_that_must_exist_is_waited_for_while_it_is_being_written() {
    let mut log = Log::default();
    log.step(prepare(0, &[(1, Some(1), None)]));
    let read = ReadKey {
        key: key(1),
        since: log.now(),
        only_exists: true,
        reference: None,
        checksum: None,
        is_locked: false,
    };
    let write =
        TxnPut { key: key(2), value: value(Some(2)), since: log.now(), lifetime: None, is_locked: false };
    let effects = Effects { reads: vec![read], writes: vec![write], ..Effects::default() };
    let other = TxnId { begin: log.now(), node: NodeId(2) };
    let commit = TxnStep::Commit {
        txn: other,
        participants: Vec::new(),
        effects,
        before: None,
        is_replicated: false,
        result: None,
        locked_since: None,
    };
    let by = txn();
    assert_eq!(
        log.answer(commit.clone()),
        TxnApplied::Refused(Conflict::Blocked { key: key(1), by, writes: true })
    );
    log.step(TxnStep::Resolve { txn: txn(), committed: Some(log.now()) });
    assert!(matches!(log.answer(commit), TxnApplied::Committed(_)));
}

fn referring(reference: Reference, since: Timestamp) -> Effects {
    let only_exists = reference == Reference::Added;
    let read = ReadKey {
        key: key(1),
        since,
        only_exists,
        reference: Some(reference),
        checksum: None,
        is_locked: false,
    };
    Effects { reads: vec![read], ..Effects::default() }
}

fn commit(node: u64, effects: Effects) -> TxnStep {
    TxnStep::Commit {
        txn: TxnId { node: NodeId(node), ..txn() },
        participants: Vec::new(),
        effects,
        before: None,
        is_replicated: false,
        result: None,
        locked_since: None,
    }
}

#[test]
fn a_reference_and_a_write_block_each_other_only_if_the_write_removes() {
    for (put, blocks) in
        [((1, Some(2), None), false), ((1, None, None), true), ((1, Some(2), Some(5000)), true)]
    {
        let (child, effects) =
            (TxnId { node: NodeId(2), ..txn() }, referring(Reference::Added, Timestamp(1000)));
        let steps = [
            prepare(0, &[put]),
            TxnStep::Prepare(Prepare {
                txn: child,
                anchor: PartitionId(7),
                part: 0,
                effects,
                is_draining: false,
                is_staged: false,
            }),
        ];
        for first in [0, 1] {
            let mut log = Log::default();
            log.write((1, Some(1), None));
            log.step(steps[first].clone());
            assert_eq!(
                log.answer(steps[1 - first].clone()) != TxnApplied::Prepared,
                blocks,
                "{put:?} {first}"
            );
        }
    }
}

#[test]
fn the_last_reference_is_remembered_until_the_floor_passes_it() {
    let mut log = Log::default();
    log.write((1, Some(1), None));
    log.step(commit(2, referring(Reference::Added, log.now())));
    let last = log.now();
    log.step(commit(3, referring(Reference::Added, log.now())));
    let between = Timestamp(last.0 - 1);
    log.0.push(Command::Write(WriteBatch { timestamp: log.now(), gc_floor: between, writes: Vec::new() }));
    let mut state = log.applied();
    let mut disk = Disk::default();
    disk.checkpoint(&mut state);
    log.step(commit(4, referring(Reference::Forbidden, between)));
    log.step(commit(5, referring(Reference::Forbidden, last)));
    for (mut state, is_reopened) in [(state, false), (disk.open(), true)] {
        state.gc_step(100);
        let refused = TxnApplied::Refused(Conflict::Changed { key: key(1), version: last });
        assert_eq!(disk.apply(&mut state, 5, log.0[4].clone()), Applied::Txns(vec![refused]));
        assert_eq!(
            disk.apply(&mut state, 6, log.0[5].clone()),
            Applied::Txns(vec![TxnApplied::Committed(Timestamp(1050))])
        );
        state.apply(
            7,
            Command::Write(WriteBatch { timestamp: log.now(), gc_floor: last, writes: Vec::new() }),
        );
        // A mark that was loaded from a run stays until the floor passes the time of its load.
        assert_eq!(state.gc_step(100), usize::from(!is_reopened), "the mark is forgotten");
    }
}

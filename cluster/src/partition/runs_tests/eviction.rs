//! Evicted values with a TTL and evicted outcomes, in numbers that one log entry cannot handle at once.

use super::commands::KEYSPACES;
use super::replica::UNINDEXED_ENTRIES;
use super::{Bench, run};
use crate::command::{Command, Condition, Write, WriteBatch};
use crate::forgotten::Forgotten;
use crate::ids::{KeyspaceId, NodeId};
use crate::key::EncodedKey;
use crate::limits::TXN_OUTCOME_MS_MAX;
use crate::partition::ENDED_MAX;
use crate::run::Leveled;
use crate::times::Lifetime;
use crate::timestamp::Timestamp;
use crate::txn::{Effects, TxnEntry, TxnId, TxnStep};

const END: Timestamp = Timestamp(1_000_000);

/// A test bench whose checkpoints have the expiry index.
fn indexed() -> Bench {
    let mut bench = run(0, 0);
    (0..=UNINDEXED_ENTRIES).for_each(|_| bench.write_at(Timestamp::ZERO, Vec::new()));
    bench
}

fn put(keyspace: KeyspaceId, number: usize, end: Option<Timestamp>) -> Write {
    let key = EncodedKey::from_parts(keyspace, &number.to_be_bytes());
    Write {
        lifetime: end.map(Lifetime::Until),
        ..Write::new(key, Some(vec![7; 1000].into()), Condition::Any)
    }
}

impl Bench {
    /// Appends an entry at that time or later, below which no history is kept.
    fn write_at(&mut self, time: Timestamp, writes: Vec<Write>) {
        let timestamp = time.max(self.model.last_timestamp().plus(1));
        self.append(Command::Write(WriteBatch { timestamp, gc_floor: timestamp, writes }));
    }

    fn steps_at(&mut self, time: Timestamp, steps: Vec<TxnStep>) {
        let (timestamp, gc_floor) = (time.max(self.model.last_timestamp().plus(1)), Timestamp::ZERO);
        self.append(Command::Txn(TxnEntry {
            timestamp,
            gc_floor,
            steps,
            has_leases: true,
            packs_outcomes: true,
            in_steps: true,
        }));
    }

    fn evict_all(&mut self) {
        self.subject.checkpoint();
        self.subject.state.set_pinned(Default::default());
        self.subject.state.set_memory_floor(Timestamp::MAX);
        while self.subject.state.gc_step(10_000) > 0 {}
        (0..3).for_each(|_| _ = self.subject.state.evict_step(usize::MAX));
    }
}

#[test]
fn evicted_values_expire_like_those_in_memory_and_free_their_space() {
    const VALUES: usize = 3 * ENDED_MAX;
    let mut bench = indexed();
    bench.subject.leveled = Some(Leveled::new(8 << 10));
    bench.write_at(Timestamp::ZERO, (0..VALUES).map(|nth| put(KEYSPACES[0], nth, Some(END))).collect());
    bench.evict_all();
    assert_eq!(bench.subject.state.bytes(), 0);
    bench.subject.restart();
    assert_eq!((bench.subject.state.bytes(), bench.subject.state.next_end()), (0, Some(END)));

    // The entry that expires the first values overwrites some of them.
    bench.write_at(END, (0..20).map(|nth| put(KEYSPACES[0], 2 * nth, None)).collect());
    assert_eq!(bench.subject.state.live_keys() as usize, VALUES - ENDED_MAX);
    (0..3).for_each(|_| bench.write_at(END, Vec::new()));
    assert_eq!((bench.subject.state.live_keys(), bench.subject.state.next_end()), (20, None));

    // Compaction leaves up to 64 KiB of garbage.
    bench.subject.checkpoint();
    while bench.subject.merge_levels() {}
    assert!(bench.subject.stored_bytes() < 100_000, "{} bytes", bench.subject.stored_bytes());
    bench.subject.settle();
    assert_eq!(bench.subject.stored_keyspaces(), [KEYSPACES[0]]);
}

#[test]
fn a_drop_looks_past_the_overdue_values_of_its_keyspace() {
    let mut bench = indexed();
    let dropped = (0..ENDED_MAX + 50).map(|nth| put(KEYSPACES[0], nth, Some(END)));
    let kept = (0..ENDED_MAX + 5).map(|nth| put(KEYSPACES[1], nth, Some(END.plus(1))));
    bench.write_at(Timestamp::ZERO, dropped.chain(kept).collect());
    bench.evict_all();

    let drop = TxnStep::DropKeys { keyspace: KEYSPACES[0], at_once: true, keeps_history: false };
    bench.steps_at(END.plus(1), vec![drop]);
    assert_eq!(bench.subject.state.live_keys(), 5);
    bench.write_at(END, Vec::new());
    assert_eq!((bench.subject.state.live_keys(), bench.subject.state.next_end()), (0, None));
}

#[test]
fn forgotten_keyspaces_leave_the_header_and_stay_refused() {
    let mut bench = indexed();
    bench.write_at(Timestamp::ZERO, KEYSPACES.map(|keyspace| put(keyspace, 0, None)).to_vec());
    let drop = |id| TxnStep::DropKeys { keyspace: KeyspaceId(id), at_once: true, keeps_history: false };
    bench.steps_at(END, (2..100).map(drop).collect());
    assert_eq!(bench.subject.state.forgettable(), 98);

    let forget = TxnStep::Forget(Forgotten::up_to(99, [KEYSPACES[0]].into_iter()));
    bench.steps_at(END, vec![forget, drop(2)]);
    bench.write_at(END, KEYSPACES.map(|keyspace| put(keyspace, 1, None)).to_vec());
    let header = bench.subject.state.header();
    assert_eq!((header.dropped.len(), header.purged.len(), header.live_keys), (0, 0, 2));
    bench.subject.settle();
    assert_eq!(bench.subject.stored_keyspaces(), [KEYSPACES[0]]);
}

#[test]
fn evicted_outcomes_are_found_packed_and_forgotten_like_those_in_memory() {
    const ROUNDS: u64 = 24;
    let (mut bench, mut old) = (indexed(), Vec::new());
    bench.model.limit_outcomes(100, 1200);
    let commit = |txn| TxnStep::Commit {
        txn,
        participants: Vec::new(),
        effects: Effects::default(),
        before: None,
        is_replicated: false,
        result: None,
        locked_since: None,
    };

    for round in 1..=ROUNDS {
        // Later rounds forget outcomes because of their age, earlier ones because of their number.
        let now = Timestamp::from_millis(round * 70_000 + if round > 20 { TXN_OUTCOME_MS_MAX } else { 0 });
        let txns: Vec<_> =
            (0..100).map(|nth| TxnId { begin: Timestamp(now.0 - 200 + nth), node: NodeId(1) }).collect();
        let decide = |&txn: &TxnId| match txn.begin.0 % 5 {
            0 => TxnStep::Abort { txn, why: "by its client".into() },
            _ => commit(txn),
        };
        let mut steps: Vec<_> = txns.iter().map(decide).collect();
        old.extend(txns);
        steps.extend(
            (0..3).map(|_| TxnStep::Inquire { txn: old[bench.dice.below(old.len() as u64) as usize] }),
        );

        bench.subject.state.limit_outcomes(100, 1200);
        bench.steps_at(now, steps);
        bench.evict_all();
        if round % 7 == 0 {
            bench.subject.restart();
        }
        if round == 20 {
            let pages = bench.subject.state.keys.iter().filter(|chain| chain.newest().is_stub()).count();
            assert!(pages >= 4 && bench.model.commit_floor > Timestamp::ZERO, "{pages} pages");
        }
    }
    assert!(bench.subject.loads > 10 && bench.subject.state.outcomes() == bench.model.outcomes());
}

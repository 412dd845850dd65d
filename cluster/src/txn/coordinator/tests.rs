use super::*;
use crate::ids::{NodeId, PartitionId};
use crate::limits::WRITE_BYTES_MAX;
use crate::txn::Effects;

fn key(text: &str) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, text.as_bytes())
}

fn open(isolation: Isolation) -> Coordinator {
    Coordinator::new(TxnId { begin: Timestamp(10), node: NodeId(1) }, isolation, false, Timestamp(10))
}

const ALL: [PartitionId; 2] = [PartitionId(1), PartitionId(2)];

fn by_parity(key: &EncodedKey) -> Option<PartitionId> {
    Some(ALL[(key.token().0 % 2) as usize])
}

fn everywhere(_: &EncodedKey, _: &EncodedKey) -> Vec<PartitionId> {
    ALL.to_vec()
}

fn planned(txn: &Coordinator) -> (BTreeMap<PartitionId, Vec<Effects>>, Effects) {
    match txn.plan(by_parity, everywhere) {
        Some(Plan::Commit { prepares, last, .. }) => (prepares, last),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_anchor_is_the_first_partition_that_is_written_in() {
    let in_partition = |wanted: PartitionId| {
        (0..).map(|number: u32| key(&number.to_string())).find(|key| by_parity(key) == Some(wanted))
    };
    let [one, two] = ALL.map(|partition| in_partition(partition).expect("there is one"));
    for keys in [[&one, &two], [&two, &one]] {
        let mut txn = open(Isolation::Snapshot);
        for key in keys {
            txn.write(key.clone(), None, None).expect("within bounds");
        }
        let Some(Plan::Commit { anchor, prepares, .. }) = txn.plan(by_parity, everywhere) else { panic!() };
        assert_eq!((anchor, prepares.into_keys().collect::<Vec<_>>()), (ALL[0], vec![ALL[1]]));
    }
    let mut txn = open(Isolation::Serializable);
    txn.record_read(&one, Timestamp(10)).expect("within bounds");
    txn.write(two, None, None).expect("within bounds");
    let Some(Plan::Commit { anchor, .. }) = txn.plan(by_parity, everywhere) else { panic!() };
    assert_eq!(anchor, ALL[1], "it only reads in the first");
}

#[test]
fn a_preferred_partition_is_the_anchor_only_if_it_is_written_in() {
    let anchor = |writes_second: bool, preferred: &[PartitionId]| {
        let mut txn = open(Isolation::Serializable);
        for key in (0..16).map(|number: u32| key(&number.to_string())) {
            match by_parity(&key) == Some(ALL[0]) || writes_second {
                true => txn.write(key, None, None).expect("within bounds"),
                false => txn.record_read(&key, Timestamp(10)).expect("within bounds"),
            }
        }
        let plan = txn.plan(by_parity, everywhere).expect("is planned");
        let Plan::Commit { anchor, prepares, .. } = plan.prefer_anchor(|id| preferred.contains(&id)) else {
            panic!()
        };
        assert!(prepares.len() == 1 && !prepares.contains_key(&anchor));
        anchor
    };
    assert_eq!(anchor(true, &[]), ALL[0]);
    assert_eq!(anchor(true, &ALL), ALL[0]);
    assert_eq!(anchor(true, &ALL[1..]), ALL[1]);
    assert_eq!(anchor(false, &ALL[1..]), ALL[0]);
}

#[test]
fn transaction_without_writes_needs_no_commit() {
    let mut txn = open(Isolation::Serializable);
    txn.record_read(&key("a"), Timestamp(10)).expect("within bounds");
    assert_eq!(txn.plan(by_parity, everywhere), Some(Plan::Nothing));
}

#[test]
fn a_lock_without_writes_is_validated_at_every_level() {
    for isolation in [Isolation::ReadCommitted, Isolation::Snapshot, Isolation::Serializable] {
        let mut txn = open(isolation);
        txn.locked(&key("a"), LockMode::Exclusive, Timestamp(11)).expect("within bounds");
        let (_, last) = planned(&txn);
        assert_eq!((last.reads[0].since, last.writes.len()), (Timestamp(11), 0), "{isolation:?}");
    }
}

#[test]
fn a_commit_can_be_anchored_where_it_has_no_keys() {
    let mut txn = open(Isolation::Snapshot);
    txn.write(key("a"), None, None).expect("within bounds");
    let (_, part) = planned(&txn);
    let plan = txn.plan(by_parity, everywhere).expect("is planned").with_anchor(PartitionId(9));
    let prepares = [(by_parity(&key("a")).expect("has a home"), vec![part])].into();
    assert_eq!(plan, Plan::Commit { anchor: PartitionId(9), prepares, last: Effects::default() });
}

#[test]
fn a_write_must_fit_a_log_entry() {
    let value = |more| Some(vec![0; WRITE_BYTES_MAX - key("a").as_bytes().len() + more].into());
    let mut txn = open(Isolation::Snapshot);
    txn.write(key("a"), value(1), None).expect_err("is over the limit");
    txn.write(key("a"), value(0), None).expect("is at the limit");
    assert!(crate::wire::generic::encode(&planned(&txn).1).len() < crate::limits::ENTRY_BYTES_MAX - 8192);
}

#[test]
fn validation_depends_on_the_isolation_level() {
    for (isolation, since, reads) in [
        (Isolation::ReadCommitted, Timestamp::MAX, 0),
        (Isolation::Snapshot, Timestamp(10), 0),
        (Isolation::Serializable, Timestamp(10), 1),
    ] {
        let mut txn = open(isolation);
        txn.record_read(&key("a"), Timestamp(10)).expect("within bounds");
        txn.write(key("a"), None, None).expect("within bounds");
        let (prepares, last) = planned(&txn);
        assert_eq!(prepares, BTreeMap::new(), "one partition");
        assert_eq!((last.writes[0].since, last.reads.len()), (since, reads), "{isolation:?}");
    }
}

#[test]
fn bounds_are_met() {
    let mut txn = open(Isolation::Snapshot);
    for _ in 0..TXN_OPS_MAX {
        txn.count_op().expect("within bounds");
    }
    assert_eq!(
        txn.count_op().expect_err("one too many").message,
        "a transaction has at most 10000 operations"
    );
    let large = Bytes::from(vec![0; 4 << 20]);
    for number in 0..15 {
        txn.write(key(&number.to_string()), Some(large.clone()), None).expect("within bounds");
    }
    txn.write(key("0"), Some(large.clone()), None).expect("replaces");
    let error =
        txn.write(key("x"), Some(large.clone()), None).and_then(|()| txn.write(key("y"), Some(large), None));
    assert_eq!(error.expect_err("over").message, "a transaction writes at most 64 MiB");
    let (prepares, last) = planned(&txn);
    assert_eq!(last.writes.len(), 1);
    assert_eq!(prepares.values().map(Vec::len).sum::<usize>(), 14, "{prepares:?}");
    assert!(prepares.values().flatten().all(|part| part.writes.len() == 1));
}

#[test]
fn only_a_keyspace_that_was_read_as_a_whole_is_closed() {
    let next = EncodedKey::from_parts(KeyspaceId(KeyspaceId::DEFAULT.0 + 1), b"");
    for (upto, closes) in [(key("f"), false), (next, true)] {
        let mut txn = open(Isolation::Snapshot);
        txn.check_range(key(""), upto, Timestamp(10)).expect("within bounds");
        txn.write(key("a"), None, None).expect("within bounds");
        txn.close(KeyspaceId::DEFAULT);
        let (prepares, last) = planned(&txn);
        let parts = prepares.values().flatten().chain([&last]);
        assert!(parts.flat_map(|part| &part.ranges).all(|range| range.closes == closes));
    }
}

#[test]
fn a_range_is_guarded_in_every_partition() {
    let mut txn = open(Isolation::Serializable);
    txn.record_range_read(key("a"), key("c"), Timestamp(10)).expect("within bounds");
    txn.record_range_read(key("c"), key("f"), Timestamp(10)).expect("within bounds");
    txn.write(key("a"), None, None).expect("within bounds");
    let (prepares, last) = planned(&txn);
    assert_eq!(prepares.len(), 1);
    for part in prepares.values().flatten().chain([&last]) {
        assert_eq!(
            part.ranges,
            [ReadRange { start: key("a"), end: key("f"), since: Timestamp(10), closes: false }]
        );
    }
}

#[test]
fn rollback_undoes_writes_and_locks_but_not_serializable_reads() {
    for (isolation, reads) in [(Isolation::Statements, 0), (Isolation::Serializable, 1)] {
        let mut txn = open(isolation);
        txn.write(key("a"), None, None).expect("within bounds");
        let bytes = txn.bytes();
        for count in [1, 2] {
            txn.set_savepoints(count).expect("within bounds");
            txn.locked(&key("b"), LockMode::Update, Timestamp(11)).expect("within bounds");
            for name in ["a", "b"] {
                txn.write(key(name), Some(vec![0; count].into()), None).expect("within bounds");
            }
        }
        txn.set_savepoints(1).expect("releases one");
        assert_eq!(txn.roll_back(), Ok(vec![(key("b"), None)]));
        assert_eq!((txn.own(&key("a")), txn.own(&key("b"))), (Some(&None), None));
        let (prepares, last) = planned(&txn);
        assert_eq!(prepares.values().flatten().chain([&last]).flat_map(|part| &part.reads).count(), reads);
        assert_eq!(txn.bytes(), bytes + reads * check_bytes(&key("b")));
    }
}

#[test]
fn the_byte_limit_doubles_only_once() {
    let values_that_fit = |doublings: usize| {
        let mut txn = open(Isolation::Statements).with_bounds(Bounds { ops: 100, bytes: 24_000 });
        (0..doublings).for_each(|_| txn.double_bounds());
        (0..10)
            .take_while(|nth| txn.write(key(&nth.to_string()), Some(vec![0; 10_000].into()), None).is_ok())
            .count()
    };
    assert_eq!([0, 1, 2].map(values_that_fit), [2, 4, 4]);
}

#[test]
fn savepoints_are_bounded() {
    let mut txn = open(Isolation::Statements).with_bounds(Bounds { ops: 100, bytes: 2500 });
    txn.roll_back().expect_err("there is no savepoint");
    txn.set_savepoints(usize::MAX).expect_err("too many");
    let fits = |&count: &usize| {
        txn.set_savepoints(count).and_then(|()| txn.write(key("a"), Some(vec![0; 1000].into()), None)).is_ok()
    };
    assert_eq!((0..10).take_while(fits).count(), 3, "two old values fit");
}

#[test]
fn scans_of_consecutive_keyspaces_are_validated_in_the_partitions_of_each() {
    let [one, two, three] = [1, 2, 3].map(|id| EncodedKey::from_parts(KeyspaceId(id), b""));
    let mut txn = open(Isolation::Serializable);
    txn.record_range_read(one, two.clone(), Timestamp(10)).expect("within bounds");
    txn.record_range_read(two, three, Timestamp(10)).expect("within bounds");
    txn.write(key("a"), None, None).expect("within bounds");
    let own = |key: &EncodedKey| PartitionId(key.keyspace().0);
    let plan = txn.plan(|key| Some(own(key)), |start, _| vec![own(start)]);
    assert!(matches!(plan, Some(Plan::Commit { prepares, .. }) if prepares.contains_key(&PartitionId(2))));
}

#[test]
fn writes_are_found_among_any_number_of_reads() {
    let written = |txn: &Coordinator| {
        Vec::from_iter(txn.own_in(&key("a"), &key("z")).rev().map(|(key, _)| key.user_bytes()[0] as char))
    };
    for reads in [0, 100] {
        let mut txn = open(Isolation::Serializable);
        for number in 0..reads {
            txn.record_read(&key(&format!("m{number}")), Timestamp(10)).expect("within bounds");
        }
        txn.write(key("b"), None, None).expect("within bounds");
        assert_eq!(written(&txn), ['b']);

        txn.set_savepoints(1).expect("within bounds");
        for name in ["y", "m7", "b", "z"] {
            txn.write(key(name), Some("new".into()), None).expect("within bounds");
        }
        assert_eq!(written(&txn), ['y', 'm', 'b']);
        txn.roll_back().expect("it has a savepoint");
        assert_eq!((written(&txn), txn.own(&key("b"))), (vec!['b'], Some(&None)));
        txn.discard(KeyspaceId::DEFAULT).expect("within bounds");
        assert_eq!((written(&txn), txn.has_written(), txn.write_bytes), (vec![], false, 0));
    }
}

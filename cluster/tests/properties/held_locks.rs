//! A node's record of its transactions' locks, and its reports to new leaders.

use trandb_cluster::key::EncodedKey;
use trandb_cluster::txn::{Claim, Grant, HeldLocks, KeySpan, LockMode, LockSpans, by_precedence};
use trandb_cluster::{KeyspaceId, NodeId, PartitionId, Timestamp, TxnId};

const HERE: PartitionId = PartitionId(1);

fn txn(begin: u64) -> TxnId {
    TxnId { begin: Timestamp(begin), node: NodeId(1) }
}

fn key(number: usize) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, &number.to_be_bytes())
}

fn grant(term: u64, serial: u64) -> Grant {
    Grant::new(term, serial)
}

fn report(held: &mut HeldLocks, term: u64) -> Vec<Claim> {
    held.report_page((HERE, term), None, Timestamp::default()).claims
}

#[test]
fn the_latest_grant_of_a_key_has_precedence() {
    for (earlier, later) in [(grant(3, 5), grant(3, 6)), (grant(3, 5), grant(4, 0))] {
        let (mut expired, mut valid) = (HeldLocks::default(), HeldLocks::default());
        expired.granted(txn(1), HERE, earlier, &[key(1)], LockMode::Update).expect("is in time");
        valid.granted(txn(2), HERE, later, &[key(1)], LockMode::Update).expect("is in time");
        // Neither another key nor a weaker mode confirms the expired lock.
        expired.granted(txn(1), HERE, grant(4, 9), &[key(2)], LockMode::Update).expect("is in time");
        expired.granted(txn(1), HERE, grant(4, 9), &[key(1)], LockMode::KeyShare).expect("is in time");
        let (expired, valid) = (report(&mut expired, 5), report(&mut valid, 5));
        for claims in [[&expired[..], &valid].concat(), [&valid[..], &expired].concat()] {
            let first = by_precedence(claims).into_iter().find(|lock| lock.1 == key(1));
            assert_eq!(first, Some((txn(2), key(1), LockMode::Update)));
        }
    }
}

#[test]
fn an_early_grant_leaves_the_locks_of_its_predecessors() {
    let claim =
        |number, is_early| ((txn(number), key(1), LockMode::Update), Grant { is_early, ..grant(3, number) });
    let holders = |claims| Vec::from_iter(by_precedence(claims).into_iter().map(|(holder, ..)| holder));
    let chain = vec![claim(1, false), claim(2, false), claim(3, true), claim(4, true)];
    assert_eq!(holders(chain.clone()), [4, 3, 2].map(txn));
    assert_eq!(holders([chain, vec![claim(5, false)]].concat()), [txn(5)]);
}

#[test]
fn a_late_grant_of_the_old_leader_is_refused() {
    let mut held = HeldLocks::default();
    held.granted(txn(1), HERE, grant(3, 0), &[key(1), key(2)], LockMode::Update).expect("is in time");
    held.lower(txn(1), &[(key(1), None), (key(2), Some(LockMode::Share))]);
    assert_eq!(report(&mut held, 4), [((txn(1), key(2), LockMode::Share), grant(3, 0))]);
    held.granted(txn(1), HERE, grant(3, 0), &[key(3)], LockMode::Update).expect_err("is late");
    held.granted(txn(1), HERE, grant(4, 0), &[key(3)], LockMode::Update).expect("is the new leader's");
}

#[test]
fn a_commit_replaces_the_release_unless_a_new_leader_has_gathered_the_locks() {
    let (mut held, other) = (HeldLocks::default(), PartitionId(2));
    held.granted(txn(1), HERE, grant(3, 0), &[key(1)], LockMode::Update).expect("is in time");
    report(&mut held, 4);
    held.granted(txn(2), HERE, grant(4, 1), &[key(2)], LockMode::Update).expect("is in time");
    held.record_request(txn(2), other, || Timestamp(1));
    let released = [1, 2].map(|number| {
        held.committed(txn(number), &[HERE]);
        held.end(txn(number))
    });
    assert_eq!(released, [[(HERE, true)], [(other, false)]]);
}

#[test]
fn pages_report_every_lock_that_is_not_revoked() {
    let mut held = HeldLocks::default();
    let many: Vec<_> = (0..20_000).map(key).collect();
    for number in 1..=4 {
        held.record_request(txn(number), HERE, || Timestamp(number));
        held.granted(txn(number), HERE, grant(1, 0), &many, LockMode::Share).expect("is in time");
    }
    let span = KeySpan { first: key(1), last: key(19_999) };
    let spans = LockSpans { revision: 1, spans: vec![(span, LockMode::Share)] };
    held.set_spans(txn(3), spans.clone());

    let mut page = held.report_page((HERE, 2), None, Timestamp(2));
    let mut claims = std::mem::take(&mut page.claims);
    while let Some(next) = page.next {
        page = held.report_page((HERE, 2), Some(&next), Timestamp(2));
        claims.append(&mut page.claims);
    }
    let count = |number| claims.iter().filter(|(lock, _)| lock.0 == txn(number)).count();
    assert_eq!(([1, 2, 3, 4].map(count), page.spans), ([0, 20_000, 1, 20_000], vec![(txn(3), spans)]));
}

#[test]
fn pinned_locks_outlast_their_transaction() {
    let mut held = HeldLocks::default();
    held.record_request(txn(1), HERE, || Timestamp(7));
    assert_eq!(held.pin(txn(1)), None, "it has no lock yet");
    held.granted(txn(1), HERE, grant(1, 0), &[key(1)], LockMode::Share).expect("is in time");
    assert_eq!(held.pin(txn(1)), Some(Timestamp(7)));
    assert!(held.end(txn(1)).is_empty() && held.has(txn(1)));
    assert!(held.unpin(txn(1)));
    assert_eq!(held.end(txn(1)), [(HERE, true)]);
}

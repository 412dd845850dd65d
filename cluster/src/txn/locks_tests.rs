use super::LockMode::{Exclusive, KeyShare, Share, Update};
use super::*;
use crate::Timestamp;
use crate::ids::{KeyspaceId, NodeId};

fn txn(begin: u64) -> TxnId {
    TxnId { begin: Timestamp(begin), node: NodeId(1) }
}

fn key() -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, b"a")
}

fn acquire(locks: &mut Locks, number: u64, mode: LockMode) -> Vec<LockEvent> {
    locks.acquire(&key(), txn(number), mode, 0, 100).expect("below the limit")
}

fn granted(to: u64) -> LockEvent {
    LockEvent::Granted { key: key(), txn: txn(to) }
}

/// The event for a waiter and its blockers. `place` and `ahead` number the waiters in arrival order.
fn behind(waiter: u64, others: &[u64], place: u64, ahead: Option<u64>) -> LockEvent {
    let ticket = |place| key().token().0.wrapping_add(place);
    let tickets = Tickets { own: ticket(place), ahead: ahead.map(ticket) };
    LockEvent::Behind { txn: txn(waiter), behind: others.iter().copied().map(txn).collect(), tickets }
}

#[test]
fn first_come_first_served() {
    let mut locks = Locks::default();
    assert_eq!(acquire(&mut locks, 1, Exclusive), [granted(1)]);
    assert_eq!(acquire(&mut locks, 1, Exclusive), [granted(1)], "it holds it already");
    assert_eq!(acquire(&mut locks, 3, Exclusive), [behind(3, &[1], 0, None)]);
    assert_eq!(acquire(&mut locks, 2, Exclusive), [behind(2, &[3], 1, Some(0))]);
    assert_eq!(acquire(&mut locks, 3, Exclusive), [behind(3, &[1], 0, None)], "it keeps its place");
    assert_eq!(locks.release(txn(1)), [granted(3), behind(2, &[3], 1, None)]);
    assert_eq!(locks.release(txn(3)), [granted(2)]);
    assert_eq!(locks.release(txn(2)), []);
    assert_eq!((locks.held(), locks.next_timeout_ms()), (0, None));
}

#[test]
fn only_a_current_edge_has_a_ticket() {
    let mut locks = Locks::default();
    for number in 1..=3 {
        acquire(&mut locks, number, Exclusive);
    }
    let edges = |locks: &Locks| {
        [(2, 1), (3, 2), (3, 1), (1, 3)]
            .map(|(from, to)| locks.ticket_behind(&key(), txn(from), txn(to)).is_some())
    };
    assert_eq!(edges(&locks), [true, true, false, false]);
    locks.give_up(&key(), txn(2));
    assert_eq!(edges(&locks), [false, false, true, false]);
    locks.lower(&key(), txn(1), None);
    acquire(&mut locks, 1, Exclusive);
    assert_eq!(edges(&locks), [false, false, false, true]);
}

#[test]
fn a_holder_raises_its_lock_ahead_of_other_waiters() {
    let mut locks = Locks::default();
    assert_eq!(acquire(&mut locks, 1, Share), [granted(1)]);
    assert_eq!(acquire(&mut locks, 2, Share), [granted(2)]);
    assert_eq!(acquire(&mut locks, 3, Update), [behind(3, &[1, 2], 0, None)]);
    assert_eq!(acquire(&mut locks, 1, Update), [behind(1, &[2], 1, None)]);
    assert_eq!(locks.lower(&key(), txn(2), Some(KeyShare)), [granted(1), behind(3, &[1], 0, None)]);
    assert_eq!(acquire(&mut locks, 1, Exclusive), [behind(1, &[2], 2, None)]);
    assert_eq!(locks.give_up(&key(), txn(1)), [], "it keeps the weaker lock");
    assert_eq!(locks.lower(&key(), txn(1), None), [granted(3)]);
}

#[test]
fn a_wait_times_out_but_a_lock_does_not() {
    let mut locks = Locks::default();
    acquire(&mut locks, 1, Exclusive);
    acquire(&mut locks, 2, Exclusive);
    locks.acquire(&key(), txn(3), Exclusive, 0, 9_000).expect("below the limit");
    let timed_out = LockEvent::TimedOut { key: key(), txn: txn(2), holder: txn(1) };
    assert_eq!(locks.end_waits(100), [behind(3, &[1], 1, None), timed_out]);
    assert_eq!(locks.end_waits(LOCK_SILENCE_MS_MAX + 1), []);
    assert_eq!(locks.release(txn(1)), [granted(3)]);
}

#[test]
fn a_waiter_keeps_its_place_after_a_timeout() {
    let mut locks = Locks::default();
    acquire(&mut locks, 1, Exclusive);
    for number in [2, 3] {
        acquire(&mut locks, number, Exclusive);
        locks.keep_place(&key(), txn(number), 500);
    }
    let timed_out = |number| LockEvent::TimedOut { key: key(), txn: txn(number), holder: txn(1) };
    assert_eq!(locks.end_waits(100), [timed_out(2), timed_out(3)]);
    assert_eq!((locks.end_waits(599), locks.next_timeout_ms()), (vec![], Some(600)));

    let again = locks.acquire(&key(), txn(3), Exclusive, 599, 2_000);
    assert_eq!(again, Ok(vec![behind(3, &[2], 1, Some(0))]));
    assert_eq!(locks.end_waits(600), [behind(3, &[1], 1, None)], "the other one did not ask again");
}

#[test]
fn the_number_of_waiters_is_bounded() {
    let mut locks = Locks::default();
    acquire(&mut locks, 0, Exclusive);
    for number in 1..=LOCK_WAITERS_MAX as u64 {
        let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, &number.to_be_bytes());
        assert!(locks.take_free(&key, txn(0), Exclusive, 0));
        locks.acquire(&key, txn(number), Exclusive, 0, 1).expect("below the limit");
    }
    let error = locks.acquire(&key(), txn(1 << 20), Exclusive, 0, 1).expect_err("one too many");
    assert_eq!(error.message, "8192 transactions wait for locks in this partition, the limit");
    locks.release(txn(7));
    assert_eq!(
        acquire(&mut locks, 1 << 20, Exclusive),
        [behind(1 << 20, &[0], LOCK_WAITERS_MAX as u64, None)]
    );
}

#[test]
fn a_span_blocks_its_keys_until_a_later_revision_drops_it() {
    let spans = |revision, keys: &[EncodedKey]| LockSpans {
        revision,
        spans: keys.iter().map(|key| (crate::txn::KeySpan::of(key), Update)).collect(),
    };
    let mut locks = Locks::default();
    acquire(&mut locks, 1, Update);
    assert_eq!(locks.set_spans(txn(1), spans(2, &[key()]), 0), []);
    assert_eq!(locks.held(), 0, "the span replaces the key lock");
    assert!(!locks.take_free(&key(), txn(2), Share, 0));
    assert!(locks.take_free(&key(), txn(3), KeyShare, 0));

    assert_eq!(acquire(&mut locks, 2, Update), [behind(2, &[1], 0, None)]);
    assert_eq!(locks.set_spans(txn(1), spans(1, &[]), 0), [], "a late message");
    assert_eq!(locks.set_spans(txn(1), spans(3, &[]), 0), [granted(2)]);
}

#[test]
fn a_weaker_span_blocks_where_the_stronger_one_cannot() {
    let spans = [Share, Update].map(|mode| (crate::txn::KeySpan::of(&key()), mode)).into();
    let mut locks = Locks::default();
    acquire(&mut locks, 1, Share);
    acquire(&mut locks, 2, Share);
    locks.set_spans(txn(1), LockSpans { revision: 1, spans }, 0);
    assert_eq!(acquire(&mut locks, 3, Update), [behind(3, &[2, 1], 0, None)]);
    assert_eq!(locks.release(txn(2)), [behind(3, &[1], 0, None)]);
    assert_eq!(locks.lower(&key(), txn(1), None), [], "the spans still cover the key");
}

fn span_of_key() -> LockSpans {
    LockSpans { revision: 1, spans: vec![(crate::txn::KeySpan::of(&key()), Update)] }
}

/// Transaction 2 has locked the key, and transaction 1 only its neighbors. Both have escalated their locks.
fn overlapping_spans() -> Locks {
    let mut locks = Locks::default();
    acquire(&mut locks, 2, Update);
    locks.set_spans(txn(2), span_of_key(), 0);
    locks.set_spans(txn(1), span_of_key(), 0);
    locks
}

#[test]
fn a_waiter_waits_for_all_overlapping_spans() {
    let mut locks = overlapping_spans();
    assert_eq!(acquire(&mut locks, 3, Update), [behind(3, &[1, 2], 0, None)]);
    assert_eq!(locks.release(txn(1)), [behind(3, &[2], 0, None)]);
    assert_eq!(locks.release(txn(2)), [granted(3)]);
}

#[test]
fn a_span_does_not_grant_a_key_to_its_own_transaction() {
    let mut locks = overlapping_spans();
    acquire(&mut locks, 3, Update);
    assert!(!locks.take_free(&key(), txn(1), Update, 0));
    assert_eq!(acquire(&mut locks, 1, Update), [behind(1, &[2], 1, None)]);
}

/// A new leader restores the claim of a node that does not know yet that it is revoked.
#[test]
fn a_span_outlasts_a_conflicting_claim() {
    let mut locks = Locks::default();
    assert!(locks.take_free(&key(), txn(1), Update, 0));
    locks.set_spans(txn(2), span_of_key(), 0);
    assert_eq!(acquire(&mut locks, 3, Update), [behind(3, &[1, 2], 0, None)]);
    assert_eq!(locks.release(txn(1)), [behind(3, &[2], 0, None)]);
}

#[test]
fn a_holder_raises_its_mode_inside_a_later_span() {
    let mut locks = Locks::default();
    acquire(&mut locks, 1, Share);
    locks.set_spans(txn(2), span_of_key(), 0);
    assert_eq!(acquire(&mut locks, 1, Update), [granted(1)]);
    acquire(&mut locks, 3, Update);
    assert_eq!(acquire(&mut locks, 1, Update), [granted(1)], "it repeats its request");
}

#[test]
fn waiter_is_notified_of_a_holder_that_overtook_it() {
    let mut locks = Locks::default();
    acquire(&mut locks, 1, Share);
    acquire(&mut locks, 2, Update);
    assert!(locks.take_free(&key(), txn(3), Share, 0));
    assert_eq!(locks.end_waits(1), [behind(2, &[1, 3], 0, None)]);
}

#[test]
fn the_keys_that_a_transaction_has_given_up_are_forgotten() {
    let key = |number: u32| EncodedKey::from_parts(KeyspaceId::DEFAULT, &number.to_be_bytes());
    let mut locks = Locks::default();
    assert!(locks.take_free(&key(0), txn(2), Exclusive, 0));
    locks.acquire(&key(0), txn(1), Exclusive, 0, 100).expect("below the limit");
    for number in 1..1000 {
        assert!(locks.take_free(&key(number), txn(1), Share, 0));
        assert!(locks.take_free(&key(number), txn(1), Exclusive, 0));
        if number > 10 {
            locks.lower(&key(number), txn(1), None);
        }
        assert!(locks.requests[&txn(1)].keys.len() <= 2 * 12);
    }
    assert_eq!(locks.held(), 11);
    assert_eq!(locks.release(txn(1)), []);
    assert_eq!((locks.held(), locks.is_waiting(txn(1))), (1, false));
}

#[test]
fn the_table_shrinks_after_a_large_transaction_and_keeps_other_locks() {
    let mut locks = Locks::default();
    assert!(locks.take_free(&key(), txn(1), Exclusive, 0));
    for number in 0..20 * KEPT_KEYS_MAX {
        let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, &number.to_be_bytes());
        assert!(locks.take_free(&key, txn(2), Exclusive, 0));
    }
    assert_eq!(locks.release(txn(2)), []);
    assert!(locks.holders.capacity() <= KEPT_KEYS_MAX, "{}", locks.holders.capacity());
    assert!(!locks.take_free(&key(), txn(3), Exclusive, 0));
}

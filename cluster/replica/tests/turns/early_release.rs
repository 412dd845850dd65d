//! When the lock of a key passes on before its holder's commit is applied.

use crate::commit_path::{at, led, run};
use crate::runner::{Runner, key};
use trandb_cluster::txn::{Checksum, Effects, LockMode, ReadKey, TxnPut, TxnStep};
use trandb_cluster::{NodeId, Timestamp, TxnId};
use trandb_replica::{Input, LockOperation};

const LEADER: NodeId = NodeId(1);

fn txn(number: u64) -> TxnId {
    TxnId { begin: at(number), node: LEADER }
}

/// The first transaction holds the key `a`.
fn locked() -> Runner {
    let mut runner = led();
    assert!(lock(&mut runner, 1, false).contains("Granted"));
    runner
}

fn lock(runner: &mut Runner, number: u64, accepts_pending: bool) -> String {
    let operation = LockOperation::Lock {
        key: key("a"),
        mode: LockMode::Update,
        within_ms: 9000,
        keep_ms: 0,
        accepts_pending,
    };
    runner.call(LEADER, |caller| Input::Lock { txn: txn(number), operation, caller })
}

fn read(name: &str, since: Timestamp, pending: Option<u64>) -> ReadKey {
    let checksum = pending.map(|writer| Checksum::of(writer.to_string().as_bytes()));
    ReadKey { key: key(name), since, only_exists: false, reference: None, checksum, is_locked: true }
}

/// Commits the transaction's number to the key `a`, and runs a turn.
fn commit(runner: &mut Runner, number: u64, reads: Vec<ReadKey>, before: Option<Timestamp>) -> String {
    let value = Some(number.to_string().into());
    let put = TxnPut { key: key("a"), value, since: Timestamp::MAX, lifetime: None, is_locked: true };
    let step = TxnStep::Commit {
        txn: txn(number),
        participants: Vec::new(),
        effects: Effects { reads, writes: vec![put], ..Effects::default() },
        before,
        is_replicated: false,
        result: None,
        locked_since: None,
    };
    runner.call(LEADER, |caller| Input::Step { step, caller }) + &run(runner, "announce n1")
}

/// Transactions 1 to `count` have committed one after the other, and the first waits for its timestamp.
fn chain(count: u64) -> Runner {
    let mut runner = locked();
    commit(&mut runner, 1, Vec::new(), None);
    for number in 2..=count {
        let output = lock(&mut runner, number, true);
        assert!(output.contains(&format!("value: b\"{}\"", number - 1)), "{output}");
        commit(&mut runner, number, vec![read("a", Timestamp::MAX, Some(number - 1))], None);
    }
    runner
}

#[test]
fn the_commits_of_a_chain_share_an_entry() {
    let output = run(&mut chain(5), &format!("stamp n1 {}; settle; stamp n1 {}; settle", at(100), at(101)));
    assert_eq!(output.matches("Committed").count(), 5, "{output}");
    assert_eq!(output.matches("n1 writes entry").count(), 2, "{output}");
}

#[test]
fn a_chain_is_bounded() {
    assert!(!lock(&mut chain(65), 66, true).contains("Early"));
}

#[test]
fn a_commit_without_its_predecessor_is_refused() {
    let mut runner = locked();
    commit(&mut runner, 1, vec![read("a", Timestamp::MAX, Some(0))], None);
    assert!(!lock(&mut runner, 2, true).contains("Early"));
    let output = run(&mut runner, &format!("stamp n1 {}; settle", at(100)));
    assert!(output.contains("Refused(Predecessor"), "{output}");
}

/// Refused commits are resent in any order. Only the last of a chain has a value that no other successor was given.
#[test]
fn no_pending_value_has_two_successors() {
    for (order, is_early) in [([1, 2, 3], true), ([3, 1, 2], false), ([1, 3, 2], false), ([2, 1, 3], false)] {
        let mut runner = led();
        runner.held = order.map(|number| (txn(number), key("a"), LockMode::Update)).into();
        let mut output = lock(&mut runner, 4, true);
        for number in order {
            let reads = (number > 1).then(|| read("a", Timestamp::MAX, Some(number - 1)));
            output += &commit(&mut runner, number, Vec::from_iter(reads), None);
        }
        assert_eq!(output.contains("Early"), is_early, "{order:?}: {output}");
    }
}

#[test]
fn a_commit_that_may_fail_keeps_its_lock() {
    let unchanged = || vec![read("b", at(0), None)];
    let applied = format!("put n1 b=1; stamp n1 {}; settle", at(50));
    for (earlier, reads, before, is_early) in [
        ("put n1 c=1", unchanged(), Some(at(60_000)), true),
        ("put n1 b=1", unchanged(), None, false),
        (&applied, unchanged(), None, false),
        (&format!("prepare n1 {} b", at(9)), unchanged(), None, false),
        ("put n1 c=1", Vec::new(), Some(at(400)), false),
    ] {
        let mut runner = locked();
        run(&mut runner, earlier);
        assert!(!lock(&mut runner, 2, true).contains("Early"));
        let output = commit(&mut runner, 1, reads, before);
        assert_eq!(output.contains("Early"), is_early, "{earlier}: {output}");
    }
}

#[test]
fn a_waiter_that_needs_the_outcome_is_not_overtaken() {
    let mut runner = chain(2);
    let output = lock(&mut runner, 3, false) + &lock(&mut runner, 4, true);
    assert!(!output.contains("answers"), "{output}");
    assert!(!run(&mut runner, &format!("stamp n1 {}; settle", at(100))).contains("Granted"));
    assert_eq!(run(&mut runner, &format!("stamp n1 {}; settle", at(101))).matches("Granted").count(), 1);
}

#[test]
fn a_repeated_request_waits_for_the_predecessors() {
    let mut runner = chain(1);
    assert!(lock(&mut runner, 2, true).contains("Early"));
    assert!(!lock(&mut runner, 2, false).contains("answers"));
    assert!(run(&mut runner, &format!("stamp n1 {}; settle", at(100))).contains("Granted"));
}

#[test]
fn a_leadership_transfer_finishes_the_chain_first() {
    let output = run(
        &mut chain(4),
        &format!("hand_over n1 n2; stamp n1 {}; settle; stamp n1 {}; settle", at(100), at(101)),
    );
    assert_eq!(output.matches("Committed").count(), 4, "{output}");
}

#[test]
fn a_large_commit_keeps_its_lock() {
    for (reads, is_early) in [(127, true), (128, false)] {
        let mut runner = locked();
        let reads = (0..reads).map(|number| read(&format!("b{number}"), at(0), None)).collect();
        commit(&mut runner, 1, reads, None);
        assert_eq!(lock(&mut runner, 2, true).contains("Early"), is_early);
    }
}

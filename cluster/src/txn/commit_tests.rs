use super::*;
use crate::ids::{KeyspaceId, NodeId};
use crate::key::EncodedKey;
use crate::txn::{ReadKey, TxnPut};

const ANCHOR: PartitionId = PartitionId(1);
const OTHER: PartitionId = PartitionId(2);
const THIRD: PartitionId = PartitionId(3);
const AT: Timestamp = Timestamp(77);

fn key() -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, b"k")
}

fn effects() -> Effects {
    let write = TxnPut { key: key(), value: None, since: Timestamp(5), lifetime: None, is_locked: false };
    Effects { writes: vec![write], ..Effects::default() }
}

/// A commit over the anchor and `others`, and the calls it begins with.
fn begun(others: &[PartitionId], again: bool) -> (Commit, Vec<Call>) {
    let prepares = others.iter().map(|&other| (other, vec![effects()])).collect();
    let plan = Plan::Commit { anchor: ANCHOR, prepares, last: effects() };
    let txn = TxnId { begin: Timestamp(9), node: NodeId(1) };
    let mut commit = Commit::new(txn, plan, again).expect("it writes");
    let (answer, calls) = split(commit.begin());
    assert_eq!(answer, None);
    (commit, calls)
}

fn split(effects: Vec<Effect>) -> (Option<Result<Timestamp, Failure>>, Vec<Call>) {
    let (mut answer, mut calls) = (None, Vec::new());
    for effect in effects {
        match effect {
            Effect::Send(call) => calls.push(call),
            Effect::Answer(result) => assert_eq!(answer.replace(result), None, "answered once"),
        }
    }
    (answer, calls)
}

fn changed() -> Conflict {
    Conflict::Changed { key: key(), version: Timestamp(6) }
}

fn blocked(writes: bool) -> Conflict {
    Conflict::Blocked { key: key(), by: TxnId { begin: Timestamp(10), node: NodeId(1) }, writes }
}

/// Answers a call long after retries have ended.
fn answer(
    commit: &mut Commit,
    call: &Call,
    answer: TxnApplied,
) -> (Option<Result<Timestamp, Failure>>, Vec<Call>) {
    split(commit.answered(Duration::from_millis(200), call.id, Ok(answer)))
}

fn resolves(calls: &[Call]) -> Vec<(PartitionId, Option<Timestamp>)> {
    let resolve = |call: &Call| match &*call.step {
        TxnStep::Resolve { committed, .. } => (call.partition, *committed),
        other => panic!("{other:?}"),
    };
    calls.iter().map(resolve).collect()
}

#[test]
fn one_partition_takes_one_step() {
    let (mut commit, calls) = begun(&[], false);
    assert!(matches!(&*calls[0].step, TxnStep::Commit { participants, .. } if participants.is_empty()));
    let (told, calls) = answer(&mut commit, &calls[0], TxnApplied::Committed(AT));
    assert_eq!((told, calls.len(), commit.is_over()), (Some(Ok(AT)), 0, true));
}

#[test]
fn the_anchor_decides_when_all_others_have_prepared_and_forgets_when_all_know() {
    let (mut commit, prepares) = begun(&[OTHER, THIRD], false);
    assert_eq!(answer(&mut commit, &prepares[1], TxnApplied::Prepared).1.len(), 0, "one is missing");
    let (_, decide) = answer(&mut commit, &prepares[0], TxnApplied::Prepared);
    assert!(
        matches!(&*decide[0].step, TxnStep::Commit { participants, .. } if *participants == [OTHER, THIRD])
    );
    let (told, tells) = answer(&mut commit, &decide[0], TxnApplied::Committed(AT));
    assert_eq!(told, Some(Ok(AT)));
    assert_eq!(resolves(&tells), [(OTHER, Some(AT)), (THIRD, Some(AT))]);
    assert_eq!(answer(&mut commit, &tells[0], TxnApplied::Resolved).1.len(), 0);
    let (_, finish) = answer(&mut commit, &tells[1], TxnApplied::Resolved);
    assert!(matches!(*finish[0].step, TxnStep::Finish { .. }));
}

#[test]
fn the_anchor_remembers_it_while_one_partition_does_not_know() {
    let (mut commit, prepares) = begun(&[OTHER], false);
    let (_, decide) = answer(&mut commit, &prepares[0], TxnApplied::Prepared);
    let (_, tells) = answer(&mut commit, &decide[0], TxnApplied::Committed(AT));
    let effects = commit.answered(Duration::from_secs(11), tells[0].id, Err(Error::unavailable("away")));
    assert!(effects.is_empty() && commit.is_over());
}

/// Once a partition let go first. A client that sent its named batch again could then see it committed in part.
#[test]
fn partitions_let_go_only_after_the_abort_is_recorded() {
    for (recorded, committed) in
        [(TxnApplied::Aborted("refused".to_owned()), None), (TxnApplied::Committed(AT), Some(AT))]
    {
        let (mut commit, prepares) = begun(&[OTHER, THIRD], false);
        let (told, calls) = answer(&mut commit, &prepares[0], TxnApplied::Refused(changed()));
        assert_eq!((told, calls.len()), (None, 0), "the other prepare is still under way");
        let (told, abort) = answer(&mut commit, &prepares[1], TxnApplied::Prepared);
        assert_eq!(told, Some(Err(Failure::Refused(changed()))), "the client does not wait for it");
        assert!(matches!(*abort[0].step, TxnStep::Abort { .. }) && abort.len() == 1);
        let (_, tells) = answer(&mut commit, &abort[0], recorded);
        assert_eq!(resolves(&tells), [(OTHER, committed), (THIRD, committed)]);
    }
}

#[test]
fn a_second_run_asks_the_anchor_before_it_says_that_it_failed() {
    let (mut commit, prepares) = begun(&[OTHER], true);
    let (told, abort) = answer(&mut commit, &prepares[0], TxnApplied::Refused(changed()));
    assert_eq!(told, None);
    let (told, tells) = answer(&mut commit, &abort[0], TxnApplied::Committed(AT));
    assert_eq!((told, resolves(&tells)), (Some(Ok(AT)), vec![(OTHER, Some(AT))]));
}

#[test]
fn a_blocked_commit_is_tried_again_for_a_while_and_then_taken_back() {
    let (mut commit, calls) = begun(&[], false);
    let soon = Duration::from_millis(1);
    let refused = || Ok(TxnApplied::Refused(blocked(false)));
    let (told, retry) = split(commit.answered(soon, calls[0].id, refused()));
    assert_eq!((told, &retry[0].step, retry[0].at), (None, &calls[0].step, soon + BLOCKED_PAUSE));
    let (told, abort) = answer(&mut commit, &retry[0], TxnApplied::Refused(blocked(false)));
    assert_eq!(told, None, "the commit could still be delivered late, and pass");
    let (told, _) = answer(&mut commit, &abort[0], TxnApplied::Aborted("blocked".to_owned()));
    assert_eq!(told, Some(Err(Failure::Aborted("blocked".to_owned()))));

    let (mut commit, calls) = begun(&[], false);
    let (_, next) = split(commit.answered(soon, calls[0].id, Ok(TxnApplied::Refused(blocked(true)))));
    assert!(matches!(*next[0].step, TxnStep::Abort { .. }), "what is being written will have changed");
}

#[test]
fn nobody_is_told_what_is_not_known() {
    let (mut commit, prepares) = begun(&[OTHER], false);
    let (_, decide) = answer(&mut commit, &prepares[0], TxnApplied::Prepared);
    let lost = Error::unavailable("lost");
    let (told, calls) = split(commit.answered(PURSUE_MAX, decide[0].id, Err(lost.clone())));
    assert_eq!((told, calls.len()), (Some(Err(Failure::Unknown(lost))), 0));
}

#[test]
fn the_anchor_hears_that_the_coordinator_is_alive_while_others_prepare() {
    let (mut commit, prepares) = begun(&[OTHER], false);
    assert!(commit.tick(Duration::from_millis(10)).is_empty());
    let at = commit.wake().expect("it prepares");
    let (_, calls) = split(commit.tick(at));
    assert_eq!((calls[0].partition, commit.wake()), (ANCHOR, Some(at + EXTEND)));
    assert!(matches!(*calls[0].step, TxnStep::Extend { .. }));
    answer(&mut commit, &prepares[0], TxnApplied::Prepared);
    assert_eq!(commit.wake(), None);
}

/// The transaction that blocks a locked key has already committed, and that of an older one may have. The partition may not have heard of
/// that yet.
#[test]
fn who_will_be_gone_soon_is_waited_for() {
    for (is_locked, by, waits) in [(false, 10, false), (true, 10, true), (false, 8, true)] {
        let mut last = effects();
        last.writes[0].is_locked = is_locked;
        let plan = Plan::Commit { anchor: ANCHOR, prepares: BTreeMap::new(), last };
        let txn = |begin| TxnId { begin: Timestamp(begin), node: NodeId(1) };
        let mut commit = Commit::new(txn(9), plan, false).expect("it writes");
        let (_, calls) = split(commit.begin());
        let refused = TxnApplied::Refused(Conflict::Blocked { key: key(), by: txn(by), writes: true });
        let (_, next) = split(commit.answered(Duration::from_millis(900), calls[0].id, Ok(refused)));
        assert_eq!(matches!(*next[0].step, TxnStep::Commit { .. }), waits, "locked: {is_locked}, by {by}");
    }
}

#[test]
fn a_locked_write_does_not_wait_long_in_a_write_skew() {
    let mut effects = effects();
    effects.writes[0].is_locked = true;
    let read =
        ReadKey { key: key(), since: Timestamp(5), only_exists: false, reference: None, is_locked: true };
    // The key may have been read before it was locked, or not.
    for reads in [Vec::new(), vec![read]] {
        let effects = Effects { reads, ..effects.clone() };
        let step = TxnStep::Commit {
            txn: TxnId::default(),
            participants: Vec::new(),
            effects,
            before: None,
            is_replicated: false,
            result: None,
            locked_since: None,
        };
        let waits = |reads, writes| patience(&blocked(false), &step, Unlocked { reads, writes });
        assert_eq!(waits(true, false), BLOCKED_MAX);
        assert_eq!(waits(false, true), OLDER_MAX);
        assert_eq!(waits(false, false), LOCKED_MAX);
    }
}

/// The older one has read a key without a lock, and locked one that the younger one writes without a lock.
#[test]
fn of_two_commits_that_may_block_each_other_the_older_gives_up_soon() {
    let mut effects = effects();
    effects.writes[0].is_locked = true;
    let step = TxnStep::Commit {
        txn: TxnId::default(),
        participants: Vec::new(),
        effects,
        before: None,
        is_replicated: false,
        result: None,
        locked_since: None,
    };
    assert_eq!(patience(&blocked(true), &step, Unlocked { reads: true, writes: false }), OLDER_MAX);
    assert_eq!(patience(&blocked(true), &step, Unlocked::default()), LOCKED_MAX);
}

use super::retry::retry_limit;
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

/// Starts a commit over the anchor and `others`, and returns it with its first calls.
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
            Effect::Respond(result) => assert_eq!(answer.replace(result), None, "answered once"),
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
    split(commit.handle_response(Duration::from_millis(200), call.id, Ok(answer)))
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
    let (response, calls) = answer(&mut commit, &calls[0], TxnApplied::Committed(AT));
    assert_eq!((response, calls.len(), commit.is_over()), (Some(Ok(AT)), 0, true));
}

#[test]
fn anchor_commits_after_all_prepares_and_finishes_after_all_resolves() {
    let (mut commit, prepares) = begun(&[OTHER, THIRD], false);
    assert_eq!(answer(&mut commit, &prepares[1], TxnApplied::Prepared).1.len(), 0, "one is missing");
    let (_, decide) = answer(&mut commit, &prepares[0], TxnApplied::Prepared);
    assert!(
        matches!(&*decide[0].step, TxnStep::Commit { participants, .. } if *participants == [OTHER, THIRD])
    );
    let (response, notifications) = answer(&mut commit, &decide[0], TxnApplied::Committed(AT));
    assert_eq!(response, Some(Ok(AT)));
    assert_eq!(resolves(&notifications), [(OTHER, Some(AT)), (THIRD, Some(AT))]);
    assert_eq!(answer(&mut commit, &notifications[0], TxnApplied::Resolved).1.len(), 0);
    let (_, finish) = answer(&mut commit, &notifications[1], TxnApplied::Resolved);
    assert!(matches!(*finish[0].step, TxnStep::Finish { .. }));
}

#[test]
fn anchor_keeps_its_record_while_a_participant_is_unresolved() {
    let (mut commit, prepares) = begun(&[OTHER], false);
    let (_, decide) = answer(&mut commit, &prepares[0], TxnApplied::Prepared);
    let (_, notifications) = answer(&mut commit, &decide[0], TxnApplied::Committed(AT));
    let effects =
        commit.handle_response(Duration::from_secs(11), notifications[0].id, Err(Error::unavailable("away")));
    assert!(effects.is_empty() && commit.is_over());
}

/// If a partition released its intents first, a client that resent its batch could see it partially committed.
#[test]
fn partitions_resolve_only_after_the_abort_is_recorded() {
    for (recorded, committed) in
        [(TxnApplied::Aborted("refused".to_owned()), None), (TxnApplied::Committed(AT), Some(AT))]
    {
        let (mut commit, prepares) = begun(&[OTHER, THIRD], false);
        let (response, calls) = answer(&mut commit, &prepares[0], TxnApplied::Refused(changed()));
        assert_eq!((response, calls.len()), (None, 0), "the other prepare is still under way");
        let (response, abort) = answer(&mut commit, &prepares[1], TxnApplied::Prepared);
        assert_eq!(response, Some(Err(Failure::Refused(changed()))), "the client does not wait for it");
        assert!(matches!(*abort[0].step, TxnStep::Abort { .. }) && abort.len() == 1);
        let (_, notifications) = answer(&mut commit, &abort[0], recorded);
        assert_eq!(resolves(&notifications), [(OTHER, committed), (THIRD, committed)]);
    }
}

#[test]
fn resent_batch_checks_the_anchor_before_reporting_failure() {
    let (mut commit, prepares) = begun(&[OTHER], true);
    let (response, abort) = answer(&mut commit, &prepares[0], TxnApplied::Refused(changed()));
    assert_eq!(response, None);
    let (response, notifications) = answer(&mut commit, &abort[0], TxnApplied::Committed(AT));
    assert_eq!((response, resolves(&notifications)), (Some(Ok(AT)), vec![(OTHER, Some(AT))]));
}

#[test]
fn blocked_commit_is_retried_and_then_aborted() {
    let (mut commit, calls) = begun(&[], false);
    let soon = Duration::from_millis(1);
    let refused = || Ok(TxnApplied::Refused(blocked(false)));
    let (response, retry) = split(commit.handle_response(soon, calls[0].id, refused()));
    assert_eq!((response, &retry[0].step, retry[0].at), (None, &calls[0].step, soon + BLOCKED_PAUSE));
    let (response, abort) = answer(&mut commit, &retry[0], TxnApplied::Refused(blocked(false)));
    assert_eq!(response, None, "the commit could still be delivered late, and pass");
    let (response, _) = answer(&mut commit, &abort[0], TxnApplied::Aborted("blocked".to_owned()));
    assert_eq!(response, Some(Err(Failure::Aborted("blocked".to_owned()))));

    let (mut commit, calls) = begun(&[], false);
    let (_, next) = split(commit.handle_response(soon, calls[0].id, Ok(TxnApplied::Refused(blocked(true)))));
    assert!(matches!(*next[0].step, TxnStep::Abort { .. }), "the blocker will change the key");
}

/// After a failover, the commits of a chain reach the new leader in any order.
#[test]
fn retries_count_from_the_first_refusal_and_leave_time_for_the_abort() {
    for (refusals_ms, retries) in [([3_000, 3_900, 4_000], 2), ([24_500, 25_000, 25_100], 1)] {
        let (mut commit, mut calls) = begun(&[], false);
        let retried = refusals_ms.into_iter().take_while(|&ms| {
            let refused = Ok(TxnApplied::Refused(Conflict::Predecessor { key: key() }));
            calls = split(commit.handle_response(Duration::from_millis(ms), calls[0].id, refused)).1;
            matches!(*calls[0].step, TxnStep::Commit { .. })
        });
        assert_eq!(retried.count(), retries, "{refusals_ms:?}");
        assert!(matches!(*calls[0].step, TxnStep::Abort { .. }));
    }
}

#[test]
fn unknown_outcome_sends_no_resolves() {
    let (mut commit, prepares) = begun(&[OTHER], false);
    let (_, decide) = answer(&mut commit, &prepares[0], TxnApplied::Prepared);
    let lost = Error::unavailable("lost");
    let (response, calls) = split(commit.handle_response(RETRY_MAX, decide[0].id, Err(lost.clone())));
    assert_eq!((response, calls.len()), (Some(Err(Failure::Unknown(lost))), 0));
}

#[test]
fn lease_is_extended_during_the_prepare_phase() {
    let (mut commit, prepares) = begun(&[OTHER], false);
    assert!(commit.tick(Duration::from_millis(10)).is_empty());
    let at = commit.wake().expect("it prepares");
    let (_, calls) = split(commit.tick(at));
    assert_eq!((calls[0].partition, commit.wake()), (ANCHOR, Some(at + EXTEND)));
    assert!(matches!(*calls[0].step, TxnStep::Extend { .. }));
    answer(&mut commit, &prepares[0], TxnApplied::Prepared);
    assert_eq!(commit.wake(), None);
}

/// The transaction that blocks a locked key has already committed, and an older blocker may have. The
/// partition may not have been notified yet.
#[test]
fn commit_waits_for_an_older_blocker_or_on_a_locked_key() {
    for (is_locked, by, waits) in [(false, 10, false), (true, 10, true), (false, 8, true)] {
        let mut last = effects();
        last.writes[0].is_locked = is_locked;
        let plan = Plan::Commit { anchor: ANCHOR, prepares: BTreeMap::new(), last };
        let txn = |begin| TxnId { begin: Timestamp(begin), node: NodeId(1) };
        let mut commit = Commit::new(txn(9), plan, false).expect("it writes");
        let (_, calls) = split(commit.begin());
        let refused = TxnApplied::Refused(Conflict::Blocked { key: key(), by: txn(by), writes: true });
        let (_, next) = split(commit.handle_response(Duration::from_millis(900), calls[0].id, Ok(refused)));
        assert_eq!(matches!(*next[0].step, TxnStep::Commit { .. }), waits, "locked: {is_locked}, by {by}");
    }
}

#[test]
fn a_locked_write_does_not_wait_long_in_a_write_skew() {
    let mut effects = effects();
    effects.writes[0].is_locked = true;
    let read = ReadKey {
        key: key(),
        since: Timestamp(5),
        only_exists: false,
        reference: None,
        checksum: None,
        is_locked: true,
    };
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
        let waits = |reads, writes| retry_limit(&blocked(false), &step, Unlocked { reads, writes });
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
    assert_eq!(retry_limit(&blocked(true), &step, Unlocked { reads: true, writes: false }), OLDER_MAX);
    assert_eq!(retry_limit(&blocked(true), &step, Unlocked::default()), LOCKED_MAX);
}

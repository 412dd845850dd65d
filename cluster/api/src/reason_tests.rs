//! Pins the texts that released nodes and clients match, and checks that each reason survives its encoding.

use super::*;
use crate::{NodeId, Timestamp};
use std::mem::discriminant;

fn txn(number: u64) -> TxnId {
    TxnId { begin: Timestamp(number), node: NodeId(1) }
}

/// An error of each reason, with its released code and text.
fn cases() -> Vec<(Error, Reason, &'static str)> {
    let slot = |refusal: SlotRefusal, detail, text| {
        (
            Error::decoded(ErrorCode::ConditionFailed, refusal.message("s", detail)),
            Reason::Slot(refusal),
            text,
        )
    };
    vec![
        (Error::moved(), Reason::Moved, "unavailable: the partition is being split or merged"),
        (
            Error::behind_staged_commit(),
            Reason::BehindStagedCommit,
            "unavailable: a large transaction is committing in this range of keys",
        ),
        (Error::node_stopping(), Reason::NodeStopping, "unavailable: the node is stopping"),
        (
            Error::node_memory("request", 7, 8, 2),
            Reason::NodeMemory,
            "overloaded: the node uses 7 of 8 MiB, and the request needs 2 MiB more",
        ),
        (
            Error::read_only("it is a standby"),
            Reason::ReadOnly,
            "denied: the cluster is read-only: it is a standby",
        ),
        (
            Error::missing_keyspace("a"),
            Reason::MissingKeyspace("a".into()),
            "not_found: there is no keyspace called a",
        ),
        (
            Error::deadlock(&[txn(2), txn(1)]),
            Reason::Deadlock("2-1 waits for 1-1 waits for 2-1; the youngest is aborted".into()),
            "conflict: deadlock: 2-1 waits for 1-1 waits for 2-1; the youngest is aborted",
        ),
        (
            Error::conflict_in("changed", "a"),
            Reason::ConflictIn("a".into()),
            "conflict: changed, in the keyspace a",
        ),
        (
            Error::too_old(),
            Reason::TooOld,
            "conflict: the transaction is older than the maximum transaction duration or the history retention",
        ),
        (
            Error::aborted(txn(1), "deadlock: x"),
            Reason::Aborted,
            "conflict: transaction 1-1 was aborted: deadlock: x",
        ),
        (
            Error::aborted(txn(1), &Error::conflict_in("changed", "a").message),
            Reason::ConflictIn("a".into()),
            "conflict: transaction 1-1 was aborted: changed, in the keyspace a",
        ),
        (Error::undecodable("too short"), Reason::Undecodable, "invalid: undecodable message: too short"),
        (Error::other_cluster(None), Reason::OtherCluster, "invalid: the address belongs to another cluster"),
        (
            Error::decoded(
                ErrorCode::Unavailable,
                "no node; a:1 belongs to cluster 1, but this client has joined 2".into(),
            ),
            Reason::OtherCluster,
            "unavailable: no node; a:1 belongs to cluster 1, but this client has joined 2",
        ),
        (
            Error::foreign_position("is lost"),
            Reason::ForeignPosition,
            "conflict: the standby's position is lost",
        ),
        (Error::with_remedy("run `trandb x`"), Reason::HasRemedy, "invalid: run `trandb x`"),
        slot(SlotRefusal::Exists, "", "condition_failed: replication slot \"s\" already exists"),
        slot(SlotRefusal::Missing, "", "condition_failed: replication slot \"s\" does not exist"),
        slot(SlotRefusal::Active, "PID 1", "condition_failed: replication slot \"s\" is active for PID 1"),
        slot(SlotRefusal::Lost, "x", "condition_failed: replication slot \"s\" can no longer be used: x"),
        slot(SlotRefusal::Limit, "x", "condition_failed: replication slot \"s\" cannot be created: x"),
    ]
}

/// The error type of release 0.1.4.
#[derive(Serialize, Deserialize)]
struct Released {
    code: ErrorCode,
    message: String,
    #[serde(default)]
    out_of_memory: bool,
}

fn recoded<T: serde::de::DeserializeOwned>(from: &impl Serialize) -> T {
    rmp_serde::from_slice(&rmp_serde::to_vec_named(from).expect("encodes")).expect("decodes")
}

/// The error after it has passed a peer of release 0.1.4.
fn transmitted(error: &Error) -> Error {
    recoded(&recoded::<Released>(error))
}

#[test]
fn a_reason_does_not_depend_on_the_text() {
    for (error, reason, _) in cases() {
        assert_eq!(
            recoded::<Error>(&Error { message: "other words".into(), ..error }).reason(),
            Some(&reason)
        );
    }
}

#[test]
fn a_reason_of_a_later_release_is_ignored() {
    #[derive(Serialize)]
    enum LaterReason {
        New(u8),
    }
    #[derive(Serialize)]
    struct Later {
        code: ErrorCode,
        message: &'static str,
        reason: LaterReason,
    }
    let later = Later { code: ErrorCode::Denied, message: "no", reason: LaterReason::New(1) };
    assert_eq!(recoded::<Error>(&later), Error::denied("no"));
}

#[test]
fn each_reason_has_its_released_text_and_is_decoded_from_it() {
    for (error, reason, text) in cases() {
        assert_eq!((error.to_string().as_str(), error.reason()), (text, Some(&reason)));
        assert_eq!(transmitted(&error), error);
    }
}

#[test]
fn wrapped_errors_have_the_same_reason_on_every_node() {
    for (error, ..) in cases() {
        for wrapped in [error.clone().prefixed("operation 0: "), error.clone().at_primary()] {
            assert_eq!(transmitted(&wrapped), wrapped);
        }
        let wrapped = error.suffixed("; try again");
        assert_eq!(
            transmitted(&wrapped).reason().map(discriminant),
            wrapped.reason().map(discriminant),
            "{wrapped}"
        );
    }
}

#[test]
fn texts_without_a_reason_are_as_released() {
    assert_eq!(Error::invalid("x").at_primary().message, "the primary: x");
    assert_eq!(AbortCause::decode("it was asked for before it was committed"), AbortCause::Inquiry);
    assert_eq!(AbortCause::decode(&Error::read_only("x").message), AbortCause::ReadOnly);
    assert_eq!(AbortCause::decode("it was idle"), AbortCause::Other);

    let unknown = Error::unknown_outcome(txn(1), "x");
    assert_eq!(unknown.message, "the outcome of transaction 1-1 is unknown: x");
    assert_eq!(unknown.txn_id(), Some(txn(1)));
}

#[test]
fn a_reason_adds_one_pointer_to_an_error() {
    assert_eq!(size_of::<Error>(), size_of::<Released>() + size_of::<usize>());
}

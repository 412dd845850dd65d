//! The operations that programs are made of, on two keys in different partitions.

use bytes::Bytes;
use trandb_api::txn::{Control, Lock, ReadMode};
use trandb_cluster::command::Condition;
use trandb_cluster::txn::{LockMode, TxnKey, TxnOp, TxnResponse, TxnWrite};
use trandb_cluster::wire::{self, ScanRequest};
use trandb_cluster::{KeyspaceId, Timestamp};

pub(super) const KEYS: [&str; 2] = ["k0", "k1"];

/// An operation of a program. Only SQL has those other than [`Op::Client`].
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Op {
    Client(TxnOp),
    Statement,
    /// Reads the keys with these numbers.
    Read(Vec<usize>, ReadMode),
    Scan(ReadMode),
    Written,
    Close,
    Lock(usize, Lock),
    ForbidReferences(usize),
    Control(Control),
}

/// The result of an operation.
#[derive(Debug)]
pub(super) enum Outcome {
    Response(TxnResponse),
    Values(Vec<Option<Bytes>>),
}

fn key(number: usize) -> TxnKey {
    TxnKey { key: Bytes::from_static(KEYS[number].as_bytes()), keyspace: None }
}

/// The value is replaced by a unique one when the operation runs.
fn write(number: usize, is_put: bool, condition: Condition) -> TxnWrite {
    TxnWrite { key: key(number), value: is_put.then(Bytes::new), condition, lifetime: None }
}

fn scan() -> ScanRequest {
    ScanRequest { prefix: Bytes::from_static(b"k"), limit: 10, ..ScanRequest::default() }
}

/// The operations that the client library and HTTP offer. `version` is the initial version of the first key.
pub(super) fn of_clients(version: Timestamp) -> Vec<Op> {
    let mut ops = vec![TxnOp::Scan(scan()), TxnOp::Write(write(0, true, Condition::Version(version)))];
    for number in 0..KEYS.len() {
        ops.extend([TxnOp::Get(key(number)), TxnOp::GetForUpdate(key(number)), TxnOp::Lock(key(number))]);
        let writes = [(true, Condition::Any), (false, Condition::Any), (true, Condition::Absent)];
        ops.extend(writes.map(|(is_put, condition)| TxnOp::Write(write(number, is_put, condition))));
    }
    ops.into_iter().map(Op::Client).collect()
}

/// The client operations, and every other kind of operation.
pub(super) fn all(version: Timestamp) -> Vec<Op> {
    let mut ops = of_clients(version);
    ops.extend([
        Op::Client(TxnOp::Writes(vec![write(0, true, Condition::Present), write(1, true, Condition::Any)])),
        Op::Statement,
        Op::Read(vec![0, 1], ReadMode::Snapshot),
        Op::Read(vec![0, 1], ReadMode::Checked),
        Op::Scan(ReadMode::Checked),
        Op::Scan(ReadMode::Current),
        Op::Written,
        Op::Close,
    ]);
    let controls = [
        Control::Savepoints(1),
        Control::Savepoints(0),
        Control::RollBack,
        Control::Discard(KeyspaceId::DEFAULT.0),
        Control::DoubleLimits,
    ];
    ops.extend(controls.map(Op::Control));
    for number in 0..KEYS.len() {
        ops.extend([
            Op::Client(TxnOp::Write(write(number, false, Condition::Present))),
            Op::Read(vec![number], ReadMode::Checked),
            Op::Read(vec![number], ReadMode::Current),
            Op::ForbidReferences(number),
        ]);
        let locks = [
            Lock::Present(LockMode::KeyShare),
            Lock::Present(LockMode::Share),
            Lock::Absent,
            Lock::Any(LockMode::Exclusive),
        ];
        ops.extend(locks.map(|lock| Op::Lock(number, lock)));
    }
    ops
}

/// The variants of an enum, as its decoder lists them in the error for an unknown one.
fn variants<T: serde::de::DeserializeOwned + std::fmt::Debug>() -> Vec<String> {
    let error = wire::generic::decode::<T>(&wire::generic::encode(&"?")).expect_err("is no variant").message;
    let (_, listed) = error.split_once("expected one of").expect("the decoder lists the variants");
    listed.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

#[test]
fn every_operation_of_clients_is_generated() {
    let (ops, kinds) = (format!("{:?}", all(Timestamp(1))), variants::<TxnOp>());
    assert!(kinds.len() > 5, "{kinds:?}");
    for kind in kinds {
        assert!(ops.contains(&format!("Client({kind}(")), "no program contains {kind}");
    }
}

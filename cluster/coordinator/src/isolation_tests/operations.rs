//! The operations that programs are made of, on two keys in different partitions.

use bytes::Bytes;
use trandb_cluster::command::Condition;
use trandb_cluster::txn::{Keep, LockMode, SqlOp, TxnKey, TxnOp, TxnWrite};
use trandb_cluster::wire::{self, ScanRequest};
use trandb_cluster::{KeyspaceId, Timestamp};

pub(super) const KEYS: [&str; 2] = ["k0", "k1"];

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
pub(super) fn of_clients(version: Timestamp) -> Vec<TxnOp> {
    let mut ops = vec![TxnOp::Scan(scan()), TxnOp::Write(write(0, true, Condition::Version(version)))];
    for number in 0..KEYS.len() {
        ops.extend([TxnOp::Get(key(number)), TxnOp::GetForUpdate(key(number)), TxnOp::Lock(key(number))]);
        let writes = [(true, Condition::Any), (false, Condition::Any), (true, Condition::Absent)];
        ops.extend(writes.map(|(is_put, condition)| TxnOp::Write(write(number, is_put, condition))));
    }
    ops
}

/// The client operations, and every other kind of operation.
pub(super) fn all(version: Timestamp) -> Vec<TxnOp> {
    let both = || vec![key(0), key(1)];
    let mut ops = of_clients(version);
    ops.extend([
        TxnOp::Statement,
        TxnOp::GetAll(both()),
        TxnOp::Checked(Box::new(TxnOp::GetAll(both()))),
        TxnOp::Checked(Box::new(TxnOp::Scan(scan()))),
        TxnOp::Writes(vec![write(0, true, Condition::Present), write(1, true, Condition::Any)]),
        TxnOp::Close("default".to_owned()),
    ]);
    let mut sql = vec![
        SqlOp::ScanCurrent(scan()),
        SqlOp::Written(scan()),
        SqlOp::Savepoints(1),
        SqlOp::Savepoints(0),
        SqlOp::RollBack,
        SqlOp::Discard(KeyspaceId::DEFAULT),
        SqlOp::DoubleBounds,
    ];
    for number in 0..KEYS.len() {
        ops.push(TxnOp::Checked(Box::new(TxnOp::Get(key(number)))));
        ops.push(TxnOp::Write(write(number, false, Condition::Present)));
        sql.extend([SqlOp::GetCurrent(vec![key(number)]), SqlOp::ForbidReferences(key(number))]);
        let locks = [
            (LockMode::KeyShare, Keep::Present),
            (LockMode::Share, Keep::Present),
            (LockMode::Update, Keep::Absent),
            (LockMode::Exclusive, Keep::All),
        ];
        sql.extend(locks.map(|(mode, keep)| SqlOp::Lock {
            keys: vec![key(number)],
            mode,
            keep,
            wait_ms: 0,
            siblings: Vec::new(),
        }));
    }
    ops.extend(sql.into_iter().map(TxnOp::Sql));
    ops
}

/// The variants of an enum, as its decoder lists them in the error for an unknown one.
fn variants<T: serde::de::DeserializeOwned + std::fmt::Debug>() -> Vec<String> {
    let error = wire::generic::decode::<T>(&wire::generic::encode(&"?")).expect_err("is no variant").message;
    let (_, listed) = error.split_once("expected one of").expect("the decoder lists the variants");
    listed.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

#[test]
fn every_kind_of_operation_is_generated() {
    let ops = all(Timestamp(1));
    let mut shown: Vec<String> = ops.iter().map(|op| format!("{op:?}")).collect();
    shown.extend(
        ops.iter().filter_map(|op| if let TxnOp::Sql(op) = op { Some(format!("{op:?}")) } else { None }),
    );
    let kinds = [variants::<TxnOp>(), variants::<SqlOp>()].concat();
    assert!(kinds.len() > 15, "{kinds:?}");
    // The node refuses `Unlock` and `ForbidWrites`.
    for kind in kinds.into_iter().filter(|kind| kind != "Unlock" && kind != "ForbidWrites") {
        let is_kind = |op: &String| op.split(|c: char| !c.is_alphabetic()).next() == Some(&kind);
        assert!(shown.iter().any(is_kind), "no program contains {kind}");
    }
}

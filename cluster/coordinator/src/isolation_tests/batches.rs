//! A batch whose reads are grouped has the same results, errors and effects as its operations one by one.

use super::{encoded, execute};
use crate::batch::{condition_key, in_batch, run_all};
use crate::memory::MemoryCluster;
use bytes::Bytes;
use futures_util::FutureExt;
use trandb_cluster::Error;
use trandb_cluster::command::Condition;
use trandb_cluster::txn::{Coordinator, Isolation, TxnKey, TxnOp, TxnResponse, TxnWrite};

fn key(name: &'static str) -> TxnKey {
    TxnKey { key: Bytes::from_static(name.as_bytes()), keyspace: None }
}

fn put(name: &'static str, value: &'static str, condition: Condition) -> TxnOp {
    TxnOp::Write(TxnWrite { key: key(name), value: Some(value.into()), condition, lifetime: None })
}

type Results = Result<Vec<TxnResponse>, Error>;

/// The results of a batch where only the key `a` exists, and the values of `a` and `b` afterwards.
fn outcome(
    isolation: Isolation,
    run: impl FnOnce(&mut MemoryCluster, &mut Coordinator) -> Results,
) -> (Results, [Option<Bytes>; 2]) {
    let mut memory = MemoryCluster::default();
    let mut setup = memory.coordinator(Isolation::Snapshot, false, None);
    execute(&mut memory, &mut setup, put("a", "old", Condition::Any)).expect("is buffered");
    memory.commit(&setup).expect("commits");

    let mut core = memory.coordinator(isolation, false, None);
    let results = run(&mut memory, &mut core);
    if results.is_ok() {
        memory.commit(&core).expect("commits");
    }
    (results, ["a", "b"].map(|name| memory.latest(&encoded(name)).map(|found| found.value)))
}

fn one_by_one(memory: &mut MemoryCluster, core: &mut Coordinator, ops: &[TxnOp]) -> Results {
    let run = |(index, op): (usize, &TxnOp)| {
        let result = execute(memory, core, op.clone());
        result.map_err(|error| in_batch(index, condition_key(op).as_ref(), error))
    };
    ops.iter().enumerate().map(run).collect()
}

#[test]
fn grouping_changes_no_result() {
    let choices = [
        TxnOp::Get(key("a")),
        TxnOp::Get(key("b")),
        TxnOp::Get(key("")),
        put("", "invalid", Condition::Any),
        put("b", "blind", Condition::Any),
        put("a", "replaced", Condition::Present),
        put("b", "created", Condition::Absent),
    ];
    let count = choices.len();
    for isolation in [Isolation::ReadCommitted, Isolation::Serializable] {
        for number in 0..count.pow(4) {
            let ops: Vec<TxnOp> =
                (0..4).map(|place| choices[number / count.pow(place) % count].clone()).collect();
            let grouped = outcome(isolation, |memory, core| {
                run_all(memory, core, ops.clone()).now_or_never().expect("nothing waits")
            });
            assert_eq!(grouped, outcome(isolation, |memory, core| one_by_one(memory, core, &ops)), "{ops:?}");
        }
    }
}

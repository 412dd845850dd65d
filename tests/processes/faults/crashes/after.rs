//! The checks after a crash: other clients proceed, all keys are released, and the transaction is atomic.

use crate::harness::{Cluster, TEST_TIMEOUT};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use trandb_client::{Client, TxnId, TxnOutcome};
use trandb_cluster::limits::TXN_LEASE_MS;

/// How long a crash may affect other clients.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// The longest that another client may wait.
    pub(crate) blocked: Duration,
    /// The time after which the transaction must have released all keys.
    pub(crate) held: Duration,
}

impl Limits {
    /// The guarantees on an otherwise idle machine. `blocked` is a lease plus a leader election; `held` is five seconds plus the gauge's
    /// lag.
    pub(crate) const GUARANTEED: Self = Self {
        blocked: Duration::from_millis(TXN_LEASE_MS + 2000),
        held: Duration::from_millis(5000 + 1200),
    };

    /// For tests that run concurrently with others: the same conditions, with generous deadlines.
    pub(crate) const RELAXED: Self = Self { blocked: TEST_TIMEOUT, held: TEST_TIMEOUT };
}

/// The number of transactions that hold keys on these nodes.
fn held(cluster: &Cluster, nodes: &[usize]) -> u64 {
    nodes.iter().map(|&node| cluster.nodes[node].metric("trandb_txn_held", &[]) as u64).sum()
}

async fn timed<T, E>(work: impl Future<Output = Result<T, E>>) -> (Duration, Result<T, E>) {
    let began = Instant::now();
    let result = work.await;
    (began.elapsed(), result)
}

/// Checks the state that a transaction has left after a crash. `whole` lists keys that no other client has written since they were set to
/// "old". Returns the transaction's outcome, and a description of the delays.
#[allow(clippy::too_many_arguments, reason = "node crashes and client crashes share all of them")]
pub(crate) fn verify(
    cluster: &Cluster,
    runtime: &Runtime,
    at: &str,
    limits: Limits,
    living: &[usize],
    client: &Client,
    keys: &[String; 4],
    whole: &[&String],
    txn: TxnId,
) -> (TxnOutcome, String) {
    let died = Instant::now();
    // Other clients immediately use the same keys: they read the first key of each partition, and write the second.
    let took = runtime.block_on(async {
        let reads = tokio::join!(timed(client.get(&keys[0])), timed(client.get(&keys[2])));
        let writes = async {
            let writes = tokio::join!(timed(client.put(&keys[1], "w")), timed(client.put(&keys[3], "w")));
            writes.0.1.and(writes.1.1).map(|_| writes.0.0.max(writes.1.0))
        };
        let written = writes.await.unwrap_or_else(|error| panic!("{at}: {error}"));
        let [first, second] = [reads.0, reads.1].map(|(took, read)| {
            read.unwrap_or_else(|error| panic!("{at}: {error}"));
            took
        });
        [first, second, written]
    });
    let blocked = died.elapsed();
    assert!(blocked < limits.blocked, "{at}: others were blocked for {took:?}");

    let ask = || runtime.block_on(client.outcome(txn)).unwrap_or_else(|error| panic!("{at}: {error}"));
    let mut outcome = ask();
    while held(cluster, living) > 0 {
        let after = died.elapsed();
        assert!(after < limits.held, "{at}: something is held after {after:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
    let free = died.elapsed();
    let found = whole.iter().map(|key| {
        let found = runtime.block_on(client.get(key)).expect("is read").expect("is there");
        (found.value.to_vec(), found.version)
    });
    let found: Vec<_> = found.collect();
    // Other clients can resolve a decided commit while the test still pauses its coordinator, which reports it as in progress.
    while outcome == TxnOutcome::Open && found.iter().any(|(value, _)| value != b"old") {
        assert!(died.elapsed() < limits.held, "{at}: it stays open with {found:?}");
        std::thread::sleep(Duration::from_millis(50));
        outcome = ask();
    }
    match &outcome {
        TxnOutcome::Committed(when) => {
            assert!(found.iter().all(|found| *found == (b"new".to_vec(), *when)), "{at}: {found:?}");
        }
        // An open transaction has no effects that others could see or wait for.
        TxnOutcome::Aborted(_) | TxnOutcome::Open => {
            assert!(found.iter().all(|(value, _)| value == b"old"), "{at}: {found:?}");
        }
        other => panic!("{at}: {other:?}"),
    }
    let times = format!("others went on after {blocked:?}, nothing was held after {free:?}");
    (outcome, times)
}

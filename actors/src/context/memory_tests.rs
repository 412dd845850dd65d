//! Tests of nodes that are out of memory, as a single node and as a follower.

use super::*;
use crate::node::{NodeOptions, RunningNode, StorageSource};
use crate::status::StatusReader;
use crate::testing;
use crate::testing::write;
use crate::txn::Txns;
use std::net::TcpListener;
use std::sync::Mutex;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::command::{Condition, Write};
use trandb_cluster::txn::{Isolation, TxnKey, TxnOp, TxnOutcome, TxnRequest, TxnResponse, TxnWrite};
use trandb_cluster::wire::{KeyOp, KeyResult};
use trandb_cluster::{EncodedKey, ErrorCode, InstanceId, KeyspaceId, Timestamp};
use trandb_runtime::datadir::Identity;
use trandb_runtime::disk::SimDisk;

/// A meter whose reading the test controls.
#[derive(Default)]
struct FakeMeter(AtomicBool);

impl FakeMeter {
    fn full(&self, full: bool) {
        self.0.store(full, Ordering::Relaxed);
    }
}

impl Meter for FakeMeter {
    fn usage(&self) -> Option<Usage> {
        Some(Usage { allocated: None, resident: if self.0.load(Ordering::Relaxed) { 1 << 40 } else { 0 } })
    }
}

fn request() -> RequestContext {
    RequestContext::until(Instant::now() + Duration::from_secs(20))
}

async fn execute(node: &RunningNode, op: KeyOp) -> Result<KeyResult, Error> {
    node.kv().execute(vec![op], &request()).await.remove(0).result
}

fn get(key: &str, at: Option<Timestamp>) -> KeyOp {
    KeyOp::Get { key: EncodedKey::from_parts(KeyspaceId::DEFAULT, key.as_bytes()), at }
}

fn delete(key: &str) -> KeyOp {
    let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, key.as_bytes());
    KeyOp::Write(Write::new(key, None, Condition::Any))
}

async fn eventually<F: Future<Output = Result<(), String>>>(what: &str, check: impl Fn() -> F) {
    let until = Instant::now() + Duration::from_secs(60);
    while let Err(why) = check().await {
        assert!(Instant::now() < until, "{what}: {why}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until puts are rejected for lack of memory, or until they are accepted.
async fn until_refused(node: &RunningNode, key: &str, refused: bool) {
    eventually("values are refused, or not", || async {
        match execute(node, write(key, 100)).await {
            Ok(_) if !refused => Ok(()),
            Err(error) if refused && error.out_of_memory => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_node_rejects_only_puts() {
    let disk = SimDisk::new();
    let meter = Arc::new(FakeMeter::default());
    let options =
        NodeOptions { meter: meter.clone(), memory_bytes: Some(1 << 30), ..testing::options(&disk, |_| ()) };
    let node = testing::start(options).await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    execute(&node, write("before", 100)).await.unwrap();
    execute(&node, write("deleted", 100)).await.unwrap();
    let ask = |request_: TxnRequest| async { Txns::of(node.kv()).txn(request_, &request()).await };
    let put = |key: &str, value: Option<&'static [u8]>| {
        let key = TxnKey { keyspace: None, key: key.to_owned().into() };
        TxnOp::Write(TxnWrite {
            key,
            value: value.map(Into::into),
            condition: Condition::Any,
            lifetime: None,
        })
    };
    let begin = || TxnRequest::Begin {
        isolation: Isolation::default(),
        read_only: false,
        at: None,
        idle_timeout_ms: 0,
        run: 0,
    };
    let TxnResponse::Begun { txn, .. } = ask(begin()).await.unwrap() else { panic!("not begun") };
    for key in ["one", "two", "three"] {
        ask(TxnRequest::Op { txn, op: put(key, Some(b"v")) }).await.unwrap();
    }

    meter.full(true);
    until_refused(&node, "refused", true).await;
    // In a mixed request, the deletes succeed.
    let mixed = vec![write("while full", 100), delete("deleted"), get("before", None), write("this too", 1)];
    let replies = node.kv().execute(mixed, &request()).await;
    let results: Vec<_> = replies.into_iter().map(|reply| reply.result).collect();
    for refused in [&results[0], &results[3]] {
        let error = refused.as_ref().unwrap_err();
        assert_eq!((error.code, error.out_of_memory), (ErrorCode::Overloaded, true), "{error}");
    }
    assert!(matches!(results[1], Ok(KeyResult::Write(_))), "{:?}", results[1]);
    assert!(matches!(results[2], Ok(KeyResult::Value(Some(_)))), "{:?}", results[2]);
    let readiness = StatusReader::of(node.kv()).health();
    assert!(
        readiness.ready && readiness.details.iter().any(|detail| detail.contains("rejects puts")),
        "{readiness:?}"
    );

    // A transaction cannot put more values, but it can delete, and its earlier puts commit.
    let refused = ask(TxnRequest::Op { txn, op: put("four", Some(b"v")) }).await.unwrap_err();
    assert!(refused.out_of_memory, "{refused}");
    ask(TxnRequest::Op { txn, op: put("before", None) }).await.unwrap();
    let committed = ask(TxnRequest::Commit { txn }).await.unwrap();
    assert!(matches!(committed, TxnResponse::Outcome(TxnOutcome::Committed(_))), "{committed:?}");
    assert!(matches!(execute(&node, get("two", None)).await, Ok(KeyResult::Value(Some(_)))));
    assert!(matches!(execute(&node, get("before", None)).await, Ok(KeyResult::Value(None))));

    meter.full(false);
    until_refused(&node, "after", false).await;
    // It stays unfit for its probation.
    assert!(
        StatusReader::of(node.kv()).health().details.iter().all(|detail| !detail.contains("rejects puts"))
    );
    node.shutdown().await;
}

/// Starts one of three nodes, each with its own meter.
async fn one_of_three(at: usize, peers: &[String], meter: Arc<FakeMeter>) -> RunningNode {
    let disk = SimDisk::new();
    let mut options = testing::options(&disk, |config| {
        config.peer.addr = peers[at].clone();
        config.node.seeds = peers.to_vec();
        // The nodes share a busy machine.
        config.raft.election_min_ms = 1000;
        config.raft.election_max_ms = 1500;
        config.peer.heartbeats_missed = 10;
    });
    if let StorageSource::Injected { identity, .. } = &mut options.storage {
        let instance = InstanceId(7 + at as u64);
        *identity = Arc::new(Mutex::new(Identity::fresh(instance)));
    }
    let options = NodeOptions { meter, memory_bytes: Some(1 << 30), ..options };
    testing::start(options).await.unwrap_or_else(|error| panic!("{error}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn puts_tolerate_one_full_node_but_not_two() {
    let peers: Vec<String> = {
        // These ports are below the ephemeral range, so the system does not assign them in the meantime.
        let first = 10_000 + std::process::id() as u16 % 10_000;
        let addrs = (first..30_000).map(|port| format!("127.0.0.1:{port}"));
        addrs.filter(|addr| TcpListener::bind(addr).is_ok()).take(3).collect()
    };
    let meters: Vec<Arc<FakeMeter>> = (0..3).map(|_| Arc::default()).collect();
    let nodes = tokio::join!(
        one_of_three(0, &peers, meters[0].clone()),
        one_of_three(1, &peers, meters[1].clone()),
        one_of_three(2, &peers, meters[2].clone()),
    );
    let nodes = [nodes.0, nodes.1, nodes.2];
    for node in &nodes {
        testing::wait_ready(node).await;
    }
    // Each node replicates every partition and leads some of them.
    let until_all = async |nodes: &[RunningNode], refused| {
        for (node, key) in nodes.iter().flat_map(|node| (0..8).map(move |key| (node, key))) {
            until_refused(node, &format!("{key}"), refused).await;
        }
    };
    meters[2].full(true);
    eventually("the others name the node", || async {
        let details = StatusReader::of(nodes[0].kv()).health().details;
        let is_named = details.iter().any(|detail| detail.contains("is unfit to lead: it is out of memory"));
        if is_named { Ok(()) } else { Err(format!("{details:?}")) }
    })
    .await;
    until_all(&nodes[..2], false).await;

    meters[1].full(true);
    until_all(&nodes, true).await;
    execute(&nodes[0], delete("0")).await.unwrap();

    meters.iter().for_each(|meter| meter.full(false));
    until_all(&nodes, false).await;
    for node in nodes {
        node.shutdown().await;
    }
}

/// The GC floor must advance without new entries, or an idle partition would keep its history forever.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_partition_advances_its_gc_floor() {
    let disk = SimDisk::new();
    let options = testing::options(&disk, |config| config.storage.history_ms = 1000);
    let node = testing::start(options).await.unwrap_or_else(|error| panic!("{error}"));
    testing::wait_ready(&node).await;
    let Ok(KeyResult::Write(first)) = execute(&node, write("key", 1)).await else { panic!("not written") };
    let trandb_cluster::command::WriteOutcome::Done { version, .. } = first else { panic!("{first:?}") };
    let there = execute(&node, get("key", Some(version))).await.unwrap();
    assert!(matches!(there, KeyResult::Value(Some(_))), "{there:?}");
    execute(&node, write("key", 2)).await.unwrap();
    eventually("the past is below the floor", || async {
        match execute(&node, get("key", Some(version))).await {
            Err(error) if error.code == ErrorCode::Invalid => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    assert!(matches!(execute(&node, get("key", None)).await, Ok(KeyResult::Value(Some(_)))));
    node.shutdown().await;
}

#[test]
fn admission_between_readings_is_bounded() {
    let (memory, mut budget) = (Memory::new(Some(1 << 30)), Budget::new(1 << 30));
    assert!(memory.admit(1, 1 << 40), "nothing is known yet");
    let used = |part: u64| Usage { allocated: Some((1 << 30) / 8 * 7 / 100 * part), resident: 0 };
    assert!(!memory.read(&mut budget, used(50)));
    let allowance = ((1_usize << 30) / 8 * 7 - (1 << 30) / 8 * 7 / 100 * 50) / 4;
    assert!(memory.admit(1, allowance - PUT_OVERHEAD_BYTES - 1000));
    assert!(!memory.admit(1, 1000), "its overhead is counted, too");
    assert!(memory.admit(1, 1000 - PUT_OVERHEAD_BYTES));
    assert!(!memory.admit(1, 0));
    assert!(!memory.read(&mut budget, used(50)));
    memory.charge(1, usize::MAX >> 1);
    assert!(!memory.admit(1, 0), "charged bytes count");

    assert!(memory.read(&mut budget, used(100)) && memory.is_full());
    assert!(!memory.admit(1, 0));
    assert!(!memory.read(&mut budget, used(98)) && memory.is_full());
    assert!(memory.read(&mut budget, used(90)) && !memory.is_full());
    assert!(memory.admit(1, 1000));
    assert!(memory.summary().starts_with("806 MiB allocated and 0 MiB"), "{}", memory.summary());
}

#[test]
fn without_a_limit_nothing_is_refused() {
    let memory = Memory::new(None);
    memory.charge(1, 1 << 40);
    assert!(memory.admit(1, usize::MAX >> 1) && !memory.is_full());
}

#[test]
fn reading_interval_shrinks_with_free_memory() {
    const GIB: u64 = 1 << 30;
    let with_room =
        |free_bytes| pause(64 * GIB, Usage { allocated: Some(64 * GIB - free_bytes), resident: 0 });
    assert_eq!([0, GIB / 4, 4 * GIB].map(with_room), [INTERVAL_MIN, INTERVAL_MIN, Duration::from_secs(1)]);
    assert!(with_room(8 * GIB - GIB / 8) < INTERVAL_MAX);
    assert_eq!([8 * GIB, 64 * GIB].map(with_room), [INTERVAL_MAX; 2]);
}

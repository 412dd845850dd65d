//! Stale reads through gRPC, HTTP, the Rust client and the command line.

use super::{Channel, Duplex, get, refusal, run};
use crate::backups::{cli, refused, try_cli};
use crate::harness::{Cluster, Node, eventually};
use futures_util::TryStreamExt;
use std::time::Duration;
use tonic::Status;
use trandb_client::{Batch, ErrorCode};
use trandb_proto::cluster_service_client::ClusterServiceClient;
use trandb_proto::operation::Kind as Op;
use trandb_proto::transact_request::{Begin, Kind as Step};
use trandb_proto::transact_response::Kind as Reply;
use trandb_proto::*;

const STALENESS: Duration = Duration::from_secs(60);
const STALENESS_MS: Option<u64> = Some(60_000);
const KEYS: [&str; 6] = ["k0", "k1", "k2", "k3", "k4", "k5"];

async fn scan(node: &Node, request: ScanRequest) -> Result<Vec<ScanResponse>, Status> {
    Channel::to(node).await.kv().scan(request).await?.into_inner().try_collect().await
}

async fn begin(node: &Node, begin: Begin) -> Result<Duplex<TransactRequest, TransactResponse>, Status> {
    let channel = Channel::to(node).await;
    let mut txn = Duplex::open(async |requests| channel.kv().transact(requests).await).await;
    txn.ask(TransactRequest { kind: Some(Step::Begin(begin)) }).await?;
    Ok(txn)
}

async fn operate(txn: &mut Duplex<TransactRequest, TransactResponse>, op: Op) -> Reply {
    let request = TransactRequest { kind: Some(Step::Operation(Operation { kind: Some(op) })) };
    txn.ask(request).await.expect("stays open").kind.expect("has a kind")
}

fn stale_begin() -> Begin {
    Begin { read_only: true, staleness_ms: STALENESS_MS, ..Begin::default() }
}

fn stale_scan() -> ScanRequest {
    ScanRequest { staleness_ms: STALENESS_MS, ..ScanRequest::default() }
}

/// Writes all keys atomically, until `read` returns their versions from before the last write.
fn assert_stale_and_consistent(cluster: &Cluster, what: &str, read: impl Fn() -> Vec<u64>) {
    let client = cluster.client();
    eventually(what, || {
        let batch = KEYS.iter().fold(Batch::new(), |batch, key| batch.put(*key, "v"));
        client.batch(batch).map_err(|error| error.to_string())?;
        let latest = client.exists(KEYS[0]).expect("is read").expect("exists").0;

        let versions = read();
        assert!(versions.is_empty() || versions == [versions[0]; KEYS.len()], "{what}: {versions:?}");
        versions.first().filter(|version| **version < latest).map(drop).ok_or(format!("{versions:?}"))
    });
}

#[test]
#[ignore = "ci"]
fn scans_and_read_only_transactions_read_one_earlier_snapshot() {
    let cluster = Cluster::start(3, &["--partitions", "3"]);
    cluster.wait_spread();
    let node = &cluster.nodes[0];

    assert_stale_and_consistent(&cluster, "a resumed gRPC scan", || {
        let mut pages = run(scan(node, ScanRequest { limit: 2, ..stale_scan() })).expect("scans");
        let cursor = pages.last().expect("has a page").cursor.clone();
        if !cursor.is_empty() {
            pages.extend(
                run(scan(&cluster.nodes[1], ScanRequest { cursor, ..stale_scan() })).expect("resumes"),
            );
        }
        assert!(pages.iter().all(|page| page.at == pages[0].at), "{pages:?}");
        pages.into_iter().flat_map(|page| page.entries).map(|entry| entry.version).collect()
    });
    assert_stale_and_consistent(&cluster, "a gRPC transaction", || {
        run(async {
            let (mut txn, mut versions) = (begin(node, stale_begin()).await.expect("begins"), Vec::new());
            for key in KEYS {
                match operate(&mut txn, Op::Get(get(key))).await {
                    Reply::Result(OperationResult { kind: Some(operation_result::Kind::Get(found)) }) => {
                        versions.extend(found.entry.map(|entry| entry.version));
                    }
                    other => panic!("{other:?}"),
                }
            }
            versions
        })
    });
    assert_stale_and_consistent(&cluster, "an HTTP scan", || {
        let page = node.http("GET", "/keys?staleness=1m", &[], b"").json();
        let entries = page["entries"].as_array().expect("is a page").iter();
        entries
            .map(|entry| entry["version"].as_str().expect("is text").parse().expect("is a number"))
            .collect()
    });

    let client = cluster.client();
    assert_stale_and_consistent(&cluster, "the Rust client's pages", || {
        let pages =
            client.pages_nearby(trandb_client::ScanRequest { limit: 2, ..Default::default() }, STALENESS);
        pages.flat_map(|page| page.expect("scans").entries).map(|entry| entry.version.0).collect()
    });
    assert_stale_and_consistent(&cluster, "the Rust client's transaction", || {
        let txn = client.begin_nearby(STALENESS).expect("begins");
        KEYS.iter().filter_map(|key| txn.get(key).expect("is read")).map(|found| found.version.0).collect()
    });
    let written = client.begin_nearby(STALENESS).expect("begins").put("k0", "v");
    assert_eq!(written.expect_err("is read-only").code, ErrorCode::Invalid);

    let snapshots = |node: &Node| node.metric("trandb_stale_snapshots_total", &[]);
    let before = snapshots(node);
    for _ in 0..3 {
        assert!(try_cli(&node.ports.native, "scan --staleness 1m").expect("scans").contains("k5"));
    }
    assert!(snapshots(node) >= before + 3.0, "the given address serves each");

    let version = client.put("k0", "latest").expect("is written").version.0;
    for node in &cluster.nodes {
        let request = GetRequest { staleness_ms: Some(0), ..get("k0") };
        let found = run(async { Channel::to(node).await.kv().get(request).await }).expect("is read");
        assert_eq!(found.into_inner().entry.expect("exists").version, version);
    }
}

#[test]
#[ignore = "ci"]
fn regions_are_reported_and_conflicting_options_are_refused() {
    let cluster = Cluster::single(&["--partitions", "1", "--region", "eu"]);
    let (node, client) = (&cluster.nodes[0], cluster.client());
    let at = client.put("k", "v").expect("is written").version;

    run(async {
        let mut kv = Channel::to(node).await.kv();
        let stale_get = GetRequest { staleness_ms: STALENESS_MS, ..get("k") };
        assert_eq!(refusal(kv.get(GetRequest { at: Some(at.0), ..stale_get.clone() }).await), "invalid");
        assert_eq!(refusal(kv.get(GetRequest { for_update: true, ..stale_get.clone() }).await), "invalid");
        assert_eq!(refusal(scan(node, ScanRequest { at: Some(at.0), ..stale_scan() }).await), "invalid");
        for options in [
            Begin { read_only: false, ..stale_begin() },
            Begin { at: Some(at.0), ..stale_begin() },
            Begin { isolation: Isolation::ReadCommitted.into(), ..stale_begin() },
        ] {
            assert_eq!(refusal(begin(node, options).await), "invalid");
        }

        let mut txn = begin(node, Begin::default()).await.expect("begins");
        for op in [Op::Get(stale_get), Op::Scan(stale_scan())] {
            let reply = operate(&mut txn, op).await;
            assert!(
                matches!(&reply, Reply::Error(error) if error.message.contains("staleness")),
                "{reply:?}"
            );
        }
    });
    assert_eq!(node.http("GET", &format!("/keys?staleness=1s&at={}", at.0), &[], b"").status, 400);
    assert_eq!(node.http("GET", "/keys?staleness=soon", &[], b"").status, 400);
    refused(&cluster, &format!("scan --staleness 1s --at {}", at.0), "cannot be used with");
    let past = trandb_client::ScanRequest { at: Some(at), ..Default::default() };
    assert_eq!(client.scan_nearby(past, STALENESS).expect_err("is refused").code, ErrorCode::Invalid);

    eventually("the region", || {
        let topology = run(async {
            ClusterServiceClient::new(Channel::to(node).await).get_topology(GetTopologyRequest {}).await
        });
        let nodes = topology.expect("is listed").into_inner().nodes;
        nodes.iter().any(|node| node.region == "eu").then_some(()).ok_or(format!("{nodes:?}"))
    });
    cli(&cluster, "cluster policy set --leader-region eu");
    let policies = node.http("GET", "/admin/policies", &[], b"").json();
    let fields = ["target", "leader_region", "state"].map(|name| policies[0][name].as_str());
    assert_eq!(fields, ["cluster", "eu", "met"].map(Some), "{policies}");
}

use super::{Channel, Duplex, get, put, refusal, run};
use crate::backups::{cli, file, single_node};
use crate::harness::{Cluster, Ports, eventually};
use futures_util::TryStreamExt;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};
use trandb_proto::cluster_service_client::ClusterServiceClient;
use trandb_proto::operation::Kind as Op;
use trandb_proto::transact_request::{Begin, Commit, Kind as Step};
use trandb_proto::transact_response::Kind as Reply;
use trandb_proto::*;

async fn transaction(
    channel: &Channel,
    ops: impl Iterator<Item = Op>,
) -> (Duplex<TransactRequest, TransactResponse>, String) {
    let mut txn = Duplex::open(async |requests| channel.kv().transact(requests).await).await;
    let begun = txn.ask(TransactRequest { kind: Some(Step::Begin(Begin::default())) }).await.expect("begins");
    let Some(Reply::Begun(begun)) = begun.kind else { panic!("{begun:?}") };
    for op in ops {
        let reply = txn
            .ask(TransactRequest { kind: Some(Step::Operation(Operation { kind: Some(op) })) })
            .await
            .expect("runs");
        assert!(matches!(reply.kind, Some(Reply::Result(_))), "{reply:?}");
    }
    (txn, begun.id)
}

#[test]
#[ignore = "ci"]
fn batches_scans_feeds_and_range_deletes_span_pages_and_nodes() {
    let cluster = Cluster::start(3, &["--partitions", "3"]);
    cluster.wait_spread();
    eventually("all gRPC addresses", || {
        let topology = run(async {
            ClusterServiceClient::new(Channel::to(&cluster.nodes[0]).await)
                .get_topology(GetTopologyRequest {})
                .await
        });
        let nodes = topology.unwrap().into_inner().nodes;
        let is_listed = |addr: &String| nodes.iter().any(|node| node.up && node.grpc_address == *addr);
        cluster.nodes.iter().all(|node| is_listed(&node.ports.grpc)).then_some(()).ok_or(format!("{nodes:?}"))
    });

    run(async {
        let (first, mut second) =
            (Channel::to(&cluster.nodes[0]).await, Channel::to(&cluster.nodes[1]).await.kv());
        let keys: Vec<_> = (0..2500).map(|number| format!("k{number:04}")).collect();
        let id = first.kv().reserve_batch_id(ReserveBatchIdRequest {}).await.unwrap().into_inner().id;
        let operations = keys.iter().map(|key| Operation { kind: Some(Op::Put(put(key, 1))) }).collect();
        let batch = BatchRequest { id, operations, isolation: 0 };
        let version = first.kv().batch(batch.clone()).await.unwrap().into_inner().version;
        assert_eq!(second.batch(batch).await.unwrap().into_inner().version, version, "is applied once");

        for (reverse, limit, count) in [(false, 0, 2500), (true, 1001, 1001), (false, 2000, 2000)] {
            let pages = second
                .scan(ScanRequest { reverse, limit, ..ScanRequest::default() })
                .await
                .unwrap()
                .into_inner();
            let found = pages.map_ok(|page| page.entries).try_concat().await.unwrap();
            let expected = (0..count).map(|at| &keys[if reverse { 2499 - at } else { at }]);
            assert!(found.iter().map(|entry| &entry.key).eq(expected), "{reverse} {limit}");
        }

        let (mut txn, _) =
            transaction(&first, (0..6).map(|nth| Op::Put(put(&format!("large{nth}"), 1 << 20)))).await;
        txn.ask(TransactRequest { kind: Some(Step::Commit(Commit {})) }).await.unwrap();
        assert_eq!(refusal(second.delete_range(DeleteRangeRequest::default()).await), "invalid");
        for expected in [2500, 0] {
            let range = Some(Range { prefix: "k".into(), ..Range::default() });
            let done =
                second.delete_range(DeleteRangeRequest { range, keyspace: String::new() }).await.unwrap();
            assert_eq!(done.into_inner().deleted, expected);
        }

        let mut feed = second
            .watch(WatchRequest { after: Some(version), ..WatchRequest::default() })
            .await
            .unwrap()
            .into_inner();
        let (mut sizes, mut size, mut was_split) = (Vec::new(), 0, false);
        while sizes.len() < 2 {
            let message = feed.message().await.unwrap().unwrap();
            (size, was_split) = (size + message.changes.len(), was_split || message.partial);
            if !message.partial && size > 0 {
                sizes.push(std::mem::take(&mut size));
            }
        }
        assert_eq!((sizes, was_split), (vec![6, 2500], true));

        let (Duplex(requests, mut responses), id) =
            transaction(&first, [Op::Put(put("lost", 1))].into_iter()).await;
        drop(requests);
        assert_eq!(refusal(responses.message().await), "invalid");
        assert_eq!(
            second.get_outcome(GetOutcomeRequest { id }).await.unwrap().into_inner().outcome(),
            Outcome::Aborted
        );
    });
}

#[test]
fn calls_need_the_right_cluster_user_and_privilege_and_streams_end_with_the_node() {
    let (mut cluster, folder) = (single_node(), tempfile::tempdir().unwrap());
    let password = file(folder.path(), "password", "long enough");
    cli(&cluster, &format!("user create ada --roles admin --new-password-file {password}"));
    let admin = |command: &str| cli(&cluster, &format!("--user ada --password-file {password} {command}"));
    admin(&format!("user create bob --roles reader --new-password-file {password}"));
    let [ada, bob] =
        ["ada", "bob"].map(|user| format!("Bearer {}", admin(&format!("token create {user}")).trim()));

    run(async {
        let anonymous = Channel::to(&cluster.nodes[0]).await;
        let [ada, bob] = [ada, bob].map(|token| anonymous.with("authorization", &token));
        assert_eq!(
            HealthClient::new(anonymous.clone())
                .check(HealthCheckRequest::default())
                .await
                .unwrap()
                .into_inner()
                .status,
            1
        );
        assert_eq!(refusal(anonymous.kv().get(get("k")).await), "unauthenticated");
        assert_eq!(refusal(ada.with("trandb-cluster", "other").kv().put(put("k", 1)).await), "unavailable");
        assert_eq!(refusal(bob.kv().put(put("k", 1)).await), "denied");
        assert_eq!(bob.kv().get(get("k")).await.unwrap().into_inner().entry, None);

        let mut session = super::sql::session(&bob).await;
        assert_eq!(session.text("SELECT current_user").await, "bob");
        assert_eq!(session.text("CREATE TABLE t (a int)").await, "42501");
        super::sql::session(&ada).await.text("ALTER USER bob NOLOGIN").await;
        assert_eq!(refusal(bob.kv().get(get("k")).await), "unauthenticated");
        let native = trandb_client::Client::builder().build(cluster.addrs()).unwrap();
        assert_eq!(
            native.execute("SELECT 1", &[]).await.unwrap_err().code,
            trandb_client::ErrorCode::Unauthenticated
        );

        let (mut txn, _) = transaction(&ada, [Op::Put(put("k", 1))].into_iter()).await;
        cluster.nodes[0].sigterm();
        assert_eq!([refusal(txn.1.message().await), refusal(session.1.message().await)], ["unavailable"; 2]);
    });
    assert_eq!(cluster.nodes[0].wait_exit(), Some(0));
}

#[test]
#[ignore = "ci"]
fn a_node_starts_if_the_default_port_is_in_use() {
    let (ports, _taken) = eventually("a free port", || {
        let ports = Ports { grpc: String::new(), ..Ports::free(1).remove(0) };
        let native: std::net::SocketAddr = ports.native.parse().unwrap();
        std::net::TcpListener::bind((native.ip(), native.port() + 4)).map(|taken| (ports, taken))
    });
    let cluster = Cluster::start_on(vec![(ports, Vec::new())], &["--partitions", "1"]);
    assert!(cluster.nodes[0].log().contains("gRPC is off: use --grpc"));
}

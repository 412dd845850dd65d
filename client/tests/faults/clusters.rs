//! Which cluster a client joins, and how it follows nodes and connections that change.

use super::*;
use trandb_client::{Batch, ClusterId};

/// Healthy nodes at these addresses, each in the cluster with the given number.
fn net_of(nodes: &[(&str, u128)]) -> Net {
    let net = Net::default();
    for (index, (addr, cluster)) in nodes.iter().enumerate() {
        net.set(addr, index as u64 + 1, healthy());
        net.set_cluster(addr, Some(ClusterId(*cluster)));
    }
    net
}

/// Writes for long enough that breakers probe every address.
async fn keep_writing(client: &Client) {
    for _ in 0..50 {
        client.put("k", "v").await.expect("a member takes it");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn joins_the_cluster_of_most_addresses_in_any_order() {
    for addrs in ["a,b,c", "b,a,c", "c,b,a"] {
        let net = net_of(&[("a", 7), ("b", 8), ("c", 8)]);
        keep_writing(&builder(&net).connect(addrs).await.expect("two agree")).await;
        keep_writing(&builder(&net).build(addrs).expect("addresses")).await;
        assert!(!net.asked(|_| true).contains(&1), "{addrs}: the other cluster was asked");
    }
}

#[tokio::test(start_paused = true)]
async fn waits_for_a_majority_that_answers_later() {
    let net = net_of(&[("a", 7), ("b", 8), ("c", 8)]);
    net.delay("b", Duration::from_millis(900));
    net.delay("c", Duration::from_millis(1200));
    keep_writing(&builder(&net).connect("a,b,c").await.expect("two agree")).await;
    assert!(!net.asked(|_| true).contains(&1));
}

#[tokio::test(start_paused = true)]
async fn a_tie_between_clusters_is_refused() {
    let net = net_of(&[("a", 7), ("b", 8)]);
    let error = builder(&net).connect("a,b").await.expect_err("a tie");
    assert_eq!(error.code, ErrorCode::Invalid);
    assert!(error.message.contains(&format!("b to {}", ClusterId(8))), "{error}");
    let error = builder(&net).connect("a,b,down").await.expect_err("a tie for now");
    assert_eq!(error.code, ErrorCode::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn refuses_a_new_cluster_at_the_same_address_without_sending_credentials() {
    let net = net_of(&[("a", 7)]);
    let client = builder(&net).user("ada", "secret").connect("a").await.expect("connects");
    net.set_cluster("a", Some(ClusterId(8)));
    net.silence_connections();
    let asked = net.asked(|_| true).len();
    let error = client.get("k").await.expect_err("another cluster");
    assert_eq!(error.code, ErrorCode::Unavailable);
    let both = format!("a belongs to cluster {}, but this client has joined {}", ClusterId(8), ClusterId(7));
    assert!(error.message.contains(&both), "{error}");
    assert_eq!(net.asked(|_| true).len(), asked);

    net.set_cluster("a", Some(ClusterId(7)));
    client.get("k").await.expect("its own cluster is back");
}

#[tokio::test(start_paused = true)]
async fn chooses_once_forming_nodes_have_a_cluster() {
    let net = net_of(&[("a", 7), ("b", 8), ("c", 8)]);
    ["a", "b", "c"].iter().for_each(|addr| net.set_cluster(addr, None));
    let client = builder(&net).connect("a,b,c").await.expect("forming nodes answer");
    client.ping().await.expect("answered");
    for (addr, cluster) in [("a", 7), ("b", 8), ("c", 8)] {
        net.set_cluster(addr, Some(ClusterId(cluster)));
    }
    keep_writing(&client).await;
    assert!(!net.asked(is_data).contains(&1));
}

#[tokio::test(start_paused = true)]
async fn a_frozen_first_address_delays_nothing() {
    let net = net_of(&[("a", 7), ("b", 7), ("c", 7)]);
    net.cut_off("a");
    let start = Instant::now();
    let client = builder(&net).timeout(Duration::from_secs(2)).connect("a,b,c").await.expect("two answer");
    keep_writing(&client).await;
    assert!(start.elapsed() < Duration::from_millis(5100), "{:?}", start.elapsed());
    builder(&net).timeout(Duration::from_secs(2)).connect("a,b").await.expect("one answers");
}

#[tokio::test(start_paused = true)]
async fn follower_reads_go_to_the_first_address_unless_it_is_slow() {
    // The fake returns the key as the response.
    let key = trandb_protocol::codec::encode(&None::<trandb_client::Versioned>);
    for leader_hints in [true, false] {
        for (delay_ms, is_used) in [(0, true), (100, true), (1500, false)] {
            let net = net_of(&[("a", 7), ("b", 7), ("c", 7)]);
            net.delay("a", Duration::from_millis(delay_ms));
            let client = builder(&net).leader_hints(leader_hints).build("a,b,c").expect("addresses");
            for _ in 0..3 {
                let start = Instant::now();
                assert_eq!(client.get_nearby(&key, Duration::from_secs(1)).await.expect("is read"), None);
                assert!(start.elapsed() < Duration::from_millis(350), "{:?}", start.elapsed());
            }

            let asked = net.asked(is_data);
            assert_eq!(
                asked.iter().map(|node| *node == 1).collect::<Vec<_>>(),
                [is_used; 3],
                "{delay_ms} ms: {asked:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn follows_seeds_that_move() {
    let net = Net::default();
    let serve = |addrs: [&'static str; 2]| {
        let nodes = vec![(NodeId(1), addrs[0].to_owned()), (NodeId(2), addrs[1].to_owned())];
        let topology = Topology { nodes, ..Topology::default() };
        let script = script(move |request| match request {
            Request::Topology => Reaction::Answer(Ok(Response::Topology(topology.clone()))),
            _ => Reaction::Answer(Ok(echo(request))),
        });
        net.set(addrs[0], 1, script.clone());
        net.set(addrs[1], 2, script);
    };
    serve(["a", "b"]);
    let client = builder(&net).connect("a,b").await.expect("connects");
    net.stop("a");
    serve(["c", "b"]);
    client.topology().await.expect("from the second node");
    net.stop("b");
    serve(["c", "d"]);
    client.get("k").await.expect("at a new address");
    client.topology().await.expect("from the first node");
    net.stop("c");
    client.get("k").await.expect("at the other new address");
}

#[tokio::test(start_paused = true)]
async fn replaces_silent_connections() {
    for (addrs, pool) in [("a", 1), ("a", 2), ("a,b", 1)] {
        let net = net_of(&[("a", 7), ("b", 7)]);
        let client = builder(&net).connections_per_node(pool).connect(addrs).await.expect("connects");
        for _ in 0..3 {
            keep_writing(&client).await;
            net.silence_connections();
            client.with_timeout(Duration::from_secs(10)).get("k").await.expect("on a new connection");
            for _ in 0..4 {
                client.get("k").await.expect("on a new connection");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn keeps_a_connection_that_answers_pings_while_a_request_waits() {
    let net = Net::default();
    net.set(
        "a",
        1,
        script(|request| match request {
            Request::Put { .. } => Reaction::Hold,
            Request::Delete { .. } => Reaction::Release,
            _ => Reaction::Answer(Ok(echo(request))),
        }),
    );
    let client = builder(&net).connect("a").await.expect("connects");
    let (held, released) = tokio::join!(client.put("k", "v"), async {
        tokio::time::sleep(Duration::from_secs(4)).await;
        client.delete("k").await
    });
    held.and(released).expect("both went over one connection");
}

#[tokio::test(start_paused = true)]
async fn an_oversized_batch_is_refused_at_once() {
    let (net, coordinator) = (Net::default(), coordinator::Coordinator::new(1));
    net.set(
        "a",
        1,
        script(move |request| Reaction::Answer(coordinator.answer(request).unwrap_or(Ok(echo(request))))),
    );
    let client = builder(&net).connect("a").await.expect("connects");
    let batch = |puts| (0..puts).fold(Batch::new(), |batch, i| batch.put(format!("k{i}"), vec![7; 100_000]));
    let start = Instant::now();
    assert_eq!(client.batch(batch(50)).await.expect_err("5 MB").code, ErrorCode::TooLarge);
    client.batch(batch(40)).await.expect("4 MB");
    assert_eq!(start.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn the_longest_durations_do_not_overflow() {
    let net = net_of(&[("a", 7)]);
    let endless = builder(&net).timeout(Duration::MAX).attempt_timeout(Duration::MAX);
    let client = endless.connect_timeout(Duration::MAX).connect("a").await.expect("connects");
    client.get("k").await.expect("answered");
    client.with_timeout(Duration::MAX).put("k", "v").await.expect("answered");
}

#[tokio::test]
async fn a_url_is_an_invalid_address() {
    let url = "http://127.0.0.1:7402";
    assert_eq!(Client::connect(url).await.expect_err("no address").code, ErrorCode::Invalid);
    let client = Client::builder().build(url).expect("a dialer may know it");
    assert_eq!(client.ping().await.expect_err("no address").code, ErrorCode::Invalid);
}

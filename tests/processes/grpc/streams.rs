//! Streams and feeds at the limit of their connection.

use super::sql::session;
use super::{Channel, get, put, refusal, run};
use crate::harness::Cluster;
use futures_util::TryStreamExt;
use futures_util::future::join_all;
use std::time::Duration;
use trandb_client::Client;
use trandb_proto::{ScanRequest, WatchRequest};

const LIMIT: usize = 4;

fn limited_node() -> Cluster {
    let limit = ("TRANDB_LIMITS__IN_FLIGHT_PER_CONNECTION", LIMIT.to_string());
    Cluster::start_with(1, &["--partitions", "2"], vec![limit])
}

#[test]
#[ignore = "ci"]
fn open_streams_do_not_starve_other_calls() {
    let cluster = limited_node();
    run(async {
        let channel = Channel::to(&cluster.nodes[0]).await;
        let watch = async || channel.kv().watch(WatchRequest::default()).await;
        let (mut feeds, mut sessions) = (Vec::new(), Vec::new());
        for _ in 0..LIMIT {
            feeds.push(watch().await.unwrap());
            sessions.push(session(&channel).await);
        }
        assert_eq!(refusal(watch().await), "overloaded");

        // Unary calls beyond their limit wait.
        let channel = &channel;
        let puts =
            (0..10 * LIMIT).map(|nth| async move { channel.kv().put(put(&format!("k{nth}"), 1)).await });
        assert!(join_all(puts).await.iter().all(Result::is_ok));
        assert!(channel.kv().get(get("k0")).await.unwrap().into_inner().entry.is_some());
        let scan = channel.kv().scan(ScanRequest::default()).await.unwrap().into_inner();
        assert_eq!(scan.map_ok(|page| page.entries).try_concat().await.unwrap().len(), 10 * LIMIT);
        assert_eq!(sessions[0].text("SELECT 'served'").await, "served");

        feeds.pop();
        let reopened = async {
            while watch().await.is_err() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), reopened).await.expect("a closed feed frees a slot");
    });
}

#[test]
#[ignore = "ci"]
fn idle_feeds_of_the_rust_client_do_not_starve_other_calls() {
    let cluster = limited_node();
    run(async {
        let address = cluster.nodes[0].ports.native.clone();
        let client = Client::builder().connections_per_node(1).connect(address).await.unwrap();
        // In turn with these polls, a call would wait for a minute.
        let patient = client.with_timeout(Duration::from_secs(120));
        for _ in 0..60 * LIMIT {
            let mut feed = patient.watch("idle/");
            tokio::spawn(async move { while feed.next().await.is_ok() {} });
        }
        for nth in 0..20 {
            client.put(format!("k{nth}"), "v").await.unwrap();
        }
    });
}

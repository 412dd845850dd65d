//! Transactions that their callers abandon are aborted promptly.

use super::*;
use futures_util::FutureExt;
use trandb_client::{Change, Increment, blocking};

fn one_node() -> (Net, Coordinator) {
    let (net, coordinator) = (Net::default(), Coordinator::new(1));
    net.set("a", 1, faultless(&coordinator));
    (net, coordinator)
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_commit_or_abort_ends_the_transaction() {
    let (net, coordinator) = one_node();
    let client = builder(&net).connect("a").await.expect("connects");
    assert!(client.begin().await.expect("opened").commit().now_or_never().is_none());
    assert!(client.begin().await.expect("opened").abort().now_or_never().is_none());
    settle().await;
    assert_eq!(coordinator.open(), 0);
}

#[tokio::test(start_paused = true)]
async fn an_abort_is_repeated_until_the_coordinator_is_back() {
    let (net, coordinator) = one_node();
    let client = builder(&net).connect("a").await.expect("connects");
    let txn = client.begin().await.expect("opened");
    net.stop("a");
    drop(txn);
    tokio::time::sleep(Duration::from_secs(5)).await;
    net.set("a", 1, faultless(&coordinator));
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(coordinator.open(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_coordinator_is_notified_of_an_abort_settled_elsewhere() {
    for ending in ["drop", "abort", "commit"] {
        let (net, coordinator) = one_node();
        let client = builder(&net).connect("a,b").await.expect("connects");
        let txn = client.begin().await.expect("opened");
        net.stop("a");
        net.set("b", 2, faultless(&Coordinator::new(2)));
        match ending {
            "abort" => txn.abort().await.expect("the other node settles it"),
            "commit" => drop(txn.commit().await.expect_err("the other node settles it")),
            _ => drop(txn),
        }
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert_eq!(coordinator.open(), 1);
        net.set("a", 1, faultless(&coordinator));
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(coordinator.open(), 0, "{ending}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_run_is_aborted_although_a_handle_is_kept() {
    let (net, coordinator) = one_node();
    let client = builder(&net).connect("a").await.expect("connects");
    let mut kept = Vec::new();
    let run = |txn| {
        kept.push(txn);
        async { Err::<(), _>(Error::invalid("insufficient funds")) }
    };
    client.transact(run).await.expect_err("as returned");
    settle().await;
    assert_eq!((kept.len(), coordinator.open()), (1, 0));
}

#[test]
fn the_blocking_client_aborts_before_it_returns() {
    let (net, coordinator) = one_node();
    let client = blocking::Client::connect_with(builder(&net), "a").expect("connects");
    let failed = client.transact(|txn| txn.lock("k").and(Err::<(), _>(Error::invalid("insufficient funds"))));
    assert_eq!((failed.is_err(), coordinator.open()), (true, 0));

    drop(client.begin().expect("opened"));
    assert_eq!(coordinator.open(), 0);

    let txn = client.begin().expect("opened");
    let other = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    other.block_on(async { drop(txn) });
    assert_eq!(coordinator.open(), 0, "dropped within another runtime");
}

#[tokio::test(start_paused = true)]
async fn concurrent_changes_and_writes_of_a_key_are_serialized() {
    let (net, coordinator) = one_node();
    let client = builder(&net).connect("a").await.expect("connects");
    let (txn, one) = (client.begin().await.expect("opened"), Change::Increment(Increment { by: 1 }));
    tokio::try_join!(txn.change("n", &one), txn.change("n", &one)).expect("buffered");
    tokio::try_join!(txn.change("m", &one), txn.put("m", "10")).expect("buffered");
    txn.commit().await.expect("committed");
    assert_eq!((coordinator.value("n"), coordinator.value("m")), (Some("2".into()), Some("10".into())));
}

//! Responses are dropped deliberately, and the client must determine the outcomes of their requests.

use super::lossy::Lossy;
use crate::harness::{Cluster, TEST_TIMEOUT};
use trandb_client::{Batch, BatchResult, Client, Condition, Txn, Versioned};
use trandb_cluster::txn::TxnRequest;

/// The number of tasks that increment concurrently.
const COUNTERS: usize = 4;

/// The number of increments of each task.
const INCREMENTS: usize = 50;

fn number(found: Option<Versioned>) -> u64 {
    found.map_or(0, |found| String::from_utf8_lossy(&found.value).parse().expect("a number"))
}

/// Increments two keys, which may be in one partition or in two.
async fn increment(txn: Txn) -> Result<(), trandb_client::Error> {
    for key in ["counter/a", "counter/b"] {
        let next = number(txn.get(key).await?) + 1;
        txn.put(key, next.to_string()).await?;
    }
    Ok(())
}

/// Runs the increments while the response to every tenth request that matches `picks` is dropped. Returns the number dropped.
fn count(picks: fn(&TxnRequest) -> bool) -> u64 {
    let cluster = Cluster::start(3, &["--partitions", "4"]);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let lossy = Lossy::new(10, picks);
    let addrs = cluster.addrs();
    runtime.block_on(async {
        let client = Client::builder().timeout(TEST_TIMEOUT).dialer(lossy.clone()).connect(&addrs).await;
        let client = client.expect("connects");
        let counters = (0..COUNTERS).map(|_| {
            let client = client.clone();
            async move {
                for _ in 0..INCREMENTS {
                    client.transact(increment).await.expect("comes through in time");
                }
            }
        });
        futures_util::future::join_all(counters).await;
        for key in ["counter/a", "counter/b"] {
            assert_eq!(
                number(client.get(key).await.expect("is read")),
                (COUNTERS * INCREMENTS) as u64,
                "{key}"
            );
        }
    });
    cluster.wait_identical(3);
    lossy.lost()
}

#[test]
#[ignore = "ci"]
fn a_counter_is_exact_though_every_tenth_answer_to_a_commit_is_lost() {
    let lost = count(|request| matches!(request, TxnRequest::Commit { .. }));
    assert!(lost >= (COUNTERS * INCREMENTS / 10 - 1) as u64, "{lost} answers were lost");
}

#[test]
#[ignore = "ci"]
fn a_counter_is_exact_though_every_tenth_answer_about_a_transaction_is_lost() {
    let lost = count(|_| true);
    // Each increment takes at least five requests.
    assert!(lost >= (COUNTERS * INCREMENTS / 2 - 1) as u64, "{lost} answers were lost");
}

/// One batch of a chain. It deletes the previous link and creates its own, which must not exist yet. So a repeated batch would fail, and a
/// skipped one would make the next one fail.
fn link(chain: usize, number: usize) -> Batch {
    let key = |number: usize| format!("chain/{chain}/{number}");
    let batch = Batch::new()
        .put_if(key(number), number.to_string(), Condition::Absent)
        .put(format!("ledger/{chain}/{number}"), "done")
        .get(format!("ledger/{chain}/{number}"));
    match number.checked_sub(1) {
        Some(before) => batch.delete_if(key(before), Condition::Present),
        None => batch,
    }
}

#[test]
#[ignore = "ci"]
fn batches_are_applied_once_though_every_tenth_answer_is_lost() {
    let cluster = Cluster::start(3, &["--partitions", "4"]);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let lossy = Lossy::new(10, |request| matches!(request, TxnRequest::Batch(_)));
    let addrs = cluster.addrs();
    runtime.block_on(async {
        let client = Client::builder().timeout(TEST_TIMEOUT).dialer(lossy.clone()).connect(&addrs).await;
        let client = client.expect("connects");
        let chains = (0..COUNTERS).map(|chain| {
            let client = client.clone();
            async move {
                let mut without_answer = 0;
                for number in 0..INCREMENTS {
                    let done = client.batch(link(chain, number)).await.expect("its outcome is known");
                    without_answer += usize::from(done.results[2] == BatchResult::Lost);
                    let found = client.get(format!("ledger/{chain}/{number}")).await.expect("is read");
                    assert_eq!(found.expect("was written").version, done.at, "{chain}/{number}");
                }
                without_answer
            }
        });
        let without_answer: usize = futures_util::future::join_all(chains).await.into_iter().sum();
        for chain in 0..COUNTERS {
            let page = client.scan(trandb_client::ScanRequest {
                prefix: format!("chain/{chain}/").into(),
                ..Default::default()
            });
            let left: Vec<_> = page.await.expect("is read").entries.into_iter().map(|e| e.value).collect();
            assert_eq!(left, [(INCREMENTS - 1).to_string()], "one link is left");
        }
        let lost = lossy.lost();
        assert!(lost >= (COUNTERS * INCREMENTS / 10 - 1) as u64, "{lost} answers were lost");
        assert!(without_answer > 0, "none of {lost} had been done");
    });
    cluster.wait_identical(3);
}

//! Crashes a node at a step, or kills it while all other nodes pause at that step.

use super::after::{self, Limits};
use super::cast::{Cast, cast};
use super::{MEANWHILE, Role, hold, release};
use crate::harness::{Cluster, TEST_TIMEOUT, request};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use trandb_client::{Client, TxnId, TxnOutcome};

/// The interval between timestamp requests to an oracle that is about to crash.
const REQUEST_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) fn dies(
    cluster: &mut Cluster,
    runtime: &Runtime,
    limits: Limits,
    case: usize,
    role: Role,
    step: &str,
) {
    let at = format!("{role:?} at {step}");
    let everyone = runtime.block_on(Client::builder().timeout(TEST_TIMEOUT).connect(cluster.addrs()));
    let Cast { coordinator, anchor, participant, oracle, keys } =
        cast(cluster, &everyone.expect("connects"), runtime, case, role, step.starts_with("commit"));
    let victim = match role {
        Role::Coordinator => coordinator,
        Role::Anchor => anchor,
        Role::Participant => participant,
        Role::Oracle | Role::OracleMeanwhile => oracle,
    };
    let living: Vec<usize> = (0..cluster.nodes.len()).filter(|node| *node != victim).collect();
    let addrs: Vec<String> = living.iter().map(|&node| cluster.nodes[node].ports.native.clone()).collect();
    let client =
        runtime.block_on(Client::builder().timeout(TEST_TIMEOUT).connect(addrs.join(","))).expect("connects");
    for key in &keys {
        runtime.block_on(client.put(key, "old")).expect("is written");
    }
    let node = &cluster.nodes[coordinator];
    let begun = node.http("POST", "/txn", &[], b"");
    let id = begun.json()["id"].as_str().expect("text").to_owned();
    for key in &keys {
        let path = format!("/txn/{id}/keys/{}", key.replace('/', "%2F"));
        assert_eq!(node.http("PUT", &path, &[], b"new").status, 200, "{at}");
    }
    if role == Role::OracleMeanwhile {
        hold(cluster, &living, step);
    } else {
        let path = format!("/admin/debug/end?at={step}");
        let armed = cluster.nodes[victim].http("POST", &path, &[], b"");
        assert_eq!(armed.status, 204, "{}", armed.text());
    }

    let http_addr = cluster.nodes[living[0]].ports.http.clone();
    let path = format!("/txn/{id}/commit");
    let committing = runtime.spawn_blocking(move || request(&http_addr, "POST", &path, &[], b""));
    if role == Role::OracleMeanwhile {
        std::thread::sleep(MEANWHILE);
        cluster.nodes[victim].kill9();
    } else {
        // An oracle reserves timestamps only on a request that finds few left, so requests are sent until it reaches the step.
        let until = Instant::now() + TEST_TIMEOUT;
        while role == Role::Oracle && cluster.nodes[victim].is_running() && Instant::now() < until {
            let _ = request(&cluster.nodes[living[0]].ports.http, "GET", "/keys?limit=1", &[], b"");
            std::thread::sleep(REQUEST_INTERVAL);
        }
        cluster.nodes[victim].wait_exit();
    }
    let txn: TxnId = id.parse().expect("an id");
    let (mut outcome, times) =
        after::verify(cluster, runtime, &at, limits, &living, &client, &keys, &[&keys[0], &keys[2]], txn);
    let response = runtime.block_on(committing).expect("asks");
    if outcome == TxnOutcome::Open {
        // The commit was still in progress.
        outcome = runtime.block_on(client.outcome(txn)).expect("is known");
    }
    // If the client has received an outcome, it must be the actual one.
    if let Ok(response) = response {
        match response.status {
            200 => assert!(
                matches!(outcome, TxnOutcome::Committed(_)),
                "{at}: {outcome:?}, though {}",
                response.text()
            ),
            409 => assert!(
                matches!(outcome, TxnOutcome::Aborted(_)),
                "{at}: {outcome:?}, though {}",
                response.text()
            ),
            503 | 504 => {}
            other => panic!("{at}: answered {other}: {}", response.text()),
        }
    }
    assert_ne!(outcome, TxnOutcome::Open, "{at}");
    let end = if matches!(outcome, TxnOutcome::Committed(_)) { "committed" } else { "aborted" };
    println!("{at}: {end}; {times}");
    release(cluster, &living, step);
    cluster.nodes[victim].restart();
    let again = runtime.block_on(client.outcome(txn)).expect("is known");
    assert_eq!(again, outcome, "{at}: an outcome does not change");
}

//! Jobs outlast a failing object store, and mistakes still fail quickly.

use super::mock_store::{Fault, MockStore, SLOW_DOWN};
use super::{cli, entries, fill, listed, refused};
use crate::harness::{Cluster, eventually};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_cluster::access::Hidden;
use trandb_cluster::jobs::{Destination, S3Credentials};
use trandb_runtime::backup::StoreClient;
use trandb_runtime::random::Random;

const TRANSIENT: [Fault; 9] = [
    SLOW_DOWN,
    Fault::Respond(500, ""),
    Fault::Respond(429, ""),
    Fault::Respond(400, "<Error><Code>RequestTimeout</Code></Error>"),
    Fault::Respond(409, "<Error><Code>ConditionalRequestConflict</Code></Error>"),
    Fault::Respond(307, ""),
    Fault::Disconnect,
    Fault::TruncatedBody,
    Fault::LostReply,
];

pub(super) fn node_with_s3_keys() -> Cluster {
    let keys = vec![("AWS_ACCESS_KEY_ID", "id".to_owned()), ("AWS_SECRET_ACCESS_KEY", "secret".to_owned())];
    Cluster::start_with(1, &["--partitions", "2"], keys)
}

/// Waits until the message of a job of this kind contains the text.
#[track_caller]
pub(super) fn wait_message(cluster: &Cluster, kind: &str, text: &str) {
    eventually(text, || {
        let jobs = listed(cluster, "job list");
        let is_shown =
            jobs.iter().any(|job| job["kind"] == kind && job["message"].to_string().contains(text));
        if is_shown { Ok(()) } else { Err(format!("{jobs:?}")) }
    });
}

/// Moves the clock forward. It cannot stay paused, because it would then skip every wait for a socket.
async fn skip_five_seconds() {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(5)).await;
    tokio::time::resume();
    sleep(Duration::from_millis(5)).await;
}

async fn write_and_delete(store: &MockStore, client: &StoreClient) -> Result<(), trandb_cluster::Error> {
    let credentials = S3Credentials {
        key_id: Hidden("id".to_owned()),
        secret: Hidden("secret".to_owned()),
        session_token: None,
    };
    let destination = Destination { url: store.url(), key: None, credentials: Some(credentials) };
    client.open(&destination, false).await?.check_writable(true).await
}

#[tokio::test]
#[ignore = "ci"]
async fn every_kind_of_outage_may_last_twelve_minutes() {
    let mut cases = Vec::new();
    for fault in TRANSIENT.into_iter().chain([Fault::Silence]) {
        let store = MockStore::start();
        store.fail(move |_| Some(fault));
        cases.push((fault, store, StoreClient::for_job(&Random::seeded(1))));
    }

    let outage = async {
        while cases.iter().any(|(_, store, _)| store.state().requests.is_empty()) {
            sleep(Duration::from_millis(5)).await;
        }
        for _ in 0..12 * 12 {
            skip_five_seconds().await;
        }
        for (fault, store, client) in &cases {
            assert!(client.failure().is_some_and(|failure| failure.contains("127.0.0.1")), "{fault:?}");
            store.heal();
        }
        skip_five_seconds().await;
    };
    let work = join_all(cases.iter().map(|(_, store, client)| write_and_delete(store, client)));
    let (results, ()) = tokio::join!(work, outage);

    for ((fault, store, client), result) in cases.iter().zip(results) {
        assert_eq!((result, client.failure()), (Ok(()), None), "{fault:?}");
        assert!(store.state().objects.is_empty(), "{fault:?}");
    }
}

#[tokio::test]
#[ignore = "ci"]
async fn an_endless_outage_fails_after_a_quarter_of_an_hour() {
    let (store, client, began) =
        (MockStore::start(), StoreClient::for_job(&Random::seeded(1)), Instant::now());
    store.fail(|_| Some(SLOW_DOWN));
    let mut work = std::pin::pin!(write_and_delete(&store, &client));
    let error = loop {
        tokio::select! {
            result = &mut work => break result.expect_err("the store never works"),
            () = sleep(Duration::from_millis(1)) => {}
        }
        skip_five_seconds().await;
    };
    assert!(began.elapsed() >= Duration::from_secs(15 * 60), "{error}");
    assert!(error.message.contains("127.0.0.1"), "{error}");
}

#[test]
#[ignore = "ci"]
fn all_jobs_complete_although_each_request_fails_once() {
    let (store, source, target) = (MockStore::start(), node_with_s3_keys(), node_with_s3_keys());
    let url = store.url();
    fill(&source.client(), "first", 10);
    cli(&source, &format!("backup create {url}"));
    cli(&source, &format!("backup create {url}"));
    let (connections, requests) = {
        let state = store.state();
        (state.connections, state.requests.len())
    };
    assert!(2 * connections < requests, "{connections} connections for {requests} requests");

    let (mut failed, mut count) = (BTreeSet::new(), 0);
    store.fail(move |request| {
        let key = (request.method.clone(), request.target.clone(), request.body.clone());
        if failed.remove(&key) {
            return None;
        }
        failed.insert(key);
        count += 1;
        Some(if request.headers.contains("if-none-match") {
            Fault::LostReply
        } else {
            TRANSIENT[count % TRANSIENT.len()]
        })
    });
    fill(&source.client(), "second", 10);
    assert!(cli(&source, &format!("backup create {url} --full")).starts_with("full backup 4 "));
    assert_eq!(cli(&source, &format!("backup prune {url} --keep 0 --yes")), "3 backups deleted\n");
    assert!(cli(&source, &format!("backup verify {url}")).starts_with("backups 4 to 4 are intact"));
    cli(&target, &format!("restore {url}"));
    assert!(entries(&target.client(), None) == entries(&source.client(), None));
}

#[test]
#[ignore = "ci"]
fn a_waiting_job_shows_the_error_and_can_be_canceled() {
    let (store, cluster) = (MockStore::start(), node_with_s3_keys());
    cli(&cluster, "put k v");
    store.fail(|_| Some(SLOW_DOWN));
    let id = cli(&cluster, &format!("backup create {} --detach", store.url()));
    wait_message(&cluster, "backup", "retrying: 127.0.0.1 returned 503 Service Unavailable (SlowDown)");
    cli(&cluster, &format!("job cancel {id}"));
    refused(&cluster, &format!("job wait {id}"), "was canceled");

    store.fail(|request| request.target.contains("/data/").then_some(Fault::Disconnect));
    let id = cli(&cluster, &format!("backup create {} --detach", store.url()));
    wait_message(&cluster, "backup", "retrying");
    store.heal();
    assert!(cli(&cluster, &format!("job wait {id}")).starts_with("full backup 1 "));
}

#[test]
#[ignore = "ci"]
fn permanent_errors_are_not_retried() {
    let (store, cluster) = (MockStore::start(), node_with_s3_keys());
    let create = format!("backup create {}", store.url());
    for (fault, expected) in [
        (Fault::Respond(403, "<Error><Code>AccessDenied</Code></Error>"), "403"),
        (Fault::Respond(404, "<Error><Code>NoSuchBucket</Code></Error>"), "NoSuchBucket"),
        (Fault::Respond(301, ""), "region"),
        (Fault::Disconnect, "127.0.0.1"),
    ] {
        store.fail(move |_| Some(fault));
        refused(&cluster, &create, expected);
    }
    assert!(listed(&cluster, "job list").is_empty());

    store.fail(|request| (request.method == "PUT").then_some(Fault::Respond(403, "")));
    refused(&cluster, &create, "403");
    refused(&cluster, &format!("backup schedule {} --continuous", store.url()), "cannot be written");
}

#[test]
#[ignore = "ci"]
fn a_server_that_ignores_conditional_writes_is_refused() {
    let (store, cluster) = (MockStore::start(), node_with_s3_keys());
    let create = format!("backup create {}", store.url());
    store.fail(|_| Some(SLOW_DOWN));
    let accepted = cli(&cluster, &format!("{create} --detach"));

    store.fail(|request| request.headers.contains("if-none-match").then_some(Fault::Respond(200, "")));
    refused(&cluster, &format!("job wait {accepted}"), "conditional writes");
    refused(&cluster, &create, "conditional writes");
    refused(&cluster, &format!("backup schedule {} --continuous", store.url()), "conditional writes");
    assert!(store.state().objects.is_empty());
}

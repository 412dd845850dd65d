//! A backup or a restore continues from its last file after its node's death.

use super::mock_store::{Fault, MockStore};
use super::{cli, entries, fill, listed};
use crate::harness::{Cluster, eventually};
use serde_json::Value;
use std::collections::BTreeSet;

fn three_nodes() -> Cluster {
    let keys = vec![("AWS_ACCESS_KEY_ID", "id".to_owned()), ("AWS_SECRET_ACCESS_KEY", "secret".to_owned())];
    Cluster::start_with(3, &["--partitions", "2"], keys)
}

/// The number of data files that requests with this method have named.
fn files_named(store: &MockStore, method: &str) -> usize {
    let state = store.state();
    let requests =
        state.requests.iter().filter(|request| request.method == method && request.target.contains("/data/"));
    requests.map(|request| &request.target).collect::<BTreeSet<_>>().len()
}

/// Submits a job, serves its requests for `served` data files, and returns when it waits for `stalled` more.
fn stall(
    cluster: &Cluster,
    store: &MockStore,
    command: &str,
    method: &'static str,
    (served, stalled): (usize, usize),
) -> Value {
    let mut allowed = BTreeSet::new();
    store.state().requests.clear();
    store.fail(move |request| {
        if request.method != method || !request.target.contains("/data/") {
            return None;
        }
        if allowed.len() < served {
            allowed.insert(request.target.clone());
        }
        (!allowed.contains(&request.target)).then_some(Fault::Silence)
    });
    let job: Value =
        serde_json::from_str(&cli(cluster, &format!("{command} --detach -o json"))).expect("is JSON");
    eventually("the job to stall", || match files_named(store, method) {
        named if named >= served + stalled => Ok(()),
        named => Err(named),
    });
    job
}

/// Kills the job's node, and waits until another one has finished the job.
fn take_over(cluster: &mut Cluster, store: &MockStore, job: &Value) {
    let running =
        listed(cluster, "job list").into_iter().find(|other| other["id"] == job["id"]).expect("is listed");
    let victim = cluster.nodes.iter().position(|node| running["node"] == node.view().answered_by.0);
    cluster.nodes[victim.expect("a member")].kill9();
    store.state().requests.clear();
    store.heal();
    cli(cluster, &format!("job wait {}", job["id"]));
}

fn split_first_partition(cluster: &Cluster) {
    eventually("the split to start", || super::try_cli(&cluster.addrs(), "cluster split p1"));
}

#[test]
#[ignore = "ci"]
fn a_backup_and_a_restore_continue_from_their_last_file() {
    let (store, mut source) = (MockStore::start(), three_nodes());
    let url = store.url();
    fill(&source.client(), "k", 2000);

    // Two readers write three data files and the draft of the manifest.
    let job = stall(&source, &store, &format!("backup create {url}"), "PUT", (4, 2));
    cli(&source, "put k0 after-the-snapshot");
    cli(&source, "del k1");
    split_first_partition(&source);
    take_over(&mut source, &store, &job);
    let files = store.state().objects.keys().filter(|name| name.contains("/data/")).count();
    assert_eq!(files_named(&store, "PUT"), files - 3);
    let verified = cli(&source, &format!("backup verify {url}"));
    assert!(verified.contains(&format!("with {files} data files")), "{verified}");
    assert_eq!(listed(&source, &format!("backup list {url}"))[0]["versions"], 2000);

    assert!(cli(&source, &format!("backup create {url}")).starts_with("incremental backup 2 "));
    assert_eq!(
        listed(&source, &format!("backup list {url}"))[1]["versions"],
        2,
        "the snapshot has not moved"
    );
    let expected = entries(&source.client(), None);
    drop(source);

    // Three files are loaded at a time, so the request for the sixth shows that three are complete.
    let mut target = three_nodes();
    let files = store.state().objects.keys().filter(|name| name.contains("/data/")).count();
    let job = stall(&target, &store, &format!("restore {url}"), "GET", (5, 1));
    split_first_partition(&target);
    take_over(&mut target, &store, &job);
    assert!(files_named(&store, "GET") <= files - 3, "{} of {files}", files_named(&store, "GET"));
    assert!(entries(&target.client(), None) == expected);
}

//! Compares the health that nodes report with their actual behavior.

use crate::harness::{Cluster, Node, Ports, eventually, request, trandb};
use std::time::{Duration, Instant};
use trandb_cluster::health::Health;

/// Waits until the node reports that it is not ready, for this reason.
fn wait_unready(node: &Node, why: &str) -> Health {
    eventually("a node that says that it cannot serve", || {
        let answer = node.http_once("GET", "/readyz", &[], b"");
        let health: Health = serde_json::from_slice(&answer.body).expect("is one");
        assert_eq!(answer.status == 200, health.ready);
        match health.reasons.iter().any(|reason| reason.starts_with(why)) {
            true => Ok(health),
            false => Err(answer.text()),
        }
    })
}

fn wait_metric(node: &Node, name: &str, value: f64) {
    eventually(name, || match node.metric(name, &[]) {
        found if found == value && !node.samples(name).is_empty() => Ok(()),
        found => Err(found),
    });
}

fn stop(node: &mut Node) {
    node.sigterm();
    assert_eq!(node.wait_exit(), Some(0), "{}", node.log());
}

/// Each stopped node has transferred its leaderships, so the last one leads all groups but cannot commit.
#[test]
#[ignore = "ci"]
fn the_last_node_of_three_that_were_stopped_in_order_is_not_ready() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    for node in &cluster.nodes {
        let (code, out, error) = trandb(&node.ports.native, &["health", "--output", "json"]);
        assert_eq!(code, 0, "followers are ready, too: {error}");
        let report: serde_json::Value = serde_json::from_slice(&out).expect("is JSON");
        assert_eq!(
            report["answered_by"],
            serde_json::json!(node.view().answered_by),
            "the given node answers"
        );
    }
    stop(&mut cluster.nodes[1]);
    stop(&mut cluster.nodes[2]);
    let last = &cluster.nodes[0];
    let health = wait_unready(last, "no majority of the replicas can be reached for p0, p1, p2, p3, p4");
    assert_eq!((health.partitions.total, health.partitions.nothing), (4, 4));
    for method in ["PUT", "GET"] {
        assert_eq!(last.http_once(method, "/keys/k", &[], b"v").status, 503, "the report is true");
    }
    let (code, out, error) = trandb(&last.ports.native, &["health"]);
    let out = String::from_utf8_lossy(&out);
    assert_eq!(code, 69, "{out}{error}");
    assert!(out.starts_with("unhealthy\n") && out.contains("nothing: p1 p2 p3 p4\n"), "{out}");
    assert!(error.contains("no majority of the replicas"), "{error}");
    for (name, value) in
        [("trandb_ready", 0.0), ("trandb_partitions_unavailable", 4.0), ("trandb_raft_is_leader", 0.0)]
    {
        wait_metric(last, name, value);
    }

    cluster.nodes[1].restart();
    eventually("a majority that is healthy", || match trandb(&cluster.nodes[0].ports.native, &["health"]) {
        (0, ..) => Ok(()),
        (_, _, error) => Err(error),
    });
    assert_eq!(cluster.nodes[0].http("PUT", "/keys/k", &[], b"v").status, 200);
}

#[test]
#[ignore = "ci"]
fn partitions_that_keep_their_majority_answer_reads_without_the_system_group() {
    /// Enough keys that each partition has some.
    const KEYS: usize = 24;
    let mut cluster = Cluster::start(3, &["--partitions", "4", "--replication", "1"]);
    let path = |key: usize| format!("/keys/k{key}");
    for key in 0..KEYS {
        assert_eq!(cluster.nodes[0].http("PUT", &path(key), &[], b"v").status, 200);
    }
    stop(&mut cluster.nodes[1]);
    stop(&mut cluster.nodes[2]);
    let last = &cluster.nodes[0];
    let health = wait_unready(last, "the system group is not issuing timestamps").partitions;
    assert!(health.reads_only > 0 && health.nothing > 0 && health.reads_and_writes == 0, "{health:?}");
    let answers = |method: &str, body: &[u8]| {
        (0..KEYS).filter(|&key| last.http_once(method, &path(key), &[], body).status == 200).count()
    };
    let read = answers("GET", b"");
    assert!(read > 0 && read < KEYS, "{read} of {KEYS} keys were read");
    assert_eq!(answers("PUT", b"w"), 0, "of {KEYS} keys");
}

#[test]
#[ignore = "ci"]
fn a_missing_node_is_reported_and_is_ready_only_after_catching_up() {
    let mut cluster = Cluster::start(3, &["--partitions", "2"]);
    let id = cluster.nodes[2].view().answered_by;
    // A node's replicas also count as missing until the others learn that it has caught up after its start.
    eventually("a complete cluster", || {
        let health: Health =
            serde_json::from_value(cluster.nodes[0].http("GET", "/readyz", &[], b"").json()).expect("is one");
        if health.details.is_empty() { Ok(()) } else { Err(health.details.join("; ")) }
    });
    wait_metric(&cluster.nodes[0], "trandb_partitions_under_replicated", 0.0);
    stop(&mut cluster.nodes[2]);
    let first = &cluster.nodes[0];
    wait_metric(first, "trandb_partitions_under_replicated", 3.0);
    let health = first.http("GET", "/readyz", &[], b"");
    assert_eq!(health.status, 200);
    assert_eq!(health.json()["details"][0], format!("{id} is down: a replica is missing for p0, p1, p2"));

    let value = vec![7; 1 << 20];
    for key in 0..24 {
        assert_eq!(first.http("PUT", &format!("/keys/k{key}"), &[], &value).status, 200);
    }
    cluster.nodes[2].restart();
    // With the other replicas gone, the node has only the data that it had when it became ready.
    cluster.nodes[0].kill9();
    cluster.nodes[1].kill9();
    wait_metric(&cluster.nodes[2], "trandb_partition_keys", 24.0);
}

/// Before that, it would ignore the leadership transfers of the next node in a rolling restart.
#[test]
#[ignore = "ci"]
fn a_restarted_node_is_ready_only_after_its_last_lease() {
    let lease = Duration::from_secs(4);
    let environment = vec![("TRANDB_RAFT__ELECTION_MAX_MS", lease.as_millis().to_string())];
    let mut cluster = Cluster::start_with(3, &["--partitions", "2"], environment);
    stop(&mut cluster.nodes[2]);
    let stopped = Instant::now();
    cluster.nodes[2].restart();
    assert!(stopped.elapsed() >= lease, "ready after {:?}", stopped.elapsed());
}

#[test]
#[ignore = "ci"]
fn a_node_that_replaces_a_lost_one_is_ready_only_when_it_votes() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    let invitation = cluster.invite();
    let node = &mut cluster.nodes[2];
    node.kill9();
    node.wipe();
    // The cluster lists its address under another spelling.
    node.restart_with(&[&invitation[0], &invitation[1], "--advertise", "LocalHost"]);
    node.wait_ready();
    let view = node.view();
    assert_eq!(view.nodes.iter().filter(|node| node.state != "removed").count(), 3, "{view:?}");

    // Without the new node's vote, no group would have a majority now.
    cluster.nodes[0].kill9();
    for key in 0..20 {
        eventually("a write", || {
            let answer = cluster.nodes[2].http_once("PUT", &format!("/keys/{key}"), &[], b"v");
            if answer.status == 200 { Ok(()) } else { Err(answer.text()) }
        });
    }
}

#[test]
#[ignore = "ci"]
fn founders_answer_probes_while_they_wait_and_are_recognized_under_another_spelling() {
    let (folder, ports) = (tempfile::tempdir().expect("a folder"), Ports::free(3));
    let seeds: Vec<String> = ports.iter().map(|ports| ports.peer.replace("127.0.0.1", "localhost")).collect();
    let arguments = ["--seeds", &seeds.join(","), "--bootstrap", "majority"].map(str::to_owned);
    let mut ports = ports.into_iter();
    let mut start = |name| Node::start(&folder.path().join(name), ports.next().expect("three"), &arguments);

    let mut first = start("first");
    eventually("an open port", || request(&first.ports.http, "GET", "/healthz", &[], b""));
    let health = wait_unready(&first, "the node is waiting for a cluster: 1 of 3 seeds");
    assert!(health.reasons[0].contains(&format!("cannot connect to {}", seeds[2])), "{health:?}");
    assert_eq!(first.http_once("GET", "/healthz", &[], b"").status, 200);
    assert_eq!(first.metric("trandb_build_info", &[]), 1.0);

    let mut second = start("second");
    first.wait_ready();
    second.wait_ready();
    let mut late = start("late");
    late.wait_ready();
    let view = late.view();
    assert_eq!(view.nodes.len(), 3, "{view:?}");
    assert!(view.partitions.iter().all(|group| group.voters.contains(&view.answered_by)), "{view:?}");
    for node in [&first, &second, &late] {
        assert!(!node.log().contains("another node lives"), "{}", node.log());
    }
}

#[test]
#[ignore = "ci"]
fn a_seed_that_is_a_client_port_is_named_as_such() {
    let cluster = Cluster::start(1, &[]);
    let (folder, other) = (tempfile::tempdir().expect("a folder"), &cluster.nodes[0].ports);
    let arguments = ["--seeds".to_owned(), format!("{},{}", other.native, other.http)];
    let node = Node::start(folder.path(), Ports::free(1).remove(0), &arguments);
    for seed in [&other.native, &other.http] {
        node.wait_logged(&format!("{seed} does not speak the peer protocol"));
    }
}

#[test]
#[ignore = "ci"]
fn the_metrics_of_a_dropped_partition_are_no_longer_exported() {
    let cluster = Cluster::start(1, &["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let (code, _, error) = trandb(&node.ports.native, &["keyspace", "create", "own", "--replicas", "1"]);
    assert_eq!(code, 0, "{error}");
    eventually("more groups", || match node.samples("trandb_raft_term").len() {
        4.. => Ok(()),
        groups => Err(groups),
    });
    assert_eq!(trandb(&node.ports.native, &["keyspace", "drop", "own", "--yes"]).0, 0);
    wait_metric(node, "trandb_raft_is_leader", 3.0);
    assert_eq!(node.samples("trandb_partition_keys").len(), 2);
}

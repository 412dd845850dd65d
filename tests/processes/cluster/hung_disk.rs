//! A node whose syncs hang. The fault is injected by the library that the endurance run preloads.

use crate::harness::{Cluster, Node, eventually, request_within, trandb};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use trandb_cluster::health::Health;

/// Enough keys that each partition has some.
const KEYS: usize = 16;

/// A request that reaches the hung leader is abandoned after this time, and repeated.
const ATTEMPT_MAX: Duration = Duration::from_secs(2);

/// Starts three nodes, each of which hangs while `faults` has a file `PID.hung`.
fn start(faults: &Path, arguments: &[&str]) -> Cluster {
    let (source, library) = (faults.join("sync_faults.c"), faults.join("sync_faults.so"));
    std::fs::write(&source, include_str!("../../bench/longrun/sync_faults.c")).expect("is writable");
    let compiled = Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(&source).status();
    assert!(compiled.expect("cc runs").success());

    let environment =
        vec![("LD_PRELOAD", library.display().to_string()), ("SYNC_FAULTS", faults.display().to_string())];
    Cluster::start_with(3, arguments, environment)
}

fn put(node: &Node, key: usize, value: &str) {
    let path = format!("/keys/k{key}");
    eventually("a write", || {
        match request_within(ATTEMPT_MAX, &node.ports.http, "PUT", &path, &[], value.as_bytes()) {
            Ok(answer) if answer.status == 200 => Ok(()),
            Ok(answer) => Err(answer.text()),
            Err(error) => Err(error.to_string()),
        }
    });
}

fn wait_health(node: &Node, is_ready: bool, detail: &str) {
    eventually(detail, || {
        let answer = node.http_once("GET", "/readyz", &[], b"");
        let health: Health = serde_json::from_slice(&answer.body).expect("a health report");
        let is_named = health.details.iter().any(|line| line == detail);
        if is_named && (answer.status == 200) == is_ready { Ok(()) } else { Err(answer.text()) }
    });
}

#[test]
#[ignore = "ci"]
fn healthy_nodes_serve_and_name_a_leader_whose_disk_hangs() {
    let faults = tempfile::tempdir().expect("a folder");
    let mut cluster = start(faults.path(), &["--partitions", "2"]);
    cluster.wait_voters(3);
    let leader = eventually("a system leader", || cluster.nodes[0].view().partitions[0].leader.ok_or("none"));
    let place = cluster.nodes.iter().position(|node| node.view().answered_by == leader).expect("a member");
    let [sick, writer, reader] = [0, 1, 2].map(|next| &cluster.nodes[(place + next) % 3]);

    let mut stranded = connect(&sick.ports.postgres);
    run(&mut stranded, "CREATE TABLE t (id int PRIMARY KEY)");
    run(&mut stranded, "BEGIN; TABLE t; SET LOCAL statement_timeout = '1s'");

    let hung = faults.path().join(format!("{}.hung", sick.process_id()));
    std::fs::write(&hung, "").expect("is writable");
    for key in 0..KEYS {
        put(writer, key, "written");
        assert_eq!(reader.http("GET", &format!("/keys/k{key}"), &[], b"").text(), "written");
    }

    let detail = format!("{leader} is unfit to lead: its disk is not responding");
    for (node, is_ready) in [(sick, false), (writer, true), (reader, true)] {
        wait_health(node, is_ready, &detail);
    }
    eventually("the gauge", || match sick.metric("trandb_unfit", &["disk_stalled"]) {
        found if found > 0.0 => Ok(()),
        found => Err(found),
    });
    eventually("other leaders", || {
        let view = writer.view();
        let has_moved = view.partitions.iter().all(|group| group.leader.is_some_and(|id| id != leader));
        if has_moved { Ok(()) } else { Err(format!("{view:?}")) }
    });

    // A new table changes the partition map, which the sick node cannot follow. A request waits for it for 30 s.
    run(&mut connect(&writer.ports.postgres), "CREATE TABLE u (id int)");
    eventually("a refusal", || match sick.http_once("GET", "/keys/k0", &[], b"").status {
        503 => Ok(()),
        status => Err(status),
    });
    let began = Instant::now();
    assert_eq!(ask(&mut stranded, "TABLE t"), "57014");
    assert!(began.elapsed() < Duration::from_secs(25), "{:?}", began.elapsed());

    std::fs::remove_file(&hung).expect("was written");
    cluster.nodes[place].wait_ready();
    assert!(cluster.wait_identical(3) >= KEYS as u64);
}

/// No other node could serve the partition, so the healthy ones stay ready. The cluster is unhealthy all the same.
#[test]
#[ignore = "ci"]
fn health_fails_while_the_only_replica_of_a_partition_hangs() {
    let faults = tempfile::tempdir().expect("a folder");
    let cluster = start(faults.path(), &["--partitions", "3", "--replication", "1"]);
    let (oracle, leader, partition) = eventually("a partition on each node", || {
        let groups = cluster.nodes[0].view().partitions;
        let (system, partitions) = groups.split_first().expect("the system group");
        let alone =
            partitions.iter().filter(|group| group.replicas.len() == 1 && group.voters == group.replicas);
        let mut led: BTreeMap<_, _> = alone.filter_map(|group| Some((group.leader?, group.id))).collect();
        let oracle = system.leader.filter(|_| led.len() == 3 && system.voters.len() == 3);
        let oracle = oracle.ok_or_else(|| format!("{groups:?}"))?;
        led.remove(&oracle);
        let (leader, partition) = led.pop_first().expect("two are left");
        Ok::<_, String>((oracle, leader, partition))
    });
    let [healthy, sick] = [oracle, leader]
        .map(|id| cluster.nodes.iter().find(|node| node.view().answered_by == id).expect("a member"));

    let hung = faults.path().join(format!("{}.hung", sick.process_id()));
    std::fs::write(&hung, "").expect("is writable");
    // Those of the sick node's partition time out, and leave entries that cannot commit.
    let http = &healthy.ports.http;
    std::thread::scope(|scope| {
        for key in 0..KEYS {
            scope
                .spawn(move || request_within(ATTEMPT_MAX, http, "PUT", &format!("/keys/k{key}"), &[], b"v"));
        }
    });
    let stall = format!("replication is stalled in {partition}: the leader cannot commit its entries");
    wait_health(healthy, true, &stall);

    let (code, out, error) = trandb(&healthy.ports.native, &["health"]);
    let out = String::from_utf8_lossy(&out);
    assert_eq!(code, 69, "{out}{error}");
    assert!(out.starts_with("unhealthy\n") && out.contains(&format!("nothing: {partition}\n")), "{out}");
    assert!(error.contains(&stall) && error.contains("2 of 3 take reads and writes"), "{error}");

    std::fs::remove_file(&hung).expect("was written");
    eventually("a healthy cluster", || match trandb(&healthy.ports.native, &["health"]) {
        (0, ..) => Ok(()),
        (_, _, error) => Err(error),
    });
}

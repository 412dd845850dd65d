//! Every kind of supervised actor is killed under load. No acknowledged write is lost, and no lock stays behind.

use crate::harness::{Cluster, Node, StopOnDrop, eventually, request, within};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::{connect, try_connect};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use trandb_client::ErrorCode;
use trandb_client::blocking::Client;
use trandb_runtime::fault::{ACCEPT_TASK, PEER_TASKS, killable_tasks};

/// The kinds of actors below the root supervisor.
const KINDS: &str =
    "control controller coordinator coordinators group jobs oracle partition replicas router sql_jobs wal";

/// The background tasks that are restarted, and those without which the node stops.
const RESTARTED_TASKS: &str = "address_announcement address_report attribute_report bootstrap clocks closed_timestamps cpu disk_space engine_health \
    gossip loads log_failure log_space map_changes member_discovery memory metric_history notification_gaps prepared_roles readiness \
    replica_monitor rollback_detection version_fence";
const FATAL_TASKS: &str =
    "catching_up exits fitness log_truncation peer_tasks peers start_time system_checkpoints turns";

/// Well below `txn.idle_timeout_ms`, after which any lock is released.
const RELEASE_MAX: Duration = Duration::from_secs(20);

/// The increments of one counter.
#[derive(Default)]
struct Increments {
    acknowledged: AtomicU64,
    unknown: AtomicU64,
}

impl Increments {
    fn wait_more(&self, what: &str) {
        let enough = self.acknowledged.load(SeqCst) + 3;
        eventually(
            what,
            || if self.acknowledged.load(SeqCst) >= enough { Ok(()) } else { Err("no commits") },
        );
    }

    fn check(&self, found: u64) {
        let (acknowledged, unknown) = (self.acknowledged.load(SeqCst), self.unknown.load(SeqCst));
        assert!(
            (acknowledged..=acknowledged + unknown).contains(&found),
            "{found}, {acknowledged} + {unknown}"
        );
    }
}

/// Keys that are incremented together.
const COUNTERS: [&str; 3] = ["a", "b", "c"];

fn number(found: Option<trandb_client::Versioned>) -> u64 {
    found.map_or(0, |found| String::from_utf8_lossy(&found.value).parse().expect("a number"))
}

fn increment_keys(client: &Client, increments: &Increments) {
    let prepared = client.begin().and_then(|txn| {
        for key in COUNTERS {
            txn.put(key, (number(txn.get_for_update(key)?) + 1).to_string())?;
        }
        Ok(txn)
    });
    match prepared.map(|txn| txn.commit()) {
        Ok(Ok(_)) => drop(increments.acknowledged.fetch_add(1, SeqCst)),
        Ok(Err(error)) if error.code == ErrorCode::Unknown => drop(increments.unknown.fetch_add(1, SeqCst)),
        _ => {}
    }
}

fn increment_rows(addr: &str, increments: &Increments, stop: &AtomicBool) {
    let Ok(mut session) = try_connect(addr) else { return };
    while !stop.load(SeqCst) && session.batch_execute("BEGIN; UPDATE t SET n = n + 1 WHERE id < 4").is_ok() {
        if session.batch_execute("COMMIT").is_err() {
            increments.unknown.fetch_add(1, SeqCst);
            return;
        }
        increments.acknowledged.fetch_add(1, SeqCst);
        pause();
    }
}

fn pause() {
    std::thread::sleep(Duration::from_millis(50));
}

/// Locks a key and a row through one node, kills its actors of one kind, and expects that another node can take the locks.
fn kill(cluster: &mut Cluster, kind: &str) {
    let client = cluster.client();
    let holder = eventually("a key lock", || client.begin().and_then(|txn| txn.lock("held").map(|()| txn)));
    let coordinates = |node: &Node| node.view().answered_by == holder.id().node;
    let at = cluster.nodes.iter().position(coordinates).expect("is a member");
    let victim = &cluster.nodes[at];
    let mut session = connect(&victim.ports.postgres);
    eventually("a row lock", || session.batch_execute("ROLLBACK; BEGIN; UPDATE t SET n = 1 WHERE id = 4"));
    if kind == "control" {
        let listed = victim.http("POST", "/admin/debug/kill", &[], b"").json();
        let running =
            listed["detail"].as_str().and_then(|text| text.strip_prefix("no such actor; running: "));
        let tested = BTreeSet::from_iter(
            [KINDS, RESTARTED_TASKS, FATAL_TASKS].into_iter().flat_map(|kinds| kinds.split(' ')),
        );
        // Only a founder of the cluster runs `bootstrap`, and the victim may have joined later.
        let running = running.map(|kinds| kinds.split(' ').chain(["bootstrap"]).collect());
        assert_eq!(running, Some(tested), "a kind is not tested");
    }

    let is_fatal = ["replicas", "wal"].contains(&kind);
    match request(&victim.ports.http, "POST", &format!("/admin/debug/kill?actor={kind}"), &[], b"") {
        Ok(answer) => assert_eq!(answer.status, 204, "{kind}: {}", answer.text()),
        Err(error) => assert!(is_fatal || kind == "http", "{kind}: {error}"),
    }
    if is_fatal {
        assert_eq!(cluster.nodes[at].wait_exit(), Some(1), "{kind}");
        cluster.nodes[at].restart();
    }

    // A holder whose actors are alive keeps its lock until it ends its transaction.
    let ends_all = is_fatal || kind.starts_with("coordinator");
    let _holder = (ends_all || kind == "native").then_some(holder);
    let _session = (ends_all || kind == "postgres").then_some(session);
    expect_unlocked(&cluster.nodes[(at + 1) % 3], kind);
}

fn expect_unlocked(node: &Node, kind: &str) {
    let mut client = node.client();
    client.set_timeout(Duration::from_secs(2));
    let locked = within(RELEASE_MAX, || client.begin().and_then(|txn| txn.lock("held").and(txn.abort())));
    locked.unwrap_or_else(|error| panic!("{kind}: the key lock is not released: {error}"));

    let mut session = connect(&node.ports.postgres);
    let locked = within(RELEASE_MAX, || {
        let found = ask(&mut session, "SELECT n FROM t WHERE id = 4 FOR UPDATE NOWAIT");
        if found == "0" { Ok(()) } else { Err(found) }
    });
    locked.unwrap_or_else(|found| panic!("{kind}: the row lock is not released: {found}"));
}

#[test]
#[ignore = "ci"]
fn killing_any_actor_loses_nothing_and_releases_its_locks() {
    let mut cluster = Cluster::start_with_hooks(3, &["--partitions", "3"]);
    let addrs: Vec<String> = cluster.nodes.iter().map(|node| node.ports.postgres.clone()).collect();
    let table = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT generate_series(1, 4), 0";
    run(&mut connect(&addrs[0]), table);
    let client = cluster.nodes[0].client();
    let (keys, rows, stop) = (Increments::default(), Increments::default(), AtomicBool::new(false));

    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        scope.spawn(|| {
            while !stop.load(SeqCst) {
                increment_keys(&client, &keys);
                pause();
            }
        });
        for addr in &addrs {
            scope.spawn(|| {
                while !stop.load(SeqCst) {
                    increment_rows(addr, &rows, &stop);
                    pause();
                }
            });
        }
        for kind in KINDS.split(' ').chain(["native", "http", "postgres"]) {
            kill(&mut cluster, kind);
            keys.wait_more(kind);
            rows.wait_more(kind);
        }
    });

    cluster.wait_identical(3);
    let found = COUNTERS.map(|key| number(client.get(key).expect("is read")));
    assert_eq!(found, [found[0]; 3]);
    keys.check(found[0]);
    let found = ask(&mut connect(&addrs[0]), "SELECT DISTINCT n FROM t WHERE id < 4");
    rows.check(found.parse().unwrap_or_else(|_| panic!("the rows differ: {found}")));
}

#[test]
#[ignore = "ci"]
fn a_killed_background_task_is_restarted_or_stops_its_node() {
    let mut cluster = Cluster::start_with_hooks(1, &["--partitions", "1"]);
    let node = &mut cluster.nodes[0];
    let path = |task: &str| format!("/admin/debug/kill?actor={task}");
    let write = |node: &Node, task: &str| {
        eventually(task, || node.client().put(task, "written"));
    };

    for task in RESTARTED_TASKS.split(' ') {
        // The second kill finds the task only if it runs again.
        for restarts in 1..=2 {
            assert_eq!(node.http("POST", &path(task), &[], b"").status, 204, "{task}");
            let line = format!("trandb_actor_restarts_total{{actor=\"{task}\"}} {restarts}");
            eventually(&line, || {
                node.http("GET", "/metrics", &[], b"")
                    .text()
                    .contains(&line)
                    .then_some(())
                    .ok_or("is missing")
            });
        }
        write(node, task);
    }
    for task in FATAL_TASKS.split(' ') {
        // The node may exit before it answers.
        drop(request(&node.ports.http, "POST", &path(task), &[], b""));
        assert_eq!(node.wait_exit(), Some(1), "{task}");
        node.wait_logged(&format!("the background task {task} died"));
        node.restart();
        write(node, task);
    }
    for task in RESTARTED_TASKS.split(' ').chain(FATAL_TASKS.split(' ')) {
        assert!(node.client().get(task).expect("is read").is_some(), "{task}");
    }
}

#[test]
#[ignore = "ci"]
fn a_killed_task_outside_of_the_actors_stops_its_node() {
    let mut cluster = Cluster::start_with_hooks(3, &["--partitions", "1"]);
    // The node with the lowest ID dials the others.
    let node = cluster.nodes.iter_mut().min_by_key(|node| node.view().answered_by).expect("is a member");

    for task in killable_tasks() {
        eventually(task, || node.client().put(task, "written"));
        // The node may exit before it responds.
        drop(request(&node.ports.http, "POST", &format!("/admin/debug/kill?actor={task}"), &[], b""));
        assert_eq!(node.wait_exit(), Some(1), "{task}");
        node.wait_logged(&match task {
            ACCEPT_TASK => "listener has failed".to_owned(),
            _ if PEER_TASKS.contains(&task) => format!("the task {task} of the peer links has failed"),
            _ => format!("a background task failed, the node is stopping task=\"{task}\""),
        });
        node.restart();
    }
    for task in killable_tasks() {
        assert!(eventually(task, || node.client().get(task)).is_some(), "{task}");
    }
}

#[test]
#[ignore = "ci"]
fn partitions_that_wait_for_a_killed_oracle_take_writes_again() {
    let cluster = Cluster::start_with_hooks(3, &["--partitions", "3"]);
    cluster.wait_spread();
    let on_all = |path: &str| {
        for node in &cluster.nodes {
            assert_eq!(node.http("POST", &format!("/admin/debug/{path}"), &[], b"").status, 204);
        }
    };
    let put = |key: u32| cluster.nodes[0].http_once("PUT", &format!("/keys/{key}"), &[], b"value").status;

    // The system leader delays its next grant, so that the other nodes' oracles die with requests in hand.
    on_all("hold?at=grant&ms=450");
    std::thread::scope(|scope| {
        for key in 0..12 {
            scope.spawn(move || put(key));
        }
        std::thread::sleep(Duration::from_millis(150));
        on_all("kill?actor=oracle");
    });
    for key in 0..12 {
        eventually("a write", || if put(key) == 200 { Ok(()) } else { Err(key) });
    }
}

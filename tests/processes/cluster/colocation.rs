//! Colocated databases and gathered leaders on real nodes.

use crate::backups::{cli, listed, refused, try_cli};
use crate::harness::{Cluster, Node, StopOnDrop, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::{connect, try_connect};
use crate::sql::states::sign_in;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use trandb_client::NodeId;
use trandb_cluster::colocation::DatabasePlacement;

const SCHEMA: &str = "CREATE TABLE users (id int PRIMARY KEY, email text UNIQUE, posts int);
    CREATE TABLE posts (id int PRIMARY KEY, author int REFERENCES users, body text);
    CREATE INDEX ON posts (author);
    CREATE TABLE log (id int PRIMARY KEY, body text) WITH (placement = range);
    INSERT INTO users SELECT n, 'mail' || n, 0 FROM generate_series(0, 199) n";

/// Whether the three tables agree, and the number of posts.
const AUDIT: &str = "SELECT count(*) FROM posts JOIN users ON users.id = author
    HAVING count(*) = (SELECT sum(posts) FROM users) AND count(*) = (SELECT count(*) FROM log)";

/// One transaction on all tables and indexes.
fn post(id: u32) -> String {
    let author = id % 200;
    format!(
        "INSERT INTO posts VALUES ({id}, {author}, ''); INSERT INTO log VALUES ({id}, '');
         UPDATE users SET posts = posts + 1 WHERE id = {author}"
    )
}

fn placement(node: &Node, name: &str) -> DatabasePlacement {
    eventually("the placement of the databases", || {
        let response = node.http("GET", "/admin/databases", &[], b"");
        let all: Vec<DatabasePlacement> =
            serde_json::from_value(response.json()).map_err(|_| response.text())?;
        all.into_iter().find(|database| database.name == name).ok_or_else(|| response.text())
    })
}

fn leaders(node: &Node) -> BTreeSet<Option<NodeId>> {
    node.view().partitions.iter().map(|partition| partition.leader).collect()
}

/// Waits until one node other than `lost` leads all groups.
fn wait_gathered(node: &Node, lost: Option<NodeId>) -> NodeId {
    eventually("one leader for all groups", || match Vec::from_iter(leaders(node))[..] {
        [Some(only)] if Some(only) != lost => Ok(only),
        ref several => Err(format!("{several:?}")),
    })
}

fn wait_spread_leaders(node: &Node) {
    eventually("several leaders", || {
        let leaders = leaders(node);
        if leaders.iter().flatten().count() > 1 { Ok(()) } else { Err(format!("{leaders:?}")) }
    });
}

fn wait_partitions(node: &Node, name: &str, at_least: usize) {
    eventually("splits", || {
        let placed = placement(node, name);
        if placed.partitions.len() >= at_least { Ok(()) } else { Err(format!("{placed:?}")) }
    });
}

#[test]
#[ignore = "ci"]
fn a_commit_is_one_entry_and_leaders_follow_the_oracle() {
    const COMMITS: u32 = 40;
    let mut cluster = Cluster::start(3, &[]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(&mut client, SCHEMA);
    assert_eq!(placement(&cluster.nodes[0], "trandb").partitions.len(), 1);
    let oracle = wait_gathered(&cluster.nodes[0], None);

    let entries =
        || cluster.nodes.iter().map(|node| node.metric("trandb_raft_batch_writes_count", &[])).sum::<f64>();
    let before = entries();
    (0..COMMITS).for_each(|id| run(&mut client, &post(id)));
    // Two phases take three entries or more. The margin is for background work.
    let used = entries() - before;
    assert!(used < f64::from(2 * COMMITS), "{used} entries");

    let killed =
        cluster.nodes.iter().position(|node| node.view().answered_by == oracle).expect("is a member");
    cluster.nodes[killed].kill9();
    let survivor = &cluster.nodes[(killed + 1) % 3];
    wait_gathered(survivor, Some(oracle));
    assert_eq!(ask(&mut connect(&survivor.ports.postgres), AUDIT), COMMITS.to_string());
}

#[test]
#[ignore = "ci"]
fn a_large_database_splits_and_its_leaders_spread_once_a_node_lacks_some_data() {
    let mut cluster = Cluster::start(3, &[]);
    let node = &cluster.nodes[0];
    let mut client = connect(&node.ports.postgres);
    run(&mut client, "CREATE DATABASE small");
    run(&mut sign_in(node, "trandb", "small"), SCHEMA);
    run(&mut client, SCHEMA);
    run(
        &mut client,
        "INSERT INTO posts SELECT n, n % 200, repeat(md5(n::text), 10) FROM generate_series(1, 1000) n",
    );
    run(&mut client, "INSERT INTO log SELECT id, body FROM posts; UPDATE users SET posts = 5");
    cli(&cluster, "setting set split.size 256KiB");

    // The ordered table gets partitions of its own, which are split by key.
    eventually("ranges of the ordered table", || {
        let view = node.view();
        let ranges = view.partitions.iter().filter(|partition| partition.first_key.is_some()).count();
        if ranges > 1 { Ok(()) } else { Err(ranges) }
    });
    wait_partitions(node, "trandb", 4);
    wait_gathered(node, None);
    assert_eq!(ask(&mut client, AUDIT), "1000");
    assert_eq!(placement(node, "small").partitions.len(), 1);
    eventually("the refusal to gather it", || {
        let refusal = try_cli(&cluster.addrs(), "cluster gather trandb").expect_err("it is too large");
        if refusal.contains("raise split.size") { Ok(()) } else { Err(refusal) }
    });

    cluster.join();
    wait_spread_leaders(&cluster.nodes[0]);
    assert_eq!(ask(&mut client, AUDIT), "1000");
}

#[test]
#[ignore = "ci"]
fn an_explicit_rate_splits_a_colocated_database() {
    let cluster = Cluster::start(3, &[]);
    let (node, stop) = (&cluster.nodes[0], AtomicBool::new(false));
    let mut client = connect(&node.ports.postgres);
    run(&mut client, SCHEMA);
    cli(&cluster, "setting set split.requests_per_second 10");
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        scope.spawn(|| {
            for id in (0..200).cycle().take_while(|_| !stop.load(Ordering::Relaxed)) {
                assert_eq!(ask(&mut client, &format!("SELECT posts FROM users WHERE id = {id}")), "0");
                std::thread::sleep(std::time::Duration::from_millis(2));
            }
        });
        wait_partitions(node, "trandb", 2);
        wait_spread_leaders(node);
    });
}

#[test]
#[ignore = "ci"]
fn a_database_is_gathered_under_load_and_its_backups_restore_in_both_placements() {
    let cluster = Cluster::start(3, &["--partitions", "3"]);
    let node = &cluster.nodes[0];
    let mut client = connect(&node.ports.postgres);
    run(&mut client, SCHEMA);
    run(&mut client, &post(0));
    cluster.client().put("other", "stays").expect("is written");
    assert_eq!(placement(node, "trandb").partitions.len(), 4);
    refused(&cluster, "cluster gather missing", "no database called missing");
    let folder = tempfile::tempdir().expect("a folder");
    let backup = format!("backup create {}", folder.path().display());
    cli(&cluster, &backup);
    let mut reader = connect(&cluster.nodes[2].ports.postgres);
    assert_eq!(ask(&mut reader, &format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {AUDIT}")), "1");

    let (stop, next) = (AtomicBool::new(false), AtomicU32::new(1));
    let write = |node: &Node| {
        let (mut acknowledged, mut session) = (Vec::new(), connect(&node.ports.postgres));
        while !stop.load(Ordering::Relaxed) {
            let id = next.fetch_add(1, Ordering::Relaxed);
            match session.batch_execute(&post(id)) {
                Ok(()) => acknowledged.push(id.to_string()),
                Err(_) => session = eventually("a session", || try_connect(&node.ports.postgres)),
            }
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
        acknowledged
    };
    let wait_for_writes = || {
        let target = next.load(Ordering::Relaxed) + 10;
        eventually("writes", || if next.load(Ordering::Relaxed) > target { Ok(()) } else { Err(target) });
    };
    let acknowledged = std::thread::scope(|scope| {
        let guard = StopOnDrop(&stop);
        let writers = [&cluster.nodes[0], &cluster.nodes[1]].map(|node| scope.spawn(move || write(node)));
        wait_for_writes();
        eventually("the gather", || try_cli(&cluster.addrs(), "cluster gather trandb"));
        wait_for_writes();
        drop(guard);
        writers.map(|writer| writer.join().expect("does not panic")).concat()
    });

    assert_eq!(ask(&mut reader, AUDIT), "1", "the snapshot is from before the gather");
    let found =
        ask(&mut client, &format!("SELECT count(*) FROM posts WHERE id IN ({})", acknowledged.join(", ")));
    assert_eq!(found, acknowledged.len().to_string());
    run(&mut client, "CREATE TABLE later (id int PRIMARY KEY)");
    assert_eq!(listed(&cluster, "cluster databases")[0]["placement"], "colocated");
    let posts = ask(&mut client, AUDIT);
    assert!(posts.parse::<usize>().is_ok_and(|count| count > acknowledged.len()), "{posts:?}");

    cli(&cluster, &backup);
    for (flags, is_colocated) in [(&[][..], true), (&["--partitions", "2"][..], false)] {
        let target = Cluster::single(flags);
        cli(&target, &format!("restore {}", folder.path().display()));
        assert_eq!(ask(&mut connect(&target.nodes[0].ports.postgres), AUDIT), posts);
        assert_eq!(target.client().get("other").expect("is read").expect("exists").value, "stays");
        assert_eq!(placement(&target.nodes[0], "trandb").is_colocated, is_colocated);
    }
}

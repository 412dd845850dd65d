//! Splits, merges, moves, drains, settings and follower reads on real nodes.

use crate::backups::{cli, entries, fill, listed, refused, try_cli};
use crate::harness::{Cluster, Node, Ports, StopOnDrop, eventually, within};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::{connect, try_connect};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use trandb_client::blocking::Client;
use trandb_client::{Batch, ErrorCode};
use trandb_cluster::layout::LayoutReport;

pub(super) fn report(cluster: &Cluster) -> LayoutReport {
    let printed = eventually("a report", || try_cli(&cluster.addrs(), "cluster placement -o json"));
    serde_json::from_str(&printed).expect("is a report")
}

/// The IDs of the partitions of a keyspace, or of the shared ones, in key order.
pub(super) fn partitions(cluster: &Cluster, keyspace: Option<&str>) -> Vec<u32> {
    let mut all = cluster.nodes[0].view().partitions;
    all.retain(|partition| partition.id.0 != 0 && partition.keyspace.as_deref() == keyspace);
    all.sort_by_key(|partition| (partition.start.clone(), partition.first_key.clone()));
    all.iter().map(|partition| partition.id.0).collect()
}

fn wait_partitions(cluster: &Cluster, keyspace: &str, is_expected: impl Fn(usize) -> bool) {
    eventually("the partitions", || {
        let count = partitions(cluster, Some(keyspace)).len();
        if is_expected(count) { Ok(()) } else { Err(count) }
    });
}

/// Writes pairs of keys until it is stopped. Returns the numbers of the acknowledged pairs, and the errors.
fn write_pairs(client: &Client, stop: &AtomicBool) -> (Vec<u32>, Vec<String>) {
    let (mut acknowledged, mut errors) = (Vec::new(), Vec::new());
    for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
        let batch = Batch::new().put(format!("a{number}"), "").put(format!("b{number}"), "");
        match client.batch(batch).and_then(|_| client.put("hot", number.to_string())) {
            Ok(_) => acknowledged.push(number),
            Err(error) => errors.push(error.to_string()),
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    (acknowledged, errors)
}

fn check_pairs(client: &Client, acknowledged: &[u32]) {
    let keys: std::collections::BTreeSet<_> = entries(client, None).into_iter().map(|(key, _)| key).collect();
    for key in acknowledged.iter().flat_map(|number| [format!("a{number}"), format!("b{number}")]) {
        assert!(keys.contains(key.as_bytes()), "{key} is lost");
    }
    assert!(acknowledged.len() > 10);
}

fn transfer(addr: &str, stop: &AtomicBool) {
    for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
        let (low, high) = (number % 10, 10 + number % 7);
        let statements = format!(
            "UPDATE accounts SET n = n - 1 WHERE id = {low}; UPDATE accounts SET n = n + 1 WHERE id = {high}"
        );
        // Failures are ignored, because only the final sum is checked.
        let _ = try_connect(addr).and_then(|mut sql| sql.batch_execute(&statements));
        std::thread::sleep(Duration::from_millis(10));
    }
}

const ACCOUNTS: &str = "CREATE TABLE accounts (id int PRIMARY KEY, n int); INSERT INTO accounts SELECT n, 100 FROM generate_series(1, 3000) n;
                        INSERT INTO accounts VALUES (0, 0)";

#[test]
#[ignore = "ci"]
fn transactions_locks_history_feeds_and_backups_continue_across_splits_and_merges() {
    let patient = vec![("TRANDB_TXN__IDLE_TIMEOUT_MS", "300000".to_owned())];
    let cluster = Cluster::start_with(3, &["--partitions", "2"], patient);
    let (client, addr) = (cluster.client(), &cluster.nodes[0].ports.postgres);
    let (mut holder, mut other) = (connect(addr), connect(&cluster.nodes[1].ports.postgres));
    run(&mut holder, ACCOUNTS);
    fill(&client, "old", 300);
    // More history of one key than a page holds.
    let versions: Vec<_> =
        (0..12_u8).map(|nth| client.put("long", vec![nth; 60_000]).expect("is written").version).collect();
    client.delete("old7").expect("is deleted");
    let folder = tempfile::tempdir().expect("a folder");
    let backup = format!("backup create {}", folder.path().display());
    cli(&cluster, &backup);
    let start = client.put("start", "").expect("is written").version;
    let before = entries(&client, Some(start));

    run(
        &mut holder,
        "BEGIN; UPDATE accounts SET n = n + 5 WHERE id = 100; UPDATE accounts SET n = n - 5 WHERE id = 101; SELECT pg_advisory_lock(7)",
    );
    let [stale, valid] = ["old1", "old2"]
        .map(|key| client.begin().and_then(|txn| txn.get(key).map(|_| txn)).expect("has read"));
    client.put("old1", "changed").expect("is written");
    for (command, nth) in [("split", 0), ("merge", 1)] {
        cli(&cluster, &format!("cluster {command} {}", partitions(&cluster, None)[nth]));
        // A node's first batch must not cause an inquiry, after which a reshape would abort the older transactions.
        for node in &cluster.nodes {
            node.client().batch(Batch::new().put("first", "").put("second", "")).expect("commits");
            assert_eq!(node.metric("trandb_txn_inquiries_total", &[]), 0.0);
        }
    }

    assert_eq!(ask(&mut other, "SELECT n FROM accounts WHERE id = 100 FOR UPDATE NOWAIT"), "55P03");
    assert_eq!(ask(&mut other, "SELECT pg_try_advisory_lock(7)"), "f");
    run(&mut holder, "COMMIT");
    assert_eq!(ask(&mut other, "SELECT n FROM accounts WHERE id = 100 FOR UPDATE NOWAIT"), "105");
    assert_eq!(
        stale.put("x", "").and_then(|_| stale.commit()).expect_err("has a conflict").code,
        ErrorCode::Conflict
    );
    valid.put("y", "").and_then(|_| valid.commit()).expect("commits");

    let stop = AtomicBool::new(false);
    let (acknowledged, errors) = std::thread::scope(|scope| {
        let guard = StopOnDrop(&stop);
        let writer = scope.spawn(|| write_pairs(&client, &stop));
        scope.spawn(|| transfer(addr, &stop));
        eventually("some writes", || client.get("a11").expect("is read").ok_or("are missing"));
        for (command, nth) in [("split", 1), ("merge", 0), ("split", 0)] {
            cli(&cluster, &format!("cluster {command} {}", partitions(&cluster, None)[nth]));
            assert_eq!(ask(&mut other, "SELECT sum(n) FROM accounts"), "300000");
        }
        drop(guard);
        writer.join().expect("does not panic")
    });
    assert_eq!((errors, partitions(&cluster, None).len()), (Vec::new(), 3));
    check_pairs(&client, &acknowledged);

    assert!(entries(&client, Some(start)) == before);
    for (nth, version) in versions.into_iter().enumerate() {
        assert_eq!(client.get_at("long", version).expect("is read").expect("exists").value[0], nth as u8);
    }
    let end = client.put("end", "").expect("is written").version;
    assert_eq!(
        cli(&cluster, &format!("watch --prefix hot --from {start} --until {end}")).lines().count(),
        acknowledged.len()
    );
    assert!(cli(&cluster, &backup).starts_with("incremental backup 2 "));
    let restored = Cluster::start(1, &["--partitions", "1"]);
    cli(&restored, &format!("restore {}", folder.path().display()));
    assert!(entries(&restored.client(), None) == entries(&client, None));
    cluster.wait_identical(3);
}

#[test]
#[ignore = "ci"]
fn batch_ids_from_before_a_restart_and_a_split_are_replaced_at_once() {
    let mut cluster = Cluster::start(1, &["--partitions", "1"]);
    let client = cluster.client();
    let write = || client.batch(Batch::new().put("a", "").put("b", "")).expect("commits");
    write();
    cluster.nodes[0].kill9();
    cluster.nodes[0].restart();
    cli(&cluster, "cluster split p1");
    write();
    let inquiries = cluster.nodes[0].metric("trandb_txn_inquiries_total", &[]);
    assert!(inquiries <= 2.0, "{inquiries}");
}

#[test]
#[ignore = "ci"]
fn a_deleted_replica_is_not_created_again_after_a_crash() {
    let verbose = vec![("RUST_LOG", "info,trandb_actors::partition=debug".to_owned())];
    let mut cluster = Cluster::start_with(1, &["--partitions", "1"], verbose);
    for id in 2..6 {
        cli(&cluster, "keyspace create brief --placement range");
        // The map is stored twice a second.
        std::thread::sleep(Duration::from_millis(400 + id * 110));
        cli(&cluster, "keyspace drop brief -y");
        let node = &mut cluster.nodes[0];
        node.wait_logged(&format!("replica removed from this node partition=p{id} "));
        node.kill9();
        node.restart();
        assert_eq!(node.log().matches(&format!("partition loaded partition=p{id} ")).count(), 1);
    }
}

#[test]
#[ignore = "ci"]
fn an_ordered_keyspace_splits_as_it_grows_and_merges_after_deletion() {
    let mut cluster = Cluster::start(1, &["--partitions", "1"]);
    refused(&cluster, "setting set split.size 1", "expected 64KiB to 1024GiB");
    refused(&cluster, "setting set split.sise 1", "there is no setting split.sise");
    refused(&cluster, "cluster split p1 --at k", "by their hash");
    refused(&cluster, "cluster merge p1", "the last partition");
    refused(&cluster, "cluster drain n1", "start or add a node first");
    for command in [
        "setting set split.size 256KiB",
        "setting set merge.idle_after 1s",
        "keyspace create log --placement range",
        "cluster split p2 --at z",
    ] {
        cli(&cluster, command);
    }
    let mut client = cluster.client();
    client.set_keyspace("log");
    (0..200).for_each(|nth| _ = client.put(format!("k{nth:03}"), vec![b'v'; 4000]).expect("is written"));
    wait_partitions(&cluster, "log", |count| count >= 5);

    cluster.nodes[0].kill9();
    cluster.nodes[0].restart();
    assert_eq!(eventually("a get", || client.get("k199")).map(|found| found.value.len()), Some(4000));
    assert_eq!(entries(&client, None).len(), 200);
    (0..200).for_each(|nth| _ = client.delete(format!("k{nth:03}")).expect("is deleted"));
    // The operator's bound stays.
    wait_partitions(&cluster, "log", |count| count == 2);
    assert_eq!(listed(&cluster, "setting reset split.size")[0]["value"], "512MiB");
    // An application that creates its keyspace at every start keeps working.
    cli(&cluster, "keyspace create log --placement range");
    cli(&cluster, "keyspace drop log -y");
}

#[test]
fn a_follower_serves_linearizable_and_stale_gets() {
    let cluster = Cluster::start(3, &["--partitions", "1"]);
    let client = cluster.client();
    let served =
        || cluster.nodes.iter().map(|node| node.metric("trandb_follower_reads_total", &[])).sum::<f64>();
    for (number, node) in cluster.nodes.iter().cycle().take(30).enumerate() {
        client.put("k", number.to_string()).expect("is written");
        assert_eq!(
            node.client().get_nearby("k", Duration::ZERO).expect("is read").expect("exists").value,
            number.to_string()
        );
    }
    eventually("reads by followers", || {
        let before = served();
        cluster
            .nodes
            .iter()
            .for_each(|node| assert_eq!(node.http("GET", "/keys/k?staleness=0", &[], b"").text(), "29"));
        if served() >= before + 2.0 { Ok(()) } else { Err("the leader served them") }
    });
    assert_eq!(cli(&cluster, "get k --staleness 1m"), "29");
}

#[test]
#[ignore = "ci"]
fn a_dead_node_is_replaced_and_others_are_drained_and_decommissioned() {
    let mut cluster = Cluster::start(5, &["--partitions", "3"]);
    let client = cluster.client();
    fill(&client, "k", 20);
    cli(&cluster, "setting set node.dead_after 1s");
    let [live, dead] = [3, 4].map(|nth| cluster.nodes[nth].view().answered_by);
    let holdings = |cluster: &Cluster, id| {
        report(cluster).nodes.iter().find(|node| node.id == id).map(|node| node.replicas + node.leads)
    };

    let dead_addr = cluster.nodes[4].ports.peer.clone();
    cluster.nodes.remove(4).kill9();
    eventually("the dead node's replicas", || {
        (holdings(&cluster, dead) == Some(0)).then_some(()).ok_or("are still planned")
    });
    refused(&cluster, &format!("cluster move p1 --from {live} --to {dead}"), "is down or being drained");
    refused(&cluster, "cluster decommission 127.0.0.1 --yes", "add the peer port");
    refused(&cluster, "cluster decommission unknown --yes", "no node has the address");
    for name in ["unknown --if-member", &dead_addr, &dead_addr] {
        cli(&cluster, &format!("cluster decommission {name} --yes"));
    }
    cli(&cluster, &format!("cluster drain {live}"));
    // Another node than the one that has seen the drain end may give the next report.
    eventually("a report of the drain", || match [holdings(&cluster, dead), holdings(&cluster, live)] {
        [None, Some(0)] => Ok(()),
        other => Err(format!("{other:?}")),
    });

    cli(&cluster, "setting set balance.enabled off");
    cli(&cluster, &format!("cluster drain {live} --undo"));
    let partition = report(&cluster)
        .partitions
        .into_iter()
        .find(|it| !it.replicas.contains(&live))
        .expect("one of three");
    cli(&cluster, &format!("cluster move {} --from {} --to {live}", partition.id, partition.replicas[0]));
    eventually("a report of the move", || {
        let partitions = report(&cluster).partitions;
        let is_moved = partitions.iter().any(|it| it.is_pinned && it.replicas.contains(&live));
        is_moved.then_some(()).ok_or(format!("{partitions:?}"))
    });
    cli(&cluster, &format!("cluster decommission {live} --yes"));
    assert_eq!(cluster.nodes.remove(3).wait_exit(), Some(0));
    assert_eq!(cluster.wait_identical(3), 20);
}

#[test]
#[ignore = "ci"]
fn a_hot_range_splits_by_load_and_merges_when_it_is_idle() {
    let cluster = Cluster::start(2, &["--partitions", "1"]);
    for command in [
        "setting set split.requests_per_second 10",
        "setting set merge.idle_after 1s",
        "keyspace create hot --placement range",
    ] {
        cli(&cluster, command);
    }
    let mut client = cluster.client();
    client.set_keyspace("hot");
    fill(&client, "cold", 200);
    fill(&client, "hot", 10);

    eventually("a split", || {
        (0..10).for_each(|nth| _ = client.get(format!("hot{nth}")).expect("is read"));
        (partitions(&cluster, Some("hot")).len() > 1).then_some(()).ok_or("one partition")
    });
    let bound =
        cluster.nodes[0].view().partitions.into_iter().filter_map(|partition| partition.first_key).max();
    assert!(bound.as_ref().is_some_and(|bound| bound.starts_with(b"hot")), "{bound:?}");
    wait_partitions(&cluster, "hot", |count| count == 1);
    assert_eq!(entries(&client, None).len(), 210);
}

#[test]
#[ignore = "ci"]
fn the_load_of_a_partition_is_that_of_its_new_leader_while_the_old_one_is_down() {
    let mut cluster = Cluster::start(3, &["--partitions", "3"]);
    let client = cluster.client();
    let wait_keys = |nodes: &[Node], expected: u64| {
        for node in nodes {
            eventually("the size of every partition", || {
                let loads =
                    Vec::from_iter(node.view().partitions.iter().filter_map(|partition| partition.load));
                let keys: u64 = loads.iter().map(|load| load.keys).sum();
                (keys == expected).then_some(()).ok_or(format!("{loads:?}"))
            });
        }
    };
    cluster.wait_spread();
    fill(&client, "before", 30);
    wait_keys(&cluster.nodes, 30);

    cluster.nodes[2].kill9();
    for nth in 0..30 {
        eventually("a write", || client.put(format!("after{nth}"), ""));
    }
    wait_keys(&cluster.nodes[..2], 60);
}

#[test]
#[ignore = "ci"]
fn reads_stay_in_their_zone_and_the_loss_of_a_zone_stops_nothing() {
    let zones = ["a", "a", "b", "c"].map(|zone| vec!["env".to_owned(), format!("TRANDB_NODE__ZONE={zone}")]);
    let mut cluster =
        Cluster::start_on(Ports::free(4).into_iter().zip(zones).collect(), &["--partitions", "4"]);
    let client = cluster.client();
    fill(&client, "k", 40);
    eventually("one voter in each zone", || {
        let (report, view) = (report(&cluster), cluster.nodes[2].view());
        let zone = |id: &_| report.nodes.iter().find(|node| node.id == *id).map(|node| node.zone.as_str());
        let is_spread = |voters: &[_]| {
            voters.len() == 3 && ["a", "b", "c"].iter().all(|it| voters.iter().any(|id| zone(id) == Some(it)))
        };
        let is_done = report.moves.is_empty()
            && report.planned.is_empty()
            && view.partitions.iter().all(|group| is_spread(&group.voters));
        is_done.then_some(()).ok_or(format!("{view:?}"))
    });

    let placed = report(&cluster);
    let (id, held) = (placed.partitions[0].id, &placed.partitions[0].replicas);
    let spare = placed.nodes.iter().find(|node| !held.contains(&node.id)).expect("one of zone a").id;
    let last = cluster.nodes[3].view().answered_by;
    refused(&cluster, &format!("cluster move {id} --from {last} --to {spare}"), "the loss of the zone");
    refused(&cluster, &format!("cluster move {id} --from {spare} --to {last}"), "has no replica");

    // A leader's reads are not follower reads, and a node with a single replica may lead it. So the second node gets all replicas of its zone.
    let [first, second] = [0, 1].map(|node| cluster.nodes[node].view().answered_by);
    cli(&cluster, "setting set balance.enabled off");
    eventually("all replicas of the zone on its second node", || {
        let Some(partition) = report(&cluster).partitions.into_iter().find(|it| it.replicas.contains(&first))
        else {
            return Ok(());
        };
        let command = format!("cluster move {} --from {first} --to {second}", partition.id);
        Err(format!("{command}: {:?}", try_cli(&cluster.addrs(), &command)))
    });
    let served = |node: usize| cluster.nodes[node].metric("trandb_follower_reads_total", &[]);
    let (before, reader) = ([1, 2, 3].map(served), cluster.client());
    eventually("a read by the other node of the zone", || {
        (0..40).for_each(|nth| {
            assert!(reader.get_nearby(format!("k{nth}"), Duration::ZERO).expect("is read").is_some())
        });
        (served(1) > before[0]).then_some(()).ok_or("none")
    });
    assert_eq!([2, 3].map(served), before[1..]);

    cluster.nodes.drain(..2).for_each(|mut node| node.kill9());
    let client = cluster.client();
    (0..40).for_each(|nth| _ = eventually("a put", || client.put(format!("after{nth}"), "")));
    assert_eq!(entries(&client, None).len(), 80);
}

#[test]
#[ignore = "ci"]
fn of_two_concurrent_decommissions_that_leave_too_few_nodes_one_is_refused() {
    let mut cluster = Cluster::start(4, &["--partitions", "1"]);
    fill(&cluster.client(), "k", 5);
    // An empty node is needed by no partition, and yet it is the only place for the replica of the other one.
    let held = report(&cluster).partitions.remove(0).replicas;
    cluster.nodes.sort_by_key(|node| !held.contains(&node.view().answered_by));
    let decommission = |node: &Node| {
        try_cli(&node.ports.native, &format!("cluster decommission {} --yes", node.view().answered_by))
    };
    let results = std::thread::scope(|scope| {
        [3, 2]
            .map(|nth| &cluster.nodes[nth])
            .map(|node| scope.spawn(move || decommission(node)))
            .map(|it| it.join().expect("does not panic"))
    });

    let refusals: Vec<_> = results.iter().filter_map(|result| result.as_ref().err()).collect();
    assert!(refusals.len() == 1 && refusals[0].contains("start or add a node first"), "{results:?}");
    assert_eq!(cluster.nodes.remove(if results[0].is_ok() { 3 } else { 2 }).wait_exit(), Some(0));
    assert_eq!(cluster.wait_identical(3), 5);
}

#[test]
#[ignore = "ci"]
fn the_founder_may_fail_as_soon_as_three_voters_are_shown() {
    let mut cluster = Cluster::start(1, &["--partitions", "3"]);
    fill(&cluster.client(), "k", 20);
    (0..2).for_each(|_| cluster.join());
    cluster.wait_voters(3);
    cluster.nodes.remove(0).kill9();
    let client = cluster.client();
    (0..20).for_each(|nth| _ = eventually("a put", || client.put(format!("k{nth}"), "")));
}

/// Grows a default cluster from one node to five and shrinks it to three. `kills` crashes a node during and after every step.
fn grow_and_shrink(kills: bool, is_busy: bool) {
    const SLOW: Duration = Duration::from_secs(240);
    let mut cluster = Cluster::start(1, &[]);
    let (client, addr, stop) =
        (cluster.client(), cluster.nodes[0].ports.postgres.clone(), AtomicBool::new(false));
    run(&mut connect(&addr), ACCOUNTS);
    (0..1500).for_each(|nth| _ = client.put(format!("bulk{nth}"), vec![b'v'; 8000]).expect("is written"));
    let crash = |cluster: &mut Cluster, node: usize| {
        if kills {
            cluster.nodes[node].kill9();
            cluster.nodes[node].restart();
        }
    };

    // Runs a command until it succeeds. A node crashes while it runs, and another one after it.
    let step = |cluster: &mut Cluster, command: &str| {
        let addrs = cluster.addrs();
        std::thread::scope(|scope| {
            scope.spawn(|| within(SLOW, || try_cli(&addrs, command)).expect("succeeds"));
            std::thread::sleep(Duration::from_millis(800));
            crash(cluster, 0);
        });
        crash(cluster, 1);
    };

    let (acknowledged, errors) = std::thread::scope(|scope| {
        let guard = StopOnDrop(&stop);
        let writer = scope.spawn(|| write_pairs(&client, &stop));
        scope.spawn(|| transfer(&addr, &stop));
        if !is_busy {
            std::thread::sleep(Duration::from_secs(2));
            stop.store(true, Ordering::Relaxed);
        }
        for nodes in [3, 5] {
            (0..2).for_each(|_| cluster.join());
            crash(&mut cluster, nodes - 1);
            cluster.wait_voters(3);
            crash(&mut cluster, 0);
        }
        step(&mut cluster, "cluster rebalance");
        let sizes: Vec<u64> = report(&cluster).nodes.iter().map(|node| node.bytes).collect();
        let mean = sizes.iter().sum::<u64>() / 5;
        assert!(sizes.iter().all(|bytes| bytes.abs_diff(mean) * 100 <= mean * 15), "{sizes:?}");
        let placement = |cluster: &Cluster| {
            report(cluster).partitions.into_iter().map(|it| (it.id, it.replicas)).collect::<Vec<_>>()
        };
        let before = placement(&cluster);
        std::thread::sleep(Duration::from_secs(15));
        assert_eq!(placement(&cluster), before, "a steady cluster moves nothing");

        for leaver in [4, 3] {
            let id = cluster.nodes[leaver].view().answered_by;
            step(&mut cluster, &format!("cluster decommission {id} --yes"));
            assert_eq!(cluster.nodes.remove(leaver).wait_exit(), Some(0));
        }
        refused(&cluster, "cluster decommission n3 --yes", "start or add a node first");
        drop(guard);
        writer.join().expect("does not panic")
    });
    assert!(kills || errors.is_empty(), "{errors:?}");
    assert_eq!(entries(&client, None).iter().filter(|(key, _)| key.starts_with(b"bulk")).count(), 1500);
    check_pairs(&client, &acknowledged);
    assert_eq!(ask(&mut connect(&addr), "SELECT sum(n) FROM accounts"), "300000");
    cluster.wait_identical(3);
}

#[test]
#[ignore = "long/scale-out: takes minutes"]
fn a_cluster_grows_and_shrinks_without_an_error() {
    grow_and_shrink(false, true);
}

#[test]
#[ignore = "long/scale-out: takes minutes"]
fn a_cluster_grows_and_shrinks_through_kills() {
    grow_and_shrink(true, true);
}

#[test]
#[ignore = "long/scale-out: takes minutes"]
fn a_cluster_grows_and_shrinks_through_kills_while_idle() {
    grow_and_shrink(true, false);
}

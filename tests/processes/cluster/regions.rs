//! Placement policies and stale reads on nodes in three regions.

use crate::backups::{cli, listed, refused, try_cli};
use crate::harness::{Cluster, Node, Ports, StopOnDrop, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::{connect, try_connect};
use crate::sql::states::{PASSWORD, create_plain_owner, sign_in};
use postgres::{Client, Config, NoTls};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

pub(super) const REGIONS: [&str; 3] = ["eu", "us", "asia"];

/// Nodes in each of the [`REGIONS`] in turn.
pub(crate) fn start(nodes: usize) -> Cluster {
    Cluster::start_in_regions(
        Ports::free(nodes).into_iter().zip(REGIONS.into_iter().cycle()).collect(),
        "127.0.0.1",
        &[],
    )
}

fn ids(nodes: &[&Node]) -> Value {
    let mut ids = Vec::from_iter(nodes.iter().map(|node| node.view().answered_by));
    ids.sort();
    json!(ids)
}

/// A target's row, once all policies are met.
fn met(cluster: &Cluster, target: &str) -> Value {
    let rows = listed(cluster, "cluster policy list --wait");
    rows.iter()
        .find(|row| row["target"] == target)
        .unwrap_or_else(|| panic!("no {target} in {rows:?}"))
        .clone()
}

/// A session, and its notices with their severities.
fn connect_with_notices(node: &Node) -> (Client, Receiver<String>) {
    let (host, port) = node.ports.postgres.rsplit_once(':').expect("an address has a port");
    let mut config: Config =
        format!("host={host} port={port} user=ada dbname=trandb").parse().expect("it is valid");
    let (sender, notices) = channel();
    config.notice_callback(move |notice| {
        drop(sender.send(format!("{}: {}", notice.severity(), notice.message())))
    });
    (config.connect(NoTls).expect("the node answers"), notices)
}

/// Whether a file below a directory contains a text. A node may delete files meanwhile.
fn has_on_disk(path: &std::path::Path, text: &str) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| has_on_disk(&entry.path(), text)),
        Err(_) => std::fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text)),
    }
}

/// Waits until a session's queries miss its own writes to the table `marks`.
pub(super) fn wait_stale(session: &mut Client, query: &str) {
    eventually("a stale read", || {
        run(session, "UPDATE marks SET n = n + 1");
        let (stale, current) = (ask(session, query), ask(session, "SELECT n FROM marks FOR UPDATE"));
        match (stale.parse::<u32>(), current.parse::<u32>()) {
            (Ok(stale), Ok(current)) if stale < current => Ok(()),
            _ => Err(format!("{query}: {stale}, and now {current}")),
        }
    });
}

#[test]
#[ignore = "ci"]
fn a_restore_stores_no_row_outside_its_regions() {
    let source = Cluster::start_in_regions(vec![(Ports::free(1).remove(0), "eu")], "127.0.0.1", &[]);
    let folder = tempfile::tempdir().expect("a folder");
    let url = folder.path().display();
    cli(&source, "cluster policy set default --regions eu --replicas 1");
    cli(&source, "put k restricted-value");
    run(
        &mut connect(&source.nodes[0].ports.postgres),
        "CREATE TABLE t (v text, o regclass) WITH (regions = 'eu', replicas = 1); INSERT INTO t VALUES ('restricted-row', 't');
         CREATE TABLE u (v text); INSERT INTO u VALUES ('ordinary-row')",
    );
    cli(&source, &format!("backup create {url}"));

    let target = start(3);
    for scope in ["", "--database trandb --as copy", "--keyspace default --as copy"] {
        cli(&target, &format!("restore {url} {scope}"));
        for (node, region) in target.nodes.iter().zip(REGIONS) {
            let has = ["restricted-value", "restricted-row"].map(|text| has_on_disk(&node.data_dir(), text));
            assert_eq!(has, [region == "eu"; 2], "{region} after restore {scope}");
        }
    }
    assert!(target.nodes.iter().filter(|node| has_on_disk(&node.data_dir(), "ordinary-row")).count() >= 2);
}

#[test]
#[ignore = "ci"]
fn tables_and_keyspaces_move_between_regions_under_load() {
    let cluster = start(3);
    let [eu, us, asia] = &cluster.nodes[..] else { unreachable!() };
    let (mut session, client, stop) = (connect(&eu.ports.postgres), cluster.client(), AtomicBool::new(false));
    run(
        &mut session,
        "CREATE TABLE orders (id int, region text, note text, PRIMARY KEY (id, region)) PARTITION BY LIST (region);
         CREATE TABLE orders_eu PARTITION OF orders FOR VALUES IN ('eu');
         CREATE TABLE orders_us PARTITION OF orders FOR VALUES IN ('us') WITH (regions = 'us', replicas = 1);
         CREATE INDEX ON orders (note)",
    );
    assert_eq!(met(&cluster, "table trandb.public.orders_us")["nodes"], ids(&[us]));

    let acknowledged = std::thread::scope(|scope| {
        let stop_writer = StopOnDrop(&stop);
        let writer = scope.spawn(|| {
            let (mut rows, mut keys, mut session) = (Vec::new(), Vec::new(), connect(&asia.ports.postgres));
            for id in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                match session
                    .batch_execute(&format!("INSERT INTO orders VALUES ({id}, 'eu', 'x'), ({id}, 'us', 'x')"))
                {
                    Ok(()) => rows.push(id.to_string()),
                    Err(_) => session = eventually("a session", || try_connect(&asia.ports.postgres)),
                }
                keys.extend(client.put(format!("k{id}"), "v").ok().map(|_| format!("k{id}")));
                std::thread::sleep(Duration::from_millis(50));
            }
            (rows, keys)
        });
        run(&mut session, "ALTER TABLE orders_eu SET (leader_region = 'asia')");
        cli(&cluster, "cluster policy set default --regions asia --replicas 1");
        cli(&cluster, "cluster policy set --leader-region us --detach");
        run(&mut session, "ALTER TABLE orders_us SET (regions = 'eu')");

        assert_eq!(met(&cluster, "cluster")["leaders"], ids(&[us]));
        assert_eq!(met(&cluster, "keyspace default")["nodes"], ids(&[asia]));
        assert_eq!(met(&cluster, "table trandb.public.orders_us")["nodes"], ids(&[eu]));
        let moved = met(&cluster, "table trandb.public.orders_eu");
        assert_eq!([&moved["nodes"], &moved["leaders"]], [&ids(&[eu, us, asia]), &ids(&[asia])]);
        drop(stop_writer);
        writer.join().expect("no panic")
    });

    let (rows, keys) = acknowledged;
    assert!(!rows.is_empty() && !keys.is_empty());
    let found = ask(
        &mut session,
        &format!("SELECT count(*) FROM orders WHERE note = 'x' AND id IN ({})", rows.join(",")),
    );
    assert_eq!(found, (2 * rows.len()).to_string());
    keys.iter().for_each(|key| assert!(eventually(key, || client.get(key)).is_some(), "{key} is lost"));

    run(
        &mut session,
        "TRUNCATE orders; ALTER TABLE orders SET (replicas = 1); ALTER TABLE orders DETACH PARTITION orders_eu",
    );
    assert_eq!(
        ask(&mut session, "SELECT reloptions FROM pg_class WHERE relname = 'orders_eu'"),
        "{leader_region=asia,replicas=1}"
    );
    run(&mut session, "ALTER TABLE orders SET (regions = 'eu')");
    assert_eq!(
        ask(&mut session, "ALTER TABLE orders ATTACH PARTITION orders_eu FOR VALUES IN ('eu')"),
        "22023"
    );
    assert_eq!(met(&cluster, "table trandb.public.orders_us")["nodes"], ids(&[eu]));
    run(
        &mut session,
        "CREATE TABLE samples (at timestamptz NOT NULL) WITH (regions = 'us', replicas = 1);
         CREATE EXTENSION timescaledb; SELECT create_hypertable('samples', 'at');
         CREATE MATERIALIZED VIEW daily WITH (timescaledb.continuous) AS
             SELECT time_bucket('1 day', at), count(*) FROM samples GROUP BY 1 WITH NO DATA",
    );
    assert_eq!(met(&cluster, "table trandb.public.daily")["nodes"], ids(&[us]));
    refused(&cluster, "cluster gather trandb", "different placement policies");
    refused(&cluster, "cluster policy set --regions mars", "no node is in the region mars");
    refused(&cluster, "cluster policy set missing --replicas 1", "missing");
}

#[test]
#[ignore = "ci"]
fn a_plain_owner_sets_policies_and_reads_stale_snapshots() {
    let cluster = start(3);
    create_plain_owner(&cluster);
    let mut bob = sign_in(&cluster.nodes[1], "bob", "shop");
    run(&mut bob, "ALTER DATABASE shop LEADER_REGION 'eu'");
    run(
        &mut bob,
        "CREATE TABLE marks (id int PRIMARY KEY, n int) WITH (replicas = 3); INSERT INTO marks VALUES (1, 0)",
    );
    for (statement, state) in [
        ("ALTER DATABASE trandb LEADER_REGION 'eu'", "42501"),
        ("ALTER DATABASE shop REGIONS 'mars'", "22023"),
        ("ALTER DATABASE shop REGIONS 'eu' REPLICAS 1", "22023"),
        ("ALTER TABLE marks SET (regions = 'eu')", "22023"),
        ("ALTER TABLE marks SET (regions = 'eu,us', replicas = 1, leader_region = 'asia')", "22023"),
        ("ALTER TABLE marks SET (replicas = 2)", "22023"),
        ("ALTER TABLE marks SET (replicas = 0)", "22023"),
        ("ALTER TABLE marks SET (replicas = 'many')", "22023"),
        ("ALTER TABLE marks SET (regions)", "22023"),
        ("CREATE TABLE other (id int) WITH (regions = '')", "22023"),
        ("CREATE TEMP TABLE other (id int) WITH (replicas = 1)", "0A000"),
        ("SET trandb.staleness = '-1s'", "22023"),
    ] {
        assert_eq!(ask(&mut bob, statement), state, "{statement}");
    }
    assert_eq!(ask(&mut bob, "SELECT reloptions FROM pg_class WHERE relname = 'marks'"), "{replicas=3}");

    run(&mut bob, "SET trandb.staleness = '1min'");
    for query in [
        "SELECT n FROM marks WHERE id = 1",
        "SELECT sum(n) FROM marks",
        "BEGIN READ ONLY; SELECT n FROM marks; COMMIT",
        "BEGIN; SET TRANSACTION READ ONLY; SELECT n FROM marks; COMMIT",
    ] {
        wait_stale(&mut bob, query);
    }
    let current = ask(&mut bob, "UPDATE marks SET n = n + 1 RETURNING n");
    assert_eq!(ask(&mut bob, "BEGIN; SELECT n FROM marks; COMMIT"), current);
    assert_eq!(
        ask(&mut bob, "BEGIN READ ONLY; SET LOCAL trandb.staleness = 0; SELECT n FROM marks; COMMIT"),
        current
    );

    assert_eq!(ask(&mut bob, "SET trandb.staleness = 60000; SHOW trandb.staleness"), "1min");

    // A snapshot from before a schema change is not used.
    run(
        &mut bob,
        "TRUNCATE marks; ALTER TABLE marks ADD m int DEFAULT 7; INSERT INTO marks VALUES (1, 0); CREATE INDEX ON marks (m)",
    );
    assert_eq!(ask(&mut bob, "SELECT m FROM marks WHERE m = 7"), "7");

    // Unlike in historical reads, a view is read with its owner's privileges.
    run(&mut bob, "CREATE VIEW shown AS SELECT sum(n) FROM marks; GRANT SELECT ON shown TO PUBLIC");
    run(&mut sign_in(&cluster.nodes[0], "ada", "trandb"), &format!("CREATE USER eve PASSWORD '{PASSWORD}'"));
    let mut eve = sign_in(&cluster.nodes[1], "eve", "shop");
    run(&mut eve, "SET trandb.staleness = '1min'");
    wait_stale(&mut bob, "SELECT * FROM shown");
    assert_eq!(ask(&mut eve, "BEGIN READ ONLY; SELECT count(*) FROM shown; COMMIT"), "1");
    assert_eq!(ask(&mut eve, "SELECT n FROM marks"), "42501");

    // An open transaction keeps its snapshot, and follows later privileges and definitions.
    let (mut reader, query) = (sign_in(&cluster.nodes[1], "bob", "shop"), "SELECT n FROM marks WHERE n >= 0");
    run(&mut eve, "BEGIN READ ONLY; TABLE shown");
    run(&mut reader, "SET trandb.staleness = '1min'; SET enable_seqscan = off");
    run(&mut reader, "BEGIN READ ONLY");
    let first = ask(&mut reader, query);
    run(
        &mut bob,
        "UPDATE marks SET n = n + 1; CREATE INDEX ON marks (n); REVOKE SELECT ON shown FROM PUBLIC",
    );
    assert_eq!(ask(&mut eve, "TABLE shown"), "42501");
    assert_eq!(ask(&mut reader, query), first);
    assert_eq!(ask(&mut bob, "SET lock_timeout = '300ms'; TRUNCATE marks"), "55P03");
    assert_eq!(ask(&mut reader, query), first);
}

#[test]
#[ignore = "ci"]
fn a_region_that_is_cut_off_serves_stale_reads_within_their_staleness() {
    let cluster = start(3);
    cluster.client().put("k", "v").expect("is written");
    let read = |path: &str| {
        let response = cluster.nodes[2].http_once("GET", path, &[], b"");
        (response.status, response.text())
    };
    let others = &cluster.nodes[..2];

    // A partition can be read only after its leader's first round of closed timestamps, and no metric shows that. So a cut that
    // comes too early is repeated.
    eventually("stale reads without the other regions", || {
        others.iter().for_each(Node::sigcont);
        std::thread::sleep(Duration::from_secs(3));
        others.iter().for_each(Node::sigstop);
        eventually("the refusal of a read that must be newer", || match read("/keys/k?staleness=100ms") {
            (200, value) => Err(value),
            _ => Ok(()),
        });

        match (read("/keys/k?staleness=5m"), read("/keys?staleness=5m")) {
            ((200, value), (200, page)) if value == "v" && page.contains("\"k\"") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

#[test]
#[ignore = "ci"]
fn a_lost_region_takes_no_table_times_out_and_can_be_removed() {
    let mut cluster = start(3);
    let mut session = connect(&cluster.nodes[0].ports.postgres);
    run(&mut session, "CREATE TABLE far (id int PRIMARY KEY) WITH (regions = 'asia', replicas = 1)");
    let lost = cluster.nodes[2].view().answered_by;
    cluster.nodes[2].kill9();
    eventually("the report", || match listed(&cluster, "cluster policy list").pop() {
        Some(row) if row["state"].as_str().is_some_and(|state| state.starts_with("unmet")) => Ok(()),
        other => Err(format!("{other:?}")),
    });
    eventually("the refusal", || {
        match ask(&mut session, "BEGIN; CREATE TABLE other (id int) WITH (leader_region = 'asia'); ROLLBACK")
        {
            state if state == "22023" => Ok(()),
            other => Err(other),
        }
    });
    run(&mut session, "ROLLBACK; SET statement_timeout = '1s'");
    assert_eq!(ask(&mut session, "SELECT * FROM far"), "57014");

    run(&mut session, "RESET statement_timeout");
    run(&mut session, "DROP TABLE far");
    let folder = tempfile::tempdir().expect("a folder");
    for command in
        [format!("cluster remove {lost} --yes"), format!("backup create {}", folder.path().display())]
    {
        eventually(&command, || try_cli(&cluster.nodes[0].ports.native, &command));
    }
}

#[test]
#[ignore = "ci"]
fn a_policy_stays_unmet_when_its_node_is_dead() {
    let regions = Ports::free(4).into_iter().zip(["us", "eu", "eu", "eu"]).collect();
    let mut cluster = Cluster::start_in_regions(regions, "127.0.0.1", &[]);
    run(
        &mut connect(&cluster.nodes[0].ports.postgres),
        "CREATE TABLE people (id int PRIMARY KEY) WITH (regions = 'eu')",
    );
    cli(&cluster, "cluster policy list --wait");
    cli(&cluster, "setting set node.dead_after 10s");
    cluster.nodes[3].kill9();
    std::thread::sleep(Duration::from_secs(13));
    eventually("the report", || match listed(&cluster, "cluster policy list").pop() {
        Some(row) if row["state"].as_str().is_some_and(|state| state.starts_with("unmet")) => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

#[test]
#[ignore = "ci"]
fn a_committed_policy_binds_writes_copies_and_statistics() {
    const SECRET: &str = "q7Zk2vXw9Lp4Rt8m";
    const WITH_VALUES: &str =
        "SELECT count(*) FROM pg_stats WHERE most_common_vals IS NOT NULL OR histogram_bounds IS NOT NULL;
         SELECT count(*) FROM pg_stats_ext WHERE most_common_vals IS NOT NULL";
    let mut cluster = start(3);
    let (mut session, notices) = connect_with_notices(&cluster.nodes[0]);
    run(
        &mut session,
        "CREATE TABLE people (kind int, email text) PARTITION BY LIST (kind);
         CREATE TABLE others PARTITION OF people DEFAULT;
         CREATE STATISTICS pairs ON kind, email FROM others;
         INSERT INTO people SELECT g % 3, 'v' || g % 3 FROM generate_series(1, 30) g",
    );
    run(&mut session, "ANALYZE others");
    assert_ne!(ask(&mut session, WITH_VALUES), "0 0");

    run(&mut session, "ALTER TABLE people SET (regions = 'eu', replicas = 1)");
    run(&mut session, &format!("INSERT INTO people VALUES (7, '{SECRET}'), (7, '{SECRET}')"));
    assert_eq!(ask(&mut session, WITH_VALUES), "0 0");
    run(&mut session, "ANALYZE others");
    assert_eq!(ask(&mut session, WITH_VALUES), "0 0");
    assert_eq!(ask(&mut session, "SELECT reltuples::int FROM pg_class WHERE relname = 'others'"), "32");

    for (name, statement) in [
        ("liked", "CREATE TABLE liked (LIKE others INCLUDING ALL); INSERT INTO liked TABLE people"),
        ("child", "CREATE TABLE child () INHERITS (liked)"),
        ("copied", "CREATE TABLE copied AS SELECT * FROM people"),
        ("kept", "CREATE MATERIALIZED VIEW kept AS SELECT (SELECT min(email) FROM copied)"),
    ] {
        run(&mut session, statement);
        let options = format!("SELECT reloptions FROM pg_class WHERE relname = '{name}'");
        assert_eq!(ask(&mut session, &options), "{regions=eu,replicas=1}", "{statement}");
    }
    let stored = Vec::from_iter(cluster.nodes.iter().map(|node| has_on_disk(&node.data_dir(), SECRET)));
    assert_eq!(stored, [true, false, false]);
    assert_eq!(notices.try_recv().ok(), None);

    run(&mut session, "CREATE TABLE far (LIKE others) WITH (regions = 'us', replicas = 1)");
    for (statement, expected) in [
        ("CREATE TEMP TABLE scratch AS TABLE people", "a temporary table stays on the node of its session"),
        ("CREATE TABLE mixed AS TABLE people UNION ALL TABLE far", "they have different regions"),
        ("ALTER TABLE copied SET (regions = 'eu,us')", "\"kept\" does not follow the placement policy"),
    ] {
        run(&mut session, statement);
        let notice = notices.try_recv().expect(statement);
        assert!(notice.starts_with("NOTICE") && notice.contains(expected), "{notice}");
    }

    // A table cannot leave a shared partition while one of its replicas is down.
    run(&mut session, "CREATE TABLE neighbor (id int)");
    cluster.nodes[2].kill9();
    eventually("a schema change without the node", || session.batch_execute("COMMENT ON TABLE mixed IS 'x'"));
    run(&mut session, "SET statement_timeout = '3s'");
    run(&mut session, "ALTER TABLE mixed SET (regions = 'eu', replicas = 1)");
    let warning = notices.try_recv().expect("a warning");
    assert!(warning.starts_with("WARNING: the transaction is committed"), "{warning}");
    let options = "SELECT reloptions FROM pg_class WHERE relname = 'mixed'";
    assert_eq!(ask(&mut session, options), "{regions=eu,replicas=1}");
}

//! Three regions behind a proxy that delays all traffic between nodes.

use super::regions::{REGIONS, wait_stale};
use crate::backups::{cli, listed};
use crate::harness::{Cluster, Ports, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::sync_channel;
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

const ROUND_TRIP: Duration = Duration::from_millis(60);

/// Enough to change the optimizer's costs, for tests that measure no time.
const SHORT_ROUND_TRIP: Duration = Duration::from_millis(10);

/// The loopback address of the proxies, which the nodes advertise.
const PROXY_HOST: &str = "127.0.0.2";

/// Chunks in flight on one connection.
const CHUNKS_MAX: usize = 4096;

fn delay(mut from: TcpStream, mut to: TcpStream, by: Duration) {
    let (sender, receiver) = sync_channel::<(Instant, Vec<u8>)>(CHUNKS_MAX);
    spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer)
            && sender.send((Instant::now() + by, buffer[..length].to_vec())).is_ok()
        {}
    });
    spawn(move || {
        for (due, chunk) in receiver {
            sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&chunk).is_err() {
                break;
            }
        }
        // The other side may have closed it already.
        let _ = to.shutdown(Shutdown::Both);
    });
}

/// Forwards the same port of [`PROXY_HOST`] to an address, until the process ends.
fn proxy(addr: String, one_way: Duration) {
    let listener = TcpListener::bind(addr.replace("127.0.0.1", PROXY_HOST)).expect("the port is free");
    spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(&addr) else { continue };
            for (from, to) in [(&near, &far), (&far, &near)] {
                to.set_nodelay(true).expect("is a socket");
                delay(from.try_clone().expect("is a socket"), to.try_clone().expect("is a socket"), one_way);
            }
        }
    });
}

/// One node in each region.
fn start(round_trip: Duration) -> Cluster {
    let ports = Ports::free(3);
    for node in &ports {
        proxy(node.peer.clone(), round_trip / 2);
        proxy(node.native.clone(), Duration::ZERO);
    }
    Cluster::start_in_regions(ports.into_iter().zip(REGIONS).collect(), PROXY_HOST, &[])
}

/// Prints and returns the median time of a request.
fn median(what: &str, mut request: impl FnMut()) -> Duration {
    let mut time = |_| {
        let began = Instant::now();
        request();
        let took = began.elapsed();
        sleep(Duration::from_millis(40));
        took
    };
    let mut times = Vec::from_iter((0..31).map(&mut time));
    times.sort();
    println!("{what}: median {:.1?}, longest {:.1?}", times[15], times[30]);
    times[15]
}

#[test]
#[ignore = "long/scale-out: measures latencies, and takes two minutes"]
fn writes_take_one_round_trip_stale_reads_none_and_any_region_can_be_lost() {
    let mut cluster = start(ROUND_TRIP);
    let mut near = connect(&cluster.nodes[0].ports.postgres);
    run(
        &mut near,
        "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT g, 0 FROM generate_series(1, 1000) g",
    );
    run(
        &mut near,
        "CREATE TABLE tagged (id int PRIMARY KEY, tag int UNIQUE); INSERT INTO tagged SELECT id, id FROM t; ANALYZE",
    );
    cli(&cluster, "cluster policy set --leader-region eu");

    let put =
        median("put", || assert_eq!(cluster.nodes[0].http("PUT", "/keys/k", &[], b"v").status / 100, 2));
    let update = median("UPDATE", || run(&mut near, "UPDATE t SET n = n + 1 WHERE id = 1"));
    assert!([put, update].iter().all(|time| (ROUND_TRIP..2 * ROUND_TRIP).contains(time)));

    let plan = "EXPLAIN SELECT * FROM tagged WHERE tag = 7";
    assert!(ask(&mut near, plan).contains("tagged_tag_key"));
    let mut far = connect(&cluster.nodes[1].ports.postgres);
    assert!(
        !ask(&mut far, &format!("BEGIN; {plan}; COMMIT")).contains("tagged_tag_key"),
        "a second request costs more than the scan"
    );

    // The partitions fall asleep.
    sleep(Duration::from_secs(8));
    for (node, region) in cluster.nodes.iter().zip(REGIONS) {
        let mut session = connect(&node.ports.postgres);
        run(&mut session, "SET trandb.staleness = '5s'");
        for query in [
            "SELECT n FROM t WHERE id = 1",
            "SELECT sum(n) FROM t",
            "BEGIN READ ONLY; SELECT sum(n) FROM t; COMMIT",
        ] {
            assert!(
                median(&format!("{region}: {query}"), || assert_eq!(ask(&mut session, query), "31"))
                    < ROUND_TRIP / 2
            );
        }
        for path in ["/keys/k?staleness=5s", "/keys?staleness=5s"] {
            assert!(
                median(&format!("{region}: {path}"), || assert_eq!(
                    node.http("GET", path, &[], b"").status,
                    200
                )) < ROUND_TRIP / 2
            );
        }
    }

    for (lost, region) in REGIONS.into_iter().enumerate() {
        run(&mut connect(&cluster.nodes[lost].ports.postgres), "UPDATE t SET n = n + 1 WHERE id = 2");
        cluster.nodes[lost].kill9();
        let (began, mut session) = (Instant::now(), connect(&cluster.nodes[(lost + 1) % 3].ports.postgres));
        eventually("a write", || session.batch_execute("UPDATE t SET n = 1 WHERE id = 3"));
        println!("without {region}: writes resume after {:.1?}", began.elapsed());
        assert_eq!(ask(&mut session, "SELECT n FROM t WHERE id = 2"), (lost + 1).to_string());
        cluster.nodes[lost].restart();
        cluster.nodes[lost].wait_ready();
        cli(&cluster, "cluster policy list --wait");
    }
}

#[test]
#[ignore = "ci"]
fn the_advisor_recommends_indexes_for_statements_from_every_region() {
    let cluster = start(SHORT_ROUND_TRIP);
    let mut sessions = Vec::from_iter(cluster.nodes.iter().map(|node| connect(&node.ports.postgres)));
    for region in REGIONS {
        run(
            &mut sessions[0],
            &format!("CREATE TABLE {region} AS SELECT n, n % 2500 AS kind FROM generate_series(1, 5000) n"),
        );
    }
    run(&mut sessions[0], "ANALYZE");

    let recommended = "SELECT table_name FROM trandb_auto_indexes WHERE state = 'recommended' ORDER BY 1";
    eventually("a recommendation for each region", || {
        for (session, region) in sessions.iter_mut().zip(REGIONS) {
            for kind in 0..8 {
                assert_eq!(ask(session, &format!("SELECT count(*) FROM {region} WHERE kind = {kind}")), "2");
            }
        }
        match ask(&mut sessions[0], recommended) {
            tables if tables == "asia eu us" => Ok(()),
            tables => Err(tables),
        }
    });
}

#[test]
#[ignore = "ci"]
fn stable_functions_read_stale_snapshots_in_every_region() {
    let cluster = start(SHORT_ROUND_TRIP);
    run(
        &mut connect(&cluster.nodes[0].ports.postgres),
        "CREATE TABLE marks (id int PRIMARY KEY, n int); INSERT INTO marks VALUES (1, 0);
         CREATE FUNCTION mark(int) RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT n FROM marks WHERE id = $1); END';
         CREATE FUNCTION latest() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT n FROM marks); END';
         CREATE FUNCTION bump() RETURNS int LANGUAGE sql AS 'UPDATE marks SET n = n + 1 RETURNING n';
         CREATE FUNCTION hidden_bump() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN bump(); END'",
    );
    for node in &cluster.nodes {
        let mut session = connect(&node.ports.postgres);
        run(&mut session, "SET trandb.staleness = '1min'");
        wait_stale(&mut session, "SELECT mark(id) FROM marks");

        let current: u32 = ask(&mut session, "SELECT bump()").parse().expect("a number");
        assert_eq!(ask(&mut session, "SELECT latest()"), current.to_string());
        assert_eq!(ask(&mut session, "SELECT hidden_bump()"), (current + 1).to_string());
    }
}

#[test]
#[ignore = "ci"]
fn a_dead_region_leaves_a_policy_unmet_and_its_table_writable() {
    let mut cluster = start(SHORT_ROUND_TRIP);
    let mut session = connect(&cluster.nodes[0].ports.postgres);
    run(
        &mut session,
        "CREATE TABLE t (id int PRIMARY KEY) WITH (regions = 'eu,us,asia', leader_region = 'eu')",
    );
    cli(&cluster, "setting set node.dead_after 1s");
    cluster.nodes[2].kill9();

    let unmet = || match listed(&cluster, "cluster policy list").pop() {
        Some(row) if row["state"].as_str().is_some_and(|state| state.starts_with("unmet")) => Ok(()),
        other => Err(format!("{other:?}")),
    };
    eventually("a write", || session.batch_execute("INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING"));
    eventually("the report of the outage", unmet);
    sleep(Duration::from_secs(2));
    assert_eq!(unmet(), Ok(()));
    assert_eq!(ask(&mut session, "INSERT INTO t VALUES (2); SELECT count(*) FROM t"), "2");
}

//! Three regions behind a proxy that delays all traffic between nodes.

use super::regions::REGIONS;
use crate::backups::cli;
use crate::harness::{Cluster, Ports, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::sync_channel;
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

const ROUND_TRIP: Duration = Duration::from_millis(60);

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
    let ports = Ports::free(3);
    for node in &ports {
        proxy(node.peer.clone(), ROUND_TRIP / 2);
        proxy(node.native.clone(), Duration::ZERO);
    }
    let mut cluster = Cluster::start_in_regions(ports.into_iter().zip(REGIONS).collect(), PROXY_HOST, &[]);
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

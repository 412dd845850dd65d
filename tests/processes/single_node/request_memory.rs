//! Many concurrent large requests and responses: a node stays within its memory limit, and each client is served or gets `overloaded`.

use crate::harness::{Cluster, Node, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use std::io::{Read, Write};
use std::net::TcpStream;
use trandb_client::{ErrorCode, ScanRequest};

const LIMIT: u64 = 256 << 20;

fn start() -> Cluster {
    Cluster::single(&["--partitions", "4", "--memory-limit", &LIMIT.to_string()])
}

/// Runs a request on many threads. `request` returns whether it was served, and at least one must be.
fn flood(node: &Node, what: &str, clients: usize, request: impl Fn(usize) -> bool + Sync) {
    let request = &request;
    let served = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..clients).map(|nth| scope.spawn(move || request(nth))).collect();
        threads.into_iter().filter_map(|thread| thread.join().expect("gets an answer").then_some(())).count()
    });
    println!("{what}: {served} of {clients} served, at most {} MiB resident", node.peak_bytes() >> 20);
    assert!(served > 0 && node.peak_bytes() <= LIMIT * 115 / 100, "{what}");
}

fn is_served<T>(result: Result<T, trandb_client::Error>) -> bool {
    result.inspect_err(|error| assert_eq!(error.code, ErrorCode::Overloaded, "{error}")).is_ok()
}

#[test]
#[ignore = "long/chaos: moves gigabytes"]
fn large_keys_and_values_wait_for_memory() {
    const CLIENTS: usize = 100;
    let cluster = start();
    let (node, value) = (&cluster.nodes[0], bytes::Bytes::from(vec![b'v'; 4 << 20]));
    let http = |method, path: String, body: &[u8]| {
        let answer = node.http_once(method, &path, &[], body);
        assert!(answer.status == 200 || answer.json()["code"] == "overloaded", "{}", answer.text());
        answer.status == 200
    };
    flood(node, "HTTP puts", CLIENTS, |nth| http("PUT", format!("/keys/k{nth}"), &value));
    flood(node, "native puts", CLIENTS, |nth| is_served(node.client().put(format!("k{nth}"), value.clone())));
    for nth in 0..CLIENTS {
        if node.client().exists(format!("k{nth}")).expect("is read").is_none() {
            eventually("room", || node.client().put(format!("k{nth}"), value.clone()));
        }
    }

    flood(node, "HTTP gets", CLIENTS, |nth| http("GET", format!("/keys/k{nth}"), b""));
    flood(node, "native gets", CLIENTS, |nth| is_served(node.client().get(format!("k{nth}"))));
    let scan = |nth| ScanRequest { start: Some(format!("k{nth}").into()), ..ScanRequest::default() };
    flood(node, "native scans", CLIENTS / 2, |nth| is_served(node.client().scan(scan(nth))));

    // These clients read only the status of their responses, and keep their connections open.
    let stalled = std::sync::Mutex::new(Vec::new());
    flood(node, "unread scans", CLIENTS, |nth| {
        let (mut stream, mut status) = (TcpStream::connect(&node.ports.http).expect("connects"), [0; 12]);
        write!(stream, "GET /keys?start=k{nth} HTTP/1.1\r\nhost: localhost\r\n\r\n").expect("is sent");
        stream.read_exact(&mut status).expect("is answered");
        stalled.lock().expect("no holder panics").push(stream);
        status.ends_with(b"200")
    });
    assert_eq!(node.http("GET", "/keys/absent", &[], b"").status, 404);
}

#[test]
#[ignore = "long/chaos: moves gigabytes"]
fn large_statements_and_copy_messages_wait_for_memory() {
    const CLIENTS: usize = 24;
    let cluster = start();
    let node = &cluster.nodes[0];
    let (text, rows) = ("x".repeat(16 << 20), format!("{}\n", "x".repeat(100_000)).repeat(100));
    let is_served = |result: Result<u64, postgres::Error>| {
        let is_for_memory =
            |error: &postgres::Error| error.code().is_some_and(|state| state.code() == "53200");
        result.inspect_err(|error| assert!(is_for_memory(error), "{error:?}")).is_ok()
    };
    run(&mut connect(&node.ports.postgres), "CREATE TABLE t (v text)");

    flood(node, "parameters", CLIENTS, |_| {
        let mut client = connect(&node.ports.postgres);
        let is_served = is_served(client.execute("SELECT $1::text IS NULL", &[&text]));
        assert_eq!(ask(&mut client, "SELECT 1"), "1");
        is_served
    });
    flood(node, "COPY", CLIENTS / 2, |_| {
        let mut client = connect(&node.ports.postgres);
        let mut writer = client.copy_in("COPY t FROM STDIN").expect("begins");
        writer.write_all(rows.as_bytes()).expect("is sent");
        is_served(writer.finish())
    });
}

#[test]
#[ignore = "ci"]
fn a_message_beyond_the_memory_limit_fails_its_statement_but_copy_data_streams() {
    let cluster = Cluster::single(&["--partitions", "1", "--memory-limit", "200MiB"]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    let text = "x".repeat(60 << 20);
    assert_eq!(ask(&mut client, &format!("SELECT 1 -- {text}")), "53200");
    let error = client.execute("SELECT length($1)", &[&text]).expect_err("it can never fit");
    assert_eq!(error.code().map(|state| state.code()), Some("53200"));
    assert_eq!(ask(&mut client, &format!("SELECT length('{}')", &text[..200_000])), "200000");

    // The driver sends one write as one message.
    run(&mut client, "CREATE TABLE t (v text)");
    let mut writer = client.copy_in("COPY t FROM STDIN").expect("begins");
    writer.write_all(format!("{}é\n", &text[..999]).repeat(500).as_bytes()).expect("is sent");
    assert_eq!(writer.finish().expect("is loaded"), 500);
    assert_eq!(ask(&mut client, "SELECT DISTINCT length(v) FROM t"), "1000");
}

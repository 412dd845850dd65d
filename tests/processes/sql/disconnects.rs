//! SQL clients that disconnect while their statement runs.

use crate::harness::{Cluster, eventually};
use std::io::Write;
use std::net::TcpStream;

/// A message of PostgreSQL's protocol, version 3.
fn message(kind: &[u8], body: &[u8]) -> Vec<u8> {
    let length = (body.len() as u32 + 4).to_be_bytes();
    [kind, &length, body].concat()
}

#[test]
#[ignore = "ci"]
fn a_statement_is_canceled_when_its_client_disconnects() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let node = &cluster.nodes[0];
    let mut client = TcpStream::connect(&node.ports.postgres).expect("the node listens");
    let startup = message(b"", b"\0\x03\0\0user\0ada\0\0");
    let query = message(b"Q", b"SELECT pg_sleep(600)\0");
    client.write_all(&[startup, query].concat()).expect("is taken");
    drop(client);
    eventually("a statement that was cancelled", || {
        let cancelled = node.metric("trandb_sql_statements_total", &["state=\"57014\""]);
        if cancelled == 1.0 { Ok(()) } else { Err(cancelled) }
    });
}

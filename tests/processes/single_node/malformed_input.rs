//! Sends malformed input to every port of a node, which must keep serving.

use crate::harness::{Cluster, Node, eventually, trandb};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

/// Longer than any of the node's timeouts for a silent, unknown client.
const STALL_MAX: Duration = Duration::from_secs(40);

fn connect(addr: &str) -> TcpStream {
    let stream = TcpStream::connect(addr).expect("the node listens");
    stream.set_read_timeout(Some(STALL_MAX)).expect("is supported");
    stream
}

/// Sends bytes, closes the sending side, and waits until the node closes the connection. Returns its response.
fn send(addr: &str, bytes: &[u8]) -> Vec<u8> {
    let mut stream = connect(addr);
    // The node may close the connection before all bytes are sent.
    let _ = stream.write_all(bytes);
    let _ = stream.shutdown(Shutdown::Write);
    let mut reply = Vec::new();
    // A reset also counts as closing.
    let _ = stream.read_to_end(&mut reply);
    reply
}

/// Sends one byte at a time, slowly, until the node closes the connection.
fn dribble(addr: &str, bytes: &[u8]) {
    let mut stream = connect(addr);
    stream.set_read_timeout(Some(Duration::from_millis(500))).expect("is supported");
    let until = std::time::Instant::now() + STALL_MAX;
    let mut bytes = bytes.iter().cycle();
    while std::time::Instant::now() < until {
        if stream.write_all(&[*bytes.next().expect("is endless")]).is_err() {
            return;
        }
        match stream.read(&mut [0; 256]) {
            Ok(0) => return,
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => return,
            Ok(_) | Err(_) => {}
        }
    }
    panic!("{addr} is patient with a slow sender for {STALL_MAX:?}");
}

fn still_serves(node: &Node) {
    assert_eq!(node.http("PUT", "/keys/k", &[], b"v").status, 200);
    let found = node.client().get("k").expect("is read").expect("was written");
    assert_eq!(found.value, &b"v"[..]);
}

#[test]
#[ignore = "ci"]
fn malformed_input_is_rejected_and_logged_without_affecting_other_clients() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let node = &cluster.nodes[0];
    // This connection is opened first, and must survive the whole test.
    let client = node.client();
    client.put("before", "v").expect("is written");

    let native = &node.ports.native;
    let claim = u32::MAX.to_be_bytes();
    let reply = send(native, b"GET / HTTP/1.1\r\n\r\n");
    assert!(
        reply.ends_with(format!("HTTP is at http://{}/\n", node.ports.http).as_bytes()),
        "{}",
        reply.escape_ascii()
    );
    node.wait_logged("the client speaks HTTP");
    let reply = send(native, b"*1\r\n$4\r\nPING\r\n");
    assert!(reply.starts_with(b"-ERR ") && reply.ends_with(b"\r\n"), "{}", reply.escape_ascii());
    send(native, &claim);
    node.wait_logged("too_large: a frame of 4294967295 bytes");
    send(native, &[0, 0, 0, 9, 1, 2, 3]);
    node.wait_logged("the stream ended within a frame");
    send(native, &[0, 0, 0, 4, 0xc1, 0xc1, 0xc1, 0xc1]);
    node.wait_logged("not a hello");

    let peer = &node.ports.peer;
    let reply = send(peer, b"GET / HTTP/1.1\r\n\r\n");
    assert!(reply.starts_with(b"HTTP/1.1 400 ") && reply.ends_with(b"/\n"), "{}", reply.escape_ascii());
    node.wait_logged("not a trandb peer: wrong first bytes");
    send(peer, b"");
    node.wait_logged("closed during the handshake");

    let http = &node.ports.http;
    let reply = send(http, &[0, 1, 2, 3, 4, 5, 6, 7, b'\r', b'\n', b'\r', b'\n']);
    assert!(reply.starts_with(b"HTTP/1.1 400 "), "{}", String::from_utf8_lossy(&reply));
    node.wait_logged("not HTTP");
    // The command-line client connects to the HTTP port.
    let refused = trandb(http, &["get", "k"]);
    assert!(refused.2.contains(&format!("the native protocol is at {native}")), "{refused:?}");
    send(http, b"PUT /keys/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 10\r\n\r\nabc");
    let reply = send(http, b"PUT /keys/k HTTP/1.1\r\nhost: localhost\r\ncontent-length: 4294967296\r\n\r\n");
    assert!(reply.starts_with(b"HTTP/1.1 413 "), "{}", String::from_utf8_lossy(&reply));
    assert_eq!(node.http("GET", "/keys/k", &[], b"").status, 404, "half a value is none");

    still_serves(node);
    assert!(client.get("before").expect("is read").is_some());
}

#[test]
#[ignore = "ci"]
fn slow_senders_are_cut_off() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let node = &cluster.nodes[0];
    std::thread::scope(|scope| {
        scope.spawn(|| dribble(&node.ports.native, &[0]));
        scope.spawn(|| dribble(&node.ports.peer, b"TRAN"));
        scope.spawn(|| dribble(&node.ports.http, b"GET /keys/a"));
        for _ in 0..20 {
            still_serves(node);
        }
    });
    node.wait_logged("the request headers took over 10 s");
    still_serves(node);
}

#[test]
#[ignore = "ci"]
fn connections_over_the_limit_get_an_error() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("node.toml");
    std::fs::write(&config, "[limits]\nconnections = 2\n").expect("is written");
    let cluster = Cluster::single(&["--partitions", "4", "--config", config.to_str().expect("is text")]);
    let node = &cluster.nodes[0];
    for (addr, wanted) in [(&node.ports.native, ""), (&node.ports.http, "HTTP/1.1 429 ")] {
        // The harness's connections count until they are closed, so these two may not be accepted at once.
        let held = eventually("two connections", || {
            let held = [connect(addr), connect(addr)];
            let refused = held.iter().any(|stream| {
                // The native listener waits a second for the Hello before it refuses.
                let wait_ms = if wanted.is_empty() { 1300 } else { 300 };
                stream.set_read_timeout(Some(Duration::from_millis(wait_ms))).expect("is supported");
                (&*stream).read(&mut [0; 1]).is_ok()
            });
            if refused { Err("refused") } else { Ok(held) }
        });
        let reply = String::from_utf8_lossy(&send(addr, b"")).into_owned();
        assert!(
            reply.starts_with(wanted) && reply.contains("connection limit of 2 reached"),
            "{addr}: {reply}"
        );
        drop(held);
    }
    node.wait_logged_times("connection over the limit refused", 2);
    eventually("room again", || {
        match crate::harness::request(&node.ports.http, "PUT", "/keys/k", &[], b"v") {
            Ok(answer) if answer.status == 200 => Ok(()),
            Ok(answer) => Err(answer.text()),
            Err(error) => Err(error.to_string()),
        }
    });
}

//! With more idle connections than the process has file descriptors, the log can still open its files.

use crate::harness::{Node, Ports, eventually};
use std::net::TcpStream;

const OPEN_FILES_MAX: usize = 256;

#[test]
#[ignore = "ci"]
fn idle_connections_leave_descriptors_for_the_log() {
    rlimit::increase_nofile_limit(u64::MAX).expect("the limit can be read");
    let folder = tempfile::tempdir().expect("a folder");
    let wrapper =
        ["sh", "-c", &format!("ulimit -n {OPEN_FILES_MAX} && exec \"$@\""), "sh"].map(str::to_owned);
    let arguments = ["--partitions", "1"].map(str::to_owned);
    let mut node =
        Node::start_by(wrapper.into(), folder.path(), Ports::free(1).remove(0), &arguments, Vec::new());
    node.wait_ready();
    let client = node.client();
    client.put("before", "v").expect("is written");

    // Each port gets fewer connections than its backlog holds.
    let mut idle = Vec::new();
    for port in [&node.ports.postgres, &node.ports.native, &node.ports.http] {
        idle.extend((0..OPEN_FILES_MAX / 2 - 8).map(|_| TcpStream::connect(port).expect("the port is open")));
    }
    node.wait_logged("connection over the limit refused");
    // Writes more data than one segment holds.
    let mut noise = vec![0_u8; 4_000_000];
    rand::fill(&mut noise[..]);
    for key in 0..5 {
        client.put(format!("k{key}"), noise.clone()).expect("is written");
    }
    assert!(client.checkpoint().expect("is answered").complete);
    assert!(!node.log().contains("Too many open files"), "{}", node.log());

    drop(idle);
    eventually("a new connection", || node.try_client()?.get("before"));
}

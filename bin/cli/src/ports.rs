//! Finds free ports for a local cluster, without disturbing a database that is already running.

use super::failure::{Failure, UNAVAILABLE};
use super::processes::{Cluster, PORT_STEP, status};
use std::net::{Ipv4Addr, TcpListener};

/// The distance between candidate port bases, which exceeds the port range of nine nodes.
const BASE_STEP: u16 = 100;

/// The adjacent ports that are checked for each node: native, peer and HTTP.
const PORTS_PER_NODE: u16 = 3;

/// Fails if one of the cluster's ports is in use, and suggests a free `--port-base`.
pub(super) async fn check_free(cluster: &Cluster, command: &str) -> Result<(), Failure> {
    let Some(port) = taken(cluster.port_base, cluster.nodes) else { return Ok(()) };
    let mut who = "another program";
    for at in 0..cluster.nodes {
        if status(&*cluster.dialer, &cluster.addresses(at).http, "/version").await == Some(200) {
            who = "a database that is already running";
        }
    }
    let instead = match free_base(cluster.port_base, cluster.nodes) {
        Some(base) => format!("`trandb {command} --port-base {base}` starts another beside it"),
        None => "no other ports are free".to_owned(),
    };
    Err(Failure::new(UNAVAILABLE, format!("port {port} is in use by {who}: {instead}")))
}

/// Finds a port base at which the ports of `nodes` nodes are free: `from`, or a multiple of [`BASE_STEP`] above it.
pub(super) fn free_base(from: u16, nodes: u16) -> Option<u16> {
    let bases = std::iter::successors(Some(from), |base| base.checked_add(BASE_STEP));
    bases.take_while(|base| *base <= u16::MAX - BASE_STEP).find(|&base| taken(base, nodes).is_none())
}

/// The first port in use among those that `nodes` nodes need.
fn taken(base: u16, nodes: u16) -> Option<u16> {
    let mut ports =
        (0..nodes).flat_map(|at| (0..PORTS_PER_NODE).map(move |offset| base + at * PORT_STEP + offset));
    ports.find(|&port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_err())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_in_use_is_detected_and_skipped() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has free ports");
        let port = listener.local_addr().expect("is bound").port();
        let base = port - PORT_STEP - 2;
        assert!(taken(base, 2).is_some());
        assert_ne!(free_base(base, 2), Some(base));
    }
}

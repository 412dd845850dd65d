//! Whether the ports of a cluster on this machine are free. A database that runs already is left alone.

use super::failure::{Failure, UNAVAILABLE};
use super::processes::{Cluster, PORT_STEP, status};
use std::net::{Ipv4Addr, TcpListener};

/// From one proposal to the next: more than the ports of nine nodes.
const BASE_STEP: u16 = 100;

/// Doors of a node, on adjacent ports.
const PORTS_PER_NODE: u16 = 3;

/// Refuses if somebody listens where the cluster would, and says what to type instead.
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

/// A first port from which on all are free that so many nodes need: `from`, or some hundreds further.
pub(super) fn free_base(from: u16, nodes: u16) -> Option<u16> {
    let bases = std::iter::successors(Some(from), |base| base.checked_add(BASE_STEP));
    bases.take_while(|base| *base <= u16::MAX - BASE_STEP).find(|&base| taken(base, nodes).is_none())
}

/// The first port that somebody listens on, of all that so many nodes would take.
fn taken(base: u16, nodes: u16) -> Option<u16> {
    let mut ports =
        (0..nodes).flat_map(|at| (0..PORTS_PER_NODE).map(move |offset| base + at * PORT_STEP + offset));
    ports.find(|&port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_err())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_taken_port_is_found_and_passed_over() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("loopback has free ports");
        let port = listener.local_addr().expect("is bound").port();
        let base = port - PORT_STEP - 2;
        assert!(taken(base, 2).is_some());
        assert_ne!(free_base(base, 2), Some(base));
    }
}

//! Autocommit statements and batches that run at their leader, from a node that does not lead.

mod failover;
mod session;

use crate::harness::{Cluster, Node, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::states::PASSWORD;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use postgres::Client;

/// Three nodes with one partition, whose leader has reached its final node.
fn start(environment: Vec<(&'static str, String)>) -> Cluster {
    let cluster = Cluster::start_with(3, &["--partitions", "1"], environment);
    cluster.wait_voters(3);
    cluster.wait_spread();
    cluster
}

/// The sum of a metric's samples with these labels. A cluster that has users shows them to its superuser.
fn metric(node: &Node, name: &str, labels: &[&str]) -> f64 {
    let mut samples = node.samples(name);
    if samples.is_empty() {
        let basic = format!("Basic {}", STANDARD.encode(format!("ada:{PASSWORD}")));
        samples = node.samples_with(&[("Authorization", &basic)], name);
    }
    samples
        .iter()
        .filter(|(all, _)| labels.iter().all(|label| all.contains(label)))
        .map(|(_, value)| value)
        .sum()
}

/// The position of the partition's leader among the nodes.
fn leader(cluster: &Cluster) -> usize {
    let leads = |node: &Node| metric(node, "trandb_raft_is_leader", &["partition=\"1\""]) > 0.0;
    eventually("a leader", || cluster.nodes.iter().position(leads).ok_or("none"))
}

fn forwarded(node: &Node, kind: &str) -> f64 {
    metric(node, "trandb_txn_forwarded_total", &[&format!("kind=\"{kind}\""), "outcome=\"answered\""])
}

/// Opens a session on a node that forwards its statements. The database must have the table `probe`.
fn forwarding_session(cluster: &Cluster, connect: impl Fn(&Node) -> Client) -> (&Node, Client) {
    eventually("a session whose statements are forwarded", || {
        let node = &cluster.nodes[(leader(cluster) + 1) % 3];
        let mut client = connect(node);
        let plan = ask(&mut client, "EXPLAIN ANALYZE UPDATE probe SET id = id");
        if plan.contains("Executed On: n") { Ok((node, client)) } else { Err(plan) }
    })
}

/// Repeats a check until the node has forwarded a statement during it. A leader may decline, or move.
#[track_caller]
fn while_forwarded(node: &Node, mut check: impl FnMut()) {
    eventually("a statement is forwarded", || {
        let before = forwarded(node, "statement");
        check();
        if forwarded(node, "statement") > before { Ok(()) } else { Err("it ran on its own node") }
    });
}

fn create_probe(client: &mut Client) {
    run(client, "CREATE TABLE probe (id int PRIMARY KEY)");
}

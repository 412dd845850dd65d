//! States of a cluster that must not change the result of any statement.

use crate::backups::{cli, listed};
use crate::harness::{Cluster, HOOKS, Node, eventually};
use crate::sql::row_locks::run;
use postgres::{Client, NoTls};
use std::time::Duration;

/// A node under memory pressure reads its meter and evicts at least once in this time.
const EVICTION: Duration = Duration::from_millis(220);

pub(crate) const PASSWORD: &str = "a password for tests";

/// A cluster whose nodes evict every key that a checkpoint has written.
pub(crate) fn evicting_cluster(nodes: usize) -> Cluster {
    let environment = vec![(HOOKS, "1".to_owned()), ("TRANDB_DEBUG_ALLOCATED", (358 << 20).to_string())];
    Cluster::start_with(nodes, &["--partitions", "2", "--memory-limit", "512MiB"], environment)
}

/// Moves the rows of an [`evicting_cluster`] out of memory.
pub(crate) fn evict(cluster: &Cluster) {
    for node in &cluster.nodes {
        assert_eq!(node.http("POST", "/admin/checkpoint", &[], b"").status, 200);
    }
    std::thread::sleep(EVICTION);
}

/// How many reads have not found their keys in memory.
pub(crate) fn reads_from_disk(cluster: &Cluster) -> f64 {
    cluster.nodes.iter().map(|node| node.metric("trandb_tier_misses_total", &["tier=\"hot\""])).sum()
}

/// Splits the newest of the partitions that tables share.
pub(crate) fn split(cluster: &Cluster) {
    let partitions = listed(cluster, "cluster partitions");
    let shared = partitions.iter().filter(|partition| partition["keyspace"].is_null());
    let newest = shared.filter_map(|partition| partition["id"].as_u64()).max();
    cli(cluster, &format!("cluster split p{}", newest.expect("there are partitions")));
}

/// Kills and restarts all nodes.
pub(crate) fn restart(cluster: &mut Cluster) {
    cluster.nodes.iter_mut().for_each(Node::kill9);
    cluster.nodes.iter_mut().for_each(|node| node.restart_with(&[]));
    cluster.nodes.iter_mut().for_each(Node::wait_ready);
}

/// Leaves a dropped keyspace directly after the newest table or index.
pub(crate) fn drop_neighbor(client: &mut Client) {
    run(client, "CREATE SCHEMA neighbor; CREATE TABLE neighbor.dropped AS SELECT 1 AS id");
    run(client, "DROP SCHEMA neighbor CASCADE");
}

/// Opens a session, with the password of [`create_plain_owner`].
pub(crate) fn sign_in(node: &Node, user: &str, database: &str) -> Client {
    let (host, port) = node.ports.postgres.rsplit_once(':').expect("an address has a port");
    let text = format!("host={host} port={port} user={user} password='{PASSWORD}' dbname={database}");
    eventually("a session", || Client::connect(&text, NoTls))
}

/// Creates the superuser `ada`, and the database `shop` of the user `bob`, who has no other rights.
pub(crate) fn create_plain_owner(cluster: &Cluster) {
    let node = &cluster.nodes[0];
    run(&mut sign_in(node, "ada", "trandb"), &format!("CREATE USER ada SUPERUSER PASSWORD '{PASSWORD}'"));
    let mut ada = sign_in(node, "ada", "trandb");
    run(&mut ada, &format!("CREATE USER bob PASSWORD '{PASSWORD}'"));
    run(&mut ada, "CREATE DATABASE shop OWNER bob");
}

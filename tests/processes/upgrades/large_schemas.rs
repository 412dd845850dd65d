//! A cluster of the previous release with many tables is upgraded, and then grows.

use super::rolling_upgrade::{point, programs, stop_in_order, through};
use crate::harness::{Cluster, Ports, eventually, trandb};
use crate::sql::large_schemas::{check_tables, create_tables, table_count};

#[test]
#[ignore = "long/upgrade: needs the previous release's program, and takes minutes"]
fn three_thousand_tables_are_upgraded() {
    let ([previous, current], folder) = (programs(), tempfile::tempdir().expect("a folder"));
    let links = ["0", "1", "2"].map(|name| folder.path().join(name));
    links.iter().for_each(|link| point(link, &previous));
    let ports = Ports::free(3).into_iter().map(|ports| Ports { grpc: String::new(), ..ports });
    let mut cluster = Cluster::start_on(
        ports.zip(links.iter().map(|link| through(link))).collect(),
        &["--partitions", "4"],
    );
    let mut count = table_count(3000);
    create_tables(&cluster.nodes[0], 0..count);

    // Each release must follow the other's schema changes.
    for (at, link) in links.iter().enumerate() {
        stop_in_order(&mut cluster.nodes[at]);
        point(link, &current);
        cluster.nodes[at].restart();
        for writer in [0, 2] {
            create_tables(&cluster.nodes[writer], count..count + 1);
            count += 1;
            check_tables(&cluster.nodes[2 - writer], count);
        }
    }
    eventually("finalizing", || {
        match trandb(&cluster.addrs(), &["cluster", "upgrade", "finalize", "--yes"]) {
            (0, ..) => Ok(()),
            (.., said) => Err(said),
        }
    });

    let grown = count + count / 5;
    create_tables(&cluster.nodes[1], count..grown);
    cluster.nodes.iter().for_each(|node| check_tables(node, grown));
}

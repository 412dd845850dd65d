//! A series ends with its subject. `cluster/removal.rs` checks those of a member.

use crate::backups::cli;
use crate::harness::{Cluster, Node, eventually};
use crate::sql::row_locks::run;
use crate::sql::statements::connect;

#[track_caller]
fn wait_series(node: &Node, text: &str, count: usize) {
    eventually(&format!("{count} series with {text}"), || {
        let found = node.http("GET", "/metrics", &[], b"").text().matches(text).count();
        if found == count { Ok(()) } else { Err(found) }
    });
}

#[test]
#[ignore = "ci"]
fn tables_do_not_displace_keyspaces_and_dropped_ones_leave_no_series() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let node = &cluster.nodes[0];
    let mut sql = connect(&node.ports.postgres);
    let tables: Vec<String> = (0..1001).map(|number| format!("t{number}")).collect();
    let create =
        |table: &String| format!("CREATE TABLE {table} (a int PRIMARY KEY); INSERT INTO {table} VALUES (1)");
    for chunk in tables.chunks(250) {
        run(&mut sql, &chunk.iter().map(create).collect::<Vec<_>>().join(";"));
    }
    wait_series(node, "trandb_keyspace_keys{keyspace=\"sql-", 1000);

    assert!(node.http("PUT", "/admin/keyspaces/orders", &[], b"").status < 300);
    let mut client = cluster.client();
    client.set_keyspace("orders");
    let txn = client.begin().expect("begins");
    txn.get("a").expect("is read");
    client.put("a", "1").expect("is written");
    txn.put("a", "2").and_then(|()| txn.commit()).expect_err("conflicts");
    wait_series(node, "keyspace=\"orders\"", 3);

    assert!(node.http("DELETE", "/admin/keyspaces/orders", &[], b"").status < 300);
    run(&mut sql, &format!("DROP TABLE {}", tables.join(", ")));
    wait_series(node, "keyspace=\"orders\"", 0);
    eventually("the end of the tables' series", || match node.samples("trandb_keyspace_keys").len() {
        ..10 => Ok(()),
        count => Err(count),
    });
}

#[test]
#[ignore = "ci"]
fn a_deleted_replica_leaves_no_series() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let node = &cluster.nodes[0];
    cli(&cluster, "keyspace create brief --placement range");
    wait_series(node, "trandb_partition_keys{partition=\"2\"}", 1);
    cli(&cluster, "keyspace drop brief -y");
    wait_series(node, "partition=\"2\"", 0);
    wait_series(node, "trandb_partition_keys{", 1);
}

//! Commands and routes that change some settings keep the others.

use crate::backups::{cli, listed, refused};
use crate::harness::{Cluster, Ports, eventually};
use serde_json::{Value, json};

fn row(cluster: &Cluster, command: &str, (column, value): (&str, &str), columns: &[&str]) -> Value {
    let rows = listed(cluster, command);
    let row = rows.iter().find(|row| row[column] == value);
    row.map_or(Value::Null, |row| columns.iter().map(|column| row[*column].clone()).collect())
}

#[test]
#[ignore = "ci"]
fn a_keyspace_keeps_the_settings_that_are_not_named() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let columns = ["ttl_ms", "keys_max", "bytes_max", "requests_per_second"];
    let settings = || row(&cluster, "keyspace list", ("name", "shop"), &columns);
    let patch =
        |body: &str| cluster.nodes[0].http("PATCH", "/admin/keyspaces/shop", &[], body.as_bytes()).status;
    cli(&cluster, "keyspace create shop --ttl 1s --keys-limit 5");

    refused(&cluster, "keyspace alter shop", "name a setting");
    assert_eq!([patch("{}"), patch(r#"{"bytes_max": 900, "audit": false}"#)], [200, 200]);
    assert_eq!([patch(r#"{"ttl": null}"#), patch(r#"{"ttl": 1}"#), patch(r#"{"ttl_ms": "1s"}"#)], [400; 3]);
    assert_eq!(settings(), json!([1000, 5, 900, null]));
    assert_eq!(patch(r#"{"keys_max": null}"#), 200);
    cli(&cluster, "keyspace alter shop --reset ttl");
    assert_eq!(settings(), json!([null, null, 900, null]));

    for value in 1000..1010 {
        std::thread::scope(|scope| {
            for column in columns {
                scope.spawn(move || assert_eq!(patch(&json!({ column: value }).to_string()), 200));
            }
        });
        assert_eq!(settings(), json!([value, value, value, value]), "a concurrent change is lost");
    }
}

#[test]
#[ignore = "ci"]
fn a_policy_keeps_the_options_that_are_not_named() {
    let cluster = Cluster::start_in_regions(vec![(Ports::free(1).remove(0), "eu")], "127.0.0.1", &[]);
    let columns = ["regions", "replicas", "leader_region"];
    let policy = |target| row(&cluster, "cluster policy list", ("target", target), &columns);
    cli(&cluster, "cluster policy set --regions eu --replicas 1");
    cli(&cluster, "cluster policy set --leader-region eu");
    refused(&cluster, "cluster policy set", "--reset");
    assert_eq!(policy("cluster"), json!([["eu"], 1, "eu"]));

    // The keyspace does not adopt the options that it inherits.
    cli(&cluster, "cluster policy set default --replicas 1");
    cli(&cluster, "cluster policy set --reset regions,leader-region");
    assert_eq!(
        [policy("cluster"), policy("keyspace default")],
        [json!([null, 1, null]), json!([null, 1, null])]
    );
    cli(&cluster, "cluster policy set default --reset replicas");
    assert_eq!(policy("keyspace default"), Value::Null);
}

#[test]
#[ignore = "ci"]
fn the_list_of_nodes_has_every_client_address() {
    let cluster = Cluster::start(3, &["--partitions", "1"]);
    for Ports { native, grpc, postgres, .. } in cluster.nodes.iter().map(|node| &node.ports) {
        eventually("the addresses", || {
            let found = row(&cluster, "cluster nodes", ("native", native.as_str()), &["grpc", "postgres"]);
            if found == json!([grpc, postgres]) { Ok(()) } else { Err(found) }
        });
    }
}

//! Keyspaces that place prefixes on node groups, compress their values, or have their own history retention.

use crate::harness::{Cluster, Ports, eventually, trandb};
use trandb_client::blocking::Client;
use trandb_client::{Batch, NodeId, PartitionView, ScanRequest};

/// One node in the east, two in the west.
fn cluster() -> Cluster {
    let host = |(ports, group): (Ports, &str)| {
        // `env` execs the program, as a wrapper must.
        (ports, vec!["env".to_owned(), format!("TRANDB_NODE__GROUP={group}")])
    };
    let hosts = Ports::free(3).into_iter().zip(["east", "west", "west"]).map(host).collect();
    Cluster::start_on(hosts, &["--partitions", "2"])
}

fn create(cluster: &Cluster, arguments: &str) {
    let arguments: Vec<&str> = ["keyspace"].into_iter().chain(arguments.split(' ')).collect();
    let (code, _, error) = trandb(&cluster.nodes[0].ports.native, &arguments);
    assert_eq!((code, error.as_str()), (0, ""), "{arguments:?}");
}

/// Waits until the partition that starts at a key has its voters and replicas only on these nodes.
fn wait_on(cluster: &Cluster, first_key: &str, nodes: &[NodeId]) {
    eventually("a partition where it belongs", || {
        let view = cluster.nodes[0].view();
        let begins = |partition: &&PartitionView| {
            partition.first_key.as_ref().is_some_and(|first| first == first_key.as_bytes())
        };
        let partition = view.partitions.iter().find(begins).expect("it is there");
        let is_there = |ids: &[NodeId]| ids.iter().all(|id| nodes.contains(id));
        let has_moved = !partition.voters.is_empty() && is_there(&partition.voters);
        if has_moved && is_there(&partition.replicas) { Ok(()) } else { Err(format!("{partition:?}")) }
    });
}

fn user(cluster: &Cluster, node: usize, keyspace: &str) -> Client {
    let mut client = cluster.nodes[node].client();
    client.set_keyspace(keyspace);
    client
}

#[test]
#[ignore = "ci"]
fn prefixes_are_placed_on_their_node_group_and_move_when_it_changes() {
    let cluster = cluster();
    // Nodes report their group shortly after they become ready.
    let [east, west] = eventually("groups", || {
        let nodes = cluster.nodes[0].view().nodes;
        let groups = ["east", "west"].map(|group| {
            nodes.iter().filter(|node| node.group == group).map(|node| node.id).collect::<Vec<_>>()
        });
        if [groups[0].len(), groups[1].len()] == [1, 2] { Ok(groups) } else { Err(format!("{groups:?}")) }
    });
    create(&cluster, "create users --placement directory --place e/=east --place w/=west --compression lz4");
    wait_on(&cluster, "e/", &east);
    wait_on(&cluster, "w/", &west);
    let keys = ["a", "e/ada", "f", "w/bob", "x"];
    let value = |key: &str| format!("{key} ").repeat(1000);
    for (at, key) in keys.into_iter().enumerate() {
        user(&cluster, at % 3, "users").put(key, value(key)).expect("is written");
    }
    let check = |node| {
        let client = user(&cluster, node, "users");
        for key in keys {
            assert_eq!(client.get(key).expect("is read").expect("is there").value, value(key));
        }
        let page = client.scan(ScanRequest::default()).expect("is read");
        assert!(page.entries.iter().map(|entry| &entry.key[..]).eq(keys.map(str::as_bytes)));
        assert!(page.entries.iter().zip(keys).all(|(entry, key)| entry.value == value(key)));
    };
    (0..3).for_each(check);

    // Moves the prefix away and back: a node that gets the replica again has no data, and must not initialize an empty partition.
    for (group, nodes) in [("west", &west), ("east", &east)] {
        create(&cluster, &format!("alter users --place e/={group} --place w/=west"));
        wait_on(&cluster, "e/", nodes);
        (0..3).for_each(check);
    }
}

#[test]
#[ignore = "ci"]
fn compressed_values_use_less_space_and_support_atomic_updates() {
    let cluster = Cluster::single(&[]);
    create(&cluster, "create small --compression lz4");
    create(&cluster, "create large");
    let value = "{\"name\": \"Ada\", \"born\": 1815}".repeat(100);
    for keyspace in ["small", "large"] {
        let client = user(&cluster, 0, keyspace);
        for at in 0..100 {
            client.put(format!("{at}"), value.clone()).expect("is written");
        }
    }
    let bytes =
        |keyspace| cluster.nodes[0].metric("trandb_keyspace_bytes", &[&format!("keyspace=\"{keyspace}\"")]);
    eventually("metrics", || {
        let [small, large] = ["small", "large"].map(bytes);
        let is_so = small > 0.0 && large >= (100 * value.len()) as f64 && small * 10.0 < large;
        if is_so { Ok(()) } else { Err(format!("{small} and {large} bytes")) }
    });
    let client = user(&cluster, 0, "small");
    client.append("7", "more").expect("is changed");
    assert_eq!(client.get("7").expect("is read").expect("is there").value, value.clone() + "more");
    client.batch(Batch::new().put("a", value.clone()).put("b", "short")).expect("is committed");
    let txn = client.begin().expect("begins");
    assert_eq!(txn.get("a").expect("is read").expect("is there").value, value);
    assert_eq!(txn.get("b").expect("is read").expect("is there").value, "short");
    txn.commit().expect("it only reads");
}

#[test]
#[ignore = "ci"]
fn a_keyspace_has_its_own_history_retention() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    create(&cluster, "create short --history 1s");
    let first = ["short", "default"].map(|name| {
        let client = user(&cluster, 0, name);
        client.put("key", "first").expect("is written").version
    });
    let get = |name: &str, at| {
        let keyspace = format!("/keys/key?at={at}&keyspace={name}");
        cluster.nodes[0].http("GET", &keyspace, &[], b"")
    };
    eventually("a past that is gone", || {
        for name in ["short", "default"] {
            user(&cluster, 0, name).put("key", "later").expect("is written");
        }
        let answer = get("short", first[0]);
        if answer.status == 200 { Err("it is still there".to_owned()) } else { Ok(()) }
    });
    assert!(get("short", first[0]).text().contains("no longer retained"));
    let answer = get("default", first[1]);
    assert_eq!((answer.status, &answer.body[..]), (200, &b"first"[..]));
}

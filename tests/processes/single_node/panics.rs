//! The supervisor rebuilds a panicked actor from disk, and stops the node if the actor keeps panicking.

use crate::harness::Cluster;

/// The supervisor's log message.
const RESTARTED: &str = "an actor failed and is being restarted";

#[test]
fn a_partition_that_panics_is_rebuilt_and_one_that_keeps_panicking_ends_the_node() {
    let mut cluster = Cluster::start_with_hooks(1, &["--partitions", "1"]);
    let node = &mut cluster.nodes[0];
    let client = node.client();
    for deaths in 1..=4 {
        let key = format!("k{deaths}");
        client.put(&key, key.clone()).expect("is written");
        assert_eq!(node.http("POST", "/admin/debug/panic", &[], b"").status, 204);
        // The panic causes at most a transparent retry, by the node or by the client.
        for at in 1..=deaths {
            let key = format!("k{at}");
            let found = client.get(&key).expect("is read").expect("was written");
            assert_eq!(found.value, key);
        }
        client.put(&key, key.clone()).expect("is written");
        node.wait_logged_times(RESTARTED, deaths);
    }
    node.wait_logged("asked to, by a test");

    assert_eq!(node.http("POST", "/admin/debug/panic", &[], b"").status, 204);
    assert_eq!(node.wait_exit(), Some(1));
    node.wait_logged("fatal error");
    node.wait_logged("p1/partition died 5 times within 60 s");

    node.restart();
    let client = node.client();
    for at in 1..=4 {
        assert!(client.get(format!("k{at}")).expect("is read").is_some(), "k{at}");
    }
}

//! A listener receives every notification of its channels, or is disconnected.

use super::raw::{Raw, Server, query};
use crate::harness::{Cluster, Node};

fn connect(node: &Node) -> Raw {
    Raw::connect(&Server::plain(&node.ports.postgres), &[])
}

fn listen(node: &Node) -> Raw {
    let mut listener = connect(node);
    listener.query("LISTEN news", "C LISTEN, Z I");
    listener
}

fn notify(sender: &mut Raw, channel: &str, count: usize, width: usize) {
    sender.query(
        format!(
            "SELECT count(pg_notify('{channel}', repeat(' ', {width}) || n)) FROM generate_series(1, {count}) n"
        ),
        &format!("D {count}, C SELECT 1, Z I"),
    );
}

/// Expects the notifications of [`notify`], in order.
fn receive(listener: &mut Raw, count: usize) {
    for number in 1..=count {
        let (kind, body) = listener.receive();
        assert!(kind == b'A' && body.ends_with(format!(" {number}\0").as_bytes()), "{}", body.escape_ascii());
    }
}

#[test]
#[ignore = "ci"]
fn listeners_on_all_nodes_receive_bursts_that_they_read_late() {
    let cluster = Cluster::start(2, &["--partitions", "2"]);
    let mut listeners = [0, 1].map(|node| listen(&cluster.nodes[node]));
    let mut sender = connect(&cluster.nodes[0]);
    listeners[1].query("BEGIN", "C BEGIN, Z T");
    for channel in ["news", "other", "news"] {
        notify(&mut sender, channel, 9000, 10);
    }

    listeners[1].send(&query("COMMIT"));
    assert_eq!(listeners[1].receive().0, b'C');
    for listener in &mut listeners {
        (0..2).for_each(|_| receive(listener, 9000));
    }
    assert_eq!(listeners[1].replies(), "Z I");
}

#[test]
#[ignore = "ci"]
fn a_listener_that_fills_the_queue_is_disconnected_after_its_transaction() {
    let folder = tempfile::tempdir().expect("a folder");
    let (node, _) = Server::start(folder.path(), false, &["--memory-limit", "256MiB"]);
    let (mut stalled, mut attentive, mut sender) = (listen(&node), listen(&node), connect(&node));
    stalled.query("BEGIN", "C BEGIN, Z T");
    for _ in 0..10 {
        notify(&mut sender, "news", 500, 7000);
        receive(&mut attentive, 500);
    }

    stalled.query("COMMIT", "C COMMIT, Z I");
    assert!(stalled.expect_fatal("57P01").contains("queue was full"));
    attentive.query("SELECT pg_notification_queue_usage()", "D 0, C SELECT 1, Z I");
}

#[test]
#[ignore = "ci"]
fn listeners_are_disconnected_when_their_node_may_have_missed_notifications() {
    let cluster = Cluster::start(3, &[]);
    let (mut paused, mut sender) = (listen(&cluster.nodes[2]), connect(&cluster.nodes[1]));
    let mut bystander = listen(&cluster.nodes[0]);
    cluster.nodes[2].sigstop();
    // The paused node might have committed a transaction without sending its notifications.
    assert!(bystander.expect_fatal("57P01").contains("notifications may have been lost"));

    let mut bystander = listen(&cluster.nodes[0]);
    notify(&mut sender, "news", 1, 10);
    receive(&mut bystander, 1);
    cluster.nodes[2].sigcont();
    paused.expect_fatal("57P01");
    bystander.expect_fatal("57P01");

    sender.query("SELECT 1", "D 1, C SELECT 1, Z I");
}

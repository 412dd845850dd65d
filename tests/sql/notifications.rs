//! Notifications that may be lost are reported.

use crate::harness::{Cluster, Node, eventually};
use crate::sql::row_locks::run;
use postgres::{Client, Config, NoTls};
use std::sync::mpsc::{Receiver, channel};

/// A session, and the messages of its notices.
fn connect(node: &Node) -> (Client, Receiver<String>) {
    let (host, port) = node.ports.postgres.rsplit_once(':').expect("an address has a port");
    let mut config: Config = format!("host={host} port={port} user=trandb").parse().expect("it is valid");
    let (sender, notices) = channel();
    config.notice_callback(move |notice| drop(sender.send(notice.message().to_owned())));
    (config.connect(NoTls).expect("it connects"), notices)
}

#[test]
#[ignore = "ci"]
fn listeners_are_warned_when_a_link_goes_down_and_comes_up() {
    let mut cluster = Cluster::start(3, &[]);
    let (mut listener, notices) = connect(&cluster.nodes[0]);
    let (mut sender, sender_notices) = connect(&cluster.nodes[1]);
    run(&mut listener, "LISTEN news");
    let mut wait_for_warning = || {
        eventually("a warning", || {
            run(&mut listener, "");
            let mut messages = notices.try_iter();
            messages
                .find(|message| message.starts_with("notifications may have been lost"))
                .ok_or(String::new())
        })
    };

    cluster.nodes[2].kill9();
    wait_for_warning();
    eventually("a notification without a warning for its sender", || {
        sender.batch_execute("NOTIFY news").map_err(|error| error.to_string())?;
        sender_notices.try_iter().last().map_or(Ok(()), Err)
    });

    cluster.nodes[2].restart();
    wait_for_warning();
}

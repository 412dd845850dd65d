//! The reader that the change feeds of a node share.

use super::feeds::{events, now};
use crate::backups::{cli, file, single_node};
use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::run;
use crate::sql::statements::connect;
use serde_json::Value;
use std::time::Duration;

/// The next event that is not a progress mark, with its type.
fn next_event(feed: &mut impl Iterator<Item = (String, Value, String)>) -> (String, Value) {
    let (kind, data, _) = feed.find(|(kind, ..)| kind != "progress").expect("an event");
    (kind, data)
}

#[test]
#[ignore = "ci"]
fn idle_feeds_scan_nothing_and_a_write_wakes_only_its_own() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let (client, node) = (cluster.client(), &cluster.nodes[1]);
    let mut sql = connect(&node.ports.postgres);
    run(&mut sql, "CREATE TABLE t (id int PRIMARY KEY)");
    let count = |name: &str| node.metric(&format!("trandb_feed_{name}_total"), &[]);
    let queries = (0..20).map(|nth| format!("prefix=tenant{nth}/")).chain(["table=t".to_owned()]);
    let mut feeds: Vec<_> = queries.map(|query| events(&node.ports.http, &query, "")).collect();

    // A change of leader makes feeds scan, so the test looks for a period without one.
    eventually("two progress events of every feed and a write, without a scan", || {
        let before = (count("scans"), count("wakeups"));
        client.put("tenant3/a", "watched").expect("is written");
        client.put("tenant3x", "between two prefixes").expect("is written");
        assert_eq!(next_event(&mut feeds[3]).1["changes"][0]["key"], "tenant3/a");
        for _ in 0..2 {
            let mark = now(&client).0;
            for feed in &mut feeds {
                let mut cursors = feed.map(|(kind, _, id)| {
                    assert_eq!(kind, "progress");
                    id.parse::<u64>().expect("is a cursor")
                });
                assert!(cursors.any(|cursor| cursor > mark));
            }
        }
        let (scans, wakeups) = (count("scans") - before.0, count("wakeups") - before.1);
        if scans == 0.0 && wakeups <= 1.0 {
            Ok(())
        } else {
            Err(format!("{scans} scans, {wakeups} wake-ups"))
        }
    });
    run(&mut sql, "INSERT INTO t VALUES (7)");
    assert_eq!(next_event(&mut feeds[20]).1["changes"][0]["key"]["id"], 7);

    drop(feeds);
    eventually("the reader to stop", || {
        let before = count("rounds");
        std::thread::sleep(Duration::from_millis(1200));
        if count("rounds") == before { Ok(()) } else { Err("it polls") }
    });
}

#[test]
#[ignore = "ci"]
fn a_revoke_ends_the_idle_feed_of_a_table() {
    let cluster = single_node();
    let node = &cluster.nodes[0];
    let mut sql = connect(&node.ports.postgres);
    run(&mut sql, "CREATE TABLE t (id int PRIMARY KEY); GRANT SELECT ON t TO PUBLIC");
    let password = file(&node.data_dir().with_file_name(""), "password", "secret");
    cli(&cluster, &format!("user create ada --roles admin --new-password-file {password}"));
    let admin = format!("--user ada --password-file {password}");
    cli(&cluster, &format!("{admin} user create bob --new-password-file {password}"));

    // The credentials are bob:secret.
    let mut feed = events(&node.ports.http, "table=t", "Authorization: Basic Ym9iOnNlY3JldA==\r\n");
    assert!(feed.by_ref().take(3).all(|(kind, ..)| kind == "progress"));
    let script = "REVOKE SELECT ON t FROM PUBLIC; INSERT INTO t VALUES (1);";
    cli(
        &cluster,
        &format!(
            "{admin} sql --pg {} --file {}",
            node.ports.postgres,
            file(&node.data_dir().with_file_name(""), "revoke.sql", script)
        ),
    );
    let (kind, data) = next_event(&mut feed);
    assert_eq!((kind.as_str(), data["code"].as_str()), ("error", Some("denied")));
}

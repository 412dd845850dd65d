//! Reference tables: every node reads its own copy, and no read is stale.

use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use crate::sql::states::{create_plain_owner, sign_in};
use postgres::Client;

/// The table has several pages of a load, an index and a large value.
const SCHEMA: &str = "CREATE TABLE goods (id int PRIMARY KEY, code text UNIQUE, price int, manual text) WITH (placement = 'reference');
    CREATE TABLE sales (shop int, id int, good int REFERENCES goods, PRIMARY KEY (shop, id));
    INSERT INTO goods SELECT n, 'code' || n, 1, CASE n WHEN 7 THEN repeat('page ', 9000) END FROM generate_series(1, 5000) n;
    INSERT INTO sales SELECT n % 10, n, n FROM generate_series(1, 100) n";

const TOTAL: &str = "SELECT sum(price) FROM goods";

/// Waits until the node answers these queries by itself.
fn wait_local(client: &mut Client) {
    let by_code = "SELECT price FROM goods WHERE code IN ('code1', 'code2', 'code3', 'code4', 'code5')";
    for query in
        [TOTAL, by_code, "SELECT price FROM goods WHERE id = 1", "SELECT price FROM goods WHERE id = 2"]
    {
        eventually("a local read", || {
            let plan = ask(client, &format!("EXPLAIN ANALYZE {query}"));
            if plan.contains("Round Trips: 0") && !plan.contains("Executed On") { Ok(()) } else { Err(plan) }
        });
    }
}

fn reads_are_local_and_current(flags: &[&str]) {
    let cluster = Cluster::start(3, flags);
    create_plain_owner(&cluster);
    let mut clients = Vec::from_iter(cluster.nodes.iter().map(|node| sign_in(node, "bob", "shop")));
    run(&mut clients[0], SCHEMA);

    for (round, (write, total)) in [
        ("UPDATE goods SET price = 2 WHERE id = 1", "5001"),
        ("INSERT INTO goods VALUES (0, 'new', 10)", "5011"),
        ("BEGIN; DELETE FROM goods WHERE id > 4000; COMMIT", "4011"),
    ]
    .into_iter()
    .enumerate()
    {
        clients.iter_mut().for_each(wait_local);
        let before = ask(&mut clients[1], &format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {TOTAL}"));
        run(&mut clients[round % 2 * 2], write);
        assert_eq!([0, 2].map(|node| ask(&mut clients[node], TOTAL)), [total, total]);

        // The old snapshot must not get the next copy.
        wait_local(&mut sign_in(&cluster.nodes[1], "bob", "shop"));
        assert_eq!(ask(&mut clients[1], &format!("{TOTAL}; COMMIT")), before);
        assert_eq!(ask(&mut clients[1], TOTAL), total);
    }

    let client = &mut clients[1];
    assert_eq!(ask(client, "SELECT length(manual) FROM goods WHERE id = 7"), "45000");
    assert_eq!(ask(client, "SELECT id FROM goods WHERE code > 'code997' ORDER BY code DESC"), "0 999 998");
    assert_eq!(
        ask(client, "SELECT sum(price) FROM sales JOIN goods ON goods.id = good WHERE shop = 1"),
        "11"
    );
    assert_eq!(
        ask(client, &format!("BEGIN; UPDATE goods SET price = 0 WHERE id = 0; {TOTAL}; ROLLBACK")),
        "4001"
    );
    assert_eq!(ask(client, "INSERT INTO sales VALUES (1, 0, 4500)"), "23503");
    assert_eq!(
        ask(client, &format!("TRUNCATE goods CASCADE; INSERT INTO goods VALUES (1, '', 3); {TOTAL}")),
        "3"
    );
}

#[test]
#[ignore = "ci"]
fn reads_are_local_and_current_in_a_colocated_database() {
    reads_are_local_and_current(&[]);
}

#[test]
#[ignore = "ci"]
fn reads_are_local_and_current_in_a_spread_database() {
    reads_are_local_and_current(&["--partitions", "6"]);
}

#[test]
#[ignore = "ci"]
fn a_frozen_node_does_not_wake_up_with_its_old_copy() {
    let cluster = Cluster::start(3, &["--partitions", "6"]);
    let [mut writer, mut reader] = [0, 2].map(|node| connect(&cluster.nodes[node].ports.postgres));
    run(&mut writer, &SCHEMA.replace(" WITH (placement = 'reference')", ""));
    run(&mut writer, "ALTER TABLE goods SET (placement = 'reference')");
    wait_local(&mut reader);

    cluster.nodes[2].sigstop();
    eventually("a write", || writer.batch_execute("UPDATE goods SET price = 2 WHERE id = 1"));
    cluster.nodes[2].sigcont();
    assert_eq!(ask(&mut reader, "SELECT price FROM goods WHERE id = 1"), "2");

    wait_local(&mut reader);
    run(&mut writer, "ALTER TABLE goods RESET (placement)");
    run(&mut writer, "UPDATE goods SET price = 3 WHERE id = 1");
    assert_eq!(ask(&mut reader, TOTAL), "5002");
    eventually("the release of the copy", || {
        match cluster.nodes[2].metric("trandb_sql_reference_bytes", &[]) {
            0.0 => Ok(()),
            bytes => Err(bytes),
        }
    });
}

#[test]
#[ignore = "ci"]
fn a_table_beyond_the_memory_for_copies_is_read_from_its_leaders() {
    let cluster = Cluster::start(3, &["--memory-limit", "512MiB"]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(&mut client, "CREATE TABLE wide (id int PRIMARY KEY, body text) WITH (placement = 'reference')");
    for part in 0..9 {
        run(
            &mut client,
            &format!(
                "INSERT INTO wide SELECT n + {part} * 1000, repeat('x', 4000) FROM generate_series(1, 1000) n"
            ),
        );
    }
    eventually("a warning", || {
        assert_eq!(ask(&mut client, "SELECT length(body) FROM wide WHERE id = 9000"), "4000");
        let log = cluster.nodes[0].log();
        if log.contains("a reference table does not fit") { Ok(()) } else { Err(log) }
    });
    assert_eq!(cluster.nodes[0].metric("trandb_sql_reference_bytes", &[]), 0.0);
}

#[test]
fn the_option_is_shown_and_refused_where_it_cannot_hold() {
    let cluster = Cluster::single(&[]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(&mut client, SCHEMA);
    run(&mut client, "CREATE TABLE ordered (id int PRIMARY KEY) WITH (placement = range)");
    assert_eq!(
        ask(&mut client, "SELECT reloptions FROM pg_class WHERE relname = 'goods'"),
        "{placement=reference}"
    );
    for (locking, tokens) in [("", "Tokens: one"), ("FOR SHARE", "Tokens: several")] {
        assert!(
            ask(&mut client, &format!("EXPLAIN (TOKENS) SELECT * FROM goods {locking}")).contains(tokens)
        );
    }
    for (statement, state) in [
        ("CREATE TEMP TABLE t (id int) WITH (placement = reference)", "0A000"),
        ("CREATE TABLE t (id int) PARTITION BY HASH (id) WITH (placement = reference)", "0A000"),
        ("ALTER TABLE ordered SET (placement = reference)", "0A000"),
        ("ALTER TABLE goods SET (placement = range)", "0A000"),
        ("ALTER TABLE goods SET (placement = everywhere)", "22023"),
    ] {
        assert_eq!(ask(&mut client, statement), state, "{statement}");
    }
}

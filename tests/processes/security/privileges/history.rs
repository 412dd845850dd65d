//! Historical reads and change feeds under present privileges.

use super::storage::http;
use super::{PASSWORD, ask, connect, expect, run, superuser};
use crate::harness::{Cluster, Node, TEST_TIMEOUT, eventually};
use postgres::Client;
use trandb_client::Timestamp;

/// Returns the sessions of the owner of the database `app`, who is no superuser, and of `eve`, on different nodes.
pub(super) fn owner_and_reader(cluster: &Cluster) -> (Client, Client) {
    run(
        &mut superuser(&cluster.nodes[0]),
        "CREATE USER app PASSWORD 'example'; CREATE USER eve PASSWORD 'example'; CREATE USER bob PASSWORD 'example' IN ROLE pg_trandb_reader;
        CREATE DATABASE app OWNER app",
    );
    let session = |node, user| eventually("the node knows the user", || connect(node, user, "app"));
    (session(&cluster.nodes[0], "app"), session(cluster.nodes.last().expect("a node"), "eve"))
}

/// Returns the statements that begin a read of this moment, in both ways.
pub(super) fn moment(client: &mut Client) -> [String; 2] {
    run(client, "SELECT pg_sleep(0.05)");
    let (time, snapshot) =
        (ask(client, "SELECT now() FROM pg_sleep(0.05)"), ask(client, "SELECT pg_export_snapshot()"));
    [
        format!("SET trandb.as_of = '{time}'; BEGIN"),
        format!("BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{snapshot}'"),
    ]
}

/// Runs each statement in the present, which caches its plan, and then in the past.
pub(super) fn expect_past(client: &mut Client, moment: &[String; 2], cases: &[(&str, &str)]) {
    for begin in moment {
        for case in cases {
            ask(client, case.0);
            run(client, begin);
            expect(client, &[*case]);
            run(client, "ROLLBACK; RESET trandb.as_of");
        }
    }
}

/// The JSON of the first row that was written to `staff` after a cursor.
fn first_change(node: &Node, user: &str, cursor: Timestamp) -> String {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("starts");
    runtime.block_on(async {
        let builder = trandb_client::Client::builder().timeout(TEST_TIMEOUT).user(user, PASSWORD);
        let client = builder.build(&node.ports.native).expect("is an address");
        let mut feed = client.watch_table(Some("app"), "app.public.staff").after(cursor);
        loop {
            if let Some(change) = feed.next().await.expect("may watch").changes.first() {
                return String::from_utf8_lossy(change.value.as_ref().expect("a row")).into_owned();
            }
        }
    })
}

#[test]
#[ignore = "ci"]
fn views_and_functions_confer_no_rights_on_lost_rows() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let (mut app, mut eve) = owner_and_reader(&cluster);
    run(
        &mut app,
        "CREATE TABLE files (id int PRIMARY KEY, body text); INSERT INTO files VALUES (1, 'private');
        CREATE TABLE shares (file int, who name); INSERT INTO shares VALUES (1, 'eve');
        CREATE TABLE guarded AS SELECT 'eve'::name AS who; ALTER TABLE guarded ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON guarded USING (who = current_user);
        CREATE TABLE open AS SELECT 1 AS n;
        CREATE VIEW barrier WITH (security_barrier) AS SELECT body FROM files JOIN shares ON file = id AND who = current_user;
        CREATE VIEW plain AS SELECT body FROM files WHERE id IN (SELECT file FROM shares);
        CREATE VIEW masked AS SELECT (SELECT body FROM shares WHERE file = id) FROM files;
        CREATE VIEW nested AS SELECT body FROM barrier;
        CREATE VIEW narrowed AS SELECT body FROM files;
        CREATE VIEW ids (file) AS SELECT id FROM files; CREATE VIEW nested_ids AS SELECT * FROM ids;
        CREATE VIEW odd AS SELECT n FROM open WHERE n % 2 = 1;
        CREATE FUNCTION shared() RETURNS text SECURITY DEFINER LANGUAGE sql AS 'SELECT body FROM files JOIN shares ON file = id';
        CREATE FUNCTION unguarded() RETURNS name SECURITY DEFINER LANGUAGE sql AS 'SELECT who FROM guarded';
        CREATE FUNCTION replaced() RETURNS name SECURITY DEFINER LANGUAGE sql AS 'SELECT current_user';
        CREATE FUNCTION total() RETURNS bigint SECURITY DEFINER LANGUAGE sql AS 'SELECT sum(n) FROM open';
        CREATE VIEW calling AS SELECT shared();
        CREATE TABLE events (at int) PARTITION BY LIST (at); CREATE TABLE old PARTITION OF events DEFAULT; INSERT INTO events VALUES (1);
        GRANT SELECT ON guarded, open, barrier, plain, masked, nested, narrowed, ids, nested_ids, odd, calling, events TO eve",
    );
    let past = moment(&mut app);
    run(
        &mut app,
        "DELETE FROM shares; UPDATE guarded SET who = 'bob'; UPDATE open SET n = 2; UPDATE files SET id = 2",
    );
    let lost = ["barrier", "plain", "masked", "nested", "shared()", "unguarded()", "calling", "guarded"];
    let lost = lost.map(|source| format!("SELECT * FROM {source}"));
    let refused = lost.each_ref().map(|statement| (statement.as_str(), "42501"));
    // The catalog has not changed, so the plans of the present would fit.
    expect_past(&mut eve, &past, &refused);

    run(
        &mut app,
        "CREATE OR REPLACE VIEW narrowed AS SELECT body FROM files WHERE false; ALTER FUNCTION replaced SECURITY INVOKER;
        ALTER TABLE events DETACH PARTITION old",
    );
    let changed = ["TABLE narrowed", "SELECT replaced()", "TABLE events"];
    expect_past(&mut eve, &past, &changed.map(|statement| (statement, "42501")));
    let kept = ["TABLE open", "TABLE odd", "SELECT total()", "TABLE ids", "TABLE nested_ids"];
    expect_past(&mut eve, &past, &kept.map(|statement| (statement, "1")));
    expect_past(
        &mut app,
        &past,
        &[("TABLE narrowed", "private"), ("SELECT shared()", "private"), ("TABLE events", "1")],
    );
}

#[test]
#[ignore = "ci"]
fn column_privileges_apply_to_the_past() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let (mut app, mut eve) = owner_and_reader(&cluster);
    run(
        &mut app,
        "CREATE TABLE staff (id int PRIMARY KEY, pin text); INSERT INTO staff VALUES (1, 'secret')",
    );
    run(&mut app, "GRANT SELECT (id) ON staff TO eve");
    let past = moment(&mut app);
    expect_past(&mut eve, &past, &[("SELECT id FROM staff", "1"), ("SELECT pin FROM staff", "42501")]);
}

#[test]
#[ignore = "ci"]
fn only_the_owner_reads_dropped_columns() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    let (mut app, mut eve) = owner_and_reader(&cluster);
    run(
        &mut app,
        "CREATE TYPE card AS (brand text, number text); CREATE TABLE staff (id int PRIMARY KEY, pin text, cards card[]);
        GRANT SELECT ON staff TO eve",
    );
    let now_ms = ask(&mut app, "SELECT (extract(epoch FROM now()) * 1000)::bigint + 25 FROM pg_sleep(0.05)");
    let cursor = Timestamp::from_millis(now_ms.parse().expect("a number"));
    run(&mut app, "INSERT INTO staff VALUES (1, 'secret', ARRAY[('visa', 'secret')::card]); ANALYZE staff");
    let rows = ask(&mut app, "SELECT format('/keys?keyspace=sql-%s.%s', indrelid, indexrelid) FROM pg_index");
    assert_eq!(http(node, "bob", "GET", &rows, ""), 200);
    let past = moment(&mut app);
    run(&mut app, "ALTER TABLE staff DROP pin; ALTER TYPE card DROP ATTRIBUTE number");

    let refused = [
        "SELECT pin FROM staff",
        "SELECT cards FROM staff",
        "TABLE staff",
        "SELECT id FROM staff WHERE staff::text ~ 'secret'",
        "SELECT id FROM staff JOIN (SELECT 'secret' AS pin) guess USING (pin)",
    ];
    expect_past(&mut eve, &past, &refused.map(|statement| (statement, "42501")));
    let statistics = "SELECT attname FROM pg_stats WHERE tablename = 'staff'";
    expect_past(&mut eve, &past, &[("SELECT id FROM staff", "1"), (statistics, "id")]);
    expect_past(&mut app, &past, &[("SELECT pin FROM staff", "secret")]);

    let [own, other] = ["app", "eve"].map(|user| first_change(node, user, cursor));
    assert_eq!(own.matches("secret").count(), 2, "{own}");
    assert!(other.contains("visa") && !other.contains("secret"), "{other}");
    assert_eq!(["bob", "ada"].map(|user| http(node, user, "GET", &rows, "")), [403, 200]);
}

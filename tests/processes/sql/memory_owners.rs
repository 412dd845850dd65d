//! The memory of a session is charged to it, and its data is streamed or spilled where possible.

use crate::harness::{Cluster, eventually};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use postgres::Client;

/// A node with 256 MiB, and two sessions.
fn start() -> (Cluster, Client, Client) {
    let settings = vec![("TRANDB_MEMORY__LIMIT", "256MiB".to_owned())];
    let cluster = Cluster::start_with(1, &["--partitions", "2"], settings);
    let [mut a, b] = [(); 2].map(|()| connect(&cluster.nodes[0].ports.postgres));
    run(&mut a, "CREATE TABLE t (id int PRIMARY KEY, v text); CREATE TABLE orders (id serial PRIMARY KEY)");
    (cluster, a, b)
}

fn held(client: &mut Client, kind: &str) -> u64 {
    let query = format!("SELECT coalesce(sum(bytes), 0) FROM trandb_memory WHERE kind = '{kind}'");
    ask(client, &query).parse().expect("a number")
}

#[test]
#[ignore = "ci"]
fn a_session_that_hoards_fails_alone() {
    let (_cluster, mut a, mut b) = start();
    let large = "x".repeat(200_000);
    for (kind, statement) in [
        ("prepared_statement", format!("PREPARE p# AS SELECT '{large}'")),
        ("settings", format!("SET custom.s# = '{large}'")),
    ] {
        let mut answers = (0..2000).map(|number| ask(&mut a, &statement.replace('#', &number.to_string())));
        assert_eq!(answers.find(|answer| !answer.is_empty()).as_deref(), Some("53200"), "{kind}");
        assert!(held(&mut b, kind) > 4 << 20, "{kind}");
        run(&mut b, "INSERT INTO orders DEFAULT VALUES");
        run(&mut a, "DISCARD ALL");
        assert!(held(&mut b, kind) < 1 << 20, "{kind}");
    }
}

#[test]
#[ignore = "ci"]
fn a_few_large_rows_are_streamed() {
    let (_cluster, mut a, _) = start();
    run(&mut a, "INSERT INTO t SELECT generate_series(1, 9)");
    let rows = a.simple_query("SELECT repeat(id::text, 12000000) FROM t LIMIT 8").expect("fits row by row");
    assert!(matches!(rows.last(), Some(postgres::SimpleQueryMessage::CommandComplete(8))));
}

#[test]
#[ignore = "ci"]
fn temporary_tables_and_held_cursors_exceed_the_memory_of_their_node() {
    let (_cluster, mut a, mut b) = start();
    let rows = "SELECT g, repeat(md5(g::text), 100) AS v FROM generate_series(1, 100000) g";
    run(&mut a, &format!("CREATE TEMP TABLE w AS {rows}"));
    run(&mut a, "DECLARE c SCROLL CURSOR WITH HOLD FOR SELECT * FROM w");
    assert!(held(&mut b, "temporary_table") + held(&mut b, "cursor") < 64 << 20);
    run(&mut b, "INSERT INTO orders DEFAULT VALUES");
    assert_eq!(
        ask(&mut a, "MOVE LAST c; FETCH BACKWARD 2 c; SELECT count(DISTINCT g) FROM w"),
        "99999 99998 100000"
    );

    drop(a);
    eventually("the session's memory is freed", || {
        match held(&mut b, "temporary_table") + held(&mut b, "cursor") {
            0 => Ok(()),
            bytes => Err(bytes),
        }
    });
}

#[test]
#[ignore = "ci"]
fn cursors_and_portals_keep_their_snapshot_and_compute_only_what_is_fetched() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "INSERT INTO t SELECT g, 'old' FROM generate_series(1, 20000) g; CREATE SEQUENCE s");
    let mut transaction = a.transaction().expect("begins");
    transaction
        .batch_execute("DECLARE c CURSOR FOR SELECT count(*) FROM t WHERE v = 'old'")
        .expect("declares");
    let portal = transaction.bind("SELECT id, v, nextval('s') FROM t ORDER BY id", &[]).expect("binds");
    assert_eq!(transaction.query_portal(&portal, 3).expect("fetches").len(), 3);
    assert_eq!(transaction.query_one("SELECT currval('s')", &[]).expect("answers").get::<_, i64>(0), 3);

    run(&mut b, "UPDATE t SET v = 'new' WHERE id % 2 = 0; INSERT INTO t VALUES (30000, 'old')");
    transaction.batch_execute("DELETE FROM t WHERE id % 3 = 0").expect("deletes");
    assert_eq!(transaction.query_portal(&portal, 7000).expect("fetches").len(), 7000);
    let rest = transaction.query_portal(&portal, 0).expect("fetches");
    assert!(rest.iter().map(|row| (row.get(0), row.get(1))).eq((7004..=20000).map(|id: i32| (id, "old"))));
    assert_eq!(transaction.query_one("FETCH c", &[]).expect("fetches").get::<_, i64>(0), 20000);
}

#[test]
#[ignore = "ci"]
fn a_portal_survives_a_rollback_to_a_later_savepoint() {
    let (_cluster, mut a, _) = start();
    run(&mut a, "INSERT INTO t SELECT g, 'old' FROM generate_series(1, 3000) g");
    let mut transaction = a.transaction().expect("begins");
    let earlier = transaction.bind("SELECT id FROM t ORDER BY id", &[]).expect("binds");
    transaction.batch_execute("SAVEPOINT s").expect("establishes");
    let later = transaction.bind("SELECT id FROM t ORDER BY id", &[]).expect("binds");
    for portal in [&earlier, &later] {
        assert_eq!(transaction.query_portal(portal, 1).expect("fetches").len(), 1);
    }

    transaction.batch_execute("DELETE FROM t; ROLLBACK TO s").expect("rolls back");
    assert_eq!(transaction.query_portal(&earlier, 0).expect("fetches").len(), 2999);
    let error = transaction.query_portal(&later, 0).expect_err("is closed");
    assert_eq!(error.code().map(|state| state.code()), Some("34000"));
}

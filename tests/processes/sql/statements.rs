//! SQL through a standard driver, also while nodes crash.

use crate::harness::{Cluster, StopOnDrop, eventually, trandb};
use postgres::error::SqlState;
use postgres::fallible_iterator::FallibleIterator;
use postgres::{Client, NoTls};
use std::io::{Read, Write};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

/// Clients that write to the same rows.
const CLIENTS: usize = 8;

/// Rows that they write to.
const ROWS: i32 = 4;

pub(crate) fn try_connect(addr: &str) -> Result<Client, postgres::Error> {
    let (host, port) = addr.rsplit_once(':').expect("an address has a port");
    let text = format!("host={host} port={port} user=ada dbname=trandb connect_timeout=5");
    Client::connect(&text, NoTls)
}

pub(crate) fn connect(addr: &str) -> Client {
    try_connect(addr).expect("the node answers")
}

fn sign_in(addr: &str, user: &str, password: &str) -> Result<Client, postgres::Error> {
    let (host, port) = addr.rsplit_once(':').expect("an address has a port");
    let text = format!("host={host} port={port} user={user} password={password} dbname=trandb");
    Client::connect(&text, NoTls)
}

fn state(error: &postgres::Error) -> Option<&SqlState> {
    error.code()
}

#[test]
fn a_driver_uses_parameters_portals_savepoints_copy_and_cancellation() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    client
        .batch_execute(
            "CREATE TABLE items (id int PRIMARY KEY, name text NOT NULL UNIQUE, size float8, data bytea, is_new bool DEFAULT true);
             CREATE INDEX ON items (size)",
        )
        .expect("is made");

    // Parameters and columns in their binary form.
    let insert =
        client.prepare("INSERT INTO items (id, name, size, data) VALUES ($1, $2, $3, $4)").expect("is known");
    for id in 0..100_i32 {
        let (name, size) =
            (format!("item {id}"), if id % 10 == 0 { None } else { Some(f64::from(id) / 4.0) });
        assert_eq!(client.execute(&insert, &[&id, &name, &size, &vec![id as u8; 3]]).expect("is written"), 1);
    }
    let row = client.query_one("SELECT * FROM items WHERE id = $1", &[&7]).expect("is there");
    assert_eq!(
        (row.get(0), row.get("name"), row.get("size"), row.get("data"), row.get("is_new")),
        (7, "item 7", Some(1.75), vec![7_u8; 3], true)
    );

    // Fetches a few rows at a time, within a transaction.
    let mut txn = client.transaction().expect("begins");
    let portal = txn.bind("SELECT id FROM items WHERE size IS NULL ORDER BY id", &[]).expect("is known");
    let pages: Vec<usize> = (0..3).map(|_| txn.query_portal(&portal, 4).expect("runs").len()).collect();
    assert_eq!(pages, [4, 4, 2]);

    // A statement that fails blocks the transaction, until it is rolled back to a savepoint.
    let mut nested = txn.savepoint("before").expect("is set");
    let error =
        nested.execute("INSERT INTO items VALUES (200, 'item 7')", &[]).expect_err("is there already");
    assert_eq!(state(&error), Some(&SqlState::UNIQUE_VIOLATION));
    assert_eq!(error.as_db_error().and_then(|error| error.constraint()), Some("items_name_key"));
    let error = nested.query("SELECT 1", &[]).expect_err("is blocked");
    assert_eq!(state(&error), Some(&SqlState::IN_FAILED_SQL_TRANSACTION));
    nested.rollback().expect("goes back");
    txn.execute("DELETE FROM items WHERE size IS NULL", &[]).expect("runs");
    txn.commit().expect("is committed");

    // `COPY` in both directions.
    let mut copy = client.copy_in("COPY items (id, name) FROM STDIN").expect("begins");
    (1000..3000).for_each(|id| writeln!(copy, "{id}\tcopied {id}").expect("is sent"));
    assert_eq!(copy.finish().expect("is copied"), 2000);
    let mut text = String::new();
    let copied = "COPY (SELECT id, size FROM items WHERE id IN (9, 1000) ORDER BY id) TO STDOUT (FORMAT csv)";
    client.copy_out(copied).expect("begins").read_to_string(&mut text).expect("is read");
    assert_eq!(text, "9,2.25\n1000,\n");

    // A query can be cancelled, and the connection stays usable.
    let (stop, mut observer) = (client.cancel_token(), connect(&cluster.nodes[0].ports.postgres));
    std::thread::scope(|scope| {
        scope.spawn(move || {
            // A request that arrives before the statement has started has no effect.
            let running =
                "SELECT FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'SELECT count%'";
            eventually("the query to run", || match observer.execute(running, &[]).expect("is listed") {
                0 => Err("not yet"),
                _ => Ok(()),
            });
            stop.cancel_query(NoTls).expect("is asked");
        });
        let endless = "SELECT count(*) FROM items a, items b, items c";
        let error = client.query(endless, &[]).expect_err("is stopped");
        assert_eq!(state(&error), Some(&SqlState::QUERY_CANCELED));
    });
    let mut rows = client.query_raw("SELECT count(*) FROM items", &[] as &[i32]).expect("runs");
    assert_eq!(rows.next().expect("answers").expect("has a row").get::<_, i64>(0), 2090);
}

#[test]
#[ignore = "ci"]
fn users_have_only_their_granted_privileges() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let addr = &cluster.nodes[0].ports.postgres;
    let does = |client: &mut Client, text: &str| {
        client.batch_execute(text).unwrap_or_else(|error| panic!("{text}: {error:?}"));
    };
    let refused = |client: &mut Client, text: &str, expected: &SqlState| {
        let error = client.batch_execute(text).expect_err(text);
        assert_eq!(error.code(), Some(expected), "{text}: {error}");
    };
    does(&mut connect(addr), "CREATE USER ada WITH SUPERUSER ENCRYPTED PASSWORD 'one'");
    let mut ada = sign_in(addr, "ada", "one").expect("has the password");
    assert!(sign_in(addr, "ada", "two").is_err());
    for text in [
        "CREATE TABLE shop (id serial PRIMARY KEY, name text); INSERT INTO shop (name) VALUES ('tea')",
        "CREATE TABLE secret (id int PRIMARY KEY)",
        "CREATE ROLE seller",
        "GRANT SELECT ON shop TO seller",
        "CREATE USER bob PASSWORD 'two' CONNECTION LIMIT 2",
        "GRANT seller TO bob",
    ] {
        does(&mut ada, text);
    }
    let mut bob = sign_in(addr, "bob", "two").expect("has the password");
    does(&mut bob, "SELECT * FROM shop");
    for text in [
        "INSERT INTO shop VALUES (7, 'rum')",
        "DELETE FROM shop",
        "SELECT * FROM secret",
        "CREATE TABLE own (a int)",
        "DROP TABLE shop",
        "CREATE ROLE friend",
        "GRANT pg_trandb_admin TO bob",
    ] {
        refused(&mut bob, text, &SqlState::INSUFFICIENT_PRIVILEGE);
    }

    does(&mut ada, "GRANT SELECT, INSERT, UPDATE, DELETE ON TABLE shop TO bob");
    does(&mut bob, "INSERT INTO shop (name) VALUES ('rum'); UPDATE shop SET name = 'gin' WHERE name = 'rum'");
    does(&mut ada, "CREATE INDEX ON shop (name)");
    does(&mut bob, "INSERT INTO shop (name) VALUES ('ale')");
    does(&mut ada, "TRUNCATE shop");
    does(&mut bob, "INSERT INTO shop (name) VALUES ('ale'); DELETE FROM shop");
    refused(&mut bob, "SELECT * FROM secret", &SqlState::INSUFFICIENT_PRIVILEGE);

    does(&mut ada, "REVOKE ALL ON shop FROM bob");
    does(&mut bob, "SELECT * FROM shop");
    refused(&mut bob, "INSERT INTO shop VALUES (7, 'rum')", &SqlState::INSUFFICIENT_PRIVILEGE);
    does(&mut ada, "REVOKE seller FROM bob");
    refused(&mut bob, "SELECT * FROM shop", &SqlState::INSUFFICIENT_PRIVILEGE);

    refused(&mut ada, "CREATE USER bob", &SqlState::DUPLICATE_OBJECT);
    refused(&mut ada, "GRANT SELECT ON shop TO nobody", &SqlState::UNDEFINED_OBJECT);
    does(&mut ada, "BEGIN; CREATE USER late PASSWORD 'four'; ROLLBACK");
    assert!(sign_in(addr, "late", "four").is_err());
    does(&mut ada, "ALTER USER bob PASSWORD 'three'");
    assert!(sign_in(addr, "bob", "two").is_err());
    sign_in(addr, "bob", "three").expect("has the new password");
    does(&mut ada, "DROP USER bob");
    assert!(sign_in(addr, "bob", "three").is_err());
}

#[test]
#[ignore = "ci"]
fn a_single_row_insert_needs_no_transaction() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let node = &cluster.nodes[0];
    let mut client = connect(&node.ports.postgres);
    client.batch_execute("CREATE TABLE t (id int PRIMARY KEY, n int DEFAULT 7)").expect("is made");
    // A new leader must first learn which keys are locked.
    client.batch_execute("DELETE FROM t WHERE id = 1").expect("asks for a lock");
    let commits = || node.metric("trandb_txn_commits_total", &[]);
    let before = commits();
    client.execute("INSERT INTO t VALUES (1)", &[]).expect("is new");
    let error = client.execute("INSERT INTO t VALUES (1, 8)", &[]).expect_err("is there");
    assert_eq!(state(&error), Some(&SqlState::UNIQUE_VIOLATION));
    assert_eq!(commits(), before);
    assert_eq!(client.query_one("SELECT n FROM t", &[]).expect("is one row").get::<_, i32>(0), 7);
    // Rows are written a thousand at a time, and the error names the first duplicate.
    client.batch_execute("INSERT INTO t VALUES (2000)").expect("is new");
    let error = client.batch_execute("INSERT INTO t SELECT generate_series(1, 3000)").expect_err("is there");
    let detail = error.as_db_error().and_then(|error| error.detail());
    assert_eq!(detail, Some("Key (id)=(1) already exists."));

    let create = r#"CREATE TABLE e ("A" text, b int); CREATE UNIQUE INDEX ON e (lower("A"), (b + 1), "A")"#;
    client.batch_execute(create).expect("is created");
    let error = client.batch_execute("INSERT INTO e VALUES ('X', 1), ('X', 1)").expect_err("is a duplicate");
    let detail = error.as_db_error().and_then(|error| error.detail());
    assert_eq!(detail, Some(r#"Key (lower("A"), (b + 1), "A")=(x, 2, X) already exists."#));
}

#[test]
fn the_command_line_runs_statements_and_files() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let ports = &cluster.nodes[0].ports;
    let asks = |more: &[&str]| trandb(&ports.native, &[&["sql", "--pg", &ports.postgres], more].concat());
    let made = "CREATE TABLE t (id int PRIMARY KEY, name text); INSERT INTO t VALUES (1, 'one'), (2, NULL)";
    assert_eq!(asks(&["-c", made]).0, 0);
    let (code, out, _) = asks(&["-c", "SELECT * FROM t ORDER BY id", "--output", "csv"]);
    assert_eq!((code, String::from_utf8_lossy(&out).as_ref()), (0, "id,name\n1,one\n2,\n"));

    // A file runs atomically.
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(file.path(), "INSERT INTO t VALUES (3, 'three');\nINSERT INTO t VALUES (1, 'again');\n")
        .expect("is written");
    let (code, _, errors) = asks(&["-f", &file.path().display().to_string()]);
    assert!(code == 1 && errors.contains("t_pkey") && errors.contains("23505"), "{code}: {errors}");
    let (_, out, _) = asks(&[
        "-c",
        "SELECT count(*) FROM t; SELECT query FROM pg_stat_statements WHERE query LIKE 'INSERT%'",
    ]);
    let out = String::from_utf8_lossy(&out);
    assert!(out.contains("\n2\n") && out.contains("VALUES (?, ?)") && !out.contains("three"), "{out}");
}

#[test]
#[ignore = "ci"]
fn a_bulk_update_waits_for_a_locked_row() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let [mut first, mut second] = [0; 2].map(|_| connect(&cluster.nodes[0].ports.postgres));
    // More rows than one lock request holds.
    let fill = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT g, 0 FROM generate_series(1, 3000) g";
    first.batch_execute(fill).expect("is filled");
    first.batch_execute("BEGIN; UPDATE t SET n = 10 WHERE id = 1500").expect("has the row");
    let waits =
        std::thread::spawn(move || second.execute("UPDATE t SET n = n + 1", &[]).expect("has all rows"));
    std::thread::sleep(Duration::from_millis(500));
    assert!(!waits.is_finished());
    first.batch_execute("COMMIT").expect("commits");
    assert_eq!(waits.join().expect("ends"), 3000);
    let row = first.query_one("SELECT sum(n), max(n) FROM t", &[]).expect("answers");
    assert_eq!((row.get::<_, i64>(0), row.get::<_, i32>(1)), (3010, 11));
}

#[test]
#[ignore = "ci"]
fn concurrent_schema_changes_of_one_table_both_take_effect() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let [mut first, mut second] = [0; 2].map(|_| connect(&cluster.nodes[0].ports.postgres));
    first.batch_execute("CREATE TABLE t (id int PRIMARY KEY)").expect("is made");
    first.batch_execute("BEGIN; ALTER TABLE t ADD COLUMN a int").expect("is first");
    let other = std::thread::spawn(move || second.batch_execute("ALTER TABLE t ADD COLUMN b int"));
    std::thread::sleep(Duration::from_millis(300));
    assert!(!other.is_finished());
    first.batch_execute("COMMIT").expect("releases the lock");
    other.join().expect("ends").expect("is done as well");
    first.batch_execute("INSERT INTO t (id, a, b) VALUES (1, 2, 3)").expect("both columns are there");
}

#[test]
#[ignore = "ci"]
fn table_statistics_are_updated_automatically() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    let fill = "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 700)";
    client.batch_execute(fill).expect("is filled");
    eventually("the number of rows is known", || {
        let row = client.query_one("SELECT reltuples FROM pg_class WHERE relname = 't'", &[]);
        match row.expect("answers").get::<_, f32>(0) {
            700.0 => Ok(()),
            other => Err(format!("{other}")),
        }
    });
}

#[test]
#[ignore = "ci"]
fn a_connection_sees_the_tables_of_its_database() {
    let cluster = Cluster::start(2, &["--partitions", "4"]);
    let [first, second] = [0, 1].map(|at| cluster.nodes[at].ports.postgres.clone());
    let connect_to = |addr: &str, database: &str| {
        let (host, port) = addr.rsplit_once(':').expect("an address");
        Client::connect(&format!("host={host} port={port} user=postgres dbname={database}"), NoTls)
    };
    let mut client = connect(&first);
    client.batch_execute("CREATE TABLE t (a int); CREATE DATABASE shop").expect("are made");
    let mut shop = connect_to(&second, "shop").expect("another node knows it at once");
    shop.batch_execute("CREATE TABLE t (b text); INSERT INTO t VALUES ('x')").expect("has nothing yet");
    assert_eq!(client.query("SELECT a FROM t", &[]).expect("is another table").len(), 0);
    let error = connect_to(&second, "nowhere").err().expect("there is none");
    assert_eq!(state(&error), Some(&SqlState::INVALID_CATALOG_NAME));
}

#[test]
fn transaction_timeout_accepts_only_zero() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    client.batch_execute("SET transaction_timeout = 0").expect("is in the dumps of PostgreSQL 17");
    client.batch_execute("SET transaction_timeout = '1s'").expect_err("would have no effect");
}

#[test]
fn listeners_receive_notifications_committed_on_any_node() {
    let cluster = Cluster::start(2, &["--partitions", "4"]);
    let [mut here, mut there] = [0, 1].map(|at| connect(&cluster.nodes[at].ports.postgres));
    here.batch_execute("NOTIFY news, 'too early'").expect("has no listener");
    there.batch_execute("LISTEN news").expect("listens");
    here.batch_execute("BEGIN; NOTIFY news, 'never'; ROLLBACK").expect("nothing happens");
    here.batch_execute("NOTIFY other; BEGIN; NOTIFY news, 'once'; NOTIFY news, 'once'; COMMIT")
        .expect("is sent");
    here.execute("SELECT pg_notify('news', $1)", &[&"by a function"]).expect("is sent");
    let heard = |client: &mut Client, count| {
        let mut news = client.notifications();
        let news = news.timeout_iter(Duration::from_secs(5)).take(count).collect::<Vec<_>>();
        news.expect("is connected").into_iter().map(|one| one.payload().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(heard(&mut there, 2), ["once", "by a function"]);
    there.batch_execute("NOTIFY news, 'own'").expect("is sent");
    assert_eq!(heard(&mut there, 1), ["own"]);
    there.batch_execute("BEGIN").expect("receives nothing meanwhile");
    here.batch_execute("NOTIFY news, 'queued'").expect("is sent");
    let usage = there.query_one("SELECT pg_notification_queue_usage()", &[]).expect("is reported");
    assert!(usage.get::<_, f64>(0) > 0.0);
    there.batch_execute("COMMIT").expect("ends");
    assert_eq!(heard(&mut there, 1), ["queued"]);
    there.batch_execute("UNLISTEN *").expect("listens no more");
    here.batch_execute("NOTIFY news, 'too late'").expect("has no listener");
    let mut news = there.notifications();
    let news = news.timeout_iter(Duration::from_millis(300)).collect::<Vec<_>>().expect("is connected");
    assert_eq!(news.iter().map(|one| one.payload()).collect::<Vec<_>>(), [] as [&str; 0]);
}

#[test]
#[ignore = "ci"]
fn as_of_reads_an_earlier_snapshot() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    let fill = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 10), (2, 20)";
    client.batch_execute(fill).expect("is filled");
    std::thread::sleep(Duration::from_millis(20));
    let time: String = client.query_one("SELECT now()::text", &[]).expect("answers").get(0);
    std::thread::sleep(Duration::from_millis(20));
    let change = "UPDATE t SET n = n + 1; DELETE FROM t WHERE id = 2; CREATE INDEX ON t (n)";
    client.batch_execute(change).expect("is changed");
    client.batch_execute(&format!("SET trandb.as_of = '{time}'")).expect("is a time");
    let mut read = |text: &str| {
        let rows = client.query(text, &[]).expect("answers");
        rows.iter().map(|row| row.get::<_, i32>(0)).collect::<Vec<_>>()
    };
    assert_eq!(read("SELECT n FROM t ORDER BY id"), [10, 20]);
    assert_eq!(read("SELECT n FROM t WHERE id = 2"), [20]);
    // The index has no entries at that timestamp.
    assert_eq!(read("SELECT id FROM t WHERE n = 20"), [2]);
    let error = client.batch_execute("UPDATE t SET n = 0").expect_err("the past is read-only");
    assert_eq!(state(&error), Some(&SqlState::READ_ONLY_SQL_TRANSACTION));
    client.batch_execute("RESET trandb.as_of").expect("is now again");
    assert_eq!(client.query("SELECT n FROM t", &[]).expect("answers").len(), 1);
}

#[test]
#[ignore = "ci"]
fn a_result_may_exceed_the_memory_of_a_statement() {
    let limit = vec![("TRANDB_POSTGRES__STATEMENT_BYTES_MAX", (2 << 20).to_string())];
    let cluster = Cluster::start_with(1, &["--partitions", "4"], limit);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    client.batch_execute("CREATE TABLE t (id int PRIMARY KEY, pad text)").expect("is made");
    let mut copy = client.copy_in("COPY t FROM STDIN").expect("begins");
    let pad = "x".repeat(300);
    (0..30_000).for_each(|id| writeln!(copy, "{id}\t{pad}").expect("is sent"));
    assert_eq!(copy.finish().expect("is copied"), 30_000);

    assert_eq!(client.query("SELECT * FROM t", &[]).expect("is sent while it is made").len(), 30_000);
    assert_eq!(client.simple_query("SELECT * FROM t").expect("the same").len(), 30_002);
    let mut lines = String::new();
    client
        .copy_out("COPY t TO STDOUT (FORMAT csv, HEADER)")
        .expect("begins")
        .read_to_string(&mut lines)
        .expect("is read");
    assert_eq!((lines.lines().count(), lines.lines().next()), (30_001, Some("id,pad")));
    let mut bytes = Vec::new();
    client
        .copy_out("COPY t TO STDOUT (FORMAT binary)")
        .expect("begins")
        .read_to_end(&mut bytes)
        .expect("is read");
    assert_eq!(bytes.len(), 19 + 2 + 30_000 * (2 + 4 + 4 + 4 + 300));
    // Sorting needs all rows, so they spill to disk.
    let rows = client.query("SELECT id, pad FROM t ORDER BY pad, id DESC", &[]).expect("are sorted");
    assert!(rows.iter().map(|row| row.get::<_, i32>(0)).eq((0..30_000).rev()));
    let groups = client.query("SELECT pad || id, count(*) FROM t GROUP BY 1", &[]).expect("are grouped");
    assert_eq!(groups.len(), 30_000);
    let join = "SELECT count(*) FROM t AS a JOIN t AS b ON a.pad || a.id = b.pad || b.id";
    assert_eq!(client.query_one(join, &[]).expect("are joined").get::<_, i64>(0), 30_000);
    let window = "SELECT count(*) OVER (ORDER BY pad) FROM t";
    let rows = client.query(window, &[]).expect("are counted");
    assert!(rows.len() == 30_000 && rows.iter().all(|row| row.get::<_, i64>(0) == 30_000));
    // The rows of `IN (SELECT …)` must fit into memory.
    let list = "SELECT 'x' IN (SELECT pad || id FROM t)";
    let error = client.query(list, &[]).map(|rows| rows.len()).expect_err("is too much");
    assert_eq!(state(&error), Some(&SqlState::OUT_OF_MEMORY));
}

#[test]
#[ignore = "ci"]
fn a_transaction_does_not_conflict_with_its_predecessor() {
    let cluster = Cluster::single(&["--partitions", "8"]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    client.batch_execute("CREATE TABLE t (id int PRIMARY KEY, name text UNIQUE)").expect("is made");
    // Partitions learn of a commit after the client does.
    for round in 0..40 {
        let text = format!(
            "BEGIN; CREATE TABLE t{round} (id int); INSERT INTO t VALUES (1, 'one'), (2, 'two'); COMMIT;
             BEGIN; DROP TABLE t{round}; DELETE FROM t; COMMIT"
        );
        client.batch_execute(&text).unwrap_or_else(|error| panic!("round {round}: {error:?}"));
    }
}

#[test]
#[ignore = "ci"]
fn advisory_locks_are_mutually_exclusive() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let [mut first, mut second] = [0; 2].map(|_| connect(&cluster.nodes[0].ports.postgres));
    let asks = |client: &mut Client, text: &str| client.query_one(text, &[]).expect(text).get::<_, bool>(0);
    first.batch_execute("SELECT pg_advisory_lock(5)").expect("is free");
    assert!(!asks(&mut second, "SELECT pg_try_advisory_lock(5)"));
    assert!(asks(&mut second, "SELECT pg_try_advisory_lock(5, 5)"));
    let waits = std::thread::spawn(move || {
        second.batch_execute("SELECT pg_advisory_lock(5)").expect("is free at some time");
        second
    });
    std::thread::sleep(Duration::from_millis(300));
    assert!(!waits.is_finished());
    assert!(asks(&mut first, "SELECT pg_advisory_unlock(5)"));
    let second = waits.join().expect("has it");
    assert!(!asks(&mut first, "SELECT pg_try_advisory_lock(5)"));
    // The locks of a disconnected client are released.
    drop(second);
    first.batch_execute("SELECT pg_advisory_lock(5)").expect("is free");
}

#[test]
#[ignore = "ci"]
fn the_rows_of_open_portals_may_exceed_the_memory_of_a_statement() {
    let setting = vec![("TRANDB_POSTGRES__STATEMENT_BYTES_MAX", (1 << 20).to_string())];
    let cluster = Cluster::start_with(1, &["--partitions", "1"], setting);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    let mut txn = client.transaction().expect("begins");
    let query = "SELECT repeat('x', 200000) FROM generate_series(1, 2)";
    let portals: Vec<_> = (0..8).map(|_| txn.bind(query, &[]).expect("is known")).collect();
    for (portal, limit) in [1, 0].iter().flat_map(|limit| portals.iter().map(move |portal| (portal, *limit)))
    {
        let rows = txn.query_portal(portal, limit).expect("fits");
        assert_eq!(Vec::from_iter(rows.iter().map(|row| row.get::<_, &str>(0).len())), [200_000]);
    }
}

/// Increments the rows in turn until stopped. Counts the acknowledged updates, and those with an unknown outcome.
fn add(addrs: &[String], at: usize, stop: &AtomicBool, sure: &AtomicI64, unknown: &AtomicI64) {
    let mut at = at;
    while !stop.load(Ordering::Relaxed) {
        at += 1;
        let Ok(mut client) = try_connect(&addrs[at % addrs.len()]) else {
            std::thread::sleep(Duration::from_millis(100));
            continue;
        };
        for id in (0..ROWS).cycle() {
            if stop.load(Ordering::Relaxed) {
                return;
            }
            match client.execute("UPDATE counters SET n = n + 1 WHERE id = $1", &[&id]) {
                Ok(rows) => {
                    assert_eq!(rows, 1);
                    sure.fetch_add(1, Ordering::Relaxed);
                }
                Err(error) => {
                    assert_ne!(state(&error), Some(&SqlState::T_R_SERIALIZATION_FAILURE), "{error:?}");
                    unknown.fetch_add(1, Ordering::Relaxed);
                    if client.is_closed() {
                        break;
                    }
                }
            }
        }
    }
}

#[test]
#[ignore = "ci"]
fn concurrent_increments_lose_nothing_while_nodes_die() {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    let addrs: Vec<String> = cluster.nodes.iter().map(|node| node.ports.postgres.clone()).collect();
    let mut client = connect(&addrs[0]);
    client.batch_execute("CREATE TABLE counters (id int PRIMARY KEY, n bigint NOT NULL)").expect("is made");
    client
        .execute("INSERT INTO counters SELECT id, 0 FROM generate_series(0, $1) id", &[&(ROWS - 1)])
        .expect("is filled");

    let (stop, sure, unknown) = (AtomicBool::new(false), AtomicI64::new(0), AtomicI64::new(0));
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        for at in 0..CLIENTS {
            let (addrs, stop, sure, unknown) = (&addrs, &stop, &sure, &unknown);
            scope.spawn(move || add(addrs, at, stop, sure, unknown));
        }
        for node in [1, 2] {
            std::thread::sleep(Duration::from_secs(2));
            cluster.nodes[node].kill9();
            std::thread::sleep(Duration::from_secs(3));
            cluster.nodes[node].restart();
        }
        eventually("enough answers", || match sure.load(Ordering::Relaxed) {
            0..=100 => Err("at most 100"),
            _ => Ok(()),
        });
    });

    let mut client = connect(&addrs[0]);
    let sum: i64 = client.query_one("SELECT sum(n)::bigint FROM counters", &[]).expect("answers").get(0);
    let (sure, unknown) = (sure.into_inner(), unknown.into_inner());
    assert!(
        (sure..=sure + unknown).contains(&sum),
        "{sum} of {sure} that were answered, and {unknown} that were not"
    );
}

/// Modifies rows until stopped, through a node that stays up. Only a statement that a crash has hit may have an unknown outcome.
fn change_rows(addr: &str, at: i32, rows: i32, stop: &AtomicBool, done: &AtomicI64, unknown: &AtomicI64) {
    let mut client = connect(addr);
    for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
        let id = (number * 7919 + at) % rows;
        let result = match number % 3 {
            0 => client.execute("UPDATE big SET g = g + 1 WHERE id = $1", &[&id]),
            1 => client.execute(
                "INSERT INTO big VALUES ($1, $2::int)",
                &[&(rows + number * CLIENTS as i32 + at), &id],
            ),
            _ => client.execute("DELETE FROM big WHERE id = $1", &[&id]),
        };
        match result {
            Ok(_) => done.fetch_add(1, Ordering::Relaxed),
            Err(error) if state(&error) == Some(&SqlState::T_R_STATEMENT_COMPLETION_UNKNOWN) => {
                unknown.fetch_add(1, Ordering::Relaxed)
            }
            Err(error) => panic!("a change failed: {error:?}"),
        };
    }
}

/// Builds an index on `rows` rows while clients modify them and nodes crash, and checks that it matches the table.
fn build_index(rows: i32) {
    let mut cluster = Cluster::start(3, &["--partitions", "4"]);
    let addr = cluster.nodes[0].ports.postgres.clone();
    let mut client = connect(&addr);
    client.batch_execute("CREATE TABLE big (id int PRIMARY KEY, g bigint NOT NULL)").expect("is made");
    let mut copy = client.copy_in("COPY big FROM STDIN").expect("begins");
    (0..rows).for_each(|id| writeln!(copy, "{id}\t{}", id % 1000).expect("is sent"));
    assert_eq!(copy.finish().expect("is copied"), rows as u64);

    let (stop, done, unknown) = (AtomicBool::new(false), AtomicI64::new(0), AtomicI64::new(0));
    let took = std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        for at in 0..CLIENTS {
            let (addr, stop, done, unknown) = (&addr, &stop, &done, &unknown);
            scope.spawn(move || change_rows(addr, at as i32, rows, stop, done, unknown));
        }
        let building = scope.spawn(|| {
            let began = std::time::Instant::now();
            connect(&addr).batch_execute("CREATE INDEX big_g ON big (g)").expect("is built");
            began.elapsed()
        });
        // Once the build is listed, the statement only fills the index.
        let mut other = connect(&addr);
        eventually("the build has begun", || {
            let found = other.query("SELECT FROM pg_stat_progress_create_index", &[]).expect("answers");
            if found.is_empty() && !building.is_finished() { Err("it has not") } else { Ok(()) }
        });
        for node in [1, 2].into_iter().cycle() {
            std::thread::sleep(Duration::from_millis(100));
            cluster.nodes[node].kill9();
            std::thread::sleep(Duration::from_secs(3));
            cluster.nodes[node].restart();
            if building.is_finished() {
                break;
            }
        }
        building.join().expect("ends")
    });

    let mut sums = |condition: &str| {
        let text =
            format!("SELECT count(*), coalesce(sum(id * (g + 7)), 0)::text FROM big WHERE {condition}");
        let row = client.query_one(&text, &[]).expect("answers");
        (row.get::<_, i64>(0), row.get::<_, String>(1).parse::<i128>().expect("a number"))
    };
    let by_table = sums("g + 0 > -1");
    // Reads in ranges, because no plan uses an index for all rows.
    let parts = (0..50).map(|part| format!("g >= {} AND g < {}", part * 20, part * 20 + 20));
    let by_index = parts.chain(["g >= 1000".to_owned()]).map(|part| sums(&part));
    let by_index = by_index.fold((0, 0), |all, part| (all.0 + part.0, all.1 + part.1));
    assert_eq!(by_index, by_table);
    let plan = client.query("EXPLAIN SELECT * FROM big WHERE g >= 100 AND g < 120", &[]).expect("answers");
    let plan: Vec<String> = plan.iter().map(|row| row.get(0)).collect();
    assert!(plan.iter().any(|line| line.contains("big_g")), "{plan:?}");
    let (done, unknown) = (done.into_inner(), unknown.into_inner());
    assert!(done > 100, "only {done} changes were done, and {unknown} had no answer");
    println!("{rows} rows in {took:?}; {done} changes, and {unknown} without an answer");
}

#[test]
#[ignore = "ci"]
fn an_index_is_built_while_clients_write_and_nodes_die() {
    build_index(20_000);
}

#[test]
#[ignore = "long/crashes: takes minutes for a million rows"]
fn an_index_of_a_million_rows_is_built_while_clients_write_and_nodes_die() {
    build_index(1_000_000);
}

#[test]
#[ignore = "ci"]
fn an_index_whose_builder_died_does_not_exist_and_can_be_created_again() {
    let mut cluster = Cluster::start(3, &["--partitions", "3"]);
    let [mut builder, mut beside, mut other] =
        [0, 0, 1].map(|node| connect(&cluster.nodes[node].ports.postgres));
    let table = "CREATE TABLE big (id int PRIMARY KEY, g int); INSERT INTO big SELECT n, -n FROM generate_series(1, 20000) n";
    builder.batch_execute(table).expect("is made");
    let finds = |client: &mut Client, query: &str| match client.query(query, &[]) {
        Ok(rows) if !rows.is_empty() => Ok(()),
        other => Err(format!("{other:?}")),
    };
    // The builder waits for this row, so it cannot finish before it is killed.
    beside.batch_execute("BEGIN; SELECT FROM big WHERE id = 20000 FOR UPDATE").expect("is begun");
    let building = std::thread::spawn(move || builder.batch_execute("CREATE UNIQUE INDEX big_g ON big (g)"));
    let progress = "SELECT FROM pg_stat_progress_create_index WHERE tuples_done > 0";
    eventually("some rows are done", || finds(&mut beside, progress));
    cluster.nodes[0].kill9();
    building.join().expect("no panic").expect_err("its node died");
    assert!(other.query("SELECT FROM pg_class WHERE relname = 'big_g'", &[]).expect("answers").is_empty());
    other.batch_execute("CREATE UNIQUE INDEX big_g ON big (g)").expect("replaces the hidden index");
    let error = other.batch_execute("INSERT INTO big VALUES (0, -20000)").expect_err("the last row is in it");
    assert_eq!(state(&error), Some(&SqlState::UNIQUE_VIOLATION));
}

#[test]
#[ignore = "ci"]
fn a_prepared_statement_fails_if_its_result_columns_change() {
    let cluster = Cluster::single(&[]);
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    client.batch_execute("CREATE TABLE t AS SELECT 1 AS n").expect("is made");
    let select = client.prepare("SELECT n FROM t").expect("is known");
    client.batch_execute("ALTER TABLE t ADD other int").expect("is altered");
    client.query_one(&select, &[]).expect("has the same columns");
    client.batch_execute("ALTER TABLE t ALTER n TYPE real").expect("is altered");
    let error = client.query_one(&select, &[]).expect_err("would be read as an integer");
    assert_eq!(error.as_db_error().and_then(|error| error.routine()), Some("RevalidateCachedQuery"));
}

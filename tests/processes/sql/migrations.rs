//! Schema changes beside other open schema changes, on different nodes.

use crate::sql::row_locks::{ask, ask_blocked, ask_waiting, run, start};
use crate::sql::statements::connect;

const RELATIONS: &str = "SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'v') ORDER BY 1";

#[test]
#[ignore = "ci"]
fn unrelated_changes_neither_wait_nor_get_lost() {
    let (cluster, mut a, mut b) = start();
    for level in ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"] {
        run(&mut b, "CREATE TABLE shared (id int PRIMARY KEY, n int)");
        run(
            &mut a,
            &format!("BEGIN ISOLATION LEVEL {level}; CREATE TABLE mine (k int); ALTER TABLE t ADD extra int"),
        );
        run(&mut a, "SAVEPOINT s; INSERT INTO mine VALUES (0); CREATE VIEW undone AS SELECT 1");
        run(&mut b, "CREATE TABLE theirs (k int)");
        run(&mut b, "CREATE UNIQUE INDEX shared_n ON shared (n)");
        run(&mut a, "ROLLBACK TO s; INSERT INTO mine VALUES (1); INSERT INTO shared VALUES (1, 7)");
        run(&mut b, "ANALYZE theirs; CREATE TABLE newest ()");
        if level == "READ COMMITTED" {
            assert_eq!(ask(&mut a, "SAVEPOINT s; SELECT count(*) FROM newest; ROLLBACK TO s"), "0");
        }
        assert_eq!(ask(&mut a, RELATIONS), "mine newest shared t theirs", "{level}");
        run(&mut b, "DROP TABLE newest");
        run(&mut b, "CREATE VIEW last AS SELECT 1");
        run(&mut a, "COMMIT");

        let mut third = connect(&cluster.nodes[2].ports.postgres);
        for client in [&mut a, &mut b, &mut third] {
            assert_eq!(ask(client, RELATIONS), "last mine shared t theirs", "{level}");
            assert_eq!(ask(client, "SELECT k FROM mine; SELECT count(extra) FROM t"), "1 0", "{level}");
        }
        assert_eq!(ask(&mut b, "INSERT INTO shared VALUES (2, 7)"), "23505", "{level}");
        run(&mut b, "DROP TABLE mine, shared, theirs; DROP VIEW last; ALTER TABLE t DROP extra");
    }
}

#[test]
#[ignore = "ci"]
fn conflicting_changes_wait_and_then_see_each_other() {
    let (cluster, mut a, mut b) = start();
    run(&mut a, "CREATE SCHEMA s; CREATE SCHEMA r; CREATE TYPE mood AS ENUM ('sad'); CREATE SEQUENCE q");
    for (first, second, answer) in [
        ("CREATE TABLE x (k int)", "CREATE TABLE x (k text)", "42P07"),
        ("CREATE TABLE y (k int)", "CREATE TABLE IF NOT EXISTS y (k text); SELECT count(k + 1) FROM y", "0"),
        ("CREATE SCHEMA twice", "CREATE SCHEMA twice", "42P06"),
        ("ALTER TABLE x RENAME TO z", "CREATE INDEX z ON y (k)", "42P07"),
        ("ALTER TABLE t ADD c int DEFAULT 4", "ALTER TABLE t ADD CHECK (c > 0); SELECT sum(c) FROM t", "12"),
        ("CREATE VIEW v AS SELECT c FROM t", "ALTER TABLE t DROP c", "2BP01"),
        ("ALTER TABLE t DROP n", "CREATE VIEW w AS SELECT n FROM t", "42703"),
        (
            "ALTER TABLE t RENAME code TO tag",
            "CREATE VIEW w AS SELECT * FROM t; SELECT count(tag) FROM w",
            "0",
        ),
        ("CREATE TABLE child (id int REFERENCES t)", "TRUNCATE t", "0A000"),
        ("CREATE TABLE s.inside (k int)", "DROP SCHEMA s", "2BP01"),
        ("DROP SCHEMA r", "CREATE TABLE r.inside (k int)", "3F000"),
        ("CREATE TABLE moody (m mood[])", "DROP TYPE mood", "2BP01"),
        ("DROP SEQUENCE q", "ALTER TABLE y ALTER k SET DEFAULT nextval('q')", "42P01"),
        (
            "INSERT INTO z VALUES (1); ALTER TABLE t ADD e int",
            "ALTER TABLE y ADD u uuid DEFAULT gen_random_uuid(), ADD FOREIGN KEY (k) REFERENCES t",
            "",
        ),
    ] {
        run(&mut a, &format!("BEGIN; {first}"));
        let found = ask_waiting(&cluster, &mut b, &format!("BEGIN; {second}"), || run(&mut a, "COMMIT"));
        assert_eq!(found, answer, "{first}; {second}");
        run(&mut b, "COMMIT");
    }
}

#[test]
#[ignore = "ci"]
fn a_write_during_an_open_truncate_is_not_lost() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE TABLE p (id int) PARTITION BY LIST (id); CREATE TABLE p1 PARTITION OF p DEFAULT");
    run(&mut a, "CREATE TABLE child (id int REFERENCES t); INSERT INTO child VALUES (1)");
    for (discard, table) in [
        ("TRUNCATE child", "child"),
        ("TRUNCATE t CASCADE", "child"),
        ("TRUNCATE p", "p"),
        ("DROP TABLE p1; CREATE TABLE p2 PARTITION OF p DEFAULT", "p"),
        ("DROP TABLE child; CREATE TABLE child (id int)", "child"),
        ("DO $$ BEGIN TRUNCATE child; INSERT INTO child VALUES (3); END $$", "child"),
        ("DROP SCHEMA public CASCADE; CREATE SCHEMA public; CREATE TABLE p (id int)", "p"),
    ] {
        run(&mut a, &format!("BEGIN; {discard}"));
        let insert = format!("INSERT INTO {table} VALUES (NULL)");
        assert_eq!(ask_blocked(&mut b, &insert, &mut a, "COMMIT"), ["", ""], "{discard}");
        assert_eq!(ask(&mut a, &format!("SELECT count(*) FROM {table} WHERE id IS NULL")), "1", "{discard}");
    }
}

#[test]
#[ignore = "ci"]
fn a_snapshot_does_not_silently_lose_a_partition() {
    let (_cluster, mut a, mut b) = start();
    run(&mut b, "CREATE TABLE p (id int) PARTITION BY LIST (id); CREATE TABLE base (id int)");
    run(
        &mut b,
        "CREATE TABLE q PARTITION OF p DEFAULT PARTITION BY LIST (id); CREATE TABLE heir () INHERITS (base)",
    );
    run(
        &mut b,
        "CREATE TABLE q1 PARTITION OF q FOR VALUES IN (1); CREATE TABLE q2 PARTITION OF q FOR VALUES IN (2)",
    );
    run(&mut b, "INSERT INTO p VALUES (1), (2); INSERT INTO heir VALUES (3)");
    for (change, table, before) in [
        ("ALTER TABLE q DETACH PARTITION q2", "p", "3"),
        ("DROP TABLE q1", "q", "1"),
        ("ALTER TABLE heir NO INHERIT base", "base", "3"),
    ] {
        let query = format!("SELECT sum(id) FROM {table}");
        // The rollback releases the query's table locks.
        let read = format!("BEGIN ISOLATION LEVEL REPEATABLE READ; SAVEPOINT s; {query}; ROLLBACK TO s");
        assert_eq!(ask(&mut a, &read), before);
        run(&mut b, change);
        for statement in [query, format!("DELETE FROM {table}")] {
            assert_eq!(ask(&mut a, &statement), "40001", "{change}; {statement}");
            run(&mut a, "ROLLBACK TO s");
        }
        assert_eq!(ask(&mut a, "SELECT count(*) FROM t; COMMIT"), "3");
    }
}

#[test]
#[ignore = "ci"]
fn functions_work_through_every_node_and_see_the_commits_that_they_waited_for() {
    let (cluster, mut a, mut b) = start();
    let body = "SELECT pg_advisory_xact_lock(1); SELECT sum(n) FROM t";
    run(
        &mut a,
        &format!(
            "CREATE FUNCTION total() RETURNS bigint LANGUAGE sql AS $$ SELECT count(*) FROM t; {body} $$"
        ),
    );
    run(&mut a, "BEGIN; SELECT pg_advisory_xact_lock(1); INSERT INTO t VALUES (4, 40)");
    assert_eq!(ask_waiting(&cluster, &mut b, "SELECT total()", || run(&mut a, "COMMIT")), "100");

    run(
        &mut b,
        "CREATE FUNCTION endless() RETURNS int LANGUAGE sql AS 'SELECT count(*) FROM t WHERE endless() > id'",
    );
    assert_eq!(ask(&mut a, "SELECT endless()"), "54001");
}

#[test]
#[ignore = "ci"]
fn a_repeated_text_follows_the_catalog_and_the_settings() {
    let (_cluster, mut a, mut b) = start();
    let mut repeat = |change: &str, query: &str, answer: &str| {
        run(&mut a, change);
        for _ in 0..3 {
            assert_eq!(ask(&mut a, query), answer, "{change}");
            let rows = a.query_typed(&format!("SELECT x::text FROM ({query}) AS q (x)"), &[]).expect(query);
            assert_eq!(rows[0].get::<_, &str>(0), answer, "{change}");
        }
    };
    let (sum, epoch) =
        ("SELECT sum(n) / 7 FROM t", "SELECT extract(epoch FROM timestamptz '1970-01-01')::int");
    repeat("", sum, "8");
    run(&mut b, "ALTER TABLE t ALTER n TYPE float8");
    repeat("", sum, "8.571428571428571");
    repeat("CREATE TEMP TABLE t AS SELECT 7 AS n", sum, "1");
    repeat("BEGIN; DROP TABLE t", sum, "8.571428571428571");
    repeat("ROLLBACK", sum, "1");
    repeat("SET TIME ZONE 'UTC'", epoch, "0");
    repeat("SET TIME ZONE 'Asia/Tokyo'", epoch, "-32400");
}

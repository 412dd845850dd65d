//! Behavior of sessions that no recorded script can show: limits, parameters and older catalogs.

use crate::harness::{now, run, shared, shown};
use crate::memory::Memory;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use trandb_sql::session::{Session, Shared, StatementResult};
use trandb_sql::value::Value;

#[test]
fn so_many_rows_of_a_transaction_wait_for_what_they_refer_to() {
    let mut session = Session::new(Arc::new(shared(64 << 20)), "trandb", 1);
    for text in [
        "CREATE TABLE a (id int PRIMARY KEY)",
        "CREATE TABLE b (a int REFERENCES a DEFERRABLE INITIALLY DEFERRED)",
        "BEGIN",
        "INSERT INTO b SELECT n FROM generate_series(1, 100000) AS n",
    ] {
        run(&mut session, text).expect(text);
    }
    run(&mut session, "INSERT INTO b VALUES (0)").expect("further checks have room in memory");
    let insert = "INSERT INTO b SELECT n FROM generate_series(1, 50000) AS n";
    let error = (0..20).find_map(|_| run(&mut session, insert).err()).expect("their memory is bounded");
    assert_eq!(error.state(), "54000");
}

#[test]
fn rows_are_compared_with_parameters_of_unknown_types() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    let text = "SELECT n FROM generate_series(1, 5) AS n WHERE (n, 'b') > ($1, $2)";
    let rows = now(async {
        let prepared = session.prepare(text, Vec::new()).await.expect("is prepared");
        session.execute(&prepared, &[Value::Int(4), Value::text("a")], true, None).await
    });
    let Ok(StatementResult::Rows { rows, .. }) = rows else { panic!("{rows:?}") };
    assert_eq!(rows, [[Value::Int(4)], [Value::Int(5)]]);
}

#[test]
fn long_names_of_an_earlier_release_stay_distinct() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    let [first, second] = ["x", "y"].map(|last| "n".repeat(70) + last);
    for name in [&first, &second] {
        // Only a session's parser truncates names.
        let script = trandb_sql_parser::script(&format!("CREATE TABLE {name} ({name}z int)"), &|_| true);
        let create = script.expect("parses").statements.pop().map(|(statement, _)| statement);
        now(async {
            let prepared = session.prepare_statement(create, Vec::new()).await.expect("is prepared");
            session.execute(&prepared, &[], true, None).await.expect("is created");
        });
    }
    run(&mut session, &format!("INSERT INTO {second} ({second}z) VALUES (1)")).expect("finds the table");
    assert_eq!(shown(&mut session, &format!("SELECT count({first}z) FROM {first}")), "0\n");
    assert_eq!(
        shown(
            &mut session,
            &format!("SELECT count(*), '{second}'::regclass::text = '{second}' FROM {second}")
        ),
        "1|t\n"
    );
}

#[test]
fn dependencies_are_derived_for_records_of_cluster_version_1() {
    let memory = Memory::default();
    let connect = |memory: Memory| {
        Session::new(Arc::new(Shared::new(Arc::new(memory), Arc::default(), 1 << 20)), "trandb", 1)
    };
    let mut old = connect(memory.clone());
    for text in [
        "CREATE SEQUENCE s",
        "CREATE TYPE mood AS ENUM ('sad')",
        "CREATE TABLE t (a int DEFAULT nextval('s'), b text CHECK (b <> 'sad'::mood::text), c int)",
        "CREATE VIEW v AS SELECT b FROM t",
    ] {
        run(&mut old, text).expect(text);
    }
    memory.age_records(|object| object.with_dependencies(None));
    assert_eq!(memory.records_with("dependencies"), 0);

    let mut new = connect(memory.clone());
    let listed =
        "SELECT classid, objid, refobjid, refobjsubid, deptype FROM pg_depend ORDER BY 1, 2, 3, 4, 5";
    let derived = shown(&mut new, listed);
    for stored in 0..2 {
        assert_eq!(memory.records_with("dependencies"), stored);
        for text in ["DROP SEQUENCE s", "DROP TYPE mood", "ALTER TABLE t DROP b"] {
            assert_eq!(shown(&mut new, text), "ERROR:  2BP01\n", "{text}");
        }
        run(&mut new, "ALTER TABLE t DROP IF EXISTS c").expect("nothing uses it");
        new = connect(memory.clone());
    }
    assert_eq!(shown(&mut new, listed), derived);
}

#[test]
fn a_temporary_view_reports_its_dropped_table() {
    let shared = Arc::new(shared(1 << 20));
    let mut owner = Session::new(shared.clone(), "trandb", 1);
    let mut other = Session::new(shared, "trandb", 2);
    run(&mut owner, "CREATE TABLE t (a int)").expect("is made");
    run(&mut owner, "CREATE TEMP VIEW v AS SELECT * FROM t").expect("is made");
    assert_eq!(run(&mut other, "SELECT * FROM v").expect_err("is not its own").state(), "42P01");
    run(&mut other, "DROP TABLE t").expect("nobody else knows the view");
    assert_eq!(run(&mut owner, "SELECT * FROM v").expect_err("has no table").state(), "42P01");
    run(&mut owner, "DROP VIEW v").expect("is dropped");
}

#[test]
fn explain_shows_estimated_and_actual_figures() {
    let mut session = Session::new(Arc::new(shared(64 << 20)), "trandb", 1);
    for text in [
        "CREATE TABLE t (id int PRIMARY KEY, a int)",
        "INSERT INTO t SELECT n, n % 3 FROM generate_series(1, 1500) AS n",
        "CREATE INDEX by_a ON t (a)",
    ] {
        run(&mut session, text).expect(text);
    }
    let query = "SELECT * FROM t WHERE a = 1";
    assert!(shown(&mut session, &format!("EXPLAIN {query}")).contains("Index Only Scan using by_a"));
    run(&mut session, "ANALYZE t").expect("is looked at");
    let plan = shown(&mut session, &format!("EXPLAIN ANALYZE {query}"));
    // A third of all rows is faster read without the index.
    for part in ["Seq Scan on t  (rows=500)", "rows=500 loops=1", "Rows Removed by Filter: 1000"] {
        assert!(plan.contains(part), "{plan}");
    }
    assert!(!plan.contains("Hint"), "{plan}");
    run(&mut session, "DROP INDEX by_a").expect("is dropped");
    // Nor would one help where so many rows are wanted.
    let plan = shown(&mut session, &format!("EXPLAIN ANALYZE {query}"));
    assert!(!plan.contains("Hint"), "{plan}");
    let plan = shown(&mut session, "EXPLAIN ANALYZE SELECT * FROM t WHERE a = 7");
    assert!(plan.contains("Hint: CREATE INDEX ON t (a)"), "{plan}");
}

#[test]
fn explain_analyze_does_what_it_shows() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    for text in [
        "CREATE TABLE t (id int PRIMARY KEY, a int)",
        "INSERT INTO t SELECT n, n % 3 FROM generate_series(1, 30) AS n",
        "PREPARE of_a (int) AS SELECT * FROM t WHERE a = $1",
        "PREPARE change (int, int) AS UPDATE t SET a = $2 WHERE a = $1",
    ] {
        run(&mut session, text).expect(text);
    }
    for (text, part) in [
        ("EXPLAIN DELETE FROM t", "Delete on t\n  ->  Seq Scan on t"),
        ("EXPLAIN (ANALYZE, COSTS) DELETE FROM t WHERE a = 0", "rows=10 loops=1"),
        ("EXPLAIN (ANALYZE off) DELETE FROM t", "Delete on t"),
        ("EXPLAIN EXECUTE change(1, 5)", "Update on t"),
        ("EXPLAIN ANALYZE EXECUTE change(1, 5)", "Rows: 10"),
        ("EXPLAIN ANALYZE EXECUTE of_a(5)", "Rows: 10"),
        ("EXPLAIN ANALYZE INSERT INTO t VALUES (100, 7), (101, 7)", "Rows: 2"),
        ("SELECT a, count(*) FROM t GROUP BY a ORDER BY a", "2|10\n5|10\n7|2\n"),
    ] {
        let plan = shown(&mut session, text);
        assert!(plan.contains(part), "{text}: {plan}");
    }
    // Drivers send values apart from the text.
    let plan = now(async {
        let text = "EXPLAIN ANALYZE SELECT * FROM t WHERE a = $1";
        let prepared = session.prepare(text, Vec::new()).await.expect("is prepared");
        session.execute(&prepared, &[Value::Int(7)], true, None).await
    });
    assert!(format!("{plan:?}").contains("Rows: 2"), "{plan:?}");
    run(&mut session, "SET default_transaction_read_only = on").expect("is set");
    for (text, state, why) in [
        ("EXPLAIN ANALYZE DELETE FROM t", "25006", "DELETE"),
        ("EXPLAIN (FORMAT XML) SELECT 1", "0A000", "EXPLAIN (FORMAT XML)"),
        ("EXPLAIN (FORMAT word) SELECT 1", "22023", "\"format\""),
        ("EXPLAIN (ANALYZE 7) SELECT 1", "22023", "\"analyze\""),
        ("EXPLAIN (COLOUR) SELECT 1", "42601", "\"colour\""),
        ("EXPLAIN EXECUTE nothing", "26000", "\"nothing\""),
        ("EXPLAIN CREATE TABLE u AS SELECT 1", "0A000", "CREATE TABLE"),
    ] {
        let error = run(&mut session, text).expect_err(text);
        assert!(error.state() == state && error.to_string().contains(why), "{text}: {error}");
    }
    assert!(run(&mut session, "EXPLAIN DELETE FROM t").is_ok(), "nothing is deleted");
}

#[test]
fn indexes_of_expressions_and_of_parts_are_used() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    for text in [
        "CREATE TABLE t (id int PRIMARY KEY, a text, b int, gone bool)",
        "CREATE INDEX by_lower ON t (lower(a))",
        "CREATE INDEX present ON t (b) WHERE NOT gone AND b > 0",
    ] {
        run(&mut session, text).expect(text);
    }
    for (condition, index) in [
        ("lower(a) = 'x'", "by_lower"),
        ("b = 5 AND b > 0 AND NOT gone", "present"),
        ("b = 5 AND NOT gone", "present"),
        ("b >= 0 AND NOT gone", "Seq Scan"),
        ("b = 5", "Seq Scan"),
        ("a = 'x'", "Seq Scan"),
    ] {
        let plan = shown(&mut session, &format!("EXPLAIN SELECT * FROM t WHERE {condition}"));
        assert!(plan.contains(index), "{condition}: {plan}");
    }
}

#[test]
fn tables_are_joined_with_those_that_they_belong_to() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    for text in [
        "CREATE TABLE a (id int PRIMARY KEY, b int)",
        "CREATE TABLE b (id int PRIMARY KEY, c int)",
        "CREATE TABLE c (id int PRIMARY KEY, name text)",
        "INSERT INTO a SELECT i, i % 300 FROM generate_series(0, 2999) i",
        "INSERT INTO b SELECT i, i % 30 FROM generate_series(0, 299) i",
        "INSERT INTO c SELECT i, 'n' || i FROM generate_series(0, 29) i",
    ] {
        run(&mut session, text).expect(text);
    }
    // In the statement's order these are 90,000 pairs before the first condition.
    let query = "SELECT * FROM a, c, b WHERE a.b = b.id AND b.c = c.id AND a.id = 2031";
    assert_eq!(shown(&mut session, query), "2031|231|21|n21|231|21\n");
    let plan = shown(&mut session, &format!("EXPLAIN {query}"));
    let places =
        ["on a", "on b", "on c"].map(|table| plan.find(table).unwrap_or_else(|| panic!("{table}: {plan}")));
    assert!(places.is_sorted(), "{plan}");
}

#[test]
fn binary_copies_are_read_again_however_they_are_cut() {
    let mut session = Session::new(Arc::new(shared(64 << 20)), "trandb", 1);
    let done = |session: &mut Session, text: &str| run(session, text).expect("is done");
    done(&mut session, "CREATE TABLE t (a bigint, b text, c numeric)");
    done(&mut session, "INSERT INTO t VALUES (1, 'ä', 1.50), (-2, NULL, NULL)");
    done(&mut session, "CREATE TABLE u (a bigint, b text, c numeric)");
    let StatementResult::CopyOut { messages, .. } = done(&mut session, "COPY t TO STDOUT (FORMAT binary)")
    else {
        panic!("rows were due")
    };
    assert_eq!(messages.len(), 3, "each row is a message of its own");
    let bytes = messages.concat();
    for size in [1, 7, bytes.len()] {
        let StatementResult::CopyIn(mut copy) = done(&mut session, "COPY u FROM STDIN BINARY") else {
            panic!("rows are due")
        };
        for part in bytes.chunks(size) {
            assert!(now(session.copy_data(&mut copy, part, false, true)).expect("is right").is_none());
        }
        now(session.copy_data(&mut copy, &[], true, true)).expect("is complete").expect("is over");
    }
}

#[test]
fn a_subquery_for_several_columns_runs_once_for_each_row() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    for text in [
        "CREATE TABLE t (id int PRIMARY KEY, a int, b text, c numeric(6, 1))",
        "CREATE SEQUENCE s",
        "INSERT INTO t VALUES (1), (2), (3)",
        "UPDATE t SET (a, b, c) = (SELECT nextval('s'), 'row ' || t.id, 1.25)",
    ] {
        run(&mut session, text).expect(text);
    }
    assert_eq!(
        shown(&mut session, "SELECT * FROM t ORDER BY id"),
        "1|1|row 1|1.3\n2|2|row 2|1.3\n3|3|row 3|1.3\n"
    );
    run(&mut session, "UPDATE t SET (b, c) = (SELECT 'x', 2 WHERE t.id = 2)")
        .expect("finds no row for others");
    assert_eq!(
        shown(&mut session, "SELECT * FROM t ORDER BY id"),
        "1|1|NULL|NULL\n2|2|x|2.0\n3|3|NULL|NULL\n"
    );
    let insert =
        "INSERT INTO t VALUES (1, 5) ON CONFLICT (id) DO UPDATE SET (a, b) = (SELECT excluded.a + t.a, 'y')";
    run(&mut session, insert).expect("changes the row");
    assert_eq!(shown(&mut session, "SELECT a, b FROM t WHERE id = 1"), "6|y\n");
}

#[test]
fn databases_have_schemas_of_their_own() {
    let shared = Arc::new(shared(1 << 20));
    let mut first = Session::new(shared.clone(), "trandb", 1);
    let mut second = Session::new(shared, "trandb", 2);
    for text in ["CREATE TABLE t (a int)", "INSERT INTO t VALUES (1)", "CREATE DATABASE other"] {
        run(&mut first, text).expect(text);
    }
    assert_eq!(run(&mut first, "CREATE DATABASE other").expect_err("is there").state(), "42P04");
    now(second.enter("other")).expect("is there");
    assert_eq!(
        shown(&mut second, "SELECT current_database(), count(*) FROM pg_class WHERE relname = 't'"),
        "other|0\n"
    );
    for text in [
        "CREATE TABLE t (b text, c serial)",
        "INSERT INTO t VALUES ('x')",
        "CREATE SCHEMA s",
        "CREATE TABLE s.u ()",
    ] {
        run(&mut second, text).expect(text);
    }
    assert_eq!(shown(&mut second, "SELECT * FROM public.t"), "x|1\n");
    assert_eq!(shown(&mut first, "SELECT * FROM t"), "1\n");
    assert_eq!(
        shown(&mut first, "SELECT count(*) FROM information_schema.tables WHERE table_name IN ('t', 'u')"),
        "1\n"
    );
    assert_eq!(shown(&mut first, "SELECT datname FROM pg_database ORDER BY 1"), "other\ntrandb\n");
    run(&mut first, "CREATE TYPE mood AS ENUM ('good', 'bad')").expect("is made");
    run(&mut second, "CREATE TYPE mood AS ENUM ('so-so')").expect("is another one");
    run(&mut second, "CREATE TABLE moods (m mood)").expect("has the second one's type");
    run(&mut second, "INSERT INTO moods VALUES ('so-so')").expect("which knows it");
    run(&mut first, "DROP TYPE mood").expect("nobody has it");
    assert_eq!(shown(&mut second, "SELECT * FROM moods"), "so-so\n");
    assert_eq!(run(&mut second, "DROP DATABASE other").expect_err("is in use").state(), "55006");
    run(&mut first, "DROP DATABASE other").expect("goes");
    assert_eq!(run(&mut second, "SELECT * FROM t").expect_err("has gone").state(), "3D000");
    assert_eq!(now(second.enter("other")).expect_err("has gone").state(), "3D000");
    assert_eq!(shown(&mut first, "SELECT * FROM t"), "1\n");
    run(&mut first, "DROP DATABASE IF EXISTS other").expect("there is none");
}

#[test]
fn a_transaction_notifies_and_listens_so_often_at_the_most() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    let notify =
        |count: u32| format!("SELECT count(pg_notify('c', n::text)) FROM generate_series(1, {count}) AS n");
    run(&mut session, &notify(10_000)).expect("are as many as there may be");
    assert_eq!(run(&mut session, &notify(10_001)).expect_err("is one too many").state(), "54000");
    run(&mut session, "BEGIN").expect("begins");
    run(&mut session, &notify(10_000)).expect("are as many as there may be");
    assert_eq!(run(&mut session, "NOTIFY c").expect_err("is one too many").state(), "54000");
    run(&mut session, "ROLLBACK").expect("ends");

    run(&mut session, "SELECT pg_notify('c', repeat('x', 7999))").expect("is as long as it may be");
    let error = run(&mut session, "SELECT pg_notify('c', repeat('x', 8000))").expect_err("is too long");
    assert_eq!(error.state(), "22023");

    run(&mut session, "BEGIN").expect("begins");
    for number in 0..10_000 {
        run(&mut session, &format!("LISTEN c{number}")).expect("may be listened to");
    }
    run(&mut session, "COMMIT").expect("is kept");
    assert_eq!(run(&mut session, "LISTEN other").expect_err("is one too many").state(), "54000");
    run(&mut session, "UNLISTEN c0").expect("makes room");
    run(&mut session, "LISTEN other").expect("has room");
}

/// The store leaves every fourth fragment to the session: see `memory`.
#[test]
fn fragments_find_what_the_session_would() {
    let memory = Memory::default();
    let shared = Shared::new(Arc::new(memory.clone()), Arc::default(), 64 << 20);
    let mut session = Session::new(Arc::new(shared), "trandb", 1);
    for text in [
        "CREATE TYPE mood AS ENUM ('sad', 'glad')",
        "CREATE TABLE t (id int PRIMARY KEY, a int, b numeric(9, 2), c text, d timestamptz, e float8, f char(4), g mood, h int[])",
        "INSERT INTO t SELECT n, n % 7, n / 4.0, 'n' || n % 5, '2026-01-01'::timestamptz + n * interval '1 hour', n / 8.0, 'x' || n % 3,
            CASE WHEN n % 2 = 0 THEN 'sad' ELSE 'glad' END::mood, ARRAY[n, n % 3] FROM generate_series(1, 400) n",
        "UPDATE t SET a = NULL WHERE id % 11 = 0",
        "ALTER TABLE t ADD COLUMN late int DEFAULT 5",
        "SET TIME ZONE 'Asia/Kolkata'",
    ] {
        run(&mut session, text).expect(text);
    }
    for query in [
        "SELECT count(*), count(a), sum(a), avg(b), min(c), max(d), sum(e), bool_and(a > 1), bool_or(a > 5), bit_or(a), late FROM t GROUP BY late",
        "SELECT a, round(stddev(b), 3), variance(a), min(f), max(g), max(h) FROM t WHERE id % 2 = 0 GROUP BY a ORDER BY a",
        "SELECT d::date, count(*) FILTER (WHERE c LIKE 'n1%'), sum(b * (1 - a)) FROM t WHERE f = 'x1' AND g > 'sad' GROUP BY 1 ORDER BY 1 LIMIT 9",
        "SELECT count(*) FROM t WHERE id > 400",
        "SELECT a, count(*) FROM t WHERE id > 400 GROUP BY a",
        "SELECT count(DISTINCT a), string_agg(c, '' ORDER BY id) FILTER (WHERE id < 9) FROM t",
        "SELECT a + 1, count(*) FROM (SELECT a, c FROM t WHERE late = 5) s WHERE c <> 'n3' GROUP BY 1 HAVING count(*) > 40 ORDER BY 1",
        "SELECT id, to_char(d, 'HH24:MI'), f, g, h FROM t WHERE id % 50 = 3 ORDER BY b DESC",
        "SELECT x.id, (SELECT count(*) FROM t y WHERE y.id > x.id AND y.a = x.a) FROM t x WHERE x.id > 390 ORDER BY 1",
        "SELECT g::text, count(*), max(repeat(c, 3000)) FROM t GROUP BY 1 ORDER BY 1",
        // Each node hands its groups on in several parts.
        "SELECT c, length(max(repeat(c, 60000))), count(*) FROM t GROUP BY 1 ORDER BY 1",
        "SELECT sum(1 / (id - 399)) FROM t",
        "SELECT id FROM t ORDER BY id OFFSET 395",
    ] {
        let before = memory.fragments.load(Ordering::Relaxed);
        let answers: Vec<String> = (0..4).map(|_| shown(&mut session, query)).collect();
        assert!(answers.iter().all(|answer| *answer == answers[0]), "{query}: {answers:?}");
        // One wants rows in order, the other one something else for each row.
        let stays_here = query.contains("ORDER BY id OFFSET") || query.contains("x.id, (SELECT");
        assert_eq!(memory.fragments.load(Ordering::Relaxed) == before, stays_here, "{query}");
    }
    assert_eq!(shown(&mut session, "SELECT sum(1 / (id - 399)) FROM t"), "ERROR:  22012\n");
}

#[test]
fn a_restarted_sequence_restarts_on_all_nodes() {
    let memory = Memory::default();
    let session = |_| {
        let shared = Shared::new(Arc::new(memory.clone()), Arc::default(), 1 << 20);
        Session::new(Arc::new(shared), "trandb", 1)
    };
    let mut nodes = [0, 1].map(session);
    run(&mut nodes[0], "CREATE TABLE t (id serial)").expect("is made");
    let insert = "INSERT INTO t DEFAULT VALUES RETURNING id";
    assert_eq!([0, 1, 1].map(|node| shown(&mut nodes[node], insert)), ["1\n", "2\n", "3\n"]);
    run(&mut nodes[0], "TRUNCATE t RESTART IDENTITY").expect("is emptied");
    assert_eq!([1, 0].map(|node| shown(&mut nodes[node], insert)), ["1\n", "2\n"]);
    run(&mut nodes[1], "ALTER SEQUENCE t_id_seq RESTART 500").expect("is changed");
    assert_eq!([0, 1].map(|node| shown(&mut nodes[node], insert)), ["500\n", "501\n"]);
}

#[test]
fn unsupported_forms_are_refused_by_name() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    run(&mut session, "CREATE TABLE t (a int)").expect("is made");
    for (text, state, why) in [
        ("CREATE RULE r AS ON DELETE TO t DO NOTHING", "0A000", "RULE"),
        ("CREATE INDEX ON t USING spgist (a)", "0A000", "spgist"),
        ("CREATE INDEX ON t (a other_ops)", "0A000", "other_ops"),
        ("SELECT ts_stat('SELECT 1')", "0A000", "ts_stat"),
        ("INSERT INTO t VALUES (1) ON CONFLICT DO", "42601", "end of input"),
        ("SELECT FROM t FOR KEY UPDATE", "42601", "UPDATE"),
    ] {
        let error = run(&mut session, text).expect_err(text);
        assert!(error.state() == state && error.to_string().contains(why), "{text}: {error}");
    }
}

#[test]
fn a_series_is_not_gathered_in_memory() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    let endless = "FROM generate_series(1, 1000000000000) n";
    assert_eq!(shown(&mut session, &format!("SELECT n {endless} OFFSET 2000 LIMIT 1")), "2001\n");
    for (rows, answer) in [
        ("generate_series(1, 1000000000000), unnest(ARRAY[1]) IS NULL", "2001|t\n"),
        ("* FROM generate_series(0.5, 1e15) WITH ORDINALITY", "2000.5|2001\n"),
        ("generate_series('2000-01-01'::timestamp, '3000-01-01', '1 s')", "2000-01-01 00:33:20\n"),
    ] {
        assert_eq!(shown(&mut session, &format!("SELECT {rows} OFFSET 2000 LIMIT 1")), answer);
    }
    let error = run(&mut session, &format!("SELECT array_agg(n) {endless}")).expect_err("is too much");
    assert_eq!(error.state(), "53200");
}

#[test]
fn xmin_detects_updates_of_rows_without_a_version() {
    let memory = Memory::default();
    let session = |memory: Memory| {
        Session::new(Arc::new(Shared::new(Arc::new(memory), Arc::default(), 64 << 20)), "trandb", 1)
    };
    let update = |session: &mut Session, value: i32, seen: &str| {
        shown(session, &format!("UPDATE t SET n = {value} WHERE xmin = '{}' RETURNING xmin", seen.trim()))
    };

    let mut session = session(memory.clone());
    run(&mut session, "CREATE TABLE t (id int PRIMARY KEY, n int)").expect("is created");
    memory.put_old_row("t", &[Value::Int(1), Value::Int(1)]);
    let first = shown(&mut session, "SELECT xmin FROM t");
    let second = update(&mut session, 1, &first);
    assert_eq!(shown(&mut session, "SELECT xmin FROM t"), second);
    assert_ne!(second, first);
    assert_eq!(update(&mut session, 3, &first), "");
}

#[test]
fn a_variable_or_column_named_xmin_hides_the_system_column() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    for text in [
        "CREATE TABLE points AS SELECT x FROM generate_series(1, 5) x",
        "CREATE TABLE boxes AS SELECT 7 AS xmin",
        "CREATE FUNCTION right_of(xmin int) RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM points WHERE x > xmin'",
        "CREATE FUNCTION left_of(xmin int) RETURNS bigint LANGUAGE plpgsql AS 'BEGIN RETURN count(*) FROM points WHERE x < xmin; END'",
    ] {
        run(&mut session, text).expect(text);
    }
    assert_eq!(shown(&mut session, "SELECT right_of(2), left_of(2)"), "3|1\n");
    assert_eq!(shown(&mut session, "UPDATE boxes SET xmin = xmin + 1 RETURNING xmin"), "8\n");
    assert_eq!(shown(&mut session, "SELECT xmin FROM boxes, points WHERE x = 1 FOR UPDATE"), "8\n");
}

//! The shortcuts for short statements and functions give the same results as the general paths.

use crate::harness::{run, shared, shown};
use crate::memory::Memory;
use std::sync::Arc;
use trandb_sql::session::{Session, Shared};

fn session_after(statements: &[&str]) -> Session {
    let mut session = Session::new(Arc::new(shared(64 << 20)), "trandb", 1);
    for text in statements {
        run(&mut session, text).expect(text);
    }
    session
}

#[test]
fn a_block_of_sequence_values_ends_with_its_counter() {
    let memory = Memory::default();
    let shared = Shared::new(Arc::new(memory.clone()), Arc::default(), 64 << 20);
    let mut session = Session::new(Arc::new(shared), "trandb", 1);
    run(&mut session, "CREATE SEQUENCE s").expect("is created");
    assert_eq!(shown(&mut session, "SELECT max(nextval('s')) FROM generate_series(1, 99)"), "99\n");

    memory.replace_counters();
    assert_eq!(shown(&mut session, "SELECT nextval('s')"), "1\n");
}

#[test]
fn a_cascade_beside_a_partial_index_does_not_scan_for_each_parent() {
    for (predicate, parents, scans) in [("parent IS NOT NULL", 5, "0\n"), ("id < 0", 100, "1\n")] {
        let mut session = session_after(&[
            "CREATE TABLE parents (id int PRIMARY KEY)",
            "CREATE TABLE children (id int PRIMARY KEY, parent int REFERENCES parents ON DELETE CASCADE)",
            &format!("CREATE INDEX ON children (parent) WHERE {predicate}"),
            "INSERT INTO parents SELECT generate_series(1, 500)",
            "INSERT INTO children SELECT id, id FROM parents",
            &format!("DELETE FROM parents WHERE id <= {parents}"),
        ]);
        let counted = "SELECT seq_scan FROM pg_stat_user_tables WHERE relname = 'children'";
        assert_eq!(shown(&mut session, counted), scans, "{predicate}");
    }
}

#[test]
fn a_lookup_by_key_returns_what_a_full_scan_does() {
    let mut session = session_after(&[
        "CREATE TABLE t (a text, b int, c char(200), d numeric, PRIMARY KEY (a, b))",
        "INSERT INTO t VALUES ('x/y', 1, 'one', 0)",
        "INSERT INTO t (b, a) VALUES (2, 'x/y')",
        "ALTER TABLE t ADD e int DEFAULT 7",
    ]);
    for (query, expected) in [
        ("SELECT e, b, c::text, a FROM t WHERE a = 'x/y' AND b = 1", "7|1|one|x/y\n"),
        ("SELECT d FROM t WHERE a = 'x/y' AND b = 2 LIMIT 1", "NULL\n"),
        ("SELECT b FROM t WHERE a = 'x/y' AND b = 1 LIMIT 0", ""),
        ("SELECT b FROM t WHERE a = 'x/y' AND b = 1 OFFSET 1", ""),
        ("SELECT 1 / d FROM t WHERE a = 'x/y' AND b = 1", "ERROR:  22012\n"),
        ("SELECT 1 / d FROM t WHERE a = 'x/y' AND b = 1 AND d > 0", ""),
        ("SELECT b FROM t WHERE a = 'x/y' AND b = (SELECT NULL::int)", ""),
        ("SELECT generate_series(1, b) FROM t WHERE a = 'x/y' AND b = 2", "1\n2\n"),
        ("SELECT (SELECT count(*) FROM t u WHERE u.b <= t.b) FROM t WHERE a = 'x/y' AND b = 2", "2\n"),
    ] {
        for disabled in ["", "access_paths"] {
            run(&mut session, &format!("SET trandb.disabled_rules = '{disabled}'")).expect("is a rule");
            assert_eq!(shown(&mut session, query), expected, "{query} without {disabled:?}");
        }
    }
}

#[test]
fn a_prepared_key_range_serves_any_bounds() {
    let mut session = session_after(&[
        "CREATE TABLE t (id int PRIMARY KEY, k int)",
        "INSERT INTO t SELECT n, n % 1000 FROM generate_series(1, 300) n",
        "PREPARE total(int, int) AS SELECT count(*), sum(id) FROM t WHERE id BETWEEN $1 AND $2",
    ]);
    for (bounds, expected) in [
        ("101, 200", "100|15050\n"),
        ("200, 101", "0|NULL\n"),
        ("NULL, 5", "0|NULL\n"),
        ("-2147483648, 2147483647", "300|45150\n"),
    ] {
        assert_eq!(shown(&mut session, &format!("EXECUTE total({bounds})")), expected, "{bounds}");
    }
}

#[test]
fn inlined_functions_behave_like_called_ones() {
    // A `SET` clause keeps a function from being inlined.
    let results = ["", "SET lock_timeout = 0"].map(|clause| {
        let mut session = session_after(&[]);
        for (header, body) in [
            ("ratio(a int, b int) RETURNS smallint", "a / b"),
            ("fallback(a int) RETURNS int STRICT", "coalesce(a, 9)"),
            (
                "nested(a int) RETURNS int",
                "CASE WHEN a >= 0 THEN nullif(a, 0) + ratio(100, a) ELSE fallback(NULL) END",
            ),
            ("twice(a anyelement) RETURNS anyelement", "a + a"),
            ("down(a int) RETURNS int", "CASE WHEN a = 0 THEN 0 ELSE down(a - 1) + 1 END"),
        ] {
            let text = format!("CREATE FUNCTION {header} LANGUAGE sql {clause} AS 'SELECT {body}'");
            run(&mut session, &text).expect(&text);
        }
        let outer =
            "CREATE FUNCTION caller(a int) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN nested(a) + 1; END'";
        run(&mut session, outer).expect("is created");

        let calls = [
            "caller(5)",
            "caller(0)",
            "nested(0)",
            "nested(-1)",
            "ratio(100000, 1)",
            "twice(2), twice(1.5)",
            "down(20)",
        ];
        calls.map(|call| {
            let text = format!("SELECT {call}");
            let context = run(&mut session, &text).err().and_then(|error| error.fields().context.clone());
            (shown(&mut session, &text), context)
        })
    });
    assert_eq!(results[0], results[1]);
    let values = results[0].each_ref().map(|(value, _)| value.trim_end());
    assert_eq!(values, ["26", "ERROR:  22012", "ERROR:  22012", "NULL", "ERROR:  22003", "4|3.0", "20"]);
}

#[test]
fn a_function_follows_changes_between_its_statements() {
    let mut session = session_after(&[
        "CREATE TABLE log (step int, value text)",
        "CREATE FUNCTION label() RETURNS text LANGUAGE sql AS $$ SELECT 'old ' || current_setting('app.x') $$",
        "DO $do$ BEGIN
            FOR step IN 1..3 LOOP
                PERFORM set_config('app.x', step::text, true);
                INSERT INTO log VALUES (step, label());
                BEGIN
                    PERFORM set_config('app.x', 'lost', true), 1 / (step - step);
                EXCEPTION WHEN division_by_zero THEN
                    INSERT INTO log VALUES (step, current_setting('app.x'));
                END;
                IF step = 2 THEN
                    CREATE OR REPLACE FUNCTION label() RETURNS text LANGUAGE sql AS $$ SELECT 'new' $$;
                END IF;
            END LOOP;
        END $do$",
    ]);
    let logged = shown(&mut session, "SELECT value FROM log ORDER BY step, value");
    assert_eq!(logged, "1\nold 1\n2\nold 2\n3\nnew\n");
}

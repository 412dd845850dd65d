//! The figures and formats of `EXPLAIN ANALYZE`.

use super::harness::{run, shown};
use super::memory::Memory;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use trandb_sql::session::{Session, Shared};

/// Every third child has no parent, and only the parents with even keys up to 4,000 have children.
fn session() -> (Session, Memory) {
    let memory = Memory::default();
    let shared = Shared::new(Arc::new(memory.clone()), Arc::default(), 64 << 20);
    let mut session = Session::new(Arc::new(shared), "trandb", 1);
    for text in [
        "CREATE TABLE parent (id int PRIMARY KEY, n int, name text)",
        "CREATE TABLE child (id int, line int, kind int, name text, PRIMARY KEY (id, line))",
        "CREATE TABLE kinds (id int PRIMARY KEY, name text)",
        "INSERT INTO parent SELECT id, id % 10, 'p' || id % 10 FROM generate_series(1, 6000) id WHERE id % 3 > 0",
        "INSERT INTO child SELECT id, line, id % 8, 'c' || line FROM generate_series(2, 4000, 2) id, generate_series(1, 2) line",
        "INSERT INTO kinds VALUES (0, 'a'), (2, 'b'), (3, 'c')",
        "ANALYZE",
    ] {
        run(&mut session, text).expect(text);
    }
    (session, memory)
}

fn explained(session: &mut Session, options: &str, statement: &str) -> Value {
    let output = shown(session, &format!("EXPLAIN (ANALYZE, FORMAT JSON{options}) {statement}"));
    serde_json::from_str::<Value>(&output).expect(&output)[0].take()
}

/// Lists each node with its rows and those that its filter removed. Scans are named by their table.
fn list_counts(node: &Value, counts: &mut Vec<String>) {
    let name = node["Relation Name"].as_str().or(node["Node Type"].as_str()).expect("has a type");
    let removed = node["Rows Removed by Filter"].as_u64().unwrap_or(0);
    assert_eq!(node["Actual Loops"], 1, "{node}");
    counts.push(format!("{name} {} -{removed}", node["Actual Rows"]));
    node["Plans"].as_array().into_iter().flatten().for_each(|input| list_counts(input, counts));
}

#[test]
fn nodes_in_fragments_show_their_own_row_counts() {
    let (mut session, memory) = session();
    // `upper` is not vectorized.
    for (query, expected) in [
        ("SELECT * FROM child WHERE line = 1", &["child 2000 -2000"][..]),
        ("SELECT count(*) FROM child", &["Aggregate 1 -0", "child 4000 -0"]),
        (
            "SELECT kind, sum(id) FROM child WHERE line = 1 GROUP BY kind",
            &["Aggregate 4 -0", "child 2000 -2000"],
        ),
        (
            "SELECT count(*) FROM child WHERE kind = 2 AND upper(name) = 'C1'",
            &["Aggregate 1 -0", "child 500 -3500"],
        ),
        (
            "SELECT id FROM child WHERE line = 2 ORDER BY kind + id LIMIT 3",
            &["Limit 3 -0", "Top-N Sort 3 -0", "child 2000 -2000"],
        ),
        (
            "SELECT count(k.name) FROM child c JOIN kinds k ON k.id = c.kind WHERE c.line = 1",
            &["Aggregate 1 -0", "Hash Join 1000 -0", "child 2000 -2000", "kinds 3 -0"],
        ),
        (
            "SELECT c.id, k.name FROM child c JOIN kinds k ON k.id = c.kind WHERE upper(c.name) <> 'C2'",
            &["Hash Join 1000 -0", "child 2000 -2000", "kinds 3 -0"],
        ),
        (
            "SELECT sum(p.n) FROM child c JOIN parent p USING (id) WHERE c.line = 1 AND p.n < 5",
            &["Aggregate 1 -0", "Hash Join 801 -0", "child 2000 -2000", "parent 2000 -2000"],
        ),
        (
            "SELECT c.line, p.n FROM child c JOIN parent p USING (id) WHERE upper(c.name) <> 'C2' AND upper(p.name) <> 'P2'",
            &["Hash Join 1067 -0", "child 2000 -2000", "parent 3600 -400"],
        ),
        (
            "SELECT count(p.n) FROM child c LEFT JOIN parent p USING (id)",
            &["Aggregate 1 -0", "Hash Join 4000 -0", "child 4000 -0", "parent 4000 -0"],
        ),
    ] {
        // The store refuses every fourth fragment, which then runs in the session.
        for _ in 0..4 {
            let (before, mut counts) = (memory.fragments.load(Ordering::Relaxed), Vec::new());
            let output = explained(&mut session, "", query);
            list_counts(&output["Plan"], &mut counts);
            counts.sort();
            assert_eq!(counts, expected, "{query}: {output:#}");
            assert!(memory.fragments.load(Ordering::Relaxed) > before, "{query}: {output:#}");
        }
    }
}

#[test]
fn a_change_of_one_row_shows_its_scan() {
    let (mut session, _) = session();
    for (statement, expected) in [
        ("UPDATE kinds SET name = 'x' WHERE id = 2", "kinds 1 -0"),
        ("UPDATE kinds SET name = 'y' WHERE id = 2 AND name = 'b'", "kinds 0 -1"),
        ("UPDATE kinds SET name = 'y' WHERE id = 2 AND name = 'x'", "kinds 1 -0"),
        ("DELETE FROM kinds WHERE id = 2", "kinds 1 -0"),
        ("DELETE FROM kinds WHERE id = 2", "kinds 0 -0"),
    ] {
        let mut counts = Vec::new();
        list_counts(&explained(&mut session, "", statement)["Plan"]["Plans"][0], &mut counts);
        assert_eq!(counts, [expected], "{statement}");
    }
}

#[test]
fn timing_and_summary_can_be_left_out() {
    let (mut session, _) = session();
    let query = "SELECT name FROM kinds";
    let mut output = explained(&mut session, "", query);
    assert!(
        output["Plan"].take()["Actual Total Time"].is_number() && output["Execution Time"].take().is_number()
    );
    assert_eq!(
        output,
        json!({"Plan": null, "Rows": 3, "Execution Time": null, "Round Trips": 0, "Lock Waits": 0})
    );

    let output = explained(&mut session, ", TIMING OFF, SUMMARY OFF", query);
    assert_eq!(output.as_object().map(serde_json::Map::len), Some(1), "{output}");
    assert!(output["Plan"]["Actual Total Time"].is_null(), "{output}");
    assert_eq!(
        shown(&mut session, &format!("EXPLAIN (ANALYZE, TIMING OFF, SUMMARY OFF) {query}")),
        "Seq Scan on kinds  (rows=3) (actual rows=3 loops=1)\n  Partitions: all\n"
    );
}

#[test]
fn a_function_gets_the_same_summary() {
    let (mut session, _) = session();
    let function = "CREATE FUNCTION plan() RETURNS SETOF text LANGUAGE plpgsql AS
        $$ BEGIN RETURN QUERY EXECUTE 'EXPLAIN ANALYZE SELECT * FROM kinds'; END $$";
    run(&mut session, function).expect("is created");
    assert!(shown(&mut session, "SELECT * FROM plan()").ends_with("Round Trips: 0\nLock Waits: 0\n"));
}

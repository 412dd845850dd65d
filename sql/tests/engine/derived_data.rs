//! Data that follows from other data, where PostgreSQL cannot judge: which statements rewrite a table, and the version gate of sequences.

use crate::harness::{run, shared, shown};
use std::sync::Arc;
use trandb_sql::session::Session;

fn session_with(statements: &[&str]) -> Session {
    let mut session = Session::new(Arc::new(shared(64 << 20)), "trandb", 1);
    statements.iter().for_each(|text| drop(run(&mut session, text).expect(text)));
    session
}

#[test]
fn a_wider_type_rewrites_a_table_only_if_a_stored_expression_may_change() {
    let mut session = session_with(&[
        "CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n > 0), state varchar(5) CHECK (state IN ('new', 'old') AND state <> ''))",
        "CREATE INDEX ON t (lower(state)) WHERE state LIKE 'n%'",
    ]);
    for (change, rewrites) in [
        ("id TYPE bigint", false),
        ("state TYPE varchar(9)", false),
        ("state TYPE text", false),
        ("n TYPE bigint", true),
    ] {
        let keyspaces =
            |session: &Session| session.with_keyspaces(|all| Vec::from_iter(all.map(str::to_owned)));
        let before = keyspaces(&session);
        run(&mut session, &format!("ALTER TABLE t ALTER {change}")).expect(change);
        assert_eq!(keyspaces(&session) != before, rewrites, "{change}");
    }
}

#[test]
fn a_wider_type_recomputes_generated_columns_and_checks_their_foreign_keys() {
    let mut session = session_with(&[
        "CREATE TABLE known (hex text PRIMARY KEY)",
        "INSERT INTO known VALUES ('ffffffff')",
        "CREATE TABLE t (n int, hex text GENERATED ALWAYS AS (to_hex(n)) STORED REFERENCES known)",
        "INSERT INTO t VALUES (-1)",
    ]);
    let widen = "ALTER TABLE t ALTER n TYPE bigint";
    assert_eq!(run(&mut session, widen).expect_err("the new value is not known").state(), "23503");
    run(&mut session, "INSERT INTO known VALUES ('ffffffffffffffff')").expect("is inserted");
    run(&mut session, widen).expect("the new value is known");
    assert_eq!(shown(&mut session, "SELECT hex FROM t"), "ffffffffffffffff\n");
}

#[test]
fn a_concurrent_refresh_of_more_rows_than_fit_in_memory_succeeds() {
    let mut session = Session::new(Arc::new(shared(1 << 20)), "trandb", 1);
    for text in [
        "CREATE TABLE t AS SELECT generate_series(1, 12000) AS n",
        "CREATE MATERIALIZED VIEW m AS TABLE t",
        "CREATE MATERIALIZED VIEW bare AS SELECT FROM t WHERE n BETWEEN -2 AND 1",
        "UPDATE t SET n = -n",
        "REFRESH MATERIALIZED VIEW CONCURRENTLY m",
        "REFRESH MATERIALIZED VIEW CONCURRENTLY bare",
    ] {
        run(&mut session, text).expect(text);
    }
    assert_eq!(
        shown(&mut session, "SELECT count(*), max(n), (SELECT count(*) FROM bare) FROM m"),
        "12000|-1|2\n"
    );
}

//! A unique index that the existing rows violate names a duplicated key, with PostgreSQL's words.

use crate::harness::{run, shared};
use std::sync::Arc;
use trandb_sql::session::Session;

#[test]
fn every_kind_of_build_names_the_key() {
    let changes = [
        ("CREATE UNIQUE INDEX ON t (a, b)", "(a, b)=(7, 7.50)"),
        ("CREATE UNIQUE INDEX ON t (abs(a))", "(abs(a))=(7)"),
        ("ALTER TABLE t ADD UNIQUE (b)", "(b)=(7.50)"),
        ("ALTER TABLE t ADD UNIQUE (b) DEFERRABLE", "(b)=(7.50)"),
        ("ALTER TABLE t ADD PRIMARY KEY (a)", "(a)=(7)"),
    ];
    // The larger table is loaded in sorted batches, and its first one is stored before the duplicate is read.
    for rows in [10, 20_000] {
        let mut session = Session::new(Arc::new(shared(64 << 20)), "trandb", 1);
        let fill = format!("INSERT INTO t SELECT n, n + 0.50 FROM generate_series(1, {rows}) n");
        for statement in
            ["CREATE TABLE t (a int, b numeric, c serial)", &fill, "INSERT INTO t VALUES (7, 7.50)"]
        {
            run(&mut session, statement).expect(statement);
        }
        for (change, key) in changes {
            for first in ["SELECT 1", "BEGIN"] {
                run(&mut session, first).expect(first);
                let error = run(&mut session, change).expect_err(change);
                let expected = format!("Key {key} is duplicated.");
                assert_eq!(
                    error.fields().detail.as_deref(),
                    Some(&*expected),
                    "{rows} rows: {first}; {change}"
                );
                run(&mut session, "ROLLBACK").expect("rolls back");
            }
        }
    }
}

//! `REFRESH MATERIALIZED VIEW CONCURRENTLY` beside readers and other refreshes.

use crate::sql::row_locks::{ask, ask_blocked, run, start};

const REFRESH: &str = "REFRESH MATERIALIZED VIEW CONCURRENTLY m";
const SUM: &str = "SELECT sum(n) FROM m";

#[test]
#[ignore = "ci"]
fn readers_keep_their_snapshots() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE MATERIALIZED VIEW m AS SELECT id, n FROM t; CREATE UNIQUE INDEX ON m (id)");
    for (level, sees_refresh) in
        [("READ COMMITTED", true), ("REPEATABLE READ", false), ("SERIALIZABLE", false)]
    {
        // The reader takes its snapshot with the view, or without it.
        for first in [SUM, "SELECT sum(n) FROM t"] {
            let old = ask(&mut b, &format!("BEGIN ISOLATION LEVEL {level}; {first}"));
            run(&mut a, "UPDATE t SET n = n + 1 WHERE id = 1");
            run(&mut a, REFRESH);
            let new = ask(&mut a, SUM);
            assert_ne!(new, old);
            assert_eq!(
                ask(&mut b, &format!("{SUM}; COMMIT")),
                if sees_refresh { new } else { old },
                "{level}"
            );
        }
    }
}

#[test]
#[ignore = "ci"]
fn two_refreshes_add_a_row_once() {
    let (_cluster, mut a, mut b) = start();
    run(&mut a, "CREATE MATERIALIZED VIEW m AS SELECT id, n FROM t");
    run(&mut a, "INSERT INTO t VALUES (4, 40)");
    run(&mut a, &format!("BEGIN; {REFRESH}"));
    assert_eq!(ask_blocked(&mut b, REFRESH, &mut a, "COMMIT"), ["", ""]);
    assert_eq!(ask(&mut a, SUM), "100");

    run(&mut a, "INSERT INTO t VALUES (5, 50)");
    run(&mut b, "BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE t");
    run(&mut a, REFRESH);
    assert_eq!(ask(&mut b, &format!("{REFRESH}; COMMIT")), "40001");
    assert_eq!(ask(&mut a, SUM), "150");
}

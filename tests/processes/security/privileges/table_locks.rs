//! `LOCK TABLE` and `pg_locks` across nodes.

use super::{ask, expect, run, sign_in};
use crate::harness::{Cluster, eventually};
use postgres::Client;

/// Each mode, and the modes that it conflicts with.
const MODES: [(&str, &str); 8] = [
    ("ACCESS SHARE", ".......x"),
    ("ROW SHARE", "......xx"),
    ("ROW EXCLUSIVE", "....xxxx"),
    ("SHARE UPDATE EXCLUSIVE", "...xxxxx"),
    ("SHARE", "..xx.xxx"),
    ("SHARE ROW EXCLUSIVE", "..xxxxxx"),
    ("EXCLUSIVE", ".xxxxxxx"),
    ("ACCESS EXCLUSIVE", "xxxxxxxx"),
];

fn wait_for_locks(client: &mut Client, expected: &str) {
    eventually("pg_locks shows the locks", || {
        let locks = ask(client, "SELECT mode, granted FROM pg_locks WHERE NOT fastpath ORDER BY granted");
        if locks == expected { Ok(()) } else { Err(locks) }
    });
}

#[test]
#[ignore = "ci"]
fn table_locks_exclude_statements_on_other_nodes() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let [mut holder, mut other] = [0, 1].map(|node| sign_in(&cluster.nodes[node], "ada"));
    let (count, insert) = ("SELECT count(*) FROM t", "INSERT INTO t VALUES (1)");
    run(&mut holder, "CREATE TABLE t (n int)");

    // A lock waits for an earlier write.
    run(&mut other, &format!("BEGIN; {insert}"));
    std::thread::scope(|scope| {
        scope.spawn(|| run(&mut holder, "BEGIN; LOCK t IN EXCLUSIVE MODE"));
        wait_for_locks(&mut other, "ExclusiveLock|f");
        run(&mut other, "COMMIT");
    });
    expect(&mut holder, &[(count, "1"), ("COMMIT", "")]);

    // The snapshot is taken after the wait.
    run(&mut other, &format!("BEGIN; {insert}"));
    std::thread::scope(|scope| {
        scope.spawn(|| run(&mut holder, "BEGIN ISOLATION LEVEL REPEATABLE READ; LOCK t IN EXCLUSIVE MODE"));
        wait_for_locks(&mut other, "ExclusiveLock|f");
        run(&mut other, "COMMIT; SET lock_timeout = '300ms'");
    });
    expect(&mut holder, &[(count, "2"), (insert, "")]);
    expect(
        &mut other,
        &[(count, "2"), (insert, "55P03"), ("SELECT FROM t FOR SHARE", "55P03"), ("TRUNCATE t", "55P03")],
    );
    run(&mut holder, "COMMIT; BEGIN; SAVEPOINT before; LOCK t");
    expect(&mut other, &[(count, "55P03"), ("RESET lock_timeout", "")]);
    run(&mut holder, "ROLLBACK TO before; SELECT pg_advisory_xact_lock(1, 2)");
    expect(
        &mut other,
        &[
            (count, "3"),
            ("SELECT locktype, classid, objid, objsubid FROM pg_locks WHERE NOT fastpath", "advisory|1|2|2"),
        ],
    );
    run(&mut holder, "COMMIT");

    for (held, conflicts) in MODES {
        run(&mut holder, &format!("BEGIN; LOCK t IN {held} MODE"));
        for ((wanted, _), mark) in MODES.into_iter().zip(conflicts.chars()) {
            let (wait, expected) = if mark == 'x' { ("NOWAIT", "55P03") } else { ("", "") };
            let lock = format!("LOCK t IN {wanted} MODE {wait} -- beside {held}");
            expect(
                &mut other,
                &[("BEGIN; SET LOCAL lock_timeout = '20s'", ""), (&lock, expected), ("ROLLBACK", "")],
            );
        }
        run(&mut holder, "SELECT FROM t FOR UPDATE; UPDATE t SET n = n + 1; COMMIT");
    }
}

#[test]
#[ignore = "ci"]
fn a_wait_for_a_row_is_listed_on_other_nodes() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let [mut holder, mut other] = [0, 1].map(|node| sign_in(&cluster.nodes[node], "ada"));
    run(&mut holder, "CREATE TABLE t (n int); INSERT INTO t VALUES (1)");
    run(&mut holder, "BEGIN; UPDATE t SET n = 2");
    run(&mut other, "SET lock_timeout = '60s'");
    std::thread::scope(|scope| {
        scope.spawn(|| run(&mut other, "UPDATE t SET n = 3"));
        wait_for_locks(&mut holder, "ExclusiveLock|f\nExclusiveLock|t");
        let waits = "SELECT locktype, relation::regclass, wait_event_type FROM pg_locks JOIN pg_stat_activity USING (pid)
                     WHERE NOT granted";
        let blocks =
            "SELECT h.pid = pg_backend_pid() FROM pg_locks h JOIN pg_locks w USING (locktype, transactionid)
                      WHERE h.granted AND NOT w.granted";
        let own =
            "SELECT locktype, mode FROM pg_locks WHERE fastpath AND pid = pg_backend_pid() ORDER BY 1, 2";
        let held = "relation|AccessShareLock\nrelation|RowExclusiveLock\nvirtualxid|ExclusiveLock";
        expect(&mut holder, &[(waits, "tuple|t|Lock"), (blocks, "t"), (own, held), ("COMMIT", "")]);
    });
    wait_for_locks(&mut holder, "");
}

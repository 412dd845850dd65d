//! A lock excludes: a holder that has lost it cannot commit, and healthy nodes lose none.

use crate::harness::{Cluster, Node, Placement, eventually, trandb};
use crate::sql::row_locks::{ask, pid, run, start, wait_for_blockers};
use crate::sql::statements::connect;
use postgres::{Client, NoTls};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};
use trandb_client::{ErrorCode, Isolation, TxnOptions};

/// Longer than a node may be silent.
const FREEZE: Duration = Duration::from_secs(5);

const SCHEMA: &str = "CREATE TABLE seats (id int PRIMARY KEY); INSERT INTO seats SELECT generate_series(1, 20); \
                      CREATE TABLE gate (id int); CREATE TABLE turnstile (id int); CREATE TABLE sales (id int)";

/// Statements that take a lock, each with one that takes a conflicting lock.
const CONFLICTS: [(&str, &str); 7] = [
    ("SELECT FROM seats WHERE id = 1 FOR UPDATE", "SELECT FROM seats WHERE id = 1 FOR KEY SHARE"),
    ("SELECT FROM seats WHERE id = 2 FOR NO KEY UPDATE", "SELECT FROM seats WHERE id = 2 FOR SHARE"),
    ("SELECT FROM seats WHERE id = 3 FOR SHARE", "SELECT FROM seats WHERE id = 3 FOR NO KEY UPDATE"),
    ("SELECT FROM seats WHERE id = 4 FOR KEY SHARE", "SELECT FROM seats WHERE id = 4 FOR UPDATE"),
    ("SELECT pg_advisory_xact_lock(1)", "SELECT pg_advisory_xact_lock_shared(1)"),
    ("LOCK TABLE gate IN EXCLUSIVE MODE", "LOCK TABLE gate IN SHARE MODE"),
    (
        "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; LOCK TABLE turnstile IN EXCLUSIVE MODE",
        "LOCK TABLE turnstile IN SHARE MODE",
    ),
];

fn session(node: &Node) -> Client {
    connect(&node.ports.postgres)
}

/// Opens a transaction for each of [`CONFLICTS`].
fn hold_all(node: &Node) -> [Client; CONFLICTS.len()] {
    CONFLICTS.map(|(lock, _)| {
        let mut holder = session(node);
        run(&mut holder, &format!("BEGIN; {lock}"));
        holder
    })
}

#[track_caller]
fn assert_all_held(rival: &mut Client) {
    for (_, conflicting) in CONFLICTS {
        assert_eq!(
            ask(rival, &format!("BEGIN; SET LOCAL lock_timeout = 50; {conflicting}")),
            "55P03",
            "{conflicting}"
        );
        run(rival, "ROLLBACK");
    }
}

#[test]
#[ignore = "ci"]
fn a_holder_that_has_lost_its_lock_cannot_commit_after_its_rival() {
    let (cluster, mut rival, _) = start();
    run(&mut rival, &format!("{SCHEMA}; CREATE SEQUENCE numbers"));
    let (frozen, other) = (&cluster.nodes[1], &cluster.nodes[0]);
    for last in ["INSERT INTO sales VALUES (1); COMMIT", "COMMIT"] {
        let (holders, mut of_session) = (hold_all(frozen), session(frozen));
        run(&mut of_session, "SELECT pg_advisory_lock(2), pg_advisory_lock(2)");
        let mut releasing = session(frozen);
        run(&mut releasing, "SELECT pg_advisory_lock(5)");
        let mut resuming = [(3, "lock"), (4, "unlock")].map(|(key, call)| (session(frozen), key, call));
        for (session, key, _) in &mut resuming {
            run(
                session,
                &format!("SELECT pg_advisory_lock({key}); BEGIN; INSERT INTO sales VALUES (4); SAVEPOINT s"),
            );
        }
        let options = TxnOptions { isolation: Isolation::ReadCommitted, ..TxnOptions::default() };
        let txn = frozen.client().begin_with(options).expect("begins");
        txn.lock("seat").and_then(|()| txn.put("sale", "")).expect("locks");

        // No rival writes anything, and all have ended when the holders return.
        frozen.sigstop();
        for conflicting in CONFLICTS
            .map(|(_, conflicting)| conflicting)
            .into_iter()
            .chain(["SELECT pg_advisory_xact_lock(generate_series(2, 5))"])
        {
            eventually("the rival commits", || {
                rival
                    .batch_execute(&format!("ROLLBACK; BEGIN; {conflicting}; COMMIT"))
                    .or_else(|error| rival.batch_execute("ROLLBACK").and(Err(error)))
            });
        }
        eventually("the key is locked", || {
            other.try_client()?.begin().and_then(|txn| txn.lock("seat").and_then(|()| txn.commit()))
        });
        frozen.sigcont();

        for (mut holder, (lock, _)) in holders.into_iter().zip(CONFLICTS) {
            assert_eq!(ask(&mut holder, last), "40001", "{lock}; {last}");
        }
        assert_eq!(txn.commit().expect_err("has lost its lock").code, ErrorCode::Conflict);
        for (mut session, key, call) in resuming {
            assert_eq!(ask(&mut session, "SELECT"), "55P03");
            run(&mut session, &format!("ROLLBACK TO s; SELECT pg_advisory_{call}({key})"));
            assert_eq!(ask(&mut session, "COMMIT"), "40001", "after {call}");
        }
        assert_eq!(ask(&mut releasing, "SELECT pg_advisory_unlock(5)"), "f");
        run(&mut releasing, "INSERT INTO gate VALUES (1)");
        assert_eq!(ask(&mut of_session, "SELECT"), "55P03");
        for too_little in ["SELECT", "SELECT pg_advisory_lock_shared(2)", "SELECT pg_advisory_unlock(2)"] {
            run(&mut of_session, too_little);
            assert_eq!(ask(&mut of_session, "INSERT INTO sales VALUES (2)"), "55P03", "{too_little}");
        }
        assert_eq!(ask(&mut of_session, "SELECT setval('numbers', 5)"), "55P03");
        run(&mut of_session, "SELECT pg_advisory_lock(2)");
        run(&mut of_session, "INSERT INTO sales VALUES (3)");
        run(&mut of_session, "SELECT pg_advisory_unlock_all()");
    }
    assert_eq!(ask(&mut rival, "SELECT id FROM sales"), "3 3");
}

#[test]
#[ignore = "ci"]
fn a_frozen_single_node_keeps_its_locks_and_transactions() {
    let cluster = Cluster::start_with(1, &[], vec![("TRANDB_TXN__IDLE_TIMEOUT_MS", "4000".to_owned())]);
    let (node, mut rival) = (&cluster.nodes[0], session(&cluster.nodes[0]));
    run(&mut rival, SCHEMA);
    let (holders, mut waiter) = (hold_all(node), session(node));
    let waiter_pid = pid(&mut waiter);
    scope(|scope| {
        let waiting = scope.spawn(|| ask(&mut waiter, "SELECT id FROM seats WHERE id = 1 FOR UPDATE"));
        let is_blocked = format!("SELECT cardinality(pg_blocking_pids({waiter_pid}))");
        eventually("the session waits", || {
            if ask(&mut rival, &is_blocked) == "1" { Ok(()) } else { Err("not yet") }
        });
        for _ in 0..2 {
            node.sigstop();
            sleep(FREEZE);
            node.sigcont();
            assert_all_held(&mut rival);
        }
        assert!(!waiting.is_finished());
        for mut holder in holders {
            run(&mut holder, "INSERT INTO sales VALUES (1); COMMIT");
        }
        assert_eq!(waiting.join().expect("no panic"), "1");
    });
}

#[test]
#[ignore = "ci"]
fn a_client_that_reads_slowly_keeps_its_locks() {
    let cluster = Cluster::start_with(1, &[], vec![("TRANDB_TXN__IDLE_TIMEOUT_MS", "1000".to_owned())]);
    let [mut holder, mut rival] = [(); 2].map(|()| session(&cluster.nodes[0]));
    run(&mut holder, "SELECT pg_advisory_lock(1)");
    // The result exceeds the sockets' buffers.
    let mut result = holder
        .copy_out("COPY (SELECT repeat('x', 100000) FROM generate_series(1, 400)) TO STDOUT")
        .expect("begins");
    sleep(Duration::from_secs(4));
    assert_eq!(ask(&mut rival, "SELECT pg_try_advisory_lock(1)"), "f");
    assert_eq!(std::io::copy(&mut result, &mut std::io::sink()).expect("is sent"), 400 * 100_001);
}

#[test]
#[ignore = "ci"]
fn locks_outlast_a_gather_a_split_a_merge_and_drains() {
    reshape_under_locks(&[500], false);
}

/// The first holder's locks take several pages, and the second one's become a span.
#[test]
#[ignore = "long/scale-out: takes minutes"]
fn any_number_of_locks_outlasts_a_gather_a_split_a_merge_and_drains() {
    reshape_under_locks(&[15_000, 60_000], true);
}

/// For each size, a transaction locks a table of so many rows.
fn reshape_under_locks(sizes: &[u32], spills: bool) {
    let settings = vec![("TRANDB_TXN__SPILL_BYTES", "16777216".to_owned())];
    let cluster = Cluster::start_with(3, Placement::Spread.flags(), settings);
    let mut rival = session(&cluster.nodes[0]);
    run(&mut rival, SCHEMA);
    let mut holders = Vec::from(hold_all(&cluster.nodes[1]));
    for rows in sizes {
        run(&mut rival, &format!("CREATE TABLE t{rows} (id int PRIMARY KEY)"));
        run(&mut rival, &format!("INSERT INTO t{rows} SELECT generate_series(1, {rows})"));
        let mut holder = session(&cluster.nodes[2]);
        run(&mut holder, &format!("BEGIN; SELECT count(*) FROM (SELECT FROM t{rows} FOR UPDATE) locked"));
        holders.push(holder);
    }
    assert!(!spills || cluster.nodes[2].metric("trandb_txn_spills_total", &[]) >= 1.0);

    let mut change = |command: &str| {
        let (code, _, error) = trandb(&cluster.addrs(), &command.split(' ').collect::<Vec<_>>());
        assert_eq!(code, 0, "{command}: {error}");
        assert_all_held(&mut rival);
        for (rows, id) in sizes.iter().flat_map(|&rows| [1, rows / 2, rows].map(|id| (rows, id))) {
            let probe = format!("SELECT FROM t{rows} WHERE id = {id} FOR SHARE NOWAIT");
            assert_eq!(ask(&mut rival, &probe), "55P03", "{probe}, after {command}");
        }
    };
    let newest =
        || cluster.nodes[0].view().partitions.iter().map(|partition| partition.id.0).max().expect("exists");
    change("cluster gather trandb");
    change(&format!("cluster split {}", newest()));
    change(&format!("cluster merge {}", newest() - 1));
    for node in 1..=3 {
        change(&format!("cluster drain n{node}"));
        change(&format!("cluster drain n{node} --undo"));
    }
    for mut holder in holders {
        run(&mut holder, "INSERT INTO sales VALUES (1); COMMIT");
    }
}

#[test]
#[ignore = "ci"]
fn locks_are_free_when_commit_or_rollback_returns() {
    let (cluster, mut holder, mut prober) = start();
    cluster.wait_spread();
    run(&mut holder, SCHEMA);
    for end in ["COMMIT", "ROLLBACK", "INSERT INTO sales VALUES (1); COMMIT"].repeat(30) {
        run(&mut holder, "BEGIN; SELECT FROM seats FOR UPDATE; SELECT pg_advisory_xact_lock(1)");
        run(&mut holder, end);
        let probe = "SELECT count(*) FROM (SELECT FROM seats FOR UPDATE SKIP LOCKED) free; \
                     SELECT count(*) FROM (SELECT FROM seats FOR UPDATE NOWAIT) free; SELECT pg_try_advisory_xact_lock(1)";
        assert_eq!(ask(&mut prober, probe), "20 20 t", "after {end}");
    }
}

#[test]
#[ignore = "ci"]
fn a_waiter_does_not_poll_and_is_woken_by_a_cancellation_or_timeout() {
    /// In the middle of a request that would wait for 15 s.
    const WAIT: Duration = Duration::from_secs(5);
    const WAKE_MAX: Duration = Duration::from_secs(5);
    let cluster = Cluster::start(3, Placement::Colocated.flags());
    let mut holder = session(&cluster.nodes[0]);
    run(&mut holder, SCHEMA);
    run(&mut holder, "BEGIN; SELECT FROM seats FOR UPDATE; SELECT pg_advisory_lock(1)");
    let holder_pid = pid(&mut holder);

    // On two of the nodes, the lone statement is forwarded.
    let ends =
        [("", "57014"), ("SET statement_timeout = '5s'", "57014"), ("SET lock_timeout = '5s'", "55P03")];
    let statements = ["DELETE FROM seats WHERE id = #", "BEGIN; DELETE FROM seats WHERE id = #"];
    let mut cases = Vec::new();
    for node in &cluster.nodes {
        cases.extend(ends.into_iter().flat_map(|end| statements.map(|statement| (node, end, statement))));
    }
    cases.push((&cluster.nodes[1], ends[0], "SELECT pg_advisory_lock(1)"));
    let count = cases.len() as f64;
    scope(|scope| {
        for (id, (node, (setting, state), statement)) in (1..).zip(cases) {
            scope.spawn(move || {
                let mut waiter = session(node);
                run(&mut waiter, setting);
                let (token, began) = (waiter.cancel_token(), Instant::now());
                if setting.is_empty() {
                    scope.spawn(move || {
                        sleep(WAIT);
                        token.cancel_query(NoTls).expect("is sent");
                    });
                }
                assert_eq!(
                    ask(&mut waiter, &statement.replace('#', &id.to_string())),
                    state,
                    "{setting}; {statement}"
                );
                assert!((WAIT..WAIT + WAKE_MAX).contains(&began.elapsed()), "{setting}; {statement}");
            });
        }
    });
    let requests: f64 =
        cluster.nodes.iter().map(|node| node.metric("trandb_txn_lock_wait_seconds_count", &[])).sum();
    assert!(requests <= 5.0 * count, "{requests} requests of {count} waiters");

    // The waiters have left their queues, so the next one is first.
    let mut next = session(&cluster.nodes[2]);
    let next_pid = pid(&mut next);
    scope(|scope| {
        let locked = scope.spawn(|| ask(&mut next, "BEGIN; SELECT id FROM seats WHERE id = 1 FOR UPDATE"));
        wait_for_blockers(&mut holder, &next_pid, &[&holder_pid]);
        run(&mut holder, "COMMIT");
        assert_eq!(locked.join().expect("no panic"), "1");
    });
}

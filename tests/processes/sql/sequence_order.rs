//! Sequence values rise in real time across sessions and nodes.

use crate::harness::{Cluster, StopOnDrop, eventually};
use crate::sql::row_locks::{ask, ask_blocked, run};
use crate::sql::statements::connect;
use postgres::Client;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};

const INSERT: &str = "INSERT INTO events DEFAULT VALUES RETURNING id";

/// Three nodes with a session on each.
fn start(flags: &[&str]) -> (Cluster, Vec<Client>) {
    let cluster = Cluster::start(3, flags);
    cluster.wait_voters(3);
    let mut sessions: Vec<Client> = cluster.nodes.iter().map(|node| connect(&node.ports.postgres)).collect();
    run(&mut sessions[0], "CREATE TABLE events (id bigserial PRIMARY KEY); CREATE SEQUENCE s");
    (cluster, sessions)
}

fn number(session: &mut Client, statements: &str) -> i64 {
    let answer = ask(session, statements);
    answer.parse().unwrap_or_else(|_| panic!("{statements}: {answer}"))
}

/// The IDs of inserts through each node in turn, in autocommit mode and in blocks.
fn insert_in_turn(sessions: &mut [Client]) -> Vec<i64> {
    let in_block = format!("BEGIN; {INSERT}; COMMIT");
    (0..120)
        .map(|turn| number(&mut sessions[turn % 3], if turn % 2 == 0 { INSERT } else { &in_block }))
        .collect()
}

/// The position of the node that leads the first partition.
fn leader(cluster: &Cluster) -> usize {
    let leads = |at: &usize| cluster.nodes[*at].metric("trandb_raft_is_leader", &["partition=\"1\""]) > 0.0;
    eventually("a leader", || (0..3).find(leads).ok_or("none"))
}

#[test]
#[ignore = "ci"]
fn ids_rise_while_their_leader_fails_freezes_and_stops() {
    let (mut cluster, mut sessions) = start(&[]);
    assert!(insert_in_turn(&mut sessions).is_sorted());

    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.ports.postgres.clone()).collect();
    let (is_over, highest, done) = (AtomicBool::new(false), AtomicI64::new(0), AtomicUsize::new(0));
    let draw = |address: &str, statements: &str| {
        let (host, port) = address.rsplit_once(':').expect("it has a port");
        let mut session = None;
        while !is_over.load(Ordering::Relaxed) {
            let connect = || {
                Client::connect(
                    &format!("host={host} port={port} user=trandb dbname=trandb"),
                    postgres::NoTls,
                )
                .ok()
            };
            let Some(mut client) = session.take().or_else(connect) else {
                std::thread::sleep(std::time::Duration::from_millis(50));
                continue;
            };
            let before = highest.load(Ordering::SeqCst);
            if let Ok(value) =
                ask(&mut client, statements).strip_prefix("id ").unwrap_or_default().parse::<i64>()
            {
                assert!(value > before, "{value} was drawn after {before}");
                highest.fetch_max(value, Ordering::SeqCst);
                done.fetch_add(1, Ordering::Relaxed);
                session = Some(client);
            }
        }
    };
    let progress = || {
        let enough = done.load(Ordering::Relaxed) + 300;
        eventually("values", || if done.load(Ordering::Relaxed) >= enough { Ok(()) } else { Err("too few") });
    };

    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&is_over);
        for address in &addresses {
            for statements in [
                "SELECT 'id ' || nextval('events_id_seq')",
                "INSERT INTO events DEFAULT VALUES RETURNING 'id ' || id",
            ] {
                scope.spawn(move || draw(address, statements));
            }
        }
        for fault in ["freeze", "kill", "stop"] {
            progress();
            let victim = leader(&cluster);
            let node = &mut cluster.nodes[victim];
            match fault {
                "freeze" => node.sigstop(),
                "kill" => node.kill9(),
                _ => {
                    node.sigterm();
                    node.wait_exit();
                }
            }
            progress();
            if fault == "freeze" {
                node.sigcont();
            } else {
                node.restart_with(&[]);
                node.wait_ready();
            }
        }
        progress();
    });
}

#[test]
#[ignore = "ci"]
fn a_spread_database_keeps_the_order_unless_a_sequence_has_a_cache() {
    let (cluster, mut sessions) = start(&["--partitions", "6"]);
    cluster.wait_spread();
    assert!(insert_in_turn(&mut sessions).is_sorted());

    run(&mut sessions[0], "ALTER SEQUENCE events_id_seq CACHE 2");
    let ids = insert_in_turn(&mut sessions);
    assert!(!ids.is_sorted());
    for session in 0..3 {
        assert!(ids.iter().skip(session).step_by(3).is_sorted(), "{ids:?}");
    }
    assert_eq!(ask(&mut sessions[0], "ALTER DATABASE trandb WITH sequence_order = strict"), "42601");
}

#[test]
#[ignore = "ci"]
fn bulk_statements_take_their_values_together_and_return_the_rest() {
    let (cluster, mut sessions) = start(&[]);
    let follower = (leader(&cluster) + 1) % 3;
    let mut expected = 1;
    for insert in [
        "INSERT INTO events SELECT FROM generate_series(1, 3000)",
        "INSERT INTO events SELECT nextval('events_id_seq') FROM generate_series(1, 3000)",
    ] {
        let plan = ask(&mut sessions[follower], &format!("BEGIN; EXPLAIN ANALYZE {insert}; COMMIT"));
        let count =
            plan.split("Round Trips: ").nth(1).and_then(|rest| rest.split(' ').next()?.parse::<u32>().ok());
        assert!(count.is_some_and(|count| count < 50), "{plan}");

        expected += 3000;
        assert_eq!(
            number(&mut sessions[follower], "BEGIN; SELECT last_value FROM events_id_seq; COMMIT"),
            expected - 1
        );
        assert_eq!(number(&mut sessions[(follower + 1) % 3], INSERT), expected);
        expected += 1;
    }

    run(&mut sessions[follower], "CREATE TABLE numbered AS SELECT generate_series(1, 100)");
    run(&mut sessions[follower], "ALTER TABLE numbered ADD id serial");
    assert_eq!(number(&mut sessions[follower], "INSERT INTO numbered DEFAULT VALUES RETURNING id"), 101);
}

#[test]
#[ignore = "ci"]
fn forwarded_inserts_lose_no_values_to_unrelated_schema_changes() {
    let (cluster, mut sessions) = start(&[]);
    let (mut changer, is_over) =
        (connect(&cluster.nodes[leader(&cluster)].ports.postgres), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&is_over);
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                run(&mut changer, "COMMENT ON SCHEMA public IS 'x'; COMMENT ON SCHEMA public IS NULL");
            }
        });
        let ids = Vec::from_iter((0..120).map(|turn| number(&mut sessions[turn % 3], INSERT)));
        // A leader that moves or takes a second to answer leaves a gap too.
        assert!(ids.windows(2).filter(|pair| pair[1] != pair[0] + 1).count() <= 2, "{ids:?}");
    });
}

#[test]
#[ignore = "ci"]
fn a_statement_draws_later_values_after_it_has_waited() {
    let (_cluster, mut sessions) = start(&[]);
    let [holder, waiter, _] = &mut sessions[..] else { unreachable!("there are three") };
    run(holder, "INSERT INTO events VALUES (1)");
    run(
        holder,
        "CREATE FUNCTION draw_twice(wait text) RETURNS bigint LANGUAGE plpgsql AS $$
        BEGIN PERFORM nextval('s') FROM generate_series(1, 100); EXECUTE wait; RETURN nextval('s'); END $$",
    );
    for lock in ["SELECT FROM events FOR UPDATE", "SELECT FROM pg_advisory_xact_lock(1)"] {
        run(holder, &format!("BEGIN; {lock}"));
        let waiting = format!("BEGIN; SELECT draw_twice('{lock}'); COMMIT");
        let [later, earlier] = ask_blocked(waiter, &waiting, holder, "SELECT nextval('s'); COMMIT");
        assert!(later.parse::<i64>().ok() > earlier.parse().ok(), "{later} was drawn after {earlier}");
    }
}

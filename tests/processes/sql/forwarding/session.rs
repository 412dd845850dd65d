//! A forwarded statement behaves as it would in its client's session.

use super::{create_probe, forwarded, forwarding_session, start, while_forwarded};
use crate::backups::cli;
use crate::harness::{Node, eventually};
use crate::sql::row_locks::{ask, ask_blocked, ask_waiting, pid, run, wait_for_blockers};
use crate::sql::statements::connect;
use crate::sql::states::{create_plain_owner, sign_in};
use postgres::fallible_iterator::FallibleIterator;
use postgres::{Client, Config, NoTls};
use std::sync::{Arc, Mutex};
use std::time::Duration;

fn plain(node: &Node) -> Client {
    connect(&node.ports.postgres)
}

#[test]
#[ignore = "ci"]
fn a_forwarded_statement_has_its_callers_identity_and_settings() {
    let cluster = start(vec![("TRANDB_PEER__TRANSPORT", "auto".to_owned())]);
    create_plain_owner(&cluster);
    run(&mut sign_in(&cluster.nodes[0], "ada", "trandb"), "CREATE ROLE clerk; GRANT clerk TO bob");
    let mut owner = sign_in(&cluster.nodes[0], "bob", "shop");
    create_probe(&mut owner);
    run(
        &mut owner,
        "CREATE TABLE notes (id int PRIMARY KEY, tenant text, n int);
         INSERT INTO notes VALUES (1, 'a', 0), (2, 'b', 0);
         ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
         CREATE POLICY own ON notes USING (tenant = current_setting('app.tenant'));
         GRANT SELECT, UPDATE ON notes TO clerk;
         CREATE FUNCTION wipe() RETURNS void LANGUAGE plpgsql AS 'BEGIN DELETE FROM notes; END'",
    );

    let (node, mut bob) = forwarding_session(&cluster, |node| sign_in(node, "bob", "shop"));
    let own = pid(&mut bob);
    let who = "UPDATE notes SET n = n + 1 RETURNING concat_ws(',', id, current_user, session_user, current_database(), pg_backend_pid())";
    while_forwarded(node, || {
        assert_eq!(ask(&mut bob, who), format!("1,bob,bob,shop,{own} 2,bob,bob,shop,{own}"))
    });
    run(&mut bob, "SET ROLE clerk; SET app.tenant = 'b'; SET TimeZone = 'Asia/Tokyo'");
    while_forwarded(node, || assert_eq!(ask(&mut bob, who), format!("2,clerk,bob,shop,{own}")));
    while_forwarded(node, || assert_eq!(ask(&mut bob, "SELECT wipe()"), "42501"));
    let noon = "UPDATE notes SET n = 0 RETURNING timestamptz '2020-01-01 12:00Z'::text";
    while_forwarded(node, || assert_eq!(ask(&mut bob, noon), "2020-01-01 21:00:00+09"));

    // The extended protocol, with parameters.
    let statement =
        bob.prepare("UPDATE notes SET n = $1 WHERE tenant = $2 RETURNING n").expect("it is valid");
    while_forwarded(node, || {
        assert_eq!(bob.query_one(&statement, &[&7, &"b"]).expect("one row").get::<_, i32>(0), 7);
        assert_eq!(bob.execute(&statement, &[&7, &"a"]).expect("it runs"), 0);
    });

    // A setting that the statement changes stays in its session, and in no other.
    let change = "UPDATE notes SET n = 0 RETURNING set_config('app.tenant', 'a', false)";
    while_forwarded(node, || {
        run(&mut bob, "SET app.tenant = 'b'");
        assert_eq!(ask(&mut bob, change), "a");
    });
    assert_eq!(ask(&mut bob, "SHOW app.tenant"), "a");
    run(&mut bob, "SET app.tenant = 'b'");
    while_forwarded(node, || assert_eq!(ask(&mut bob, who), format!("2,clerk,bob,shop,{own}")));
}

#[test]
#[ignore = "ci"]
fn the_effects_of_a_forwarded_statement_reach_its_session() {
    let cluster = start(Vec::new());
    let mut setup = plain(&cluster.nodes[0]);
    create_probe(&mut setup);
    run(
        &mut setup,
        "CREATE TABLE t (id serial PRIMARY KEY, code int CONSTRAINT one_code UNIQUE);
         INSERT INTO t (code) VALUES (1);
         CREATE TABLE u (id serial PRIMARY KEY);
         CREATE FUNCTION tell() RETURNS int LANGUAGE plpgsql AS $$
         BEGIN INSERT INTO t DEFAULT VALUES; RAISE WARNING 'inserted' USING HINT = 'a hint'; NOTIFY news, 'row'; RETURN currval('t_id_seq'); END $$;
         CREATE FUNCTION stage() RETURNS int LANGUAGE plpgsql AS $$
         BEGIN INSERT INTO u DEFAULT VALUES; CREATE TEMP TABLE staged AS SELECT 5 AS n; RETURN lastval(); EXCEPTION WHEN OTHERS THEN RETURN -1; END $$;
         CREATE FUNCTION hold() RETURNS void LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_lock(9); END';
         CREATE PROCEDURE twice() LANGUAGE plpgsql AS 'BEGIN INSERT INTO u DEFAULT VALUES; COMMIT; INSERT INTO u DEFAULT VALUES; END'",
    );

    let notices = Arc::new(Mutex::new(Vec::new()));
    let (node, mut client) = forwarding_session(&cluster, |node| {
        let (host, port) = node.ports.postgres.rsplit_once(':').expect("an address has a port");
        let mut config: Config = format!("host={host} port={port} user=trandb").parse().expect("it is valid");
        let notices = notices.clone();
        config.notice_callback(move |notice| {
            notices.lock().unwrap().push(format!(
                "{} {} {:?}",
                notice.severity(),
                notice.message(),
                notice.hint()
            ));
        });
        config.connect(NoTls).expect("it connects")
    });
    let own = pid(&mut client);
    run(&mut setup, "LISTEN news");
    let mut calls = 0;
    while_forwarded(node, || {
        let id = ask(&mut client, "SELECT tell()");
        calls += 1;
        assert_eq!(ask(&mut client, "SELECT lastval()"), id);
        assert_eq!(ask(&mut client, "UPDATE t SET code = 1 WHERE id = 1 RETURNING currval('t_id_seq')"), id);
        assert_eq!(std::mem::take(&mut *notices.lock().unwrap()), ["WARNING inserted Some(\"a hint\")"]);
        let heard =
            setup.notifications().timeout_iter(Duration::from_secs(60)).next().unwrap().expect("one arrives");
        assert_eq!((heard.payload(), heard.process_id().to_string()), ("row", own.clone()));
    });
    let counted = "SELECT sum(calls) FROM pg_stat_statements WHERE query = 'SELECT tell()'";
    let counts = cluster.nodes.iter().filter_map(|node| ask(&mut plain(node), counted).parse::<u32>().ok());
    assert_eq!(counts.sum::<u32>(), calls);

    while_forwarded(node, || {
        let error = client.execute("INSERT INTO t (code) VALUES (1)", &[]).expect_err("the code is taken");
        let error = error.as_db_error().expect("it is the server's");
        assert_eq!(
            (error.code().code(), error.schema(), error.table(), error.constraint(), error.detail()),
            ("23505", Some("public"), Some("t"), Some("one_code"), Some("Key (code)=(1) already exists."))
        );
    });

    // A result that is too large for the log entry.
    let wide = "UPDATE t SET code = 1 WHERE id = 1 RETURNING repeat('x', 50000)";
    while_forwarded(node, || assert_eq!(ask(&mut client, wide).len(), 50_000));

    // A session never sees a sequence go back, wherever its statements run.
    let mut last = 0;
    for round in 0..60 {
        let (begin, commit) = if round / 15 % 2 == 0 { ("BEGIN", "COMMIT") } else { ("SELECT", "SELECT") };
        run(&mut client, begin);
        let id: i32 = ask(&mut client, "INSERT INTO t DEFAULT VALUES RETURNING id").parse().expect("an ID");
        run(&mut client, commit);
        assert!(id > std::mem::replace(&mut last, id), "round {round}");
    }

    // Work that needs the session itself runs there, once, and without a gap in its sequences.
    run(&mut client, "SELECT 1 AS marker");
    run(
        &mut client,
        "DO 'BEGIN UPDATE t SET code = 1 WHERE id = 1; PERFORM pg_stat_statements_reset(); END'",
    );
    assert_eq!(
        ask(&mut client, "SELECT count(*) FROM pg_stat_statements WHERE query LIKE '%AS marker'"),
        "0"
    );
    run(&mut client, "CALL twice()");
    run(&mut client, "SELECT hold()");
    assert_eq!(ask(&mut client, "SELECT pg_advisory_unlock(9)"), "t");
    assert_eq!(ask(&mut client, "SELECT stage()"), "3");
    assert_eq!(ask(&mut client, "UPDATE staged SET n = n + 1 RETURNING n"), "6");
    assert_eq!(ask(&mut client, "SELECT id FROM u ORDER BY id"), "1 2 3");

    cli(&cluster, "setting set feature.forwarding off");
    eventually("nothing is forwarded", || {
        let before = forwarded(node, "statement");
        run(&mut plain(node), "UPDATE t SET code = 1 WHERE id = 1");
        if forwarded(node, "statement") > before { Err("a statement was") } else { Ok(()) }
    });
}

#[test]
#[ignore = "ci"]
fn a_second_attempt_has_all_of_its_time_and_no_values_from_before_a_restart() {
    let cluster = start(Vec::new());
    let (mut holder, mut other) = (plain(&cluster.nodes[0]), plain(&cluster.nodes[0]));
    create_probe(&mut holder);
    run(
        &mut holder,
        "CREATE TABLE t (id serial PRIMARY KEY); CREATE TABLE g (k int PRIMARY KEY, v int); INSERT INTO g VALUES (1, 0)",
    );
    run(
        &mut holder,
        "CREATE PROCEDURE slow() LANGUAGE plpgsql AS $$ BEGIN INSERT INTO t DEFAULT VALUES; PERFORM pg_sleep(3); COMMIT; END $$",
    );
    let (_, mut client) = forwarding_session(&cluster, plain);

    // The leader hands it back at its COMMIT.
    run(&mut client, "SET statement_timeout = '5900ms'");
    run(&mut client, "CALL slow()");
    run(&mut client, "RESET statement_timeout");

    // At this level, the holder's commit makes the statement run again.
    run(&mut client, "SET default_transaction_isolation = 'repeatable read'");
    run(&mut holder, "DELETE FROM t; SELECT setval('t_id_seq', 5000)");
    run(&mut holder, "BEGIN; UPDATE g SET v = 1");
    let statement = "WITH new AS (INSERT INTO t DEFAULT VALUES RETURNING id)
        UPDATE g SET v = (SELECT id FROM new) WHERE k = (SELECT 1 FROM new) RETURNING v";
    let id = ask_waiting(&cluster, &mut client, statement, || {
        run(&mut other, "ALTER SEQUENCE t_id_seq RESTART");
        run(&mut holder, "COMMIT");
    });
    assert_eq!(ask(&mut other, "TABLE t"), id);
    assert_eq!(
        ask(&mut other, &format!("SELECT nextval('t_id_seq') > {id}")),
        "t",
        "{id} will be drawn again"
    );
}

#[test]
#[ignore = "ci"]
fn a_forwarded_statement_can_be_found_and_stopped() {
    let cluster = start(Vec::new());
    let mut holder = plain(&cluster.nodes[0]);
    create_probe(&mut holder);
    run(&mut holder, "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0)");
    let (node, mut client) = forwarding_session(&cluster, plain);
    let (own, other) = (pid(&mut client), pid(&mut holder));
    let update = "UPDATE t SET n = n + 1 WHERE id = 1";
    run(&mut holder, "BEGIN; SELECT FROM t WHERE id = 1 FOR UPDATE");

    for (setting, state) in [("lock_timeout", "55P03"), ("statement_timeout", "57014")] {
        run(&mut client, &format!("SET {setting} = '500ms'"));
        while_forwarded(node, || assert_eq!(ask(&mut client, update), state));
        run(&mut client, &format!("RESET {setting}"));
    }

    // A wait is listed after its first interval.
    let inspect = format!(
        "DO $$ BEGIN FOR i IN 1..600 LOOP
             EXIT WHEN EXISTS (SELECT FROM pg_locks WHERE pid = {own} AND NOT granted); PERFORM pg_sleep(0.05);
         END LOOP; END $$;
         SELECT count(*) FROM pg_stat_activity WHERE pid = {own}; SELECT locktype FROM pg_locks WHERE pid = {own} AND NOT granted;
         SELECT pg_cancel_backend({own})"
    );
    while_forwarded(node, || {
        assert_eq!(ask_blocked(&mut client, update, &mut holder, &inspect), ["57014", "1 tuple t"]);
    });

    let token = client.cancel_token();
    while_forwarded(node, || {
        std::thread::scope(|scope| {
            let answer = scope.spawn(|| ask(&mut client, update));
            wait_for_blockers(&mut holder, &own, &[&other]);
            token.cancel_query(NoTls).expect("it is sent");
            assert_eq!(answer.join().expect("no panic"), "57014");
        });
    });

    // The statement must not commit although its lock becomes free right after the signal.
    let terminate = format!("SELECT pg_sleep(0.3); SELECT pg_terminate_backend({own}); COMMIT");
    ask_blocked(&mut client, update, &mut holder, &terminate);
    assert!(client.simple_query("SELECT 1").is_err());
    assert_eq!(ask(&mut holder, "SELECT n FROM t WHERE id = 1 FOR UPDATE"), "0");
}

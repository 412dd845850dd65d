//! PostgreSQL's protocol, message by message. The expected replies are those of PostgreSQL 15: to check them, set
//! `WIRE_POSTGRES` to the address of a server that trusts the user `trandb` and has a database of that name.

use super::raw::{Raw, Server, bind, execute, message, parse, query, run};

#[test]
fn replies_are_those_of_postgresql() {
    check_replies(false);
}

#[test]
#[ignore = "ci"]
fn replies_are_the_same_with_tls() {
    check_replies(true);
}

/// Runs each case with the messages of a batch sent together, and one by one.
fn check_replies(has_tls: bool) {
    let folder = tempfile::tempdir().expect("a folder");
    let (_node, own) = Server::start(folder.path(), has_tls, &[]);
    let mut server = std::env::var("WIRE_POSTGRES").map_or(own, |addr| Server::plain(&addr));
    let mut setup = Raw::connect(&server, &[]);
    setup.query("CREATE SCHEMA tenant", "C CREATE SCHEMA, Z I");
    let cases = [
        startup,
        defaults,
        settings,
        statements,
        current_time,
        consecutive_statements,
        portals,
        invalid_text,
        latin1,
        errors,
        formats,
        batches,
        notifications,
    ];
    for case in cases {
        for is_paced in [false, true] {
            server.is_paced = is_paced;
            setup.query("CREATE TABLE tenant.t (a int NOT NULL, b text)", "C CREATE TABLE, Z I");
            case(&server);
            setup.query("DROP TABLE tenant.t", "C DROP TABLE, Z I");
        }
    }
    setup.query("DROP SCHEMA tenant", "C DROP SCHEMA, Z I");
}

fn tenant(server: &Server) -> Raw {
    Raw::connect(server, &[("search_path", "tenant")])
}

fn startup(server: &Server) {
    let mut newer = Raw::start(server, 2, &[("user", "trandb"), ("_pq_.x", "1")]);
    assert_eq!(newer.receive(), (b'v', b"\0\x03\0\0\0\0\0\x01_pq_.x\0".to_vec()));

    let options = r"-c default_transaction_isolation=repeatable\ read --application-name=a";
    let mut raw = Raw::connect(
        server,
        &[
            ("application_name", "b"),
            ("options", options),
            ("replication", "false"),
            ("client_encoding", "SQL_ASCII"),
        ],
    );
    raw.query("SHOW default_transaction_isolation", "D repeatable read, C SHOW, Z I");
    raw.query("SHOW application_name", "D b, C SHOW, Z I");
    raw.query("SELECT length('é')", "D 1, C SELECT 1, Z I");

    let mut raw = Raw::connect(server, &[("DateStyle", "ISO, DMY")]);
    raw.query("SELECT '31/12/2020'::date", "D 2020-12-31, C SELECT 1, Z I");
    raw.query("SET DateStyle = ISO; SHOW DateStyle", "C SET, D ISO, DMY, C SHOW, Z I");
    raw.query(
        "SET DateStyle = US; SELECT '1/2/2020'::date",
        "C SET, D 2020-01-02, C SELECT 1, S DateStyle=ISO, MDY, Z I",
    );
}

fn defaults(server: &Server) {
    let startup = [("search_path", "tenant"), ("default_transaction_read_only", "on"), ("app.id", "7")];
    let mut raw = Raw::connect(server, &startup);
    let each = "RESET search_path; SET default_transaction_read_only TO DEFAULT; RESET app.id";
    for (reset, tags) in
        [("RESET ALL", "RESET"), ("DISCARD ALL", "DISCARD ALL"), (each, "RESET, C SET, C RESET")]
    {
        raw.query(
            "SET search_path = public; SET default_transaction_read_only = off; SET app.id = 8",
            "C SET, C SET, C SET, S default_transaction_read_only=off, Z I",
        );
        raw.query(reset, &format!("C {tags}, S default_transaction_read_only=on, Z I"));
        raw.query("INSERT INTO t VALUES (1)", "E 25006, Z I");
        raw.query("SELECT current_setting('app.id')", "D 7, C SELECT 1, Z I");
    }
}

fn settings(server: &Server) {
    let mut raw = Raw::connect(server, &[("application_name", "a")]);
    raw.query("SET application_name = b; SELECT 1/0", "C SET, E 22012, Z I");
    raw.sync(&[run("SET application_name = b", 0, &[]), run("SELECT 1/0", 0, &[])], "C SET, E 22012, Z I");
    raw.query("SET application_name = b; BEGIN", "C SET, C BEGIN, S application_name=b, Z T");
    raw.query("ROLLBACK", "C ROLLBACK, S application_name=a, Z I");
    raw.query(
        "BEGIN; SET application_name = c; COMMIT; SET application_name = d; SELECT 1/0",
        "C BEGIN, C SET, C COMMIT, C SET, E 22012, S application_name=c, Z I",
    );

    raw.query("SET client_min_messages = warning; DROP TABLE IF EXISTS nope", "C SET, C DROP TABLE, Z I");
    raw.query("COMMIT", "N 25P01, C COMMIT, Z I");
    raw.query("SET client_min_messages = loud", "E 22023, Z I");
    raw.query("SET lock_timeout = 120000; SHOW lock_timeout", "C SET, D 2min, C SHOW, Z I");
    raw.query(
        "SET lock_timeout = 1500; SELECT current_setting('lock_timeout')",
        "C SET, D 1500ms, C SELECT 1, Z I",
    );

    for (end, tag) in [("ROLLBACK TO", "ROLLBACK"), ("RELEASE", "RELEASE")] {
        raw.query("BEGIN; SAVEPOINT x; SET TRANSACTION READ ONLY", "C BEGIN, C SAVEPOINT, C SET, Z T");
        raw.query(
            format!("{end} x; INSERT INTO tenant.t VALUES (1)"),
            &format!("C {tag}, C INSERT 0 1, Z T"),
        );
        raw.query("ROLLBACK", "C ROLLBACK, Z I");
    }
}

fn statements(server: &Server) {
    let mut raw = tenant(server);
    for (drop, tag) in
        [("DEALLOCATE a", "DEALLOCATE"), ("DEALLOCATE ALL", "DEALLOCATE ALL"), ("DISCARD ALL", "DISCARD ALL")]
    {
        raw.sync(&[parse("a", "SELECT 1")], "Z I");
        raw.query("EXECUTE a", "D 1, C SELECT 1, Z I");
        raw.query(drop, &format!("C {tag}, Z I"));
        raw.sync(&[bind("", "a", 0, &[])], "E 26000, Z I");
    }
    raw.query("PREPARE a AS SELECT 2", "C PREPARE, Z I");
    raw.sync(&[bind("", "a", 0, &[]), execute("", 0)], "D 2, C SELECT 1, Z I");
    raw.sync(&[parse("a", "SELECT 3")], "E 42P05, Z I");
}

/// Neither the cache of unnamed statements nor a parameter takes `now` from an earlier transaction.
fn current_time(server: &Server) {
    let mut raw = tenant(server);
    raw.sync(&[parse("recent", "SELECT $1::timestamptz >= now()")], "Z I");
    for _ in 0..4 {
        raw.query("SELECT 'now'::timestamptz = now()", "D t, C SELECT 1, Z I");
        raw.query("SELECT pg_sleep(0.002)", "D , C SELECT 1, Z I");
        raw.query("BEGIN", "C BEGIN, Z T");
        raw.sync(&[bind("", "recent", 0, &[b"now"]), execute("", 0)], "D t, C SELECT 1, Z T");
        raw.query("COMMIT", "C COMMIT, Z I");
    }
    raw.query("SELECT now() = statement_timestamp()", "D t, C SELECT 1, Z I");
    raw.query("PREPARE past (timestamptz) AS SELECT $1 <= now()", "C PREPARE, Z I");
    raw.query("EXECUTE past (now())", "D t, C SELECT 1, Z I");

    // The transaction after a procedure's commit begins then, although the first one has preceded the statement.
    let commits = "DO $$ DECLARE slept timestamptz; BEGIN
        PERFORM pg_sleep(0.002); slept := clock_timestamp(); COMMIT; ASSERT now() >= slept; END $$";
    raw.sync(&[run("SELECT 1", 0, &[]), run(commits, 0, &[])], "D 1, C SELECT 1, C DO, Z I");
}

/// Nothing of one execution shows in the next, and each sees the session's present state.
fn consecutive_statements(server: &Server) {
    let mut raw = tenant(server);
    let shown =
        "SELECT concat_ws(' ', current_setting('app.mark', true), current_setting('transaction_read_only'))";
    raw.sync(&[parse("shown", shown)], "Z I");
    let show = || [bind("", "shown", 0, &[]), execute("", 0)];
    raw.query("SELECT set_config('app.mark', 'kept', false)", "D kept, C SELECT 1, Z I");
    raw.sync(&show(), "D kept off, C SELECT 1, Z I");
    raw.query("SELECT set_config('app.mark', 'local', true)", "D local, C SELECT 1, Z I");
    raw.sync(&show(), "D kept off, C SELECT 1, Z I");
    raw.query("BEGIN READ ONLY", "C BEGIN, Z T");
    raw.sync(&show(), "D kept on, C SELECT 1, Z T");
    raw.query("COMMIT", "C COMMIT, Z I");
    raw.sync(&show(), "D kept off, C SELECT 1, Z I");

    let insert = "INSERT INTO t VALUES (1, concat(now(), random())), (2, random()::text)";
    (0..20).for_each(|_| raw.sync(&[run(insert, 0, &[])], "C INSERT 0 2, Z I"));
    raw.query("SELECT count(DISTINCT b) FROM t", "D 40, C SELECT 1, Z I");
    let locks = "SELECT count(*) FROM pg_locks WHERE relation = 't'::regclass";
    raw.query(locks, "D 0, C SELECT 1, Z I");
}

fn portals(server: &Server) {
    let (mut raw, insert) = (tenant(server), "INSERT INTO t VALUES (1)");
    raw.sync(&[run(insert, 0, &[]), execute("", 0)], "C INSERT 0 1, E 55000, Z I");
    raw.sync(&[run("SELECT 1/0", 0, &[]), query(insert)], "E 22012, Z I");

    for (end, tags) in
        [("COMMIT; BEGIN", "C COMMIT, C BEGIN, Z T"), ("ROLLBACK; BEGIN", "C ROLLBACK, C BEGIN, Z T")]
    {
        raw.query("BEGIN", "C BEGIN, Z T");
        raw.sync(&[parse("", insert), bind("p", "", 0, &[])], "Z T");
        raw.query(end, tags);
        raw.sync(&[execute("p", 0)], "E 34000, Z E");
        raw.query("ROLLBACK", "C ROLLBACK, Z I");
    }

    raw.query("BEGIN", "C BEGIN, Z T");
    raw.sync(
        &[parse("", "SELECT generate_series(1, 3)"), bind("p", "", 0, &[]), execute("p", 2)],
        "D 1, D 2, s, Z T",
    );
    raw.sync(&[execute("p", 0), execute("p", 0)], "D 3, C SELECT 1, C SELECT 0, Z T");
    raw.query("SELECT 1/0", "E 22012, Z E");
    raw.sync(&[execute("p", 1)], "E 25P02, Z E");
    raw.sync(&[run("ROLLBACK", 0, &[])], "C ROLLBACK, Z I");
    raw.query("SELECT count(*) FROM t", "D 0, C SELECT 1, Z I");
}

fn copy(data: &[u8]) -> Vec<u8> {
    [query("COPY t FROM STDIN"), message(b"d", data), message(b"c", b"")].concat()
}

fn invalid_text(server: &Server) {
    let mut raw = tenant(server);
    raw.query(b"INSERT INTO t VALUES (1, 'caf\xe9')", "E 22021, Z I");
    raw.sync(&[run(b"INSERT INTO t VALUES (1, 'caf\xe9')", 0, &[])], "E 22021, Z I");
    for format in [0, 1] {
        raw.sync(&[run("INSERT INTO t VALUES (1, $1)", format, &[b"a\0b"])], "E 22021, Z I");
    }
    raw.send(&query(r"INSERT INTO t VALUES (1, U&'a\0000')"));
    assert!(raw.replies().starts_with("E 42601"));
    raw.exchange(&copy(b"1\ta\0b\n"), "E 22021, Z I");
    raw.query("SELECT count(*) FROM t", "D 0, C SELECT 1, Z I");
}

fn latin1(server: &Server) {
    let mut raw = Raw::connect(server, &[("search_path", "tenant"), ("client_encoding", "LATIN1")]);
    raw.query(b"INSERT INTO t VALUES (1, '\xe9')", "C INSERT 0 1, Z I");
    for format in [0, 1] {
        let insert = run("INSERT INTO t VALUES (1, $1) RETURNING b", format, &[b"\xe9"]);
        raw.sync(&[insert], r"D \xe9, C INSERT 0 1, Z I");
    }
    raw.exchange(&copy(b"1\t\xe9\n"), "C COPY 1, Z I");
    raw.query("COPY (SELECT DISTINCT b FROM t) TO STDOUT", r"d \xe9\n, C COPY 1, Z I");
    raw.query("INSERT INTO t VALUES (1, chr(8364)) RETURNING b", "E 22P05, Z I");
    raw.query("WITH new AS (INSERT INTO t VALUES (1, chr(8364)) RETURNING b) TABLE new", "E 22P05, Z I");
    raw.query("SET client_encoding = 'UTF8'", "C SET, S client_encoding=UTF8, Z I");
    raw.query("SELECT string_agg(b, '') = 'éééé' FROM t", "D t, C SELECT 1, Z I");
}

fn errors(server: &Server) {
    let mut raw = tenant(server);
    raw.query("SELECT 'é',\n  nope FROM t", "E 42703 15, Z I");
    raw.sync(&[parse("", "SELECT t.nope FROM t")], "E 42703 8, Z I");
    raw.query("INSERT INTO t VALUES (NULL)", "E 23502 tenant, Z I");
    raw.query("CREATE TABLE IF NOT EXISTS t (a int)", "N 42P07, C CREATE TABLE, Z I");
}

fn formats(server: &Server) {
    let mut raw = tenant(server);
    // The format codes of two NULL parameters, and of the two columns.
    for (parameters, results, expected) in [
        (&[0, 1, 0][..], &[][..], "E 08P01, Z I"),
        (&[][..], &[0, 1, 0][..], "E 08P01, Z I"),
        (&[2][..], &[][..], "E 22023, Z I"),
        (&[][..], &[0, 2][..], "E 22023, Z I"),
    ] {
        let codes = |codes: &[u8]| -> Vec<u8> {
            [codes.len() as u8].iter().chain(codes).flat_map(|code| [0, *code]).collect()
        };
        let body = [vec![0; 2], codes(parameters), vec![0, 2], vec![0xff; 8], codes(results)].concat();
        let insert = parse("", "INSERT INTO t VALUES (coalesce($1, 1), $2) RETURNING *");
        raw.sync(&[insert, message(b"B", &body), execute("", 0)], expected);
    }
    // A body that ends early, one with a length below -1, and one with a byte too many.
    for rest in [&b"\0\x01\0\0\0\x021"[..], b"\0\x01\xff\xff\xff\xfe\0\0", b"\0\x01\0\0\0\x011\0\0\0"] {
        let malformed = message(b"B", &[&[0; 4], rest].concat());
        raw.sync(&[parse("", "INSERT INTO t VALUES ($1)"), malformed, execute("", 0)], "E 08P01, Z I");
    }
    raw.sync(&[message(b"D", b"X\0")], "E 08P01, Z I");
    raw.sync(&[message(b"C", b"X\0")], "E 08P01, Z I");
    raw.query("SELECT count(*) FROM t", "D 0, C SELECT 1, Z I");
}

/// A statement means the same whatever follows it before Sync, and commits with its batch.
fn batches(server: &Server) {
    let (mut raw, step) = (tenant(server), |text: &str| run(text, 0, &[]));
    let commits = step("DO $$BEGIN INSERT INTO t VALUES (1); COMMIT; INSERT INTO t VALUES (10); END$$");
    let (fails, flush) = (step("SELECT 1/0"), message(b"H", b""));
    raw.sync(&[commits.clone(), flush.clone()], "C DO, Z I");
    raw.sync(&[commits.clone(), commits.clone(), fails.clone()], "C DO, C DO, E 22012, Z I");
    raw.query("SELECT sum(a) FROM t", "D 23, C SELECT 1, Z I");
    raw.query("DELETE FROM t; DO $$BEGIN COMMIT; END$$", "C DELETE 5, E 2D000, Z I");
    raw.sync(&[step("BEGIN"), commits], "C BEGIN, E 2D000, Z E");
    raw.query("ROLLBACK", "C ROLLBACK, Z I");

    raw.sync(
        &[step("CREATE INDEX CONCURRENTLY kept ON t (a)"), fails.clone()],
        "C CREATE INDEX, E 22012, Z I",
    );
    raw.sync(&[step("CREATE INDEX undone ON t (a)"), fails.clone()], "C CREATE INDEX, E 22012, Z I");
    raw.query("SELECT indexname FROM pg_indexes WHERE schemaname = 'tenant'", "D kept, C SELECT 1, Z I");
    raw.sync(&[step("DROP INDEX CONCURRENTLY kept"), flush], "C DROP INDEX, Z I");

    for text in ["LOCK t", "DECLARE c CURSOR FOR SELECT 1"] {
        raw.sync(&[step(text)], "E 25P01, Z I");
    }
    for (text, tag) in [
        ("SET LOCAL lock_timeout = 1", "SET"),
        ("SET TRANSACTION READ ONLY", "SET"),
        ("SET CONSTRAINTS ALL DEFERRED", "SET CONSTRAINTS"),
    ] {
        raw.sync(&[step(text)], &format!("N 25P01, C {tag}, Z I"));
    }

    raw.query("PREPARE clear AS DELETE FROM t", "C PREPARE, Z I");
    raw.query("EXECUTE clear; SELECT 1/0", "C DELETE 5, E 22012, Z I");
    raw.sync(&[step("EXECUTE clear"), fails], "C DELETE 5, E 22012, Z I");
    raw.sync(&[step("EXECUTE clear")], "C DELETE 5, Z I");

    raw.query("ALTER TABLE t ADD UNIQUE (a) DEFERRABLE", "C ALTER TABLE, Z I");
    raw.query(
        "SET CONSTRAINTS ALL DEFERRED; INSERT INTO t VALUES (1), (1); DELETE FROM t",
        "C SET CONSTRAINTS, C INSERT 0 2, C DELETE 2, Z I",
    );
}

fn notifications(server: &Server) {
    let (mut raw, step) = (tenant(server), |text: &str| run(text, 0, &[]));
    raw.query("LISTEN a; SELECT 1/0", "C LISTEN, E 22012, Z I");
    raw.query("NOTIFY a", "C NOTIFY, Z I");
    raw.query("DO $$BEGIN LISTEN a; NOTIFY a, 'first'; END$$", "C DO, A a first, Z I");

    raw.query("NOTIFY a; SELECT 1/0", "C NOTIFY, E 22012, Z I");
    raw.sync(&[step("NOTIFY a"), step("SELECT 1/0")], "C NOTIFY, E 22012, Z I");
    raw.query("UNLISTEN a; SELECT 1/0", "C UNLISTEN, E 22012, Z I");
    let steps = ["NOTIFY a, 'once'", "NOTIFY b", "NOTIFY a, 'once'"].map(step);
    raw.sync(&steps, "C NOTIFY, C NOTIFY, C NOTIFY, A a once, Z I");

    raw.query("DISCARD ALL", "C DISCARD ALL, Z I");
    raw.query("NOTIFY a", "C NOTIFY, Z I");
}

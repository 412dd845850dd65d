//! PostgreSQL's protocol, message by message. The expected replies are those of PostgreSQL 15: to check them, set
//! `WIRE_POSTGRES` to the address of a server that trusts the user `trandb` and has a database of that name.

use crate::harness::{Cluster, TEST_TIMEOUT};
use std::io::{Read, Write};
use std::net::TcpStream;

fn message(kind: &[u8], body: &[u8]) -> Vec<u8> {
    [kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

fn query(text: impl AsRef<[u8]>) -> Vec<u8> {
    message(b"Q", &[text.as_ref(), b"\0"].concat())
}

fn parse(name: &str, text: impl AsRef<[u8]>) -> Vec<u8> {
    message(b"P", &[name.as_bytes(), b"\0", text.as_ref(), b"\0\0\0"].concat())
}

/// Parameters and results have the same format.
fn bind(portal: &str, statement: &str, format: u8, parameters: &[&[u8]]) -> Vec<u8> {
    let mut body = format!("{portal}\0{statement}\0").into_bytes();
    body.extend([0, 1, 0, format, 0, parameters.len() as u8]);
    for parameter in parameters {
        body.extend((parameter.len() as u32).to_be_bytes().iter().chain(*parameter));
    }
    body.extend([0, 1, 0, format]);
    message(b"B", &body)
}

fn execute(portal: &str, rows: u8) -> Vec<u8> {
    message(b"E", &[portal.as_bytes(), &[0, 0, 0, 0, rows]].concat())
}

fn run(text: impl AsRef<[u8]>, format: u8, parameters: &[&[u8]]) -> Vec<u8> {
    [parse("", text), bind("", "", format, parameters), execute("", 0)].concat()
}

/// A connection without a driver.
pub(crate) struct Raw {
    stream: TcpStream,
    /// The body of BackendKeyData.
    key: Vec<u8>,
}

impl Raw {
    /// Sends the startup message.
    pub(crate) fn open(addr: &str, minor: u8, parameters: &[(&str, &str)]) -> Self {
        let mut stream = TcpStream::connect(addr).expect("the server listens");
        stream.set_read_timeout(Some(TEST_TIMEOUT)).expect("a timeout");
        let text: String = parameters.iter().map(|(name, value)| format!("{name}\0{value}\0")).collect();
        stream.write_all(&message(b"", &[&[0, 3, 0, minor], text.as_bytes(), b"\0"].concat())).expect("sent");
        Self { stream, key: Vec::new() }
    }

    fn connect(addr: &str, parameters: &[(&str, &str)]) -> Self {
        let mut raw = Self::open(addr, 0, &[&[("user", "trandb")], parameters].concat());
        let greeting = raw.replies();
        assert!(greeting.ends_with("Z I") && greeting.contains("S in_hot_standby=off"), "{greeting}");
        raw
    }

    pub(crate) fn receive(&mut self) -> (u8, Vec<u8>) {
        let mut header = [0; 5];
        self.stream.read_exact(&mut header).expect("a message");
        let mut body = vec![0; u32::from_be_bytes(header[1..].try_into().expect("four bytes")) as usize - 4];
        self.stream.read_exact(&mut body).expect("its body");
        (header[0], body)
    }

    /// A summary of the replies up to ReadyForQuery.
    fn replies(&mut self) -> String {
        let text = |bytes: &[u8]| bytes.escape_ascii().to_string();
        let mut replies = Vec::new();
        loop {
            let (kind, body) = self.receive();
            let strings: Vec<&[u8]> = body.split(|byte| *byte == 0).collect();
            replies.push(match kind {
                b'E' | b'N' => {
                    let shown = |field: &&&[u8]| field.first().is_some_and(|key| b"CPs".contains(key));
                    let fields: Vec<_> =
                        strings.iter().filter(shown).map(|field| text(&field[1..])).collect();
                    format!("{} {}", kind as char, fields.join(" "))
                }
                b'D' => format!("D {}", text(&body[6..])),
                b'd' => format!("d {}", text(&body)),
                b'S' => format!("S {}={}", text(strings[0]), text(strings[1])),
                b'C' | b'Z' => format!("{} {}", kind as char, text(strings[0])),
                b's' => "s".to_owned(),
                b'K' => {
                    self.key = body;
                    continue;
                }
                _ => continue,
            });
            if kind == b'Z' {
                return replies.join(", ");
            }
        }
    }

    #[track_caller]
    fn exchange(&mut self, messages: &[u8], expected: &str) {
        self.stream.write_all(messages).expect("sent");
        assert_eq!(self.replies(), expected);
    }

    #[track_caller]
    fn query(&mut self, text: impl AsRef<[u8]>, expected: &str) {
        self.exchange(&query(text), expected);
    }

    #[track_caller]
    fn sync(&mut self, messages: &[Vec<u8>], expected: &str) {
        self.exchange(&[messages.concat(), message(b"S", b"")].concat(), expected);
    }
}

#[test]
fn replies_are_those_of_postgresql() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let addr = std::env::var("WIRE_POSTGRES").unwrap_or_else(|_| cluster.nodes[0].ports.postgres.clone());
    let mut setup = Raw::connect(&addr, &[]);
    setup.query("CREATE SCHEMA tenant", "C CREATE SCHEMA, Z I");
    for case in [startup, defaults, settings, statements, current_time, portals, invalid_text, latin1, errors]
    {
        setup.query("CREATE TABLE tenant.t (a int NOT NULL, b text)", "C CREATE TABLE, Z I");
        case(&addr);
        setup.query("DROP TABLE tenant.t", "C DROP TABLE, Z I");
    }
    setup.query("DROP SCHEMA tenant", "C DROP SCHEMA, Z I");
}

fn tenant(addr: &str) -> Raw {
    Raw::connect(addr, &[("search_path", "tenant")])
}

fn startup(addr: &str) {
    let mut newer = Raw::open(addr, 2, &[("user", "trandb"), ("_pq_.x", "1")]);
    assert_eq!(newer.receive(), (b'v', b"\0\x03\0\0\0\0\0\x01_pq_.x\0".to_vec()));

    let options = r"-c default_transaction_isolation=repeatable\ read --application-name=a";
    let mut raw = Raw::connect(
        addr,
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

    let mut raw = Raw::connect(addr, &[("DateStyle", "ISO, DMY")]);
    raw.query("SELECT '31/12/2020'::date", "D 2020-12-31, C SELECT 1, Z I");
    raw.query("SET DateStyle = ISO; SHOW DateStyle", "C SET, D ISO, DMY, C SHOW, Z I");
    raw.query(
        "SET DateStyle = US; SELECT '1/2/2020'::date",
        "C SET, D 2020-01-02, C SELECT 1, S DateStyle=ISO, MDY, Z I",
    );
}

fn defaults(addr: &str) {
    let startup = [("search_path", "tenant"), ("default_transaction_read_only", "on"), ("app.id", "7")];
    let mut raw = Raw::connect(addr, &startup);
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

fn settings(addr: &str) {
    let mut raw = Raw::connect(addr, &[("application_name", "a")]);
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

fn statements(addr: &str) {
    let mut raw = tenant(addr);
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
fn current_time(addr: &str) {
    let mut raw = tenant(addr);
    raw.sync(&[parse("recent", "SELECT $1::timestamptz >= now()")], "Z I");
    for _ in 0..4 {
        raw.query("SELECT 'now'::timestamptz = now()", "D t, C SELECT 1, Z I");
        raw.query("SELECT pg_sleep(0.002)", "D , C SELECT 1, Z I");
        raw.query("BEGIN", "C BEGIN, Z T");
        raw.sync(&[bind("", "recent", 0, &[b"now"]), execute("", 0)], "D t, C SELECT 1, Z T");
        raw.query("COMMIT", "C COMMIT, Z I");
    }
}

fn portals(addr: &str) {
    let (mut raw, insert) = (tenant(addr), "INSERT INTO t VALUES (1)");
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

fn invalid_text(addr: &str) {
    let mut raw = tenant(addr);
    raw.query(b"INSERT INTO t VALUES (1, 'caf\xe9')", "E 22021, Z I");
    raw.sync(&[run(b"INSERT INTO t VALUES (1, 'caf\xe9')", 0, &[])], "E 22021, Z I");
    for format in [0, 1] {
        raw.sync(&[run("INSERT INTO t VALUES (1, $1)", format, &[b"a\0b"])], "E 22021, Z I");
    }
    raw.stream.write_all(&query(r"INSERT INTO t VALUES (1, U&'a\0000')")).expect("sent");
    assert!(raw.replies().starts_with("E 42601"));
    raw.exchange(&copy(b"1\ta\0b\n"), "E 22021, Z I");
    raw.query("SELECT count(*) FROM t", "D 0, C SELECT 1, Z I");
}

fn latin1(addr: &str) {
    let mut raw = Raw::connect(addr, &[("search_path", "tenant"), ("client_encoding", "LATIN1")]);
    raw.query(b"INSERT INTO t VALUES (1, '\xe9')", "C INSERT 0 1, Z I");
    for format in [0, 1] {
        let insert = run("INSERT INTO t VALUES (1, $1) RETURNING b", format, &[b"\xe9"]);
        raw.sync(&[insert], r"D \xe9, C INSERT 0 1, Z I");
    }
    raw.exchange(&copy(b"1\t\xe9\n"), "C COPY 1, Z I");
    raw.query("COPY (SELECT DISTINCT b FROM t) TO STDOUT", r"d \xe9\n, C COPY 1, Z I");
    raw.query("INSERT INTO t VALUES (1, chr(8364)) RETURNING b", "E 22P05, Z I");
    raw.query("SET client_encoding = 'UTF8'", "C SET, S client_encoding=UTF8, Z I");
    raw.query("SELECT string_agg(b, '') = 'éééé' FROM t", "D t, C SELECT 1, Z I");
}

fn errors(addr: &str) {
    let mut raw = tenant(addr);
    raw.query("SELECT 'é',\n  nope FROM t", "E 42703 15, Z I");
    raw.sync(&[parse("", "SELECT t.nope FROM t")], "E 42703 8, Z I");
    raw.query("INSERT INTO t VALUES (NULL)", "E 23502 tenant, Z I");
    raw.query("CREATE TABLE IF NOT EXISTS t (a int)", "N 42P07, C CREATE TABLE, Z I");
}

#[test]
fn a_cancel_request_works_through_another_node() {
    let cluster = Cluster::start(3, &["--partitions", "2"]);
    let cancel = |key: &[u8]| {
        let mut stream = TcpStream::connect(&cluster.nodes[1].ports.postgres).expect("the node listens");
        stream.write_all(&message(b"", &[&80_877_102_u32.to_be_bytes(), key].concat())).expect("sent");
        assert_eq!(stream.read(&mut [0]).expect("closed"), 0);
    };
    let (mut holder, mut waiter) = (
        Raw::connect(&cluster.nodes[0].ports.postgres, &[]),
        Raw::connect(&cluster.nodes[0].ports.postgres, &[]),
    );
    holder.query("SELECT pg_advisory_lock(1)", "D , C SELECT 1, Z I");
    waiter.stream.write_all(&query("SELECT pg_advisory_lock(1)")).expect("sent");

    let key = waiter.key.clone();
    std::thread::scope(|scope| {
        let replies = scope.spawn(|| waiter.replies());
        // A request that arrives before the statement has started has no effect.
        while !replies.is_finished() {
            cancel(&key);
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
        assert_eq!(replies.join().expect("answered"), "E 57014, Z I");
    });
}

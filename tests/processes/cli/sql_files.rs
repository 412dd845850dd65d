//! `trandb sql` with files and pipes, and the file formats of `COPY`.

use crate::harness::{Cluster, program, trandb};
use std::io::{Seek, Write};

struct Database(Cluster);

impl Database {
    fn start() -> Self {
        Self(Cluster::single(&["--partitions", "2"]))
    }

    /// The exit code, the output as CSV, and the messages.
    fn run(&self, arguments: &[&str], input: &[u8]) -> (i32, String, String) {
        let mut stdin = tempfile::tempfile().expect("a file");
        stdin.write_all(input).and_then(|()| stdin.rewind()).expect("is written");
        let mut command = program(env!("CARGO_BIN_EXE_trandb"));
        command.args(["sql", "--pg", &self.0.nodes[0].ports.postgres, "-o", "csv", "--timeout", "60s"]);
        let output = command.args(arguments).stdin(stdin).output().expect("the program runs");
        let text = |bytes| String::from_utf8(bytes).expect("is text");
        (output.status.code().expect("ends by itself"), text(output.stdout), text(output.stderr))
    }

    fn file(&self, text: impl AsRef<[u8]>, options: &[&str]) -> (i32, String, String) {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), text).expect("is written");
        self.run(&[&["-f", file.path().to_str().expect("is text")], options].concat(), b"")
    }

    #[track_caller]
    fn query(&self, text: &str) -> String {
        succeeded(self.run(&["-c", text], b""))
    }
}

#[track_caller]
fn succeeded((code, out, messages): (i32, String, String)) -> String {
    assert_eq!(code, 0, "{messages}");
    out
}

#[track_caller]
fn failed((code, _, messages): (i32, String, String), expected: &str) {
    assert!(code != 0 && messages.contains(expected), "exit code {code}: {messages}");
}

#[test]
#[ignore = "ci"]
fn sql_does_not_guess_between_two_clusters() {
    let (one, other) = (Cluster::single(&[]), Cluster::single(&[]));
    let addrs = format!("{},{}", one.addrs(), other.addrs());
    let (sql, get) = (trandb(&addrs, &["sql", "-c", "SELECT 1"]), trandb(&addrs, &["get", "k"]));
    assert!(sql.0 == get.0 && sql.0 != 0 && sql.2.contains("cluster"), "{sql:?}, {get:?}");
}

#[test]
#[ignore = "ci"]
fn a_file_may_have_a_byte_order_mark_and_the_rows_of_a_copy() {
    let database = Database::start();
    assert_eq!(succeeded(database.file("\u{feff}SELECT 1 AS n;\n", &[])), "n\n1\n");
    let utf16: Vec<u8> = "\u{feff}SELECT 'ë' AS n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(succeeded(database.file(utf16, &[])), "n\në\n");
    failed(database.file(b"SELECT 1;\nSELECT '\xeb';", &[]), ":2: the statement is not UTF-8");

    database.query("CREATE DATABASE restored");
    let dump = "\\restrict k\nSET client_encoding = 'UTF8';\nCREATE TABLE t (id int, name text);\n\
                COPY public.t (id, name) FROM stdin;\n1\tit's; fine\n2\t\\N\n\\.\n\n\
                ALTER TABLE ONLY t ADD PRIMARY KEY (id);\n\\unrestrict k\n";
    succeeded(database.file(dump, &["--database", "restored"]));
    let copied = database.run(&["-d", "restored", "-c", "COPY (SELECT * FROM t ORDER BY id) TO STDOUT"], b"");
    assert_eq!(succeeded(copied), "1\tit's; fine\n2\t\\N\n");
    failed(database.run(&["-c", "SELECT * FROM t"], b""), "42P01");

    succeeded(database.file("CREATE TABLE piped (i int);\nCOPY piped FROM STDIN;\n\\.", &[]));
    for truncated in ["", "1\n", "1\n2"] {
        failed(database.file(format!("COPY piped FROM STDIN;\n{truncated}"), &[]), "truncated");
    }
    assert_eq!(database.query("SELECT count(*) FROM piped"), "count\n0\n");
    let row = database.query("SELECT NULL AS a, '-' AS b, '=1+1' AS c, '' AS d, -1 AS e");
    assert_eq!(row, "a,b,c,d,e\n,-,'=1+1,\"\",-1\n");
}

#[test]
fn a_failed_file_rolls_back_or_reports_its_committed_part() {
    let database = Database::start();
    database.query("CREATE TABLE t (id int PRIMARY KEY)");
    for _ in 0..2 {
        let script = "CREATE ROLE halfway;\nINSERT INTO t VALUES (1);\n\nSELECT 1/0;\n";
        failed(database.file(script, &[]), ":4: division by zero");
    }
    failed(database.file("INSERT INTO t VALUES (1);\nSELECT 1\n  FROM FROM FROM;", &[]), ":3: syntax error");
    failed(
        database.file("INSERT INTO t VALUES (1);\nCOPY t FROM STDIN;\n2\nx\n\\.\n", &[]),
        "COPY t, line 2",
    );
    failed(database.run(&["-c", "BEGIN; INSERT INTO t VALUES (1)"], b""), "BEGIN without COMMIT");
    failed(database.file("INSERT INTO t VALUES (1); BEGIN; SELECT 1/0; COMMIT", &[]), "rolled back");
    assert_eq!(database.query("SELECT count(*) FROM t"), "count\n0\n");

    failed(database.file("CREATE ROLE halfway;\nCOPY missing FROM STDIN;\n", &[]), "42P01");
    database.query("CREATE ROLE halfway");
    failed(database.file("\nDROP ROLE halfway;\nSELECT 1/0;", &[]), "rolled back");
    database.query("DROP ROLE halfway");
    succeeded(
        database.file(
            "CREATE PROCEDURE p() BEGIN ATOMIC\nINSERT INTO t VALUES (1);\nEND;\nCREATE ROLE later;",
            &[],
        ),
    );
    let mixed = "CALL p();\nDO $$BEGIN COMMIT; END$$;\n";
    failed(database.file(mixed, &[]), "--autocommit");
    succeeded(database.file(mixed, &["--autocommit"]));
    succeeded(database.run(&["-c", "BEGIN", "-c", "INSERT INTO t VALUES (2)", "-c", "COMMIT"], b""));
    failed(database.run(&[], b"INSERT INTO t VALUES (3); COMMIT; INSERT INTO t VALUES (4), (4);"), "23505");
    assert_eq!(database.query("SELECT id FROM t ORDER BY id"), "id\n1\n2\n3\n");
}

/// The expected rows and errors are those of PostgreSQL 15.
#[test]
#[ignore = "ci"]
fn copy_reads_line_ends_quotes_and_escapes_as_postgresql_does() {
    let database = Database::start();
    database.query("CREATE TABLE c (id int, name text)");
    let copy = |options: &str, input: &[u8]| {
        let copy = format!("COPY c FROM STDIN {options}");
        let show = "COPY (SELECT * FROM c ORDER BY id) TO STDOUT";
        database.run(&["-c", "BEGIN", "-c", &copy, "-c", show, "-c", "ROLLBACK"], input)
    };
    let accepted: [(&str, &[u8], &str); 7] = [
        ("csv header", b"id,name\r1,Ada\r2,Grace\r", "1\tAda\n2\tGrace\n"),
        ("csv", b"1,\"a\rb\nc\"\r2,d", "1\ta\\rb\\nc\n2\td\n"),
        ("csv", b"1,a\r\n2,b\r\n\\.\r\n", "1\ta\n2\tb\n"),
        ("", b"1\ta\r2\tb\r", "1\ta\n2\tb\n"),
        ("", b"1\t\\101\\x42\\xg\\303\\251\n2\ta\\\nb\\\tc\\\\\n", "1\tABxg\u{e9}\n2\ta\\nb\\tc\\\\\n"),
        ("(FORMAT csv, ESCAPE '\\')", b"1,\"a\\\"b\"\n2,\"c\\\\\"\n", "1\ta\"b\n2\tc\\\\\n"),
        ("(FORMAT csv, ESCAPE '\\', QUOTE '|')", b"1,|a\\|b|\n", "1\ta|b\n"),
    ];
    for (options, input, expected) in accepted {
        assert_eq!(succeeded(copy(options, input)), expected, "{}", input.escape_ascii());
    }
    failed(copy("csv", b"1,a\n2,b\rc\n"), "unquoted carriage return found in data");
    failed(copy("", b"1\ta\r2\tb\n"), "literal newline found in data");
    failed(copy("", b"1\ta\\000\n"), "22021");

    // Rows of eight bytes after one of nine: every message of the client ends between CR and LF.
    let rows = format!("1,first\r\n{}", "2,next\r\n".repeat(40_000));
    assert_eq!(succeeded(copy("csv", rows.as_bytes())).lines().count(), 40_001);

    let written = database.query(r#"COPY (VALUES ('a"\'), ('\.')) TO STDOUT (FORMAT csv, ESCAPE '\')"#);
    assert_eq!(written, "\"a\\\"\\\\\"\n\"\\\\.\"\n");
}

#[test]
#[ignore = "ci"]
fn commands_and_files_run_in_the_given_order() {
    let (database, file) = (Database::start(), tempfile::NamedTempFile::new().expect("a file"));
    std::fs::write(file.path(), "INSERT INTO t VALUES (1);").expect("is written");
    let file = file.path().to_str().expect("is text");
    let arguments = ["-c", "CREATE TABLE t (n int)", "-f", file, "-c", "SELECT n FROM t"];
    assert_eq!(database.run(&arguments, b""), (0, "n\n1\n".to_owned(), String::new()));
}

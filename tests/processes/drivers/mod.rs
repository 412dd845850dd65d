//! Programs in other languages that use their common drivers. `.ci/run drivers` installs the drivers and runs the tests.

use crate::harness::{Cluster, clean};
use postgres::{Client, NoTls};
use std::process::Command;

fn runs(file: Option<&str>, variable: &str) {
    runs_on(1, file, variable);
}

/// Runs a program from this directory with the nodes' addresses. The environment variable holds the command.
fn runs_on(nodes: usize, file: Option<&str>, variable: &str) {
    let command =
        std::env::var(variable).unwrap_or_else(|_| panic!("{variable} says how to run it: see .ci/run"));
    let cluster = Cluster::start(nodes, &["--partitions", "4"]);
    let mut words = command.split_whitespace();
    let mut program = clean(Command::new(words.next().expect("a program")));
    program.args(words);
    if let Some(file) = file {
        program.arg(format!("{}/../tests/processes/drivers/{file}", env!("CARGO_MANIFEST_DIR")));
    }
    let output =
        program.args(cluster.nodes.iter().map(|node| &node.ports.postgres)).output().expect("starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
#[ignore = "ci/drivers: needs a program that is built apart"]
fn rust() {
    runs(None, "DRIVERS_RUST");
}

#[test]
#[ignore = "ci/drivers: needs Python and its drivers"]
fn python() {
    runs(Some("program.py"), "DRIVERS_PYTHON");
}

#[test]
#[ignore = "ci/drivers: needs Python and Django"]
fn django() {
    runs(Some("website.py"), "DRIVERS_PYTHON");
}

#[test]
#[ignore = "ci/drivers: needs Node.js and its driver"]
fn node_js() {
    runs(Some("program.js"), "DRIVERS_NODE");
}

#[test]
#[ignore = "ci/drivers: needs Node.js and Drizzle"]
fn drizzle() {
    runs(Some("drizzle.js"), "DRIVERS_NODE");
}

#[test]
#[ignore = "ci/drivers: needs Java and its driver"]
fn java() {
    runs(Some("Program.java"), "DRIVERS_JAVA");
}

#[test]
#[ignore = "long/spark: needs Java, its driver, and a Python with pyspark and psycopg in DRIVERS_SPARK"]
fn spark() {
    runs_on(3, Some("spark.py"), "DRIVERS_SPARK");
}

/// The lines of a dump, without comments and without those that differ between releases of `pg_dump`.
fn statements(dump: &str) -> Vec<&str> {
    let is_kept = |line: &&str| {
        !line.is_empty()
            && !["--", "SET ", "\\restrict", "\\unrestrict"].iter().any(|other| line.starts_with(other))
    };
    dump.lines().filter(is_kept).collect()
}

/// Asserts that two dumps are equivalent. It reports the first differing line, which is easier to read than both dumps.
fn compare(dump: &str, expected: &str) {
    let (found, wanted) = (statements(dump), statements(expected));
    let differs = found.iter().zip(&wanted).find(|(found, wanted)| found != wanted);
    assert_eq!(differs, None, "{dump}");
    assert_eq!(found.len(), wanted.len(), "{dump}");
}

/// `differential/dumps.rs` restores the expected dumps into PostgreSQL.
#[test]
#[ignore = "ci/drivers: needs pg_dump of PostgreSQL 15"]
fn pg_dump() {
    dumps_and_restores(include_str!("dumped.sql"), include_str!("dump.sql"));
    let objects =
        concat!("CREATE ROLE clerk; CREATE ROLE auditor; COMMIT;", include_str!("dumped_objects.sql"));
    dumps_and_restores(objects, include_str!("dump_objects.sql"));
}

fn dumps_and_restores(schema: &str, expected: &str) {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let (host, port) = cluster.nodes[0].ports.postgres.rsplit_once(':').expect("an address has a port");
    let mut client = Client::connect(&format!("host={host} port={port} user=ada dbname=trandb"), NoTls)
        .expect("the node answers");
    client.batch_execute(schema).expect("is made");
    let run = |program: &str, args: &[&str]| {
        let mut program = clean(Command::new(program));
        let output = program.args(["-h", host, "-p", port, "-U", "ada"]).args(args).output().expect("starts");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("is UTF-8")
    };
    let dump = run("pg_dump", &["--no-owner", "trandb"]);
    compare(&dump, expected);

    // Its workers import the snapshot of the first connection.
    let folder = cluster.nodes[0].data_dir().join("parallel");
    run("pg_dump", &["-Fd", "-j", "3", "-f", &folder.to_string_lossy(), "trandb"]);
    compare(&run("pg_restore", &["--no-owner", "-f", "-", &folder.to_string_lossy()]), &dump);

    // Restoring the dump and dumping again gives the same result.
    client.batch_execute("CREATE DATABASE restored").expect("is made");
    let file = cluster.nodes[0].data_dir().join("dump.sql");
    std::fs::write(&file, &dump).expect("is written");
    run("psql", &["-q", "-v", "ON_ERROR_STOP=1", "-f", &file.to_string_lossy(), "restored"]);
    let again = run("pg_dump", &["--no-owner", "restored"]);
    compare(&again, &dump);

    // A backup carries the same objects.
    let backups = tempfile::tempdir().expect("a folder");
    let destination = backups.path().display();
    crate::backups::cli(&cluster, &format!("backup create {destination}"));
    crate::backups::cli(&cluster, &format!("restore {destination} --database trandb --as recovered"));
    compare(&run("pg_dump", &["--no-owner", "recovered"]), &dump);
}

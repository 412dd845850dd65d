//! A node whose standard output, standard error and audit log are pipes that nobody reads.

use crate::harness::{Node, Ports, eventually};
use crate::sql::row_locks::run;
use crate::sql::statements::connect;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::Command;

/// Creates a named pipe, and keeps it open.
fn pipe(path: &Path) -> File {
    assert!(Command::new("mkfifo").arg(path).status().expect("runs").success());
    File::options().read(true).write(true).custom_flags(libc::O_NONBLOCK).open(path).expect("was created")
}

fn fill(mut pipe: &File) {
    while pipe.write(b"\n").is_ok() {}
}

#[test]
#[ignore = "ci"]
fn a_node_serves_and_stops_while_its_logs_are_blocked() {
    let folder = tempfile::tempdir().expect("a folder");
    let [output, audit] = ["output", "audit"].map(|name| folder.path().join(name));
    let pipes = [pipe(&output), pipe(&audit)];
    pipes.iter().for_each(fill);
    let script = format!("exec \"$@\" >'{}' 2>&1", output.display());
    let wrapper = ["sh", "-c", &script, "sh"].map(str::to_owned).into();
    let environment = vec![("TRANDB_AUDIT__FILE", audit.display().to_string())];
    let arguments = ["--partitions", "1"].map(str::to_owned);
    let mut node = Node::start_by(wrapper, folder.path(), Ports::free(1).remove(0), &arguments, environment);
    node.wait_ready();

    // The first session creates the catalog's keyspace, which stalls the audit log. Later audited actions are refused, and others are served.
    let create = |name: &str| node.http("PUT", &format!("/admin/keyspaces/{name}"), &[], b"").status;
    drop(connect(&node.ports.postgres));
    assert_eq!(create("second"), 503);
    let mut client = connect(&node.ports.postgres);
    let refused =
        client.batch_execute("DO $$ BEGIN GRANT USAGE ON SCHEMA public TO PUBLIC; END $$").unwrap_err();
    assert!(format!("{refused:?}").contains("audit log"), "{refused:?}");

    // More text than the log's queue holds.
    run(&mut client, "SET log_min_duration_statement = 0");
    let long = format!("SELECT {}", vec![format!("1 AS {}", "x".repeat(60)); 32].join(", "));
    let long = client.prepare(&long).expect("is valid");
    let has_dropped = (0..40).any(|_| {
        (0..500).for_each(|_| _ = client.execute(&long, &[]).expect("runs"));
        node.metric("trandb_log_records_dropped_total", &["log=\"node\""]) > 0.0
    });
    assert!(has_dropped);
    drop(client);
    assert_eq!(node.http("PUT", "/keys/k", &[], b"v").status, 200);

    let find = |path: &Path, text: &'static str| {
        let lines = BufReader::new(File::open(path).expect("was created")).lines();
        let reader = std::thread::spawn(move || lines.map_while(Result::ok).any(|line| line.contains(text)));
        eventually(text, || reader.is_finished().then_some(()).ok_or("not written"));
        assert!(reader.join().expect("has not panicked"));
    };
    find(&output, "log records were dropped");
    find(&audit, trandb_cluster::keyspace::SQL_CATALOG);
    eventually("an audited action", || (create("second") < 300).then_some(()).ok_or("refused"));
    run(&mut connect(&node.ports.postgres), "DO $$ BEGIN GRANT USAGE ON SCHEMA public TO PUBLIC; END $$");
    find(&audit, "GRANT USAGE");

    pipes.iter().for_each(fill);
    assert!(create("last") < 300);
    node.sigterm();
    assert_eq!(node.wait_exit(), Some(0));
}

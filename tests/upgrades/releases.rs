//! Programs and scripts that were written against earlier releases, and must keep working.
//!
//! The files in `releases/` are named after the released commits. Never adapt one to a change: if it no longer compiles or passes, the change
//! breaks our users' programs too. Add a pair of files with each release.

mod client_7e9e899;
mod client_7ea5f26;

use crate::harness::{Cluster, clean, trandb};
use std::path::Path;
use std::process::Command;

/// Runs a release's script and its client program against one node.
fn check(commit: &str, client_program: fn(&str) -> Result<(), trandb_client::Error>) {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let ports = &cluster.nodes[0].ports;
    let programs = Path::new(env!("CARGO_BIN_EXE_trandb")).parent().expect("a folder");
    let folder = tempfile::tempdir().expect("a folder");
    let output = clean(Command::new("bash"))
        .arg("-x")
        .arg(format!("{}/../tests/upgrades/releases/script_{commit}.sh", env!("CARGO_MANIFEST_DIR")))
        .current_dir(folder.path())
        .env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").expect("is set")))
        .envs([("TRANDB_ADDR", &ports.native), ("TRANDB_PG", &ports.postgres), ("HTTP", &ports.http)])
        .output()
        .expect("there is a shell");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    client_program(&ports.native).expect("the program succeeds");
}

#[test]
#[ignore = "ci"]
fn yes_before_the_command_confirms_it() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let addr = &cluster.nodes[0].ports.native;
    assert_eq!(trandb(addr, &["keyspace", "create", "old"]).0, 0);
    assert_eq!(trandb(addr, &["--yes", "keyspace", "drop", "old"]).0, 0);
}

#[test]
#[ignore = "ci"]
fn what_was_written_for_7ea5f26_works() {
    check("7ea5f26", client_7ea5f26::run);
}

#[test]
#[ignore = "ci"]
fn what_was_written_for_7e9e899_works() {
    check("7e9e899", client_7e9e899::run);
}

//! Live configuration, logs and profiles.

mod logs;
mod profile;
mod reload;

use crate::harness::{Cluster, eventually, trandb};
use serde_json::Value;

/// The exit code, the rows and the messages of a command.
fn rows(addr: &str, arguments: &[&str]) -> (i32, Vec<Value>, String) {
    let (code, out, messages) = trandb(addr, &[arguments, &["--output", "json"]].concat());
    let rows = if out.is_empty() { Vec::new() } else { serde_json::from_slice(&out).expect("an array") };
    (code, rows, messages)
}

#[test]
#[ignore = "ci"]
fn only_administrators_reload_read_logs_and_take_profiles() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let (addr, folder) = (&cluster.nodes[0].ports.native, tempfile::tempdir().expect("a folder"));
    let [password, profile] =
        ["password", "profile"].map(|name| folder.path().join(name).display().to_string());
    std::fs::write(&password, "correct horse").expect("the folder is ours");
    let run = |user: &str, command: &[&str]| {
        trandb(addr, &[command, &["--user", user, "--password-file", &password]].concat())
    };
    let create = |name, role| ["user", "create", name, "--roles", role, "--new-password-file", &password];
    assert_eq!(trandb(addr, &create("ada", "admin")).0, 0);
    assert_eq!(run("ada", &create("will", "writer")).0, 0);
    eventually("the new user", || match run("will", &["put", "key", "value"]) {
        (0, ..) => Ok(()),
        (_, _, messages) => Err(messages),
    });

    for command in [&["config", "reload"][..], &["logs"], &["debug", "profile", "--file", &profile]] {
        let (code, out, messages) = run("will", command);
        assert!(code == 77 && out.is_empty(), "{command:?}: {code} {messages}");
    }
    assert!(!std::path::Path::new(&profile).exists());
    assert_eq!(run("ada", &["logs"]).0, 0);
}

//! `trandb local`.

use crate::cli::terminal::{Terminal, free_port_base};
use crate::harness::{program, trandb};
use rustix::process::Signal;
use std::path::Path;
use std::process::Command;

fn local(home: &Path, base: u16) -> Command {
    let mut command = program(env!("CARGO_BIN_EXE_trandb"));
    command
        .args(["local", "--port-base", &base.to_string()])
        .env("XDG_DATA_HOME", home)
        .envs(crate::harness::timeouts());
    command
}

#[test]
#[ignore = "ci"]
fn keeps_its_data_and_restarts_nodes_on_request() {
    let home = tempfile::tempdir().expect("a folder");
    let base = free_port_base();
    let addr = format!("127.0.0.1:{base},127.0.0.1:{}", base + 20);
    let mut terminal = Terminal::run(&mut local(home.path(), base));
    terminal.wait_for(&format!("127.0.0.1:{}", base + 25));
    terminal.wait_for("3 nodes ready");
    terminal.wait_for(&format!("trandb/local-{base}, kept for the next start"));
    assert_eq!(trandb(&addr, &["put", "a", "1"]).0, 0);

    // A second instance starts nothing and changes nothing.
    let beside = local(home.path(), base).output().expect("the program runs");
    let error = String::from_utf8_lossy(&beside.stderr).into_owned();
    assert_eq!(beside.status.code(), Some(69), "{error}");
    assert!(error.contains("is in use by a database that is already running"), "{error}");
    assert!(error.contains("`trandb local --port-base "), "{error}");
    let data = home.path().join(format!("trandb/local-{base}"));
    let data = data.to_str().expect("is text");
    let beside = local(home.path(), free_port_base()).args(["--data-dir", data, "--fresh", "--yes"]).output();
    let error = String::from_utf8_lossy(&beside.expect("the program runs").stderr).into_owned();
    assert!(error.contains("is in use by process "), "{error}");

    terminal.press("kill 2\n");
    terminal.wait_for("node 2 was killed");
    assert_eq!(trandb(&addr, &["put", "b", "2"]).0, 0);
    terminal.press("nodes\n");
    terminal.wait_for("dead");
    terminal.press("start 2\n");
    terminal.wait_for("node 2 is back");
    terminal.press("get a\n");
    terminal.wait_for("run `trandb` in another terminal");
    terminal.signal(Signal::INT);
    assert_eq!(terminal.wait(), Some(0));

    let mut terminal = Terminal::run(&mut local(home.path(), base));
    terminal.wait_for("reused from an earlier start");
    assert_eq!(trandb(&addr, &["get", "b"]).1, b"2");
    terminal.signal(Signal::TERM);
    assert_eq!(terminal.wait(), Some(0));
    let other = local(home.path(), base).args(["--nodes", "1"]).output().expect("the program runs");
    let error = String::from_utf8_lossy(&other.stderr).into_owned();
    assert!(other.status.code() == Some(2) && error.contains("belongs to 3 nodes, not 1"), "{error}");
}

#[test]
#[ignore = "ci"]
fn a_fresh_start_requires_confirmation() {
    let home = tempfile::tempdir().expect("a folder");
    let base = free_port_base();
    let addr = format!("127.0.0.1:{base}");
    let start = |arguments: &[&str]| {
        let mut terminal = Terminal::run(local(home.path(), base).args(["--nodes", "1"]).args(arguments));
        terminal.wait_for("one node ready");
        terminal
    };
    let terminal = start(&[]);
    assert_eq!(trandb(&addr, &["put", "a", "1"]).0, 0);
    terminal.signal(Signal::INT);
    assert_eq!(terminal.wait(), Some(0));
    let unsure = local(home.path(), base).arg("--fresh").output().expect("the program runs");
    let error = String::from_utf8_lossy(&unsure.stderr).into_owned();
    assert!(unsure.status.code() == Some(2) && error.contains("use --yes"), "{error}");
    for (arguments, code) in [(&[][..], 0), (&["--fresh", "--yes"][..], 1)] {
        let terminal = start(arguments);
        assert_eq!(trandb(&addr, &["get", "a"]).0, code, "{arguments:?}");
        terminal.signal(Signal::INT);
        assert_eq!(terminal.wait(), Some(0));
    }
}

#[test]
fn nodes_exit_with_the_command() {
    let home = tempfile::tempdir().expect("a folder");
    let base = free_port_base();
    let mut terminal = Terminal::run(local(home.path(), base).args(["--nodes", "1"]));
    terminal.wait_for("one node ready");
    terminal.signal(Signal::KILL);
    assert_eq!(terminal.wait(), None);
    crate::harness::eventually("free ports", || std::net::TcpListener::bind(("127.0.0.1", base)).map(drop));
}

#[test]
#[ignore = "ci"]
fn it_warns_when_secured_data_is_started_without_tls() {
    let home = tempfile::tempdir().expect("a folder");
    let base = free_port_base();
    for (arguments, warns) in [(&["--secure"][..], false), (&[], true)] {
        let mut terminal = Terminal::run(local(home.path(), base).args(["--nodes", "1"]).args(arguments));
        terminal.wait_for("one node ready");
        assert_eq!(terminal.shown().contains("NOT encrypted"), warns, "{}", terminal.shown());
        terminal.signal(Signal::INT);
        assert_eq!(terminal.wait(), Some(0));
    }
}

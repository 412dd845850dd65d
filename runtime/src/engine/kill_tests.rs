//! Kills a process at arbitrary times while it commits metas. A commit must survive, and no meta may be partial. The
//! process is another instance of this test binary, configured by its environment.

use super::Engine;
use super::tests::{P, open};
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

const DIR: &str = "TRANDB_TEST_ENGINE_DIR";

/// The prefix that the writer prints after each commit, before the round's number.
const COMMITTED: &str = "committed ";

/// Some metas have one entry and some have very many, so most of the time is spent on the latter.
fn meta_of(round: u64) -> Vec<u8> {
    round.to_be_bytes().repeat([1, 60_000, 400, 250_000][round as usize % 4])
}

/// The last round that was committed.
fn committed(engine: &dyn Engine) -> u64 {
    let Some(meta) = engine.meta(P).expect("reads") else { return 0 };
    let round = u64::from_be_bytes(*meta.first_chunk().expect("eight bytes"));
    assert!(meta == meta_of(round), "the meta of round {round} is not what was committed");
    round
}

#[test]
#[ignore = "helper: is the process that the test below kills"]
fn writer() {
    let Some(dir) = std::env::var_os(DIR) else { return };
    let engine = open(Path::new(&dir)).expect("opens");
    let mut out = std::io::stdout();
    for round in committed(&engine) + 1..u64::MAX {
        engine.commit(P, &meta_of(round)).expect("commits");
        writeln!(out, "\n{COMMITTED}{round}").expect("is heard");
    }
}

fn start(dir: &Path) -> Child {
    Command::new(std::env::current_exe().expect("this binary"))
        .args(["engine::kill_tests::writer", "--exact", "--ignored", "--nocapture", "--test-threads=1"])
        .env(DIR, dir)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("starts")
}

/// Lets the writer advance into its next round. The duration affects the crash point, but not the expected result.
#[allow(clippy::disallowed_methods, reason = "the child process runs in real time")]
fn pause(millis: u64) {
    std::thread::sleep(std::time::Duration::from_millis(millis));
}

#[test]
fn a_killed_writer_keeps_its_commits_whole() {
    let dir = tempfile::tempdir().expect("a directory");
    for (commits, pause_ms) in
        [(1, 0), (4, 3), (2, 6), (1, 9), (1, 13), (1, 17), (1, 21), (1, 26), (2, 33), (1, 45)]
    {
        let mut child = start(dir.path());
        let lines = BufReader::new(child.stdout.take().expect("is piped")).lines();
        let acknowledged = lines
            .map_while(Result::ok)
            .filter_map(|line| line.strip_prefix(COMMITTED)?.parse().ok())
            .nth(commits - 1);
        pause(pause_ms);
        child.kill().expect("is killed");
        child.wait().expect("ends");
        let acknowledged: u64 = acknowledged.expect("the writer went on until it was killed");

        let committed = committed(&open(dir.path()).expect("opens"));
        assert!(committed >= acknowledged, "{acknowledged} was acknowledged, {committed} is there");
    }
}

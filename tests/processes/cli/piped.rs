//! `trandb < commands.txt`.

use crate::harness::{Cluster, program, trandb};
use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Stdio};

fn spawn(addr: &str) -> Child {
    program(env!("CARGO_BIN_EXE_trandb"))
        .args(["--addr", addr, "--timeout", "30s"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program runs")
}

fn run(addr: &str, lines: &str) -> (i32, String, String) {
    let mut child = spawn(addr);
    let mut input = child.stdin.take().expect("is piped");
    // Writes on another thread, because the command blocks if its output is not read.
    let output = std::thread::scope(|scope| {
        scope.spawn(move || input.write_all(lines.as_bytes()).expect("is read"));
        child.wait_with_output().expect("ends")
    });
    let text = |bytes| String::from_utf8(bytes).expect("prints text");
    (output.status.code().expect("ends by itself"), text(output.stdout), text(output.stderr))
}

#[test]
fn lines_are_pipelined_and_answered_in_order() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let addr = &cluster.nodes[0].ports.native;
    let mut lines =
        "# a comment, then values as they stand\nput j {\"a\":1}\nPUT greeting hello,  world\n\n".to_owned();
    let mut expected = Vec::new();
    for at in 0..3000 {
        // Each key is read immediately after its write, and the read must see the write.
        writeln!(lines, "put k/{at} {at}\nget k/{at}").expect("memory");
        expected.push(at.to_string());
    }
    lines.push_str("get j\nget greeting\nput j 2\nget j\nscan --prefix k/29 --keys-only --all\n");
    let started = std::time::Instant::now();
    let (code, out, error) = run(addr, &lines);
    println!("{} lines in {:?}", lines.lines().count(), started.elapsed());
    assert_eq!((code, error.as_str()), (0, ""));
    let out: Vec<&str> = out.lines().collect();
    let values: Vec<&str> = out[2..6002].iter().skip(1).step_by(2).copied().collect();
    assert_eq!(values, expected);
    assert_eq!((out[6002], out[6003], out[6005]), (r#"{"a":1}"#, "hello,  world", "2"));
    assert_eq!(out[6006..].len(), 112, "a heading and the keys that begin with 29: {:?}", &out[6006..]);
}

#[test]
#[ignore = "ci"]
fn failures_name_their_line_and_the_first_decides_the_exit_code() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let addr = &cluster.nodes[0].ports.native;
    let (code, out, error) = run(addr, "put a 1\nget nothing\nset a 2\nget a\ndel nothing\n");
    assert_eq!(code, 1);
    assert!(out.lines().nth(1) == Some("1"), "{out}");
    let error: Vec<&str> = error.lines().collect();
    assert_eq!(error[0], "trandb: line 2: no value for key \"nothing\"");
    assert!(error[1].starts_with("trandb: line 3: there is no command 'set'"), "{error:?}");
    assert!(error[1].ends_with("the equivalent command is `put KEY VALUE`"), "{error:?}");
    assert_eq!(error[2], "trandb: line 5: there was no key \"nothing\"");
    assert_eq!(error[3], "trandb: 2 of 5 lines failed, the first was line 2");
    let (code, _, error) = trandb(addr, &["del", "nothing"]);
    assert_eq!((code, error.as_str()), (0, "trandb: there was no key \"nothing\"\n"));
}

#[test]
#[ignore = "ci"]
fn a_transaction_with_a_failed_line_has_no_effect() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let (addr, client) = (&cluster.nodes[0].ports.native, cluster.nodes[0].client());
    client.put("text", "words").expect("is written");
    for block in [
        "begin\nput a 1\nptu b 1\nput a 2\ncommit",
        "begin\nput a 1\nput text 1 --if-absent\ncommit",
        "begin\nput a 1\nincrement text\ncommit",
        "begin\nput a 1\nbegin\ncommit",
        "begin\nput a 1\ncomit\ncommit",
        "begin\nput a 1\nkeyspace create made\ncommit",
        "begin serializble\nput a 1\nabort",
        "begn\nput a 1\ncommit",
        "BEGIN;\nput a 1\nrollback",
        "start transaction\nput a 1\ncommit",
        "multi\nput a 1\ncommit",
        "txn begin\nput a 1\nabort",
    ] {
        let (code, _, error) = run(addr, &format!("{block}\nincrement after\n"));
        assert!(code != 0 && client.get("a").expect("is read").is_none(), "{block}: {error}");
    }
    assert_eq!(client.get("after").expect("is read").expect("later lines run").value, "12");
    assert_ne!(trandb(addr, &["get", "a", "--keyspace", "made"]).2, "trandb: no value for key \"a\"\n");

    let (_, _, error) = run(addr, "\u{feff}begin\nget a\nexists a\ndel a\nput a 1\ncommit\n");
    assert!(client.get("a").expect("is read").is_some(), "a missing key is no failure: {error}");
}

#[test]
#[ignore = "ci"]
fn a_closed_output_does_not_stop_the_file() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let mut child = spawn(&cluster.nodes[0].ports.native);
    drop(child.stdout.take());
    child.stdin.take().expect("is piped").write_all(b"health\nput a 1\n").expect("is read");
    child.wait().expect("ends");
    assert!(cluster.client().get("a").expect("is read").is_some());
}

#[test]
#[ignore = "ci"]
fn a_program_can_wait_for_each_answer() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let mut child = spawn(&cluster.nodes[0].ports.native);
    let mut input = child.stdin.take().expect("is piped");
    let mut answers = BufReader::new(child.stdout.take().expect("is piped")).lines();
    for at in 0..3 {
        writeln!(input, "put a {at}").expect("is read");
        answers.next().expect("a version").expect("text");
        writeln!(input, "get a").expect("is read");
        assert_eq!(answers.next().expect("a value").expect("text"), at.to_string());
    }
    drop(input);
    assert!(child.wait().expect("ends").success());
}

#[test]
#[ignore = "ci"]
fn yes_before_the_command_confirms_it() {
    let cluster = Cluster::single(&["--partitions", "1"]);
    let addr = &cluster.nodes[0].ports.native;
    assert_eq!(trandb(addr, &["keyspace", "create", "old"]).0, 0);
    assert_eq!(trandb(addr, &["--yes", "keyspace", "drop", "old"]).0, 0);
}

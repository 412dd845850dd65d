//! Invitations, through the command line.

use crate::harness::{Cluster, Node, Ports, trandb};
use serde_json::Value;

/// Runs `trandb cluster …` against the first node. Returns the exit code and both outputs.
fn run(cluster: &Cluster, arguments: &[&str]) -> (i32, String, String) {
    let arguments: Vec<&str> = ["cluster"].iter().chain(arguments).copied().collect();
    let (code, out, error) = trandb(&cluster.nodes[0].ports.native, &arguments);
    (code, String::from_utf8(out).expect("text"), error)
}

/// Creates an invitation, and returns the printed node arguments without the ports and directory. The seed is the responding node.
fn invited(cluster: &Cluster, arguments: &[&str]) -> Vec<String> {
    let (code, line, error) = run(cluster, &[&["invite"], arguments].concat());
    assert_eq!(code, 0, "{error}");
    let words: Vec<&str> = line.split_whitespace().collect();
    let names = [words[0], words[1], words[3], words[5], words[7]];
    assert_eq!(names, ["trandb-node", "--seeds", "--join", "--port-base", "--data-dir"], "{line}");
    words[1..5].iter().map(|&word| word.to_owned()).collect()
}

fn start(folder: &tempfile::TempDir, name: &str, arguments: &[String]) -> Node {
    Node::start(&folder.path().join(name), Ports::free(1).remove(0), arguments)
}

#[test]
fn invited_nodes_join_and_others_log_how_to_admit_them() {
    let cluster = Cluster::start(1, &["--partitions", "4"]);
    let folder = tempfile::tempdir().expect("a folder");
    let once = invited(&cluster, &[]);
    let mut second = start(&folder, "second", &once);
    second.wait_ready();
    assert_eq!(second.view().answered_by.0, 2);

    // A single-use invitation cannot be used twice, and a short-lived one expires.
    let short = invited(&cluster, &["--expires", "1ms"]);
    let mut third = start(&folder, "third", &once);
    let fourth = start(&folder, "fourth", &short);
    third.wait_logged("is used up. To admit it: trandb --addr ");
    fourth.wait_logged("is expired. To admit it: trandb --addr ");

    // The command that the log suggests admits the waiting node.
    let log = third.log();
    let (_, command) = log.split_once("To admit it: trandb --addr ").expect("was waited for");
    let words: Vec<&str> = command.split_whitespace().take(4).collect();
    let (code, _, error) = trandb(words[0], &words[1..]);
    assert_eq!(code, 0, "{words:?}: {error}");
    third.wait_ready();
    assert_eq!(cluster.nodes[0].view().nodes.len(), 3);
}

#[test]
#[ignore = "ci"]
fn invitations_are_listed_and_revoked() {
    let cluster = Cluster::start(1, &["--partitions", "4"]);
    let list = || -> Vec<Value> {
        let (code, out, error) = run(&cluster, &["invitations", "--output", "json"]);
        assert_eq!(code, 0, "{error}");
        serde_json::from_str(&out).expect("a list")
    };
    assert_eq!(list(), Vec::<Value>::new());
    invited(&cluster, &["--expires", "never", "--uses", "any"]);
    let listed = list();
    assert_eq!((&listed[0]["state"], &listed[0]["uses_left"]), (&Value::from("open"), &Value::Null));
    let id = listed[0]["id"].to_string();
    assert_eq!(run(&cluster, &["invitations", "--revoke", &id]).0, 0);
    assert_eq!(list(), Vec::<Value>::new());
    let (code, _, error) = run(&cluster, &["invitations", "--revoke", &id]);
    assert_eq!((code, error), (1, format!("trandb: not_found: there is no invitation {id}\n")));
}

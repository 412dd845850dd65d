//! The setting `storage.engine`, and a sled file that is older than the node's runs.

use crate::harness::{Node, Ports, eventually, refused, trandb};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn start(home: &Path) -> Node {
    let environment = vec![("TRANDB_STORAGE__HISTORY_MS", "1000".to_owned())];
    let arguments = ["--partitions".to_owned(), "1".to_owned()];
    let mut node = Node::start_by(Vec::new(), home, Ports::free(1).remove(0), &arguments, environment);
    node.wait_ready();
    node
}

fn write_a_run(node: &Node) {
    node.client().put("key", vec![7; 100_000]).expect("is written");
    let (code, _, error) = trandb(&node.ports.native, &["checkpoint"]);
    assert_eq!(code, 0, "{error}");
}

fn runs(node: &Node) -> BTreeSet<PathBuf> {
    let files = fs::read_dir(node.data_dir().join("runs")).expect("there are runs");
    files.map(|file| file.expect("is listed").path()).collect()
}

#[test]
fn other_engines_are_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut node = start(&folder.path().join("node"));
    node.kill9();
    let (config, data) = (folder.path().join("node.toml"), node.data_dir());
    for (engine, error) in
        [("memory", "keeps its checkpoints on disk"), ("fjall", "was replaced by \"sled\"")]
    {
        fs::write(&config, format!("[storage]\nengine = \"{engine}\"\n")).expect("is written");
        let (code, log) = refused(&[
            "--config",
            config.to_str().expect("is text"),
            "--data-dir",
            data.to_str().expect("is text"),
        ]);
        assert!(code == 78 && log.contains(error), "{code}: {log}");
    }
}

/// The log still reaches back to the old checkpoint, so only its missing run shows that it is outdated.
#[test]
#[ignore = "ci"]
fn an_outdated_sled_file_is_detected_before_any_run_is_deleted() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut node = start(&folder.path().join("node"));
    let (sled, old, new) =
        (node.data_dir().join("sled"), folder.path().join("old"), folder.path().join("new"));
    write_a_run(&node);
    node.kill9();
    assert!(Command::new("cp").arg("-a").args([&sled, &old]).status().expect("runs").success());
    let first = runs(&node);
    node.restart();
    eventually("a merge of the first run", || {
        write_a_run(&node);
        if runs(&node).is_disjoint(&first) { Ok(()) } else { Err("it is still there") }
    });
    node.kill9();

    let before = runs(&node);
    fs::rename(&sled, &new).and_then(|()| fs::rename(&old, &sled)).expect("is ours");
    node.restart_with(&[]);
    assert_eq!(node.wait_exit(), Some(65), "{}", node.log());
    assert_eq!(runs(&node), before);

    fs::rename(&sled, &old).and_then(|()| fs::rename(&new, &sled)).expect("is ours");
    node.restart();
    assert_eq!(node.client().get("key").expect("is read").expect("exists").value, vec![7; 100_000]);
}

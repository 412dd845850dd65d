//! A node whose data directory is encrypted.

use crate::harness::{Node, Ports, refused};
use std::path::Path;

/// A marker that occurs in all kinds of keys and values, and nowhere else.
const MARK: &str = "Mississippi";

fn files(directory: &Path, found: &mut Vec<(String, Vec<u8>)>) {
    for entry in std::fs::read_dir(directory).expect("a folder") {
        let path = entry.expect("an entry").path();
        match path.is_dir() {
            true => files(&path, found),
            false => found.push((path.display().to_string(), std::fs::read(&path).expect("is readable"))),
        }
    }
}

/// The files that contain the marker.
fn marked(directory: &Path) -> Vec<String> {
    let mut all = Vec::new();
    files(directory, &mut all);
    let has_mark =
        |bytes: &[u8]| bytes.windows(MARK.len()).any(|part| part.eq_ignore_ascii_case(MARK.as_bytes()));
    all.into_iter().filter(|(_, bytes)| has_mark(bytes)).map(|(path, _)| path).collect()
}

/// Starts a node with key files. Each entry of `keys` is a setting, for the current or the previous key, and a file name.
fn start(folder: &Path, keys: &[(&str, &str)]) -> Node {
    let config = folder.join("node.toml");
    let mut text = "[storage]\ncheckpoint_interval_ms = 200\n".to_owned();
    for (name, key) in keys {
        let file = folder.join(key);
        std::fs::write(&file, key.repeat(4) + "\n").expect("is written");
        text += &format!("{name} = \"{}\"\n", file.display());
    }
    std::fs::write(&config, text).expect("is written");
    let arguments = ["--partitions", "2", "--config", config.to_str().expect("text")].map(str::to_owned);
    let mut node = Node::start(folder, Ports::free(1).remove(0), &arguments);
    node.wait_ready();
    node
}

fn write(node: &Node, round: usize) {
    let client = node.client();
    for at in 0..50 {
        client.put(format!("{MARK}/{round}/{at}"), MARK.repeat(at)).expect("is written");
    }
    client.transact(|txn| txn.put(format!("{MARK}/txn/{round}"), MARK)).expect("is committed");
}

fn check(node: &Node, rounds: usize) {
    let client = node.client();
    for round in 0..rounds {
        for at in 0..50 {
            let found = client.get(format!("{MARK}/{round}/{at}")).expect("is read").expect("is there");
            assert_eq!(found.value, MARK.repeat(at));
        }
        assert!(client.get(format!("{MARK}/txn/{round}")).expect("is read").is_some());
    }
}

#[test]
fn no_key_or_value_can_be_found_on_the_disk() {
    let folder = tempfile::tempdir().expect("a folder");
    let (first, second) = ("first-key", "second-key");
    let mut node = start(folder.path(), &[("key_file", first)]);
    let answer = node.http("PUT", &format!("/admin/keyspaces/{MARK}"), &[], b"");
    assert_eq!(answer.status, 200, "{}", answer.text());
    write(&node, 0);
    let checkpoint = node.http("POST", "/admin/checkpoint", &[], b"");
    assert_eq!(checkpoint.status, 200, "{}", checkpoint.text());
    write(&node, 1);
    let data = node.data_dir();
    assert_eq!(marked(&data), Vec::<String>::new(), "while it runs");
    node.kill9();
    assert_eq!(marked(&data), Vec::<String>::new(), "after a crash");
    drop(node);

    // Rotates the key.
    let mut node = start(folder.path(), &[("key_file", second), ("old_key_file", first)]);
    check(&node, 2);
    write(&node, 2);
    node.kill9();
    drop(node);
    let node = start(folder.path(), &[("key_file", second)]);
    check(&node, 3);
    assert_eq!(marked(&data), Vec::<String>::new(), "with another key");
    drop(node);

    let text = data.to_str().expect("text");
    let file = folder.path().join(first);
    for (more, words) in [
        (&[][..], "is encrypted: storage.key_file must name"),
        (&["--config", file.to_str().expect("text")], "with another key"),
    ] {
        let settings = format!("[storage]\nkey = \"{}\"\n", first.repeat(4));
        std::fs::write(&file, settings).expect("is written");
        let (code, log) = refused(&[&["--port-base", "0", "--data-dir", text], more].concat());
        assert_eq!(code, 78, "{log}");
        assert!(log.contains(words), "{log}");
    }
}

//! A data directory that an earlier release left behind when it was killed (`earlier/directory`) opens with all its data.
//!
//! The log is stored without the zeros that it ends with.

use crate::harness::{Node, Ports, trandb};
use std::fs;
use std::path::Path;

/// Bytes of the one log segment, as that release had allocated it.
const SEGMENT_BYTES: u64 = 16 << 20;

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a folder");
    for entry in fs::read_dir(from).expect("a folder") {
        let (entry, to) = (entry.expect("an entry"), to.to_owned());
        let (path, to) = (entry.path(), to.join(entry.file_name()));
        if path.is_dir() {
            copy(&path, &to);
            continue;
        }
        fs::copy(&path, &to).expect("is copied");
        if path.extension().is_some_and(|extension| extension == "wal") {
            let file = fs::OpenOptions::new().write(true).open(&to).expect("was just made");
            file.set_len(SEGMENT_BYTES).expect("there is room");
        }
    }
}

#[test]
fn a_directory_of_an_earlier_release_opens_with_all_its_data() {
    let folder = tempfile::tempdir().expect("a folder");
    let data = folder.path().join("data");
    copy(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/processes/upgrades/earlier/directory"), &data);
    let ports = Ports::free(1).remove(0);
    let mut node = Node::start(folder.path(), ports, &[]);
    node.wait_ready();
    let get = |arguments: &[&str]| {
        let (code, out, error) = trandb(&node.ports.native, arguments);
        assert!(code == 0 || code == 1, "{arguments:?}: {error}");
        String::from_utf8(out).expect("text")
    };
    let found = |key, keyspace| get(&["get", key, "--keyspace", keyspace]);
    for (key, value) in [
        ("plain-1", "changed"),
        ("plain-2", ""),
        ("plain-5", "value-5"),
        ("x", "1"),
        ("y", "2"),
        ("counter", "5"),
        ("after-checkpoint", "yes"),
    ] {
        assert_eq!(found(key, "default").trim_end(), value, "{key}");
    }
    assert_eq!(found("customer-1/3", "shop").trim_end(), "row-3");
    let count = |keyspace| get(&["scan", "--keyspace", keyspace, "-o", "csv"]).lines().count();
    assert_eq!([count("shop"), count("log")], [6, 11], "a line for the head");
    // It is written to as well.
    assert_ne!(get(&["put", "plain-2", "back", "--keyspace", "default"]), "");
    assert_eq!(found("plain-2", "default").trim_end(), "back");
}

#[test]
fn the_configuration_file_of_0_1_4_starts_a_node() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/processes/upgrades/node-0.1.4.toml");
    let mut node = Node::start(folder.path(), Ports::free(1).remove(0), &["--config".into(), config.into()]);
    node.wait_ready();
    node.client().put("key", "value").expect("is written");
    assert!(node.data_dir().join("sled").is_dir());
}

//! A full disk ends a history hold only if the shortage lasts and the held history causes it.

use super::full::{Mount, VALUE_BYTES, impatient_client, noise};
use super::settings;
use crate::backups::try_cli;
use crate::harness::{Node, Ports, eventually, within};
use std::time::Duration;
use tempfile::TempDir;

const LOST: &str = "trandb_history_holds_lost";

fn cli(node: &Node, command: &str) -> String {
    try_cli(&node.ports.native, command).expect(command)
}

/// A node on a small file system, and the command that backs it up again.
fn backed_up_node() -> (TempDir, Mount, Node, String) {
    let folder = tempfile::tempdir().expect("a folder");
    let home = folder.path().join("node");
    let mount = Mount::new(&home.join("data"), 160);
    let environment = settings::environment();
    let mut node = Node::start_by(Vec::new(), &home, Ports::free(1).remove(0), &[], environment);
    node.wait_ready();

    let back_up = format!("backup create {}/backups", folder.path().display());
    cli(&node, &back_up);
    (folder, mount, node, back_up)
}

#[test]
#[ignore = "ci/system: mounts a file system, which takes root"]
fn a_hold_survives_a_short_lack_of_disk_space() {
    let (_folder, mount, node, back_up) = backed_up_node();
    cli(&node, "put k 1");
    mount.fill();
    node.wait_logged("the disk is nearly full");
    std::thread::sleep(Duration::from_secs(3));
    mount.unfill();

    eventually("a write", || try_cli(&node.ports.native, "put k 2"));
    assert!(cli(&node, "job list -o csv").contains(",hold,"));
    assert!(cli(&node, &back_up).starts_with("incremental backup 2 "));
}

#[test]
#[ignore = "long/chaos: mounts a file system, which takes root"]
fn a_hold_whose_history_fills_the_disk_is_released_after_a_minute() {
    let (_folder, _mount, node, back_up) = backed_up_node();
    let client = impatient_client(&node);
    let overwrite = |nth: usize| client.put(format!("k{}", nth % 8), noise(VALUE_BYTES, nth));
    let is_refused = |nth: &usize| overwrite(*nth).is_err_and(|error| error.message.contains("disk is full"));
    (0..4000).find(is_refused).expect("the disk fills up");

    let is_released = || if node.metric(LOST, &["disk"]) == 1.0 { Ok(()) } else { Err("it still holds") };
    within(Duration::from_secs(180), is_released).expect("the hold is released");
    eventually("space to be freed", || match node.metric("trandb_disk_short", &[]) == 0.0 {
        true => Ok(()),
        false => Err("the disk is still short"),
    });
    eventually("a write", || overwrite(0));
    assert!(cli(&node, &back_up).starts_with("full backup 2 "));
}

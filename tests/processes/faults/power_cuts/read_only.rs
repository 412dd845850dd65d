//! Disks that become read-only. Mounting them requires root, and injecting errors requires `strace`: `just system-tests` runs these tests.

use super::broken::{RESTART_MESSAGE, assert_present, put};
use super::full::Mount;
use super::settings;
use crate::harness::{Node, Ports, eventually, request};
use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use trandb_client::Error;
use trandb_client::blocking::Client;
use trandb_disk_trace::strace;

/// The node's message for a read-only disk.
const READ_ONLY: &str = "the disk is read-only";

/// Longer than a node would take to exhaust its restarts.
const READS: Duration = Duration::from_secs(8);

fn client(node: &Node) -> Client {
    let builder = trandb_client::Client::builder().timeout(Duration::from_secs(3));
    Client::connect_with(builder, &node.ports.native).expect("connects")
}

/// Writes until a put is rejected because the disk is read-only.
fn refusal(client: &Client, acknowledged: &mut Vec<String>) -> Error {
    eventually("a refusal that names the disk", || match put(client, acknowledged, 100) {
        Err(error) if error.message.contains(READ_ONLY) => Ok(error),
        other => Err(format!("{other:?}")),
    })
}

/// An ext4 file system in a file.
fn mount_ext4(image: &Path, at: &Path) -> Mount {
    let status = Command::new("mount").args(["-o", "loop,errors=remount-ro"]).args([image, at]).status();
    assert!(status.expect("runs").success(), "{} is not mounted", image.display());
    Mount::at(at)
}

#[test]
#[ignore = "ci/system: mounts a file system, which takes root"]
fn reads_continue_after_an_error_makes_the_disk_read_only() {
    let folder = tempfile::tempdir().expect("a folder");
    let (home, image) = (folder.path().join("node"), folder.path().join("image"));
    std::fs::create_dir_all(home.join("data")).expect("the folder is ours");
    File::create(&image).and_then(|file| file.set_len(400 << 20)).expect("is made");
    assert!(Command::new("mkfs.ext4").args(["-q", "-F"]).arg(&image).status().expect("runs").success());
    let mount = mount_ext4(&image, &home.join("data"));
    let environment = settings::environment();
    let mut node = Node::start_by(Vec::new(), &home, Ports::free(1).remove(0), &[], environment);
    node.wait_ready();
    let (reader, mut acknowledged) = (client(&node), Vec::new());
    for _ in 0..100 {
        put(&reader, &mut acknowledged, 1000).expect("is written");
    }

    // Forces the abort that ext4 performs after an error, while the node keeps writing.
    mount.run("mount", &["-o", "remount,abort"]);
    println!("after {} writes: {}", acknowledged.len(), refusal(&reader, &mut acknowledged));
    let since = Instant::now();
    while since.elapsed() < READS {
        assert_present(&reader, &acknowledged);
        std::thread::sleep(Duration::from_millis(200));
    }
    assert!(node.is_running(), "{}", node.log());
    assert!(!node.log().contains(RESTART_MESSAGE), "{}", node.log());
    let readiness = node.http_once("GET", "/readyz", &[], b"");
    assert!(readiness.status == 503 && readiness.text().contains(READ_ONLY), "{}", readiness.text());

    // The file system becomes writable only by mounting it again, which requires that no process uses it.
    node.kill9();
    drop(mount);
    let mount = mount_ext4(&image, &home.join("data"));
    node.restart();
    assert_present(&node.client(), &acknowledged);
    put(&node.client(), &mut acknowledged, 100).expect("is written");
    drop(node);
    drop(mount);
}

#[test]
#[ignore = "ci/system: mounts a file system, which takes root"]
fn a_start_on_a_read_only_disk_waits_until_it_is_writable() {
    let folder = tempfile::tempdir().expect("a folder");
    let home = folder.path().join("node");
    let mount = Mount::new(&home.join("data"), 400);
    let environment = settings::environment();
    let mut node = Node::start_by(Vec::new(), &home, Ports::free(1).remove(0), &[], environment);
    node.wait_ready();
    let mut acknowledged = Vec::new();
    for _ in 0..100 {
        put(&node.client(), &mut acknowledged, 1000).expect("is written");
    }
    node.kill9();
    mount.run("mount", &["-o", "remount,ro"]);
    node.restart_with(&[]);
    let answer = eventually("an answer about health", || {
        request(&node.ports.http, "GET", "/readyz", &[], b"").map_err(|error| error.to_string())
    });
    assert!(answer.status == 503 && answer.text().contains(READ_ONLY), "{}", answer.text());
    assert!(node.log().contains(READ_ONLY));
    std::thread::sleep(Duration::from_secs(4));
    assert!(node.is_running(), "{}", node.log());
    mount.run("mount", &["-o", "remount,rw"]);
    node.wait_ready();
    assert_present(&node.client(), &acknowledged);
    put(&node.client(), &mut acknowledged, 100).expect("is written");
    drop(node);
    drop(mount);
}

/// Lets a thread's first writes succeed, and fails the given range. The log's thread reaches it first, and retries four times a second.
const REFUSED: &str = "pwrite64:error=EROFS:when=300..360";

#[test]
#[ignore = "ci/system: needs strace"]
fn writes_resume_when_the_disk_is_writable_again() {
    strace::require();
    let folder = tempfile::tempdir().expect("a folder");
    let home = folder.path().join("node");
    let wrapper = strace::faulty(&folder.path().join("trace"), REFUSED);
    let environment = settings::environment();
    let mut node = Node::start_by(wrapper, &home, Ports::free(1).remove(0), &[], environment);
    node.wait_ready();
    let (writer, mut acknowledged) = (client(&node), Vec::new());
    let until = Instant::now() + Duration::from_secs(120);
    while !node.log().contains("the log waits until its disk is writable") {
        assert!(Instant::now() < until, "the disk takes all writes");
        // An unacknowledged write may or may not be applied.
        let _ = put(&writer, &mut acknowledged, 100);
    }
    let refusal = refusal(&writer, &mut acknowledged);
    println!("after {} writes: {refusal}", acknowledged.len());
    assert_present(&writer, &acknowledged);
    eventually("a write when the disk takes it", || put(&writer, &mut acknowledged, 100));
    node.wait_ready();
    assert_present(&writer, &acknowledged);
    assert!(!node.log().contains(RESTART_MESSAGE), "{}", node.log());
}

//! Full disks. The nodes run on small file systems of their own, and mounting those requires root.
//!
//! `just system-tests full` runs these.

use super::broken::{MORE, RESTART_MESSAGE, assert_present, put};
use super::settings;
use crate::harness::{Node, Ports, StopOnDrop, eventually, request};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use trandb_client::Batch;
use trandb_client::blocking::Client;

/// A mounted file system, which is a tmpfs unless the caller has mounted it.
pub(crate) struct Mount(PathBuf);

impl Mount {
    /// Adopts an existing mount, to unmount it on drop.
    pub(crate) fn at(at: &Path) -> Self {
        Self(at.to_owned())
    }

    pub(crate) fn new(at: &Path, mib: usize) -> Self {
        std::fs::create_dir_all(at).expect("the folder is ours");
        let mount = Self(at.to_owned());
        mount.run("mount", &["-t", "tmpfs", "-o", &format!("size={mib}m,mode=700"), "tmpfs"]);
        mount
    }

    pub(crate) fn resize(&self, mib: usize) {
        self.run("mount", &["-o", &format!("remount,size={mib}m")]);
    }

    /// Resizes the file system so that exactly `kib` KiB are free.
    pub(crate) fn leave(&self, kib: u64) {
        let is = rustix::fs::statvfs(&self.0).expect("is mounted");
        let used = (is.f_blocks - is.f_bfree) * is.f_frsize / 1024;
        self.run("mount", &["-o", &format!("remount,size={}k", used + kib)]);
    }

    /// Takes all free space. Unlike [`Self::leave`], this works while a node writes.
    pub(crate) fn fill(&self) {
        let mut filler = std::fs::File::create(self.0.join("filler")).expect("is ours");
        std::io::copy(&mut std::io::repeat(0), &mut filler).expect_err("the disk fills up");
    }

    /// Undoes [`Self::fill`].
    pub(crate) fn unfill(&self) {
        std::fs::remove_file(self.0.join("filler")).expect("is ours");
    }

    pub(crate) fn run(&self, program: &str, arguments: &[&str]) {
        let status = Command::new(program).args(arguments).arg(&self.0).status().expect("runs");
        assert!(status.success(), "{program} {arguments:?}: {status}; this test needs root");
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

/// The size of the values that fill a disk.
pub(crate) const VALUE_BYTES: usize = 300_000;

/// The message of a node that cannot start for lack of disk space.
const NO_SPACE_MESSAGE: &str = "of free space on the disk of its data directory";

/// Bytes that cannot be compressed.
pub(crate) fn noise(bytes: usize, seed: usize) -> Vec<u8> {
    let mut noise = vec![0; bytes];
    StdRng::seed_from_u64(seed as u64).fill_bytes(&mut noise);
    noise
}

pub(crate) fn impatient_client(node: &Node) -> Client {
    let builder = trandb_client::Client::builder().timeout(Duration::from_secs(3));
    Client::connect_with(builder, &node.ports.native).expect("connects")
}

/// A node whose disk has only its reserve left, and the keys that it has acknowledged.
fn node_at_its_reserve() -> (TempDir, Mount, Node, Vec<String>) {
    let folder = tempfile::tempdir().expect("a folder");
    let home = folder.path().join("node");
    let mount = Mount::new(&home.join("data"), 120);
    let mut node = Node::start_by(Vec::new(), &home, Ports::free(1).remove(0), &[], settings::environment());
    node.wait_ready();
    let (client, mut acknowledged) = (impatient_client(&node), Vec::new());
    for number in 0..2000 {
        let key = format!("filler {number}");
        match client.put(&key, noise(VALUE_BYTES, number)) {
            Ok(_) => acknowledged.push(key),
            Err(error) if error.message.contains("disk is full") => {
                return (folder, mount, node, acknowledged);
            }
            Err(_) => {}
        }
    }
    panic!("the disk does not fill up");
}

/// A node whose log has hit a full disk, with the keys that it acknowledged before and the error that it now returns.
fn full_node() -> (TempDir, Mount, Node, Vec<String>, trandb_client::Error) {
    let (folder, mount, node, acknowledged) = node_at_its_reserve();
    mount.fill();
    // Deletes may use the reserve. Their large keys fill the log.
    let client = impatient_client(&node);
    let key =
        |seed| noise(1000, seed).into_iter().map(|byte| char::from(b'0' + byte % 64)).collect::<String>();
    let refusal = (0..1000).find_map(|round| {
        drop(client.batch((0..500).fold(Batch::new(), |batch, nth| batch.delete(key(round * 500 + nth)))));
        client.delete("absent").err().filter(|error| error.message.contains("the disk is full"))
    });
    (folder, mount, node, acknowledged, refusal.expect("the log fills up"))
}

#[test]
#[ignore = "ci/system: mounts a file system, which takes root"]
fn a_full_disk_is_survived_with_nothing_lost() {
    let (folder, mount, mut node, mut acknowledged, refusal) = full_node();
    let client = impatient_client(&node);
    println!("after {} writes: {refusal}", acknowledged.len());
    let readiness = node.http_once("GET", "/readyz", &[], b"");
    assert!(readiness.status == 503 && readiness.text().contains("the disk is full"));
    assert!(node.http_once("GET", "/metrics", &[], b"").text().contains("trandb_wal_full 1"));
    assert!(node.log().contains("the log is waiting for free disk space"));
    assert_present(&client, &acknowledged);

    mount.resize(1000);
    eventually("a write after there is room", || put(&client, &mut acknowledged, VALUE_BYTES));
    node.wait_ready();
    println!("restarted {} times", node.log().matches(RESTART_MESSAGE).count());
    for _ in 0..MORE {
        eventually("a write after there is room", || put(&client, &mut acknowledged, VALUE_BYTES));
    }
    assert_present(&node.client(), &acknowledged);
    node.kill9();
    node.restart();
    assert_present(&node.client(), &acknowledged);
    drop(node);
    drop(mount);
    drop(folder);
}

#[test]
#[ignore = "ci/system: mounts a file system, which takes root"]
fn startup_on_a_full_disk_waits_for_free_space() {
    // The free disk space in KiB. sled must not be opened without any; with a little, it may or may not open and load the partitions.
    for kib in [0, 64, 600] {
        let (folder, mount, mut node, mut acknowledged, _) = full_node();
        node.kill9();
        mount.leave(kib);
        node.restart_with(&[]);
        let answer = eventually("an answer about health", || {
            request(&node.ports.http, "GET", "/readyz", &[], b"").map_err(|error| error.to_string())
        });
        println!("{kib} KiB: {} {}", answer.status, answer.text());
        if kib == 0 {
            assert!(answer.status == 503 && answer.text().contains(NO_SPACE_MESSAGE), "{}", answer.text());
            assert!(node.log().contains(NO_SPACE_MESSAGE));
        }
        // Longer than the interval between checks for free space. However far the startup got, the node must not exit.
        std::thread::sleep(Duration::from_secs(2));
        assert!(node.is_running(), "{}", node.log());
        mount.resize(1000);
        node.wait_ready();
        let client = node.client();
        assert_present(&client, &acknowledged);
        eventually("a write after there is room", || put(&client, &mut acknowledged, 100));
        drop(node);
        drop(mount);
        drop(folder);
    }
}

/// How long writes may fail or wait when one of three disks is full.
const GAP_MAX: Duration = Duration::from_secs(10);

/// How many groups each node leads, in the view of `node`.
fn leads(node: &Node) -> BTreeMap<u64, usize> {
    let mut leads = BTreeMap::new();
    for partition in node.view().partitions {
        *leads.entry(partition.leader.map_or(0, |leader| leader.0)).or_default() += 1;
    }
    leads
}

#[test]
#[ignore = "long/chaos: mounts a file system, which takes root"]
fn of_three_nodes_one_with_a_full_disk_leads_nothing_and_writes_continue() {
    const WRITERS: usize = 4;
    let folder = tempfile::tempdir().expect("a folder");
    let home = |at: usize| folder.path().join(at.to_string());
    let mount = Mount::new(&home(0).join("data"), 120);
    let ports = Ports::free(3);
    let seeds: Vec<&str> = ports.iter().map(|ports| ports.peer.as_str()).collect();
    let arguments = ["--seeds".to_owned(), seeds.join(",")];
    let begin = |(at, ports): (usize, &Ports)| {
        let mut environment = settings::environment();
        environment.retain(|(name, _)| *name != "TRANDB_NODE__PARTITIONS");
        environment.push(("TRANDB_NODE__PARTITIONS", "12".to_owned()));
        Node::start_by(Vec::new(), &home(at), ports.clone(), &arguments, environment)
    };
    let mut nodes: Vec<Node> = ports.iter().enumerate().map(begin).collect();
    for node in &mut nodes {
        node.wait_ready();
    }
    let small = nodes[0].view().answered_by.0;
    eventually("leaders on all three", || {
        let leads = leads(&nodes[1]);
        if (1..=3).all(|node| leads.get(&node).is_some_and(|&count| count >= 3)) {
            Ok(())
        } else {
            Err(format!("{leads:?}"))
        }
    });

    let acknowledged = Mutex::new(Vec::new());
    // The longest duration of a write since the disk filled up, including retries.
    let gap = Mutex::new(Duration::ZERO);
    let (stop, is_full) = (AtomicBool::new(false), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        for writer in 0..WRITERS {
            // Each writer connects to one of the nodes with free space, and its keys may be in any partition.
            let client = nodes[1 + writer % 2].client();
            let (stop, is_full, acknowledged, gap) = (&stop, &is_full, &acknowledged, &gap);
            scope.spawn(move || {
                for at in 0.. {
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let key = format!("{writer}/{at}");
                    let begun = Instant::now();
                    while client.put(&key, noise(VALUE_BYTES, at)).is_err() {
                        if stop.load(Ordering::Relaxed) {
                            return;
                        }
                    }
                    if is_full.load(Ordering::Relaxed) {
                        let mut gap = gap.lock().expect("no panic");
                        *gap = (*gap).max(begun.elapsed());
                    }
                    acknowledged.lock().expect("no panic").push(key);
                }
            });
        }
        nodes[0].wait_logged("the node is unfit to lead reason=its disk is full");
        is_full.store(true, Ordering::Relaxed);
        let since = Instant::now();
        eventually("a full node that leads nothing", || match leads(&nodes[1]).get(&small) {
            None => Ok(()),
            Some(count) => Err(format!("it leads {count}")),
        });
        println!("leads nothing after {:?}", since.elapsed());
        assert!(since.elapsed() < GAP_MAX);
        let before = acknowledged.lock().expect("no panic").len();
        // Longer than leader rebalancing takes: no leader may return to the full node.
        while since.elapsed() < GAP_MAX {
            std::thread::sleep(Duration::from_millis(200));
            assert_eq!(leads(&nodes[1]).get(&small), None);
        }
        let more = acknowledged.lock().expect("no panic").len() - before;
        println!("{more} writes meanwhile");
        assert!(more > WRITERS, "{more} writes");
    });
    let gap = *gap.lock().expect("no panic");
    println!("a write took {gap:?} at most");
    assert!(gap < GAP_MAX);
    // Its replicas lag before its log runs out of space, so it stays ready and forwards requests.
    let readiness = nodes[0].http_once("GET", "/readyz", &[], b"");
    assert!(readiness.status == 200 && readiness.text().contains("its disk is full"), "{}", readiness.text());
    assert_eq!(nodes[0].http_once("PUT", "/keys/forwarded", &[], b"v").status, 200);
    assert_eq!(nodes[0].http_once("GET", "/keys/forwarded", &[], b"").body, b"v");

    mount.resize(2000);
    eventually("leaders on the node that has room again", || match leads(&nodes[1]).get(&small) {
        Some(count) if *count >= 3 => Ok(()),
        leads => Err(format!("{leads:?}")),
    });
    let acknowledged = acknowledged.into_inner().expect("no panic");
    assert_present(&nodes[0].client(), &acknowledged);
    eventually("replicas that hold the same", || {
        let report = nodes[0].client().verify().map_err(|error| error.to_string())?;
        let all = report.partitions.iter().all(|part| part.replicas.iter().all(|(_, digest)| digest.is_ok()));
        if report.identical && all { Ok(()) } else { Err(format!("{report:?}")) }
    });
    drop(nodes);
    drop(mount);
}

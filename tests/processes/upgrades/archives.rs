//! Data directories that released commits wrote (`archives/`) open with all their data, and their clusters can be finalized.
//!
//! Each archive holds the directories `n0`… of nodes that were killed with SIGKILL, and `expected.json`: what that release answered.

use crate::faults::power_cuts::Mount;
use crate::harness::{HOOKS, Node, Ports, eventually, trandb};
use base64::Engine;
use postgres::{NoTls, SimpleQueryMessage};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::BufReader;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;
use trandb_cluster::system::LEVEL;
#[cfg(debug_assertions)]
use trandb_runtime::fault::MIGRATION_STEPS;

/// The password of the users `ada`, an administrator, and `bob`, in archives that have users.
const PASSWORD: &str = "example";

/// The settings that an archive may need.
const SETTINGS: [&str; 2] = ["TRANDB_STORAGE__ENGINE", "TRANDB_STORAGE__KEY"];

#[derive(Deserialize)]
struct Expected {
    nodes: usize,
    env: BTreeMap<String, String>,
    /// By path: the status, and with 200 the body and the ETag.
    http: BTreeMap<String, Value>,
    /// A user, a statement, and what `psql` printed.
    sql: Vec<(String, String, String)>,
}

struct Release {
    nodes: Vec<Node>,
    expected: Expected,
    folder: TempDir,
}

impl Release {
    /// Unpacks an archive and starts its nodes, on other ports than they had.
    fn start(name: &str) -> Self {
        Self::start_after(name, |_| {})
    }

    /// Unpacks an archive. Its nodes see their directories only when they are restarted.
    fn stopped(name: &str) -> Self {
        let skip_once = "[ -e \"$2/../started\" ] && exec \"$0\" \"$@\"; touch \"$2/../started\"";
        let mut release = Self::start_by(&["sh", "-c", skip_once].map(str::to_owned), name, |_| {});
        release.nodes.iter_mut().for_each(|node| assert_eq!(node.wait_exit(), Some(0)));
        release
    }

    /// Starts the nodes after `prepare` has seen the unpacked archive.
    fn start_after(name: &str, prepare: impl FnOnce(&Path)) -> Self {
        Self::start_by(&[], name, prepare)
    }

    /// Starts the nodes of a prepared archive through a wrapper command.
    fn start_by(wrapper: &[String], name: &str, prepare: impl FnOnce(&Path)) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let archive = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join(format!("../tests/processes/upgrades/archives/{name}.tar.xz"));
        let mut unpacked = Vec::new();
        lzma_rs::xz_decompress(&mut BufReader::new(File::open(archive).expect("an archive")), &mut unpacked)
            .expect("is XZ");
        tar::Archive::new(unpacked.as_slice()).unpack(folder.path()).expect("is tar");
        let expected = fs::read(folder.path().join("expected.json")).expect("is in the archive");
        let expected: Expected = serde_json::from_slice(&expected).expect("is JSON");

        prepare(folder.path());

        let ports = Ports::free(expected.nodes);
        let seeds: Vec<&str> = ports.iter().map(|ports| ports.peer.as_str()).collect();
        let arguments =
            if ports.len() > 1 { vec!["--seeds".to_owned(), seeds.join(",")] } else { Vec::new() };
        let setting = |name: &String| {
            SETTINGS.into_iter().find(|known| *known == name.as_str()).expect("a known setting")
        };
        let mut environment: Vec<_> =
            expected.env.iter().map(|(name, value)| (setting(name), value.clone())).collect();
        // The tests that delay the first start inject faults, which an optimized node cannot.
        environment.extend(wrapper.first().map(|_| (HOOKS, "1".to_owned())));
        let start = |(at, ports): (usize, Ports)| {
            let own = folder.path().join(at.to_string());
            fs::create_dir(&own).expect("the folder is ours");
            fs::rename(folder.path().join(format!("n{at}")), own.join("data")).expect("is in the archive");
            Node::start_by(wrapper.to_vec(), &own, ports, &arguments, environment.clone())
        };
        let nodes = ports.into_iter().enumerate().map(start).collect();
        Self { nodes, expected, folder }
    }

    fn wait_ready(&mut self) {
        self.nodes.iter_mut().for_each(Node::wait_ready);
    }

    /// An HTTP request, as this user if there are users: its status, body and ETag.
    fn http(&self, node: usize, user: &str, method: &str, path: &str) -> (u16, String, String) {
        let credentials = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{PASSWORD}"));
        let authorization = format!("Basic {credentials}");
        let headers = [("Authorization", authorization.as_str())];
        let headers = if self.expected.sql.is_empty() { &[][..] } else { &headers[..] };
        let body: &[u8] = if method == "PUT" { b"written" } else { b"" };
        let answer = self.nodes[node].http(method, path, headers, body);
        (answer.status, answer.text(), answer.header("etag").to_owned())
    }

    fn json(&self, node: usize, path: &str) -> Value {
        serde_json::from_str(&self.http(node, "ada", "GET", path).1).expect("is JSON")
    }

    /// Checks every expected answer, through all nodes in turn.
    fn check(&self) {
        self.check_values(true);
    }

    fn check_values(&self, with_versions: bool) {
        self.check_answers(with_versions);
        eventually("identical replicas", || {
            let report = self.json(0, "/admin/verify");
            if report["identical"] == true { Ok(()) } else { Err(report) }
        });
    }

    fn check_answers(&self, with_versions: bool) {
        assert!(self.expected.http.len() > 100);
        for (at, (path, expected)) in self.expected.http.iter().enumerate() {
            let (status, body, version) = self.http(at % self.nodes.len(), "ada", "GET", path);
            let version = if with_versions { json!(version) } else { expected[2].clone() };
            let found = if status == 200 { json!([status, body, version]) } else { json!([status]) };
            assert_eq!(&found, expected, "{path}");
        }
        for (at, (user, statement, expected)) in self.expected.sql.iter().enumerate() {
            assert_eq!(
                &psql(&self.nodes[at % self.nodes.len()], user, statement),
                expected,
                "{user}: {statement}"
            );
        }
    }

    /// Checks the data, and again after a write, a checkpoint and a crash.
    fn check_across_a_restart(&mut self) {
        self.wait_ready();
        self.check();
        let (status, body, version) = self.http(0, "ada", "PUT", "/keys/after-the-upgrade");
        assert!(status < 300, "{body}");
        let number = |etag: &str| etag.trim_matches('"').parse::<u64>().expect("a version");
        let newest = self.expected.http.values().filter_map(|answer| answer[2].as_str()).map(number).max();
        assert!(Some(number(&version)) > newest, "versions keep growing");
        assert_eq!(self.http(0, "ada", "POST", "/admin/checkpoint").0, 200);

        self.nodes.iter_mut().for_each(Node::kill9);
        self.nodes.iter_mut().for_each(|node| node.restart_with(&[]));
        self.wait_ready();
        self.check();
        assert_eq!(
            self.http(0, "ada", "GET", "/keys/after-the-upgrade"),
            (200, "written".to_owned(), version)
        );
    }

    /// The format that each data directory records.
    fn formats(&self) -> Vec<String> {
        let format = |node: &Node| fs::read_to_string(node.data_dir().join("VERSION")).expect("is there");
        self.nodes.iter().map(format).collect()
    }
}

/// A statement's result as `psql --no-align --tuples-only` prints it.
fn psql(node: &Node, user: &str, statement: &str) -> String {
    let (host, port) = node.ports.postgres.rsplit_once(':').expect("an address has a port");
    let settings = format!("host={host} port={port} user={user} password={PASSWORD} dbname=trandb");
    let mut client = postgres::Client::connect(&settings, NoTls).expect("the user can sign in");
    let messages = match client.simple_query(statement) {
        Ok(messages) => messages,
        Err(error) => {
            return format!("psql:<stdin>:1: ERROR:  {}", error.code().expect("an SQL error").code());
        }
    };
    let line = |message: &SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) => Some(
            (0..row.len()).map(|column| row.get(column).unwrap_or_default()).collect::<Vec<_>>().join("|"),
        ),
        _ => None,
    };
    messages.iter().filter_map(line).collect::<Vec<_>>().join("\n")
}

/// A single node also finalizes its upgrade before it is ready.
fn opens_alone(name: &str) {
    let mut release = Release::start(name);
    release.wait_ready();
    assert_eq!(release.json(0, "/admin/upgrade")["version"], LEVEL);
    assert_eq!(release.formats(), [format!("trandb {LEVEL}\n")]);
    release.check_across_a_restart();
    let files = fs::read_dir(release.nodes[0].data_dir()).expect("is there");
    let names: Vec<_> = files.map(|file| file.expect("is listed").file_name()).collect();
    assert!(names.iter().all(|name| !name.to_string_lossy().starts_with("engine")), "{names:?}");
}

/// Aborts an archive's first node at each step of its migration in turn. Returns the steps that it has reached.
#[cfg(debug_assertions)]
fn opens_after_an_abort_at_each_step(name: &str) -> Vec<&'static str> {
    let mut release = Release::stopped(name);
    let (node, mut reached) = (&mut release.nodes[0], Vec::new());
    let is_sled = name.ends_with("sled");
    let (has_records, has_old_log) = (name.starts_with("7e"), name.starts_with("7ea5f26"));
    for &step in MIGRATION_STEPS {
        let applies = match step {
            "migration-runs-moved" => !is_sled && !has_records,
            "migration-run-copied" => is_sled && !has_records,
            "migration-run-written" => has_records,
            "migration-group-converted" => has_old_log,
            _ => true,
        };
        if applies {
            node.restart_in("TRANDB_ABORT_AT", step);
            assert_eq!(node.wait_exit(), None, "{name} at {step}: {}", node.log());
            reached.push(step);
        }
    }
    release.nodes.iter_mut().for_each(|node| node.restart_with(&[]));
    release.check_across_a_restart();
    reached
}

#[test]
#[cfg(debug_assertions)]
#[ignore = "ci"]
fn nodes_open_although_they_are_killed_at_each_step_of_their_migration() {
    let names = ["7ea5f26-sled", "7ea5f26-three", "7e9e899-encrypted", "1219198-sled", "1219198-encrypted"];
    let reached: Vec<_> = names.into_iter().flat_map(opens_after_an_abort_at_each_step).collect();
    assert!(MIGRATION_STEPS.iter().all(|step| reached.contains(step)), "{reached:?}");
}

#[test]
#[cfg(debug_assertions)]
#[ignore = "long/crashes: starts each archive eight times"]
fn all_archives_open_although_they_are_killed_at_each_step_of_their_migration() {
    for file in
        fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/processes/upgrades/archives"))
            .expect("is there")
    {
        let name = file.expect("is listed").file_name().into_string().expect("is text");
        opens_after_an_abort_at_each_step(name.strip_suffix(".tar.xz").expect("is an archive"));
    }
}

#[test]
#[ignore = "ci/system: mounts a file system, which takes root"]
fn a_full_disk_stops_a_migration_with_nothing_lost() {
    for name in ["7ea5f26-sled", "7e9e899-one", "1219198-sled", "1219198-encrypted"] {
        let mut release = Release::stopped(name);
        let node = &mut release.nodes[0];
        let (data, aside) = (node.data_dir(), release.folder.path().join("aside"));
        fs::rename(&data, &aside).expect("is ours");
        let mount = Mount::new(&data, 500);
        assert!(Command::new("cp").arg("-aT").args([&aside, &data]).status().expect("runs").success());

        // Each start gets more space, and so fails at a later step.
        let mut stops = 0;
        for kib in (0..16).map(|power| (1 << power) / 4 * 4) {
            mount.leave(kib);
            let logged = node.log().len();
            node.restart_with(&[]);
            let log = eventually("the end of the migration", || {
                let log = node.log().split_off(logged);
                let has_ended = log.contains("is migrated") || log.contains("of free space on the disk");
                if has_ended { Ok(log) } else { Err(format!("{name} with {kib} KiB: {log}")) }
            });
            node.kill9();
            if log.contains("is migrated") {
                break;
            }
            stops += usize::from(log.contains("migrating the data directory"));
        }
        assert!(stops > 0, "{name} never ran out of space during its migration");

        mount.resize(1000);
        node.restart_with(&[]);
        release.check_across_a_restart();
        release.nodes.clear();
    }
}

#[test]
#[ignore = "ci"]
fn an_incomplete_directory_opens_once_its_files_are_back() {
    for (name, parts) in [
        ("1219198-one", &["engine-fjall", "engine-fjall/runs", "wal"][..]),
        ("1219198-sled", &["engine", "engine/db"]),
        ("7ea5f26-one", &["wal"]),
    ] {
        let mut release = Release::stopped(name);
        let (node, aside) = (&mut release.nodes[0], release.folder.path().join("aside"));
        for part in parts.iter().map(|part| node.data_dir().join(part)).collect::<Vec<_>>() {
            fs::rename(&part, &aside).expect("is in the archive");
            node.restart_with(&[]);
            assert_eq!(node.wait_exit(), Some(65), "{}", node.log());
            fs::rename(&aside, &part).expect("is ours");
        }
        node.restart_with(&[]);
        release.check_across_a_restart();
    }
}

#[test]
fn one_node_of_7ea5f26_opens() {
    opens_alone("7ea5f26-one");
}

#[test]
#[ignore = "ci"]
fn a_sled_node_of_7ea5f26_opens() {
    opens_alone("7ea5f26-sled");
}

#[test]
fn one_node_of_7e9e899_opens() {
    opens_alone("7e9e899-one");
}

#[test]
fn a_sled_node_of_7e9e899_opens() {
    opens_alone("7e9e899-sled");
}

#[test]
fn an_encrypted_node_of_7e9e899_opens() {
    opens_alone("7e9e899-encrypted");
}

#[test]
fn three_nodes_of_1219198_open_and_are_finalized_only_by_an_administrator() {
    let mut release = Release::start("1219198-three");
    release.wait_ready();
    release.check();
    let password = release.folder.path().join("password");
    fs::write(&password, PASSWORD).expect("the folder is ours");
    let addr = release.nodes[0].ports.native.clone();
    let upgrade = |arguments: &[&str]| {
        let command =
            ["--user", "ada", "--password-file", password.to_str().expect("is text"), "cluster", "upgrade"];
        let (code, out, error) = trandb(&addr, &[&command[..], arguments].concat());
        (code, String::from_utf8(out).expect("is text") + &error)
    };
    let status_says = |text: &str| {
        eventually(text, || {
            let (_, said) = upgrade(&["status"]);
            if said.contains(text) { Ok(()) } else { Err(said) }
        });
    };

    status_says(&format!("ready to finalize version {LEVEL}"));
    assert_eq!(release.http(0, "bob", "POST", "/admin/upgrade/finalize").0, 403);
    assert!(upgrade(&["finalize"]).1.contains("--yes"), "it asks first");
    release.nodes[2].kill9();
    status_says("is down");
    assert_eq!(release.http(0, "ada", "POST", "/admin/upgrade/finalize").0, 412);
    assert_eq!(release.formats(), ["trandb 12\n"; 3], "the previous release can still join them");

    release.nodes[2].restart();
    eventually("finalizing", || match upgrade(&["finalize", "--yes"]) {
        (0, _) => Ok(()),
        (_, said) => Err(said),
    });
    assert_eq!(release.formats(), vec![format!("trandb {LEVEL}\n"); 3]);
    release.check_across_a_restart();
    for node in 0..3 {
        assert_eq!(release.json(node, "/admin/upgrade")["version"], LEVEL);
    }
    assert_eq!(release.http(1, "ada", "POST", "/admin/upgrade/finalize").0, 200, "it can be repeated");
}

/// Restores an archive's backup into empty nodes. Restored values get new versions.
fn restores(name: &str) {
    let mut release = Release::start_after(name, |folder| {
        for data in (0..).map(|at| folder.join(format!("n{at}"))).take_while(|data| data.exists()) {
            fs::remove_dir_all(&data).and_then(|()| fs::create_dir(&data)).expect("is ours");
        }
    });
    release.wait_ready();
    let backup = release.folder.path().join("backup");
    let (code, _, error) =
        trandb(&release.nodes[0].ports.native, &["restore", backup.to_str().expect("is text")]);
    assert_eq!(code, 0, "{name}: {error}");
    release.check_values(false);
}

#[test]
fn one_node_of_1595379_opens() {
    opens_alone("1595379-one");
}

#[test]
#[ignore = "ci"]
fn sled_and_encrypted_nodes_of_1595379_open() {
    opens_alone("1595379-sled");
    opens_alone("1595379-encrypted");
}

/// One node alone serves nothing, two open the cluster, and the third catches up.
fn a_majority_opens(name: &str) {
    let mut release = Release::start(name);
    release.nodes[1..].iter_mut().for_each(Node::kill9);
    release.nodes[0].wait_logged("has no rolling upgrade");
    assert_eq!(release.formats()[0], format!("trandb {LEVEL}\n"));
    release.nodes[0].wait_logged("data is unavailable until");
    assert_eq!(release.http(0, "ada", "PUT", "/keys/too-early").0, 503);

    release.nodes[1].restart();
    release.nodes[0].wait_ready();
    let mut late = release.nodes.pop().expect("there are three");
    release.check_answers(true);
    assert_eq!(release.json(1, "/admin/upgrade")["version"], LEVEL);

    late.restart();
    release.nodes.push(late);
    release.check_across_a_restart();
}

#[test]
fn a_majority_of_7e9e899_opens() {
    a_majority_opens("7e9e899-three");
}

#[test]
#[ignore = "ci"]
fn a_majority_of_1595379_or_7ea5f26_opens() {
    ["1595379-three", "7ea5f26-three"].into_iter().for_each(a_majority_opens);
}

#[test]
#[ignore = "ci"]
fn single_nodes_of_b65120c_open_and_its_backups_restore() {
    ["b65120c-one", "b65120c-sled", "b65120c-encrypted"].into_iter().for_each(opens_alone);
    ["b65120c-one", "b65120c-sled", "b65120c-encrypted", "b65120c-three"].into_iter().for_each(restores);
}

#[test]
fn a_majority_of_b65120c_opens() {
    a_majority_opens("b65120c-three");
}

#[test]
#[ignore = "ci"]
fn single_nodes_of_1219198_open_and_its_backups_restore() {
    ["1219198-one", "1219198-sled", "1219198-encrypted"].into_iter().for_each(opens_alone);
    ["1219198-one", "1219198-sled", "1219198-encrypted", "1219198-three"].into_iter().for_each(restores);
}

/// The archive's users have privileges, policies, objects and settings through the built-in roles, which get other names in SQL.
#[test]
#[ignore = "ci"]
fn the_users_of_1219198_keep_their_rights() {
    let mut release = Release::start("1219198-roles");
    release.wait_ready();
    release.check();

    let node = &release.nodes[0];
    let own_roles =
        "CREATE ROLE operator ROLE bob; SELECT roles FROM pg_policies WHERE policyname = 'operators'";
    assert_eq!(psql(node, "ada", own_roles), "{pg_trandb_operator}");
    release.check_across_a_restart();
    restores("1219198-roles");
}

#[test]
fn a_backup_of_1595379_restores() {
    restores("1595379-one");
}

#[test]
#[ignore = "ci"]
fn the_other_backups_of_1595379_restore() {
    ["1595379-sled", "1595379-encrypted", "1595379-three"].into_iter().for_each(restores);
}

#[test]
#[ignore = "ci"]
fn a_shortened_log_of_7e9e899_is_reported_as_damage() {
    let mut release = Release::start_after("7e9e899-one", |folder| {
        let segment = File::options().write(true).open(folder.join("n0/wal/0000000000000001.wal"));
        segment.and_then(|segment| segment.set_len(64)).expect("is ours");
    });
    let node = &mut release.nodes[0];
    assert_eq!(node.wait_exit(), Some(65), "{}", node.log());
    assert!(node.log().contains("the segment was truncated"), "{}", node.log());
}

#[test]
fn a_new_cluster_is_finalized_when_it_is_ready() {
    for node in &crate::harness::Cluster::start(3, &["--partitions", "1"]).nodes {
        assert_eq!(node.http("GET", "/admin/upgrade", &[], b"").json()["finalized"], true);
    }
}

//! Three nodes with TLS on all connections.

use crate::harness::{Cluster, Node, Ports, StopOnDrop, eventually, refused, trandb};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tempfile::TempDir;
use trandb_client::{Client, TlsDialer};

struct Encrypted {
    nodes: Vec<Node>,
    certificates: PathBuf,
    folder: TempDir,
}

fn text(path: &Path) -> &str {
    path.to_str().expect("is text")
}

fn make_certificates(directory: &Path) {
    let (code, _, error) = trandb("localhost", &["cert", "create", "--dir", text(directory)]);
    assert_eq!((code, error.as_str()), (0, ""));
}

fn start() -> Encrypted {
    let folder = tempfile::tempdir().expect("a folder");
    let certificates = folder.path().join("certificates");
    make_certificates(&certificates);
    let ports = Ports::free(3);
    let seeds: Vec<&str> = ports.iter().map(|ports| ports.peer.as_str()).collect();
    let options = ["--tls-dir", text(&certificates), "--partitions", "2", "--seeds", &seeds.join(",")];
    let options = options.map(str::to_owned);
    let start = |(at, ports)| Node::start(&folder.path().join(format!("{at}")), ports, &options);
    let nodes: Vec<Node> = (0..).zip(ports.clone()).map(start).collect();
    let cluster = Encrypted { nodes, certificates, folder };
    for node in &cluster.nodes {
        eventually("a node that is ready", || match cluster.ask(node, &["health"]) {
            (0, ..) => Ok(()),
            (_, _, error) => Err(error),
        });
    }
    cluster
}

impl Encrypted {
    fn ask(&self, node: &Node, arguments: &[&str]) -> (i32, Vec<u8>, String) {
        trandb(&node.ports.native, &[arguments, &["--tls-dir", text(&self.certificates)]].concat())
    }
}

#[test]
#[ignore = "ci"]
fn metrics_report_certificate_expiry() {
    let folder = tempfile::tempdir().expect("a folder");
    let certificates = folder.path().join("certificates");
    make_certificates(&certificates);
    let options = ["--tls-dir", text(&certificates), "--partitions", "1"].map(str::to_owned);
    let node = Node::start(folder.path(), Ports::free(1).remove(0), &options);
    for days in ["30", "90"] {
        assert_eq!(
            trandb("localhost", &["cert", "create", "--dir", text(&certificates), "--days", days]).0,
            0
        );
        let expected = ["node", "client"].map(|name| {
            let file = certificates.join(format!("{name}.pem"));
            let expires_s = trandb_tls::Certificate::read_all(&file).expect("is read")[0].expires_s;
            format!("trandb_certificate_expiry_timestamp_seconds{{certificate=\"{name}\"}} {expires_s}\n")
        });
        eventually(&expected.concat(), || {
            let mut curl = std::process::Command::new("curl");
            curl.args(["-sS", "--cacert", "ca.pem", "--cert", "client.pem", "--key", "client.key"])
                .current_dir(&certificates);
            let output =
                curl.arg(format!("https://{}/metrics", node.ports.http)).output().expect("curl runs");
            let metrics = String::from_utf8_lossy(&output.stdout).into_owned();
            if expected.iter().all(|line| metrics.contains(line)) { Ok(()) } else { Err(metrics) }
        });
    }
}

#[test]
#[ignore = "ci"]
fn connections_require_a_valid_certificate() {
    let cluster = start();
    let [one, _, last] = &cluster.nodes[..] else { panic!("three") };
    assert_eq!(cluster.ask(one, &["put", "key", "secret"]).0, 0);
    assert_eq!(cluster.ask(last, &["get", "key"]).1, b"secret");

    let (code, _, error) = trandb(&one.ports.native, &["get", "key"]);
    assert_ne!(code, 0);
    assert!(error.contains("this port speaks TLS"), "{error}");
    let answer = one.http("GET", "/keys/key", &[], b"");
    assert_eq!(answer.status, 400);
    assert!(answer.text().contains("use https://"), "{}", answer.text());

    // The front page suggests a command that works.
    let curl = |command: &str| {
        let mut shell = std::process::Command::new("sh");
        let output = shell.args(["-c", command]).current_dir(&cluster.certificates).output();
        String::from_utf8(output.expect("curl runs").stdout).expect("is text")
    };
    let page =
        curl(&format!("curl --cacert ca.pem --cert client.pem --key client.key https://{}/", one.ports.http));
    let commands: Vec<&str> = page.lines().filter(|line| line.starts_with("curl ")).collect();
    assert!(curl(&commands.join(" && ")).ends_with("world"), "{page}");

    let others = cluster.folder.path().join("others");
    make_certificates(&others);
    let (code, _, error) = trandb(&one.ports.native, &["get", "key", "--tls-dir", text(&others)]);
    assert_ne!(code, 0);
    assert!(error.contains("is not signed by"), "{error}");
    std::fs::copy(cluster.certificates.join("ca.pem"), others.join("ca.pem")).expect("is copied");
    std::fs::remove_file(others.join("client.pem")).expect("is there");
    let (code, _, error) = trandb(&one.ports.native, &["get", "key", "--tls-dir", text(&others)]);
    assert_ne!(code, 0);
    assert!(error.contains("certificate is required"), "{error}");

    // A node whose key does not match its certificate.
    std::fs::copy(cluster.certificates.join("client.key"), others.join("node.key")).expect("is copied");
    let data = cluster.folder.path().join("data");
    let (code, log) = refused(&["--port-base", "0", "--data-dir", text(&data), "--tls-dir", text(&others)]);
    assert_eq!(code, 78, "{log}");
    assert!(log.contains("tls.dir"), "{log}");
}

#[test]
#[ignore = "ci"]
fn certificates_are_renewed_under_load_without_a_failed_request() {
    let cluster = start();
    let addrs: Vec<&str> = cluster.nodes.iter().map(|node| node.ports.native.as_str()).collect();
    let (stop, done) = (AtomicBool::new(false), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(async {
                while !stop.load(Ordering::Relaxed) {
                    // Reconnects each time, with the current certificates.
                    let dialer = TlsDialer::from_directory(&cluster.certificates).expect("certificates");
                    let builder = Client::builder().dialer(dialer).timeout(crate::harness::TEST_TIMEOUT);
                    let client = builder.connect(addrs.as_slice()).await.expect("a node answers");
                    client.put("key", "value").await.expect("is written");
                    done.fetch_add(1, Ordering::Relaxed);
                }
            });
        });
        let _stop = StopOnDrop(&stop);
        for _ in 0..3 {
            let before = done.load(Ordering::Relaxed);
            make_certificates(&cluster.certificates);
            eventually("further writes", || match done.load(Ordering::Relaxed) {
                now if now >= before + 20 => Ok(()),
                now => Err(format!("{now} writes")),
            });
        }
    });
}

#[test]
fn a_certificate_may_be_enough_to_sign_in() {
    let cluster = start();
    let node = &cluster.nodes[0];
    let password = cluster.folder.path().join("password");
    std::fs::write(&password, "correct horse").expect("is written");
    // The certificate belongs to a client named admin.
    let create = ["user", "create", "admin", "--roles", "admin", "--new-password-file", text(&password)];
    assert_eq!(cluster.ask(node, &create).0, 0);
    assert_eq!(cluster.ask(node, &["get", "key"]).0, 77);
    let alter =
        ["user", "alter", "admin", "--external", "--user", "admin", "--password-file", text(&password)];
    assert_eq!(cluster.ask(node, &alter), (0, Vec::new(), String::new()));
    eventually("it is let in", || match cluster.ask(node, &["put", "key", "value"]) {
        (0, ..) => Ok(()),
        (_, _, error) => Err(error),
    });

    // It is subject to `NOLOGIN`.
    let create = ["user", "create", "ada", "--roles", "admin", "--new-password-file", text(&password)];
    assert_eq!(cluster.ask(node, &create).0, 0);
    let sql = ["sql", "--command", "ALTER USER admin NOLOGIN", "--pg", node.ports.postgres.as_str()];
    let as_ada = ["--user", "ada", "--password-file", text(&password)];
    assert_eq!(cluster.ask(node, &[&sql[..], &as_ada[..]].concat()).0, 0);
    assert_eq!(cluster.ask(node, &["get", "key"]).0, 77);
}

#[test]
#[ignore = "ci"]
fn the_storage_key_and_rights_change_under_load_without_a_failed_request() {
    let folder = tempfile::tempdir().expect("a folder");
    let [new, old] = ["new", "old"].map(|name| folder.path().join(name));
    let [first, second] = ["1", "2"].map(|digit| digit.repeat(64));
    for file in [&new, &old] {
        std::fs::write(file, &first).expect("is written");
    }
    let secrets = vec![
        ("TRANDB_STORAGE__KEY_FILE", text(&new).to_owned()),
        ("TRANDB_STORAGE__OLD_KEY_FILE", text(&old).to_owned()),
    ];
    let mut cluster = Cluster::start_with(3, &["--partitions", "4"], secrets);
    let client = cluster.client();
    let addrs = cluster.addrs();
    let (stop, done) = (AtomicBool::new(false), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !stop.load(Ordering::Relaxed) {
                let key = format!("key {}", done.load(Ordering::Relaxed));
                client.put(key.as_str(), "value").expect("is written");
                assert!(client.get(key.as_str()).expect("is read").is_some());
                done.fetch_add(1, Ordering::Relaxed);
            }
        });
        let _stop = StopOnDrop(&stop);
        std::fs::write(&new, &second).expect("is written");
        for (node, name) in cluster.nodes.iter_mut().zip(["a/", "b/", "c/"]) {
            node.sigterm();
            assert_eq!(node.wait_exit(), Some(0));
            node.restart();
            let (code, _, error) = trandb(&addrs, &["role", "grant", "seller", "read,write", name]);
            assert_eq!(code, 0, "{error}");
            let before = done.load(Ordering::Relaxed);
            eventually("further writes", || match done.load(Ordering::Relaxed) {
                now if now >= before + 20 => Ok(()),
                now => Err(format!("{now} writes")),
            });
        }
    });
}

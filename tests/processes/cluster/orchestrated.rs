//! The settings and commands with which an orchestrator runs nodes.

use crate::backups::{cli, file, listed, refused, single_node, try_cli};
use crate::harness::{self, Cluster, Node, Ports, eventually, request};
use std::process::{Command, Stdio};

const KEY: &str = "0123456789abcdef0123456789abcdef";

fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

#[track_caller]
fn expect_probe(addr: &str, path: &str, status: u16, text: &str) {
    eventually(path, || match request(addr, "GET", path, &[], b"") {
        Ok(answer) if answer.status == status && answer.text().contains(text) => Ok(()),
        Ok(answer) => Err(format!("{}: {}", answer.status, answer.text())),
        Err(error) => Err(error.to_string()),
    });
}

#[test]
#[ignore = "ci"]
fn a_secured_cluster_is_probed_and_two_lost_volumes_found_no_second_one() {
    let folder = tempfile::tempdir().expect("a folder");
    let (certs, password) =
        (folder.path().join("certs").display().to_string(), file(folder.path(), "password", "first\r\n"));
    try_cli("localhost", &format!("cert create --dir {certs}")).expect("are created");
    let (ports, probes) = (Ports::free(3), Ports::free(3).into_iter().map(|it| it.http).collect::<Vec<_>>());
    let seeds = ports.iter().map(|it| it.peer.as_str()).collect::<Vec<_>>().join(",");
    let start = |nth: usize| {
        let line = format!(
            "--seeds {seeds} --join {KEY} --tls-dir {certs} --admin-password-file {password} --probe {}",
            probes[nth]
        );
        Node::start(&folder.path().join(nth.to_string()), ports[nth].clone(), &words(&line))
    };
    let ask =
        |nth: usize, command: &str| try_cli(&ports[nth].native, &format!("{command} --tls-dir {certs}"));

    let mut nodes = vec![start(0), start(1)];
    expect_probe(&probes[0], "/readyz", 503, "2 of 3 seeds are up, 3 are needed");
    expect_probe(&probes[0], "/healthz", 200, "ok");
    expect_probe(&probes[0], "/keys/k", 404, "/readyz");
    expect_probe(&probes[0], "/safe-to-stop?wait=1h", 400, "at most 10m");
    nodes.push(start(2));
    assert!(ask(0, "put k anonymous").is_err());
    probes.iter().for_each(|addr| expect_probe(addr, "/readyz", 200, "ok"));
    assert!(ask(2, "get k").expect_err("needs a user").contains("unauthenticated"));
    let changed = file(folder.path(), "changed", "second");
    ask(
        0,
        &format!("user alter admin --new-password-file {changed} --user admin --password-file {password}"),
    )
    .expect("is changed");
    let admin = |nth, command: &str| {
        eventually(command, || ask(nth, &format!("{command} --user admin --password-file {changed}")))
    };
    admin(0, "put k v");
    admin(0, &format!("user create admin --if-not-exists --new-password-file {password}"));

    // One lost volume is rebuilt, and its node does not reset the password.
    expect_probe(&probes[0], "/safe-to-stop", 200, "ok");
    nodes[1].kill9();
    expect_probe(&probes[0], "/safe-to-stop?wait=300ms", 503, "no caught-up majority");
    nodes[1].wipe();
    nodes[1].restart_with(&[]);
    expect_probe(&probes[0], "/safe-to-stop?wait=5s", 200, "ok");
    nodes[0].kill9();
    admin(1, "put other v");
    assert_eq!(admin(1, "get k"), "v");

    nodes[1].kill9();
    expect_probe(&probes[2], "/safe-to-stop", 503, "p0");
    expect_probe(&probes[2], "/readyz", 200, "ok");
    nodes[2].kill9();
    for node in &mut nodes[..2] {
        node.wipe();
        node.restart_with(&[]);
    }
    probes[..2]
        .iter()
        .for_each(|addr| expect_probe(addr, "/readyz", 503, "2 of 3 seeds are up, 3 are needed"));
}

#[test]
#[ignore = "ci"]
fn a_stopping_node_serves_during_its_delay() {
    let probe = Ports::free(1).remove(0).http;
    let mut cluster = Cluster::start_with(
        1,
        &["--probe", &probe],
        vec![("TRANDB_SHUTDOWN__DELAY_MS", "600000".to_owned())],
    );
    expect_probe(&probe, "/safe-to-stop", 503, "no caught-up majority");
    cluster.nodes[0].sigterm();
    expect_probe(&probe, "/readyz", 503, "the node is stopping");
    cli(&cluster, "put k v");
    assert_eq!(cli(&cluster, "get k"), "v");
    cluster.nodes[0].sigterm();
    assert_eq!(cluster.nodes[0].wait_exit(), Some(130));
}

#[test]
#[ignore = "ci"]
fn the_cipher_changes_on_existing_data_and_the_key_command_needs_no_shell() {
    let folder = tempfile::tempdir().expect("a folder");
    let (ports, key) = (Ports::free(1).remove(0), file(folder.path(), "key", KEY));
    for (round, cipher) in ["aes-256-gcm", "chacha20-poly1305", "aes-256-gcm"].into_iter().enumerate() {
        let environment = vec![
            ("PATH", folder.path().display().to_string()),
            ("TRANDB_STORAGE__KEY_COMMAND", format!("/bin/cat {key}")),
            ("TRANDB_STORAGE__CIPHER", cipher.to_owned()),
        ];
        let mut node = Node::start_by(Vec::new(), folder.path(), ports.clone(), &[], environment);
        node.wait_ready();
        node.wait_logged_times("encrypted with a new key", round + 1);
        for command in [&format!("put stored{round} v"), "checkpoint", &format!("put logged{round} v")] {
            try_cli(&ports.native, command).expect(command);
        }
        assert_eq!(crate::backups::entries(&node.client(), None).len(), 2 * (round + 1));
        node.kill9();
    }
}

#[test]
#[ignore = "ci/drivers: needs openssl"]
fn openssl_negotiates_only_the_configured_versions_and_suites() {
    let folder = tempfile::tempdir().expect("a folder");
    let certs = folder.path().join("certs").display().to_string();
    try_cli("localhost", &format!("cert create --dir {certs}")).expect("are created");
    let offers = [
        "-tls1_2 -cipher ECDHE-ECDSA-AES128-GCM-SHA256",
        "-tls1_3 -ciphersuites TLS_AES_128_GCM_SHA256",
        "-tls1_3 -ciphersuites TLS_CHACHA20_POLY1305_SHA256",
    ];
    for (setting, value, expected) in [
        ("TRANDB_TLS__MIN_VERSION", "1.2", [true, true, true]),
        ("TRANDB_TLS__MIN_VERSION", "1.3", [false, true, true]),
        ("TRANDB_TLS__CIPHER_SUITES", "TLS_CHACHA20_POLY1305_SHA256", [false, false, true]),
        ("TRANDB_TLS__CIPHER_SUITES", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", [true, false, false]),
    ] {
        let (ports, arguments) = (Ports::free(1).remove(0), words(&format!("--ephemeral --tls-dir {certs}")));
        let _node = Node::start_by(
            Vec::new(),
            folder.path(),
            ports.clone(),
            &arguments,
            vec![(setting, value.to_owned())],
        );
        eventually("health", || try_cli(&ports.native, &format!("health --tls-dir {certs}")));
        for addr in [&ports.http, &ports.peer] {
            let negotiates = |offer| {
                let line = format!("s_client -connect {addr} -cert node.pem -key node.key {offer}");
                let output = Command::new("openssl")
                    .args(words(&line))
                    .current_dir(&certs)
                    .stdin(Stdio::null())
                    .output();
                String::from_utf8_lossy(&output.expect("openssl runs").stdout).contains("New, TLSv1.")
            };
            assert_eq!(offers.map(negotiates), expected, "{value} at {addr}");
        }
    }
}

#[test]
#[ignore = "ci"]
fn settings_that_would_have_no_effect_are_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    let password = |name, text| format!("auth.admin_password_file = '{}'", file(folder.path(), name, text));
    for (settings, expected) in [
        (password("blank-line", "secret\n\n").as_str(), "one line of UTF-8"),
        (password("utf-16", "p\0w\0").as_str(), "one line of UTF-8"),
        ("node.bootstrap = 'never'", "needs node.seeds"),
        ("storage.cipher = 'des'", "chacha20-poly1305"),
        ("storage.cipher = 'chacha20-poly1305'", "without storage.key"),
        ("tls.min_version = '1.1'", "is neither"),
        ("tls.min_version = '1.3'", "without tls.dir"),
        (
            "tls = { min_version = '1.3', cipher_suites = ['TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256'] }",
            "TLS_AES_256_GCM_SHA384",
        ),
        ("auth.admin_user = 'root'", "without auth.admin_password_file"),
        ("probe.addr = '127.0.0.1:7402'", "are both"),
    ] {
        let (code, log) =
            harness::refused(&["--ephemeral", "--config", &file(folder.path(), "node.toml", settings)]);
        assert!(code == 78 && log.contains(expected), "{settings}: {code} {log}");
    }
}

#[test]
#[ignore = "ci"]
fn only_a_valid_schedule_replaces_the_others() {
    let (cluster, folder) = (single_node(), tempfile::tempdir().expect("a folder"));
    let schedule =
        |name, cron| format!("backup schedule {}/{name} --cron {cron} --replace", folder.path().display());
    for name in ["old", "new", "new"] {
        cli(&cluster, &schedule(name, "@daily"));
    }
    refused(&cluster, &schedule("other", "sometimes"), "sometimes");
    let mut running = listed(&cluster, "job list");
    running.retain(|job| job["kind"] == "schedule" && job["state"] == "running");
    assert!(matches!(&running[..], [only] if only.to_string().contains("/new")), "{running:?}");
}

//! The `trandb` command in scripts, without a cluster: exit codes, output streams, and servers that speak another protocol.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpListener;
use std::process::{Command, Output, Stdio};

/// The command, without the inherited address and history settings.
fn trandb(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_trandb"));
    command.args(args).env_remove("TRANDB_ADDR").env_remove("TRANDB_HISTORY").stdin(Stdio::null());
    command
}

fn run(args: &[&str]) -> (i32, String, String) {
    result(trandb(args).output().expect("the program runs"))
}

fn result(output: Output) -> (i32, String, String) {
    let text = |bytes| String::from_utf8(bytes).expect("prints text");
    (output.status.code().expect("ends by itself"), text(output.stdout), text(output.stderr))
}

/// An address without a listener: the port is privileged and unused.
const NOWHERE: &str = "127.0.0.1:1";

#[test]
fn prints_version_completions_and_manual_page() {
    let (code, out, err) = run(&["--version"]);
    assert_eq!((code, err.as_str()), (0, ""));
    assert!(out.starts_with(concat!("trandb ", env!("CARGO_PKG_VERSION"), " (")), "{out}");
    for (args, wanted) in [(vec!["completions", "bash"], "_trandb"), (vec!["man"], ".TH trandb")] {
        let (code, out, _) = run(&args);
        assert_eq!(code, 0);
        assert!(out.contains(wanted), "{args:?}");
    }
}

#[test]
fn there_is_a_manual_page_for_each_command_and_the_server() {
    let folder = tempfile::tempdir().expect("a folder");
    let dir = folder.path().to_str().expect("is text");
    assert_eq!(run(&["man", "--dir", dir]), (0, String::new(), String::new()));
    for page in ["trandb", "trandb-put", "trandb-cluster-status", "trandb-node"] {
        let text = std::fs::read_to_string(folder.path().join(format!("{page}.1"))).expect("is written");
        assert!(text.contains(&format!(".TH {page}")), "{page}: {text}");
    }
}

#[test]
fn a_wrong_command_line_exits_2() {
    for args in [
        vec!["frobnicate"],
        vec!["get"],
        vec!["put", "k", "v", "--if-absent", "--if-version", "1"],
        vec!["get", "k", "--timeout", "soon"],
        vec!["bench", "--mix", "get:0"],
        vec![],
    ] {
        let (code, _, _) = run(&args);
        assert_eq!(code, 2, "{args:?}");
    }
}

#[test]
fn foreign_commands_and_ineffective_settings_fail_with_a_hint() {
    for (line, wanted) in [
        ("set a b", "the equivalent command is `put KEY VALUE`"),
        ("ls", "the equivalent command is `scan --prefix TEXT`"),
        ("get a --addr http://127.0.0.1:7402", "not a URL"),
        ("get a --addr localhost:http", "from 1 to 65535"),
        ("local --nodes 3 --fresh=no", "unexpected value"),
    ] {
        let (code, out, err) = run(&line.split(' ').collect::<Vec<_>>());
        assert!(code == 2 && out.is_empty() && err.contains(wanted), "{line}: {err}");
    }
    let output = trandb(&["config", "check"]).env("TRANDB_HTTP_ADDR", "127.0.0.1:1").output().expect("runs");
    let (code, _, err) = result(output);
    assert!(
        code == 78 && err.contains("TRANDB_HTTP_ADDR has no effect: http.addr is TRANDB_HTTP__ADDR"),
        "{err}"
    );
}

#[test]
fn an_address_needs_no_port() {
    // Only the resolved address matters, not whether a node listens there.
    for (addr, wanted) in
        [("localhost", "localhost:7400"), ("127.0.0.9", "127.0.0.9:7400"), ("::1", "[::1]:7400")]
    {
        let (code, _, err) = run(&["get", "no such key", "--addr", addr, "--timeout", "1s"]);
        assert!(code == 1 || code == 69 && err.contains(wanted), "{err}");
    }
}

#[test]
fn an_unreachable_node_exits_69_with_a_message_and_no_data() {
    for command in ["get k", "put k v", "scan", "cluster status", "health", "bench -s 1"] {
        let mut args: Vec<_> = command.split(' ').collect();
        args.extend(["--addr", NOWHERE]);
        let (code, out, err) = run(&args);
        assert_eq!((code, out.as_str()), (69, ""), "{command}: {err}");
        assert!(err.starts_with("trandb: unavailable: connection to 127.0.0.1:"), "{command}: {err}");
    }
}

#[test]
fn a_peer_of_another_protocol_exits_69_and_is_named() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has free ports");
    let addr = listener.local_addr().expect("is bound").to_string();
    let program = trandb(&["get", "k", "--addr", &addr])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program runs");
    let (mut stream, _) = listener.accept().expect("the program connects");
    stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").expect("is read");
    // Keeps the connection open until the client closes it.
    let _ = stream.read_to_end(&mut Vec::new());
    let (code, _, err) = result(program.wait_with_output().expect("the program ends"));
    assert_eq!(code, 69, "{err}");
    assert!(err.contains("does not speak the protocol"), "{err}");
}

#[test]
fn config_check_and_show_parse_the_file_as_a_node_does() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("node.toml");
    std::fs::write(&file, "[http]\naddr = \"127.0.0.1:9999\"\n").expect("is written");
    let file = file.to_str().expect("is text");
    let (code, out, err) = run(&["config", "check", "--config", file]);
    assert_eq!((code, out.as_str(), err.as_str()), (0, "", "the configuration is valid\n"));
    let (_, out, _) = run(&["config", "show", "--config", file, "--peer-secret", "quiet", "-o", "csv"]);
    assert!(out.contains("http.addr,127.0.0.1:9999\n"), "{out}");
    assert!(out.contains("peer.secret,(hidden)\n") && !out.contains("quiet"), "{out}");

    std::fs::write(file, "[http]\naddr = \"127.0.0.1:9999\"\nadr = 1\n").expect("is written");
    let (code, out, err) = run(&["config", "check", "--config", file]);
    assert_eq!((code, out.as_str()), (78, ""));
    assert!(err.contains("node.toml:3: http.adr"), "{err}");
}

#[test]
fn the_shown_tls_directory_is_the_nodes_and_not_the_clients() {
    let shown = |flags: &[&str]| {
        let mut command = trandb(&["config", "show", "-o", "json"]);
        let output = command.args(flags).env("TRANDB_CERTS", "client").output().expect("runs");
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice::<serde_json::Value>(&output.stdout).expect("is JSON")["tls"]["dir"].clone()
    };
    assert_eq!(shown(&[]), "");
    assert_eq!(shown(&["--tls-dir", "node"]), "node");
}

#[test]
fn a_local_cluster_reports_a_missing_node_binary() {
    let folder = tempfile::tempdir().expect("a folder");
    let alone = folder.path().join("trandb");
    std::fs::copy(env!("CARGO_BIN_EXE_trandb"), &alone).expect("is copied");
    // If another test forks during the copy, its child keeps the file open until its `exec`.
    let output = loop {
        match Command::new(&alone).args(["local"]).current_dir(&folder).output() {
            Err(error) if error.kind() == ErrorKind::ExecutableFileBusy => std::thread::yield_now(),
            output => break output.expect("the program runs"),
        }
    };
    let (code, out, err) = result(output);
    assert_eq!((code, out.as_str()), (1, ""));
    assert!(err.contains("cannot find ") && err.contains("trandb-node"), "{err}");
    assert!(!folder.path().join("trandb-local").exists(), "nothing is left behind");
}

#[test]
fn a_new_client_certificate_or_a_renewal_keeps_the_hosts_and_the_shared_client() {
    let folder = tempfile::tempdir().expect("a folder");
    let create = |options: &[&str]| {
        run(&[&["cert", "create", "--dir", folder.path().to_str().expect("is text")], options].concat())
    };
    let files =
        || ["node.pem", "client.pem"].map(|name| std::fs::read(folder.path().join(name)).expect("is there"));
    let issued = |below: &str| trandb_tls::issued(&folder.path().join(below)).expect("is readable");
    assert_eq!(create(&["--hosts", "db1,10.0.0.7", "--client", "ada"]).0, 0);
    let (first, before) = (issued(""), files());
    assert_eq!(
        (&first.hosts[..2], first.client.as_deref()),
        (&["db1", "10.0.0.7"].map(str::to_owned)[..], Some("ada"))
    );

    assert_eq!(create(&["--client", "zed"]).0, 0);
    assert!(files() == before);
    assert_eq!(issued("clients/zed").client.as_deref(), Some("zed"));
    trandb_tls::ClientTls::from_directory(&folder.path().join("clients/zed")).expect("is complete");
    assert_eq!(create(&["--client", "../zed"]).0, 2);

    let additional = || std::fs::read(folder.path().join("clients/zed/client.pem")).expect("is there");
    let old = additional();
    assert_eq!(create(&[]).0, 0);
    assert!(files() != before && additional() != old);
    assert_eq!(issued("clients/zed").client.as_deref(), Some("zed"));
    assert_eq!(issued(""), first);
    assert!(create(&["--hosts", "db1"]).2.contains("no longer valid for 10.0.0.7"));
}

#[test]
fn check_finds_anomalies_in_a_history() {
    let skew = r#"
{"type":"invoke","f":"txn","process":0,"value":[["r","x",null],["append","y",1]]}
{"type":"invoke","f":"txn","process":1,"value":[["r","y",null],["append","x",1]]}
{"type":"ok","f":"txn","process":0,"value":[["r","x",null],["append","y",1]]}
{"type":"ok","f":"txn","process":1,"value":[["r","y",null],["append","x",1]]}"#;
    let check = |text: &str, options: &[&str]| {
        let mut command = trandb(&["check", "-"]);
        let mut program = command
            .args(options)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program runs");
        program.stdin.take().expect("a pipe").write_all(text.as_bytes()).expect("it reads");
        result(program.wait_with_output().expect("it ends"))
    };
    let (code, out, err) = check(skew, &[]);
    assert_eq!(code, 1, "{err}");
    assert!(out.starts_with("G2: T1 of process 0 "), "{out}");
    assert_eq!(err, "2 transactions, 2 committed and 0 of unknown outcome: not strict_serializable\n");
    let (code, out, err) = check(skew, &["--level", "snapshot", "-o", "json"]);
    assert_eq!((code, out.trim()), (0, "[]"), "{err}");
    let (code, _, err) = check("{}", &[]);
    assert_eq!(code, 65);
    assert!(err.starts_with("trandb: -: line 1: missing field `type`"), "{err}");
    assert_eq!(run(&["check", "/nowhere/at/all"]).0, 74);
    assert_eq!(run(&["check", "-", "--level", "mostly"]).0, 2);
}

//! SIGHUP and `trandb config reload`.

use super::rows;
use crate::harness::{Cluster, eventually};
use crate::sql::statements::{connect, try_connect};
use postgres::error::SqlState;
use serde_json::json;
use tempfile::NamedTempFile;

/// Nodes that share one configuration file.
fn start(nodes: usize, text: &str) -> (Cluster, NamedTempFile) {
    let file = NamedTempFile::new().expect("a file");
    write(&file, text);
    let path = file.path().display().to_string();
    let flags = ["--partitions", "1", "--config", &path];
    (Cluster::start_with(nodes, &flags, vec![("RUST_LOG", "info".to_owned())]), file)
}

fn write(file: &NamedTempFile, text: &str) {
    std::fs::write(file, text).expect("the file is ours");
}

#[test]
#[ignore = "ci"]
fn a_reload_applies_limits_on_all_nodes_and_names_the_settings_that_need_a_restart() {
    const SORT: &str = "SELECT count(*) FROM (SELECT repeat('x', 10000) || n FROM generate_series(1, 500) n ORDER BY 1) sorted";
    let unchanged = "postgres.disk_bytes_max = 0\n";
    let (cluster, file) = start(3, unchanged);
    let (addr, postgres) = (&cluster.nodes[0].ports.native, &cluster.nodes[2].ports.postgres);
    let mut earlier = connect(postgres);
    earlier.batch_execute(SORT).expect("it fits");

    let changes = "memory.limit = '3GiB'\nnode.threads = 3\npostgres.statement_bytes_max = 1048576\n";
    write(&file, &format!("{unchanged}{changes}"));
    let (code, report, messages) = rows(addr, &["config", "reload"]);
    let expected = ["n1", "n2", "n3"].map(|node| {
        [
            ("memory.limit", "applied"),
            ("postgres.statement_bytes_max", "applied"),
            ("node.threads", "needs a restart"),
        ]
        .map(|(setting, status)| json!({ "node": node, "setting": setting, "status": status }))
    });
    assert_eq!((code, report), (0, expected.concat()), "{messages}");

    for node in &cluster.nodes {
        eventually("the new memory limit", || match node.metric("trandb_memory_limit_bytes", &[]) as u64 {
            bytes if bytes == 3 << 30 => Ok(()),
            bytes => Err(bytes),
        });
    }
    let error = connect(postgres).batch_execute(SORT).expect_err("it no longer fits");
    assert_eq!(error.code(), Some(&SqlState::OUT_OF_MEMORY), "{error:?}");
    earlier.batch_execute(SORT).expect("an open session keeps its limit");
}

#[test]
#[ignore = "ci"]
fn sighup_changes_the_connection_limit_in_both_directions() {
    let (cluster, file) = start(1, "");
    let node = &cluster.nodes[0];
    let mut open = [(); 3].map(|()| connect(&node.ports.postgres));

    write(&file, "limits.connections = 2");
    node.sighup();
    node.wait_logged("reloaded the configuration");
    let error = try_connect(&node.ports.postgres).err().expect("the limit is reached");
    assert_eq!(error.code(), Some(&SqlState::TOO_MANY_CONNECTIONS), "{error:?}");
    open.iter_mut().for_each(|session| session.batch_execute("SELECT 1").expect("it stays open"));

    write(&file, "limits.connections = 4");
    node.sighup();
    node.wait_logged_times("reloaded the configuration", 2);
    connect(&node.ports.postgres).batch_execute("SELECT 1").expect("there is room");
}

#[test]
#[ignore = "ci"]
fn the_command_raises_a_connection_limit_that_is_reached() {
    let (cluster, file) = start(1, "");
    let node = &cluster.nodes[0];
    let open = [(); 2].map(|()| node.client());
    write(&file, "limits.connections = 1");
    node.sighup();
    node.wait_logged("reloaded the configuration");
    let mut command = crate::harness::program(env!("CARGO_BIN_EXE_trandb"));
    let refused = command
        .args(["cluster", "nodes", "--timeout", "500ms", "--addr", &node.ports.native])
        .output()
        .expect("runs");
    let messages = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && messages.contains("connection limit"), "{messages}");

    write(&file, "limits.connections = 10");
    let (code, report, messages) = rows(&node.ports.native, &["config", "reload"]);
    let applied = json!({ "node": "n1", "setting": "limits.connections", "status": "applied" });
    assert_eq!((code, report), (0, vec![applied]), "{messages}");
    assert_eq!(rows(&node.ports.native, &["cluster", "nodes"]).0, 0);
    drop(open);
}

#[test]
#[ignore = "ci"]
fn an_invalid_file_changes_nothing() {
    let (mut cluster, file) = start(1, "");
    let addr = cluster.nodes[0].ports.native.clone();
    for (mistake, named) in [
        ("limits.conections = 5", "conections"),
        ("node.log_level = 'verbose'", "node.log_level"),
        ("limits.request_timeout_ms = 0", "limits.request_timeout_ms"),
        ("[limits", ":2:"),
    ] {
        write(&file, &format!("txn.open_max = 1\n{mistake}"));
        let (code, report, messages) = rows(&addr, &["config", "reload"]);
        assert!(code == 78 && report.is_empty() && messages.contains(named), "{mistake}: {code} {messages}");
    }
    std::fs::remove_file(&file).expect("the file is ours");
    cluster.nodes[0].sighup();
    cluster.nodes[0].wait_logged("cannot read configuration file");
    assert!(cluster.nodes[0].is_running());

    write(&file, "");
    let unchanged = json!({ "node": "n1", "setting": null, "status": "unchanged" });
    assert_eq!(rows(&addr, &["config", "reload", "--node", "n1"]).1, [unchanged]);
    assert!(rows(&addr, &["config", "reload", "--node", "n9"]).2.contains("n9 is not a member"));
}

#[test]
#[ignore = "ci"]
fn the_log_level_follows_the_file_even_under_rust_log() {
    let (cluster, file) = start(1, "");
    let node = &cluster.nodes[0];
    let logged_after = |text: &str, times: usize| {
        write(&file, text);
        assert_eq!(rows(&node.ports.native, &["config", "reload"]).0, 0);
        node.wait_logged_times("reloaded the configuration", times);
        assert_eq!(node.log().matches("reloaded the configuration").count(), times);
    };
    logged_after("node.log_level = 'warn'", 0);
    logged_after("node.log_level = 'warn,trandb_runtime=info'", 1);
    logged_after("", 2);
}

#[test]
#[ignore = "ci"]
fn a_lower_memory_limit_evicts_keys_and_keeps_them_readable() {
    const KEYS: u32 = 1500;
    let (cluster, file) = start(1, "storage.checkpoint_interval_ms = 500");
    let (node, client) = (&cluster.nodes[0], cluster.client());
    let value = |key: u32| key.to_be_bytes().repeat(16 << 10);
    for key in 0..KEYS {
        client.put(key.to_string(), value(key)).expect("there is room");
    }
    assert_eq!(node.metric("trandb_evicted_bytes_total", &[]) as u64, 0);

    write(&file, "storage.checkpoint_interval_ms = 500\nmemory.limit = '160MiB'");
    node.sighup();
    eventually("eviction", || match node.metric("trandb_evicted_bytes_total", &[]) as u64 {
        bytes if bytes > 10 << 20 => Ok(()),
        bytes => Err(bytes),
    });
    for key in (0..KEYS).step_by(50) {
        assert_eq!(client.get(key.to_string()).expect("it is read").expect("it exists").value, value(key));
    }
}

#[test]
#[ignore = "ci"]
fn neither_a_hangup_nor_telemetry_ends_a_start() {
    let (once, key) = (NamedTempFile::new().expect("a file"), "0123456789abcdef".repeat(4));
    let environment = vec![
        (
            "TRANDB_STORAGE__KEY_COMMAND",
            format!("rm {} && kill -HUP $PPID; echo {key}", once.path().display()),
        ),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:1/a b\n".to_owned()),
        ("RUST_LOG", "trandb_gateway=debug".to_owned()),
        ("TRANDB_NODE__LOG_LEVEL", "info".to_owned()),
    ];
    let cluster = Cluster::start_with(1, &["--partitions", "1"], environment);
    let node = &cluster.nodes[0];
    node.wait_logged("traces are not exported");
    node.wait_logged("reloaded the configuration");
    connect(&node.ports.postgres).batch_execute("SELECT 1").expect("is answered");
    assert!(!node.log().contains("DEBUG"), "{}", node.log());
}

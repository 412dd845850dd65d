//! `trandb cluster forecast`, on a history that is planted in the data directory.

use crate::harness::{Cluster, Node, eventually, trandb};
use serde_json::Value;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use trandb_runtime::monitoring::{History, save_history};

const HOUR: u64 = 3600;

pub(crate) fn node_with_one_thread() -> Cluster {
    Cluster::start_with(1, &[], vec![("TRANDB_NODE__THREADS", "1".to_owned())])
}

/// Restarts a single node with five weeks of history. Its CPU use has a daily peak that grows by 0.01 cores a day, and reaches 0.8
/// cores in 30 days. With one thread, that is its capacity.
pub(crate) fn plant_history(node: &mut Node) {
    // At the end of an hour, the node would add its real use to the planted history.
    let seconds = || SystemTime::now().duration_since(UNIX_EPOCH).expect("is after 1970").as_secs();
    while !(1..HOUR - 60).contains(&(seconds() % HOUR)) {
        std::thread::sleep(Duration::from_secs(1));
    }

    let now = seconds() / HOUR;
    let hours = || now - 800..=now;
    let cores = |hour: u64| {
        let daily = 0.75 + 0.25 * (hour as f32 % 24.0 / 24.0 * std::f32::consts::TAU).sin();
        (0.5 - 0.01 * (now - hour) as f32 / 24.0) * daily
    };
    let series: [(&str, Vec<f32>); 7] = [
        ("nodes", hours().map(|_| 1.0).collect()),
        ("cpu_cores", hours().map(cores).collect()),
        ("cpu_limit_cores", hours().map(|_| 1.0).collect()),
        ("requests", hours().map(|hour| 20_000.0 * cores(hour)).collect()),
        ("statements", hours().map(|_| 0.0).collect()),
        ("disk_bytes", hours().map(|_| 1e6).collect()),
        ("disk_available_bytes", hours().map(|_| 1e9).collect()),
    ];
    let series = series.into_iter().map(|(name, values)| (name.to_owned(), values)).collect();
    let history = History { period_seconds: HOUR, times: hours().map(|hour| hour * HOUR).collect(), series };

    node.kill9();
    save_history(&node.data_dir(), vec![history]).expect("is written");
    node.restart();
}

fn forecast(node: &Node, arguments: &[&str]) -> String {
    let (code, output, error) = trandb(&node.ports.native, &[&["cluster", "forecast"], arguments].concat());
    assert_eq!(code, 0, "{error}");
    String::from_utf8(output).expect("is text")
}

#[test]
fn the_forecast_needs_history_and_a_damaged_file_loses_only_that() {
    let mut cluster = node_with_one_thread();
    let node = &mut cluster.nodes[0];
    assert!(forecast(node, &[]).starts_with("too little history: "));
    assert!(node.metric("trandb_capacity_nodes_to_add", &["cpu"]).is_nan());

    plant_history(node);
    let report = eventually("the history", || {
        let report: Value = serde_json::from_str(&forecast(node, &["--output", "json"])).expect("is JSON");
        if report["history_hours"].as_u64() >= Some(800) { Ok(report) } else { Err(report) }
    });
    let summary = report["summary"].as_str().expect("is text");
    assert!(summary.starts_with("cpu capacity runs out in "), "{report}");
    assert!(summary.ends_with(": add 1 node for the next 90 days"), "{report}");
    let cpu = &report["resources"][0];
    assert!(
        cpu["backtest_error"].as_f64().expect("a number") < cpu["naive_error"].as_f64().expect("a number")
    );

    let seconds = |resource| node.metric("trandb_capacity_exhausted_in_seconds", &[resource]);
    assert!((28.0..33.0).contains(&(seconds("cpu") / 86_400.0)), "{report}");
    assert_eq!(
        (seconds("disk"), node.metric("trandb_capacity_nodes_to_add", &["cpu"])),
        (f64::INFINITY, 1.0)
    );
    assert!(forecast(node, &["--days", "20"]).starts_with("capacity lasts for the next 20 days\n"));

    node.kill9();
    let file = node.data_dir().join("METRIC_HISTORY");
    let mut bytes = std::fs::read(&file).expect("is read");
    bytes[1000] ^= 1;
    std::fs::write(&file, bytes).expect("is written");
    node.restart();
    node.wait_logged("METRIC_HISTORY is damaged");
    assert!(forecast(node, &[]).starts_with("too little history: "));
}

#[test]
#[ignore = "long/chaos: waits a minute for the first save"]
fn the_history_survives_a_kill() {
    let mut cluster = Cluster::single(&[]);
    let node = &mut cluster.nodes[0];
    let times = |node: &Node| {
        node.http("GET", "/admin/history?since=1h", &[], b"").json()["nodes"][0]["times"].take()
    };
    std::thread::sleep(Duration::from_secs(60));
    eventually("the file", || node.data_dir().join("METRIC_HISTORY").metadata());
    let before = times(node)[5].clone();
    assert!(before.is_u64());

    node.kill9();
    node.restart();
    eventually("the earlier points", || {
        Some(times(node)).filter(|after| after[5] == before).ok_or("missing")
    });
}

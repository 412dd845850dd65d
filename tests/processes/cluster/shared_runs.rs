//! Splits and merges that share runs: what they write, snapshots of their targets, and a crash at each stage.

use super::elastic::{partitions, report};
use super::storage::checkpoint;
use crate::backups::{cli, entries, fill, try_cli};
use crate::harness::{Cluster, Node, eventually, within};
use crate::sql::row_locks::{ask, run};
use crate::sql::statements::connect;
use std::io::Write;
use std::path::Path;
use std::time::Duration;
use trandb_client::Client;
use trandb_cluster::PartitionId;
use trandb_cluster::layout::LayoutRequest;

/// The size of a value that [`fill`] writes.
const VALUE_BYTES: u64 = 16 << 10;

const SLOW: Duration = Duration::from_secs(600);

/// Bytes that a process has written to files and sockets.
fn written(node: &Node) -> u64 {
    let counters = std::fs::read_to_string(format!("/proc/{}/io", node.process_id())).expect("it runs");
    let bytes = counters.lines().find_map(|line| line.strip_prefix("wchar: "));
    bytes.and_then(|bytes| bytes.parse().ok()).expect("the kernel's format")
}

/// Waits until checkpoints and compaction have ended. Returns what each node has written.
fn written_at_rest(cluster: &Cluster) -> Vec<u64> {
    let all = || cluster.nodes.iter().map(written).collect::<Vec<_>>();
    let at_rest = || {
        let before = all();
        std::thread::sleep(Duration::from_millis(1200));
        let after = all();
        before
            .iter()
            .zip(&after)
            .all(|(before, after)| after - before < 64 << 10)
            .then_some(after)
            .ok_or("busy")
    };
    within(SLOW, at_rest).expect("the nodes come to rest")
}

fn wait_reshaped(cluster: &Cluster) {
    within(SLOW, || report(cluster).reshapes.is_empty().then_some(()).ok_or("running")).expect("it ends");
}

/// Starts to split the only shared partition, or to merge the two. A node may die before it answers.
fn start_reshape(cluster: &Cluster) -> bool {
    let request = match partitions(cluster, None)[..] {
        [only] => LayoutRequest::Split(PartitionId(only), None),
        ref two => LayoutRequest::Merge(PartitionId(two[0])),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let send = async {
        let client = Client::builder().timeout(Duration::from_secs(5)).connect(cluster.addrs()).await?;
        client.layout(request).await
    };
    runtime.block_on(send).is_ok()
}

fn split_and_merge_write_little(nodes: usize, values: usize) {
    let cluster = Cluster::start(nodes, &["--partitions", "1"]);
    cli(&cluster, "setting set split.enabled off");
    let client = cluster.client();
    fill(&client, "k", values);
    assert_eq!(cluster.wait_identical(nodes), values as u64);
    checkpoint(&client);

    let bytes = values as u64 * VALUE_BYTES;
    let mut before = written_at_rest(&cluster);
    assert!(before.iter().all(|written| *written > bytes), "{before:?}");
    for (what, count) in [("split", 2), ("merge", 1)] {
        eventually(what, || start_reshape(&cluster).then_some(()).ok_or("is refused"));
        within(SLOW, || (partitions(&cluster, None).len() == count).then_some(()).ok_or("running"))
            .expect(what);
        wait_reshaped(&cluster);
        let after: Vec<u64> = cluster.nodes.iter().map(written).collect();
        let most = after.iter().zip(&before).map(|(after, before)| after - before).max().expect("a node");
        println!("a {what} of {bytes} bytes wrote at most {most} bytes on a node");
        assert!(most <= bytes / 20, "{what}: {most} of {bytes} bytes");

        assert_eq!(cluster.wait_identical(nodes), values as u64);
        assert!(client.get(format!("k{}", values - 1)).expect("is read").is_some());
        before = written_at_rest(&cluster);
    }
}

#[test]
#[ignore = "ci"]
fn a_split_and_a_merge_write_little() {
    split_and_merge_write_little(1, 1000);
}

#[test]
#[ignore = "long/scale-out: takes minutes"]
fn a_split_and_a_merge_of_a_gigabyte_write_little() {
    split_and_merge_write_little(3, 1 << 16);
}

#[test]
#[ignore = "long/scale-out: takes minutes"]
fn splits_keep_up_with_a_bulk_load() {
    const ROWS: usize = 900_000;
    let cluster = Cluster::start(3, &[]);
    cli(&cluster, "setting set split.size 128MiB");
    let mut client = connect(&cluster.nodes[0].ports.postgres);
    run(&mut client, "CREATE TABLE t (k int PRIMARY KEY, v text)");

    let mut writer = client.copy_in("COPY t FROM STDIN").expect("begins");
    let mut state = 1_u64;
    for key in 0..ROWS {
        let random = |_| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            format!("{state:016x}")
        };
        writeln!(writer, "{key}\t{}", (0..60).map(random).collect::<String>()).expect("is sent");
    }
    let total = |name| cluster.nodes.iter().map(|node| node.metric(name, &[])).sum::<f64>();
    let splits = total("trandb_reshape_pause_seconds_count");
    let paused = total("trandb_reshape_pause_seconds_sum");
    writer.finish().expect("is loaded");

    println!("{splits} splits paused the writes for {paused:.2} s");
    assert!(splits > 0.0 && paused / splits < 1.0, "no split ended during the load, or writes waited long");
    assert_eq!(ask(&mut client, "SELECT count(*) FROM t"), ROWS.to_string());
}

#[test]
#[ignore = "ci"]
fn a_moved_target_gets_only_its_keys_and_merges_across_nodes() {
    const VALUES: usize = 200;
    let mut cluster = Cluster::start(4, &["--partitions", "1"]);
    cli(&cluster, "setting set balance.enabled off");
    fill(&cluster.client(), "k", VALUES);
    let expected = entries(&cluster.client(), None);
    eventually("a split", || try_cli(&cluster.addrs(), "cluster split p1"));

    let placed = report(&cluster);
    let (second, held) = (placed.partitions[1].id, &placed.partitions[1].replicas);
    cluster.nodes.sort_by_key(|node| held.contains(&node.view().answered_by));
    let (spare, to) = (&cluster.nodes[0], cluster.nodes[0].view().answered_by);
    let before = spare.metric("trandb_run_written_bytes_total", &[]);
    eventually("a move", || {
        try_cli(&cluster.addrs(), &format!("cluster move {second} --from {} --to {to}", held[0]))
    });
    assert_eq!(cluster.wait_identical(3), VALUES as u64);
    let share =
        (spare.metric("trandb_run_written_bytes_total", &[]) - before) / (VALUES as u64 * VALUE_BYTES) as f64;
    assert!((0.25..0.75).contains(&share), "the new replica has {share} of the source");

    // One of the target's nodes now lacks the second source.
    eventually("a merge", || {
        try_cli(&cluster.addrs(), &format!("cluster merge {}", placed.partitions[0].id))
    });
    assert_eq!(cluster.wait_identical(3), VALUES as u64);
    assert!(entries(&cluster.client(), None) == expected);
}

/// The size of the run files below a directory.
fn run_bytes(directory: &Path) -> u64 {
    let size = |entry: std::fs::DirEntry| match entry.path() {
        path if path.extension().is_some_and(|it| it == "run") => entry.metadata().map_or(0, |it| it.len()),
        path => run_bytes(&path),
    };
    std::fs::read_dir(directory).into_iter().flatten().flatten().map(size).sum()
}

#[test]
#[ignore = "ci"]
fn compaction_rewrites_shared_runs_and_frees_their_files() {
    const VALUES: usize = 200;
    let settings = vec![("TRANDB_STORAGE__HISTORY_MS", "1000".to_owned())];
    let mut cluster = Cluster::start_with(1, &["--partitions", "1"], settings);
    fill(&cluster.client(), "k", VALUES);
    let expected = entries(&cluster.client(), None);
    cli(&cluster, "cluster split p1");

    let (node, bytes) = (&mut cluster.nodes[0], VALUES as u64 * VALUE_BYTES);
    assert!(node.metric("trandb_run_shared_bytes_total", &[]) > 0.9 * bytes as f64);
    eventually("one rewritten copy", || {
        checkpoint(&node.client());
        let (written, stored) =
            (node.metric("trandb_run_written_bytes_total", &[]), run_bytes(&node.data_dir()));
        let is_done = written > 1.9 * bytes as f64 && (bytes..bytes * 5 / 4).contains(&stored);
        is_done.then_some(()).ok_or(format!("{written} bytes written, {stored} stored"))
    });
    node.kill9();
    node.restart();
    assert!(entries(&node.client(), None) == expected);
}

/// The node dies at every stage of splits and merges, which alternate.
#[cfg(debug_assertions)]
fn crash_at_every_stage(mut settings: Vec<(&'static str, String)>, prepare: impl Fn(&Node)) {
    settings.push((crate::harness::HOOKS, "1".to_owned()));
    let mut cluster = Cluster::start_with(1, &["--partitions", "1"], settings);
    fill(&cluster.client(), "k", 20);
    checkpoint(&cluster.client());
    prepare(&cluster.nodes[0]);
    let stages = trandb_runtime::fault::STEPS.iter().skip_while(|step| **step != "reshape-pinned");
    for (round, stage) in stages.take(9).enumerate() {
        let client = cluster.client();
        client.delete(format!("k{round}")).expect("is deleted");
        let version = client.put("stage", stage.to_string()).expect("is written").version;
        let (expected, count) = (entries(&client, None), partitions(&cluster, None).len());

        assert_eq!(
            cluster.nodes[0].http("POST", &format!("/admin/debug/end?at={stage}"), &[], b"").status,
            204
        );
        start_reshape(&cluster);
        assert_eq!(cluster.nodes[0].wait_exit(), None, "{stage}");
        cluster.nodes[0].restart();
        wait_reshaped(&cluster);

        let client = cluster.client();
        assert_eq!(partitions(&cluster, None).len(), 3 - count, "{stage}");
        assert!(entries(&client, None) == expected && entries(&client, Some(version)) == expected, "{stage}");
    }
    assert_eq!(cluster.wait_identical(1), 12);
}

#[test]
#[ignore = "long/crashes: restarts a node nine times"]
#[cfg(debug_assertions)]
fn a_crash_at_any_stage_loses_nothing() {
    crash_at_every_stage(Vec::new(), |_| ());
}

#[test]
#[ignore = "long/crashes: restarts a node nine times"]
#[cfg(debug_assertions)]
fn a_crash_at_any_stage_loses_nothing_with_encryption_and_the_cold_tier() {
    let cold = tempfile::tempdir().expect("a folder");
    let settings = vec![
        ("TRANDB_STORAGE__COLD_DIR", cold.path().display().to_string()),
        ("TRANDB_STORAGE__COLD_AFTER", "2s".to_owned()),
        ("TRANDB_STORAGE__KEY", "0123456789abcdef0123456789abcdef".to_owned()),
    ];
    crash_at_every_stage(settings, |node| {
        eventually("a cold run", || {
            (node.metric("trandb_tier_bytes", &["cold"]) > 0.0).then_some(()).ok_or("none")
        });
    });
}

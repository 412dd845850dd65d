//! Values with a TTL that do not stay in memory, with both compaction strategies.

use super::storage::checkpoint;
use crate::harness::{Cluster, Node, TEST_TIMEOUT, eventually, within};
use crate::sql::states::{evict, evicting_cluster};
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use trandb_client::blocking::Client;
use trandb_client::{Batch, ErrorCode, ScanRequest};

const HOUR: Duration = Duration::from_secs(3600);

fn key(number: usize) -> String {
    format!("k{:08x}", (number as u32).wrapping_mul(2_654_435_761))
}

/// It cannot be compressed.
fn value(number: usize, bytes: usize) -> Bytes {
    const HALF: usize = 1 << 20;
    static NOISE: LazyLock<Bytes> = LazyLock::new(|| {
        let mut noise = vec![0; 2 * HALF];
        StdRng::seed_from_u64(1).fill_bytes(&mut noise);
        noise.into()
    });
    let start = number * 7919 % HALF;
    NOISE.slice(start..start + bytes)
}

fn put_all(client: &Client, numbers: impl Iterator<Item = usize>, bytes: usize, ttl: Duration) {
    let put = |batch: Batch, number| batch.put_for(key(number), value(number, bytes), ttl);
    let batch = numbers.fold(Batch::new(), put);
    eventually("room for a batch", || client.batch(batch.clone()));
}

fn count(client: &Client) -> usize {
    let (mut scan, mut count) = (ScanRequest { limit: 10_000, keys_only: true, ..ScanRequest::default() }, 0);
    loop {
        let page = eventually("a page", || client.scan(scan.clone()));
        count += page.entries.len();
        // A cursor would outlive the history of its snapshot.
        let Some(last) = page.entries.last().filter(|_| page.cursor.is_some()) else { return count };
        scan.start = Some([&last.key[..], b"0"].concat().into());
    }
}

fn wait_for_keys(cluster: &Cluster, keys: usize, wait_max: Duration) {
    let live = || match cluster.wait_identical(cluster.nodes.len()) as usize {
        live if live == keys => Ok(()),
        live => Err(live),
    };
    within(wait_max, live).unwrap_or_else(|live| panic!("{live} keys instead of {keys}"));
}

fn tier_bytes(node: &Node, tier: &str) -> u64 {
    node.metric("trandb_tier_bytes", &[tier]) as u64
}

#[test]
#[ignore = "ci"]
fn evicted_values_expire_on_all_replicas_and_fail_the_transactions_that_read_them() {
    const KEYS: usize = 900;
    let mut cluster = evicting_cluster(3);
    let client = cluster.client();
    put_all(&client, 0..KEYS, 2000, HOUR);
    evict(&cluster);
    for node in &cluster.nodes {
        eventually("eviction", || {
            Some(tier_bytes(node, "hot")).filter(|&bytes| bytes > 200_000).map_or(Ok(()), Err)
        });
    }

    // Two thirds get a shorter TTL. One replica has not loaded them since it started.
    put_all(&client, (0..KEYS).filter(|number| number % 3 > 0), 2000, Duration::from_secs(4));
    let txn = client.begin().expect("begins");
    let page = txn.scan(ScanRequest { limit: 1000, keys_only: true, ..ScanRequest::default() });
    let was_early = page.expect("is read").entries.len() == KEYS;
    txn.put("seen", "all").expect("is buffered");
    evict(&cluster);
    cluster.nodes[2].kill9();
    cluster.nodes[2].restart();

    wait_for_keys(&cluster, KEYS / 3, TEST_TIMEOUT);
    assert_eq!(count(&client), KEYS / 3);
    let read = |number| eventually("a read", || client.get(key(number))).map(|found| found.value);
    assert_eq!([read(3), read(4)], [Some(value(3, 2000)), None]);
    assert!(cluster.nodes[2].metric("trandb_expiry_index_reads_total", &[]) > 0.0);
    if was_early {
        assert_eq!(txn.commit().expect_err("what it has read is gone").code, ErrorCode::Conflict);
    }
}

/// Stores `TRANDB_EXPIRY_MB` megabytes, restarts with the other strategy, and waits until nine tenths have expired.
fn holds_and_expires(value_bytes: usize, strategies: [&str; 2]) {
    const LIMIT: u64 = 256 << 20;
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect("a number"));
    let (bytes, seconds): (usize, usize) =
        (number("TRANDB_EXPIRY_MB", 1000) << 20, number("TRANDB_EXPIRY_SECONDS", 400));
    let (keys, per_batch) = (bytes / value_bytes, ((1 << 20) / value_bytes).clamp(1, 1000));
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("node.toml");
    let configure = |strategy: &str| {
        let text = format!(
            "[storage]\ncompaction = '{strategy}'\nhistory_ms = 1000\ncheckpoint_interval_ms = 5000\n"
        );
        std::fs::write(&config, text).expect("is writable");
    };
    let check_memory = |node: &Node, phase: &str| {
        println!("{value_bytes} bytes, {phase}: at most {} MiB resident", node.peak_bytes() >> 20);
        assert!(node.peak_bytes() <= LIMIT * 115 / 100);
    };

    configure(strategies[0]);
    let path = config.to_str().expect("is UTF-8");
    let mut cluster = Cluster::single(&["--partitions", "4", "--memory-limit", "256MiB", "--config", path]);
    let (client, began, ttl) = (cluster.client(), Instant::now(), Duration::from_secs(seconds as u64));
    let lasts = |first: usize| (first / per_batch).is_multiple_of(10);
    let batches =
        || (0..keys).step_by(per_batch).map(|first| (first..keys.min(first + per_batch), lasts(first)));
    batches()
        .for_each(|(numbers, lasts)| put_all(&client, numbers, value_bytes, if lasts { HOUR } else { ttl }));
    let (filled, lasting) =
        (began.elapsed(), batches().filter(|batch| batch.1).map(|batch| batch.0.len()).sum::<usize>());
    checkpoint(&client);
    check_memory(&cluster.nodes[0], &format!("written in {filled:?}"));

    cluster.nodes[0].kill9();
    configure(strategies[1]);
    cluster.nodes[0].restart();
    let client = cluster.client();
    let check_count = |count: usize| {
        let least = if began.elapsed() < ttl { keys } else { lasting };
        (least..=keys).contains(&count).then_some(()).ok_or(format!("{count} keys, not {least} to {keys}"))
    };
    // The kill can precede the resolution of the last batch's intents. Reads see their values, but the counters do so only afterwards.
    check_count(count(&client)).expect("a scan finds every key");
    eventually("the key count", || check_count(cluster.wait_identical(1) as usize));

    std::thread::sleep((ttl + filled).saturating_sub(began.elapsed()));
    assert_eq!(count(&client), lasting);
    wait_for_keys(&cluster, lasting, 4 * TEST_TIMEOUT);
    println!("the key count was exact {:?} after the last expiry", began.elapsed() - ttl - filled);
    assert_eq!(client.get(key(0)).expect("is read").expect("has an hour").value, value(0, value_bytes));
    let freed = || {
        Some(tier_bytes(&cluster.nodes[0], "warm"))
            .filter(|&stored| stored > bytes as u64 / 3)
            .map_or(Ok(()), Err)
    };
    within(4 * TEST_TIMEOUT, freed).unwrap_or_else(|stored| panic!("{stored} bytes remain of {bytes}"));
    check_memory(&cluster.nodes[0], "restarted and expired");
}

#[test]
#[ignore = "long/chaos: takes minutes"]
fn a_small_node_holds_many_small_values_with_a_ttl() {
    holds_and_expires(100, ["size-tiered", "leveled"]);
}

#[test]
#[ignore = "long/chaos: takes minutes"]
fn a_small_node_holds_many_large_values_with_a_ttl() {
    holds_and_expires(1 << 20, ["leveled", "size-tiered"]);
}

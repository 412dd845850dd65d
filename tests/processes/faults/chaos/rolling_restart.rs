//! The rolling restart of docs/administration/operations.md, with much data written while each node is down. Every partition must keep accepting writes.

use super::figures::Figures;
use super::{probe, settings};
use crate::harness::{Cluster, StopOnDrop, request, within};
use rand::RngExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use trandb_client::blocking::Client;

/// The longest that a partition may acknowledge no write.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// How long a node may take to catch up. Snapshots are throttled, and the last node receives all the data.
const CATCH_UP_MAX: Duration = Duration::from_secs(600);

/// The pause between two timed writes to a partition.
const REST: Duration = Duration::from_millis(10);

/// The size of the values that a stopped node misses.
const VALUE_BYTES: usize = 100_000;

/// Clients that write them.
const FILLERS: usize = 4;

#[test]
#[ignore = "long/chaos: takes five to ten minutes and 5 GB of memory"]
fn rolling_restart() {
    let values = settings::number("TRANDB_CHAOS_MISSED_MB", 400_usize) * 1_000_000 / VALUE_BYTES;
    let mut cluster = Cluster::start(3, &["--partitions", "3"]);
    let keys = probe::keys(&cluster.client().topology().expect("a map"), "timed");
    let (addrs, stop) = (cluster.addrs(), AtomicBool::new(false));
    let mut figures = Figures::new("rolling restart under load");

    let pauses: Vec<Duration> = std::thread::scope(|scope| {
        let stopper = StopOnDrop(&stop);
        let timers: Vec<_> =
            keys.values().map(|key| scope.spawn(|| longest_pause(&addrs, key, &stop))).collect();
        for place in 0..cluster.nodes.len() {
            cluster.nodes[place].sigterm();
            assert_eq!(cluster.nodes[place].wait_exit(), Some(0));
            fill(&cluster, place, values);
            let began = Instant::now();
            cluster.nodes[place].restart_with(&[]);
            let http = &cluster.nodes[place].ports.http;
            within(CATCH_UP_MAX, || match request(http, "GET", "/readyz", &[], b"") {
                Ok(answer) if answer.status == 200 => Ok(()),
                Ok(answer) => Err(answer.text()),
                Err(error) => Err(error.to_string()),
            })
            .expect("the node becomes ready");
            figures.note(format!("node {place}, ready after"), format_args!("{:.1?}", began.elapsed()));
        }
        drop(stopper);
        timers.into_iter().map(|timer| timer.join().expect("a timer does not panic")).collect()
    });

    figures.within(
        "longest pause of a partition's writes",
        pauses.into_iter().max().expect("some"),
        PAUSE_MAX,
    );
    figures.must("keys", cluster.wait_identical(3), (3 * values + keys.len()) as u64);
    figures.finish();
}

/// Writes values that do not compress.
fn fill(cluster: &Cluster, round: usize, values: usize) {
    std::thread::scope(|scope| {
        for filler in 0..FILLERS {
            let client = cluster.client();
            scope.spawn(move || {
                for number in (filler..values).step_by(FILLERS) {
                    let mut value = vec![0_u8; VALUE_BYTES];
                    rand::rng().fill(&mut value[..]);
                    client.put(format!("missed/{round}/{number}"), value).expect("is written");
                }
            });
        }
    });
}

/// Writes one key until `stop`, and returns the longest time between two acknowledgements.
fn longest_pause(addrs: &str, key: &str, stop: &AtomicBool) -> Duration {
    let client = Client::connect(addrs).expect("a node answers");
    let (mut last, mut longest) = (Instant::now(), Duration::ZERO);
    while !stop.load(Ordering::Relaxed) {
        let is_written = client.put(key, "timed").is_ok();
        longest = longest.max(last.elapsed());
        if is_written {
            last = Instant::now();
        }
        std::thread::sleep(REST);
    }
    longest
}

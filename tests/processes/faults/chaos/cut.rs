//! Uses network namespaces to cut one node off from the other two. It must reject requests, while the other two keep serving.

use super::figures::Figures;
use super::load::Writers;
use super::probe::{self, Probe};
use super::settings;
use crate::harness::{Cluster, HttpAnswer, Ports, request};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use trandb_cli::network::{Addresses, Network};
use trandb_client::PartitionId;

/// The time within which the isolated node must reject all writes and linearizable reads.
const REFUSAL_MAX: Duration = Duration::from_secs(2);

/// The time within which every partition must accept writes through the other two nodes.
const FAILOVER_MAX: Duration = Duration::from_secs(1);

/// How long the node stays isolated after it has rejected requests for all partitions.
const ISOLATION_TIME: Duration = Duration::from_secs(5);

/// The test fails if the node still does not reject requests after this time.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The interval between two requests for the same partition.
const GAP: Duration = Duration::from_millis(20);

/// Clients that write through the pair.
const CLIENTS: usize = 16;

fn ports(Addresses { native, peer, http }: Addresses) -> Ports {
    Ports { native, peer, http, postgres: "off".into(), grpc: "off".into() }
}

#[test]
#[ignore = "long/chaos: takes a minute and root"]
fn cut_off() {
    let network = Network::new(3).unwrap_or_else(|why| {
        panic!("this test needs network namespaces (root, and `ip` of iproute2): {why}")
    });
    let mut random = StdRng::seed_from_u64(settings::seed());
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let hosts = (0..3).map(|node| (ports(network.addresses(node)), network.wrapper(node))).collect();
    let cluster = Cluster::start_on(hosts, &["--insecure", "--peer-secret", "chaos", "--partitions", "3"]);
    let addrs: Vec<String> = cluster.nodes.iter().map(|node| node.ports.native.clone()).collect();
    let keys = probe::keys(&cluster.client().topology().expect("a map"), "cut");
    let alone = random.random_range(0..cluster.nodes.len());
    let others: Vec<String> = (1..3).map(|step| addrs[(alone + step) % 3].clone()).collect();

    let writers = Writers::start(&runtime, &others, CLIENTS.min(settings::clients()));
    std::thread::sleep(Duration::from_secs(3));
    let probe = runtime.block_on(Probe::open(&others[0], &keys));
    network.cut(alone).expect("the link is ours");
    let cut = Instant::now();
    let pair = runtime.spawn(probe.recover(tokio::time::Instant::from_std(cut)));
    let http = &cluster.nodes[alone].ports.http;
    let first = refusals(http, &keys, cut);
    let failovers: Vec<Duration> = runtime.block_on(pair).expect("no panic").into_values().collect();
    std::thread::sleep(ISOLATION_TIME);
    let asked = Instant::now();
    let later = refusals(http, &keys, asked);
    let before_healing = writers.acknowledged();
    network.heal(alone).expect("the link is ours");
    let healed = Instant::now();
    cluster.wait_identical(3);
    let identical = healed.elapsed();
    let record = writers.stop(&runtime);
    let (_, lost) = record.read_back(&runtime, &addrs);
    cluster.wait_identical(3);

    let mut figures = Figures::new("one node cut off from two");
    for (what, first, later) in
        [("writes", &first.writes, &later.writes), ("reads", &first.reads, &later.reads)]
    {
        figures.within(
            format!("alone: all {what} refused with 503 and Retry-After after"),
            first.took,
            REFUSAL_MAX,
        );
        figures.must(format!("alone: {what} done after the first refusal"), later.done, 0);
        figures.note(format!("alone: {what} answered otherwise before"), format_args!("{:?}", first.others));
    }
    figures.spread("pair: until a partition takes writes", &failovers, Some(FAILOVER_MAX));
    figures.note("pair: writes acknowledged before healing", before_healing);
    figures.note("healed: identical after", format_args!("{identical:.1?}"));
    record.note(&mut figures);
    figures.must("acknowledged writes lost", lost.len(), 0);
    figures.finish();
}

/// The results of one kind of request to the isolated node, over all partitions.
#[derive(Default)]
struct Refusals {
    /// The time until the last partition rejected the request as expected.
    took: Duration,
    /// The number of successful requests.
    done: usize,
    /// The number of other responses, by status.
    others: BTreeMap<u16, usize>,
}

struct Both {
    writes: Refusals,
    reads: Refusals,
}

/// Sends requests for every partition until each is rejected as expected.
fn refusals(http: &str, keys: &BTreeMap<PartitionId, String>, since: Instant) -> Both {
    std::thread::scope(|scope| {
        let ask = |method: &'static str| -> Vec<_> {
            keys.values().map(|key| scope.spawn(move || until_refused(http, method, key, since))).collect()
        };
        let (writes, reads) = (ask("PUT"), ask("GET"));
        let sum = |tasks: Vec<std::thread::ScopedJoinHandle<'_, Refusals>>| {
            let mut sum = Refusals::default();
            for refusals in tasks.into_iter().map(|task| task.join().expect("no panic")) {
                sum.took = sum.took.max(refusals.took);
                sum.done += refusals.done;
                for (status, times) in refusals.others {
                    *sum.others.entry(status).or_default() += times;
                }
            }
            sum
        };
        Both { writes: sum(writes), reads: sum(reads) }
    })
}

fn until_refused(http: &str, method: &str, key: &str, since: Instant) -> Refusals {
    let mut refusals = Refusals::default();
    let path = format!("/keys/{}", key.replace('/', "%2F"));
    while since.elapsed() < TEST_TIMEOUT {
        let answer = request(http, method, &path, &[], b"alone").expect("it answers clients");
        refusals.took = since.elapsed();
        match answer.status {
            503 if may_retry(&answer) => return refusals,
            200..=299 | 404 => refusals.done += 1,
            status => *refusals.others.entry(status).or_default() += 1,
        }
        std::thread::sleep(GAP);
    }
    panic!("{method} {key} is not refused: {:?} and {} done", refusals.others, refusals.done);
}

/// Whether the response has a valid `Retry-After` header.
fn may_retry(answer: &HttpAnswer) -> bool {
    answer.header("retry-after").parse::<u32>().is_ok()
}

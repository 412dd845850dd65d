//! Clients that write distinct keys in a closed loop, and record the outcomes.

use super::figures::Figures;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use trandb_client::{Client, ErrorCode};

/// The pause after a failed write, which prevents a storm of rejected requests.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(20);

/// The timeout for reading one key back, which is not part of the measurement.
const READ_BACK_TIMEOUT: Duration = Duration::from_secs(60);

/// How many messages are printed for each kind of failure.
const EXAMPLES: usize = 3;

/// The outcomes of one writer's writes. Its keys are numbered from zero.
#[derive(Default)]
struct Stats {
    writer: usize,
    written: u64,
    /// Unacknowledged writes, which may or may not have been applied.
    open: BTreeSet<u64>,
    failures: BTreeMap<String, Vec<String>>,
    latencies: Vec<Duration>,
}

/// A set of running writers.
pub(crate) struct Writers {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
    tasks: Vec<JoinHandle<Stats>>,
    started: Instant,
}

impl Writers {
    /// Starts `clients` clients, each with its own connections to all of `addrs`. Every second client sends its requests directly to the
    /// leaders; the others use all nodes in turn.
    pub(crate) fn start(runtime: &Runtime, addrs: &[String], clients: usize) -> Self {
        Self::numbered(runtime, addrs, 0..clients)
    }

    /// Like [`Self::start`], for clients with these numbers, which are part of their keys.
    pub(crate) fn numbered(runtime: &Runtime, addrs: &[String], numbers: Range<usize>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let acknowledged = Arc::new(AtomicU64::new(0));
        let tasks = numbers
            .map(|writer| {
                let mut addrs = addrs.to_vec();
                let first = writer % addrs.len();
                addrs.rotate_left(first);
                let _within = runtime.enter();
                let client = Client::builder()
                    .connections_per_node(1)
                    .leader_hints(writer % 2 == 0)
                    .build(addrs)
                    .expect("there are addresses");
                runtime.spawn(write(client, writer, stop.clone(), acknowledged.clone()))
            })
            .collect();
        Self { stop, acknowledged, tasks, started: Instant::now() }
    }

    /// Writes acknowledged so far.
    pub(crate) fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Stops the writers, and returns their outcomes.
    pub(crate) fn stop(self, runtime: &Runtime) -> Record {
        self.stop.store(true, Ordering::Relaxed);
        let took = self.started.elapsed();
        let stats = self
            .tasks
            .into_iter()
            .map(|task| runtime.block_on(task).expect("a writer does not panic"))
            .collect();
        Record { stats, took }
    }
}

async fn write(client: Client, writer: usize, stop: Arc<AtomicBool>, acknowledged: Arc<AtomicU64>) -> Stats {
    let mut stats = Stats { writer, ..Stats::default() };
    while !stop.load(Ordering::Relaxed) {
        let number = stats.written;
        stats.written += 1;
        let began = Instant::now();
        match client.put(key(writer, number), value(writer, number)).await {
            Ok(_) => {
                stats.latencies.push(began.elapsed());
                acknowledged.fetch_add(1, Ordering::Relaxed);
            }
            Err(error) => {
                stats.open.insert(number);
                let kind = match error.code {
                    ErrorCode::Unknown => "unknown outcome".to_owned(),
                    code => format!("failed ({})", code.row().name),
                };
                stats.failures.entry(kind).or_default().push(error.to_string());
                tokio::time::sleep(PAUSE_AFTER_FAILURE).await;
            }
        }
    }
    stats
}

fn key(writer: usize, number: u64) -> String {
    format!("chaos/w{writer}/{number}")
}

fn value(writer: usize, number: u64) -> Bytes {
    format!("written by {writer} as its number {number}").into()
}

/// The outcomes of all writers.
pub(crate) struct Record {
    stats: Vec<Stats>,
    took: Duration,
}

impl Record {
    /// Writes that were not acknowledged.
    pub(crate) fn not_acknowledged(&self) -> usize {
        self.stats.iter().map(|stats| stats.open.len()).sum()
    }

    /// Adds throughput, latencies and failures to a table.
    pub(crate) fn note(&self, figures: &mut Figures) {
        let latencies: Vec<Duration> =
            self.stats.iter().flat_map(|stats| &stats.latencies).copied().collect();
        figures.note("writes acknowledged", latencies.len());
        figures.note(
            "writes acknowledged per second",
            format_args!("{:.0}", latencies.len() as f64 / self.took.as_secs_f64()),
        );
        if !latencies.is_empty() {
            figures.spread("write", &latencies, None);
        }
        let mut failures: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (kind, messages) in self.stats.iter().flat_map(|stats| &stats.failures) {
            failures.entry(kind).or_default().extend(messages.iter().map(String::as_str));
        }
        for (kind, messages) in failures {
            figures.note(format!("writes, {kind}"), messages.len());
            for message in messages.iter().collect::<BTreeSet<_>>().into_iter().take(EXAMPLES) {
                println!("{kind}, for example: {message}");
            }
        }
    }

    /// Reads every acknowledged write back, through any node. Returns their number, and a description of each one that is lost or wrong.
    pub(crate) fn read_back(&self, runtime: &Runtime, addrs: &[String]) -> (u64, Vec<String>) {
        let readers: Vec<_> = self
            .stats
            .iter()
            .map(|stats| {
                let _within = runtime.enter();
                let client = Client::builder()
                    .connections_per_node(1)
                    .timeout(READ_BACK_TIMEOUT)
                    .build(addrs.to_vec())
                    .expect("there are addresses");
                let numbers: Vec<u64> =
                    (0..stats.written).filter(|number| !stats.open.contains(number)).collect();
                runtime.spawn(read(client, stats.writer, numbers))
            })
            .collect();
        let mut total = 0;
        let mut lost = Vec::new();
        for reader in readers {
            let (read, missing) = runtime.block_on(reader).expect("a reader does not panic");
            total += read;
            lost.extend(missing);
        }
        for example in lost.iter().take(EXAMPLES) {
            println!("not as written: {example}");
        }
        (total, lost)
    }
}

async fn read(client: Client, writer: usize, numbers: Vec<u64>) -> (u64, Vec<String>) {
    let mut lost = Vec::new();
    let total = numbers.len() as u64;
    for number in numbers {
        let key = key(writer, number);
        match client.get(&key).await {
            Ok(Some(found)) if found.value == value(writer, number) => {}
            Ok(found) => lost.push(format!("{key}: {found:?}")),
            Err(error) => lost.push(format!("{key}: {error}")),
        }
    }
    (total, lost)
}

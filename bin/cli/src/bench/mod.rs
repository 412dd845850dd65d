//! `bench`: measures throughput and latency from the client side.
//!
//! The generator shares the machine with the server, so it must be cheap. One task per connection keeps `--pipeline` requests in flight,
//! each request is a copy of a prepared frame with the ID and key patched in, and only a response's ID and status are decoded.
//!
//! Without `--rate` the loop is closed, so a slow server receives fewer requests. A connection sends its next batch once all requests of
//! the previous one have completed, which saves system calls in both the generator and the server.
//!
//! With `--rate` requests are due at fixed times. If a request has to wait for a free slot, its latency is measured from its due time, so
//! that server stalls are not hidden (coordinated omission).

mod chooser;
mod partitions;
mod records;
mod report;
mod template;
mod worker;
mod workload;

use super::args::Global;
use super::failure::Failure;
use chooser::{Chooser, Rng};
use partitions::Partitions;
use records::Records;
use report::{Report, Tally};
use std::io::{IsTerminal, Write};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use template::Templates;
use tokio::task::JoinSet;
use tokio::time::Instant;
use trandb_client::Isolation;
use trandb_cluster::limits::VALUE_BYTES_MAX;
use worker::{Connector, Plan, Work, Worker};
use workload::{Load, Mix, ScanLimit, Workload};

/// Maximum requests in flight per connection. If the node allows fewer, its limit applies.
const PIPELINE_MAX: i64 = 4096;

/// Maximum number of connections. Beyond this, the system's limit on open files becomes the constraint.
const CONNECTIONS_MAX: i64 = 10_000;

#[derive(clap::Args, Clone)]
pub(crate) struct Args {
    /// A YCSB core workload, with 1000-byte records. Sets --mix, --distribution, --scan-limit and
    /// --value-bytes; all but --mix can be overridden.
    #[arg(long, value_enum, conflicts_with = "mix")]
    workload: Option<Workload>,
    /// Relative weights of the request types [default: get:50,put:50].
    /// insert puts a new key, modify gets and then puts the same key, increment adds one to a number. The
    /// transaction types are single (two puts on one partition, in one request), cross (on two partitions)
    /// and rmw (begin, get, put, commit).
    #[arg(long, value_name = "KIND:N,KIND:N,…")]
    mix: Option<Mix>,
    /// Transaction isolation level: read_committed, snapshot, serializable.
    #[arg(long, default_value = "serializable", value_parser = super::txn::isolation)]
    isolation: Isolation,
    /// Number of connections, distributed round-robin over the addresses.
    #[arg(long, short, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=CONNECTIONS_MAX))]
    connections: u32,
    /// Connect to partition leaders and request only the keys that each node leads, as the client library
    /// does. Otherwise nodes forward requests to the leaders. Inserts go to any node.
    #[arg(long)]
    to_leaders: bool,
    /// Requests in flight per connection. Without --rate, the next batch is sent when the previous one
    /// completes.
    #[arg(long, short, default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..=PIPELINE_MAX))]
    pipeline: u32,
    /// Size of each value [default: 100].
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=VALUE_BYTES_MAX as i64))]
    value_bytes: Option<u32>,
    /// Number of distinct keys. Inserts add more.
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..=9_999_999_999))]
    keys: u64,
    /// Duration of the measurement.
    #[arg(long, short, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Duration of the warm-up before the measurement.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(0..=3_600))]
    warm_up_seconds: u64,
    /// Requests per second over all connections; unlimited if omitted.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    rate: Option<u64>,
    /// Key distribution [default: uniform].
    #[arg(long, value_enum)]
    distribution: Option<Distribution>,
    /// Keys per scan, or a range to choose the number from, such as 1-100 [default: 100].
    #[arg(long, value_name = "N")]
    scan_limit: Option<ScanLimit>,
    /// Do not preload the keys. By default they are preloaded if the mix includes reads.
    #[arg(long)]
    no_fill: bool,
    /// Number of load generator threads.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64))]
    threads: u16,
    /// Random seed for the choice of keys.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// The distribution of requested keys.
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Distribution {
    /// All keys are equally likely.
    Uniform,
    /// Zipf distribution with exponent 0.99, as in YCSB.
    Zipf,
    /// Zipf distribution in which the newest keys are the most popular.
    Latest,
}

/// Runs the benchmark and prints the report.
pub(crate) fn run(global: &Global, args: Args) -> Result<ExitCode, Failure> {
    let runtime = match args.threads {
        1 => crate::setup::runtime()?,
        threads => tokio::runtime::Builder::new_multi_thread()
            .worker_threads(usize::from(threads))
            .enable_all()
            .build()?,
    };
    let report = runtime.block_on(measure(global, &args))?;
    let mut out = std::io::stdout().lock();
    report.print(global.output, &mut out)?;
    out.flush()?;
    Ok(if report.succeeded() { ExitCode::SUCCESS } else { ExitCode::from(super::failure::UNAVAILABLE) })
}

async fn measure(global: &Global, args: &Args) -> Result<Report, Failure> {
    // Raises the limit on open files to fit the connections, if the system permits it.
    let _ = rlimit::increase_nofile_limit(u64::from(args.connections) + 256);
    let addrs = trandb_client::Addresses::addresses(&global.addr);
    if addrs.is_empty() {
        return Err(Failure::new(super::failure::USAGE, "no address to connect to"));
    }
    let client = crate::setup::connect(global).await?;
    let topology = client.topology().await?;
    let partitions = Arc::new(Partitions::new(&topology, global.keyspace.as_deref(), args.keys));
    let leader_for = |connection| partitions.leader_for(connection).filter(|_| args.to_leaders);
    let load = Load::new(args);
    let templates = Arc::new(Templates::new(load.value_bytes, global.keyspace.clone(), args.isolation));
    let records = Arc::new(Records::new(args.keys));
    let dialer = crate::setup::dialer(global.tls_dir.as_deref())?;
    let connector = Connector { dialer, credentials: crate::setup::credentials(global)? };
    let mut workers = Vec::new();
    for i in 0..args.connections {
        let leader = leader_for(i).and_then(|leader| topology.nodes.iter().find(|(node, _)| *node == leader));
        let addr = leader.map_or(&addrs[i as usize % addrs.len()], |(_, addr)| addr).clone();
        let (templates, records) = (templates.clone(), records.clone());
        let worker =
            Worker::connect(connector.clone(), addr, templates, records, args.pipeline as usize).await;
        workers.push(worker.map_err(|error| Failure::from(error.into_error()))?);
    }

    if load.mix.reads() && !args.no_fill {
        workers = fill(workers, args.keys).await?;
    }

    let chooser = Arc::new(Chooser::new(load.distribution, args.keys, records));
    let start = Instant::now();
    let measured = start + Duration::from_secs(args.warm_up_seconds);
    let end = measured + Duration::from_secs(args.seconds);
    let connections = workers.len() as u32;
    let plans = workers.into_iter().zip(0u32..).map(|(worker, i)| {
        let rng = Rng::new(args.seed.wrapping_mul(1_000_003).wrapping_add(u64::from(i)));
        let (chooser, partitions) = (chooser.clone(), partitions.clone());
        let work = Work::Mixed { load, chooser, leader: leader_for(i), partitions, rng };
        // Each connection gets an equal share of the rate, staggered so that requests do not arrive in bursts.
        let gap = args.rate.map(|rate| Duration::from_secs_f64(f64::from(connections) / rate as f64));
        let first_due = gap.map(|gap| start + gap * i / connections);
        (worker, Plan { work, measured, end, first_due, gap })
    });
    let progress = tokio::spawn(show_progress(measured, end));
    let tally = all(plans.collect()).await?.0;
    progress.abort();
    Ok(Report::new(args, &load, &addrs, tally, Duration::from_secs(args.seconds)))
}

/// Writes every key once.
async fn fill(workers: Vec<Worker>, keys: u64) -> Result<Vec<Worker>, Failure> {
    let start = Instant::now();
    if std::io::stderr().is_terminal() {
        eprintln!("trandb: writing {keys} keys");
    }
    let step = workers.len() as u64;
    let plans = workers.into_iter().zip(0..).map(|(worker, first)| {
        let work = Work::Fill { keys: (first..keys).step_by(step as usize) };
        // Effectively no deadline; an unresponsive node ends the preload.
        let end = start + Duration::from_secs(86_400);
        (worker, Plan { work, measured: start, end, first_due: None, gap: None })
    });
    let (tally, workers) = all(plans.collect()).await?;
    match tally.errors().first_key_value() {
        None => Ok(workers),
        Some((error, count)) => Err(Failure::new(
            super::failure::UNAVAILABLE,
            format!("could not preload {count} of {keys} keys: {error}"),
        )),
    }
}

/// Runs all workers' plans concurrently, and sums their tallies.
async fn all(plans: Vec<(Worker, Plan)>) -> Result<(Tally, Vec<Worker>), Failure> {
    let mut running = JoinSet::new();
    for (worker, plan) in plans {
        running.spawn(worker.run(plan));
    }
    let (mut sum, mut workers) = (Tally::default(), Vec::new());
    let interrupted = tokio::signal::ctrl_c();
    tokio::pin!(interrupted);
    loop {
        tokio::select! {
            biased;
            done = running.join_next() => match done {
                None => return Ok((sum, workers)),
                Some(Ok((worker, tally))) => {
                    sum.add(&tally);
                    workers.push(worker);
                }
                Some(Err(error)) => return Err(Failure::new(1, format!("a worker ended early: {error}"))),
            },
            _ = &mut interrupted => return Err(Failure::new(130, "interrupted")),
        }
    }
}

/// Shows a progress bar if stderr is a terminal.
async fn show_progress(measured: Instant, end: Instant) {
    if !std::io::stderr().is_terminal() {
        return;
    }
    let bar = indicatif::ProgressBar::new((end - Instant::now()).as_secs().max(1));
    while Instant::now() < end {
        let warm = Instant::now() >= measured;
        bar.set_prefix(if warm { "measuring" } else { "warming up" });
        tokio::time::sleep(Duration::from_secs(1)).await;
        bar.inc(1);
    }
    bar.finish_and_clear();
}

//! The startup and shutdown sequence of the process.

use super::lifecycle::{Addresses, Failure, Service, run_service};
use super::process;
use super::recover;
use super::repair::Repair;
use crate::build::{COMMIT, LONG_VERSION, VERSION};
use clap::{CommandFactory, FromArgMatches};
use std::future::Future;
use std::io::{IsTerminal, Write};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::Signal;
use trandb_flags::NodeArgs;
use trandb_runtime::config::{Config, EX_CONFIG, Sources};
use trandb_runtime::fault::{InjectedFault, MIGRATION_STEPS, choose, plant_named};
use trandb_runtime::process_control::ProcessControl;
use trandb_runtime::telemetry::{
    LOGS, Metrics, NodeLabel, OtlpOptions, TRACES, Telemetry, TelemetryOptions, flush_log,
};

/// The exit code when a basic operating system facility fails (sysexits `EX_OSERR`, reported here as an I/O error).
const EX_IOERR: u8 = 74;

/// How long tasks that are left over may take to end.
const RUNTIME_END: Duration = Duration::from_secs(1);

/// How long the node waits for standard output to take the ready line. After that the line is written whenever it can be.
const ANNOUNCE_MAX: Duration = Duration::from_millis(200);

/// The inputs for starting a node.
#[derive(Debug, Clone)]
pub struct Launch {
    /// Holds the current configuration.
    pub control: Arc<ProcessControl>,
    /// The metrics that `/metrics` renders.
    pub metrics: Metrics,
    /// Puts the node's id on log lines.
    pub label: NodeLabel,
    /// The version reported to clients.
    pub version: &'static str,
    /// The commit it was built from.
    pub commit: &'static str,
}

/// Runs the whole program. `start` creates the node, which must be listening when its future completes.
pub fn run<S, F>(start: impl FnMut(Launch) -> F) -> ExitCode
where
    S: Service,
    F: Future<Output = Result<S, Failure>>,
{
    let hangup = process::catch_hangup();
    process::keep_files_private();
    let matches = NodeArgs::command().version(LONG_VERSION).get_matches();
    let args = NodeArgs::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let (repair, recovery) = (args.repair(), args.recovery());
    if args.end_with_parent() {
        process::end_with_parent();
    }
    let sources = args.sources();
    let code = match (Config::load(&sources), recovery) {
        (Ok(config), Some(confirmation)) => recover::run(config, &confirmation),
        (Ok(config), None) => run_with(sources, config, repair, hangup, start),
        (Err(error), _) => refuse(&error),
    };
    flush_log();
    ExitCode::from(code)
}

fn run_with<S, F>(
    sources: Sources,
    config: Config,
    repair: bool,
    hangup: std::io::Result<Signal>,
    mut start: impl FnMut(Launch) -> F,
) -> u8
where
    S: Service,
    F: Future<Output = Result<S, Failure>>,
{
    let telemetry = match start_telemetry(&config) {
        Ok(telemetry) => telemetry,
        Err(error) => return refuse(&error),
    };
    process::log_panics();
    if let Ok(fault) = std::env::var("TRANDB_PLANT") {
        let planted = plant_named(&fault);
        tracing::warn!(fault, planted, "fault injection requested (for testing only)");
    }
    if let Some(step) =
        MIGRATION_STEPS.iter().find(|step| std::env::var("TRANDB_ABORT_AT").as_deref() == Ok(step))
    {
        choose(None, step, InjectedFault::End);
    }
    for (key, addr) in config.exposed() {
        tracing::warn!(key, addr, "other machines can reach this address, and authentication is disabled");
    }
    process::raise_file_limit(&config);
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.thread_stack_size(trandb_server::STACK_BYTES);
    if config.node.threads > 0 {
        builder.worker_threads(config.node.threads as usize);
    }
    let runtime = match builder.enable_all().thread_name("trandb").build() {
        Ok(runtime) => runtime,
        Err(error) => {
            tracing::error!(%error, "cannot start threads");
            return EX_IOERR;
        }
    };
    let metrics = telemetry.metrics().clone();
    let label = telemetry.node_label().clone();
    let control = Arc::new(ProcessControl::new(sources, config.clone(), telemetry.logs().clone()));
    tracing::info!(version = VERSION, commit = COMMIT, "starting");
    let code = runtime.block_on(async {
        let mut signals = match hangup
            .map(|hangup| process::reload_on_hangup(hangup, control.clone()))
            .and_then(|()| process::signals())
        {
            Ok(signals) => signals,
            Err(error) => {
                tracing::error!(%error, "cannot listen for signals");
                return EX_IOERR;
            }
        };
        let mut repair = Repair::new(repair, &config);
        let launch = Launch { control, metrics, label, version: VERSION, commit: COMMIT };
        run_service(|| start(launch.clone()), |failure| repair.attempt(failure), &mut signals, announce).await
    });
    if code != super::lifecycle::EX_INTERRUPTED {
        telemetry.shutdown();
        runtime.shutdown_timeout(RUNTIME_END);
    } else {
        runtime.shutdown_background();
    }
    code
}

fn start_telemetry(config: &Config) -> Result<Telemetry, trandb_runtime::telemetry::TelemetryError> {
    let on_terminal = std::io::stderr().is_terminal();
    let no_colour = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    // The OTEL_ variables are often set for a whole fleet. One that cannot be honoured must not keep the database down.
    let [traces, logs] = [&TRACES, &LOGS]
        .map(|signal| OtlpOptions::from_environment(signal, |variable| std::env::var(variable).ok()));
    let options = TelemetryOptions {
        on_terminal,
        colour: on_terminal && !no_colour,
        log_filter: std::env::var("RUST_LOG").ok(),
        traces: traces.as_ref().ok().and_then(Clone::clone),
        logs: logs.as_ref().ok().and_then(Clone::clone),
        version: VERSION,
        commit: COMMIT,
    };
    let telemetry = Telemetry::start(&options, config)?;
    if let Err(error) = traces {
        tracing::warn!(%error, "traces are not exported");
    }
    if let Err(error) = logs {
        tracing::warn!(%error, "logs are not exported");
    }
    Ok(telemetry)
}

/// Prints the ready line. Scripts wait for it, so it goes to standard output. A closed output is not an error.
#[allow(clippy::disallowed_methods, reason = "a full pipe must not block the thread that handles signals")]
fn announce(addresses: &Addresses) {
    let line = format!("trandb-node {LONG_VERSION} ready: {addresses}\n");
    let (done, written) = std::sync::mpsc::sync_channel(1);
    std::thread::spawn(move || done.send(std::io::stdout().write_all(line.as_bytes())));
    let _ = written.recv_timeout(ANNOUNCE_MAX);
}

fn refuse(error: &dyn std::error::Error) -> u8 {
    let _ = writeln!(std::io::stderr(), "trandb-node: {error}");
    EX_CONFIG
}

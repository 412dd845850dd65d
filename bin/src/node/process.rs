//! Process-wide concerns: signals, panics, file modes and file descriptors.

use super::lifecycle::EX_INTERRUPTED;
use rustix::fs::Mode;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use trandb_runtime::config::Config;
use trandb_runtime::descriptors;
use trandb_runtime::fault::killable;
use trandb_runtime::process_control::ProcessControl;
use trandb_runtime::telemetry::{flush_log, flush_log_unless_stalled};

/// The capacity of the signal channel. Only the first two signals matter, so later ones may be dropped.
const SIGNALS_WAITING: usize = 2;

/// How long an orderly exit may take after the second signal. It is immediate unless the node blocks the thread that handles signals.
const SECOND_SIGNAL_GRACE: Duration = Duration::from_secs(1);

/// Runs a task that outlasts the node's supervisors, which end with each failed start. Its panic ends the process.
pub(super) fn supervise(name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
    let task = tokio::spawn(killable(name, task));
    tokio::spawn(async move {
        if task.await.is_err_and(|error| error.is_panic()) {
            tracing::error!(task = name, "a background task failed, the node is stopping");
            flush_log();
            std::process::exit(1);
        }
    });
}

/// Starts reporting SIGTERM and SIGINT, and forces an exit if the process is still running shortly after the second signal. Needs a
/// runtime.
pub(super) fn signals() -> io::Result<mpsc::Receiver<&'static str>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let (sender, receiver) = mpsc::channel(SIGNALS_WAITING);
    supervise("signals", async move {
        for count in 1_u32.. {
            let name = tokio::select! {
                biased;
                _ = terminate.recv() => "SIGTERM",
                _ = interrupt.recv() => "SIGINT",
            };
            // A full channel already holds the second signal, which ends the process.
            let _ = sender.try_send(name);
            if count >= 2 {
                tokio::time::sleep(SECOND_SIGNAL_GRACE).await;
                flush_log_unless_stalled();
                std::process::exit(EX_INTERRUPTED.into());
            }
        }
    });
    Ok(receiver)
}

/// Starts catching SIGHUP, which would otherwise end the process. Any later runtime can receive the signal.
pub(super) fn catch_hangup() -> io::Result<Signal> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _entered = runtime.enter();
    signal(SignalKind::hangup())
}

/// Reloads the configuration at each SIGHUP, also for one that has arrived during the start. Needs a runtime.
pub(super) fn reload_on_hangup(mut hangup: Signal, control: Arc<ProcessControl>) {
    supervise("reload", async move {
        while hangup.recv().await.is_some() {
            // The reload logs its outcome.
            let _ = control.reload().await;
        }
    });
}

/// Requests SIGTERM when the parent process exits. Only Linux supports this.
pub(super) fn end_with_parent() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM))
    {
        tracing::warn!(%error, "cannot set the parent death signal; this process will outlive its parent");
    }
}

/// Makes all new files and directories accessible only to their owner, including those that libraries create, such as a backup's.
pub(super) fn keep_files_private() {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
}

/// Raises the open file limit to its maximum, and limits client connections to what fits within it.
pub(super) fn raise_file_limit(config: &Config) {
    let limit = rlimit::increase_nofile_limit(u64::MAX).or_else(|error| {
        tracing::warn!(%error, "the limit of open files cannot be raised");
        rlimit::Resource::NOFILE.get_soft()
    });
    let Ok(limit) = limit else { return };

    let connections = descriptors::set_limit(limit);
    if connections < config.limits.connections as usize {
        tracing::warn!(
            limit,
            wanted = u64::from(config.limits.connections) + descriptors::RESERVED,
            connections,
            "the open file limit is too low for limits.connections; raise the hard limit (ulimit -Hn)"
        );
    }
}

/// Reports panics through the log, in its format. A supervisor handles the consequences.
pub(super) fn log_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let thread = std::thread::current();
        let backtrace = std::backtrace::Backtrace::capture();
        let message = panic.payload_as_str().unwrap_or("(no message)");
        tracing::error!(
            thread = thread.name().unwrap_or("unnamed"),
            location = panic.location().map(tracing::field::display),
            %backtrace,
            "panic: {message}"
        );
        // A panic that cannot unwind aborts the process when this returns.
        flush_log_unless_stalled();
    }));
}

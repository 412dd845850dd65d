//! Supervises a node from its start to the process's exit code.

use std::collections::VecDeque;
use std::fmt;
use std::future::Future;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// The exit code after a second signal, the same that shells report for Ctrl-C.
pub(super) const EX_INTERRUPTED: u8 = 130;

/// A node, as seen by the process that runs it.
pub trait Service: Send + Sized {
    /// The addresses that it listens on.
    fn addresses(&self) -> Addresses;

    /// Completes only if the node cannot continue, and returns the reason.
    fn ended(&mut self) -> impl Future<Output = Failure> + Send;

    /// Reports not ready, transfers leadership, drains and syncs. Bounded by the configured drain time.
    ///
    /// # Errors
    /// If a step fails. The data is then as safe as after a crash.
    fn shutdown(self) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// A node's listen addresses, with the ports actually bound.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Addresses {
    /// The native protocol.
    pub native: String,
    /// Other nodes.
    pub peer: String,
    /// HTTP, as a URL.
    pub http: String,
    /// The PostgreSQL protocol, if it is on.
    pub postgres: Option<String>,
    /// gRPC, if it is on.
    pub grpc: Option<String>,
}

impl fmt::Display for Addresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "native {}, peer {}, ", self.native, self.peer)?;
        self.postgres.iter().try_for_each(|addr| write!(f, "postgres {addr}, "))?;
        self.grpc.iter().try_for_each(|addr| write!(f, "grpc {addr}, "))?;
        // Scripts take the rest of the line for the URL, so it stays last.
        write!(f, "http {}", self.http)
    }
}

/// The reason why a node cannot start or continue.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// Lower case, what happened, then the values.
    pub message: String,
    /// The process's exit code (sysexits).
    pub exit_code: u8,
    /// Whether restarting the node from its data on disk may help.
    pub rebuild: bool,
}

impl Failure {
    /// A failure with its exit code, which ends the process.
    pub fn new(message: impl Into<String>, exit_code: u8) -> Self {
        Self { message: message.into(), exit_code, rebuild: false }
    }
}

/// The exit code for corrupt data.
pub(super) const EX_DATAERR: u8 = 65;

/// Maximum restarts within [`REBUILDS_WITHIN`]. A further failure is considered permanent and ends the process.
const REBUILDS_MAX: usize = 5;
const REBUILDS_WITHIN: Duration = Duration::from_secs(600);

/// The exit codes of possibly transient failures: a port or directory in use, or an I/O error.
const TRANSIENT_EXIT_CODES: [u8; 3] = [69, 74, 75];

/// How long a failed node may take to release its resources.
const RELEASE_MAX: Duration = Duration::from_secs(30);

/// The pause before a restart, which gives a failing disk time to recover and ports time to be released.
const REBUILD_PAUSE: Duration = Duration::from_millis(500);

/// Starts a node, announces it, and runs it until it stops. A failed node is restarted if its data on disk is intact, or if the data is
/// corrupt and `repair` reports that it has dealt with that.
pub(super) async fn run_service<S: Service, F: Future<Output = Result<S, Failure>>>(
    mut start: impl FnMut() -> F,
    mut repair: impl FnMut(&Failure) -> Result<bool, Failure>,
    signals: &mut mpsc::Receiver<&'static str>,
    mut announce: impl FnMut(&Addresses),
) -> u8 {
    let mut rebuilds: VecDeque<Instant> = VecDeque::new();
    let (signal, service) = loop {
        let started = tokio::select! {
            biased;
            signal = next(signals) => {
                tracing::info!(signal, "stopped during startup");
                return 0;
            }
            started = start() => started,
        };
        let (failure, what) = match started {
            Ok(mut service) => {
                announce(&service.addresses());
                let failure = tokio::select! {
                    biased;
                    signal = next(signals) => break (signal, service),
                    failure = service.ended() => failure,
                };
                if failure.exit_code == 0 {
                    break ("decommission", service);
                }
                let may_restart = failure.rebuild || failure.exit_code == EX_DATAERR;
                if may_restart && tokio::time::timeout(RELEASE_MAX, service.shutdown()).await.is_err() {
                    tracing::warn!("the node still holds some of its resources");
                }
                (failure, "fatal error")
            }
            // After a restart, the previous node's resources may not be free yet, or the disk may fail again.
            Err(failure) if !rebuilds.is_empty() && TRANSIENT_EXIT_CODES.contains(&failure.exit_code) => {
                (Failure { rebuild: true, ..failure }, "cannot start")
            }
            Err(failure) => (failure, "cannot start"),
        };
        match repair(&failure) {
            Ok(true) => {
                tokio::time::sleep(REBUILD_PAUSE).await;
                continue;
            }
            Ok(false) => {}
            Err(worse) => return failed(&worse, what),
        }
        rebuilds.retain(|at| at.elapsed() < REBUILDS_WITHIN);
        if !failure.rebuild || rebuilds.len() >= REBUILDS_MAX {
            return failed(&failure, what);
        }
        rebuilds.push_back(Instant::now());
        tracing::error!(count = rebuilds.len(), "the node restarts and recovers from disk: {failure}");
        tokio::time::sleep(REBUILD_PAUSE).await;
    };
    tracing::info!(signal, "shutting down; a second signal exits at once");
    tokio::select! {
        biased;
        signal = next(signals) => {
            tracing::warn!(signal, "exiting without draining");
            EX_INTERRUPTED
        }
        done = service.shutdown() => match done {
            Ok(()) => {
                tracing::info!("shut down");
                0
            }
            Err(failure) => failed(&failure, "shutdown was not clean"),
        },
    }
}

fn failed(failure: &Failure, what: &str) -> u8 {
    tracing::error!(exit_code = failure.exit_code, "{what}: {failure}");
    failure.exit_code
}

/// Waits for the next signal, forever if the channel is closed.
async fn next(signals: &mut mpsc::Receiver<&'static str>) -> &'static str {
    match signals.recv().await {
        Some(signal) => signal,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::future::{pending, ready};
    use std::time::Duration;

    /// A node that fails after `ends_ms` and takes `drain_ms` to shut down.
    #[derive(Default, Clone, Copy)]
    struct Fake {
        ends_ms: u64,
        drain_ms: u64,
        rebuild: bool,
    }

    impl Service for Fake {
        fn addresses(&self) -> Addresses {
            Addresses {
                native: "a:1".into(),
                peer: "a:2".into(),
                http: "http://a:3".into(),
                postgres: Some("a:5".into()),
                grpc: Some("a:4".into()),
            }
        }

        async fn ended(&mut self) -> Failure {
            tokio::time::sleep(Duration::from_millis(self.ends_ms)).await;
            Failure { rebuild: self.rebuild, ..Failure::new("the log cannot be synced", 74) }
        }

        async fn shutdown(self) -> Result<(), Failure> {
            tokio::time::sleep(Duration::from_millis(self.drain_ms)).await;
            Ok(())
        }
    }

    /// An hour, for events that must not happen during a test.
    const NEVER_MS: u64 = 3_600_000;

    fn no_repair(_: &Failure) -> Result<bool, Failure> {
        Ok(false)
    }

    /// Returns the exit code and the announced addresses.
    async fn run(fake: Fake, signals_at_ms: &[u64]) -> (u8, Option<String>) {
        let (sender, mut signals) = mpsc::channel(4);
        let at = signals_at_ms.to_vec();
        let started = Instant::now();
        tokio::spawn(async move {
            for ms in at {
                tokio::time::sleep_until(started + Duration::from_millis(ms)).await;
                sender.send("SIGTERM").await.expect("the receiver is open");
            }
            pending::<()>().await;
        });
        let mut announced = None;
        let code = run_service(
            || ready(Ok(fake)),
            no_repair,
            &mut signals,
            |addresses| announced = Some(addresses.to_string()),
        )
        .await;
        (code, announced)
    }

    #[tokio::test]
    async fn a_signal_drains_and_exits_with_zero() {
        let (code, announced) = run(Fake { ends_ms: NEVER_MS, drain_ms: 5, ..Fake::default() }, &[5]).await;
        assert_eq!(code, 0);
        assert_eq!(
            announced.as_deref(),
            Some("native a:1, peer a:2, postgres a:5, grpc a:4, http http://a:3")
        );
    }

    #[tokio::test]
    async fn a_second_signal_exits_at_once() {
        let (code, _) =
            run(Fake { ends_ms: NEVER_MS, drain_ms: NEVER_MS, ..Fake::default() }, &[5, 10]).await;
        assert_eq!(code, EX_INTERRUPTED);
    }

    #[tokio::test]
    async fn fatal_failure_exits_with_its_code() {
        let (code, _) = run(Fake { ends_ms: 5, drain_ms: NEVER_MS, ..Fake::default() }, &[]).await;
        assert_eq!(code, 74);
    }

    #[tokio::test]
    async fn recoverable_failure_restarts_up_to_limit() {
        let (_sender, mut signals) = mpsc::channel(1);
        let starts = Cell::new(0);
        let start = |fake: Fake| {
            starts.set(starts.get() + 1);
            // The first restart finds a port that is not free yet.
            let in_use = starts.get() == 2;
            ready(if in_use { Err(Failure::new("port 7400 is in use", 69)) } else { Ok(fake) })
        };
        let broken = Fake { ends_ms: 5, drain_ms: 5, rebuild: true };
        let code = run_service(|| start(broken), no_repair, &mut signals, |_| ()).await;
        assert_eq!((code, starts.get()), (74, 1 + REBUILDS_MAX));
    }

    #[tokio::test]
    async fn repaired_node_is_restarted() {
        for repaired in [Ok(true), Err(Failure::new("nobody to rebuild it from", 65))] {
            let (_sender, mut signals) = mpsc::channel(1);
            let starts = Cell::new(0);
            let start = || {
                starts.set(starts.get() + 1);
                ready(match starts.get() {
                    1 => Err(Failure::new("wal/1 is corrupt", EX_DATAERR)),
                    _ => Ok(Fake { ends_ms: 5, ..Fake::default() }),
                })
            };
            let repair = |failure: &Failure| {
                if failure.exit_code == EX_DATAERR { repaired.clone() } else { Ok(false) }
            };
            let code = run_service(start, repair, &mut signals, |_| ()).await;
            assert_eq!((code, starts.get()), if repaired.is_ok() { (74, 2) } else { (65, 1) });
        }
    }

    #[tokio::test]
    async fn a_node_that_does_not_start_is_not_announced() {
        let (_sender, mut signals) = mpsc::channel(1);
        let start = || ready(Err::<Fake, _>(Failure::new("port 7400 is in use", 69)));
        let code = run_service(start, no_repair, &mut signals, |_| panic!("it did not start")).await;
        assert_eq!(code, 69);

        let (sender, mut signals) = mpsc::channel(1);
        sender.send("SIGTERM").await.expect("the channel has capacity");
        let code =
            run_service(pending::<Result<Fake, _>>, no_repair, &mut signals, |_| panic!("it did not start"))
                .await;
        assert_eq!(code, 0);
    }
}

//! The operations on a node's process: reloading its configuration, and reading its recent log.

use crate::config::{Config, LiveConfig, Sources};
use crate::descriptors;
use crate::node_request::{LogPage, LogQuery, ReloadReport};
use crate::telemetry::LogControl;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use trandb_cluster::Error;

/// How long a reload may take. Reading the configuration runs `storage.key_command`, which may hang.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(8);

/// One per process. A simulated node has none.
#[derive(Debug)]
pub struct ProcessControl {
    sources: Sources,
    config: LiveConfig,
    logs: LogControl,
    /// Held while the configuration is read and applied, so that an older reading cannot replace a newer one.
    reloading: Arc<Mutex<()>>,
}

impl ProcessControl {
    /// `config` is the result of loading `sources`.
    pub fn new(sources: Sources, config: Config, logs: LogControl) -> Self {
        Self { sources, config: LiveConfig::new(config), logs, reloading: Arc::default() }
    }

    /// The settings in effect.
    pub fn config(&self) -> &LiveConfig {
        &self.config
    }

    /// Reads the configuration file again, under the environment and flags of the start. The outcome is logged.
    ///
    /// # Errors
    /// `invalid` if the configuration is invalid or cannot be read in time. Nothing has changed then.
    pub async fn reload(&self) -> Result<ReloadReport, Error> {
        let too_slow = |_| Err(format!("it could not be read within {RELOAD_TIMEOUT:?}"));
        match tokio::time::timeout(RELOAD_TIMEOUT, self.load_and_apply()).await.unwrap_or_else(too_slow) {
            Ok(report) => {
                tracing::info!(applied = report.applied.join(","), "reloaded the configuration");
                if !report.needs_restart.is_empty() {
                    tracing::warn!(settings = report.needs_restart.join(","), "some changes need a restart");
                }
                let (wanted, possible) =
                    (self.config.get().limits.connections, descriptors::connections_max());
                if possible < wanted as usize && report.applied.iter().any(|key| key == "limits.connections")
                {
                    tracing::warn!(possible, "the open file limit is too low for limits.connections");
                }
                Ok(report)
            }
            Err(error) => {
                tracing::error!(error, "the configuration is unchanged");
                Err(Error::invalid(format!("the configuration is unchanged: {error}")))
            }
        }
    }

    #[allow(clippy::disallowed_methods, reason = "a simulated node has no process of its own")]
    async fn load_and_apply(&self) -> Result<ReloadReport, String> {
        // The lock moves to the thread, so a command that hangs occupies only one.
        let (lock, sources) = (self.reloading.clone().lock_owned().await, self.sources.clone());
        let loading = tokio::task::spawn_blocking(move || (load(&sources), lock));
        let (wanted, _lock) = loading.await.map_err(|error| error.to_string())?;

        let report = self.config.apply(&wanted?).map_err(|error| error.to_string())?;
        self.logs.follow(&self.config.get());
        Ok(report)
    }

    /// The records in memory that match.
    ///
    /// # Errors
    /// `invalid` for a limit that is out of range.
    pub fn logs(&self, query: &LogQuery) -> Result<LogPage, Error> {
        self.logs.recent(query)
    }
}

fn load(sources: &Sources) -> Result<Config, String> {
    // A pipe would now read as empty, and every setting would return to its default.
    if let Some(path) = sources.file.as_ref().filter(|path| path.exists() && !path.is_file()) {
        return Err(format!("{} is not a regular file, so it cannot be read again", path.display()));
    }
    Config::load(sources).map_err(|error| error.to_string())
}

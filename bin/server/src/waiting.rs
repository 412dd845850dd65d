//! Delays a node's startup while its disk is full or read-only.
//!
//! A running node waits in its log writer, but that does not exist yet while the storage engine opens and partitions load, and an engine
//! that has hit such a disk is unusable. So the partly started node is stopped, and started from scratch once the disk is writable.
//! Meanwhile the HTTP listener reports the reason at `/readyz` and refuses other requests.
//!
//! A node does not serve reads from a disk that was already read-only at startup, because it must first lock its directory and persist its
//! promises to other nodes.
//!
//! # Caveats
//!
//! Free space is taken from the file system. A quota is not detected, and exceeding it stops the node.

use crate::start::{http_options, start};
use futures_util::future::BoxFuture;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use trandb_actors::node::{
    ENGINE_FREE_BYTES, NodeOptions, NodeStatus, RunningNode, StartError, StorageSource,
};
use trandb_backend::Startup;
use trandb_gateway::{HttpOptions, serve_waiting};
use trandb_runtime::datadir::is_read_only;
use trandb_runtime::disk::{has_free_space, lacks_free_space};
use trandb_runtime::foreign_clients::Places;
use trandb_runtime::net::Net;
use trandb_runtime::tls::Nets;

/// The interval between checks of the disk.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The exit code of a failure caused by a full or read-only disk.
const EX_IOERR: u8 = 74;

/// Calls [`start`], and retries once the disk is writable if it failed because the disk was full or read-only. `options` is called for each
/// attempt. Drop the future to cancel.
///
/// # Errors
/// A [`StartError`] that is not caused by a full or read-only disk.
#[inline(never)]
pub fn start_when_disk_has_space(
    options: &(dyn Fn() -> NodeOptions + Sync),
) -> BoxFuture<'_, Result<RunningNode, StartError>> {
    Box::pin(async move {
        loop {
            let options = options();
            let waiter = DiskWaiter::of(&options);
            match (start(options).await, waiter) {
                (Err(error), Some(waiter)) if error.exit_code() == EX_IOERR && waiter.is_disk_unusable() => {
                    waiter.wait(&error).await?;
                }
                (started, _) => return started,
            }
        }
    })
}

/// The state needed to wait for the disk and answer probes meanwhile.
struct DiskWaiter {
    directory: PathBuf,
    net: Arc<dyn Net>,
    addr: String,
    http: HttpOptions,
    status: Arc<NodeStatus>,
}

impl DiskWaiter {
    /// None for a node without a directory.
    fn of(options: &NodeOptions) -> Option<Self> {
        let config = &options.config;
        let on_disk = matches!(options.storage, StorageSource::Configured) && !config.node.ephemeral;
        let places = Places {
            native: config.native.addr.clone(),
            http: config.http.addr.clone(),
            postgres: String::new(),
            grpc: String::new(),
            is_encrypted: config.tls.is_on(),
        };
        let net = Nets::of(&config.tls, options.net.clone()).ok()?.clients;
        on_disk.then(|| Self {
            directory: config.node.data_dir.clone(),
            net,
            status: options.status.clone(),
            addr: config.http.addr.clone(),
            http: http_options(config, places, options.process.clone()),
        })
    }

    /// Whether the disk is full or read-only. An invalid directory is a different error.
    fn is_disk_unusable(&self) -> bool {
        is_read_only(&self.directory) || lacks_free_space(&self.directory, ENGINE_FREE_BYTES)
    }

    fn is_disk_writable(&self) -> bool {
        has_free_space(&self.directory, ENGINE_FREE_BYTES) && !is_read_only(&self.directory)
    }

    async fn wait(self, error: &StartError) -> Result<(), StartError> {
        let why = why(error, &self.directory);
        let failed = |error| StartError::Bind { protocol: "http", addr: self.addr.clone(), error };
        let listener = self.net.bind(&self.addr).await.map_err(failed)?;
        tracing::error!("{why}");
        let closing = CancellationToken::new();
        // The guard also stops the server if this future is dropped.
        let close = closing.clone().drop_guard();
        let startup = Startup::new(why);
        self.status.set_starting(startup.clone());
        startup.allow_monitoring();
        let serving = tokio::spawn(serve_waiting(listener, startup, self.http.clone(), closing));
        while !self.is_disk_writable() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        tracing::info!(directory = %self.directory.display(), "the disk is writable again; the node starts");
        drop(close);
        // The next attempt needs the port. A listener that panicked has released it.
        let _ = serving.await;
        Ok(())
    }
}

fn why(error: &StartError, directory: &Path) -> String {
    let shown = directory.display();
    if is_read_only(directory) {
        return format!(
            "the disk is read-only: the node starts when its data directory {shown} can be written to: {error}"
        );
    }
    let mib = ENGINE_FREE_BYTES >> 20;
    format!(
        "the node waits for {mib} MiB of free space on the disk of its data directory {shown} before it starts: {error}"
    )
}

#[cfg(test)]
#[path = "waiting_tests.rs"]
mod tests;

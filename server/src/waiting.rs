//! A start that meets a disk that is full or read-only waits until it takes writes.
//!
//! A running node waits in its log, which is not there yet while the storage engine is opened and partitions load; and an
//! engine that has met such a disk is good for nothing. So what was started is ended, and all of it is started again once
//! the disk takes writes. Meanwhile the HTTP listener says why at `/readyz`, and refuses all else.
//!
//! A node does not serve reads from a disk that was read-only before it started: it writes down what it promises to others before
//! it takes part, and locks its directory.
//!
//! # Caveats
//!
//! Room is what the file system says is free. A quota is not seen, and ends the node.

use crate::start::{http_options, start};
use futures_util::future::BoxFuture;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use trandb_actors::node::{ENGINE_ROOM, NodeOptions, NodeStatus, RunningNode, StartError, StorageSource};
use trandb_backend::Startup;
use trandb_gateway::{HttpOptions, serve_waiting};
use trandb_runtime::datadir::is_read_only;
use trandb_runtime::disk::{has_room, lacks_room};
use trandb_runtime::net::Net;
use trandb_runtime::strangers::Places;
use trandb_runtime::tls::Nets;

/// The released name of this module in logs and `RUST_LOG`.
const LOG_TARGET: &str = "trandb_actors::node::waiting";

/// Between two looks at the disk.
const LOOK: Duration = Duration::from_secs(1);

/// Exit code of what a full or read-only disk fails with.
const EX_IOERR: u8 = 74;

/// [`start`], again as soon as the disk takes writes, should it have failed because that was full or read-only. `options` is asked for what each try is
/// started with. To be dropped if it is not wanted any more.
///
/// # Errors
/// See [`StartError`], if the disk took writes.
#[inline(never)]
pub fn start_when_there_is_room(
    options: &(dyn Fn() -> NodeOptions + Sync),
) -> BoxFuture<'_, Result<RunningNode, StartError>> {
    Box::pin(async move {
        loop {
            let options = options();
            let lobby = Lobby::of(&options);
            match (start(options).await, lobby) {
                (Err(error), Some(lobby)) if error.exit_code() == EX_IOERR && lobby.has_reason() => {
                    lobby.wait(&error).await?;
                }
                (started, _) => return started,
            }
        }
    })
}

/// Where a node waits.
struct Lobby {
    directory: PathBuf,
    net: Arc<dyn Net>,
    addr: String,
    http: HttpOptions,
    status: Arc<NodeStatus>,
}

impl Lobby {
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

    /// Whether the disk is full or read-only. A directory that is none is another trouble.
    fn has_reason(&self) -> bool {
        is_read_only(&self.directory) || lacks_room(&self.directory, ENGINE_ROOM)
    }

    fn takes_writes(&self) -> bool {
        has_room(&self.directory, ENGINE_ROOM) && !is_read_only(&self.directory)
    }

    async fn wait(self, error: &StartError) -> Result<(), StartError> {
        let why = why(error, &self.directory);
        let failed = |error| StartError::Bind { protocol: "http", addr: self.addr.clone(), error };
        let listener = self.net.bind(&self.addr).await.map_err(failed)?;
        tracing::error!(target: LOG_TARGET, "{why}");
        let closing = CancellationToken::new();
        // Also when this is dropped.
        let close = closing.clone().drop_guard();
        let startup = Startup::new(why);
        self.status.set_starting(startup.clone());
        startup.allow_monitoring();
        let serving = tokio::spawn(serve_waiting(listener, startup, self.http.clone(), closing));
        while !self.takes_writes() {
            tokio::time::sleep(LOOK).await;
        }
        tracing::info!(target: LOG_TARGET, directory = %self.directory.display(), "the disk is writable again; the node starts");
        drop(close);
        // The next start needs its port. A listener that panicked has let go of it.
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
    let mib = ENGINE_ROOM >> 20;
    format!(
        "the node waits for {mib} MiB of free space on the disk of its data directory {shown} before it starts: {error}"
    )
}

#[cfg(test)]
#[path = "waiting_tests.rs"]
mod tests;

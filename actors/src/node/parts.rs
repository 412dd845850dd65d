//! The components of a node that run on their own, and so must be stopped however far the startup has progressed.

use super::root;
use crate::mailboxes::RootMessage;
use crate::wal::WalMessage;
use ractor::ActorRef;
use std::sync::Arc;
use std::time::Duration;
use trandb_runtime::engine::Worker;
use trandb_runtime::peer::PeerHub;
use trandb_runtime::runs::RunStore;
use trandb_runtime::wal::Writer;

/// How long a stop waits for the log's closing batch, in case the disk hangs.
const CLOSING_MAX: Duration = Duration::from_secs(5);

/// A node's running parts.
pub(super) struct Parts {
    pub(super) hub: PeerHub,
    pub(super) engine: Worker,
    runs: Arc<RunStore>,
    /// Stopped by the root supervisor, once there is one.
    pub(super) wal: Option<ActorRef<WalMessage>>,
    pub(super) root: Option<ActorRef<RootMessage>>,
    pub(super) writer: Option<Writer>,
}

impl Parts {
    /// The components that exist from the start.
    pub(super) fn new(hub: PeerHub, engine: Worker, runs: Arc<RunStore>) -> Self {
        Self { hub, engine, runs, wal: None, root: None, writer: None }
    }

    /// Like [`Self::end`], for a node that has not failed. Its log gets a closing batch.
    pub(super) async fn end_orderly(mut self) {
        let writer = self.writer.take();
        self.end().await;
        let Some(writer) = writer else { return };
        let error = match tokio::time::timeout(CLOSING_MAX, writer.write_closing_batch()).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        tracing::warn!(
            error,
            "cannot write the log's closing batch; the next start recovers as after a crash"
        );
    }

    /// Stops all components, the log after its writers.
    pub(super) async fn end(self) {
        if let Some(root) = self.root {
            root::stop(root).await;
        } else if let Some(wal) = self.wal {
            root::stop_wal(wal).await;
        }
        self.hub.shutdown().await;
        // A remaining reference to the context must not keep the engine's files from being reopened.
        self.runs.stop().await;
        self.engine.stop().await;
    }
}

//! The components of a node that run on their own, and so must be stopped however far the startup has progressed.

use super::root;
use crate::mailboxes::RootMessage;
use crate::wal::WalMessage;
use ractor::ActorRef;
use std::sync::Arc;
use trandb_runtime::engine::Worker;
use trandb_runtime::peer::PeerHub;
use trandb_runtime::runs::RunStore;

/// A node's running parts.
pub(super) struct Parts {
    pub(super) hub: PeerHub,
    pub(super) engine: Worker,
    runs: Arc<RunStore>,
    /// Stopped by the root supervisor, once there is one.
    pub(super) wal: Option<ActorRef<WalMessage>>,
    pub(super) root: Option<ActorRef<RootMessage>>,
}

impl Parts {
    /// The components that exist from the start.
    pub(super) fn new(hub: PeerHub, engine: Worker, runs: Arc<RunStore>) -> Self {
        Self { hub, engine, runs, wal: None, root: None }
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

//! What of a node runs by itself, and so has to be ended, however far its start has come.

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
    /// Ended by the root, once there is one.
    pub(super) wal: Option<ActorRef<WalMessage>>,
    pub(super) root: Option<ActorRef<RootMessage>>,
}

impl Parts {
    /// A node begins with these.
    pub(super) fn new(hub: PeerHub, engine: Worker, runs: Arc<RunStore>) -> Self {
        Self { hub, engine, runs, wal: None, root: None }
    }

    /// Ends them, the log after those that write to it.
    pub(super) async fn end(self) {
        if let Some(root) = self.root {
            root::stop(root).await;
        } else if let Some(wal) = self.wal {
            root::stop_wal(wal).await;
        }
        self.hub.shutdown().await;
        // Whoever still holds the context must not keep the engine's files from the next to open them.
        self.runs.stop().await;
        self.engine.stop().await;
    }
}

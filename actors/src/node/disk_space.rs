//! A node's behavior while its disk is full or read-only, and when it becomes writable again.
//!
//! The log blocks by itself ([`trandb_runtime::wal`]) and loses nothing. Meanwhile the node acknowledges nothing, refuses writes with the
//! reason, is [unfit](super::fitness) to lead, and serves reads. A storage engine that has hit such a disk is unusable until it is
//! reopened, so the node requests a restart once the disk is writable. Until then the log is retained.
//!
//! # Caveats
//!
//! - A snapshot read waits for the writes that were in flight when the log blocked, so it does not return until the disk is writable.
//! - A read-only disk is detected only at the next write.
//! - A file system that became read-only after an error may stay so until it is unmounted, which requires stopping the node.

use crate::context::Fatal;
use crate::context::NodeContext;
use crate::mailboxes::{LocalPartition, PartitionMessage, RouterMessage};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::PartitionId;
use trandb_runtime::datadir::is_read_only;
use trandb_runtime::disk::has_free_space;
use trandb_runtime::engine::EngineError;

/// The interval between checks of the storage engine. It is short enough, given that the log grows meanwhile.
const ENGINE_TICK: Duration = Duration::from_secs(10);

/// The free space in bytes needed to reopen an engine: enough for some checkpoints of small partitions. It only prevents futile restarts.
pub const ENGINE_FREE_BYTES: u64 = 64 << 20;

/// Runs until the node stops.
pub(super) async fn watch_log(context: Arc<NodeContext>) {
    let mut full = context.disk.log_full.clone();
    while full.wait_for(Option::is_some).await.is_ok() {
        context.actors.notify_router(RouterMessage::Publish);
        let local: Vec<PartitionId> = context.replicas.local.load().keys().copied().collect();
        for actor in local.into_iter().filter_map(|id| context.replicas.actor(id)) {
            // An actor that has died has already dropped its waiting callers.
            let _ = actor.cast(PartitionMessage::Local(LocalPartition::Wake));
        }
        if full.wait_for(Option::is_none).await.is_err() {
            return;
        }
        context.actors.notify_router(RouterMessage::Publish);
    }
}

/// Restarts the node once a failed engine can be reopened. Runs until the node stops or must restart.
pub(super) async fn watch_engine(context: Arc<NodeContext>, directory: PathBuf) {
    loop {
        tokio::time::sleep(ENGINE_TICK).await;
        let directory = directory.clone();
        let check = move |engine: &dyn trandb_runtime::engine::Engine| -> Result<bool, EngineError> {
            Ok(engine.has_failed()
                && has_free_space(&directory, ENGINE_FREE_BYTES)
                && !is_read_only(&directory))
        };
        // The engine's thread ends only when the node stops.
        if context.disk.engine.run(check).await.is_ok_and(|can_reopen| can_reopen) {
            tracing::error!("the storage engine has failed; the node must restart and recover from disk");
            context.lifecycle.fail(Fatal::engine());
            return;
        }
    }
}

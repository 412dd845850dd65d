//! Whether the node has started, is fit, is stopping or has failed.

use super::{Fatal, VersionFence};
use crossbeam_utils::atomic::AtomicCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{SetOnce, watch};
use trandb_cluster::health::Unfit;
use trandb_runtime::process_control::ProcessControl;

/// See the [module](self).
pub(crate) struct Lifecycle {
    /// Set once the routes have every change that the system group committed before this node started.
    pub(crate) caught_up: SetOnce<()>,
    /// This node's verdict on its own fitness.
    pub(crate) unfit: AtomicCell<Option<Unfit>>,
    /// Set when the node begins to hand over its work.
    pub(crate) stopping: AtomicBool,
    /// Set when the node must stop, with the reason.
    pub(crate) failed: watch::Sender<Option<Fatal>>,
    /// Keeps earlier releases out once an upgrade is finalized.
    pub(crate) version_fence: VersionFence,
    /// None unless the node has a process to itself.
    pub(crate) process_control: Option<Arc<ProcessControl>>,
}

impl Lifecycle {
    /// This node's verdict.
    pub(crate) fn unfit(&self) -> Option<Unfit> {
        self.unfit.load()
    }

    /// Whether this node is handing over and will stop.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Whether this node can take further replicas and leaders at all.
    pub(crate) fn may_lead(&self) -> bool {
        !self.is_stopping()
            && !self.unfit().is_some_and(|unfit| unfit.lacks_disk_space() || unfit == Unfit::DiskStalled)
    }

    /// Reports a fatal error. Only the first is kept, because later ones are its consequences.
    pub(crate) fn fail(&self, why: Fatal) {
        self.failed.send_if_modified(|first| {
            let news = first.is_none();
            first.get_or_insert(why);
            news
        });
    }
}

//! The mailboxes of the actors that exist once per node. A supervisor replaces them after a restart.

use crate::mailboxes::{CoordinatorsMessage, OracleMessage, RouterMessage};
use arc_swap::ArcSwap;
use ractor::ActorRef;
use trandb_cluster::Error;

/// See the [module](self).
pub(crate) struct ActorRefs {
    pub(crate) oracle: ArcSwap<Option<ActorRef<OracleMessage>>>,
    pub(crate) router: ArcSwap<Option<ActorRef<RouterMessage>>>,
    pub(crate) coordinators: ArcSwap<Option<ActorRef<CoordinatorsMessage>>>,
}

impl ActorRefs {
    /// Sends to this node's oracle.
    ///
    /// # Errors
    /// `unavailable` while the node starts or stops.
    pub(crate) fn oracle(&self, message: OracleMessage) -> Result<(), Error> {
        let stopped = || Error::unavailable("the node's oracle is not running");
        let oracle = self.oracle.load();
        oracle.as_ref().as_ref().ok_or_else(stopped)?.cast(message).map_err(|_| stopped())
    }

    /// Sends to this node's router. If it has died, the message is dropped: a restarted router rebuilds its state.
    pub(crate) fn notify_router(&self, message: RouterMessage) {
        if let Some(router) = self.router.load().as_ref() {
            let _ = router.cast(message);
        }
    }
}

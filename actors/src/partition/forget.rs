//! Keeps a partition's list of dropped keyspaces short, because every checkpoint contains it.

use super::Partition;
use trandb_cluster::forgotten::Forgotten;
use trandb_replica::Input;

/// A list of this length is left alone.
const LISTED_MIN: usize = 4;

/// The list may have one more entry per this many keyspaces in the cluster, because shortening it visits all of them.
const KEYSPACES_PER_LISTED: usize = 8;

impl Partition {
    /// Makes the leader replace a long list with ranges. A failed attempt is repeated after the next drop.
    pub(super) fn forget_keyspaces(&mut self) {
        let (listed, system) = (self.state(|state| state.forgettable()), self.context.system());
        // Keyspaces that the system group still lists stay in the list.
        let listed_max =
            LISTED_MIN + system.keyspaces.len() / KEYSPACES_PER_LISTED + system.dropped_keyspaces.len();
        if listed <= listed_max || self.seen.leader != Some(self.context.node) {
            self.forgot_at = 0;
        } else if self.forgot_at != listed && system.version().is_served() {
            self.forgot_at = listed;
            tracing::debug!(partition = %self.id, listed, "shortening the list of dropped keyspaces");
            self.take(Input::Forget(Forgotten::of(&system)));
        }
    }
}

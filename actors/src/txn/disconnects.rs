//! Notifies the coordinators of a disconnected client's transactions.

use super::Txns;
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage};
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_cluster::access::SignedIn;
use trandb_cluster::{NodeId, TxnId};
use trandb_runtime::rpc::Reply;

/// The timeout for notifying another node.
const NOTIFY_MAX: Duration = Duration::from_secs(1);

impl Txns<'_> {
    /// Reports that the connection which was using these transactions has closed.
    pub(crate) fn leave(self, txns: Vec<TxnId>, user: Option<SignedIn>) {
        let user = user.map(|signed| signed.user);
        let context = self.context;
        let mut of_node: BTreeMap<NodeId, Vec<TxnId>> = BTreeMap::new();
        for txn in txns {
            of_node.entry(txn.node).or_default().push(txn);
        }
        if let Some(local) = of_node.remove(&self.context.node) {
            context.transactions.mark_disconnected(&local, user, context.time.uptime_ms());
        }
        // Connections may end with the runtime.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        for (node, txns) in of_node {
            let context = context.clone();
            runtime.spawn(async move {
                let make = |reply: Reply<()>| CoordinatorsMessage::Left((txns.clone(), user), reply);
                // If the node cannot be reached, the idle timeout ends the transactions.
                let _ = context.hub.call(node, COORDINATORS, NOTIFY_MAX, 64 * txns.len(), make).await;
            });
        }
    }
}

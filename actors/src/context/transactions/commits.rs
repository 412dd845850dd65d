//! SQL commits that are running. They follow the schema that their node knew when they began, so a schema change waits for them.

use crate::context::NodeContext;
use crate::mailboxes::{COORDINATORS, CoordinatorsMessage};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use trandb_cluster::txn::commit::PURSUE_MAX;

/// Between two questions to a node.
const PAUSE: Duration = Duration::from_millis(20);

/// How long a node may take to answer one.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// The node's uptime in milliseconds when each commit began. A connection has one at the most.
#[derive(Debug, Default)]
pub(crate) struct Commits(Mutex<Vec<u64>>);

impl Commits {
    fn all(&self) -> MutexGuard<'_, Vec<u64>> {
        self.0.lock().expect("no holder of the lock panics")
    }

    /// For how long the oldest one has been running.
    pub(crate) fn oldest_ms(&self, now_ms: u64) -> Option<u64> {
        self.all().iter().map(|&began_ms| now_ms.saturating_sub(began_ms)).max()
    }
}

/// A commit counts as running until this is dropped.
pub(crate) struct RunningCommit {
    context: Arc<NodeContext>,
    began_ms: u64,
}

impl RunningCommit {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        let began_ms = context.uptime_ms();
        context.transactions.sql_commits.all().push(began_ms);
        Self { context, began_ms }
    }
}

impl Drop for RunningCommit {
    fn drop(&mut self) {
        let mut all = self.context.transactions.sql_commits.all();
        if let Some(place) = all.iter().position(|&began_ms| began_ms == self.began_ms) {
            all.swap_remove(place);
        }
    }
}

/// Waits until the commits that run now have ended on all nodes. A node that does not answer is given as long as a commit is pursued.
pub(crate) async fn wait_for_commits(context: Arc<NodeContext>) {
    let began_ms = context.uptime_ms();
    let others = context.hub.peers().into_keys().filter(|node| *node != context.node);
    for node in others.chain([context.node]) {
        loop {
            let waited_ms = context.uptime_ms() - began_ms;
            let make = |reply| CoordinatorsMessage::OldestCommit((), reply);
            let answer = match node == context.node {
                true => Ok(context.transactions.sql_commits.oldest_ms(context.uptime_ms())),
                false => context.hub.call(node, COORDINATORS, ANSWER_MAX, 64, make).await,
            };
            match answer {
                Ok(oldest_ms) if oldest_ms < Some(waited_ms) => break,
                Err(_) if Duration::from_millis(waited_ms) > PURSUE_MAX => break,
                _ => tokio::time::sleep(PAUSE).await,
            }
        }
    }
}

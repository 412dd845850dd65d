//! Starts the targets of a split or merge from the runs of its sources. Their replicas do the work; no data passes through this node.

use super::copy::{Copier, request};
use crate::context::NodeContext;
use crate::mailboxes::{ControlCall, ControlResponse};
use crate::system::SystemClient;
use futures_util::future::{join_all, try_join_all};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_cluster::calls::BaseProgress;
use trandb_cluster::history::{HistoryScan, ScanPosition};
use trandb_cluster::layout::{Base, LayoutCommand};
use trandb_cluster::reshape::{Inheritance, ReshapeStatus, ReshapeStep};
use trandb_cluster::system::SystemState;
use trandb_cluster::{Error, NodeId, PartitionId, Timestamp};
use trandb_runtime::fault::reach;

/// How long a node that is up may take to start its replica of a target, or to answer.
const START_MAX: Duration = Duration::from_secs(5);

/// Once a majority is ready, the other replicas get as long again, and this much more. A later one may need a snapshot.
const GRACE: Duration = Duration::from_secs(1);

/// How long a node may take for one answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The interval between checks of the replicas' progress.
const POLL: Duration = Duration::from_millis(50);

impl Copier<'_> {
    /// Gives the targets all versions up to the returned timestamp. `pinned` are the sources' responses to their pins.
    pub(super) async fn share(&self, floor: Timestamp, pinned: &[ReshapeStatus]) -> Result<Timestamp, Error> {
        let base = match self.base_in(&self.kv.context.system()) {
            Some(base) => base,
            None => self.choose_base(floor, pinned).await?,
        };
        reach("base-chosen");

        if let Some(target) = self.reshape.gathering_target() {
            self.step(target, ReshapeStep::Begin(base.floor)).await?;
            for window in [(None, base.floor), (Some(base.floor), base.upto)] {
                self.copy_gathered(window).await?;
            }
        }
        try_join_all(
            self.reshape.sharing_targets().map(|(target, _)| self.await_target(*target, base.floor)),
        )
        .await?;
        SystemClient::of(self.kv).change_layout(LayoutCommand::Started(self.id), &request()).await?;
        Ok(base.upto)
    }

    fn base_in(&self, state: &SystemState) -> Option<Base> {
        state.layout.reshapes.get(&self.id)?.sharing.as_ref()?.base.clone()
    }

    /// Returns the base that the system group has recorded, which may be that of another driver.
    async fn choose_base(&self, floor: Timestamp, pinned: &[ReshapeStatus]) -> Result<Base, Error> {
        let (sources, (first, end)) = (&self.reshape.sources, HistoryScan::all_keys());
        let upto = self.kv.timestamp(&request()).await?;
        // A leader answers only when it has applied all versions up to the window's end.
        let settle = |source| self.read(source, ScanPosition::at(first.clone()), &end, (Some(upto), upto));
        try_join_all(sources.iter().map(|(source, _)| settle(*source))).await?;

        // An entry with a later timestamp follows these versions in the log. An idle source needs one.
        let settled = self.kv.timestamp(&request()).await?;
        try_join_all(sources.iter().map(|(source, _)| self.step(*source, ReshapeStep::Pin))).await?;

        let mut inheritance = Inheritance::default();
        pinned.iter().for_each(|status| inheritance.add(status.inheritance.clone()));
        let Inheritance { purged, forgotten, .. } = inheritance;
        let command = LayoutCommand::SetBase(self.id, Base { floor, upto, settled, purged, forgotten });
        let state = SystemClient::of(self.kv).change_layout(command, &request()).await?;
        self.base_in(&state).ok_or_else(|| Error::unavailable("the split or merge has ended"))
    }

    /// Waits until a target's replicas have built their state, and it has a leader.
    async fn await_target(&self, target: PartitionId, floor: Timestamp) -> Result<(), Error> {
        let context = &self.kv.context;
        let mut pending: Vec<NodeId> =
            context.system().partitions.get(&target).map(|info| info.replicas.clone()).unwrap_or_default();
        let (began, majority) = (Instant::now(), pending.len() / 2 + 1);
        let (mut ready, mut until, mut answered) = (0, None, began);
        while !pending.is_empty() && until.is_none_or(|until| Instant::now() < until) {
            sleep(POLL).await;
            let answers = join_all(pending.iter().map(|&node| progress(context, node, target))).await;
            if answers.iter().all(Option::is_some) {
                answered = Instant::now();
            }
            ready += answers.iter().filter(|answer| **answer == Some(BaseProgress::Ready)).count();
            if ready >= majority {
                until.get_or_insert(Instant::now() + began.elapsed() + GRACE);
            }

            let is_working = |(node, answer): &(NodeId, Option<BaseProgress>)| match answer {
                Some(progress) => *progress == BaseProgress::Building,
                None => context.is_node_up(*node) && answered.elapsed() < START_MAX,
            };
            pending = pending.into_iter().zip(answers).filter(is_working).map(|(node, _)| node).collect();
        }
        // The base already includes this step.
        self.step(target, ReshapeStep::Begin(floor)).await.map(drop)
    }
}

async fn progress(context: &NodeContext, node: NodeId, target: PartitionId) -> Option<BaseProgress> {
    let call = ControlCall::BaseProgress(target);
    match context.call_control(node, call, RESPONSE_TIMEOUT, 64).await {
        Ok(Ok(ControlResponse::BaseProgress(progress))) => Some(progress),
        _ => None,
    }
}

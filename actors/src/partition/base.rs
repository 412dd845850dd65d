//! Builds the first state of a target of a split or merge from the runs of its sources, and installs it like a snapshot.
//!
//! The replica is empty until then: it votes, but cannot be elected. If it fails to build the state, it gets a snapshot from its leader.

use super::checkpoint::checkpoint_now;
use super::fetch::{Fetching, pull_runs};
use super::{FOUNDING, Partition};
use crate::context::{Checkpointed, LocalReplicas, NodeContext};
use crate::mailboxes::{Fetched, LocalPartition, PartitionMessage};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_cluster::calls::BaseProgress;
use trandb_cluster::layout::Base;
use trandb_cluster::partition::{BaseBuilder, Manifest};
use trandb_cluster::raft::{LogId, Membership, MembershipAt};
use trandb_cluster::run::{Slice, Tier};
use trandb_cluster::{NodeId, PartitionId};
use trandb_runtime::fault::reach;
use trandb_runtime::runs::StoredRun;

/// The entry that stands for the base. It follows the founding entry, so an empty state never passes for it.
const BASE: LogId = LogId { term: FOUNDING.term, index: FOUNDING.index + 1 };

/// How long the source's replica on this node may take to reach the base, and then to write its checkpoint.
const CATCH_UP_MAX: Duration = Duration::from_secs(5);
const CHECKPOINT_MAX: Duration = Duration::from_secs(60);

/// For this long after the base is installed, an offer of a snapshot may answer the replica's empty log.
const STALE_OFFERS: Duration = Duration::from_secs(1);

/// The interval between checks of the system state or the source.
const POLL: Duration = Duration::from_millis(10);

/// Bytes that one step reads.
const STEP_BYTES: usize = 1 << 20;

impl Partition {
    /// Starts to build the base, if this is an empty founder of a sharing target.
    pub(super) fn build_base(&mut self) {
        if self.base_progress() != BaseProgress::Failed {
            return;
        }
        let state = self.context.system();
        let Some((reshape, ..)) = state.layout.sharing_into(self.id) else { return };
        let founders = state.partitions.get(&self.id).map(|info| info.founders.clone()).unwrap_or_default();
        if !founders.contains(&self.context.node) {
            return;
        }

        // Snapshots that the leader offers meanwhile are ignored.
        self.fetching = Some(Fetching::default());
        let (task, me) = (BaseTask { context: self.context.clone(), id: self.id, reshape }, self.me.clone());
        tokio::spawn(async move {
            let built =
                task.build(founders).await.map_err(|why| format!("cannot share its sources' runs: {why}"));
            // An actor that died meanwhile has a successor that builds its own.
            let _ = me.cast(PartitionMessage::Local(LocalPartition::Fetched(built.map(Box::new))));
        });
    }

    /// Tries again, unless there is a leader to send a snapshot.
    pub(super) fn retry_base(&mut self) {
        if self.seen.leader.is_none() {
            self.build_base();
        }
    }

    /// Whether to ignore an offer of a snapshot. The leader repeats it if the replica really needs one.
    pub(super) fn has_fresh_base(&self) -> bool {
        self.based_at.is_some_and(|at| at.elapsed() < STALE_OFFERS)
    }

    pub(super) fn base_progress(&self) -> BaseProgress {
        match (self.state(|state| state.applied()), &self.fetching) {
            (0, Some(_)) => BaseProgress::Building,
            (0, None) => BaseProgress::Failed,
            _ => BaseProgress::Ready,
        }
    }
}

struct BaseTask {
    context: Arc<NodeContext>,
    id: PartitionId,
    reshape: u64,
}

impl BaseTask {
    async fn build(&self, founders: Vec<NodeId>) -> Result<Fetched, String> {
        let (base, sources, slice) = self.wait_for_base().await?;
        // They keep their files from being deleted until the slices are open.
        let (mut infos, mut held) = (Vec::new(), Vec::<StoredRun>::new());
        for source in sources {
            let (manifest, runs) = self.source_runs(source, &base).await?;
            infos.extend(manifest.runs);
            held.extend(runs);
        }

        let runs: Vec<_> = infos.into_iter().zip(held.iter().map(|run| run.run().clone())).collect();
        let (store, failed) = (self.context.disk.runs.clone(), |error: io::Error| error.to_string());
        let mut builder = BaseBuilder::new(BASE.index, self.reshape, &base, &slice, &runs);
        let mut index = Vec::new();
        loop {
            let runs = store.clone();
            let step = move || {
                let is_done = builder.step(STEP_BYTES).map_err(io::Error::other)?;
                let Some(entries) = builder.take_index_run(is_done) else {
                    return Ok((builder, is_done, None));
                };
                let mut output = runs.create(Tier::Warm);
                entries.entries().for_each(|entry| output.builder.add(entry));
                Ok((builder, is_done, output.finish()?))
            };
            let (is_done, written);
            (builder, is_done, written) = store.background.run(step).await.map_err(failed)?;
            index.extend(written);
            if is_done {
                break;
            }
            if self.context.system().is_dropped(self.id) {
                return Err("the split or merge was cancelled".into());
            }
        }

        let from = self.context.node;
        let at = MembershipAt { id: BASE, membership: Membership::of_voters(founders) };
        let open = move || {
            let (infos, index): (Vec<_>, Vec<_>) = index.into_iter().unzip();
            let (header, mut manifest, slices) = builder.finish(infos);
            let shared = manifest.runs.iter_mut().zip(&slices).map(|(info, slice)| store.share(info, slice));
            let mut runs = shared.collect::<Result<Vec<_>, _>>().map_err(io::Error::other)?;
            runs.extend(index);
            drop(held);
            Fetched::open(from, Checkpointed { header, at, manifest, runs })
        };
        let fetched = self.context.disk.runs.background.run(open).await.map_err(failed)?;
        reach("base-built");
        Ok(fetched)
    }

    /// Returns the base, this target's sources, and its part of their runs. The controller sets the base or cancels the reshape.
    async fn wait_for_base(&self) -> Result<(Base, Vec<PartitionId>, Slice), String> {
        while !self.context.lifecycle.is_stopping() {
            let state = self.context.system();
            let (_, reshape, span) =
                state.layout.sharing_into(self.id).ok_or("the split or merge has ended")?;
            if let Some(base) = reshape.sharing.as_ref().and_then(|sharing| sharing.base.as_ref()) {
                let (sources, slice) = reshape.origin(span, base);
                return Ok((base.clone(), sources, slice));
            }
            sleep(POLL).await;
        }
        Err("the node is stopping".into())
    }

    /// The runs of a checkpoint that covers the base: this node's own, or else copies from another replica of the source.
    async fn source_runs(
        &self,
        source: PartitionId,
        base: &Base,
    ) -> Result<(Manifest, Vec<StoredRun>), String> {
        let mut result = self.local_runs(source, base).await;
        // A snapshot of the target has only the target's keys.
        if result.is_ok() || self.context.leader(self.id).is_some() {
            return result;
        }

        let mut senders = self
            .context
            .system()
            .partitions
            .get(&source)
            .map(|info| info.replicas.clone())
            .unwrap_or_default();
        senders.retain(|&node| node != self.context.node && self.context.is_node_up(node));
        let leader = self.context.leader(source);
        senders.sort_by_key(|&node| Some(node) != leader);
        for from in senders {
            result =
                pull_runs(&self.context, source, from, &|header| header.covers(self.reshape, base)).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }

    async fn local_runs(
        &self,
        source: PartitionId,
        base: &Base,
    ) -> Result<(Manifest, Vec<StoredRun>), String> {
        let replica =
            self.context.replicas.get(source).ok_or_else(|| format!("no replica of {source} here"))?;
        let usable = || {
            let last = replica.checkpointed_runs().filter(|last| last.header.covers(self.reshape, base))?;
            (!replica.is_suspect()).then(|| (last.manifest.clone(), last.runs.clone()))
        };
        if let Some(runs) = usable() {
            return Ok(runs);
        }

        let until = Instant::now() + CATCH_UP_MAX;
        while replica.core(|core| core.state().last_timestamp()) < Some(base.settled) {
            if Instant::now() >= until {
                return Err(format!("the replica of {source} here is behind"));
            }
            sleep(POLL).await;
        }
        checkpoint_now(&self.context.replicas, source, CHECKPOINT_MAX).await?;
        usable().ok_or_else(|| format!("{source} no longer has the versions"))
    }
}

/// The progress of this node's replica in building its base.
pub(crate) async fn base_progress(replicas: &LocalReplicas, id: PartitionId) -> Result<BaseProgress, String> {
    const DEADLINE: Duration = Duration::from_secs(1);
    let actor = replicas.actor(id).ok_or_else(|| format!("no replica of {id} runs here"))?;
    match actor
        .call(|reply| PartitionMessage::Local(LocalPartition::BaseProgress(reply)), Some(DEADLINE))
        .await
    {
        Ok(ractor::rpc::CallResult::Success(progress)) => Ok(progress),
        _ => Err(format!("the replica of {id} did not respond")),
    }
}

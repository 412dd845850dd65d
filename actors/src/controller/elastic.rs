//! The controller's moves, splits and merges, drains, and the removal of decommissioned nodes.

use super::copy::request;
use super::reshape;
use crate::admin::PlacementAdmin;
use crate::context::{NodeContext, propose};
use crate::kv::KvClient;
use crate::mailboxes::ControlCall;
use crate::survey::Survey;
use crate::system::SystemClient;
use futures_util::FutureExt;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use trandb_cluster::layout::{Departure, LayoutCommand};
use trandb_cluster::reshape::{ANCHOR_MS, ReshapeStep};
use trandb_cluster::settings::{BALANCE, MOVES_MAX, RETIRED_KEEP};
use trandb_cluster::system::SystemCommand;
use trandb_cluster::txn::{TxnApplied, TxnStep};
use trandb_cluster::{Error, NodeId, PartitionId, Timestamp};
use trandb_controller::{Planner, Resize, ResizePolicy};
use trandb_runtime::maintenance;

/// Failed attempts of a reshape after which it is cancelled.
const ATTEMPTS_MAX: u32 = 3;

/// How long a partition is left alone after an automatic split or merge of it was tried.
const BACKOFF: Duration = Duration::from_secs(30);

/// How long the reported size of a new partition or replica may be too small.
const SIZE_LAG: Duration = Duration::from_millis(2500);

/// With more retired partitions, the oldest are removed as soon as that is safe.
const RETIRED_MAX: usize = 64;

/// The minimum age of a retired partition at its removal: its last commit is then older than any coordinator's retries.
const RETIRED_MS_MIN: u64 = 3 * ANCHOR_MS;

/// A task that ends with its owner.
struct Task(JoinHandle<Result<(), Error>>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// See the module.
#[derive(Default)]
pub(super) struct Elastic {
    /// The task of each reshape, and the number of its earlier attempts.
    reshapes: BTreeMap<u64, (Task, u32)>,
    /// The one other change that is in progress.
    change: Option<Task>,
    tried: BTreeMap<PartitionId, Instant>,
    /// When a reshape was last seen running, and a move.
    reshaped_at: Option<Instant>,
    moved_at: Option<Instant>,
    /// The newest partition, and when it was first seen.
    newest: Option<PartitionId>,
    founded_at: Option<Instant>,
}

impl Elastic {
    /// Starts the work that is due. `is_calm` means that no node has come up or gone down recently, and `is_system_busy` that any node may
    /// be about to become a voter of the system group.
    pub(super) fn reconcile(
        &mut self,
        context: &Arc<NodeContext>,
        survey: &Survey<'_>,
        is_calm: bool,
        is_system_busy: bool,
    ) {
        self.drive_reshapes(context, survey);
        if self.change.as_ref().is_some_and(|task| !task.0.is_finished()) {
            return;
        }
        if let Some(Ok(Err(error))) = self.change.take().and_then(|mut task| (&mut task.0).now_or_never()) {
            tracing::debug!(%error, "a change of the placement failed");
        }

        let (layout, now) = (&survey.state.layout, Timestamp::from_millis(context.time.clock.now_ms()));
        let is_due = is_calm && (layout.is_rebalancing || maintenance::is_open(&layout.settings, now));
        let may_balance = is_due
            && (layout.is_rebalancing || layout.settings.is_on(BALANCE))
            && survey.check_all_up().is_ok()
            && survey.has_all_sizes();
        let may_balance = is_over(&mut self.reshaped_at, !layout.reshapes.is_empty()) && may_balance;
        // A founder whose replica is moved before it has started it counts as a voter, but never votes.
        let newest = survey.state.partitions.keys().next_back().copied();
        let is_new = std::mem::replace(&mut self.newest, newest) < newest;
        let has_started = is_over(&mut self.founded_at, is_new);
        let may_balance = may_balance && has_started;
        let is_moving = survey.state.partitions.keys().any(|id| survey.is_moving(*id));
        let is_balanced = is_over(&mut self.moved_at, is_moving) && may_balance;

        let mut planner = survey.planner(false);
        let moves =
            planner.plan(if has_started { layout.settings.get(MOVES_MAX) as usize } else { 0 }, may_balance);

        let kv = KvClient::new(context.clone());
        let task = if !moves.is_empty() {
            moves.iter().for_each(|step| tracing::info!(partition = %step.partition, from = ?step.from, to = ?step.to, reason = ?step.reason, "moving a replica"));
            metrics::counter!("trandb_replica_moves_total").increment(moves.len() as u64);
            let moved: BTreeSet<PartitionId> = moves.iter().map(|step| step.partition).collect();
            let changed = planner.partitions().iter().filter(|placed| moved.contains(&placed.id));
            let replicas = changed.map(|placed| (placed.id, placed.replicas.clone())).collect();
            propose_task(context, SystemCommand::Place { epoch: survey.state.epoch, replicas })
        } else if let Some(node) = decommissioned(survey).filter(|_| !is_system_busy) {
            if survey.groups.is_up(node) {
                tokio::spawn(stop(context.clone(), node))
            } else {
                propose_task(context, SystemCommand::Remove { node })
            }
        } else if let Some(resize) = (is_due && layout.reshapes.is_empty())
            .then(|| self.resize(survey, &planner, is_balanced))
            .flatten()
        {
            tokio::spawn(start(kv, resize))
        } else if layout.is_rebalancing && is_balanced {
            propose_task(context, SystemCommand::Layout(LayoutCommand::Rebalance(false)))
        } else if let Some(partition) = expired(survey, now) {
            tokio::spawn(remove_retired(kv, partition))
        } else {
            return;
        };
        self.change = Some(Task(task));
    }

    fn drive_reshapes(&mut self, context: &Arc<NodeContext>, survey: &Survey<'_>) {
        let running = &survey.state.layout.reshapes;
        self.reshapes.retain(|id, _| running.contains_key(id));
        for (&id, reshape) in running {
            let attempts = match self.reshapes.get(&id) {
                Some((task, _)) if !task.0.is_finished() => continue,
                known => known.map_or(0, |(_, attempts)| attempts + 1),
            };
            let (kv, reshape) = (KvClient::new(context.clone()), reshape.clone());
            let task = tokio::spawn(async move {
                let [sources, targets] = [&reshape.sources, &reshape.targets]
                    .map(|all| all.iter().map(|(id, _)| id.0).collect::<Vec<_>>());
                let result = reshape::run(&kv, id, &reshape, attempts >= ATTEMPTS_MAX).await;
                match &result {
                    Ok(true) => tracing::info!(?sources, ?targets, "partitions were replaced"),
                    Ok(false) => tracing::warn!(?sources, "a split or merge was cancelled"),
                    Err(error) => tracing::warn!(?sources, %error, "a split or merge was interrupted"),
                }
                let outcome = result
                    .as_ref()
                    .map_or("interrupted", |is_done| if *is_done { "done" } else { "cancelled" });
                metrics::counter!("trandb_reshapes_total", "outcome" => outcome).increment(1);
                result.map(drop)
            });
            self.reshapes.insert(id, (Task(task), attempts));
        }
    }

    fn resize(&mut self, survey: &Survey<'_>, planner: &Planner, is_balanced: bool) -> Option<Resize> {
        self.tried.retain(|_, at| at.elapsed() < BACKOFF);
        let mut partitions: Vec<_> =
            survey.state.partition_map().spans().map(|(id, span)| survey.measure(id, span)).collect();
        partitions
            .iter_mut()
            .for_each(|partition| partition.is_ready &= !self.tried.contains_key(&partition.id));
        let policy = ResizePolicy {
            settings: &survey.state.layout.settings,
            nodes: planner.up().count(),
            mean_bytes: planner.mean_bytes(),
            is_stuck: is_balanced && planner.is_uneven(),
        };
        // Part of the partition limit is reserved for new keyspaces.
        let is_below_limit = survey.state.partitions.len() < survey.state.partitions_max() * 7 / 8;
        let resize =
            policy.next(&partitions).filter(|resize| is_below_limit || matches!(resize, Resize::Merge(_)))?;
        let (Resize::SplitBySize(id) | Resize::SplitByLoad(id) | Resize::Merge(id)) = resize;
        self.tried.insert(id, Instant::now());
        Some(resize)
    }
}

/// Records whether a change is running, and returns whether the last one is old enough for the reported sizes to be accurate.
fn is_over(last_seen: &mut Option<Instant>, is_running: bool) -> bool {
    if is_running {
        *last_seen = Some(Instant::now());
    }
    last_seen.is_none_or(|at| at.elapsed() >= SIZE_LAG)
}

fn propose_task(context: &Arc<NodeContext>, command: SystemCommand) -> JoinHandle<Result<(), Error>> {
    let context = context.clone();
    tokio::spawn(async move { propose(&context, command).await.map(drop).map_err(Error::unavailable) })
}

fn decommissioned(survey: &Survey<'_>) -> Option<NodeId> {
    let leaving =
        survey.state.layout.leaving.iter().filter(|(_, departure)| **departure == Departure::Decommission);
    leaving.map(|(&node, _)| node).find(|&node| survey.is_empty(node))
}

/// The node shuts down before it is removed, so that its clients' requests end in order.
async fn stop(context: Arc<NodeContext>, node: NodeId) -> Result<(), Error> {
    let answered = context.call_control(node, ControlCall::Leave, Duration::from_secs(2), 64).await;
    answered.map(drop).map_err(|error| Error::unavailable(error.to_string()))
}

async fn start(kv: KvClient, resize: Resize) -> Result<(), Error> {
    let command = match resize {
        Resize::Merge(partition) => LayoutCommand::Merge(partition),
        Resize::SplitBySize(partition) | Resize::SplitByLoad(partition) => {
            let at = PlacementAdmin::of(&kv)
                .split_point(partition, resize == Resize::SplitByLoad(partition))
                .await?;
            let at = at.ok_or_else(|| Error::condition_failed(format!("no bound divides {partition}")))?;
            LayoutCommand::Split { partition, at, is_automatic: true }
        }
    };
    tracing::info!(?resize, "resizing a partition");
    SystemClient::of(&kv).change_layout(command, &request()).await.map(drop)
}

fn expired(survey: &Survey<'_>, now: Timestamp) -> Option<PartitionId> {
    let layout = &survey.state.layout;
    let keep_ms =
        if layout.retired.len() > RETIRED_MAX { RETIRED_MS_MIN } else { layout.settings.get(RETIRED_KEEP) };
    let (&oldest, (_, at)) = layout.retired.iter().min_by_key(|(_, (_, at))| *at)?;
    (at.plus_millis(keep_ms.max(RETIRED_MS_MIN)) < now).then_some(oldest)
}

/// Other partitions may still need the decisions of its commits.
async fn remove_retired(kv: KvClient, partition: PartitionId) -> Result<(), Error> {
    // No reshape has the ID zero, so the step only returns the status.
    match kv.txn_step(partition, TxnStep::Reshape(0, ReshapeStep::Pin), &request()).await? {
        TxnApplied::Reshaped(status) if status.is_removable => SystemClient::of(&kv)
            .change_layout(LayoutCommand::RemoveRetired(partition), &request())
            .await
            .map(drop),
        _ => Err(Error::unavailable(format!("commits that {partition} decided are not resolved yet"))),
    }
}

//! Evaluates this node's fitness, publishes the verdict, and transfers leadership away while the node is unfit.

use super::handover::step_aside;
use crate::context::{NodeContext, NodeDisk};
use crate::mailboxes::{LocalPartition, PartitionMessage, RouterMessage};
use metrics::gauge;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;
use trandb_cluster::PartitionId;
use trandb_cluster::health::Unfit;
use trandb_controller::{Fitness, Sample};
use trandb_runtime::fault::{Planted, is_planted};
use trandb_runtime::wal::{Record, RecordKind};

/// The interval between samples.
const INTERVAL: Duration = Duration::from_millis(250);

/// Runs until the node stops.
pub(super) async fn watch(context: Arc<NodeContext>) {
    let (announce, mut is_unfit) = watch::channel(false);
    let step_aside = async {
        while is_unfit.wait_for(|is_unfit| *is_unfit).await.is_ok() {
            tokio::select! {
                biased;
                _ = async { is_unfit.wait_for(|is_unfit| !is_unfit).await.is_ok() } => {}
                () = step_aside(&context), if !is_planted(Planted::UnfitLeaderStays) => {}
            }
        }
    };
    tokio::join!(judge(&context, announce), step_aside);
}

async fn judge(context: &NodeContext, announce: watch::Sender<bool>) {
    let (mut fitness, mut was_short) = (Fitness::default(), false);
    export(None);
    loop {
        let sample = sample(context);
        let (verdict, before) = (fitness.judge(context.time.uptime_ms(), sample), context.lifecycle.unfit());
        if verdict != before {
            publish(context, verdict);
            announce.send_replace(verdict.is_some());
        }
        if std::mem::replace(&mut was_short, context.disk.load.is_short()) != was_short {
            context.actors.notify_router(RouterMessage::Publish);
        }
        if matches!(verdict, Some(Unfit::DiskSlow | Unfit::Probation))
            && sample.syncs == 0
            && context.disk.log.queued_bytes() == 0
        {
            probe(&context.disk);
        }
        sleep(INTERVAL).await;
    }
}

fn sample(context: &NodeContext) -> Sample {
    let syncs = context.disk.log.syncs().take(Duration::from_millis(context.config.storage.slow_sync_ms));
    let is_full = context.disk.log_full.borrow().is_some() || context.disk.load.is_full();
    Sample {
        syncs: syncs.count,
        slow_syncs: syncs.slow,
        slow_ms: syncs.slow_time.as_millis() as u64,
        pending_ms: syncs.pending.as_millis() as u64,
        disk: context
            .disk
            .is_read_only()
            .then_some(Unfit::DiskReadOnly)
            .or(is_full.then_some(Unfit::DiskFull)),
        is_memory_full: context.budgets.memory.is_full(),
    }
}

fn publish(context: &NodeContext, verdict: Option<Unfit>) {
    context.lifecycle.unfit.store(verdict);
    export(verdict);
    match verdict {
        Some(reason) => tracing::warn!(%reason, "the node is unfit to lead"),
        None => tracing::info!("the node is fit to lead again"),
    }
    context.actors.notify_router(RouterMessage::Publish);
    for actor in context.replicas.local.load().values().filter_map(|replica| replica.actor()) {
        // An actor that has died reads the verdict itself after its restart.
        let _ = actor.cast(PartitionMessage::Local(LocalPartition::Wake));
    }
}

fn export(verdict: Option<Unfit>) {
    for reason in Unfit::ALL {
        gauge!("trandb_unfit", "reason" => reason.label()).set(u8::from(verdict == Some(reason)));
    }
}

/// Makes an idle log sync, so that the verdict follows the disk. The record drops a group that never exists.
fn probe(disk: &NodeDisk) {
    let (group, payload) = (PartitionId(u32::MAX), bytes::Bytes::new());
    let record = Record { group, kind: RecordKind::Dropped, term: 0, index: 0, payload };
    // The next sample tries again.
    let _ = disk.log.submit(vec![record], Box::new(drop));
}

//! Measures the processor time of this node and its partitions, for the placement of leaders.

use crate::context::NodeContext;
use crate::mailboxes::RouterMessage;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::PartitionId;
use trandb_cluster::placement::{CpuMeter, CpuReport, CpuUse};

const INTERVAL: Duration = Duration::from_secs(1);

/// Passes each new verdict to the router, which tells the other nodes. Runs until the node stops.
pub(crate) async fn watch_cpu(context: Arc<NodeContext>) {
    let (mut meter, cores) = (CpuMeter::default(), context.config.node.worker_threads());
    let Some(mut times) = context.time.clock.cpu_times() else { return std::future::pending().await };
    let mut then = context.time.now();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let (Some(next), now) = (context.time.clock.cpu_times(), context.time.now()) else { continue };
        let used = CpuUse {
            elapsed: now.saturating_sub(then).as_secs_f64(),
            process: next.process.saturating_sub(times.process).as_secs_f64(),
            idle: next.idle.saturating_sub(times.idle).as_secs_f64(),
            partitions: take_turn_seconds(&context),
        };
        (times, then) = (next, now);

        let report: CpuReport = meter.add(&used, cores);
        if context.routes.borrow().cpu.get(&context.node) != Some(&report) {
            context.actors.notify_router(RouterMessage::Cpu(report));
        }
    }
}

/// The time that the turns of the partitions that this node leads have taken since the last call.
fn take_turn_seconds(context: &NodeContext) -> BTreeMap<PartitionId, f64> {
    let local = context.replicas.local.load();
    let all = local
        .iter()
        .filter(|(_, replica)| !replica.sleeps())
        .map(|(id, replica)| (*id, replica.load().take_turn_time().as_secs_f64()));
    all.filter(|(id, _)| context.leader(*id) == Some(context.node)).collect()
}

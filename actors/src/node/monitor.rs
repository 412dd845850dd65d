//! Detects stalled groups, and exports what `/readyz` reports as gauges.

use crate::context::{NodeContext, Sweep};
use crate::group_health::GroupHealth;
use crate::kv::KvClient;
use crate::mailboxes::RouterMessage;
use crate::status::StatusReader;
use metrics::gauge;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::PartitionId;
use trandb_cluster::health::{Stalls, names};

/// The interval between samples.
const INTERVAL: Duration = Duration::from_millis(500);

/// Runs until the node stops.
pub(super) async fn watch(context: Arc<NodeContext>) {
    let kv = KvClient::new(context.clone());
    let (mut stalls, mut sweep) = (Stalls::default(), Sweep::new(&context));
    loop {
        let stalled = stalls.observe(context.time.uptime_ms(), waiting_groups(&context));
        let ids: Vec<PartitionId> = stalled.iter().copied().collect();
        if context.replicas.health.set_stalled(stalled) {
            sweep.expedite();
            context.actors.notify_router(RouterMessage::Publish);
            if !ids.is_empty() {
                tracing::warn!(partitions = names(&ids), "replication is stalled");
            }
        }
        if sweep.is_due(&context) {
            export(&context, &kv);
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// The applied index of each group that this node leads, hears a majority of, and has unapplied entries for.
fn waiting_groups(context: &NodeContext) -> Vec<(PartitionId, u64)> {
    let local = context.replicas.local.load_full();
    let waiting = |id| {
        let applied = context.replicas.with_group(id, |group| {
            let applied = group.applied().index;
            (group.leads() && !group.is_cut_off(context.time.now()) && group.last().index > applied)
                .then_some(applied)
        });
        Some((id, applied??))
    };
    // The target of a split commits nothing until a majority has built its base.
    let state = context.system();
    let awake = local
        .iter()
        .filter(|(id, replica)| !replica.sleeps() && state.layout.is_active(**id))
        .map(|(&id, _)| id);
    std::iter::once(PartitionId::SYSTEM).chain(awake).filter_map(waiting).collect()
}

fn export(context: &NodeContext, kv: &KvClient) {
    let health = StatusReader::of(kv).health();
    gauge!("trandb_ready").set(u8::from(health.ready));
    gauge!("trandb_partitions_unavailable").set(health.partitions.nothing);
    gauge!("trandb_partitions_read_only").set(health.partitions.reads_only);

    let (groups, state) = (GroupHealth::now(context), context.system());
    let all = std::iter::once(PartitionId::SYSTEM).chain(state.partitions.keys().copied());
    let stalled = all.filter(|&id| groups.of(id).is_some_and(|leader| leader.is_stalled)).count();
    gauge!("trandb_partitions_stalled").set(stalled as f64);
    let incomplete: BTreeSet<PartitionId> = groups.missing_replicas(&state).into_values().flatten().collect();
    gauge!("trandb_partitions_under_replicated").set(incomplete.len() as f64);
    gauge!("trandb_keyspace_numbers_left").set(state.keyspace_numbers_left());
}

#[cfg(test)]
mod tests {
    use crate::context::propose;
    use crate::node::{DiskWork, StorageSource};
    use crate::status::StatusReader;
    use crate::testing;
    use std::sync::{Arc, OnceLock};
    use std::time::Duration;
    use tokio::time::{Instant, sleep};
    use trandb_cluster::health::STALL_MS;
    use trandb_cluster::system::SystemCommand;
    use trandb_runtime::disk::SimDisk;

    /// The system group must be the one that stalls. A stalled partition of an unfit node is listed under `details` while others serve.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_node_whose_log_hangs_is_not_ready_until_it_commits_again() {
        let hangs_until = Arc::new(OnceLock::<Instant>::new());
        let mut options = testing::options(&SimDisk::new(), |_| ());
        let StorageSource::Injected { work, .. } = &mut options.storage else {
            panic!("the disk is simulated")
        };
        let until = hangs_until.clone();
        *work = DiskWork::Slow(Arc::new(move || {
            until.get().map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
        }));
        let node = testing::start(options).await.unwrap_or_else(|error| panic!("{error}"));
        testing::wait_ready(&node).await;

        let until = *hangs_until.get_or_init(|| Instant::now() + Duration::from_millis(2 * STALL_MS));
        let context = &node.kv().context;
        let command = SystemCommand::Finalize { version: context.cluster_version() };
        let reports_stall = async {
            loop {
                let health = StatusReader::of(node.kv()).health();
                if health.reasons.iter().any(|reason| reason.starts_with("replication is stalled in p0")) {
                    break assert!(!health.ready);
                }
                assert!(Instant::now() < until, "{health:?}");
                sleep(Duration::from_millis(50)).await;
            }
        };
        let (committed, ()) = tokio::join!(propose(context, command), reports_stall);
        committed.expect("commits once the disk responds");

        testing::wait_ready(&node).await;
        node.shutdown().await;
    }
}

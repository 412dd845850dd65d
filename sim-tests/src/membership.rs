//! The membership changes of a storm: joins, promotions to voter, a removal, a lost disk, and the crashes that follow them.

use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::observe::{MEMBERSHIP_CHANGED, Observer};
use crate::plan::{DiskFate, Loss, Plan};
use crate::settings::pick;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_cluster::placement::{STAY_MS, SYSTEM_VOTERS_MAX};

/// How long a removal may be refused. This exceeds the total duration of a plan's faults.
const REMOVED_MAX: Duration = Duration::from_secs(60);

/// How long new nodes may take to become voters. Each crash meanwhile can restart their probation.
const VOTES_MAX: Duration = Duration::from_millis(6 * STAY_MS);

/// Between two attempts or polls.
const RETRY: Duration = Duration::from_millis(200);

/// How long a node gets to notice that its log is corrupt.
const REFUSED_WITHIN: Duration = Duration::from_millis(200);

/// The most crashes after any membership changes, and again after changes of voters.
const CRASHES_MAX: u32 = 2;

/// Starts the joining nodes in order, so that their IDs follow their positions. Then removes the last node, if the plan says so.
///
/// # Errors
/// When a node is not admitted or not removed in time.
pub async fn join_and_remove(cluster: &Cluster, plan: &Plan, liveness: &Liveness) -> turmoil::Result {
    for (node, &after) in (plan.founders()..).zip(&plan.joins) {
        sleep(after).await;
        tracing::info!(node = node + 1, "a node joins");
        cluster.host(node).arrive();
        liveness.has_members(node + 1).await?;
    }

    let Some(after) = plan.removal else { return Ok(()) };
    sleep(after).await;
    remove(cluster, plan.nodes - 1, plan.seed).await
}

/// Shuts a node down permanently and removes it from the cluster.
async fn remove(cluster: &Cluster, node: usize, seed: u64) -> turmoil::Result {
    let deadline = Instant::now() + REMOVED_MAX;
    let id = loop {
        match cluster.host(node).member() {
            Some(id) => break id,
            None if Instant::now() >= deadline => return Err(format!("n{} has no id", node + 1).into()),
            None => sleep(RETRY).await,
        }
    };
    cluster.host(node).depart();
    cluster.crash(node).await;

    let operator = cluster.client(0, seed)?;
    while let Err(error) = operator.remove_node(id).await {
        if Instant::now() >= deadline {
            return Err(format!("{id} is not removed after {REMOVED_MAX:?}: {error}").into());
        }
        sleep(RETRY).await;
    }
    Ok(())
}

/// Loses the disk that the plan names, if any. Its node comes back with an empty one.
pub async fn lose_disk(cluster: &Cluster, plan: &Plan) {
    let Some(Loss { node, after, lasts, fate }) = plan.loss else { return };
    sleep(after).await;
    if fate == DiskFate::Corrupted {
        cluster.corrupt_disk(node).await;
        cluster.bounce(node).await;
        sleep(REFUSED_WITHIN).await;
    }
    cluster.lose_disk(node, fate != DiskFate::Replaced).await;
    sleep(lasts).await;
    cluster.bounce(node).await;
}

/// Waits until the system group has the largest odd number of voters that its members allow.
///
/// # Errors
/// When it has fewer after `VOTES_MAX`.
pub async fn await_votes(plan: &Plan, liveness: &Liveness) -> turmoil::Result {
    let wanted = (plan.members().min(SYSTEM_VOTERS_MAX) - 1) | 1;
    let deadline = Instant::now() + VOTES_MAX;
    for node in (0..plan.members()).cycle() {
        let view = liveness.view(node).await;
        let voters = view.map(|view| view.partitions.first().map_or(0, |system| system.voters.len()));
        if voters.as_ref().is_ok_and(|&voters| voters >= wanted) {
            break;
        }
        if Instant::now() >= deadline {
            return Err(format!("after {VOTES_MAX:?}, the voters are {voters:?}, not {wanted}").into());
        }
        sleep(RETRY).await;
    }
    Ok(())
}

/// One kind of membership change, and the crashes that may still follow it.
struct Trigger {
    count: fn(&Observer) -> u64,
    seen: u64,
    left: u32,
}

impl Trigger {
    fn new(count: fn(&Observer) -> u64, observer: &Observer) -> Self {
        Self { count, seen: count(observer), left: CRASHES_MAX }
    }

    /// Whether there was a change since the last call, and a crash is left for it.
    fn fires(&mut self, observer: &Observer) -> bool {
        let count = (self.count)(observer);
        let fires = std::mem::replace(&mut self.seen, count) < count && self.left > 0;
        self.left -= u32::from(fires);
        fires
    }
}

/// Runs `changes`. If the plan says so, a node crashes soon after a group's membership has changed, before a checkpoint is likely to record
/// it. Every crashed node is running again when this returns.
pub async fn with_crashes<T>(
    cluster: &Cluster,
    plan: &Plan,
    observer: &Observer,
    changes: impl Future<Output = T>,
) -> T {
    if !plan.crashes_after_changes {
        return changes.await;
    }

    let is_over = Cell::new(false);
    let changes = async {
        let result = changes.await;
        is_over.set(true);
        result
    };
    let crashes = async {
        let mut random = StdRng::seed_from_u64(plan.seed.rotate_left(7));
        // Learners come first, and must not use up the crashes for changes of voters.
        let mut any = Trigger::new(|observer| observer.count(MEMBERSHIP_CHANGED), observer);
        let mut voters = Trigger::new(Observer::voter_changes, observer);
        loop {
            let is_last = is_over.get();
            sleep(Duration::from_millis(5)).await;
            if any.fires(observer) | voters.fires(observer) {
                crash(cluster, plan, &mut random).await;
            }
            if is_last {
                break;
            }
        }
    };
    futures_util::join!(changes, crashes).0
}

async fn crash(cluster: &Cluster, plan: &Plan, random: &mut StdRng) {
    // Before followers know that the change is committed, or after.
    let within_ms = pick(random, &[10, 300, 600, 1_000, 2_000]);
    sleep(Duration::from_millis(random.random_range(0..within_ms))).await;
    // Founders know the most past memberships.
    let among = pick(random, &[plan.founders(), plan.founders(), plan.nodes]);
    let node = random.random_range(0..among);
    tracing::info!(node = node + 1, "a crash follows a membership change");
    cluster.crash(node).await;

    // Mostly long enough for the others to elect a leader and continue.
    let lease = cluster.host(node).lease();
    let down = if random.random_ratio(1, 6) { lease / 4 } else { lease * 2 };
    sleep(down + Duration::from_millis(random.random_range(0..500))).await;
    cluster.bounce(node).await;
}

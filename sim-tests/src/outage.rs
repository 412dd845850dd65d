//! Checks that a cluster serves while a single failure lasts. Other checks wait until every fault has healed.

use crate::cluster::Cluster;
use crate::liveness::{CUT_OFF_KNOWN, Liveness};
use crate::plan::{Outage, Plan};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};

/// Causes the outage in a healthy cluster, checks service through every unaffected node, and ends the outage.
///
/// # Errors
/// When one of those nodes does not serve every register in time.
pub async fn check_service(
    outage: Outage,
    cluster: &Cluster,
    plan: &Plan,
    liveness: &Liveness,
) -> turmoil::Result {
    let mut random = StdRng::seed_from_u64(plan.seed.rotate_left(11));
    // Every partition depends on the system group's leader, so it is struck more often than other nodes.
    let system = cluster.leader_of(0).await.filter(|_| random.random_bool(0.6));
    let one = system.unwrap_or_else(|| random.random_range(0..plan.nodes));
    let other = (one + random.random_range(1..plan.nodes)) % plan.nodes;
    let (from, to) = if random.random_bool(0.5) { (one, other) } else { (other, one) };

    let began = Instant::now();
    let (touched, when) = match outage {
        Outage::Link => {
            cluster.part(from, to);
            (vec![from, to], format!("while the link of n{} and n{} is cut", from + 1, to + 1))
        }
        Outage::OneWayLink => {
            cluster.silence(from, to);
            (vec![from, to], format!("while the link from n{} to n{} is cut", from + 1, to + 1))
        }
        Outage::Isolation => {
            cluster.isolate(one);
            (vec![one], format!("while n{} is cut off", one + 1))
        }
        Outage::Crash => {
            cluster.crash(one).await;
            (vec![one], format!("while n{} is down", one + 1))
        }
    };
    tracing::info!(when, "an outage begins");

    // Leases from before the outage must not count as service.
    sleep(CUT_OFF_KNOWN).await;
    let untouched = (0..plan.nodes).filter(|node| !touched.contains(node)).collect();
    liveness.serves_since(began, untouched, &when).await?;
    tracing::info!("the cluster serves during an outage");

    cluster.heal_all();
    if outage == Outage::Crash {
        cluster.bounce(one).await;
    }
    Ok(())
}

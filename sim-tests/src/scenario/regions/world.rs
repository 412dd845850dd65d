//! A cluster in three regions, and its placement.

use crate::cluster::Cluster;
use crate::liveness::Liveness;
use crate::plan::Plan;
use crate::settings::Settings;
use crate::workload::{Board, places};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::{Client, NodeId};
use trandb_cluster::layout::LayoutRequest;
use trandb_cluster::regions::{Compliance, Policy, PolicyRequest};

/// The node with a region's number as its index is the first one of that region.
pub(super) const REGIONS: usize = 3;

/// The cluster's leader region at the start.
pub(super) const HOME: usize = 1;

/// Between regions.
pub(super) const ROUND_TRIP: Duration = Duration::from_millis(60);

/// One way, between the nodes of a region.
const LOCAL_LATENCY: Duration = Duration::from_millis(1);

/// How long replicas and leaders may take to move.
const PLACED_MAX: Duration = Duration::from_secs(60);

pub(super) fn plan(seed: u64, nodes: usize, partitions: u32) -> Plan {
    Plan {
        partitions,
        regions: REGIONS,
        settings: vec![Settings::default().with_sleep_after_ms(1_500)],
        latency_min: Duration::ZERO,
        latency_max: Duration::ZERO,
        // The workload has no clients. It makes the nodes listen for SQL.
        workloads: places(&["sql"]),
        clients: 0,
        limit: Duration::from_secs(300),
        ..Plan::calm(seed, nodes)
    }
}

/// Repeats an attempt until it succeeds, for at most `limit`.
pub(super) async fn within<T, E: Display>(
    limit: Duration,
    goal: &str,
    mut attempt: impl AsyncFnMut() -> Result<T, E>,
) -> Result<T, String> {
    let deadline = Instant::now() + limit;
    loop {
        match attempt().await {
            Ok(done) => return Ok(done),
            Err(why) if Instant::now() >= deadline => {
                return Err(format!("{goal} took over {limit:?}: {why}"));
            }
            Err(why) => tracing::debug!(goal, %why, "an attempt failed"),
        }
        sleep(Duration::from_millis(200)).await;
    }
}

/// Sets the latency of all links, with this round trip between regions.
pub(super) async fn set_round_trip(cluster: &Cluster, round_trip: Duration) {
    for one in 0..cluster.nodes() {
        for other in 0..one {
            let latency = if one % REGIONS == other % REGIONS { LOCAL_LATENCY } else { round_trip / 2 };
            cluster.set_link_latency(one, other, latency).await;
        }
    }
}

pub(super) struct World {
    pub(super) cluster: Cluster,
    pub(super) plan: Plan,
    pub(super) board: Board,
    pub(super) liveness: Liveness,
    /// One for each node.
    pub(super) clients: Vec<Client>,
}

impl World {
    /// Sets the latencies, waits for the cluster, and makes [`HOME`] its leader region.
    pub(super) async fn form(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result<Self> {
        set_round_trip(&cluster, ROUND_TRIP).await;
        let liveness = Liveness::new(&cluster, &plan, board.clone())?;
        liveness.whole("after forming").await?;

        let clients = (0..plan.nodes).map(|node| cluster.client(node, plan.seed.wrapping_add(node as u64)));
        let clients = clients.collect::<Result<_, _>>()?;
        let world = Self { cluster, plan, board, liveness, clients };
        world.set_leader_region(None, HOME).await?;
        Ok(world)
    }

    pub(super) fn nodes_in(&self, region: usize) -> impl Iterator<Item = usize> {
        (region..self.plan.nodes).step_by(REGIONS)
    }

    /// Sets the policy of a keyspace, or that of the cluster.
    pub(super) async fn set_leader_region(
        &self,
        keyspace: Option<&str>,
        region: usize,
    ) -> Result<(), String> {
        let policy = Policy { leader_region: Some(self.plan.region_of(region)), ..Policy::default() };
        let request = PolicyRequest::Set(keyspace.map(str::to_owned), policy);
        let set = async || self.clients[region].policies(request.clone()).await.map(drop);
        within(PLACED_MAX, "setting a policy", set).await
    }

    /// Waits until all policies are met, the oracle is in this region, and each partition has a replica in every region.
    pub(super) async fn until_placed(&self, region: usize) -> Result<(), String> {
        within(PLACED_MAX, "the placement", async || self.check_placement(region).await).await
    }

    async fn check_placement(&self, region: usize) -> turmoil::Result {
        let client = &self.clients[region];
        for report in client.policies(PolicyRequest::List).await? {
            let is_led = |wanted: &String| report.leaders.iter().all(|id| self.region_name(*id) == *wanted);
            if report.compliance != Compliance::Met
                || !report.policy.leader_region.as_ref().is_some_and(is_led)
            {
                return Err(format!("{report:?}").into());
            }
        }
        let oracle = self.cluster.leader_of(0).await;
        if oracle.map(|node| node % REGIONS) != Some(region) {
            return Err(format!("the oracle is at node index {oracle:?}").into());
        }

        let layout = client.layout(LayoutRequest::Report).await?;
        let is_spread = layout.partitions.iter().all(|partition| {
            partition.replicas.iter().map(|id| self.region_name(*id)).collect::<BTreeSet<_>>().len()
                == REGIONS
        });
        if is_spread && layout.moves.is_empty() && layout.reshapes.is_empty() {
            Ok(())
        } else {
            Err(format!("{layout:?}").into())
        }
    }

    fn region_name(&self, id: NodeId) -> String {
        let node = (0..self.plan.nodes).find(|node| self.cluster.host(*node).member() == Some(id));
        node.map(|node| self.plan.region_of(node)).unwrap_or_default()
    }
}

//! Collects the history of all nodes for the capacity forecast, and exports that as metrics.

use crate::context::NodeContext;
use futures_util::future::join_all;
use metrics::gauge;
use std::time::Duration;
use trandb_cluster::wire::decode;
use trandb_cluster::{Error, NodeId};
use trandb_runtime::monitoring::{
    ClusterShape, FORECAST_DAYS, FORECAST_DAYS_MAX, Forecast, History, MonitoringRequest, Resource,
    usage_query,
};
use trandb_runtime::node_request::NodeRequest;

/// A node that takes longer to send its history counts as unreachable.
const NODE_WAIT: Duration = Duration::from_secs(3);

/// A forecast for the default number of days also renews the metrics.
pub(super) async fn forecast(context: &NodeContext, days: u32) -> Result<Forecast, Error> {
    if !(1..=FORECAST_DAYS_MAX).contains(&days) {
        return Err(Error::invalid(format!(
            "a forecast covers from 1 to {FORECAST_DAYS_MAX} days, not {days}"
        )));
    }

    let (system, time) = (context.system(), context.time.cluster_ms() / 1000);
    let is_other = |node: &NodeId| *node != context.node;
    let members = system.nodes.iter().filter(|(_, member)| !member.removed);
    let others: Vec<NodeId> = members.map(|(node, _)| *node).filter(is_other).collect();
    let request = NodeRequest::Monitoring(MonitoringRequest::History(usage_query())).encoded();
    let asked: Vec<_> =
        others.iter().map(|node| context.query_other_node(*node, request.clone(), NODE_WAIT)).collect();

    let (mut histories, mut unreachable) =
        (vec![context.stats.metric_history.query(&usage_query(), time)?], Vec::new());
    for (node, response) in others.iter().zip(join_all(asked).await) {
        match response.and_then(|bytes| decode::<History>(&bytes)) {
            Ok(history) => histories.push(history),
            Err(_) => unreachable.push(*node),
        }
    }

    let shape = ClusterShape { nodes: others.len() as u32 + 1, replication: system.replication };
    let forecast = Forecast { unreachable, ..Forecast::compute(histories, shape, time, days).await };
    if days == FORECAST_DAYS {
        export(&forecast);
    }
    Ok(forecast)
}

fn export(forecast: &Forecast) {
    gauge!("trandb_capacity_history_hours").set(forecast.history_hours);
    for resource in [Resource::Cpu, Resource::Disk] {
        let known =
            forecast.resources.iter().find(|known| known.resource == resource && known.capacity.is_some());
        let seconds = |at: Option<u64>| at.map_or(f64::INFINITY, |at| (at - forecast.time) as f64);
        gauge!("trandb_capacity_exhausted_in_seconds", "resource" => resource.name())
            .set(known.map_or(f64::NAN, |known| seconds(known.exhausted_at)));
        gauge!("trandb_capacity_nodes_to_add", "resource" => resource.name())
            .set(known.map_or(f64::NAN, |known| f64::from(known.nodes_to_add)));
    }
}

//! Records the history of this node's metrics, and serves it, the busiest partitions and the capacity forecast.

mod capacity;
mod hot_partitions;
mod recorder;

pub(crate) use recorder::record;

use crate::context::NodeContext;
use bytes::Bytes;
use std::sync::Arc;
use trandb_cluster::Error;
use trandb_cluster::wire::encode;
use trandb_runtime::monitoring::MonitoringRequest;

/// Returns the encoded response.
pub(crate) async fn serve(context: &Arc<NodeContext>, request: MonitoringRequest) -> Result<Bytes, Error> {
    Ok(Bytes::from(match request {
        MonitoringRequest::History(query) => {
            encode(&context.stats.metric_history.query(&query, context.time.cluster_ms() / 1000)?)
        }
        // The client's node removes the keys that its user may not read.
        MonitoringRequest::HotPartitions => encode(&hot_partitions::report(context)),
        MonitoringRequest::Forecast { days } => encode(&capacity::forecast(context, days).await?),
    }))
}

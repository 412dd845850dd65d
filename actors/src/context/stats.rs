//! The node's metrics, alarms and observations of its peers.

use super::Observed;
use crate::alarms::Alarms;
use crate::gauges::Gauges;
use arc_swap::ArcSwap;

/// See the [module](self).
pub(crate) struct NodeStats {
    /// Gauges and counters.
    pub(crate) gauges: Gauges,
    /// Past values of the metrics.
    pub(crate) metric_history: trandb_runtime::monitoring::MetricHistory,
    /// The alarms of faulty replicas.
    pub(crate) alarms: Alarms,
    /// Downtimes and request rates, for the placement of replicas.
    pub(crate) observed: ArcSwap<Observed>,
}

//! The history of a node's metrics, its busiest partitions, and the capacity forecast.
//!
//! ```text
//! /metrics text ──▶ Snapshot ──▶ MetricHistory ──▶ History of each node ──▶ Forecast
//!                                     ▲ ▼
//!                               METRIC_HISTORY file
//! ```

mod file;
mod forecast;
mod history;
mod hot_partitions;
mod model;
mod snapshot;
pub(crate) mod traffic;

pub use file::{load_history, save_history};
pub use forecast::{
    ClusterShape, FORECAST_DAYS, FORECAST_DAYS_MAX, Forecast, Resource, ResourceForecast, usage_query,
};
pub use history::{History, HistoryQuery, MetricHistory};
pub use hot_partitions::{HotKey, HotPartition, HotPartitions};
pub use snapshot::{NodeReadings, Snapshot};

use serde::{Deserialize, Serialize};

/// A request for a node's measurements.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum MonitoringRequest {
    /// Returns the node's [`History`].
    History(HistoryQuery),
    /// Returns the [`HotPartitions`] that the node leads.
    HotPartitions,
    /// Returns a [`Forecast`] for the whole cluster. The node collects the history of the others.
    Forecast {
        /// How far to look ahead: from 1 to [`FORECAST_DAYS_MAX`].
        days: u32,
    },
}

impl MonitoringRequest {
    /// Whether the request needs the right to administer the cluster. Otherwise any signed-in user may send it.
    pub fn needs_administrator(&self) -> bool {
        matches!(self, Self::Forecast { .. })
    }
}

trandb_cluster::messages!(rare: History, HotPartitions, Forecast);

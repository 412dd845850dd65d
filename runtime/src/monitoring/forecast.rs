//! Predicts when a cluster runs out of CPU or disk space, from the hourly history of its nodes.
//!
//! It assumes that load and data are spread evenly. An hour's total is then the mean of the nodes that have recorded it, times the
//! members at that time, which stays right when nodes are added, replaced or unreachable. Memory is a cache, so it has no forecast.

use super::history::HOUR;
use super::model::{HOURS_MIN, Hourly, Model, backtest};
use super::{History, HistoryQuery, MetricHistory};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use trandb_cluster::NodeId;

/// How far a forecast looks ahead by default, and for the metrics.
pub const FORECAST_DAYS: u32 = 90;

/// The farthest that it can look.
pub const FORECAST_DAYS_MAX: u32 = 365;

/// The part of the cores and of the disk that counts as capacity. The rest absorbs peaks within an hour, and uneven placement.
const USABLE: f64 = 0.8;

/// A quantity that is forecast.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Resource {
    /// Cores in use.
    Cpu,
    /// Bytes in the data directories.
    Disk,
    /// Key-value requests and SQL statements per second. It has no capacity.
    Load,
}

impl Resource {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Cpu, Self::Disk, Self::Load];

    /// The name in responses and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cpu => "cpu",
            Self::Disk => "disk",
            Self::Load => "load",
        }
    }

    /// The series whose sum is a node's use.
    fn usage(self) -> &'static [&'static str] {
        match self {
            Self::Cpu => &["cpu_cores"],
            Self::Disk => &["disk_bytes"],
            Self::Load => &["requests", "statements"],
        }
    }

    /// The series whose sum is a node's size.
    fn size(self) -> Option<&'static [&'static str]> {
        match self {
            Self::Cpu => Some(&["cpu_limit_cores"]),
            Self::Disk => Some(&["disk_bytes", "disk_available_bytes"]),
            Self::Load => None,
        }
    }

    /// The hours from which the level is estimated. Disk use needs few, because loaded data stays, whereas a burst of requests passes.
    fn level_hours(self) -> usize {
        if self == Self::Disk { 6 } else { 72 }
    }
}

/// The history that a forecast needs of each node.
pub fn usage_query() -> HistoryQuery {
    let series = Resource::ALL.into_iter().flat_map(|resource| [Some(resource.usage()), resource.size()]);
    let series = series.flatten().flatten().chain(&["nodes"]).map(|name| (*name).to_owned());
    HistoryQuery { within_seconds: MetricHistory::SECONDS_MAX, series: series.collect(), merged_periods: 1 }
}

/// The cluster as it is now.
#[derive(Debug, Clone, Copy)]
pub struct ClusterShape {
    /// Its members.
    pub nodes: u32,
    /// The replicas that each partition has, if there are enough nodes.
    pub replication: u32,
}

/// The expected use of a cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Forecast {
    /// When it was made, in seconds since the Unix epoch.
    pub time: u64,
    /// How far it looks ahead.
    pub days: u32,
    /// The members of the cluster.
    pub nodes: u32,
    /// The nodes that did not send their history. They are assumed to resemble the others.
    pub unreachable: Vec<NodeId>,
    /// The hours that some node has recorded.
    pub history_hours: u32,
    /// The hours that a forecast needs.
    pub history_hours_min: u32,
    /// Empty if there is too little history.
    pub resources: Vec<ResourceForecast>,
}

/// The expected use of one resource. All values are hourly means, summed over the nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ResourceForecast {
    /// The resource.
    pub resource: Resource,
    /// The last recorded value.
    pub current: f64,
    /// The slope of the trend.
    pub growth_per_day: f64,
    /// The highest predicted value.
    pub peak: f64,
    /// The usable part of the smallest node, times the members. None if the resource has no limit.
    pub capacity: Option<f64>,
    /// When a value first exceeds the capacity, in seconds since the Unix epoch. None if none does within the forecast.
    pub exhausted_at: Option<u64>,
    /// The further nodes of that size that the peak needs.
    pub nodes_to_add: u32,
    /// The relative error of predicting the last week from the weeks before it. None with less than three weeks.
    pub backtest_error: Option<f64>,
    /// The same error for repeating the previous week.
    pub naive_error: Option<f64>,
    /// The recorded values, each with its time.
    pub observed: Vec<(u64, f32)>,
    /// The predicted values, each with its time.
    pub predicted: Vec<(u64, f32)>,
}

impl Forecast {
    /// Fits the models outside the worker threads. `histories` are responses to [`usage_query`], and `time` is in seconds since the
    /// Unix epoch.
    pub async fn compute(histories: Vec<History>, shape: ClusterShape, time: u64, days: u32) -> Self {
        crate::workers::compute(move || Self::of(&histories, shape, time, days)).await
    }

    fn of(histories: &[History], shape: ClusterShape, time: u64, days: u32) -> Self {
        let forecast = |resource| ResourceForecast::of(resource, histories, shape, time, days);
        Self {
            time,
            days,
            nodes: shape.nodes,
            unreachable: Vec::new(),
            history_hours: cluster_totals(Resource::Cpu, histories).len() as u32,
            history_hours_min: HOURS_MIN as u32,
            resources: Resource::ALL.into_iter().filter_map(forecast).collect(),
        }
    }
}

impl ResourceForecast {
    fn of(
        resource: Resource,
        histories: &[History],
        shape: ClusterShape,
        time: u64,
        days: u32,
    ) -> Option<Self> {
        let observed = cluster_totals(resource, histories);
        let mut model = Model::fit(&observed, resource.level_hours())?;
        if resource == Resource::Disk {
            model.follow_recent_growth(&observed, resource.level_hours());
        }
        let current = *observed.values().next_back()?;

        let hours = time / HOUR..=time / HOUR + 24 * u64::from(days);
        let mut predicted: Hourly = hours.map(|hour| (hour, model.predict(hour))).collect();
        if resource == Resource::Disk {
            // A disk that has filled within the last hours is full, regardless of the trend.
            predicted.entry(time / HOUR).and_modify(|value| *value = value.max(current));
        }
        let peak = predicted.values().copied().fold(0.0, f64::max);

        let per_node =
            resource.size().and_then(|series| smallest_node(series, histories)).map(|size| size * USABLE);
        let capacity = per_node.map(|per_node| per_node * f64::from(shape.nodes));
        let exhausted = capacity.and_then(|capacity| predicted.iter().find(|(_, value)| **value > capacity));
        let errors = backtest(&observed, resource.level_hours());
        Some(Self {
            resource,
            current,
            growth_per_day: 24.0 * model.slope,
            peak,
            capacity,
            exhausted_at: exhausted.map(|(hour, _)| time.max(hour * HOUR)),
            nodes_to_add: exhausted
                .and(per_node)
                .map_or(0, |size| nodes_to_add(resource, peak / size, shape)),
            backtest_error: errors.map(|(error, _)| error),
            naive_error: errors.map(|(_, naive)| naive),
            observed: with_times(&observed),
            predicted: with_times(&predicted),
        })
    }
}

/// `peak` is in units of one node's capacity.
fn nodes_to_add(resource: Resource, peak: f64, shape: ClusterShape) -> u32 {
    // In a cluster with fewer nodes than replicas, new nodes first receive further copies of the data.
    let copies = match resource {
        Resource::Disk => (f64::from(shape.replication) / f64::from(shape.nodes)).max(1.0),
        Resource::Cpu | Resource::Load => 1.0,
    };
    ((peak * copies).ceil() as u32).saturating_sub(shape.nodes)
}

fn with_times(values: &Hourly) -> Vec<(u64, f32)> {
    values.iter().map(|(hour, value)| (hour * HOUR, *value as f32)).collect()
}

/// None unless all of these series were measured at the point.
fn sum_at(history: &History, series: &[&str], point: usize) -> Option<f64> {
    let value = |name: &&str| history.series.get(*name)?.get(point).map(|value| f64::from(*value));
    series.iter().map(value).sum::<Option<f64>>().filter(|sum| sum.is_finite())
}

fn smallest_node(series: &[&str], histories: &[History]) -> Option<f64> {
    let latest =
        |history: &History| (0..history.times.len()).rev().find_map(|point| sum_at(history, series, point));
    histories.iter().filter_map(latest).reduce(f64::min)
}

/// The use of the whole cluster in each complete hour.
fn cluster_totals(resource: Resource, histories: &[History]) -> Hourly {
    let mut estimates = BTreeMap::<u64, Vec<f64>>::new();
    for history in histories {
        for (point, time) in history.times.iter().enumerate().filter(|(_, time)| time.is_multiple_of(HOUR)) {
            let (usage, nodes) =
                (sum_at(history, resource.usage(), point), sum_at(history, &["nodes"], point));
            if let Some((usage, nodes)) = usage.zip(nodes) {
                estimates.entry(time / HOUR).or_default().push(usage * nodes);
            }
        }
    }
    estimates.into_iter().map(|(hour, all)| (hour, all.iter().sum::<f64>() / all.len() as f64)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 500_000 * HOUR;

    /// One node of a cluster whose data reaches 2,000 now and grows by 10 a day. Each node has a disk of 1,000 and one core.
    fn node(hours: u64, nodes_at: impl Fn(u64) -> f32) -> History {
        let ages = || (0..hours).rev();
        let disk = |age: u64| (2000.0 - age as f32 * 10.0 / 24.0) / nodes_at(age);
        let series: [(&str, Vec<f32>); 5] = [
            ("nodes", ages().map(&nodes_at).collect()),
            ("cpu_cores", ages().map(|age| 0.5 / nodes_at(age)).collect()),
            ("cpu_limit_cores", ages().map(|_| 1.0).collect()),
            ("disk_bytes", ages().map(disk).collect()),
            ("disk_available_bytes", ages().map(|age| 1000.0 - disk(age)).collect()),
        ];
        let series = series.into_iter().map(|(name, values)| (name.to_owned(), values)).collect();
        History { period_seconds: HOUR, times: ages().map(|age| NOW - age * HOUR).collect(), series }
    }

    #[test]
    fn growth_is_extrapolated_across_a_new_node_and_an_unreachable_one() {
        let nodes_at = |age| if age < 200 { 3.0 } else { 2.0 };
        let shape = ClusterShape { nodes: 3, replication: 3 };
        let forecast = Forecast::of(&[node(800, nodes_at), node(200, nodes_at)], shape, NOW, 150);

        let [cpu, disk] = &forecast.resources[..] else { panic!("{forecast:?}") };
        assert_eq!((cpu.exhausted_at, cpu.nodes_to_add), (None, 0));
        // The capacity of 2,400 is reached in 40 days, and the peak of 3,500 needs five nodes.
        assert!(
            disk.exhausted_at.unwrap().abs_diff(NOW + 40 * 24 * HOUR) <= 2 * HOUR,
            "{:?}",
            disk.exhausted_at
        );
        assert_eq!(disk.nodes_to_add, 2);
    }

    #[test]
    fn a_disk_that_began_to_fill_recently_is_extrapolated() {
        for days in [6.0, 12.0] {
            // It has grown by 40 a day to 680, so it reaches its capacity of 800 in three days.
            let used = |age: u64| 680.0 - 40.0 * (age as f32 / 24.0).min(days);
            let mut history = node(836, |_| 1.0);
            history.series.insert("disk_bytes".to_owned(), (0..836).rev().map(used).collect());
            let available = (0..836).rev().map(|age| 1000.0 - used(age));
            history.series.insert("disk_available_bytes".to_owned(), available.collect());

            let forecast = Forecast::of(&[history], ClusterShape { nodes: 1, replication: 1 }, NOW, 90);
            let exhausted_at = forecast.resources[1].exhausted_at.unwrap();
            assert!(exhausted_at.abs_diff(NOW + 3 * 24 * HOUR) <= 6 * HOUR, "{days}: {exhausted_at}");
        }
    }

    #[test]
    fn less_than_two_weeks_are_too_little_history() {
        let shape = ClusterShape { nodes: 3, replication: 3 };
        let resources = |hours| Forecast::of(&[node(hours, |_| 3.0)], shape, NOW, 90).resources.len();
        assert_eq!([0, 335, 336].map(resources), [0, 0, 2]);
    }

    #[test]
    fn a_single_node_needs_nodes_for_its_replicas_too() {
        assert_eq!(nodes_to_add(Resource::Disk, 1.2, ClusterShape { nodes: 1, replication: 3 }), 3);
    }
}

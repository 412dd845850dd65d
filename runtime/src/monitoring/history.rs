//! Past values of a node's series, in three resolutions and in bounded memory.
//!
//! Each resolution computes its points from the snapshots at the ends of its own periods, so an hour's quantile is that of all requests
//! of the hour.

use super::snapshot::{GAP, Snapshot, Values, series_names};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_cluster::Error;

pub(super) const HOUR: u64 = 3600;

/// The period of each resolution and the time that it covers, in seconds. Together they have 3,000 points.
const RESOLUTIONS: [(u64, u64); 3] =
    [(MetricHistory::PERIOD_SECONDS, HOUR), (60, 24 * HOUR), (HOUR, MetricHistory::SECONDS_MAX)];

/// Selects a part of a node's history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryQuery {
    /// The age of the oldest point, which also selects the finest resolution that reaches so far.
    pub within_seconds: u64,
    /// Empty selects all.
    pub series: Vec<String>,
    /// The number of periods that are merged into one point, which takes their maximum. Zero means one.
    pub merged_periods: u8,
}

impl HistoryQuery {
    /// Checks that a node can answer it.
    ///
    /// # Errors
    /// `invalid` for an unknown series, or for a time that the history does not cover.
    pub fn check(&self) -> Result<(), Error> {
        if let Some(unknown) =
            self.series.iter().find(|wanted| series_names().all(|name| name != wanted.as_str()))
        {
            let known = Vec::from_iter(series_names()).join(", ");
            return Err(Error::invalid(format!("unknown series \"{unknown:.64}\"; the series are {known}")));
        }
        match (1..=MetricHistory::SECONDS_MAX).contains(&self.within_seconds) {
            true => Ok(()),
            false => Err(Error::invalid("the history covers from 1 second to 35 days")),
        }
    }
}

/// Points of a node's series.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct History {
    /// The time between two points.
    pub period_seconds: u64,
    /// The end of each point's period, in seconds since the Unix epoch, ascending. The last period may be incomplete.
    pub times: Vec<u64>,
    /// One value for each time; NaN, or null in JSON, if it was not measured.
    pub series: BTreeMap<String, Vec<f32>>,
}

/// The points of one resolution.
#[derive(Debug)]
struct Ring {
    period: u64,
    span: u64,
    /// By time, so that a clock that is set back overwrites points instead of disordering them.
    points: BTreeMap<u64, Values>,
    /// The snapshot at which the current period began.
    start: Option<Snapshot>,
}

impl Ring {
    fn record(&mut self, snapshot: &Snapshot) {
        let time = snapshot.time - snapshot.time % self.period;
        match &self.start {
            // The node has just started, so charts show a gap before its next point.
            None => {
                self.points.entry(time).or_insert(GAP);
            }
            Some(start) if start.time / self.period == time / self.period => return,
            Some(start) => {
                self.points.insert(time, snapshot.since(start));
            }
        }
        self.start = Some(snapshot.clone());
        self.trim(time);
    }

    /// Points are dropped by number, not by age, so a clock that jumps erases nothing.
    fn trim(&mut self, now: u64) {
        while self.points.len() as u64 > self.span / self.period {
            let ends = self.points.keys().next().into_iter().chain(self.points.keys().next_back());
            let Some(&farthest) = ends.max_by_key(|time| time.abs_diff(now)) else { return };
            self.points.remove(&farthest);
        }
    }
}

#[derive(Debug)]
struct State {
    rings: [Ring; RESOLUTIONS.len()],
    latest: Option<Snapshot>,
}

/// The measurements that a node keeps.
#[derive(Debug)]
pub struct MetricHistory(Mutex<State>);

impl Default for MetricHistory {
    fn default() -> Self {
        let rings =
            RESOLUTIONS.map(|(period, span)| Ring { period, span, points: BTreeMap::new(), start: None });
        Self(Mutex::new(State { rings, latest: None }))
    }
}

impl MetricHistory {
    /// The period of the finest resolution.
    pub const PERIOD_SECONDS: u64 = 5;

    /// The time that the coarsest resolution covers: five weeks.
    pub const SECONDS_MAX: u64 = 35 * 24 * HOUR;

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a point to each resolution whose period has ended.
    pub fn record(&self, snapshot: Snapshot) {
        let mut state = self.lock();
        state.rings.iter_mut().for_each(|ring| ring.record(&snapshot));
        state.latest = Some(snapshot);
    }

    /// The selected points up to `now`, in seconds since the Unix epoch.
    ///
    /// # Errors
    /// Those of [`HistoryQuery::check`].
    pub fn query(&self, query: &HistoryQuery, now: u64) -> Result<History, Error> {
        query.check()?;
        let state = self.lock();
        let ring = state.rings.iter().find(|ring| ring.span >= query.within_seconds);
        let ring = ring.expect("the coarsest resolution covers every valid query");

        let period = ring.period * u64::from(query.merged_periods.max(1));
        let mut points = BTreeMap::<u64, Values>::new();
        for (time, values) in ring.points.range(now.saturating_sub(query.within_seconds)..=now) {
            let merged = points.entry(time.next_multiple_of(period)).or_insert(GAP);
            *merged = std::array::from_fn(|at| merged[at].max(values[at]));
        }

        // The incomplete period keeps coarse resolutions current.
        if let (Some(start), Some(latest)) = (&ring.start, &state.latest)
            && latest.uptime > start.uptime
        {
            let time = latest.time - latest.time % Self::PERIOD_SECONDS;
            if points.keys().next_back().is_none_or(|last| *last < time) {
                points.insert(time, latest.since(start));
            }
        }
        Ok(columns(period, &points, &query.series))
    }

    /// The complete periods of each resolution.
    pub fn export(&self) -> Vec<History> {
        self.lock().rings.iter().map(|ring| columns(ring.period, &ring.points, &[])).collect()
    }

    /// Adds exported points. Series and resolutions that only another release has are ignored.
    pub fn restore(&self, exported: &[History], now: u64) {
        for ring in &mut self.lock().rings {
            let Some(history) = exported.iter().find(|history| history.period_seconds == ring.period) else {
                continue;
            };
            let series: Vec<_> = series_names().map(|name| history.series.get(name)).collect();
            for (row, &time) in history.times.iter().enumerate() {
                let value = |at: usize| series[at].and_then(|values| values.get(row)).copied();
                ring.points.insert(time, std::array::from_fn(|at| value(at).unwrap_or(f32::NAN)));
            }
            ring.trim(now);
        }
    }
}

fn columns(period_seconds: u64, points: &BTreeMap<u64, Values>, wanted: &[String]) -> History {
    let is_wanted = |name: &str| wanted.is_empty() || wanted.iter().any(|wanted| wanted == name);
    let series = series_names()
        .enumerate()
        .filter(|(_, name)| is_wanted(name))
        .map(|(at, name)| (name.to_owned(), points.values().map(|values| values[at]).collect()));
    History { period_seconds, times: points.keys().copied().collect(), series: series.collect() }
}

#[cfg(test)]
mod tests {
    use super::super::{NodeReadings, load_history, save_history};
    use super::*;
    use std::time::Duration;

    const START: u64 = 500_000 * HOUR;

    /// A snapshot of a node that serves ten requests per second.
    fn snapshot(time: u64, uptime: u64) -> Snapshot {
        let metrics = format!("trandb_requests_total{{kind=\"get\",outcome=\"ok\"}} {}", 10 * uptime);
        let readings = NodeReadings { time, uptime: Duration::from_secs(uptime), ..NodeReadings::default() };
        Snapshot::parse(&metrics, readings)
    }

    fn requests(history: &MetricHistory, within_seconds: u64, now: u64) -> (Vec<u64>, Vec<f32>) {
        let query = HistoryQuery { within_seconds, series: vec!["requests".into()], merged_periods: 1 };
        let History { times, mut series, .. } = history.query(&query, now).unwrap();
        (times, series.remove("requests").unwrap())
    }

    #[test]
    fn history_is_bounded_and_survives_a_restart_with_a_gap() {
        let (history, end) = (MetricHistory::default(), START + 40 * 24 * HOUR);
        for time in (START..end - 24 * HOUR).step_by(1800).chain((end - 24 * HOUR..=end).step_by(5)) {
            history.record(snapshot(time, time - START));
        }
        let directory = tempfile::tempdir().unwrap();
        save_history(directory.path(), history.export()).unwrap();
        assert!(directory.path().join("METRIC_HISTORY").metadata().unwrap().len() < 450_000);

        let (restarted, now) = (MetricHistory::default(), end + 630);
        restarted.restore(&load_history(directory.path()).unwrap(), now);
        for (within, count) in [(HOUR, 720), (24 * HOUR, 1440), (MetricHistory::SECONDS_MAX, 840)] {
            assert_eq!(requests(&restarted, within, end).1, vec![10.0; count]);
        }
        restarted.record(snapshot(now - 5, 0));
        restarted.record(snapshot(now, 5));
        let (times, values) = requests(&restarted, 24 * HOUR, now);
        assert_eq!(times[times.len() - 3..], [end, end + 600, now]);
        assert!(matches!(values[..], [.., 10.0, gap, 10.0] if gap.is_nan()));
    }

    #[test]
    fn a_clock_that_jumps_erases_no_history() {
        let history = MetricHistory::default();
        for (uptime, time) in [START, START + HOUR, 0, 2 * START, START + 2 * HOUR].into_iter().enumerate() {
            history.record(snapshot(time, uptime as u64));
        }
        let (times, _) = requests(&history, MetricHistory::SECONDS_MAX, START + 2 * HOUR);
        assert_eq!(times, [START, START + HOUR, START + 2 * HOUR]);
    }
}

//! Samples `/metrics` into the node's history, saves that, and renews the metrics of the forecast.

use super::capacity;
use crate::context::NodeContext;
use std::num::NonZero;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};
use trandb_runtime::monitoring::{
    FORECAST_DAYS, MetricHistory, NodeReadings, Snapshot, load_history, save_history,
};
use trandb_runtime::pool::Pool;

/// Each such part of the metrics' text lengthens the interval between samples by one period. That bounds the cost of sampling on a
/// node with thousands of partitions.
const TEXT_BYTES_PER_PERIOD: usize = 256 << 10;

/// The longest interval between samples, which is the period of the last day's points.
const INTERVAL_SECONDS_MAX: u64 = 60;

/// The time until the first save and forecast.
const FIRST_SAVE: Duration = Duration::from_secs(60);

/// A restart loses at most this much history.
const SAVE_INTERVAL: Duration = Duration::from_secs(300);

/// The forecast gains one point an hour.
const SAVES_PER_FORECAST: u32 = 12;

type Render = Arc<dyn Fn() -> String + Send + Sync>;

/// Runs as long as the node. `metrics` renders `/metrics`; an ephemeral node has no `directory`.
pub(crate) async fn record(context: Arc<NodeContext>, metrics: Render, directory: Option<PathBuf>) {
    // A simulated node has no metrics, and must start no threads.
    if metrics().is_empty() {
        return;
    }

    // The second thread keeps sampling while a save waits for the disk.
    let pool = Pool::threads("metric-history", 2, false);
    if let Some(directory) = directory.clone() {
        match pool.run(move || load_history(&directory)).await {
            Ok(saved) => context.stats.metric_history.restore(&saved, context.time.cluster_ms() / 1000),
            Err(error) => tracing::warn!(%error, "the history of the metrics is lost, and starts again"),
        }
    }
    tokio::join!(sample(&context, metrics, &pool), save_and_forecast(&context, directory, &pool));
}

async fn sample(context: &NodeContext, metrics: Render, pool: &Pool) {
    let machine = std::thread::available_parallelism().map_or(usize::MAX, NonZero::get);
    let cores = context.config.node.worker_threads().min(machine);
    let mut readings = NodeReadings { cores, ..NodeReadings::default() };
    loop {
        (readings.time, readings.uptime) = (context.time.cluster_ms() / 1000, context.time.now());
        readings.nodes = context.system().nodes.values().filter(|node| !node.removed).count();
        let render = metrics.clone();
        let sampled = pool.run(move || {
            let text = render();
            Ok((Snapshot::parse(&text, readings), text.len()))
        });
        let mut periods = 1;
        if let Ok((snapshot, bytes)) = sampled.await {
            context.stats.metric_history.record(snapshot);
            periods += (bytes / TEXT_BYTES_PER_PERIOD) as u64;
        }

        // The timers in between measure how long the node's tasks wait for a core.
        let interval = INTERVAL_SECONDS_MAX.min(periods * MetricHistory::PERIOD_SECONDS);
        loop {
            let due = Instant::now() + Duration::from_millis(1000 - context.time.cluster_ms() % 1000);
            sleep_until(due).await;
            readings.timers += 1;
            readings.timer_delay += due.elapsed();
            if context.time.cluster_ms() / 1000 / interval != readings.time / interval {
                break;
            }
        }
    }
}

async fn save_and_forecast(context: &NodeContext, directory: Option<PathBuf>, pool: &Pool) {
    sleep(FIRST_SAVE).await;
    let mut has_failed = false;
    for round in (0..SAVES_PER_FORECAST).cycle() {
        // The last free space is left to the log.
        let is_writable = !context.disk.load.is_short() && context.log_write_error().is_none();
        if let Some(directory) = directory.clone().filter(|_| is_writable) {
            let resolutions = context.stats.metric_history.export();
            let failure = pool.run(move || save_history(&directory, resolutions)).await.err();
            if let Some(error) = failure.as_ref().filter(|_| !has_failed) {
                tracing::warn!(%error, "the history of the metrics cannot be saved");
            }
            has_failed = failure.is_some();
        }

        if round == 0
            && let Err(error) = capacity::forecast(context, FORECAST_DAYS).await
        {
            tracing::warn!(%error, "the capacity forecast failed");
        }
        sleep(SAVE_INTERVAL).await;
    }
}

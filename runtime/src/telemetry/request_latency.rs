//! The histogram of request latencies, with buckets per thread.
//!
//! The exporter stores each observation with the time until it is folded into buckets, which costs 1.5 % of a pipelined get.

use super::metric_types::Buckets;
use super::metrics::METRICS;
use super::sharded::add_local;
use metrics::{Histogram, HistogramFn, Key};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use thread_local::ThreadLocal;

const NAME: &str = "trandb_request_seconds";

/// The series of each kind of request.
#[derive(Debug, Default)]
pub(super) struct RequestLatency(Mutex<BTreeMap<String, Arc<Series>>>);

#[derive(Debug, Default)]
struct Series(ThreadLocal<Shard>);

#[derive(Debug)]
#[repr(align(128))]
struct Shard {
    /// The observations up to each bound that exceed the one before, and last those above all bounds.
    counts: Vec<AtomicU64>,
    /// The bits of an `f64`.
    sum: AtomicU64,
}

impl Shard {
    fn sum(&self) -> f64 {
        f64::from_bits(self.sum.load(Ordering::Relaxed))
    }
}

impl HistogramFn for Series {
    fn record(&self, seconds: f64) {
        self.record_many(seconds, 1);
    }

    fn record_many(&self, seconds: f64, count: usize) {
        let bucket = Buckets::Seconds.bounds().partition_point(|bound| *bound < seconds);
        let shard = self.0.get_or(|| {
            let counts = (0..=Buckets::Seconds.bounds().len()).map(|_| AtomicU64::new(0)).collect();
            Shard { counts, sum: AtomicU64::new(0) }
        });
        add_local(&shard.counts[bucket], count as u64);
        shard.sum.store((shard.sum() + seconds * count as f64).to_bits(), Ordering::Relaxed);
    }
}

impl RequestLatency {
    /// None for any other histogram.
    pub(super) fn register(&self, key: &Key) -> Option<Histogram> {
        let kind = key.labels().next().filter(|_| key.name() == NAME)?.value().to_owned();
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Some(Histogram::from_arc(all.entry(kind).or_default().clone()))
    }

    /// In Prometheus's text format.
    pub(super) fn render(&self) -> String {
        let help = METRICS.iter().find(|metric| metric.name == NAME).map_or("", |metric| metric.help);
        let mut text = format!("# HELP {NAME} {help}\n# TYPE {NAME} histogram\n");
        for (kind, series) in self.0.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            let bounds = Buckets::Seconds.bounds().iter().map(f64::to_string).chain(["+Inf".to_owned()]);
            let mut total = 0;
            for (bucket, bound) in bounds.enumerate() {
                total +=
                    series.0.iter().map(|shard| shard.counts[bucket].load(Ordering::Relaxed)).sum::<u64>();
                text += &format!("{NAME}_bucket{{kind=\"{kind}\",le=\"{bound}\"}} {total}\n");
            }
            let sum = series.0.iter().fold(0.0, |sum, shard| sum + shard.sum());
            text +=
                &format!("{NAME}_sum{{kind=\"{kind}\"}} {sum}\n{NAME}_count{{kind=\"{kind}\"}} {total}\n");
        }
        text + "\n"
    }
}

//! Exports the age of each destination's newest backup.

use metrics::gauge;
use std::collections::{BTreeMap, BTreeSet};
use trandb_cluster::Timestamp;
use trandb_cluster::jobs::{JobSpec, Jobs};
use trandb_runtime::telemetry::remove_series;

/// The destinations that have series.
#[derive(Default)]
pub(super) struct BackupAges(Vec<String>);

impl BackupAges {
    pub(super) fn export(&mut self, jobs: &Jobs, now: Timestamp) {
        // The time from which the age counts, and whether a schedule still waits for its first backup.
        let mut destinations: BTreeMap<&String, (Timestamp, bool)> =
            jobs.last_backups.iter().map(|(url, upto)| (url, (*upto, false))).collect();
        let mut scheduled = BTreeSet::new();
        for (_, job) in jobs.active().filter(|(_, job)| matches!(job.spec, JobSpec::Schedule(_))) {
            for destination in job.spec.destinations() {
                let (since, is_pending) = destinations.entry(&destination.url).or_insert((job.created, true));
                *is_pending = *since <= job.created;
                scheduled.insert(&destination.url);
            }
        }

        for url in self.0.iter().filter(|url| !destinations.contains_key(url)) {
            remove_series("destination", |destination| destination == url);
        }
        for (&url, &(since, is_pending)) in &destinations {
            let age_seconds = now.millis().saturating_sub(since.millis()) as f64 / 1000.0;
            let labels = [("destination", url.clone())];
            gauge!("trandb_backup_age_seconds", &labels).set(age_seconds);
            gauge!("trandb_backup_never_succeeded", &labels).set(u8::from(is_pending));
            gauge!("trandb_backup_scheduled", &labels).set(u8::from(scheduled.contains(url)));
        }
        self.0 = destinations.into_keys().cloned().collect();
    }
}

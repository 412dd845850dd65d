//! Exports the age of each destination's newest backup.

use metrics::gauge;
use std::collections::BTreeMap;
use trandb_cluster::Timestamp;
use trandb_cluster::jobs::{JobSpec, Jobs};

/// The destinations that have series.
#[derive(Default)]
pub(super) struct BackupAges(Vec<String>);

impl BackupAges {
    pub(super) fn export(&mut self, jobs: &Jobs, now: Timestamp) {
        // The time from which the age counts, and whether a schedule still waits for its first backup.
        let mut destinations: BTreeMap<&String, (Timestamp, bool)> =
            jobs.last_backups.iter().map(|(url, upto)| (url, (*upto, false))).collect();
        for (_, job) in jobs.active().filter(|(_, job)| matches!(job.spec, JobSpec::Schedule(_))) {
            for destination in job.spec.destinations() {
                let (since, is_pending) = destinations.entry(&destination.url).or_insert((job.created, true));
                *is_pending = *since <= job.created;
            }
        }

        // Series with the value NaN are not rendered.
        for url in self.0.iter().filter(|url| !destinations.contains_key(url)) {
            set(url, f64::NAN, f64::NAN);
        }
        for (url, (since, is_pending)) in &destinations {
            let age_seconds = now.millis().saturating_sub(since.millis()) as f64 / 1000.0;
            set(url, age_seconds, f64::from(u8::from(*is_pending)));
        }
        self.0 = destinations.into_keys().cloned().collect();
    }
}

fn set(url: &str, age_seconds: f64, never_succeeded: f64) {
    gauge!("trandb_backup_age_seconds", "destination" => url.to_owned()).set(age_seconds);
    gauge!("trandb_backup_never_succeeded", "destination" => url.to_owned()).set(never_succeeded);
}

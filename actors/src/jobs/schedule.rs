//! Recurring backups. The first runs at once, and one that was missed runs as soon as possible.
//!
//! Each destination has one loop for its backups and one for pruning. All loops run concurrently, so none waits for another.

use super::backup::back_up;
use super::maintenance::prune;
use super::run::{MESSAGE_CHARS_MAX, REPORT_INTERVAL, Run};
use futures_util::future::try_join_all;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::sleep;
use trandb_cluster::jobs::{
    Destination, HOLD_MS_DEFAULT, JOB_HOLD_MS, JobCommand, Progress, Schedule, job_hold,
};
use trandb_cluster::{Error, Timestamp};
use trandb_runtime::calendar::{format_time, next_run};

/// A failed backup is tried again after this, unless the next one is due earlier.
const RETRY_MS: u64 = 60_000;

/// Pruning lists the destination, so it runs at most at this interval, or that of the retention if it is shorter.
const PRUNE_INTERVAL_MS: u64 = 3_600_000;

/// The longest sleep. Cluster time can be corrected meanwhile.
const SLEEP_MS_MAX: u64 = 10_000;

/// The state of one destination.
struct Target<'a> {
    schedule: &'a Schedule,
    destination: &'a Destination,
    backups: Run,
    pruning: Run,
    backed_up: Notify,
}

/// Runs until the job is canceled. A failure does not end it.
pub(super) async fn follow(run: &Run, schedule: &Schedule) -> Result<String, Error> {
    let mut targets: Vec<Target<'_>> = Vec::new();
    for (index, destination) in schedule.destinations.iter().enumerate() {
        if targets.iter().any(|target| target.destination.url == destination.url) {
            continue;
        }
        let hold = match schedule.destinations.len() {
            1 => run.hold(),
            _ => format!("{} destination {}", run.hold(), index + 1),
        };
        let (backups, pruning) = (run.part(hold.clone()), run.part(hold));
        targets.push(Target { schedule, destination, backups, pruning, backed_up: Notify::new() });
    }

    let work = try_join_all(targets.iter().map(Target::run));
    tokio::select! {
        biased;
        result = work => result.map(|_| String::new()),
        () = report(run, &targets) => Ok(String::new()),
    }
}

/// Keeps the job's progress equal to that of its destinations. It does not return.
async fn report(run: &Run, targets: &[Target<'_>]) {
    let chars_max = MESSAGE_CHARS_MAX / targets.len().max(1);
    loop {
        let (mut done, mut total, mut messages) = (0, 0, Vec::new());
        for target in targets {
            let progress = target.progress();
            (done, total) = (done + progress.done, total + progress.total);
            let message = match targets.len() {
                1 => progress.message,
                _ => format!("{}: {}", target.destination.url, progress.message),
            };
            messages.push(format!("{message:.chars_max$}"));
        }
        run.phase(&messages.join("; "), total);
        run.advance(done);
        sleep(REPORT_INTERVAL / 2).await;
    }
}

impl Target<'_> {
    fn progress(&self) -> Progress {
        let (mut progress, pruning) = (self.backups.status(), self.pruning.status().message);
        if !pruning.is_empty() {
            progress.message = format!("{}; {pruning}", progress.message);
        }
        progress
    }

    async fn run(&self) -> Result<(), Error> {
        tokio::select! {
            biased;
            result = self.take_backups() => result,
            () = self.prune_backups() => Ok(()),
        }
    }

    async fn take_backups(&self) -> Result<(), Error> {
        let (run, url) = (&self.backups, &self.destination.url);
        let next = |previous| next_run(&self.schedule.recurrence, previous).map_err(Error::invalid);
        let mut due = run.job()?.created;
        if let Some(last) = run.last_backup(self.destination) {
            run.phase(&format!("backed up to {}", format_time(last)), 0);
            due = next(last)?;
        }

        loop {
            let Ok(now) = run.now().await else { continue };
            if due > now {
                sleep(Duration::from_millis((due.millis() - now.millis()).clamp(1, SLEEP_MS_MAX))).await;
                continue;
            }

            due = next(now)?;
            let hold_ms = due.millis().saturating_sub(now.millis()) + HOLD_MS_DEFAULT;
            let backup = Box::pin(back_up(run, self.destination, self.schedule.full_every_ms, hold_ms));
            let result = tokio::select! {
                biased;
                result = backup => result,
                () = self.renew_hold() => continue,
            };
            match result {
                Ok(result) => {
                    run.phase(&result, 0);
                    self.backed_up.notify_one();
                }
                Err(error) => {
                    tracing::warn!(destination = url, %error, "a scheduled backup has failed");
                    run.phase(&format!("failed at {}: {}", format_time(now), error.message), 0);
                    run.store.reset();
                    due = due.min(now.plus_millis(RETRY_MS));
                }
            }
            if run.context.system().jobs.holds.contains_key(&run.hold()) {
                // If this fails, the hold expires.
                let _ = run.command(JobCommand::Release(Some(run.hold()))).await;
            }
        }
    }

    /// Prunes after a backup, if that is due. It does not return.
    async fn prune_backups(&self) {
        let Some(keep_ms) = self.schedule.keep_ms else { return std::future::pending().await };
        let (run, mut due) = (&self.pruning, Timestamp::ZERO);
        loop {
            self.backed_up.notified().await;
            let Some(now) = run.now().await.ok().filter(|now| due <= *now) else { continue };

            due = now.plus_millis(PRUNE_INTERVAL_MS.min(keep_ms));
            run.phase("pruning", 0);
            match Box::pin(prune(run, self.destination, keep_ms)).await {
                Ok(_) => run.phase("", 0),
                Err(error) => {
                    tracing::warn!(destination = self.destination.url, %error, "scheduled pruning has failed");
                    run.phase(&format!("pruning failed at {}: {}", format_time(now), error.message), 0);
                }
            }
            run.store.reset();
        }
    }

    /// Progress reports renew only the hold that is named after the job. It does not return.
    async fn renew_hold(&self) {
        let (run, name) = (&self.backups, self.backups.hold());
        loop {
            sleep(Duration::from_millis(JOB_HOLD_MS / 4)).await;
            let hold = run.context.system().jobs.holds.get(&name).copied();
            if let Some(hold) = hold.filter(|_| name != job_hold(run.attempt.job)) {
                let from = Some((hold.at, hold.journal_next));
                // The next renewal also comes before the hold expires.
                let _ =
                    run.command(JobCommand::Hold { name: name.clone(), from, lasts_ms: JOB_HOLD_MS }).await;
            }
        }
    }
}

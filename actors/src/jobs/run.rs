//! One attempt of a job: its claim, its progress reports and its result.

use crate::admin::JobAdmin;
use crate::context::NodeContext;
use crate::context::Principal;
use crate::kv::KvClient;
use crate::system::SystemClient;
use crate::txn::SchemaLeases;
use futures_util::future::BoxFuture;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_backend::RequestContext;
use trandb_cluster::jobs::{
    Attempt, Checkpoint, Destination, JOB_HOLD_MS, Job, JobCommand, JobStep, Progress, job_hold,
};
use trandb_cluster::system::SystemState;
use trandb_cluster::{Epoch, Error, ErrorCode, Reason, Timestamp};
use trandb_runtime::backup::{Repository, StoreClient};

/// How long one request to the cluster may take.
const REQUEST_MAX: Duration = Duration::from_secs(10);

/// How long requests are repeated before the job fails.
pub(super) const RETRY_TIMEOUT: Duration = Duration::from_secs(120);

/// The pause between retries.
pub(super) const PAUSE: Duration = Duration::from_millis(100);

/// The interval between progress reports.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// The maximum characters in a message. Every node keeps it in memory.
pub(super) const MESSAGE_CHARS_MAX: usize = 4096;

/// The context of one request of a job.
pub(super) fn request() -> RequestContext {
    RequestContext::until(Instant::now() + REQUEST_MAX)
}

/// Whether a request that can be repeated may succeed later.
pub(super) fn is_transient(error: &Error) -> bool {
    error.is_retryable() || error.code == ErrorCode::Unknown
}

/// Repeats a request while the cluster is unavailable, and for as long as the commit of a spilled transaction takes.
pub(super) async fn persist<'a, T>(
    mut send_request: impl FnMut(RequestContext) -> BoxFuture<'a, Result<T, Error>>,
) -> Result<T, Error> {
    let mut until = Instant::now() + RETRY_TIMEOUT;
    loop {
        match send_request(request()).await {
            Err(error) if error.is(Reason::BehindStagedCommit) => until = Instant::now() + RETRY_TIMEOUT,
            Err(error) if is_transient(&error) && Instant::now() < until => {}
            result => return result,
        }
        sleep(PAUSE).await;
    }
}

fn bounded(message: &str) -> String {
    message.chars().take(MESSAGE_CHARS_MAX).collect()
}

/// See the module.
pub(super) struct Run {
    pub(super) context: Arc<NodeContext>,
    pub(super) kv: KvClient,
    pub(super) attempt: Attempt,
    pub(super) store: StoreClient,
    hold: String,
    progress: Mutex<Progress>,
    /// A problem that does not stop the work. It is shown after the progress message.
    warning: Mutex<Option<String>>,
}

impl Run {
    pub(super) fn new(context: Arc<NodeContext>, attempt: Attempt) -> Self {
        Self {
            kv: KvClient::acting_as(Principal::Job, context.clone()),
            store: StoreClient::for_job(&context.random),
            context,
            attempt,
            hold: job_hold(attempt.job),
            progress: Mutex::default(),
            warning: Mutex::default(),
        }
    }

    /// A concurrent part of this attempt, with its own hold, connections and progress. The caller reports that progress.
    pub(super) fn part(&self, hold: String) -> Self {
        Self { hold, ..Self::new(self.context.clone(), self.attempt) }
    }

    /// The name of the hold that keeps the snapshot while it is read.
    pub(super) fn hold(&self) -> String {
        self.hold.clone()
    }

    /// Claims the job, runs its work, and stores the result.
    pub(super) async fn supervise(&self, work: BoxFuture<'_, Result<String, Error>>) {
        let job = self.attempt.job;
        if let Err(error) = self.command(JobCommand::Claim(self.attempt, self.context.node)).await {
            return tracing::debug!(job, %error, "the job was not claimed");
        }
        tracing::info!(job, attempt = self.attempt.number, "a job has started");
        let result = tokio::select! {
            biased;
            result = work => result,
            () = self.report() => return,
        };

        match &result {
            Ok(result) => tracing::info!(job, result, "a job has succeeded"),
            Err(error) => tracing::warn!(job, %error, "a job has failed"),
        }
        let result = result.map_err(|error| bounded(&error.message));
        if let Err(error) = self.step(JobStep::Finish(result)).await {
            tracing::debug!(job, %error, "the job's result was not stored");
        }
    }

    /// Reports progress until the attempt is superseded.
    async fn report(&self) {
        let (mut reported, mut at) = (self.job().map(|job| job.progress).unwrap_or_default(), Instant::now());
        loop {
            sleep(REPORT_INTERVAL).await;
            let progress = self.status();
            let renews = at.elapsed() > Duration::from_millis(JOB_HOLD_MS / 4)
                && self.context.system().jobs.holds.contains_key(&job_hold(self.attempt.job));
            if progress != reported || renews {
                match self.step(JobStep::Report(progress.clone())).await {
                    Err(error) if error.code == ErrorCode::ConditionFailed => return,
                    Err(_) => {}
                    Ok(_) => (reported, at) = (progress, Instant::now()),
                }
            }
        }
    }

    pub(super) async fn command(&self, command: JobCommand) -> Result<Arc<SystemState>, Error> {
        let command = &command;
        persist(|context| {
            Box::pin(async move { SystemClient::of(&self.kv).change_jobs(command.clone(), &context).await })
        })
        .await
    }

    /// # Errors
    /// `condition_failed` if the job was canceled, or another attempt has started.
    pub(super) async fn step(&self, step: JobStep) -> Result<Arc<SystemState>, Error> {
        self.command(JobCommand::Step(self.attempt, step)).await
    }

    /// The job as this node knows it.
    pub(super) fn job(&self) -> Result<Job, Error> {
        let job = self.context.system().jobs.jobs.get(&self.attempt.job).cloned();
        job.ok_or_else(|| Error::condition_failed("the job has ended"))
    }

    /// The position that the job has stored for a destination.
    pub(super) fn checkpoint(&self, url: &str) -> Option<Checkpoint> {
        self.job().ok()?.checkpoints.remove(url)
    }

    pub(super) async fn save_checkpoint(
        &self,
        url: &str,
        checkpoint: Option<Checkpoint>,
    ) -> Result<(), Error> {
        self.step(JobStep::Checkpoint(url.to_owned(), checkpoint.map(Box::new))).await.map(drop)
    }

    /// See [`SystemClient::wait_for_propagation`].
    pub(super) async fn wait_for_propagation(&self, epoch: Epoch) {
        SystemClient::of(&self.kv).wait_for_propagation(epoch, &request()).await;
    }

    /// See [`SchemaLeases::expire_catalogs`].
    pub(super) async fn expire_catalogs(&self, is_pending: bool) {
        SchemaLeases::of(&self.kv).expire_catalogs(is_pending).await;
    }

    pub(super) async fn now(&self) -> Result<Timestamp, Error> {
        persist(|context| Box::pin(async move { self.kv.timestamp(&context).await })).await
    }

    /// The end of the newest backup to a destination, if it was taken since the job was submitted.
    pub(super) fn last_backup(&self, destination: &Destination) -> Option<Timestamp> {
        let created = self.job().ok()?.created;
        self.context.system().jobs.last_backups.get(&destination.url).copied().filter(|last| *last > created)
    }

    /// Only the submission creates a directory: if it is missing later, its file system is probably not mounted.
    pub(super) async fn open(&self, destination: &Destination, writes: bool) -> Result<Repository, Error> {
        *self.warning() = None;
        let repository = self.store.open(destination, false).await?;
        if writes && repository.is_directory() {
            self.check_mounted(destination, &repository).await?;
        }
        Ok(repository)
    }

    /// Checks that this node's directory is the shared one. Another node that has lost it does not stop the backups.
    async fn check_mounted(&self, destination: &Destination, repository: &Repository) -> Result<(), Error> {
        let sharing = JobAdmin::of(&self.kv).sharing(repository).await?;
        let unshared = sharing.unshared_on.map(|node| JobAdmin::of(&self.kv).not_shared(repository, node));
        match unshared {
            Some(error) if !sharing.is_confirmed => return Err(error),
            Some(error) => *self.warning() = Some(error.message),
            None => {}
        }

        if !sharing.is_confirmed && self.last_backup(destination).is_some() && repository.is_blank().await? {
            return Err(Error::invalid(format!(
                "{} no longer has this schedule's backups: mount it, or start again with `trandb backup create --full`",
                destination.url
            )));
        }
        Ok(())
    }

    fn warning(&self) -> MutexGuard<'_, Option<String>> {
        self.warning.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The progress, with the problems that the work is waiting for or has passed over.
    pub(super) fn status(&self) -> Progress {
        let progress = self.progress().clone();
        let failure = self.store.failure().map(|failure| format!("retrying: {failure}"));
        let message = Some(progress.message).filter(|message| !message.is_empty());
        let parts: Vec<String> = [message, failure, self.warning().clone()].into_iter().flatten().collect();
        Progress { done: progress.done, total: progress.total, message: bounded(&parts.join("; ")) }
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a phase that processes about `total` bytes; zero if that is unknown.
    pub(super) fn phase(&self, message: &str, total: u64) {
        *self.progress() = Progress { done: 0, total, message: bounded(message) };
    }

    pub(super) fn advance(&self, bytes: u64) {
        self.progress().done += bytes;
    }
}

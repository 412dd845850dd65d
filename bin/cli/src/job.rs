//! `job list|wait|cancel`, and waiting for the jobs that other commands submit.

use super::args::{Format, Global};
use super::failure::{FAILED, Failure};
use super::output::{self, Rows};
use super::rows::Meter;
use serde_json::{Value, json};
use std::io::Write;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::{Client, Error};
use trandb_cluster::Reason;
use trandb_cluster::jobs::{JobOptions, JobRequest, JobResponse, JobSpec, JobState, JobView};
use trandb_runtime::calendar::format_time;

/// The initial and the maximum interval between polls of a job.
const POLL_MIN: Duration = Duration::from_millis(20);
const POLL_MAX: Duration = Duration::from_millis(250);

/// How long the cluster may be unreachable while a job is awaited.
const OUTAGE_MAX: Duration = Duration::from_secs(120);

/// How long a new job may be unknown to a node. If the leader fails, the node learns of it only after an election.
const LAG_MAX: Duration = Duration::from_secs(5);

/// The minimum timeout of a request that makes a node read a destination.
const DESTINATION_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Show running and recently finished jobs, and history holds.
    List,
    /// Show a job's progress until it ends; exit 1 unless it succeeds.
    Wait {
        /// The job's ID.
        id: u64,
    },
    /// Cancel a job or a schedule, or release a history hold.
    Cancel {
        /// The ID that `job list` shows.
        id: u64,
    },
}

/// An option of each command that submits a job.
#[derive(clap::Args)]
pub(crate) struct Detach {
    /// Print the job's ID and return at once. A job also continues after ctrl-c.
    #[arg(long)]
    detach: bool,
}

pub(crate) async fn run(command: Command, global: &Global, client: &Client) -> Result<(), Failure> {
    match command {
        Command::List => {
            let JobResponse::Jobs(jobs) = client.job(JobRequest::List).await? else {
                return Err(Error::unexpected_response().into());
            };
            print_list(&jobs, global.output)
        }
        Command::Wait { id } => wait(client, JobRequest::List, id, |_| false, global.output).await,
        Command::Cancel { id } => client.job(JobRequest::Cancel(id)).await.map(drop).map_err(Failure::from),
    }
}

/// A client with a longer timeout, for requests that make a node read a destination.
pub(super) fn long_timeout(client: &Client, global: &Global) -> Client {
    client.with_timeout(DESTINATION_TIMEOUT.max(Duration::from_millis(global.timeout_ms)))
}

impl Detach {
    /// Submits a job, and waits until it has ended or `is_ready`.
    pub(super) async fn submit(
        &self,
        job: (JobSpec, bool),
        is_ready: fn(&JobView) -> bool,
        global: &Global,
        client: &Client,
    ) -> Result<(), Failure> {
        self.submit_with(job, JobOptions::default(), is_ready, global, client).await
    }

    /// Like [`submit`](Self::submit), with job options.
    pub(super) async fn submit_with(
        &self,
        (spec, allows_plaintext): (JobSpec, bool),
        options: JobOptions,
        is_ready: fn(&JobView) -> bool,
        global: &Global,
        client: &Client,
    ) -> Result<(), Failure> {
        #[allow(clippy::disallowed_methods, reason = "the command line is not simulated")]
        let token: u128 = rand::random();
        let request = match options.is_default() {
            true => JobRequest::Submit { token, spec: Box::new(spec), allows_plaintext },
            false => JobRequest::SubmitWith { token, spec: Box::new(spec), allows_plaintext, options },
        };
        let response = long_timeout(client, global).job(request).await.map_err(|error| {
            match !options.is_default() && error.clone().is(Reason::Undecodable) {
                true => Error::invalid(
                    "the node's release lacks this option: complete and finalize the upgrade first",
                ),
                false => error,
            }
        });
        let JobResponse::Job(job) = response? else {
            return Err(Error::unexpected_response().into());
        };
        match self.detach {
            true if global.output == Format::Table => Ok(writeln!(std::io::stdout(), "{}", job.id)?),
            true => print_result(&job, global.output),
            false => wait(client, JobRequest::Status(token), job.id, is_ready, global.output).await,
        }
    }
}

/// Repeats a request that returns the job, and shows its progress.
pub(super) async fn wait(
    client: &Client,
    request: JobRequest,
    id: u64,
    is_ready: fn(&JobView) -> bool,
    format: Format,
) -> Result<(), Failure> {
    let (mut meter, mut total, mut pause, mut answered) = (Meter::new(None), 0, POLL_MIN, Instant::now());
    loop {
        sleep(pause).await;
        pause = (pause + POLL_MIN).min(POLL_MAX);
        let job = match client.job(request.clone()).await {
            Ok(JobResponse::Job(job)) => Some(job),
            Ok(JobResponse::Jobs(jobs)) => jobs.into_iter().find(|job| job.id == id && job.node.is_some()),
            Ok(_) => return Err(Error::unexpected_response().into()),
            Err(error) if error.is_retryable() && answered.elapsed() < OUTAGE_MAX => continue,
            Err(error) => {
                let failure = Failure::from(error);
                return Err(Failure::new(
                    failure.exit,
                    format!("{}; see `trandb job wait {id}`", failure.message),
                ));
            }
        };
        if job.is_none() && answered.elapsed() < LAG_MAX {
            continue;
        }
        let job = job.ok_or_else(|| Failure::new(FAILED, format!("there is no job {id}")))?;
        answered = Instant::now();

        match job.state {
            JobState::Failed => {
                return Err(Failure::new(
                    FAILED,
                    format!("the {} failed: {}", job.kind, job.progress.message),
                ));
            }
            JobState::Canceled => return Err(Failure::new(FAILED, format!("the {} was canceled", job.kind))),
            state if state == JobState::Succeeded || is_ready(&job) => {
                drop(meter);
                return print_result(&job, format);
            }
            _ if job.is_stopped() => {
                return Err(Failure::new(FAILED, format!("the {} has {}", job.kind, job.progress.message)));
            }
            _ if job.progress.total != total => {
                total = job.progress.total;
                meter = Meter::new(Some(total).filter(|total| *total > 0));
            }
            _ => {}
        }
        meter.show(job.progress.done, format!("job {id}: {}", job.progress.message));
    }
}

pub(super) fn print_result(job: &JobView, format: Format) -> Result<(), Failure> {
    let out = &mut std::io::stdout().lock();
    match format {
        Format::Table if job.state.is_active() => {
            Ok(writeln!(out, "the {} is running as job {}", job.kind, job.id)?)
        }
        Format::Table => Ok(writeln!(out, "{}", job.progress.message)?),
        Format::Json => Ok(output::print_json(&rows([job]).into_objects().pop().unwrap_or_default(), out)?),
        Format::Csv => Ok(rows([job]).print(format, out)?),
    }
}

/// A table shortens long cells, so messages follow it in full.
fn print_list(jobs: &[JobView], format: Format) -> Result<(), Failure> {
    let out = &mut std::io::stdout().lock();
    rows(jobs).print(format, out)?;
    let has_error =
        |job: &&JobView| job.state == JobState::Failed || job.state.is_active() && job.node.is_some();
    for job in jobs
        .iter()
        .filter(has_error)
        .filter(|job| format == Format::Table && output::is_cut(&job.progress.message))
    {
        writeln!(out, "\n{}: {}", job.id, job.progress.message)?;
    }
    Ok(())
}

fn rows<'a>(jobs: impl IntoIterator<Item = &'a JobView>) -> Rows {
    let mut rows = Rows::new(&["id", "kind", "state", "node", "since", "percent", "target", "message"]);
    for job in jobs {
        let percent =
            (job.progress.done * 100).checked_div(job.progress.total).filter(|_| job.state.is_active());
        rows.push(vec![
            json!(job.id),
            json!(job.kind),
            json!(job.state.name()),
            job.node.map_or(Value::Null, |node| json!(node.0)),
            json!(format_time(job.created)),
            json!(percent.map(|percent| percent.min(100))),
            json!(job.target),
            json!(job.progress.message),
        ]);
    }
    rows
}

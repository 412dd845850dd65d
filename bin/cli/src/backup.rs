//! `backup create|list|verify|prune|schedule`.

use super::args::Global;
use super::confirm::Confirm;
use super::destination::{HELP, Secrets};
use super::failure::{Failure, USAGE};
use super::job::{self, Detach};
use super::output::Rows;
use serde_json::json;
use trandb_client::{Client, Error};
use trandb_cluster::jobs::{
    COMPRESSION_LEVELS, Destination, JobOptions, JobRequest, JobResponse, JobSpec, JobView, Recurrence,
    Schedule,
};
use trandb_cluster::times::parse_ms;
use trandb_runtime::calendar::format_time;

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Take a consistent backup of the whole cluster. Later ones to the same destination are incremental.
    Create {
        #[command(flatten)]
        target: Target,
        /// Start a new chain with a full backup.
        #[arg(long)]
        full: bool,
        /// Keep history this long for the next incremental backup. It takes disk space; 0 keeps none.
        #[arg(long, value_name = "TIME", default_value = "25h", value_parser = parse_ms)]
        hold: u64,
        /// Allow a backup without a key although the cluster encrypts its data.
        #[arg(long, conflicts_with = "key_file")]
        plaintext: bool,
        #[command(flatten)]
        compression: Compression,
        #[command(flatten)]
        detach: Detach,
    },
    /// Show the backups of a destination, and the moments that they cover.
    List(Target),
    /// Read and check every file; if some are missing or damaged, exit 1 and name them and the restorable backups.
    Verify {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        detach: Detach,
    },
    /// Delete the backups that are older than a retention, after verifying a newer chain.
    Prune {
        #[command(flatten)]
        target: Target,
        /// Every moment of this last period stays restorable: 30d.
        #[arg(long, value_name = "TIME", value_parser = parse_ms)]
        keep: u64,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        detach: Detach,
    },
    /// Take backups regularly, starting now, until `trandb job cancel`.
    Schedule(ScheduleArgs),
}

#[derive(clap::Args)]
pub(crate) struct Target {
    #[arg(value_name = "DEST", help = HELP)]
    url: String,
    #[command(flatten)]
    secrets: Secrets,
}

#[derive(clap::Args)]
pub(crate) struct Compression {
    /// The ZSTD level, from 1 to 22. Higher levels write smaller files and take more CPU time [default: 1].
    #[arg(long, value_name = "LEVEL", allow_negative_numbers = true, value_parser = parse_level)]
    compression_level: Option<u8>,
}

fn parse_level(text: &str) -> Result<u8, String> {
    let (min, max) = COMPRESSION_LEVELS.into_inner();
    let level = text.parse::<u8>().ok().filter(|level| COMPRESSION_LEVELS.contains(level));
    level.ok_or_else(|| format!("expected a level from {min} to {max}"))
}

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("recurrence").required(true).args(["cron", "continuous"]))]
pub(crate) struct ScheduleArgs {
    #[arg(value_name = "DEST", required = true, help = HELP)]
    urls: Vec<String>,
    /// When to run, in UTC: "0 3 * * *" or @hourly.
    #[arg(long, value_name = "EXPRESSION")]
    cron: Option<String>,
    /// Run continuously: every ten seconds, or as in --continuous=1m.
    #[arg(long, value_name = "TIME", num_args = 0..=1, require_equals = true, default_missing_value = "10s", value_parser = parse_ms)]
    continuous: Option<u64>,
    /// Prune what is not needed to restore this last period; by default nothing is deleted.
    #[arg(long, value_name = "TIME", value_parser = parse_ms)]
    keep: Option<u64>,
    /// Take a full backup when the last one is this old [default: 7d, or 1d if continuous].
    #[arg(long, value_name = "TIME", value_parser = parse_ms)]
    full_every: Option<u64>,
    /// Cancel all other schedules, if this one is valid.
    #[arg(long)]
    replace: bool,
    /// Allow backups without a key although the cluster encrypts its data.
    #[arg(long, conflicts_with = "key_file")]
    plaintext: bool,
    #[command(flatten)]
    compression: Compression,
    #[command(flatten)]
    secrets: Secrets,
    #[command(flatten)]
    detach: Detach,
}

impl Target {
    pub(super) fn destination(&self) -> Result<Destination, Failure> {
        self.secrets.destination(&self.url)
    }
}

pub(crate) async fn run(command: Command, global: &Global, client: &Client) -> Result<(), Failure> {
    if global.keyspace.is_some() {
        return Err(Failure::new(
            USAGE,
            "a backup covers the whole cluster; `restore --keyspace` selects one keyspace",
        ));
    }
    let compression_level = match &command {
        Command::Create { compression, .. } | Command::Schedule(ScheduleArgs { compression, .. }) => {
            compression.compression_level
        }
        _ => None,
    };
    let (detach, job) = match command {
        Command::List(target) => return list(target.destination()?, global, client).await,
        Command::Create { target, full, hold, plaintext, detach, .. } => (
            detach,
            (JobSpec::Backup { destination: target.destination()?, is_full: full, hold_ms: hold }, plaintext),
        ),
        Command::Verify { target, detach } => (detach, (JobSpec::Verify(target.destination()?), false)),
        Command::Prune { target, keep, confirm, detach } => {
            confirm.ask(&format!("Delete the older backups in {}?", target.url))?;
            (detach, (JobSpec::Prune(target.destination()?, keep), false))
        }
        Command::Schedule(args) => {
            let spec = JobSpec::Schedule(schedule(&args)?);
            (args.detach, (spec, args.plaintext))
        }
    };
    let options = JobOptions { compression_level, ..JobOptions::default() };
    detach.submit_with(job, options, |job: &JobView| job.kind == "schedule", global, client).await
}

fn schedule(args: &ScheduleArgs) -> Result<Schedule, Failure> {
    const DAY_MS: u64 = 86_400_000;
    if let Some((_, url)) = args.urls.iter().enumerate().find(|(nth, url)| args.urls[..*nth].contains(url)) {
        return Err(Failure::new(USAGE, format!("{url} is listed twice")));
    }
    let (recurrence, full_every_ms) = match args.continuous {
        Some(interval_ms) => (Recurrence::Every(interval_ms), DAY_MS),
        None => (Recurrence::Cron(args.cron.clone().unwrap_or_default()), 7 * DAY_MS),
    };
    Ok(Schedule {
        destinations: args.urls.iter().map(|url| args.secrets.destination(url)).collect::<Result<_, _>>()?,
        recurrence,
        keep_ms: args.keep,
        replaces_others: args.replace,
        full_every_ms: args.full_every.unwrap_or(full_every_ms),
    })
}

async fn list(destination: Destination, global: &Global, client: &Client) -> Result<(), Failure> {
    let (backups, older) =
        match job::long_timeout(client, global).job(JobRequest::Backups(destination)).await? {
            JobResponse::Backups(backups, older) => (backups, older),
            JobResponse::DamagedBackups(backups, older, damage) => {
                eprintln!("trandb: {damage}; `trandb backup verify` shows which backups can be restored");
                (backups, older)
            }
            _ => return Err(Error::unexpected_response().into()),
        };
    if older > 0 {
        eprintln!("trandb: {older} older backups are not shown");
    }
    let mut rows = Rows::new(&["backup", "kind", "from", "to", "versions", "bytes"]);
    for backup in backups {
        rows.push(vec![
            json!(backup.number),
            json!(if backup.since.is_some() { "incremental" } else { "full" }),
            json!(format_time(backup.since.unwrap_or(backup.upto))),
            json!(format_time(backup.upto)),
            json!(backup.records),
            json!(backup.bytes),
        ]);
    }
    Ok(rows.print(global.output, &mut std::io::stdout().lock())?)
}

//! The `standby` commands. All are sent to the standby.

use super::args::{Global, addresses};
use super::failure::{Failure, USAGE};
use super::job::Detach;
use super::output;
use super::standby_change::{Connection, Resync, Update};
use super::switchover::{Promote, Switchover};
use serde_json::json;
use trandb_client::{Client, Error};
use trandb_cluster::jobs::{JobRequest, JobResponse, JobSpec, Primary};
use trandb_runtime::calendar::format_time;

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Copy a primary into this empty cluster, and keep following it. Returns when the copy can be read.
    Start(Start),
    /// Show the primary, the time up to which its transactions are applied, and the lag.
    Status,
    /// Change the primary's addresses or the credentials, after checking that they reach the same primary.
    Update(Update),
    /// Copy the primary again. The old copy stays readable until the new one is complete. With PRIMARY, that may be another cluster.
    Resync(Resync),
    /// Make this cluster writable, after applying the primary's last changes. Fails if the primary answers but cannot be drained.
    Promote(Promote),
    /// Exchange roles with the primary, without loss. Repeating the command resumes it.
    Switchover(Switchover),
}

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("transport").required(true).args(["primary_tls_dir", "plaintext"]))]
pub(crate) struct Start {
    /// Comma-separated native addresses of the primary's nodes.
    #[arg(value_name = "PRIMARY", value_parser = addresses)]
    primary: String,
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    detach: Detach,
}

impl Start {
    fn primary(&self) -> Result<Primary, Failure> {
        Ok(Primary {
            addresses: self.primary.clone(),
            tls_dir: self.connection.tls_dir()?,
            credentials: self.connection.credentials()?,
        })
    }
}

pub(crate) async fn run(command: Command, global: &Global, client: &Client) -> Result<(), Failure> {
    if global.keyspace.is_some() {
        return Err(Failure::new(USAGE, "a standby follows the whole cluster, so --keyspace does not apply"));
    }
    match command {
        Command::Start(start) => {
            start
                .detach
                .submit((JobSpec::Standby(start.primary()?), false), |job| job.is_published, global, client)
                .await
        }
        Command::Update(update) => update.run(global, client).await,
        Command::Resync(resync) => resync.run(global, client).await,
        Command::Status => status(global, client).await,
        Command::Promote(promote) => promote.run(global, client).await,
        Command::Switchover(switchover) => switchover.run(global, client).await,
    }
}

async fn status(global: &Global, client: &Client) -> Result<(), Failure> {
    let JobResponse::Standby { job, applied, now } = client.job(JobRequest::Standby).await? else {
        return Err(Error::unexpected_response().into());
    };
    let state = match job.is_published {
        _ if job.is_stopped() => "stopped",
        true => job.state.name(),
        false => "copying",
    };
    let fields = vec![
        json!(job.id),
        json!(job.target),
        json!(state),
        json!(applied.map(format_time)),
        json!(applied.map(|applied| applied.to_string())),
        json!(applied.map(|applied| now.millis().saturating_sub(applied.millis()))),
        json!(job.progress.message),
    ];
    let headings = &["job", "primary", "state", "applied", "cursor", "lag_ms", "message"];
    Ok(output::print_fields(headings, fields, global.output, &mut std::io::stdout().lock())?)
}

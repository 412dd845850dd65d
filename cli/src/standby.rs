//! `standby start|status|promote`. All three are sent to the standby.

use super::access::read_secret;
use super::args::{Global, addresses};
use super::confirm::Confirm;
use super::destination::absolute;
use super::failure::{Failure, USAGE};
use super::job::{self, Detach};
use super::output;
use serde_json::json;
use std::path::PathBuf;
use trandb_client::{Client, Credentials, Hidden};
use trandb_cluster::jobs::{JobRequest, JobResponse, JobSpec, Primary};
use trandb_runtime::calendar::format_time;

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Copy a primary into this empty cluster, and keep following it. Returns when the copy can be read.
    Start(Start),
    /// Show the primary, the time up to which its transactions are applied, and the lag.
    Status,
    /// Apply the last changes if the primary is reachable, and make this cluster writable.
    Promote {
        #[command(flatten)]
        confirm: Confirm,
    },
}

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("transport").required(true).args(["primary_tls_dir", "plaintext"]))]
pub(crate) struct Start {
    /// Comma-separated native addresses of the primary's nodes.
    #[arg(value_name = "PRIMARY", value_parser = addresses)]
    primary: String,
    /// Directory on every standby node with the primary's ca.pem and a client certificate.
    #[arg(long, value_name = "DIR")]
    primary_tls_dir: Option<PathBuf>,
    /// Connect to the primary without TLS.
    #[arg(long)]
    plaintext: bool,
    /// An administrator of the primary.
    #[arg(long, value_name = "NAME", requires = "primary_password_file")]
    primary_user: Option<String>,
    /// File containing that user's password.
    #[arg(long, value_name = "FILE", requires = "primary_user")]
    primary_password_file: Option<PathBuf>,
    /// File containing an administrator's token, instead of a user.
    #[arg(long, value_name = "FILE", conflicts_with = "primary_user")]
    primary_token_file: Option<PathBuf>,
    #[command(flatten)]
    detach: Detach,
}

impl Start {
    fn primary(&self) -> Result<Primary, Failure> {
        let secret =
            |file: &Option<PathBuf>| file.as_deref().map(|path| read_secret(path).map(Hidden)).transpose();
        let password = self.primary_user.clone().zip(secret(&self.primary_password_file)?);
        let credentials = password.map(|(user, password)| Credentials::Password { user, password });
        Ok(Primary {
            addresses: self.primary.clone(),
            tls_dir: self.primary_tls_dir.as_deref().map(absolute).transpose()?,
            credentials: credentials.or(secret(&self.primary_token_file)?.map(Credentials::Token)),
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
        Command::Status => status(global, client).await,
        Command::Promote { confirm } => {
            confirm.ask("Promote this standby? Stop all writes to the primary first.")?;
            let JobResponse::Job(job) = client.job(JobRequest::Promote).await? else {
                return Err(job::unexpected());
            };
            job::wait(client, JobRequest::List, job.id, |_| false, global.output).await
        }
    }
}

async fn status(global: &Global, client: &Client) -> Result<(), Failure> {
    let JobResponse::Standby { job, applied, now } = client.job(JobRequest::Standby).await? else {
        return Err(job::unexpected());
    };
    let fields = vec![
        json!(job.id),
        json!(job.target),
        json!(if job.is_published { job.state.name() } else { "copying" }),
        json!(applied.map(format_time)),
        json!(applied.map(|applied| applied.to_string())),
        json!(applied.map(|applied| now.millis().saturating_sub(applied.millis()))),
        json!(job.progress.message),
    ];
    let headings = &["job", "primary", "state", "applied", "cursor", "lag_ms", "message"];
    Ok(output::print_fields(headings, fields, global.output, &mut std::io::stdout().lock())?)
}

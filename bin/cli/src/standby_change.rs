//! `standby update|resync`.

use super::args::{Global, addresses};
use super::confirm::Confirm;
use super::destination::absolute;
use super::failure::{Failure, USAGE};
use super::job;
use super::setup::read_secret;
use std::io::Write;
use std::path::PathBuf;
use trandb_client::{Client, Credentials, Error, Hidden};
use trandb_cluster::jobs::{JobRequest, JobResponse, JobView, StandbyChange};

/// How a standby connects to its primary.
#[derive(clap::Args)]
pub(crate) struct Connection {
    /// Directory on every standby node with the primary's ca.pem and a client certificate.
    #[arg(long, value_name = "DIR", conflicts_with = "plaintext")]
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
}

impl Connection {
    pub(super) fn tls_dir(&self) -> Result<Option<String>, Failure> {
        self.primary_tls_dir.as_deref().map(absolute).transpose()
    }

    pub(super) fn credentials(&self) -> Result<Option<Credentials>, Failure> {
        let secret =
            |file: &Option<PathBuf>| file.as_deref().map(|path| read_secret(path).map(Hidden)).transpose();
        let password = self.primary_user.clone().zip(secret(&self.primary_password_file)?);
        let credentials = password.map(|(user, password)| Credentials::Password { user, password });
        Ok(credentials.or(secret(&self.primary_token_file)?.map(Credentials::Token)))
    }
}

#[derive(clap::Args)]
pub(crate) struct Update {
    /// Comma-separated native addresses of the primary's nodes. By default they stay, like all options that are not given.
    #[arg(value_name = "PRIMARY", value_parser = addresses)]
    primary: Option<String>,
    #[command(flatten)]
    connection: Connection,
    /// Connect without a password or token.
    #[arg(long, conflicts_with_all = ["primary_user", "primary_token_file"])]
    no_primary_credentials: bool,
}

#[derive(clap::Args)]
pub(crate) struct Resync {
    #[command(flatten)]
    update: Update,
    #[command(flatten)]
    confirm: Confirm,
    /// Print the job's ID and return at once. The copy also continues after ctrl-c.
    #[arg(long)]
    detach: bool,
}

impl Update {
    fn change(&self, is_resync: bool) -> Result<StandbyChange, Failure> {
        #[allow(clippy::disallowed_methods, reason = "the command line is not simulated")]
        let token: u128 = rand::random();
        Ok(StandbyChange {
            token,
            addresses: self.primary.clone(),
            tls_dir: self.connection.tls_dir()?,
            is_plaintext: self.connection.plaintext,
            credentials: self.connection.credentials()?,
            drops_credentials: self.no_primary_credentials,
            is_resync,
        })
    }

    pub(super) async fn run(&self, global: &Global, client: &Client) -> Result<(), Failure> {
        let change = self.change(false)?;
        let changes_transport = change.tls_dir.is_some() || change.is_plaintext;
        if change.addresses.is_none()
            && !changes_transport
            && change.credentials.is_none()
            && !change.drops_credentials
        {
            return Err(Failure::new(USAGE, "name the new addresses, TLS directory or credentials"));
        }
        send(change, global, client).await.map(drop)
    }
}

impl Resync {
    pub(super) async fn run(&self, global: &Global, client: &Client) -> Result<(), Failure> {
        let change = self.update.change(true)?;
        let source = change.addresses.as_deref().unwrap_or("its primary");
        self.confirm.ask(&format!("Replace all data of this standby with a new copy of {source}?"))?;

        let status = JobRequest::Status(change.token);
        let job = send(change, global, client).await?;
        if self.detach {
            return Ok(writeln!(std::io::stdout(), "{}", job.id)?);
        }
        job::wait(client, status, job.id, |job| job.is_published, global.output).await
    }
}

async fn send(change: StandbyChange, global: &Global, client: &Client) -> Result<JobView, Failure> {
    match job::long_timeout(client, global).job(JobRequest::ChangeStandby(Box::new(change))).await? {
        JobResponse::Job(job) => Ok(job),
        _ => Err(Error::unexpected_response().into()),
    }
}

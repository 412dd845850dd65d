//! `standby promote|switchover`.

use super::args::{Global, addresses};
use super::confirm::Confirm;
use super::destination::absolute;
use super::failure::{FAILED, Failure};
use super::job;
use super::setup::read_secret;
use std::path::PathBuf;
use std::time::Duration;
use trandb_client::{Client, Credentials, Error, Hidden};
use trandb_cluster::jobs::{JobRequest, JobResponse, JobState};
use trandb_cluster::switchover::{Awaited, PromotionRequest, Reverse, explain_old_release};

/// How long a command waits. The cluster's own limits end a promotion earlier, unless the cluster itself is stuck.
const WAIT_MAX: Duration = Duration::from_secs(360);

#[derive(clap::Args)]
pub(crate) struct Promote {
    /// Promote even if the primary answers but cannot be drained. Its missing transactions are lost.
    #[arg(long)]
    accept_loss: bool,
    #[command(flatten)]
    confirm: Confirm,
}

#[derive(clap::Args)]
pub(crate) struct Switchover {
    /// Give up the switchover that is in progress, and make the primary writable again. Either cluster accepts this.
    #[arg(long, conflicts_with_all = ["reverse_addr", "reverse_tls_dir", "reverse_plaintext", "reverse_user", "reverse_token_file"])]
    abandon: bool,
    /// Comma-separated native addresses of this cluster, as the old primary reaches them [default: the advertised ones]
    #[arg(long, value_name = "ADDRS", value_parser = addresses)]
    reverse_addr: Option<String>,
    /// Directory on every node of the old primary with this cluster's ca.pem and a client certificate [default: as --primary-tls-dir]
    #[arg(long, value_name = "DIR")]
    reverse_tls_dir: Option<PathBuf>,
    /// The old primary connects without TLS.
    #[arg(long, conflicts_with = "reverse_tls_dir")]
    reverse_plaintext: bool,
    /// The administrator as whom the old primary connects [default: the credentials of this standby]
    #[arg(long, value_name = "NAME", requires = "reverse_password_file")]
    reverse_user: Option<String>,
    /// File containing that user's password.
    #[arg(long, value_name = "FILE", requires = "reverse_user")]
    reverse_password_file: Option<PathBuf>,
    /// File containing an administrator's token, instead of a user.
    #[arg(long, value_name = "FILE", conflicts_with = "reverse_user")]
    reverse_token_file: Option<PathBuf>,
    #[command(flatten)]
    confirm: Confirm,
}

#[allow(clippy::disallowed_methods, reason = "the command line is not simulated")]
fn token() -> u128 {
    rand::random()
}

impl Promote {
    pub(super) async fn run(self, global: &Global, client: &Client) -> Result<(), Failure> {
        self.confirm.ask("Promote this standby? Stop all writes to the primary first.")?;
        let request = PromotionRequest::Promote { token: token(), accepts_loss: self.accept_loss };
        let response = job::long_timeout(client, global).job(JobRequest::Promotion(request)).await?;
        wait(response, Awaited::Promotion, global, client).await
    }
}

impl Switchover {
    fn reverse(&self) -> Result<Reverse, Failure> {
        let secret =
            |file: &Option<PathBuf>| file.as_deref().map(|path| read_secret(path).map(Hidden)).transpose();
        let password = self.reverse_user.clone().zip(secret(&self.reverse_password_file)?);
        let credentials = password.map(|(user, password)| Credentials::Password { user, password });
        Ok(Reverse {
            addresses: self.reverse_addr.clone(),
            tls_dir: self.reverse_tls_dir.as_deref().map(absolute).transpose()?,
            is_plaintext: self.reverse_plaintext,
            credentials: credentials.or(secret(&self.reverse_token_file)?.map(Credentials::Token)),
        })
    }

    pub(super) async fn run(self, global: &Global, client: &Client) -> Result<(), Failure> {
        let (request, awaited) = if self.abandon {
            (PromotionRequest::Abandon, Awaited::Abandonment)
        } else {
            let reverse = Box::new(self.reverse()?);
            self.confirm
                .ask("Make this standby the primary, and its primary a standby? Writes pause briefly.")?;
            (PromotionRequest::Switchover(token(), reverse), Awaited::Switchover)
        };
        let response = job::long_timeout(client, global)
            .job(JobRequest::Promotion(request))
            .await
            .map_err(explain_old_release)?;
        wait(response, awaited, global, client).await
    }
}

async fn wait(
    response: JobResponse,
    awaited: Awaited,
    global: &Global,
    client: &Client,
) -> Result<(), Failure> {
    let JobResponse::Job(job) = response else { return Err(Error::unexpected_response().into()) };
    if job.state == JobState::Succeeded {
        return job::print_result(&job, global.output);
    }
    let status = JobRequest::Promotion(PromotionRequest::Status(awaited));
    let waited = tokio::time::timeout(WAIT_MAX, job::wait(client, status, job.id, |_| false, global.output));
    waited.await.unwrap_or_else(|_| {
        Err(Failure::new(
            FAILED,
            "there is no result yet: see `trandb standby status`, and repeat the command",
        ))
    })
}

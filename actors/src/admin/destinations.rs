//! Lists backup destinations, and checks them at the submission of a job and before each backup.

use super::JobAdmin;
use crate::mailboxes::ControlCall;
use futures_util::future::join_all;
use std::time::Duration;
use trandb_cluster::jobs::{BackupView, Destination, JobResponse, JobSpec, RestorePoint};
use trandb_cluster::{Error, NodeId};
use trandb_runtime::backup::{CONCURRENT_MANIFESTS, Repository, StoreClient};

/// Backups that a listing shows.
const LISTED_MAX: u64 = 1000;

/// How long a node may take to look for a probe.
const PROBE_MAX: Duration = Duration::from_secs(5);

/// Whether the other nodes see this node's directory. Nodes that do not answer are ignored.
#[derive(Default)]
pub(crate) struct Sharing {
    /// At least one other node sees the directory.
    pub(crate) is_confirmed: bool,
    /// A node that does not see the directory.
    pub(crate) unshared_on: Option<NodeId>,
}

impl JobAdmin<'_> {
    /// The newest backups whose manifests are readable.
    pub(super) async fn list_backups(self, destination: &Destination) -> Result<JobResponse, Error> {
        let repository = StoreClient::for_request(&self.context.random).open(destination, false).await?;
        let extent = repository.existing().await?;
        let (oldest, latest) = extent.numbers.into_inner();
        let first = oldest.max(latest.saturating_sub(LISTED_MAX - 1));

        let (numbers, mut views) = (Vec::from_iter(first..=latest), Vec::new());
        let mut damage = extent.damage.into_iter().next();
        for chunk in numbers.chunks(CONCURRENT_MANIFESTS) {
            for manifest in repository.manifests(chunk).await? {
                match manifest {
                    Ok(manifest) => views.push(BackupView {
                        number: manifest.number,
                        since: manifest.since,
                        upto: manifest.upto,
                        records: manifest.files.iter().map(|file| file.records).sum(),
                        bytes: manifest.bytes(),
                    }),
                    Err(found) => damage = damage.or(Some(found)),
                }
            }
        }
        Ok(match damage {
            Some(damage) => JobResponse::DamagedBackups(views, first - oldest, damage.to_string()),
            None => JobResponse::Backups(views, first - oldest),
        })
    }

    /// Refuses a job that cannot succeed. If the store says that it is temporarily unavailable, the job is accepted and waits for it.
    pub(super) async fn validate_destination(
        self,
        destination: &Destination,
        spec: &JobSpec,
    ) -> Result<(), Error> {
        let client = StoreClient::for_request(&self.context.random);
        let repository = client.open(destination, spec.writes_backups()).await?;
        match self.check_destination(&repository, spec).await {
            Err(_) if client.is_busy() => Ok(()),
            checked => checked,
        }
    }

    async fn check_destination(self, repository: &Repository, spec: &JobSpec) -> Result<(), Error> {
        if !spec.writes_backups() {
            if !matches!(spec, JobSpec::Restore(_, RestorePoint::Backup(_), _)) {
                repository.existing().await?;
            }
            return Ok(());
        }

        repository.check_owner(self.kv.cluster_id().unwrap_or_default()).await?;
        if let JobSpec::Schedule(schedule) = spec {
            repository.check_writable(schedule.keep_ms.is_some()).await?;
        } else if !repository.is_directory() {
            repository.check_writable(false).await?;
        }
        match self.sharing(repository).await?.unshared_on {
            Some(node) => Err(self.not_shared(repository, node)),
            None => Ok(()),
        }
    }

    /// Any node may run a job, so a directory must be the same one on all of them.
    pub(crate) async fn sharing(self, repository: &Repository) -> Result<Sharing, Error> {
        if !repository.is_directory() {
            return Ok(Sharing::default());
        }
        let (probe, state) = (repository.create_probe().await?, self.context.system());
        let others = state.members().map(|(node, _)| node).filter(|&node| node != self.context.node);
        let looks = others.filter(|&node| self.context.is_node_up(node)).map(|node| {
            let call = ControlCall::FindProbe(repository.url().to_owned(), probe.clone());
            async move {
                let response = self.context.call_control(node, call, PROBE_MAX, 256).await;
                response.ok().map(|found| (node, found.is_ok()))
            }
        });
        let responses: Vec<(NodeId, bool)> = join_all(looks).await.into_iter().flatten().collect();
        repository.delete_probe(&probe).await?;
        Ok(Sharing {
            is_confirmed: responses.iter().any(|(_, is_found)| *is_found),
            unshared_on: responses.iter().find(|(_, is_found)| !is_found).map(|(node, _)| *node),
        })
    }

    /// The error for a directory that another node does not see.
    pub(crate) fn not_shared(self, repository: &Repository, node: NodeId) -> Error {
        Error::invalid(format!(
            "{} is not the same directory on {} and {node}: mount it on every node, or use S3",
            repository.url(),
            self.context.node
        ))
    }
}

//! The requests of administrators about jobs. A job is validated here, so that most mistakes are reported before it exists.

use super::JobAdmin;
use crate::replication::Replication;
use crate::system::SystemClient;
use futures_util::future::try_join_all;
use trandb_backend::{CATALOG_OBJECTS, CATALOG_VERSION, FIRST_SQL_JOB_ID, RequestContext};
use trandb_cluster::access::is_sql_keyspace;
use trandb_cluster::jobs::{
    Destination, JobCommand, JobOptions, JobRequest, JobResponse, JobSpec, JobState, JobView, Progress,
    RestoreScope,
};
use trandb_cluster::keyspace::{DEFAULT_KEYSPACE, SQL_CATALOG, check_name, is_hidden};
use trandb_cluster::limits::HISTORY_MS_MAX;
use trandb_cluster::system::SystemState;
use trandb_cluster::wire::ScanRequest;
use trandb_cluster::{Error, Timestamp};
use trandb_runtime::backup::normalize_url;
use trandb_runtime::calendar::{format_time, next_run};

/// Destinations of a schedule.
const DESTINATIONS_MAX: usize = 8;

/// The encoded size of a job's parameters, which every node keeps in memory.
const SPEC_BYTES_MAX: usize = 64 << 10;

fn view_by_token(state: &SystemState, token: u128) -> Option<JobView> {
    state.jobs.jobs.iter().find(|(_, job)| job.token == token).map(|(&id, job)| job.view(id))
}

fn all_views(state: &SystemState) -> Vec<JobView> {
    let holds = state.jobs.holds.iter().map(|(name, hold)| JobView {
        id: hold.id,
        kind: "hold".to_owned(),
        target: name.clone(),
        state: JobState::Running,
        node: None,
        created: hold.at,
        progress: Progress {
            message: format!("holds history until {}", format_time(hold.expires)),
            ..Progress::default()
        },
        is_published: false,
    });
    let holds = holds.chain(state.jobs.lost_holds.iter().map(|(name, lost)| lost.view(name)));
    let mut views: Vec<JobView> =
        state.jobs.jobs.iter().map(|(&id, job)| job.view(id)).chain(holds).collect();
    views.sort_by_key(|view| view.id);
    views
}

fn normalized(destination: &Destination) -> Result<Destination, Error> {
    Ok(Destination { url: normalize_url(&destination.url).map_err(Error::invalid)?, ..destination.clone() })
}

pub(super) fn not_a_standby() -> Error {
    Error::not_found("this cluster is not a standby")
}

impl JobAdmin<'_> {
    pub(crate) async fn job_status(
        self,
        token: u128,
        context: &RequestContext,
    ) -> Result<JobResponse, Error> {
        let state = self.context.system();
        // This node may not have applied the submission yet.
        let job = view_by_token(&state, token)
            .ok_or_else(|| Error::unavailable("the node does not know the job"))?;
        if job.is_published || !job.state.is_active() {
            SystemClient::of(self.kv).wait_for_propagation(state.epoch, context).await;
        }
        Ok(JobResponse::Job(job))
    }

    pub(crate) async fn job(
        self,
        request: JobRequest,
        context: &RequestContext,
    ) -> Result<JobResponse, Error> {
        match request {
            JobRequest::Submit { token, spec, allows_plaintext } => {
                self.submit_job((token, spec), allows_plaintext, JobOptions::default(), context).await
            }
            JobRequest::SubmitWith { token, spec, allows_plaintext, options } => {
                self.submit_job((token, spec), allows_plaintext, options, context).await
            }
            JobRequest::Status(token) => self.job_status(token, context).await,
            JobRequest::List => {
                let backend = self.kv.backend(self.kv.principal.through_sql());
                let sql_jobs = self.context.sql.list_jobs(backend, *context).await;
                Ok(JobResponse::Jobs([all_views(&self.context.system()), sql_jobs].concat()))
            }
            JobRequest::Cancel(id) if id >= FIRST_SQL_JOB_ID => Err(Error::invalid(format!(
                "{id} is the ID of a SQL job: a policy is paused with alter_job, and maintenance cannot be canceled"
            ))),
            JobRequest::Cancel(id) => {
                let state = SystemClient::of(self.kv).change_jobs(JobCommand::Cancel(id), context).await?;
                SystemClient::of(self.kv).wait_for_propagation(state.epoch, context).await;
                Ok(JobResponse::Jobs(all_views(&state)))
            }
            JobRequest::Backups(destination) => self.list_backups(&normalized(&destination)?).await,
            JobRequest::ChangeStandby(change) => Box::pin(self.change_standby(&change, context)).await,
            JobRequest::Standby => {
                let state = self.context.system();
                let (id, job) = state.jobs.standby().ok_or_else(not_a_standby)?;
                let applied = Replication::of(self.kv)
                    .standby_position(context)
                    .await?
                    .map(|position| position.applied);
                Ok(JobResponse::Standby {
                    job: job.view(id),
                    applied,
                    now: self.kv.timestamp(context).await?,
                })
            }
            JobRequest::Promotion(request) => Box::pin(self.promotion(request, context)).await,
        }
    }

    async fn submit_job(
        self,
        (token, mut spec): (u128, Box<JobSpec>),
        allows_plaintext: bool,
        options: JobOptions,
        context: &RequestContext,
    ) -> Result<JobResponse, Error> {
        if view_by_token(&self.context.system(), token).is_none() {
            options.check(&spec).map_err(Error::invalid)?;
            Box::pin(self.validate(&mut spec, allows_plaintext, context)).await?;
            let command = match options.is_default() {
                true => JobCommand::Submit(token, spec, self.context.node),
                false => JobCommand::SubmitWith(token, spec, self.context.node, options),
            };
            SystemClient::of(self.kv).change_jobs(command, context).await?;
        }
        self.job_status(token, context).await
    }

    async fn validate(
        self,
        spec: &mut JobSpec,
        allows_plaintext: bool,
        context: &RequestContext,
    ) -> Result<(), Error> {
        if spec.destinations().len() > DESTINATIONS_MAX
            || trandb_cluster::wire::encode(spec).len() > SPEC_BYTES_MAX
        {
            return Err(Error::invalid(format!(
                "a job has at most {DESTINATIONS_MAX} destinations and {SPEC_BYTES_MAX} bytes of parameters"
            )));
        }
        match &*spec {
            JobSpec::Backup { hold_ms, .. } if *hold_ms > HISTORY_MS_MAX => {
                return Err(Error::invalid("history can be held for at most a year"));
            }
            JobSpec::Schedule(schedule) if schedule.destinations.is_empty() => {
                return Err(Error::invalid("a schedule needs a destination"));
            }
            JobSpec::Schedule(schedule) => {
                next_run(&schedule.recurrence, Timestamp::from_millis(self.context.time.clock.now_ms()))
                    .map_err(Error::invalid)?;
            }
            JobSpec::Restore(_, _, scope) => self.check_restore_target(scope, context).await?,
            JobSpec::Standby(_) => self.check_new(context).await?,
            _ => {}
        }

        let writes = spec.writes_backups();
        for destination in spec.destinations_mut() {
            *destination = normalized(destination)?;
            if writes
                && destination.key.is_none()
                && !allows_plaintext
                && !self.context.config.storage.key.is_empty()
            {
                return Err(Error::invalid(
                    "this cluster encrypts its data: use --key-file, or --plaintext for a backup without encryption",
                ));
            }
        }
        let spec = &*spec;
        let checks: Vec<_> = spec
            .destinations()
            .iter()
            .map(|destination| self.validate_destination(destination, spec))
            .collect();
        try_join_all(checks).await.map(drop)
    }

    async fn check_restore_target(self, scope: &RestoreScope, context: &RequestContext) -> Result<(), Error> {
        match scope {
            RestoreScope::Cluster => self.check_empty(context).await,
            RestoreScope::Keyspace { name, new_name } => {
                [name, new_name].into_iter().try_for_each(|name| check_name(name).map_err(Error::invalid))?;
                if is_sql_keyspace(name) || is_sql_keyspace(new_name) {
                    return Err(Error::invalid(
                        "the keyspace belongs to SQL: restore its database with --database",
                    ));
                }
                match self.kv.keyspace(Some(new_name)) {
                    Ok(_) => Err(Error::invalid(format!("a keyspace called {new_name} already exists"))),
                    Err(_) => self.kv.rules().check_writable(),
                }
            }
            RestoreScope::Database { .. } => self.kv.rules().check_writable(),
        }
    }

    /// Checks that the cluster has no data. It may have users.
    pub(crate) async fn check_empty(self, context: &RequestContext) -> Result<(), Error> {
        let not_empty =
            |what: &str| Error::condition_failed(format!("the cluster is not empty: it has {what}"));
        for name in self.context.system().keyspaces.keys().filter(|name| !is_hidden(name)) {
            let (prefix, what) = match name.as_str() {
                DEFAULT_KEYSPACE => (&b""[..], "keys"),
                SQL_CATALOG => (CATALOG_OBJECTS, "SQL objects"),
                _ => return Err(not_empty(&format!("the keyspace {name}"))),
            };
            let scan = ScanRequest {
                keyspace: Some(name.clone()),
                prefix: prefix.into(),
                limit: 1,
                ..ScanRequest::default()
            };
            if !self.kv.scan(scan, context).await?.entries.is_empty() {
                return Err(not_empty(what));
            }
        }
        Ok(())
    }

    /// The same for a standby. Nodes identify their cached catalog by its version, which the primary's catalog could repeat.
    pub(crate) async fn check_new(self, context: &RequestContext) -> Result<(), Error> {
        self.check_empty(context).await?;
        match self.kv.value_at((SQL_CATALOG, CATALOG_VERSION), None, context).await? {
            Some(_) => Err(Error::condition_failed(
                "the cluster has had SQL objects: a standby starts from new data directories",
            )),
            None => Ok(()),
        }
    }
}

//! Applies the commands of jobs.

use super::SystemState;
use super::apply::Refusal;
use crate::ids::{Epoch, NodeId};
use crate::jobs::{
    Attempt, Destination, JOB_HOLD_MS, Job, JobCommand, JobSpec, JobState, JobStep, LossReason, Progress,
    Publication, StandbyState, job_hold, replicated_name, staged_prefix,
};
use crate::keyspace::{NewKeyspace, is_hidden};
use crate::metadata::MetadataChange;
use crate::switchover::FenceState;
use crate::version::ClusterVersion;

/// Jobs that run at once. At the limit a new one is refused.
const ACTIVE_MAX: usize = 32;

/// Finished jobs that are remembered, and destinations whose last backup is.
const REMEMBERED_MAX: usize = 64;

/// Attempts after which a job fails, unless it is continuous.
const ATTEMPTS_MAX: u32 = 50;

impl SystemState {
    pub(super) fn apply_job(&mut self, epoch: Epoch, command: JobCommand) -> Result<(), Refusal> {
        let was_read_only = self.jobs.read_only_reason();
        self.jobs.revision = epoch.0;
        let result = match command {
            JobCommand::Submit(token, spec, node) => self.submit(epoch, token, *spec, node),
            JobCommand::SubmitWith(token, spec, node, options) => {
                let submitted = self.submit(epoch, token, *spec, node);
                self.jobs.jobs.entry(epoch.0).and_modify(|job| job.options = options);
                submitted
            }
            JobCommand::Claim(attempt, node) => self.claim_job(epoch, attempt, node),
            JobCommand::Step(attempt, step) => self.job_step(epoch, attempt, step),
            JobCommand::Cancel(id) => self.cancel(epoch, id),
            JobCommand::Promote => self.promote(),
            JobCommand::Hold { name, from, lasts_ms } => self.set_hold(epoch.0, name, from, lasts_ms),
            JobCommand::Release(name) => {
                self.jobs.holds.retain(|held, _| name.as_ref().is_some_and(|name| name != held));
                self.jobs.lost_holds.retain(|lost, _| name.as_ref() != Some(lost));
                Ok(())
            }
            JobCommand::Slot(name, owner, command) => self.change_slot(epoch, &name, owner, command),
            JobCommand::Tick => Ok(()),
            JobCommand::Role(token, command) => self.change_role(epoch, token, command),
            JobCommand::ChangeStandby(primary, resync) => self.change_standby(epoch, *primary, resync),
            JobCommand::EndHold(name, hold, reason) => {
                if self.jobs.holds.get(&name) == Some(&hold) {
                    self.lose_hold(name, reason);
                }
                Ok(())
            }
        };
        self.truncate_journal();
        if self.jobs.read_only_reason() != was_read_only {
            self.epoch = epoch;
        }
        result
    }

    pub(super) fn submit(
        &mut self,
        epoch: Epoch,
        token: u128,
        spec: JobSpec,
        node: NodeId,
    ) -> Result<(), Refusal> {
        if self.jobs.jobs.values().any(|job| job.token == token) {
            return Ok(());
        }
        if matches!(&spec, JobSpec::Schedule(schedule) if schedule.replaces_others) {
            let others = self.jobs.active().filter(|(_, job)| matches!(job.spec, JobSpec::Schedule(_)));
            for id in others.map(|(id, _)| id).collect::<Vec<_>>() {
                self.forget_scheduled_backups(id, spec.destinations());
                self.end_job(epoch, id, JobState::Canceled, format!("replaced by job {}", epoch.0));
            }
        }
        if self.jobs.active().count() >= ACTIVE_MAX {
            return Err(format!("{ACTIVE_MAX} jobs are running, which is the limit"));
        }
        let loads_data = |spec: &JobSpec| matches!(spec, JobSpec::Restore(..) | JobSpec::Standby(_));
        if loads_data(&spec) && self.jobs.roles.fence_state(token) != FenceState::Fenced {
            self.check_unfenced()?;
        }
        for (id, other) in self.jobs.active() {
            let is_exclusive = spec.read_only_reason().or(other.spec.read_only_reason()).is_some();
            let shares_destination = spec
                .destinations()
                .iter()
                .any(|own| other.spec.destinations().iter().any(|destination| destination.url == own.url));
            if loads_data(&spec) && loads_data(&other.spec) && is_exclusive
                || spec.writes_backups() && spec.kind() == other.spec.kind() && shares_destination
            {
                return Err(format!(
                    "the {} job {id} is running for {}",
                    other.spec.kind(),
                    other.spec.target()
                ));
            }
        }
        if spec.read_only_reason().is_some() {
            let is_standby = matches!(spec, JobSpec::Standby(_));
            self.lose_slots(if is_standby { LossReason::Standby } else { LossReason::Recovery });
        }
        let job = Job {
            token,
            spec,
            state: JobState::Running,
            node,
            attempt: 0,
            created: self.jobs.now,
            progress: Progress::default(),
            is_published: false,
            following: None,
            options: Default::default(),
            checkpoints: Default::default(),
            standby: StandbyState::default(),
        };
        self.jobs.jobs.insert(epoch.0, job);
        Ok(())
    }

    pub(super) fn active_job(&mut self, id: u64) -> Result<&mut Job, Refusal> {
        let job = self.jobs.jobs.get_mut(&id).ok_or_else(|| format!("there is no job {id}"))?;
        match job.state.is_active() {
            true => Ok(job),
            false => Err(format!("the job {id} has ended: {}", job.state.name())),
        }
    }

    fn claim_job(&mut self, epoch: Epoch, attempt: Attempt, node: NodeId) -> Result<(), Refusal> {
        let job = self.active_job(attempt.job)?;
        if (job.attempt, job.node) == (attempt.number, node) {
            return Ok(());
        }
        if job.attempt + 1 != attempt.number {
            return Err(format!("{} has claimed the job", job.node));
        }
        if attempt.number > ATTEMPTS_MAX && !job.spec.is_continuous() {
            let message = format!("it was interrupted {ATTEMPTS_MAX} times");
            self.end_job(epoch, attempt.job, JobState::Failed, message.clone());
            return Err(message);
        }
        (job.attempt, job.node) = (attempt.number, node);
        if job.checkpoints.is_empty() {
            self.drop_matching(epoch, |name| name.starts_with(&staged_prefix(attempt.job)));
        }
        Ok(())
    }

    fn job_step(&mut self, epoch: Epoch, attempt: Attempt, step: JobStep) -> Result<(), Refusal> {
        let has_version_8 = self.version() >= ClusterVersion::V8;
        let job = self.active_job(attempt.job)?;
        if job.attempt != attempt.number {
            return Err(format!("{} has claimed the job", job.node));
        }
        match step {
            JobStep::Report(progress) => {
                job.progress = progress;
                if let Some(hold) = self.jobs.holds.get_mut(&job_hold(attempt.job)) {
                    hold.expires = self.jobs.now.plus_millis(JOB_HOLD_MS);
                }
            }
            JobStep::Stage(keyspaces) => {
                for new in keyspaces {
                    self.adopt_keyspace(epoch, new)?;
                }
            }
            JobStep::Publish(publication) => self.publish(epoch, attempt.job, *publication)?,
            JobStep::Replay(number, change) => self.replay(epoch, attempt.job, number, *change)?,
            JobStep::BackedUp(destination, upto) => {
                let last = &mut self.jobs.last_backups;
                last.insert(destination, upto);
                let oldest = last.values().min().copied().filter(|_| last.len() > REMEMBERED_MAX);
                last.retain(|_, upto| Some(*upto) != oldest);
                self.jobs.holds.remove(&job_hold(attempt.job));
            }
            JobStep::AdoptAccess(number, access) => self.adopt_access(epoch, attempt.job, number, *access)?,
            JobStep::Restart => self.restart_standby(epoch, attempt.job)?,
            JobStep::Checkpoint(destination, Some(checkpoint)) => {
                _ = job.checkpoints.insert(destination, *checkpoint)
            }
            JobStep::Checkpoint(destination, None) => _ = job.checkpoints.remove(&destination),
            JobStep::Finish(Ok(result)) => self.end_job(epoch, attempt.job, JobState::Succeeded, result),
            // The attempt may not have learned that its copy was published. Ending the job would make the standby writable.
            JobStep::Finish(Err(_)) if has_version_8 && job.following.is_some() => {
                return Err("only a promotion ends a standby".to_owned());
            }
            JobStep::Finish(Err(error)) => self.end_job(epoch, attempt.job, JobState::Failed, error),
        }
        Ok(())
    }

    fn publish(&mut self, epoch: Epoch, id: u64, publication: Publication) -> Result<(), Refusal> {
        let Publication { names, access, following, settings, policies } = publication;
        let is_staged = |(staged, _): &(String, String)| self.keyspaces.contains_key(staged);
        if self.jobs.jobs.get(&id).is_some_and(|job| job.is_published) && !names.iter().any(is_staged) {
            return Ok(());
        }
        if self.jobs.jobs.get(&id).is_some_and(|job| job.state == JobState::Promoting) {
            return Err("the standby is being promoted".to_owned());
        }
        if !names.iter().all(is_staged) {
            return Err("a staged keyspace is missing".to_owned());
        }
        if let Some((_, name)) =
            names.iter().find(|(_, name)| access.is_none() && self.keyspaces.contains_key(name))
        {
            return Err(format!("a keyspace called {name} already exists"));
        }

        for (staged, name) in &names {
            self.remove_keyspace(epoch, name);
            self.rename_keyspace(epoch, staged, name);
        }
        let has_version_8 = self.version() >= ClusterVersion::V8;
        match access {
            Some(access) if has_version_8 && following.is_some() => {
                self.publish_standby(
                    epoch,
                    id,
                    names.iter().map(|(_, name)| name.as_str()).collect(),
                    access,
                )?;
            }
            Some(access) => {
                let access = if has_version_8 { access.without_tokens_of(&self.access) } else { access };
                let mut next = (*self.access).clone();
                next.merge(&access);
                self.replace_access(next, &[], self.jobs.now);
                self.record(MetadataChange::MergeAccess(access));
            }
            None => {}
        }
        if let Some(settings) = settings {
            for setting in crate::settings::ALL {
                self.set_setting(setting.name.to_owned(), settings.0.get(setting.name).copied());
            }
        }
        for (keyspace, policy) in policies {
            // A restore must succeed without the backup's regions. The job reports the policies that were refused.
            _ = self.set_policy(keyspace, policy);
        }
        self.epoch = epoch;
        let job = self.active_job(id)?;
        job.checkpoints.clear();
        (job.is_published, job.following) = (true, following);
        Ok(())
    }

    /// Earlier reads are refused: they would see a part of the load.
    fn rename_keyspace(&mut self, epoch: Epoch, old: &str, new: &str) {
        let Some(id) = self.keyspaces.remove(old) else { return };
        self.keyspaces.insert(new.to_owned(), id);
        self.readable_from.insert(id, self.jobs.now);
        self.record_keyspace(new, id);
        self.epoch = epoch;
    }

    fn replay(&mut self, epoch: Epoch, id: u64, number: u64, change: MetadataChange) -> Result<(), Refusal> {
        let mut following = self.active_job(id)?.following.clone().ok_or("the job is not a standby")?;
        if number != following.journal_next {
            return Ok(());
        }
        match change {
            MetadataChange::Keyspace(source, None) => {
                following.keyspaces.remove(&source).and_then(|name| self.remove_keyspace(epoch, &name));
            }
            MetadataChange::Keyspace(source, Some(mut new)) => {
                if self.version() >= ClusterVersion::V8 {
                    new.name = replicated_name(source, &new.name);
                }
                let old = following.keyspaces.insert(source, new.name.clone());
                self.replay_keyspace(epoch, old, new)?;
            }
            MetadataChange::Access(..) | MetadataChange::MergeAccess(_) | MetadataChange::SetAccess(_) => {
                self.replay_access(epoch, id, change)?;
            }
            // A standby has its own regions, and its own policies for them.
            MetadataChange::Policy(..) => {}
        }
        following.journal_next += 1;
        self.active_job(id)?.following = Some(following);
        Ok(())
    }

    fn replay_keyspace(
        &mut self,
        epoch: Epoch,
        old: Option<String>,
        new: NewKeyspace,
    ) -> Result<(), Refusal> {
        match old {
            None => self.adopt_keyspace(epoch, new).map(drop),
            Some(old) if old == new.name => self.adopt_settings(epoch, &old, new.settings).map(drop),
            Some(old) => {
                self.remove_keyspace(epoch, &new.name);
                self.rename_keyspace(epoch, &old, &new.name);
                Ok(())
            }
        }
    }

    fn cancel(&mut self, epoch: Epoch, id: u64) -> Result<(), Refusal> {
        if self.cancel_hold(id) {
            return Ok(());
        }
        if self.jobs.jobs.get(&id).is_some_and(|job| job.state == JobState::Canceled) {
            return Ok(());
        }
        let job = self.active_job(id)?;
        match (job.is_published, &job.spec) {
            (true, JobSpec::Standby(_)) => Err("a standby ends with `trandb standby promote`".to_owned()),
            (true, _) => Err("the restored data is already being published".to_owned()),
            (false, _) => {
                self.forget_scheduled_backups(id, &[]);
                self.end_job(epoch, id, JobState::Canceled, String::new());
                Ok(())
            }
        }
    }

    pub(super) fn promote(&mut self) -> Result<(), Refusal> {
        let (id, _) = self.jobs.standby().ok_or("this cluster is not a standby")?;
        let job = self.active_job(id)?;
        if !job.is_published {
            return Err(format!("the initial copy is not complete; `trandb job cancel {id}` discards it"));
        }
        job.state = JobState::Promoting;
        Ok(())
    }

    /// No more backups are expected in the destinations of a canceled schedule, so their age must not raise an alert.
    fn forget_scheduled_backups(&mut self, id: u64, continued: &[Destination]) {
        if self.version() >= ClusterVersion::V8
            && let Some(JobSpec::Schedule(schedule)) = self.jobs.jobs.get(&id).map(|job| &job.spec)
        {
            let has = |destinations: &[Destination], url: &str| destinations.iter().any(|it| it.url == url);
            self.jobs.last_backups.retain(|url, _| !has(&schedule.destinations, url) || has(continued, url));
        }
    }

    fn end_job(&mut self, epoch: Epoch, id: u64, state: JobState, message: String) {
        let Ok(job) = self.active_job(id) else { return };
        (job.state, job.progress.message, job.following) = (state, message, None);
        job.standby = StandbyState::default();
        job.spec.erase_secrets();
        job.checkpoints.clear();
        let was_standby = matches!(job.spec, JobSpec::Standby(_));
        if was_standby {
            let result = job.progress.message.clone();
            self.end_standby_role(id, &result);
        }

        // No restore can run beside a standby, so all hidden keyspaces are its own or copies of its primary's.
        self.drop_matching(epoch, |name| {
            name.starts_with(&staged_prefix(id)) || was_standby && is_hidden(name)
        });
        self.jobs.holds.remove(&job_hold(id));
        if self.version() >= ClusterVersion::V8 {
            // The holds of a schedule's destinations.
            let prefix = format!("{} ", job_hold(id));
            self.jobs.holds.retain(|name, _| !name.starts_with(&prefix));
        }
        let finished =
            || self.jobs.jobs.iter().filter(|(other, job)| **other != id && !job.state.is_active());
        if let Some((&oldest, _)) = finished().next().filter(|_| finished().count() >= REMEMBERED_MAX) {
            self.jobs.jobs.remove(&oldest);
        }
    }

    pub(super) fn drop_matching(&mut self, epoch: Epoch, is_dropped: impl Fn(&str) -> bool) {
        let names: Vec<String> = self.keyspaces.keys().filter(|name| is_dropped(name)).cloned().collect();
        for name in names {
            self.remove_keyspace(epoch, &name);
        }
    }
}

//! Applies the commands of promotions and switchovers.

use super::apply::Refusal;
use super::{SystemCommand, SystemState};
use crate::error::Error;
use crate::ids::{ClusterId, Epoch, KeyspaceId, NodeId};
use crate::jobs::{Attempt, Following, HOLD_MS_DEFAULT, JobSpec, JobState, job_hold, standby_keyspace};
use crate::keyspace::{KeyKind, NewKeyspace, Placement, SQL_CATALOG, is_hidden};
use crate::switchover::{
    Demoted, Demotion, FENCED, Fence, FenceState, Goal, Promotion, RoleCommand, WriteFence,
};
use std::collections::BTreeSet;

fn standby_hold(standby: ClusterId) -> String {
    format!("standby {standby}")
}

impl SystemState {
    pub(super) fn change_role(
        &mut self,
        epoch: Epoch,
        token: u128,
        command: RoleCommand,
    ) -> Result<(), Refusal> {
        match command {
            RoleCommand::Begin(goal) => self.begin_promotion(token, goal)?,
            RoleCommand::Abandon => {
                let now = self.jobs.now;
                if let Some(promotion) = self.pending_promotion(token) {
                    (promotion.is_abandoned, promotion.successor, promotion.since) = (true, None, now);
                }
            }
            RoleCommand::Demoting(attempt) => self.begin_demoting(epoch, token, attempt)?,
            RoleCommand::Fail(attempt, reason) => self.fail_promotion(epoch, token, attempt, reason)?,
            RoleCommand::Fence(standby) => self.raise_fence(epoch, token, standby)?,
            RoleCommand::Release if self.jobs.roles.fence_state(token) == FenceState::Demoted => {}
            RoleCommand::Release => self.jobs.roles.release(token),
            RoleCommand::Demote(demotion, node) => self.demote(epoch, token, *demotion, node)?,
        }
        self.epoch = epoch;
        Ok(())
    }

    /// Refuses a change of keyspaces or users that passed its node's read-only check before the fence.
    pub(super) fn check_fence(&self, command: &SystemCommand) -> Result<(), Refusal> {
        let is_write = match command {
            SystemCommand::MakeKeyspace(new) => new.name != SQL_CATALOG,
            SystemCommand::MakeTableKeyspace { .. }
            | SystemCommand::AlterKeyspace { .. }
            | SystemCommand::MergeKeyspaceSettings(..)
            | SystemCommand::DropKeyspace { .. }
            | SystemCommand::Access(_) => true,
            _ => false,
        };
        if is_write { self.check_unfenced() } else { Ok(()) }
    }

    pub(super) fn check_unfenced(&self) -> Result<(), Refusal> {
        match self.jobs.roles.fence {
            Some(_) => Err(Error::read_only(self.jobs.read_only_reason().unwrap_or(FENCED)).message),
            None => Ok(()),
        }
    }

    /// Checks that this standby can switch over with this cluster.
    ///
    /// # Errors
    /// The reason why it cannot.
    pub fn check_switchover(&self, standby: ClusterId) -> Result<(), String> {
        if self.jobs.standby().is_some() {
            return Err("it is a standby itself".to_owned());
        }
        if let Some((id, _)) = self.jobs.active().find(|(_, job)| matches!(job.spec, JobSpec::Restore(..))) {
            return Err(format!("the restore job {id} is running"));
        }
        match &self.jobs.roles.fence {
            Some(fence) if fence.standby != standby => Err("another standby is switching over".to_owned()),
            _ => Ok(()),
        }
    }

    /// Records the end of a standby's job, after which the cluster is writable.
    pub(super) fn end_standby_role(&mut self, job: u64, result: &str) {
        let roles = &mut self.jobs.roles;
        if let Some(token) = roles.fence.as_ref().map(|fence| fence.token) {
            roles.release(token);
        }
        if let Some(promotion) = roles.promotion.as_mut().filter(|it| it.job == job && it.outcome.is_none()) {
            promotion.end(Ok(result.to_owned()));
        }
    }

    fn pending_promotion(&mut self, token: u128) -> Option<&mut Promotion> {
        self.jobs.roles.promotion.as_mut().filter(|it| it.token == token && it.outcome.is_none())
    }

    /// A promotion replaces whatever is in progress. A switchover joins one that is in progress.
    fn begin_promotion(&mut self, token: u128, goal: Goal) -> Result<(), Refusal> {
        if self.jobs.roles.promotion.as_ref().is_some_and(|promotion| promotion.token == token) {
            return Ok(());
        }
        let (job, standby) = self.jobs.standby().ok_or("this cluster is not a standby")?;
        let (is_promoting, since) = (standby.state == JobState::Promoting, self.jobs.now);
        if standby.standby.resync.is_some() && matches!(goal, Goal::Switchover(_)) {
            return Err("the standby is copying its primary again".to_owned());
        }
        if let Goal::Switchover(reverse) = &goal
            && is_promoting
        {
            let running = self.jobs.roles.promotion.as_mut();
            let running = running.filter(|it| it.outcome.is_none() && it.is_switchover());
            let running = running.ok_or("this standby is being promoted")?;
            (running.successor, running.since) = (Some((token, reverse.clone())), since);
            return Ok(());
        }

        self.promote()?;
        self.jobs.roles.promotion = Some(Promotion {
            token,
            job,
            goal,
            since,
            is_demoting: false,
            is_abandoned: false,
            successor: None,
            outcome: None,
        });
        Ok(())
    }

    /// The primary that the current attempt of a standby's job follows.
    fn primary_of(&self, attempt: Attempt) -> Result<ClusterId, Refusal> {
        let job = self.jobs.jobs.get(&attempt.job).filter(|job| job.attempt == attempt.number);
        let following = job.and_then(|job| job.following.as_ref());
        following.map(|following| following.primary).ok_or_else(|| "the attempt was superseded".to_owned())
    }

    fn begin_demoting(&mut self, epoch: Epoch, token: u128, attempt: Attempt) -> Result<(), Refusal> {
        let primary = self.primary_of(attempt)?;
        let promotion = self.pending_promotion(token).filter(|promotion| !promotion.is_abandoned);
        if promotion.ok_or("the switchover has ended")?.is_demoting {
            return Ok(());
        }
        self.set_hold(epoch.0, standby_hold(primary), None, HOLD_MS_DEFAULT)?;
        let now = self.jobs.now;
        if let Some(promotion) = self.pending_promotion(token) {
            (promotion.is_demoting, promotion.since) = (true, now);
        }
        Ok(())
    }

    fn fail_promotion(
        &mut self,
        epoch: Epoch,
        token: u128,
        attempt: Attempt,
        reason: String,
    ) -> Result<(), Refusal> {
        let primary = self.primary_of(attempt)?;
        let Some(promotion) = self.pending_promotion(token) else { return Ok(()) };
        let (successor, was_demoting) = (promotion.successor.take(), promotion.is_demoting);
        promotion.end(Err(reason));
        if was_demoting {
            self.jobs.holds.remove(&standby_hold(primary));
            self.jobs.holds.remove(&job_hold(attempt.job));
        }
        let job = self.active_job(attempt.job)?;
        job.state = JobState::Running;
        if job.standby.resync.is_some() {
            // The promotion has interrupted the copy.
            self.restart_standby(epoch, attempt.job)?;
        }
        if let Some((token, reverse)) = successor {
            self.begin_promotion(token, Goal::Switchover(reverse))?;
        }
        Ok(())
    }

    fn raise_fence(&mut self, epoch: Epoch, token: u128, standby: ClusterId) -> Result<(), Refusal> {
        if self.jobs.roles.fence_state(token) != FenceState::Open {
            return Ok(());
        }
        self.check_switchover(standby)?;
        if let Some(earlier) = self.jobs.roles.fence.as_ref().map(|fence| fence.token) {
            self.jobs.roles.release(earlier);
        }
        let writes = WriteFence { last_keyspace: self.last_keyspace.max(KeyspaceId::DEFAULT.number()) };
        self.jobs.roles.fence =
            Some(Fence { token, index: epoch.0, at: self.jobs.now, standby, writes, demoted: None });
        Ok(())
    }

    fn demote(&mut self, epoch: Epoch, token: u128, demotion: Demotion, node: NodeId) -> Result<(), Refusal> {
        let Some(fence) = self.jobs.roles.undecided_fence().filter(|fence| fence.token == token).cloned()
        else {
            return Ok(());
        };
        let Demotion { applied, baseline, catalog_version, reverse, return_path } = demotion;
        let mut keyspaces = baseline.metadata.keyspaces;
        keyspaces.retain(|_, keyspace| !is_hidden(&keyspace.name));
        // Either cluster may have created the catalog's keyspace while it was read-only.
        let is_copied = |name: &&String| !is_hidden(name) && name.as_str() != SQL_CATALOG;
        let theirs: BTreeSet<&String> = keyspaces.values().map(|it| &it.name).filter(is_copied).collect();
        let ours: BTreeSet<&String> = self.keyspaces.keys().filter(is_copied).collect();
        if applied < fence.at || theirs != ours {
            return Err("the standby lacks some of its changes".to_owned());
        }

        let catalog = keyspaces.values().find(|keyspace| keyspace.name == SQL_CATALOG);
        if let Some(catalog) = catalog.filter(|_| !self.keyspaces.contains_key(SQL_CATALOG)) {
            self.adopt_keyspace(epoch, catalog.clone())?;
        }
        let position = NewKeyspace {
            name: standby_keyspace(self.cluster_id.unwrap_or_default()),
            placement: Placement::Hash,
            keys: KeyKind::Bytes,
            compression: Default::default(),
            bounds: Vec::new(),
            settings: Default::default(),
        };
        let name = position.name.clone();
        self.adopt_keyspace(epoch, position)?;
        if let Err(refusal) = self.submit(epoch, token, JobSpec::Standby(reverse), node) {
            self.remove_keyspace(epoch, &name);
            return Err(refusal);
        }

        let names = keyspaces.into_iter().map(|(id, keyspace)| (id, keyspace.name)).collect();
        let job = self.jobs.jobs.get_mut(&epoch.0).ok_or("a job has the switchover's token")?;
        job.is_published = true;
        job.following = Some(Following {
            primary: baseline.cluster,
            keyspaces: names,
            journal_next: baseline.journal_next,
        });
        self.jobs.holds.remove(&standby_hold(fence.standby));
        let demoted =
            Demoted { resumes_at: baseline.at, origin: baseline.origin, catalog_version, return_path };
        self.jobs.roles.fence = Some(Fence { demoted: Some(demoted), ..fence });
        self.jobs.roles.promotion = None;
        self.adopt_access(epoch, epoch.0, baseline.journal_next, baseline.metadata.access)
    }
}

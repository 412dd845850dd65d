//! Applies a standby's changes of users, and the commands that redirect it or copy its primary again.

use super::SystemState;
use super::apply::Refusal;
use crate::access::{Access, AccessCommand};
use crate::ids::{ClusterId, Epoch};
use crate::jobs::{JobSpec, JobState, Primary, Progress, STANDBY_PREFIX, staged_prefix};
use crate::metadata::{Metadata, MetadataChange};
use crate::version::ClusterVersion;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl SystemState {
    /// The ID that names this standby's position keyspace and its hold on the primary: the cluster's ID when it became a standby.
    pub fn standby_id(&self) -> ClusterId {
        let following = self.jobs.standby().and_then(|(_, job)| job.following.as_ref());
        // A primary that is a standby has such a keyspace too.
        let is_own =
            |name: &String| following.is_some_and(|it| it.keyspaces.values().all(|other| other != name));
        let names = self.keyspaces.seek(|name| name.as_str() < STANDBY_PREFIX).map(|(name, _)| name);
        let own = names.take_while(|name| name.starts_with(STANDBY_PREFIX)).find(|name| is_own(name));
        own.and_then(|name| name[STANDBY_PREFIX.len()..].parse().ok()).or(self.cluster_id).unwrap_or_default()
    }

    /// Whether this standby was recovered from a minority after its copy. Its partitions may then be at different positions.
    pub fn is_recovered_standby(&self) -> bool {
        let copied_by = self.jobs.standby().and_then(|(_, job)| job.standby.copied_by);
        Some(copied_by.unwrap_or_else(|| self.standby_id())) != self.cluster_id
    }

    pub(super) fn change_standby(
        &mut self,
        epoch: Epoch,
        primary: Primary,
        resync: Option<(u128, ClusterId)>,
    ) -> Result<(), Refusal> {
        let (id, _) = self.jobs.standby().ok_or("this cluster is not a standby")?;
        let job = self.active_job(id)?;
        match resync {
            Some((token, _)) if token == job.token => return Ok(()),
            Some(_) if job.state != JobState::Running => {
                return Err("the standby is being promoted".to_owned());
            }
            Some((token, cluster)) => (job.token, job.standby.resync) = (token, Some(cluster)),
            None => {}
        }
        (job.spec, job.progress) = (JobSpec::Standby(primary), Progress::default());
        self.restart_standby(epoch, id)
    }

    /// Supersedes the current attempt, and the next one in case a node is already claiming it with the old parameters.
    pub(super) fn restart_standby(&mut self, epoch: Epoch, id: u64) -> Result<(), Refusal> {
        self.active_job(id)?.attempt += 2;
        self.drop_matching(epoch, |name| name.starts_with(&staged_prefix(id)));
        Ok(())
    }

    /// Completes a standby's copy, whose keyspaces have these names. After a resync, all others are dropped.
    pub(super) fn publish_standby(
        &mut self,
        epoch: Epoch,
        id: u64,
        names: BTreeSet<&str>,
        access: Access,
    ) -> Result<(), Refusal> {
        let (copied_by, job) = (self.cluster_id, self.active_job(id)?);
        (job.standby.resync, job.standby.copied_by) = (None, copied_by);
        if job.is_published {
            self.drop_matching(epoch, |name| !names.contains(name));
        }
        self.mirror_access(epoch, id, access.clone(), MetadataChange::MergeAccess(access))
    }

    /// Starts mirroring the primary's users, if they are those before the next journal entry.
    pub(super) fn adopt_access(
        &mut self,
        epoch: Epoch,
        id: u64,
        number: u64,
        access: Access,
    ) -> Result<(), Refusal> {
        if self.active_job(id)?.following.as_ref().is_none_or(|following| following.journal_next != number) {
            return Ok(());
        }
        self.mirror_access(epoch, id, access.clone(), MetadataChange::MergeAccess(access))
    }

    /// Applies a journal entry that changes the primary's users.
    pub(super) fn replay_access(
        &mut self,
        epoch: Epoch,
        id: u64,
        change: MetadataChange,
    ) -> Result<(), Refusal> {
        let Some(primary) = self.active_job(id)?.standby.primary_access.clone() else {
            return self.replay_access_unmirrored(epoch, id, change);
        };
        let primary = Access { roles: self.access.roles.clone(), ..Access::clone(&primary) };
        let next = after(&primary, &change).map_err(|why| {
            format!("a change of the primary's users does not follow from the earlier ones: {why}")
        })?;
        self.mirror_access(epoch, id, next, change)
    }

    /// Applies the entry to the standby's own users, as the nodes of cluster version 7 do. It can be refused there, for example because
    /// the standby had a role of the same name. [`Self::adopt_access`] corrects the result as soon as the standby has caught up at version 8.
    fn replay_access_unmirrored(
        &mut self,
        epoch: Epoch,
        id: u64,
        change: MetadataChange,
    ) -> Result<(), Refusal> {
        if let MetadataChange::SetAccess(access) = &change
            && self.version() >= ClusterVersion::V8
        {
            return self.mirror_access(epoch, id, access.clone(), change);
        }
        if let Ok(next) = after(&self.access, &change) {
            self.replace_access(next, commands_of(&change), self.jobs.now);
            self.epoch = epoch;
            self.record(change);
        }
        Ok(())
    }

    /// This cluster's journal gets the primary's `change` if that has the same effect here, because every cluster version can read it.
    fn mirror_access(
        &mut self,
        epoch: Epoch,
        id: u64,
        primary: Access,
        change: MetadataChange,
    ) -> Result<(), Refusal> {
        let mut previous = self.active_job(id)?.standby.primary_access.take();
        let mut own = self.access.clone();
        // Users are matched by name. A renamed one keeps its ID and password, unless an administrator of the standby has the new name.
        for command in commands_of(&change) {
            if let AccessCommand::DropUser { name } = command {
                // A later command may take its name.
                Arc::make_mut(&mut own).users.remove(name);
                previous.iter_mut().for_each(|previous| _ = Arc::make_mut(previous).users.remove(name));
            } else if let AccessCommand::Rename { name, to } = command
                && let Ok(renamed) = own.renamed(name, to)
            {
                own = Arc::new(renamed);
                previous = previous.map(|previous| previous.renamed(name, to).map_or(previous, Arc::new));
            }
        }
        let next = own.mirroring(previous.as_deref(), &primary);
        let stored = Access { roles: BTreeMap::new(), ..primary };
        self.active_job(id)?.standby.primary_access = Some(Arc::new(stored));
        if next != *self.access {
            let is_equivalent = after(&self.access, &change).is_ok_and(|changed| changed == next);
            self.replace_access(next.clone(), commands_of(&change), self.jobs.now);
            self.record(if is_equivalent { change } else { MetadataChange::SetAccess(next) });
            self.epoch = epoch;
        }
        Ok(())
    }
}

fn commands_of(change: &MetadataChange) -> &[AccessCommand] {
    if let MetadataChange::Access(_, command) = change { command.parts() } else { &[] }
}

fn after(access: &Access, change: &MetadataChange) -> Result<Access, Refusal> {
    let mut metadata = Metadata { access: access.clone(), ..Metadata::default() };
    metadata.apply(change).map(|()| metadata.access)
}

//! Records the changes of keyspaces and users, and maintains the history holds that need them.

use super::apply::Refusal;
use super::{PartitionInfo, SystemCommand, SystemState};
use crate::ids::{KeyspaceId, PartitionId};
use crate::jobs::{HOLD_MS_DEFAULT, Hold, JobSpec, LossReason, LostHold, is_job_hold, is_standby_hold};
use crate::keyspace::NewKeyspace;
use crate::metadata::{JournalEntry, Metadata, MetadataChange};
use crate::timestamp::Timestamp;
use crate::version::ClusterVersion;
use std::collections::BTreeSet;

/// Entries of the journal, and partitions of dropped keyspaces that are kept. Beyond either limit the oldest hold is lost.
/// The journal is part of the system group's snapshot, and each partition costs memory.
const LIMITS: (u64, usize) = (100_000, 512);

/// The journal's limits when replaying a log of cluster version 8 or 9.
const V8_LIMITS: (u64, usize) = (32_768, 512);

/// The journal's limits when replaying a log from before cluster version 8.
const OLD_LIMITS: (u64, usize) = (4096, 256);

/// Further changes wait while a running backup or standby is behind by so many entries or partitions.
const BACKLOG: (u64, usize) = (2048, 128);

/// A standby or schedule counts as running for this long after it has moved its hold.
const RUNNING_MS: u64 = 60_000;

/// Lost holds that are remembered. At the limit the oldest is forgotten.
const LOST_HOLDS_MAX: usize = 256;

/// Holds of a cluster. At the limit a new one is refused.
const HOLDS_MAX: usize = 256;

impl SystemState {
    /// The keyspaces, users and placement policies.
    pub fn metadata(&self) -> Metadata {
        let keyspaces = self.keyspaces.iter().map(|(name, &id)| (id, self.definition(name, id)));
        Metadata { keyspaces: keyspaces.collect(), access: (*self.access).clone(), policies: self.policies() }
    }

    fn definition(&self, name: &str, id: KeyspaceId) -> NewKeyspace {
        NewKeyspace {
            name: name.to_owned(),
            placement: id.placement(),
            keys: id.keys(),
            compression: id.compression(),
            bounds: if id.placement().is_ordered() { self.bounds_of(id) } else { Vec::new() },
            settings: self.settings_of(id),
        }
    }

    /// Records the current definition of a keyspace.
    pub(super) fn record_keyspace(&mut self, name: &str, id: KeyspaceId) {
        self.record(MetadataChange::Keyspace(id, Some(self.definition(name, id))));
    }

    pub(super) fn record(&mut self, change: MetadataChange) {
        self.record_at(self.jobs.now, change);
    }

    pub(super) fn record_at(&mut self, at: Timestamp, change: MetadataChange) {
        if self.version() < ClusterVersion::V4 {
            return;
        }
        self.jobs.journal.push(JournalEntry { at, change });
        self.truncate_journal();
        while self.retained_partitions() > self.journal_limits().1 {
            self.jobs.journal.discard_oldest();
            self.truncate_journal();
        }
    }

    fn journal_limits(&self) -> (u64, usize) {
        match self.version() {
            version if version >= ClusterVersion::V10 => LIMITS,
            version if version >= ClusterVersion::V8 => V8_LIMITS,
            _ => OLD_LIMITS,
        }
    }

    /// Whether a partition belongs to a dropped keyspace. It serves no client, and stays only until no hold needs its history.
    pub fn is_of_dropped_keyspace(&self, partition: PartitionId) -> bool {
        let keyspace = self.partitions.get(&partition).and_then(|info| info.territory.keyspace);
        keyspace
            .is_some_and(|ring| self.dropped_keyspaces.contains(&ring) || self.is_dropped_policy_group(ring))
    }

    /// The active partitions that clients can use.
    pub fn live_partitions(&self) -> impl Iterator<Item = (PartitionId, &PartitionInfo)> {
        self.active_partitions().filter(|(id, _)| !self.is_of_dropped_keyspace(*id))
    }

    fn retained_partitions(&self) -> usize {
        self.owners_of_dropped().filter(|id| self.jobs.journal.retains(*id)).count()
    }

    /// The keyspace of each partition that belongs to a dropped one.
    fn owners_of_dropped(&self) -> impl Iterator<Item = KeyspaceId> {
        let owners = self.partitions.values().filter_map(|info| info.territory.keyspace);
        owners.filter(|id| self.dropped_keyspaces.contains(id))
    }

    fn partitions_of_dropped(&self, keyspaces: impl Iterator<Item = KeyspaceId>) -> usize {
        let mut owners: Vec<KeyspaceId> = self.owners_of_dropped().collect();
        if !owners.is_empty() {
            let keyspaces: BTreeSet<KeyspaceId> = keyspaces.collect();
            owners.retain(|id| keyspaces.contains(id));
        }
        owners.len()
    }

    /// The dropped keyspaces that a hold retains. Before cluster version 8 a hold can be older than the journal.
    fn dropped_since(&self, hold: &Hold) -> impl Iterator<Item = KeyspaceId> {
        let journal = &self.jobs.journal;
        journal.dropped_since(if hold.journal_next <= journal.next() { hold.journal_next } else { 0 })
    }

    /// Whether a hold retains one of these dropped keyspaces.
    pub fn needs_any(&self, hold: &Hold, keyspaces: &BTreeSet<KeyspaceId>) -> bool {
        !keyspaces.is_empty() && self.dropped_since(hold).any(|id| keyspaces.contains(&id))
    }

    /// Whether a command should wait, because it would add to the backlog of a backup or standby that is running.
    pub fn is_backlogged(&self, command: &SystemCommand, now: Timestamp) -> bool {
        let dropped = match command {
            SystemCommand::DropKeyspace { name } => self.keyspaces.get(name).copied(),
            SystemCommand::MakeKeyspace(_)
            | SystemCommand::MakeTableKeyspace { .. }
            | SystemCommand::AlterKeyspace { .. }
            | SystemCommand::MergeKeyspaceSettings(..)
            | SystemCommand::Access(_)
            | SystemCommand::PrepareAccess(_) => None,
            _ => return false,
        };
        let running = self.jobs.holds.iter().filter(|(name, hold)| self.is_in_use(name, hold, now));
        let Some((name, hold)) = running.min_by_key(|(_, hold)| hold.journal_next) else { return false };

        // A job cannot move its hold before it ends, so waiting for it helps only near the limits.
        let (entries_max, partitions_max) = self.journal_limits();
        let (entries, partitions) =
            if is_job_hold(name) { (entries_max / 2, partitions_max / 2) } else { BACKLOG };
        let has_own = |id| self.partitions.values().any(|info| info.territory.keyspace == Some(id));
        self.jobs.journal.next().saturating_sub(hold.journal_next) >= entries
            || dropped.is_some_and(has_own)
                && self.partitions_of_dropped(self.dropped_since(hold)) >= partitions
    }

    /// Whether the owner of a hold is about to move it.
    fn is_in_use(&self, name: &str, hold: &Hold, now: Timestamp) -> bool {
        let is_scheduled = self.jobs.active().any(|(_, job)| {
            matches!(job.spec, JobSpec::Schedule(_))
                && job.spec.destinations().iter().any(|it| it.url == name)
        });
        is_job_hold(name)
            || is_standby_hold(name)
                && now.plus_millis(HOLD_MS_DEFAULT) < hold.expires.plus_millis(RUNNING_MS)
            || is_scheduled && now < hold.at.plus_millis(RUNNING_MS)
    }

    /// Ends the holds that exceed the journal, and discards the entries that no other one needs.
    pub(super) fn truncate_journal(&mut self) {
        let (now, next) = (self.jobs.now, self.jobs.journal.next());
        self.jobs.journal.truncate(next.saturating_sub(self.journal_limits().0));
        if self.version() >= ClusterVersion::V8 {
            self.lose_holds(LossReason::Limit, |state, hold| state.is_discarded(hold.journal_next));
        } else {
            self.jobs.holds.retain(|_, hold| now < hold.expires);
        }
        let needed = self.jobs.holds.values().map(|hold| hold.journal_next).min().unwrap_or(next);
        self.jobs.journal.truncate(needed);
    }

    fn is_discarded(&self, number: u64) -> bool {
        number < self.jobs.journal.next() && self.jobs.journal.since(number).is_none()
    }

    /// Ends the holds that need one of these partitions, which start again without their data.
    pub(super) fn lose_history_of(&mut self, partitions: &BTreeSet<PartitionId>) {
        if self.version() >= ClusterVersion::V8 {
            let keyspaces =
                partitions.iter().filter_map(|id| self.partitions.get(id)?.territory.keyspace).collect();
            self.lose_holds(LossReason::Replicas, |state, hold| state.needs_any(hold, &keyspaces));
            self.truncate_journal();
        }
    }

    fn lose_holds(&mut self, reason: LossReason, is_lost: impl Fn(&Self, &Hold) -> bool) {
        let lost = self.jobs.holds.iter().filter(|(_, hold)| is_lost(self, hold));
        let names: Vec<String> = lost.map(|(name, _)| name.clone()).collect();
        for name in names {
            self.lose_hold(name, reason);
        }
    }

    pub(super) fn lose_hold(&mut self, name: String, reason: LossReason) {
        self.invalidate_slot(&name, reason);
        let jobs = &mut self.jobs;
        let Some(hold) = jobs.holds.remove(&name).filter(|_| !is_job_hold(&name)) else { return };
        if jobs.lost_holds.len() >= LOST_HOLDS_MAX {
            let oldest = jobs.lost_holds.values().min_by_key(|lost| lost.ended).map(|lost| lost.id);
            jobs.lost_holds.retain(|_, lost| Some(lost.id) != oldest);
        }
        jobs.lost_holds.insert(name, LostHold { id: hold.id, ended: jobs.now, reason });
    }

    /// Releases a hold, or forgets a lost one. Returns whether one had this ID.
    pub(super) fn cancel_hold(&mut self, id: u64) -> bool {
        let jobs = &mut self.jobs;
        let before = jobs.holds.len() + jobs.lost_holds.len();
        jobs.holds.retain(|_, hold| hold.id != id);
        jobs.lost_holds.retain(|_, lost| lost.id != id);
        jobs.holds.len() + jobs.lost_holds.len() < before
    }

    pub(super) fn set_hold(
        &mut self,
        index: u64,
        name: String,
        from: Option<(Timestamp, u64)>,
        lasts_ms: u64,
    ) -> Result<(), Refusal> {
        let (at, journal_next) = from.unwrap_or((self.jobs.now, self.jobs.journal.next()));
        let existing = self.jobs.holds.get(&name).map(|hold| hold.id);
        if self.version() >= ClusterVersion::V8 {
            // A delayed request must not move a hold out of the journal, or hide the cause of its loss.
            let is_known = existing.is_some() || self.jobs.lost_holds.contains_key(&name);
            if is_known && self.is_discarded(journal_next) {
                return Ok(());
            }
            if lasts_ms == 0 {
                self.jobs.holds.remove(&name);
                self.jobs.lost_holds.remove(&name);
                return Ok(());
            }
        }

        let jobs = &mut self.jobs;
        if existing.is_none() && jobs.holds.len() >= HOLDS_MAX {
            return Err(format!("there are {HOLDS_MAX} history holds, which is the limit"));
        }
        let expires = jobs.now.plus_millis(lasts_ms);
        jobs.lost_holds.remove(&name);
        jobs.holds.insert(name, Hold { id: existing.unwrap_or(index), at, journal_next, expires });
        Ok(())
    }
}

//! Applies the system group's log entries. Every replica computes the same result, including refusals.

use super::{
    Admission, DEFAULT_KEYSPACE, Invitation, Invitee, JoinCredentials, NodeAddresses, NodeInfo,
    PartitionInfo, SystemApplied, SystemCommand, SystemState, TokenDigest,
};
use crate::access::{Access, AccessCommand};
use crate::ids::{ClusterId, Epoch, InstanceId, KeyspaceId, NodeId, PartitionId};
use crate::limits::{NODES_MAX, OLD_NODES_MAX, PARTITIONS_MAX, REPLICATION_MAX};
use crate::metadata::MetadataChange;
use crate::partition_map::Territory;
use crate::placement;
use crate::timestamp::Timestamp;
use crate::version::{ClusterVersion, Feature};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The reason why a command is refused: lower case, the problem first, then the values.
pub(super) type Refusal = String;

impl SystemState {
    /// Applies the log entry at `index` and returns the result for its proposer. The epoch becomes `index`
    /// when nodes, keyspaces or partitions change, and only then.
    pub fn apply(&mut self, index: u64, command: SystemCommand) -> SystemApplied {
        if let Err(refusal) = self.check_fence(&command) {
            return SystemApplied::Refused(refusal);
        }
        if let Some(blocked) = self.blocked_by_prepared(&command) {
            return blocked;
        }
        let epoch = Epoch(index);
        let applied = match command {
            SystemCommand::Found {
                cluster_id,
                nodes,
                partitions,
                replication,
                token,
                version,
                colocates,
            } => {
                let founded = self.found(epoch, cluster_id, nodes, partitions, replication, token);
                if self.epoch == epoch {
                    self.active_version = version;
                    self.layout.colocation.by_default = colocates;
                }
                founded.map(SystemApplied::Founded)
            }
            SystemCommand::Join { instance, node, addresses } => {
                self.join(epoch, instance, node, addresses).map(SystemApplied::Joined)
            }
            SystemCommand::Place { epoch: planned, replicas } => {
                self.place(epoch, planned, replicas).map(|()| SystemApplied::Placed)
            }
            SystemCommand::ReserveTimestamps { until } => Ok(self.reserve_timestamps(until)),
            SystemCommand::StartTimeline { timeline, until } => {
                self.start_timeline(epoch, timeline);
                Ok(self.reserve_timestamps(until))
            }
            SystemCommand::SetTimelineSide(side) => {
                self.timelines.set_side(side);
                self.epoch = epoch;
                Ok(SystemApplied::LayoutChanged(epoch))
            }
            SystemCommand::Admit { instance, addresses, shown, now_ms } => {
                self.admit(epoch, instance, addresses, &shown, now_ms).map(SystemApplied::Joined)
            }
            SystemCommand::Invite { invitation, now_ms } => {
                Ok(SystemApplied::Invited(self.invite(index, invitation, now_ms)))
            }
            SystemCommand::Revoke { invitation } => {
                Ok(SystemApplied::Revoked(self.invitations.remove(&invitation).is_some()))
            }
            SystemCommand::Remove { node } => self.remove(epoch, node).map(|()| SystemApplied::Removed),
            SystemCommand::Recover { cluster_id, survivor, lost } => {
                self.recover(epoch, cluster_id, survivor, &lost).map(SystemApplied::Founded)
            }
            SystemCommand::MakeKeyspace(new) => self.make_keyspace(epoch, new).map(SystemApplied::KeyspaceIs),
            SystemCommand::MakeTableKeyspace { new, home, nodes } => {
                self.make_table_keyspace(epoch, new, &home, &nodes).map(SystemApplied::KeyspaceIs)
            }
            SystemCommand::AlterKeyspace { name, settings } => {
                self.alter_keyspace(epoch, &name, settings).map(SystemApplied::KeyspaceIs)
            }
            SystemCommand::MergeKeyspaceSettings(name, alteration) => {
                let settings = alteration.apply(self.settings_by_name(&name));
                self.alter_keyspace(epoch, &name, settings).map(SystemApplied::KeyspaceIs)
            }
            SystemCommand::DropKeyspace { name } => {
                self.drop_keyspace(epoch, &name).map(SystemApplied::KeyspaceDropped)
            }
            SystemCommand::ForgetKeyspace { keyspace } => {
                self.forget_keyspace(epoch, keyspace);
                Ok(SystemApplied::KeyspaceForgotten)
            }
            SystemCommand::Access(command) => {
                self.change_access(epoch, index, command).map(|()| SystemApplied::AccessChanged(epoch))
            }
            SystemCommand::PrepareAccess(prepared) => {
                self.prepare_access(epoch, prepared).map(|()| SystemApplied::AccessChanged(epoch))
            }
            SystemCommand::ResolveAccess(txn, committed) => {
                self.resolve_access(epoch, txn, committed).map(|()| SystemApplied::AccessChanged(self.epoch))
            }
            SystemCommand::Stamped(timestamp, command) => {
                self.jobs.now = self.jobs.now.max(timestamp);
                return self.apply(index, *command);
            }
            SystemCommand::Job(command) => {
                self.apply_job(epoch, command).map(|()| SystemApplied::JobChanged(index))
            }
            SystemCommand::Layout(command) => {
                self.change_layout(epoch, command).map(|()| SystemApplied::LayoutChanged(epoch))
            }
            SystemCommand::RevokeLocks(revocation) => {
                Arc::make_mut(&mut self.revocations).add(index, revocation);
                Ok(SystemApplied::LocksRevoked(self.revocations.clone()))
            }
            SystemCommand::Finalize { version } => {
                if version.has(Feature::SlotLineage) && !self.version().has(Feature::SlotLineage) {
                    self.jobs.slots.record_confirmed();
                }
                if version > self.active_version {
                    (self.active_version, self.epoch) = (version, epoch);
                }
                Ok(SystemApplied::Finalized(self.epoch))
            }
        };
        applied.unwrap_or_else(SystemApplied::Refused)
    }

    /// `index` becomes the ID of a new token. From cluster version 8 on, an ID that is in use is skipped.
    fn change_access(&mut self, epoch: Epoch, index: u64, command: AccessCommand) -> Result<(), Refusal> {
        let index = match command {
            AccessCommand::MakeToken { .. } if self.version() >= ClusterVersion::V8 => {
                self.access.free_token_id(index)
            }
            _ => index,
        };
        let mut next = Access::clone(&self.access);
        next.apply(index, command.clone())?;
        self.replace_access(next, command.parts(), self.jobs.now);
        self.record(MetadataChange::Access(index, command));
        self.epoch = epoch;
        Ok(())
    }

    /// Replaces the users with the result of some commands. Their new rights begin at `at`.
    pub(super) fn replace_access(&mut self, next: Access, commands: &[AccessCommand], at: Timestamp) {
        if self.version().has(Feature::GrantTimes) {
            self.grant_times = Arc::new(self.grant_times.after([&self.access, &next], commands, at));
        }
        self.access = Arc::new(next);
    }

    fn found(
        &mut self,
        epoch: Epoch,
        cluster_id: ClusterId,
        nodes: BTreeMap<NodeId, NodeInfo>,
        partitions: u32,
        replication: u32,
        token: Option<TokenDigest>,
    ) -> Result<ClusterId, Refusal> {
        if let Some(founded) = self.cluster_id {
            return Ok(founded);
        }
        if nodes.is_empty() || nodes.len() > NODES_MAX {
            return Err(format!("{} nodes, a cluster has 1 to {NODES_MAX}", nodes.len()));
        }
        if nodes.contains_key(&NodeId(0)) {
            return Err("a founding node has no id".to_owned());
        }
        if !(1..=PARTITIONS_MAX).contains(&partitions) {
            return Err(format!("{partitions} partitions, a cluster has 1 to {PARTITIONS_MAX}"));
        }
        if !(1..=REPLICATION_MAX).contains(&(replication as usize)) {
            return Err(format!("replication {replication}, it can be 1 to {REPLICATION_MAX}"));
        }
        let ids: Vec<NodeId> = nodes.keys().copied().collect();
        let ring_positions = placement::equal_positions(partitions, replication as usize);
        let starts = ring_positions.iter().map(|position| position.at);
        self.partitions = placement::place(&ids, &ring_positions)
            .into_iter()
            .zip(starts)
            .map(|((id, replicas), start)| {
                let territory = Territory { start, ..Territory::default() };
                (id, PartitionInfo { territory, founders: replicas.clone(), replicas })
            })
            .collect();
        self.cluster_id = Some(cluster_id);
        self.nodes = nodes;
        self.replication = replication;
        self.keyspaces = [(DEFAULT_KEYSPACE.to_owned(), KeyspaceId::DEFAULT)].into();
        if let Some(digest) = token {
            let standing = Invitation { guest: Invitee::Token(digest), uses_left: None, ends_ms: None };
            self.invitations.insert(epoch.0, standing);
        }
        self.epoch = epoch;
        Ok(cluster_id)
    }

    fn join(
        &mut self,
        epoch: Epoch,
        instance: InstanceId,
        node: NodeId,
        addresses: NodeAddresses,
    ) -> Result<NodeId, Refusal> {
        self.check_can_join(instance)?;
        let known = self.nodes.iter().find(|(_, info)| info.instance == instance).map(|(&id, _)| id);
        let id = match known {
            _ if node != NodeId(0) => self.claim(instance, node)?,
            Some(id) => self.claim(instance, id)?,
            None => {
                let at_address = self.members().find(|(_, info)| info.addresses.peer == addresses.peer);
                match at_address.map(|(id, info)| (id, info.instance == InstanceId::default())) {
                    Some((founder, true)) => founder,
                    at_address => self.next_id(at_address.map(|(id, _)| id))?,
                }
            }
        };
        self.store_member(epoch, id, NodeInfo { instance, addresses, removed: false });
        Ok(id)
    }

    fn admit(
        &mut self,
        epoch: Epoch,
        instance: InstanceId,
        addresses: NodeAddresses,
        shown: &JoinCredentials,
        now_ms: u64,
    ) -> Result<NodeId, Refusal> {
        self.check_can_join(instance)?;
        let id = match self.admission(instance, &addresses.peer, shown, now_ms)? {
            Admission::Member(id) => id,
            Admission::Successor(of) => self.next_id(Some(of))?,
            Admission::Invited(invitation, replaced) => {
                let id = self.next_id(replaced)?;
                self.use_invitation(invitation);
                id
            }
        };
        self.store_member(epoch, id, NodeInfo { instance, addresses, removed: false });
        Ok(id)
    }

    fn check_can_join(&self, instance: InstanceId) -> Result<(), Refusal> {
        if self.cluster_id.is_none() {
            return Err("the cluster is not bootstrapped yet".to_owned());
        }
        if instance == InstanceId::default() {
            return Err("a data directory without an instance id cannot join".to_owned());
        }
        Ok(())
    }

    /// Stores a member's record, and advances the epoch if it has changed.
    fn store_member(&mut self, epoch: Epoch, id: NodeId, info: NodeInfo) {
        if self.nodes.get(&id) != Some(&info) {
            self.nodes.insert(id, info);
            self.epoch = epoch;
        }
    }

    /// Allocates the ID of a new member, and marks the member that it replaces as removed.
    fn next_id(&mut self, replaced: Option<NodeId>) -> Result<NodeId, Refusal> {
        let members = self.members().count() - usize::from(replaced.is_some());
        let limit = if self.version() >= ClusterVersion::V5 { NODES_MAX } else { OLD_NODES_MAX };
        if members >= limit {
            return Err(format!("the cluster has {members} nodes, the limit is {limit}"));
        }
        if let Some(info) = replaced.and_then(|id| self.nodes.get_mut(&id)) {
            info.removed = true;
        }
        let last = self.nodes.keys().next_back().copied().unwrap_or_default();
        Ok(NodeId(last.0 + 1))
    }

    fn place(
        &mut self,
        epoch: Epoch,
        planned: Epoch,
        replicas: BTreeMap<PartitionId, Vec<NodeId>>,
    ) -> Result<(), Refusal> {
        let is_placed = |(id, wanted): (&PartitionId, &Vec<NodeId>)| {
            self.partitions.get(id).is_some_and(|info| info.replicas == *wanted)
        };
        // After a lost response the command is retried, with an epoch that its first application has made stale.
        if replicas.iter().all(is_placed) {
            return Ok(());
        }
        if planned != self.epoch {
            return Err(format!("planned from {planned}, the map is at {}", self.epoch));
        }
        for (id, wanted) in &replicas {
            if !self.partitions.contains_key(id) {
                return Err(format!("there is no partition {id}"));
            }
            if wanted.is_empty() || wanted.len() > REPLICATION_MAX {
                return Err(format!(
                    "{} replicas for {id}, it can have 1 to {REPLICATION_MAX}",
                    wanted.len()
                ));
            }
            let mut seen = BTreeSet::new();
            for node in wanted {
                if !seen.insert(node) {
                    return Err(format!("{node} is listed twice among the replicas of {id}"));
                }
                if self.nodes.get(node).is_none_or(|info| info.removed) {
                    return Err(format!("{node}, planned for {id}, is not a member"));
                }
            }
        }
        for (id, wanted) in replicas {
            let info = self.partitions.get_mut(&id).expect("all were checked");
            // Only a group that has a leader is placed again. If its founders were kept, a former member that
            // returned with no data would bootstrap a second instance of the group.
            info.founders.clear();
            info.replicas = wanted;
        }
        self.epoch = epoch;
        Ok(())
    }

    fn remove(&mut self, epoch: Epoch, node: NodeId) -> Result<(), Refusal> {
        let is_last = self.members().count() == 1;
        let info =
            self.nodes.get_mut(&node).ok_or_else(|| format!("{node} is not a member of this cluster"))?;
        if info.removed {
            return Ok(());
        }
        if is_last {
            return Err(format!("{node} is the only member of the cluster"));
        }
        if let Some((id, _)) = self.partitions.iter().find(|(_, info)| info.replicas == [node]) {
            return Err(format!("{node} has the only replica of {id}"));
        }
        info.removed = true;
        self.prune_layout();
        self.epoch = epoch;
        Ok(())
    }

    fn recover(
        &mut self,
        epoch: Epoch,
        cluster_id: ClusterId,
        survivor: NodeId,
        lost: &BTreeSet<PartitionId>,
    ) -> Result<ClusterId, Refusal> {
        if self.members().all(|(node, _)| node != survivor) {
            return Err(format!("{survivor} is not a member of this cluster"));
        }
        for (&node, info) in &mut self.nodes {
            info.removed |= node != survivor;
        }
        self.lose_slots(crate::jobs::LossReason::Recovery);
        self.lose_history_of(lost);
        for (id, info) in &mut self.partitions {
            info.replicas = vec![survivor];
            if lost.contains(id) {
                info.founders = vec![survivor];
            }
        }
        self.cluster_id = Some(cluster_id);
        self.timelines.clear();
        self.epoch = epoch;
        Ok(cluster_id)
    }

    fn reserve_timestamps(&mut self, until: Timestamp) -> SystemApplied {
        let from = self.timestamp_window;
        self.timestamp_window = from.max(until);
        SystemApplied::Reserved { from, until: self.timestamp_window }
    }
}

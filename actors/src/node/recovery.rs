//! Recovers a cluster that has permanently lost its majority from one surviving node.
//!
//! The recovery is one log batch, written while the node is stopped, so it is atomic across crashes. This node becomes the only member of
//! each group with a replica here ([`trandb_runtime::raft::survive`]), and the system group gets a command that assigns a new cluster ID
//! and removes the other members. Old members that return are refused, because they belong to another cluster.
//!
//! # Caveats
//!
//! This node cannot verify that the others are lost. It only detects those that are reachable.

use super::storage::Storage;
use super::{NodeOptions, StartError};
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use trandb_cluster::recovery::Survivor;
use trandb_cluster::system::SystemCommand;
use trandb_cluster::version::Feature;
use trandb_cluster::{ClusterId, PartitionId};
use trandb_runtime::raft::{last_entry, survive};
use trandb_runtime::wal::RecoveredGroup;

/// The timeout for connecting to another member.
const REACH_MAX: Duration = Duration::from_secs(2);

/// A stopped node's data, to be recovered from.
pub struct Recovery {
    storage: Storage,
    survivor: Survivor,
    groups: BTreeMap<PartitionId, RecoveredGroup>,
    /// Slot invalidations. They precede the recovery, after which the slots could skip transactions.
    invalidations: Vec<SystemCommand>,
    options: NodeOptions,
}

/// The reason why a recovery fails.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The data cannot be opened.
    #[error(transparent)]
    Data(#[from] StartError),
    /// The data directory does not belong to a cluster member.
    #[error("the data directory belongs to no member of a cluster: there is nothing to recover from")]
    NoMember,
    /// The system group's log is not here.
    #[error(
        "the data directory has no replica of the system group, which knows the partitions: recover from another member"
    )]
    NoSystem,
    /// Another member may be alive.
    #[error(
        "{0} answers at {1}: stop it first. A cluster whose majority can be started again needs no recovery"
    )]
    Reachable(trandb_cluster::NodeId, String),
}

impl RecoveryError {
    /// The process's exit code.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Data(error) => error.exit_code(),
            Self::NoMember | Self::NoSystem => 78,
            Self::Reachable(..) => 77,
        }
    }
}

impl Recovery {
    /// Opens and inspects a node's data. It changes no more than a normal startup does.
    ///
    /// # Errors
    /// See [`RecoveryError`].
    #[inline(never)]
    pub fn open(options: NodeOptions) -> BoxFuture<'static, Result<Self, RecoveryError>> {
        Box::pin(Self::inspect(options))
    }

    async fn inspect(mut options: NodeOptions) -> Result<Self, RecoveryError> {
        let storage_source = std::mem::replace(&mut options.storage, super::StorageSource::Configured);
        let mut storage =
            Storage::open(&options.config, storage_source, &options.random, options.memory_bytes).await?;
        let node = storage.identity().node.filter(|_| storage.identity().cluster.is_some());
        let node = node.ok_or(RecoveryError::NoMember)?;
        let expected = storage.expected_system().await?.ok_or(RecoveryError::NoSystem)?.state;
        // The log is authoritative: the identity is updated from it when the node starts.
        let cluster = expected.cluster_id.ok_or(RecoveryError::NoSystem)?;
        let recovered = storage.take_recovered();
        let mut groups = BTreeMap::new();
        for id in std::iter::once(PartitionId::SYSTEM).chain(expected.partitions.keys().copied()) {
            let last = recovered.get(&id).map(last_entry).transpose().map_err(StartError::Checkpoint)?;
            groups.insert(id, last.flatten());
        }
        let others = expected.members().filter(|(other, _)| *other != node);
        let others = others.map(|(other, info)| (other, info.addresses.peer.clone())).collect();
        let survivor = Survivor { node, cluster, others, groups };
        let slots = expected.jobs.slot_invalidations().into_iter().map(SystemCommand::Job);
        let invalidations = slots.filter(|_| !expected.version().has(Feature::SlotLineage)).collect();
        Ok(Self { storage, survivor, groups: recovered, invalidations, options })
    }

    /// The surviving node and its replicas.
    pub fn survivor(&self) -> &Survivor {
        &self.survivor
    }

    /// Makes this node the only member of a new cluster, and returns that cluster's ID.
    ///
    /// # Errors
    /// See [`RecoveryError`]; nothing was changed then.
    #[inline(never)]
    pub fn run(self) -> BoxFuture<'static, Result<ClusterId, RecoveryError>> {
        Box::pin(self.recover())
    }

    async fn recover(mut self) -> Result<ClusterId, RecoveryError> {
        for (&node, peer) in &self.survivor.others {
            if self.options.net.dial_within(peer, REACH_MAX).await.is_ok() {
                return Err(RecoveryError::Reachable(node, peer.clone()));
            }
        }
        let me = self.survivor.node;
        let random = || u128::from(self.options.random.next_u64());
        let cluster_id = ClusterId(random() << 64 | random());
        let lost: BTreeSet<PartitionId> = self.survivor.lost().collect();
        let command = SystemCommand::Recover { cluster_id, survivor: me, lost };
        let mut records = Vec::new();
        for (&id, group) in &self.groups {
            let commands = self.invalidations.iter().chain([&command]).filter(|_| id.is_system());
            let commands = commands.map(|command| trandb_codecs::encode(command).into()).collect();
            records.extend(survive(id, group, me, commands).map_err(StartError::Checkpoint)?);
        }
        let writer = self.storage.take_writer();
        let written = writer.write(records).await;
        writer.close();
        written.map_err(StartError::Log)?;
        self.storage.remember(me, cluster_id)?;
        self.storage.engine().stop().await;
        Ok(cluster_id)
    }
}

//! The system group's state on this node: small enough to be written whole, so it needs no actor of its own.
//! Every change is published; the router, the controller and the replicas follow it.

use crate::context::{ExpectedSystem, NodeContext};
use crate::mailboxes::SystemMessage;
use arc_swap::ArcSwapOption;
use bytes::Bytes;
use std::io;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};
use std::time::Duration;
use trandb_cluster::PartitionId;
use trandb_cluster::raft::{Body, Committed, LogId, MembershipAt};
use trandb_cluster::stored::{Applied, compress_snapshot, decompress_snapshot};
use trandb_cluster::system::{SystemApplied, SystemCommand, SystemState};
use trandb_runtime::engine;
use trandb_runtime::published::Published;
use trandb_runtime::raft::witness;

/// The last log index that the system group's checkpoint holds; none if there is no checkpoint.
///
/// # Errors
/// When the engine fails or the checkpoint cannot be decoded.
pub(crate) fn system_checkpoint_index(engine: &dyn engine::Engine) -> io::Result<Option<u64>> {
    Ok(Some(checkpoint(engine)?.at.id.index).filter(|&index| index > 0))
}

/// The state that results if this log is committed on top of the checkpoint. None if there is neither an entry nor a checkpoint.
///
/// # Errors
/// When the engine fails, or something cannot be decoded.
pub(crate) fn expected_system(
    engine: &dyn engine::Engine,
    log: Vec<(LogId, Option<Bytes>)>,
) -> io::Result<Option<ExpectedSystem>> {
    let Applied { mut state, at: there } = checkpoint(engine)?;
    let last = log.last().map(|(last, _)| *last).unwrap_or_default().max(there.id);
    if last == LogId::default() {
        return Ok(None);
    }
    for (at, command) in log.into_iter().filter(|(at, _)| at.index > there.id.index) {
        if let Some(command) = command {
            state.apply(at.index, trandb_codecs::decode(&command).map_err(undecodable)?);
        }
    }
    Ok(Some(ExpectedSystem { state, last }))
}

fn checkpoint(engine: &dyn engine::Engine) -> io::Result<Applied> {
    let meta = engine.meta(PartitionId::SYSTEM)?;
    meta.map_or_else(|| Ok(Applied::default()), |meta| trandb_codecs::decode(&meta).map_err(undecodable))
}

fn undecodable(error: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{}: {error}", PartitionId::SYSTEM))
}

/// A checkpoint of the system group up to `index`.
#[cfg(test)]
pub(crate) fn system_checkpoint_meta(index: u64) -> Vec<u8> {
    let at = MembershipAt { id: LogId { term: 1, index }, ..MembershipAt::default() };
    trandb_codecs::encode(&Applied { at, ..Applied::default() })
}

/// The system group's state machine.
pub(crate) struct SystemMachine {
    engine: engine::Worker,
    published: Published<SystemState>,
    expected: Arc<ArcSwapOption<ExpectedSystem>>,
    applied: Mutex<Applied>,
    /// The last two checkpoints, newest last. The log may be truncated up to the older one.
    durable: Mutex<[Option<MembershipAt>; 2]>,
    /// Held during a checkpoint, so that an older state never overwrites a newer one.
    writing: tokio::sync::Mutex<()>,
}

impl SystemMachine {
    /// Loads the checkpoint, if there is one, and publishes its state. `expected` is cleared once the outcome of its entries is known.
    ///
    /// # Errors
    /// When the engine fails or the checkpoint cannot be decoded.
    pub(crate) async fn load(
        engine: engine::Worker,
        published: Published<SystemState>,
        expected: Arc<ArcSwapOption<ExpectedSystem>>,
    ) -> io::Result<Arc<Self>> {
        let meta = engine.run(|engine| engine.meta(PartitionId::SYSTEM)).await.map_err(io::Error::other)?;
        let applied: Applied = match meta {
            Some(bytes) => trandb_codecs::decode(&bytes).map_err(io::Error::other)?,
            None => Applied::default(),
        };
        let mark = Some(applied.at.clone()).filter(|at| at.id.index > 0);
        published.replace(applied.state.clone(), true);
        Ok(Arc::new(Self {
            engine,
            published,
            expected,
            applied: Mutex::new(applied),
            durable: Mutex::new([mark.clone(), mark]),
            writing: tokio::sync::Mutex::default(),
        }))
    }

    fn applied_now(&self) -> MutexGuard<'_, Applied> {
        self.applied.lock().expect("no holder of the lock panics")
    }

    /// The term of the last entry that the published state holds.
    pub(crate) fn applied_term(&self) -> u64 {
        self.applied_now().at.id.term
    }

    /// Entries applied since the last checkpoint.
    pub(crate) fn entries_since_checkpoint(&self) -> u64 {
        let applied = self.applied_now().at.id.index;
        let durable = self.durable.lock().expect("no holder of the lock panics");
        applied - durable[1].as_ref().map_or(0, |at| at.id.index)
    }

    /// The last log entry in the previous checkpoint. The log may be truncated up to it.
    pub(crate) fn purgeable(&self) -> Option<u64> {
        let durable = self.durable.lock().expect("no holder of the lock panics");
        durable[0].as_ref().map(|at| at.id.index)
    }

    /// Writes the state, and returns its size.
    ///
    /// # Errors
    /// When the engine fails.
    pub(crate) async fn checkpoint(&self) -> io::Result<usize> {
        let _writing = self.writing.lock().await;
        let applied = self.applied_now().clone();
        if applied.at.id.index == 0 {
            return Ok(0);
        }
        let bytes = trandb_codecs::encode(&applied);
        let size = bytes.len();
        metrics::gauge!("trandb_system_state_bytes").set(size as f64);
        self.engine
            .run(move |engine| engine.commit(PartitionId::SYSTEM, &bytes))
            .await
            .map_err(io::Error::other)?;
        let mut durable = self.durable.lock().expect("no holder of the lock panics");
        durable[0] = durable[1].take();
        durable[1] = Some(applied.at);
        Ok(size)
    }

    fn publish(&self, Applied { state, at }: &Applied) {
        let shown = self.expected.load().as_ref().is_some_and(|expected| at.id >= expected.last);
        if shown {
            self.expected.store(None);
        }
        // The timestamp window moves often and concerns only the oracle, which reads it when it must.
        let visible = |state: &SystemState| (state.epoch, state.cluster_id, state.jobs.revision);
        let is_news = shown || visible(&self.published.borrow()) != visible(state);
        self.published.replace(state.clone(), is_news);
    }

    /// The last entry that the checkpoint holds, and the members as of it; none if there is no checkpoint.
    pub(super) fn checkpointed(&self) -> Option<MembershipAt> {
        self.durable.lock().expect("no holder of the lock panics")[1].clone()
    }

    /// Records that the group's replica starts after that entry.
    pub(super) fn begin(&self, at: &MembershipAt) {
        let mut applied = self.applied_now();
        let checkpointed = self.checkpointed().unwrap_or_default();
        if applied.at.id == checkpointed.id {
            applied.at = at.clone();
        }
    }

    /// Applies entries in order, skipping those applied before the group's actor restarted. Returns each command's result.
    pub(super) fn apply(&self, entries: Vec<Committed>) -> io::Result<Vec<(LogId, Option<SystemApplied>)>> {
        let mut applied = self.applied_now();
        let mut results = Vec::with_capacity(entries.len());
        for Committed { id, body } in entries {
            if id.index <= applied.at.id.index {
                results.push((id, None));
                continue;
            }
            let result = match body {
                Body::Blank => None,
                Body::Membership(membership) => {
                    applied.at.membership = membership;
                    None
                }
                Body::Command(bytes) => {
                    let command: SystemCommand = trandb_codecs::decode(&bytes).map_err(io::Error::other)?;
                    let result = applied.state.apply(id.index, command);
                    if let SystemApplied::Refused(why) = &result {
                        tracing::debug!(index = id.index, why, "system command refused");
                    }
                    Some(result)
                }
            };
            witness::applied(PartitionId::SYSTEM, id);
            applied.at.id = id;
            results.push((id, result));
        }
        self.publish(&applied);
        Ok(results)
    }

    /// Returns a function that encodes the present state for a replica that lacks entries.
    pub(super) fn encoder(&self) -> Box<dyn Fn() -> Bytes + Send + Sync> {
        let applied = self.applied_now().clone();
        let encoded = LazyLock::new(move || Bytes::from(compress_snapshot(&trandb_codecs::encode(&applied))));
        Box::new(move || Bytes::clone(&encoded))
    }

    /// Installs another replica's state and makes it durable. Returns its last log entry.
    pub(super) async fn install(&self, encoded: &Bytes) -> io::Result<MembershipAt> {
        let received = decompress_snapshot(encoded).and_then(|encoded| trandb_codecs::decode(&encoded));
        let received: Applied = received.map_err(io::Error::other)?;
        let at = received.at.clone();
        {
            let mut applied = self.applied_now();
            // The log may have overtaken it since it was offered.
            if at.id.index > applied.at.id.index {
                *applied = received;
                self.publish(&applied);
            }
        }
        self.checkpoint().await?;
        Ok(at)
    }
}

/// Writes the system group's checkpoint when it is due, and triggers log truncation. Runs until the node stops.
///
/// A changed map is written promptly, because a restarted node needs it to find its peers.
pub(crate) async fn checkpoint_loop(context: Arc<NodeContext>, machine: Arc<SystemMachine>) {
    /// Entries after which the state is written: some minutes of timestamp windows.
    const ENTRIES: u64 = 128;
    /// A large state is written less often, so that a series of changes does not cost its size for each.
    const BYTES_PER_SECOND: u64 = 512 << 10;
    const INTERVAL: Duration = Duration::from_millis(500);
    let mut tick = tokio::time::interval(INTERVAL);
    let mut written = trandb_cluster::Epoch::default();
    loop {
        tick.tick().await;
        let epoch = context.system().epoch;
        if epoch == written && machine.entries_since_checkpoint() < ENTRIES {
            continue;
        }
        let pause = match machine.checkpoint().await {
            Ok(bytes) => Duration::from_millis(bytes as u64 * 1000 / BYTES_PER_SECOND),
            Err(error) => {
                tracing::error!(%error, "the system group's checkpoint failed; its log is kept");
                context.stats.gauges.checkpoint_failed();
                continue;
            }
        };
        if pause > INTERVAL {
            tick.reset_after(pause);
        }
        written = epoch;
        if let Some(actor) = context.replicas.system_group.actor() {
            // An actor that has died is restarted, and is notified by the next checkpoint.
            let _ = actor.cast(SystemMessage::Purge);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use trandb_cluster::system::{NodeAddresses, NodeInfo};
    use trandb_cluster::{ClusterId, InstanceId, NodeId};
    use trandb_runtime::engine::MemoryEngine;

    fn log_id(term: u64, index: u64) -> LogId {
        LogId { term, index }
    }

    #[tokio::test]
    async fn expected_state_is_cleared_once_its_outcome_is_known() {
        let engine = Arc::new(MemoryEngine::new());
        let nodes = [(
            NodeId(1),
            NodeInfo { instance: InstanceId(7), addresses: NodeAddresses::default(), removed: false },
        )];
        let found = SystemCommand::Found {
            cluster_id: ClusterId(5),
            nodes: BTreeMap::from(nodes),
            partitions: 1,
            replication: 1,
            token: None,
            version: Default::default(),
            colocates: None,
        };
        let found = Bytes::from(trandb_codecs::encode(&found));
        let log = [(log_id(1, 1), None), (log_id(2, 2), Some(found)), (log_id(2, 3), None)];
        let blank = |id| vec![Committed { id, body: Body::Blank }];
        // The expectation ends when its last entry is applied, or an entry of a later term whose leader lacked the rest of the log.
        for (early, last) in [(log_id(2, 2), log_id(2, 3)), (log_id(1, 1), log_id(3, 2))] {
            let expected =
                expected_system(&*engine, log.to_vec()).expect("can be read").expect("is something");
            assert_eq!(expected.state.cluster_id, Some(ClusterId(5)));
            let expected = Arc::new(ArcSwapOption::from_pointee(expected));
            let published = Published::default();
            let worker = engine::Worker::inline(engine.clone());
            let machine =
                SystemMachine::load(worker, published.clone(), expected.clone()).await.expect("loads");
            let mut changes = published.subscribe();
            machine.apply(blank(early)).expect("is applied");
            assert!(expected.load().is_some() && !changes.has_changed().expect("is there"));
            machine.apply(blank(last)).expect("is applied");
            assert!(expected.load().is_none());
            assert!(changes.has_changed().expect("is there"), "the source of peer addresses has changed");
            changes.mark_unchanged();
        }
        let nothing = expected_system(&*engine, Vec::new()).expect("can be read");
        assert!(nothing.is_none());
    }
}

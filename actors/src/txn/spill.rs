//! Writes, merges and reads the files of a transaction that [spills](trandb_cluster::txn::Spill).

use super::locks::Locks;
use crate::context::{NodeContext, NodeDisk};
use crate::kv::KvClient;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use tokio::task::JoinHandle;
use trandb_backend::RequestContext;
use trandb_cluster::Error;
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::run::Tier;
use trandb_cluster::txn::{Bounds, Coordinator, SpillFile, SpillJob, SpillPage, SpillRead};
use trandb_memory::Charge;
use trandb_runtime::config::TxnConfig;
use trandb_runtime::pool::Pool;
use trandb_runtime::runs::RunStore;

/// By default, a transaction may use `memory.limit` divided by this.
const MEMORY_SHARE: u64 = 16;

/// While memory is short, a transaction that has spilled does so again at its threshold divided by this.
const SHORT_SHARE: usize = 8;

/// A smaller transaction does not spill to free memory for others.
const SMALL_BYTES: usize = 1 << 20;

/// A limit that no transaction reaches, even if it is doubled.
const UNLIMITED: usize = usize::MAX / 4;

/// The memory at which this node's transactions spill. None if they do not.
pub(super) fn spill_bytes(context: &NodeContext) -> Option<usize> {
    let bytes = match context.live.get().txn.spill_bytes {
        0 if context.disk.load.is_volatile => return None,
        0 => context.budgets.memory.limit()? / MEMORY_SHARE,
        bytes => bytes,
    };
    Some(bytes as usize)
}

/// The bounds of a transaction that stays in memory.
pub(crate) fn transaction_bounds(kv: &KvClient) -> Bounds {
    if kv.principal.is_job() {
        // A standby applies transactions that were within the limits of its primary.
        return Bounds { ops: UNLIMITED, bytes: UNLIMITED };
    }
    let (ops, bytes) = kv.context.live.get().txn.in_memory_limits();
    Bounds { ops: ops as usize, bytes: bytes as usize }
}

/// The bounds of a transaction that can spill: only those that are configured.
pub(super) fn spillable_bounds(bounds: Bounds, config: &TxnConfig) -> Bounds {
    Bounds {
        ops: if config.ops_max == 0 { UNLIMITED } else { bounds.ops },
        bytes: if config.bytes_max == 0 { UNLIMITED } else { bounds.bytes },
    }
}

fn storage_error(error: &io::Error) -> Error {
    Error::unavailable(format!("a temporary file of the transaction failed: {error}"))
}

pub(super) async fn read_spilled(disk: &NodeDisk, read: SpillRead) -> Result<SpillPage, Error> {
    let page = disk.runs.readers.run(move || read.run().map_err(io::Error::other)).await;
    page.map_err(|error| storage_error(&error))
}

/// Runs a job in steps on one of the store's pools. There is no file if it has no keys.
async fn write(
    store: Arc<RunStore>,
    pool: fn(&RunStore) -> &Pool,
    job: SpillJob,
) -> io::Result<Option<SpillFile>> {
    let (mut work, mut is_complete) = ((job, store.create(Tier::Warm)), false);
    while !is_complete {
        let step = move || {
            let (job, output) = &mut work;
            let is_complete = job.step(&mut output.builder).map_err(io::Error::other)?;
            output.write()?;
            Ok((work, is_complete))
        };
        (work, is_complete) = pool(&store).run(step).await?;
    }
    let (job, output) = work;
    let run = pool(&store).run(move || output.finish()).await?;
    Ok(run.map(|(_, run)| job.finish(run.run().clone())))
}

/// A merge that runs in the background. It stops when this is dropped.
struct Merging {
    inputs: Range<usize>,
    task: JoinHandle<io::Result<Option<SpillFile>>>,
}

impl Drop for Merging {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Spills one transaction. Its methods can be cancelled, and leave the transaction unchanged if they fail.
pub(super) struct Spiller {
    /// See [`spill_bytes`].
    pub(super) bytes_max: usize,
    merging: Option<Merging>,
    /// The revision of the escalated locks that was last sent to the leaders.
    lock_revision: u64,
}

impl Spiller {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, merging: None, lock_revision: 0 }
    }

    /// Whether [`Self::spill`] should precede the next operation.
    #[inline]
    pub(super) fn is_due(&self, kv: &KvClient, core: &Coordinator, memory: Option<&Charge>) -> bool {
        let is_short = core.has_spilled() && kv.context.budgets.memory.is_short();
        let bytes_max = if is_short { self.bytes_max.div_ceil(SHORT_SHARE) } else { self.bytes_max };
        let is_small = core.bytes() < SMALL_BYTES;
        core.should_spill(
            memory.filter(|_| !is_small).map_or(bytes_max, |memory| memory.spill_bytes().min(bytes_max)),
        )
    }

    /// Frees the transaction's memory before an operation.
    pub(super) async fn spill(
        &mut self,
        kv: &KvClient,
        core: &mut Coordinator,
        request: &RequestContext,
    ) -> Result<(), Error> {
        let context = &kv.context;
        if !core.has_spilled() {
            metrics::counter!("trandb_txn_spills_total").increment(1);
        }
        Self::write_memory(kv, core, self.bytes_max / 2).await?;
        self.announce_locks(kv, core, request).await;

        if let Some(merging) = &mut self.merging
            && (merging.task.is_finished() || core.is_merge_behind(&merging.inputs))
        {
            let (output, inputs) = ((&mut merging.task).await, merging.inputs.clone());
            self.merging = None;
            let output = output.unwrap_or_else(|error| Err(io::Error::other(error)));
            core.end_merge(inputs, output.map_err(|error| storage_error(&error))?);
        }
        if self.merging.is_none()
            && let Some((inputs, job)) = core.begin_merge()
        {
            let task = tokio::spawn(write(context.disk.runs.clone(), |store| &store.background, job));
            self.merging = Some(Merging { inputs, task });
        }

        let bytes_max = TxnConfig::IN_MEMORY_BYTES_MAX;
        if core.bytes() as u64 > bytes_max.max(context.live.get().txn.bytes_max) {
            let limit = bytes_max >> 20;
            return Err(Error::too_large(format!(
                "the ranges that a transaction reads are limited to {limit} MiB"
            )));
        }
        Ok(())
    }

    /// Spills the rest before the commit. The leaders keep their key locks.
    pub(super) async fn finish(&mut self, kv: &KvClient, core: &mut Coordinator) -> Result<(), Error> {
        self.merging = None;
        Self::write_memory(kv, core, 0).await
    }

    async fn write_memory(kv: &KvClient, core: &mut Coordinator, lock_bytes_max: usize) -> Result<(), Error> {
        let catalog = kv.keyspace(Some(SQL_CATALOG)).ok();
        let (spill, job) = core.begin_spill(catalog, lock_bytes_max);
        let file = write(kv.context.disk.runs.clone(), |store| &store.readers, job).await;
        core.end_spill(spill, file.map_err(|error| storage_error(&error))?);
        Ok(())
    }

    /// Whether a spill or a rollback has changed the escalated locks.
    pub(super) fn has_lock_changes(&self, core: &Coordinator) -> bool {
        core.lock_revision() > self.lock_revision
    }

    /// Sends changed escalated locks to the leaders.
    pub(super) async fn announce_locks(
        &mut self,
        kv: &KvClient,
        core: &Coordinator,
        request: &RequestContext,
    ) {
        if self.has_lock_changes(core) {
            Locks::of(kv).set_lock_spans(core.txn(), core.lock_spans(), request).await;
            self.lock_revision = core.lock_revision();
        }
    }
}

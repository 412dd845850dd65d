//! Sends snapshots: a replica that is far behind fetches the leader's state, and one that was found wrong fetches that of a correct replica.
//!
//! A snapshot is a fresh checkpoint, whose runs are sent block by block. Of a shared run, only the partition's own versions are sent.

use super::Partition;
use crate::context::Checkpointed;
use crate::mailboxes::{LocalPartition, Opened, PartitionMessage, TransferCall, TransferResponse};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::mvcc::StoredVersion;
use trandb_cluster::run::{RunError, RunInfo, versions_after};
use trandb_cluster::{NodeId, PartitionId};
use trandb_controller::catch_up::Sending;
use trandb_runtime::fault::reach;
use trandb_runtime::rpc::Reply;
use trandb_runtime::runs::StoredRun;

/// The maximum number of concurrent transfers. Further receivers are refused, and retry.
const TRANSFERS_MAX: usize = 2;

/// How long a receiver may be silent before its transfer ends: it keeps versions and runs from being removed.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// How long the entries after a snapshot are kept for its receiver, which has to install it first.
const KEPT_FOR: Duration = Duration::from_secs(10);

type TransferReply = Reply<Result<TransferResponse, String>>;

/// A part of a run.
enum Part {
    Blocks(Vec<Bytes>),
    Versions(Vec<StoredVersion>),
}

/// The snapshot transfers of a replica.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    open: BTreeMap<u64, Transfer>,
    /// Receivers that wait for a checkpoint which reaches that log index.
    waiting: BTreeMap<NodeId, (u64, TransferReply)>,
    given: u64,
    /// The log indices of transfers that were closed, and when.
    closed: VecDeque<(Instant, u64)>,
}

#[derive(Debug)]
struct Transfer {
    by: NodeId,
    checkpoint: Arc<Checkpointed>,
    used: Instant,
    sending: Sending,
}

impl Transfers {
    /// The state was replaced, and its snapshots are gone.
    pub(super) fn forget(&mut self) {
        self.open.clear();
    }

    /// Whether a transfer is in progress, or still retains log entries.
    pub(super) fn is_busy(&self) -> bool {
        !self.open.is_empty()
            || !self.waiting.is_empty()
            || self.closed.back().is_some_and(|(at, _)| at.elapsed() < KEPT_FOR)
    }

    /// The first snapshot whose receiver needs the entries after it.
    pub(super) fn needed_from(&mut self) -> Option<u64> {
        while self.closed.pop_front_if(|(closed, _)| closed.elapsed() >= KEPT_FOR).is_some() {}
        let open = self.open.values().map(|transfer| transfer.checkpoint.header.index);
        open.chain(self.closed.iter().map(|(_, index)| *index)).min()
    }
}

impl Partition {
    /// Serves a receiver's request.
    pub(super) fn serve_transfer(&mut self, call: TransferCall, reply: TransferReply) {
        match call {
            TransferCall::Open { by } if self.is_sound() => {
                let applied = self.state(|state| state.applied());
                self.transfers.waiting.insert(by, (applied, reply));
                self.open_waiting_transfers();
            }
            TransferCall::Open { by } => reply.send(self.open_transfer(by)),
            TransferCall::Blocks { loan, run, from } => {
                self.send_part(loan, run, reply, move |stored, info, bytes_max| {
                    read_blocks(stored, from..info.summary.blocks, bytes_max).map(Part::Blocks)
                })
            }
            TransferCall::Versions { loan, run, after } => {
                self.send_part(loan, run, reply, move |stored, _, bytes_max| {
                    versions_after(stored.run(), after.as_ref(), bytes_max).map(Part::Versions)
                })
            }
            TransferCall::Close { loan } => {
                if let Some(transfer) = self.transfers.open.remove(&loan) {
                    self.context.replicas.snapshot_throttle.ended(transfer.sending);
                    self.transfers.closed.push_back((Instant::now(), transfer.checkpoint.header.index));
                }
                reply.send(Ok(TransferResponse::Closed));
            }
        }
    }

    /// Answers the receivers whose checkpoint is written. If none can be written, they get the last one.
    pub(super) fn open_waiting_transfers(&mut self) {
        if self.transfers.waiting.is_empty() {
            return;
        }
        let checkpointed = self.replica.checkpointed_runs().map_or(0, |last| last.header.index);
        if self.transfers.waiting.values().any(|(index, _)| *index > checkpointed) {
            self.force_checkpoint();
        }
        let is_running = self.checkpoint.is_running();
        let ready =
            self.transfers.waiting.extract_if(.., |_, (index, _)| *index <= checkpointed || !is_running);
        for (by, (_, reply)) in ready.collect::<Vec<_>>() {
            reply.send(self.open_transfer(by));
        }
    }

    fn open_transfer(&mut self, by: NodeId) -> Result<TransferResponse, String> {
        if !self.is_sound() || self.core(|core| core.is_replaying()) {
            return Err(format!("{} on {} has itself diverged", self.id, self.context.node));
        }
        // A receiver that starts again has died during its last transfer.
        self.transfers.open.retain(|_, transfer| transfer.by != by);
        if self.transfers.open.len() >= TRANSFERS_MAX {
            return Err(format!("{} is already sending {TRANSFERS_MAX} snapshots, the limit", self.id));
        }
        if self.state(|state| state.applied()) == 0 {
            return Err(format!("{} is empty", self.id));
        }
        let checkpoint = self
            .replica
            .checkpointed_runs()
            .ok_or_else(|| format!("{} cannot write a checkpoint", self.id))?;
        self.transfers.given += 1;
        let (loan, sending) =
            (self.transfers.given, self.context.replicas.snapshot_throttle.begin(self.id, by));
        let sending = if self.is_move_to(by) { sending.for_move() } else { sending };
        let opened = Box::new(Opened { loan, header: checkpoint.header.clone(), at: checkpoint.at.clone() });
        let answer = TransferResponse::Runs(opened, checkpoint.manifest.clone());
        self.transfers.open.insert(loan, Transfer { by, checkpoint, used: Instant::now(), sending });
        Ok(answer)
    }

    /// Whether the node's replica replaces one that still works, while clients are active.
    fn is_move_to(&self, node: NodeId) -> bool {
        let voters = self.core(|core| core.group().voters());
        let planned = self.context.system().partitions.get(&self.id).map_or(0, |info| info.replicas.len());
        self.context.stats.observed.load().is_serving()
            && !voters.contains(&node)
            && voters.len() >= planned
            && voters.iter().all(|&voter| self.context.is_node_up(voter))
    }

    fn use_transfer(&mut self, loan: u64) -> Result<&Transfer, String> {
        let unknown = || format!("there is no snapshot transfer {loan} of {}", self.id);
        let open = self.transfers.open.get_mut(&loan).ok_or_else(unknown)?;
        open.used = Instant::now();
        Ok(open)
    }

    /// Reads a part of a run on a reader thread, and sends it. `read` gets the size of the part.
    fn send_part(
        &mut self,
        loan: u64,
        run: usize,
        reply: TransferReply,
        read: impl FnOnce(&StoredRun, &RunInfo, usize) -> Result<Part, RunError> + Send + 'static,
    ) {
        let found = self.use_transfer(loan).and_then(|transfer| {
            let runs = transfer.checkpoint.runs.get(run).zip(transfer.checkpoint.manifest.runs.get(run));
            let (stored, info) = runs.ok_or_else(|| format!("the snapshot has no run {run}"))?;
            Ok((stored.clone(), *info, transfer.sending))
        });
        let (stored, info, sending) = match found {
            Ok(found) => found,
            Err(why) => return reply.send(Err(why)),
        };
        let (context, id, me) = (self.context.clone(), self.id, self.me.clone());
        let part_bytes = context.replicas.snapshot_throttle.part_bytes(sending);
        tokio::spawn(async move {
            let part = match context.disk.runs.readers.run(move || Ok(read(&stored, &info, part_bytes))).await
            {
                Ok(Ok(part)) => part,
                Ok(Err(error)) => {
                    reply.send(Err(error.to_string()));
                    let _ = me.cast(PartitionMessage::Local(LocalPartition::ReadFailed(error)));
                    return;
                }
                Err(error) => return reply.send(Err(error.to_string())),
            };
            let bytes: usize = match &part {
                Part::Blocks(blocks) => blocks.iter().map(Bytes::len).sum(),
                Part::Versions(versions) => versions.iter().map(StoredVersion::weight).sum(),
            };
            count_sent(id, bytes);
            let cost = sending.cost_of_blocks(bytes as u64) as usize;
            let rest_ms = context.replicas.snapshot_throttle.sent(sending, cost).as_millis() as u64;
            reply.send(Ok(match part {
                Part::Blocks(blocks) => TransferResponse::Blocks { blocks, rest_ms },
                Part::Versions(versions) => TransferResponse::Versions { versions, rest_ms },
            }));
        });
    }

    /// Ends transfers whose receivers are gone.
    pub(super) fn end_idle_transfers(&mut self) {
        self.transfers.open.retain(|_, transfer| transfer.used.elapsed() < IDLE_MAX);
    }
}

/// The first of these blocks, up to about `bytes_max`.
fn read_blocks(
    run: &StoredRun,
    numbers: std::ops::Range<u32>,
    bytes_max: usize,
) -> Result<Vec<Bytes>, RunError> {
    let (mut blocks, mut bytes) = (Vec::new(), 0);
    for number in numbers {
        let block = run.encoded_block(number)?;
        bytes += block.len();
        blocks.push(block);
        if bytes >= bytes_max {
            break;
        }
    }
    Ok(blocks)
}

fn count_sent(id: PartitionId, bytes: usize) {
    reach("snapshot-going");
    let labels = [("partition", id.0.to_string())];
    metrics::counter!("trandb_raft_snapshot_sent_bytes_total", &labels).increment(bytes as u64);
}

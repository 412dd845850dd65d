//! Fetches a snapshot from another replica, because the leader no longer has the entries that this replica lacks, or because the local
//! state is incorrect.
//!
//! ```text
//! copy the runs ──▶ commit their manifest ──▶ replace the old state
//! (this replica votes and follows meanwhile)  Raft or the log continues from there
//! ```
//!
//! A crash leaves either the old checkpoint or the new one, and the log continues from both.

use super::{Partition, ReplicaState, manifest};
use crate::context::{Checkpointed, NodeContext};
use crate::mailboxes::{Fetched, LocalPartition, PartitionMessage, Written};
use crate::mailboxes::{Opened, TransferCall, TransferResponse};
use ractor::ActorProcessingErr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

use trandb_cluster::partition::{Manifest, PartitionHeader};
use trandb_cluster::raft::{Archive, Body, Committed, LogId, Membership, Payload};
use trandb_cluster::run::{Entry, RunInfo, Tier};
use trandb_cluster::{Error, NodeId, PartitionId};
use trandb_replica::Input;
use trandb_runtime::fault::{Planted, is_planted, reach};
use trandb_runtime::rpc::RpcError;
use trandb_runtime::runs::StoredRun;

/// The initial timeout of a request to the sender. A response can be lost although the link is up, and a large value can take longer on a
/// slow link, so each retry doubles it.
const FIRST_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a transfer tries to resume after its link broke.
const RESUME_MAX: Duration = Duration::from_secs(25);

/// How long a sender whose node is up may have no replica: its actor may be restarting.
const ABSENT_MAX: Duration = Duration::from_secs(1);

/// The pause between attempts to resume.
const RESUME_PAUSE: Duration = Duration::from_millis(250);

/// A fetch in progress.
#[derive(Default)]
pub(super) struct Fetching {
    senders: Vec<NodeId>,
    /// Another replica has offered a snapshot meanwhile, so the fetch does not wait for a sender that is down.
    has_other_offer: Arc<AtomicBool>,
}

impl Partition {
    /// Starts to fetch a snapshot from one of these replicas, unless a fetch is in progress.
    pub(super) fn fetch(&mut self, senders: Vec<NodeId>) {
        if let Some(fetching) = &self.fetching {
            if !senders.iter().all(|sender| fetching.senders.contains(sender)) {
                fetching.has_other_offer.store(true, Ordering::Relaxed);
            }
            return;
        }
        let has_other_offer = Arc::new(AtomicBool::new(false));
        self.fetching = Some(Fetching { senders: senders.clone(), has_other_offer: has_other_offer.clone() });
        let (context, id, me) = (self.context.clone(), self.id, self.me.clone());
        tokio::spawn(async move {
            let mut result = Err("there is no other replica to fetch from".to_owned());
            for from in senders.into_iter().filter(|&from| from != context.node) {
                let turn = context.replicas.fetch_turn.acquire().await.ok();
                let mut receiver =
                    Receiver { context: &context, id, from, turn, has_other_offer: &has_other_offer };
                result = receiver.fetch().await.map_err(|why| format!("{from}: {why}"));
                if result.is_ok() {
                    break;
                }
            }
            // If the actor has died, its successor has reloaded the state.
            let _ = me.cast(PartitionMessage::Local(LocalPartition::Fetched(result.map(Box::new))));
        });
    }

    /// Handles the result of a fetch.
    pub(super) fn fetched(
        &mut self,
        fetched: Result<Box<Fetched>, String>,
    ) -> Result<(), ActorProcessingErr> {
        match fetched {
            Ok(fetched) => {
                self.audit.rebuild.waiting = Some(fetched);
                self.take_fetched();
            }
            Err(why) => {
                match self.fetching.as_ref().is_some_and(|fetching| fetching.senders.is_empty()) {
                    true => tracing::warn!(partition = %self.id, why, "could not build the replica's state"),
                    false => {
                        tracing::warn!(partition = %self.id, why, "could not fetch a snapshot from another replica")
                    }
                }
                self.fetching = None;
            }
        }
        Ok(())
    }

    /// Writes a fetched state once it is usable: it reaches beyond the log, or it replaces an incorrect state that has applied as much.
    pub(super) fn take_fetched(&mut self) {
        let Some(fetched) = &self.audit.rebuild.waiting else { return };
        let at = fetched.checkpoint.at.id;
        let (needs, applied, is_suspect) = self.core(|core| {
            (core.group().needs(&fetched.checkpoint.at), core.group().applied(), core.is_suspect())
        });
        let leads_on = self.replica.journal.stored().term_at(at.index) == Some(at.term);
        let is_member = fetched.checkpoint.at.membership.contains(self.context.node);
        if !needs && is_suspect && is_member && at.index > applied.index {
            return;
        }
        let fetched = self.audit.rebuild.waiting.take().expect("just seen");
        if !(needs || is_suspect && is_member && leads_on) {
            self.fetching = None;
            return;
        }
        let (context, id, me) = (self.context.clone(), self.id, self.me.clone());
        let replica = self.replica.clone();
        tokio::spawn(async move {
            match write(&context, id, &replica, *fetched).await {
                Ok(written) => {
                    let _ = me.cast(PartitionMessage::Local(LocalPartition::Written(Box::new(written))));
                }
                Err(error) => {
                    let why = format!("could not write the snapshot: {error}");
                    let _ = me.cast(PartitionMessage::Local(LocalPartition::Fetched(Err(why))));
                }
            }
        });
    }

    /// Replaces the old state with the fetched one, which is now durable.
    pub(super) fn written(&mut self, written: Written) -> Result<(), ActorProcessingErr> {
        let Written { fetched: Fetched { from, state, checkpoint }, _writing } = written;
        let at = checkpoint.at.clone();
        let is_base = from == self.context.node;
        if is_base {
            reach("base-stored");
            self.based_at = Some(Instant::now());
        }
        self.fetching = None;
        self.replica.set_checkpoint(&at);
        self.replica.set_checkpointed_runs(Some(Arc::new(checkpoint)));
        self.checkpoint.abandon();
        self.transfers.forget();
        let was_suspect = !self.is_sound();
        let (restarts_log, applied, members) = self.core(|core| {
            let group = core.group();
            (group.needs(&at), group.applied().index, group.membership().clone())
        });
        let replayed = read_entries(&self.replica, self.id, at.id.index + 1..=applied, &members)?;
        let effects = self.core(|core| core.install(&at, state, replayed))?;
        self.execute_effects(effects);
        self.configure_cache();
        if is_base {
            tracing::info!(partition = %self.id, runs = self.replica.checkpointed_runs().map_or(0, |base| base.runs.len()), "replica started from shared runs");
            // It starts the warm-up.
            self.take(Input::Housekeeping);
        } else if restarts_log {
            tracing::info!(partition = %self.id, index = at.id.index, %from, "snapshot installed");
            self.context.stats.gauges.snapshot_installed(self.id);
        }
        if was_suspect {
            self.finish_rebuild(from);
        }
        // Until its next turn, the group reports the applied index of the old state.
        self.turn()
    }
}

/// Reads committed entries from the log again. `members` are those after the last of them.
fn read_entries(
    replica: &ReplicaState,
    id: PartitionId,
    indexes: std::ops::RangeInclusive<u64>,
    members: &Membership,
) -> Result<Vec<Committed>, ActorProcessingErr> {
    let stored = replica.journal.stored();
    let read = |index| {
        let term = stored.term_at(index).ok_or_else(|| format!("{id}: the log lacks entry {index}"))?;
        let body = match replica.journal.read(LogId { term, index })? {
            Payload::Command(bytes) => Body::Command(bytes),
            Payload::Change(_) => Body::Membership(members.clone()),
            Payload::Blank => Body::Blank,
        };
        Ok(Committed { id: LogId { term, index }, body })
    };
    indexes.map(read).collect()
}

async fn write(
    context: &NodeContext,
    id: PartitionId,
    replica: &Arc<ReplicaState>,
    fetched: Fetched,
) -> std::io::Result<Written> {
    if let Some(full) = context.log_write_error() {
        return Err(std::io::Error::other(full.message));
    }
    let writing = replica.writing().await;
    manifest::store(&context.disk, id, &fetched.checkpoint).await?;
    Ok(Written { fetched, _writing: writing })
}

/// Copies the runs of another replica's checkpoint to this node, if its header is usable. They are temporary.
pub(super) async fn pull_runs(
    context: &NodeContext,
    id: PartitionId,
    from: NodeId,
    is_usable: &(dyn Fn(&PartitionHeader) -> bool + Sync),
) -> Result<(Manifest, Vec<StoredRun>), String> {
    let (turn, has_other_offer) = (context.replicas.fetch_turn.acquire().await.ok(), AtomicBool::new(true));
    let mut receiver = Receiver { context, id, from, turn, has_other_offer: &has_other_offer };
    let TransferResponse::Runs(opened, mut manifest) =
        receiver.call_sender(TransferCall::Open { by: context.node }).await?
    else {
        return Err(Error::unexpected_response().message);
    };
    let runs = match is_usable(&opened.header) {
        true => receiver.copy_runs(opened.loan, &mut manifest).await,
        false => Err(format!("the checkpoint of {id} on {from} lacks versions")),
    };
    let _ = receiver.call_sender(TransferCall::Close { loan: opened.loan }).await;
    Ok((manifest, runs?))
}

/// One attempt to fetch a partition's state from another replica.
struct Receiver<'a> {
    context: &'a NodeContext,
    id: PartitionId,
    from: NodeId,
    /// The node fetches one state at a time, because all are written to the same disk. The permit is released while the sender is down.
    turn: Option<SemaphorePermit<'a>>,
    has_other_offer: &'a AtomicBool,
}

impl Receiver<'_> {
    async fn fetch(&mut self) -> Result<Fetched, String> {
        let TransferResponse::Runs(opened, manifest) =
            self.call_sender(TransferCall::Open { by: self.context.node }).await?
        else {
            return Err(Error::unexpected_response().message);
        };
        let loan = opened.loan;
        let fetched = self.fetch_runs(*opened, manifest).await;
        // A transfer that is not closed times out.
        let _ = self.call_sender(TransferCall::Close { loan }).await;
        fetched
    }

    /// Copies the runs to this node's disk, and opens the state from them.
    async fn fetch_runs(&mut self, opened: Opened, mut manifest: Manifest) -> Result<Fetched, String> {
        let Opened { loan, header, at } = opened;
        if is_planted(Planted::SnapshotWithoutLast) {
            manifest.runs.pop();
        }
        let runs = self.copy_runs(loan, &mut manifest).await?;
        let from = self.from;
        let open = move || Fetched::open(from, Checkpointed { header, at, manifest, runs });
        self.context.disk.runs.background.run(open).await.map_err(|error| error.to_string())
    }

    /// Replaces the manifest's entries with those of the copies.
    async fn copy_runs(&mut self, loan: u64, manifest: &mut Manifest) -> Result<Vec<StoredRun>, String> {
        let mut runs = Vec::new();
        for (position, info) in manifest.runs.iter_mut().enumerate() {
            let (RunInfo { id, tier, summary, stored_bytes, .. }, run) = match info.shared {
                Some(_) => self.fetch_slice(loan, position).await?,
                None => self.fetch_run(loan, position, info).await?,
            };
            *info = RunInfo { id, tier, summary, stored_bytes, shared: None, ..*info };
            runs.push(run);
        }
        Ok(runs)
    }

    /// Writes the visible versions of a shared run as a run of its own.
    async fn fetch_slice(&mut self, loan: u64, run: usize) -> Result<(RunInfo, StoredRun), String> {
        let (store, failed) =
            (&self.context.disk.runs, |error| format!("could not write the snapshot: {error}"));
        let (mut output, mut after) = (store.create(Tier::Warm), None);
        loop {
            if let Some(full) = self.context.log_write_error().or_else(|| self.context.no_disk_space()) {
                return Err(full.message);
            }
            let answer = self.call_sender(TransferCall::Versions { loan, run, after }).await?;
            let TransferResponse::Versions { versions, rest_ms } = answer else {
                return Err(Error::unexpected_response().message);
            };
            let Some(last) = versions.last() else { break };
            after = Some((last.key.clone(), last.version.timestamp));

            let rest = tokio::time::sleep(Duration::from_millis(rest_ms));
            let append = move || {
                for stored in &versions {
                    let (key, version) = (stored.key.as_bytes(), &stored.version);
                    let (timestamp, value, expires) =
                        (version.timestamp, version.value.as_deref(), version.ends);
                    output.builder.add(Entry { key, timestamp, value, expires });
                }
                output.write().map(|()| output)
            };
            output = store.background.run(append).await.map_err(failed)?;
            if rest_ms > 0 {
                rest.await;
            }
        }
        let written = store.background.run(move || output.finish()).await.map_err(failed)?;
        written.ok_or_else(|| "a shared run has no versions".to_owned())
    }

    async fn fetch_run(
        &mut self,
        loan: u64,
        run: usize,
        info: &RunInfo,
    ) -> Result<(RunInfo, StoredRun), String> {
        let (store, failed) =
            (&self.context.disk.runs, |error| format!("could not write the snapshot: {error}"));
        let mut copy = store.copy(info.summary);
        while let Some(from) = copy.next_block() {
            if let Some(full) = self.context.log_write_error().or_else(|| self.context.no_disk_space()) {
                return Err(full.message);
            }
            let answer = self.call_sender(TransferCall::Blocks { loan, run, from }).await?;
            let TransferResponse::Blocks { blocks, rest_ms } = answer else {
                return Err(Error::unexpected_response().message);
            };
            let rest = tokio::time::sleep(Duration::from_millis(rest_ms));
            let append = move || blocks.iter().try_for_each(|block| copy.append(block)).map(|()| copy);
            copy = store.background.run(append).await.map_err(failed)?;
            if rest_ms > 0 {
                rest.await;
            }
        }
        store.background.run(move || copy.finish()).await.map_err(failed)
    }

    /// Sends a request to the sender, and retries if the link breaks.
    async fn call_sender(&mut self, call: TransferCall) -> Result<TransferResponse, String> {
        let began = Instant::now();
        let mut timeout = FIRST_TIMEOUT;
        let mut is_resumed = false;
        loop {
            let call = call.clone();
            let make = |reply| PartitionMessage::Lend(call, reply);
            let answer: Result<Result<TransferResponse, String>, RpcError> =
                self.context.hub.call(self.from, &self.id.to_string(), timeout, 256, make).await;
            let waited = began.elapsed();
            match answer {
                Ok(answer) => {
                    let labels = [("partition", self.id.0.to_string())];
                    metrics::counter!("trandb_raft_snapshots_resumed_total", &labels)
                        .increment(u64::from(is_resumed));
                    return answer;
                }
                Err(error @ (RpcError::Decode | RpcError::TooLarge)) => return Err(error.to_string()),
                Err(RpcError::Unreachable) if self.is_sender_up() && waited >= ABSENT_MAX => {
                    return Err("it has no replica any more".into());
                }
                Err(error) if waited >= RESUME_MAX => return Err(error.to_string()),
                Err(RpcError::Timeout) => timeout *= 2,
                Err(_) => {}
            }
            is_resumed = true;
            if !self.is_sender_up() {
                if self.has_other_offer.load(Ordering::Relaxed) {
                    return Err("it is down, and another replica offers its state".into());
                }
                self.turn = None;
            }
            tokio::time::sleep(RESUME_PAUSE).await;
            if self.turn.is_none() {
                self.turn = self.context.replicas.fetch_turn.acquire().await.ok();
            }
        }
    }

    fn is_sender_up(&self) -> bool {
        self.context.hub.states().borrow().get(&self.from).is_some_and(|state| state.is_up())
    }
}

//! Delivers requests and other replicas' messages to a partition. They bypass the mailbox and wait in the partition's input queue for its
//! next turn. A leader with a lease answers short reads without a turn.

use super::{ReplicaState, trace};
use crate::context::{NodeContext, Rejection};
use crate::mailboxes::{LeaderResponse, Port, WaitingCaller, ends_at};
use crate::mailboxes::{LockCall, PartitionMessage, PeerCall, ScanCall};
use std::sync::Arc;
use tracing::Span;
use trandb_cluster::change::Change;
use trandb_cluster::wire::{KeyOp, RangeScan};
use trandb_cluster::{EncodedKey, Epoch, Error, PartitionId};
use trandb_replica::Input;
use trandb_runtime::fault::{Planted, is_planted};

/// The keys of a get, and the entries of a scan, that are read without a turn. Later messages of the same peer wait meanwhile.
const INLINE_KEYS_MAX: usize = 16;
const INLINE_ENTRIES_MAX: u32 = 256;

/// Hands a message to this node's replica of a partition. False, and the message is dropped, if the partition's actor does not run.
pub(crate) fn deliver(
    context: &NodeContext,
    id: PartitionId,
    replica: &ReplicaState,
    message: PartitionMessage,
) -> bool {
    let Some(input_queue) = replica.input_queue().filter(|input_queue| input_queue.is_running()) else {
        return false;
    };
    let span = |name, trace| trace::step(name, trace, context.node, id);
    let input = match message {
        PartitionMessage::Execute(call, reply) => {
            let is_write = call.ops.iter().any(KeyOp::is_write);
            match is_write {
                true => replica.load().wrote(call.ops.len(), call.ops.first().map(KeyOp::key)),
                false => replica.load().read(call.ops.len(), call.ops.first().map(KeyOp::key)),
            }
            let keys = call.ops.iter().map(KeyOp::key);
            if let Some(error) = misrouted(context, id, replica, Some(call.epoch), keys) {
                reply.send(LeaderResponse::Elsewhere(error));
                return true;
            }
            if !is_write && call.ops.len() <= INLINE_KEYS_MAX {
                let (now, lease) = (context.time.now(), context.granted_lease());
                if let Some(results) =
                    replica.core_now(|core| core.read_inline(&call.ops, now, lease)).flatten()
                {
                    drop(span("partition read", call.trace.as_ref()));
                    reply.send(LeaderResponse::Done(results));
                    return true;
                }
            }
            let refused = match admit(context, id, replica, &call.ops) {
                Some(Rejection { error, is_transient: true }) => {
                    // The caller repeats the call.
                    reply.send(LeaderResponse::Failed(error));
                    return true;
                }
                rejection => rejection.map(|rejection| rejection.error),
            };
            let name = if is_write { "partition write" } else { "partition read" };
            let caller = WaitingCaller::new(Port::Keys(reply), span(name, call.trace.as_ref()));
            Input::Keys { refused, ops: call.ops, caller }
        }
        PartitionMessage::Scan(ScanCall { scan, epoch, trace }, reply) => {
            if let Some(error) = misrouted_scan(context, id, replica, epoch, &scan) {
                reply.send(LeaderResponse::Elsewhere(error));
                return true;
            }
            replica.load().read(1, Some(&scan.start));
            let span = span("partition scan", trace.as_ref());
            if scan.limit <= INLINE_ENTRIES_MAX {
                let (now, lease) = (context.time.now(), context.granted_lease());
                let page = replica.core_now(|core| core.state_for_scan(&scan, now, lease)?.scan(&scan));
                if let Some(page) = page.flatten() {
                    drop(span);
                    reply.send(LeaderResponse::Done(page));
                    return true;
                }
            }
            let caller = WaitingCaller::new(Port::Page(reply), span);
            Input::Scan { scan, caller }
        }
        PartitionMessage::History(scan, reply) => {
            Input::History { scan, caller: WaitingCaller::new(Port::History(reply), Span::none()) }
        }
        PartitionMessage::ReadIndex((), reply) => {
            let now = context.time.now();
            reply.send(replica.core(|core| core.read_index(now, context.granted_lease())).flatten());
            // The follower now waits for that index, and would otherwise learn of its commit with the next heartbeat.
            let is_due = replica.core(|core| {
                let group = core.group_mut();
                let slept = group.sleeps();
                group.note_request(now);
                group.announce_commit(now) || slept
            });
            if is_due == Some(true) {
                context.replicas.turns.want(&input_queue);
            }
            return true;
        }
        PartitionMessage::Txn(call, reply) => {
            if let Some(error) = misrouted(context, id, replica, None, call.step.keys()) {
                reply.send(LeaderResponse::Elsewhere(error));
                return true;
            }
            let (_, applied) = ends_at(&call.step);
            // The transaction's own node admitted these values when they were put, so they are not refused here.
            let (count, bytes) = call.step.puts();
            context.budgets.memory.charge(count, bytes);
            replica.load().wrote(call.step.writes(), call.step.keys().last());
            let span = span(trace::of_step(&call.step), call.trace.as_ref());
            let step = Arc::unwrap_or_clone(call.step);
            Input::Step { step, caller: WaitingCaller::new(Port::Step(reply, applied), span) }
        }
        PartitionMessage::Lock(LockCall { txn, ask: operation }, reply) => {
            Input::Lock { txn, operation, caller: WaitingCaller::new(Port::Lock(reply), Span::none()) }
        }
        PartitionMessage::Peer(PeerCall { from, message }, reply) => {
            reply.send(());
            Input::Peer(from, message)
        }
        for_actor => return input_queue.actor().cast(for_actor).is_ok(),
    };
    context.replicas.turns.enqueue(&input_queue, input);
    true
}

/// The error if these keys do not belong to this partition, because the sender uses a different map than this node.
fn misrouted<'a>(
    context: &NodeContext,
    id: PartitionId,
    replica: &ReplicaState,
    epoch: Option<Epoch>,
    mut keys: impl Iterator<Item = &'a EncodedKey>,
) -> Option<Error> {
    let table = context.routing_table();
    let mut partition_of = table.map().locator();
    let is_here = |key| partition_of(key) == Some(id) || was_dropped(replica, key);
    if epoch == Some(table.epoch())
        || is_planted(Planted::OldMapTaken)
        || keys.all(is_here)
        || table.is_inactive(id)
    {
        return None;
    }
    Some(other_map(id, table.epoch()))
}

/// The same for a partition's part of a range scan.
fn misrouted_scan(
    context: &NodeContext,
    id: PartitionId,
    replica: &ReplicaState,
    epoch: Epoch,
    scan: &RangeScan,
) -> Option<Error> {
    let table = context.routing_table();
    let may_have = || match &scan.end {
        Some(end) => table.map().partitions_in(&scan.start, end).contains(&id),
        None => true,
    };
    let is_here = epoch == table.epoch()
        || is_planted(Planted::OldMapTaken)
        || may_have()
        || table.is_inactive(id)
        || was_dropped(replica, &scan.start);
    (!is_here).then(|| other_map(id, table.epoch()))
}

/// Whether the key's keyspace was dropped from this partition. The map no longer sends such a key here, but only this partition can
/// answer for it: with the drop, or with the outcome of a commit that it has already decided.
fn was_dropped(replica: &ReplicaState, key: &EncodedKey) -> bool {
    replica.core(|core| core.state().is_dropped(key)) == Some(true)
}

fn other_map(id: PartitionId, epoch: Epoch) -> Error {
    Error::unavailable(format!("{id} does not hold the key, by the partition map {epoch}"))
}

/// The rejection for the puts among these operations, if memory or disk space is lacking.
fn admit(context: &NodeContext, id: PartitionId, replica: &ReplicaState, ops: &[KeyOp]) -> Option<Rejection> {
    let (mut count, mut bytes) = (0, 0);
    for op in ops {
        let KeyOp::Write(write) = op else { continue };
        count += usize::from(write.is_put());
        bytes += if write.is_put() { write.weight() } else { 0 };
        // The old value stays in memory as history, so the new one needs memory for all of its bytes.
        if write.change.as_ref().is_some_and(Change::keeps_length) {
            bytes += replica.core(|core| core.state().value_bytes(&write.key)).unwrap_or(0);
        }
    }
    let mut keyspaces = ops.iter().map(|op| op.key().keyspace());
    let keyspace = keyspaces.next().filter(|first| keyspaces.all(|other| other == *first));
    if count == 0 { None } else { context.admit(id, keyspace, count, bytes).err() }
}

//! Initializes a replica's Raft state from its checkpoint and log, or from the founding members.

use crate::context::{Fatal, NodeContext};
use std::io;
use std::time::Duration;
use trandb_cluster::raft::{EntryLog, Group, LogId, Membership, MembershipAt, Options, Record, Start, Vote};
use trandb_cluster::{NodeId, PartitionId};
use trandb_runtime::raft::Journal;

/// The first entry of every group. It names the founders and is in no log, so a replica that lacks it must fetch a snapshot.
pub(crate) const FOUNDING: LogId = LogId { term: 1, index: 1 };

/// Starts a replica's Raft group from its checkpoint. Also returns the last entry that the state includes.
///
/// # Errors
/// When the log has failed, or contradicts the checkpoint.
pub(crate) async fn begin_group(
    context: &NodeContext,
    id: PartitionId,
    journal: &Journal,
    checkpoint: Option<MembershipAt>,
    founders: Option<Vec<NodeId>>,
) -> io::Result<(Group, MembershipAt)> {
    journal.settled().await?;
    let mut stored = journal.stored();
    let is_pristine = stored.is_pristine();
    if let Some(founders) = founders.filter(|_| is_pristine) {
        let at = MembershipAt { id: FOUNDING, membership: Membership::of_voters(founders) };
        let vote = Vote { term: FOUNDING.term, node: None };
        journal.write_and_wait(vec![Record::Restart(at), Record::Vote(vote)]).await?;
        stored = journal.stored();
    }
    let applied = checkpoint.unwrap_or_else(|| stored.base().clone());
    if stored.term_at(applied.id.index) != Some(applied.id.term) {
        // The node stopped after writing a fetched state, and before restarting the log from it.
        journal.write_and_wait(vec![Record::Restart(applied.clone())]).await?;
        stored = journal.stored();
    }
    if stored.vote().term < applied.id.term {
        // The replica built that state itself, before it learned of any term.
        journal.write_and_wait(vec![Record::Vote(Vote { term: applied.id.term, node: None })]).await?;
        stored = journal.stored();
    }
    let applied = stored.members_at(context.node, applied);
    let timing = &context.config.raft;
    // A replica that has voted or followed before has forgotten the leases it granted, possibly under different settings.
    let votes_from =
        if is_pristine { Duration::ZERO } else { context.time.now() + context.replicas.vote_delay };
    let options = Options {
        me: context.node,
        lease: context.lease(),
        heartbeat: Duration::from_millis(timing.heartbeat_ms),
        spread: Duration::from_millis(
            (timing.election_max_ms - timing.election_min_ms).max(timing.heartbeat_ms),
        ),
        votes_from,
        seed: context.random.next_u64(),
    };
    let log = EntryLog::new(stored.base().id, stored.terms(), Box::new(journal.clone()));
    let start = Start { vote: stored.vote(), committed: stored.committed(), applied: applied.clone(), log };
    let group = Group::new(options, start, context.time.now()).map_err(|why| {
        let why = io::Error::other(format!("{id}: {why}"));
        context.lifecycle.fail(Fatal::unreadable_log(&why));
        why
    })?;
    Ok((group, applied))
}

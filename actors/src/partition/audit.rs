//! Detects replicas that have diverged, while they serve requests.
//!
//! ```text
//! every replica, each tick:   scrub the memory ──checksum mismatch──▶ damaged: alarm, Doubt ──▶ its leader checks at once
//!
//! leader, every other tick:   ask all replicas for digest and soundness at one log index
//!                             └─▶ cluster::audit::judge ──wrong──▶ Suspect ──▶ the replica on that node
//!                                                                               │ alarm, stops serving,
//!                                                                               ▼ gives up leadership
//!                                                             rebuild from a correct replica
//! ```
//!
//! A differing digest is thus found within two ticks plus the response time, and damaged memory within two scrub passes. A pass takes one
//! tick for up to 4,096 keys or 2 MiB, and longer for larger partitions: 16 ticks for a million keys in 16 partitions. A partition without
//! writes is compared less often.
//!
//! A replica becomes suspect only if another one is correct, so that a false positive cannot stop a partition. Damage raises an alarm in
//! any case.
//!
//! **Caveat:** a leader serves a damaged value until the damage is detected.

use super::Partition;
use super::digests::{self, digest_at, reports};
use crate::alarms::About;
use crate::context::{NodeContext, NodeStats};
use crate::mailboxes::{DigestCall, DigestReply, Fetched, LocalPartition, PartitionMessage, SuspectCall};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::audit::{Fault, Report, Verdict, judge};
use trandb_cluster::partition::Checked;
use trandb_cluster::run::RunError;
use trandb_cluster::{NodeId, PartitionId};
use trandb_runtime::rpc::Reply;

/// The keys checked by one scrub step, which runs once per tick and blocks the partition for about a millisecond.
const CHECK_KEYS_PER_STEP: usize = 4096;

/// The bytes of values hashed by one step: less than a millisecond.
const CHECK_BYTES_PER_STEP: usize = 2 << 20;

/// After a scrub pass, a sleeping partition pauses for one tick per this many versions in memory, up to a maximum. Otherwise an idle node
/// would hash a large SQL catalog every second.
const VERSIONS_PER_PAUSED_TICK: u64 = 256;
const PAUSED_TICKS_MAX: u64 = 30;

/// The ticks between rounds of digest comparison.
const TICKS_PER_ROUND: u32 = 2;

/// The same while there are no writes and all replicas agreed in the last round, so that idle nodes send few messages.
const TICKS_PER_IDLE_ROUND: u32 = 6;

/// How long the replicas may take to reach the leader's log index and respond.
const ROUND_MAX: Duration = Duration::from_millis(1500);

/// The timeout for notifying a replica.
const NOTIFY_MAX: Duration = Duration::from_secs(2);

/// The minimum time between a successful rebuild and the next, so that rebuilds that do not help cannot monopolize the node.
const REBUILD_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// Findings from before a rebuild can arrive for this long after it: one round plus the leader's call.
const LATE_MAX: Duration = Duration::from_secs(6);

/// The state of this replica's rebuild.
#[derive(Debug, Default)]
pub(super) struct Rebuild {
    /// A fetched state that cannot be installed yet.
    pub(super) waiting: Option<Box<Fetched>>,
    /// When the last rebuild succeeded, and this replica's applied index at that time.
    done: Option<(Instant, u64)>,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Audit {
    /// Ticks since the last round began.
    ticks: u32,
    /// The ticks until the next scrub pass, if the partition keeps sleeping.
    paused_ticks: u64,
    /// A round is in progress.
    asking: bool,
    /// The log index at which all voters last agreed, if they did so in the last round.
    agreed: Option<u64>,
    /// Scrubbing has found corrupt memory.
    damaged: bool,
    /// A run on disk is damaged.
    has_damaged_run: bool,
    /// The last round found an incorrect replica, or was inconclusive.
    has_findings: bool,
    pub(super) rebuild: Rebuild,
}

impl Partition {
    /// Runs once per tick: scrubs a step, and starts a round if this replica leads and one is due.
    pub(super) fn audit(&mut self) {
        self.scrub();
        self.audit.ticks = self.audit.ticks.saturating_add(1);
        let idle = self.audit.agreed == Some(self.state(|state| state.applied()));
        let due = self.audit.ticks >= if idle { TICKS_PER_IDLE_ROUND } else { TICKS_PER_ROUND };
        match self.led_voters() {
            Some(voters) if due => self.request_digests(voters),
            Some(_) => {}
            None => {
                // The current leader does its own checks.
                self.context.stats.alarms.end_all(self.id, |about| about != About::Own);
                (self.audit.agreed, self.audit.has_findings) = (None, false);
                self.notify_leader();
            }
        }
    }

    /// Answers a request for a digest. A follower learns of a commit late, so it waits for the entry instead of being asked again.
    pub(super) fn report_digest(&self, call: DigestCall, reply: Reply<DigestReply>) {
        let (applied, digest) =
            self.state(|state| (state.applied(), state.digest_at(call.at.unwrap_or(state.applied()))));
        let current = DigestReply { applied, digest, sound: self.is_sound() };
        let (Some(at), Reply::Peer(_)) = (call.at.filter(|at| *at > applied && current.sound), &reply) else {
            return reply.send(current);
        };
        let (context, id) = (self.context.clone(), self.id);
        tokio::spawn(async move {
            let reached = digest_at(&context, context.node, id, at, Instant::now() + ROUND_MAX).await;
            let latest = match reached {
                Ok(reached) => Ok(reached),
                Err(_) => digests::digest(&context, context.node, id, Some(at)).await,
            };
            reply.send(latest.unwrap_or(current));
        });
    }

    /// Asks the leader for an immediate round, if this replica is known to be unsound and is not being rebuilt yet.
    fn notify_leader(&self) {
        let Some(leader) = self.context.leader(self.id).filter(|&leader| leader != self.context.node) else {
            return;
        };
        if !self.is_sound() && self.fetching.is_none() {
            let me = self.context.node;
            let make = move |reply| PartitionMessage::Doubt(me, reply);
            tokio::spawn(notify(self.context.clone(), self.id, leader, make));
        }
    }

    /// Handles a replica's report that its own state is incorrect.
    pub(super) fn handle_divergence_report(&mut self, by: NodeId) {
        tracing::debug!(partition = %self.id, %by, "a replica asks to be looked at");
        if let Some(voters) = self.led_voters() {
            self.request_digests(voters);
        }
    }

    /// Whether this replica, or one that it leads, is being repaired or needs to be.
    pub(super) fn needs_repair(&self) -> bool {
        self.audit.has_findings || !self.is_sound()
    }

    /// Whether this replica has no known damage or divergence.
    pub(super) fn is_sound(&self) -> bool {
        !self.audit.has_damaged_run && self.is_memory_sound()
    }

    /// The same, apart from its runs.
    pub(super) fn is_memory_sound(&self) -> bool {
        !self.audit.damaged && !self.core(|core| core.is_suspect())
    }

    /// Reads of the damaged blocks fail until the replica is rebuilt from another one.
    pub(super) fn found_damaged_run(&mut self, error: &RunError) {
        if std::mem::replace(&mut self.audit.has_damaged_run, true) {
            return;
        }
        tracing::error!(partition = %self.id, %error, "a replica's data on disk is corrupt");
        self.raise_own(Fault::Damaged);
        match self.led_voters() {
            Some(voters) => self.request_digests(voters),
            None => self.notify_leader(),
        }
    }

    /// Runs one scrub step.
    fn scrub(&mut self) {
        // The ticks of a resting partition are rare already.
        if self.audit.paused_ticks > 0 && self.ticks.sleeps() && !self.ticks.is_resting {
            self.audit.paused_ticks -= 1;
            return;
        }
        let (checked, versions) = self
            .state(|state| (state.check_step(CHECK_KEYS_PER_STEP, CHECK_BYTES_PER_STEP), state.versions()));
        self.audit.paused_ticks =
            checked.map_or(0, |_| PAUSED_TICKS_MAX.min(versions / VERSIONS_PER_PAUSED_TICK));
        let Some(Checked::Damaged { found, kept }) = checked else { return };
        if std::mem::replace(&mut self.audit.damaged, true) {
            return;
        }
        tracing::error!(partition = %self.id, %found, %kept, applied = self.state(|state| state.applied()),
            "a replica's in-memory state is corrupt");
        self.raise_own(Fault::Damaged);
        // A leader starts a round immediately.
        self.audit.ticks = TICKS_PER_IDLE_ROUND;
    }

    /// The voters, if this replica is the Raft leader. Even a leader that may not serve determines which replicas are correct.
    fn led_voters(&self) -> Option<Vec<NodeId>> {
        self.core(|core| core.group().leads().then(|| core.group().voters().into_iter().collect()))
    }

    /// Starts a round, unless one is in progress.
    fn request_digests(&mut self, voters: Vec<NodeId>) {
        if self.audit.asking {
            return;
        }
        let index = self.state(|state| state.applied());
        self.audit.ticks = 0;
        self.audit.asking = true;
        let (context, id, me) = (self.context.clone(), self.id, self.me.clone());
        tokio::spawn(async move {
            let deadline = Instant::now() + ROUND_MAX;
            let reports = reports(&context, id, &voters, index, deadline).await;
            // If the actor has died, its successor starts a new round when it leads.
            let _ = me.cast(PartitionMessage::Local(LocalPartition::Reported { index, voters, reports }));
        });
    }

    /// Ends a round: evaluates the reports, and notifies the incorrect replicas.
    pub(super) fn reported(&mut self, index: u64, voters: &[NodeId], reports: &[Report]) {
        self.audit.asking = false;
        if self.led_voters().is_none() {
            return;
        }
        self.audit.agreed = None;
        let verdict = judge(voters, index, reports);
        self.audit.has_findings = !matches!(verdict, Verdict::Agree);
        let (wrong, lenders) = match verdict {
            Verdict::Agree => {
                self.audit.agreed = (reports.len() == voters.len()).then_some(index);
                Default::default()
            }
            Verdict::Wrong { replicas, lenders } => (replicas, lenders),
            Verdict::Undecided { digests } => return self.undecided(index, &digests),
        };
        let reports_divergence = |node: NodeId| wrong.iter().any(|&(other, _)| other == node);
        self.context.stats.alarms.end_all(self.id, |about| match about {
            About::Own => false,
            About::Replica(node) => {
                !voters.contains(&node)
                    || !reports_divergence(node) && reports.iter().any(|report| report.node == node)
            }
            About::All => true,
        });
        if !wrong.is_empty() {
            // Check on every tick until the problem is resolved.
            self.audit.ticks = TICKS_PER_ROUND;
        }
        for (node, fault) in wrong {
            let text = format!("{}: the replica on {node} has diverged at index {index}: {fault}", self.id);
            if self.context.stats.alarms.raise(self.id, About::Replica(node), text) {
                tracing::error!(partition = %self.id, replica = %node, index, %fault, ?lenders, "a replica has diverged");
                self.context.stats.gauges.divergence_found(self.id, node);
            }
            let call = SuspectCall { index, fault, lenders: lenders.clone() };
            if node == self.context.node {
                self.suspect(call);
            } else {
                let make = |reply| PartitionMessage::Suspect(call, reply);
                tokio::spawn(notify(self.context.clone(), self.id, node, make));
            }
        }
    }

    fn undecided(&mut self, index: u64, digests: &[(NodeId, trandb_cluster::digest::Digest)]) {
        self.audit.ticks = TICKS_PER_ROUND;
        let text =
            format!("{}: replicas have diverged at index {index}, and none is known to be correct", self.id);
        if self.context.stats.alarms.raise(self.id, About::All, text) {
            tracing::error!(partition = %self.id, index, ?digests, "replicas have diverged, and none is known to be correct");
        }
    }

    /// Marks this replica as incorrect: it stops serving and is rebuilt. A repeated call retries a failed rebuild.
    pub(super) fn suspect(&mut self, call: SuspectCall) {
        let SuspectCall { index, fault, lenders } = call;
        let is_news = |(at, to): (Instant, u64)| index > to || at.elapsed() >= LATE_MAX;
        if self.fetching.is_some() || !self.audit.rebuild.done.is_none_or(is_news) {
            return;
        }
        if !self.core(|core| core.is_suspect()) {
            self.core(|core| core.set_suspect(true));
            tracing::error!(partition = %self.id, index, %fault, ?lenders, "this replica has diverged and is being rebuilt");
            self.raise_own(fault);
            self.request_turn();
        }
        let is_early = self.audit.rebuild.done.is_some_and(|(at, _)| at.elapsed() < REBUILD_INTERVAL_MIN);
        if is_early {
            return;
        }
        if self.core(|core| core.group().leads())
            && let Some(&successor) = lenders.iter().find(|&&node| node != self.context.node)
        {
            // If the transfer fails, the next round retries it.
            let (port, _) = ractor::concurrency::oneshot();
            let hand_over = LocalPartition::HandOver(successor, port.into());
            let _ = self.me.cast(PartitionMessage::Local(hand_over));
        }
        self.fetch(lenders);
    }

    fn raise_own(&self, fault: Fault) {
        let text = format!("{}: the replica on {} has diverged: {fault}", self.id, self.context.node);
        self.context.stats.alarms.raise(self.id, About::Own, text);
        self.context.stats.gauges.set_divergent(self.id, true);
    }

    /// Records that the state was replaced by a correct and durable one.
    pub(super) fn finish_rebuild(&mut self, from: NodeId) {
        (self.audit.damaged, self.audit.has_damaged_run) = (false, false);
        let applied = self.core(|core| {
            core.set_suspect(false);
            core.group().applied().index
        });
        self.audit.rebuild.done = Some((Instant::now(), applied));
        self.context.stats.alarms.end(self.id, About::Own);
        self.context.stats.gauges.set_divergent(self.id, false);
        self.context.stats.gauges.rebuilt(self.id);
        tracing::info!(partition = %self.id, %from, applied, "replica rebuilt");
    }
}

/// Notifies a remote replica. A lost message is sent again, because the fault persists.
async fn notify(
    context: Arc<NodeContext>,
    id: PartitionId,
    node: NodeId,
    make: impl FnOnce(Reply<()>) -> PartitionMessage,
) {
    if let Err(error) = context.hub.call(node, &id.to_string(), NOTIFY_MAX, 256, make).await {
        tracing::warn!(partition = %id, replica = %node, %error, "could not notify a replica that it has diverged");
    }
}

/// Whether a node's replica of a partition reports itself as unsound.
pub(crate) async fn reports_divergence(
    context: &NodeContext,
    id: PartitionId,
    node: NodeId,
    within: Duration,
) -> bool {
    let digest_call = DigestCall { at: None };
    let make = |reply| PartitionMessage::Digest(digest_call, reply);
    let answer: Result<DigestReply, _> = context.hub.call(node, &id.to_string(), within, 64, make).await;
    answer.is_ok_and(|answer| !answer.sound)
}

/// Clears the alarms of a previous actor after the state has been reloaded.
pub(super) fn loaded(stats: &NodeStats, id: PartitionId) {
    stats.alarms.end_all(id, |_| true);
    stats.gauges.set_divergent(id, false);
}

//! Divergence: replicas that do not hold the same, found while they serve.
//!
//! ```text
//! every replica, each tick:   walk the memory ──not what was written──▶ damaged: alarm, Doubt ──▶ its leader asks at once
//!
//! leader, every other tick:   ask all replicas for digest and soundness at one log index
//!                             └─▶ cluster::audit::judge ──wrong──▶ Suspect ──▶ the replica on that node
//!                                                                               │ alarm, serves nothing,
//!                                                                               ▼ leads no more
//!                                                             rebuild from a replica that is right
//! ```
//!
//! So a replica whose digest differs is found within two ticks and what the answers take, and one whose memory was damaged
//! within two walks. A walk takes a tick for up to 4,096 keys or 2 MiB, and longer for larger partitions: for a million keys
//! over 16 partitions 16 ticks. A partition that nobody writes to is asked about more rarely.
//!
//! A replica is suspect only where another one is right, so that no mistake of these checks stops a partition. Damage
//! without that is alarmed all the same.
//!
//! **Caveat:** until it is found, a damaged value is served by a leader as it is.

use super::Partition;
use super::digests::reports;
use crate::alarms::About;
use crate::context::NodeContext;
use crate::mailboxes::{DigestCall, DigestReply, Fetched, LocalPartition, PartitionMessage, SuspectCall};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::audit::{Fault, Report, Verdict, judge};
use trandb_cluster::partition::Checked;
use trandb_cluster::run::RunError;
use trandb_cluster::{NodeId, PartitionId};
use trandb_runtime::rpc::Reply;

/// Keys that one step of the walk, one per tick, looks at: about a millisecond, for which the partition does nothing else.
const CHECK_KEYS_PER_STEP: usize = 4096;

/// Bytes of values that it hashes: less than a millisecond.
const CHECK_BYTES_PER_STEP: usize = 2 << 20;

/// After a walk, a sleeping partition pauses for one tick per so many versions in memory, and at most for so many ticks. Otherwise an idle
/// node would hash a large SQL catalog every second.
const VERSIONS_PER_PAUSED_TICK: u64 = 256;
const PAUSED_TICKS_MAX: u64 = 30;

/// Ticks from one round of questions to the next.
const TICKS_PER_ROUND: u32 = 2;

/// The same while nothing is written and all replicas agreed on what there is: idle nodes hardly talk.
const TICKS_PER_IDLE_ROUND: u32 = 6;

/// How long the replicas are given to come to the leader's log index and to answer.
const ROUND_MAX: Duration = Duration::from_millis(1500);

/// How long it may take to tell a replica something.
const TELL_MAX: Duration = Duration::from_secs(2);

/// From one rebuilding that succeeded to the next at least: should they not help, the node does other things, too.
const AGAIN_AFTER: Duration = Duration::from_secs(10);

/// After a rebuilding, what was found before it is heard of within this time: a round and a call of the leader's.
const LATE_MAX: Duration = Duration::from_secs(6);

/// Where this replica's rebuilding stands.
#[derive(Debug, Default)]
pub(super) struct Rebuild {
    /// Another replica's state that is not of use yet.
    pub(super) waiting: Option<Box<Fetched>>,
    /// When the last one succeeded, and the index that this replica had applied then.
    done: Option<(Instant, u64)>,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Audit {
    /// Ticks since the last round began.
    ticks: u32,
    /// Ticks until the next walk begins, if the partition goes on sleeping.
    paused_ticks: u64,
    /// A round is under way.
    asking: bool,
    /// The log index at which all voters last agreed, if they did so in the last round.
    agreed: Option<u64>,
    /// The walk has found that the memory is not what was written.
    damaged: bool,
    /// A run on disk is damaged.
    has_damaged_run: bool,
    /// The last round found a replica that is wrong, or could not tell.
    has_findings: bool,
    pub(super) rebuild: Rebuild,
}

impl Partition {
    /// Once per tick: walks on, and asks the replicas if this one leads and it is time.
    pub(super) fn audit(&mut self) {
        self.walk();
        self.audit.ticks = self.audit.ticks.saturating_add(1);
        let idle = self.audit.agreed == Some(self.state(|state| state.applied()));
        let due = self.audit.ticks >= if idle { TICKS_PER_IDLE_ROUND } else { TICKS_PER_ROUND };
        match self.led_voters() {
            Some(voters) if due => self.ask_replicas(voters),
            Some(_) => {}
            None => {
                // Whoever leads now finds out by itself.
                self.context.alarms.end_all(self.id, |about| about != About::Own);
                (self.audit.agreed, self.audit.has_findings) = (None, false);
                self.tell_leader();
            }
        }
    }

    /// Has the leader ask at once, if this replica is known to be wrong and nothing is done about it yet.
    fn tell_leader(&self) {
        let Some(leader) = self.context.leader(self.id).filter(|&leader| leader != self.context.node) else {
            return;
        };
        if !self.is_sound() && self.fetching.is_none() {
            let me = self.context.node;
            let make = move |reply| PartitionMessage::Doubt(me, reply);
            tokio::spawn(tell(self.context.clone(), self.id, leader, make));
        }
    }

    /// A replica says that it is wrong.
    pub(super) fn doubted(&mut self, by: NodeId) {
        tracing::debug!(partition = %self.id, %by, "a replica asks to be looked at");
        if let Some(voters) = self.led_voters() {
            self.ask_replicas(voters);
        }
    }

    /// Whether this replica, or one that it leads, is being repaired or needs to be.
    pub(super) fn needs_repair(&self) -> bool {
        self.audit.has_findings || !self.is_sound()
    }

    /// Whether nothing is known to be wrong with this replica.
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
            Some(voters) => self.ask_replicas(voters),
            None => self.tell_leader(),
        }
    }

    /// One step of the walk.
    fn walk(&mut self) {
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
        // As a leader it asks the others at once.
        self.audit.ticks = TICKS_PER_IDLE_ROUND;
    }

    /// The voters, if Raft has this replica lead: also one that may not serve finds out who is right.
    fn led_voters(&self) -> Option<Vec<NodeId>> {
        self.core(|core| core.group().leads().then(|| core.group().voters().into_iter().collect()))
    }

    /// Begins a round, unless one is under way.
    fn ask_replicas(&mut self, voters: Vec<NodeId>) {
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
            // A leader that died meanwhile begins anew when it leads again.
            let _ = me.cast(PartitionMessage::Local(LocalPartition::Reported { index, voters, reports }));
        });
    }

    /// A round has ended: what the replicas say is judged, and those that are wrong are told.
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
        let is_wrong = |node: NodeId| wrong.iter().any(|&(other, _)| other == node);
        self.context.alarms.end_all(self.id, |about| match about {
            About::Own => false,
            About::Replica(node) => {
                !voters.contains(&node) || !is_wrong(node) && reports.iter().any(|report| report.node == node)
            }
            About::All => true,
        });
        if !wrong.is_empty() {
            // Until all is well it is looked at each tick.
            self.audit.ticks = TICKS_PER_ROUND;
        }
        for (node, fault) in wrong {
            let text = format!("{}: the replica on {node} has diverged at index {index}: {fault}", self.id);
            if self.context.alarms.raise(self.id, About::Replica(node), text) {
                tracing::error!(partition = %self.id, replica = %node, index, %fault, ?lenders, "a replica has diverged");
                self.context.gauges.divergence_found(self.id, node);
            }
            let call = SuspectCall { index, fault, lenders: lenders.clone() };
            if node == self.context.node {
                self.suspect(call);
            } else {
                let make = |reply| PartitionMessage::Suspect(call, reply);
                tokio::spawn(tell(self.context.clone(), self.id, node, make));
            }
        }
    }

    fn undecided(&mut self, index: u64, digests: &[(NodeId, trandb_cluster::digest::Digest)]) {
        self.audit.ticks = TICKS_PER_ROUND;
        let text =
            format!("{}: replicas have diverged at index {index}, and none is known to be correct", self.id);
        if self.context.alarms.raise(self.id, About::All, text) {
            tracing::error!(partition = %self.id, index, ?digests, "replicas have diverged, and none is known to be correct");
        }
    }

    /// This replica was found wrong: from now on it serves nothing, and it is rebuilt. Said again, it tries again if the
    /// last attempt failed.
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
        let is_early = self.audit.rebuild.done.is_some_and(|(at, _)| at.elapsed() < AGAIN_AFTER);
        if is_early {
            return;
        }
        if self.core(|core| core.group().leads())
            && let Some(&heir) = lenders.iter().find(|&&node| node != self.context.node)
        {
            // Another try follows with the next round, should it not succeed.
            let (port, _) = ractor::concurrency::oneshot();
            let hand_over = LocalPartition::HandOver(heir, port.into());
            let _ = self.me.cast(PartitionMessage::Local(hand_over));
        }
        self.fetch(lenders);
    }

    fn raise_own(&self, fault: Fault) {
        let text = format!("{}: the replica on {} has diverged: {fault}", self.id, self.context.node);
        self.context.alarms.raise(self.id, About::Own, text);
        self.context.gauges.wrong(self.id, true);
    }

    /// The state is another one now, which is right and durable.
    pub(super) fn is_right_again(&mut self, from: NodeId) {
        (self.audit.damaged, self.audit.has_damaged_run) = (false, false);
        let applied = self.core(|core| {
            core.set_suspect(false);
            core.group().applied().index
        });
        self.audit.rebuild.done = Some((Instant::now(), applied));
        self.context.alarms.end(self.id, About::Own);
        self.context.gauges.wrong(self.id, false);
        self.context.gauges.rebuilt(self.id);
        tracing::info!(partition = %self.id, %from, applied, "replica rebuilt");
    }
}

/// Tells a replica elsewhere. What it does not hear is said again: it goes on being wrong.
async fn tell(
    context: Arc<NodeContext>,
    id: PartitionId,
    node: NodeId,
    make: impl FnOnce(Reply<()>) -> PartitionMessage,
) {
    if let Err(error) = context.hub.call(node, &id.to_string(), TELL_MAX, 256, make).await {
        tracing::warn!(partition = %id, replica = %node, %error, "could not notify a replica that it has diverged");
    }
}

/// Whether the replica of a partition on a node says that it is wrong.
pub(crate) async fn is_wrong(context: &NodeContext, id: PartitionId, node: NodeId, within: Duration) -> bool {
    let ask = DigestCall { at: None };
    let make = |reply| PartitionMessage::Digest(ask, reply);
    let answer: Result<DigestReply, _> = context.hub.call(node, &id.to_string(), within, 64, make).await;
    answer.is_ok_and(|answer| !answer.sound)
}

/// What an actor that has loaded its state anew leaves behind of its predecessor's troubles.
pub(super) fn loaded(context: &NodeContext, id: PartitionId) {
    context.alarms.end_all(id, |_| true);
    context.gauges.wrong(id, false);
}

//! A partition's replica: Raft, request handling and data in one state machine, without clock, network, disk or tasks.
//!
//! ```text
//! inputs: requests, peers' messages, timestamps, finished syncs ──▶ Replica::turn ──▶ effects: answers, records to sync,
//!                                                                                     messages to peers, requests to others
//! ```
//!
//! The main type is [`Replica`]. Each [`Replica::turn`] consumes [`Input`]s and returns [`Effects`]; read `turn.rs` first. All writes of a
//! turn go into one log entry. The enclosing actor (`actors/partition`) queues inputs during a turn, so batches grow with load.
//!
//! | topic | modules |
//! |---|---|
//! | writes and transaction steps | `requests` (admission), `writes` (batching), `propose` (log entries), `apply` (results) |
//! | timestamps | `stamping` (requests to the oracle), `unstamped` (steps that need none) |
//! | rejecting timestamped batches | `fence` (switchovers and revoked locks) |
//! | reads | `reads` (leases and writes in flight), `closing` (closed timestamps, for any replica), `history` (history scans) |
//! | undecided transactions | `blocked` (waiting requests), `orphans` (transactions of exited processes) |
//! | decided transactions | `lazy_resolve` (deferred steps), `staged` (installation of spilled transactions) |
//! | key locks | `key_locks` (grants and waits), `lock_checks` (ended holders), `locked_reads` (the value read with a lock), `early_release` (busy rows) |
//! | waiting for the disk | `backlog` (committed entries), `loads` (requests) |
//! | idle partitions | `floor` (advancing the GC floor), `sleep` (what keeps a group awake, and its work while asleep) |
//! | leadership transfer | `hand_over` |

mod apply;
#[cfg(test)]
mod apply_tests;
mod backlog;
mod blocked;
mod closing;
mod early_release;
mod fence;
mod floor;
mod garbage;
mod hand_over;
mod history;
mod key_locks;
mod lazy_resolve;
mod loads;
mod lock_checks;
mod locked_reads;
mod orphans;
mod propose;
mod reads;
mod requests;
mod responses;
mod sleep;
mod staged;
mod stamping;
mod token_reads;
mod turn;
mod unstamped;
mod wait_reports;
mod writes;

pub use garbage::Garbage;
pub use responses::{LeaderResponse, LockOperation, LockResponse, Reply};
pub use turn::{BatchingPolicy, Caller, Effects, Input, LockCheck, Now, Push, Stamps};
pub use wait_reports::WaitChange;
pub use writes::keyspace_dropped;

use backlog::Backlog;
use blocked::Blocked;
use closing::Closing;
use early_release::CommitConditions;
use hand_over::HandOver;
use key_locks::KeyLocks;
use loads::Loads;
use orphans::Orphans;
use reads::{Read, Reads};
use responses::Refusal;
use std::time::Duration;
use trandb_cluster::ids::{NodeId, PartitionId};
use trandb_cluster::partition::PartitionState;
use trandb_cluster::raft::{Committed, Group, LogId, MembershipAt, RaftError};
use trandb_cluster::timestamp::Timestamp;
use writes::Writes;

/// Delay between two entries that only expire values, so that a mass expiry does not starve other requests.
const EXPIRY_PAUSE: Duration = Duration::from_millis(5);

/// See the [module](self).
pub struct Replica<C> {
    id: PartitionId,
    me: NodeId,
    history_ms: u64,
    group: Group,
    state: PartitionState,
    /// The last applied entry, and the membership as of that entry. The backlog holds the entries from there to [`Group::applied`].
    applied: MembershipAt,
    /// The state was replaced by an older one, and serves nothing until it has reached this log index again.
    rewound_from: u64,
    backlog: Backlog,
    loads: Loads<C>,
    /// The next GC floor at which the history in a run expires.
    floor_wanted: Option<Timestamp>,
    writes: Writes<C>,
    reads: Reads<C>,
    closing: Closing,
    blocked: Blocked<C>,
    locks: KeyLocks<C>,
    commit_conditions: Option<CommitConditions>,
    orphans: Orphans,
    hand_over: Option<HandOver<C>>,
    /// A pending membership change: its log entry and the waiting caller.
    changing: Option<(LogId, C)>,
    /// The state was found to be corrupt, so nothing is served from it.
    is_suspect: bool,
    /// When an entry was last proposed only to advance the GC floor.
    floor_moved: Duration,
    /// When to propose an entry that removes expired values, unless another entry is applied first.
    expiry_due: Option<Duration>,
    /// Whether to report applied transaction steps in [`Effects::steps`].
    pub is_watched: bool,
}

impl<C: Caller> Replica<C> {
    /// Creates the replica on node `me` from a state and the group that applied it.
    pub fn new(
        id: PartitionId,
        me: NodeId,
        mut group: Group,
        state: PartitionState,
        history_ms: u64,
    ) -> Self {
        group.announce_commits_lazily();
        Self {
            id,
            me,
            history_ms,
            applied: MembershipAt { id: group.applied(), membership: group.membership().clone() },
            rewound_from: 0,
            backlog: Backlog::default(),
            loads: Loads::default(),
            floor_wanted: None,
            group,
            state,
            writes: Writes::default(),
            reads: Reads::default(),
            closing: Closing::default(),
            blocked: Blocked::default(),
            locks: KeyLocks::default(),
            commit_conditions: None,
            orphans: Orphans::default(),
            hand_over: None,
            changing: None,
            is_suspect: false,
            floor_moved: Duration::ZERO,
            expiry_due: None,
            is_watched: false,
        }
    }

    /// Processes all pending inputs, and runs the timers that are due.
    ///
    /// # Errors
    /// When a log entry cannot be decoded. The replica must stop.
    pub fn turn(
        &mut self,
        now: &Now,
        inputs: impl IntoIterator<Item = Input<C>>,
    ) -> Result<Effects<C>, RaftError> {
        let mut effects = Effects::default();
        self.group.set_steps_aside(now.steps_aside, now.time);
        self.commit_conditions = CommitConditions::of(now);
        self.notice_exits(now, &mut effects);
        for input in inputs {
            self.take(input, now, &mut effects);
        }
        self.run_timers(now, &mut effects);
        self.report_grants(now, &mut effects);
        self.pump(now, &mut effects);
        loop {
            let output = self.group.finish(now.time)?;
            self.apply_output(output, &mut effects)?;
            if !self.apply_backlog(now, &mut effects) {
                break;
            }
            self.after_apply(now, &mut effects);
            self.report_grants(now, &mut effects);
        }
        self.retry_reads(now, &mut effects);
        self.continue_hand_over(now, &mut effects);
        self.report_orphans(now, &mut effects);
        Ok(effects)
    }

    fn take(&mut self, input: Input<C>, now: &Now, effects: &mut Effects<C>) {
        if input.is_request() {
            self.group.note_request(now.time);
        }
        match input {
            Input::Keys { ops, refused, caller } => self.keys(ops, refused.as_ref(), caller, now, effects),
            Input::Scan { scan, caller } => {
                let horizon = self.writes.horizon();
                self.read(Read::Scan { scan, horizon, first_blockers: None, caller }, now, effects);
            }
            Input::History { scan, caller } => self.history(scan, caller, now, effects),
            Input::Step { step, caller } => self.step(step, caller, now, effects),
            Input::Lock { txn, operation, caller } => self.lock(txn, operation, caller, now, effects),
            Input::LocksGathered { term, locks, spans } => {
                self.locks_gathered(term, locks, spans, now, effects);
                // A node may have exited after it answered.
                self.check_holders(None, now, effects);
            }
            Input::LocksChecked(check) => self.locks_checked(check, effects),
            Input::Stamped(batch, first) => self.stamped(batch, first, now, effects),
            Input::Pushed { txn, number, answer } => self.pushed(txn, number, answer, now, effects),
            Input::Finished(txn) => self.finished(txn),
            Input::Loaded(number, result) => self.loaded(number, result, now, effects),
            Input::Peer(_, message) if message.is_in_order() && self.backlog.is_full() => {}
            Input::Peer(_, message) if now.lags && message.has_data() => {}
            Input::Peer(from, message) => self.group.receive(now.time, from, message),
            Input::Synced(number) => self.group.synced(number),
            Input::PeerLost(node) => {
                // Partitions that lost the same leader rank their candidates differently, which spreads the new leaders.
                let (turn, me) = (self.id.0 as usize, self.me);
                self.group.peer_lost(now.time, node, |candidates| {
                    let place = candidates.iter().position(|&candidate| candidate == me)?;
                    Some(((place + candidates.len() - turn % candidates.len()) % candidates.len()) as u32)
                });
            }
            Input::PeerExited => self.check_holders(None, now, effects),
            Input::PeerFound(node) => self.group.peer_reconnected(now.time, node),
            Input::HandOver { to, caller } => self.begin_hand_over(to, caller, now, effects),
            Input::ChangeMembers { members, caller } => match self.group.change_members(&members) {
                Ok(id) if id == self.group.applied() => effects.answer(caller, Reply::Group(Ok(()))),
                Ok(id) => {
                    if let Some((_, before)) = self.changing.replace((id, caller)) {
                        let overtaken = "a later membership change superseded it";
                        effects.answer(before, Reply::Group(Err(overtaken.into())));
                    }
                }
                Err(why) => effects.answer(caller, Reply::Group(Err(why.to_string()))),
            },
            Input::Forget(forgotten) => self.forget_keyspaces(forgotten, now, effects),
            Input::Housekeeping => {
                self.resolve_abandoned(now, effects);
                self.install_staged(now, effects);
                let state = &self.state;
                self.writes.lazy.decided.retain(|&txn, _| state.holds(txn));
                self.writes.push_lazy(effects);
                self.expire_locks(now, effects);
                self.advance_floor_if_due(now);
                self.state.expire_recent_versions();
                self.warm_up(now, effects);
            }
        }
    }

    fn run_timers(&mut self, now: &Now, effects: &mut Effects<C>) {
        if self.group.next_due() <= now.time {
            self.group.tick(now.time);
        }
        if self.writes.lazy.due.is_some_and(|due| due <= now.time) {
            self.writes.lazy.due = None;
            self.writes.push_lazy(effects);
        }
        if self.expiry_due.take_if(|due| *due <= now.time).is_some() && self.leads().is_ok() {
            self.writes.move_floor();
        }
        if self.blocked.next_due().is_some_and(|due| due <= now.time) {
            self.check_blockers(now, effects);
        }
        if self.locks.next_due().is_some_and(|due| due <= now.time) {
            self.expire_locks(now, effects);
        }
        if let Some(why) = &now.write_rejection {
            self.writes.refuse_unproposed(&Refusal::CutOff(why.clone()), effects);
        }
        if self.group.is_cut_off(now.time) {
            self.refuse_cut_off(effects);
        }
        if (now.is_log_stuck() || now.lags) && !self.group.leads() {
            self.abandon_in_flight(format!("{} lost leadership during the write", self.id), effects);
        }
    }

    /// When the next turn is due if no input arrives.
    pub fn next_due(&self) -> Duration {
        let due = [
            Some(self.group.next_due()),
            self.writes.lazy.due,
            self.expiry_due,
            self.backlog.next_due(),
            self.writes.next_due(),
            self.blocked.next_due(),
            self.locks.next_due(),
            self.hand_over.as_ref().map(|hand_over| hand_over.until),
        ];
        due.into_iter().flatten().min().unwrap_or(Duration::MAX)
    }

    /// Which inputs can currently be deferred instead of starting a turn.
    pub fn batching_policy(&self) -> BatchingPolicy {
        let waits = !self.reads.is_empty()
            || self.locks.awaits_majority()
            || self.hand_over.is_some()
            || self.changing.is_some();
        BatchingPolicy {
            with_writes: self.writes.awaits_timestamps(),
            with_syncs: !waits && !self.group.waits_for_sync(),
            with_followers: !waits && !self.group.waits_for_followers(),
        }
    }

    /// Marks the state as corrupt, or as repaired.
    pub fn set_suspect(&mut self, is_suspect: bool) {
        self.is_suspect = is_suspect;
        self.group.set_may_lead(!is_suspect);
    }

    /// Whether the state was found to be corrupt.
    pub fn is_suspect(&self) -> bool {
        self.is_suspect
    }

    /// Replaces the state with a received snapshot that is durable. Raft restarts from it if it is ahead of
    /// the log. Otherwise `replayed` must be the entries after it, up to [`Group::applied`].
    ///
    /// # Errors
    /// When one of these entries cannot be decoded.
    pub fn install(
        &mut self,
        at: &MembershipAt,
        state: PartitionState,
        replayed: Vec<Committed>,
    ) -> Result<Effects<C>, RaftError> {
        let mut effects = Effects::default();
        self.cancel_loads(&mut effects);
        self.rewound_from = self.group.applied().index;
        (self.state, self.applied, self.backlog) = (state, at.clone(), Backlog::default());
        if self.group.needs(at) {
            self.group.restore(at);
        }
        replayed.into_iter().try_for_each(|entry| self.add_to_backlog(entry))?;
        self.set_suspect(false);
        effects.members_changed = true;
        Ok(effects)
    }

    /// Whether the state was replaced by an older one and has not caught up yet. The members of [`Self::applied`] may be later ones then.
    pub fn is_replaying(&self) -> bool {
        self.applied.id.index < self.rewound_from
    }

    /// The last applied entry, and the membership as of that entry.
    pub fn applied(&self) -> &MembershipAt {
        &self.applied
    }

    /// The Raft group.
    pub fn group(&self) -> &Group {
        &self.group
    }

    /// The Raft group, for compacting its log.
    pub fn group_mut(&mut self) -> &mut Group {
        &mut self.group
    }

    /// The data.
    pub fn state(&self) -> &PartitionState {
        &self.state
    }

    /// The data, for checkpoints, snapshots and garbage collection.
    pub fn state_mut(&mut self) -> &mut PartitionState {
        &mut self.state
    }

    /// Bytes of queued writes.
    pub fn queued_bytes(&self) -> usize {
        self.writes.queued_bytes()
    }

    /// The number of locked keys.
    pub fn locked_keys(&self) -> usize {
        self.locks.held()
    }
}

//! A partition's replica: Raft, the leader's work and the data in one struct, without clock, network, disk or task.
//!
//! ```text
//! inputs: requests, peers' messages, timestamps, ends of syncs ──▶ Replica::turn ──▶ effects: answers, records to sync,
//!                                                                                    messages to peers, questions to others
//! ```
//!
//! All writes among a turn's inputs go into one log entry. The actor around it (`actors/partition`) gathers what comes while a turn
//! runs, so batches grow by themselves under load.
//!
//! | file | what it decides |
//! |---|---|
//! | `turn.rs` | nothing: it names what goes into a turn and comes out |
//! | `requests.rs` | whether a write or a step is accepted |
//! | `floor.rs` | when an idle partition moves its GC floor |
//! | `hand_over.rs` | when another replica may lead |
//! | `writes.rs` | batches |
//! | `stamping.rs` | when a batch requests its timestamps |
//! | `unstamped.rs` | which steps need none |
//! | `propose.rs` | a batch's log entry |
//! | `fence.rs` | which writes a switchover refuses, and which commits have lost their locks |
//! | `apply.rs` | what became of them |
//! | `backlog.rs` | committed entries that wait for the disk |
//! | `loads.rs` | requests that wait for the disk |
//! | `reads.rs` | when a read may be answered |
//! | `closing.rs` | up to which timestamp any replica may answer |
//! | `blocked.rs` | what to do about undecided transactions in the way |
//! | `lazy_resolve.rs` | steps that are not urgent |
//! | `staged.rs` | when the next part of a spilled transaction is installed |
//! | `key_locks.rs` | who waits for a key lock |
//! | `lock_checks.rs` | when a lock holder's node is asked whether the holder has ended |
//! | `locked_reads.rs` | which value comes with a lock |
//! | `orphans.rs` | which transactions end early because their process has exited |
//! | `sleep.rs` | what keeps a group awake, and what is due while it sleeps |

mod answer;
mod apply;
#[cfg(test)]
mod apply_tests;
mod backlog;
mod blocked;
mod closing;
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
mod sleep;
mod staged;
mod stamping;
mod turn;
mod unstamped;
mod wait_reports;
mod writes;

pub use answer::{Answer, LockAnswer, LockAsk, Reply};
pub use garbage::Garbage;
pub use turn::{BatchingPolicy, Caller, Effects, Input, LockCheck, Now, Push, Stamps};
pub use writes::keyspace_dropped;

use answer::Refusal;
use backlog::Backlog;
use blocked::Blocked;
use closing::Closing;
use hand_over::HandOver;
use key_locks::KeyLocks;
use loads::Loads;
use orphans::Orphans;
use reads::{Read, Reads};
use std::time::Duration;
use trandb_cluster::ids::{NodeId, PartitionId};
use trandb_cluster::partition::PartitionState;
use trandb_cluster::raft::{Committed, Group, LogId, MembershipAt, RaftError};
use trandb_cluster::timestamp::Timestamp;
use writes::Writes;

/// Rest between two entries that do nothing but end values, so that very many that end at once are in nobody's way.
const END_PAUSE: Duration = Duration::from_millis(5);

/// See the [module](self).
pub struct Replica<C> {
    id: PartitionId,
    me: NodeId,
    history_ms: u64,
    group: Group,
    state: PartitionState,
    /// The last entry in the state, and the members as of it. The backlog has the entries between this and [`Group::applied`].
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
    orphans: Orphans,
    hand_over: Option<HandOver<C>>,
    /// Callers that wait for a change of the members, and the entry that makes it.
    changing: Option<(LogId, C)>,
    /// The state was found to be wrong: nothing is served from it.
    is_suspect: bool,
    /// When an entry was last proposed for the GC floor's sake.
    floor_moved: Duration,
    /// When an entry is due for values that have ended, if no other one came before.
    end_due: Option<Duration>,
    /// Whether anybody wants to know what steps of transactions did.
    pub is_watched: bool,
}

impl<C: Caller> Replica<C> {
    /// A replica on `me` that goes on from a state and the group that applied it.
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
            orphans: Orphans::default(),
            hand_over: None,
            changing: None,
            is_suspect: false,
            floor_moved: Duration::ZERO,
            end_due: None,
            is_watched: false,
        }
    }

    /// Takes in all inputs that there are, and does what is due.
    ///
    /// # Errors
    /// When the log holds what cannot be decoded. The replica cannot go on then.
    pub fn turn(
        &mut self,
        now: &Now,
        inputs: impl IntoIterator<Item = Input<C>>,
    ) -> Result<Effects<C>, RaftError> {
        let mut effects = Effects::default();
        self.group.set_steps_aside(now.steps_aside, now.time);
        self.notice_exits(now, &mut effects);
        for input in inputs {
            self.take(input, now, &mut effects);
        }
        self.do_what_is_due(now, &mut effects);
        self.report_grants(now, &mut effects);
        self.pump(now, &mut effects);
        loop {
            let output = self.group.finish(now.time)?;
            self.carry_out(output, &mut effects)?;
            if !self.apply_backlog(now, &mut effects) {
                break;
            }
            self.after_apply(now, &mut effects);
            self.report_grants(now, &mut effects);
        }
        self.retry_reads(now, &mut effects);
        self.go_on_handing_over(now, &mut effects);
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
                self.read(Read::Scan { scan, horizon, met: None, caller }, now, effects);
            }
            Input::History { scan, caller } => self.history(scan, caller, now, effects),
            Input::Step { step, caller } => self.step(step, caller, now, effects),
            Input::Lock { txn, ask, caller } => self.lock(txn, ask, caller, now, effects),
            Input::LocksGathered { term, locks, spans } => {
                self.locks_gathered(term, locks, spans, now, effects);
                // A node may have exited after it answered.
                self.release_orphaned_locks(now, effects);
            }
            Input::LocksChecked(check) => self.locks_checked(check, effects),
            Input::Stamped(batch, first) => self.stamped(batch, first, now, effects),
            Input::Pushed { txn, number, answer } => self.pushed(txn, number, answer, now, effects),
            Input::Finished(txn) => self.finished(txn),
            Input::Loaded(number, result) => self.loaded(number, result, now, effects),
            Input::Peer(_, message) if message.is_in_order() && self.backlog.is_full() => {}
            Input::Peer(_, message) if now.lags && message.has_data() => {}
            Input::Peer(from, message) => self.group.hear(now.time, from, message),
            Input::Synced(number) => self.group.synced(number),
            Input::PeerLost(node) => {
                // Partitions that lost the same leader begin at different replicas, so that their new leaders spread.
                let (turn, me) = (self.id.0 as usize, self.me);
                self.group.peer_lost(now.time, node, |candidates| {
                    let place = candidates.iter().position(|&candidate| candidate == me)?;
                    Some(((place + candidates.len() - turn % candidates.len()) % candidates.len()) as u32)
                });
            }
            Input::PeerExited => self.release_orphaned_locks(now, effects),
            Input::PeerFound(node) => self.group.peer_found(now.time, node),
            Input::HandOver { to, caller } => self.begin_to_hand_over(to, caller, now, effects),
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
            Input::Tend => {
                self.tend_transactions(now, effects);
                self.install_staged(now, effects);
                let state = &self.state;
                self.writes.lazy.decided.retain(|&txn, _| state.holds(txn));
                self.writes.push_lazy(effects);
                self.expire_locks(now, effects);
                self.tend_floor(now);
                self.state.tend_history();
                self.warm_up(now, effects);
            }
        }
    }

    fn do_what_is_due(&mut self, now: &Now, effects: &mut Effects<C>) {
        if self.group.next_due() <= now.time {
            self.group.tick(now.time);
        }
        if self.writes.lazy.due.is_some_and(|due| due <= now.time) {
            self.writes.lazy.due = None;
            self.writes.push_lazy(effects);
        }
        if self.end_due.take_if(|due| *due <= now.time).is_some() && self.leads().is_ok() {
            self.writes.move_floor();
        }
        if self.blocked.next_due().is_some_and(|due| due <= now.time) {
            self.look_at_blockers(now, effects);
        }
        if self.locks.next_due().is_some_and(|due| due <= now.time) {
            self.expire_locks(now, effects);
        }
        if let Some(why) = &now.no_room {
            self.writes.refuse_unproposed(&Refusal::CutOff(why.clone()), effects);
        }
        if self.group.is_cut_off(now.time) {
            self.refuse_cut_off(effects);
        }
        if (now.is_log_stuck() || now.lags) && !self.group.leads() {
            self.abandon_in_flight(format!("{} lost leadership during the write", self.id), effects);
        }
    }

    /// When the next turn is due, whatever else happens.
    pub fn next_due(&self) -> Duration {
        let due = [
            Some(self.group.next_due()),
            self.writes.lazy.due,
            self.end_due,
            self.backlog.next_due(),
            self.writes.next_due(),
            self.blocked.next_due(),
            self.locks.next_due(),
            self.hand_over.as_ref().map(|hand_over| hand_over.until),
        ];
        due.into_iter().flatten().min().unwrap_or(Duration::MAX)
    }

    /// What need not begin a turn until there is something else to do.
    pub fn patience(&self) -> BatchingPolicy {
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

    /// The state was found to be wrong, or is right again.
    pub fn set_suspect(&mut self, is_suspect: bool) {
        self.is_suspect = is_suspect;
        self.group.set_may_lead(!is_suspect);
    }

    /// Whether the state was found to be wrong.
    pub fn is_suspect(&self) -> bool {
        self.is_suspect
    }

    /// Replaces the state with a received one that is durable. Raft restarts from it if the log does not lead there. Otherwise `replayed`
    /// must be the entries after it, up to [`Group::applied`].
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

    /// The last entry that the state holds, and the members as of it.
    pub fn applied(&self) -> &MembershipAt {
        &self.applied
    }

    /// Raft's part.
    pub fn group(&self) -> &Group {
        &self.group
    }

    /// Raft's part, to compact its log.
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

    /// Bytes of writes that wait.
    pub fn queued_bytes(&self) -> usize {
        self.writes.queued_bytes()
    }

    /// Keys that are locked here.
    pub fn locked_keys(&self) -> usize {
        self.locks.held()
    }
}

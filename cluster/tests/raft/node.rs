//! One replica with its disk.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use trandb_cluster::NodeId;
use trandb_cluster::raft::{
    Archive, Body, EntryLog, Group, GroupMessage, LogId, Membership, MembershipAt, Options, Payload, Record,
    Start, Vote,
};

pub(crate) const LEASE: Duration = Duration::from_millis(600);

/// The durable contents of a log.
#[derive(Debug, Default, Clone)]
pub(crate) struct Stored {
    base: MembershipAt,
    entries: BTreeMap<u64, (u64, Payload)>,
    vote: Vote,
    committed: u64,
}

impl Stored {
    fn write(&mut self, record: &Record) {
        match record {
            Record::Entry(id, payload) => {
                self.entries.split_off(&id.index);
                self.entries.insert(id.index, (id.term, payload.clone()));
            }
            Record::Vote(vote) => self.vote = *vote,
            Record::Committed(index) => self.committed = *index,
            Record::Restart(at) => {
                self.entries.clear();
                self.base = at.clone();
            }
        }
    }
}

#[derive(Clone, Default)]
struct Disk(Arc<Mutex<Stored>>);

impl Archive for Disk {
    fn read(&self, id: LogId) -> Result<Payload, String> {
        let stored = self.0.lock().unwrap();
        let (term, payload) = stored.entries.get(&id.index).ok_or("it is not there")?;
        if *term == id.term { Ok(payload.clone()) } else { Err(format!("it is of term {term}")) }
    }
}

/// All commands up to an entry, and the members as of it.
#[derive(Clone, Default, Debug)]
pub(crate) struct State {
    pub(crate) at: MembershipAt,
    pub(crate) commands: Vec<(LogId, Vec<u8>)>,
}

/// Messages that are sent once their records are synced.
pub(crate) type Promises = Vec<(NodeId, GroupMessage)>;

pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) group: Option<Group>,
    disk: Disk,
    /// Unsynced records, with the time at which their sync completes.
    pub(crate) syncing: VecDeque<(Duration, u64, Vec<Record>, Promises)>,
    pub(crate) state: State,
    pub(crate) checkpoint: State,
    /// How fast its clock runs, in thousandths.
    speed: u32,
    boots: u64,
}

impl Node {
    pub(crate) fn new(id: NodeId, founders: &[NodeId], speed: u32) -> Self {
        let mut state = State::default();
        let disk = Disk::default();
        if founders.contains(&id) {
            let membership = Membership::of_voters(founders.iter().copied());
            state.at = MembershipAt { id: LogId { term: 1, index: 1 }, membership };
            let mut stored = disk.0.lock().unwrap();
            stored.write(&Record::Restart(state.at.clone()));
            stored.write(&Record::Vote(Vote { term: 1, node: None }));
        }
        let checkpoint = state.clone();
        Self { id, group: None, disk, syncing: VecDeque::new(), state, checkpoint, speed, boots: 0 }
    }

    /// The node's own clock.
    pub(crate) fn now(&self, time: Duration) -> Duration {
        time * self.speed / 1000 + Duration::from_secs(self.id.0)
    }

    pub(crate) fn start(&mut self, time: Duration) {
        let mut stored = self.disk.0.lock().unwrap().clone();
        self.state = self.checkpoint.clone();
        let applied = self.state.at.clone();
        // The node crashed after receiving a snapshot, but before resetting its log.
        let term_at = |index: u64| match index == stored.base.id.index {
            true => Some(stored.base.id.term),
            false => stored.entries.get(&index).map(|(term, _)| *term),
        };
        if term_at(applied.id.index) != Some(applied.id.term) {
            stored.write(&Record::Restart(applied.clone()));
            self.disk.0.lock().unwrap().write(&Record::Restart(applied.clone()));
        }
        let terms: Vec<u64> = stored.entries.values().map(|(term, _)| *term).collect();
        let now = self.now(time);
        let votes_from = if self.boots == 0 { now } else { now + LEASE };
        self.boots += 1;
        let options = Options {
            me: self.id,
            lease: LEASE,
            heartbeat: Duration::from_millis(100),
            spread: Duration::from_millis(300),
            votes_from,
            seed: self.id.0 * 1000 + self.boots,
        };
        let log = EntryLog::new(stored.base.id, terms, Box::new(self.disk.clone()));
        let start = Start { vote: stored.vote, committed: stored.committed, applied, log };
        self.group = Some(Group::new(options, start, now).unwrap());
    }

    /// Stops the machine, losing all unsynced records.
    pub(crate) fn crash(&mut self) {
        self.group = None;
        self.syncing.clear();
    }

    pub(crate) fn sync_due(&mut self, time: Duration) -> Promises {
        let mut sent = Vec::new();
        while let Some((_, number, records, promises)) = self.syncing.pop_front_if(|(at, ..)| *at <= time) {
            let mut stored = self.disk.0.lock().unwrap();
            records.iter().for_each(|record| stored.write(record));
            drop(stored);
            self.group.as_mut().unwrap().synced(number);
            sent.extend(promises);
        }
        sent
    }

    pub(crate) fn apply(&mut self, id: LogId, body: Body) {
        assert_eq!(id.index, self.state.at.id.index + 1, "entries come one after the other");
        self.state.at.id = id;
        match body {
            Body::Blank => {}
            Body::Command(command) => self.state.commands.push((id, command.to_vec())),
            Body::Membership(membership) => self.state.at.membership = membership,
        }
    }

    /// Makes the state durable, and truncates the log up to a few entries before the previous checkpoint.
    pub(crate) fn write_checkpoint(&mut self) {
        let Some(group) = &mut self.group else { return };
        let upto = self.checkpoint.at.id.index.saturating_sub(5);
        self.checkpoint = self.state.clone();
        group.compact(upto);
        let base = group.base();
        let mut stored = self.disk.0.lock().unwrap();
        if base.index > stored.base.id.index && stored.entries.contains_key(&base.index) {
            stored.entries = stored.entries.split_off(&(base.index + 1));
            stored.base.id = base;
        }
    }

    /// Replaces its state with another replica's.
    pub(crate) fn install(&mut self, state: State) -> bool {
        let Some(group) = self.group.as_mut().filter(|group| group.needs(&state.at)) else { return false };
        self.checkpoint = state.clone();
        self.state = state;
        let leader = group.leader();
        group.restore(&self.state.at);
        assert_eq!(group.leader(), leader, "a state says nothing of who leads");
        true
    }
}

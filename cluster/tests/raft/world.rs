//! The nodes, the network between them, and the invariants.

use crate::node::{LEASE, Node, State};
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_cluster::NodeId;
use trandb_cluster::placement::Members;
use trandb_cluster::raft::{Body, GroupMessage, LogId, SnapshotOffer};

const STEP: Duration = Duration::from_millis(1);

/// Counts of the events that the schedules are meant to exercise.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Seen {
    committed: u64,
    terms: u64,
    snapshots: u64,
    changes: u64,
    transfers: u64,
    crashes: u64,
    lost: u64,
}

impl Seen {
    pub(crate) fn add(&mut self, other: &Self) {
        self.committed += other.committed;
        self.terms += other.terms;
        self.snapshots += other.snapshots;
        self.changes += other.changes;
        self.transfers += other.transfers;
        self.crashes += other.crashes;
        self.lost += other.lost;
    }

    pub(crate) fn is_complete(&self) -> bool {
        let Self { committed, terms, snapshots, changes, transfers, crashes, lost } = *self;
        [committed, terms, snapshots, changes, transfers, crashes, lost].iter().all(|&count| count > 0)
    }
}

pub(crate) struct World {
    seed: u64,
    random: u64,
    time: Duration,
    nodes: BTreeMap<NodeId, Node>,
    /// Messages by arrival time and a unique sequence number.
    in_flight: BTreeMap<(Duration, u64), (NodeId, NodeId, GroupMessage)>,
    fetching: Vec<(Duration, NodeId, SnapshotOffer)>,
    down_until: BTreeMap<NodeId, Duration>,
    cut: Vec<(NodeId, NodeId)>,
    /// A node that receives nothing until this time.
    muted: Option<(NodeId, Duration)>,
    sent: u64,
    proposed: u64,
    /// The entry that any replica has applied at each index.
    truth: BTreeMap<u64, (LogId, Body)>,
    has_faults: bool,
    pub(crate) seen: Seen,
}

impl World {
    pub(crate) fn new(seed: u64) -> Self {
        let founders = [NodeId(1), NodeId(2), NodeId(3)];
        let mut world = Self {
            seed,
            random: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1,
            time: Duration::from_secs(1),
            nodes: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            fetching: Vec::new(),
            down_until: BTreeMap::new(),
            cut: Vec::new(),
            muted: None,
            sent: 0,
            proposed: 0,
            truth: BTreeMap::new(),
            has_faults: true,
            seen: Seen::default(),
        };
        for id in (1..=5).map(NodeId) {
            let mut node = Node::new(id, &founders, 970 + world.below(60) as u32);
            node.start(world.time);
            world.nodes.insert(id, node);
        }
        world
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % bound
    }

    fn any_node(&mut self) -> NodeId {
        NodeId(1 + self.below(5))
    }

    pub(crate) fn storm(&mut self) {
        for _ in 0..12_000 {
            self.inject_faults();
            self.step();
        }
    }

    /// Ends all faults, and checks that a leader is elected and all members converge.
    pub(crate) fn calm(&mut self) {
        self.has_faults = false;
        self.cut.clear();
        self.down_until.clear();
        for _ in 0..12_000 {
            self.step();
        }
        let leader = &self.nodes[&self.leader()].state;
        assert!(!leader.at.membership.is_joint(), "seed {}: a change never ends", self.seed);
        let members = leader.at.membership.members();
        for node in self.nodes.values().filter(|node| members.contains(node.id)) {
            assert_eq!(
                node.state.at.id.index, leader.at.id.index,
                "seed {}: {} is behind",
                self.seed, node.id
            );
            assert_eq!(node.state.commands, leader.commands, "seed {}", self.seed);
        }
    }

    /// The only leader.
    pub(crate) fn leader(&self) -> NodeId {
        let leaders: Vec<NodeId> =
            self.alive().filter(|node| node.is_ready_leader()).map(|node| node.id).collect();
        let [leader] = leaders[..] else { panic!("seed {}: {leaders:?} lead", self.seed) };
        leader
    }

    /// Makes the leader demote a voter to a learner.
    pub(crate) fn remove(&mut self, voter: NodeId) {
        let leader = self.leader();
        let group = self.nodes.get_mut(&leader).unwrap().group.as_mut().unwrap();
        let mut members = group.membership().members();
        members.voters.remove(&voter);
        members.learners.insert(voter);
        group.change_members(&members).unwrap();
    }

    /// Makes the leader leave the group while it accepts writes, as does one that was elected during a joint change.
    pub(crate) fn remove_busy_leader(&mut self) {
        let leader = self.leader();
        let group = self.nodes.get_mut(&leader).unwrap().group.as_mut().unwrap();
        let mut members = group.membership().members();
        members.voters.remove(&leader);
        group.change_members(&members).unwrap();
        for _ in 0..1_000 {
            let _ = self.nodes.get_mut(&leader).unwrap().group.as_mut().unwrap().propose(vec![1].into());
            self.step();
        }
    }

    /// Leaves only the leader and one follower, which installs the leader's snapshot and whose response is lost.
    pub(crate) fn lose_answer_to_snapshot(&mut self) {
        let leader = self.leader();
        let others: Vec<NodeId> = self.nodes[&leader]
            .group
            .as_ref()
            .unwrap()
            .voters()
            .into_iter()
            .filter(|id| *id != leader)
            .collect();
        let [follower, gone] = others[..] else { panic!("there are three voters") };
        self.cut = vec![(leader, follower), (gone, follower)];
        for _ in 0..40 {
            self.write(leader);
            self.nodes.get_mut(&leader).unwrap().write_checkpoint();
        }
        self.has_faults = true;
        self.down_until.insert(gone, Duration::MAX);
        self.nodes.get_mut(&gone).unwrap().crash();
        self.write(leader);
        self.cut.clear();
        let before = self.seen.snapshots;
        while self.seen.snapshots == before {
            self.step();
        }
        for _ in 0..20 {
            self.step();
            self.in_flight.retain(|_, (from, to, _)| (*from, *to) != (follower, leader));
        }
        for _ in 0..10_000 {
            self.step();
        }
        let last = self.nodes[&leader].group.as_ref().unwrap().last().index;
        assert_eq!([leader, follower].map(|id| self.nodes[&id].state.at.id.index), [last; 2]);
    }

    /// Proposes a command at a node, and lets some time pass.
    fn write(&mut self, at: NodeId) {
        if let Some(group) = &mut self.nodes.get_mut(&at).unwrap().group {
            let _ = group.propose(vec![1].into());
        }
        for _ in 0..10 {
            self.step();
        }
    }

    fn alive(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values().filter(|node| node.group.is_some())
    }

    fn inject_faults(&mut self) {
        let id = self.any_node();
        match self.below(4000) {
            0..3 => {
                self.seen.crashes += u64::from(self.nodes[&id].group.is_some());
                self.nodes.get_mut(&id).unwrap().crash();
                let most = if self.below(2) == 0 { 30 } else { 1500 };
                let back = self.time + Duration::from_millis(self.below(most));
                self.down_until.insert(id, back);
            }
            3..6 => {
                let other = self.any_node();
                self.cut.push((id, other));
                let time = self.time;
                for (of, lost) in [(id, other), (other, id)] {
                    let node = self.nodes.get_mut(&of).unwrap();
                    let now = node.now(time);
                    if let Some(group) = &mut node.group {
                        group.peer_lost(now, lost, |candidates| {
                            candidates.iter().position(|&candidate| candidate == of).map(|rank| rank as u32)
                        });
                    }
                }
            }
            6..9 => {
                if let Some((one, other)) = self.cut.pop() {
                    let now = self.nodes[&one].now(self.time);
                    if let Some(group) = &mut self.nodes.get_mut(&one).unwrap().group {
                        group.peer_reconnected(now, other);
                    }
                }
            }
            9..17 => {
                let to = self.any_node();
                let group = self.nodes.get_mut(&id).unwrap().group.as_mut();
                if let Some(group) = group.filter(|group| group.leads() && group.voters().contains(&to)) {
                    group.hand_over(to);
                    self.seen.transfers += 1;
                    // The transfer message is sent, and then the old leader receives nothing, so it does not learn of a new one.
                    if self.below(3) == 0 {
                        self.turn(id);
                        self.muted = Some((id, self.time + Duration::from_millis(300)));
                    }
                }
            }
            17..20 => self.nodes.values_mut().filter_map(|node| node.group.as_mut()).for_each(|group| {
                if group.leads() {
                    group.abort_transfer();
                }
            }),
            20..26 => {
                let mut members = Members::default();
                for node in (1..=5).map(NodeId) {
                    match self.below(4) {
                        0 | 1 => drop(members.voters.insert(node)),
                        2 => drop(members.learners.insert(node)),
                        _ => {}
                    }
                }
                // Like the real caller, let new members catch up first, and never remove the leader.
                let up = self.alive().map(|node| node.id).collect::<Vec<_>>();
                let group = self.nodes.get_mut(&id).unwrap().group.as_mut();
                let Some(group) = group.filter(|group| group.is_ready_leader()) else { return };
                let known = group.matched();
                let last = group.last().index;
                let caught_up = |node: &NodeId| known.get(node).is_some_and(|at| at + 20 > last);
                if !members.voters.contains(&id)
                    || !members.voters.iter().all(|node| caught_up(node) && up.contains(node))
                {
                    members = group.membership().members();
                    members.learners.extend(up.into_iter().filter(|node| !members.voters.contains(node)));
                }
                self.seen.changes += u64::from(group.change_members(&members).is_ok());
            }
            26..60 => self.nodes.get_mut(&id).unwrap().write_checkpoint(),
            _ => {}
        }
        if self.below(5) == 0 {
            self.proposed += 1;
            let command = self.proposed.to_le_bytes().to_vec();
            if let Some(group) = &mut self.nodes.get_mut(&id).unwrap().group {
                let _ = group.propose(command.into());
            }
        }
    }

    fn step(&mut self) {
        self.time += STEP;
        let time = self.time;
        let back: Vec<NodeId> =
            self.down_until.extract_if(.., |_, until| *until <= time).map(|(id, _)| id).collect();
        for id in back {
            self.nodes.get_mut(&id).unwrap().start(time);
        }
        if !self.has_faults {
            self.nodes.values_mut().filter(|node| node.group.is_none()).for_each(|node| node.start(time));
        }
        while let Some(next) = self.in_flight.first_entry().filter(|next| next.key().0 <= time) {
            let (from, to, message) = next.remove();
            let is_muted = self.muted.is_some_and(|(node, until)| node == to && time < until);
            let is_cut =
                is_muted || self.cut.iter().any(|&(a, b)| (a, b) == (from, to) || (a, b) == (to, from));
            let node = self.nodes.get_mut(&to).unwrap();
            let now = node.now(time);
            if let Some(group) = node.group.as_mut().filter(|_| !is_cut) {
                group.receive(now, from, message);
            } else {
                self.seen.lost += 1;
            }
        }
        self.fetch();
        for id in (1..=5).map(NodeId) {
            self.turn(id);
        }
        self.check();
    }

    /// Delivers the offered snapshots that are due, from the nodes that offered them.
    fn fetch(&mut self) {
        let time = self.time;
        for (_, to, offer) in self.fetching.extract_if(.., |(at, _, _)| *at <= time).collect::<Vec<_>>() {
            let sender = &self.nodes[&offer.from];
            let state: State = sender.state.clone();
            if sender.group.is_some() && self.nodes.get_mut(&to).unwrap().install(state) {
                self.seen.snapshots += 1;
            }
        }
    }

    fn turn(&mut self, id: NodeId) {
        let time = self.time;
        let node = self.nodes.get_mut(&id).unwrap();
        let now = node.now(time);
        if node.group.is_none() {
            return;
        }
        let promises = node.sync_due(time);
        let group = node.group.as_mut().unwrap();
        if now >= group.next_due() {
            group.tick(now);
        }
        let output = group.finish(now).unwrap();
        for committed in output.committed {
            let (applied, body) = (committed.id, committed.body.clone());
            self.nodes.get_mut(&id).unwrap().apply(committed.id, committed.body);
            match self.truth.get(&applied.index) {
                Some(known) => {
                    assert_eq!(*known, (applied, body), "seed {}: {id} has another entry", self.seed)
                }
                None => {
                    let before = self.truth.last_key_value().map_or(0, |(_, (id, _))| id.term);
                    self.seen.terms += u64::from(before < applied.term);
                    self.seen.committed += 1;
                    self.truth.insert(applied.index, (applied, body));
                }
            }
        }
        if let Some(number) = output.number {
            let slow = if self.has_faults && self.below(200) == 0 { 400 } else { 4 };
            let takes = Duration::from_millis(self.below(slow));
            let node = self.nodes.get_mut(&id).unwrap();
            let after = node.syncing.back().map_or(time, |(at, ..)| *at);
            node.syncing.push_back((after.max(time) + takes, number, output.records, output.promises));
        } else {
            assert!(output.records.is_empty(), "records need a number");
            assert!(output.promises.is_empty(), "they promise records");
        }
        if let Some(offer) = output.offer
            && !self.fetching.iter().any(|(_, to, _)| *to == id)
        {
            let takes = Duration::from_millis(self.below(80));
            self.fetching.push((time + takes, id, offer));
        }
        for (to, message) in promises.into_iter().chain(output.messages) {
            if self.has_faults && self.below(60) == 0 {
                self.seen.lost += 1;
                continue;
            }
            let slow = if self.has_faults && self.below(50) == 0 { 700 } else { 3 };
            let arrives = time + STEP + Duration::from_millis(self.below(slow));
            self.sent += 1;
            self.in_flight.insert((arrives, self.sent), (id, to, message));
        }
    }

    fn check(&self) {
        let holds = |node: &&Node| {
            let group = node.group.as_ref().unwrap();
            group.is_ready_leader() && group.has_lease(node.now(self.time), LEASE)
        };
        let holders: Vec<&Node> = self.alive().filter(holds).collect();
        assert!(holders.len() <= 1, "seed {}: two leaders hold a lease", self.seed);
        if let Some(holder) = holders.first() {
            let known = self.truth.last_key_value().map_or(0, |(&index, _)| index);
            let lacks = self
                .truth
                .range(holder.state.at.id.index + 1..)
                .any(|(_, (id, _))| id.term > holder.group.as_ref().unwrap().term());
            assert!(!lacks, "seed {}: {} holds a lease and lacks up to {known}", self.seed, holder.id);
        }
    }
}

impl Node {
    fn is_ready_leader(&self) -> bool {
        self.group.as_ref().is_some_and(trandb_cluster::raft::Group::is_ready_leader)
    }
}

//! Fixed schedules that random ones rarely reach. Disks sync at once and messages arrive in order.

use crate::node::{LEASE, Node};
use std::collections::VecDeque;
use std::time::Duration;
use trandb_cluster::NodeId;
use trandb_cluster::limits::ENTRY_BYTES_MAX;
use trandb_cluster::placement::Members;
use trandb_cluster::raft::{Group, GroupMessage, RaftError, Record};

type Envelope = (u64, u64, GroupMessage);

/// Four replicas, of which the first three are founders. The first one leads.
struct Script {
    nodes: Vec<Node>,
    time: Duration,
    envelopes: VecDeque<Envelope>,
    /// These nodes are cut off from the others.
    isolated: Vec<u64>,
    /// Disks drop the records of the commit index, as earlier releases often did.
    loses_commit_index: bool,
}

impl Script {
    /// The clock of the second node runs at `speed` thousandths.
    fn new(speed: u32) -> Self {
        let founders = [1, 2, 3].map(NodeId);
        let node = |id| Node::new(NodeId(id), &founders, if id == 2 { speed } else { 1000 });
        let mut script = Self {
            nodes: (1..=4).map(node).collect(),
            time: Duration::from_secs(3600),
            envelopes: VecDeque::new(),
            isolated: Vec::new(),
            loses_commit_index: false,
        };
        script.nodes.iter_mut().for_each(|node| node.start(script.time));
        script.run(2000, &[1]);
        script
    }

    fn node(&mut self, id: u64) -> &mut Node {
        &mut self.nodes[id as usize - 1]
    }

    fn group(&mut self, id: u64) -> &mut Group {
        self.node(id).group.as_mut().unwrap()
    }

    fn now(&self, id: u64) -> Duration {
        self.nodes[id as usize - 1].now(self.time)
    }

    fn turn(&mut self, id: u64) {
        let (time, now, loses_commit_index) = (self.time, self.now(id), self.loses_commit_index);
        loop {
            let mut output = self.group(id).finish(now).unwrap();
            output.records.retain(|record| !loses_commit_index || !matches!(record, Record::Committed(_)));
            let node = self.node(id);
            output.committed.into_iter().for_each(|entry| node.apply(entry.id, entry.body));
            node.syncing.extend(output.number.map(|number| (time, number, output.records, output.promises)));
            let messages = output.messages.into_iter().chain(node.sync_due(time));
            self.envelopes.extend(messages.map(|(to, message)| (id, to.0, message)));
            if output.number.is_none() {
                return;
            }
        }
    }

    fn deliver(&mut self, (from, to, message): Envelope) {
        if self.isolated.contains(&from) == self.isolated.contains(&to) {
            let now = self.now(to);
            self.group(to).receive(now, NodeId(from), message);
            self.turn(to);
        }
    }

    /// Lets time pass. Only the timers of `ticking` fire.
    fn run(&mut self, ms: u64, ticking: &[u64]) {
        for _ in 0..ms / 10 {
            self.time += Duration::from_millis(10);
            for &id in ticking {
                let now = self.now(id);
                if self.group(id).next_due() <= now {
                    self.group(id).tick(now);
                }
                self.turn(id);
            }
            // A replica that lacks the founding entry is offered a snapshot without end.
            for _ in 0..200 {
                let Some(envelope) = self.envelopes.pop_front() else { break };
                self.deliver(envelope);
            }
        }
    }

    fn change(&mut self, voters: &[u64], learners: &[u64]) {
        let nodes = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
        self.group(1).change_members(&Members { voters: nodes(voters), learners: nodes(learners) }).unwrap();
        self.run(1000, &[1, 2, 3, 4]);
    }
}

/// The second and third node were a majority of the founders. They are not a majority of the current voters.
#[test]
fn a_restarted_replica_is_not_elected_by_an_old_membership() {
    for loses_commit_index in [false, true] {
        let mut script = Script::new(1000);
        script.loses_commit_index = loses_commit_index;
        script.change(&[1, 2, 3], &[4]);
        let state = script.node(1).state.clone();
        assert!(script.node(4).install(state));
        script.change(&[1, 2, 4], &[]);

        script.isolated = vec![2, 3];
        let time = script.time;
        script.node(2).crash();
        script.node(2).start(time);
        script.group(1).propose(vec![7].into()).unwrap();
        script.run(3000, &[1, 2, 3, 4]);
        assert_eq!(script.node(1).state.commands.len(), 1, "the write is acknowledged");
        assert!(!script.group(2).leads() && !script.group(3).leads());
        assert!(loses_commit_index || !script.group(2).membership().is_joint());

        script.isolated.clear();
        script.run(3000, &[1, 2, 3, 4]);
        assert_eq!(script.node(2).state.commands.clone(), script.node(1).state.commands);
    }
}

/// The first node leads a second time, and a message of its first term reaches the second node right after that has voted.
#[test]
fn a_response_to_a_message_of_an_old_term_grants_no_lease() {
    let mut script = Script::new(1030);
    script.group(1).confirm_leadership();
    script.turn(1);
    let mut late = script.envelopes.drain(..).find(|envelope| envelope.1 == 2);
    script.group(1).hand_over(NodeId(3));
    script.run(20, &[1, 2, 3]);
    let term = script.group(3).term() + 1;
    script.group(3).hand_over(NodeId(1));
    script.turn(3);
    while let Some(envelope) = script.envelopes.pop_front() {
        script.deliver(envelope);
        if script.group(2).term() == term
            && let Some(envelope) = late.take()
        {
            script.deliver(envelope);
        }
    }
    assert!(late.is_none() && script.group(1).leads());

    script.isolated = vec![1];
    script.run(1000, &[1]);
    let now = script.now(1);
    assert!(!script.group(1).has_lease(now, LEASE));
}

#[test]
fn an_oversized_command_is_refused_before_it_enters_the_log() {
    let mut script = Script::new(1000);
    let last = script.group(1).last();
    let refused = script.group(1).propose(vec![0; ENTRY_BYTES_MAX + 1].into());
    assert_eq!((refused, script.group(1).last()), (Err(RaftError::TooLarge(ENTRY_BYTES_MAX + 1)), last));
    script.group(1).propose(vec![0; ENTRY_BYTES_MAX].into()).unwrap();
}

//! The outcome of writes whose entries a later leader has replaced.

use super::writes::{Batch, CallerWrites, InFlight};
use super::{Effects, LeaderResponse, Now, Replica, Reply};
use std::time::Duration;
use trandb_cluster::ids::{NodeId, PartitionId};
use trandb_cluster::partition::PartitionState;
use trandb_cluster::raft::{
    Body, Committed, EntryLog, Group, LogId, Membership, MembershipAt, NoArchive, Options, Start, Vote,
};

const ME: NodeId = NodeId(1);

/// A replica that has installed a snapshot up to index 8.
fn replica() -> Replica<u64> {
    let applied = MembershipAt { id: LogId { term: 1, index: 8 }, membership: Membership::of_voters([ME]) };
    let options = Options {
        me: ME,
        lease: Duration::from_millis(600),
        heartbeat: Duration::from_millis(250),
        spread: Duration::from_millis(100),
        votes_from: Duration::ZERO,
        seed: 1,
    };
    let log = EntryLog::new(applied.id, [], Box::new(NoArchive));
    let start = Start { vote: Vote { term: 1, node: None }, committed: 8, applied, log };
    let group = Group::new(options, start, Duration::ZERO).expect("begins");
    let mut state = PartitionState::default();
    state.skip(8);
    Replica::new(PartitionId(1), ME, group, state, 1000)
}

#[test]
fn write_fails_definitely_only_if_its_entry_was_overwritten() {
    let mut replica = replica();
    for (index, caller) in [(7, 70), (9, 90)] {
        let writes = CallerWrites { writes: Vec::new(), results: Vec::new(), weight: 0, caller };
        let (id, batch) = (LogId { term: 1, index }, Some(Batch::Writes(vec![writes])));
        let flight = InFlight { id, sequence: 0, batch, command: None, since: Duration::ZERO };
        replica.writes.in_flight.push_back(flight);
    }
    let mut effects = Effects::default();
    let entry = Committed { id: LogId { term: 2, index: 9 }, body: Body::Blank };
    replica.add_to_backlog(entry).expect("decodes");
    assert!(replica.apply_backlog(&Now::default(), &mut effects));
    let [
        (70, Reply::Keys(LeaderResponse::Failed(unknown))),
        (90, Reply::Keys(LeaderResponse::NotLeader { .. })),
    ] = &effects.answers[..]
    else {
        panic!("{:?}", effects.answers)
    };
    assert_eq!(unknown.code, trandb_cluster::error::ErrorCode::Unknown);
}

//! Logs that the archived directories do not have: changes of members, purges, and interrupted migrations.

use super::*;
use crate::disk::SimDisk;
use crate::raft::decode_payload;
use crate::wal::{RecordKind, Wal, WalOptions};
use bytes::Bytes;
use serde::Serialize;
use serde_json::json;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::raft::{
    Archive, Body, EntryLog, Group, LogId, Membership, MembershipAt, Options, Payload, Start, Vote,
};
use trandb_cluster::stored::StoredVote;
use trandb_cluster::stored::earlier::Meta;
use trandb_cluster::{NodeId, wire};

const P: PartitionId = PartitionId(1);
const TERM: u64 = 2;

#[derive(Serialize)]
struct Members {
    configs: Vec<Vec<u64>>,
    nodes: BTreeMap<u64, ()>,
}

fn members(configs: &[&[u64]], learners: &[u64]) -> Members {
    let nodes = configs.concat().into_iter().chain(learners.iter().copied()).map(|node| (node, ())).collect();
    Members { configs: configs.iter().map(|voters| voters.to_vec()).collect(), nodes }
}

fn membership(configs: &[&[u64]], learners: &[u64]) -> Vec<u8> {
    [vec![2], wire::generic::encode(&members(configs, learners))].concat()
}

fn command(text: &str) -> Vec<u8> {
    [&[1], text.as_bytes()].concat()
}

/// The entries of a group that grows from one node to three, and then replaces the first.
fn growth() -> Vec<Vec<u8>> {
    vec![
        membership(&[&[1]], &[]),
        vec![0],
        command("a"),
        membership(&[&[1]], &[2]),
        membership(&[&[1]], &[2, 3]),
        membership(&[&[1], &[1, 2, 3]], &[]),
        membership(&[&[1, 2, 3]], &[]),
        command("b"),
        membership(&[&[1, 2, 3]], &[4]),
        membership(&[&[1, 2, 3], &[2, 3, 4]], &[]),
        membership(&[&[2, 3, 4]], &[]),
        command("c"),
    ]
}

struct Directory {
    disk: SimDisk,
    /// The position of the first group's checkpoint.
    checkpoint: Option<MembershipAt>,
}

impl Directory {
    /// Two groups with the same log, as openraft wrote it.
    fn old(entries: &[Vec<u8>], committed: u64) -> Self {
        let directory = Self { disk: SimDisk::new(), checkpoint: None };
        let (mut log, _) = directory.open();
        for group in [P, PartitionId(2)] {
            let record = |kind, term, index, payload: Vec<u8>| Record {
                group,
                kind,
                term,
                index,
                payload: payload.into(),
            };
            let vote = json!({ "leader_id": { "term": TERM, "voted_for": 1 }, "committed": true });
            let mut records = vec![record(RecordKind::HardState, TERM, 0, wire::generic::encode(&vote))];
            for (index, entry) in (0..).zip(entries) {
                records.push(record(
                    RecordKind::Entry,
                    if index == 0 { 0 } else { TERM },
                    index,
                    entry.clone(),
                ));
            }
            let id = json!({ "leader_id": TERM, "index": committed });
            records.push(record(RecordKind::Committed, TERM, committed, wire::generic::encode(&id)));
            log.write(&records).expect("is written");
        }
        directory
    }

    /// Gives the first group a checkpoint, and purges its log.
    fn with_checkpoint(mut self, (term, index): (u64, u64), members: Members, purged: u64) -> Self {
        #[derive(Serialize)]
        struct Stored {
            membership: Members,
        }
        #[derive(Serialize)]
        struct OldMeta {
            log_id: serde_json::Value,
            membership: Stored,
        }
        let meta = OldMeta {
            log_id: json!({ "leader_id": term, "index": index }),
            membership: Stored { membership: members },
        };
        self.checkpoint =
            Some(wire::decode::<Meta>(&wire::generic::encode(&meta)).expect("is old").position().clone());
        let payload = wire::generic::encode(&json!({ "leader_id": TERM, "index": purged })).into();
        let purge = Record { group: P, kind: RecordKind::PurgedTo, term: TERM, index: purged, payload };
        self.open().0.write(&[purge]).expect("is written");
        self
    }

    fn open(&self) -> (Wal, BTreeMap<PartitionId, RecoveredGroup>) {
        let options = WalOptions { segment_bytes: 1024, salt: 7 };
        let (log, recovered) =
            Wal::open(Arc::new(self.disk.clone()), Path::new("/wal"), options).expect("opens");
        (log, recovered.groups)
    }

    /// Migrates with at most `steps_max` writes. Returns the number of planned writes.
    fn migrate(&self, steps_max: usize) -> Result<usize, MigrationError> {
        let (mut log, groups) = self.open();
        let batches = plan(&groups, &log.reader(), |id| Ok(self.checkpoint.clone().filter(|_| id == P)))?;
        batches.iter().take(steps_max).for_each(|batch| drop(log.write(batch).expect("is written")));
        Ok(batches.len())
    }

    /// The commands that the current Raft applies from the first group's log at startup, and the resulting membership.
    fn replay(&self) -> (Vec<Bytes>, Membership) {
        let (log, groups) = self.open();
        let group = &groups[&P];
        let base: MembershipAt = wire::decode(&group.purged.as_ref().expect("a base").1).expect("is new");
        let vote: StoredVote = wire::decode(group.hard_state.as_ref().expect("a vote")).expect("is new");
        assert!(vote.vote == Vote { term: TERM, node: Some(NodeId(1)) } || vote.vote.term > TERM);
        let committed = wire::decode(group.committed.as_ref().expect("an index")).expect("is new");

        let terms = group.entries.values().map(|(term, _)| *term);
        let entries = EntryLog::new(base.id, terms, Box::new(Entries(log.reader(), group.clone())));
        let second = Duration::from_secs(1);
        let options = Options {
            me: NodeId(2),
            lease: second,
            heartbeat: second,
            spread: second,
            votes_from: second,
            seed: 1,
        };
        let start = Start { vote: vote.vote, committed, applied: base, log: entries };
        let mut raft = Group::new(options, start, Duration::ZERO).expect("starts");
        let applied = raft.finish(Duration::ZERO).expect("applies").committed;
        let commands = applied.into_iter().filter_map(|entry| match entry.body {
            Body::Command(command) => Some(command),
            Body::Blank | Body::Membership(_) => None,
        });
        (commands.collect(), raft.membership().clone())
    }
}

struct Entries(WalReader, RecoveredGroup);

impl Archive for Entries {
    fn read(&self, id: LogId) -> Result<Payload, String> {
        let record = self.0.read(self.1.entries[&id.index].1).map_err(|error| error.to_string())?;
        decode_payload(id, &record.payload).map_err(|error| error.to_string())
    }
}

fn voters(nodes: [u64; 3]) -> Membership {
    Membership::of_voters(nodes.map(NodeId))
}

fn commands(texts: &[&'static str]) -> Vec<Bytes> {
    texts.iter().copied().map(Bytes::from).collect()
}

#[test]
fn membership_entries_lead_to_the_same_members() {
    let directory = Directory::old(&growth(), 11);
    directory.migrate(usize::MAX).expect("migrates");
    assert_eq!(directory.replay(), (commands(&["a", "b", "c"]), voters([2, 3, 4])));
}

#[test]
fn the_commit_index_covers_all_membership_entries_but_the_last() {
    let directory = Directory::old(&growth()[..9], 2);
    directory.migrate(usize::MAX).expect("migrates");
    assert_eq!(directory.replay(), (commands(&["a"]), voters([1, 2, 3])));
}

#[test]
fn an_interrupted_migration_is_finished_by_the_next_start() {
    for written in 0..2 {
        let joint = members(&[&[1], &[1, 2, 3]], &[]);
        let directory = Directory::old(&growth(), 11).with_checkpoint((TERM, 5), joint, 3);
        assert_eq!(directory.migrate(written).expect("begins"), 2, "one for each group");
        directory.disk.crash(written as u64);
        assert_eq!(directory.migrate(usize::MAX).expect("goes on"), 2 - written);
        assert_eq!(directory.migrate(usize::MAX).expect("is done"), 0);
        assert_eq!(directory.replay(), (commands(&["b", "c"]), voters([2, 3, 4])));
    }
}

#[test]
fn a_log_that_a_snapshot_replaced_is_discarded() {
    let directory =
        Directory::old(&growth(), 2).with_checkpoint((TERM + 1, 7), members(&[&[2, 5, 6]], &[]), 2);
    directory.migrate(usize::MAX).expect("migrates");
    assert_eq!(directory.replay(), (Vec::new(), voters([2, 5, 6])));
    assert!(directory.open().1[&P].entries.is_empty());
}

#[test]
fn an_undecided_change_of_voters_and_a_lost_checkpoint_are_refused() {
    let changing = Directory::old(&growth()[..6], 4).migrate(usize::MAX);
    assert!(matches!(changing, Err(MigrationError::Changing(P))), "{changing:?}");
    let lost = Directory::old(&growth(), 11)
        .with_checkpoint((TERM, 2), members(&[&[1]], &[]), 7)
        .migrate(usize::MAX);
    assert!(matches!(lost, Err(MigrationError::Damaged(P, _))), "{lost:?}");
}

//! A few partitions and an oracle, without network or time, as the counterpart of coordinators in tests. A
//! key's last character is a digit that selects its partition.

// Each test uses only a part of this module.
#![allow(dead_code)]

pub(crate) mod disk;

use disk::Disk;
use std::collections::{BTreeMap, VecDeque};
use trandb_cluster::command::{Applied, Command};
use trandb_cluster::limits::TXN_LEASE_MS;
use trandb_cluster::partition::PartitionState;
use trandb_cluster::txn::{Blocker, Conflict, Effects, Prepare, TxnApplied, TxnEntry, TxnId, TxnStep};
use trandb_cluster::wire::{RangeScan, Versioned};
use trandb_cluster::{EncodedKey, KeyspaceId, PartitionId, Timestamp};

pub(crate) const PARTITIONS: usize = 2;

pub(crate) struct Partitions {
    pub(crate) now: u64,
    pub(crate) states: Vec<PartitionState>,
    pub(crate) disks: [Disk; PARTITIONS],
    /// All steps so far, so that they can be delivered again.
    pub(crate) sent: Vec<(PartitionId, TxnStep)>,
    /// The number of pushes of blocking transactions.
    pub(crate) pushes: usize,
    /// The GC floor that new entries carry.
    pub(crate) gc_floor: Timestamp,
    /// A planted fault: readers skip intents without pushing.
    pub(crate) pass_intents: bool,
}

impl Default for Partitions {
    fn default() -> Self {
        Self {
            now: 1 << 40,
            states: (0..PARTITIONS).map(|_| PartitionState::new()).collect(),
            disks: Default::default(),
            sent: Vec::new(),
            pushes: 0,
            gc_floor: Timestamp::ZERO,
            pass_intents: false,
        }
    }
}

pub(crate) fn key(text: &str) -> EncodedKey {
    EncodedKey::from_parts(KeyspaceId::DEFAULT, text.as_bytes())
}

pub(crate) fn home(key: &EncodedKey) -> PartitionId {
    let last = key.as_bytes().last().expect("keys are not empty");
    PartitionId(u32::from(last - b'0') % PARTITIONS as u32)
}

pub(crate) fn all() -> impl Iterator<Item = PartitionId> {
    (0..PARTITIONS).map(|number| PartitionId(number as u32))
}

impl Partitions {
    /// The oracle's next timestamp.
    pub(crate) fn timestamp(&mut self) -> Timestamp {
        self.now += 1;
        Timestamp(self.now)
    }

    /// Lets all leases expire.
    pub(crate) fn pass_lease(&mut self) {
        self.now += (TXN_LEASE_MS + 1) << 18;
    }

    pub(crate) fn state(&mut self, partition: PartitionId) -> &mut PartitionState {
        &mut self.states[partition.0 as usize]
    }

    /// Applies a command as the partition's next entry.
    pub(crate) fn append(&mut self, partition: PartitionId, command: Command) -> Applied {
        let (disk, state) = (&self.disks[partition.0 as usize], &mut self.states[partition.0 as usize]);
        disk.apply(state, state.applied() + 1, command)
    }

    /// Applies a step and its follow-up steps, as the partition's leader does.
    pub(crate) fn send(&mut self, partition: PartitionId, step: TxnStep) -> TxnApplied {
        let txn = step.txn();
        let answer = self.apply(partition, step.clone());
        let committed = match answer {
            TxnApplied::ResolvedPart => return self.send(partition, step),
            TxnApplied::Committed(at) => Some(at),
            TxnApplied::Aborted(_) => None,
            _ => return answer,
        };
        if self.state(partition).holds(txn) {
            self.send(partition, TxnStep::Resolve { txn, committed });
        }
        answer
    }

    /// Applies a step as an entry of its own.
    fn apply(&mut self, partition: PartitionId, step: TxnStep) -> TxnApplied {
        let timestamp = self.timestamp();
        self.sent.push((partition, step.clone()));
        let entry = TxnEntry {
            timestamp,
            gc_floor: self.gc_floor,
            steps: vec![step],
            has_leases: true,
            packs_outcomes: true,
            in_steps: true,
        };
        match self.append(partition, Command::Txn(entry)) {
            Applied::Txns(mut answers) => answers.remove(0),
            other => panic!("a step was answered with {other:?}"),
        }
    }

    /// A key at `at`, as its partition's leader reads it.
    pub(crate) fn get(&mut self, key: &EncodedKey, at: Timestamp) -> Option<Versioned> {
        let partition = home(key);
        self.clear_the_way(partition, key, at);
        self.disks[partition.0 as usize].get(&mut self.states[partition.0 as usize], key, at)
    }

    /// Reads a range at `at`, after pushing the transactions that have intents on the keys in `known`.
    pub(crate) fn scan(
        &mut self,
        (start, end): (EncodedKey, EncodedKey),
        known: &[EncodedKey],
        at: Timestamp,
    ) -> BTreeMap<EncodedKey, Versioned> {
        let range = RangeScan {
            start,
            end: Some(end),
            at,
            limit: 100,
            bytes_max: 1 << 20,
            keys_only: false,
            is_reverse: false,
        };
        for key in known {
            self.clear_the_way(home(key), key, at);
        }
        let pages = self
            .disks
            .iter()
            .zip(&mut self.states)
            .map(|(disk, state)| disk.scan(state, range.clone()).entries);
        pages.flatten().collect()
    }

    fn clear_the_way(&mut self, partition: PartitionId, key: &EncodedKey, at: Timestamp) {
        while let Some(by) = self.state(partition).intent(key) {
            if self.ask(partition, by, at) {
                return;
            }
        }
    }

    /// Pushes a blocking transaction, and resolves it if it is decided. Returns whether a read at `at` may skip its intent.
    pub(crate) fn ask(&mut self, partition: PartitionId, by: Blocker, at: Timestamp) -> bool {
        if self.pass_intents {
            return true;
        }
        self.pushes += 1;
        let committed = match self.send(by.anchor, TxnStep::Push { txn: by.txn, expires: by.expires }) {
            TxnApplied::Pushed(above) => {
                assert!(above > at, "a push is above all that was read before");
                return true;
            }
            TxnApplied::Committed(at) => Some(at),
            TxnApplied::Aborted(_) => None,
            other => panic!("a push was answered with {other:?}"),
        };
        self.send(partition, TxnStep::Resolve { txn: by.txn, committed });
        false
    }

    /// Writes a checkpoint, and then collects all garbage.
    pub(crate) fn collect(&mut self) -> usize {
        let collect = |(disk, state): (&mut Disk, &mut PartitionState)| {
            disk.checkpoint(state);
            state.gc_step(1000)
        };
        self.disks.iter_mut().zip(&mut self.states).map(collect).sum()
    }

    /// Resolves abandoned transactions, as leaders do.
    pub(crate) fn resolve_abandoned(&mut self) {
        self.pass_lease();
        self.pass_intents = false;
        for _ in 0..3 {
            for partition in all() {
                for by in self.state(partition).held().collect::<Vec<_>>() {
                    self.ask(partition, by, Timestamp::ZERO);
                }
                let unresolved: Vec<_> = self
                    .state(partition)
                    .unresolved()
                    .map(|(txn, at, others)| (txn, at, others.to_vec()))
                    .collect();
                for (txn, at, others) in unresolved {
                    for other in others {
                        self.send(other, TxnStep::Resolve { txn, committed: Some(at) });
                    }
                    self.send(partition, TxnStep::Finish { txn });
                }
            }
        }
    }

    /// Sends a commit, and aborts the transaction if it was blocked, so that a duplicate cannot commit later.
    pub(crate) fn commit(&mut self, anchor: PartitionId, step: TxnStep) -> TxnApplied {
        let TxnStep::Commit { txn, .. } = step else { panic!("not a commit: {step:?}") };
        let answer = self.send(anchor, step);
        if let TxnApplied::Refused(conflict @ Conflict::Blocked { .. }) = &answer {
            self.send(anchor, TxnStep::Abort { txn, why: conflict.to_string() });
        }
        answer
    }
}

/// The steps that prepare a transaction, and the one that commits it.
pub(crate) fn steps(
    txn: TxnId,
    anchor: PartitionId,
    prepares: BTreeMap<PartitionId, Vec<Effects>>,
    last: Effects,
) -> (VecDeque<(PartitionId, TxnStep)>, TxnStep) {
    let participants = prepares.keys().copied().filter(|&partition| partition != anchor).collect();
    let prepares = prepares.into_iter().flat_map(|(partition, parts)| {
        let prepare = move |(part, effects)| Prepare {
            txn,
            anchor,
            part,
            effects,
            is_draining: false,
            is_staged: false,
        };
        (0..).zip(parts).map(prepare).map(move |prepare| (partition, TxnStep::Prepare(prepare)))
    });
    (
        prepares.collect(),
        TxnStep::Commit {
            txn,
            participants,
            effects: last,
            before: None,
            is_replicated: false,
            result: None,
            locked_since: None,
        },
    )
}

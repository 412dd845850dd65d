//! Two partitions in memory, with the production commit protocol.

use super::super::storage::Storage;
use crate::database::Range;
use bytes::Bytes;
use std::collections::VecDeque;
use trandb_cluster::command::{Applied, Command};
use trandb_cluster::partition::PartitionState;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::commit::{Effect, PURSUE_MAX};
use trandb_cluster::txn::{
    Commit, Coordinator, Grant, Isolation, KeyLock, KeyOutcome, LockMode, LockReply, LockRequest,
    LockedValue, SeenRows, SpillPage, SpillRead, TxnEntry, TxnStep,
};
use trandb_cluster::wire::{Entry, Page, RangeScan, Versioned};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, NodeId, PartitionId, Timestamp, TxnId};

/// Grants every lock at once. Locks can be lost at any time, so isolation must not depend on them.
pub(super) struct Memory {
    now: Timestamp,
    partitions: [PartitionState; 2],
}

fn home(key: &EncodedKey) -> usize {
    usize::from(key.as_bytes().last().expect("keys are not empty") % 2)
}

impl Memory {
    pub(super) fn new() -> Self {
        Self { now: Timestamp(1 << 40), partitions: [PartitionState::new(), PartitionState::new()] }
    }

    fn tick(&mut self) -> Timestamp {
        self.now = self.now.plus(1);
        self.now
    }

    pub(super) fn begin(&mut self, isolation: Isolation, read_only: bool) -> Coordinator {
        let begin = self.tick();
        Coordinator::new(TxnId { begin, node: NodeId(1) }, isolation, read_only, begin)
    }

    /// Runs the whole commit. Returns its timestamp, or none if it was refused.
    pub(super) fn commit(&mut self, core: &Coordinator) -> Option<Timestamp> {
        let plan =
            core.plan(|key| Some(PartitionId(home(key) as u32)), |_, _| [0, 1].map(PartitionId).into());
        let Some(mut commit) = Commit::new(core.txn(), plan.expect("is planned"), false) else {
            return Some(core.read_at());
        };
        let (mut effects, mut committed) = (VecDeque::from(commit.begin()), None);
        while let Some(effect) = effects.pop_front() {
            match effect {
                Effect::Answer(result) => committed = result.ok(),
                Effect::Send(call) => {
                    let (timestamp, steps) = (self.tick(), vec![TxnStep::clone(&call.step)]);
                    let entry = TxnEntry {
                        timestamp,
                        gc_floor: Timestamp::ZERO,
                        steps,
                        has_leases: true,
                        packs_outcomes: true,
                        in_steps: false,
                    };
                    let state = &mut self.partitions[call.partition.0 as usize];
                    let Applied::Txns(mut answers) = state.apply(state.applied() + 1, Command::Txn(entry))
                    else {
                        panic!("a step has an answer")
                    };
                    effects.extend(commit.answered(PURSUE_MAX, call.id, Ok(answers.remove(0))));
                }
            }
        }
        committed
    }

    pub(super) fn latest(&self, key: &EncodedKey) -> Option<Versioned> {
        self.partitions[home(key)].get(key, self.now).unwrap()
    }
}

impl Storage for Memory {
    fn keyspace(&mut self, _: Option<&str>) -> Result<KeyspaceId, Error> {
        Ok(KeyspaceId::DEFAULT)
    }

    async fn admit(&mut self, _: &EncodedKey, _: &Bytes, _: bool) -> Result<(), Error> {
        Ok(())
    }

    fn lifetime(&self, _: &EncodedKey) -> Option<Lifetime> {
        None
    }

    async fn timestamp(&mut self) -> Result<Timestamp, Error> {
        Ok(self.tick())
    }

    async fn read(&mut self, keys: Vec<(EncodedKey, Timestamp)>) -> Result<Vec<Option<Versioned>>, Error> {
        Ok(keys.iter().map(|(key, at)| self.partitions[home(key)].get(key, *at).unwrap()).collect())
    }

    async fn read_latest(&mut self, keys: Vec<EncodedKey>) -> Result<Vec<Option<Versioned>>, Error> {
        Ok(keys.iter().map(|key| self.latest(key)).collect())
    }

    async fn read_now(
        &mut self,
        keys: Vec<EncodedKey>,
    ) -> Result<(Timestamp, Vec<Option<Versioned>>), Error> {
        Ok((self.tick(), self.read_latest(keys).await?))
    }

    async fn scan(
        &mut self,
        range: &Range,
        limit: usize,
        at: Option<Timestamp>,
        keys_only: bool,
    ) -> Result<Page, Error> {
        let at = at.unwrap_or_else(|| self.tick());
        let (start, end) = (range.start.clone(), Some(range.end.clone()));
        let scan = RangeScan {
            start,
            end,
            at,
            limit: limit as u32 + 1,
            bytes_max: u32::MAX,
            keys_only,
            is_reverse: range.is_reverse,
        };
        let found = self.partitions.iter().flat_map(|state| state.scan(&scan).unwrap().entries);
        let mut entries: Vec<Entry> = found
            .map(|(key, found)| Entry { key: key.user_key(), value: found.value, version: found.version })
            .collect();
        entries.sort_by(|left, right| left.key.cmp(&right.key));
        if range.is_reverse {
            entries.reverse();
        }
        let has_more = entries.len() > limit;
        entries.truncate(limit);
        let last = entries.last().filter(|_| has_more);
        Ok(Page { cursor: last.map(|last| range.cursor(at, &last.key)), entries, at })
    }

    async fn read_spilled(&mut self, read: SpillRead) -> Result<SpillPage, Error> {
        read.run().map_err(|error| Error::internal(error.to_string()))
    }

    /// Like a leader, it takes no timestamp for a grant: the time to validate from is that of the key's own partition.
    async fn lock(&mut self, request: LockRequest) -> Result<LockReply, Error> {
        let rows = request.condition.as_ref().filter(|rows| !rows.tries_latest);
        let at = rows.map(|rows| rows.snapshot.unwrap_or_else(|| self.tick()));
        let seen_at = |lock: &KeyLock, at| self.partitions[home(&lock.key)].get(&lock.key, at).unwrap();
        let outcome = |lock: &KeyLock| {
            if at.is_some_and(|at| seen_at(lock, at).is_none()) {
                return KeyOutcome::default();
            }
            let state = &self.partitions[home(&lock.key)];
            let newest = state.newest_timestamp(&lock.key).unwrap_or_default();
            let since = request.floor.max(state.last_timestamp()).max(newest);
            let found = LockedValue { value: self.latest(&lock.key), since };
            let grant = (PartitionId(home(&lock.key) as u32), Grant { term: 1, serial: 0 });
            KeyOutcome { grant: lock.is_kept(&found).then_some(grant), found: Some(found) }
        };
        let seen = at.map(|at| SeenRows {
            at: Some(at),
            values: request.keys.iter().map(|lock| seen_at(lock, at)).collect(),
        });
        Ok(LockReply { keys: request.keys.iter().map(outcome).collect(), seen, ..LockReply::default() })
    }

    async fn lower_locks(&mut self, _: TxnId, _: Vec<(EncodedKey, Option<LockMode>)>) {}
}

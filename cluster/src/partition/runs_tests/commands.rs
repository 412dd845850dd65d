//! Generates log entries: writes, steps of transactions in any order, sorted batches, and drops.

use super::super::PartitionState;
use crate::change::{Append, Change};
use crate::command::{Command, Condition, Write, WriteBatch};
use crate::forgotten::Forgotten;
use crate::ids::{KeyspaceId, NodeId, PartitionId};
use crate::ingest::{BatchBuilder, Ingest};
use crate::key::EncodedKey;
use crate::times::Lifetime;
use crate::timestamp::Timestamp;
use crate::txn::{Effects, Prepare, ReadKey, ReadRange, Reference, TxnEntry, TxnId, TxnPut, TxnStep};
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

/// The last has no values with an expiry, and is the only one that is dropped with tombstones.
pub(super) const KEYSPACES: [KeyspaceId; 3] = [KeyspaceId(1), KeyspaceId(2), KeyspaceId(5)];

const KEYS: u64 = 24;

/// Seeded random numbers.
pub(super) struct Dice(pub(super) u64);

impl Dice {
    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0 = xxh3_64(&self.0.to_le_bytes());
        self.0 % bound
    }

    fn keyspace(&mut self) -> KeyspaceId {
        KEYSPACES[self.below(4) as usize % 3]
    }

    /// Some keys are prefixes of others.
    fn key_in(&mut self, keyspace: KeyspaceId) -> EncodedKey {
        let number = self.below(KEYS) as u8;
        EncodedKey::from_parts(keyspace, &[number / 3 + 1, 0, 0][..=usize::from(number % 3)])
    }

    pub(super) fn key(&mut self) -> EncodedKey {
        let keyspace = self.keyspace();
        self.key_in(keyspace)
    }

    pub(super) fn range(&mut self) -> (EncodedKey, EncodedKey) {
        let keyspace = self.keyspace();
        let (one, other) = (self.key_in(keyspace), self.key_in(keyspace));
        match self.below(4) {
            0 => super::super::dropped::bounds_of(keyspace),
            _ => (one.clone().min(other.clone()), one.max(other)),
        }
    }

    /// None is a delete. The longer ones are loaded as stubs, and the longest are not packed.
    fn value(&mut self) -> Option<Bytes> {
        let length = [None, None, Some(0), Some(5), Some(80), Some(80), Some(1100)][self.below(7) as usize];
        length.map(|length| vec![self.below(256) as u8; length].into())
    }

    fn lifetime(&mut self, key: &EncodedKey, now: Timestamp) -> Option<Lifetime> {
        let one_in = if key.keyspace() == KEYSPACES[1] { 2 } else { 6 };
        // Coarse, so that a key often gets the same expiry again.
        (key.keyspace() != KEYSPACES[2] && self.below(one_in) == 0)
            .then(|| Lifetime::Until(Timestamp(now.plus(self.below(300)).0 / 32 * 32)))
    }

    fn several<T>(&mut self, bound: u64, mut make: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.below(bound)).map(|_| make(self)).collect()
    }
}

#[derive(Default)]
pub(super) struct Commands {
    now: Timestamp,
    /// Transactions that were prepared, each with the time of its last preparation.
    prepared: Vec<(TxnId, Timestamp)>,
}

impl Commands {
    pub(super) fn next(&mut self, dice: &mut Dice, model: &PartitionState) -> Command {
        let timestamp = model.last_timestamp().plus(1 + dice.below(3));
        self.now = timestamp;
        // A decision arrives before the floor passes it.
        let undecided = self.prepared.iter().map(|(_, at)| *at).min().unwrap_or(timestamp);
        let gc_floor = Timestamp(timestamp.0.saturating_sub(60 + dice.below(400))).min(undecided);
        if dice.below(2) == 0 {
            let writes = dice.several(6, |dice| self.write(dice, model));
            return Command::Write(WriteBatch { timestamp, gc_floor, writes });
        }
        let steps = dice.several(4, |dice| self.step(dice));
        let skips_oracle = |step: &TxnStep| matches!(step, TxnStep::Prepare(_) | TxnStep::Resolve { .. });
        let is_unstamped = steps.iter().all(skips_oracle) && timestamp.0.is_multiple_of(2);
        let entry = TxnEntry {
            timestamp,
            gc_floor,
            steps,
            has_leases: true,
            packs_outcomes: true,
            in_steps: dice.below(8) > 0,
        };
        if is_unstamped { Command::Unstamped(entry) } else { Command::Txn(entry) }
    }

    /// An entry after which no read of the past is permitted and all values with an expiry have expired.
    pub(super) fn expire_history(&self) -> Command {
        let timestamp = self.now.plus(1000);
        Command::Write(WriteBatch { timestamp, gc_floor: timestamp, writes: Vec::new() })
    }

    fn write(&self, dice: &mut Dice, model: &PartitionState) -> Write {
        let key = dice.key();
        let condition = match dice.below(8) {
            0 => Condition::Absent,
            1 => Condition::Present,
            2 => Condition::Version(model.exists(&key).unwrap().map_or(Timestamp(1), |found| found.version)),
            _ => Condition::Any,
        };
        let change = (dice.below(6) == 0).then(|| Change::Append(Append { bytes: "+".into() }));
        let (lifetime, value) = (dice.lifetime(&key, self.now), dice.value().filter(|_| change.is_none()));
        Write { change, lifetime, ..Write::new(key, value, condition) }
    }

    /// A batch among the keys that other commands write, or among further ones, whose ranges are often empty.
    fn ingest(&self, dice: &mut Dice) -> TxnStep {
        let first = dice.key();
        let (keyspace, mut builder) = (first.keyspace(), BatchBuilder::default());
        let mut keys = dice.several(12, |dice| dice.key_in(keyspace).user_key().to_vec());
        if dice.below(4) > 0 {
            let (base, count) =
                ([first.user_bytes(), &[1 + dice.below(20) as u8]].concat(), dice.below(12) as u8);
            keys = (0..=count).map(|number| [&base[..], &[number]].concat()).collect();
        }
        if keys.is_empty() || dice.below(4) == 0 {
            keys = vec![first.user_key().to_vec()];
        }
        keys.sort();
        keys.dedup();
        for key in keys {
            builder.add(keyspace, &key, &dice.value().unwrap_or_default(), dice.below(2) == 0).unwrap();
        }
        let (since, before) =
            (Timestamp(self.now.0.saturating_sub(dice.below(50))), self.now.plus(dice.below(40)));
        TxnStep::Ingest(Box::new(Ingest { batch: builder.finish().unwrap().remove(0), since, before }))
    }

    fn step(&mut self, dice: &mut Dice) -> TxnStep {
        if dice.below(5) == 0 {
            return self.ingest(dice);
        }
        let txn = TxnId { begin: self.now, node: NodeId(dice.below(1 << 30)) };
        let open = (!self.prepared.is_empty()).then(|| dice.below(self.prepared.len() as u64) as usize);
        let effects = self.effects(dice);
        match (dice.below(12), open) {
            _ if dice.below(400) == 0 => {
                let keyspace = KEYSPACES[1 + dice.below(2) as usize];
                if self.now.0.is_multiple_of(2) {
                    return TxnStep::Forget(Forgotten::up_to(keyspace.0, (1..keyspace.0).map(KeyspaceId)));
                }
                TxnStep::DropKeys { keyspace, at_once: keyspace != KEYSPACES[2], keeps_history: false }
            }
            (0..5, Some(open)) => {
                let (txn, at) =
                    if dice.below(3) > 0 { self.prepared.swap_remove(open) } else { self.prepared[open] };
                TxnStep::Resolve {
                    txn,
                    committed: (dice.below(5) > 0).then(|| at.plus(dice.below(2)).min(self.now)),
                }
            }
            (5, Some(open)) => TxnStep::Commit {
                txn: self.prepared.swap_remove(open).0,
                participants: Vec::new(),
                effects,
                before: None,
                is_replicated: false,
                result: None,
                locked_since: None,
            },
            (6..9, _) => {
                let txn =
                    open.filter(|_| dice.below(2) == 0).map_or(txn, |open| self.prepared.swap_remove(open).0);
                self.prepared.push((txn, self.now));
                // A coordinator puts each key into one part.
                let (part, mut effects) = (dice.below(3) as usize, effects);
                effects.reads.retain(|read| read.key.as_bytes().len() % 3 == part);
                effects.writes.retain(|write| write.key.as_bytes().len() % 3 == part);
                TxnStep::Prepare(Prepare {
                    txn,
                    anchor: PartitionId(9),
                    part: part as u32,
                    effects,
                    is_draining: false,
                    is_staged: false,
                })
            }
            _ => TxnStep::Commit {
                txn,
                participants: Vec::new(),
                effects,
                before: None,
                is_replicated: false,
                result: None,
                locked_since: None,
            },
        }
    }

    fn effects(&self, dice: &mut Dice) -> Effects {
        let age = [2, 20, 100][dice.below(3) as usize];
        let since = Timestamp(self.now.0.saturating_sub(1 + dice.below(age)));
        let read = |dice: &mut Dice| {
            let reference =
                [None, None, Some(Reference::Added), Some(Reference::Forbidden)][dice.below(4) as usize];
            let only_exists =
                reference == Some(Reference::Added) || reference.is_none() && dice.below(4) == 0;
            ReadKey { key: dice.key(), since, only_exists, reference, checksum: None, is_locked: false }
        };
        let range = |dice: &mut Dice| {
            let (start, end) = dice.range();
            ReadRange { start, end, since, closes: false }
        };
        let write = |dice: &mut Dice| {
            let key = dice.key();
            TxnPut {
                value: dice.value(),
                lifetime: dice.lifetime(&key, self.now),
                key,
                since,
                is_locked: false,
            }
        };
        let ranges = if dice.below(3) == 0 { vec![range(dice)] } else { Vec::new() };
        Effects { reads: dice.several(2, read), ranges, writes: dice.several(4, write) }
    }
}

//! Finds what must be loaded before a log entry can be applied.
//!
//! | apply | needs |
//! |---|---|
//! | a write, or a check that a key exists | the key's newest version; its value only for a read-modify-write or a checksum |
//! | a check that a key or range is unchanged since a snapshot | nothing, unless versions above the snapshot have left memory |
//! | the installation of a staged part | that part, and then the newest versions of its keys |
//! | the same where values with a TTL may be evicted | also the key's newest version, or the value of the range that expires first |
//! | the expiry of values | the first entries of the expiry index |
//! | the outcome of an old transaction, or packing outcomes | a few pages of outcomes |
//! | a drop of keys with tombstones | the next keys of the keyspace |
//! | a sorted batch | whether its range holds a key; if so, the newest version of each of its keys |

use super::PartitionState;
use super::dropped::{DROP_KEYS_MAX, bounds_of, keyspaces_in};
use super::ingest::IngestNeed;
use super::load::{ChangedSince, KeyLoad, Load};
use super::txn::mark_of;
use crate::command::{Command, Write};
use crate::fault::{Planted, is_planted};
use crate::key::EncodedKey;
use crate::reshape::ReshapeStep;
use crate::run::{Access, RunScan};
use crate::timestamp::Timestamp;
use crate::txn::{Effects, Prepare, Reference, TxnId, TxnStep};
use std::collections::{BTreeMap, BTreeSet};

/// The size of a page in the search for the value that expires first.
const EXPIRY_SEARCH_KEYS: usize = if cfg!(test) { 4 } else { 8192 };
const EXPIRY_SEARCH_BYTES: usize = 1 << 20;

/// The part of a key that apply reads.
#[derive(Debug, Clone, Copy)]
pub(super) enum RequiredData {
    /// Whether it has changed since then.
    Changes(Timestamp),
    /// Whether the key has changed since then, and its newest version.
    Version(Timestamp),
    /// The key's newest version with the value.
    Value,
}

/// The keys and ranges that a waiting entry will read. They stay in memory until it is applied.
#[derive(Debug, Default)]
pub(super) struct Reserved {
    pub(super) is_set: bool,
    keys: BTreeSet<bytes::Bytes>,
    /// For each range, the key at which the search for changes continues. It is the range's end once the search is complete.
    pub(super) ranges: BTreeMap<ChangedSince, EncodedKey>,
    /// For each range, the key at which the search for the value that expires first continues.
    pub(super) expiry_searches: BTreeMap<ChangedSince, EncodedKey>,
}

impl Reserved {
    pub(super) fn contains(&self, key: &[u8]) -> bool {
        let is_within =
            |range: &ChangedSince| *range.start.as_bytes() <= *key && *key < *range.end.as_bytes();
        self.is_set && (self.keys.contains(key) || self.ranges.keys().any(is_within))
    }
}

pub(super) type Visitor<'a> = &'a mut dyn FnMut(&EncodedKey, RequiredData);

fn visit_writes(writes: &[Write], visit: Visitor<'_>) {
    for write in writes {
        visit(
            &write.key,
            if write.change.is_some() { RequiredData::Value } else { RequiredData::Version(Timestamp::MAX) },
        );
    }
}

/// The keys that validating `effects` reads.
fn visit_checked(effects: &Effects, visit: Visitor<'_>) {
    for write in &effects.writes {
        visit(&write.key, RequiredData::Version(write.since));
    }
    for read in &effects.reads {
        match read.reference {
            Some(Reference::Forbidden) => visit(&mark_of(&read.key), RequiredData::Changes(read.since)),
            _ if read.checksum.is_some() => visit(&read.key, RequiredData::Value),
            _ if read.only_exists => visit(&read.key, RequiredData::Version(Timestamp::MAX)),
            _ => visit(&read.key, RequiredData::Changes(read.since)),
        }
    }
}

/// The keys that installing `effects` at `at` reads.
fn visit_installed(effects: &Effects, at: Timestamp, visit: Visitor<'_>) {
    for write in &effects.writes {
        visit(&write.key, RequiredData::Version(at));
    }
    for read in effects.reads.iter().filter(|read| read.reference == Some(Reference::Added)) {
        visit(&mark_of(&read.key), RequiredData::Changes(at));
    }
}

fn effects_of(step: &TxnStep) -> Option<&Effects> {
    match step {
        TxnStep::Commit { effects, .. } | TxnStep::Prepare(Prepare { effects, .. }) => Some(effects),
        _ => None,
    }
}

impl PartitionState {
    /// The next load that the command needs; none if it can be applied. The caller passes the result to [`Self::finish_load`] and asks again.
    pub fn prepare_apply(&mut self, command: &Command) -> Option<Load> {
        if let Some(load) = self.staged_load(command) {
            return Some(load);
        }
        if is_planted(Planted::ApplyWithoutLoad) {
            return None;
        }
        let keys = self.missing_for(command);
        let load = match keys.is_empty() {
            true => self.range_load(command).or_else(|| self.expiry_load(command))?,
            false => Load::Keys(keys),
        };
        if !self.reserved.is_set {
            let mut keys = BTreeSet::new();
            self.visit_needs(command, &mut |key, _| keys.extend([key.to_bytes()]));
            let ranges = self.ranges_of(command).map(|range| (range.clone(), range.start)).collect();
            self.reserved = Reserved { is_set: true, keys, ranges, expiry_searches: BTreeMap::new() };
        }
        Some(load)
    }

    /// The keys that the command needs and that are not in memory.
    pub fn missing_for(&self, command: &Command) -> Vec<KeyLoad> {
        match command {
            Command::Write(batch) => self.missing_for_writes(&batch.writes),
            Command::Txn(_) | Command::Unstamped(_) => self.missing(|visit| self.visit_needs(command, visit)),
        }
    }

    /// The keys that writes about to be proposed need, and that are not in memory.
    pub fn missing_for_writes(&self, writes: &[Write]) -> Vec<KeyLoad> {
        if self.is_all_in_memory() && writes.iter().all(|write| write.change.is_none()) {
            return Vec::new();
        }
        self.missing(|visit| visit_writes(writes, visit))
    }

    /// The keys that a step about to be proposed needs, and that are not in memory.
    pub fn missing_for_step(&self, step: &TxnStep) -> Vec<KeyLoad> {
        self.missing(|visit| effects_of(step).into_iter().for_each(|effects| visit_checked(effects, visit)))
    }

    fn missing(&self, needs: impl FnOnce(Visitor<'_>)) -> Vec<KeyLoad> {
        let mut missing = Vec::new();
        needs(&mut |key, need| {
            if !self.satisfies(key, need) {
                let is_stub_enough = !matches!(need, RequiredData::Value);
                missing.push(KeyLoad { key: key.clone(), at: Timestamp::MAX, is_stub_enough });
            }
        });
        missing.sort_unstable();
        missing.dedup_by(|later, first| later.key == first.key);
        missing
    }

    fn satisfies(&self, key: &EncodedKey, need: RequiredData) -> bool {
        let need = match need {
            // A value can expire without a new version.
            RequiredData::Changes(since) if self.ends.index.covers(key.keyspace()..=key.keyspace()) => {
                RequiredData::Version(since)
            }
            need => need,
        };
        let is_known = match need {
            RequiredData::Changes(since) => self.keys.floor_max() <= since,
            RequiredData::Version(since) => self.keys.answers_all(since),
            RequiredData::Value => false,
        };
        if is_known || self.is_dropped(key) {
            return true;
        }
        match (self.keys.find(key.as_bytes()), need) {
            (Ok(place), RequiredData::Value) => {
                !self.ends.counted(key.as_bytes(), self.keys.at(place).newest()).is_stub()
            }
            (Ok(_), _) => true,
            (Err(place), RequiredData::Changes(since)) => self.keys.coverage(place).floor <= since,
            (Err(place), RequiredData::Version(since)) => self.keys.coverage(place).answers(since),
            (Err(place), RequiredData::Value) => self.keys.coverage(place).is_complete,
        }
    }

    pub(super) fn visit_needs(&self, command: &Command, visit: Visitor<'_>) {
        let entry = match command {
            Command::Write(batch) => return visit_writes(&batch.writes, visit),
            Command::Txn(entry) | Command::Unstamped(entry) => entry,
        };
        self.visit_outcome_pages(&entry.steps, visit);
        // For each transaction that the entry may install: at what timestamp at the earliest, and in how many steps.
        let mut installed = BTreeMap::<TxnId, (Timestamp, usize)>::new();
        for step in &entry.steps {
            effects_of(step).into_iter().for_each(|effects| visit_checked(effects, visit));
            if let TxnStep::Reshape(_, ReshapeStep::Ingest(versions)) = step {
                versions
                    .iter()
                    .for_each(|version| visit(&version.key, RequiredData::Version(version.timestamp)));
            }
            if let TxnStep::Ingest(ingest) = step
                && let IngestNeed::Keys = self.ingest_need(&ingest.batch)
            {
                let keys = ingest.batch.puts().map(|put| EncodedKey::copied(put.key));
                keys.for_each(|key| visit(&key, RequiredData::Version(Timestamp::MAX)));
            }
            let at = match step {
                TxnStep::Commit { .. } => entry.timestamp,
                TxnStep::Resolve { committed: Some(at), .. } => *at,
                TxnStep::Resolve { .. } | TxnStep::Abort { .. } | TxnStep::Push { .. } => Timestamp::MAX,
                _ => continue,
            };
            let (earliest, steps) = installed.entry(step.txn()).or_insert((at, 0));
            (*earliest, *steps) = (at.min(*earliest), *steps + 1);
        }
        installed.retain(|_, (at, _)| *at < Timestamp::MAX);
        for step in &entry.steps {
            if let (TxnStep::Prepare(prepare), Some((at, _))) = (step, installed.get(&step.txn())) {
                visit_installed(&prepare.effects, *at, visit);
            }
        }
        for (&txn, &(at, steps)) in &installed {
            if let Some((effects, at)) = self.holdings.stages.next_part(txn) {
                visit_installed(effects, at, visit);
            }
            let parts = self.holdings.get(txn).into_iter().flat_map(|held| held.parts.values());
            parts
                .take(if entry.in_steps { steps } else { usize::MAX })
                .for_each(|part| visit_installed(&part.effects, at, visit));
        }
    }

    /// The ranges that the command validates, drops or ingests.
    fn ranges_of<'a>(&'a self, command: &'a Command) -> impl Iterator<Item = ChangedSince> + 'a {
        let steps = command.txn_entry().map_or(&[][..], |entry| &entry.steps[..]);
        let read = steps.iter().filter_map(effects_of).flat_map(|effects| &effects.ranges);
        let read = read.filter(|range| range.start < range.end && !self.is_dropped(&range.start));
        let read = read.map(|range| ChangedSince {
            start: range.start.clone(),
            end: range.end.clone(),
            since: range.since,
        });
        let dropped = steps.iter().filter_map(|step| match step {
            TxnStep::DropKeys { keyspace, at_once: false, .. } => Some(bounds_of(*keyspace)),
            TxnStep::Ingest(ingest) => Some(ingest.batch.range()),
            _ => None,
        });
        read.chain(dropped.map(|(start, end)| ChangedSince { start, end, since: Timestamp::MAX }))
    }

    /// The next page in which an evicted value of a validated range may expire first.
    fn expiry_search(&self, range: ChangedSince) -> Option<Load> {
        if range.since == Timestamp::MAX || !self.ends.index.covers(keyspaces_in(&range.start, &range.end)) {
            return None;
        }
        let from = self.reserved.expiry_searches.get(&range).unwrap_or(&range.start);
        if *from >= range.end {
            return None;
        }
        let partial =
            self.keys.parts(from.as_bytes(), range.end.as_bytes()).find(|leaf| !leaf.coverage.is_complete)?;
        let scan = RunScan {
            start: EncodedKey::copied(partial.start),
            end: range.end.clone(),
            at: Timestamp::MAX,
            is_reverse: false,
            limit: EXPIRY_SEARCH_KEYS,
            bytes_max: EXPIRY_SEARCH_BYTES,
            access: Access::Background,
        };
        Some(Load::FirstExpiry { range, scan })
    }

    fn range_load(&self, command: &Command) -> Option<Load> {
        let entry = command.txn_entry()?;
        let expired_by = self.keys.floor_max();
        for range in
            self.ranges_of(command).filter(|range| (self.gc_floor..expired_by).contains(&range.since))
        {
            let from = self.reserved.ranges.get(&range).unwrap_or(&range.start).clone();
            let is_unknown = from < range.end
                && self
                    .keys
                    .parts(from.as_bytes(), range.end.as_bytes())
                    .any(|leaf| leaf.coverage.floor > range.since);
            if is_unknown {
                return Some(Load::Changes { range, from, expired_by });
            }
        }
        if let Some(load) = self.ranges_of(command).find_map(|range| self.expiry_search(range)) {
            return Some(load);
        }
        if let Some(probe) = self.ingest_probe(&entry.steps) {
            return Some(probe);
        }
        let drops = entry.steps.iter().filter_map(|step| match step {
            TxnStep::DropKeys { keyspace, at_once: false, .. } => Some(*keyspace),
            _ => None,
        });
        let keys = drops.clone().count() * DROP_KEYS_MAX;
        drops.into_iter().find_map(|keyspace| {
            let (first, end) = bounds_of(keyspace);
            let mut live = 0;
            for leaf in
                self.keys.parts(self.dropped.get(&keyspace).unwrap_or(&first).as_bytes(), end.as_bytes())
            {
                if live >= keys {
                    break;
                }
                if !leaf.coverage.is_complete {
                    let (start, at, access) =
                        (EncodedKey::copied(leaf.start), Timestamp::MAX, Access::Background);
                    let scan = RunScan {
                        start,
                        end: end.clone(),
                        at,
                        is_reverse: false,
                        limit: keys,
                        bytes_max: 1 << 20,
                        access,
                    };
                    return Some(Load::Range { scan, is_cached: true });
                }
                live += leaf.chains.iter().filter(|chain| chain.newest().value.is_some()).count();
            }
            None
        })
    }
}

//! Requests that wait for data from the partition's runs. Other requests proceed meanwhile.
//!
//! - A get takes what is in memory when it is answered, and the other keys from the runs as they were at that moment.
//! - A write is proposed only once its keys are in memory, so that applying it seldom waits. Writes of the same key keep their order.

use super::reads::exists_result;
use super::responses::{LeaderResponse, Refusal, Reply};
use super::writes::{Proposal, keyspace_dropped};
use super::{Caller, Effects, Now, Replica};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use trandb_cluster::error::Error;
use trandb_cluster::key::EncodedKey;
use trandb_cluster::partition::{DiskScan, KeyLoad, Load, LoadStart, Loaded};
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::TxnStep;
use trandb_cluster::wire::{KeyOp, KeyResult};

/// Maximum number of concurrent loads in one partition. Further requests fail with `overloaded`.
const RUNNING_MAX: usize = 8192;

/// Maximum bytes of writes that wait for loads in one partition. Further requests fail with `overloaded`.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// The purpose of a load.
#[derive(Debug)]
pub(crate) enum Purpose<C> {
    /// Fills in the results that are none, in order.
    Get {
        ops: Arc<Vec<KeyOp>>,
        results: Vec<Option<Result<KeyResult, Error>>>,
        caller: C,
    },
    Scan {
        scan: DiskScan,
        caller: C,
    },
    History {
        caller: C,
    },
    Proposal,
    Apply,
    WarmUp,
}

#[derive(Debug)]
struct Running<C> {
    load: Arc<Load>,
    begun: LoadStart,
    purpose: Purpose<C>,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Loads<C> {
    next: u64,
    running: BTreeMap<u64, Running<C>>,
    /// In order of arrival, each with the number of its load while that runs.
    waiting: VecDeque<(Option<u64>, Proposal<C>)>,
    waiting_keys: BTreeMap<EncodedKey, usize>,
    waiting_bytes: usize,
    is_warming: bool,
}

impl<C> Default for Loads<C> {
    fn default() -> Self {
        let (running, waiting, waiting_keys) = Default::default();
        Self { next: 0, running, waiting, waiting_keys, waiting_bytes: 0, is_warming: false }
    }
}

impl<C> Loads<C> {
    fn remove_waiting(&mut self, position: usize) -> Option<Proposal<C>> {
        let (_, proposal) = self.waiting.remove(position)?;
        self.waiting_bytes -= proposal.weight();
        for key in proposal.ordered_keys() {
            match self.waiting_keys.get_mut(key) {
                Some(count) if *count > 1 => *count -= 1,
                _ => _ = self.waiting_keys.remove(key),
            }
        }
        Some(proposal)
    }

    /// The refusal for one more request, if too many wait.
    fn overload(&self) -> Option<Refusal> {
        let is_full = self.running.len() >= RUNNING_MAX || self.waiting_bytes >= WAITING_BYTES_MAX;
        is_full.then(|| {
            Refusal::Failed(Error::overloaded("too many requests in this partition wait for the disk"))
        })
    }
}

impl<C> Purpose<C> {
    fn refuse(self, refusal: &Refusal, effects: &mut Effects<C>) {
        match self {
            Self::Get { caller, .. } => effects.answer(caller, Reply::Keys(refusal.answer())),
            Self::Scan { caller, .. } => effects.answer(caller, Reply::Page(refusal.answer())),
            Self::History { caller } => effects.answer(caller, Reply::History(refusal.answer())),
            Self::Proposal | Self::Apply | Self::WarmUp => {}
        }
    }
}

fn snapshot_of(op: &KeyOp) -> Timestamp {
    if let KeyOp::Get { at: Some(at), .. } = op { *at } else { Timestamp::MAX }
}

impl<C: Caller> Replica<C> {
    pub(crate) fn start_load(&mut self, load: Load, purpose: Purpose<C>, effects: &mut Effects<C>) -> u64 {
        let (number, load) = (self.loads.next, Arc::new(load));
        self.loads.next += 1;
        effects.loads.push((number, load.clone()));
        if matches!(purpose, Purpose::Apply) {
            effects.apply_loads.push(number);
        }
        self.loads.running.insert(number, Running { load, begun: self.state.begin_load(), purpose });
        number
    }

    /// Answers gets, after loading the keys whose results are none.
    pub(crate) fn answer_gets(
        &mut self,
        ops: Arc<Vec<KeyOp>>,
        results: Vec<Option<Result<KeyResult, Error>>>,
        caller: C,
        effects: &mut Effects<C>,
    ) {
        let missing =
            ops.iter().zip(&results).filter(|(_, result)| result.is_none()).map(|(op, _)| KeyLoad {
                key: op.key().clone(),
                at: snapshot_of(op),
                is_stub_enough: matches!(op, KeyOp::Exists { .. }),
            });
        let missing: Vec<KeyLoad> = missing.collect();
        if missing.is_empty() {
            return effects
                .answer(caller, Reply::Keys(LeaderResponse::Done(results.into_iter().flatten().collect())));
        }
        effects.missed_reads += missing.len();
        self.load_unless_overloaded(Load::Keys(missing), Purpose::Get { ops, results, caller }, effects);
    }

    pub(crate) fn load_unless_overloaded(
        &mut self,
        load: Load,
        purpose: Purpose<C>,
        effects: &mut Effects<C>,
    ) {
        match self.loads.overload() {
            Some(refusal) => purpose.refuse(&refusal, effects),
            None => _ = self.start_load(load, purpose, effects),
        }
    }

    /// Answers a scan, or loads its next page.
    pub(crate) fn continue_scan(&mut self, mut scan: DiskScan, caller: C, effects: &mut Effects<C>) {
        match (scan.advance(&self.state), self.loads.overload()) {
            (Ok(page), _) => effects.answer(caller, Reply::Page(LeaderResponse::Done(page))),
            (Err(_), Some(refusal)) => effects.answer(caller, Reply::Page(refusal.answer())),
            (Err(load), None) => _ = self.start_load(*load, Purpose::Scan { scan, caller }, effects),
        }
    }

    /// Queues a proposal for the log, after loading its keys.
    pub(crate) fn propose_loaded(&mut self, proposal: Proposal<C>, effects: &mut Effects<C>) {
        let missing = match &proposal {
            Proposal::Writes(writes) => self.state.missing_for_writes(&writes.writes),
            Proposal::Step(step) => self.state.missing_for_step(&step.step),
        };
        let waiting = &self.loads.waiting_keys;
        if missing.is_empty()
            && (waiting.is_empty() || !proposal.ordered_keys().any(|key| waiting.contains_key(key)))
        {
            return self.queue(proposal, effects);
        }
        if let Some(refusal) = self.loads.overload() {
            return proposal.refuse(&refusal, effects);
        }
        let number =
            (!missing.is_empty()).then(|| self.start_load(Load::Keys(missing), Purpose::Proposal, effects));
        for key in proposal.ordered_keys() {
            *self.loads.waiting_keys.entry(key.clone()).or_default() += 1;
        }
        self.loads.waiting_bytes += proposal.weight();
        self.loads.waiting.push_back((number, proposal));
    }

    fn queue(&mut self, proposal: Proposal<C>, effects: &mut Effects<C>) {
        match proposal {
            Proposal::Writes(writes) => {
                self.resolve_first(&writes.writes, effects);
                self.writes.push(writes, effects);
            }
            Proposal::Step(step) => {
                if let TxnStep::Commit { txn, .. } = step.step {
                    self.locks.core.touch_queues(txn);
                }
                self.writes.push_step(step, effects);
            }
        }
    }

    /// Queues the waiting proposals at the front whose loads have finished.
    fn release_proposals(&mut self, now: &Now, effects: &mut Effects<C>) {
        while self.loads.waiting.front().is_some_and(|(number, _)| number.is_none())
            && let Some(proposal) = self.loads.remove_waiting(0)
        {
            match self.accepts_proposals(now) {
                Ok(()) => self.queue(proposal, effects),
                Err(refusal) => proposal.refuse(&refusal, effects),
            }
        }
    }

    /// Loads the next evicted keys, if there is memory for them.
    pub(crate) fn warm_up(&mut self, now: &Now, effects: &mut Effects<C>) {
        if !self.loads.is_warming
            && !now.lacks_memory
            && let Some(load) = self.state.warm_up(now.has_spare_memory)
        {
            self.loads.is_warming = true;
            self.start_load(load, Purpose::WarmUp, effects);
        }
    }

    /// Handles the result of a load.
    pub(crate) fn loaded(
        &mut self,
        number: u64,
        result: Result<Loaded, Error>,
        now: &Now,
        effects: &mut Effects<C>,
    ) {
        let Some(Running { load, begun, mut purpose }) = self.loads.running.remove(&number) else { return };
        let page = match (&mut purpose, &*load, &result) {
            (Purpose::Scan { scan, .. }, Load::Range { scan: read, .. }, Ok(Loaded::Range(page))) => {
                scan.merge(&self.state, read, page)
            }
            _ => None,
        };
        self.state.finish_load(begun, &load, result.as_ref().ok());
        match (purpose, result) {
            (Purpose::Apply, result) => self.backlog.loaded(result.is_ok(), now.time),
            (Purpose::WarmUp, result) => {
                self.loads.is_warming = false;
                if result.is_ok() {
                    self.warm_up(now, effects);
                }
            }
            (Purpose::Proposal, result) => {
                let position = self.loads.waiting.iter().position(|(load, _)| *load == Some(number));
                match (position, result) {
                    (Some(position), Ok(_)) => self.loads.waiting[position].0 = None,
                    (Some(position), Err(error)) => {
                        let proposal = self.loads.remove_waiting(position);
                        proposal
                            .into_iter()
                            .for_each(|proposal| proposal.refuse(&Refusal::Failed(error.clone()), effects));
                    }
                    (None, _) => {}
                }
                self.release_proposals(now, effects);
            }
            (purpose, Err(error)) => purpose.refuse(&Refusal::Failed(error), effects),
            (Purpose::Get { ops, results, caller }, Ok(loaded)) => {
                let results = self.with_loaded(&ops, results, loaded);
                effects.answer(caller, Reply::Keys(LeaderResponse::Done(results)));
            }
            (Purpose::History { caller }, Ok(loaded)) => match (&*load, loaded) {
                (Load::History { scan, .. }, Loaded::History(page)) => {
                    self.answer_history(scan, page, caller, effects)
                }
                _ => unreachable!("a load returns a result of its own kind"),
            },
            (Purpose::Scan { scan, caller }, Ok(_)) => {
                // Memory may have lost versions of the snapshot while the page was read.
                // The remaining range of a finished scan starts in the next keyspace.
                let is_dropped =
                    matches!(&*load, Load::Range { scan: read, .. } if self.state.is_dropped(&read.start));
                match (self.check_snapshot(scan.rest().at), page) {
                    _ if !self.state.serves_reads() => {
                        effects.answer(caller, Reply::Page(Refusal::Moved.answer()))
                    }
                    (Err(error), _) => effects.answer(caller, Reply::Page(LeaderResponse::Failed(error))),
                    _ if is_dropped => {
                        effects.answer(caller, Reply::Page(LeaderResponse::Failed(keyspace_dropped())))
                    }
                    (Ok(()), Some(page)) => effects.answer(caller, Reply::Page(LeaderResponse::Done(page))),
                    (Ok(()), None) => self.continue_scan(scan, caller, effects),
                }
            }
        }
    }

    fn with_loaded(
        &self,
        ops: &[KeyOp],
        results: Vec<Option<Result<KeyResult, Error>>>,
        loaded: Loaded,
    ) -> Vec<Result<KeyResult, Error>> {
        let mut versions =
            if let Loaded::Keys(versions) = loaded { versions } else { Vec::new() }.into_iter();
        let mut result_of = |op: &KeyOp| {
            let too_many = || Error::overloaded("too many large values are read from disk at once");
            let found =
                self.state.get_loaded(versions.next().ok_or_else(too_many)?.as_ref(), snapshot_of(op));
            Ok(if matches!(op, KeyOp::Exists { .. }) {
                exists_result(found)
            } else {
                KeyResult::Value(found)
            })
        };
        ops.iter().zip(results).map(|(op, result)| result.unwrap_or_else(|| result_of(op))).collect()
    }

    /// Fails all requests that wait for loads, because the state is being replaced. The results of these loads are ignored.
    pub(crate) fn cancel_loads(&mut self, effects: &mut Effects<C>) {
        let Loads { next, running, waiting, .. } = std::mem::take(&mut self.loads);
        self.loads.next = next;
        let refusal = Refusal::NotLeader(self.group.leader().filter(|&leader| leader != self.me));
        running.into_values().for_each(|running| running.purpose.refuse(&refusal, effects));
        waiting.into_iter().for_each(|(_, proposal)| proposal.refuse(&refusal, effects));
    }
}

//! A few partitions, an oracle, and coordinators that advance one step at a time. Commits use the production
//! state machine ([`Commit`]); the model chooses only the order in which steps arrive and are answered.

use crate::shared::{self, PARTITIONS, Partitions, home};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use trandb_cluster::command::{Applied, Command, Condition, Write, WriteBatch, WriteOutcome};
use trandb_cluster::txn::commit::{Call, Effect, Failure};
use trandb_cluster::txn::{Commit, Coordinator, Effects, Isolation, Plan, TxnApplied, TxnId, TxnStep};
use trandb_cluster::{EncodedKey, Error, NodeId, PartitionId, Timestamp};

const KEYS: usize = 4;
const TXNS: usize = 4;

/// A fault that the checker must detect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    SkipReadValidation,
    PassIntents,
    CommitBeforePrepared,
    LeaveRefusedCommits,
    ForgetEarlierRun,
    LoseAnchor,
    ResolveLater,
}

/// The reads of one statement.
#[derive(Debug)]
pub(crate) struct Observed {
    pub(crate) at: Timestamp,
    /// The committed values that it read, by key. The transaction's own writes are omitted.
    pub(crate) values: BTreeMap<usize, Option<u64>>,
}

#[derive(Debug)]
pub(crate) struct Txn {
    pub(crate) name: String,
    /// When it began and ended, in steps of the schedule.
    pub(crate) started: usize,
    pub(crate) ended: usize,
    /// The transaction's snapshot.
    pub(crate) began: Timestamp,
    pub(crate) committed: Option<Timestamp>,
    pub(crate) observed: Vec<Observed>,
    pub(crate) writes: BTreeMap<usize, Option<u64>>,
    /// A write of one key outside a transaction, which overwrites unconditionally.
    pub(crate) is_plain: bool,
}

#[derive(Debug)]
pub(crate) struct History {
    pub(crate) isolation: Isolation,
    pub(crate) txns: Vec<Txn>,
    pub(crate) end: BTreeMap<usize, u64>,
    /// Transactions that still hold keys after all abandoned ones were resolved.
    pub(crate) left: Vec<TxnId>,
    pub(crate) pushes: usize,
    pub(crate) dead: usize,
}

/// xorshift64*: enough to draw schedules.
struct Rng(u64);

impl Rng {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        (self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33) as usize % bound
    }

    fn one_in(&mut self, bound: usize) -> bool {
        self.below(bound) == 0
    }
}

#[derive(Debug, Clone, Copy)]
enum Op {
    Get(usize),
    Scan,
    Put(usize),
    Delete(usize),
}

/// The stage of a coordinator.
enum Stage {
    Running(VecDeque<Op>),
    Committing(Box<Committing>),
    Over,
}

/// A commit and its steps in flight.
struct Committing {
    commit: Commit,
    since: usize,
    calls: Vec<Call>,
    /// Prepares that were acknowledged but not yet applied: see [`Fault::CommitBeforePrepared`].
    later: Vec<(PartitionId, TxnStep)>,
}

impl Committing {
    /// The time since it began. Steps are slow enough that a commit outlasts its retries, and sometimes extends its lease.
    fn now(&self, step: usize) -> Duration {
        Duration::from_millis(20 * (step - self.since) as u64)
    }
}

struct Runner {
    core: Coordinator,
    stage: Stage,
    /// The transaction has run before with the same transaction ID.
    again: bool,
    txn: Txn,
}

struct Plain {
    key: usize,
    value: u64,
    txn: Txn,
    done: bool,
}

struct Cluster {
    rng: Rng,
    partitions: Partitions,
    fault: Option<Fault>,
}

fn key(number: usize) -> EncodedKey {
    shared::key(&format!("k{number}"))
}

fn number(key: &EncodedKey) -> usize {
    usize::from(key.as_bytes()[5] - b'0')
}

fn value(bytes: &Bytes) -> u64 {
    u64::from_be_bytes(bytes[..].try_into().expect("eight bytes"))
}

impl Cluster {
    /// A read at `at`, as a partition's leader does it.
    fn read(&mut self, keys: &[EncodedKey], scan: bool, at: Timestamp) -> BTreeMap<usize, Option<u64>> {
        let mut found: BTreeMap<usize, Option<u64>> = keys.iter().map(|key| (number(key), None)).collect();
        if scan {
            let seen = self.partitions.scan((key(0), key(KEYS)), keys, at);
            found.extend(seen.into_iter().map(|(key, seen)| (number(&key), Some(value(&seen.value)))));
            return found;
        }
        for key in keys {
            found.insert(number(key), self.partitions.get(key, at).map(|found| value(&found.value)));
        }
        found
    }

    /// Applies a step and returns its result, subject to the planted fault.
    fn take(&mut self, call: &Call, later: &mut Vec<(PartitionId, TxnStep)>) -> TxnApplied {
        let mut step = TxnStep::clone(&call.step);
        match (&mut step, self.fault) {
            (TxnStep::Prepare(_), Some(Fault::CommitBeforePrepared)) => {
                later.push((call.partition, step));
                return TxnApplied::Prepared;
            }
            (TxnStep::Resolve { committed: Some(at), .. }, Some(Fault::ResolveLater)) => *at = at.plus(1000),
            (TxnStep::Abort { why, .. }, Some(Fault::LeaveRefusedCommits)) => {
                return TxnApplied::Aborted(why.clone());
            }
            _ => {}
        }
        let decides = matches!(step, TxnStep::Commit { .. });
        match self.partitions.send(call.partition, step) {
            TxnApplied::Committed(_) if !decides && self.fault == Some(Fault::ForgetEarlierRun) => {
                TxnApplied::Aborted("forgotten".to_owned())
            }
            answer => answer,
        }
    }

    /// Rebuilds a replica from a checkpoint.
    fn restart(&mut self, partition: usize) {
        let (disk, state) = (&mut self.partitions.disks[partition], &mut self.partitions.states[partition]);
        disk.checkpoint(state);
        let (digest, mut restored) = (state.digest(), disk.open());
        if self.rng.one_in(2) {
            disk.warm_up(&mut restored);
        }
        assert_eq!(restored.digest(), digest);
        assert_eq!(restored.recompute_digest(), digest);
        self.partitions.states[partition] = restored;
    }
}

impl Runner {
    /// Advances by one step. Returns whether the outcome of its commit has become unknown.
    fn step(&mut self, cluster: &mut Cluster, step: usize) -> bool {
        match &mut self.stage {
            Stage::Running(ops) => match ops.pop_front() {
                Some(op) => self.op(cluster, op),
                None => return self.begin_commit(cluster, step),
            },
            Stage::Committing(run) => {
                let now = run.now(step);
                let effects = if run.commit.wake().is_some_and(|at| at <= now) {
                    run.commit.tick(now)
                } else if run.calls.is_empty() {
                    self.stage = Stage::Over;
                    return false;
                } else {
                    let call = run.calls.swap_remove(cluster.rng.below(run.calls.len()));
                    let answer = cluster.take(&call, &mut run.later);
                    // The response to an applied step may be lost.
                    let is_lost = cluster.fault.is_none() && cluster.rng.one_in(50);
                    let answer = if is_lost { Err(Error::unavailable("lost")) } else { Ok(answer) };
                    run.commit.handle_response(now, call.id, answer)
                };
                return self.execute_effects(cluster, effects, step);
            }
            Stage::Over => {}
        }
        false
    }

    fn execute_effects(&mut self, cluster: &mut Cluster, effects: Vec<Effect>, step: usize) -> bool {
        for effect in effects {
            let Stage::Committing(run) = &mut self.stage else { panic!("only commits have effects") };
            match effect {
                Effect::Send(call) => run.calls.push(call),
                Effect::Respond(Err(Failure::Unknown(_))) => return true,
                Effect::Respond(result) => {
                    for (partition, prepare) in std::mem::take(&mut run.later) {
                        cluster.partitions.send(partition, prepare);
                    }
                    self.record_outcome(result.ok());
                    self.txn.ended = self.txn.ended.min(step);
                }
            }
        }
        false
    }

    fn op(&mut self, cluster: &mut Cluster, op: Op) {
        if self.core.wants_own_snapshots() {
            self.core.set_statement_snapshot(cluster.partitions.timestamp());
        }
        let at = self.core.read_at();
        match op {
            Op::Get(at_key) => {
                let key = key(at_key);
                if self.core.own(&key).is_none() {
                    let values = cluster.read(std::slice::from_ref(&key), false, at);
                    self.core.record_read(&key, at).expect("within bounds");
                    self.txn.observed.push(Observed { at, values });
                }
            }
            Op::Scan => {
                let all: Vec<EncodedKey> = (0..KEYS).map(key).collect();
                let mut values = cluster.read(&all, true, at);
                values.retain(|&number, _| self.core.own(&key(number)).is_none());
                self.core.record_range_read(key(0), key(KEYS), at).expect("within bounds");
                self.txn.observed.push(Observed { at, values });
            }
            Op::Put(at_key) => {
                let new = cluster.partitions.timestamp().0;
                self.core
                    .write(key(at_key), Some(Bytes::copy_from_slice(&new.to_be_bytes())), None)
                    .expect("within bounds");
                self.txn.writes.insert(at_key, Some(new));
            }
            Op::Delete(at_key) => {
                self.core.write(key(at_key), None, None).expect("within bounds");
                self.txn.writes.insert(at_key, None);
            }
        }
    }

    fn begin_commit(&mut self, cluster: &mut Cluster, step: usize) -> bool {
        let all: Vec<PartitionId> = shared::all().collect();
        let plan = self.core.plan(|key| Some(home(key)), |_, _| all.clone());
        let mut plan = plan.expect("all keys have a home");
        if let Plan::Commit { anchor, prepares, last } = &mut plan {
            if cluster.fault == Some(Fault::SkipReadValidation) {
                for effects in prepares.values_mut().flatten().chain([&mut *last]) {
                    effects.reads.clear();
                    effects.ranges.clear();
                }
            }
            if cluster.rng.one_in(3) {
                // As if it did not all fit into one entry.
                let (reads, ranges) = (std::mem::take(&mut last.reads), std::mem::take(&mut last.ranges));
                let first = Effects { reads, ranges, writes: last.writes.split_off(1) };
                if !first.is_empty() {
                    prepares.entry(*anchor).or_default().push(first);
                }
            }
        }
        let Some(mut commit) = Commit::new(self.core.txn(), plan, self.again) else {
            self.txn.committed = Some(self.core.read_at());
            self.txn.ended = step;
            self.stage = Stage::Over;
            return false;
        };
        let effects = commit.begin();
        let run = Committing { commit, since: step, calls: Vec::new(), later: Vec::new() };
        self.stage = Stage::Committing(Box::new(run));
        self.execute_effects(cluster, effects, step)
    }

    /// Records the outcome, which must not differ from one that was reported before.
    fn record_outcome(&mut self, committed: Option<Timestamp>) {
        if self.txn.ended != usize::MAX {
            assert_eq!(self.txn.committed, committed, "{} ends twice", self.txn.name);
        }
        self.txn.committed = committed;
    }

    /// Resends the transaction with the same ID to a coordinator that does not know it. A blind transaction repeats its writes.
    fn run_again(&mut self) {
        self.again = true;
        if self.txn.committed.is_none() {
            // Its client saw a failure and retries, so this attempt may commit.
            self.txn.ended = usize::MAX;
        }
        if !matches!(self.stage, Stage::Running(_)) {
            self.stage = Stage::Running(VecDeque::new());
        }
    }

    fn is_over(&self) -> bool {
        matches!(self.stage, Stage::Over)
    }
}

/// Random operations for a transaction; only writes if it is blind.
fn ops(rng: &mut Rng, blind: bool) -> VecDeque<Op> {
    (0..1 + rng.below(4))
        .map(|_| match if blind { 4 + rng.below(4) } else { rng.below(8) } {
            0 => Op::Scan,
            1..4 => Op::Get(rng.below(KEYS)),
            4 => Op::Delete(rng.below(KEYS)),
            _ => Op::Put(rng.below(KEYS)),
        })
        .collect()
}

/// Runs one schedule.
pub(crate) fn run(seed: u64, isolation: Isolation, fault: Option<Fault>) -> History {
    let mut rng = Rng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    for _ in 0..8 {
        rng.below(2);
    }
    let mut cluster = Cluster {
        rng,
        partitions: Partitions { pass_intents: fault == Some(Fault::PassIntents), ..Partitions::default() },
        fault,
    };
    // Blind transactions get their IDs long before they begin.
    let mut waiting: Vec<(VecDeque<Op>, Option<Timestamp>)> = (0..TXNS)
        .map(|_| {
            let name = cluster.partitions.timestamp();
            let blind = cluster.rng.one_in(5).then_some(name);
            (ops(&mut cluster.rng, blind.is_some()), blind)
        })
        .collect();
    let mut runners: Vec<Runner> = Vec::new();
    let mut plain: Option<Plain> = None;
    let (mut over, mut abandoned): (Vec<Txn>, Vec<Runner>) = (Vec::new(), Vec::new());
    let (mut step, mut dead) = (0, 0);
    while !(waiting.is_empty() && runners.is_empty()) {
        step += 1;
        let choice = cluster.rng.below(20);
        if choice == 0 {
            let partition = cluster.rng.below(PARTITIONS);
            cluster.restart(partition);
        } else if choice == 1 && !cluster.partitions.sent.is_empty() {
            // A message is delivered again, possibly much later.
            let which = cluster.rng.below(cluster.partitions.sent.len());
            let (partition, again) = cluster.partitions.sent[which].clone();
            cluster.partitions.send(partition, again);
        } else if choice == 2 && plain.is_none() {
            let (key, value) = (cluster.rng.below(KEYS), cluster.partitions.timestamp().0);
            let txn = new_txn("plain".into(), step, Timestamp::ZERO, true);
            plain = Some(Plain { key, value, txn, done: false });
        } else if choice < 5 && plain.as_ref().is_some_and(|plain| !plain.done) {
            let plain = plain.as_mut().expect("just seen");
            write_plain(&mut cluster, plain, step);
        } else if !waiting.is_empty() && (runners.is_empty() || choice < 8) {
            let (ops, blind) = waiting.pop().expect("just seen");
            let now = cluster.partitions.timestamp();
            let id = TxnId { begin: blind.unwrap_or(now), node: NodeId(1) };
            let read_at = if blind.is_some() { Timestamp::MAX } else { now };
            let core = Coordinator::new(id, isolation, false, read_at);
            let txn = new_txn(id.to_string(), step, read_at, false);
            runners.push(Runner { core, stage: Stage::Running(ops), again: false, txn });
        } else if !runners.is_empty() {
            let which = cluster.rng.below(runners.len());
            if cluster.rng.one_in(40) {
                // Its coordinator dies.
                dead += 1;
                if runners[which].txn.began == Timestamp::MAX && cluster.rng.one_in(2) {
                    runners[which].run_again();
                } else {
                    abandoned.push(runners.swap_remove(which));
                }
                continue;
            }
            if runners[which].step(&mut cluster, step) {
                abandoned.push(runners.swap_remove(which));
            } else if runners[which].is_over() {
                over.push(runners.swap_remove(which).txn);
            }
        }
    }
    if fault == Some(Fault::LoseAnchor) {
        (cluster.partitions.states[0], cluster.partitions.disks[0]) = Default::default();
    }
    cluster.partitions.resolve_abandoned();
    for runner in abandoned {
        let mut txn = runner.txn;
        txn.ended = usize::MAX;
        if txn.committed.is_none() {
            txn.committed = inquire(&mut cluster, runner.core.txn());
        }
        over.push(txn);
    }
    if let Some(mut plain) = plain {
        while !plain.done {
            write_plain(&mut cluster, &mut plain, step);
        }
        over.push(plain.txn);
    }
    cluster.partitions.resolve_abandoned();
    for txn in over.iter_mut().filter(|txn| txn.began == Timestamp::MAX) {
        // A blind transaction's snapshot is taken to be just before its commit.
        txn.began = txn.committed.map_or(Timestamp::ZERO, |at| Timestamp(at.0 - 1));
    }
    let all: Vec<EncodedKey> = (0..KEYS).map(key).collect();
    let now = cluster.partitions.timestamp();
    let end = cluster.read(&all, false, now);
    History {
        isolation,
        txns: over,
        end: end.into_iter().filter_map(|(key, value)| Some((key, value?))).collect(),
        left: cluster.partitions.states.iter().flat_map(|state| state.held().map(|by| by.txn)).collect(),
        pushes: cluster.partitions.pushes,
        dead,
    }
}

fn new_txn(name: String, started: usize, began: Timestamp, is_plain: bool) -> Txn {
    Txn {
        name,
        started,
        ended: usize::MAX,
        began,
        committed: None,
        observed: Vec::new(),
        writes: BTreeMap::new(),
        is_plain,
    }
}

/// Tries a write without a transaction.
fn write_plain(cluster: &mut Cluster, plain: &mut Plain, step: usize) {
    let key = key(plain.key);
    let partition = home(&key);
    let value = Some(Bytes::copy_from_slice(&plain.value.to_be_bytes()));
    let timestamp = cluster.partitions.timestamp();
    let writes = vec![Write::new(key, value, Condition::Any)];
    let batch = WriteBatch { timestamp, gc_floor: Timestamp::ZERO, writes };
    match cluster.partitions.append(partition, Command::Write(batch)) {
        Applied::Writes(outcomes) => match outcomes[0] {
            WriteOutcome::Done { version, .. } => {
                plain.txn.committed = Some(version);
                plain.txn.writes.insert(plain.key, Some(plain.value));
                plain.txn.ended = step;
                plain.done = true;
            }
            WriteOutcome::Blocked(_) => {}
            WriteOutcome::ConditionFailed { .. } => panic!("it has no condition"),
            other => panic!("a put was answered with {other:?}"),
        },
        other => panic!("a write was answered with {other:?}"),
    }
}

/// Asks every partition for the outcome, as a node other than the coordinator does.
fn inquire(cluster: &mut Cluster, txn: TxnId) -> Option<Timestamp> {
    let mut committed = None;
    for partition in shared::all() {
        match cluster.partitions.send(partition, TxnStep::Inquire { txn }) {
            TxnApplied::Committed(at) => committed = Some(at),
            TxnApplied::Aborted(_) => {}
            other => panic!("an inquiry after all leases was answered with {other:?}"),
        }
    }
    committed
}

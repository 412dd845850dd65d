//! The definitions of the isolation levels, in terms of the values that clients see.

use super::operations::{KEYS, Op, Outcome};
use bytes::Bytes;
use trandb_api::txn::{Control, ReadMode};
use trandb_cluster::command::Condition;
use trandb_cluster::txn::{Isolation, Keep, LockMode, TxnKey, TxnOp, TxnResponse, TxnWrite};
use trandb_cluster::wire::{Page, Versioned};
use trandb_cluster::{Error, ErrorCode};

/// Values are single bytes, and each is written once. The first key starts with zero, the second one without a value.
pub(super) type Value = Option<u8>;

/// The committed values, how often each key was written, and the number of commits.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct State {
    pub(super) values: [Value; 2],
    writes: [u32; 2],
    commits: u32,
}

impl State {
    pub(super) const INITIAL: Self = Self { values: [Some(0), None], writes: [0; 2], commits: 0 };

    fn with(mut self, writes: [Option<Value>; 2]) -> Self {
        for (key, write) in writes.into_iter().enumerate() {
            // Deleting an absent key changes nothing.
            if let Some(value) = write.filter(|value| value.or(self.values[key]).is_some()) {
                self.values[key] = value;
                self.writes[key] += 1;
            }
        }
        self.commits += 1;
        self
    }
}

/// A fact about a committed value that an operation revealed.
#[derive(Debug, Clone, Copy)]
enum Fact {
    Is(Value),
    Meets(Condition, bool),
}

impl Fact {
    fn holds(self, value: Value) -> bool {
        match self {
            Self::Is(seen) => seen == value,
            Self::Meets(condition, result) => meets(condition, value) == result,
        }
    }
}

fn meets(condition: Condition, value: Value) -> bool {
    match condition {
        Condition::Any => true,
        Condition::Absent => value.is_none(),
        Condition::Present => value.is_some(),
        Condition::Version(_) => value == Some(0),
    }
}

/// The part of a transaction that a rollback to a savepoint restores.
#[derive(Debug, Clone, Default)]
struct Pending {
    writes: [Option<Value>; 2],
    /// Facts that must still hold at the commit, at every level.
    protected: Vec<(usize, Fact)>,
    /// For keys that were locked before they were written, how often others had written them by then.
    locked_after: [Option<u32>; 2],
}

/// One transaction as its client saw it.
#[derive(Debug, Clone)]
pub(super) struct Txn {
    isolation: Isolation,
    read_only: bool,
    snapshot: State,
    statement: State,
    pending: Pending,
    savepoint: Option<Pending>,
    facts: Vec<(usize, Fact)>,
    read_snapshot: [bool; 2],
    /// The current operation may return the value that came with an earlier lock.
    pub(super) may_reuse_values: bool,
    /// The steps of the schedule in which it began and committed.
    began: usize,
    committed: Option<usize>,
}

fn number(key: &TxnKey) -> usize {
    KEYS.iter().position(|known| known.as_bytes() == key.key).expect("is one of the keys")
}

fn value(found: Option<&Versioned>) -> Value {
    found.map(|found| found.value[0])
}

fn values_of(page: &Page) -> [Value; 2] {
    KEYS.map(|key| page.entries.iter().find(|entry| entry.key == key.as_bytes()).map(|entry| entry.value[0]))
}

fn require(holds: bool, why: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(why.to_owned()) }
}

/// The guarantee of a read.
#[derive(Clone, Copy, PartialEq)]
enum Read {
    Plain,
    /// It may also show commits that the statement has waited for.
    Current,
    /// The same, and it holds until the commit.
    Checked,
}

impl Read {
    fn of(mode: ReadMode) -> Self {
        match mode {
            ReadMode::Checked => Self::Checked,
            ReadMode::Current => Self::Current,
            ReadMode::Snapshot | ReadMode::Latest => Self::Plain,
        }
    }
}

impl Txn {
    pub(super) fn new(isolation: Isolation, read_only: bool, now: State, began: usize) -> Self {
        Self {
            isolation,
            read_only,
            snapshot: now,
            statement: now,
            pending: Pending::default(),
            savepoint: None,
            facts: Vec::new(),
            read_snapshot: [false; 2],
            may_reuse_values: false,
            began,
            committed: None,
        }
    }

    /// Checks and records the result of an operation.
    pub(super) fn observe(
        &mut self,
        op: &Op,
        result: &Result<Outcome, Error>,
        now: State,
    ) -> Result<(), String> {
        let byte = |found: &Option<Bytes>| found.as_ref().map(|value| value[0]);
        match (op, result) {
            (_, Err(error)) if error.code == ErrorCode::Invalid => require(
                self.read_only || *op == Op::Control(Control::RollBack),
                "a valid operation was refused",
            ),
            (Op::Client(TxnOp::Write(write)), Err(error)) if error.code == ErrorCode::ConditionFailed => {
                self.write(write, false)
            }
            (Op::Client(op), Ok(Outcome::Response(response))) => self.observe_client(op, response, now),
            (Op::Read(keys, mode), Ok(Outcome::Values(found))) => keys
                .iter()
                .zip(found)
                .try_for_each(|(key, found)| self.read(*key, byte(found), Read::of(*mode), now)),
            (Op::Scan(mode), Ok(Outcome::Response(TxnResponse::Page(page)))) => {
                self.scan(page, Read::of(*mode), now)
            }
            (Op::Lock(key, lock), Ok(Outcome::Values(found))) => {
                self.sql_lock(*key, lock.parts(), byte(&found[0]), now)
            }
            (Op::Written, Ok(Outcome::Response(TxnResponse::Page(page)))) => require(
                page.entries.len() == self.pending.writes.iter().flatten().count(),
                "wrong written keys",
            ),
            (op, Ok(Outcome::Response(TxnResponse::Done))) => self.control(op, now),
            _ => Err(format!("unexpected result {result:?}")),
        }
    }

    fn observe_client(&mut self, op: &TxnOp, response: &TxnResponse, now: State) -> Result<(), String> {
        match (op, response) {
            (TxnOp::Get(key), TxnResponse::Value(found)) => {
                self.read(number(key), value(found.as_ref()), Read::Plain, now)
            }
            (TxnOp::Scan(_), TxnResponse::Page(page)) => self.scan(page, Read::Plain, now),
            (TxnOp::GetForUpdate(key), TxnResponse::Value(found)) => {
                self.read_newest(number(key), value(found.as_ref()), now)?;
                self.lock(number(key), now);
                Ok(())
            }
            (TxnOp::Lock(key), TxnResponse::Done) => {
                self.lock(number(key), now);
                Ok(())
            }
            (TxnOp::Write(write), TxnResponse::Done) => self.write(write, true),
            (TxnOp::Writes(writes), TxnResponse::Upto(done)) => writes
                .iter()
                .take(done + 1)
                .enumerate()
                .try_for_each(|(at, write)| self.write(write, at < *done)),
            _ => Err(format!("unexpected response {response:?}")),
        }
    }

    fn control(&mut self, op: &Op, now: State) -> Result<(), String> {
        match op {
            Op::Statement => self.statement = now,
            Op::Close | Op::ForbidReferences(_) | Op::Control(Control::DoubleLimits) => {}
            Op::Control(Control::Savepoints(0)) => self.savepoint = None,
            Op::Control(Control::Savepoints(_)) => drop(self.savepoint.get_or_insert(self.pending.clone())),
            Op::Control(Control::RollBack) => {
                self.pending = self.savepoint.clone().ok_or("there is no savepoint")?
            }
            Op::Control(Control::Discard(_)) => self.pending = Pending::default(),
            other => return Err(format!("the judge does not know {other:?}")),
        }
        Ok(())
    }

    fn scan(&mut self, page: &Page, how: Read, now: State) -> Result<(), String> {
        values_of(page).into_iter().enumerate().try_for_each(|(key, found)| self.read(key, found, how, now))
    }

    fn read(&mut self, key: usize, found: Value, how: Read, now: State) -> Result<(), String> {
        if let Some(own) = self.pending.writes[key] {
            return require(found == own, "a read misses the transaction's own write");
        }
        self.facts.push((key, Fact::Is(found)));
        self.read_snapshot[key] = true;
        if how == Read::Checked && !self.read_only {
            self.pending.protected.push((key, Fact::Is(found)));
        }
        let shown = match self.isolation {
            Isolation::Statements if how == Read::Plain => self.statement,
            Isolation::Statements => return Ok(()),
            _ if self.read_only => self.snapshot,
            Isolation::ReadCommitted => now,
            Isolation::Snapshot => self.snapshot,
            Isolation::Serializable => return Ok(()),
        };
        require(found == shown.values[key], "a read shows the wrong point in time")
    }

    fn read_newest(&mut self, key: usize, found: Value, now: State) -> Result<(), String> {
        let own = self.pending.writes[key];
        if own.is_none() {
            self.facts.push((key, Fact::Is(found)));
        }
        require(found == own.unwrap_or(now.values[key]), "a locking read misses the newest value")
    }

    fn lock(&mut self, key: usize, now: State) {
        self.pending.protected.push((key, Fact::Is(now.values[key])));
        if self.pending.writes[key].is_none() {
            self.pending.locked_after[key].get_or_insert(now.writes[key]);
        }
    }

    fn sql_lock(
        &mut self,
        key: usize,
        (mode, keep): (LockMode, Keep),
        found: Value,
        now: State,
    ) -> Result<(), String> {
        let is_kept = keep == Keep::All || found.is_some() == (keep == Keep::Present);
        if mode == LockMode::KeyShare {
            // This mode only reveals whether the key exists.
            if self.pending.writes[key].is_none() {
                self.facts.push((key, Fact::Meets(Condition::Present, found.is_some())));
            }
            return Ok(());
        }
        if self.may_reuse_values && self.pending.writes[key].is_none() && found != now.values[key] {
            // The lock was lost, and so the commit must fail.
            self.facts.push((key, Fact::Is(found)));
            self.pending.protected.push((key, Fact::Is(found)));
            return Ok(());
        }
        self.read_newest(key, found, now)?;
        if is_kept {
            self.lock(key, now);
        }
        Ok(())
    }

    fn write(&mut self, write: &TxnWrite, has_held: bool) -> Result<(), String> {
        let (key, fact) = (number(&write.key), Fact::Meets(write.condition, has_held));
        match self.pending.writes[key] {
            Some(own) => require(fact.holds(own), "a condition misses the transaction's own write")?,
            None => {
                self.facts.push((key, fact));
                self.pending.protected.extend(has_held.then_some((key, fact)));
            }
        }
        if has_held {
            self.pending.writes[key] = Some(write.value.as_ref().map(|value| value[0]));
        }
        Ok(())
    }

    /// Whether nothing was committed since it began. Then it must commit.
    pub(super) fn ran_alone(&self, now: State) -> bool {
        self.snapshot == now
    }

    /// Checks a commit against the state before it, and returns the state after it.
    pub(super) fn commit(&mut self, now: State, step: usize) -> Result<State, String> {
        self.committed = Some(step);
        let Pending { writes, protected, locked_after } = &self.pending;
        // Without writes, a serializable transaction may be serialized earlier: `serial_order` judges it.
        if self.isolation != Isolation::Serializable || *writes != [None; 2] {
            let holds = protected.iter().all(|(key, fact)| fact.holds(now.values[*key]));
            require(holds, "a locked, checked or conditionally written key had changed")?;
        }
        if self.isolation == Isolation::Snapshot {
            for key in (0..KEYS.len()).filter(|&key| writes[key].is_some()) {
                let locked = locked_after[key].filter(|_| !self.read_snapshot[key]);
                require(now.writes[key] == locked.unwrap_or(self.snapshot.writes[key]), "lost update")?;
            }
        }
        Ok(now.with(*writes))
    }
}

/// Whether the committed transactions can be ordered so that real time agrees and each sees the writes of those before it. Only the
/// observations of serializable transactions count.
pub(super) fn has_serial_order(txns: &[&Txn], state: State, end: State) -> bool {
    let remaining: Vec<&Txn> = txns.iter().copied().filter(|txn| txn.committed.is_some()).collect();
    if remaining.is_empty() {
        return state.values == end.values;
    }
    remaining.iter().enumerate().any(|(place, next)| {
        let is_in_time = remaining.iter().all(|other| other.committed > Some(next.began));
        let is_explained = next.isolation != Isolation::Serializable
            || next.facts.iter().all(|(key, fact)| fact.holds(state.values[*key]));
        let rest = [&remaining[..place], &remaining[place + 1..]].concat();
        is_in_time && is_explained && has_serial_order(&rest, state.with(next.pending.writes), end)
    })
}

//! Records the reads, writes and outcomes of transactions for the isolation checker. Shared by several workloads.

use super::Board;
use crate::history::now;
use std::cell::RefCell;
use trandb_client::{Client, Error, ErrorCode, Isolation, Txn, TxnOptions};
use trandb_judge::{Event, History, Kind, Level, Micro, Seen, judge};

/// The maximum number of violations reported. One cause usually produces many.
const REPORTED_MAX: usize = 5;

/// A history being recorded.
pub(super) struct Record {
    board: Board,
    isolation: Isolation,
    level: Level,
    history: RefCell<History>,
    processes: RefCell<u64>,
    numbers: RefCell<i64>,
}

/// A step that a transaction is to take.
pub(super) enum Step {
    /// Reads a list.
    List(String),
    /// Reads a register.
    Register(String),
    /// Appends a unique number to a list.
    Append(String),
    /// Writes such a number to a register.
    Write(String),
}

impl Record {
    /// Creates a record for transactions at `isolation`, which are checked against the level that TranDB guarantees for it.
    pub(super) fn new(board: Board, isolation: Isolation) -> Self {
        let level = match isolation {
            Isolation::Serializable => Level::StrictSerializable,
            Isolation::Snapshot => Level::Snapshot,
            Isolation::ReadCommitted | Isolation::Statements => Level::ReadCommitted,
        };
        Self {
            board,
            isolation,
            level,
            history: RefCell::default(),
            processes: RefCell::new(0),
            numbers: RefCell::new(0),
        }
    }

    /// A number that no transaction has written yet.
    fn number(&self) -> i64 {
        *self.numbers.borrow_mut() += 1;
        *self.numbers.borrow()
    }

    /// Allocates a new process. A process whose last transaction has an unknown outcome cannot be reused, because that may still run.
    pub(super) fn process(&self) -> u64 {
        *self.processes.borrow_mut() += 1;
        *self.processes.borrow()
    }

    /// Runs one transaction, and returns the process for the next one.
    pub(super) async fn run(&self, client: &Client, process: u64, steps: Vec<Step>) -> u64 {
        let begun: Vec<Micro> = steps.into_iter().map(|step| self.plan(step)).collect();
        let read_only = begun.iter().all(|micro| matches!(micro, Micro::Read(..)));
        let options = TxnOptions { isolation: self.isolation, read_only, ..TxnOptions::default() };
        self.record(Kind::Invoke, process, begun.iter().map(blank).collect());
        let mut done = Vec::new();
        let result = attempt(client, options, &begun, &mut done).await;
        match result {
            Ok(()) => self.record(Kind::Ok, process, done),
            Err(error) if matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal) => {
                self.record(Kind::Info, process, begun.iter().map(blank).collect());
                return self.process();
            }
            Err(_) => self.record(Kind::Fail, process, begun.iter().map(blank).collect()),
        }
        process
    }

    /// Converts a step to its history form. The placeholder result of a read says whether it expects a list or a register.
    fn plan(&self, step: Step) -> Micro {
        match step {
            Step::List(key) => Micro::Read(key, Seen::List(Vec::new())),
            Step::Register(key) => Micro::Read(key, Seen::Nothing),
            Step::Append(key) => Micro::Append(key, self.number()),
            Step::Write(key) => Micro::Write(key, self.number()),
        }
    }

    fn record(&self, kind: Kind, process: u64, value: Vec<Micro>) {
        let event = Event::new(kind, process, now().as_nanos() as u64, value);
        self.history.borrow_mut().push(event).expect("each client runs one transaction at a time");
    }

    /// The anomalies in the history that the level forbids.
    pub(super) fn violations(&self, name: &str) -> Vec<String> {
        let found = judge(&self.history.borrow(), self.level);
        found.iter().take(REPORTED_MAX).map(|anomaly| format!("{name}: {anomaly}")).collect()
    }

    /// The state shared with the scenario.
    pub(super) fn board(&self) -> &Board {
        &self.board
    }
}

/// A step without its read result.
fn blank(micro: &Micro) -> Micro {
    match micro {
        Micro::Read(key, _) => Micro::Read(key.clone(), Seen::Nothing),
        other => other.clone(),
    }
}

async fn attempt(
    client: &Client,
    options: TxnOptions,
    steps: &[Micro],
    done: &mut Vec<Micro>,
) -> Result<(), Error> {
    // An error before the commit is sent always means an abort, even if its code says that the outcome is unknown.
    let before = |error: Error| error.with_code(ErrorCode::Unavailable);
    let txn = client.begin_with(options).await.map_err(before)?;
    for step in steps {
        done.push(take(&txn, step).await.map_err(before)?);
    }
    txn.commit().await.map(drop)
}

async fn take(txn: &Txn, step: &Micro) -> Result<Micro, Error> {
    match step {
        Micro::Read(key, kind) => {
            let found = txn.get(key).await?.map(|found| numbers(&found.value));
            let seen = match (kind, found) {
                (_, None) => Seen::Nothing,
                (Seen::List(_), Some(numbers)) => Seen::List(numbers),
                (_, Some(numbers)) => Seen::Number(numbers[0]),
            };
            return Ok(Micro::Read(key.clone(), seen));
        }
        Micro::Append(key, number) => {
            let mut list = txn.get(key).await?.map(|found| numbers(&found.value)).unwrap_or_default();
            list.push(*number);
            let text: Vec<String> = list.iter().map(i64::to_string).collect();
            txn.put(key, text.join(",")).await?;
        }
        Micro::Write(key, number) => txn.put(key, number.to_string()).await?,
    }
    Ok(step.clone())
}

/// Parses a stored list. An invalid element becomes a number that no transaction writes.
fn numbers(value: &[u8]) -> Vec<i64> {
    let text = String::from_utf8_lossy(value);
    text.split(',').map(|number| number.parse().unwrap_or(i64::MIN)).collect()
}

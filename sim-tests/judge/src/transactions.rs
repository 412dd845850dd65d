//! The transactions of a history, with their writes and their reads of other transactions' writes.

use crate::history::{History, Kind, Micro, Seen};
use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::fmt;

/// The outcome of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Committed,
    Failed,
    Unknown,
}

/// A key and a number that was written to it.
pub(crate) type Version<'h> = (&'h str, i64);

/// One transaction.
#[derive(Debug)]
pub(crate) struct Transaction<'h> {
    pub(crate) process: u64,
    /// The zero-based lines of its beginning and end. `ended` is `None` if the outcome is unknown.
    pub(crate) began: usize,
    pub(crate) ended: Option<usize>,
    pub(crate) outcome: Outcome,
    /// Whether it certainly committed: the commit was acknowledged, or a committed transaction read one of its writes.
    pub(crate) done: bool,
    pub(crate) steps: &'h [Micro],
}

impl<'h> Transaction<'h> {
    /// Returns its reads in order, with its own appends removed. Reads of a register that it has overwritten are omitted.
    pub(crate) fn reads(&self) -> Vec<(&'h str, Cow<'h, Seen>)> {
        let (mut reads, mut written): (Vec<_>, BTreeMap<&str, Own<'_>>) = Default::default();
        for step in self.steps {
            match step {
                Micro::Read(key, seen) => {
                    reads.extend(before(seen, written.get(key.as_str())).map(|seen| (key.as_str(), seen)));
                }
                Micro::Append(key, number) => {
                    match written.entry(key).or_insert_with(|| Own::Appended(Vec::new())) {
                        Own::Appended(numbers) => numbers.push(number),
                        Own::Overwritten => {}
                    }
                }
                Micro::Write(key, _) => {
                    written.insert(key, Own::Overwritten);
                }
            }
        }
        reads
    }

    /// The last number that it wrote to each register.
    pub(crate) fn registers(&self) -> BTreeMap<&'h str, i64> {
        let writes = self.steps.iter().filter_map(|step| match step {
            Micro::Write(key, number) => Some((key.as_str(), *number)),
            Micro::Append(..) | Micro::Read(..) => None,
        });
        writes.collect()
    }

    /// The last number that it appended to each list.
    pub(crate) fn appends(&self) -> BTreeMap<&'h str, i64> {
        let appends = self.steps.iter().filter_map(|step| match step {
            Micro::Append(key, number) => Some((key.as_str(), *number)),
            Micro::Write(..) | Micro::Read(..) => None,
        });
        appends.collect()
    }
}

/// A transaction's own writes to a key before a read of that key.
enum Own<'h> {
    Appended(Vec<&'h i64>),
    Overwritten,
}

/// Returns the value before the transaction's own writes, if the read reveals it. Its own appends are a suffix of the list.
fn before<'h>(seen: &'h Seen, own: Option<&Own<'_>>) -> Option<Cow<'h, Seen>> {
    match (seen, own) {
        (_, None) => Some(Cow::Borrowed(seen)),
        (Seen::List(list), Some(Own::Appended(numbers))) => {
            let own = list.iter().rev().zip(numbers.iter().rev()).all(|(seen, own)| seen == *own);
            let others = list.len().checked_sub(numbers.len()).filter(|_| own).unwrap_or(list.len());
            Some(Cow::Owned(Seen::List(list[..others].to_vec())))
        }
        (_, Some(_)) => None,
    }
}

impl fmt::Display for Transaction<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = serde_json::to_string(self.steps).map_err(|_| fmt::Error)?;
        write!(f, "T{} of process {} {steps}", self.began + 1, self.process)
    }
}

/// All transactions of a history, and the writer of each version.
pub(crate) struct Run<'h> {
    pub(crate) all: Vec<Transaction<'h>>,
    /// The transaction that wrote a number, and whether that was the last one it wrote to that key.
    pub(crate) writers: HashMap<Version<'h>, (usize, bool)>,
    /// Numbers that were written to a key twice. Nothing can be inferred from reading them.
    pub(crate) rewritten: Vec<(Version<'h>, usize)>,
}

impl<'h> Run<'h> {
    pub(crate) fn of(history: &'h History) -> Self {
        let mut all: Vec<Transaction<'_>> = Vec::new();
        let mut in_progress: BTreeMap<u64, usize> = BTreeMap::new();
        for (line, event) in history.events().iter().enumerate() {
            let outcome = match event.kind {
                Kind::Invoke => {
                    in_progress.insert(event.process, all.len());
                    all.push(Transaction {
                        process: event.process,
                        began: line,
                        ended: None,
                        outcome: Outcome::Unknown,
                        done: false,
                        steps: &event.value,
                    });
                    continue;
                }
                Kind::Ok => Outcome::Committed,
                Kind::Fail => Outcome::Failed,
                Kind::Info => Outcome::Unknown,
            };
            if let Some(at) = in_progress.remove(&event.process) {
                let ended = &mut all[at];
                // If the outcome is unknown, the end line does not bound the time at which the transaction takes effect.
                ended.ended = (outcome != Outcome::Unknown).then_some(line);
                ended.outcome = outcome;
                // The end line of a transaction that did not commit may omit its steps.
                if outcome == Outcome::Committed || !event.value.is_empty() {
                    ended.steps = &event.value;
                }
            }
        }
        let mut run = Self { all, writers: HashMap::new(), rewritten: Vec::new() };
        run.index_writers();
        run.mark_done();
        run
    }

    fn index_writers(&mut self) {
        for (at, transaction) in self.all.iter().enumerate() {
            let mut last: BTreeMap<&str, i64> = BTreeMap::new();
            for step in transaction.steps {
                if let Micro::Append(key, number) | Micro::Write(key, number) = step {
                    last.insert(key, *number);
                    if self.writers.insert((key, *number), (at, false)).is_some() {
                        self.rewritten.push(((key, *number), at));
                    }
                }
            }
            for version in last {
                self.writers.insert(version, (at, true));
            }
        }
    }

    fn mark_done(&mut self) {
        let mut done = Vec::new();
        for (at, transaction) in self.committed() {
            done.push(at);
            for step in transaction.steps {
                if let Micro::Read(key, seen) = step {
                    let writers =
                        seen.numbers().iter().filter_map(|number| self.writers.get(&(key.as_str(), *number)));
                    done.extend(writers.map(|(writer, _)| *writer));
                }
            }
        }
        for at in done {
            self.all[at].done = self.all[at].outcome != Outcome::Failed;
        }
    }

    /// The transactions whose commit was acknowledged.
    pub(crate) fn committed(&self) -> impl Iterator<Item = (usize, &Transaction<'h>)> {
        self.all.iter().enumerate().filter(|(_, transaction)| transaction.outcome == Outcome::Committed)
    }
}

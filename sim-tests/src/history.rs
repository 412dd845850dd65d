//! Records the requests and responses of clients, and checks that they are linearizable.
//!
//! Every response carries a version, and versions order all writes of a key. A history of single-key operations is linearizable if and only
//! if that order is consistent with both the values and real time:
//!
//! 1. no two writes of a key have the same version;
//! 2. a read returns the value that was written with its version, or the value of a write with an unknown outcome;
//! 3. an operation that began after another ended has no lower version, and a higher one if it is a write.
//!
//! Versions make a search unnecessary, so a history of any length is checked in one pass per key.

use bytes::Bytes;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_client::{Error, ErrorCode, Timestamp, Versioned, Written};
use xxhash_rust::xxh3::xxh3_128;

/// Values up to this size are stored verbatim, and larger ones as their hash.
const KEPT_BYTES_MAX: usize = 64;

/// One operation and its result.
#[derive(Debug, Clone)]
struct Operation {
    key: String,
    began: Duration,
    ended: Duration,
    what: OperationResult,
}

#[derive(Debug, Clone)]
enum OperationResult {
    /// A read and its result. An absent key has version zero.
    Read { version: Timestamp, value: Option<Bytes> },
    /// A write that was acknowledged.
    Wrote { version: Timestamp, value: Bytes },
    /// A write that may have taken effect, or may still do so.
    Unknown { value: Bytes },
    /// A write that had no effect and never will.
    Refused,
}

/// All operations of a run.
#[derive(Debug, Default)]
pub struct History {
    operations: Vec<Operation>,
    failed_reads: usize,
}

/// The number of operations by outcome.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Counts {
    /// Reads that were answered.
    pub read: usize,
    /// Writes that were acknowledged.
    pub wrote: usize,
    /// Writes of unknown outcome.
    pub unknown: usize,
    /// Operations that were refused.
    pub refused: usize,
}

impl History {
    /// Records a read that started at `began` and has just ended.
    pub fn read(&mut self, key: &str, began: Duration, answer: &Result<Option<Versioned>, Error>) {
        let what = match answer {
            Ok(None) => OperationResult::Read { version: Timestamp(0), value: None },
            Ok(Some(found)) => {
                OperationResult::Read { version: found.version, value: Some(abbreviate(&found.value)) }
            }
            Err(_) => {
                self.failed_reads += 1;
                return;
            }
        };
        self.record(key, began, what);
    }

    /// Records a write that started at `began` and has just ended.
    pub fn wrote(&mut self, key: &str, value: Bytes, began: Duration, answer: &Result<Written, Error>) {
        let value = abbreviate(&value);
        let what = match answer {
            Ok(written) => OperationResult::Wrote { version: written.version, value },
            Err(error) if had_no_effect(error) => OperationResult::Refused,
            Err(_) => OperationResult::Unknown { value },
        };
        self.record(key, began, what);
    }

    fn record(&mut self, key: &str, began: Duration, what: OperationResult) {
        self.operations.push(Operation { key: key.to_owned(), began, ended: now(), what });
    }

    /// The acknowledged writes: key, version and time of acknowledgement.
    pub fn acknowledged(&self) -> impl Iterator<Item = (&str, Timestamp, Duration)> {
        self.written().map(|(key, version, _, ended)| (key, version, ended))
    }

    /// The acknowledged writes: key, version, start time and end time.
    pub fn written(&self) -> impl Iterator<Item = (&str, Timestamp, Duration, Duration)> {
        self.operations.iter().filter_map(|operation| match operation.what {
            OperationResult::Wrote { version, .. } => {
                Some((&*operation.key, version, operation.began, operation.ended))
            }
            _ => None,
        })
    }

    /// Counts the operations by outcome.
    pub fn counts(&self) -> Counts {
        let mut counts = Counts { refused: self.failed_reads, ..Counts::default() };
        for operation in &self.operations {
            match operation.what {
                OperationResult::Read { .. } => counts.read += 1,
                OperationResult::Wrote { .. } => counts.wrote += 1,
                OperationResult::Unknown { .. } => counts.unknown += 1,
                OperationResult::Refused => counts.refused += 1,
            }
        }
        counts
    }

    /// Returns the violations of linearizability.
    pub fn violations(&self) -> Vec<String> {
        let mut keys: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
        for operation in &self.operations {
            keys.entry(&operation.key).or_default().push(operation);
        }
        keys.into_values().flat_map(check).collect()
    }
}

thread_local! {
    /// The last result of [`now`].
    static LAST: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Simulated time, made to increase with every call. Otherwise a read that directly follows a write would count as concurrent with it.
pub fn now() -> Duration {
    LAST.set(turmoil::sim_elapsed().unwrap_or_default().max(LAST.get() + Duration::from_nanos(1)));
    LAST.get()
}

/// Resets [`now`] for a new simulation on this thread.
pub fn reset_time() {
    LAST.set(Duration::ZERO);
}

/// Returns the value, or its length and hash if it is large.
fn abbreviate(value: &Bytes) -> Bytes {
    if value.len() <= KEPT_BYTES_MAX {
        return value.clone();
    }
    format!("{} bytes, {:032x}", value.len(), xxh3_128(value)).into()
}

/// Whether a failed write certainly had no effect and never will. Only the error code determines this.
fn had_no_effect(error: &Error) -> bool {
    !matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal)
}

fn check(operations: Vec<&Operation>) -> Vec<String> {
    let mut violations = Vec::new();
    let mut written: BTreeMap<Timestamp, &Bytes> = BTreeMap::new();
    for operation in &operations {
        if let OperationResult::Wrote { version, value } = &operation.what
            && let Some(other) = written.insert(*version, value)
        {
            violations.push(format!("{}: {other:?} has the same version: {operation:?}", operation.key));
        }
    }
    let unknown: Vec<&Bytes> = operations
        .iter()
        .filter_map(|operation| match &operation.what {
            OperationResult::Unknown { value } => Some(value),
            _ => None,
        })
        .collect();
    for operation in &operations {
        if let OperationResult::Read { version, value: Some(value) } = &operation.what {
            let right = match written.get(version) {
                Some(wrote) => *wrote == value,
                None => unknown.contains(&value),
            };
            if !right {
                violations.push(format!(
                    "{}: a read returned a value that was never written: {operation:?}",
                    operation.key
                ));
            }
        }
    }
    violations.extend(check_time(&operations));
    violations
}

/// Checks rule 3. Visits operations in start order, and tracks the highest version among those that have already ended.
fn check_time(operations: &[&Operation]) -> Vec<String> {
    let version = |operation: &Operation| match operation.what {
        OperationResult::Read { version, .. } => Some((version, false)),
        OperationResult::Wrote { version, .. } => Some((version, true)),
        OperationResult::Unknown { .. } | OperationResult::Refused => None,
    };
    let mut begins: Vec<&Operation> = operations.to_vec();
    begins.sort_by_key(|operation| operation.began);
    let mut ends = begins.clone();
    ends.sort_by_key(|operation| operation.ended);
    let mut ends = ends.into_iter().peekable();
    let mut newest: Option<(&Operation, Timestamp)> = None;
    let mut violations = Vec::new();
    for operation in begins {
        while let Some(ended) = ends.next_if(|ended| ended.ended < operation.began) {
            if let Some((version, _)) = version(ended)
                && newest.is_none_or(|(_, highest)| version > highest)
            {
                newest = Some((ended, version));
            }
        }
        let (Some((before, highest)), Some((version, is_write))) = (newest, version(operation)) else {
            continue;
        };
        if version < highest || is_write && version == highest {
            violations.push(format!("{}: {operation:?} came after {before:?}", operation.key));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(operations: &[(u64, u64, OperationResult)]) -> Vec<String> {
        let operations = operations
            .iter()
            .map(|(began, ended, what)| Operation {
                key: "k".into(),
                began: Duration::from_millis(*began),
                ended: Duration::from_millis(*ended),
                what: what.clone(),
            })
            .collect();
        History { operations, failed_reads: 0 }.violations()
    }

    fn wrote(version: u64, value: &'static str) -> OperationResult {
        OperationResult::Wrote { version: Timestamp(version), value: value.into() }
    }

    fn read(version: u64, value: &'static str) -> OperationResult {
        OperationResult::Read { version: Timestamp(version), value: Some(value.into()) }
    }

    #[test]
    fn overlapping_operations_may_come_in_any_order() {
        assert!(history(&[(0, 10, wrote(2, "b")), (0, 10, wrote(1, "a")), (5, 11, read(1, "a"))]).is_empty());
        assert!(history(&[(0, 5, wrote(1, "a")), (6, 7, read(1, "a")), (8, 9, wrote(2, "b"))]).is_empty());
    }

    #[test]
    fn a_stale_read_is_found() {
        let stale = [(0, 1, wrote(1, "a")), (2, 3, wrote(2, "b")), (4, 5, read(1, "a"))];
        assert_eq!(history(&stale).len(), 1);
    }

    #[test]
    fn a_lost_write_is_found() {
        let absent = OperationResult::Read { version: Timestamp(0), value: None };
        assert_eq!(history(&[(0, 1, wrote(1, "a")), (4, 5, absent)]).len(), 1);
    }

    #[test]
    fn detects_non_monotonic_reads() {
        let unknown = OperationResult::Unknown { value: "b".into() };
        let back = [(0, 1, wrote(1, "a")), (0, 9, unknown), (2, 3, read(2, "b")), (4, 5, read(1, "a"))];
        assert_eq!(history(&back).len(), 1);
    }

    #[test]
    fn values_that_were_refused_or_never_written_are_found() {
        assert_eq!(history(&[(0, 1, OperationResult::Refused), (2, 3, read(3, "x"))]).len(), 1);
        assert_eq!(history(&[(0, 1, wrote(1, "a")), (2, 3, read(1, "z"))]).len(), 1);
        assert_eq!(history(&[(0, 1, wrote(1, "a")), (0, 1, wrote(1, "b"))]).len(), 1);
    }
}

//! Conversions between the key-value messages and the database's types.

use bytes::Bytes;
use trandb_cluster::command::Condition;
use trandb_cluster::cursor::Cursor;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::{Isolation, TxnKey, TxnOp, TxnOutcome, TxnResponse, TxnWrite};
use trandb_cluster::wire::{Page, ScanRequest, Versioned};
use trandb_cluster::{Error, Timestamp};
use trandb_proto::{self as proto, condition, operation, operation_result};

const PAGE_ENTRIES: u64 = 1000;

pub(super) fn non_empty(name: String) -> Option<String> {
    Some(name).filter(|name| !name.is_empty())
}

/// Copies bytes that the database may keep. A slice would keep the whole receive buffer alive.
pub(super) fn owned(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

/// The error for a `oneof` that is unset, or has a case of a later release.
pub(super) fn missing_kind(message: &str) -> Error {
    Error::invalid(format!("the {message} is empty or of an unknown kind"))
}

pub(super) fn condition(condition: Option<proto::Condition>) -> Result<Condition, Error> {
    let Some(condition) = condition else { return Ok(Condition::Any) };
    Ok(match condition.kind.ok_or_else(|| missing_kind("condition"))? {
        condition::Kind::Exists(true) => Condition::Present,
        condition::Kind::Exists(false) => Condition::Absent,
        condition::Kind::Version(version) => Condition::Version(Timestamp(version)),
    })
}

pub(super) fn isolation(number: i32) -> Result<Isolation, Error> {
    match proto::Isolation::try_from(number) {
        Ok(proto::Isolation::Unspecified | proto::Isolation::Serializable) => Ok(Isolation::Serializable),
        Ok(proto::Isolation::Snapshot) => Ok(Isolation::Snapshot),
        Ok(proto::Isolation::ReadCommitted) => Ok(Isolation::ReadCommitted),
        Err(_) => Err(Error::invalid(format!("unknown isolation level {number}"))),
    }
}

/// The staleness of a read, which must not also name its snapshot.
pub(super) fn staleness_ms(staleness_ms: Option<u64>, at: Option<u64>) -> Result<Option<u64>, Error> {
    match (staleness_ms, at) {
        (Some(_), Some(_)) => Err(Error::invalid("at and staleness cannot be combined")),
        _ => Ok(staleness_ms),
    }
}

/// The request for a scan's next page.
pub(super) fn scan(request: proto::ScanRequest) -> Result<ScanRequest, Error> {
    let range = request.range.unwrap_or_default();
    let scan = ScanRequest {
        prefix: range.prefix,
        start: range.start,
        end: range.end,
        limit: if request.limit == 0 { PAGE_ENTRIES } else { request.limit.min(PAGE_ENTRIES) } as u32,
        cursor: Some(request.cursor).filter(|cursor| !cursor.is_empty()),
        at: request.at.map(Timestamp),
        keys_only: request.keys_only,
        keyspace: non_empty(request.keyspace),
        partition: None,
    };
    let scan = if request.reverse { scan.reversed() } else { scan };
    if Cursor::of(&scan)?.is_reverse != request.reverse {
        return Err(Error::invalid("the cursor belongs to a scan in the other direction"));
    }
    Ok(scan)
}

pub(super) fn operation(operation: proto::Operation) -> Result<TxnOp, Error> {
    let key = |key: Bytes, keyspace| TxnKey { key: owned(&key), keyspace: non_empty(keyspace) };
    Ok(match operation.kind.ok_or_else(|| missing_kind("operation"))? {
        operation::Kind::Get(get) if get.at.is_some() => {
            return Err(Error::invalid("a get in a transaction cannot specify a timestamp"));
        }
        operation::Kind::Get(proto::GetRequest { staleness_ms: Some(_), .. })
        | operation::Kind::Scan(proto::ScanRequest { staleness_ms: Some(_), .. }) => {
            return Err(Error::invalid("a read in a transaction cannot specify a staleness"));
        }
        operation::Kind::Get(get) if get.for_update => TxnOp::GetForUpdate(key(get.key, get.keyspace)),
        operation::Kind::Get(get) => TxnOp::Get(key(get.key, get.keyspace)),
        operation::Kind::Put(put) => TxnOp::Write(TxnWrite {
            key: key(put.key, put.keyspace),
            value: Some(owned(&put.value)),
            condition: condition(put.condition)?,
            lifetime: put.ttl_ms.map(Lifetime::of_ms),
        }),
        operation::Kind::Delete(delete) => TxnOp::Write(TxnWrite {
            key: key(delete.key, delete.keyspace),
            value: None,
            condition: condition(delete.condition)?,
            lifetime: None,
        }),
        operation::Kind::Scan(request) => TxnOp::Scan(scan(request)?),
    })
}

/// The key that an operation's result repeats.
pub(super) fn key_read_by(op: &TxnOp) -> Bytes {
    match op {
        TxnOp::Get(read) | TxnOp::GetForUpdate(read) => read.key.clone(),
        _ => Bytes::new(),
    }
}

pub(super) fn result(key: Bytes, response: TxnResponse) -> Result<proto::OperationResult, Error> {
    let kind = match response {
        TxnResponse::Done => None,
        TxnResponse::Value(found) => Some(operation_result::Kind::Get(value(key, found))),
        TxnResponse::Page(found) => Some(operation_result::Kind::Scan(page(found))),
        _ => return Err(Error::unexpected_response()),
    };
    Ok(proto::OperationResult { kind })
}

pub(super) fn value(key: Bytes, found: Option<Versioned>) -> proto::GetResponse {
    let entry = found.map(|found| proto::Entry {
        key,
        value: found.value,
        version: found.version.0,
        expires_at: found.ends.map(|at| at.0),
    });
    proto::GetResponse { entry }
}

pub(super) fn page(page: Page) -> proto::ScanResponse {
    let entries = page.entries.into_iter().map(|entry| proto::Entry {
        key: entry.key,
        value: entry.value,
        version: entry.version.0,
        expires_at: None,
    });
    proto::ScanResponse { entries: entries.collect(), cursor: page.cursor.unwrap_or_default(), at: page.at.0 }
}

pub(super) fn outcome(outcome: TxnOutcome) -> proto::GetOutcomeResponse {
    let (outcome, version, reason) = match outcome {
        TxnOutcome::Open => (proto::Outcome::Open, 0, String::new()),
        TxnOutcome::Committed(at) => (proto::Outcome::Committed, at.0, String::new()),
        TxnOutcome::Aborted(reason) => (proto::Outcome::Aborted, 0, reason),
        TxnOutcome::Unknown => (proto::Outcome::Expired, 0, String::new()),
    };
    proto::GetOutcomeResponse { outcome: outcome.into(), version, reason }
}

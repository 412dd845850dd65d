//! The checks and responses that all protocols share.

use crate::traits::Backend;
use bytes::Bytes;
use trandb_cluster::change::Change;
use trandb_cluster::command::{Condition, Write, WriteOutcome};
use trandb_cluster::limits::{TXN_OPS_MAX, VALUE_BYTES_MAX};
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::{Blocker, TxnKey, TxnOp, TxnRequest, TxnWrite};
use trandb_cluster::wire::{KeyResult, Response};
use trandb_cluster::{EncodedKey, Error, Key, KeyspaceId, Timestamp};

pub use trandb_coordinator::batch::{condition_key, in_batch};
pub use trandb_coordinator::native::condition_failed;

/// Checks and encodes a key.
#[inline]
pub fn key(keyspace: KeyspaceId, key: Bytes) -> Result<EncodedKey, Error> {
    Ok(EncodedKey::new(keyspace, &Key::of(keyspace, key)?))
}

/// Checks a value's size.
#[inline]
pub fn value_bytes(bytes: usize) -> Result<(), Error> {
    if bytes > VALUE_BYTES_MAX {
        return Err(Error::too_large(format!("the value has {bytes} bytes, the limit is {VALUE_BYTES_MAX}")));
    }
    Ok(())
}

/// Checks a lifetime (TTL) and sets it on a write. `None` uses the keyspace's default.
#[inline]
pub fn ending(write: Write, lifetime: Option<Lifetime>) -> Result<Write, Error> {
    check_lifetime(lifetime)?;
    Ok(Write { lifetime, ..write })
}

fn check_lifetime(lifetime: Option<Lifetime>) -> Result<(), Error> {
    lifetime.map_or(Ok(()), Lifetime::check)
}

/// Checks and builds a write. A condition on version zero is refused: it would look like "absent" but never hold.
#[inline]
pub fn write(key: EncodedKey, value: Option<Bytes>, condition: Condition) -> Result<Write, Error> {
    check_write(value.as_ref(), condition)?;
    Ok(Write::new(key, value, condition))
}

/// Checks and builds a change.
pub fn change(key: EncodedKey, change: Change, condition: Condition) -> Result<Write, Error> {
    value_bytes(change.bytes())?;
    check_write(None, condition)?;
    Ok(Write { change: Some(change), ..Write::new(key, None, condition) })
}

fn check_write(value: Option<&Bytes>, condition: Condition) -> Result<(), Error> {
    value_bytes(value.map_or(0, Bytes::len))?;
    if condition == Condition::Version(Timestamp::ZERO) {
        return Err(Error::invalid("no value has version 0"));
    }
    Ok(())
}

/// Checks every key, value and keyspace of a transaction request before it reaches a coordinator.
pub fn txn(request: &TxnRequest, backend: &dyn Backend) -> Result<(), Error> {
    match request {
        TxnRequest::Begin { read_only: false, at: Some(_), .. } => {
            Err(Error::invalid("only a read-only transaction can read at a past timestamp"))
        }
        TxnRequest::Op { op, .. } => txn_op(op, backend),
        TxnRequest::Batch(batch) if batch.ops.is_empty() => {
            Err(Error::invalid("the batch has no operations"))
        }
        TxnRequest::Batch(batch) if batch.ops.len() > TXN_OPS_MAX => {
            Err(Error::too_large(format!("the batch has more than {TXN_OPS_MAX} operations")))
        }
        TxnRequest::Batch(batch) => batch
            .ops
            .iter()
            .enumerate()
            .try_for_each(|(index, op)| txn_op(op, backend).map_err(|error| in_batch(index, None, error))),
        TxnRequest::Begin { .. }
        | TxnRequest::Commit { .. }
        | TxnRequest::Abort { .. }
        | TxnRequest::Outcome { .. }
        | TxnRequest::Names { .. } => Ok(()),
    }
}

fn txn_op(op: &TxnOp, backend: &dyn Backend) -> Result<(), Error> {
    let check = |TxnKey { key, keyspace }: &TxnKey| backend.keyspace(keyspace.as_deref())?.keys().check(key);
    let check_write = |write: &TxnWrite| {
        check(&write.key)?;
        check_lifetime(write.lifetime)?;
        check_write(write.value.as_ref(), write.condition)
    };
    match op {
        TxnOp::Get(key) | TxnOp::GetForUpdate(key) | TxnOp::Lock(key) => check(key),
        TxnOp::Write(write) => check_write(write),
        TxnOp::Writes(writes) => writes.iter().try_for_each(check_write),
        TxnOp::Scan(scan) if scan.at.is_some() => Err(Error::invalid(
            "a scan within a transaction reads at the transaction's timestamp and cannot specify another",
        )),
        TxnOp::Scan(scan) => backend.keyspace(scan.keyspace.as_deref()).map(drop),
    }
}

/// Whether a request is unsafe to retry when its response is lost. A repeated begin only leaves behind a transaction that expires; reads,
/// locks, aborts and outcome queries are idempotent.
pub fn txn_is_write(request: &TxnRequest) -> bool {
    matches!(
        request,
        TxnRequest::Commit { .. }
            | TxnRequest::Batch(_)
            | TxnRequest::Op { op: TxnOp::Write(_) | TxnOp::Writes(_), .. }
    )
}

/// The error for a write that a transaction blocks. It is rare, because the key's partition waits for the transaction to end.
pub fn blocked(blocker: &Blocker) -> Error {
    Error::unavailable(format!("transaction {} is being committed and holds the key", blocker.txn))
}

/// The error for a write to a dropped keyspace. It is rare, because the key's partition usually reports that itself.
pub fn keyspace_dropped() -> Error {
    Error::not_found("the keyspace was dropped")
}

/// The response to an operation on one key, or its error.
#[inline]
pub fn response(result: KeyResult) -> Result<Response, Error> {
    match result {
        KeyResult::Value(value) => Ok(Response::Value(value)),
        KeyResult::Exists(version) => Ok(Response::Exists(version)),
        KeyResult::Write(WriteOutcome::Done { version, previous }) => {
            Ok(Response::Written { version, previous })
        }
        KeyResult::Write(WriteOutcome::Changed { version, previous, result }) => {
            Ok(Response::Changed { version, previous, result })
        }
        KeyResult::Write(WriteOutcome::Misfit(error)) => Err(error.into()),
        KeyResult::Write(WriteOutcome::ConditionFailed { current }) => Err(condition_failed(current)),
        KeyResult::Write(WriteOutcome::Blocked(blocker)) => Err(blocked(&blocker)),
        KeyResult::Write(WriteOutcome::Moved) => Err(Error::moved()),
        KeyResult::Write(WriteOutcome::Dropped) => Err(keyspace_dropped()),
    }
}

/// The error for a request that missed its deadline. A write's outcome is then unknown.
pub fn overdue(is_write: bool) -> Error {
    let message = "no response within the deadline";
    if is_write { Error::unknown(message) } else { Error::unavailable(message) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_of_the_limit_passes_and_one_byte_more_does_not() {
        assert!(value_bytes(VALUE_BYTES_MAX).is_ok());
        let error = value_bytes(VALUE_BYTES_MAX + 1).expect_err("over the limit");
        assert_eq!(error.to_string(), "too_large: the value has 4194305 bytes, the limit is 4194304");
    }

    #[test]
    fn version_zero_is_no_condition() {
        let key = key(KeyspaceId::DEFAULT, Bytes::from_static(b"k")).expect("valid");
        assert!(write(key.clone(), None, Condition::Version(Timestamp(1))).is_ok());
        assert!(write(key, None, Condition::Version(Timestamp::ZERO)).is_err());
    }
}

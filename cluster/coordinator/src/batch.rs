//! Executes the operations of a batch. Neighboring gets and conditions are read together, in parallel at all their partitions.

use crate::{Storage, native};
use bytes::Bytes;
use trandb_cluster::command::Condition;
use trandb_cluster::limits::TXN_BATCH_RESULT_BYTES_MAX;
use trandb_cluster::txn::{Coordinator, TxnKey, TxnOp, TxnResponse};
use trandb_cluster::{Error, ErrorCode};

/// Operations in one group. Its values are in memory before their size can be checked.
const GROUP_MAX: usize = 32;

/// Returns one result for each operation, the same as if they ran one by one.
///
/// # Errors
/// The error of the first operation that fails, with its position.
pub async fn run_all(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    ops: Vec<TxnOp>,
) -> Result<Vec<TxnResponse>, Error> {
    let (mut results, mut bytes) = (Vec::with_capacity(ops.len().min(1024)), 0);
    let mut ops = ops.into_iter();
    while !ops.as_slice().is_empty() {
        let group = next_group(ops.as_slice());
        let count = group.len();
        let mut done = Vec::new().into_iter();
        if group.iter().filter(|op| reads(op)).count() > 1 {
            let together = Box::pin(run_together(storage, core, group)).await;
            done = together.map_err(|error| in_batch(results.len(), None, error))?.into_iter();
        }

        for op in ops.by_ref().take(count) {
            let result = match done.next().flatten() {
                Some(result) => result,
                None => {
                    let key = condition_key(&op);
                    let result = native::run(storage, core, op).await;
                    result.map_err(|error| in_batch(results.len(), key.as_ref(), error))?
                }
            };
            bytes += result.weight();
            if bytes > TXN_BATCH_RESULT_BYTES_MAX {
                return Err(Error::too_large("the batch's results are too large"));
            }
            results.push(result);
        }
    }
    Ok(results)
}

fn reads(op: &TxnOp) -> bool {
    !matches!(op, TxnOp::Write(write) if write.condition == Condition::Any)
}

/// The leading operations whose gets can all run before their writes; at least one operation.
fn next_group(ops: &[TxnOp]) -> &[TxnOp] {
    // Keyspaces are not compared, because the default one has two names.
    let precedes = |earlier: &TxnOp, get: &TxnKey| matches!(earlier, TxnOp::Write(write) if reads(earlier) || write.key.key == get.key);
    let fits = |&(index, op): &(usize, &TxnOp)| match op {
        TxnOp::Get(get) => !ops[..index].iter().any(|earlier| precedes(earlier, get)),
        TxnOp::Write(_) => true,
        _ => false,
    };
    &ops[..ops.iter().take(GROUP_MAX).enumerate().take_while(fits).count().max(1)]
}

/// Runs a group's gets as one operation, and its writes as another. An operation without a result still has to run by itself, which
/// yields the error that belongs to it.
async fn run_together(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    group: &[TxnOp],
) -> Result<Vec<Option<TxnResponse>>, Error> {
    let (mut gets, mut writes) = (Vec::new(), Vec::new());
    for op in group {
        match op {
            TxnOp::Get(key) => gets.push(key.clone()),
            TxnOp::Write(write) => writes.push(write.clone()),
            _ => {}
        }
    }

    let mut values = Vec::new().into_iter();
    if !gets.is_empty() {
        match native::get_together(storage, core, &gets).await {
            Ok(found) => values = found.into_iter(),
            Err(error) if error.is_retryable() => return Err(error),
            _ => return Ok(Vec::new()),
        }
    }

    let (count, mut written) = (writes.len(), 0..0);
    if count > 0 {
        match native::run(storage, core, TxnOp::Writes(writes)).await {
            Ok(TxnResponse::Upto(done)) => {
                core.uncount_ops(count - done);
                written = 0..done;
            }
            Err(error) if error.is_retryable() => return Err(error),
            _ => {}
        }
    }

    let result = |op: &TxnOp| match op {
        TxnOp::Get(_) => values.next().map(TxnResponse::Value),
        _ => written.next().map(|_| TxnResponse::Done),
    };
    Ok(group.iter().map(result).collect())
}

/// The key of a conditional write.
pub fn condition_key(op: &TxnOp) -> Option<Bytes> {
    match op {
        TxnOp::Write(write) if write.condition != Condition::Any => Some(write.key.key.clone()),
        _ => None,
    }
}

/// Prefixes an error with the operation's zero-based index in its batch, and with its key if its condition failed.
pub fn in_batch(index: usize, key: Option<&Bytes>, error: Error) -> Error {
    match key.filter(|_| error.code == ErrorCode::ConditionFailed) {
        Some(key) => error.prefixed(format!("operation {index}, key {:?}: ", String::from_utf8_lossy(key))),
        None => error.prefixed(format!("operation {index}: ")),
    }
}

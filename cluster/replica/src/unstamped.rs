//! Decides which steps enter the log without timestamps, as a [`Command::Unstamped`](trandb_cluster::command::Command::Unstamped).

use super::Now;
use super::stamping::Stamping;
use super::writes::Batch;
use trandb_cluster::key::EncodedKey;
use trandb_cluster::limits::TXN_LEASE_MS;
use trandb_cluster::partition::PartitionState;
use trandb_cluster::txn::{Effects, TxnStep};

/// How far cluster time may be from the newest timestamp that a prepare knows of. Beyond it, either the transaction is old or the clock
/// is wrong, and the prepare takes a timestamp. This bounds the error of its lease.
const CLOCK_DISTANCE_MS_MAX: u64 = TXN_LEASE_MS;

/// Keys of a prepare that are compared with the batches that wait for timestamps. A larger prepare stays behind them.
const COMPARED_KEYS_MAX: usize = 16;

/// Whether a step can be proposed at once, ahead of the batches in `stamping`.
pub(crate) fn may_skip_oracle<C>(
    step: &TxnStep,
    stamping: &Stamping<Batch<C>>,
    state: &PartitionState,
    now: &Now,
) -> bool {
    match step {
        // A resolution raises the applied timestamp, which could make the timestamps of an overtaken batch stale.
        TxnStep::Resolve { .. } | TxnStep::Finish { .. } => stamping.is_empty(),
        TxnStep::Prepare(prepare) => {
            let newest = prepare.txn.begin.max(state.last_timestamp());
            now.clock_ms.abs_diff(newest.millis()) <= CLOCK_DISTANCE_MS_MAX
                && (stamping.is_empty() || is_independent(step, &prepare.effects, stamping, state))
        }
        _ => false,
    }
}

/// Whether a prepare has no key in common with the waiting batches, which it would block. Its keys must also be free, because the
/// resolution that frees them cannot overtake.
fn is_independent<C>(
    prepare: &TxnStep,
    effects: &Effects,
    stamping: &Stamping<Batch<C>>,
    state: &PartitionState,
) -> bool {
    let is_shared = |key: &EncodedKey| prepare.keys().any(|own| own == key);
    let conflicts_with = |other: &TxnStep| match other {
        TxnStep::Commit { effects, .. } if !effects.ranges.is_empty() => true,
        _ => other.keys().any(is_shared),
    };
    let conflicts = |batch: &Batch<C>| match batch {
        Batch::Steps(steps) => steps.iter().any(|other| conflicts_with(&other.step)),
        _ => batch.may_write(&is_shared),
    };
    effects.ranges.is_empty()
        && effects.reads.len() + effects.writes.len() <= COMPARED_KEYS_MAX
        && !prepare.keys().any(|key| state.is_held(key))
        && !stamping.iter().filter_map(|(_, batch)| batch.as_ref()).any(conflicts)
}

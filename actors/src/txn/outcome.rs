//! Finds the outcome of a transaction that no coordinator knows. The inquiry is a log entry at the anchor if that is known, and otherwise
//! at all partitions. If none has a record of the transaction, none will ever commit it afterwards.

use super::Txns;
use crate::kv::no_map;
use crate::system::SystemClient;
use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::time::Duration;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::txn::{AbortCause, TxnApplied, TxnOutcome, TxnStep};
use trandb_cluster::{Error, PartitionId, TxnId};

/// The delay before the inquiry about an undecided transaction is repeated.
const RETRY: Duration = Duration::from_millis(100);

fn commit_of(response: &TxnApplied) -> Option<(TxnOutcome, Option<Bytes>)> {
    match response {
        TxnApplied::Committed(at) => Some((TxnOutcome::Committed(*at), None)),
        TxnApplied::CommittedWith(at, result) => Some((TxnOutcome::Committed(*at), Some(result.clone()))),
        _ => None,
    }
}

impl Txns<'_> {
    /// The outcome of a transaction according to its partitions.
    ///
    /// # Errors
    /// `unavailable` when some partition does not answer within the deadline.
    pub(super) async fn inquire(self, txn: TxnId, request: &RequestContext) -> Result<TxnOutcome, Error> {
        self.inquire_with_result(txn, None, request).await.map(|(outcome, _)| outcome)
    }

    /// The same, with the result that its commit has carried, while that is retained.
    pub(super) async fn inquire_with_result(
        self,
        txn: TxnId,
        known_anchor: Option<PartitionId>,
        request: &RequestContext,
    ) -> Result<(TxnOutcome, Option<Bytes>), Error> {
        metrics::counter!("trandb_txn_inquiries_total").increment(1);
        loop {
            let (mut targets, known) = (
                known_anchor.map_or_else(|| self.kv.partitions(), |anchor| vec![anchor]),
                self.context.system(),
            );
            targets.retain(|id| !known.layout.is_starting(*id));
            let responses = self.inquire_at(&targets, txn, request).await?;
            if let Some(committed) = responses.last().and_then(commit_of) {
                return Ok(committed);
            }
            let held = responses.iter().find_map(|response| match response {
                TxnApplied::Held { anchor, expires } => Some((*anchor, *expires)),
                _ => None,
            });
            let Some((anchor, expires)) = held else {
                // The successor of a retired partition may have decided it.
                if known_anchor.is_none() {
                    let state = SystemClient::of(self.kv).current_state(request).await?;
                    if state
                        .partitions
                        .keys()
                        .any(|id| !targets.contains(id) && !state.layout.is_starting(*id))
                    {
                        SystemClient::of(self.kv).wait_for_propagation(state.epoch, request).await;
                        continue;
                    }
                }
                let may_be_lost = self.context.system().outcomes_lost_before > Some(txn.begin);
                if may_be_lost || responses.iter().any(|response| matches!(response, TxnApplied::Forgotten)) {
                    return Ok((TxnOutcome::Unknown, None));
                }
                let reasons = responses.into_iter().filter_map(|response| match response {
                    TxnApplied::Aborted(why) => Some(why),
                    _ => None,
                });
                // Only the anchor knows the cause. The other partitions have recorded an inquiry.
                let why = reasons.min_by_key(|why| AbortCause::decode(why) == AbortCause::Inquiry);
                let why = why.unwrap_or_else(|| "no partition has a record of it".into());
                return Ok((TxnOutcome::Aborted(why), None));
            };
            match self.kv.txn_step(anchor, TxnStep::Push { txn, expires }, request).await? {
                TxnApplied::Committed(at) => {
                    // Only the answer to an inquiry has the result.
                    let response = self.kv.txn_step(anchor, TxnStep::Inquire { txn }, request).await.ok();
                    return Ok(response
                        .as_ref()
                        .and_then(commit_of)
                        .unwrap_or((TxnOutcome::Committed(at), None)));
                }
                // A removed anchor may have committed it since the other partition responded.
                TxnApplied::Aborted(_) if self.context.system().is_dropped(anchor) => {
                    return Ok((TxnOutcome::Unknown, None));
                }
                TxnApplied::Aborted(why) => return Ok((TxnOutcome::Aborted(why), None)),
                _ => {}
            }
            if Instant::now() + RETRY >= request.deadline {
                return Err(Error::unavailable(format!("{txn} is still being decided")));
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Collects the responses of all partitions, or stops at the first that reports a commit.
    async fn inquire_at(
        self,
        partitions: &[PartitionId],
        txn: TxnId,
        request: &RequestContext,
    ) -> Result<Vec<TxnApplied>, Error> {
        let inquire = |partition| self.kv.txn_step(partition, TxnStep::Inquire { txn }, request);
        let mut pending: FuturesUnordered<_> = partitions.iter().copied().map(inquire).collect();
        if pending.is_empty() {
            return Err(no_map());
        }
        let mut responses = Vec::new();
        while let Some(response) = pending.next().await {
            let response = response.map_err(|error| {
                Error::unavailable(format!(
                    "not every partition reported the outcome of {txn}: {}",
                    error.message
                ))
            })?;
            let is_final = commit_of(&response).is_some();
            responses.push(response);
            if is_final {
                break;
            }
        }
        Ok(responses)
    }
}

//! Finds the outcome of a transaction that no coordinator knows. The inquiry is a log entry at the anchor if that is known, and otherwise
//! at all partitions. If none has a record of the transaction, none will ever commit it afterwards.

use crate::database::{Database, RequestContext};
use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::txn::{AbortCause, TxnApplied, TxnOutcome, TxnStep};
use trandb_cluster::{Error, PartitionId, TxnId};

/// The delay before the inquiry about an undecided transaction is repeated.
const RETRY: Duration = Duration::from_millis(100);

fn commit_of(answer: &TxnApplied) -> Option<(TxnOutcome, Option<Bytes>)> {
    match answer {
        TxnApplied::Committed(at) => Some((TxnOutcome::Committed(*at), None)),
        TxnApplied::CommittedWith(at, result) => Some((TxnOutcome::Committed(*at), Some(result.clone()))),
        _ => None,
    }
}

impl Database {
    /// The outcome of a transaction according to its partitions.
    ///
    /// # Errors
    /// `unavailable` when some partition does not answer within the deadline.
    pub(crate) async fn inquire(&self, txn: TxnId, request: &RequestContext) -> Result<TxnOutcome, Error> {
        self.inquire_with_result(txn, None, request).await.map(|(outcome, _)| outcome)
    }

    /// The same, with the result that its commit has carried, while that is retained.
    pub(crate) async fn inquire_with_result(
        &self,
        txn: TxnId,
        known_anchor: Option<PartitionId>,
        request: &RequestContext,
    ) -> Result<(TxnOutcome, Option<Bytes>), Error> {
        metrics::counter!("trandb_txn_inquiries_total").increment(1);
        loop {
            let (mut asked, known) = (
                known_anchor.map_or_else(|| self.partitions(), |anchor| vec![anchor]),
                self.context().system(),
            );
            asked.retain(|id| !known.layout.is_starting(*id));
            let answers = self.inquire_at(&asked, txn, request).await?;
            if let Some(committed) = answers.last().and_then(commit_of) {
                return Ok(committed);
            }
            let held = answers.iter().find_map(|answer| match answer {
                TxnApplied::Held { anchor, expires } => Some((*anchor, *expires)),
                _ => None,
            });
            let Some((anchor, expires)) = held else {
                // The successor of a retired partition may have decided it.
                if known_anchor.is_none() {
                    let state = self.current_state(request).await?;
                    if state.partitions.keys().any(|id| !asked.contains(id) && !state.layout.is_starting(*id))
                    {
                        self.wait_for_propagation(state.epoch, request).await;
                        continue;
                    }
                }
                let may_be_lost = self.context().system().outcomes_lost_before > Some(txn.begin);
                if may_be_lost || answers.iter().any(|answer| matches!(answer, TxnApplied::Forgotten)) {
                    return Ok((TxnOutcome::Unknown, None));
                }
                let reasons = answers.into_iter().filter_map(|answer| match answer {
                    TxnApplied::Aborted(why) => Some(why),
                    _ => None,
                });
                // Only the anchor knows the cause. The other partitions have recorded an inquiry.
                let why = reasons.min_by_key(|why| AbortCause::decode(why) == AbortCause::Inquiry);
                let why = why.unwrap_or_else(|| "no partition has a record of it".into());
                return Ok((TxnOutcome::Aborted(why), None));
            };
            match self.txn_step(anchor, TxnStep::Push { txn, expires }, request).await? {
                TxnApplied::Committed(at) => {
                    // Only the answer to an inquiry has the result.
                    let answer = self.txn_step(anchor, TxnStep::Inquire { txn }, request).await.ok();
                    return Ok(answer
                        .as_ref()
                        .and_then(commit_of)
                        .unwrap_or((TxnOutcome::Committed(at), None)));
                }
                // A removed anchor may have committed it since the other partition responded.
                TxnApplied::Aborted(_) if self.context().system().is_dropped(anchor) => {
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
        &self,
        partitions: &[PartitionId],
        txn: TxnId,
        request: &RequestContext,
    ) -> Result<Vec<TxnApplied>, Error> {
        let ask = |partition| self.txn_step(partition, TxnStep::Inquire { txn }, request);
        let mut pending: FuturesUnordered<_> = partitions.iter().copied().map(ask).collect();
        if pending.is_empty() {
            return Err(Error::unavailable("the partition map is not loaded yet"));
        }
        let mut answers = Vec::new();
        while let Some(answer) = pending.next().await {
            let answer = answer.map_err(|error| {
                Error::unavailable(format!(
                    "not every partition reported the outcome of {txn}: {}",
                    error.message
                ))
            })?;
            let is_final = commit_of(&answer).is_some();
            answers.push(answer);
            if is_final {
                break;
            }
        }
        Ok(answers)
    }
}

//! Commits a transaction, and resolves its outcome.
//!
//! ```text
//!            ┌────────────────────────── open ───────────────────────────┐
//!            ▼                                                           │
//! ─▶ send Commit ── no answer, `unknown`, ─────▶ ask for the outcome ─────┤
//!        │          or no node accepted it        through any node       ├── committed ─▶ done
//!        └── answered ─▶ done, or conflict                               └── aborted ───▶ conflict
//! ```
//!
//! A commit is idempotent, and a reported outcome never changes. The loop therefore ends with the true outcome or, at the deadline, with
//! `unknown`, or `unavailable` if no commit was ever accepted. The outcome is queried even in that case, which avoids waiting for a lost
//! coordinator, because the query aborts its transaction.

use super::Txn;
use crate::Error;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;
use trandb_protocol::txn::{TxnOutcome, TxnRequest, TxnResponse};
use trandb_protocol::{ErrorCode, Timestamp, payload};

/// The delay between an outcome that is still open and the next commit. The coordinator may still be committing.
pub(super) const OPEN_PAUSE: Duration = Duration::from_millis(20);

impl Txn {
    /// Commits by `deadline`.
    pub(super) async fn finish(&self, deadline: Instant) -> Result<Timestamp, Error> {
        self.inner.check()?;
        let result = self.commit_by(deadline).await;
        // Only now: if the commit is cancelled, or no node accepted it, the transaction must still be aborted.
        match &result {
            Err(error) if error.code == ErrorCode::Conflict => self.inner.aborted(),
            _ if self.has_ended() => self.inner.settled.store(true, Ordering::Relaxed),
            _ => {}
        }
        result
    }

    async fn commit_by(&self, deadline: Instant) -> Result<Timestamp, Error> {
        let txn = self.id();
        self.inner.ended.store(true, Ordering::Relaxed);
        // Whether any commit may have been accepted, and the last error.
        let (mut doubt, mut last) = (
            false,
            Error::unavailable(
                "the deadline passed before the commit was sent; the transaction was not committed",
            ),
        );
        while Instant::now() < deadline {
            let attempt = deadline.min(Instant::now() + self.inner.dispatch.options.attempt_timeout);
            match self.inner.ask(TxnRequest::Commit { txn }, attempt).await.and_then(outcome) {
                Ok(TxnOutcome::Open) => doubt = true,
                Ok(known) => return self.commit_result(known),
                Err(error) if error.code == ErrorCode::Conflict => return Err(error),
                Err(error) => {
                    let unclear = matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal);
                    doubt |= unclear;
                    last = error;
                    if !doubt && !last.is_retryable() {
                        break;
                    }
                }
            }
            match self.inner.ask(TxnRequest::Outcome { txn }, deadline).await.and_then(outcome) {
                Ok(TxnOutcome::Open) => {}
                Ok(known) => return self.commit_result(known),
                Err(error) => last = error,
            }
            tokio::time::sleep_until(deadline.min(Instant::now() + OPEN_PAUSE)).await;
        }
        if !doubt {
            self.inner.ended.store(false, Ordering::Relaxed);
            return Err(last);
        }
        Err(Error::unknown_outcome(txn, &last.message))
    }

    fn commit_result(&self, outcome: TxnOutcome) -> Result<Timestamp, Error> {
        let txn = self.id();
        match outcome {
            TxnOutcome::Committed(at) => Ok(at),
            TxnOutcome::Aborted(reason) => {
                Err(Error::conflict(format!("transaction {txn} was aborted: {reason}")))
            }
            TxnOutcome::Open => Err(Error::unknown_outcome(txn, "it is still open")),
            TxnOutcome::Unknown => Err(Error::unknown_outcome(txn, "it is no longer retained")),
        }
    }
}

/// Extracts the outcome from a response.
pub(super) fn outcome(response: TxnResponse) -> Result<TxnOutcome, Error> {
    payload!(response, TxnResponse::Outcome(outcome) => outcome)
}
